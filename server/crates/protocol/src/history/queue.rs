//! The past of a queue, from the sums that the console keeps for 14 days.
//!
//! An *attempt* is the time for which a consumer has claimed an item. It ends when the item is
//! finished, or *returned* to the queue.

use serde::{Deserialize, Serialize};

use crate::history::{Percentiles, RecordingGap};
use crate::{Timestamp, ZnodePath};

/// The history of a queue, divided into at most 120 columns of time.
///
/// Each list has one value for each column. A value is `null` if nothing was recorded, the queue
/// did not exist, or its recipe does not reveal the value.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueHistory {
    /// The start of the first column. It is a multiple of `column_ms`, so it may be before the
    /// range.
    pub from: Timestamp,
    /// The width of a column. It is at least a second, and grows with the age of the range.
    pub column_ms: u64,
    /// For how much of each column the console has followed the queue.
    pub recorded_ms: Vec<u64>,
    /// The highest number of items.
    pub depth: Vec<Option<f64>>,
    /// The average number of items that were due and not taken.
    pub waiting: Vec<Option<f64>>,
    /// The highest age of the oldest item. 0 while the queue is empty.
    pub oldest_ms: Vec<Option<f64>>,
    /// New items per second, on average.
    pub in_rate: Vec<Option<f64>>,
    /// Removed items per second, on average.
    pub out_rate: Vec<Option<f64>>,
    /// Returned items per second, on average.
    pub return_rate: Vec<Option<f64>>,
    /// The highest number of sessions that had an item within a minute.
    pub consumers: Vec<Option<f64>>,
    /// The totals of the range.
    pub figures: QueueFigures,
    /// The gaps in the range.
    pub gaps: Vec<RecordingGap>,
}

/// The totals of a queue in a time range. A value is `null` if it is unknown: nothing was recorded,
/// an earlier version did not count it, or the queue's recipe does not reveal it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueFigures {
    /// The start of the range. The console stores totals for fixed intervals, so the requested
    /// range is widened to whole intervals.
    pub from: Timestamp,
    /// The end of the range, which is never in the future.
    pub to: Timestamp,
    /// For how much of the range the console has followed the queue. Gaps count for nothing.
    pub recorded_ms: u64,
    pub max_depth: Option<u32>,
    /// The highest age of the oldest item.
    pub max_age_ms: Option<u64>,
    /// The average number of items that were due and not taken.
    pub waiting: Option<f64>,
    /// The new items. An item that a consumer returns under a new name is not new.
    pub arrived: Option<u64>,
    /// The items that left while a consumer had them. In a queue without claims, these are the
    /// items that were taken. The deletion does not show whether the work succeeded.
    pub finished: Option<u64>,
    /// The items that an action moved or deleted.
    pub removed: Option<u64>,
    /// The items that left in another way: without a claim, or together with their directory.
    pub unknown_ends: Option<u64>,
    /// The items that came and went before the console could read them. They are included in
    /// `arrived` and `finished`, and with a wait of 0 in `mean_wait_ms`. If this is `null`, such
    /// items are not counted.
    pub unread: Option<u64>,
    /// The attempts after which the item went back to the queue.
    pub returned: Option<u64>,
    /// The mean time from when an item was due until it was first taken. A wait counts when it
    /// ends.
    pub mean_wait_ms: Option<u64>,
    /// The attempts of all consumers.
    pub attempts: Option<AttemptFigures>,
    /// The distributions, consumers, priorities and inner locks. With many queues, they are kept
    /// only for those that are furthest behind.
    pub details: Option<QueueDetailFigures>,
}

/// The attempts of one consumer, or of all. An attempt counts when it ends, unless it was too short
/// to be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AttemptFigures {
    pub count: u64,
    pub mean_ms: Option<u64>,
    /// The time within the range for which items were claimed. It includes attempts that still run.
    pub busy_ms: u64,
}

/// The details of a queue in a time range. Percentiles are within 4 % of the true value, and maxima
/// are exact.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDetailFigures {
    /// How much of the range the details cover. It is less than the `recorded_ms` of the totals if
    /// the details of some intervals were not kept.
    pub recorded_ms: u64,
    /// The times from when an item was due until it was first taken. If the range ends now, they
    /// include the ages of the items that still wait, as lower bounds.
    pub waited: Option<Percentiles>,
    /// The number of waits by duration, in the buckets of
    /// [`LockDurations`](crate::history::LockDurations).
    pub waited_histogram: Vec<u32>,
    /// The durations of the attempts.
    pub attempted: Option<Percentiles>,
    pub attempted_histogram: Vec<u32>,
    /// The 200 busiest consumers, the busiest first. Those without a known name or host count only
    /// in the totals.
    pub consumers: Vec<ConsumerFigures>,
    /// The waits of the 20 most frequent priorities, the most urgent first.
    pub priorities: Vec<PriorityFigures>,
    /// The locks that the consumers' sessions used during their attempts, the longest time first.
    pub inner_locks: Vec<InnerLockFigures>,
    /// The items that went back to the queue for the first time. Only claims reveal that.
    pub returned_items: u64,
    /// The fields that the queue's setting has named. The list is empty unless the caller may see
    /// all data of the queue.
    pub fields: Vec<FieldFigures>,
}

/// The items of a queue, grouped by one field of their JSON.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FieldFigures {
    pub field: String,
    /// For how much of the range the field was counted.
    pub recorded_ms: u64,
    /// The ten values with the largest share of the busy time or of the arrivals, the busiest
    /// first. Each interval keeps only its own ten, so with more values the figures can be too low.
    pub values: Vec<ValueFigures>,
}

/// The items that have one value in a field.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ValueFigures {
    /// A string, a number, `true`, `false` or `null`, as a text of at most 64 bytes.
    pub value: String,
    pub arrived: u64,
    /// The items that went back to the queue for the first time.
    pub returned_items: u64,
    /// The attempts on these items. A queue without claims shows none.
    pub attempts: AttemptFigures,
}

/// The attempts of one consumer, across all its sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsumerFigures {
    /// The consumer's name. Its host is used instead if it has no stable name, or if the caller may
    /// not see the name.
    pub name: String,
    pub attempts: AttemptFigures,
}

/// The waits of the items with one priority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PriorityFigures {
    pub priority: i64,
    /// The number of items that were first taken.
    pub count: u64,
    /// The number of items that still wait, if the range ends now. It is an estimate in a queue of
    /// more than 5,000 items.
    #[serde(default)]
    pub waiting: u64,
    /// The mean wait of all these items. It is a lower bound while some still wait.
    pub mean_wait_ms: u64,
}

/// The turns at a lock that began while the same session had claimed an item. They may come from
/// other threads of that session.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InnerLockFigures {
    /// The path of the lock, or the pattern of its family.
    pub lock: ZnodePath,
    /// The number of attempts to acquire it.
    pub turns: u64,
    pub waited_ms: u64,
    pub held_ms: u64,
}
