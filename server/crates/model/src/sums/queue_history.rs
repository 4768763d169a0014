//! Turns the sums of a queue into its charts and its figures.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_protocol::history::item_history::ItemWaits;
use zooscope_protocol::history::queue::{
    AttemptFigures, ConsumerFigures, FieldFigures, InnerLockFigures, PriorityFigures,
    QueueDetailFigures, QueueFigures, QueueHistory, ValueFigures,
};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::histogram::Histogram;
use super::lock_sums::keep_largest;
use super::queue_sums::{
    AttemptSums, FieldSums, ItemSums, MAX_PRIORITIES, QueueDetails, QueueSums,
};
use super::range::{ClientName, SumsRange};
use crate::views::WaitingItems;

const MAX_COLUMNS: u64 = 120;

type Sums = QueueSums<ClientName>;

/// Returns the history of a queue. All its values are unknown if the range has no sums for it.
pub fn queue_history(range: &SumsRange, queue: &ZnodePath) -> QueueHistory {
    let grid = range.grid.merged(MAX_COLUMNS);
    let mut columns = vec![Sums::default(); grid.count];
    for cell in range.queue_cells(queue) {
        if let Some(column) = grid.column_at(range.grid.start_of(cell.column)) {
            columns[column].add(&cell.sums);
        }
    }

    let series = |value: fn(&Sums) -> Option<f64>| {
        let recorded = columns
            .iter()
            .map(|it| Some(it).filter(|it| it.recorded_ms > 0));
        Vec::from_iter(recorded.map(|sums| value(sums?)))
    };
    QueueHistory {
        from: grid.from,
        column_ms: grid.column_ms,
        recorded_ms: columns.iter().map(|sums| sums.recorded_ms).collect(),
        depth: series(|sums| Some(sums.max_depth.into())),
        waiting: series(Sums::mean_waiting),
        oldest_ms: series(|sums| Some(sums.max_age_ms? as f64)),
        in_rate: series(|sums| Some(sums.rates()?[0])),
        out_rate: series(|sums| Some(sums.rates()?[1])),
        return_rate: series(|sums| Some(sums.returned()? as f64 * 1e3 / sums.recorded_ms as f64)),
        consumers: series(|sums| sums.max_consumers.map(f64::from)),
        figures: queue_figures(range, queue),
        gaps: range.gaps.clone(),
    }
}

/// Returns the totals of a queue in the whole range, with only the waits that have ended.
pub fn queue_figures(range: &SumsRange, queue: &ZnodePath) -> QueueFigures {
    figures_with_waiting(range, queue, &WaitingItems::default())
}

/// Returns the totals of a queue in the whole range. The waits in their details include the ages of
/// the items that still wait at its end, as lower bounds.
pub fn figures_with_waiting(
    range: &SumsRange,
    queue: &ZnodePath,
    waiting: &WaitingItems,
) -> QueueFigures {
    let mut sums = Sums::default();
    for cell in range.queue_cells(queue) {
        sums.add(&cell.sums);
    }
    sums.keep_largest();

    let items = sums.counted();
    QueueFigures {
        from: range.grid.from,
        to: range.until,
        recorded_ms: sums.recorded_ms,
        max_depth: (sums.recorded_ms > 0).then_some(sums.max_depth),
        max_age_ms: sums.max_age_ms,
        waiting: sums.mean_waiting(),
        arrived: items.map(|it| it.arrived),
        finished: items.map(|it| it.finished),
        removed: items.map(|it| it.removed),
        unknown_ends: items.map(|it| it.unknown_ends),
        unread: items.filter(|it| !it.lacks_unread).map(|it| it.unread),
        returned: sums.returned(),
        mean_wait_ms: items.and_then(mean_wait_ms),
        attempts: items.and(sums.attempts).map(attempt_figures),
        details: sums.details.map(|it| detail_figures(&it, waiting)),
    }
}

