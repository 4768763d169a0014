use std::sync::Arc;

use zooscope_model::ClusterState;
use zooscope_model::sums::{ClientKey, ItemSums, QueueSums, SumsRange, queue_figures};
use zooscope_protocol::access::redact::{Reader, Unrestricted};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::{Rules, START, path};
use crate::database::{KEEP_MS, SummaryDatabase};
use crate::sums::levels::{HOUR_MS, MINUTE_MS, SECOND_MS, narrowest_column};
use crate::sums::query::{RangeQuery, Scope};
use crate::sums::queue_counters::QueueCounters;
use crate::sums::queues::{QueueBudget, QueueColumn, save};
use crate::sums::reading::read_range;

type Sums = QueueSums<Arc<ClientKey>>;

struct Store {
    database: SummaryDatabase,
    budget: QueueBudget,
    folder: tempfile::TempDir,
}

impl Store {
    fn new(budget: QueueBudget) -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self {
            database: SummaryDatabase::for_tests(folder.path()),
            budget,
            folder,
        }
    }

    /// Saves a column. `at` is relative to `START`.
    fn save(&self, at: i64, width: i64, queues: impl IntoIterator<Item = (ZnodePath, Sums)>) {
        let start = Timestamp(START + at);
        let parts = [QueueColumn {
            start,
            width,
            queues: queues.into_iter().collect(),
        }];

        assert!(self.database.write(|database| {
            save(database, &parts)?;
            self.budget.enforce(database, start).map(drop)
        }));
    }

    /// Reads all queues from `from` until the present, which is `to`.
    fn range(&self, from: i64, to: i64, reader: &dyn Reader) -> SumsRange {
        self.read(from, to, Scope::Queues, reader)
    }

    fn read(&self, from: i64, to: i64, scope: Scope<'_>, reader: &dyn Reader) -> SumsRange {
        let query = RangeQuery {
            from: Timestamp(START + from),
            to: Timestamp(START + to),
            now: Timestamp(START + to),
            scope,
            reader,
            present: &ClusterState::default(),
        };
        self.database.read(|it| read_range(it, &query)).unwrap()
    }
}

fn queue(number: u64) -> ZnodePath {
    path(&format!("/tenants/{number}/jobs"))
}

/// Returns the sums of a queue with ten items a second and eight of 200 consumers. The higher its
/// number, the further it is behind.
fn busy(number: u64, width: i64) -> (ZnodePath, Sums) {
    let recorded_ms = width.cast_unsigned();
    let (count, depth) = (recorded_ms / 100, 100 + number as u32 * 20);

    let mut sums = Sums {
        recorded_ms,
        max_depth: depth,
        max_age_ms: Some(100 * u64::from(depth)),
        max_consumers: Some(8),
        items: Some(ItemSums {
            arrived: count,
            finished: count,
            returned: count / 20,
            waiting_ms: Some(u64::from(depth) * recorded_ms),
            ..ItemSums::default()
        }),
        claims: Some(path("/claims")),
        ..Sums::default()
    };
    sums.last.depth = depth;
    sums.last.in_flight = Some(8);
    sums.last.age_ms = sums.max_age_ms;

    let waits = &mut sums.items.as_mut().unwrap().waits;
    (waits.count, waits.total_ms) = (count, count * 100 * u64::from(depth));
    let attempts = sums.attempts.get_or_insert_default();
    (attempts.count, attempts.total_ms) = (count, 8 * recorded_ms);
    attempts.busy_ms = attempts.total_ms;

    let details = sums.details.get_or_insert_default();
    details.recorded_ms = recorded_ms;
    details.inner_locks.entry(path("/inner")).or_default().turns = 1;
    for consumer in number..number + 8 {
        let key = ClientKey {
            name: Some(format!("pod-{}", consumer % 200)),
            host: Some("10.0.0.1".into()),
            sources: Vec::new(),
        };
        details.consumers.insert(Arc::new(key), *attempts);
        details.waits.add(1 << (consumer % 16));
        details.attempts.add(1 << (consumer % 12));
    }
    (queue(number), sums)
}

