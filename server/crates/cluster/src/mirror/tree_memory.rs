//! Reports to the memory budget how much memory a scan or the updates have used, and how much they
//! are about to use.

use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{Footprint, Record, Tree};
use zooscope_protocol::Zxid;

use crate::memory::{MemoryNeed, MemoryShare, Verdict};

/// The estimated memory for each child in a listing. The name exists three times: in the reply, as
/// a string, and in the list of pending reads.
pub(super) const LISTED_CHILD_BYTES: u64 = 250;
/// The extra memory for each child while a directory's map of children is built, because the list
/// of children still exists then.
const SORTED_CHILD_BYTES: u64 = 64;
/// The memory for each changed znode in the differences that the model, the journal and the
/// recorder compute after a rescan.
const DIFFERENCE_BYTES: u64 = 400;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The memory is checked this often, and whenever the estimate has grown by [`CHECK_STEP_BYTES`].
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_STEP_BYTES: u64 = 512 * 1024;

/// The error for a tree that does not fit into memory, and must be dropped.
#[derive(Debug, Clone, Copy)]
pub(super) struct NoRoom {
    /// The estimated memory available for all trees; see [`MemoryShare::measure_capacity`]. The
    /// value is meaningless if an earlier tree was still in memory during the scan.
    pub(super) capacity: u64,
}

/// Tracks the estimated memory use of one scan.
#[derive(Debug)]
pub(super) struct ScanMemory<'a> {
    share: &'a MemoryShare,
    earlier: Option<EarlierTree>,
    /// The memory footprint of all znodes that were read.
    read: Footprint,
    /// The part of `read` that the earlier tree does not share, and that therefore needs new
    /// memory.
    new: Footprint,
    read_znodes: u64,
    created_znodes: u64,
    changed_znodes: u64,
    /// The number of znodes known to exist, from the child counts in the stats read so far.
    known_znodes: u64,
    max_children: u64,
    passed: Option<PassedCheck>,
}

/// The tree that a rescan replaces. The old and the new tree share their unchanged znodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct EarlierTree {
    pub(super) bytes: u64,
    pub(super) znodes: u64,
    pub(super) zxid: Zxid,
}

/// Tracks the estimated memory use of a tree after its scan, while the mirror follows changes.
#[derive(Debug)]
pub(super) struct LiveMemory<'a> {
    share: &'a MemoryShare,
    /// The scan's estimate of the tree's size, added up from all its znodes.
    scanned_bytes: u64,
    /// A cheaper, rough estimate for the same tree. The tree's current size is `scanned_bytes` plus
    /// the growth of the rough estimate since the scan.
    scanned_rough_bytes: u64,
    /// The number of children that are about to be listed or read. It is reset once a memory check
    /// has found room for them.
    expected_children: u64,
    /// When memory was last found short.
    refused_at: Option<Instant>,
    passed: Option<PassedCheck>,
}

/// The last memory check that passed. It is reused for a while, because each check reads a kernel
/// file, which is too slow to do for every batch or change.
#[derive(Debug, Clone, Copy)]
struct PassedCheck {
    at: Instant,
    bytes: u64,
}

impl PassedCheck {
    fn now(bytes: u64) -> Self {
        Self {
            at: Instant::now(),
            bytes,
        }
    }

    fn covers(self, bytes: u64) -> bool {
        self.at.elapsed() < CHECK_INTERVAL && bytes < self.bytes + CHECK_STEP_BYTES
    }
}

impl<'a> ScanMemory<'a> {
    pub(super) fn new(share: &'a MemoryShare, earlier: Option<EarlierTree>) -> Self {
        Self {
            share,
            earlier,
            read: Footprint::default(),
            new: Footprint::default(),
            read_znodes: 0,
            created_znodes: 0,
            changed_znodes: 0,
            known_znodes: 1,
            max_children: 0,
            passed: None,
        }
    }

    pub(super) fn add_znode(&mut self, name: &str, record: &Record, siblings: usize) {
        let footprint = Footprint::of(name, &record.stat, &record.data, siblings);
        self.read.add(footprint);
        self.read_znodes += 1;

        let stat = &record.stat;
        let is_newer = |zxid| self.earlier.is_none_or(|earlier| zxid > earlier.zxid);
        let (is_created, is_changed) = (is_newer(stat.czxid), is_newer(stat.mzxid.max(stat.pzxid)));
        if is_changed {
            self.new.add(footprint);
        }
        self.created_znodes += u64::from(is_created);
        self.changed_znodes += u64::from(is_changed);
    }

