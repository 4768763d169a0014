//! An aiozk party whose members are called `worker` has the same znodes as aiozk's double barrier.
//! Only the watches tell the two apart.

use harness::lock_fixture::identities;
use harness::{Fixture, Peer, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::LockKind;

#[tokio::test]
async fn party_has_members_and_barrier_has_waiters() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let peer = Peer::aiozk(&fixture.zookeeper.connect()).await;
    let join = async |name: &str| {
        let command = json!({"do": "join", "path": "/a", "name": name});
        peer.command(command).await
    };
    let enter = json!({"do": "enter", "path": "/b", "count": 3});

    for _ in 0..2 {
        join("worker").await;
        peer.command(enter.clone()).await;
    }

    let barrier = console
        .wait_for_lock("/b", |lock| lock.waiter_count == 2)
        .await;
    assert_eq!((barrier.kind, barrier.held_by), (LockKind::Barrier, 0));
    assert_eq!(peer.command(json!({"do": "hello"})).await["entered"], 0);

    // The console answers a request for a lock only after it has queried the lock's watches.
    let party = console.wait_for_lock("/a", |lock| lock.held_by == 2).await;
    assert_eq!((party.kind, party.waiter_count), (LockKind::Group, 0));

    join("web").await;
    let party = console.wait_for_lock("/a", |lock| lock.held_by == 3).await;
    assert_eq!(identities(&party.holders), ["worker", "worker", "web"]);
    assert_eq!(party.findings, []);

    peer.command(enter).await;
    eventually("all have passed the barrier", TIMEOUT, async || {
        let state = peer.command(json!({"do": "hello"})).await;
        (state["entered"] == 3).then_some(()).ok_or(state)
    })
    .await;

    let barrier = console.wait_for_lock("/b", |lock| lock.held_by == 3).await;
    assert_eq!((barrier.kind, barrier.waiter_count), (LockKind::Barrier, 0));
}
