//! The servers' report about sessions: their clients and watches. The servers are asked on demand and rarely, so a report is
//! older than the tree beside it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zooscope_protocol::cluster::ensemble::UnknownWatches;
use zooscope_protocol::tree::session::SourceProblemCode;
use zooscope_protocol::{
    ClientInfo, SessionId, SessionSource, SourceKind, Timestamp, ZnodePath, Zxid,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SessionReport {
    /// When the servers were asked.
    pub at: Timestamp,
    pub clients: BTreeMap<SessionId, ClientInfo>,
    /// Whether `clients` has every session of the ensemble that can own a znode, also those without a connection.
    pub lists_all_sessions: bool,
    /// The sessions whose client has missed a ping: the leader has not extended them for too long.
    pub silent: BTreeSet<SessionId>,
    /// Each server and how it answered, those of the connect string first.
    pub sources: Vec<SessionSource>,
    /// The watches at the requested locks.
    pub watches: BTreeMap<ZnodePath, LockWatches>,
    /// The servers that `watches` lacks.
    pub unknown_watches: Vec<UnknownWatches>,
    /// The watches on the requested single znodes. They are only shown, and are no evidence for a lock or a finding.
    pub znode_watches: ZnodeWatches,
    /// The owners of the ephemeral znodes that the console may not read, from `dump`. Empty if no server answers it.
    pub owners: BTreeMap<ZnodePath, SessionId>,
    /// When the owners were asked for.
    pub owners_at: Timestamp,
    /// Up to 1,000 ephemeral znodes that `dump` lists and the mirror lacked, with their owners. `None` if no server answers it.
    pub unmirrored: Option<BTreeMap<ZnodePath, SessionId>>,
}

/// The data and exists watches at one lock. Servers do not report child watches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockWatches {
    /// When the servers were asked.
    pub at: Timestamp,
    /// The sessions whose watches are known: their own server listed its watches while they stayed connected. Each has the last
    /// transaction that this server had applied before. Any other session may have more watches.
    pub reported: Arc<BTreeMap<SessionId, Zxid>>,
    /// The sessions that watch each znode at or below the lock, or in the directories of its recipe.
    pub by_path: BTreeMap<ZnodePath, BTreeSet<SessionId>>,
}

/// The data and exists watches on single znodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZnodeWatches {
    /// When the servers were asked.
    pub at: Timestamp,
    /// Has an entry for each requested znode, also if no session watches it.
    pub by_path: BTreeMap<ZnodePath, BTreeSet<SessionId>>,
    /// Whether every server of the ensemble has listed its watches.
    pub is_complete: bool,
    /// The known servers that have not, each with the reason.
    pub missing: Vec<SessionSource>,
}

impl SessionReport {
    /// `None` if no server has reported an address for the session.
    pub fn client_address(&self, session: SessionId) -> Option<&str> {
        self.clients.get(&session)?.client.as_deref()
    }

    /// Whether connections or sessions are missing, because their queries are too costly for a server.
    pub fn are_sessions_paused(&self) -> bool {
        let mut problems = self.sources.iter().flat_map(|source| &source.problems);
        problems.any(|problem| problem.code() == SourceProblemCode::QueriesPaused)
    }

    /// The same for watches.
    pub fn are_watches_paused(&self) -> bool {
        self.unknown_watches
            .iter()
            .any(|unknown| unknown.error.is_too_costly())
    }

    /// Whether no server has listed its watches, or one has refused. `None` if they were not requested.
    pub fn are_watches_hidden(&self) -> Option<bool> {
        let watches = self.watches.values().next()?;
        let mut problems = self.sources.iter().flat_map(|source| &source.problems);
        let has_failed =
            problems.any(|problem| problem.code() == SourceProblemCode::WatchesUnknown);

        Some(watches.reported.is_empty() || has_failed || self.are_clients_refused())
    }

    /// Whether the whitelist of a server keeps it from listing its clients.
    pub(crate) fn are_clients_refused(&self) -> bool {
        let silent = self
            .sources
            .iter()
            .filter(|source| source.by == SourceKind::Nothing);
        let mut problems = silent.flat_map(|source| &source.problems);
        problems.any(|problem| problem.code() == SourceProblemCode::WordsNotAllowed)
    }
}

impl LockWatches {
    /// Whether all watches of a session are known, as they were after a transaction. Only then does a missing watch mean anything.
    pub(crate) fn covers(&self, session: SessionId, since: Zxid) -> bool {
        self.reported
            .get(&session)
            .is_some_and(|zxid| *zxid >= since)
    }

    pub(crate) fn contains(&self, session: SessionId, path: &ZnodePath) -> bool {
        self.by_path
            .get(path)
            .is_some_and(|sessions| sessions.contains(&session))
    }
}
