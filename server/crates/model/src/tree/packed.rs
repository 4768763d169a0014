//! Stores the name, the stat and the data of a znode in one allocation, which the tree and its
//! indexes share.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::LazyLock;

use equivalent::{Comparable, Equivalent};
use triomphe::ThinArc;
use zooscope_protocol::zookeeper::path::compare_bytes;
use zooscope_protocol::{Stat, Timestamp, Zxid};

use super::{Coverage, Record, Tree};

const OWNER_BYTES: usize = 8;
/// The size of the stat fields of a changed znode: four 8-byte fields, of which the owner is the
/// first, and five 4-byte fields.
const FULL_STAT_BYTES: usize = 52;

/// A znode without its children. The bytes hold its name, its data, and the stat fields that the
/// header does not imply.
///
/// Most znodes never change, so their whole stat follows from the header. The bytes then contain no
/// stat fields, or only the owner.
#[derive(Clone)]
pub(super) struct Packed(ThinArc<Header, u8>);

#[derive(Clone, Copy)]
struct Header {
    czxid: Zxid,
    ctime: Timestamp,
    data_bytes: u16,
    stat_bytes: u8,
    is_null: bool,
    readable: bool,
    coverage: Coverage,
}

/// The name of a znode among its siblings. It compares, sorts and hashes like its text.
///
/// A name from the tree is a pointer to the packed znode, so an index of names copies nothing.
#[derive(Clone, Default)]
pub(crate) struct Name(Packed);

/// A key for looking up a [`Name`] in a map. Unlike a `str`, it is compared without decoding the
/// names.
pub(super) struct NameKey<'a>(pub(super) &'a str);

impl Packed {
    /// Packs a record. Only the first [`Tree::DATA_BYTES`] bytes of the data are kept.
    pub(super) fn new(name: &str, record: &Record) -> Self {
        const _: () = assert!(Tree::DATA_BYTES <= u16::MAX as usize);

        let stat = &record.stat;
        let data = kept_data(record);
        let mut header = Header {
            czxid: stat.czxid,
            ctime: stat.ctime,
            data_bytes: data.len() as u16,
            stat_bytes: 0,
            is_null: record.is_null,
            readable: record.readable,
            coverage: record.coverage,
        };

        let mut bytes = Vec::with_capacity(name.len() + data.len() + FULL_STAT_BYTES);
        bytes.extend_from_slice(name.as_bytes());
        bytes.extend_from_slice(data);

        let has_changed = *stat != header.initial_stat(stat.ephemeral_owner);
        if has_changed || stat.owner().is_some() {
            bytes.extend(stat.ephemeral_owner.to_le_bytes());
            header.stat_bytes = OWNER_BYTES as u8;
        }
        if has_changed {
            for long in [stat.mzxid.0, stat.mtime.0, stat.pzxid.0] {
                bytes.extend(long.to_le_bytes());
            }
            for int in [
                stat.version,
                stat.cversion,
                stat.aversion,
                stat.data_length,
                stat.num_children,
            ] {
                bytes.extend(int.to_le_bytes());
            }
            header.stat_bytes = FULL_STAT_BYTES as u8;
        }

        Self(ThinArc::from_header_and_slice(header, &bytes))
    }

    /// Returns an equal znode in new memory.
    pub(super) fn copied(&self) -> Self {
        Self(ThinArc::from_header_and_slice(
            *self.header(),
            &self.0.slice,
        ))
    }

    /// Whether both are the same allocation.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.0.as_ptr() == other.0.as_ptr()
    }

    pub(super) fn name(&self) -> &str {
        // The bytes came from a `str`, so they are valid UTF-8 and the default is never used.
        str::from_utf8(self.name_bytes()).unwrap_or_default()
    }

    pub(super) fn to_name(&self) -> Name {
        Name(self.clone())
    }

    pub(super) fn compare_names(&self, other: &Self) -> Ordering {
        if self.is_same(other) {
            return Ordering::Equal;
        }
        compare_bytes(self.name_bytes(), other.name_bytes())
    }

    pub(super) fn data(&self) -> &[u8] {
        let end = self.0.slice.len() - usize::from(self.header().stat_bytes);
        &self.0.slice[end - usize::from(self.header().data_bytes)..end]
    }

    pub(super) fn stat(&self) -> Stat {
        let header = self.header();
        let rest = &self.0.slice[self.0.slice.len() - usize::from(header.stat_bytes)..];

        // If the full stat is not stored, the znode is unchanged, and `rest` is either its owner or
        // empty.
        let Ok(rest) = <&[u8; FULL_STAT_BYTES]>::try_from(rest) else {
            return header.initial_stat(rest.try_into().map_or(0, i64::from_le_bytes));
        };

        // The four 8-byte fields come first. The indexes below follow the order in which `new`
        // writes the fields.
        let (longs, ints) = rest.split_at(32);
        let long = |index: usize| i64::from_le_bytes(longs.as_chunks().0[index]);
        let int = |index: usize| i32::from_le_bytes(ints.as_chunks().0[index]);
        Stat {
            czxid: header.czxid,
            ctime: header.ctime,
            ephemeral_owner: long(0),
            mzxid: Zxid(long(1)),
            mtime: Timestamp(long(2)),
            pzxid: Zxid(long(3)),
            version: int(0),
            cversion: int(1),
            aversion: int(2),
            data_length: int(3),
            num_children: int(4),
        }
    }

    pub(super) fn is_null(&self) -> bool {
        self.header().is_null
    }

    pub(super) fn readable(&self) -> bool {
        self.header().readable
    }

    pub(super) fn coverage(&self) -> Coverage {
        self.header().coverage
    }

    pub(super) fn record(&self) -> Record {
        Record {
            stat: self.stat(),
            data: self.data().into(),
            is_null: self.is_null(),
            readable: self.readable(),
            coverage: self.coverage(),
        }
    }

    /// Whether packing `record` would give an equal znode.
    pub(super) fn has_record(&self, record: &Record) -> bool {
        self.stat() == record.stat
            && self.data() == kept_data(record)
            && self.flags() == (record.is_null, record.readable, record.coverage)
    }

    /// Whether both have the same record. Their names may differ.
    pub(super) fn has_record_of(&self, other: &Self) -> bool {
        self.is_same(other)
            || (self.stat() == other.stat()
                && self.data() == other.data()
                && self.flags() == other.flags())
    }

    fn flags(&self) -> (bool, bool, Coverage) {
        (self.is_null(), self.readable(), self.coverage())
    }

    fn header(&self) -> &Header {
        &self.0.header.header
    }

    fn name_bytes(&self) -> &[u8] {
        let header = self.header();
        let rest = usize::from(header.data_bytes) + usize::from(header.stat_bytes);
        &self.0.slice[..self.0.slice.len() - rest]
    }
}

