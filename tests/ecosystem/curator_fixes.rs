//! The fix for a wedged semaphore of Curator.

use std::time::Duration;

use harness::lock_fixture::wait_for_fix;
use harness::lock_fixture::{LockFixture, clause_codes};
use harness::zookeeper::{self, options};
use harness::{Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::Action;

use crate::curator_recipes;

/// Starts a fixture whose console reports a wedged semaphore after three seconds.
async fn start_with_short_threshold() -> LockFixture {
    let base = Fixture::start_with(options(), "[thresholds]\nwedged_s = 3\n").await;
    let peer = base.curator().await;
    LockFixture { base, peer }
}

#[tokio::test]
async fn fix_frees_wedged_semaphore() {
    let fixture = &start_with_short_threshold().await;
    let path = "/fixed/semaphore";
    let peer = &fixture.peer;
    let names = fixture
        .create_contenders(path, &["InterProcessSemaphoreV2"; 3], json!({"leases": 1}))
        .await;
    curator_recipes::queue_for_leases(fixture, path, &names, 1).await;

    let lock = curator_recipes::wait_for_pending_lease(fixture, path).await;
    // Deleting the first znode of the inner lock is what wedges the semaphore.
    let observer = fixture.base.client().await;
    let session = lock.waiters[0].session;
    let contenders = zookeeper::wait_for_children(&observer, &format!("{path}/locks"), 2).await;
    for contender in contenders {
        let contender = format!("{path}/locks/{contender}");
        let owner = observer
            .check_stat(&contender)
            .await
            .unwrap()
            .map(|stat| stat.ephemeral_owner);
        if owner == session.map(|session| session.0) {
            observer.delete(&contender, None).await.unwrap();
        }
    }

    zookeeper::wait_for_children(&observer, &format!("{path}/leases"), 3).await;
    peer.release(&names[0]).await.unwrap();
    zookeeper::wait_for_children(&observer, &format!("{path}/leases"), 2).await;

    let fix = wait_for_fix(fixture, path, Duration::from_secs(15)).await;
    for name in &names[1..] {
        let state = peer.report().await.get(name).unwrap().state;
        assert_eq!(state, ObjectState::Waiting, "the semaphore is wedged");
    }

    let (plan, _) = fixture
        .console()
        .execute_action(&Action::Fix(fix.target.unwrap()))
        .await;
    assert_eq!(
        clause_codes(&plan),
        [
            "lock_blocked",
            "no_undo",
            "pending_lease_acquired",
            "queues_again"
        ]
    );

    let first = eventually("one client acquires a lease", TIMEOUT, async || {
        let report = peer.report().await;
        let holds = |name: &&String| report.get(name).unwrap().state == ObjectState::Holding;
        names[1..].iter().find(holds).cloned().ok_or(())
    })
    .await;

    peer.release(&first).await.unwrap();
    let second = names[1..].iter().find(|name| **name != first).unwrap();
    peer.wait_for_state(second, ObjectState::Holding).await;
    fixture.verified_lock(path).await;
    peer.release(second).await.unwrap();
}
