use std::sync::Arc;

use rusqlite::Connection;
use zooscope_model::contention::{self, contention_map, family_statistics};
use zooscope_model::explanation::Past;
use zooscope_model::sums::{ClientKey, Histogram, LockSums, SumsRange, TurnSums};
use zooscope_model::{ClusterState, Record, Revision, Tree};
use zooscope_protocol::access::redact::{Reader, Unrestricted};
use zooscope_protocol::api::request::{ContentionProfileRequest, ContentionRequest};
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::history::{ContentionBy, ContentionMap};
use zooscope_protocol::{
    ClusterInfo, ClusterStatus, PathPattern, Stat, Timestamp, ZnodePath, Zxid,
};

use super::{Rules, START, path};
use crate::database::{KEEP_MS, SummaryDatabase};
use crate::sums::collector::Collector;
use crate::sums::counters::Counters;
use crate::sums::levels::{HOUR_MS, LEVELS, MINUTE_MS, SECOND_MS};
use crate::sums::locks::{LockColumn, save, upgrade};
use crate::sums::query::{RangeQuery, Scope};
use crate::sums::reading::read_range;

type Sums = LockSums<Arc<ClientKey>>;

fn profile(range: &SumsRange, path: Option<&ZnodePath>, limit: usize) -> ContentionProfile {
    let request = ContentionProfileRequest {
        path: path.cloned(),
        ..ContentionProfileRequest::default()
    };
    contention::profile(&Past::only(range), &request, limit)
}

/// Creates a client whose session id is `number`. The name of client 9 comes from its registration.
fn client(number: i64) -> Arc<ClientKey> {
    Arc::new(ClientKey {
        name: Some(format!("pod-{number}")),
        host: Some(format!("10.0.0.{number}")),
        sources: Vec::from_iter((number == 9).then(|| path("/registry"))),
    })
}

/// Creates the sums of a lock at which each given client waited for the given time, and then
/// acquired the lock.
fn waits(lock: &str, clients: &[(i64, u64)]) -> (ZnodePath, Sums) {
    let mut sums = Sums::default();
    for &(number, waited_ms) in clients {
        let turn = TurnSums {
            acquired: 1,
            waited_ms,
            ..TurnSums::default()
        };
        sums.count(Some(&client(number)), &turn);
        sums.sessions.insert(number, waited_ms);
        sums.waits.add(waited_ms);
    }
    (path(lock), sums)
}

/// Creates a column. `at` is relative to `START`.
fn column(at: i64, width: i64, locks: Vec<(ZnodePath, Sums)>) -> LockColumn {
    LockColumn {
        recorded_ms: width.cast_unsigned(),
        items: Some(7),
        locks,
        ..LockColumn::containing(Timestamp(START + at), width)
    }
}

struct Store {
    database: SummaryDatabase,
    _folder: tempfile::TempDir,
}

impl Store {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self {
            database: SummaryDatabase::for_tests(folder.path()),
            _folder: folder,
        }
    }

    fn save(&self, at: i64, locks: Vec<(ZnodePath, Sums)>) {
        self.save_column(column(at, SECOND_MS, locks), at);
    }

    fn save_column(&self, column: LockColumn, retention_time: i64) {
        let parts = [column];
        let retention_time = Timestamp(START + retention_time);
        assert!(self.database.write(|it| save(it, &parts, retention_time)));
    }

    fn range(&self, span_ms: i64, scope: Scope<'_>, reader: &dyn Reader) -> SumsRange {
        let query = RangeQuery {
            from: Timestamp(START),
            to: Timestamp(START + span_ms),
            now: Timestamp(START + span_ms),
            scope,
            reader,
            present: &ClusterState::default(),
        };
        let read = |database: &Connection| read_range(database, &query);
        self.database.read(read).unwrap()
    }

    fn map(&self, span_ms: i64, by: ContentionBy, reader: &dyn Reader) -> ContentionMap {
        let query = ContentionRequest {
            from: None,
            to: None,
            by,
            family: None,
            limit: None,
        };
        contention_map(
            &self.range(span_ms, Scope::Locks, reader),
            &query,
            2,
            reader,
        )
    }

    fn number(&self, sql: &str) -> i64 {
        let read = |database: &Connection| database.query_row(sql, [], |row| row.get(0));
        self.database.read(read).unwrap()
    }
}

