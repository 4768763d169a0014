//! The data of a commit marker, which says what its transaction has done to the items of queues.
//!
//! The data is `committed`, or else `committed ACTION`, a line break, and these big-endian numbers:
//!
//! 1. One byte with the number of directories that got items.
//! 2. For each of them, its czxid in eight bytes, and the number of new items in two.
//! 3. For each deleted znode, its fingerprint in four bytes.
//!
//! The data is binary because a thousand deletions must fit into what a mirror keeps of a znode.
//! It has no names, because its readers may not be allowed to see them. Created znodes are not
//! listed, because they have the marker's czxid.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{ZnodePath, Zxid};

use crate::tree::Tree;

const COMMITTED: &str = "committed";
/// The maximum number of directories that leaves room for a thousand deletions.
const MAX_DIRECTORIES: usize = 7;

/// What one transaction of a console has done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitMarker {
    pub(crate) action: ActionKind,
    /// The number of new items, by the czxid of their directory.
    pub(crate) added: BTreeMap<Zxid, u16>,
    pub(crate) deleted: Vec<Fingerprint>,
}

/// Identifies a znode by its czxid and its sequence number. The number is needed because the znodes
/// of one transaction share their czxid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint([u8; 4]);

impl Fingerprint {
    pub(crate) fn of(path: &ZnodePath, czxid: Zxid) -> Self {
        let name = path.name().bytes().rev();
        let number = Vec::from_iter(name.take(10).take_while(u8::is_ascii_digit));

        let mut hash = Sha256::new();
        hash.update(czxid.0.to_be_bytes());
        hash.update(number);
        let hash = hash.finalize();
        Self([hash[0], hash[1], hash[2], hash[3]])
    }
}

impl CommitMarker {
    /// The parent of all markers.
    pub const DIRECTORY: &str = "/zooscope/ops";

    /// Describes a transaction that deletes these znodes, each with its czxid.
    pub fn new<'a>(
        action: ActionKind,
        deleted: impl IntoIterator<Item = (&'a ZnodePath, Zxid)>,
    ) -> Self {
        let deleted = deleted.into_iter();
        Self {
            action,
            added: BTreeMap::new(),
            deleted: Vec::from_iter(deleted.map(|(path, czxid)| Fingerprint::of(path, czxid))),
        }
    }

    /// Whether a path is that of a marker, of any kind.
    pub fn is_at(path: &ZnodePath) -> bool {
        let rest = path.as_str().strip_prefix(Self::DIRECTORY);
        let name = rest.and_then(|rest| rest.strip_prefix('/'));
        name.is_some_and(|name| !name.contains('/'))
    }

    /// Whether the data of a marker says that its transaction was committed.
    pub fn is_committed(data: &[u8]) -> bool {
        data.starts_with(COMMITTED.as_bytes())
    }

    /// Returns the data of the marker's znode.
    pub fn encode(&self) -> Vec<u8> {
        if self.added.is_empty() && self.deleted.is_empty() {
            return COMMITTED.into();
        }

        let mut data = format!("{COMMITTED} {}\n", self.action).into_bytes();
        let added = self.added.iter().take(MAX_DIRECTORIES);
        data.push(u8::try_from(added.len()).unwrap_or(0));
        for (directory, count) in added {
            data.extend(directory.0.to_be_bytes());
            data.extend(count.to_be_bytes());
        }

        data.extend(self.deleted.iter().flat_map(|znode| znode.0));
        data.truncate(Tree::DATA_BYTES);
        data
    }

    /// Returns `None` if the data describes no changes.
    /// Returns the action that has written a marker with this data, if it has changed queue items.
    pub fn action_of(data: &[u8]) -> Option<ActionKind> {
        Self::decode(data).map(|marker| marker.action)
    }

    pub(crate) fn decode(data: &[u8]) -> Option<Self> {
        let data = data.strip_prefix(COMMITTED.as_bytes())?;
        let mut parts = data.splitn(2, |byte| *byte == b'\n');
        let action = std::str::from_utf8(parts.next()?).ok()?.trim();
        let (count, mut rest) = parts.next()?.split_first()?;

        let mut added = BTreeMap::new();
        for _ in 0..*count {
            let (directory, tail) = rest.split_first_chunk()?;
            let (items, tail) = tail.split_first_chunk()?;
            let directory = Zxid(i64::from_be_bytes(*directory));
            added.insert(directory, u16::from_be_bytes(*items));
            rest = tail;
        }

        let (deleted, _) = rest.as_chunks();
        Some(Self {
            action: serde_json::from_value(action.into()).ok()?,
            added,
            deleted: deleted.iter().copied().map(Fingerprint).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_marker_fits_into_the_mirror() {
        let item = |number| ZnodePath::parse(&format!("/q/secret-{number:010}")).unwrap();
        let items = Vec::from_iter((0..1_000).map(item));
        let deleted = items.iter().map(|path| (path, Zxid(7)));
        let mut marker = CommitMarker::new(ActionKind::DeadLetter, deleted);
        marker.added = (0..7).map(|czxid| (Zxid(czxid), 10)).collect();

        let data = marker.encode();
        assert!(CommitMarker::is_committed(&data));
        assert_eq!(CommitMarker::decode(&data), Some(marker));
    }

    #[test]
    fn other_data_describes_nothing() {
        for data in ["committed", "void", "committed put\n\x02ab", "{}"] {
            assert_eq!(CommitMarker::decode(data.as_bytes()), None, "{data}");
        }
        assert!(CommitMarker::is_committed(b"committed"));
    }
}
