//! The events of a cluster.

use serde::{Deserialize, Serialize};

use crate::{Timestamp, ZnodePath, Zxid};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// Its number, from 1 without gaps. It starts again with the server's process.
    pub seq: u64,
    /// When the console noticed it.
    pub at: Timestamp,
    pub kind: EventKind,
    /// The affected znode, if any.
    pub path: Option<ZnodePath>,
    /// The transaction, if the server reports it (3.9 or newer).
    pub zxid: Option<Zxid>,
    /// For a change of a znode, the last transaction that the console knew before it. A value of the znode includes the change if its
    /// `mzxid` is greater.
    pub previous_zxid: Option<Zxid>,
    /// Details, such as the duration of a gap or the outcome of an action.
    pub note: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A znode was created.
    Created,
    /// A znode was deleted.
    Deleted,
    /// A znode's data was changed.
    DataChanged,
    /// The console missed events. The note summarises the missed changes.
    Gap,
    /// The state of the connection to ZooKeeper changed.
    Status,
    /// A user acted with this console.
    Action,
}
