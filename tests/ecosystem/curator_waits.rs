//! Curator's clients in the wait graph.

use harness::Peer;
use harness::lock_fixture::matching_lock;
use harness::waits::{acquire_in, assert_no_deadlock, create_object, start_fixture};
use serde_json::json;
use zooscope_protocol::Member;

#[tokio::test]
async fn curator_clients_on_one_host_do_not_deadlock() {
    let (fixture, peer) = start_fixture(Peer::curator).await;
    let first = peer.connect_client("first").await;
    let second = peer.connect_client("second").await;
    let holder = create_object(&peer, "first", "InterProcessMutex", "/host", json!({})).await;
    let waiter = create_object(&peer, "second", "InterProcessMutex", "/host", json!({})).await;
    peer.hold(&holder).await;
    acquire_in(&fixture, &peer, &waiter, "/host", 2).await;

    let lock = matching_lock(&fixture.console, &peer, "/host").await;
    // Reverse DNS may have resolved only one of the clients so far, so compare their addresses.
    let address = |member: &Member| match &member.location {
        Some(location) => Some(location.address.to_string()),
        None => member.identity.clone(),
    };
    assert_eq!(
        address(&lock.holders[0]),
        address(&lock.waiters[0]),
        "both use their host's address"
    );
    assert_no_deadlock(&fixture, &[(&second, &first)]).await;
}

#[tokio::test]
async fn concurrent_readers_both_hold() {
    let (fixture, peer) = start_fixture(Peer::curator).await;
    for client in ["reader 1", "reader 2"] {
        peer.connect_client(client).await;
        let name = create_object(&peer, client, "ReadLock", "/shared", json!({})).await;
        peer.hold(&name).await;
    }

    let lock = matching_lock(&fixture.console, &peer, "/shared").await;
    assert_eq!((lock.held_by, lock.waiter_count), (2, 0));
    assert_no_deadlock(&fixture, &[]).await;
}
