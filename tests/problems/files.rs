//! `zooscope problems --from` on the files of a real server.

use std::time::Duration;

use harness::console::run_command;
use harness::waits::{acquire_in, create_object, start_fixture};
use harness::{ObjectState, Peer, count_up, zookeeper};
use serde_json::json;

/// How long the deadlock lasts. A cycle becomes a deadlock after 30 seconds and an incident after
/// ten more, and shorter problems are not recorded.
const DEADLOCK_DURATION: Duration = Duration::from_secs(46);

#[tokio::test]
async fn deadlock_long_before_the_end_is_listed() {
    let (mut fixture, peer) = start_fixture(Peer::kazoo).await;
    let lock = async |name, path| create_object(&peer, name, "Lock", path, json!({})).await;

    for (name, path) in [
        ("ann", "/cycle/a"),
        ("bob", "/cycle/b"),
        ("cid", "/chain/a"),
        ("dan", "/chain/b"),
    ] {
        peer.connect_client(name).await;
        peer.hold(&lock(name, path).await).await;
    }
    for (name, path) in [
        ("cid", "/chain/b"),
        ("ann", "/cycle/b"),
        ("bob", "/cycle/a"),
    ] {
        acquire_in(&fixture, &peer, &lock(name, path).await, path, 2).await;
    }

    tokio::time::sleep(DEADLOCK_DURATION).await;
    for (holder, waiter) in [
        ("dan@/chain/b", "cid@/chain/b"),
        ("bob@/cycle/b", "ann@/cycle/b"),
        ("ann@/cycle/a", "bob@/cycle/a"),
    ] {
        peer.release(holder).await.unwrap();
        peer.wait_for_state(waiter, ObjectState::Holding).await;
    }

    // Many later transactions move the deadlock far away from the end of the logs.
    let client = fixture.client().await;
    zookeeper::put(&client, "/counter", b"").await;
    count_up(&client).await;
    fixture.zookeeper.kill9();

    let data = fixture.zookeeper.directory().join("data");
    let (_, output) = run_command(&["problems", "--all", "--from", data.to_str().unwrap()]).await;
    assert!(output.contains("Deadlock: /cycle/a, /cycle/b"), "{output}");
    assert!(!output.contains("Deadlock: /chain"), "{output}");
}
