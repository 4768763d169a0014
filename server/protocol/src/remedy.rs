//! Remedies for stuck locks and their holders.

use serde::{Deserialize, Serialize};

use crate::{RefusalCode, Target, Timestamp, ZnodePath};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HolderRemedies {
    /// The path of the holder's znode.
    pub path: ZnodePath,
    /// The gentlest first: ask it to release, stop its client, release by force.
    pub remedies: Vec<Remedy>,
}

/// A remedy, or the reason why it is not available.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Remedy {
    pub kind: RemedyKind,
    /// Whether it can be done.
    pub offered: bool,
    /// Its effect and requirements, or the reason why it is unavailable.
    pub why: String,
    /// Why it cannot be done, for programs.
    pub code: Option<RefusalCode>,
    /// The znode for the action.
    pub target: Option<Target>,
    /// For [`RemedyKind::Stop`]: the address of the client, if a server reported it.
    pub client: Option<String>,
    /// For [`RemedyKind::Stop`]: the server to which the client is connected, as `HOST:PORT`.
    pub server: Option<String>,
    /// For [`RemedyKind::Stop`]: when the session expires, if its client has no connection.
    pub expires: Option<Timestamp>,
    /// For [`RemedyKind::Stop`]: the number of ephemeral znodes that are deleted with the session.
    pub ephemerals: u32,
}

/// A way to release or unblock a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RemedyKind {
    /// Ask the program to release it: the action `revoke`.
    Revoke,
    /// Stop the client, or wait until its session ends. The console cannot do that.
    Stop,
    /// Delete the holder's znode: the action `release`.
    Release,
    /// Delete the znode that blocks the lock: the action `cure`.
    Cure,
}

impl Remedy {
    pub fn offered(kind: RemedyKind, why: impl Into<String>, target: Option<Target>) -> Self {
        Self {
            kind,
            offered: true,
            why: why.into(),
            code: None,
            target,
            client: None,
            server: None,
            expires: None,
            ephemerals: 0,
        }
    }

    pub fn refused(kind: RemedyKind, why: impl Into<String>, code: RefusalCode) -> Self {
        Self {
            offered: false,
            code: Some(code),
            ..Self::offered(kind, why, None)
        }
    }
}
