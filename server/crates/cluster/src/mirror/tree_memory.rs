//! Tells the memory budget what a scan and the updates have taken, and what they are about to take.

use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{Footprint, Record, Tree};
use zooscope_protocol::Zxid;

use crate::memory::{MemoryNeed, MemoryShare, Verdict};

/// A child in a listing: in the reply, as a string, and in the list of pending reads.
pub(super) const LISTED_CHILD_BYTES: u64 = 250;
/// The map of a directory's children is built beside their list.
const SORTED_CHILD_BYTES: u64 = 64;
/// A changed znode in the differences that the model, the journal and the recorder compute after a second scan.
const DIFFERENCE_BYTES: u64 = 400;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The memory is checked this often, and whenever the estimate has grown by [`CHECK_STEP_BYTES`].
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_STEP_BYTES: u64 = 512 * 1024;

/// The tree must be dropped.
#[derive(Debug, Clone, Copy)]
pub(super) struct NoRoom {
    /// See [`MemoryShare::measure_capacity`]. It has no meaning after a second scan.
    pub(super) capacity: u64,
}

/// The memory of one scan.
#[derive(Debug)]
pub(super) struct ScanMemory<'a> {
    share: &'a MemoryShare,
    earlier: Option<EarlierTree>,
    /// Of all znodes that were read, and of those that the earlier tree does not have.
    read: Footprint,
    new: Footprint,
    read_znodes: u64,
    created_znodes: u64,
    changed_znodes: u64,
    /// The children that the stats have announced.
    known_znodes: u64,
    max_children: u64,
    passed: Option<PassedCheck>,
}

/// The tree that a second scan replaces. Both share their unchanged znodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct EarlierTree {
    pub(super) bytes: u64,
    pub(super) znodes: u64,
    pub(super) zxid: Zxid,
}

/// The memory of a tree that follows its changes.
#[derive(Debug)]
pub(super) struct LiveMemory<'a> {
    share: &'a MemoryShare,
    /// The estimate of the scan, and the rough one for the same tree.
    scanned_bytes: u64,
    scanned_rough_bytes: u64,
    /// The children that are about to be listed or read, until a check has passed with them.
    expected_children: u64,
    /// When memory was last found short.
    refused_at: Option<Instant>,
    passed: Option<PassedCheck>,
}

/// A check reads a file of the kernel, which is too slow for each batch or change.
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

    /// Call it before the directory is listed, because its listing alone may be too large.
    pub(super) fn expect_children(&mut self, count: usize) {
        self.known_znodes += count as u64;
        self.max_children = self.max_children.max(count as u64);
    }

    /// Call it before each batch. It waits while a shortage may pass.
    pub(super) async fn check_reading(&mut self) -> Result<(), NoRoom> {
        let lists = match self.earlier {
            None => {
                let unread = self.known_znodes.saturating_sub(self.read_znodes);
                unread * Footprint::MIN_ZNODE_BYTES + self.max_children * SORTED_CHILD_BYTES
            }
            Some(_) => self.max_children * LISTED_CHILD_BYTES,
        };
        self.wait_for_room(lists).await
    }

    /// Like [`Self::check_reading`], for the complete tree.
    pub(super) async fn check_publishing(&mut self) -> Result<(), NoRoom> {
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

    /// Whether more may be read now. Cheap enough for each change.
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
