//! The arrivals, the finished items and the work of each consumer of one queue, over time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_protocol::fact::backlog_cause::BacklogCauseCode;
use zooscope_protocol::history::backlog::{ConsumerWork, QueueWork, RankedQueue};

use super::{Sums, by_bar};
use crate::sums::{AttemptSums, ClientName, SumsRange, attempt_figures};

const MAX_CONSUMERS: usize = 200;
/// A consumer has left once it has taken nothing while items waited for this long.
const MIN_ABSENCE_MS: u64 = 20_000;

#[derive(Default)]
struct Consumer {
    busy_ms: u64,
    counted: AttemptSums,
    /// The end of the last column in which it had an item.
    end: usize,
}

/// Describes the work at a queue. The bars cover all of `range`, and the rest ends with the queue's
/// figures.
pub(super) fn queue_work(range: &SumsRange, queue: &RankedQueue) -> QueueWork {
    let (path, explanation) = (&queue.path, queue.explanation.as_ref());
    let (from, to) = (queue.figures.from, queue.figures.to);
    let change = explanation.and_then(|it| it.change.as_ref());
    let change = change.filter(|change| change.since >= from);
    let since = change.map_or(from, |change| change.since);
    let until = change.and_then(|change| change.until).unwrap_or(to);
    let counted = range.grid.columns_in((since, until.min(to)));

    let end = range.grid.columns_in((from, to)).end;
    let cells = range.queue_cells(path);
    let cells = &cells[..cells.partition_point(|cell| cell.column < end)];

    let mut counted_ms = 0;
    let mut consumers: BTreeMap<&ClientName, Consumer> = BTreeMap::new();
    for cell in cells {
        let Some(details) = &cell.sums.details else {
            continue;
        };
        let is_counted = counted.contains(&cell.column);
        counted_ms += if is_counted { details.recorded_ms } else { 0 };

        for (name, sums) in &details.consumers {
            let consumer = consumers.entry(name).or_default();
            consumer.busy_ms += sums.busy_ms;
            consumer.end = cell.column + 1;
            if is_counted {
                consumer.counted.add(sums);
            }
        }
    }

    let mut causes = explanation.iter().flat_map(|it| &it.causes);
    let some_have_left = causes.any(|it| it.code() == BacklogCauseCode::FewerConsumers);
    let has_left = |consumer: &Consumer| {
        let later = cells.iter().filter(|cell| cell.column >= consumer.end);
        some_have_left && later.map(|it| backlog_ms(&it.sums)).sum::<u64>() >= MIN_ABSENCE_MS
    };
    let is_blamed = |name: &str| explanation.is_some_and(|it| it.blamed_consumers.contains(name));

    // The limit keeps the busiest consumers of each group, and names give the rows a steady order.
    let mut consumers = Vec::from_iter(consumers.into_iter().map(|(name, consumer)| {
        let group = Reverse((is_blamed(name), has_left(&consumer)));
        (group, name, consumer)
    }));
    consumers.sort_by_key(|(group, _, consumer)| (*group, Reverse(consumer.busy_ms)));
    consumers.truncate(MAX_CONSUMERS);
    consumers.sort_by_key(|(group, name, _)| (*group, *name));

    let consumers = consumers.into_iter().map(|(group, name, consumer)| {
        let Reverse((_, has_left)) = group;
        let own = |sums: &Sums| Some(sums.details.as_ref()?.consumers.get(name)?.busy_ms);
        ConsumerWork {
            name: name.to_string(),
            busy_ms: by_bar(range, path, |sums| own(sums).unwrap_or(0)),
            attempts: attempt_figures(consumer.counted),
            last_worked: range.grid.start_of(consumer.end).min(range.until),
            has_left,
        }
    });

    QueueWork {
        arrived: by_bar(range, path, |sums| sums.items.map_or(0, |it| it.arrived)),
        finished: by_bar(range, path, |sums| sums.items.map_or(0, |it| it.finished)),
        detailed_ms: by_bar(range, path, |sums| {
            sums.details.as_ref().map_or(0, |it| it.recorded_ms)
        }),
        consumers: consumers.collect(),
        since,
        counted_ms,
    }
}

/// Returns the time for which a column shows the consumers, if items were waiting for them.
fn backlog_ms(sums: &Sums) -> u64 {
    let has_backlog = super::waiting_ms(sums) >= Some(sums.recorded_ms);
    let details = sums.details.as_ref().filter(|_| has_backlog);
    details.map_or(0, |it| it.recorded_ms)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::backlog_cause::BacklogCause;
    use zooscope_protocol::fact::cause::Part;
    use zooscope_protocol::history::backlog::BacklogExplanation;
    use zooscope_protocol::{Timestamp, ZnodePath};

    use super::*;
    use crate::sums::{Cell, Grid, ItemSums, QueueDetails, queue_figures};

    const MINUTE_MS: u64 = 60_000;

    /// Returns the names of the consumers in their order, and whether they have left. The consumer
    /// `b` works only in the first of two minutes.
    fn departures(waiting: u64, causes: Vec<BacklogCause>) -> Vec<(String, bool)> {
        let minute = |column, names: &[&str]| {
            let attempts = AttemptSums {
                count: 6,
                total_ms: MINUTE_MS,
                busy_ms: MINUTE_MS,
            };
            let sums = Sums {
                recorded_ms: MINUTE_MS,
                items: Some(ItemSums {
                    waiting_ms: Some(waiting * MINUTE_MS),
                    ..ItemSums::default()
                }),
                details: Some(Box::new(QueueDetails {
                    recorded_ms: MINUTE_MS,
                    consumers: names.iter().map(|it| ((*it).into(), attempts)).collect(),
                    ..QueueDetails::default()
                })),
                ..Sums::default()
            };
            Cell { column, sums }
        };

        let (path, until) = (ZnodePath::parse("/jobs").unwrap(), Timestamp(120_000));
        let cells = vec![minute(0, &["a", "b"]), minute(1, &["a"])];
        let range = SumsRange {
            grid: Grid::enclosing((Timestamp(0), until), MINUTE_MS),
            until,
            queues: [(path.clone(), cells)].into(),
            ..SumsRange::default()
        };
        let queue = RankedQueue {
            figures: queue_figures(&range, &path),
            explanation: BacklogExplanation::new(causes, None),
            path,
            ..RankedQueue::default()
        };

        let consumers = queue_work(&range, &queue).consumers.into_iter();
        consumers.map(|it| (it.name, it.has_left)).collect()
    }

    #[test]
    fn consumer_has_left_only_if_items_waited_for_it() {
        let fewer = vec![BacklogCause::FewerConsumers {
            before: 2,
            after: 1,
            part: Part::default(),
        }];
        let rows = |rows: [(&str, bool); 2]| rows.map(|(name, left)| (name.to_owned(), left));

        let present = rows([("a", false), ("b", false)]);
        assert_eq!(
            departures(30, fewer.clone()),
            rows([("b", true), ("a", false)])
        );
        assert_eq!(departures(0, fewer), present, "it may be idle");
        assert_eq!(
            departures(30, Vec::new()),
            present,
            "it may work in batches"
        );
    }
}
