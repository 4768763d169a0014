//! The frames of the stream. Actions use HTTP instead.

use serde::{Deserialize, Serialize};

use crate::fact::{Statement, fact};
use crate::{Content, Delta, RefusalCode, RevisionId, Timestamp, View};

/// A number that the client chooses for a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SubscriptionId(pub u32);

/// A frame from the browser to the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ClientFrame {
    /// Start a subscription, or replace the one with this id.
    Subscribe {
        id: SubscriptionId,
        /// The name of the cluster.
        cluster: String,
        view: View,
        /// A moment in the past. The view is then sent once. `None` for the present.
        #[serde(default)]
        at: Option<Timestamp>,
    },
    Unsubscribe {
        id: SubscriptionId,
    },
    /// The answer to a heartbeat.
    Pong {
        /// The time of the heartbeat.
        at: Timestamp,
    },
    /// Acknowledges the frames that the client has rendered, for optional flow control. Once a
    /// client has sent this frame, the server limits the rate of updates, and holds back changes
    /// until the client has acknowledged all earlier frames.
    Drawn {
        /// The number of snapshots and deltas since the connection was opened, including those of
        /// ended subscriptions.
        frames: u64,
    },
}

/// A frame from the server to the browser.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerFrame {
    /// The first frame of a connection. It is repeated when the clusters change, followed by a
    /// snapshot of each subscription.
    Hello {
        version: String,
        /// The time of the server.
        at: Timestamp,
        /// The names of the clusters, in the order of the configuration.
        clusters: Vec<String>,
        /// Whether the server is in read-only mode.
        read_only: bool,
        /// Whether the server is `zooscope demo`.
        demo: bool,
    },
    /// The whole content of a view.
    Snapshot {
        id: SubscriptionId,
        /// The revision of the content.
        revision: RevisionId,
        content: Content,
    },
    /// The changes of a view.
    Delta {
        id: SubscriptionId,
        /// The revision of the previous frame of this subscription.
        from: RevisionId,
        /// The revision after the changes.
        to: RevisionId,
        delta: Delta,
    },
    /// A frame was refused. The connection stays open.
    Refused {
        /// The subscription that the frame was about, if it could be decoded.
        id: Option<SubscriptionId>,
        /// The reason, for scripts.
        code: RefusalCode,
        /// The reason, for people.
        detail: String,
        /// The exact reason, for debugging. Only in JSON, and unstable: it may change with any
        /// version. Use `code` instead.
        #[cfg(feature = "facts")]
        #[serde(default, with = "crate::action::refusal::json_only")]
        fact: Option<Box<crate::action::refusal::Reason>>,
    },
    /// A heartbeat, which the server sends once a second.
    Heartbeat {
        /// The time of the server.
        at: Timestamp,
        /// The state of each cluster, in the same order as `clusters` in the `Hello` frame.
        clusters: Vec<ClusterHeartbeat>,
        /// A number that changes whenever the answer to `GET /session` or the user's permissions
        /// may have changed.
        notice: u64,
    },
    /// The server closes the connection.
    Bye { reason: Statement<CloseReason> },
}

fact!(
    #[code(CloseReasonCode)]
    /// Why the server closes a stream.
    #[derive(Copy)]
    pub enum CloseReason {
        ConsoleStopping,
        /// The user's session has ended.
        SignedOut,
        EncodingFailed,
        /// The user has reached `limits.streams_per_person`.
        TooManyPages,
        /// The console has reached `limits.connections`.
        TooManyBrowsers,
    }
);

/// How current the client's data about a cluster is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHeartbeat {
    /// The newest revision.
    pub revision: RevisionId,
    /// How long ago ZooKeeper last answered, or how long changes have been held back for this
    /// client if that is longer, in milliseconds. `None` if ZooKeeper never answered.
    pub stale_ms: Option<u64>,
}
