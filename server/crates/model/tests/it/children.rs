//! Ranges and pages of the children of a znode.

use std::sync::Arc;

use zooscope_model::{Revision, views};
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::tree::znode::{ChildMark, ChildSort, RecipeState};
use zooscope_protocol::{ChildRange, LockKind};

use crate::restricted::NameRules;
use crate::support::{at, framed};
use crate::test_tree::{TestTree, guid, hex};

fn names(list: &ChildList) -> Vec<&str> {
    list.rows.iter().map(|child| child.name.as_str()).collect()
}

fn range(sort: ChildSort, limit: u32) -> ChildRange {
    ChildRange {
        sort,
        ..ChildRange::first(at("/d"), limit)
    }
}

/// The rows of all pages.
fn paged_names(revision: &Revision, range: &ChildRange) -> Vec<String> {
    let mut names = Vec::new();
    let mut after = None;
    loop {
        let page = views::children_after(revision, range, after.as_deref()).unwrap();
        names.extend(page.rows.into_iter().map(|child| child.name));
        after = page.next;
        if after.is_none() {
            return names;
        }
    }
}

#[test]
fn children_are_sorted_in_each_order() {
    let mut zk = TestTree::default();
    zk.create("/d/node10", 0, b"1234567");
    zk.create("/d/b-9", 0, b"");
    zk.create("/d/a/x/y", 0, b"12");
    zk.create("/d/a/z", 0, b"");
    zk.create("/d/other", 0, b"123");

    let revision = zk.revision();
    for (sort, expected) in [
        (ChildSort::Name, ["a", "b-9", "node10", "other"]),
        (ChildSort::Number, ["b-9", "node10", "a", "other"]),
        (ChildSort::Created, ["other", "a", "b-9", "node10"]),
        (ChildSort::Changed, ["other", "a", "b-9", "node10"]),
        (ChildSort::Size, ["node10", "other", "a", "b-9"]),
        (ChildSort::Descendants, ["a", "b-9", "node10", "other"]),
    ] {
        let list = views::children(&revision, &range(sort, 10));
        assert_eq!((names(&list), list.sort), (expected.to_vec(), sort));
        assert_eq!((list.descendants, list.subtree_bytes), (7, 12));
        assert!(list.rows.is_sorted_by(|a, b| a.order(b, sort).is_lt()));

        for limit in 1..4 {
            assert_eq!(
                paged_names(&revision, &range(sort, limit)),
                expected,
                "{sort:?}, {limit} each"
            );
        }
    }
}

#[test]
fn page_continues_after_a_deleted_child() {
    let mut zk = TestTree::default();
    for (name, size) in [("a", 1), ("b", 3), ("c", 2)] {
        zk.create(&format!("/d/{name}"), 0, &vec![0; size]);
    }

    let by_size = range(ChildSort::Size, 2);
    let next = views::children_after(&zk.revision(), &by_size, None)
        .unwrap()
        .next;
    zk.delete("/d/c");

    let rest = views::children_after(&zk.revision(), &by_size, next.as_deref()).unwrap();
    assert_eq!(
        (rest.rows[0].name.as_str(), rest.rows.len(), rest.next),
        ("a", 1, None)
    );
}

#[test]
fn range_is_centred_on_a_child() {
    let mut zk = TestTree::default();
    for number in 0..20 {
        zk.create(&format!("/d/n{number:02}"), 0, &vec![b'x'; 300 + number]);
    }

    let revision = zk.revision();
    let around = |sort, name: &str| {
        let range = ChildRange {
            around: Some(name.to_owned()),
            values: true,
            ..range(sort, 4)
        };
        views::children(&revision, &range)
    };

    let list = around(ChildSort::Name, "n12");
    assert_eq!(
        (names(&list), list.start, list.total),
        (vec!["n10", "n11", "n12", "n13"], 10, 20)
    );
    // A row has only the first 200 bytes of the data.
    assert_eq!(list.rows[0].value.as_ref().unwrap().0.len(), 200);
    assert_eq!(
        around(ChildSort::Name, "n115").start,
        10,
        "the place of a missing name"
    );
    assert_eq!(around(ChildSort::Name, "n00").start, 0);

    assert_eq!(
        names(&around(ChildSort::Size, "n12")),
        ["n14", "n13", "n12", "n11"]
    );
}