    /// Announces the children of a directory. Call this before listing the directory, because the
    /// listing alone may be too large.
    pub(super) fn expect_children(&mut self, count: usize) {
        self.known_znodes += count as u64;
        self.max_children = self.max_children.max(count as u64);
    }

    /// Checks that there is enough memory to read more, and waits if a shortage may be temporary.
    /// Call this before each batch.
    pub(super) async fn check_reading(&mut self) -> Result<(), NoRoom> {
        // Reserve memory for what is about to be read. A first scan needs it for all znodes that
        // are known but unread. A rescan shares most znodes with the earlier tree, so only its
        // largest listing counts.
        let lists = match self.earlier {
            None => {
                let unread = self.known_znodes.saturating_sub(self.read_znodes);
                unread * Footprint::MIN_ZNODE_BYTES + self.max_children * SORTED_CHILD_BYTES
            }
            Some(_) => self.max_children * LISTED_CHILD_BYTES,
        };
        self.wait_for_room(lists).await
    }

    /// Like [`Self::check_reading`], but checks that there is enough memory to publish the complete
    /// tree.
    pub(super) async fn check_publishing(&mut self) -> Result<(), NoRoom> {
        // Publishing creates one difference for each znode of the earlier tree that no longer
        // exists.
        let deleted = self.earlier.map_or(0, |earlier| {
            (earlier.znodes + self.created_znodes).saturating_sub(self.read_znodes)
        });
        self.wait_for_room(deleted * DIFFERENCE_BYTES).await
    }

    /// The estimate for all znodes that were read.
    pub(super) fn total_bytes(&self) -> u64 {
        self.read.total()
    }

    async fn wait_for_room(&mut self, upcoming_bytes: u64) -> Result<(), NoRoom> {
        let (earlier_bytes, differences) = match self.earlier {
            Some(earlier) => (earlier.bytes, self.changed_znodes * DIFFERENCE_BYTES),
            None => (0, 0),
        };
        let need = MemoryNeed {
            bytes: earlier_bytes + self.new.tree,
            upcoming_bytes: upcoming_bytes + self.new.indexes + differences,
            is_first_scan: self.earlier.is_none(),
        };

        let bytes = need.bytes + need.upcoming_bytes;
        if self.passed.is_some_and(|passed| passed.covers(bytes)) {
            return Ok(());
        }

        loop {
            match self.share.check(need) {
                Verdict::Continue => {
                    self.passed = Some(PassedCheck::now(bytes));
                    return Ok(());
                }
                Verdict::Wait => tokio::time::sleep(RETRY_INTERVAL).await,
                Verdict::Stop => break,
            }
        }

        let capacity = self.share.measure_capacity(self.read.tree);
        Err(NoRoom { capacity })
    }
}

impl<'a> LiveMemory<'a> {
    /// `scanned_bytes` is [`ScanMemory::total_bytes`] of the scan that has read `tree`.
    pub(super) fn new(share: &'a MemoryShare, tree: &Tree, scanned_bytes: u64) -> Self {
        share.finish_scan(scanned_bytes);
        Self {
            share,
            scanned_bytes,
            scanned_rough_bytes: Footprint::rough_bytes(tree),
            expected_children: 0,
            refused_at: None,
            passed: None,
        }
    }

    pub(super) fn expect_children(&mut self, count: usize) {
        self.expected_children = self.expected_children.max(count as u64);
    }

    /// Returns whether there is enough memory to read more now, and fails if the tree must be
    /// dropped. This is cheap enough to call for every change.
    pub(super) fn check(&mut self, tree: &Tree) -> Result<bool, NoRoom> {
        if self
            .refused_at
            .is_some_and(|at| at.elapsed() < RETRY_INTERVAL)
        {
            return Ok(false);
        }

        let bytes = (self.scanned_bytes + Footprint::rough_bytes(tree))
            .saturating_sub(self.scanned_rough_bytes);
        let upcoming_bytes = self.expected_children * LISTED_CHILD_BYTES;
        let is_recent = self
            .passed
            .is_some_and(|passed| passed.covers(bytes + upcoming_bytes));

        if !is_recent {
            let need = MemoryNeed {
                bytes,
                upcoming_bytes,
                is_first_scan: false,
            };
            self.passed = None;
            match self.share.check(need) {
                Verdict::Continue => self.passed = Some(PassedCheck::now(bytes)),
                Verdict::Wait => {
                    self.refused_at = Some(Instant::now());
                    return Ok(false);
                }
                Verdict::Stop => {
                    let own_bytes = Footprint::of_tree(tree).total();
                    let capacity = self.share.measure_capacity(own_bytes);
                    return Err(NoRoom { capacity });
                }
            }
        }

        self.expected_children = 0;
        Ok(true)
    }
}
