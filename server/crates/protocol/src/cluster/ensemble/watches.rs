//! The sessions and directories with the most watches, from the servers' answers to `wchp` or `watches_by_path`.

use serde::{Deserialize, Serialize};

use crate::cluster::notice::WHITELIST;
use crate::tree::session::{FailedQuery, QueryError};
use crate::{SessionId, Timestamp};

/// How many watches a server may have to be asked for their list. It applies no write while it makes that list: with 20,000 watches
/// other clients waited 87 ms, and with 100,000 up to 664 ms (observed with 3.9.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchLimit {
    FourLetterWord,
    AdminServer,
    /// Through the AdminServer, after an operator was warned.
    Forced,
}

/// A server that has not listed its watches. Each server knows only those of its own clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnknownWatches {
    pub server: String,
    pub error: QueryError,
}

/// One count of the data, exists and persistent watches. Each pair of a session and a path is one watch, also if it is recursive.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WatchCount {
    /// When the first server was asked.
    pub at: Timestamp,
    /// The number of servers that have listed their watches. With 0, the other numbers mean nothing.
    pub servers: u32,
    /// The servers that have not.
    pub missing: Vec<UnknownWatches>,
    /// The number of listed watches.
    pub total: u64,
    /// The number of sessions that have them.
    pub session_count: u32,
    /// The part of `total` that is outside the chroot. It belongs to no directory.
    pub outside_chroot: u64,
    /// The watches that these servers count but do not list: those on children, and one more for each persistent watch that is not
    /// recursive (observed with 3.9.6). Needs `mntr`.
    pub unlisted: Option<u64>,
    /// False before the first scan. The console then names no path, because it cannot tell which are private.
    pub has_paths: bool,
    /// The session with which this console follows the tree.
    pub console_session: Option<SessionId>,
    /// At most ten, the one with the most watches first.
    pub sessions: Vec<WatchingSession>,
    /// At most ten, the one with the most watches first.
    pub directories: Vec<WatchedDirectory>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WatchingSession {
    pub session: SessionId,
    /// Only a client with an ephemeral znode can have one.
    pub name: Option<String>,
    /// The client's address, such as `10.2.0.7:51234`. Needs `cons`.
    pub client: Option<String>,
    pub watches: u64,
    /// The pattern of the directory in which it has the most watches. `None` if all are outside the chroot.
    pub top_directory: Option<String>,
    /// Its watches in that directory.
    pub top_directory_watches: u64,
}

/// The parent of watched paths. These need not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WatchedDirectory {
    /// Its path, in which `*` stands for twenty or more sibling directories, such as `/barriers/*`.
    pub pattern: String,
    /// Whether `pattern` was the path of a znode at the time of the count.
    pub exists: bool,
    /// One of the watched paths. It ends with `/*` if the console may not read the rest, or the rest is too long.
    pub example: String,
    pub watches: u64,
    pub session_count: u32,
    /// The session with the most watches in it.
    pub top_session: SessionId,
    /// The watches of that session in it.
    pub top_session_watches: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MissingServer {
    pub server: String,
    pub failure: FailedQuery,
}

impl WatchLimit {
    /// Inclusive.
    pub const fn watches(self) -> u64 {
        match self {
            Self::FourLetterWord => 500,
            Self::AdminServer => 20_000,
            Self::Forced => 200_000,
        }
    }
}

impl WatchCount {
    /// Whether a forced count would include more servers.
    pub fn can_be_forced(&self) -> bool {
        self.missing.iter().any(|missing| match missing.error {
            QueryError::TooManyWatches { count, limit } => {
                limit == WatchLimit::AdminServer.watches() && count <= WatchLimit::Forced.watches()
            }
            _ => false,
        })
    }
}

impl MissingServer {
    pub(super) fn whitelist(servers: &[Self]) -> Option<&'static str> {
        let mut errors = servers.iter().map(|missing| missing.failure.error);
        errors
            .any(|error| error == QueryError::NotAllowed)
            .then_some(WHITELIST)
    }
}