#[test]
fn range_starts_at_a_prefix_in_any_case() {
    let mut zk = TestTree::default();
    for name in ["Zebra", "apple", "zoo"] {
        zk.create(&format!("/d/{name}"), 0, b"");
    }

    let revision = zk.revision();
    let starting_at = |prefix: &str| {
        let range = ChildRange {
            prefix: Some(prefix.to_owned()),
            ..range(ChildSort::Name, 1)
        };
        views::children(&revision, &range)
    };

    assert_eq!(names(&starting_at("z")), ["Zebra"]);
    assert_eq!(names(&starting_at("ZO")), ["zoo"]);
    assert_eq!(starting_at("ZO").start, 2);
    assert!(starting_at("pple").rows.is_empty());
}

#[test]
fn row_of_a_lock_has_its_holders_and_waiters() {
    let mut zk = TestTree::default();
    zk.kazoo("/d/lock", &[1, 2, 3]);
    zk.create("/d/plain", 0, b"");

    let list = views::children(&zk.revision(), &range(ChildSort::Name, 2));
    let states: Vec<_> = list.rows.iter().map(|child| child.recipe_state).collect();
    let lock = RecipeState::Lock {
        kind: LockKind::Mutex,
        held_by: 1,
        waiter_count: Some(2),
    };
    assert_eq!(states, [Some(lock), None]);
}

#[test]
fn large_directories_are_sorted_by_name() {
    let mut zk = TestTree::default();
    for number in 0..=ChildSort::MAX_CHILDREN {
        zk.create(&format!("/d/{number:06}"), 0, b"");
    }

    let revision = zk.revision();
    let newest = range(ChildSort::Created, 1);
    let list = views::children(&revision, &newest);
    assert_eq!((list.sort, names(&list)), (ChildSort::Name, vec!["000000"]));
    assert_eq!(
        views::children_after(&revision, &newest, None)
            .unwrap()
            .sort,
        ChildSort::Name
    );

    let some = ChildRange {
        query: "0100".to_owned(),
        ..newest
    };
    assert_eq!(names(&views::children(&revision, &some)), ["010000"]);
}

/// Returns the role and the client of each child, in line order. A child without a mark gives an
/// empty string.
fn marks(revision: &Revision, path: &str) -> Vec<String> {
    let range = ChildRange {
        path: at(path),
        ..range(ChildSort::Line, 10)
    };
    let rows = views::children(revision, &range).rows.into_iter();

    let describe = |mark: ChildMark| match mark.client {
        Some(client) => format!("{:?} {client}", mark.role),
        None => format!("{:?}", mark.role),
    };
    rows.map(|child| child.mark.map(describe).unwrap_or_default())
        .collect()
}

/// A kazoo lock at `/d`, whose contenders sort by name in the reverse of their order.
fn lock_with_three_workers() -> (TestTree, Vec<String>) {
    let mut zk = TestTree::default();
    let mut names = Vec::new();

    for (number, client) in (0..).zip(["worker-a", "worker-b", "worker-c"]) {
        let name = format!("{}__lock__{number:010}", hex(9 - number));
        zk.create(
            &format!("/d/{name}"),
            (number + 1).into(),
            client.as_bytes(),
        );
        names.push(name);
    }
    (zk, names)
}

fn restricted(zk: &TestTree, hidden: &str, masked: &str) -> Revision {
    let rules = NameRules {
        hidden,
        masked,
        ..NameRules::default()
    };
    Revision::restricted(&Arc::new(zk.revision()), &rules, None)
}

