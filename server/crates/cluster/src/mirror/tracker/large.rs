//! Keeps the changes whose reads would have much data apart from the other dirty znodes, so that no
//! lock waits for that data.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{Tree, has_unique_name};
use zooscope_protocol::{Stat, ZnodePath};

use super::dirty::{DirtyPaths, Key, Reads};
use super::step::Step;
use crate::zookeeper::data_bytes;

/// A znode with this much data takes 4 ms of the default read budget.
const LARGE_BYTES: usize = 64 * 1024;
/// The data that an update may expect besides that of its first znode.
const MAX_FURTHER_BYTES: usize = 512 * 1024;
const MAX_PATHS_AT_ONCE: usize = 500;
/// A znode that changes all the time is read only this often, which keeps the connection free for
/// other replies.
const REREAD_INTERVAL: Duration = Duration::from_millis(250);
/// How long a size is remembered. A znode that is created again is expected to have it too.
const MEMORY_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct LargeZnodes {
    pub(super) dirty: DirtyPaths,
    /// The sizes of the large znodes that were read lately, by their [`Place`].
    sizes: HashMap<Place, (usize, Instant)>,
    /// Until this time, only changes that have waited for [`REREAD_INTERVAL`] are read.
    paused_until: Option<Instant>,
}

/// Where a large znode may appear again. Each member has a new name, so its directory stands for
/// it.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Place {
    Znode(ZnodePath),
    MemberOf(ZnodePath),
}

impl Place {
    fn of(path: &ZnodePath) -> Self {
        match path.parent().filter(|_| has_unique_name(path)) {
            Some(directory) => Self::MemberOf(directory),
            None => Self::Znode(path.clone()),
        }
    }
}

impl LargeZnodes {
    /// Whether an update of this znode is expected to read much data. A member is read together
    /// with its directory, so the directory's data counts too.
    pub(super) fn includes(&self, path: &ZnodePath, tree: &Tree) -> bool {
        let is_large = |path: &ZnodePath| self.expected_bytes(path, tree) >= LARGE_BYTES;
        is_large(path) || has_unique_name(path) && path.parent().is_some_and(|it| is_large(&it))
    }

    fn expected_bytes(&self, path: &ZnodePath, tree: &Tree) -> usize {
        match tree.get(path) {
            Some(znode) => data_bytes(&znode.stat()),
            None if self.sizes.is_empty() => 0,
            None => self.sizes.get(&Place::of(path)).map_or(0, |size| size.0),
        }
    }

    /// Notes the size of a znode that an update has read.
    pub(super) fn record(&mut self, path: &ZnodePath, stat: &Stat, now: Instant) {
        let bytes = data_bytes(stat);
        if bytes < LARGE_BYTES {
            return;
        }

        let is_reread = self.sizes.insert(Place::of(path), (bytes, now)).is_some();
        if is_reread && !has_unique_name(path) {
            self.paused_until = Some(now + REREAD_INTERVAL);
        }
    }

    pub(super) fn forget_old_sizes(&mut self, now: Instant) {
        self.sizes.retain(|_, (_, at)| *at + MEMORY_TIME > now);
    }

    /// Lets the next update start at once, because a caller waits for it.
    pub(super) fn end_pause(&mut self) {
        self.paused_until = None;
    }

    /// Whether an update is due, and need not wait for the read budget.
    pub(super) fn is_due(&self, step: &mut Step<'_>) -> bool {
        let Some(oldest) = self.dirty.oldest() else {
            return false;
        };

        let pause_end = self
            .paused_until
            .map(|end| end.min(oldest + REREAD_INTERVAL));
        let due = pause_end.max(step.moment.large_znodes_due);
        due.is_none_or(|at| step.is_due(at))
    }

    /// Removes and returns the reads of the next update, the oldest first.
    pub(super) fn take(&mut self, tree: &Tree) -> Reads {
        let mut reads = self.dirty.take(1);
        let mut further_bytes = 0;

        while let Some(next) = self.dirty.first()
            && reads.len() < MAX_PATHS_AT_ONCE
        {
            let directory = next.number.and(next.parent.clone()).map(Key::of);
            let added = directory
                .iter()
                .chain([next])
                .filter(|key| !reads.contains_key(key));
            let added = added.map(|key| self.expected_bytes(&key.path, tree));
            further_bytes += added.sum::<usize>();
            if further_bytes > MAX_FURTHER_BYTES {
                break;
            }

            for (key, since) in self.dirty.take(1) {
                self.dirty.move_to(&mut reads, key, since);
            }
        }
        reads
    }
}
