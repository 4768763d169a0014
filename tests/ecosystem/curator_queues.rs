//! The queues of Curator.

use harness::lock_fixture::{LockFixture, strings};
use harness::{TIMEOUT, eventually};
use serde_json::{Value, json};
use zooscope_protocol::QueueKind;

use crate::curator_recipes::fixture;

/// Adds items to a queue. Each item is a pair of its data and the options for the command `put`.
async fn put_items(
    fixture: &LockFixture,
    path: &str,
    kind: &str,
    queue_options: Value,
    items: &[(&str, Value)],
) {
    let name = format!("{path} producer");
    fixture
        .peer
        .create_client(&name, kind, path, queue_options)
        .await;

    for (number, (data, options)) in items.iter().enumerate() {
        fixture.peer.put_with(&name, data, options.clone()).await;
        // Items are added in the background, so wait for each.
        fixture.console().wait_for_items(path, number + 1).await;
    }
}

async fn assert_consumed_in_order(
    fixture: &LockFixture,
    path: &str,
    kind: &str,
    expected: &[&str],
) {
    let shown = fixture.item_texts(path).await;
    assert_eq!(
        shown[..expected.len()],
        *expected,
        "without Curator's framing, in the order of the recipe"
    );

    let name = format!("{path} consumer");
    fixture
        .peer
        .create_client(&name, kind, path, json!({"consumes": true}))
        .await;
    assert_eq!(fixture.take_items(&name, expected.len()).await, expected);
}

#[tokio::test]
async fn queue_is_first_in_first_out() {
    let fixture = fixture().await;
    let path = "/curator/queues/plain";
    let items = ["first", "second", "third"].map(|data| (data, json!({})));
    put_items(fixture, path, "DistributedQueue", json!({}), &items).await;

    let queue = fixture.wait_for_depth(path, 3, None).await.queue;
    assert_eq!(queue.kind, QueueKind::Fifo);
    assert!(
        queue
            .recipe
            .0
            .contains(&"curator.DistributedQueue".to_owned()),
        "{}",
        queue.recipe
    );
    assert_consumed_in_order(
        fixture,
        path,
        "DistributedQueue",
        &["first", "second", "third"],
    )
    .await;

    fixture.wait_for_depth(path, 0, None).await;
}

#[tokio::test]
async fn id_queue_keeps_order() {
    let fixture = fixture().await;
    let path = "/curator/queues/by-id";
    let items = [("first", "zebra"), ("second", "ant"), ("third", "ant")];
    let items = items.map(|(data, id)| (data, json!({"item": id})));
    put_items(fixture, path, "DistributedIdQueue", json!({}), &items).await;
    assert_eq!(
        fixture.wait_for_depth(path, 3, None).await.queue.kind,
        QueueKind::Id
    );
    assert_consumed_in_order(
        fixture,
        path,
        "DistributedIdQueue",
        &["first", "second", "third"],
    )
    .await;

    fixture.wait_for_depth(path, 0, None).await;
}

#[tokio::test]
async fn priority_queue_is_shown_in_consumption_order() {
    let fixture = fixture().await;
    let path = "/curator/queues/priority";
    let items = [
        ("normal", 5),
        ("urgent", -3),
        ("low", 1000),
        ("zero", 0),
        ("normal too", 5),
        ("lowest", i32::MAX),
    ];
    let items = items.map(|(data, priority)| (data, json!({"priority": priority})));
    put_items(fixture, path, "DistributedPriorityQueue", json!({}), &items).await;

    assert_eq!(
        fixture.wait_for_depth(path, 6, None).await.queue.kind,
        QueueKind::Priority
    );

    let priorities: Vec<_> = fixture
        .console()
        .items(path)
        .await
        .iter()
        .map(|item| item.priority.unwrap())
        .collect();
    assert_eq!(priorities, [-3, 0, 5, 5, 1000, i64::from(i32::MAX)]);

    let order = ["urgent", "zero", "normal", "normal too", "low", "lowest"];
    assert_consumed_in_order(fixture, path, "DistributedPriorityQueue", &order).await;
    fixture.wait_for_depth(path, 0, None).await;
}

#[tokio::test]
async fn delay_queue_keeps_items_until_due() {
    let fixture = fixture().await;
    let path = "/curator/queues/delay";
    let now = harness::clock::now().0;
    let times = [
        ("later", 3_600_000),
        ("second", -1_000),
        ("first", -60_000),
        ("third", -500),
    ];
    let items = times.map(|(data, delay)| (data, json!({"at_ms": now + delay})));
    put_items(fixture, path, "DistributedDelayQueue", json!({}), &items).await;

    assert_eq!(
        fixture.wait_for_depth(path, 4, None).await.queue.kind,
        QueueKind::Delay
    );

    let items = fixture.console().items(path).await;
    let due: Vec<_> = items
        .iter()
        .map(|item| item.not_before.unwrap().0 - now)
        .collect();
    assert_eq!(due, [-60_000, -1_000, -500, 3_600_000]);
    assert_consumed_in_order(
        fixture,
        path,
        "DistributedDelayQueue",
        &["first", "second", "third"],
    )
    .await;
    fixture.wait_for_depth(path, 1, None).await;
    assert_eq!(fixture.item_texts(path).await, ["later"]);
}

