//! Compares the lists of locks, which come from indexes, with lists that are built from each lock's
//! own view.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::Revision;
use zooscope_model::views::Query;
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::stream::view::{ListQuery, LockListQuery, LockScope, LocksQuery};
use zooscope_protocol::tree::lock::{LockSection, LockSort};
use zooscope_protocol::{Lock, LockKind, ZnodePath};

use crate::restricted::NameRules;
use crate::support::{all_locks, at, overview};
use crate::test_tree::TestTree;

const SORTS: [LockSort; 4] = [
    LockSort::Worst,
    LockSort::Held,
    LockSort::Waiting,
    LockSort::Path,
];

#[derive(Debug, Clone)]
enum Step {
    Join(String),
    Release(String),
    Remove(String),
    Wait(i64),
    Publish,
}

/// Generates a step. One family can grow large enough to be shown as one row. The contenders below
/// `/elections` have Curator's names, so they may be candidates.
fn step() -> impl Strategy<Value = Step> {
    let lock = prop_oneof![
        4 => (0..16).prop_map(|number| format!("/locks/order-{number}")),
        1 => (0..4).prop_map(|number| format!("/locks/shard-{number}")),
        1 => "/(elections|others)/[ab]",
    ];

    prop_oneof![
        8 => lock.clone().prop_map(Step::Join),
        3 => lock.clone().prop_map(Step::Release),
        1 => lock.prop_map(Step::Remove),
        1 => (1..400_i64).prop_map(Step::Wait),
        3 => Just(Step::Publish),
    ]
}

/// Applies a step to the tree. `number` gives a new contender its sequence number and its session.
fn take(zk: &mut TestTree, step: &Step, number: i64) {
    let child_count = |zk: &TestTree, lock: &str| zk.tree.get(&at(lock)).map(|it| it.child_count());

    match step {
        Step::Join(lock) => {
            let name = match lock.starts_with("/elections") {
                true => "_c_8d1f4c1e-0000-4000-8000-000000000001-latch-",
                false => "_c_8d1f4c1e000040008000000000000001-lock-",
            };
            zk.ephemeral(&format!("{lock}/{name}{number:010}"), number + 1);
        }
        Step::Release(lock) if child_count(zk, lock) > Some(0) => zk.delete(&zk.nth_child(lock, 0)),
        Step::Remove(lock) if child_count(zk, lock) == Some(0) => zk.delete(lock),
        Step::Wait(seconds) => zk.advance(*seconds),
        _ => {}
    }
}

fn paths<'a>(locks: impl IntoIterator<Item = &'a Lock>) -> Vec<ZnodePath> {
    locks.into_iter().map(|lock| lock.path.clone()).collect()
}

fn in_pages(revision: &Revision, scope: LockScope<'_>, sort: LockSort) -> (Vec<ZnodePath>, u32) {
    let (mut rows, mut cursor) = (Vec::new(), None);
    loop {
        let query = LocksQuery {
            list: ListQuery {
                after: cursor.as_ref(),
                ..ListQuery::first("", sort, 3)
            },
            scope,
            without_groups: false,
            max_holders: 0,
            max_waiters: 0,
        };
        let page = query.answer(revision, &Unrestricted);
        rows.extend(paths(&page.rows));
        assert!(rows.len() <= page.total as usize, "repeated rows: {rows:?}");

        cursor = page.next;
        if cursor.is_none() {
            return (rows, page.total);
        }
    }
}

fn assert_lists(revision: &Revision) {
    let all = all_locks(revision);
    let pattern = at("/locks/order-*");
    let some = all.iter().step_by(3).map(|lock| lock.path.clone());
    let chosen = Vec::from_iter(some.chain([at("/missing")]));

    for scope in [
        LockScope::All,
        LockScope::Folded,
        LockScope::Family(&pattern),
        LockScope::Chosen(&chosen),
    ] {
        let mut expected = all.clone();
        expected.retain(|lock| match scope {
            LockScope::All => true,
            LockScope::Chosen(paths) => paths.contains(&lock.path),
            LockScope::Folded => lock.family.is_none() || lock.has_problem(),
            LockScope::Family(_) => lock.path.name().starts_with("order-"),
        });

        for sort in SORTS {
            expected.sort_by(|first, second| first.order(second, sort));
            let (rows, total) = in_pages(revision, scope, sort);
            assert_eq!((rows, total as usize), (paths(&expected), expected.len()));

            expected.sort_by(|first, second| first.order_by_section(second, sort));
            let query = LockListQuery {
                text: "",
                sort,
                scope,
                limit: 3,
            };
            let list = query.answer(revision, &Unrestricted);
            assert_eq!(paths(&list.rows), paths(expected.iter().take(3)));

            let count = |section| expected.iter().filter(|it| it.section() == section).count();
            assert_eq!(
                [
                    list.counts.attention,
                    list.counts.other,
                    list.counts.elections
                ]
                .map(|it| it as usize),
                [
                    LockSection::Attention,
                    LockSection::Other,
                    LockSection::Elections
                ]
                .map(count)
            );
        }
    }

    let overview = overview(revision);
    let held = || {
        all.iter()
            .filter(|it| !it.is_free() && it.kind != LockKind::Election)
    };
    assert_eq!(overview.held as usize, held().count());
    for family in overview.top_families {
        let members = held().filter(|lock| lock.family.as_ref() == Some(&family.pattern));
        assert_eq!(family.held as usize, members.count());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn lists_agree_with_their_locks(steps in vec(step(), 0..70)) {
        let rules = NameRules { hidden: "order-3", ..NameRules::default() };
        let mut zk = TestTree::default();
        let mut now = Arc::new(zk.revision());
        let mut visible = Revision::restricted(&now, &rules, None);

        for (step, number) in steps.iter().chain([&Step::Publish]).zip(0..) {
            take(&mut zk, step, number);
            if matches!(step, Step::Publish) {
                now = Arc::new(zk.after(&now));
                visible = Revision::restricted(&now, &rules, Some(&visible));
            }
        }

        assert_lists(&now);
        assert_lists(&visible);

        // New thresholds make the console compute each stored status again.
        let renewed = zk.after(&now).with_thresholds(*now.thresholds);
        prop_assert_eq!(all_locks(&renewed), all_locks(&now));
    }
}
