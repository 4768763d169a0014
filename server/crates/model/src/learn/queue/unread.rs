//! Counts the children of a directory that came and went without appearing in any revision, from
//! the counters in its stat.

use zooscope_protocol::Zxid;

use crate::saturating_u32;
use crate::tree::Znode;

/// Up to this many children, the mirror changes them only together with the stat of their
/// directory.
const MAX_EXACT_CHILDREN: usize = 1_000;

/// Compares the deletions in the stat of a directory with those that the console knows of.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct DeletionCounter {
    pub(super) czxid: Zxid,
    /// The number of deletions that the console knows of, or has already reported as unread.
    accounted: u32,
    /// The number of deletions that were unexplained at the last comparison.
    surplus: u32,
}

impl DeletionCounter {
    /// Starts with all deletions so far explained.
    pub(super) fn new(directory: &Znode) -> Self {
        // The mirror may have removed children that the stat still counts.
        let stat = directory.stat();
        Self {
            czxid: stat.czxid,
            accounted: stat.children_deleted().max(absent_children(directory)),
            surplus: 0,
        }
    }

    /// Starts at an earlier state of the directory. Its stat may have counted a child that the
    /// mirror has read only since.
    pub(super) fn since(earlier: &Znode, directory: &Znode) -> Self {
        let absent = absent_children(earlier).min(absent_children(directory));
        Self {
            accounted: earlier.stat().children_deleted().max(absent),
            ..Self::new(directory)
        }
    }

    /// Starts at the creation of the directory.
    pub(super) fn from_creation(directory: &Znode) -> Self {
        Self {
            accounted: 0,
            ..Self::new(directory)
        }
    }

    pub(super) fn explain(&mut self, count: u32) {
        self.accounted = self.accounted.saturating_add(count);
    }

    /// Returns how many more children were certainly not read. Call this once a second.
    ///
    /// The mirror may show the stat of a large directory before its children. A deletion then
    /// counts only if it was unexplained at the previous call too.
    pub(super) fn settle(&mut self, directory: &Znode) -> u32 {
        // The mirror may still have children whose deletion the stat counts.
        let stat = directory.stat();
        let deleted = stat.children_deleted().min(absent_children(directory));
        let unexplained = deleted.saturating_sub(self.accounted);

        let count = directory.child_count();
        let is_exact = count <= MAX_EXACT_CHILDREN && count == stat.num_children as usize;
        let certain = match is_exact {
            true => unexplained,
            false => unexplained.min(self.surplus),
        };
        self.accounted += certain;
        self.surplus = unexplained - certain;
        certain
    }
}

/// The number of children that were created, and are not in the mirror.
fn absent_children(directory: &Znode) -> u32 {
    let created = directory.stat().children_created();
    created.saturating_sub(saturating_u32(directory.child_count()))
}
