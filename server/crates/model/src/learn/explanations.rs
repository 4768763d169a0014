//! The explanations that the cluster has made from its sums, for the locks and queues that have a
//! problem. They add a cause to a finding, but never make one.

use std::collections::BTreeMap;

use zooscope_protocol::history::backlog::{BacklogExplanation, QueueNeeds};
use zooscope_protocol::history::contention::WaitExplanation;
use zooscope_protocol::{Timestamp, ZnodePath};

/// The latest explanations of locks and queues, by their paths.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Explanations {
    pub locks: BTreeMap<ZnodePath, WaitExplanation>,
    pub queues: BTreeMap<ZnodePath, ExplainedQueue>,
}

/// The result of examining a queue at the time `at`.
#[derive(Debug, Clone, PartialEq)]
pub struct ExplainedQueue {
    pub at: Timestamp,
    /// The number of items that were due and not taken.
    pub waiting: Option<u32>,
    pub explanation: Option<BacklogExplanation>,
    pub needs: Option<QueueNeeds>,
}

impl Explanations {
    /// Returns the explanation of a lock's problem that began at `since`. A change that had ended
    /// by then does not explain it.
    pub(crate) fn of_lock(&self, path: &ZnodePath, since: Timestamp) -> Option<&WaitExplanation> {
        let explanation = self.locks.get(path)?;
        let until = explanation.change.as_ref().and_then(|change| change.until);
        lasts_beyond(until, since).then_some(explanation)
    }

    /// Like [`Self::of_lock`], but for a queue.
    pub(crate) fn of_queue(
        &self,
        path: &ZnodePath,
        since: Timestamp,
    ) -> Option<&BacklogExplanation> {
        let explanation = self.queues.get(path)?.explanation.as_ref()?;
        let until = explanation.change.as_ref().and_then(|change| change.until);
        lasts_beyond(until, since).then_some(explanation)
    }
}

fn lasts_beyond(until: Option<Timestamp>, time: Timestamp) -> bool {
    until.is_none_or(|until| until > time)
}
