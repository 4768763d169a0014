//! The servers' report about sessions: their clients and watches. The servers are asked on demand and rarely, so a report is
//! older than the tree beside it.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::{ClientInfo, SessionId, SessionSource, Timestamp, ZnodePath};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SessionReport {
    /// When the servers were asked.
    pub at: Timestamp,
    pub clients: BTreeMap<SessionId, ClientInfo>,
    /// Each server and how it answered, in the order of the connect string.
    pub sources: Vec<SessionSource>,
    /// The watches at the requested locks.
    pub watches: BTreeMap<ZnodePath, LockWatches>,
    /// The owners of the ephemeral znodes that the console may not read, from `dump`. Empty if no server answers it.
    pub owners: BTreeMap<ZnodePath, SessionId>,
}

/// The data and exists watches at one lock. Servers do not report child watches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockWatches {
    /// When the servers were asked.
    pub at: Timestamp,
    /// Whether every server answered. If not, a session may have more watches.
    pub complete: bool,
    /// The sessions that watch each znode at or below the lock, or in the directories of its recipe.
    pub by_path: BTreeMap<ZnodePath, BTreeSet<SessionId>>,
}

impl SessionReport {
    pub fn client_address(&self, session: SessionId) -> Option<&str> {
        self.clients.get(&session)?.client.as_deref()
    }
}

impl LockWatches {
    pub(crate) fn contains(&self, session: SessionId, path: &ZnodePath) -> bool {
        self.by_path.get(path).is_some_and(|sessions| sessions.contains(&session))
    }
}
