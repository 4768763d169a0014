//! Families of locks, the groups of the list, and the rate of acquisitions.

use std::sync::Arc;

use zooscope_model::Revision;
use zooscope_protocol::stream::view::LockList;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{ClusterStatus, Content, Lock, Timestamp, View};

use crate::recorder::{rebuild, recorded_znodes};
use crate::restricted::NameRules;
use crate::support::{at, info, live_revision, lock_at, overview, view_content};
use crate::test_tree::{TestTree, hex};

const PATTERN: &str = "/locks/order-*";

/// A live console whose clock does not advance with each transaction.
struct Run {
    zk: TestTree,
    now: Revision,
}

impl Run {
    fn start(zk: TestTree) -> Self {
        let now = live_revision(zk.tree.clone(), zk.now());
        Self { zk, now }
    }

    /// Publishes the changes of the tree some seconds after the last revision.
    fn publish(&mut self, seconds: i64) {
        let time = Timestamp(self.now.at.0 + seconds * 1_000);
        self.now = self
            .now
            .next(self.zk.tree.clone(), info(ClusterStatus::Live), time);
    }

    fn release(&mut self, lock: &str) {
        self.zk.delete(&self.zk.nth_child(lock, 0));
    }

    /// Lets a contender come and go between two revisions.
    fn pass(&mut self, lock: &str, number: u32) {
        let contender = format!("{lock}/{}__lock__{number:010}", hex(number));
        self.zk.ephemeral(&contender, 99);
        self.zk.delete(&contender);
    }
}

fn order(number: i64) -> String {
    format!("/locks/order-{number}")
}

/// Creates `count` locks of one family, each held by a different session.
fn orders(count: i64) -> TestTree {
    let mut zk = TestTree::default();
    (1..=count).for_each(|number| zk.go(&order(number), &[number]));
    zk
}

fn list_of(revision: &Revision, view: &View) -> LockList {
    match view_content(revision, view) {
        Content::Locks(list) => list,
        other => panic!("{other:?}"),
    }
}

fn list(revision: &Revision, query: &str) -> LockList {
    let view = View::Locks {
        query: query.to_owned(),
        sort: LockSort::Worst,
        limit: 100,
    };
    list_of(revision, &view)
}

fn paths(locks: &[Lock]) -> Vec<&str> {
    locks.iter().map(|lock| lock.path.as_str()).collect()
}

#[test]
fn ten_siblings_are_one_row_and_nine_are_not() {
    let few = list(&orders(9).revision(), "");
    assert_eq!((few.rows.len(), few.families.len()), (9, 0));

    let revision = orders(10).revision();
    let many = list(&revision, "");
    let family = &many.families[0];
    assert_eq!((many.total, many.rows.len()), (0, 0));
    assert_eq!(
        (family.pattern.as_str(), family.locks, family.held),
        (PATTERN, 10, 10)
    );

    let overview = overview(&revision);
    assert_eq!(
        (overview.top_locks, overview.top_families),
        (vec![], many.families)
    );
    assert_eq!(paths(&list(&revision, "order-7").rows), ["/locks/order-7"]);
}

#[test]
fn member_with_a_problem_is_also_listed_by_itself() {
    let mut zk = TestTree::default();
    zk.go("/locks/order-98", &[91, 92]);
    zk.advance(700);
    (1..=10).for_each(|number| zk.go(&order(number), &[number]));
    zk.go("/locks/order-97", &[93, 94, 95]);
    let revision = zk.revision();

    let list = list(&revision, "");
    let family = &list.families[0];
    assert_eq!(paths(&list.rows), ["/locks/order-98"]);
    assert_eq!((family.contended, family.waiter_count), (2, 3));
    assert_eq!(
        paths(&family.contended_members),
        ["/locks/order-98", "/locks/order-97"]
    );

    let overview = overview(&revision);
    assert_eq!(paths(&overview.top_locks), ["/locks/order-98"]);
    assert_eq!(
        (overview.blocked, overview.blocking, overview.waiter_count),
        (1, 1, 3)
    );
}

