//! Locks, barriers and groups of unknown applications, which are told apart by their watches.

use zooscope_model::Revision;
use zooscope_protocol::{Confidence, FindingCode, LockKind, MemberState};

use crate::recorder::{assert_same_views, rebuild, recorded_znodes};
use crate::support::{
    Watches, all_locks, assert_nothing_found, at, find, findings, incomplete, lock_at, watches,
    with_report, with_same_reports,
};
use crate::test_tree::{TestTree, guid, hex};

fn kind(revision: &Revision, path: &str) -> LockKind {
    lock_at(revision, path).kind
}

/// Three sessions with a sequential znode each, which have been there for an hour.
fn old_members(prefix: &str) -> (Revision, [String; 3]) {
    let mut zk = TestTree::default();
    let paths = [1, 2, 3].map(|session| {
        let path = format!("{prefix}{session:010}");
        zk.ephemeral(&path, session);
        path
    });

    zk.advance(3_600);
    (zk.revision(), paths)
}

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
    assert_eq!(kind(&revision, "/workers"), LockKind::Group);
    assert_eq!(revision.lock_candidates(), [at("/workers")]);

    let in_order: Watches<'_> = &[(&members[0], &[2]), (&members[1], &[3])];
    let found = with_same_reports(&revision, "/workers", in_order);
    let lock = lock_at(&found, "/workers");
    assert_eq!(
        (lock.kind, lock.confidence),
        (LockKind::Mutex, Confidence::Likely)
    );
    assert_eq!(
        (lock.holders[0].path.as_str(), lock.waiter_count),
        (members[0].as_str(), 2)
    );
    assert_eq!(found.lock_candidates(), [at("/workers")], "it may change");

    // The last contender watches no znode, but the directory is still a lock. Once the directory is
    // recreated, it no longer is.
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
        kind(&recreated.after(&contended), "/workers"),
        LockKind::Group
    );
}

