//! The sums of one queue in one period. They can be added up across periods.
//!
//! All types here are stored with postcard, so the order of their fields is part of the format.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zooscope_protocol::ZnodePath;

use super::histogram::Histogram;
use super::lock_sums::keep_largest;
use crate::revision::{ItemOutcome, StepKind};

const MAX_CONSUMERS: usize = 200;
pub(super) const MAX_PRIORITIES: usize = 20;
const MAX_INNER_LOCKS: usize = 8;
const MAX_VALUES: usize = 10;
/// While sums are added up, a field that reaches this many values loses the smaller half of them.
const MAX_COLLECTED_VALUES: usize = 100;

/// The sums of one queue. `C` identifies a consumer. A part that is `None` is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueSums<C: Ord> {
    /// The time during which the console followed the queue.
    pub recorded_ms: u64,
    pub max_depth: u32,
    pub max_age_ms: Option<u64>,
    pub max_consumers: Option<u32>,
    /// The state at the end of the period.
    pub last: QueueLevel,
    /// `None` for the backlog of an application, whose pieces are not followed.
    pub items: Option<ItemSums>,
    /// `None` unless the queue has claims.
    pub attempts: Option<AttemptSums>,
    /// Set if a part of the period comes from the samples of an earlier version. That part has
    /// rates, but no counts.
    pub sampled: Option<SampledRates>,
    pub details: Option<Box<QueueDetails<C>>>,
    /// The directory of the claims. The store keeps it with the queue's path.
    #[serde(skip)]
    pub claims: Option<ZnodePath>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueLevel {
    pub depth: u32,
    pub in_flight: Option<u32>,
    /// The age of the oldest item, or 0 without items.
    pub age_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemSums {
    pub arrived: u64,
    pub finished: u64,
    pub removed: u64,
    pub unknown_ends: u64,
    pub returned: u64,
    /// The items that were too short to be read. They are in `finished` too, and in `arrived`
    /// unless an action has added them.
    pub unread: u64,
    /// Whether such items could not be counted.
    pub lacks_unread: bool,
    /// The number of items that were due and not taken, multiplied by the time.
    pub waiting_ms: Option<u64>,
    /// The waits that ended, each with the first claim on its item.
    pub waits: WaitSums,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitSums {
    pub count: u64,
    pub total_ms: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptSums {
    /// The attempts that ended in the period. The next field sums their whole durations.
    pub count: u64,
    pub total_ms: u64,
    /// The time within the period for which items were claimed.
    pub busy_ms: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampledRates {
    /// The time for which the samples had no rates.
    pub unknown_ms: u64,
    /// The arrivals that the rates imply, in thousandths of an item. The next field has the ends.
    pub arrived: u64,
    pub ended: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueDetails<C: Ord> {
    /// The part of the period that the details cover.
    pub recorded_ms: u64,
    pub waits: Histogram,
    pub attempts: Histogram,
    pub consumers: BTreeMap<C, AttemptSums>,
    pub priorities: BTreeMap<i64, WaitSums>,
    /// The turns at locks during attempts, keyed by the family pattern of the lock.
    pub inner_locks: BTreeMap<ZnodePath, InnerLockSums>,
    /// The store appends the groups to the other sums, unless they are empty.
    #[serde(skip)]
    pub groups: Groups,
}

/// The sums of the items that have something in common.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Groups {
    /// The number of items that came back for the first time.
    pub returned_items: u64,
    /// The number of arrivals of each priority.
    pub arrivals_by_priority: BTreeMap<i64, u64>,
    /// The fields that the queue's setting names, each with its largest values.
    pub fields: BTreeMap<Arc<str>, FieldSums>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldSums {
    /// The part of the period in which the setting named the field.
    pub recorded_ms: u64,
    pub values: BTreeMap<Arc<str>, ValueSums>,
}

/// The sums of the items that have one value in a field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueSums {
    pub arrived: u64,
    /// The number of items that came back for the first time.
    pub returned_items: u64,
    pub attempts: AttemptSums,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InnerLockSums {
    pub turns: u64,
    pub waited_ms: u64,
    pub held_ms: u64,
}

impl<C: Ord> Default for QueueSums<C> {
    fn default() -> Self {
        Self {
            recorded_ms: 0,
            max_depth: 0,
            max_age_ms: None,
            max_consumers: None,
            last: QueueLevel::default(),
            items: None,
            attempts: None,
            sampled: None,
            details: None,
            claims: None,
        }
    }
}

impl<C: Ord> Default for QueueDetails<C> {
    fn default() -> Self {
        Self {
            recorded_ms: 0,
            waits: Histogram::default(),
            attempts: Histogram::default(),
            consumers: BTreeMap::new(),
            priorities: BTreeMap::new(),
            inner_locks: BTreeMap::new(),
            groups: Groups::default(),
        }
    }
}

impl<C: Ord + Clone> QueueSums<C> {
    /// Adds the sums of a later period.
    pub fn add(&mut self, later: &Self) {
        sum(&mut self.recorded_ms, later.recorded_ms);
        self.max_depth = self.max_depth.max(later.max_depth);
        self.max_age_ms = self.max_age_ms.max(later.max_age_ms);
        self.max_consumers = self.max_consumers.max(later.max_consumers);
        if later.recorded_ms > 0 {
            self.last = later.last;
        }

        if let Some(items) = &later.items {
            self.items.get_or_insert_default().add(items);
        }
        if let Some(attempts) = &later.attempts {
            self.attempts.get_or_insert_default().add(attempts);
        }
        if let Some(rates) = &later.sampled {
            let own = self.sampled.get_or_insert_default();
            sum(&mut own.unknown_ms, rates.unknown_ms);
            sum(&mut own.arrived, rates.arrived);
            sum(&mut own.ended, rates.ended);
        }
        if let Some(details) = &later.details {
            self.details.get_or_insert_default().add(details);
        }
        if later.claims.is_some() {
            self.claims.clone_from(&later.claims);
        }
    }

    /// Counts a settled event.
    pub fn count(&mut self, step: &StepKind) {
        let items = self.items.get_or_insert_default();
        match step {
            StepKind::Arrived => items.arrived += 1,
            StepKind::Returned { .. } => items.returned += 1,
            StepKind::Left(item) => match item.outcome {
                ItemOutcome::Finished => items.finished += 1,
                ItemOutcome::Removed => items.removed += 1,
                ItemOutcome::Requeued => items.returned += 1,
                ItemOutcome::Unknown => items.unknown_ends += 1,
            },
            StepKind::Unread { count, arrived } => {
                items.arrived += u64::from(*arrived);
                items.finished += u64::from(*count);
                items.unread += u64::from(*count);
            }
            StepKind::Taken { wait_ms, priority } => {
                let wait = WaitSums {
                    count: 1,
                    total_ms: *wait_ms,
                };
                items.waits.add(&wait);

                let details = self.details.get_or_insert_default();
                details.waits.add(*wait_ms);
                if let Some(priority) = priority {
                    details.priorities.entry(*priority).or_default().add(&wait);
                }
            }
        }
    }

    /// Returns how far the queue is behind, for comparing it with others. By Little's law, the
    /// waiting divided by the ends is the mean wait, also of the items that have not been taken.
    pub fn behind_ms(&self) -> u64 {
        let items = self.items.unwrap_or_default();
        items.waiting_ms.unwrap_or(0) / items.finished.saturating_add(1)
    }

    /// Removes all that the claims have revealed.
    pub fn hide_claims(&mut self) {
        self.max_consumers = None;
        self.last.in_flight = None;
        self.attempts = None;
        self.details = None;
        if let Some(items) = &mut self.items {
            items.waiting_ms = None;
            items.waits = WaitSums::default();
        }
    }

    /// Replaces the key of each consumer. Consumers that get the same key are added up, and those
    /// that get `None` remain only in the totals.
    pub fn map_consumers<D: Ord>(self, mut key_of: impl FnMut(&C) -> Option<D>) -> QueueSums<D> {
        let details = self.details.map(|details| {
            let mut consumers: BTreeMap<D, AttemptSums> = BTreeMap::new();
            for (consumer, sums) in &details.consumers {
                if let Some(key) = key_of(consumer) {
                    consumers.entry(key).or_default().add(sums);
                }
            }

            Box::new(QueueDetails {
                consumers,
                recorded_ms: details.recorded_ms,
                waits: details.waits,
                attempts: details.attempts,
                priorities: details.priorities,
                inner_locks: details.inner_locks,
                groups: details.groups,
            })
        });

        QueueSums {
            details,
            recorded_ms: self.recorded_ms,
            max_depth: self.max_depth,
            max_age_ms: self.max_age_ms,
            max_consumers: self.max_consumers,
            last: self.last,
            items: self.items,
            attempts: self.attempts,
            sampled: self.sampled,
            claims: self.claims,
        }
    }

    /// Returns the consumers that the details name.
    pub fn consumers(&self) -> impl Iterator<Item = &C> {
        self.details.iter().flat_map(|it| it.consumers.keys())
    }

    /// Returns the fields that the queue's setting has named.
    pub fn fields(&self) -> impl Iterator<Item = &FieldSums> {
        self.details.iter().flat_map(|it| it.groups.fields.values())
    }

    /// Keeps the busiest consumers, the most frequent priorities, the slowest inner locks and the
    /// largest values of each field.
    pub fn keep_largest(&mut self) {
        if let Some(details) = &mut self.details {
            keep_largest(&mut details.consumers, MAX_CONSUMERS, |it| it.busy_ms);
            keep_largest(&mut details.priorities, MAX_PRIORITIES, |it| it.count);
            keep_largest(
                &mut details.inner_locks,
                MAX_INNER_LOCKS,
                InnerLockSums::total_ms,
            );
            details.groups.keep_largest();
        }
    }
}

impl<C: Ord + Clone> QueueDetails<C> {
    fn add(&mut self, other: &Self) {
        sum(&mut self.recorded_ms, other.recorded_ms);
        self.waits.merge(&other.waits);
        self.attempts.merge(&other.attempts);

        for (name, sums) in &other.consumers {
            self.consumers.entry(name.clone()).or_default().add(sums);
        }
        for (priority, sums) in &other.priorities {
            self.priorities.entry(*priority).or_default().add(sums);
        }
        for (lock, sums) in &other.inner_locks {
            self.inner_locks.entry(lock.clone()).or_default().add(sums);
        }
        self.groups.add(&other.groups);
    }
}

impl Groups {
    pub fn add(&mut self, other: &Self) {
        sum(&mut self.returned_items, other.returned_items);
        for (priority, count) in &other.arrivals_by_priority {
            sum(
                self.arrivals_by_priority.entry(*priority).or_default(),
                *count,
            );
        }

        for (name, field) in &other.fields {
            let own = self.fields.entry(name.clone()).or_default();
            sum(&mut own.recorded_ms, field.recorded_ms);
            for (value, sums) in &field.values {
                own.add_value(value, sums);
            }
        }
    }

    /// Adds `part` to each value of one item. `values` has the name of a field with each value.
    pub(super) fn add_item(&mut self, values: &[(Arc<str>, Arc<str>)], part: &ValueSums) {
        for (name, value) in values {
            let field = self.fields.entry(name.clone()).or_default();
            field.add_value(value, part);
        }
    }

    fn keep_largest(&mut self) {
        keep_largest(&mut self.arrivals_by_priority, MAX_PRIORITIES, |it| *it);
        for field in self.fields.values_mut() {
            field.keep_largest(MAX_VALUES);
        }
    }
}

impl FieldSums {
    fn add_value(&mut self, value: &Arc<str>, part: &ValueSums) {
        self.values.entry(value.clone()).or_default().add(part);
        if self.values.len() >= MAX_COLLECTED_VALUES {
            self.keep_largest(MAX_COLLECTED_VALUES / 2);
        }
    }

    /// The size of a value is its share of the busy time or of the arrivals, whichever is greater.
    /// A flood that nobody has taken yet then stays, and so does a rare value that is slow.
    fn keep_largest(&mut self, limit: usize) {
        let mut total = ValueSums::default();
        for sums in self.values.values() {
            total.add(sums);
        }

        let share = |part: u64, whole: u64| (u128::from(part) << 32) / u128::from(whole.max(1));
        keep_largest(&mut self.values, limit, |sums| {
            let of_time = share(sums.attempts.busy_ms, total.attempts.busy_ms);
            let of_arrivals = share(sums.arrived, total.arrived);
            (of_time.max(of_arrivals), sums.returned_items)
        });
    }
}

impl ValueSums {
    pub fn add(&mut self, other: &Self) {
        sum(&mut self.arrived, other.arrived);
        sum(&mut self.returned_items, other.returned_items);
        self.attempts.add(&other.attempts);
    }
}

impl ItemSums {
    pub fn ended(&self) -> u64 {
        let known = self.finished.saturating_add(self.removed);
        known.saturating_add(self.unknown_ends)
    }

    fn add(&mut self, other: &Self) {
        sum(&mut self.arrived, other.arrived);
        sum(&mut self.finished, other.finished);
        sum(&mut self.removed, other.removed);
        sum(&mut self.unknown_ends, other.unknown_ends);
        sum(&mut self.returned, other.returned);
        sum(&mut self.unread, other.unread);
        self.lacks_unread |= other.lacks_unread;
        if let Some(waiting_ms) = other.waiting_ms {
            sum(self.waiting_ms.get_or_insert_default(), waiting_ms);
        }
        self.waits.add(&other.waits);
    }
}

impl WaitSums {
    fn add(&mut self, other: &Self) {
        sum(&mut self.count, other.count);
        sum(&mut self.total_ms, other.total_ms);
    }
}

impl AttemptSums {
    pub(crate) fn add(&mut self, other: &Self) {
        sum(&mut self.count, other.count);
        sum(&mut self.total_ms, other.total_ms);
        sum(&mut self.busy_ms, other.busy_ms);
    }
}

impl InnerLockSums {
    pub(super) fn total_ms(&self) -> u64 {
        self.waited_ms.saturating_add(self.held_ms)
    }

    pub(super) fn add(&mut self, other: &Self) {
        sum(&mut self.turns, other.turns);
        sum(&mut self.waited_ms, other.waited_ms);
        sum(&mut self.held_ms, other.held_ms);
    }
}

fn sum(total: &mut u64, part: u64) {
    *total = total.saturating_add(part);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unique_values_displace_neither_slow_nor_frequent_ones() {
        let mut groups = Groups::default();
        let mut add = |value: &str, arrived, busy_ms| {
            let attempts = AttemptSums {
                busy_ms,
                ..AttemptSums::default()
            };
            let part = ValueSums {
                arrived,
                attempts,
                returned_items: 0,
            };
            groups.add_item(&[("id".into(), value.into())], &part);
            assert!(groups.fields["id"].values.len() < MAX_COLLECTED_VALUES);
        };

        add("slow", 0, 60_000);
        add("frequent", 500, 0);
        for number in 0..1_000 {
            add(&number.to_string(), 1, 10);
        }

        groups.keep_largest();
        let values = &groups.fields["id"].values;
        assert_eq!(values.len(), MAX_VALUES);
        assert!(values.contains_key("slow") && values.contains_key("frequent"));
    }
}