#[test]
fn filtered_overview_counts_only_matching_locks() {
    let mut zk = TestTree::default();
    zk.go("/locks/mail", &[91, 92]);
    zk.advance(700);
    zk.go("/locks/pay", &[1]);
    let revision = zk.revision();

    let totals = |query: &str| {
        let view = View::FilteredOverview {
            query: query.to_owned(),
        };
        let Content::Overview(overview) = view_content(&revision, &view) else {
            panic!("not an overview");
        };
        (
            overview.locks,
            overview.with_problem,
            overview.blocked,
            overview.waiter_count,
        )
    };

    assert_eq!(totals(""), (2, 1, 1, 1));
    assert_eq!(totals("/PAY"), (1, 0, 0, 0));
    assert_eq!(totals("mail"), (1, 1, 1, 1));
}

#[test]
fn overview_prefers_a_family_with_a_lasting_wait() {
    let mut zk = orders(9);
    for name in ["a", "b", "c", "d", "e"] {
        (1..=11).for_each(|number| zk.go(&format!("/locks/{name}-{number}"), &[number]));
    }
    zk.go(&order(10), &[91, 92]);
    zk.advance(6);

    let families = overview(&zk.revision()).top_families;
    assert_eq!(families.len(), 5);
    assert_eq!(families[4].pattern.as_str(), PATTERN);
}

#[test]
fn family_lists_contended_then_held_then_free_locks() {
    let mut zk = orders(2);
    zk.go(&order(3), &[3, 4]);
    let mut run = Run::start(zk);
    run.release(&order(1));
    run.publish(1);

    let view = View::Family {
        pattern: at(PATTERN),
        query: String::new(),
        sort: LockSort::Waiting,
        limit: 10,
    };
    assert_eq!(paths(&list_of(&run.now, &view).rows), [3, 2, 1].map(order));
}

#[test]
fn row_outlasts_the_removal_of_all_containers() {
    let mut run = Run::start(orders(12));
    for number in 1..=12 {
        run.release(&order(number));
        run.zk.delete(&order(number));
    }
    run.publish(1);
    assert_eq!(list(&run.now, "").families[0].locks, 0);

    run.zk.go(&order(13), &[1]);
    run.publish(60);
    assert_eq!(list(&run.now, "").rows, []);

    run.publish(600);
    assert_eq!(paths(&list(&run.now, "").rows), [order(13)]);
}

#[test]
fn recreated_shards_do_not_add_up_to_a_family() {
    let mut run = Run::start(TestTree::default());
    for _ in 0..10 {
        for shard in ["/shard-1", "/shard-2"] {
            run.zk.go(shard, &[1]);
            run.publish(1);
            assert_eq!(list(&run.now, "").families, []);

            run.release(shard);
            run.zk.delete(shard);
            run.publish(1);
        }
    }
}

#[test]
fn rate_counts_holds_that_no_revision_shows() {
    let mut run = Run::start(orders(10));
    assert_eq!(list(&run.now, "").families[0].rate, None);
    assert_eq!(overview(&run.now).rate, None);

    for second in 1..=20 {
        (0..3).for_each(|number| run.pass(&order(second * 100 + number), 0));
        run.publish(1);
    }

    let family = list(&run.now, "").families.remove(0);
    assert_eq!((family.locks, family.rate), (70, Some(3.0)));
    assert_eq!(overview(&run.now).rate, Some(3.0));

    let later = run.now.tick(Timestamp(run.now.at.0 + 40_000)).unwrap();
    assert_eq!(overview(&later).rate, Some(0.0));
}

#[test]
fn clients_that_give_up_acquire_nothing() {
    let mut zk = TestTree::default();
    zk.kazoo("/stuck", &[1]);
    zk.kazoo("/free", &[2]);
    let mut run = Run::start(zk);
    run.release("/free");
    run.publish(0);

    for number in 1..=20 {
        run.pass("/stuck", number);
        run.pass("/free", number);
        run.publish(1);
    }

    assert_eq!(lock_at(&run.now, "/stuck").rate, Some(0.0));
    assert_eq!(lock_at(&run.now, "/free").rate, Some(1.0));
}

