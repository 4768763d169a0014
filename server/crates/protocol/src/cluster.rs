//! The state of a cluster's mirror.

pub mod connection_test;
pub mod ensemble;
pub mod files;
pub mod memory;
pub mod notice;
pub mod startup;

use serde::{Deserialize, Serialize};

use crate::cluster::files::{FilesInfo, Opening};
use crate::fact::Statement;
use crate::fact::gap::KeptHolds;
use crate::fact::mirror_error::MirrorError;
use crate::{RevisionId, SessionId, Timestamp, Zxid};

/// One cluster, as the top bar shows it. The age of the mirror (`stale_ms`) comes with each
/// heartbeat instead.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterInfo {
    /// The name of the cluster in the configuration.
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
    /// The revision from which this information was read.
    pub revision: RevisionId,
    /// When its status last changed.
    pub since: Timestamp,
    /// Why the mirror is not live, and what to do.
    pub error: Option<Statement<MirrorError>>,
    pub environment: Environment,
    /// Set if the server has no usable recursive watch.
    pub fallback: Option<Fallback>,
    /// Set for an hour after the ensemble has gone back to an earlier state.
    pub rollback: Option<Rollback>,
    /// Set if the shown moment is in a part of the recording whose short holds were removed. Locks,
    /// holders and sessions may then be missing.
    pub thinned: Option<KeptHolds>,
    /// Whether there are znodes that the console may not read. It cannot see locks and queues below
    /// them.
    pub has_private_znodes: bool,
    /// Whether subtrees are excluded from the mirror. Their locks, queues and ephemeral znodes do
    /// not appear in any list or count.
    pub has_left_out_subtrees: bool,
    /// Whether the console sends a password to another machine without TLS.
    pub has_unencrypted_password: bool,
    /// Whether the settings of this cluster disable actions.
    pub read_only: bool,
    /// Set while this console stands by: the address of the console in its group that sends this
    /// cluster's alerts.
    pub alert_sender: Option<String>,
    /// Set if the console shows a data directory instead of a running cluster.
    pub files: Option<FilesInfo>,
    /// The progress of reading a data directory. Set until the whole directory is read.
    pub opening: Option<Box<Opening>>,
    pub capabilities: Capabilities,
}

/// The features that the source of a cluster supports. Pages check these flags instead of the kind
/// of source. They do not depend on the connection, the user's role or the shown moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Capabilities {
    /// The console can change znodes.
    pub actions: bool,
    /// The console keeps an audit log, which approvals, mutes and the freeze need.
    pub audit_log: bool,
    /// Servers can be asked for their health, their sessions and their watches.
    pub servers: bool,
    /// The tree keeps changing, and the console lists the changes as events.
    pub events: bool,
    /// The whole tree of the past is known, and not only its locks and queues.
    pub past_tree: bool,
    /// Each change is known, with the session that made it.
    pub changes: bool,
}

impl Capabilities {
    pub const ZOOKEEPER: Self = Self {
        actions: true,
        audit_log: true,
        servers: true,
        events: true,
        past_tree: false,
        changes: false,
    };

    pub const CLICKHOUSE_KEEPER: Self = Self {
        actions: false,
        ..Self::ZOOKEEPER
    };

    pub const DATA_DIRECTORY: Self = Self {
        actions: false,
        audit_log: false,
        servers: false,
        events: false,
        past_tree: true,
        changes: true,
    };
}

impl Default for Capabilities {
    fn default() -> Self {
        Self::ZOOKEEPER
    }
}

/// The mode for servers without a usable recursive watch: the mirror watches the directories of
/// locks and queues, and scans the rest periodically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Fallback {
    pub cause: FallbackCause,
    /// When the last complete scan started, or when the zxid last showed that nothing has been
    /// written since. Later changes outside known locks and queues may be missing.
    pub scanned_at: Timestamp,
}

/// Why a recursive watch cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FallbackCause {
    /// ZooKeeper before 3.6.
    OldServer,
    /// The server refuses the watch, as it does with `WatchManagerOptimized`.
    WatchRefused,
    /// ClickHouse Keeper, whose recursive events carry the wrong path. Actions are disabled.
    Keeper,
}

/// The ensemble has lost transactions that the console had seen, usually because it was restored
/// from a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rollback {
    /// When the console noticed the rollback.
    pub at: Timestamp,
    /// The last transaction that the console had seen.
    pub from: Zxid,
    /// The ensemble's last transaction after the rollback. It is greater than `from` if a new epoch
    /// has begun, or if the servers kept running.
    pub to: Zxid,
}

impl ClusterInfo {
    /// Whether the console has tried to connect, and has no tree to show.
    pub fn is_unreachable(&self) -> bool {
        self.error.is_some()
            && matches!(
                self.status,
                ClusterStatus::Connecting | ClusterStatus::Failed
            )
    }

    pub fn is_keeper(&self) -> bool {
        self.fallback
            .is_some_and(|fallback| fallback.cause == FallbackCause::Keeper)
    }
}

/// The label of a cluster, from the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Environment {
    /// A label such as `production`.
    pub label: Option<String>,
    pub colour: Colour,
    /// Whether the cluster is in production, where even administrators must give a reason for an
    /// action.
    pub production: bool,
}

/// The colour of a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Colour {
    #[default]
    Grey,
    Red,
    /// Usually for staging.
    Orange,
    /// Usually for tests.
    Yellow,
    /// Usually for development.
    Green,
    Blue,
    /// Usually for production. Red would look like a critical problem.
    Violet,
}

/// The state of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClusterStatus {
    /// There is no session yet.
    #[default]
    Connecting,
    /// The first scan is running, and there is nothing to show yet.
    Scanning,
    /// The mirror is up to date.
    Live,
    /// The mirror may be out of date: the server does not answer, cannot reach its leader, or the
    /// console is catching up.
    Stale,
    /// Connected to a server that has lost its quorum and cannot write.
    ReadOnly,
    /// The configuration is wrong: the credentials, their permissions or the chroot.
    Failed,
    /// The tree does not fit into the console's memory, so there is nothing to show.
    TooLarge,
}

impl ClusterStatus {
    /// Returns whether the mirror is certainly empty in this state. A `Failed` mirror may still
    /// have its last tree.
    pub fn is_without_tree(self) -> bool {
        matches!(self, Self::Connecting | Self::Scanning | Self::TooLarge)
    }

    pub fn allows_actions(self) -> bool {
        self == Self::Live
    }
}