#[test]
fn stored_queue_follows_the_present_rules() {
    let store = Store::new(QueueBudget::new(14));
    store.save(0, SECOND_MS, [busy(0, SECOND_MS)]);

    let figures = |hidden, masked| {
        let range = store.range(0, SECOND_MS, &Rules(hidden, masked));
        queue_figures(&range, &queue(0))
    };
    let details = |hidden, masked| {
        let details = figures(hidden, masked).details.unwrap();
        (details.consumers[0].name.clone(), details.inner_locks.len())
    };

    assert_eq!(details("/x", "/x"), ("pod-0".into(), 1));
    assert_eq!(details("/inner", "/tenants/0"), ("10.0.0.1".into(), 0));
    assert_eq!(figures("/tenants/0/jobs/item", "/x").max_depth, None);

    let without_claims = figures("/claims/item", "/x");
    assert_eq!(without_claims.arrived, Some(10));
    assert_eq!(
        (
            without_claims.attempts,
            without_claims.returned,
            without_claims.waiting
        ),
        (None, None, None)
    );
    assert_eq!(
        (without_claims.mean_wait_ms, without_claims.details),
        (None, None)
    );
}

#[test]
fn counters_leave_out_hidden_items_and_claims() {
    let (queue, sums) = busy(0, SECOND_MS);
    let visible = |hidden| {
        let mut counters = QueueCounters::default();
        counters.follow(&sums);
        counters.add(&sums);
        counters.restrict(&queue, &Rules(hidden, "/x"));

        let arrived = counters.items().map(|it| it.arrived);
        (arrived, counters.attempts().map(|it| it.busy_ms))
    };

    assert_eq!(visible("/x"), (Some(10), Some(8_000)));
    assert_eq!(visible("/claims/item"), (Some(10), None));
    assert_eq!(visible("/tenants/0/jobs/item"), (None, None));
}

#[test]
fn crowd_keeps_all_totals_and_the_details_furthest_behind() {
    let store = Store::new(QueueBudget::new(14));
    store.save(0, SECOND_MS, (0..1_010).map(|it| busy(it, SECOND_MS)));
    let range = store.range(0, SECOND_MS, &Unrestricted);
    let figures = |number| queue_figures(&range, &queue(number));

    assert_eq!(range.queues.len(), 1_000);
    assert_eq!((figures(9).arrived, figures(9).recorded_ms), (None, 0));
    assert_eq!((figures(10).arrived, figures(10).details), (Some(10), None));
    assert_eq!(figures(1_009).details.unwrap().consumers.len(), 8);
}

#[test]
fn idle_queue_with_fields_keeps_its_details_in_a_crowd() {
    let idle = |number| {
        let mut sums = Sums::default();
        let details = sums.details.get_or_insert_default();
        details.recorded_ms = 1_000;
        if number == 999 {
            details.groups.fields.entry("type".into()).or_default();
        }
        (queue(number), sums)
    };

    let store = Store::new(QueueBudget::new(14));
    store.save(0, SECOND_MS, (0..1_000).map(idle));
    let range = store.range(0, SECOND_MS, &Unrestricted);
    let has_details = |number| queue_figures(&range, &queue(number)).details.is_some();

    assert!(has_details(999));
    assert!(!(0..999).all(has_details));
}

#[test]
fn range_gets_wider_columns_once_narrow_ones_are_gone() {
    let store = Store::new(QueueBudget::new(14));
    let first_minute = || {
        let range = store.range(0, MINUTE_MS, &Unrestricted);
        (
            range.grid.column_ms,
            queue_figures(&range, &queue(0)).arrived,
        )
    };

    for (at, column_ms) in [
        (0, SECOND_MS),
        (HOUR_MS, 15 * SECOND_MS),
        (KEEP_MS, 10 * MINUTE_MS),
    ] {
        store.save(at, SECOND_MS, [busy(0, SECOND_MS)]);
        assert_eq!(first_minute(), (column_ms.cast_unsigned(), Some(10)));
    }

    store.save(2 * KEEP_MS, SECOND_MS, [busy(1, SECOND_MS)]);
    assert_eq!(first_minute().1, None);
}

