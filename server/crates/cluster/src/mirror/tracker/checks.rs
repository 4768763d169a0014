//! Finds the changes that no watch reports, by comparing stats with the mirror.
//!
//! A recursive watch gets no event about a znode that the session may not read (since the fix of CVE-2024-23944), and no watch gets one
//! about an ACL. Without a recursive watch, this is the only source of changes outside locks and queues.

use std::collections::VecDeque;
use std::time::Duration;

use zooscope_model::{Tree, Znode};
use zooscope_protocol::ZnodePath;

use super::messages::{Lane, Request};
use super::step::Step;
use crate::mirror::batch::{Batch, BatchSizer, answer_bytes};
use crate::zookeeper::{Error, Read, ReadResult};

/// A batch of reads has no operation that returns only the stat. For a znode with more data, the listing of its children is cheaper.
const MAX_DATA_BYTES: i32 = 256;

/// What a check of a leaf must notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Its first child, and whether it may be read. The listing of a leaf has 13 bytes.
    Children,
    /// Also a new version of its ACL, unless its data is large.
    Stat,
    /// Any change, unless its data is too large for the tree. An export reads such data itself.
    Data,
}

/// A request that is being filled.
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

    /// Checks the stats of as many paths from the front of a queue as fit.
    pub(super) fn take(paths: &mut VecDeque<ZnodePath>, step: &Step<'_>) -> Self {
        let mut checks = Self::new(Detail::Stat, step);
        while paths
            .pop_front_if(|path| checks.try_add(path, step))
            .is_some()
        {}
        checks
    }

    /// Returns `false` if the request is full. A path that the tree lacks is skipped.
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

        // Old servers return a stat whatever the ACL says, so only the data shows that a znode has become readable.
        if matches!(read, Read::Stat(_)) && !znode.readable() {
            self.reads.push(Read::Data(path.clone()));
        }
        self.reads.push(read);
        true
    }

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

    /// Returns the number of znodes. Without any, nothing is sent.
    pub(super) fn send(self, lane: Lane, step: &mut Step<'_>) -> usize {
        let count = self.reads.len();
        if count > 0 {
            step.send(lane, Request::Check(self.reads));
        }
        count
    }

    /// Like [`Self::send`], and keeps the lane below a rate.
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

/// Returns the znodes that differ from the tree, and keeps the lane within its share of the read budget.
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
