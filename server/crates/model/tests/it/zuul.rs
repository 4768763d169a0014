//! Zuul and Nodepool while their znodes change, below roots with unrelated names.

use serde_json::json;
use zooscope_model::{Revision, check_change, views};
use zooscope_protocol::action::Warning;
use zooscope_protocol::{Action, Confidence, LockKind, RefusalCode, Severity, Target};

use crate::support::{
    after_seconds, all_locks, all_queues, assert_contains, assert_nothing_found, at, findings,
    item, lock_at, try_plan,
};
use crate::test_tree::{TestTree, hex};

/// Checks that the update gives the same queues as a new scan.
fn updated(zk: &TestTree, before: &Revision) -> Revision {
    let revision = zk.after(before);

    // A scan does not know the recent consumers.
    let [updated, scanned] = [&revision, &zk.revision()].map(|revision| {
        let mut queues = all_queues(revision);
        for queue in &mut queues {
            queue.consumers = None;
        }
        queues
    });
    assert_eq!(updated, scanned);
    revision
}

fn names(revision: &Revision, queue: &str) -> Vec<String> {
    let items = views::items(revision, &at(queue), 0, usize::MAX).unwrap();
    items.into_iter().map(|item| item.name).collect()
}

fn in_flight(revision: &Revision, queue: &str) -> Option<u32> {
    views::queue(revision, &at(queue)).unwrap().in_flight
}

#[track_caller]
fn assert_release_is_refused(revision: &Revision, path: &str, fix: &str) {
    let release = Action::Release(Target::from(&lock_at(revision, path).holders[0]));
    let refusal = zooscope_model::plan(revision, "demo", &release).unwrap_err();
    assert_eq!(refusal.code, RefusalCode::NotAllowed);
    assert_contains(&refusal.to_string(), fix);
}

#[track_caller]
fn assert_requeue_is_refused(revision: &Revision, queue: &str) {
    let requeue = Action::Requeue(Target::from(&item(revision, queue, 0)).into());
    assert_eq!(
        try_plan(revision, &requeue).err(),
        Some(RefusalCode::NotAllowed)
    );
}

fn node_request(relative_priority: i64) -> Vec<u8> {
    let request = json!({"state": "requested", "node_types": ["small"], "relative_priority": relative_priority});
    request.to_string().into_bytes()
}

fn holder_list(count: usize) -> Vec<u8> {
    let holder =
        |number| json!({"buildset_path": "/buildset/1", "job_name": format!("deploy-{number}")});
    serde_json::to_vec(&(0..count).map(holder).collect::<Vec<_>>()).unwrap()
}

#[test]
fn builds_are_taken_while_their_lock_is_held() {
    const BUILDS: &str = "/a/executor/zones/eu/requests";

    let mut zk = TestTree::default();
    for directory in ["locks", "result-data", "waiters"] {
        zk.dir(&format!("/a/executor/zones/eu/{directory}"));
    }
    for (build, precedence) in [(3, 200), (2, 200), (1, 300), (4, 100)] {
        let request = json!({"uuid": hex(build), "precedence": precedence}).to_string();
        zk.create(&format!("{BUILDS}/{}", hex(build)), 0, request.as_bytes());
    }

    let revision = zk.revision();
    assert_eq!(names(&revision, BUILDS), [4, 3, 2, 1].map(hex));
    assert_eq!(in_flight(&revision, BUILDS), Some(0));
    assert_requeue_is_refused(&revision, BUILDS);

    let lock = format!("/a/executor/zones/eu/locks/{}", hex(4));
    zk.dir(&lock);
    let revision = updated(&zk, &revision);
    zk.kazoo(&lock, &[7]);
    let revision = updated(&zk, &revision);
    assert_eq!(in_flight(&revision, BUILDS), Some(1));
    assert_release_is_refused(&revision, &lock, "may run twice");

    let long_build = findings(&after_seconds(zk.revision(), 4_000));
    assert!(
        long_build
            .iter()
            .all(|finding| finding.severity == Severity::Info),
        "{long_build:?}"
    );

    zk.delete(&zk.nth_child(&lock, 0));
    assert_eq!(in_flight(&updated(&zk, &revision), BUILDS), Some(0));
}

