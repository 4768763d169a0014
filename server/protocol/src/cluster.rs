//! The state of a cluster's mirror.

use serde::{Deserialize, Serialize};

use crate::{RevisionId, SessionId, Timestamp};

/// One cluster, as the top bar shows it. The age of the mirror (`stale_ms`) comes with each heartbeat instead.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterInfo {
    /// Its name in the configuration.
    pub name: String,
    /// The connect string, without credentials.
    pub connect: String,
    /// The state of its mirror.
    pub status: ClusterStatus,
    /// The version of the server to which the console is connected, if the server reports it.
    pub server_version: Option<String>,
    /// The console's own session.
    pub session: Option<SessionId>,
    /// The number of znodes in the mirror, or that the scan has read.
    pub znodes: u64,
    /// The number of znodes that the scan expects. 0 if unknown.
    pub expected: u64,
    /// The revision from which this was read.
    pub revision: RevisionId,
    /// Since when it has this status.
    pub since: Timestamp,
    /// The last problem and what to do, as a sentence.
    pub error: Option<String>,
    pub environment: Environment,
}

/// The label of a cluster, from the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Environment {
    /// A label such as `production`.
    pub label: Option<String>,
    pub colour: Colour,
    /// In production, even administrators must give a reason and type a confirmation.
    pub production: bool,
}

/// The colour of a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Colour {
    #[default]
    Grey,
    /// Usually for production.
    Red,
    /// Usually for staging.
    Orange,
    /// Usually for tests.
    Yellow,
    /// Usually for development.
    Green,
    Blue,
    Violet,
}

/// The state of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClusterStatus {
    /// There is no session yet.
    #[default]
    Connecting,
    /// The first scan is running, and there is nothing to show yet.
    Scanning,
    /// The mirror is up to date.
    Live,
    /// The connection is lost or a scan is running again: the mirror may be out of date.
    Stale,
    /// Connected to a server that has lost its quorum and cannot write.
    ReadOnly,
    /// The configuration is wrong: authentication or the chroot.
    Failed,
}

impl ClusterStatus {
    pub fn allows_actions(self) -> bool {
        self == Self::Live
    }
}
