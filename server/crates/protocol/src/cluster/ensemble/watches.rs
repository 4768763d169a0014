//! The sessions and directories with the most watches, from the servers' answers to `wchp` or
//! `watches_by_path`.

use serde::{Deserialize, Serialize};

use crate::cluster::notice::WHITELIST;
use crate::tree::session::{FailedQuery, QueryError};
use crate::{SessionId, Timestamp};

/// The maximum number of watches on a server for which the console still requests the list. A
/// server blocks writes while it builds that list: other clients waited 87 ms with 20,000 watches,
/// and up to 664 ms with 100,000 (observed with 3.9.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchLimit {
    FourLetterWord,
    AdminServer,
    /// The limit for the AdminServer when an operator forces the count despite a warning.
    Forced,
}

/// A server that has not listed its watches. Each server knows only the watches of its own clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnknownWatches {
    pub server: String,
    pub error: QueryError,
}

/// One count of the data, exists and persistent watches. Each pair of a session and a path is one
/// watch, also if it is recursive.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WatchCount {
    /// When the first server was asked.
    pub at: Timestamp,
    /// The number of servers that have listed their watches. With 0, the other numbers mean
    /// nothing.
    pub servers: u32,
    /// The servers that have not listed their watches.
    pub missing: Vec<UnknownWatches>,
    /// The number of listed watches.
    pub total: u64,
    /// The number of sessions that own the listed watches.
    pub session_count: u32,
    /// The number of listed watches outside the chroot. They are in `total`, but not in any of the
    /// `directories`.
    pub outside_chroot: u64,
    /// The number of watches that the servers count but do not list: child watches, and one extra
    /// for each non-recursive persistent watch (observed with 3.9.6). Needs `mntr`.
    pub unlisted: Option<u64>,
    /// Whether paths are included. They are omitted before the first scan, because the console
    /// cannot yet tell which are private.
    pub has_paths: bool,
    /// The session with which this console follows the tree.
    pub console_session: Option<SessionId>,
    /// The ten sessions with the most watches, in descending order.
    pub sessions: Vec<WatchingSession>,
    /// The ten directories with the most watches, in descending order.
    pub directories: Vec<WatchedDirectory>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WatchingSession {
    pub session: SessionId,
    /// The name of the client. Only a client with an ephemeral znode can have a name.
    pub name: Option<String>,
    /// The client's address, such as `10.2.0.7:51234`. Needs `cons`.
    pub client: Option<String>,
    pub watches: u64,
    /// The pattern of the directory in which the session has the most watches. `None` if all its
    /// watches are outside the chroot.
    pub top_directory: Option<String>,
    /// The number of the session's watches in `top_directory`.
    pub top_directory_watches: u64,
}

/// A directory whose children are watched. The watched paths need not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WatchedDirectory {
    /// The path of the directory. A `*` stands for twenty or more sibling directories, as in
    /// `/barriers/*`.
    pub pattern: String,
    /// Whether `pattern` was the path of a znode at the time of the count.
    pub exists: bool,
    /// One of the watched paths. It ends with `/*` if the console may not read the rest, or the
    /// rest is too long.
    pub example: String,
    pub watches: u64,
    pub session_count: u32,
    /// The session with the most watches in this directory.
    pub top_session: SessionId,
    /// The number of watches that `top_session` has in this directory.
    pub top_session_watches: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MissingServer {
    pub server: String,
    pub failure: FailedQuery,
}

impl WatchLimit {
    /// Returns the highest number of watches that is still within the limit.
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
