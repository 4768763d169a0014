//! The rates of queues, and the time that the model needs for one change.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{Input, ItemLedger, Record, Revision, Tree, views};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{ClusterStatus, Declaration, Timestamp};

use crate::support::{at, declaration, declarations, info, live_revision, thread_cpu_time};
use crate::test_tree::{TestTree, hex};

/// Generates a run of 2 to 89 seconds. Each entry has the number of items that are created in that
/// second, and the number that are deleted.
fn seconds() -> impl Strategy<Value = Vec<(usize, usize)>> {
    vec((0..6_usize, 0..6_usize), 2..90)
}

/// Creates a queue or a lock with this many members. Returns its revision, and the tree after one
/// further change: the first member has left and a new one has joined.
///
/// `name` returns the path of the member with a given number. `session` is a factor, not an id:
/// with 0 all members are persistent, and with 1 each is ephemeral and has a session of its own.
fn with_members(members: u32, name: impl Fn(u32) -> String, session: i64) -> (Revision, TestTree) {
    let mut zk = TestTree::default();
    for number in 0..members {
        zk.create(&name(number), session * i64::from(number + 1), b"job");
    }
    let now = zk.revision();
    zk.delete(&name(0));
    zk.create(&name(members), session * i64::from(members + 1), b"job");
    (now, zk)
}

/// Counts how often the next revision can be computed from the changed tree in a fixed amount of
/// processor time. Unlike elapsed time, that does not depend on other programs.
fn changes_in_fixed_time((now, zk): &(Revision, TestTree)) -> u32 {
    const CPU_TIME: Duration = Duration::from_millis(200);
    const BATCH: u32 = 20;

    let start = thread_cpu_time();
    let mut count = 0;
    while thread_cpu_time() - start < CPU_TIME {
        for _ in 0..BATCH {
            drop(now.next(zk.tree.clone(), info(ClusterStatus::Live), zk.now()));
        }
        count += BATCH;
    }
    count
}

/// How many times longer a change may take with many members than with few. Debug builds get a
/// higher ratio: they optimise only a part of the code, so the deeper B-trees of a large directory
/// cost more.
const MAX_RATIO: u32 = if cfg!(debug_assertions) { 6 } else { 3 };

/// Checks that a change takes about as long with many members as with few.
fn check_ratio(label: &str, short: &(Revision, TestTree), long: &(Revision, TestTree)) {
    let ratio = f64::from(changes_in_fixed_time(short)) / f64::from(changes_in_fixed_time(long));
    assert!(
        ratio < f64::from(MAX_RATIO),
        "one change in {label} of 100,000 costs {ratio:.1} times as much as in one of 100"
    );
}

#[test]
fn queue_that_becomes_readable_has_no_arrivals() {
    let item = |number: u32| format!("/q/entry-100-{number:010}");
    let mut zk = TestTree::default();
    for number in 0..5 {
        zk.create(&item(number), 0, b"job");
    }
    zk.delete(&item(0));

    let mut private = Tree::default();
    private.put(&at("/q"), Record::private(&at("/q"), None, zk.now()));
    let before = live_revision(private, zk.now());
    let readable = zk.after(&before);
    let later = readable.tick(Timestamp(readable.at.0 + 1_000)).unwrap();
    assert_eq!(views::queue(&later, &at("/q")).unwrap().depth, 4);

    let mut ledger = ItemLedger::default();
    ledger.update(&before, &readable, readable.at, true);
    ledger.update(&readable, &later, later.at, true);
    let steps = ledger.take(&later, later.at, |_, _| false);
    assert!(steps.is_empty(), "{steps:?}");
}

