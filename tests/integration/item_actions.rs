//! Actions on items of queues.

use std::time::Duration;

use harness::zookeeper::{self, EPHEMERAL};
use harness::{Console, Fixture, Peer, TIMEOUT, eventually};
use serde_json::{Value, json};
use zookeeper_client::{Acl, AuthId, Permission};
use zooscope_protocol::action::{Due, GiveBack, Put, QueueEnd, Requeue, Restore, ReturnPosition};
use zooscope_protocol::{Action, Bytes, Outcome, QueueKind, RefusalCode, Target};

use crate::queue_fixture::{dead_letter_action, refusal_code, requeue_action};

#[tokio::test]
async fn item_moved_to_head_is_taken_next() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    for (object, kind) in [("queue", "Queue"), ("locking", "LockingQueue")] {
        let path = format!("/head/{object}");
        kazoo.create_client(object, kind, &path, json!({})).await;
        for data in ["one", "two", "three", "four"] {
            kazoo.put(object, data).await;
        }
        let items = console.wait_for_items(&path, 4).await;
        // 0 is the lowest sequence number, so the first move needs a lower priority.
        let head = |index: usize| {
            Action::Requeue(Requeue { to: QueueEnd::Head, ..Target::from(&items[index]).into() })
        };
        let (_, executed) = console.execute_action(&head(3)).await;
        assert!(executed.created.unwrap().name().starts_with("entry-099-"), "{path}");
        // Wait, because the next plan depends on the position.
        let wait_until_first = async |data: &[u8]| {
            eventually("the mirror shows it first", TIMEOUT, async || {
                let first = console.wait_for_items(&path, 4).await.remove(0).preview.0;
                if first == data { Ok(()) } else { Err(first) }
            })
            .await;
        };
        wait_until_first(b"four").await;
        console.execute_action(&head(2)).await;
        wait_until_first(b"three").await;
        for expected in ["three", "four", "one", "two"] {
            assert_eq!(kazoo.take(object).await, expected, "{path}");
            if kind == "LockingQueue" {
                assert!(kazoo.finish(object).await);
            }
        }
    }
}

#[tokio::test]
async fn curator_honours_changed_priority_time_and_order() {
    let fixture = Fixture::start().await;
    let curator = fixture.curator().await;
    let console = &fixture.console;
    curator.connect_client("p").await;
    let now = zooscope::clock::now().0;
    let later = json!({"at_ms": now + 3_600_000});
    for (object, kind, data) in [
        ("fifo", "DistributedQueue", [("a", json!({})), ("b", json!({})), ("c", json!({}))]),
        (
            "priority",
            "DistributedPriorityQueue",
            [("a", json!({"priority": 1})), ("b", json!({"priority": 2})), ("c", json!({"priority": 3}))],
        ),
        ("delay", "DistributedDelayQueue", [("a", later.clone()), ("b", later.clone()), ("c", later)]),
    ] {
        let path = format!("/order/{object}");
        curator.create("p", object, kind, &path, json!({})).await;
        for (number, (data, options)) in data.into_iter().enumerate() {
            curator.put_with(object, data, options).await;
            console.wait_for_items(&path, number + 1).await;
        }
    }
    let last = console.wait_for_items("/order/priority", 3).await.pop().unwrap();
    let requeue = Requeue { priority: Some(-7), ..Target::from(&last).into() };
    console.execute_action(&Action::Requeue(requeue)).await;
    let last = console.wait_for_items("/order/delay", 3).await.pop().unwrap();
    let requeue = Requeue { not_before: Some(Due::Now), ..Target::from(&last).into() };
    console.execute_action(&Action::Requeue(requeue)).await;
    // Make room for a lower sequence number.
    let fifo = console.wait_for_items("/order/fifo", 3).await;
    console.execute_action(&Action::Delete(Target::from(&fifo[0]))).await;
    let fifo = console.wait_for_items("/order/fifo", 2).await;
    let head = Requeue { to: QueueEnd::Head, ..Target::from(&fifo[1]).into() };
    console.execute_action(&Action::Requeue(head)).await;

    curator.connect_client("c").await;
    for (object, kind, expected) in [
        ("fifo", "DistributedQueue", vec!["c", "b"]),
        ("priority", "DistributedPriorityQueue", vec!["c", "a", "b"]),
        ("delay", "DistributedDelayQueue", vec!["c"]),
    ] {
        let consumer = format!("{object} consumer");
        curator.create("c", &consumer, kind, &format!("/order/{object}"), json!({"consumes": true})).await;
        for expected in expected {
            assert_eq!(curator.take(&consumer).await, expected, "{object}");
        }
    }
    assert_eq!(console.wait_for_items("/order/delay", 2).await.len(), 2, "the others are not due yet");
}

