//! The servers' report about sessions, with their clients and watches. The servers are asked rarely
//! and on demand, so a report is always older than the tree.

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
    /// Whether `clients` lists every session of the ensemble that can own a znode, including
    /// sessions without a connection.
    pub lists_all_sessions: bool,
    /// The sessions whose client has missed a ping: the leader has not extended them for too long.
    pub silent: BTreeSet<SessionId>,
    /// Each server and how it answered. The servers of the connect string come first.
    pub sources: Vec<SessionSource>,
    /// The watches at the requested locks.
    pub watches: BTreeMap<ZnodePath, LockWatches>,
    /// The servers whose watches are missing from `watches`.
    pub unknown_watches: Vec<UnknownWatches>,
    /// The watches on individually requested znodes. They are only displayed, and are never used as
    /// evidence for a lock or a finding.
    pub znode_watches: ZnodeWatches,
    /// The owners of the ephemeral znodes that the console may not read, from `dump`. Empty if no
    /// server answers it.
    pub owners: BTreeMap<ZnodePath, SessionId>,
    /// The time at which `owners` was requested.
    pub owners_at: Timestamp,
    /// Up to 1,000 ephemeral znodes that `dump` lists and the mirror lacked, with their owners.
    /// `None` if no server answers it.
    pub unmirrored: Option<BTreeMap<ZnodePath, SessionId>>,
}

/// The data and exists watches at one lock. Servers do not report child watches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockWatches {
    /// When the servers were asked.
    pub at: Timestamp,
    /// The sessions whose watches are completely known, because their server listed its watches
    /// while they stayed connected. Each maps to the last transaction that its server had applied
    /// before the listing. Any other session may have unreported watches.
    pub reported: Arc<BTreeMap<SessionId, Zxid>>,
    /// The sessions that watch each znode at or below the lock, or in the directories of its
    /// recipe.
    pub by_path: BTreeMap<ZnodePath, BTreeSet<SessionId>>,
}

/// The data and exists watches on single znodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZnodeWatches {
    /// When the servers were asked.
    pub at: Timestamp,
    /// The sessions that watch each requested znode. A znode without watchers has an empty entry.
    pub by_path: BTreeMap<ZnodePath, BTreeSet<SessionId>>,
    /// Whether every server of the ensemble has listed its watches.
    pub is_complete: bool,
    /// The known servers that have not listed their watches, each with the reason.
    pub missing: Vec<SessionSource>,
}

impl SessionReport {
    /// `None` if no server has reported an address for the session.
    pub fn client_address(&self, session: SessionId) -> Option<&str> {
        self.clients.get(&session)?.client.as_deref()
    }

    /// Whether connections or sessions are missing, because their queries are too costly for a
    /// server.
    pub fn are_sessions_paused(&self) -> bool {
        let mut problems = self.sources.iter().flat_map(|source| &source.problems);
        problems.any(|problem| problem.code() == SourceProblemCode::QueriesPaused)
    }

    /// Whether watches are missing, because their query is too costly for a server.
    pub fn are_watches_paused(&self) -> bool {
        self.unknown_watches
            .iter()
            .any(|unknown| unknown.error.is_too_costly())
    }

    /// Whether the watches are unavailable: no server has listed them, or a server has refused to.
    /// `None` if no watches were requested.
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
    /// Whether all watches of a session are known, as of transaction `since` or later. Only then is
    /// the absence of a watch meaningful.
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
