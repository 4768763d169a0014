//! Queues, locks and leases of unknown applications, which are recognised by their shape.

use zooscope_model::{Input, Revision, views};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Action, Confidence, FindingCode, LockKind, RefusalCode, SessionId, Severity, Step, Target,
};

use crate::support::{
    Watches, after_seconds, all_locks, all_queues, assert_nothing_found, at, codes, declaration,
    declarations, expect_finding, findings, item, lock_at, target, try_plan, with_same_reports,
};
use crate::test_tree::TestTree;

/// A tree with three sequential znodes of a session.
fn numbered(prefix: &str, session: i64) -> TestTree {
    let mut zk = TestTree::default();
    for number in 0..3 {
        zk.create(&format!("{prefix}{number:010}"), session, b"data");
    }
    zk
}

/// Returns the revision after two equal reports of these watches. The tree must have exactly one
/// path whose watches the console wants to examine.
fn with_watches(revision: &Revision, watched: Watches<'_>) -> Revision {
    let [candidate] = revision.lock_candidates().try_into().unwrap();
    with_same_reports(revision, candidate.as_str(), watched)
}

#[test]
fn sequential_children_are_a_likely_queue() {
    for (prefix, session) in [
        ("/orders/entry-", 0),
        ("/orders/entry-", 1),
        ("/orders/o", 0),
        ("/orders/", 0),
        ("/orders/queue-", 0),
        ("/orders/mailTask_", 1),
        ("/mail-queue/m", 1),
    ] {
        let revision = numbered(prefix, session).revision();
        let [queue] = all_queues(&revision).try_into().unwrap();
        assert_eq!(
            (queue.confidence, queue.depth, queue.in_flight),
            (Confidence::Likely, 3, None),
            "{prefix}"
        );

        let first = target(&revision, &format!("{prefix}0000000000"));
        let requeue = try_plan(&revision, &Action::Requeue(first.into()));
        assert_eq!(requeue.unwrap_err(), RefusalCode::NotAllowed);
    }
}

#[test]
fn claim_beside_an_item_marks_it_as_taken() {
    for (prefix, session, suffix) in [
        ("/orders/entry-", 0, "-processing"),
        ("/orders/entry-", 1, "-processing"),
        ("/orders/o", 1, ".lock"),
    ] {
        let mut zk = numbered(prefix, session);
        zk.ephemeral(&format!("{prefix}0000000000{suffix}"), 2);

        let revision = after_seconds(zk.revision(), 2);
        let [queue] = all_queues(&revision).try_into().unwrap();
        assert_eq!((queue.depth, queue.in_flight), (3, Some(1)), "{prefix}");
        assert_eq!(queue.in_rate, None, "the counters include the claims");
        assert_eq!(item(&revision, "/orders", 0).taken_by, Some(SessionId(2)));
        assert_eq!(item(&revision, "/orders", 1).taken_by, None);
        assert_eq!(findings(&revision), []);
    }
}

#[test]
fn logs_members_and_ids_are_not_queues() {
    for (prefix, session) in [
        ("/table/log/log-", 0),
        ("/table/mutations/", 0),
        ("/config/changes/config_change_", 0),
        ("/cluster/worker-", 0),
        ("/cluster/task-manager-", 1),
    ] {
        assert_nothing_found(&numbered(prefix, session).revision());
    }

    let mut times = TestTree::default();
    times.dir("/runs/1795471495");
    times.dir("/runs/1795471496");
    assert_nothing_found(&times.revision());

    let mut ids = TestTree::default();
    ids.dir("/orders/order-123456789");
    ids.dir("/orders/order-123456790");
    assert_nothing_found(&ids.revision());

    let mut directories = numbered("/nodes/", 0);
    directories.dir("/nodes/0000000000/state");
    assert_nothing_found(&directories.revision());
}

#[test]
fn stalled_likely_queue_is_only_an_info() {
    let revision = after_seconds(numbered("/orders/o", 0).revision(), 310);
    let finding = expect_finding(&revision, FindingCode::UnclearProgress);
    assert_eq!(finding.severity, Severity::Info);
}

#[test]
fn persistent_contenders_are_a_likely_lock() {
    let lock = lock_at(&numbered("/deploy/lock-", 0).revision(), "/deploy");
    assert_eq!(
        (lock.confidence, lock.holders[0].sequence, lock.waiter_count),
        (Confidence::Likely, Some(0), 2)
    );
}

#[test]
fn members_that_all_watch_the_first_are_a_lock() {
    let mut zk = TestTree::default();
    for session in 1..=3 {
        zk.ephemeral(&format!("/run/job-{session:010}"), session);
    }

    let found = with_watches(&zk.revision(), &[("/run/job-0000000001", &[2, 3])]);
    assert_eq!(lock_at(&found, "/run").waiter_count, 2);
    assert_eq!(all_queues(&found), []);
}