fn rows(map: &ContentionMap) -> Vec<(&str, u64)> {
    Vec::from_iter(map.rows.iter().map(|it| (it.name.as_str(), it.blocked_ms)))
}

#[test]
fn hidden_locks_are_left_out_before_totals() {
    let store = Store::new();
    let locks = vec![
        waits("/a", &[(1, 10), (2, 20)]),
        waits("/b", &[(1, 5)]),
        waits("/c", &[(3, 1)]),
    ];
    for minute in [0, 1, 70] {
        store.save(minute * MINUTE_MS + 30_000, locks.clone());
    }

    let span_ms = 65 * MINUTE_MS;
    let all = store.map(span_ms, ContentionBy::Lock, &Unrestricted);
    assert_eq!((all.column_ms, all.total.len()), (60_000, 65));
    assert_eq!(
        (&all.total[..3], &all.others[..3]),
        (&[36, 36, 0][..], &[1, 1, 0][..])
    );
    assert_eq!(
        (rows(&all), all.left_out),
        (vec![("/a", 60), ("/b", 10)], 1)
    );
    assert_eq!(all.items[..3], [Some(7), Some(7), None]);

    let visible = store.map(span_ms, ContentionBy::Lock, &Rules("/a", "/x"));
    assert_eq!(
        (rows(&visible), visible.left_out),
        (vec![("/b", 10), ("/c", 2)], 0)
    );
    assert_eq!((visible.total[0], visible.items[0]), (6, None));
    assert!(visible.acquisitions.is_empty());

    let day = store.map(24 * HOUR_MS, ContentionBy::Session, &Rules("/c", "/x"));
    assert_eq!(
        (day.column_ms, day.total[0], day.total[7]),
        (600_000, 70, 35)
    );
    assert_eq!(
        rows(&day),
        [("0x0000000000000002", 60), ("0x0000000000000001", 45)]
    );

    let week = store.map(7 * 24 * HOUR_MS, ContentionBy::Client, &Unrestricted);
    assert_eq!(
        (week.column_ms, &week.total[..2]),
        (3_600_000, &[72, 36][..])
    );
    assert_eq!(
        (rows(&week), week.others[0]),
        (vec![("pod-2", 60), ("pod-1", 45)], 2)
    );
}

#[test]
fn holders_are_not_blamed_for_their_waits_at_a_hidden_lock() {
    let store = Store::new();
    let mut outer = waits("/a", &[(1, 900), (9, 10)]);
    let total = &mut outer.1.total;
    (total.acquired, total.holds, total.held_ms) = (100, 100, 1_000);
    let inner = outer.1.nested.entry(path("/inner")).or_default();
    (inner.holds, inner.turns, inner.waited_ms) = (100, 100, 800);
    store.save(0, vec![outer]);

    let headline = |reader: &dyn Reader| {
        let range = store.range(SECOND_MS, Scope::LocksSinceRecorded, reader);
        let explanation = profile(&range, Some(&path("/a")), 10).explanation;
        explanation.unwrap().headline
    };

    assert_eq!(headline(&Unrestricted), "Its holders wait for /inner");
    assert_eq!(
        headline(&Rules("/inner", "/x")),
        "Its holders wait for another lock"
    );
}

#[test]
fn stored_names_and_inner_locks_follow_the_present_rules() {
    let store = Store::new();
    let mut outer = waits("/a", &[(1, 20), (9, 10)]);
    outer.1.nested.entry(path("/inner")).or_default().holds = 1;
    store.save(0, vec![outer]);

    let seen_by = |reader: &dyn Reader| {
        let range = store.range(SECOND_MS, Scope::LocksSinceRecorded, reader);
        let profile = profile(&range, Some(&path("/a")), 10);
        let names = profile.clients.into_iter().map(|client| client.name);
        (
            Vec::from_iter(names).join(" "),
            profile.figures.nested.len(),
        )
    };

    assert_eq!(seen_by(&Unrestricted), ("pod-1 pod-9".into(), 1));
    assert_eq!(
        seen_by(&Rules("/inner", "/a")),
        ("10.0.0.1 10.0.0.9".into(), 0)
    );
    assert_eq!(
        seen_by(&Rules("/x", "/registry/9")),
        ("pod-1 10.0.0.9".into(), 1)
    );
    assert_eq!(seen_by(&Rules("/a/contender", "/x")), (String::new(), 0));
}