#[tokio::test]
async fn taken_item_is_returned_by_force() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    for name in ["old", "new"] {
        kazoo.create_client(name, "LockingQueue", "/back/queue", json!({})).await;
    }
    kazoo.put("old", "first").await;
    kazoo.put("old", "second").await;
    let free = console.wait_for_items("/back/queue", 2).await;
    let give_back = |item: &zooscope_protocol::Item, to, force| {
        Action::GiveBack(GiveBack { target: Target::from(item), to, force })
    };
    assert_eq!(
        refusal_code(console, &give_back(&free[0], ReturnPosition::Same, true)).await,
        RefusalCode::NotTaken
    );
    assert_eq!(kazoo.take("old").await, "first");
    let taken = eventually("the item is shown as taken", TIMEOUT, async || {
        let item = console.items("/back/queue").await.remove(0);
        if item.taken_by.is_some() { Ok(item) } else { Err(item) }
    })
    .await;
    assert_eq!(
        refusal_code(console, &give_back(&taken, ReturnPosition::Same, false)).await,
        RefusalCode::OwnerAlive
    );
    let (plan, executed) = console.execute_action(&give_back(&taken, ReturnPosition::Same, true)).await;
    assert_eq!(executed.created, None);
    assert!(plan.warnings.iter().any(|clause| clause.code == "worked_on_twice"));
    assert_eq!(kazoo.take("new").await, "first", "another consumer takes the same znode");
    // The old consumer cannot finish it any more.
    assert!(!kazoo.finish("old").await);

    let taken = eventually("the item is shown as taken by the other consumer", TIMEOUT, async || {
        let item = console.items("/back/queue").await.remove(0);
        if item.taken_by.is_some() && item.taken_by != taken.taken_by { Ok(item) } else { Err(item) }
    })
    .await;
    let (_, executed) = console.execute_action(&give_back(&taken, ReturnPosition::Tail, true)).await;
    let items = console.wait_for_items("/back/queue", 2).await;
    assert_eq!(executed.created.as_ref(), Some(&items[1].path), "it is the last item");
    let error = kazoo.try_command(json!({"do": "finish", "object": "new"})).await.unwrap_err();
    assert!(error.contains("NoNode"), "kazoo reports a missing znode: {error}");
}

