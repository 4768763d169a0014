//! An index of the znodes with much data or many children, sorted by size. The index does not
//! depend on the configured limit, so only the findings need the configuration.

use imbl::OrdSet;
use zooscope_protocol::ZnodePath;

use crate::recognize::members::sequence;
use crate::tree::Znode;
use crate::tree::thresholds::Thresholds;

/// The smallest size that is indexed. Anything smaller is far from any limit that can be
/// configured.
const MIN_BYTES: usize = Thresholds::MIN_JUTE_MAXBUFFER as usize / 2;

/// The large znodes of a tree. A clone costs a few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Sizes {
    pub(crate) data: SizeIndex,
    /// The znodes by the size of their list of children.
    pub(crate) lists: SizeIndex,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct SizeIndex(OrdSet<(usize, ZnodePath)>);

impl Sizes {
    /// Whether a znode's data is large enough to be indexed.
    pub(super) fn includes(znode: &Znode) -> bool {
        data_bytes(znode) >= MIN_BYTES
    }

    pub(super) fn update(&mut self, path: &ZnodePath, old: Option<&Znode>, new: Option<&Znode>) {
        let data = |znode: &Znode| (!is_chunk(path, znode)).then(|| data_bytes(znode));
        self.data
            .update(path, old.and_then(data), new.and_then(data));

        // A short list cannot be too large.
        let list = |znode: &Znode| (znode.child_count() >= 1_000).then(|| list_bytes(znode));
        self.lists
            .update(path, old.and_then(list), new.and_then(list));
    }
}

impl SizeIndex {
    /// Returns the znodes whose size is at least `bytes`, each with that size.
    pub(crate) fn at_least(&self, bytes: usize) -> impl Iterator<Item = &(usize, ZnodePath)> {
        self.0.range((bytes, ZnodePath::root())..)
    }

    fn update(&mut self, path: &ZnodePath, old: Option<usize>, new: Option<usize>) {
        if old == new {
            return;
        }

        if let Some(bytes) = old.filter(|bytes| *bytes >= MIN_BYTES) {
            self.0.remove(&(bytes, path.clone()));
        }
        if let Some(bytes) = new.filter(|bytes| *bytes >= MIN_BYTES) {
            self.0.insert((bytes, path.clone()));
        }
    }
}

fn data_bytes(znode: &Znode) -> usize {
    usize::try_from(znode.stat().data_length).unwrap_or(0)
}

/// Whether a znode is one piece of a larger value, and so is full on purpose. Zuul splits values
/// into chunks of 1,000,000 bytes whose names are bare numbers, and may keep the first chunk in
/// their parent (`zuul/zk/sharding.py`).
fn is_chunk(path: &ZnodePath, znode: &Znode) -> bool {
    const CHUNK_BYTES: usize = 1_000_000;

    // The leading zeros are required because a Unix time in seconds has ten digits, too.
    let is_numbered = path.name().starts_with("00000") && sequence::parse(path.name()).is_some();
    (MIN_BYTES..=CHUNK_BYTES).contains(&data_bytes(znode))
        && (is_numbered || znode.child("0000000001").is_some())
}

/// The approximate size of the reply to `getChildren2`. It is estimated from the first and last
/// names, because members of one kind have names of the same length.
pub(crate) fn list_bytes(znode: &Znode) -> usize {
    const SAMPLE_SIZE: usize = 16;
    /// The size of the reply's header, the length of the list and the stat.
    const ENVELOPE_BYTES: usize = 88;
    const LENGTH_BYTES: usize = 4;

    let names = znode.child_map();
    let sample = names
        .iter()
        .take(SAMPLE_SIZE)
        .chain(names.iter().rev().take(SAMPLE_SIZE));
    let (count, bytes) = sample.fold((0, 0), |(count, bytes), (name, _)| {
        (count + 1, bytes + name.len() + LENGTH_BYTES)
    });
    (names.len() * bytes).checked_div(count).unwrap_or(0) + ENVELOPE_BYTES
}
