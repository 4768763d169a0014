//! Znodes with their children and ACLs.

use std::cmp::Ordering;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{LockKind, RecipeNames, SessionId, SessionSource, Stat, Timestamp, ZnodePath, Zxid};

/// The data of a znode. In JSON it is encoded as base64 (RFC 4648, with padding).
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Bytes(pub Vec<u8>);

/// A subtree that the console does not mirror, because a pattern of `leave_out` matches its top.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeftOut {
    /// The root of the subtree. The root itself is mirrored, but nothing below it is.
    pub path: ZnodePath,
    /// The number of children of the subtree's root. `None` if ZooKeeper withholds the number, or
    /// if some children may be hidden.
    pub children: Option<u32>,
}

/// One child in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Child {
    pub name: String,
    pub created: Timestamp,
    /// When its data last changed.
    pub modified: Timestamp,
    /// The session that owns the child, if the child is ephemeral.
    pub session: Option<SessionId>,
    /// The transaction that created the child. It distinguishes the child from an earlier znode of
    /// the same name.
    pub czxid: crate::Zxid,
    /// The data version, or -2 if ZooKeeper withholds the znode's stat. The times, sizes and
    /// children are then unknown.
    pub version: i32,
    /// The size of its data in bytes.
    pub data_length: i32,
    /// The number of its children.
    pub num_children: i32,
    /// The number of znodes below the child.
    pub descendants: u64,
    /// The size of its data and of everything below it.
    pub subtree_bytes: u64,
    /// Whether any part of the child's subtree is left out of the mirror. `descendants` and
    /// `subtree_bytes` are then lower bounds.
    pub is_partial: bool,
    /// Set if the znodes below the child are left out of the mirror.
    pub left_out: Option<LeftOut>,
    /// The first [`Child::VALUE_BYTES`] bytes of its data. `None` if they were not requested.
    pub value: Option<Bytes>,
    /// Whether the console may read the child. If not, its data and children are unknown.
    pub readable: bool,
    /// The recipe, if this directory is a lock or queue.
    pub recipe: Option<RecipeNames>,
    /// The state of the lock or queue, if this directory is one.
    pub recipe_state: Option<RecipeState>,
    /// The application that owns the znode, unless the same application also owns its parent.
    pub application: Option<String>,
    /// A sort key for its place in a lock or queue. Only set if the children are sorted by `line`.
    pub rank: Option<String>,
    /// The child's role in a lock or queue. `None` if it has none, or if the console is not sure.
    pub mark: Option<ChildMark>,
}

/// The role of a znode in a lock or queue, with its client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChildMark {
    pub role: ChildRole,
    /// The name of the contender's or consumer's client, or else its address.
    pub client: Option<String>,
    /// The session of the contender or consumer.
    pub session: Option<SessionId>,
}

/// The role of a znode in a lock or queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ChildRole {
    Holder,
    Waiter,
    Leader,
    Standby,
    /// The first item that no consumer has taken.
    NextItem,
    TakenItem,
}

/// The main figures of a lock or queue, as in the lists of locks and queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RecipeState {
    Lock {
        kind: LockKind,
        /// The number of its holders.
        held_by: u32,
        /// The number of waiters. `None` if it is unknown, for example because waiters create no
        /// znodes.
        waiter_count: Option<u32>,
    },
    Queue {
        /// The number of its items.
        depth: u32,
    },
}

/// Whether a name begins with `prefix`, ignoring case.
pub fn begins_with(name: &str, prefix: &str) -> bool {
    let mut letters = name.chars().flat_map(char::to_lowercase);
    let mut wanted = prefix.chars().flat_map(char::to_lowercase);
    wanted.all(|letter| letters.next() == Some(letter))
}

/// Returns the ascending sort key for [`ChildSort::Line`]. Children with a [rank](Child::rank),
/// which is their place in a lock or queue, come first. The others follow by name.
pub fn line_key<'a>(rank: Option<&'a str>, name: &'a str) -> (bool, Option<&'a str>, &'a str) {
    (rank.is_none(), rank, name)
}

