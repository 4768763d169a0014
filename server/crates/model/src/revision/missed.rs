//! Counts the contenders that came and went between two reads of the mirror, from the counters in the stat of their directory.
//!
//! The mirror reads a directory and its children at different times. But a stat counts exactly the children whose czxid is at most its
//! pzxid, so the two can be compared once the children have arrived.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zooscope_protocol::{Stat, Timestamp, ZnodePath, Zxid};

use super::{Revision, ZnodeChange};
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::outer_directory;
use crate::saturating_u32;
use crate::tree::Znode;

/// How long after its directory the mirror may read a child.
const MAX_READ_DELAY_MS: u64 = 500;
/// A lock is recognised by the first contender that is seen. Earlier ones are counted if the directory is at most this old.
const MAX_NEW_DIRECTORY_MS: u64 = 60_000;

/// Follows consecutive live revisions. Replace it after a gap.
#[derive(Debug)]
pub struct MissedContenders {
    since: Timestamp,
    directories: BTreeMap<ZnodePath, CountedDirectory>,
    /// The directories that have pending counters, or whose deletion may not be among the changes.
    unsettled: BTreeSet<ZnodePath>,
    /// The counts of directories that were created again.
    finished: Vec<MissedCount>,
}

/// Contenders of a lock that are in no revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissedCount {
    pub lock: ZnodePath,
    /// When the counters included the last of them.
    pub at: Timestamp,
    /// At least 1.
    pub count: u32,
}

#[derive(Debug)]
struct CountedDirectory {
    lock: ZnodePath,
    czxid: Zxid,
    /// The children up to here are accounted for.
    settled: Counter,
    /// The later states of the counter, with the times at which they were seen.
    pending: VecDeque<(Timestamp, Counter)>,
    /// The czxids of the children that were seen after `settled`.
    seen: Vec<Zxid>,
    /// Private children have no czxid.
    seen_private: u32,
}

#[derive(Debug, Clone, Copy, Default)]
struct Counter {
    created: u32,
    pzxid: Zxid,
}

impl MissedContenders {
    /// Counts from this time on.
    pub fn new(since: Timestamp) -> Self {
        Self {
            since,
            directories: BTreeMap::new(),
            unsettled: BTreeSet::new(),
            finished: Vec::new(),
        }
    }

    /// `changes` are the [`RecordedChanges`](super::RecordedChanges) between the two revisions.
    pub fn update(&mut self, before: &Revision, after: &Revision, changes: &[ZnodeChange]) {
        for ZnodeChange { path, .. } in changes {
            if self.directories.contains_key(path) {
                self.unsettled.insert(path.clone());
            }

            let Some(stat) = after.tree.get(path).map(Znode::stat) else {
                continue;
            };

            if let Some(directory) = self.directory(path, before, after) {
                directory.pending.push_back((after.at, Counter::of(stat)));
            }

            let old = before.tree.get(path).map(|znode| znode.stat().creation());
            if old != Some(stat.creation())
                && let Some(parent) = path.parent()
                && let Some(directory) = self.directory(&parent, before, after)
            {
                directory.add_child(stat);
            }
        }
    }

    /// The counts that have become certain since the last call. Linear in the number of locks that have just changed.
    pub fn take(&mut self, newest: &Revision, now: Timestamp) -> Vec<MissedCount> {
        let mut counts = std::mem::take(&mut self.finished);
        self.unsettled.retain(|path| {
            let Some(directory) = self.directories.get_mut(path) else {
                return false;
            };

            let exists = newest.tree.get(path).is_some();
            let is_due = |at: Timestamp| !exists || at.millis_until(now) >= MAX_READ_DELAY_MS;
            counts.extend(directory.settle(is_due));

            // The console may have forgotten the lock. Its next contender starts a new count.
            let is_settled = directory.pending.is_empty();
            if !exists || is_settled && counted_lock(newest, path).is_none() {
                self.directories.remove(path);
                return false;
            }
            !is_settled
        });

        counts
    }

    /// `None` unless the contenders of a lock are counted in the directory at `path`.
    fn directory(
        &mut self,
        path: &ZnodePath,
        before: &Revision,
        after: &Revision,
    ) -> Option<&mut CountedDirectory> {
        let lock = counted_lock(after, path)?;
        let stat = after.tree.get(path)?.stat();

        let known = self.directories.get(path);
        if known.is_none_or(|known| known.czxid != stat.czxid) {
            let is_new = stat.ctime >= self.since
                && stat.ctime.millis_until(after.at) <= MAX_NEW_DIRECTORY_MS;
            let earlier = before
                .tree
                .get(path)
                .filter(|earlier| earlier.stat().czxid == stat.czxid);
            let directory = CountedDirectory::new(lock, stat.czxid, earlier, is_new);

            self.unsettled.insert(path.clone());
            let replaced = self.directories.insert(path.clone(), directory);
            self.finished
                .extend(replaced.and_then(|mut old| old.settle(|_| true)));
        }

        self.directories.get_mut(path)
    }
}

impl CountedDirectory {
    /// `earlier` is the same directory in the previous revision. A new one is counted from its creation.
    fn new(lock: ZnodePath, czxid: Zxid, earlier: Option<&Znode>, is_new: bool) -> Self {
        let start = match earlier {
            Some(earlier) if !is_new => Counter::of(earlier.stat()),
            _ => Counter::default(),
        };
        let mut directory = Self {
            lock,
            czxid,
            settled: start,
            pending: VecDeque::new(),
            seen: Vec::new(),
            seen_private: 0,
        };

        for (_, child) in earlier.into_iter().flat_map(Znode::children) {
            if is_new || child.stat().is_known() {
                directory.add_child(child.stat());
            }
        }
        directory
    }

    fn add_child(&mut self, stat: Stat) {
        if !stat.is_known() {
            self.seen_private = self.seen_private.saturating_add(1);
        } else if stat.czxid > self.settled.pzxid {
            self.seen.push(stat.czxid);
        }
    }

    /// Compares the newest counter that is due with the children that it includes.
    fn settle(&mut self, is_due: impl Fn(Timestamp) -> bool) -> Option<MissedCount> {
        let due = self
            .pending
            .iter()
            .take_while(|(at, _)| is_due(*at))
            .count();
        let (at, counter) = self.pending.drain(..due).next_back()?;

        let included = self
            .seen
            .extract_if(.., |czxid| *czxid <= counter.pzxid)
            .count();
        let created = counter.created.saturating_sub(self.settled.created);
        let unseen = created.saturating_sub(saturating_u32(included));
        let private = unseen.min(self.seen_private);
        self.seen_private -= private;
        self.settled = counter;

        let count = unseen - private;
        (count > 0).then(|| MissedCount {
            lock: self.lock.clone(),
            at,
            count,
        })
    }
}

impl Counter {
    fn of(stat: Stat) -> Self {
        Self {
            created: stat.children_created(),
            pzxid: stat.pzxid,
        }
    }
}

/// The lock whose holders are the children of a directory. The inner lock of a semaphore would count each contender twice.
fn counted_lock(revision: &Revision, directory: &ZnodePath) -> Option<ZnodePath> {
    if let Some(lock) = revision.lock(directory) {
        let has_holders = !matches!(
            lock.rule,
            HolderRule::CuratorSemaphore
                | HolderRule::Group(_)
                | HolderRule::Registrations
                | HolderRule::Znode { .. }
        );
        return has_holders.then(|| directory.clone());
    }

    if directory.name() != "leases" {
        return None;
    }

    let outer = outer_directory(directory)?;
    (revision.lock(&outer)?.rule == HolderRule::CuratorSemaphore).then_some(outer)
}
