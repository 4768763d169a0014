//! Forced releases with kazoo.

use harness::lock_fixture::{clause_codes, matching_lock, release_action};
use harness::{ObjectState, zookeeper};
use serde_json::json;
use zooscope_protocol::{Confidence, LockKind, RefusalCode};

use crate::kazoo_recipes::fixture;

#[tokio::test]
async fn released_lock_passes_down_its_queue() {
    let fixture = fixture().await;
    fixture
        .force_release_down_the_queue("/freed/lock", "Lock")
        .await;
}

#[tokio::test]
async fn released_readers_admit_waiting_writer() {
    let fixture = fixture().await;
    fixture.force_release_readers_and_writers().await;
}

#[tokio::test]
async fn released_semaphore_lease_passes_to_next() {
    let fixture = fixture().await;
    let path = "/freed/semaphore";
    let names = fixture
        .create_contenders(path, &["Semaphore"; 4], json!({"leases": 2}))
        .await;
    for name in &names[..2] {
        fixture.peer.hold(name).await;
    }

    let observer = fixture.base.client().await;
    for (index, name) in names[2..].iter().enumerate() {
        fixture.peer.start_acquiring(name).await;
        zookeeper::wait_for_children(&observer, "/freed/semaphore-__lock__", index + 1).await;
    }

    let lock = matching_lock(fixture.console(), &fixture.peer, path).await;
    let inner = fixture
        .console()
        .plan(&release_action(&lock.waiters[0]))
        .await
        .unwrap_err();
    assert!(inner.detail.contains("inner lock"), "{}", inner.detail);

    let old = &lock.holders[0].identity.clone().unwrap();
    fixture.force_release(path, 0).await;
    fixture.release_lost_lock(path, old).await;

    let lock = matching_lock(fixture.console(), &fixture.peer, path).await;
    assert_eq!(
        (lock.held_by, lock.waiter_count),
        (2, 1),
        "all leases are used"
    );
    let old = &lock.holders[0].identity.clone().unwrap();
    fixture.force_release(path, 0).await;
    fixture.release_lost_lock(path, old).await;
    for name in names.iter().filter(|name| *name != old) {
        fixture.peer.release(name).await.unwrap();
    }
}

#[tokio::test]
async fn released_election_has_second_leader() {
    let fixture = fixture().await;
    let path = "/freed/election";
    let names = fixture
        .queue_contenders(path, &["Election"; 3], json!({}))
        .await;
    fixture.force_release(path, 0).await;
    fixture.release_lost_lock(path, &names[0]).await;
    fixture.force_release(path, 0).await;
    fixture.release_lost_lock(path, &names[1]).await;
    fixture.peer.release(&names[2]).await.unwrap();
}

#[tokio::test]
async fn released_lease_passes_to_next_request() {
    let fixture = fixture().await;
    let peer = &fixture.peer;
    for (path, kind, lock_path) in [
        ("/freed/lease", "NonBlockingLease", "/freed/lease"),
        ("/freed/leases", "MultiNonBlockingLease", "/freed/leases/0"),
    ] {
        let names = fixture
            .create_contenders(path, &[kind; 3], json!({"seconds": 600, "count": 1}))
            .await;
        for name in &names[..2] {
            peer.start_acquiring(name).await;
        }

        let lock = fixture.wait_for_order(lock_path, &[&names[0]], &[]).await;
        let (plan, _) = fixture
            .console()
            .execute_action(&release_action(&lock.holders[0]))
            .await;
        assert_eq!(
            clause_codes(&plan),
            [
                "old_holder_not_notified",
                "persistent_holder",
                "unknown_application",
                "no_waiters",
                "waiters_unknown"
            ]
        );
        assert_eq!(
            Some(plan.confirm.expected.as_str()),
            lock_path.rsplit('/').next()
        );
        assert_eq!(
            peer.report().await.get(&names[2]).unwrap().state,
            ObjectState::Idle
        );

        peer.start_acquiring(&names[2]).await;
        let report = peer.report().await;
        let holds = |name: &str| report.get(name).unwrap().holds;
        assert_eq!(
            holds(&names[2]),
            Some(true),
            "{path}: the next request gets the lease"
        );
        assert_eq!(
            holds(&names[0]),
            Some(true),
            "{path}: the old holder does not notice"
        );

        fixture.wait_for_order(lock_path, &[&names[2]], &[]).await;
    }
}

