//! One version of a znode, as ZooKeeper stores it and as clients see it.

use serde::{Deserialize, Serialize};
use zooscope_protocol::{AclEntry, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use crate::{CreateMode, StoredStat};

/// The special value of the stored owner that marks a container. This value and that for TTL znodes
/// come from ZooKeeper's `EphemeralType`.
const CONTAINER_OWNER: i64 = i64::MIN;
/// The stored owner of a TTL znode has `0xff` in its top byte, and the TTL in milliseconds in its
/// lowest 40 bits.
const TTL_OWNER: i64 = -1 << 56;
const TTL_MASK: i64 = (1 << 40) - 1;

/// A znode at one position, with its whole data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Znode<'a> {
    pub path: ZnodePath,
    pub data: Vec<u8>,
    /// Whether the data is null, which clients distinguish from empty data. If so, `data` is empty.
    pub is_null: bool,
    /// The znode's ACL, including password hashes. It is `None` if a fuzzy snapshot refers to an
    /// ACL that is missing from its ACL table.
    pub acl: Option<&'a [AclEntry]>,
    pub stat: Stat,
    pub mode: CreateMode,
}

/// A reference to a znode's data on the disk, which [`crate::DataReader`] can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Data {
    pub(crate) offset: u64,
    /// The length of the data in bytes.
    pub length: u32,
    /// Whether the data is null, which clients distinguish from empty data.
    pub is_null: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AclId(pub(crate) u32);

/// The state of a znode between two of its changes, without its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Version {
    pub data: Data,
    pub(crate) acl: Option<AclId>,
    #[serde(with = "CompactStat")]
    pub(crate) stored: StoredStat,
    pub(crate) children: i32,
}

// The API's types serialize as text, so the index uses these compact numeric forms instead.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Zxid")]
pub(crate) struct CompactZxid(i64);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Timestamp")]
pub(crate) struct CompactTime(i64);

#[derive(Serialize, Deserialize)]
#[serde(remote = "SessionId")]
pub(crate) struct CompactSession(i64);

#[derive(Serialize, Deserialize)]
#[serde(remote = "StoredStat")]
struct CompactStat {
    #[serde(with = "CompactZxid")]
    czxid: Zxid,
    #[serde(with = "CompactZxid")]
    mzxid: Zxid,
    #[serde(with = "CompactZxid")]
    pzxid: Zxid,
    #[serde(with = "CompactTime")]
    ctime: Timestamp,
    #[serde(with = "CompactTime")]
    mtime: Timestamp,
    version: i32,
    cversion: i32,
    aversion: i32,
    owner: i64,
}

impl Version {
    /// Returns the stat as clients see it, which differs from the stored stat in `cversion` and the
    /// owner.
    pub fn stat(&self) -> Stat {
        let stored = self.stored;
        Stat {
            czxid: stored.czxid,
            mzxid: stored.mzxid,
            ctime: stored.ctime,
            mtime: stored.mtime,
            version: stored.version,
            // ZooKeeper stores the number of created children, but clients see the number of
            // creates plus deletes.
            cversion: stored.cversion.wrapping_mul(2).wrapping_sub(self.children),
            aversion: stored.aversion,
            ephemeral_owner: self.session().map_or(0, |session| session.0),
            data_length: i32::try_from(self.data.length).unwrap_or(i32::MAX),
            num_children: self.children,
            pzxid: stored.pzxid,
        }
    }

    pub(crate) fn mode(&self) -> CreateMode {
        match self.stored.owner {
            0 => CreateMode::Persistent,
            CONTAINER_OWNER => CreateMode::Container,
            owner if owner & !TTL_MASK == TTL_OWNER => CreateMode::Ttl {
                millis: owner & TTL_MASK,
            },
            _ => CreateMode::Ephemeral,
        }
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        matches!(self.mode(), CreateMode::Ephemeral).then_some(SessionId(self.stored.owner))
    }
}

pub(crate) fn stored_owner(mode: CreateMode, session: SessionId) -> i64 {
    match mode {
        CreateMode::Persistent => 0,
        CreateMode::Ephemeral => session.0,
        CreateMode::Container => CONTAINER_OWNER,
        CreateMode::Ttl { millis } => TTL_OWNER | (millis & TTL_MASK),
    }
}

/// Whether servers change this znode without a log record.
pub(crate) fn is_unlogged(path: &str) -> bool {
    path.starts_with("/zookeeper/")
}

/// Returns the ancestors of a path, from its parent up to the root.
pub(crate) fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    let ends = path.trim_end_matches('/').rmatch_indices(['/']);
    ends.map(|(end, _)| &path[..end.max(1)])
}
