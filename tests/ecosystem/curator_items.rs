//! Item actions on Curator queues.

use std::time::Duration;

use harness::queue_fixture::{count_items, dead_letter_action, requeue_action};
use harness::waits::wait_for_finding;
use harness::zookeeper::options;
use harness::{Fixture, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::action::{Due, Put, QueueEnd, Requeue};
use zooscope_protocol::audit::AuditAction;
use zooscope_protocol::{Action, Bytes, FindingCode, Outcome, Target};

#[tokio::test]
async fn curator_honours_changed_priority_time_and_order() {
    let fixture = Fixture::start().await;
    let curator = fixture.curator().await;
    let console = &fixture.console;
    curator.connect_client("p").await;

    let now = zooscope::clock::now().0;
    let later = json!({"at_ms": now + 3_600_000});
    for (object, kind, data) in [
        (
            "fifo",
            "DistributedQueue",
            [("a", json!({})), ("b", json!({})), ("c", json!({}))],
        ),
        (
            "priority",
            "DistributedPriorityQueue",
            [
                ("a", json!({"priority": 1})),
                ("b", json!({"priority": 2})),
                ("c", json!({"priority": 3})),
            ],
        ),
        (
            "delay",
            "DistributedDelayQueue",
            [("a", later.clone()), ("b", later.clone()), ("c", later)],
        ),
    ] {
        let path = format!("/order/{object}");
        curator.create("p", object, kind, &path, json!({})).await;
        for (number, (data, options)) in data.into_iter().enumerate() {
            curator.put_with(object, data, options).await;
            console.wait_for_items(&path, number + 1).await;
        }
    }

    let last = console
        .wait_for_items("/order/priority", 3)
        .await
        .pop()
        .unwrap();
    let requeue = Requeue {
        priority: Some(-7),
        ..Target::from(&last).into()
    };
    console.execute_action(&Action::Requeue(requeue)).await;

    let last = console
        .wait_for_items("/order/delay", 3)
        .await
        .pop()
        .unwrap();
    let requeue = Requeue {
        not_before: Some(Due::Now),
        ..Target::from(&last).into()
    };
    console.execute_action(&Action::Requeue(requeue)).await;

    // Make room for a lower sequence number.
    let fifo = console.wait_for_items("/order/fifo", 3).await;
    console
        .execute_action(&Action::Delete(Target::from(&fifo[0])))
        .await;

    let fifo = console.wait_for_items("/order/fifo", 2).await;
    let head = Requeue {
        to: QueueEnd::Head,
        ..Target::from(&fifo[1]).into()
    };
    console.execute_action(&Action::Requeue(head)).await;

    curator.connect_client("c").await;
    for (object, kind, expected) in [
        ("fifo", "DistributedQueue", vec!["c", "b"]),
        ("priority", "DistributedPriorityQueue", vec!["c", "a", "b"]),
        ("delay", "DistributedDelayQueue", vec!["c"]),
    ] {
        let consumer = format!("{object} consumer");
        curator
            .create(
                "c",
                &consumer,
                kind,
                &format!("/order/{object}"),
                json!({"consumes": true}),
            )
            .await;

        for expected in expected {
            assert_eq!(curator.take(&consumer).await, expected, "{object}");
        }
    }

    assert_eq!(
        console.wait_for_items("/order/delay", 2).await.len(),
        2,
        "the others are not due yet"
    );
}

#[tokio::test]
async fn added_item_is_consumed_by_each_library() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let curator = fixture.curator().await;
    let console = &fixture.console;
    let now = zooscope::clock::now().0;
    for (peer, kind, first) in [
        (&kazoo, "Queue", json!({})),
        (&kazoo, "LockingQueue", json!({})),
        (&curator, "DistributedQueue", json!({})),
        (&curator, "DistributedIdQueue", json!({"item": "first"})),
        (&curator, "DistributedPriorityQueue", json!({"priority": 5})),
        (
            &curator,
            "DistributedDelayQueue",
            json!({"at_ms": now - 60_000}),
        ),
        (&curator, "SimpleDistributedQueue", json!({})),
    ] {
        let path = format!("/put/{kind}");
        peer.create_client(kind, kind, &path, json!({})).await;
        peer.put_with(kind, "first", first).await;
        console.wait_for_items(&path, 1).await;

        let id = (kind == "DistributedIdQueue").then(|| "a/test".to_owned());
        let queue = zooscope_protocol::ZnodePath::parse(&path).unwrap();
        let data = Bytes(b"put in".to_vec());
        let action = Action::Put(Put {
            queue,
            data,
            priority: None,
            not_before: None,
            id,
        });
        console.execute_action(&action).await;
        console.wait_for_items(&path, 2).await;

        let consumer = format!("{kind} consumer");
        if peer.library == "curator" {
            peer.create(kind, &consumer, kind, &path, json!({"consumes": true}))
                .await;
        }

        let consumer = if peer.library == "curator" {
            consumer.as_str()
        } else {
            kind
        };
        let mut taken = Vec::new();

        for _ in 0..2 {
            taken.push(
                peer.take(consumer)
                    .await
                    .as_str()
                    .unwrap_or("nothing")
                    .to_owned(),
            );
            if kind == "LockingQueue" {
                peer.finish(kind).await;
            }
        }
        taken.sort();
        assert_eq!(taken, ["first", "put in"], "{kind}");
    }
}

