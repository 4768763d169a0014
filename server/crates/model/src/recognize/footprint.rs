//! Estimates the memory of mirrored znodes. The factors were measured with a release build on
//! x86-64.

use zooscope_protocol::Stat;

use crate::recognize::members::sequence;
use crate::tree::{Tree, Znode};

/// The extra memory of a directory: the map of its children, and a stat that has changed.
const DIRECTORY_BYTES: u64 = 180;
/// The memory that the indexes need for each znode with children.
const INDEXED_DIRECTORY_BYTES: u64 = 150;
/// The memory that the indexes need for each znode with a sequence number.
const INDEXED_MEMBER_BYTES: u64 = 100;
/// The memory that the indexes need for each ephemeral znode.
const INDEXED_EPHEMERAL_BYTES: u64 = 1_100;
/// The memory for the state of one lock or queue, which is divided among its members.
const RECIPE_BYTES: u64 = 3_300;

/// The memory of some znodes in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    pub tree: u64,
    /// The memory in the catalogue and the recorder, which is allocated only when the tree is
    /// published.
    pub indexes: u64,
}

impl Footprint {
    /// The memory of a leaf that has a short name and no data.
    pub const MIN_ZNODE_BYTES: u64 = 140;

    /// Estimates the memory of one znode without its children. The count of `siblings` includes the
    /// znode itself.
    pub fn of(name: &str, stat: &Stat, data: &[u8], siblings: usize) -> Self {
        let is_directory = u64::from(stat.num_children > 0);
        let is_member = u64::from(sequence::split(name).is_some());
        let is_ephemeral = u64::from(stat.owner().is_some());

        // Add a fifth, because the allocator rounds sizes up by up to a quarter.
        let content = (name.len() + data.len()) as u64 * 6 / 5;
        Self {
            tree: Self::MIN_ZNODE_BYTES + content + is_directory * DIRECTORY_BYTES,
            indexes: is_directory * INDEXED_DIRECTORY_BYTES
                + is_member * (INDEXED_MEMBER_BYTES + RECIPE_BYTES / siblings.max(1) as u64)
                + is_ephemeral * INDEXED_EPHEMERAL_BYTES,
        }
    }

    /// Estimates the memory of a tree by visiting each znode.
    pub fn of_tree(tree: &Tree) -> Self {
        Self::of_subtree("", tree.root(), 1)
    }

    /// Estimates the memory of a tree roughly, from its totals. Takes constant time.
    pub fn rough_bytes(tree: &Tree) -> u64 {
        let max_data = tree.len() * Tree::DATA_BYTES as u64;
        tree.len() * Self::MIN_ZNODE_BYTES + tree.root().subtree_bytes().min(max_data)
    }

    pub fn total(self) -> u64 {
        self.tree + self.indexes
    }

    pub fn add(&mut self, other: Self) {
        self.tree += other.tree;
        self.indexes += other.indexes;
    }

    /// Recurses at most [`Tree::MAX_DEPTH`] deep.
    fn of_subtree(name: &str, znode: &Znode, siblings: usize) -> Self {
        let mut sum = Self::of(name, &znode.stat(), znode.data(), siblings);
        for (name, child) in znode.children() {
            sum.add(Self::of_subtree(name, child, znode.child_count()));
        }
        sum
    }
}