#[test]
fn possible_election_has_sums_but_counts_for_no_total() {
    let store = Store::new();
    let mut election = waits("/leader", &[(1, 900)]);
    election.1.may_be_election = true;
    store.save(0, vec![election, waits("/a", &[(2, 100)])]);

    let map = store.map(SECOND_MS, ContentionBy::Lock, &Unrestricted);
    assert_eq!((map.total[0], rows(&map)), (100, vec![("/a", 100)]));
    assert_eq!(map.row("/leader").unwrap().blocked_ms, 900);

    let range = store.range(SECOND_MS, Scope::LocksSinceRecorded, &Unrestricted);
    let all = profile(&range, None, 10);
    assert_eq!(
        (all.figures.waiting, all.locks.len(), all.clients.len()),
        (Some(0.1), 1, 1)
    );

    let own = profile(&range, Some(&path("/leader")), 10);
    assert_eq!(
        (own.figures.waiting, own.may_be_election),
        (Some(0.9), true)
    );
}

#[test]
fn possible_election_with_give_ups_follows_certain_locks() {
    let store = Store::new();
    let election = |lock, waited_ms, gave_up| {
        let (lock, mut sums) = waits(lock, &[(1, waited_ms)]);
        sums.may_be_election = true;
        sums.total.gave_up = gave_up;
        (lock, sums)
    };
    let certain = waits("/a", &[(2, 100)]);
    store.save(
        0,
        vec![
            election("/leader", 900, 0),
            election("/held", 800, 3),
            certain,
        ],
    );

    let map = store.map(SECOND_MS, ContentionBy::Lock, &Unrestricted);
    assert_eq!(rows(&map), [("/a", 100), ("/held", 800)]);
    assert!(!map.rows[0].may_be_election && map.rows[1].may_be_election);
    assert_eq!((map.total[0], map.others[0]), (100, 0));

    let range = store.range(SECOND_MS, Scope::LocksSinceRecorded, &Unrestricted);
    let all = profile(&range, None, 10);
    let locks = all
        .locks
        .iter()
        .map(|it| (it.path.as_str(), it.may_be_election));
    assert_eq!(Vec::from_iter(locks), [("/a", false), ("/held", true)]);
    assert_eq!((all.figures.waiting_ms, all.other_locks_ms), (Some(100), 0));
    assert_eq!(all.possible_elections.len(), 2);
    assert_eq!(profile(&range, None, 1).locks.len(), 1);
}

#[test]
fn selection_filter_and_client_narrow_the_ranking() {
    let store = Store::new();
    store.save(0, vec![waits("/early", &[(1, 900)])]);
    store.save(
        2_000,
        vec![waits("/early", &[(1, 10)]), waits("/late", &[(2, 500)])],
    );
    let range = store.range(3_000, Scope::LocksSinceRecorded, &Unrestricted);

    let ranking = |change: &dyn Fn(&mut ContentionProfileRequest)| {
        let mut request = ContentionProfileRequest {
            chart: true,
            ..ContentionProfileRequest::default()
        };
        change(&mut request);

        let profile = contention::profile(&Past::only(&range), &request, 10);
        let locks = profile.locks.iter().map(|it| it.path.as_str());
        let names = Vec::from_iter(locks).join(" ");
        (
            names,
            profile.seen_waiting_ms(),
            profile.chart.unwrap().total,
        )
    };

    assert_eq!(
        ranking(&|_| ()),
        ("/early /late".into(), 1_410, vec![900, 0, 510])
    );
    assert_eq!(
        ranking(&|it| it.selected_from = Some(Timestamp(START + 2_100))),
        ("/late /early".into(), 510, vec![900, 0, 510])
    );
    for text in ["LATE", "pod-2"] {
        assert_eq!(
            ranking(&|it| it.q = text.into()),
            ("/late".into(), 500, vec![0, 0, 500])
        );
    }
    assert_eq!(ranking(&|it| it.selected_to = Some(Timestamp(1_000))).0, "");
    assert_eq!(ranking(&|it| it.client = Some("pod-2".into())).0, "/late");
}

