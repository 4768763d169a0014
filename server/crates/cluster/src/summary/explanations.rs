//! Finds out from the sums why locks are overloaded, why queues grow, and why items come back.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use zooscope_model::explanation::{Past, assess_queue, explain_lock};
use zooscope_model::{ExplainedQueue, Explanations, Revision};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::history::contention::WaitExplanation;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::Summary;
use crate::database::is_due;
use crate::sums::Scope;

const EXPLAIN_INTERVAL: Duration = Duration::from_secs(30);
/// The length of the period that is explained. The change may be much older.
const PERIOD_MS: i64 = 10 * 60 * 1_000;
const MAX_LOCKS: usize = 100;
const MAX_QUEUES_PER_CALL: usize = 5;

impl Summary {
    /// Renews the explanations that are due, and passes them to the mirror. It is called once a
    /// second. Findings do not wait for their explanations.
    pub(crate) fn explain_problems(&self, now: Instant) {
        let revision = self.mirror.current();
        let until = self.mirror.clock().now();
        let period = (Timestamp(until.0 - PERIOD_MS), until);

        self.mirror.set_explanations(Explanations {
            locks: self.explain_locks(&revision, period, now),
            queues: self.explain_queues(&revision, period),
        });
    }

    /// Explains all overloaded locks at once, because each explanation needs the sums of all locks.
    fn explain_locks(
        &self,
        revision: &Revision,
        period: (Timestamp, Timestamp),
        now: Instant,
    ) -> BTreeMap<ZnodePath, WaitExplanation> {
        let locks = Vec::from_iter(revision.overloaded_locks().take(MAX_LOCKS));
        if locks.is_empty() {
            return BTreeMap::new();
        }

        let earlier = || revision.explanations().locks.clone();
        if !is_due(&mut self.explained_at.lock(), EXPLAIN_INTERVAL, now) {
            return earlier();
        }

        let explained = self.with_past(Scope::LocksSinceRecorded, period, |past| {
            let explanations = locks
                .into_iter()
                .filter_map(|lock| Some((lock.clone(), explain_lock(past, lock, period)?)));
            explanations.collect()
        });
        explained.unwrap_or_else(earlier)
    }

    /// Explains a few of the queues that are due, each from its own sums.
    ///
    /// A queue without an explanation comes first, so that it has one before its finding becomes an
    /// incident. An explanation outlives its finding until it is due, because the finding may be
    /// absent for only a moment.
    fn explain_queues(
        &self,
        revision: &Revision,
        period: (Timestamp, Timestamp),
    ) -> BTreeMap<ZnodePath, ExplainedQueue> {
        let (_, now) = period;
        let is_fresh =
            |it: &ExplainedQueue| Duration::from_millis(it.at.0.abs_diff(now.0)) < EXPLAIN_INTERVAL;

        let wanted = revision.queues_to_explain();
        let mut queues = revision.explanations().queues.clone();
        queues.retain(|path, explained| wanted.contains(path) || is_fresh(explained));

        let mut due = Vec::from_iter(wanted);
        due.retain(|path| !queues.get(*path).is_some_and(is_fresh));
        due.sort_by_key(|path| queues.get(*path).map(|explained| explained.at));

        for path in due.into_iter().take(MAX_QUEUES_PER_CALL) {
            let scope = Scope::QueuesSinceRecorded(std::slice::from_ref(path));
            let assessment = self
                .with_past(scope, period, |past| assess_queue(past, path, period))
                .unwrap_or_default();
            let explained = ExplainedQueue {
                at: now,
                waiting: revision.waiting_items(path),
                explanation: assessment.explanation,
                needs: assessment.needs,
            };
            queues.insert(path.clone(), explained);
        }
        queues
    }

    /// Passes the unredacted sums of a period and of its past to `explain`. Returns `None` if they
    /// cannot be read.
    pub fn with_past<T>(
        &self,
        scope: Scope<'_>,
        period: (Timestamp, Timestamp),
        explain: impl FnOnce(&Past<'_>) -> T,
    ) -> Option<T> {
        let read = |times: (Timestamp, Timestamp)| self.read_sums(times, scope, &Unrestricted).ok();
        let shown = read(period)?;
        Some(explain(&Past::new(&shown, &read)))
    }
}
