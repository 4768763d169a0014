//! Fixes for stuck locks.

use std::time::Duration;

use harness::lock_fixture::wait_for_fix;
use harness::lock_fixture::{clause_codes, release_action};
use harness::waits::wait_for_finding;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, create_sequential, options};
use harness::{Fixture, ObjectState, TIMEOUT};
use serde_json::json;
use zookeeper_client::EventType;
use zooscope_protocol::{Action, FindingCode, RefusalCode, Severity};

use crate::kazoo_recipes;

#[tokio::test]
async fn fix_wakes_reader_waiting_for_later_writer() {
    let fixture = kazoo_recipes::fixture().await;
    let path = "/fixed/readers";
    let peer = &fixture.peer;

    // kazoo before 2.9 leaves a reader like this: it is first in the queue, and watches the writer
    // behind it.
    let reader = fixture.base.client().await;
    zookeeper::put(&reader, path, b"").await;

    let contender = format!("{path}/{}__rlock__", "5e".repeat(16));
    let contender =
        create_sequential(&reader, &EPHEMERAL_SEQUENTIAL, &contender, b"old reader").await;
    let names = fixture
        .create_contenders(path, &["WriteLock"], json!({}))
        .await;
    peer.start_acquiring(&names[0]).await;

    let observer = fixture.base.client().await;
    let members = zookeeper::wait_for_children(&observer, path, 2).await;
    let writer = members
        .iter()
        .find(|name| name.contains("__lock__"))
        .unwrap();
    let (_, _, watcher) = reader
        .get_and_watch_data(&format!("{path}/{writer}"))
        .await
        .unwrap();

    let lock = fixture
        .console()
        .wait_for_lock(path, |lock| lock.waiter_count == 1)
        .await;
    let waiter = &lock.waiters[0];
    let refused = fixture
        .console()
        .plan(&release_action(waiter))
        .await
        .unwrap_err();
    assert_eq!(
        refused.code,
        RefusalCode::NotHolder,
        "waiters cannot be released"
    );

    let fix = wait_for_fix(fixture, path, Duration::from_secs(20)).await;
    assert!(
        fix.offered && fix.why.to_string().contains("kazoo before 2.9"),
        "{fix:?}"
    );

    let findings = fixture.console().lock(path).await.unwrap().lock.findings;
    assert!(
        findings
            .iter()
            .any(|finding| finding.code() == FindingCode::WatchesSuccessor),
        "{findings:?}"
    );

    let (plan, _) = fixture
        .console()
        .execute_action(&Action::Fix(fix.target.unwrap()))
        .await;
    assert_eq!(
        clause_codes(&plan),
        ["lock_blocked", "no_undo", "reader_acquires", "queues_again"]
    );

    let event = tokio::time::timeout(TIMEOUT, watcher.changed())
        .await
        .expect("the reader is notified");
    assert_eq!(event.event_type, EventType::NodeDeleted);

    // The writer still waits for the reader.
    assert_eq!(
        peer.report().await.get(&names[0]).unwrap().state,
        ObjectState::Waiting
    );

    reader.delete(&contender, None).await.unwrap();
    peer.wait_for_state(&names[0], ObjectState::Holding).await;
    peer.release(&names[0]).await.unwrap();
}

#[tokio::test]
async fn stuck_locks_without_a_queue_are_found() {
    let config = "[thresholds]\nheld_s = [1, 1, 1]\nwedged_s = 2\n";
    let fixture = Fixture::start_with(options(), config).await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;

    // The semaphore `/slots` has two free leases, but a forgotten contender holds its inner lock,
    // so the worker cannot get one.
    zookeeper::put(&client, "/slots", b"2").await;
    zookeeper::put(&client, "/slots-__lock__", b"").await;
    let prefix = format!("/slots-__lock__/{}__lock__", "5e".repeat(16));
    let forgotten = create_sequential(&client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await;
    kazoo
        .create_client("worker", "Semaphore", "/slots", json!({"leases": 2}))
        .await;
    kazoo.start_acquiring("worker").await;

    // Both locks are held for long and have no waiters. Only `/wanted` is a problem, because a
    // client keeps trying to get it without queueing.
    kazoo.hold_lock("holder", "/wanted").await;
    kazoo.hold_lock("alone", "/quiet").await;
    kazoo
        .create_client("cron", "Lock", "/wanted", json!({}))
        .await;
    let try_lock = async {
        loop {
            let reply = kazoo.command(json!({"do": "try", "object": "cron"})).await;
            assert_eq!(reply["acquired"], false);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let turned_away = tokio::select! {
        finding = wait_for_finding(console, FindingCode::HeldLong, "/wanted") => finding,
        () = try_lock => unreachable!("the attempts never end"),
    };
    assert_eq!(turned_away.severity, Severity::Warn);
    assert_eq!(console.lock("/quiet").await.unwrap().lock.findings, []);

    let blocked = wait_for_finding(console, FindingCode::BlockedSemaphore, "/slots").await;
    assert_eq!(blocked.members[0].as_str(), forgotten);

    let target = console.wait_for_target(&forgotten).await;
    console.execute_action(&Action::Fix(target)).await;
    kazoo.wait_for_state("worker", ObjectState::Holding).await;
}