#[test]
fn short_history_has_narrow_columns_and_equal_totals() {
    let store = Store::new(QueueBudget::new(14));
    for second in 0..3 {
        let queues = (0..3).map(|it| busy(it, SECOND_MS));
        store.save(second * SECOND_MS, SECOND_MS, queues);
    }
    let reader = Rules("/tenants/2", "/x");
    let paths = [queue(1), queue(2)];
    let read = |scope| store.read(-HOUR_MS, 3 * SECOND_MS, scope, &reader);

    let chosen = read(Scope::QueuesSinceRecorded(&paths));
    assert_eq!((chosen.grid.column_ms, chosen.grid.count), (1_000, 3));
    assert_eq!(Vec::from_iter(chosen.queues.keys()), [&queue(1)]);

    let totals = read(Scope::QueueTotals(""));
    assert_eq!(Vec::from_iter(totals.queues.keys()), [&queue(0), &queue(1)]);
    let columns = totals.queue_cells(&queue(1)).iter().map(|it| it.column);
    assert_eq!(Vec::from_iter(columns), [2]);

    let mut expected = queue_figures(&chosen, &queue(1));
    assert!(expected.details.take().is_some());
    assert_eq!(queue_figures(&totals, &queue(1)), expected);

    let waiting = |range: &SumsRange| {
        let columns = range.queue_waiting.iter();
        Vec::from_iter(columns.map(|it| (it.recorded_ms, it.waiting_ms)))
    };
    let filtered = read(Scope::QueueTotals("TENANTS/1"));
    assert_eq!(Vec::from_iter(filtered.queues.keys()), [&queue(1)]);
    assert_eq!(waiting(&filtered), waiting(&chosen));
}

mod heavy {
    use super::*;

    /// `make soak-simulations` runs this with 1,000 queues and the real budget. Otherwise both are
    /// smaller.
    #[test]
    fn fortnight_of_busy_queues_fits_and_adds_up() {
        let real = QueueBudget::new(14);
        let (count, max_bytes) = match std::env::var_os("ZOOSCOPE_ALL_QUEUES") {
            Some(_) => (1_000, real.max_bytes),
            None => (3, 1 << 20),
        };
        let store = Store::new(QueueBudget { max_bytes, ..real });

        let mut at = 0;
        while at < KEEP_MS {
            let width = narrowest_column(Timestamp(START + at), Timestamp(START + KEEP_MS));
            store.save(at, width, (0..count).map(|it| busy(it, width)));
            at += width;
        }

        for span_ms in [MINUTE_MS, HOUR_MS, 24 * HOUR_MS, KEEP_MS] {
            let range = store.range(KEEP_MS - span_ms, KEEP_MS, &Unrestricted);
            for number in 0..count {
                let figures = queue_figures(&range, &queue(number));
                let expected = Some(span_ms.cast_unsigned() / 100);
                assert_eq!((figures.arrived, figures.finished), (expected, expected));
            }
            let details = queue_figures(&range, &queue(count - 1)).details;
            assert_eq!(details.unwrap().recorded_ms, span_ms.cast_unsigned());
        }

        // The file also has the empty tables of everything else.
        store.database.close();
        let file = store.folder.path().join("history/test/summary.db");
        let bytes = std::fs::metadata(file).unwrap().len();
        println!("{} MiB", bytes >> 20);
        assert!(
            (max_bytes / 2..max_bytes / 19 * 20 + 300_000).contains(&bytes),
            "{bytes}"
        );
    }
}
