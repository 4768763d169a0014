//! The console follows a bounded number of free locks and empty queues.

use std::ops::Range;
use std::sync::Arc;

use zooscope_model::views::Query;
use zooscope_model::{Input, Record, ReleasedHolder, Revision, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::stream::view::{LockListQuery, LockScope};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::recipe::Declaration;
use zooscope_protocol::{FindingCode, LockKind, SessionId, Timestamp};

use crate::restricted::NameRules;
use crate::support::{all_queues, at, declarations, expect_finding, overview};
use crate::test_tree::{TestTree, hex};

/// The console keeps 1,000 free locks, and lets 250 more accumulate before it forgets any.
const MAX_KEPT: usize = 1_250;

struct Run {
    zk: TestTree,
    now: Revision,
}

impl Run {
    fn new() -> Self {
        let zk = TestTree::default();
        Self {
            now: zk.revision(),
            zk,
        }
    }

    fn publish(&mut self) {
        self.now = self.zk.after(&self.now);
    }

    /// Holds the locks and releases them, 100 at a time.
    fn use_locks(&mut self, locks: &[String]) {
        for some in locks.chunks(100) {
            some.iter().for_each(|lock| self.zk.go(lock, &[1]));
            self.publish();
            some.iter().for_each(|lock| self.release(lock));
            self.publish();
        }
    }

    fn release(&mut self, lock: &str) {
        self.zk.delete(&self.zk.nth_child(lock, 0));
    }

    fn follows(&self, lock: &str) -> bool {
        views::lock(&self.now, &at(lock), 0).is_some()
    }
}

fn numbered(prefix: &str, numbers: Range<u32>) -> Vec<String> {
    numbers.map(|number| format!("{prefix}{number}")).collect()
}

fn orders(numbers: Range<u32>) -> Vec<String> {
    numbered("/locks/order-", numbers)
}

#[test]
fn largest_family_loses_its_oldest_locks_first() {
    let mut run = Run::new();
    let mut others = numbered("/locks/tenant-", 0..200);
    others.push("/billing".to_owned());
    run.use_locks(&others);
    run.use_locks(&orders(0..3_000));

    assert!(run.now.coordination_paths().len() <= MAX_KEPT);
    assert!(others.iter().all(|lock| run.follows(lock)));
    assert!(orders(2_300..3_000).iter().all(|lock| run.follows(lock)));
    assert!(!orders(0..1_900).iter().any(|lock| run.follows(lock)));
}

#[test]
fn family_counts_its_forgotten_locks() {
    let mut run = Run::new();
    run.use_locks(&orders(0..2_000));
    let count = |run: &Run| {
        let overview = overview(&run.now);
        (overview.locks, overview.top_families[0].locks)
    };
    assert_eq!(count(&run), (2_000, 2_000));

    run.zk.delete("/locks/order-0");
    run.zk.go("/locks/order-1", &[1]);
    run.publish();
    assert_eq!(count(&run), (1_999, 1_999));
}

#[test]
fn forgotten_lock_returns_with_its_next_contender_and_its_lessons() {
    let mut run = Run::new();
    run.use_locks(&orders(0..2_000));
    assert!(!run.follows("/locks/order-0"));

    run.zk.go("/locks/order-0", &[1, 2]);
    run.publish();
    let lock = views::lock(&run.now, &at("/locks/order-0"), 9).unwrap();
    assert_eq!((lock.held_by, lock.waiter_count), (1, 1));
    assert_eq!(lock.family, Some(at("/locks/order-*")));
    assert!(lock.held_seen && lock.usual_hold_ms.is_some());
}

#[test]
fn lock_stays_with_a_problem_or_a_setting_of_its_own() {
    let mut run = Run::new();
    run.use_locks(&orders(0..3));

    let holder = ReleasedHolder {
        lock: at("/locks/order-0"),
        kind: LockKind::Mutex,
        znode: at("/locks/order-0/lock-0000000000"),
        session: SessionId(1),
        name: None,
        name_sources: Default::default(),
        address: None,
        released: run.now.at,
        is_listed: true,
        newest_czxid: Default::default(),
        has_reacquired: false,
        has_ended: false,
        chain: None,
    };
    let settings = [("one", "/locks/order-1"), ("all", "/locks/order-*")];
    let settings = settings.map(|(name, path)| Declaration {
        hold_s: Some(60),
        ..Declaration::new(name.to_owned(), path.to_owned())
    });
    let time = run.now.at;
    run.now = run.now.apply(Input::ReleasedHolders(vec![holder]), time);
    run.now = run
        .now
        .apply(Input::Declarations(declarations(settings)), time);
    run.use_locks(&orders(3..2_000));

    expect_finding(&run.now, FindingCode::ReleasedHolderAlive);
    let followed: Vec<bool> = orders(0..3).iter().map(|it| run.follows(it)).collect();
    assert_eq!(followed, [true, true, false]);
}

#[test]
fn lock_with_private_members_goes_last() {
    let mut run = Run::new();
    run.use_locks(&orders(0..2));

    let contender = format!("/locks/order-0/{}__lock__0000000001", hex(1));
    run.zk.ephemeral(&contender, 1);
    let private = Record::private(&at(&contender), None, run.zk.now());
    run.zk.tree.put(&at(&contender), private);
    run.publish();
    run.zk.delete(&contender);
    run.publish();
    run.use_locks(&orders(1..2_000));

    assert!(run.follows("/locks/order-0") && !run.follows("/locks/order-1"));
}

#[test]
fn reader_counts_only_the_visible_forgotten_locks() {
    let rules = NameRules {
        hidden: "77",
        ..NameRules::default()
    };
    let mut run = Run::new();
    let mut visible: Option<Revision> = None;

    for end in (100..=2_000).step_by(100) {
        run.use_locks(&orders(end - 100..end));
        let full = Arc::new(run.zk.after(&run.now));
        let updated = Revision::restricted(&full, &rules, visible.as_ref());
        let expected = orders(0..end)
            .iter()
            .filter(|it| !it.contains("77"))
            .count();

        for revision in [&updated, &Revision::restricted(&full, &rules, None)] {
            let overview = overview(revision);
            assert_eq!(overview.locks as usize, expected);
            assert_eq!(overview.top_families[0].locks as usize, expected);
        }
        visible = Some(updated);
    }
}

/// The size of a family on its own page. `None` if the page says that it does not exist.
fn size_on_page(revision: &Revision, pattern: &str) -> Option<u32> {
    let query = LockListQuery {
        text: "",
        sort: LockSort::Waiting,
        limit: 1,
        scope: LockScope::Family(&at(pattern)),
    };
    let list = query.answer(revision, &Unrestricted);
    list.families.first().map(|family| family.locks)
}

#[test]
fn reader_sees_no_family_below_a_hidden_directory() {
    let rules = NameRules {
        hidden: "secret",
        ..NameRules::default()
    };
    let mut run = Run::new();
    let before = Revision::restricted(&Arc::new(run.zk.after(&run.now)), &rules, None);

    run.use_locks(&numbered("/secret/payroll-", 0..30));
    let full = Arc::new(run.zk.after(&run.now));
    assert_eq!(size_on_page(&full, "/secret/payroll-*"), Some(30));

    for earlier in [None, Some(&before)] {
        let visible = Revision::restricted(&full, &rules, earlier);
        let overview = overview(&visible);
        assert_eq!((overview.locks, overview.top_families.len()), (0, 0));
        assert_eq!(size_on_page(&visible, "/secret/payroll-*"), None);
    }
}

#[test]
fn family_stays_when_all_its_locks_are_forgotten() {
    let mut run = Run::new();
    let older = numbered("/tenant-1/order-", 0..50);
    run.use_locks(&older);
    run.use_locks(&numbered("/tenant-2/order-", 0..1_500));
    assert!(!older.iter().any(|lock| run.follows(lock)));

    // The console checks for expired families only when some family loses its last lock, so make
    // that happen an hour later.
    run.use_locks(&orders(0..1));
    run.zk.delete("/locks/order-0");
    let later = Timestamp(run.now.at.0 + 3_600_000);
    let now = run
        .now
        .next(run.zk.tree.clone(), run.now.info.clone(), later);

    assert_eq!(size_on_page(&now, "/tenant-1/order-*"), Some(50));
    assert_eq!(overview(&now).locks, 1_550);
}

#[test]
fn empty_queues_are_forgotten_too() {
    let mut run = Run::new();
    let mut queues = vec!["/jobs".to_owned()];
    queues.extend(numbered("/replies/client-", 0..1_500));

    for some in queues.chunks(100) {
        let items = || some.iter().map(|it| format!("{it}/entry-100-0000000000"));
        items().for_each(|item| run.zk.create(&item, 0, b"a job"));
        run.publish();
        items().for_each(|item| run.zk.delete(&item));
        run.publish();
    }
    assert_eq!(all_queues(&run.now).len(), queues.len());

    let now = run.now.tick(Timestamp(run.now.at.0 + 1_000)).unwrap();
    let follows = |queue: &str| views::queue(&now, &at(queue)).is_some();
    assert!(all_queues(&now).len() <= MAX_KEPT);
    assert!(follows("/jobs") && follows("/replies/client-1499") && !follows("/replies/client-0"));
}
