//! Finds the changes that no watch reports, by comparing stats with the mirror.
//!
//! A recursive watch gets no event about a znode that the session may not read (since the fix of
//! CVE-2024-23944), and no watch gets an event about an ACL. If the server has no recursive watch,
//! these checks are the only way to find changes outside locks and queues.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::Znode;
use zooscope_protocol::ZnodePath;

use super::messages::{Lane, Request};
use super::step::Step;
use crate::mirror::batch::{Batch, BatchSizer};
use crate::zookeeper::{ChildCount, Error, Read, ReadResult};

/// A batch of checks that is being filled, and will be sent as one request.
#[derive(Debug)]
pub(super) struct Checks {
    batch: Batch,
    reads: Vec<Read>,
    /// Set if leaves are only listed.
    leaf_count: Option<ChildCount>,
}

impl Checks {
    pub(super) fn new(step: &Step<'_>) -> Self {
        let limits = step.setup.limits;
        let batch =
            BatchSizer::new(limits, step.setup.has_multi_read).new_batch(limits.batch_bytes());
        Self {
            batch,
            reads: Vec::new(),
            leaf_count: None,
        }
    }

    /// Checks leaves by their listing, which has only 13 bytes. That detects only that a leaf has
    /// gained a child or has become unreadable. The caller must have evidence that the leaves had
    /// no children at `counted_at`.
    pub(super) fn list_leaves(&mut self, counted_at: Instant) {
        self.leaf_count = Some(ChildCount {
            children: 0,
            at: counted_at,
        });
    }

    /// Creates a batch, and fills it with as many paths from the front of the
    /// queue as fit.
    pub(super) fn take(paths: &mut VecDeque<ZnodePath>, step: &Step<'_>) -> Self {
        let mut checks = Self::new(step);
        while paths
            .pop_front_if(|path| checks.try_add(path, step))
            .is_some()
        {}
        checks
    }

    /// Adds the check of a znode, or returns `false` if the batch is full. A path that is not in
    /// the tree is skipped.
    pub(super) fn try_add(&mut self, path: &ZnodePath, step: &Step<'_>) -> bool {
        let Some(znode) = step.tree.get(path) else {
            return true;
        };

        let has_multi_read = step.setup.has_multi_read;
        let is_leaf = znode.stat().num_children == 0 && !znode.is_left_out();
        let read = match self.leaf_count {
            Some(count) if is_leaf && has_multi_read => {
                let fits = self.batch.try_add_children(count);
                fits.then(|| Read::Children(path.clone(), count))
            }
            _ => self.batch.try_add_check(path, znode, has_multi_read),
        };
        let Some(read) = read else {
            return false;
        };

        // Old servers return a stat whatever the ACL says, so only the data shows that a znode has
        // become readable.
        if matches!(read, Read::Stat(_)) && !znode.readable() {
            self.reads.push(Read::Data(path.clone()));
        }
        self.reads.push(read);
        true
    }

    /// Sends the batch unless it is empty, and returns the number of its reads.
    pub(super) fn send(self, lane: Lane, step: &mut Step<'_>) -> usize {
        let count = self.reads.len();
        if count > 0 {
            step.send(lane, Request::Check(self.reads));
        }
        count
    }

    /// Like [`Self::send`], but also delays the lane's next request to stay below
    /// `znodes_per_second`.
    pub(super) fn send_paced(
        self,
        lane: Lane,
        znodes_per_second: f64,
        step: &mut Step<'_>,
    ) -> usize {
        let count = self.send(lane, step);
        step.connection
            .space(lane, time_for(count, znodes_per_second));
        count
    }
}

pub(super) fn time_for(znodes: usize, znodes_per_second: f64) -> Duration {
    Duration::from_secs_f64(znodes as f64 / znodes_per_second)
}

/// Returns the znodes that differ from the tree, and keeps the lane within its share of the read
/// budget.
pub(super) fn find_changed(
    lane: Lane,
    reads: Vec<Read>,
    results: &[ReadResult],
    step: &mut Step<'_>,
) -> Vec<ZnodePath> {
    let requests = if step.setup.has_multi_read {
        1
    } else {
        reads.len()
    };
    let bytes = results.iter().map(ReadResult::reply_bytes).sum();
    let cost = step.setup.limits.background_time(requests, bytes);
    step.connection.space(lane, cost);

    let differs = |(read, result): &(Read, &ReadResult)| {
        step.tree
            .get(read.path())
            .is_some_and(|znode| !matches_mirror(znode, result))
    };
    let changed = reads.into_iter().zip(results).filter(differs);
    changed.map(|(read, _)| read.into_path()).collect()
}

fn matches_mirror(znode: &Znode, result: &ReadResult) -> bool {
    match result {
        ReadResult::Data(_, stat) => znode.readable() && *stat == znode.stat(),
        ReadResult::Stat(stat) => *stat == znode.stat(),
        ReadResult::Children(names) => {
            znode.readable() && names.is_empty() && znode.child_count() == 0
        }
        ReadResult::Failed(Error::NoAuth) => !znode.readable(),
        ReadResult::Failed(_) => false,
    }
}
