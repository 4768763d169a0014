//! Estimates how long a new item will wait, when a queue will be empty, and how many consumers
//! would keep up.

use std::ops::Range;

use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::history::backlog::QueueNeeds;

use super::items::{Items, MIN_ATTEMPTS};
use crate::explanation::change::History as _;

/// Returns the needs of a queue at the column `end`. `changed` has the columns of its latest
/// change, and `causes` are those that still hold.
///
/// There is no estimate if a lock or the listing is a cause, because the time of an item then
/// depends on the number of consumers or on the depth.
pub(super) fn needs(
    items: &Items<'_>,
    end: usize,
    changed: Option<Range<usize>>,
    causes: &[BacklogCause],
) -> Option<QueueNeeds> {
    /// The share of their time that the consumers must have left for the queue to become empty.
    const MIN_SPARE: f64 = 0.05;
    const MIN_FLOOD_S: f64 = 120.0;

    let has = |is_wanted: fn(&BacklogCause) -> bool| causes.iter().any(is_wanted);
    if !items.has_claims
        || has(|it| {
            matches!(
                it,
                BacklogCause::LockWaits { .. } | BacklogCause::Listing { .. }
            )
        })
    {
        return None;
    }

    let end = end.min(items.end);
    let last = items.columns[..end].iter().rev().flatten().next()?;
    let recent = steady_columns(items, end, changed);
    let flow = items.flow_of(recent.iter().copied());

    // Arrivals that have only just risen may be a burst, which has no rate.
    if flow.seconds < MIN_FLOOD_S && has(|it| matches!(it, BacklogCause::MoreArrivals { .. })) {
        return None;
    }

    // Without consumers, only the earlier attempts show how long an item takes.
    let all = Vec::from_iter(0..end);
    let worked = if flow.finished >= MIN_ATTEMPTS {
        &recent
    } else {
        &all
    };
    let work = items.work(worked.iter().copied());
    if work.finished < MIN_ATTEMPTS || work.busy_ms == 0 || flow.seconds == 0.0 {
        return None;
    }

    let per_consumer =
        parallel_attempts(items, worked) * work.finished as f64 / (work.busy_ms as f64 / 1_000.0);
    let arrivals = flow.arrived as f64 / flow.seconds;
    let consumers = last.max_consumers?;
    let capacity = f64::from(consumers) * per_consumer;

    let backlog = (0..end).rev().find_map(|column| items.backlog(column))?;
    let untaken = last
        .last
        .depth
        .saturating_sub(last.last.in_flight.unwrap_or(0));
    // The items of a delay queue that are not due are untaken, but do not wait.
    let waiting = if f64::from(untaken) > 2.0 * backlog + 1.0 {
        backlog.round()
    } else {
        untaken.into()
    };
    let millis =
        |per_second: f64| (per_second > 0.0).then(|| (waiting / per_second * 1_000.0) as u64);

    Some(QueueNeeds {
        new_item_wait_ms: millis(capacity)
            .filter(|_| !has(|it| matches!(it, BacklogCause::Starvation { .. }))),
        empty_in_ms: millis(capacity - arrivals)
            .filter(|_| arrivals <= (1.0 - MIN_SPARE) * capacity),
        consumers,
        consumers_needed: (arrivals / per_consumer * 100.0).round() / 100.0,
    })
}

/// Returns the latest columns in which the load was as it is at `end`.
fn steady_columns(items: &Items<'_>, end: usize, changed: Option<Range<usize>>) -> Vec<usize> {
    const ENOUGH_MS: u64 = 15 * 60_000;
    const ENOUGH_ITEMS: u64 = 200;

    let changed = changed.filter(|it| it.start < end);
    let is_steady = |column: &usize| {
        changed
            .as_ref()
            .is_none_or(|it| it.contains(column) == (it.end >= end))
    };

    let (mut millis, mut finished) = (0, 0);
    let columns = (items.first_used().min(end)..end).rev().filter(is_steady);
    let mut columns = Vec::from_iter(columns.take_while(|column| {
        let is_needed = millis < ENOUGH_MS || finished < ENOUGH_ITEMS;
        millis += items.recording.0[*column];
        finished += items.flow_of([*column]).finished;
        is_needed
    }));
    columns.reverse();
    columns
}

/// Returns the number of attempts that one consumer runs at a time if it has enough items. It is
/// above 1 for a consumer with several threads, and below 1 for one that spends time between its
/// attempts.
fn parallel_attempts(items: &Items<'_>, columns: &[usize]) -> f64 {
    const MIN_SATURATED_S: f64 = 30.0;

    let is_telling = |it: &usize| items.is_saturated(*it) && items.has_true_count(*it);
    let saturated = items.flow_of(columns.iter().copied().filter(is_telling));
    if saturated.seconds >= MIN_SATURATED_S && saturated.busy_ms.min(saturated.consumer_ms) > 0 {
        return saturated.busy_ms as f64 / saturated.consumer_ms as f64;
    }

    let flows = columns
        .iter()
        .map(|column| items.flow_of([*column]))
        .filter(|it| it.consumer_ms > 0);
    flows
        .map(|it| (it.busy_ms as f64 / it.consumer_ms as f64).round())
        .fold(1.0, f64::max)
}
