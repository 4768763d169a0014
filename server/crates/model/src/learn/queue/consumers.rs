//! Counts the consumers of a queue, including those that are between two items.
//!
//! A consumer without an item has no znode, so the tree does not show its end. Its session counts
//! for a minute after its last item, unless the console learns earlier that the session has ended.

use std::collections::HashMap;

use zooscope_protocol::{SessionId, Timestamp, Zxid};

use super::flow::RATE_WINDOW_MS;
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;

const MAX_CONSUMERS: usize = 1_000;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct RecentConsumers(HashMap<SessionId, LastItem>);

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct LastItem {
    /// The last time at which the session had an item.
    pub(super) seen: Timestamp,
    /// The czxid of the claim, if it has ended while its item stayed, as it does in an expiry.
    pub(super) lost_claim: Option<Zxid>,
}

impl RecentConsumers {
    pub(super) fn observe(&mut self, queue: &DetectedQueue, at: Timestamp) {
        self.forget(|_, last| last.seen.millis_until(at) >= RATE_WINDOW_MS);

        let last = LastItem {
            seen: at,
            lost_claim: None,
        };
        for session in queue.taken_items.consumers.iter().flatten() {
            if self.0.len() < MAX_CONSUMERS || self.0.contains_key(session) {
                self.0.insert(*session, last);
            }
        }
    }

    pub(super) fn note_lost_claim(&mut self, session: SessionId, claim: Zxid) {
        if let Some(last) = self.0.get_mut(&session) {
            last.lost_claim = Some(claim);
        }
    }

    pub(super) fn any(&self, has_ended: impl Fn(SessionId, LastItem) -> bool) -> bool {
        self.0
            .iter()
            .any(|(session, last)| has_ended(*session, *last))
    }

    pub(super) fn forget(&mut self, has_ended: impl Fn(SessionId, LastItem) -> bool) {
        self.0.retain(|session, last| !has_ended(*session, *last));
    }

    /// Returns `None` if the recipe does not reveal its consumers.
    pub(super) fn count(&self, queue: &DetectedQueue) -> Option<u32> {
        let present = queue.taken_items.consumers.as_ref()?.len();
        Some(saturating_u32(present.max(self.0.len())))
    }
}
