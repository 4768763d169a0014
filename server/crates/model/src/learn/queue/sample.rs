//! The counts of a queue's items at one moment, from which its rates and its verdicts follow.

use std::ops::{AddAssign, Neg};

use zooscope_protocol::Timestamp;

use super::events::ItemEvent;

/// The state of a queue at one tick. The counters begin when the console first sees the queue, and
/// may wrap around.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Sample {
    pub(crate) at: Timestamp,
    /// The number of item znodes that clients have created. The next field counts their deletions.
    pub(crate) created: u32,
    pub(crate) deleted: u32,
    /// The number of items that came back under a new name. Each is in both counters above.
    pub(super) requeued: u32,
    pub(super) depth: u32,
    /// The number of items that are due and not taken.
    pub(super) backlog: u32,
}

/// A change of the depth and the backlog.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Shift {
    pub(super) depth: i32,
    pub(super) backlog: i32,
}

impl AddAssign for Shift {
    fn add_assign(&mut self, other: Self) {
        self.depth = self.depth.saturating_add(other.depth);
        self.backlog = self.backlog.saturating_add(other.backlog);
    }
}

impl Neg for Shift {
    type Output = Self;

    fn neg(self) -> Self {
        Self {
            depth: self.depth.saturating_neg(),
            backlog: self.backlog.saturating_neg(),
        }
    }
}

impl Sample {
    pub(super) fn shift(&mut self, shift: Shift) {
        self.depth = self.depth.saturating_add_signed(shift.depth);
        self.backlog = self.backlog.saturating_add_signed(shift.backlog);
    }

    pub(super) fn count(&mut self, event: &ItemEvent) {
        let (created, deleted, requeued) = match event {
            ItemEvent::Arrived { replaces, .. } => (1, 0, u32::from(replaces.is_some())),
            ItemEvent::Left { .. } => (0, 1, 0),
            ItemEvent::Unread { count, arrived } => (*arrived, *count, 0),
            ItemEvent::Claimed { .. } | ItemEvent::Returned { .. } => return,
        };

        self.created = self.created.wrapping_add(created);
        self.deleted = self.deleted.wrapping_add(deleted);
        self.requeued = self.requeued.wrapping_add(requeued);
    }

    /// Returns how many items per second have arrived since an earlier sample, and how many have
    /// ended. The rates have two decimals, so that a steady rate does not keep changing.
    pub(super) fn rates_since(self, earlier: Self) -> [f64; 2] {
        let seconds = earlier.at.millis_until(self.at) as f64 / 1_000.0;
        let requeued = self.requeued.wrapping_sub(earlier.requeued);

        let counters = [
            (self.created, earlier.created),
            (self.deleted, earlier.deleted),
        ];
        counters.map(|(now, then)| {
            let count = now.wrapping_sub(then).saturating_sub(requeued);
            (f64::from(count) / seconds * 100.0).round() / 100.0
        })
    }
}
