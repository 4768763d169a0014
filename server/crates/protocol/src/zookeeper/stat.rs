//! The metadata of a znode.

use serde::{Deserialize, Serialize};

use crate::{SessionId, Timestamp, Zxid};

/// ZooKeeper's `Stat`, with its names in JSON.
///
/// Since 3.8.4 and 3.9.2, servers withhold the stat of a znode that the client may not read (ZOOKEEPER-2590). `version` is -2 then, `ctime`
/// is the latest time at which the znode can have been created, and a 0 in any other field means unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Stat {
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The transaction that last changed its data.
    pub mzxid: Zxid,
    /// When it was created, by the leader's clock.
    pub ctime: Timestamp,
    /// When its data was last changed, by the leader's clock.
    pub mtime: Timestamp,
    /// The number of changes of its data; -2 if ZooKeeper withholds the stat.
    pub version: i32,
    /// The number of changes of its children: creations and deletions.
    pub cversion: i32,
    /// The number of changes of its ACL.
    pub aversion: i32,
    /// The session that owns it, as a number in postcard; 0 for a persistent, container or TTL znode.
    #[serde(with = "owner")]
    #[cfg_attr(test, schemars(with = "SessionId"))]
    pub ephemeral_owner: i64,
    /// The size of its data in bytes.
    pub data_length: i32,
    /// The number of its children.
    pub num_children: i32,
    /// The transaction that last created or deleted a child.
    pub pzxid: Zxid,
}

impl Stat {
    /// Not -1, which `/zookeeper/config` really has in an ensemble (observed with 3.9.5).
    pub const UNKNOWN_VERSION: i32 = -2;

    /// False if ZooKeeper withholds the stat.
    pub fn is_known(&self) -> bool {
        self.version != Self::UNKNOWN_VERSION
    }

    /// Distinguishes a znode from an earlier one at its path, also if its czxid is withheld or was given out again after a restore.
    pub fn creation(&self) -> (Zxid, Timestamp) {
        (self.czxid, self.ctime)
    }

    /// The session that owns the znode, if it is ephemeral.
    pub fn owner(&self) -> Option<SessionId> {
        (self.ephemeral_owner != 0).then_some(SessionId(self.ephemeral_owner))
    }

    /// How many children were ever created, which is the number of the next sequential child.
    ///
    /// Source: `cversion` counts creations and deletions, `num_children` is their difference; observed with servers 3.8.0 and
    /// 3.9.3.
    pub fn children_created(&self) -> u32 {
        (self.cversion as u32).wrapping_add(self.num_children as u32) >> 1
    }

    /// How many children were ever deleted.
    pub fn children_deleted(&self) -> u32 {
        (self.cversion as u32).wrapping_sub(self.num_children as u32) >> 1
    }
}

/// `ephemeralOwner` as a session id, `0x0000000000000000` if there is none.
mod owner {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::SessionId;

    pub(super) fn serialize<S: Serializer>(owner: &i64, serializer: S) -> Result<S::Ok, S::Error> {
        SessionId(*owner).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
        SessionId::deserialize(deserializer).map(|session| session.0)
    }
}