#[test]
fn contenders_stand_in_line_before_other_children() {
    let (mut zk, mut expected) = lock_with_three_workers();
    for name in ["0-config", "readme"] {
        zk.create(&format!("/d/{name}"), 0, b"");
        expected.push(name.to_owned());
    }

    let revision = zk.revision();
    let list = views::children(&revision, &range(ChildSort::Line, 10));
    assert_eq!(names(&list), expected);
    assert!(list.rows.is_sorted_by(|a, b| a.order(b, list.sort).is_lt()));

    for limit in 1..4 {
        let range = range(ChildSort::Line, limit);
        assert_eq!(paged_names(&revision, &range), expected, "{limit} each");
    }
}

#[test]
fn plain_directory_has_no_line() {
    let mut zk = TestTree::default();
    zk.create("/d/b", 0, b"");
    zk.create("/d/a", 0, b"");

    let list = views::children(&zk.revision(), &range(ChildSort::Line, 10));
    assert_eq!((names(&list), list.sort), (vec!["a", "b"], ChildSort::Name));
}

#[test]
fn large_queue_keeps_its_line() {
    let mut zk = TestTree::default();
    for number in 0..=ChildSort::MAX_CHILDREN {
        let name = format!("/d/queue-|id{}|{number:010}", 9 - number % 10);
        zk.create(&name, 0, &framed(b"job"));
    }

    let list = views::children(&zk.revision(), &range(ChildSort::Line, 2));
    assert_eq!(
        names(&list),
        ["queue-|id9|0000000000", "queue-|id8|0000000001"]
    );
}

#[test]
fn holder_and_waiters_are_marked_by_name() {
    let (zk, _) = lock_with_three_workers();

    assert_eq!(
        marks(&zk.revision(), "/d"),
        ["Holder worker-a", "Waiter worker-b", "Waiter worker-c",]
    );
}

#[test]
fn election_has_a_leader_and_standbys() {
    let mut zk = TestTree::default();
    for (number, client) in (0..).zip(["server-a", "server-b"]) {
        let name = format!("/d/_c_{}-latch-{number:010}", guid(9 - number));
        zk.create(&name, (number + 1).into(), client.as_bytes());
    }

    assert_eq!(
        marks(&zk.revision(), "/d"),
        ["Leader server-a", "Standby server-b",]
    );
}

#[test]
fn lock_of_two_libraries_has_no_marks() {
    let mut zk = TestTree::default();
    zk.kazoo("/d", &[1]);
    zk.curator("/d", &[2]);

    assert_eq!(marks(&zk.revision(), "/d"), ["", ""]);
}

#[test]
fn masked_contenders_have_no_names() {
    let (zk, _) = lock_with_three_workers();

    assert_eq!(
        marks(&restricted(&zk, "", "d"), "/d"),
        ["Holder", "Waiter", "Waiter"]
    );
}

#[test]
fn waiter_behind_a_hidden_holder_still_waits() {
    let (zk, _) = lock_with_three_workers();

    assert_eq!(
        marks(&restricted(&zk, "__lock__0000000000", ""), "/d"),
        ["Waiter worker-b", "Waiter worker-c",]
    );
}

#[test]
fn items_are_marked_as_far_as_claims_are_visible() {
    let mut zk = TestTree::default();
    for number in 0..3 {
        zk.create(&format!("/q/queue-{number:010}"), 0, &framed(b"job"));
    }
    zk.create("/q-locks/queue-0000000000", 7, b"worker-a");

    assert_eq!(
        marks(&zk.revision(), "/q"),
        ["TakenItem worker-a", "NextItem", ""]
    );
    assert_eq!(
        marks(&restricted(&zk, "", "q-locks"), "/q"),
        ["TakenItem", "NextItem", ""]
    );
    assert_eq!(marks(&restricted(&zk, "q-locks", ""), "/q"), ["", "", ""]);
}
