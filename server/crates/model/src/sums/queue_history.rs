//! Turns the sums of a queue into its charts and its figures.

use std::cmp::Reverse;

use zooscope_protocol::history::item_history::ItemWaits;
use zooscope_protocol::history::queue::{
    AttemptFigures, ConsumerFigures, FieldFigures, InnerLockFigures, PriorityFigures,
    QueueDetailFigures, QueueFigures, QueueHistory, ValueFigures,
};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::queue_sums::{AttemptSums, FieldSums, ItemSums, QueueDetails, QueueSums};
use super::range::{ClientName, SumsRange};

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

/// Returns the totals of a queue in the whole range.
pub fn queue_figures(range: &SumsRange, queue: &ZnodePath) -> QueueFigures {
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
        details: sums.details.as_deref().map(detail_figures),
    }
}

/// Replaces the figures of single items by those of the sums, if the items cover less of the time
/// from `from` on, and the sums have all their details.
pub fn widen_waits(
    range: &SumsRange,
    queue: &ZnodePath,
    waits: ItemWaits,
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

    let figures = queue_figures(range, queue);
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

fn attempt_figures(sums: AttemptSums) -> AttemptFigures {
    AttemptFigures {
        count: sums.count,
        mean_ms: sums.total_ms.checked_div(sums.count),
        busy_ms: sums.busy_ms,
    }
}

fn detail_figures(details: &QueueDetails<ClientName>) -> QueueDetailFigures {
    let mut consumers = Vec::from_iter(&details.consumers);
    consumers.sort_by_key(|(_, sums)| Reverse(sums.busy_ms));
    let mut locks = Vec::from_iter(&details.inner_locks);
    locks.sort_by_key(|(_, sums)| Reverse(sums.total_ms()));

    QueueDetailFigures {
        recorded_ms: details.recorded_ms,
        waited: details.waits.percentiles(),
        waited_histogram: details.waits.bars(),
        attempted: details.attempts.percentiles(),
        attempted_histogram: details.attempts.bars(),
        consumers: Vec::from_iter(consumers.into_iter().map(|(name, sums)| ConsumerFigures {
            name: name.to_string(),
            attempts: attempt_figures(*sums),
        })),
        priorities: Vec::from_iter(details.priorities.iter().map(|(priority, sums)| {
            PriorityFigures {
                priority: *priority,
                count: sums.count,
                mean_wait_ms: sums.total_ms / sums.count.max(1),
            }
        })),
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