#[test]
fn gaps_are_left_out_of_averages() {
    let store = Store::new();
    store.save(1_000, vec![waits("/a", &[(1, 900)])]);
    store.save(3_000, Vec::new());

    let map = store.map(4_000, ContentionBy::Lock, &Unrestricted);
    assert_eq!(
        (map.total, map.recorded_ms),
        (vec![0, 900, 0, 0], vec![0, 1_000, 0, 1_000])
    );

    let all = profile(
        &store.range(HOUR_MS, Scope::LocksSinceRecorded, &Unrestricted),
        None,
        1,
    );
    assert_eq!(
        (all.figures.recorded_ms, all.figures.waiting),
        (2_000, Some(0.45))
    );
}

#[test]
fn sums_of_an_earlier_version_survive_and_lack_the_rest() {
    let store = Store::new();
    let mut held = Histogram::default();
    held.add(250);
    let held = postcard::to_vec(&held).unwrap();
    let held = Vec::from_iter(held.iter().map(|byte| format!("{byte:02x}"))).concat();

    let old = format!(
        "INSERT INTO place VALUES (1, '/a'), (2, '/order-*');
         INSERT INTO coverage (width, start, recorded_ms, items) VALUES (60000, {START}, 60000, 0);
         INSERT INTO wait VALUES (60000, {START}, 1, 5, '10.0.0.5', 6000, 0), (60000, {START}, 1, 0, NULL, 3000, 4),
             (60000, {START}, 2, {}, NULL, 600, 9);
         INSERT INTO family VALUES (60000, {START}, '/a', 4, x'{held}', x'{held}');",
        i64::MIN
    );
    assert!(
        store
            .database
            .write(|it| it.execute_batch(&old).and_then(|()| upgrade(it)))
    );

    let map = store.map(2 * HOUR_MS, ContentionBy::Client, &Unrestricted);
    assert_eq!((map.total[0], map.acquisitions[0]), (9_600, 13));
    assert_eq!(rows(&map), [("10.0.0.5", 6_000)]);
    assert_eq!(map.holders_since, None);

    let map = store.map(2 * HOUR_MS, ContentionBy::Holder, &Unrestricted);
    assert_eq!(map.holders_since, Some(Timestamp(START + MINUTE_MS)));

    let range = store.range(2 * HOUR_MS, Scope::Locks, &Unrestricted);
    let figures = profile(&range, Some(&path("/a")), 1).figures;
    assert_eq!(
        (figures.waiting, figures.acquisitions),
        (Some(0.15), Some(4))
    );
    assert_eq!(
        (figures.busy, figures.gave_up, figures.requests),
        (None, None, None)
    );
    assert_eq!(figures.held.unwrap().max_ms, 250);
    assert!(figures.lacks_holders);
}

#[test]
fn upgrade_adds_the_acquisitions_of_single_znode_locks() {
    let store = Store::new();
    let mut held = Histogram::default();
    (0..3).for_each(|_| held.add(250));
    let held = postcard::to_vec(&held).unwrap();

    let old = format!(
        "INSERT INTO place VALUES (1, '/order-1');
         INSERT INTO coverage (width, start, recorded_ms, items) SELECT column1, {START}, 1000, 0 FROM (VALUES (1000), (5000), (15000), (60000));
         INSERT INTO wait VALUES (1000, {START}, 1, 0, NULL, 10, 1), (60000, {START}, 1, 0, NULL, 10, 1);"
    );
    assert!(store.database.write(|database| {
        database.execute_batch(&old)?;
        let sql = "INSERT INTO family VALUES (60000, ?1, '/order-*', 3, ?2, ?2)";
        database.execute(sql, (START, &held))?;
        upgrade(database)
    }));

    // The columns of a second have no distributions, so even this short range gets a minute.
    let pattern = path("/order-*");
    let range = store.range(SECOND_MS, Scope::Family(&pattern), &Unrestricted);
    let family = family_statistics(&range, &pattern, &Unrestricted);
    assert_eq!((family.acquisitions, family.held.unwrap().max_ms), (3, 250));
}

#[test]
fn old_range_across_an_hour_gets_both_columns() {
    let store = Store::new();
    for minute in [55, 61] {
        store.save(minute * MINUTE_MS, vec![waits("/a", &[(1, 7)])]);
    }

    let query = RangeQuery {
        from: Timestamp(START + 52 * MINUTE_MS),
        to: Timestamp(START + 62 * MINUTE_MS),
        now: Timestamp(START + 2 * KEEP_MS),
        scope: Scope::Locks,
        reader: &Unrestricted,
        present: &ClusterState::default(),
    };
    let range = store.database.read(|it| read_range(it, &query)).unwrap();
    assert_eq!(profile(&range, None, 1).seen_waiting_ms(), 14);
}