fn kept_data(record: &Record) -> &[u8] {
    &record.data[..record.data.len().min(Tree::DATA_BYTES)]
}

impl Header {
    /// The stat that ZooKeeper gives a new znode.
    fn initial_stat(&self, ephemeral_owner: i64) -> Stat {
        Stat {
            czxid: self.czxid,
            mzxid: self.czxid,
            pzxid: self.czxid,
            ctime: self.ctime,
            mtime: self.ctime,
            ephemeral_owner,
            data_length: self.data_bytes.into(),
            ..Stat::default()
        }
    }
}

impl Default for Packed {
    fn default() -> Self {
        static EMPTY: LazyLock<Packed> = LazyLock::new(|| Packed::new("", &Record::default()));
        EMPTY.clone()
    }
}

impl fmt::Debug for Packed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.record().fmt(f)
    }
}

impl From<&str> for Name {
    fn from(name: &str) -> Self {
        Self(Packed::new(name, &Record::default()))
    }
}

impl Name {
    /// Returns the bytes of the name. This is faster than going through `str`, which checks them.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.name_bytes()
    }
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        self.0.name()
    }
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        self
    }
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Name {}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Name {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.compare_names(&other.0)
    }
}

impl Hash for Name {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.name().hash(state);
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.name().fmt(f)
    }
}

impl Equivalent<Name> for NameKey<'_> {
    fn equivalent(&self, other: &Name) -> bool {
        self.0.as_bytes() == other.0.name_bytes()
    }
}

impl Comparable<Name> for NameKey<'_> {
    fn compare(&self, other: &Name) -> Ordering {
        compare_bytes(self.0.as_bytes(), other.0.name_bytes())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates records in which each stat field has either the value of a new znode or an
    /// arbitrary one.
    fn record() -> impl Strategy<Value = Record> {
        let longs = prop::array::uniform4(prop::option::weighted(0.2, any::<i64>()));
        let ints = prop::array::uniform5(prop::option::weighted(0.1, any::<i32>()));
        let data = prop::collection::vec(any::<u8>(), 0..70);

        (any::<(i64, i64, bool, bool)>(), longs, ints, data).prop_map(
            |((czxid, ctime, is_null, readable), longs, ints, data)| Record {
                stat: Stat {
                    czxid: Zxid(czxid),
                    ctime: Timestamp(ctime),
                    mzxid: Zxid(longs[0].unwrap_or(czxid)),
                    mtime: Timestamp(longs[1].unwrap_or(ctime)),
                    pzxid: Zxid(longs[2].unwrap_or(czxid)),
                    ephemeral_owner: longs[3].unwrap_or(0),
                    version: ints[0].unwrap_or(0),
                    cversion: ints[1].unwrap_or(0),
                    aversion: ints[2].unwrap_or(0),
                    num_children: ints[3].unwrap_or(0),
                    data_length: ints[4].unwrap_or(data.len() as i32),
                },
                data: data.into(),
                is_null,
                readable,
                coverage: Coverage::Full,
            },
        )
    }

    proptest! {
        #[test]
        fn packing_loses_nothing(name in ".{0,20}", other in ".{0,20}", record in record()) {
            let packed = Packed::new(&name, &record);

            prop_assert_eq!(packed.name(), &name);
            prop_assert_eq!(&packed.copied().record(), &record);
            prop_assert!(packed.has_record(&record));
            prop_assert_eq!(packed.to_name().cmp(&Name::from(&*other)), name.cmp(&other));
        }
    }

    #[test]
    fn unchanged_znode_stores_no_more_of_its_stat() {
        let mut record = Record::default();
        assert_eq!(Packed::new("item", &record).0.slice.len(), 4);

        record.stat.ephemeral_owner = 7;
        assert_eq!(Packed::new("item", &record).0.slice.len(), 4 + OWNER_BYTES);
    }
}