#[test]
fn watched_znode_is_a_likely_lock() {
    for (path, session, kind) in [
        ("/cache/lock", 1, LockKind::Mutex),
        ("/cache/rebuild", 1, LockKind::Mutex),
        ("/cache/leader", 1, LockKind::Election),
        ("/cache/lock", 0, LockKind::Mutex),
    ] {
        let mut zk = TestTree::default();
        zk.create(path, session, b"job-1");
        assert_nothing_found(&zk.revision());

        let found = with_watches(&zk.revision(), &[(path, &[2, 3])]);
        let lock = lock_at(&found, path);
        assert_eq!((lock.kind, lock.confidence), (kind, Confidence::Likely));
        assert_eq!(lock.holders[0].identity.as_deref(), Some("job-1"));

        let release = try_plan(&found, &Action::Release(target(&found, path)));
        match session {
            0 => assert_eq!(release.unwrap_err(), RefusalCode::NotAllowed),
            _ => assert!(codes(&release.unwrap().warnings).contains(&"uncertain_lock")),
        }

        // The next holder is shown without waiting for a new report.
        zk.delete(path);
        let free = zk.after(&found);
        assert_nothing_found(&free);

        zk.ephemeral(path, 2);
        let next = lock_at(&zk.after(&free), path);
        assert_eq!(next.holders[0].session, Some(SessionId(2)));
    }
}

#[test]
fn own_watches_and_caches_reveal_no_lock() {
    let mut zk = TestTree::default();
    zk.ephemeral("/shop/a", 1);
    zk.ephemeral("/shop/b", 2);
    let paths = |watched: Watches<'_>| -> Vec<_> {
        let locks = all_locks(&with_watches(&zk.revision(), watched));
        locks.into_iter().map(|lock| lock.path).collect()
    };

    assert_eq!(paths(&[("/shop/a", &[3])]), [at("/shop/a")]);
    assert_eq!(paths(&[("/shop/a", &[1])]), [at("/shop")]);
    assert_eq!(
        paths(&[("/shop/a", &[3]), ("/shop/b", &[3])]),
        [at("/shop")]
    );
    assert_eq!(paths(&[("/shop/a", &[3]), ("/shop", &[3])]), [at("/shop")]);

    for registration in ["/services/orders", "/shop/10.0.0.1:80", "/r1/is_active"] {
        let mut zk = TestTree::default();
        zk.ephemeral(registration, 1);
        assert_eq!(zk.revision().lock_candidates(), [], "{registration}");
    }
}

#[test]
fn znode_with_holder_and_end_is_a_likely_lease() {
    let lease = |path: &str, end: i64| {
        let mut zk = TestTree::default();
        let data = format!(r#"{{"owner": "cron-2", "expires": {end}}}"#);
        zk.create(path, 0, data.as_bytes());
        zk.revision()
    };

    for path in ["/app/backup-lease", "/app/leases/backup"] {
        // The clock of the test tree is at about 1,700,000,000 seconds.
        let valid = lock_at(&lease(path, 1_800_000_000), path);
        assert_eq!(
            (valid.kind, valid.confidence, valid.held_by),
            (LockKind::Lease, Confidence::Likely, 1)
        );
        assert_eq!(valid.holders[0].identity.as_deref(), Some("cron-2"));

        let ended = lock_at(&lease(path, 1_600_000_000), path);
        assert_eq!(ended.held_by, 0);
        assert_eq!(ended.findings[0].code(), FindingCode::LeaseEnded);
    }

    assert_nothing_found(&lease("/app/certificate", 1_800_000_000));
}

#[test]
fn declared_single_znode_can_be_released() {
    let mut zk = TestTree::default();
    zk.ephemeral("/cache/lock", 1);
    zk.ephemeral("/cache/status", 1);
    zk.dir("/cache/old-lock");

    let declared = declaration("cache", "/cache/*", DeclaredKind::SingleZnode, ".*lock");
    let revision = zk
        .revision()
        .apply(Input::Declarations(declarations([declared])), zk.now());
    let [lock] = all_locks(&revision).try_into().unwrap();
    assert_eq!(
        (lock.path.as_str(), lock.confidence),
        ("/cache/lock", Confidence::Declared)
    );

    let release = Action::Release(Target::from(&lock.holders[0]));
    let plan = try_plan(&revision, &release).unwrap();
    assert!(matches!(plan.work.steps[..], [Step::Delete { .. }]));
    assert_eq!(codes(&plan.effects)[0], "waiters_unknown");
}

#[test]
fn declared_queue_keeps_its_claims() {
    let mut zk = numbered("/orders/entry-", 0);
    zk.ephemeral("/orders/entry-0000000000-processing", 2);

    let members = r"entry-(?<sequence>\d{10})";
    let declared = declaration("orders", "/orders", DeclaredKind::Queue, members);
    let revision = zk
        .revision()
        .apply(Input::Declarations(declarations([declared])), zk.now());

    let queue = views::queue(&revision, &at("/orders")).unwrap();
    assert_eq!(
        (queue.confidence, queue.depth, queue.in_flight),
        (Confidence::Declared, 3, Some(1))
    );
    assert!(queue.protection.is_some());
    assert_eq!(queue.findings, []);
}