#[test]
fn crowd_at_uncontended_locks_leaves_no_names() {
    let store = Store::new();
    let order = |number| waits(&format!("/locks/order-{number}"), &[(number, 0)]);
    let mut locks = Vec::from_iter((100..250).map(order));
    locks.push(waits("/locks/order-7", &[(7, 40)]));
    store.save(0, locks);

    let map = store.map(SECOND_MS, ContentionBy::Client, &Unrestricted);
    assert_eq!(
        (rows(&map), map.acquisitions[0]),
        (vec![("pod-7", 40)], 151)
    );
    assert_eq!(store.number("SELECT count(*) FROM client"), 1);
}

#[test]
fn locks_for_single_requests_count_only_for_their_family() {
    let store = Store::new();
    let order = |number| waits(&format!("/locks/order-{number}"), &[(1, 0)]);
    let mut locks = Vec::from_iter((100..249).map(order));
    locks.extend([
        waits("/locks/order-249", &[(2, 40)]),
        waits("/mail", &[(3, 0)]),
    ]);
    store.save(0, locks);

    let all = store.map(SECOND_MS, ContentionBy::Lock, &Unrestricted);
    let family = all.row("/locks/order-*").unwrap();
    assert_eq!(
        (
            family.blocked_ms,
            family.acquisitions[0],
            all.acquisitions[0]
        ),
        (40, 150, 151)
    );
    assert_eq!(rows(&all), [("/locks/order-249", 40), ("/mail", 0)]);
    assert_eq!(store.number("SELECT count(*) FROM place"), 3);

    let partial = store.map(
        SECOND_MS,
        ContentionBy::Lock,
        &Rules("/locks/order-100", "/x"),
    );
    assert!(partial.families[0].acquisitions.is_empty());
}

#[test]
fn columns_expire_by_the_retention_clock() {
    let store = Store::new();
    let save_at = |at, retention_time| {
        store.save_column(
            column(at, SECOND_MS, vec![waits("/a", &[(at, 7)])]),
            retention_time,
        );
    };
    let hour = || store.map(HOUR_MS, ContentionBy::Lock, &Unrestricted);

    save_at(0, 0);
    save_at(30 * KEEP_MS, MINUTE_MS);
    assert_eq!(rows(&hour()), [("/a", 7)]);

    save_at(2 * KEEP_MS, 2 * KEEP_MS);
    assert_eq!((rows(&hour()), hour().recorded_ms[0]), (vec![], 0));
    assert_eq!(store.number("SELECT count(*) FROM client"), 2);
}

#[test]
fn range_of_the_earliest_times_is_empty() {
    let query = RangeQuery {
        from: Timestamp(i64::MIN),
        to: Timestamp(i64::MIN + 1),
        now: Timestamp(START),
        scope: Scope::LocksSinceRecorded,
        reader: &Unrestricted,
        present: &ClusterState::default(),
    };
    let read = |database: &Connection| read_range(database, &query);
    assert!(Store::new().database.read(read).unwrap().columns.is_empty());
}

#[test]
fn lock_keeps_its_counters_for_a_day() {
    let mut counters = Counters::new(vec![PathPattern::parse("/wanted").unwrap()]);
    let lock = |number: u8, waited_ms| waits(&format!("/{number}/lock"), &[(1, waited_ms)]);
    let mut paths_after = |at: i64, locks| {
        counters.add(&column(at, SECOND_MS, locks));
        let locks = counters.snapshot().locks.into_iter();
        Vec::from_iter(locks.map(|(path, _)| path.to_string()))
    };

    let first = paths_after(0, Vec::from_iter((0..60).map(|number| lock(number, 500))));
    assert_eq!(first.len(), 50);
    assert_eq!(paths_after(23 * HOUR_MS, vec![lock(99, 9_000)]), first);

    let later = paths_after(
        24 * HOUR_MS,
        vec![lock(99, 9_000), waits("/wanted", &[(1, 0)])],
    );
    assert_eq!(later.len(), 51);
    assert!(later.contains(&"/99/lock".into()) && later.contains(&"/wanted".into()));
    assert_eq!(counters.snapshot().total.unwrap().waiting_ms, Some(48_000));
}

