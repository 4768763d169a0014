//! The backlog of a queue: the items that are due and not taken.

use zooscope_protocol::{QueueKind, Timestamp};

use super::course::BacklogTrend;
use super::flow::QueueFlow;
use super::sample::Sample;
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::tree::thresholds::Thresholds;

/// Returns the number of items that are due and that no consumer has taken.
pub(super) fn backlog(queue: &DetectedQueue, items: &QueueItems<'_>, at: Timestamp) -> u32 {
    let due = match queue.kind {
        QueueKind::Delay => saturating_u32(items.due_count(at)),
        _ => queue.depth,
    };
    due.saturating_sub(queue.taken_items.in_flight.unwrap_or(0))
}

impl QueueFlow {
    /// The backlog at the last tick.
    pub(crate) fn backlog(&self) -> Option<u32> {
        Some(self.samples.back()?.backlog)
    }

    /// Whether the backlog is larger than when the oldest claim began. If other consumers are still
    /// taking items, the backlog must have stayed larger for a while.
    pub(crate) fn has_grown_since_claim(&self, thresholds: &Thresholds) -> bool {
        let lasting_ms = thresholds
            .min_overdue_ms()
            .saturating_sub(self.rhythm.pause_ms());
        let end = self.samples.back().map(|last| last.at).unwrap_or_default();
        let recent = (self.samples.iter()).filter(|it| it.at.millis_until(end) <= lasting_ms);
        let low = recent.map(|sample| sample.backlog).min();

        self.oldest_claim
            .is_some_and(|(_, backlog)| low > Some(backlog))
    }

    /// Whether the backlog is falling steadily, and is already smaller than in the `earlier`
    /// sample.
    pub(crate) fn is_working_off(&self, earlier: Sample) -> bool {
        matches!(
            self.course.trend,
            BacklogTrend::Falling {
                empty_in_ms: Some(_)
            }
        ) && self.backlog().is_some_and(|now| now < earlier.backlog)
    }
}
