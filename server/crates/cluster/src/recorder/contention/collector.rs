//! Feeds the profiler with revisions and with the time, and cuts its sums into columns.

use std::collections::VecDeque;
use std::sync::Arc;

use zooscope_model::contention::Profiler;
use zooscope_model::{Revision, views};
use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::{ClusterStatus, Timestamp};

use super::columns::{Column, SECOND_MS, narrowest_column};
use super::counters::{ContentionCounters, Counters};
use crate::options::Options;

/// While the database takes no writes, older columns are dropped, and charts show a gap.
const MAX_FINISHED_COLUMNS: usize = 3_600;
const MAX_FINISHED_SUMS: usize = 200_000;
/// After a longer step, the clock was set or the console was suspended.
const MAX_STEP_MS: i64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Collector {
    /// `None` while the mirror is not live.
    revision: Option<Arc<Revision>>,
    now: Timestamp,
    /// The end of the files, if they are replayed. Older times then get wider columns.
    replay_end: Option<Timestamp>,
    profiler: Profiler,
    counters: Counters,
    running: Column,
    finished: VecDeque<Column>,
    finished_sums: usize,
}

impl Collector {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            profiler: Profiler::new(Masks(options.masks.clone())),
            counters: Counters::new(options.metric_paths.clone()),
            ..Self::default()
        }
    }

    pub(crate) fn replay_until(&mut self, end: Timestamp) {
        self.replay_end = Some(end);
    }

    /// The contenders have not changed until this time.
    pub(crate) fn advance(&mut self, to: Timestamp) {
        if (0..=MAX_STEP_MS).contains(&to.0.saturating_sub(self.now.0)) {
            self.advance_by_columns(to);
        } else {
            self.begin_column(to);
        }
    }

    /// Like [`Self::advance`], for a clock that may take long steps. Linear in the number of columns that it crosses.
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

    /// Stops without counting the time since the last call.
    pub(crate) fn pause(&mut self) {
        self.restart(None, self.now);
    }

    /// Continues with the newest revision. If the mirror is not live, or a revision was skipped, that is a gap.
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
        self.profiler.update(revision, at);

        let before = self.revision.replace(revision.clone());
        if before.is_some_and(|it| !Arc::ptr_eq(&it.session_report, &revision.session_report)) {
            self.profiler.learn_hosts(revision);
        }
    }

    fn restart(&mut self, revision: Option<Arc<Revision>>, at: Timestamp) {
        self.advance(at);
        self.begin_column(at);
        self.profiler.restart(revision.as_deref(), at);
        self.revision = revision;
    }

    /// The columns since the last call, the oldest first. The rest of the running one follows with the next call.
    pub(crate) fn take(&mut self) -> Vec<Column> {
        self.begin_column(self.now);
        self.finished_sums = 0;
        std::mem::take(&mut self.finished).into()
    }

    pub(crate) fn counters(&self) -> ContentionCounters {
        self.counters.snapshot()
    }

    /// Ends the running column now, and continues at the time `at`. The time in between is not counted.
    fn begin_column(&mut self, at: Timestamp) {
        let width = self
            .replay_end
            .map_or(SECOND_MS, |end| narrowest_column(at, end));
        let mut ended = std::mem::replace(&mut self.running, Column::containing(at, width));
        ended.locks = self.profiler.take(self.now, at);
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
