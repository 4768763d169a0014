//! Collects sums in memory until they are saved. The model's profilers add up successive revisions,
//! and this module takes their sums at the end of each column, which is usually one second long.

use std::collections::VecDeque;
use std::sync::Arc;

use zooscope_model::sums::{LockProfiler, QueueProfiler};
use zooscope_model::{ItemStep, Revision, views};
use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::{ClusterStatus, Timestamp, ZnodePath};

use super::counters::{ContentionCounters, Counters};
use super::kept_queues::KeptQueues;
use super::levels::{SECOND_MS, narrowest_column};
use super::locks::LockColumn;
use super::queue_counters::QueueCounters;
use super::queues::QueueColumn;
use super::unsettled::QueueColumns;
use crate::options::Options;

/// The maximum number of columns that wait to be saved. While the database cannot be written, older
/// columns are dropped, and the charts show a gap.
const MAX_FINISHED_COLUMNS: usize = 3_600;
/// The maximum number of per-lock entries in all columns that wait to be saved.
const MAX_FINISHED_SUMS: usize = 200_000;
/// If time advances by more than this in one step, the clock was changed or the console was
/// suspended.
const MAX_STEP_MS: i64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Collector {
    /// The latest revision, or `None` while the mirror is not live.
    revision: Option<Arc<Revision>>,
    now: Timestamp,
    /// The time at which the recorded history ends, if the console is replaying the files of a
    /// ZooKeeper data directory instead of watching a live cluster. Old statistics are kept only at
    /// a coarse resolution, so times long before this end are collected in time buckets (columns)
    /// that are wider than the usual second; see [`narrowest_column`].
    replay_end: Option<Timestamp>,
    locks: LockProfiler,
    queues: QueueProfiler,
    queue_columns: QueueColumns,
    counters: Counters,
    pub(super) kept_queues: KeptQueues,
    running: LockColumn,
    finished: VecDeque<LockColumn>,
    finished_sums: usize,
}

impl Collector {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            locks: LockProfiler::new(Masks(options.masks.clone())),
            queues: QueueProfiler::new(Masks(options.masks.clone())),
            counters: Counters::new(options.metric_paths.clone()),
            ..Self::default()
        }
    }

    pub(crate) fn replay_until(&mut self, end: Timestamp) {
        self.replay_end = Some(end);
    }

    /// Advances the time to `to`, assuming that no contender has changed in between.
    pub(crate) fn advance(&mut self, to: Timestamp) {
        if (0..=MAX_STEP_MS).contains(&to.0.saturating_sub(self.now.0)) {
            self.advance_by_columns(to);
        } else {
            self.begin_column(to);
        }
    }

    /// Like [`Self::advance`], but also counts long steps of the clock. The cost is linear in the
    /// number of columns that the step crosses.
    pub(crate) fn advance_by_columns(&mut self, to: Timestamp) {
        if self.revision.is_none() || to < self.now {
            return self.begin_column(to);
        }

        while self.running.end() <= to {
            let end = self.running.end();
            self.running.recorded_ms += self.now.millis_until(end);
            self.now = end;
            self.begin_column(end);
        }

        self.running.recorded_ms += self.now.millis_until(to);
        self.now = to;
    }

    /// Stops collecting. The time since the last update is not counted.
    pub(crate) fn pause(&mut self) {
        self.restart(None, self.now);
    }

    /// Continues with the newest revision. The time since the previous revision is not counted if a
    /// revision was skipped, and nothing is counted while the mirror is not live.
    pub(crate) fn update(&mut self, revision: &Arc<Revision>, at: Timestamp) {
        let is_live = revision.info.status == ClusterStatus::Live;
        let has_skipped = |before: &Arc<Revision>| before.id.0 + 1 != revision.id.0;
        if self.revision.as_ref().is_some_and(has_skipped) {
            self.pause();
        }
        if !is_live || self.revision.is_none() {
            return self.restart(is_live.then(|| revision.clone()), at);
        }

        self.advance(at);
        self.locks.update(revision, at);
        self.queues.update(revision, at);

        let before = self.revision.replace(revision.clone());
        if before.is_some_and(|it| !Arc::ptr_eq(&it.session_report, &revision.session_report)) {
            self.locks.learn_hosts(revision);
            self.queues.learn_hosts(revision);
        }
    }

    fn restart(&mut self, revision: Option<Arc<Revision>>, at: Timestamp) {
        self.advance(at);
        self.begin_column(at);
        self.locks.restart(revision.as_deref(), at);
        self.queues.restart(revision.as_deref(), at);
        self.revision = revision;
    }

    /// Counts the steps of items, which must be all that are settled up to `until`.
    pub(crate) fn add_steps(&mut self, steps: &[ItemStep], until: Timestamp) {
        // At the end of a run, the running column is settled too.
        if until >= self.running.end() {
            self.begin_column(self.now);
        }

        for step in steps.iter().filter(|step| step.is_observed) {
            let width = self.width_at(step.at);
            let sums = self.queue_columns.sums(step.queue.clone(), step.at, width);
            self.queues.count(step, sums);
        }

        for column in self.queue_columns.settle(until) {
            self.kept_queues.count(column);
        }
        if self.replay_end.is_none() {
            self.queue_columns.drop_surplus();
        }
    }

    /// Returns the settled columns of the queues, the oldest first.
    pub(super) fn take_queues(&mut self) -> Vec<QueueColumn> {
        self.queue_columns.take()
    }

    /// Returns the columns of the locks that were collected since the last call, the oldest first.
    /// The current column is cut off now, and the next call returns its remainder.
    pub(crate) fn take(&mut self) -> Vec<LockColumn> {
        self.begin_column(self.now);
        self.finished_sums = 0;
        std::mem::take(&mut self.finished).into()
    }

    pub(crate) fn counters(&self) -> ContentionCounters {
        self.counters.snapshot()
    }

    pub(crate) fn kept_queues(&self) -> Vec<(ZnodePath, QueueCounters)> {
        self.kept_queues.counters(self.now)
    }

    fn width_at(&self, at: Timestamp) -> i64 {
        (self.replay_end).map_or(SECOND_MS, |end| narrowest_column(at, end))
    }

    /// Ends the running column now, and continues at the time `at`. The time in between is not
    /// counted.
    fn begin_column(&mut self, at: Timestamp) {
        let next = LockColumn::containing(at, self.width_at(at));
        let mut ended = std::mem::replace(&mut self.running, next);
        ended.locks = self.locks.take(self.now, at);

        let queues = self.queues.take(self.revision.as_deref(), self.now, at);
        let depths = queues.iter().map(|(queue, part)| (queue, part.max_depth));
        self.kept_queues.add(depths, self.now);
        for (queue, part) in queues {
            self.kept_queues.follow(&queue, &part);
            let sums = self.queue_columns.sums(queue, ended.start, ended.width);
            sums.add(&part);
        }
        self.now = at;

        if ended.recorded_ms == 0 && ended.locks.is_empty() {
            return;
        }

        ended.items = self.revision.as_deref().map(views::item_count);
        self.counters.add(&ended);
        self.finished_sums += ended.locks.len();
        self.finished.push_back(ended);

        while self.replay_end.is_none()
            && (self.finished.len() > MAX_FINISHED_COLUMNS
                || self.finished_sums > MAX_FINISHED_SUMS)
            && let Some(dropped) = self.finished.pop_front()
        {
            self.finished_sums -= dropped.locks.len();
        }
    }
}
