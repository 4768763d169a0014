//! Cures for stuck locks.

use std::time::Duration;

use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options, create_sequential, options};
use harness::{Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::json;
use zookeeper_client::EventType;
use zooscope_protocol::remedy::Remedy;
use zooscope_protocol::{Action, RefusalCode};

use crate::lock_fixture::{LockFixture, clause_codes, release_action};
use crate::{curator_recipes, kazoo_recipes};

async fn wait_for_cure(fixture: &LockFixture, path: &str, limit: Duration) -> Remedy {
    eventually(&format!("a cure of {path} is offered"), limit, async || {
        let cures = fixture.console().lock(path).await.and_then(|lock| lock.cures).unwrap_or_default();
        cures.into_iter().next().ok_or(())
    })
    .await
}

/// Reports a wedged semaphore after seconds.
async fn start_with_short_threshold() -> LockFixture {
    let options = Options { admin_server: true, ..options() };
    let base = Fixture::start_with(options, "[thresholds]\nwedged_s = 3\n").await;
    let peer = base.curator().await;
    LockFixture { base, peer }
}

#[tokio::test]
async fn cure_frees_wedged_semaphore() {
    let fixture = &start_with_short_threshold().await;
    let (path, peer) = ("/cured/semaphore", &fixture.peer);
    let names = fixture.create_contenders(path, &["InterProcessSemaphoreV2"; 3], json!({"leases": 1})).await;
    curator_recipes::queue_for_leases(fixture, path, &names, 1).await;
    let lock = curator_recipes::wait_for_pending_lease(fixture, path).await;
    // Deleting the first znode of the inner lock is what wedges the semaphore.
    let observer = fixture.base.client().await;
    let session = lock.waiters[0].session;
    let contenders = zookeeper::wait_for_children(&observer, &format!("{path}/locks"), 2).await;
    for contender in contenders {
        let contender = format!("{path}/locks/{contender}");
        let owner = observer.check_stat(&contender).await.unwrap().map(|stat| stat.ephemeral_owner);
        if owner == session.map(|session| session.0) {
            observer.delete(&contender, None).await.unwrap();
        }
    }
    zookeeper::wait_for_children(&observer, &format!("{path}/leases"), 3).await;
    peer.release(&names[0]).await.unwrap();
    zookeeper::wait_for_children(&observer, &format!("{path}/leases"), 2).await;
    let cure = wait_for_cure(fixture, path, Duration::from_secs(15)).await;
    for name in &names[1..] {
        let state = peer.report().await.get(name).unwrap().state;
        assert_eq!(state, ObjectState::Waiting, "the semaphore is wedged");
    }
    let (plan, _) = fixture.console().execute_action(&Action::Cure(cure.target.unwrap())).await;
    assert_eq!(clause_codes(&plan), ["cure", "no_undo", "counts_again", "queues_again"]);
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

#[tokio::test]
async fn cure_wakes_reader_waiting_for_later_writer() {
    let fixture = kazoo_recipes::fixture().await;
    let (path, peer) = ("/cured/readers", &fixture.peer);
    // kazoo before 2.9 leaves a reader like this: it is first in the queue, and watches the writer behind it.
    let reader = fixture.base.client().await;
    zookeeper::put(&reader, path, b"").await;
    let contender = format!("{path}/{}__rlock__", "5e".repeat(16));
    let contender = create_sequential(&reader, &EPHEMERAL_SEQUENTIAL, &contender, b"old reader").await;
    let names = fixture.create_contenders(path, &["WriteLock"], json!({})).await;
    peer.start_acquiring(&names[0]).await;
    let observer = fixture.base.client().await;
    let members = zookeeper::wait_for_children(&observer, path, 2).await;
    let writer = members.iter().find(|name| name.contains("__lock__")).unwrap();
    let (_, _, watcher) = reader.get_and_watch_data(&format!("{path}/{writer}")).await.unwrap();

    let lock = fixture.console().wait_for_lock(path, |lock| lock.blocked == 1).await;
    let waiter = &lock.waiters[0];
    let refused = fixture.console().plan(&release_action(waiter)).await.unwrap_err();
    assert_eq!(refused.code, RefusalCode::NotHolder, "waiters cannot be released");
    let cure = wait_for_cure(fixture, path, Duration::from_secs(20)).await;
    assert!(cure.offered && cure.why.contains("kazoo before 2.9"), "{cure:?}");
    let findings = fixture.console().lock(path).await.unwrap().lock.findings;
    assert!(findings.iter().any(|finding| finding.code == "watches_later"), "{findings:?}");
    let (plan, _) = fixture.console().execute_action(&Action::Cure(cure.target.unwrap())).await;
    assert_eq!(clause_codes(&plan), ["cure", "no_undo", "reader_goes_on", "queues_again"]);
    let event = tokio::time::timeout(TIMEOUT, watcher.changed()).await.expect("the reader is notified");
    assert_eq!(event.event_type, EventType::NodeDeleted);
    // The writer still waits for the reader.
    assert_eq!(peer.report().await.get(&names[0]).unwrap().state, ObjectState::Waiting);
    reader.delete(&contender, None).await.unwrap();
    peer.wait_for_state(&names[0], ObjectState::Holding).await;
    peer.release(&names[0]).await.unwrap();
}