#[test]
fn node_requests_follow_their_relative_priority() {
    const REQUESTS: &str = "/b/requests";

    let mut zk = TestTree::default();
    zk.dir("/b/requests-lock");
    zk.kazoo("/b/nodes/0000000000/lock", &[7]);
    zk.create("/b/requests/200-0000000000", 0, &node_request(5));
    zk.create("/b/requests/200-0000000001", 8, &node_request(10));
    zk.create("/b/requests/100-0000000002", 0, &node_request(20));

    let revision = zk.revision();
    assert_eq!(
        names(&revision, REQUESTS),
        ["100-0000000002", "200-0000000000", "200-0000000001"]
    );
    assert_eq!(findings(&revision), []);
    assert_requeue_is_refused(&revision, REQUESTS);
    assert_release_is_refused(&revision, "/b/nodes/0000000000/lock", "deletes the node");

    let revised = at("/b/requests/200-0000000001");
    let mut record = zk.tree.get(&revised).unwrap().record();
    record.data = node_request(0).into();
    record.stat.version += 1;
    zk.tree.put(&revised, record);
    zk.kazoo("/b/requests-lock/100-0000000002", &[9]);
    // This lock belongs to a request that is gone.
    zk.kazoo("/b/requests-lock/100-0000000007", &[9]);

    let revision = updated(&zk, &revision);
    assert_eq!(
        names(&revision, REQUESTS),
        ["100-0000000002", "200-0000000001", "200-0000000000"]
    );
    assert_eq!(in_flight(&revision, REQUESTS), Some(1));
}

#[test]
fn events_cannot_be_requeued() {
    const EVENTS: &str = "/c/events/tenant/acme/trigger/queue";

    let mut zk = TestTree::default();
    zk.dir("/c/events/tenant/acme/trigger/data");
    zk.create(
        &format!("{EVENTS}/q0000000000"),
        0,
        br#"{"driver_name": "gerrit", "event_data": {}}"#,
    );
    zk.create(
        &format!("{EVENTS}/q0000000001"),
        0,
        br#"{"event_data_path": "/large"}"#,
    );

    let revision = zk.revision();
    assert_eq!(names(&revision, EVENTS), ["q0000000000", "q0000000001"]);
    assert_eq!(findings(&revision), []);
    assert_requeue_is_refused(&revision, EVENTS);
}

#[test]
fn semaphore_lists_its_jobs() {
    let mut zk = TestTree::default();
    let empty = zk.revision();
    zk.create("/d/global-semaphores/free", 0, b"[]");
    zk.create("/d/semaphores/acme/large", 0, &holder_list(200));
    zk.create("/d/semaphores/acme/small", 0, &holder_list(2));

    for revision in [zk.revision(), zk.after(&empty)] {
        let [free, large, small] = all_locks(&revision).try_into().unwrap();
        assert_eq!((free.kind, free.held_by), (LockKind::Semaphore, 0));
        assert_eq!(
            (small.confidence, small.held_by, small.held_since),
            (Confidence::Certain, 2, None)
        );
        assert_eq!(small.holders[1].identity.as_deref(), Some("deploy-1"));
        assert_release_is_refused(&revision, small.path.as_str(), "job semaphore of Zuul");

        // The mirror has only the start of the list.
        assert_eq!(large.confidence, Confidence::Likely);
        assert!((50..200).contains(&large.held_by), "{}", large.held_by);
    }
}

/// Zuul 14.3 keeps its tenant configuration in `system` (`zuul/zk/config_cache.py`).
#[test]
fn only_its_own_children_are_protected_in_its_chroot() {
    let mut zk = TestTree::default();
    zk.dir("/components/fingergw");
    zk.dir("/components/scheduler");
    zk.dir("/system/conf");
    zk.dir("/billing");

    let revision = zk.revision();
    let is_protected = |path: &str| {
        let warnings = check_change(&revision, &at(path)).unwrap();
        matches!(warnings[..], [Warning::Protection { .. }])
    };
    assert!(is_protected("/system/conf"));
    assert!(!is_protected("/billing"));
}

#[test]
fn common_directory_names_are_not_zuul() {
    let mut zk = TestTree::default();
    zk.create("/app/semaphores/acme/small", 0, br#"["a", "b"]"#);
    zk.create("/app/global-semaphores/free", 0, b"[]");
    zk.dir("/app/components/scheduler");
    zk.dir("/app/requests");
    zk.dir("/app/nodes");

    assert_nothing_found(&zk.revision());
}
