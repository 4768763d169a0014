//! The effect of a transaction on one znode.

use serde::{Deserialize, Serialize};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use crate::{Data, Position};

/// What a transaction did to one znode. A create or delete also changes the Stat of the parent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub position: Position,
    pub zxid: Zxid,
    /// The latest time that was logged up to this change. It never goes back, even if the leader's
    /// clock did.
    pub time: Timestamp,
    pub session: SessionId,
    pub path: ZnodePath,
    pub kind: Effect,
    pub ephemeral_owner: Option<SessionId>,
    /// Whether the znode has had children at any time since its creation. This is also `true` if
    /// that is unknown.
    pub had_children: bool,
    /// The data that was overwritten or deleted. It is `None` if there was none, or if the tree was
    /// not reliable at that point.
    pub before: Option<Data>,
    /// The written data.
    pub after: Option<Data>,
}

/// The kind of a [`Change`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    Created,
    DataSet,
    AclSet,
    Deleted(DeleteCause),
}

/// Why a znode is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeleteCause {
    /// A session deleted its own ephemeral znode.
    Owner,
    /// A session deleted a znode that has no known owner.
    Client,
    /// A session deleted the ephemeral znode of another.
    OtherSession,
    SessionClosed,
    SessionExpired,
    /// ZooKeeper removed an empty container, or a znode whose TTL had passed.
    Server,
}

impl Change {
    /// Returns by how many bytes the change grew the znode's data, or 0 if the earlier data is
    /// unknown.
    pub(crate) fn bytes_grown(&self) -> i64 {
        let [before, after] =
            [self.before, self.after].map(|data| data.map_or(0, |data| i64::from(data.length)));
        if self.kind == Effect::Created || self.before.is_some() {
            after - before
        } else {
            0
        }
    }
}
