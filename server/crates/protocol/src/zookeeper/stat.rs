//! The metadata of a znode.

use serde::{Deserialize, Serialize};

use crate::{SessionId, Timestamp, Zxid};

/// ZooKeeper's `Stat`. The JSON uses ZooKeeper's own field names.
///
/// Since 3.8.4 and 3.9.2, servers withhold the stat of a znode that the client may not read
/// (ZOOKEEPER-2590). In that case, `version` is -2, `ctime` is the latest time at which the znode
/// can have been created, and a 0 in any other field means unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Stat {
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The transaction that last changed the znode's data.
    pub mzxid: Zxid,
    /// The time at which the znode was created, by the leader's clock.
    pub ctime: Timestamp,
    /// The time at which the znode's data was last changed, by the leader's clock.
    pub mtime: Timestamp,
    /// The number of changes to the znode's data, or -2 if ZooKeeper withholds the stat.
    pub version: i32,
    /// The number of changes to the znode's children, counting creations and deletions.
    pub cversion: i32,
    /// The number of changes to the znode's ACL.
    pub aversion: i32,
    /// The session that owns the znode, or 0 for a persistent, container or TTL znode. Postcard
    /// encodes the session as a number.
    #[serde(with = "owner")]
    #[cfg_attr(test, schemars(with = "SessionId"))]
    pub ephemeral_owner: i64,
    /// The size of the znode's data in bytes.
    pub data_length: i32,
    /// The number of children that the znode has.
    pub num_children: i32,
    /// The transaction that last created or deleted a child.
    pub pzxid: Zxid,
}

impl Stat {
    /// The `version` that marks a withheld stat. The marker cannot be -1, because
    /// `/zookeeper/config` really has that version in an ensemble (observed with 3.9.5).
    pub const UNKNOWN_VERSION: i32 = -2;

    /// False if ZooKeeper withholds the stat.
    pub fn is_known(&self) -> bool {
        self.version != Self::UNKNOWN_VERSION
    }

    /// Returns the czxid and the creation time. Together they distinguish a znode from an earlier
    /// one at the same path, even if the czxid is withheld or was reused after a restore.
    pub fn creation(&self) -> (Zxid, Timestamp) {
        (self.czxid, self.ctime)
    }

    /// The session that owns the znode, if it is ephemeral.
    pub fn owner(&self) -> Option<SessionId> {
        (self.ephemeral_owner != 0).then_some(SessionId(self.ephemeral_owner))
    }

    /// How many children were ever created, which is the number of the next sequential child.
    ///
    /// Source: `cversion` counts creations and deletions, `num_children` is their difference;
    /// observed with servers 3.8.0 and 3.9.3.
    pub fn children_created(&self) -> u32 {
        (self.cversion as u32).wrapping_add(self.num_children as u32) >> 1
    }

    /// How many children were ever deleted.
    pub fn children_deleted(&self) -> u32 {
        (self.cversion as u32).wrapping_sub(self.num_children as u32) >> 1
    }
}

/// Serializes `ephemeralOwner` as a session ID, which is `0x0000000000000000` if the znode has no
/// owner.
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