/// Replaces the figures of single items by those of the sums, if the items cover less of the time
/// from `from` on, and the sums have all their details.
pub fn widen_waits(
    range: &SumsRange,
    queue: &ZnodePath,
    waits: ItemWaits,
    waiting: &WaitingItems,
    from: Timestamp,
) -> ItemWaits {
    /// The sums and the recording of items do not begin at the same moment.
    const TOLERANCE_MS: u64 = 1_000;

    let since = waits.since.unwrap_or(range.until);
    let lost = range.gaps.iter().map(|gap| {
        let until = gap
            .until
            .map_or(range.until, |until| until.min(range.until));
        gap.since.max(since).millis_until(until)
    });
    let covered_ms = since.millis_until(range.until).saturating_sub(lost.sum());

    let figures = figures_with_waiting(range, queue, waiting);
    let lacks_items =
        waits.since.is_none() || since > from && figures.recorded_ms > covered_ms + TOLERANCE_MS;
    let ends = [figures.finished, figures.removed, figures.unknown_ends];
    let ended = ends
        .into_iter()
        .sum::<Option<u64>>()
        .filter(|_| lacks_items);
    let details = figures
        .details
        .filter(|it| it.recorded_ms >= figures.recorded_ms);
    let Some((ended, details)) = ended.zip(details) else {
        return waits;
    };

    let missed = figures.unread.unwrap_or(0);
    ItemWaits {
        is_summed: true,
        count: ended.saturating_sub(missed),
        missed,
        waited: details.waited,
        waited_histogram: details.waited_histogram,
        ..waits
    }
}

impl<C: Ord> QueueSums<C> {
    /// Returns how many items per second have arrived, and how many have ended.
    pub fn rates(&self) -> Option<[f64; 2]> {
        if self.items.is_none() && self.sampled.is_none() {
            return None;
        }

        let items = self.items.unwrap_or_default();
        let sampled = self.sampled.unwrap_or_default();
        let known_ms = self.recorded_ms.saturating_sub(sampled.unknown_ms);
        let counts = [
            (items.arrived, sampled.arrived),
            (items.ended(), sampled.ended),
        ];
        (known_ms > 0).then(|| {
            counts.map(|(whole, thousandths)| {
                (whole as f64 * 1e3 + thousandths as f64) / known_ms as f64
            })
        })
    }

    /// Returns the counts of items, if they cover all the recorded time.
    pub(crate) fn counted(&self) -> Option<ItemSums> {
        self.items.filter(|_| self.sampled.is_none())
    }

    fn returned(&self) -> Option<u64> {
        self.attempts.and(self.counted()).map(|it| it.returned)
    }

    fn mean_waiting(&self) -> Option<f64> {
        let waiting_ms = self.counted()?.waiting_ms? as f64;
        (self.recorded_ms > 0).then(|| (waiting_ms / self.recorded_ms as f64 * 1e4).round() / 1e4)
    }
}

/// The items that were too short to be read have hardly waited. Without them, the mean would be
/// that of the longer waits.
fn mean_wait_ms(items: ItemSums) -> Option<u64> {
    let count = items.waits.count;
    (count > 0).then(|| items.waits.total_ms / count.saturating_add(items.unread))
}

pub(crate) fn attempt_figures(sums: AttemptSums) -> AttemptFigures {
    AttemptFigures {
        count: sums.count,
        mean_ms: sums.total_ms.checked_div(sums.count),
        busy_ms: sums.busy_ms,
    }
}

fn priority_figures(
    details: &QueueDetails<ClientName>,
    waiting: &WaitingItems,
) -> Vec<PriorityFigures> {
    // Each priority has the numbers of its taken and its waiting items, and their total time.
    let ended = details.priorities.iter();
    let ended = ended.map(|(priority, sums)| (*priority, (sums.count, 0, sums.total_ms)));
    let mut priorities: BTreeMap<i64, (u64, u64, u64)> = ended.collect();

    for group in &waiting.0 {
        if let Some(priority) = group.priority {
            let (_, count, total_ms) = priorities.entry(priority).or_default();
            *count += group.count as u64;
            *total_ms = total_ms.saturating_add(group.age_ms.saturating_mul(group.count as u64));
        }
    }
    keep_largest(&mut priorities, MAX_PRIORITIES, |it| it.0 + it.1);

    let priorities = priorities.into_iter();
    Vec::from_iter(
        priorities.map(|(priority, (count, waiting, total_ms))| PriorityFigures {
            priority,
            count,
            waiting,
            mean_wait_ms: total_ms / (count + waiting).max(1),
        }),
    )
}

