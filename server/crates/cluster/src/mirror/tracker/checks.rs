//! Finds the changes that no watch reports, by comparing stats with the mirror.
//!
//! A recursive watch gets no event about a znode that the session may not read (since the fix of
//! CVE-2024-23944), and no watch gets an event about an ACL. If the server has no recursive watch,
//! these checks are the only way to find changes outside locks and queues.

use std::collections::VecDeque;
use std::time::Duration;

use zooscope_model::{Tree, Znode};
use zooscope_protocol::ZnodePath;

use super::messages::{Lane, Request};
use super::step::Step;
use crate::mirror::batch::{Batch, BatchSizer, answer_bytes};
use crate::zookeeper::{Error, Read, ReadResult};

/// The largest data of a leaf that is read just to get its stat. A multi-read cannot return a stat
/// alone, so a leaf with more data is listed instead, which is cheaper.
const MAX_DATA_BYTES: i32 = 256;

/// The kinds of change that the check of a leaf must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Detects that the leaf has gained a child or has become unreadable. This is cheap, because
    /// the listing of a leaf has only 13 bytes.
    Children,
    /// Detects a new ACL version too, unless the leaf's data is large.
    Stat,
    /// Detects any change, unless the leaf's data is too large to be kept in the tree. An export
    /// reads such data itself.
    Data,
}

/// A batch of checks that is being filled, and will be sent as one request.
#[derive(Debug)]
pub(super) struct Checks {
    detail: Detail,
    batch: Batch,
    reads: Vec<Read>,
}

impl Checks {
    pub(super) fn new(detail: Detail, step: &Step<'_>) -> Self {
        let limits = step.setup.limits;
        let batch =
            BatchSizer::new(limits, step.setup.has_multi_read).new_batch(limits.batch_bytes());
        Self {
            detail,
            batch,
            reads: Vec::new(),
        }
    }

    /// Creates a batch that checks stats, and fills it with as many paths from the front of the
    /// queue as fit.
    pub(super) fn take(paths: &mut VecDeque<ZnodePath>, step: &Step<'_>) -> Self {
        let mut checks = Self::new(Detail::Stat, step);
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

        let read = self.cheapest_read(path.clone(), znode, step);
        let data_bytes = match read {
            Read::Data(_) => usize::try_from(znode.stat().data_length).unwrap_or_default(),
            Read::Stat(_) | Read::Children(_) => 0,
        };

        if !self.batch.try_add_stat(path, data_bytes) {
            return false;
        }

        // Old servers return a stat whatever the ACL says, so only the data shows that a znode has
        // become readable.
        if matches!(read, Read::Stat(_)) && !znode.readable() {
            self.reads.push(Read::Data(path.clone()));
        }
        self.reads.push(read);
        true
    }

    /// Chooses the read with the smallest reply that still detects the changes that `self.detail`
    /// asks for. A multi-read can only get a znode's data with its stat, or the names of its
    /// children.
    fn cheapest_read(&self, path: ZnodePath, znode: &Znode, step: &Step<'_>) -> Read {
        if !step.setup.has_multi_read {
            return Read::Stat(path);
        }

        let is_leaf = znode.stat().num_children == 0 && !znode.is_left_out();
        let needs_stat = match self.detail {
            Detail::Children => false,
            Detail::Stat => znode.stat().data_length <= MAX_DATA_BYTES,
            Detail::Data => znode.stat().data_length as usize <= Tree::DATA_BYTES,
        };
        if is_leaf && !needs_stat && step.setup.has_recursive_watch {
            Read::Children(path)
        } else {
            Read::Data(path)
        }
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
    let cost = step
        .setup
        .limits
        .background_time(requests, answer_bytes(results));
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