/// Returns three revisions of a lock: without contenders, with two, and with only the second.
fn revisions() -> [Arc<Revision>; 3] {
    let contender = |number: i64| path(&format!("/l/{number:032x}__lock__{number:010}"));
    let record = |czxid, ephemeral_owner| Record {
        stat: Stat {
            czxid: Zxid(czxid),
            ephemeral_owner,
            ..Stat::default()
        },
        ..Record::default()
    };
    let info = ClusterInfo {
        status: ClusterStatus::Live,
        ..ClusterInfo::default()
    };

    let mut tree = Tree::default();
    tree.put(&path("/l"), record(1, 0));
    let empty = Revision::default().next(tree.clone(), info.clone(), Timestamp(1_000));

    tree.put(&contender(1), record(2, 11));
    tree.put(&contender(2), record(3, 12));
    let both = empty.next(tree.clone(), info.clone(), Timestamp(2_000));

    tree.remove(&contender(1));
    let second = both.next(tree, info, Timestamp(3_000));
    [empty, both, second].map(Arc::new)
}

/// The start of each column, its recorded time, and its waiting.
fn take_waits(collector: &mut Collector) -> Vec<(i64, u64, u64)> {
    Vec::from_iter(collector.take().into_iter().map(|column| {
        let waits = column.locks.iter().map(|(_, sums)| sums.total.waited_ms);
        (column.start.0, column.recorded_ms, waits.sum())
    }))
}

#[test]
fn waiting_is_exact_and_split_by_second() {
    let [empty, both, second] = revisions();
    let mut collector = Collector::default();
    collector.update(&empty, Timestamp(59_200));
    collector.update(&both, Timestamp(59_930));
    collector.advance(Timestamp(60_010));
    assert_eq!(
        take_waits(&mut collector),
        [(59_000, 800, 70), (60_000, 10, 10)]
    );

    collector.update(&second, Timestamp(60_133));
    collector.advance(Timestamp(62_000));
    assert_eq!(
        take_waits(&mut collector),
        [(60_000, 990, 123), (61_000, 1_000, 0)]
    );
    assert_eq!(take_waits(&mut collector), []);
}

/// Plays ten turns behind the first contender of a hand-written lock, and returns the last
/// revision. `stay_ms` gives the length of each turn from its number.
fn play_overtakers(collector: &mut Collector, stay_ms: fn(i64) -> i64) -> Arc<Revision> {
    let contender = |number: i64| path(&format!("/catalog-lock/lock-r_{number:010}"));
    let record = |number: i64, at: i64| Record {
        stat: Stat {
            czxid: Zxid(number + 1),
            ephemeral_owner: number,
            ctime: Timestamp(at),
            ..Stat::default()
        },
        ..Record::default()
    };
    let info = ClusterInfo {
        status: ClusterStatus::Live,
        ..ClusterInfo::default()
    };

    let mut revision = Arc::new(Revision::default());
    let mut publish = |tree: &Tree, at: i64| {
        revision = Arc::new(revision.next(tree.clone(), info.clone(), Timestamp(at)));
        collector.update(&revision, Timestamp(at));
    };

    let mut tree = Tree::default();
    tree.put(&path("/catalog-lock"), record(0, START));
    publish(&tree, START);
    tree.put(&contender(1), record(1, START + 100));
    publish(&tree, START + 100);

    for number in 2..12 {
        let at = START + number * 3_000 - 5_000;
        tree.put(&contender(number), record(number, at));
        publish(&tree, at);
        tree.remove(&contender(number));
        publish(&tree, at + stay_ms(number));
    }
    revision
}

