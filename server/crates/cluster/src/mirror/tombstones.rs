//! Remembers the most recently deleted znodes with their owners and times of deletion. The
//! deletions come from the differences between revisions.

use std::collections::VecDeque;
use std::iter::successors;

use parking_lot::Mutex;
use zooscope_model::{Tree, Znode};
use zooscope_protocol::{Stat, Timestamp, ZnodePath};

/// The memory limit for each of the two lists, which is enough for about 8,000 znodes.
const MAX_BYTES: usize = 2 * 1024 * 1024;
const SEQUENCE_DIGITS: usize = 10;

/// A deleted znode.
#[derive(Debug, Clone)]
pub struct Tombstone {
    pub path: ZnodePath,
    /// The last stat that the mirror read before the deletion.
    pub stat: Stat,
    /// The client address of the znode's owner, if a server reported it.
    pub address: Option<String>,
    /// The time of the last revision that has the znode.
    pub last_revision_at: Timestamp,
    /// When the mirror noticed the deletion.
    pub at: Timestamp,
    /// The earliest possible time of the deletion. It is set only if the mirror was not following
    /// every change.
    pub after: Option<Timestamp>,
}

/// The most recently deleted znodes. Sequential znodes have their own list, so that busy locks and
/// queues don't displace the others.
#[derive(Debug, Default)]
pub(super) struct Tombstones {
    sequential: Mutex<List>,
    others: Mutex<List>,
}

#[derive(Debug, Default)]
struct List {
    tombstones: VecDeque<Tombstone>,
    bytes: usize,
}

impl Tombstones {
    /// Remembers a deletion. `tree` is the first tree that no longer has the znode.
    pub(super) fn add(&self, tombstone: Tombstone, tree: &Tree) {
        if !is_absent(tree, &tombstone.path) {
            return;
        }

        let mut list = self.list(&tombstone.path).lock();
        list.bytes += memory_bytes(&tombstone);
        list.tombstones.push_back(tombstone);

        while list.bytes > MAX_BYTES
            && let Some(oldest) = list.tombstones.pop_front()
        {
            list.bytes -= memory_bytes(&oldest);
        }
    }

    pub(super) fn get(&self, path: &ZnodePath, tree: &Tree) -> Option<Tombstone> {
        if !is_absent(tree, path) {
            return None;
        }

        let list = self.list(path).lock();
        list.tombstones
            .iter()
            .rfind(|tombstone| tombstone.path == *path)
            .cloned()
    }

    pub(super) fn clear(&self) {
        *self.sequential.lock() = List::default();
        *self.others.lock() = List::default();
    }

    fn list(&self, path: &ZnodePath) -> &Mutex<List> {
        let digits = path.name().bytes().rev().take_while(u8::is_ascii_digit);
        if digits.count() >= SEQUENCE_DIGITS {
            &self.sequential
        } else {
            &self.others
        }
    }
}

fn memory_bytes(tombstone: &Tombstone) -> usize {
    const OVERHEAD_BYTES: usize = 200;
    OVERHEAD_BYTES + tombstone.path.as_str().len()
}

/// Returns whether a znode really does not exist. Being missing from the tree is not enough,
/// because a znode also disappears from it when an ancestor becomes private or is left out.
fn is_absent(tree: &Tree, path: &ZnodePath) -> bool {
    let mut ancestors = successors(path.parent(), ZnodePath::parent);
    let nearest = ancestors.find_map(|ancestor| tree.get(&ancestor).map(Znode::readable));

    nearest == Some(true) && tree.get(path).is_none() && tree.left_out_at(path).is_none()
}