fn detail_figures(
    details: &QueueDetails<ClientName>,
    waiting: &WaitingItems,
) -> QueueDetailFigures {
    let mut ages = Histogram::default();
    for age_ms in waiting.ages_ms() {
        ages.add(age_ms);
    }
    let mut waits = details.waits.clone();
    waits.merge(&ages);

    let mut consumers = Vec::from_iter(&details.consumers);
    consumers.sort_by_key(|(_, sums)| Reverse(sums.busy_ms));
    let mut locks = Vec::from_iter(&details.inner_locks);
    locks.sort_by_key(|(_, sums)| Reverse(sums.total_ms()));

    QueueDetailFigures {
        recorded_ms: details.recorded_ms,
        waited: waits.percentiles_including(&ages),
        waited_histogram: waits.bars(),
        attempted: details.attempts.percentiles(),
        attempted_histogram: details.attempts.bars(),
        consumers: Vec::from_iter(consumers.into_iter().map(|(name, sums)| ConsumerFigures {
            name: name.to_string(),
            attempts: attempt_figures(*sums),
        })),
        priorities: priority_figures(details, waiting),
        inner_locks: Vec::from_iter(locks.into_iter().map(|(lock, sums)| InnerLockFigures {
            lock: lock.clone(),
            turns: sums.turns,
            waited_ms: sums.waited_ms,
            held_ms: sums.held_ms,
        })),
        returned_items: details.groups.returned_items,
        fields: Vec::from_iter(
            (details.groups.fields.iter()).map(|(name, sums)| field_figures(name, sums)),
        ),
    }
}

fn field_figures(name: &str, field: &FieldSums) -> FieldFigures {
    let mut values = Vec::from_iter(field.values.iter().map(|(value, sums)| ValueFigures {
        value: value.to_string(),
        arrived: sums.arrived,
        returned_items: sums.returned_items,
        attempts: attempt_figures(sums.attempts),
    }));
    values.sort_by_key(|it| Reverse((it.attempts.busy_ms, it.arrived)));

    FieldFigures {
        field: name.to_owned(),
        recorded_ms: field.recorded_ms,
        values,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sums::queue_sums::WaitSums;
    use crate::views::WaitingGroup;

    #[test]
    fn starving_items_raise_the_waits_as_lower_bounds() {
        let mut details = QueueDetails::<ClientName>::default();
        for _ in 0..100 {
            details.waits.add(2_000);
        }
        let urgent = WaitSums {
            count: 100,
            total_ms: 200_000,
        };
        details.priorities.insert(10, urgent);
        let starving = WaitingItems(vec![WaitingGroup {
            age_ms: 300_000,
            priority: Some(200),
            count: 46,
        }]);

        let ended = detail_figures(&details, &WaitingItems::default());
        assert_eq!(ended.waited.unwrap().lower_bounds_from_ms, None);

        let figures = detail_figures(&details, &starving);
        let waited = figures.waited.unwrap();
        assert!(
            waited.p50_ms < 2_100 && waited.p95_ms > 280_000,
            "{waited:?}"
        );
        assert_eq!(waited.lower_bounds_from_ms, Some(waited.p95_ms));

        let priorities = figures.priorities.iter();
        assert_eq!(
            Vec::from_iter(priorities.map(|it| (it.count, it.waiting, it.mean_wait_ms))),
            [(100, 0, 2_000), (0, 46, 300_000)]
        );
    }
}