#[tokio::test]
async fn orphaned_persistent_lock_is_released() {
    let fixture = fixture().await;
    let path = "/freed/persistent";
    let peer = &fixture.peer;
    for (name, ephemeral) in [("freed-persistent", false), ("freed-waiter", true)] {
        peer.create_client(name, "Lock", path, json!({"ephemeral": ephemeral}))
            .await;
    }

    peer.hold("freed-persistent").await;
    peer.start_acquiring("freed-waiter").await;
    let lock = fixture
        .wait_for_order(path, &["freed-persistent"], &["freed-waiter"])
        .await;
    peer.command(json!({"do": "end", "client": "freed-persistent"}))
        .await;

    let (plan, _) = fixture
        .console()
        .execute_action(&release_action(&lock.holders[0]))
        .await;
    assert!(clause_codes(&plan).contains(&"persistent_holder"));

    peer.wait_for_state("freed-waiter", ObjectState::Holding)
        .await;
    peer.release("freed-waiter").await.unwrap();
}

#[tokio::test]
async fn orphaned_semaphore_lease_is_released() {
    let fixture = fixture().await;
    let path = "/freed/persistent-semaphore";
    let peer = &fixture.peer;
    let killed = fixture.base.kazoo().await;
    for (peer, name) in [
        (&killed, "m0"),
        (peer, "m1"),
        (peer, "m2"),
        (peer, "m3"),
        (peer, "m4"),
    ] {
        peer.create_client(name, "PersistentSemaphore", path, json!({"leases": 2}))
            .await;
    }

    killed.hold("m0").await;
    peer.hold("m1").await;
    let observer = fixture.base.client().await;
    for (index, name) in ["m2", "m3", "m4"].into_iter().enumerate() {
        peer.start_acquiring(name).await;
        zookeeper::wait_for_children(&observer, "/freed/persistent-semaphore-__lock__", index + 1)
            .await;
    }

    let lock = fixture
        .wait_for_order(path, &["m0", "m1"], &["m2", "m3", "m4"])
        .await;
    assert_eq!(
        (lock.kind, lock.confidence, lock.capacity),
        (LockKind::Semaphore, Confidence::Certain, Some(2))
    );

    // Releasing the inner lock would admit one client too many.
    let inner = fixture
        .console()
        .plan(&release_action(&lock.waiters[0]))
        .await
        .unwrap_err();
    assert!(inner.detail.contains("inner lock"), "{}", inner.detail);

    // Leases of killed clients stay.
    drop(killed);
    fixture.hand_over("m1", &["m2"]).await;

    let lock = fixture
        .wait_for_order(path, &["m0", "m2"], &["m3", "m4"])
        .await;
    let lease = &lock.holders[0];
    assert_eq!(lease.session, None);

    let (plan, _) = fixture
        .console()
        .execute_action(&release_action(lease))
        .await;
    assert_eq!(plan.confirm.expected, "persistent-semaphore");

    peer.wait_for_state("m3", ObjectState::Holding).await;
    fixture.wait_for_order(path, &["m2", "m3"], &["m4"]).await;
    let report = peer.report().await;
    let holding = report
        .0
        .values()
        .filter(|object| object.path == path && object.holds == Some(true));
    assert_eq!(holding.count(), 2, "all leases are used");

    for name in ["m2", "m3", "m4"] {
        peer.wait_for_state(name, ObjectState::Holding).await;
        peer.release(name).await.unwrap();
    }
}

#[tokio::test]
async fn evict_releases_all_locks_of_session() {
    let fixture = fixture().await;
    let peer = &fixture.peer;
    peer.connect_client("holder").await;

    let kinds = ["Lock", "WriteLock", "Semaphore", "Election"];
    let paths = kinds.map(|kind| format!("/evicted/{kind}"));
    for (kind, path) in kinds.iter().zip(&paths) {
        let held = format!("holder{path}");
        let waiter = format!("waiter{path}");
        peer.create(
            "holder",
            &held,
            kind,
            path,
            json!({"leases": 1, "identifier": held}),
        )
        .await;

        peer.hold(&held).await;
        peer.create_client(&waiter, kind, path, json!({"leases": 1}))
            .await;
        peer.start_acquiring(&waiter).await;
    }

    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    for path in &paths {
        fixture
            .console()
            .wait_for_lock(path, |lock| lock.waiter_count == 1)
            .await;
    }

    let plan = fixture.evict(&paths, "holder/evicted/Lock").await;
    assert_eq!(
        (plan.work.deleted_znodes().count(), plan.excluded.len()),
        (4, 0)
    );
    assert_eq!(plan.scope.as_str(), "/evicted/Election");

    for path in &paths {
        fixture
            .release_lost_lock(path, &format!("holder{path}"))
            .await;
    }
    let refused = fixture.console().plan(&plan.work.action).await.unwrap_err();
    assert_eq!(refused.code, RefusalCode::NotHolder);
}