#[test]
fn shared_turns_add_no_waiting_but_timeouts_do() {
    // Each result has the waiting of the last turn, and the waiting and give-ups that a reader
    // gets.
    let play = |stay_ms: fn(i64) -> i64| {
        let mut collector = Collector::default();
        let present = play_overtakers(&mut collector, stay_ms);
        let columns = collector.take();
        let late = columns.iter().filter(|it| it.start.0 >= START + 28_000);
        let late = late.flat_map(|column| &column.locks);
        let late_ms: u64 = late.map(|(_, sums)| sums.total.waited_ms).sum();

        let store = Store::new();
        let now = Timestamp(START + 40_000);
        assert!(store.database.write(|it| save(it, &columns, now)));
        let query = RangeQuery {
            from: Timestamp(START),
            to: now,
            now,
            scope: Scope::Locks,
            reader: &Unrestricted,
            present: &present,
        };
        let read = |database: &Connection| read_range(database, &query);
        let range = store.database.read(read).unwrap();
        let figures = profile(&range, Some(&path("/catalog-lock")), 10).figures;
        (late_ms, figures.waiting_ms, figures.gave_up)
    };

    assert_eq!(play(|number| number * 200), (0, Some(0), Some(0)));
    assert_eq!(play(|_| 2_000), (2_000, Some(20_000), Some(10)));
}

#[test]
fn outages_and_clock_jumps_are_not_recorded_time() {
    let [_, both, _] = revisions();
    let stale = Arc::new(both.next(both.tree.clone(), ClusterInfo::default(), Timestamp(1_100)));

    let mut collector = Collector::default();
    collector.update(&both, Timestamp(1_000));
    collector.update(&stale, Timestamp(1_100));
    collector.update(&both, Timestamp(3_000));
    for at in [3_020, 50_000, 50_003, 10_000] {
        collector.advance(Timestamp(at));
    }

    let expected = [(1_000, 100, 100), (3_000, 20, 20), (50_000, 3, 3)];
    assert_eq!(take_waits(&mut collector), expected);
}

mod heavy {
    use super::*;

    /// 1,000 contended locks. Each has up to 200 clients, and the first ones have the most.
    fn crowd(random: &mut fastrand::Rng) -> Vec<(ZnodePath, Sums)> {
        let lock = |number: i64| {
            let clients = (0..(2_000 / (number + 1)).clamp(6, 200)).map(|_| {
                let scale = 1 << random.u32(4..20);
                (random.i64(0..200), random.u64(1..scale))
            });
            let (path, mut sums) = waits(
                &format!("/tenants/{number}/invoices"),
                &Vec::from_iter(clients),
            );

            for own in sums.clients.clone() {
                let held_ms = random.u64(1..5_000);
                sums.count(Some(&own.0), &TurnSums::of_hold(held_ms));
                sums.holds.add(held_ms);
            }
            (path, sums)
        };
        (0..1_000).map(lock).collect()
    }

    /// The size is extrapolated: the test fills a few columns of each width in several saves, and
    /// scales their pages to the number of columns that are kept.
    #[test]
    fn fortnight_of_a_thousand_locks_fits_and_adds_up() {
        const COLUMNS: i64 = 12;

        let mut random = fastrand::Rng::with_seed(1);
        let mut bytes = 0;
        for level in LEVELS {
            let store = Store::new();
            let mut waited_ms = 0;
            for part in 0..2 * COLUMNS {
                let locks = crowd(&mut random);
                waited_ms += locks.iter().map(|it| it.1.total.waited_ms).sum::<u64>();
                store.save_column(column(part / 2 * level.width, level.width, locks), 0);
            }
            store.save_column(column(COLUMNS * level.width, level.width, Vec::new()), 0);

            let range = store.range(
                COLUMNS * level.width,
                Scope::LocksSinceRecorded,
                &Unrestricted,
            );
            if range.grid.column_ms == level.width.cast_unsigned() {
                let all = profile(&range, None, 10_000);
                let listed: u64 = all
                    .locks
                    .iter()
                    .filter_map(|it| it.figures.waiting_ms)
                    .sum();
                let by_client: u64 = all.clients.iter().map(|it| it.waited_ms).sum();
                assert_eq!(listed + all.other_locks_ms, waited_ms);
                assert_eq!(by_client + all.other_clients.waited_ms, waited_ms);
            }

            let pages = || {
                store.number("SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count")
            };
            let with_sums = pages();
            let delete = format!("DELETE FROM turns WHERE width = {}", level.width);
            assert!(store.database.write(|it| it.execute_batch(&delete)));
            bytes += (with_sums - pages()) * 4_096 * (level.keep_ms / level.width) / COLUMNS;
        }

        let mib = bytes >> 20;
        println!("{mib} MiB");
        assert!((100..=190).contains(&mib), "{mib} MiB");
    }
}