/// How the children of a znode are sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ChildSort {
    #[default]
    Name,
    /// Children are sorted by the number at the end of their name. Names without a number come
    /// last.
    Number,
    /// The newest child comes first.
    Created,
    /// The most recently modified first.
    Changed,
    /// The child with the largest subtree, in bytes, comes first.
    Size,
    /// The child with the most descendants comes first.
    Descendants,
    /// If the directory is a lock or queue, its contenders or items come first, in their order in
    /// line, followed by the other children by name. Any other directory is sorted by name.
    Line,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Node {
    pub path: ZnodePath,
    pub stat: Stat,
    /// The data of the znode, which may be truncated.
    pub data: Bytes,
    /// Whether its data is `null`, which clients distinguish from empty data. `data` is empty then.
    pub is_null: bool,
    /// Whether `data` is truncated.
    pub truncated: bool,
    /// The ACL of the znode. `None` if it was not requested or may not be read.
    pub acl: Option<Vec<AclEntry>>,
    /// Whether the console may read the znode.
    pub readable: bool,
    /// The recipe, if this directory is a lock or queue.
    pub recipe: Option<RecipeNames>,
    /// The application that owns the znode, such as `Kafka`.
    pub application: Option<String>,
    /// The lock or queue to which the znode belongs.
    pub part_of: Option<PartOf>,
    /// Set if the descendants of the znode are left out of the mirror.
    pub left_out: Option<LeftOut>,
}

/// The sessions that watch a znode, such as the clients that wait at a barrier. The console's own
/// session is not included.
///
/// Servers list data, exists and persistent watches. They list no child watches, and a recursive
/// watch only at the znode on which it was set (observed with `wchp` of 3.9.6).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Watchers {
    /// When the servers were asked.
    pub at: Timestamp,
    /// The number of sessions that were reported.
    pub total: u32,
    /// The first 100 watching sessions, sorted by id.
    pub sessions: Vec<Watcher>,
    /// Whether every server of the ensemble has listed its watches. If not, more sessions may
    /// watch.
    pub is_complete: bool,
    /// The known servers that have not listed their watches, each with the reason.
    pub missing: Vec<SessionSource>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Watcher {
    pub session: SessionId,
    /// The name of the client. Only a client with an ephemeral znode can have a name.
    pub name: Option<String>,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
}

/// The lock or queue to which a znode belongs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PartOf {
    /// The path of the lock or queue.
    pub path: ZnodePath,
    pub queue: bool,
    /// The recipe of the lock or queue.
    pub recipe: RecipeNames,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AclEntry {
    /// `world`, `digest`, `sasl`, `x509`, `ip`, `auth` or a custom scheme of the server.
    pub scheme: String,
    /// The id within the scheme.
    pub id: String,
    /// A sum of ZooKeeper's bits: 1 read, 2 write, 4 create, 8 delete, 16 admin.
    pub permissions: u32,
}

/// The znode that an action targets, in the state in which the operator saw it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Target {
    pub path: ZnodePath,
    /// The transaction that created the znode. It distinguishes the znode from a later one of the
    /// same name.
    pub czxid: Zxid,
    /// The data version of the znode.
    pub version: i32,
    /// The session that owns the znode. Absent for a persistent znode.
    #[serde(default)]
    pub session: Option<SessionId>,
}

impl LeftOut {
    /// Returns false if the root of the subtree had no children when it was last read.
    pub fn may_have_children(&self) -> bool {
        self.children != Some(0)
    }
}

impl AclEntry {
    /// Returns the permissions as `zkCli` writes them, such as `cdrwa`.
    pub fn permission_letters(&self) -> String {
        const LETTERS: [(u32, char); 5] = [(4, 'c'), (8, 'd'), (1, 'r'), (2, 'w'), (16, 'a')];

        let granted = LETTERS
            .iter()
            .filter(|(bit, _)| self.permissions & bit != 0);
        granted.map(|(_, letter)| letter).collect()
    }