/// In a lock, each contender except the first watches one ahead of it.
#[test]
fn members_without_queue_are_not_a_lock() {
    let mut zk = TestTree::default();
    let members = add_contenders(&mut zk, &[1, 2, 3]);
    let revision = zk.revision();
    let [first, second, third] = [0, 1, 2].map(|index| members[index].as_str());
    // None of these is a queue: nobody watches, the last member does not watch, all members watch
    // each other, or each watches its successor.
    for watched in [
        &[][..],
        &[(first, &[2][..])],
        &[(first, &[2, 3][..]), (second, &[1, 3]), (third, &[1, 2])],
        &[(second, &[1][..]), (third, &[2])],
    ] {
        let now = with_same_reports(&revision, "/workers", watched);
        assert_eq!(kind(&now, "/workers"), LockKind::Group, "{watched:?}");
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
        (&[("lock-0000000001", 1), ("lock-0000000002", 2)], true),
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

#[test]
fn one_report_in_a_failover_makes_no_lock() {
    let (revision, [a, b, _]) = old_members("/app/nodes/x");
    let report = watches(&revision, "/app/nodes", 1, &[(&a, &[2]), (&b, &[3])]);

    // The same watches are published again with each report about sessions.
    let once = with_report(&with_report(&revision, report.clone()), report);
    assert_eq!(findings(&once), []);
    assert!(once.unconfirmed_candidates().eq([&at("/app/nodes")]));

    let later = with_report(&once, watches(&once, "/app/nodes", 5, &[]));
    assert_eq!(kind(&later, "/app/nodes"), LockKind::Group);
    assert_eq!(later.unconfirmed_candidates().count(), 0);
}

#[test]
fn stuck_lock_is_withdrawn_when_its_watches_change() {
    let (revision, [a, b, c]) = old_members("/app/nodes/x");
    let queue: Watches<'_> = &[(&a, &[2]), (&b, &[3])];
    let is_stuck = |revision: &Revision| find(revision, FindingCode::HeldLongOrElection).is_some();

    let stuck = with_same_reports(&revision, "/app/nodes", queue);
    assert!(is_stuck(&stuck));

    let mutual: Watches<'_> = &[(&a, &[2, 3]), (&b, &[1, 3]), (&c, &[1, 2])];
    for watched in [mutual, &[], &[(&a, &[2]), (&b, &[1])]] {
        let once = with_report(&stuck, watches(&stuck, "/app/nodes", 1, watched));
        assert!(is_stuck(&once), "{watched:?}");

        let withdrawn = with_same_reports(&stuck, "/app/nodes", watched);
        assert_eq!(findings(&withdrawn), [], "{watched:?}");
        assert_eq!(kind(&withdrawn, "/app/nodes"), LockKind::Group);
        assert!(is_stuck(&with_same_reports(
            &withdrawn,
            "/app/nodes",
            queue
        )));
    }

    let lost_watch = with_same_reports(&stuck, "/app/nodes", &[(&a, &[2])]);
    assert!(is_stuck(&lost_watch));

    let unanswered =
        |now: &Revision| with_report(now, incomplete(watches(now, "/app/nodes", 5, &[])));
    assert!(is_stuck(&unanswered(&unanswered(&stuck))));
}

#[test]
fn candidates_that_watch_each_other_are_not_blocked() {
    for (directory, label, expected) in [
        ("/app/master/nodes", "x", LockKind::Election),
        ("/app/master", "", LockKind::Election),
        ("/app/nodes", "n-", LockKind::Group),
    ] {
        let (revision, [a, b, c]) = old_members(&format!("{directory}/{label}"));
        let after = |watched: Watches<'_>| with_same_reports(&revision, directory, watched);
        assert_eq!(revision.lock_candidates(), [at(directory)]);

        let all = after(&[(&a, &[2, 3]), (&b, &[1, 3]), (&c, &[1, 2])]);
        let star = after(&[(&a, &[2, 3]), (&b, &[1]), (&c, &[1])]);
        let ring = after(&[(&a, &[2]), (&b, &[3]), (&c, &[1])]);
        for healthy in [all, star, ring] {
            assert_eq!(kind(&healthy, directory), expected, "{directory}");
            assert_eq!(findings(&healthy), [], "{directory}");

            let recorded = rebuild(&healthy, &recorded_znodes(&healthy));
            assert_eq!(kind(&recorded, directory), expected, "{directory}");
        }

        let queue = after(&[(&a, &[2]), (&b, &[3])]);
        let holder_has_cache = after(&[(&a, &[1, 2]), (&b, &[1, 3]), (&c, &[1])]);
        for stuck in [queue, holder_has_cache] {
            let finding = find(&stuck, FindingCode::HeldLongOrElection);
            assert!(finding.is_some(), "{directory}");
        }
    }
}

#[test]
fn contenders_named_like_a_lock_may_all_have_a_cache() {
    for (directory, label) in [
        ("/app/orders", "lock-"),
        ("/app/locks/orders", "req-"),
        ("/app/locks/orders", "n-"),
    ] {
        let (revision, [a, b, c]) = old_members(&format!("{directory}/{label}"));
        let all: Watches<'_> = &[(&a, &[2, 3]), (&b, &[1, 3]), (&c, &[1, 2])];

        let cached = with_same_reports(&revision, directory, all);
        let finding = find(&cached, FindingCode::HeldLongOrElection);
        assert!(finding.is_some(), "{directory}/{label}");
    }
}

#[test]
fn members_with_names_of_a_lock_library_must_queue_to_wait() {
    for label in ["n-".to_owned(), format!("{}_", guid(1))] {
        let (revision, [a, b, _]) = old_members(&format!("/app/members/{label}"));
        assert_eq!(kind(&revision, "/app/members"), LockKind::Group);
        assert_eq!(findings(&revision), []);

        let queue = with_same_reports(&revision, "/app/members", &[(&a, &[2]), (&b, &[3])]);
        assert!(find(&queue, FindingCode::HeldLongOrElection).is_some());
    }
}

#[test]
fn single_znode_lock_stays_if_its_waiter_waits_for_two() {
    let mut zk = TestTree::default();
    zk.ephemeral("/locks/a", 1);
    zk.ephemeral("/locks/b", 2);

    let one = with_same_reports(&zk.revision(), "/locks", &[("/locks/a", &[3])]);
    let two = with_same_reports(&one, "/locks", &[("/locks/a", &[3]), ("/locks/b", &[3])]);
    assert_eq!(kind(&two, "/locks/a"), kind(&one, "/locks/a"));
}

#[test]
fn single_znode_lock_is_withdrawn_if_only_caches_watch() {
    let mut zk = TestTree::default();
    zk.ephemeral("/shop/a", 1);
    zk.ephemeral("/shop/b", 2);
    let paths = |revision: &Revision| -> Vec<_> {
        all_locks(revision)
            .into_iter()
            .map(|lock| lock.path)
            .collect()
    };

    let lock = with_same_reports(&zk.revision(), "/shop", &[("/shop/a", &[3])]);
    assert_eq!(lock.lock_candidates(), [at("/shop")]);
    assert_eq!(
        paths(&with_same_reports(&lock, "/shop", &[])),
        [at("/shop/a")]
    );

    let cached = with_same_reports(&lock, "/shop", &[("/shop/a", &[3]), ("/shop/b", &[3])]);
    assert_eq!(paths(&cached), [at("/shop")]);
}

#[test]
fn sessions_with_one_znode_each_are_members() {
    let worker = |number| format!("worker-{}-{number:010}", hex(number));
    let protected = |number| format!("_c_{}-node{number:010}", guid(number));

    for names in [
        ["a#7#0000000001", "b#9#0000000002"].map(String::from),
        ["0000000001", "0000000002"].map(String::from),
        ["uri=a:1;sequence=0000000001", "uri=b:1;sequence=0000000002"].map(String::from),
        // Only the first of these times looks like a sequence number.
        ["a@1791000000000", "b@1799000000000"].map(String::from),
        [1, 2].map(hex),
        [1, 2].map(guid),
        [1, 2].map(protected),
        [1, 2].map(worker),
        [worker(1), format!("web-{}-0000000002", hex(2))],
    ] {
        let mut zk = TestTree::default();
        for (session, name) in (1..).zip(&names) {
            zk.ephemeral(&format!("/app/x/{name}"), session);
        }
        zk.advance(3_600);

        let revision = zk.revision();
        let group = lock_at(&revision, "/app/x");
        let states: Vec<_> = group.holders.iter().map(|member| member.state).collect();
        assert_eq!(states, [MemberState::Present; 2], "{names:?}");
        assert_eq!((group.kind, group.waiter_count), (LockKind::Group, 0));
        assert_eq!(findings(&revision), []);
        assert_same_views(&revision, &recorded_znodes(&revision), &names[0]);
    }
}

#[test]
fn sessions_with_several_numbered_znodes_are_no_members() {
    let mut zk = TestTree::default();
    for (number, session) in [1, 2, 1].into_iter().enumerate() {
        zk.ephemeral(&format!("/app/x/part-{number:010}"), session);
    }

    assert_nothing_found(&zk.revision());
}

#[test]
fn members_wait_at_a_barrier_while_they_watch_its_signal() {
    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/x/{}", hex(1)), 1);
    assert_eq!(zk.revision().lock_candidates(), [at("/x")]);
    zk.ephemeral(&format!("/x/{}", hex(2)), 2);

    let foreign = with_same_reports(&zk.revision(), "/x", &[("/x/ready", &[9])]);
    assert_eq!(kind(&foreign, "/x"), LockKind::Group);

    let waiting = with_same_reports(&foreign, "/x", &[("/x/ready", &[1, 2])]);
    let barrier = lock_at(&waiting, "/x");
    assert_eq!((barrier.kind, barrier.waiter_count), (LockKind::Barrier, 2));

    let withdrawn = with_same_reports(&waiting, "/x", &[]);
    assert_eq!(kind(&withdrawn, "/x"), LockKind::Group);
}