mod heavy {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]

        #[test]
        fn rates_agree_with_observed_changes(seconds in seconds()) {
            let mut zk = TestTree::default();
            zk.create("/q/entry-100-0000000000", 0, b"job");
            let mut now = zk.revision();
            let start = now.at.0;
            let (mut next, mut items) = (1_u32, std::collections::VecDeque::from([0_u32]));
            // The creations and deletions that the console can have counted in each second. It
            // counts none in second 0, because that first sample is only the starting point for
            // later ones.
            let mut seen: Vec<(usize, usize)> = Vec::new();
            for (second, (created, deleted)) in seconds.into_iter().enumerate() {
                for _ in 0..created {
                    zk.create(&format!("/q/entry-100-{next:010}"), 0, b"job");
                    items.push_back(next);
                    next += 1;
                }
                let deleted = deleted.min(items.len());
                for number in items.drain(..deleted) {
                    zk.delete(&format!("/q/entry-100-{number:010}"));
                }
                let time = Timestamp(start + i64::try_from(second).unwrap() * 1_000);
                now = now.next(zk.tree.clone(), info(ClusterStatus::Live), time).tick(time).unwrap();
                seen.push(if second == 0 { (0, 0) } else { (created, deleted) });

                let queue = views::queue(&now, &at("/q")).unwrap();
                prop_assert_eq!(queue.depth as usize, items.len());
                // The trend gets one point per second until it has 60. It is then thinned out, and
                // gets one point every two seconds.
                let seconds_per_point = if second < 60 { 1 } else { 2 };
                prop_assert_eq!(queue.trend.len(), second / seconds_per_point + 1);
                if second == 0 {
                    prop_assert_eq!((queue.in_rate, queue.out_rate), (None, None));
                    continue;
                }
                // The rates are averages over the last 60 seconds, not counting second 0. They are
                // in items per second, rounded to two decimals.
                let window = &seen[seen.len().saturating_sub(60).max(1)..];
                let rate = |count: usize| Some((count as f64 / window.len() as f64 * 100.0).round() / 100.0);
                let (total_created, total_deleted) = window.iter().fold((0, 0), |sum, seen| (sum.0 + seen.0, sum.1 + seen.1));
                prop_assert_eq!((queue.in_rate, queue.out_rate), (rate(total_created), rate(total_deleted)), "after {} s", second);
            }
        }
    }

    #[test]
    fn change_costs_the_same_in_long_queues() {
        let queue =
            |members| with_members(members, |number| format!("/q/entry-100-{number:010}"), 0);
        let lock = |members| {
            with_members(
                members,
                |number| format!("/l/{}__lock__{number:010}", hex(number)),
                1,
            )
        };
        check_ratio("a queue", &queue(100), &queue(100_000));
        check_ratio("a lock", &lock(100), &lock(100_000));
    }

    #[test]
    fn change_costs_the_same_in_long_declared_queues() {
        let semaphore = Declaration {
            capacity: Some(3),
            ..declaration(
                "slots",
                "/**/slots",
                DeclaredKind::Semaphore,
                r"s-(?<sequence>\d+)",
            )
        };

        let ranked = declaration(
            "ranked",
            "/*/ranked",
            DeclaredKind::PriorityQueue,
            r"(?<priority>\d)-(?<sequence>\d+)",
        );
        let all = declarations([semaphore, ranked]);

        let declared = |(now, zk): (Revision, TestTree)| {
            let now = now.apply(Input::Declarations(all.clone()), now.at);
            (now, zk)
        };

        let slots = |members| {
            declared(with_members(
                members,
                |number| format!("/a/slots/s-{number:010}"),
                1,
            ))
        };

        let items = |members| {
            declared(with_members(
                members,
                |number| format!("/a/ranked/{}-{number:010}", number % 10),
                0,
            ))
        };

        let few = slots(100);
        let many = slots(100_000);
        let lock = views::lock(&many.0, &at("/a/slots"), 1).unwrap();
        assert_eq!(
            (lock.held_by, lock.waiter_count),
            (3, 99_997),
            "the declaration is used"
        );
        check_ratio("a declared semaphore", &few, &many);
        check_ratio("a declared queue", &items(100), &items(100_000));
    }
}
