//! Curator's semaphore on a server that deletes its empty containers.

use harness::lock_fixture::{LockFixture, matching_lock};
use harness::zookeeper::options;
use harness::{Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::FindingCode;

#[tokio::test]
async fn semaphore_stays_held_without_its_inner_lock() {
    let mut options = options();
    options
        .java
        .push("-Dznode.container.checkIntervalMs=100".to_owned());
    let base = Fixture::start_with(options, "[thresholds]\nheld_s = [1, 300, 600]\n").await;
    let peer = base.curator().await;
    let fixture = LockFixture { base, peer };
    let peer = &fixture.peer;
    let observer = fixture.base.client().await;

    let path = "/billing";
    let names = fixture
        .create_contenders(path, &["InterProcessSemaphoreV2"; 2], json!({"leases": 1}))
        .await;
    let without_inner_lock = async || {
        eventually("the server deletes `locks`", TIMEOUT, async || {
            let stat = observer.check_stat("/billing/locks").await.unwrap();
            stat.map_or(Ok(()), Err)
        })
        .await;
        matching_lock(fixture.console(), peer, path).await
    };

    peer.hold(&names[0]).await;
    let first = without_inner_lock().await;
    assert_eq!(first.held_by, 1);

    eventually("the attempts are reported", TIMEOUT * 3, async || {
        peer.command(json!({"do": "attempt", "object": names[1], "ms": 1_000}))
            .await;
        let lock = without_inner_lock().await;
        assert_eq!(lock.holders[0].path, first.holders[0].path);
        assert_eq!(lock.held_since, first.held_since);

        let mut codes = lock.findings.iter().map(|finding| finding.code());
        codes
            .find(|code| *code == FindingCode::HeldLong)
            .ok_or("not yet")
    })
    .await;

    fixture.force_release(path, 0).await;
    peer.start_acquiring(&names[1]).await;
    peer.wait_for_state(&names[1], ObjectState::Holding).await;
}