#[tokio::test]
async fn simple_queue_shows_raw_data() {
    let fixture = fixture().await;
    let path = "/curator/queues/simple";
    let items = ["first", "second"].map(|data| (data, json!({})));
    put_items(fixture, path, "SimpleDistributedQueue", json!({}), &items).await;

    let queue = fixture.wait_for_depth(path, 2, None).await.queue;
    assert!(
        queue
            .recipe
            .0
            .contains(&"curator.SimpleDistributedQueue".to_owned()),
        "{}",
        queue.recipe
    );
    assert_consumed_in_order(
        fixture,
        path,
        "SimpleDistributedQueue",
        &["first", "second"],
    )
    .await;

    fixture.wait_for_depth(path, 0, None).await;
}

#[tokio::test]
async fn item_with_lock_is_in_flight() {
    let fixture = fixture().await;
    let path = "/curator/queues/locked";
    let peer = &fixture.peer;
    let lock_path = format!("{path}-locks");
    let items = ["first", "second", "poison"].map(|data| (data, json!({})));
    put_items(
        fixture,
        path,
        "DistributedQueue",
        json!({"lock_path": lock_path}),
        &items,
    )
    .await;

    // An empty directory is not recognised as the lock path of the queue.
    fixture.wait_for_depth(path, 3, None).await;
    let session = peer.connect_client("locked consumer").await;
    let consumes = json!({"lock_path": lock_path, "consumes": true, "waits": true});
    peer.create(
        "locked consumer",
        "locked consumer",
        "DistributedQueue",
        path,
        consumes,
    )
    .await;

    for (done, data) in ["first", "second"].into_iter().enumerate() {
        assert_eq!(fixture.take_items("locked consumer", 1).await, [data]);
        let queue = fixture
            .wait_for_depth(path, 3 - done as u32, Some(1))
            .await
            .queue;
        assert_eq!(queue.consumers, Some(1));

        let items = fixture.console().items(path).await;
        assert_eq!(
            items[0].taken_by.map(|session| session.to_string()),
            Some(session.clone())
        );
        assert!(
            items[1..].iter().all(|item| item.taken_by.is_none()),
            "{items:?}"
        );
        peer.finish("locked consumer").await;
    }

    fixture.assert_not_recognised(&lock_path).await;
    // A failed item is added again as a new one.
    assert_eq!(fixture.take_items("locked consumer", 1).await, ["poison"]);

    fixture.wait_for_depth(path, 1, Some(1)).await;
    let before = fixture.console().items(path).await[0].sequence;
    peer.command(json!({"do": "give_back", "object": "locked consumer"}))
        .await;
    assert_eq!(
        fixture.take_items("locked consumer", 1).await,
        ["poison"],
        "it is taken again immediately"
    );

    // Wait until the console has seen the consumer take this item. Once the queue is empty, the
    // console remembers its lock path only if it saw the lock of the last item.
    eventually("it is a new item, and taken", TIMEOUT, async || {
        let items = fixture.console().items(path).await;
        if items.len() == 1 && items[0].sequence > before && items[0].taken_by.is_some() {
            Ok(())
        } else {
            Err(items)
        }
    })
    .await;
    peer.finish("locked consumer").await;
    fixture.wait_for_depth(path, 0, Some(0)).await;
}

#[tokio::test]
async fn sharded_queue_is_shown_as_separate_queues() {
    let fixture = fixture().await;
    let path = "/curator/queues/sharded";
    let leader = "/curator/queues/sharder";
    let peer = &fixture.peer;
    let session = peer
        .create_client(
            "sharder",
            "QueueSharder",
            path,
            json!({"leader_path": leader}),
        )
        .await;

    for data in ["first", "second"] {
        peer.put("sharder", data).await;
    }

    let reply = peer
        .command(json!({"do": "shards", "object": "sharder"}))
        .await;
    let [shard] = strings(&reply["shards"])[..] else {
        panic!("one shard: {reply}")
    };

    fixture.wait_for_depth(shard, 2, None).await;
    assert_eq!(fixture.item_texts(shard).await, ["first", "second"]);
    fixture.assert_not_recognised(path).await;

    let lock = fixture
        .console()
        .wait_for_lock(leader, |lock| lock.held_by == 1)
        .await;
    assert_eq!(lock.holders[0].session.unwrap().to_string(), session);
}
