//! Counts the consumers of a queue, including those that are between two items.

use std::collections::HashMap;

use zooscope_protocol::{SessionId, Timestamp};

use super::flow::RATE_WINDOW_MS;
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;

const MAX_CONSUMERS: usize = 1_000;

/// The time at which each session last had an item, for the sessions of the last minute.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct RecentConsumers(HashMap<SessionId, Timestamp>);

impl RecentConsumers {
    pub(super) fn observe(&mut self, queue: &DetectedQueue, at: Timestamp) {
        self.0
            .retain(|_, seen| seen.millis_until(at) < RATE_WINDOW_MS);

        if self.0.len() < MAX_CONSUMERS {
            let present = queue.taken_items.consumers.iter().flatten();
            self.0.extend(present.map(|session| (*session, at)));
        }
    }

    /// Returns `None` if the recipe does not reveal its consumers.
    pub(super) fn count(&self, queue: &DetectedQueue) -> Option<u32> {
        let present = queue.taken_items.consumers.as_ref()?.len();
        Some(saturating_u32(present.max(self.0.len())))
    }
}
