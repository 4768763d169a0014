//! Finds a client by its name in the sums of locks and queues.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use zooscope_protocol::history::client::ConsumedQueue;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::queue_history::attempt_figures;
use super::queue_sums::AttemptSums;
use super::range::{Place, SumsRange};

/// A column of the sums in which a client used a lock or a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientVisit {
    pub path: ZnodePath,
    pub from: Timestamp,
    pub to: Timestamp,
}

/// Returns the queues from which a client took items, those that kept it busiest first.
pub fn consumed_queues(range: &SumsRange, name: &str) -> Vec<ConsumedQueue> {
    let mut queues = Vec::new();
    for (path, cells) in &range.queues {
        let mut own: Option<AttemptSums> = None;
        let mut all = AttemptSums::default();
        for cell in cells {
            // A column without details has no consumers, so its total would lower their shares.
            let Some(details) = &cell.sums.details else {
                continue;
            };
            all.add(&cell.sums.attempts.unwrap_or_default());
            if let Some(sums) = details.consumers.get(name) {
                own.get_or_insert_default().add(sums);
            }
        }

        queues.extend(own.map(|own| ConsumedQueue {
            path: path.clone(),
            attempts: attempt_figures(own),
            all_attempts: attempt_figures(all),
        }));
    }

    queues.sort_by_key(|queue| Reverse(queue.attempts.busy_ms));
    queues
}

/// Returns one visit for each column in which the client appears, the newest first. Locks without a
/// row of their own are left out, because their paths are unknown.
pub fn client_visits(ranges: &[&SumsRange], name: &str) -> Vec<ClientVisit> {
    let mut visits = Vec::new();
    for range in ranges {
        let mut paths = vec![None; range.grid.count];
        for (place, cells) in &range.places {
            let Place::Lock(path) = place else { continue };
            for cell in cells.iter().filter(|it| it.sums.clients.contains_key(name)) {
                paths[cell.column] = Some(path);
            }
        }
        for (path, cells) in &range.queues {
            for cell in cells {
                if cell.sums.consumers().any(|it| &**it == name) {
                    paths[cell.column] = Some(path);
                }
            }
        }

        visits.extend(paths.into_iter().enumerate().filter_map(|(column, path)| {
            Some(ClientVisit {
                path: path?.clone(),
                from: range.grid.start_of(column),
                to: range.grid.start_of(column + 1),
            })
        }));
    }

    visits.sort_by_key(|visit| Reverse(visit.to));
    visits
}

/// Returns the names of the clients that contain `text`, ignoring case. Those that begin with it
/// come first.
pub fn client_names(ranges: &[&SumsRange], text: &str) -> Vec<String> {
    let mut names = BTreeSet::new();
    for range in ranges {
        let locks = range.places.values().flatten();
        names.extend(locks.flat_map(|cell| cell.sums.clients.keys()));
        let queues = range.queues.values().flatten();
        names.extend(queues.flat_map(|cell| cell.sums.consumers()));
    }

    let text = text.to_lowercase();
    let mut matching = Vec::from_iter(names.into_iter().filter_map(|name| {
        let position = name.to_lowercase().find(&text)?;
        Some((position > 0, name.to_string()))
    }));
    matching.sort_unstable();
    matching.into_iter().map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sums::{Cell, ClientName, Grid, LockSums, QueueDetails, QueueSums, TurnSums};

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn attempts(count: u64) -> AttemptSums {
        AttemptSums {
            count,
            total_ms: count * 100,
            busy_ms: count * 100,
        }
    }

    /// `worker-1` takes items in the first second, and a lock in the second one. The queue has no
    /// details in the third.
    fn range() -> SumsRange {
        let consumers = [("worker-1", 1), ("worker-12", 2), ("a-Worker", 1)];
        let details = QueueDetails::<ClientName> {
            consumers: (consumers.into_iter())
                .map(|(name, count)| (name.into(), attempts(count)))
                .collect(),
            ..QueueDetails::default()
        };
        let queue_cell = |column, details| Cell {
            column,
            sums: QueueSums {
                attempts: Some(attempts(4)),
                details,
                ..QueueSums::default()
            },
        };
        let queue = vec![queue_cell(0, Some(details.into())), queue_cell(2, None)];

        let mut sums = LockSums::<ClientName>::default();
        sums.clients.insert("worker-1".into(), TurnSums::of_hold(5));
        SumsRange {
            grid: Grid::enclosing((Timestamp(0), Timestamp(3_000)), 1_000),
            queues: [(path("/jobs"), queue)].into(),
            places: [(Place::Lock(path("/lock")), vec![Cell { column: 1, sums }])].into(),
            ..SumsRange::default()
        }
    }

    #[test]
    fn share_counts_only_columns_with_details() {
        let queues = consumed_queues(&range(), "worker-1");
        let counts = (queues.iter()).map(|it| (it.attempts.count, it.all_attempts.count));
        assert_eq!(Vec::from_iter(counts), [(1, 4)]);
        assert!(consumed_queues(&range(), "worker").is_empty());
    }

    #[test]
    fn newest_visit_comes_first() {
        let visits = client_visits(&[&range()], "worker-1");
        let visits = visits.iter().map(|it| (it.path.as_str(), it.from.0));
        assert_eq!(Vec::from_iter(visits), [("/lock", 1_000), ("/jobs", 0)]);
    }

    #[test]
    fn names_that_begin_with_the_text_come_first() {
        assert_eq!(
            client_names(&[&range()], "WORK"),
            ["worker-1", "worker-12", "a-Worker"]
        );
    }
}