#[test]
fn overview_has_no_rate_if_no_lock_can_be_counted() {
    let mut zk = TestTree::default();
    zk.create(
        "/backup-lease",
        0,
        br#"{"owner": "cron-2", "expires": 3900000000}"#,
    );
    let mut run = Run::start(zk);
    run.publish(20);
    assert_eq!(overview(&run.now).rate, None);

    run.zk.kazoo("/lock", &[1]);
    run.publish(20);
    assert_eq!(overview(&run.now).rate, Some(0.0));
}

#[test]
fn recorded_family_has_its_locks_but_no_rate() {
    let mut run = Run::start(orders(10));
    run.release(&order(1));
    run.publish(20);
    assert!(list(&run.now, "").families[0].rate.is_some());

    let past = rebuild(&run.now, &recorded_znodes(&run.now));
    let family = list(&past, "").families.remove(0);
    assert_eq!((family.locks, family.held, family.rate), (10, 9, None));
}

#[test]
fn family_of_the_present_is_one_row_in_the_past() {
    let then = orders(3).revision();
    let rows_beside = |present: TestTree| {
        let past = rebuild(&then, &recorded_znodes(&then)).with_families_of(&present.revision());
        let list = list(&past, "");
        (
            list.rows.len(),
            list.families.first().map(|family| family.locks),
        )
    };

    assert_eq!(rows_beside(orders(10)), (0, Some(3)));
    assert_eq!(rows_beside(orders(9)), (3, None));
}

#[test]
fn hidden_locks_are_in_no_count_pattern_or_rate() {
    let mut run = Run::start(orders(30));
    run.publish(20);
    let full = Arc::new(run.now);
    let without = |hidden| {
        let rules = NameRules {
            hidden,
            ..NameRules::default()
        };
        Revision::restricted(&full, &rules, None)
    };

    // This hides 11 of the 30 locks: `order-1`, and `order-10` to `order-19`.
    let some = without("-1");
    let family = list(&some, "").families.remove(0);
    assert_eq!((family.locks, family.held, family.rate), (19, 19, None));
    assert_eq!(overview(&some).rate, None);

    for hidden in ["order", "locks"] {
        assert_eq!(list(&without(hidden), ""), LockList::default(), "{hidden}");
    }
}

#[test]
fn restricted_family_follows_its_members() {
    let rules = NameRules {
        hidden: "-1",
        ..NameRules::default()
    };
    let mut zk = orders(30);
    let before = Arc::new(zk.revision());
    let earlier = Revision::restricted(&before, &rules, None);

    for number in [100, 200, 300] {
        zk.go(&order(number), &[number]);
    }
    for lock in [1, 2].map(order) {
        zk.delete(&zk.nth_child(&lock, 0));
        zk.delete(&lock);
    }
    let after = Arc::new(before.next(zk.tree.clone(), info(ClusterStatus::Live), zk.now()));

    let updated = Revision::restricted(&after, &rules, Some(&earlier));
    // Of the 19 visible locks, `order-2` is gone, and `order-200` and `order-300` are new.
    assert_eq!(list(&updated, "").families[0].locks, 20);
}

#[test]
fn only_known_elections_are_set_apart() {
    let mut zk = TestTree::default();
    zk.kazoo("/a/leader", &[1, 2]);
    zk.kazoo("/b/maybe", &[3, 4]);
    let revision = zk.revision();

    let list = list(&revision, "");
    assert_eq!(paths(&list.rows), ["/b/maybe", "/a/leader"]);
    assert_eq!((list.counts.other, list.counts.elections), (1, 1));
    assert_eq!(paths(&overview(&revision).top_locks), ["/b/maybe"]);
}

#[test]
fn waiters_of_a_lock_of_one_znode_are_unknown() {
    let mut zk = TestTree::default();
    zk.create(
        "/backup-lease",
        0,
        br#"{"owner": "cron-2", "expires": 3900000000}"#,
    );
    zk.kazoo("/lock", &[1]);
    let revision = zk.revision();

    assert!(!lock_at(&revision, "/backup-lease").waiters_are_known());
    assert!(lock_at(&revision, "/lock").waiters_are_known());
}
