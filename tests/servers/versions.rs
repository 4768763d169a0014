//! The main features with the other ZooKeeper versions that have recursive watches.

use std::time::Duration;

use harness::history::{block_lock, wait_for_recording};
use harness::lock_fixture::{LockFixture, release_action};
use harness::queue_fixture::requeue_action;
use harness::tree::assert_matches_tree;
use harness::{Console, Fixture, TIMEOUT, zookeeper};
use serde_json::json;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::event::ContenderEnd;

use crate::sessions::assert_sources_match_socket;

#[tokio::test]
async fn zookeeper_3_6_works() {
    assert_main_features_work("3.6.4").await;
}

#[tokio::test]
async fn zookeeper_3_8_works() {
    assert_main_features_work("3.8.6").await;
}

#[tokio::test]
async fn zookeeper_3_10_works() {
    assert_main_features_work("3.10.0").await;
}

#[tokio::test]
async fn zookeeper_of_debian_works() {
    assert_main_features_work("debian").await;
}

/// Before ZooKeeper 3.9, only the order of the events connects a commit marker with its deletion.
#[tokio::test]
async fn zookeeper_3_8_shows_the_release_of_another_console() {
    let fixture = Fixture::start_with(zookeeper::version("3.8.6"), "").await;
    let other = Console::start_live(&fixture.zookeeper.connect()).await;
    let clients = [fixture.client().await, fixture.client().await];
    wait_for_recording(&other).await;

    block_lock(&clients, "/lock").await;
    other
        .wait_for_lock("/lock", |lock| lock.waiter_count == 1)
        .await;
    let holder = fixture.console.wait_for_holder("/lock").await;
    fixture
        .console
        .execute_action(&release_action(&holder))
        .await;

    let is_forced = |timeline: &LockTimeline| {
        let mut contenders = timeline.contenders.iter();
        contenders.any(|contender| contender.end == Some(ContenderEnd::ConsoleAction))
    };
    other
        .wait_for_json("/clusters/test/history/lock?path=/lock", is_forced)
        .await;
}

#[tokio::test]
async fn zookeeper_3_6_reports_sessions() {
    assert_sources_match_socket(zookeeper::version("3.6.4")).await;
}

#[tokio::test]
async fn zookeeper_3_10_reports_sessions() {
    assert_sources_match_socket(zookeeper::version("3.10.0")).await;
}

#[tokio::test]
async fn zookeeper_of_debian_reports_sessions() {
    assert_sources_match_socket(zookeeper::version("debian")).await;
}

async fn assert_main_features_work(version: &str) {
    let base = Fixture::start_with(zookeeper::version(version), "").await;
    let mut fixture = LockFixture {
        peer: base.kazoo().await,
        base,
    };
    let reply = fixture
        .base
        .zookeeper
        .four_letter_word("srvr")
        .await
        .unwrap();
    let running = reply.lines().next().unwrap();
    assert!(
        version == "debian" || running.contains(version),
        "{running}"
    );

    harness::print_line(running);

    assert_locks_work(&fixture).await;
    assert_queues_work(&fixture).await;
    assert_mirror_survives_restart(&mut fixture.base).await;
    fixture.console().assert_no_panic();
}

async fn assert_locks_work(fixture: &LockFixture) {
    let names = fixture
        .queue_contenders("/lock", &["Lock"; 3], json!({}))
        .await;
    let lock = fixture.verified_lock("/lock").await;
    assert_eq!((lock.held_by, lock.waiter_count), (1, 2));

    fixture.hand_over(&names[0], &[&names[1]]).await;
    fixture
        .wait_for_order("/lock", &[&names[1]], &[&names[2]])
        .await;

    fixture
        .force_release_down_the_queue("/released", "Lock")
        .await;
}

async fn assert_queues_work(fixture: &LockFixture) {
    fixture
        .peer
        .create_client("queue", "Queue", "/queue", json!({}))
        .await;
    for data in ["one", "two", "three"] {
        fixture.peer.put("queue", data).await;
    }

    let items = fixture.console().wait_for_items("/queue", 3).await;
    fixture
        .console()
        .execute_action(&requeue_action(&items[0]))
        .await;

    assert_eq!(
        fixture.take_items("queue", 3).await,
        ["two", "three", "one"]
    );
}

async fn assert_mirror_survives_restart(fixture: &mut Fixture) {
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/tree/wide", "n", 2_000, b"data").await;
    zookeeper::put(&client, "/tree/a/b/c", b"old").await;
    assert_matches_tree(&fixture.console, &client, "/tree", TIMEOUT).await;

    fixture.zookeeper.restart().await.unwrap();
    let client = fixture.client().await;
    zookeeper::put(&client, "/tree/a/b/c", b"changed").await;
    client.delete("/tree/wide/n000007", None).await.unwrap();
    assert_matches_tree(&fixture.console, &client, "/tree", Duration::from_secs(60)).await;
    fixture.console.wait_until_live(TIMEOUT).await;
}