#[tokio::test]
async fn item_of_disconnected_consumer_is_returned() {
    let extra = vec!["maxSessionTimeout=30000".to_owned()];
    let options = zookeeper::Options { admin_server: true, extra, ..zookeeper::options() };
    let zookeeper = zookeeper::start(options).await;
    let connect = zookeeper.connect();
    let admin = format!("http://{{host}}:{}/commands", zookeeper.admin_port().unwrap());
    let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\nadmin = '{admin}'\n");
    let console = &Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    let kazoo = Peer::kazoo(&connect).await;
    kazoo.create_client("producer", "LockingQueue", "/gone/queue", json!({})).await;
    kazoo.put("producer", "only").await;
    let item = console.wait_for_items("/gone/queue", 1).await.remove(0);
    // The client disconnects without closing its session.
    let owner = zookeeper_client::Client::connector()
        .with_session_timeout(Duration::from_secs(30))
        .with_detached()
        .connect(&connect)
        .await
        .unwrap();
    let claim = format!("/gone/queue/taken/{}", item.name);
    owner.create(&claim, b"a consumer", &EPHEMERAL).await.unwrap();
    // The timeout is only known while the client is connected.
    let id = zooscope_protocol::SessionId(owner.session_id().0);
    let url = format!("/clusters/test/sessions/at?session={id}");
    console.wait_for_json(&url, |detail: &Value| detail["session"]["timeout_ms"].is_u64()).await;
    drop(owner);
    let give_back =
        Action::GiveBack(GiveBack { target: Target::from(&item), to: ReturnPosition::Same, force: false });
    let plan = eventually("the consumer has no connection", Duration::from_secs(29), async || {
        console.plan(&give_back).await.map_err(|problem| problem.code)
    })
    .await;
    assert!(plan.guards.iter().any(|clause| clause.code == "owner_gone"));
    let executed = console.execute_plan(&plan, "gone").await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);
    assert_eq!(kazoo.take("producer").await, "only");
}

#[tokio::test]
async fn dead_letter_keeps_item_and_is_replayed() {
    let mut fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    kazoo.create_client("lq", "LockingQueue", "/app/queue", json!({})).await;
    kazoo.put("lq", "poison").await;
    kazoo.put("lq", "good").await;
    let item = fixture.console.wait_for_items("/app/queue", 2).await.remove(0);
    // The item keeps its ACL when it is moved.
    let acl = [
        Acl::new(Permission::ALL, AuthId::anyone()),
        Acl::new(Permission::READ, AuthId::new("ip", "10.0.0.7")),
    ];
    client.set_acl(item.path.as_str(), &acl, None).await.unwrap();
    let (_, executed) = fixture.console.execute_action(&dead_letter_action(&item)).await;
    let letter = executed.created.unwrap();
    assert_eq!(letter.parent().unwrap().as_str(), "/app/queue-dead-letter");
    assert_eq!(client.get_data(letter.as_str()).await.unwrap().0, b"poison");
    assert_eq!(client.get_acl(letter.as_str()).await.unwrap().0, acl);
    fixture.console.restart().await;
    fixture.console.wait_until_live(TIMEOUT).await;
    let console = &fixture.console;
    let queue = console.queue("/app/queue-dead-letter").await.unwrap().queue;
    assert_eq!((queue.kind, &*queue.recipe.to_string()), (QueueKind::DeadLetter, "zooscope.DeadLetters"));
    let letter = console.wait_for_items("/app/queue-dead-letter", 1).await.remove(0);
    let origin = letter.dead_letter_origin.clone().unwrap();
    assert_eq!((origin.origin, origin.reason.as_str()), (item.path.clone(), "requested by a test"));
    assert_eq!(origin.audit_id, executed.audit_id);
    assert_eq!(kazoo.take("lq").await, "good", "the consumer gets the next item");
    kazoo.finish("lq").await;

    let (_, executed) = console.execute_action(&Action::Replay(Target::from(&letter))).await;
    let replayed = executed.created.unwrap();
    assert_eq!(client.get_acl(replayed.as_str()).await.unwrap().0, acl);
    assert_eq!(client.list_children("/app/queue-dead-letter").await.unwrap(), Vec::<String>::new());
    assert_eq!(kazoo.take("lq").await, "poison");
    assert!(kazoo.finish("lq").await);
}