#[tokio::test]
async fn requeued_curator_item_keeps_framing() {
    let fixture = Fixture::start().await;
    let curator = fixture.curator().await;
    let client = fixture.client().await;
    curator
        .create_client("q", "DistributedQueue", "/cq", json!({}))
        .await;
    for data in ["one", "two"] {
        curator.put("q", data).await;
    }

    let item = fixture.console.wait_for_items("/cq", 2).await.remove(0);
    let (data, _) = client.get_data(item.path.as_str()).await.unwrap();
    let (_, executed) = fixture.console.execute_action(&requeue_action(&item)).await;
    assert_eq!(
        client
            .get_data(executed.created.unwrap().as_str())
            .await
            .unwrap()
            .0,
        data
    );

    curator
        .create_client(
            "consumer",
            "DistributedQueue",
            "/cq",
            json!({"consumes": true}),
        )
        .await;
    for expected in ["two", "one"] {
        assert_eq!(curator.take("consumer").await, expected);
    }
}

#[tokio::test]
async fn requeued_curator_item_is_followed_and_dead_lettered() {
    let fixture = Fixture::start_with(options(), "[thresholds]\ntaken_s = 2\nreturns = 3\n").await;
    let curator = fixture.curator().await;
    let console = &fixture.console;
    let consumer = json!({"consumes": true, "waits": true, "lock_path": "/workers/mail-locks"});
    curator
        .create_client("failing", "DistributedQueue", "/workers/mail", consumer)
        .await;
    curator.put("failing", "poison").await;

    let fail = async {
        while curator.take("failing").await.is_string() {
            tokio::time::sleep(Duration::from_millis(200)).await;
            curator
                .command(json!({"do": "give_back", "object": "failing"}))
                .await;
        }
    };

    let act = async {
        wait_for_finding(console, FindingCode::PoisonLoop, "/workers/mail").await;
        let item = console.wait_for_items("/workers/mail", 1).await.remove(0);
        let action = dead_letter_action(&item);

        // The plan stays valid when the item gets a new znode.
        let reviewed = console.wait_for_plan(&action).await;
        eventually(
            "the plan follows the item",
            TIMEOUT,
            async || match console.plan(&action).await {
                Ok(current) if current.work.identities[0].path != item.path => Ok(current.digest),
                other => Err(other.map(|plan| plan.work.identities)),
            },
        )
        .await;
        (reviewed, item)
    };
    let (reviewed, item) = tokio::select! {
        reviewed = act => reviewed,
        () = fail => panic!("the consumer did not return the item"),
    };

    // Otherwise it would take the item again immediately.
    curator
        .command(json!({"do": "end", "client": "failing"}))
        .await;

    let executed = console
        .execute_plan(&reviewed, "dead-letter")
        .await
        .unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);

    let log: AuditAction = console
        .get_json(&format!("/audit/{}", executed.audit_id))
        .await;
    assert_ne!(
        log.lines.last().expect("an outcome").path,
        Some(item.path.to_string())
    );

    let client = fixture.client().await;
    assert_eq!(count_items(&client, &["/workers/mail"]).await.len(), 0);
    assert_eq!(
        count_items(&client, &["/workers/mail-dead-letter"])
            .await
            .len(),
        1
    );
}
