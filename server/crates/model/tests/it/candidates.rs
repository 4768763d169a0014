//! Locks of unknown applications, which are recognised by their watches.

use zooscope_model::views;
use zooscope_protocol::{Confidence, LockKind};

use crate::support::{Watches, at, lock_at, watches, with_report};
use crate::test_tree::TestTree;

/// Adds a contender for each session, and returns their paths.
fn add_contenders(zk: &mut TestTree, sessions: &[i64]) -> Vec<String> {
    let member = |session: &i64| {
        let path = format!("/workers/host-{session}:{:010}", zk.now().0 % 1_000_000_000);
        zk.ephemeral(&path, *session);
        path
    };
    sessions.iter().map(member).collect()
}

#[test]
fn unknown_lock_is_found_by_its_watches() {
    let mut zk = TestTree::default();
    let members = add_contenders(&mut zk, &[1, 2, 3]);
    let revision = zk.revision();
    assert_eq!(
        views::lock(&revision, &at("/workers"), 9),
        None,
        "it may be a group"
    );
    assert_eq!(revision.lock_candidates(), [at("/workers")]);

    let in_order: Watches<'_> = &[(&members[0], &[2]), (&members[1], &[3])];
    let found = with_report(&revision, watches(&revision, "/workers", 1, in_order));
    let lock = lock_at(&found, "/workers");
    assert_eq!(
        (lock.kind, lock.confidence),
        (LockKind::Mutex, Confidence::Likely)
    );
    assert_eq!(
        (lock.holders[0].path.as_str(), lock.waiter_count),
        (members[0].as_str(), 2)
    );
    assert_eq!(found.lock_candidates(), []);

    // The last contender watches nobody, and the directory is still a lock. After it is recreated, it is not.
    zk.delete(&members[0]);
    zk.delete(&members[1]);

    let one = zk.after(&found);
    assert_eq!(lock_at(&one, "/workers").held_by, 1);
    zk.delete(&members[2]);

    let idle = zk.after(&one);
    assert_eq!(lock_at(&idle, "/workers").held_by, 0);
    add_contenders(&mut zk, &[4, 5]);

    let contended = zk.after(&idle);
    assert_eq!(lock_at(&contended, "/workers").waiter_count, 1);
    let mut recreated = TestTree::default();
    recreated.advance(1_000);
    add_contenders(&mut recreated, &[4, 5]);

    assert_eq!(
        views::lock(&recreated.after(&contended), &at("/workers"), 9),
        None
    );
}

#[test]
fn members_without_queue_are_not_a_lock() {
    let mut zk = TestTree::default();
    let members = add_contenders(&mut zk, &[1, 2, 3]);
    let revision = zk.revision();
    let [first, second, third] = [0, 1, 2].map(|index| members[index].as_str());
    for watched in [
        &[][..],
        &[(first, &[2][..])],
        &[(first, &[2, 3][..]), (second, &[1, 3]), (third, &[1, 2])],
        &[(second, &[1][..]), (third, &[2])],
    ] {
        let now = with_report(&revision, watches(&revision, "/workers", 1, watched));
        assert_eq!(views::lock(&now, &at("/workers"), 9), None, "{watched:?}");
    }
}

#[test]
fn lock_candidates_have_numbers_and_several_sessions() {
    for (children, is_candidate) in [
        (&[("a0000000001", 1), ("b0000000002", 2)][..], true),
        (&[("0000000001", 1), ("0000000002", 2)], true),
        (&[("a0000000001", 1), ("b0000000002", 1)], false),
        (&[("a0000000001", 1), ("b0000000002", 0)], false),
        (&[("a", 1), ("b", 2)], false),
        (
            &[
                ("serverUri=a;sequence=0000000001", 1),
                ("serverUri=b;sequence=0000000002", 2),
            ],
            false,
        ),
        (&[("lock-0000000001", 1), ("lock-0000000002", 2)], false),
    ] {
        let mut zk = TestTree::default();
        for (name, session) in children {
            zk.ephemeral(&format!("/workers/{name}"), *session);
        }

        assert_eq!(
            !zk.revision().lock_candidates().is_empty(),
            is_candidate,
            "{children:?}"
        );
    }
}
