//! The counters of one queue for Prometheus. They add up the same settled sums that the API reads.

use zooscope_model::sums::QueueSums;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::access::redact::Reader;

/// The totals of a queue since it got its place, or since the console's start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueCounters {
    /// `None` for the backlog of an application, whose pieces are not followed.
    items: Option<ItemCounters>,
    attempts: AttemptCounters,
    /// The directory of the claims, if they show the attempts.
    claims: Option<ZnodePath>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ItemCounters {
    pub arrived: u64,
    pub finished: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AttemptCounters {
    pub returned: u64,
    /// The time for which items were claimed, summed over all items.
    pub busy_ms: u64,
}

impl QueueCounters {
    /// Returns `None` if the console cannot see the items, or the reader may not.
    pub fn items(&self) -> Option<ItemCounters> {
        self.items
    }

    /// Returns `None` if the console cannot see the claims, or the reader may not.
    pub fn attempts(&self) -> Option<AttemptCounters> {
        self.claims.is_some().then_some(self.attempts)
    }

    /// Removes the counters that may include a hidden item or claim of the queue at `path`.
    pub fn restrict(&mut self, path: &ZnodePath, reader: &dyn Reader) {
        if !reader.can_see_children(path) {
            *self = Self::default();
        }
        self.claims.take_if(|it| !reader.can_see_children(it));
    }

    /// Notes which counters the queue has. This happens before the sums are settled and added, so
    /// that each counter starts at 0.
    pub(super) fn follow<C: Ord>(&mut self, sums: &QueueSums<C>) {
        if sums.items.is_none() {
            return;
        }

        self.items.get_or_insert_default();
        // A deleted queue has no claims either, but keeps its series.
        let has_lost_claims = sums.attempts.is_none() && sums.last.depth > 0;
        if sums.claims.is_some() || has_lost_claims {
            self.claims.clone_from(&sums.claims);
        }
    }

    pub(super) fn add<C: Ord>(&mut self, settled: &QueueSums<C>) {
        let items = settled.items.unwrap_or_default();
        if let Some(counters) = &mut self.items {
            counters.arrived += items.arrived;
            counters.finished += items.finished;
        }

        if self.claims.is_some() {
            self.attempts.returned += items.returned;
            self.attempts.busy_ms += settled.attempts.unwrap_or_default().busy_ms;
        }
    }
}