#[tokio::test]
async fn deleted_item_is_restored_once() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let console = &fixture.console;
    kazoo.create_client("q", "Queue", "/undo/queue", json!({})).await;
    kazoo.put("q", "one").await;
    kazoo.put("q", "two").await;
    let item = console.wait_for_items("/undo/queue", 2).await.remove(0);
    let (plan, executed) = console.execute_action(&Action::Delete(Target::from(&item))).await;
    assert!(plan.effects.iter().any(|clause| clause.code == "can_be_restored"));
    let restore = Action::Restore(Restore { audit_id: executed.audit_id.clone() });
    assert!(client.check_stat(item.path.as_str()).await.unwrap().is_none());
    let (_, restored) = console.execute_action(&restore).await;
    assert_eq!(restored.created.as_ref(), Some(&item.path));
    assert_eq!(client.get_data(item.path.as_str()).await.unwrap().0, b"one");
    assert_eq!(refusal_code(console, &restore).await, RefusalCode::NothingKept, "restored already");
    for expected in ["one", "two"] {
        assert_eq!(kazoo.take("q").await, expected);
    }
    assert_eq!(refusal_code(console, &restore).await, RefusalCode::NothingKept, "even after it was taken");
    let nothing = Action::Restore(Restore { audit_id: restored.audit_id });
    assert_eq!(refusal_code(console, &nothing).await, RefusalCode::NothingKept, "a restore deletes nothing");
}

#[tokio::test]
async fn added_item_is_consumed_by_each_library() {
    let fixture = Fixture::start().await;
    let (kazoo, curator) = (fixture.kazoo().await, fixture.curator().await);
    let console = &fixture.console;
    let now = zooscope::clock::now().0;
    for (peer, kind, first) in [
        (&kazoo, "Queue", json!({})),
        (&kazoo, "LockingQueue", json!({})),
        (&curator, "DistributedQueue", json!({})),
        (&curator, "DistributedIdQueue", json!({"item": "first"})),
        (&curator, "DistributedPriorityQueue", json!({"priority": 5})),
        (&curator, "DistributedDelayQueue", json!({"at_ms": now - 60_000})),
        (&curator, "SimpleDistributedQueue", json!({})),
    ] {
        let path = format!("/put/{kind}");
        peer.create_client(kind, kind, &path, json!({})).await;
        peer.put_with(kind, "first", first).await;
        console.wait_for_items(&path, 1).await;
        let id = (kind == "DistributedIdQueue").then(|| "a/test".to_owned());
        let queue = zooscope_protocol::ZnodePath::parse(&path).unwrap();
        let data = Bytes(b"put in".to_vec());
        let action = Action::Put(Put { queue, data, priority: None, not_before: None, id });
        console.execute_action(&action).await;
        console.wait_for_items(&path, 2).await;
        let consumer = format!("{kind} consumer");
        if peer.library == "curator" {
            peer.create(kind, &consumer, kind, &path, json!({"consumes": true})).await;
        }
        let consumer = if peer.library == "curator" { consumer.as_str() } else { kind };
        let mut taken = Vec::new();
        for _ in 0..2 {
            taken.push(peer.take(consumer).await.as_str().unwrap_or("nothing").to_owned());
            if kind == "LockingQueue" {
                peer.finish(kind).await;
            }
        }
        taken.sort();
        assert_eq!(taken, ["first", "put in"], "{kind}");
    }
}

#[tokio::test]
async fn item_with_partly_visible_acl_is_not_moved() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let (client, console) = (fixture.client().await, &fixture.console);
    kazoo.create_client("q", "Queue", "/owned/queue", json!({})).await;
    kazoo.put("q", "one").await;
    kazoo.put("q", "two").await;
    let item = console.wait_for_items("/owned/queue", 2).await.remove(0);
    // ZooKeeper shows the id of `app` as `digest:app:x`, because the console may not administer the znode.
    let acl = [
        Acl::new(Permission::ALL, AuthId::new("digest", "app:V3r0zKpvP8vT1IYb7xJQf7zFtJE=")),
        Acl::new(Permission::READ, AuthId::anyone()),
    ];
    client.set_acl(item.path.as_str(), &acl, None).await.unwrap();
    let plan = console.plan(&requeue_action(&item)).await.unwrap();
    let executed = console.execute_plan(&plan, "owned").await.unwrap();
    assert_eq!(executed.refusal.map(|refusal| refusal.code), Some(RefusalCode::NoAuth));
    let names = zookeeper::wait_for_children(&client, "/owned/queue", 2).await;
    assert!(names.contains(&item.name), "{names:?}");
}