    /// Returns whether this is a `digest` entry whose hash was removed, either by
    /// [`Self::remove_password_hash`] or by ZooKeeper, which sends `x` to clients without the ADMIN
    /// permission.
    pub fn lacks_password_hash(&self) -> bool {
        self.scheme == "digest" && (self.id.ends_with(":x") || self.id.ends_with(":…"))
    }

    /// Removes the password hash of a `digest` entry, because it could be cracked offline.
    pub fn remove_password_hash(&mut self) {
        if self.scheme == "digest"
            && let Some((user, _)) = self.id.split_once(':')
        {
            self.id = format!("{user}:…");
        }
    }
}

impl Child {
    /// The maximum length of `value`.
    pub const VALUE_BYTES: usize = 200;

    /// The order of two children. Ties are broken by name.
    pub fn order(&self, other: &Self, sort: ChildSort) -> Ordering {
        if sort == ChildSort::Line {
            let own = line_key(self.rank.as_deref(), &self.name);
            return own.cmp(&line_key(other.rank.as_deref(), &other.name));
        }

        let key = |child: &Self| {
            sort.key(
                &child.name,
                child.created,
                child.modified,
                child.subtree_bytes,
                child.descendants,
            )
        };
        (key(self), &self.name).cmp(&(key(other), &other.name))
    }

    /// False if ZooKeeper withholds the stat of its znode; see [`Stat`](crate::Stat).
    pub fn has_stat(&self) -> bool {
        self.version != crate::Stat::UNKNOWN_VERSION
    }
}

impl ChildSort {
    /// The maximum number of children that are sorted in the requested order. Larger directories
    /// are sorted by name, unless the order is [`Self::Line`].
    pub const MAX_CHILDREN: u32 = 10_000;

    /// Returns the ascending sort key. Children with equal keys are sorted by name. For
    /// [`Self::Line`], use [`line_key`] instead.
    pub fn key(
        self,
        name: &str,
        created: Timestamp,
        modified: Timestamp,
        subtree_bytes: u64,
        descendants: u64,
    ) -> i64 {
        let largest_first = |number: u64| i64::try_from(number).map_or(i64::MIN, |number| -number);
        match self {
            Self::Name | Self::Line => 0,
            Self::Number => trailing_number(name).unwrap_or(i64::MAX),
            Self::Created => created.0.saturating_neg(),
            Self::Changed => modified.0.saturating_neg(),
            Self::Size => largest_first(subtree_bytes),
            Self::Descendants => largest_first(descendants),
        }
    }
}

/// Parses the number at the end of a name. It reads at most ten digits, because the suffix of a
/// sequential znode may directly follow another digit.
fn trailing_number(name: &str) -> Option<i64> {
    let digits = name
        .bytes()
        .rev()
        .take(10)
        .take_while(u8::is_ascii_digit)
        .count();
    name[name.len() - digits..].parse().ok()
}

impl Bytes {
    /// The bytes as text, if they are UTF-8.
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_str(&STANDARD.encode(&self.0))
        } else {
            serializer.serialize_bytes(&self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            STANDARD
                .decode(text)
                .map(Self)
                .map_err(serde::de::Error::custom)
        } else {
            Vec::<u8>::deserialize(deserializer).map(Self)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_at_the_end_of_a_name_is_parsed() {
        assert_eq!(trailing_number("node10"), Some(10));
        assert_eq!(trailing_number("lock-0000000007"), Some(7));
        assert_eq!(
            trailing_number("session-720576348188183610000000001"),
            Some(1)
        );
        assert_eq!(trailing_number("büro"), None);
        assert_eq!(trailing_number("3rd"), None);
    }
}
