//! The recipes of kazoo.

use std::time::Duration;

use harness::history::wait_for_recording;
use harness::lock_fixture::{
    LockFixture, SharedLockFixture, assert_states, contender_names, identities, strings,
};
use harness::{ObjectState, Peer, TIMEOUT, eventually, zookeeper};
use serde_json::json;
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::{LockKind, LockMode, MemberState, QueueKind};

static FIXTURE: SharedLockFixture = SharedLockFixture::const_new();

pub(crate) async fn fixture() -> &'static LockFixture {
    LockFixture::get(&FIXTURE, Peer::kazoo).await
}

#[tokio::test]
async fn lock_passes_to_next_waiter() {
    let fixture = fixture().await;
    let path = "/kazoo/lock";
    let peer = &fixture.peer;
    let names = fixture
        .queue_contenders(path, &["Lock"; 4], json!({}))
        .await;

    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        (lock.kind, lock.held_by, lock.waiter_count),
        (LockKind::Mutex, 1, 3)
    );
    assert!(
        lock.recipe.0.contains(&"kazoo.Lock".to_owned()),
        "{}",
        lock.recipe
    );
    assert_eq!(
        contender_names(&lock),
        strings(&fixture.library_state(&names[0]).await["contenders"])
    );
    assert!(lock.held_seen, "the console has seen the acquisition");

    for (holder, next) in names.iter().zip(&names[1..]) {
        fixture.hand_over(holder, &[next]).await;
        let lock = fixture.verified_lock(path).await;
        assert_eq!(
            contender_names(&lock),
            strings(&fixture.library_state(next).await["contenders"])
        );
    }

    // The same contender gets a new sequence number.
    peer.start_acquiring(&names[0]).await;
    fixture
        .wait_for_order(path, &[&names[3]], &[&names[0]])
        .await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[3], &[&names[0]]).await;
    peer.release(&names[0]).await.unwrap();

    let idle = fixture.wait_for_order(path, &[], &[]).await;
    assert_eq!(
        (idle.kind, idle.held_by, idle.waiter_count),
        (LockKind::Mutex, 0, 0),
        "idle locks are shown"
    );
}

#[tokio::test]
async fn persistent_lock_outlives_session() {
    let fixture = fixture().await;
    let path = "/kazoo/persistent";
    let peer = &fixture.peer;
    for (name, ephemeral) in [("persistent", false), ("waiter", true)] {
        peer.create_client(name, "Lock", path, json!({"ephemeral": ephemeral}))
            .await;
    }

    peer.hold("persistent").await;
    peer.start_acquiring("waiter").await;
    let lock = fixture
        .wait_for_order(path, &["persistent"], &["waiter"])
        .await;
    assert_eq!(
        lock.holders[0].session, None,
        "a persistent znode has no owner"
    );
    assert_eq!(
        lock.waiters[0].waits_for.as_ref(),
        Some(&lock.holders[0].path)
    );

    peer.command(json!({"do": "end", "client": "persistent"}))
        .await;
    let observer = fixture.base.client().await;
    observer.sync(path).await.unwrap();

    let lock = fixture
        .wait_for_order(path, &["persistent"], &["waiter"])
        .await;
    assert_eq!(
        peer.report().await.get("waiter").unwrap().state,
        ObjectState::Waiting
    );

    observer
        .delete(lock.holders[0].path.as_str(), None)
        .await
        .unwrap();
    peer.wait_for_state("waiter", ObjectState::Holding).await;
    fixture.wait_for_order(path, &["waiter"], &[]).await;
}

#[tokio::test]
async fn read_write_lock_orders_readers_and_writers() {
    let fixture = fixture().await;
    let path = "/kazoo/rw";
    let kinds = ["ReadLock", "ReadLock", "WriteLock", "ReadLock", "WriteLock"];
    let names = fixture.queue_contenders(path, &kinds, json!({})).await;
    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        (lock.kind, lock.held_by, lock.waiter_count),
        (LockKind::ReadWrite, 2, 3)
    );
    assert_eq!(
        contender_names(&lock),
        strings(&fixture.library_state(&names[2]).await["contenders"])
    );

    let modes: Vec<_> = lock.waiters.iter().map(|member| member.mode).collect();
    assert_eq!(modes, [LockMode::Write, LockMode::Read, LockMode::Write]);
    let [writer, reader, last] = [0, 1, 2].map(|index| &lock.waiters[index]);
    let before = &lock.holders[1].path;
    assert_eq!(
        writer.waits_for.as_ref(),
        Some(before),
        "the contender before it"
    );
    assert_eq!(
        reader.waits_for.as_ref(),
        Some(&writer.path),
        "a reader waits for the writer"
    );
    assert_eq!(last.waits_for.as_ref(), Some(&reader.path));

    fixture.peer.release(&names[0]).await.unwrap();
    fixture
        .wait_for_order(path, &[&names[1]], &[&names[2], &names[3], &names[4]])
        .await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[1], &[&names[2]]).await;

    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        (lock.held_by, lock.waiter_count, lock.holders[0].mode),
        (1, 2, LockMode::Write)
    );

    fixture.hand_over(&names[2], &[&names[3]]).await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[3], &[&names[4]]).await;
    fixture.verified_lock(path).await;
}

#[tokio::test]
async fn semaphore_includes_its_inner_lock() {
    let fixture = fixture().await;
    let path = "/kazoo/semaphore";
    let peer = &fixture.peer;
    let names = fixture
        .create_contenders(path, &["Semaphore"; 5], json!({"leases": 2}))
        .await;

    let observer = fixture.base.client().await;
    peer.hold(&names[0]).await;
    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        (lock.kind, lock.capacity, lock.held_by),
        (LockKind::Semaphore, Some(2), 1)
    );

    peer.hold(&names[1]).await;
    for (position, name) in names[2..].iter().enumerate() {
        peer.start_acquiring(name).await;
        zookeeper::wait_for_children(&observer, "/kazoo/semaphore-__lock__", position + 1).await;
    }

    let lock = fixture.verified_lock(path).await;
    let reported = fixture.library_state(&names[0]).await;
    let mut holders = strings(&reported["holders"]);
    holders.sort_unstable();
    assert_eq!(identities(&lock.holders), holders, "sorted by name");

    // kazoo returns the data of the inner lock in Python's notation for bytes.
    let waiters = strings(&reported["waiters"])
        .into_iter()
        .map(|text| text.trim_start_matches("b'").trim_end_matches('\''));
    assert_eq!(identities(&lock.waiters), waiters.collect::<Vec<_>>());
    assert_eq!((lock.held_by, lock.waiter_count), (2, 3));

    let [first, second] = [0, 1].map(|index| &lock.waiters[index]);
    assert_eq!(
        first.waits_for.as_ref().unwrap().as_str(),
        path,
        "the first waits for a lease"
    );
    assert_eq!(second.waits_for.as_ref(), Some(&first.path));

    let inner = fixture.console().lock("/kazoo/semaphore-__lock__").await;
    assert!(inner.is_none(), "the inner lock is part of the semaphore");

    fixture.hand_over(&names[1], &[&names[2]]).await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[0], &[&names[3]]).await;
    fixture
        .wait_for_order(path, &[&names[2], &names[3]], &[&names[4]])
        .await;
    fixture.verified_lock(path).await;
    peer.command(json!({"do": "end", "client": names[2]})).await;
    peer.wait_for_state(&names[4], ObjectState::Holding).await;
    fixture.verified_lock(path).await;
}

#[tokio::test]
async fn election_has_one_leader() {
    let fixture = fixture().await;
    let path = "/kazoo/election";
    let names = fixture
        .queue_contenders(path, &["Election"; 3], json!({}))
        .await;
    let lock = fixture.verified_lock(path).await;
    assert!(
        lock.recipe.0.contains(&"kazoo.Election".to_owned()),
        "{}",
        lock.recipe
    );
    assert_eq!(
        contender_names(&lock),
        strings(&fixture.library_state(&names[0]).await["contenders"])
    );

    fixture.hand_over(&names[0], &[&names[1]]).await;
    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        contender_names(&lock),
        strings(&fixture.library_state(&names[1]).await["contenders"])
    );
}

#[tokio::test]
async fn queue_items_are_shown_in_consumption_order() {
    let fixture = fixture().await;
    let path = "/kazoo/queue";
    let peer = &fixture.peer;
    peer.create_client("queue", "Queue", path, json!({})).await;

    for (data, priority) in [
        ("low", 200),
        ("urgent", 10),
        ("first", 100),
        ("second", 100),
        ("at once", 0),
    ] {
        peer.put_with("queue", data, json!({"priority": priority}))
            .await;
    }

    let queue = fixture.wait_for_depth(path, 5, None).await.queue;
    assert_eq!((queue.kind, queue.consumers), (QueueKind::Priority, None));
    assert_eq!(fixture.library_state("queue").await["length"], 5);

    let shown = fixture.item_texts(path).await;
    assert_eq!(fixture.take_items("queue", 5).await, shown);
    fixture.wait_for_depth(path, 0, None).await;
}

#[tokio::test]
async fn taken_item_stays_until_consumed() {
    let fixture = fixture().await;
    let path = "/kazoo/locking";
    let peer = &fixture.peer;
    let mut sessions = Vec::new();
    for name in ["worker a", "worker b"] {
        sessions.push(
            peer.create_client(name, "LockingQueue", path, json!({}))
                .await,
        );
    }

    let console = fixture.console();
    wait_for_recording(console).await;
    let setting = json!({"path": path, "fields": ["type"]});
    assert_eq!(console.post("/recipes", &setting).await.status, 200);

    for (name, priority) in [("last", 300), ("first", 50), ("middle", 100)] {
        let data = json!({"type": name}).to_string();
        peer.put_with("worker a", &data, json!({"priority": priority}))
            .await;
    }

    fixture.wait_for_depth(path, 3, Some(0)).await;
    let shown = fixture.item_texts(path).await;
    assert_eq!(fixture.take_items("worker a", 1).await, shown[..1]);
    assert_eq!(fixture.take_items("worker b", 1).await, shown[1..2]);

    let queue = fixture.wait_for_depth(path, 3, Some(2)).await.queue;
    assert_eq!((queue.kind, queue.consumers), (QueueKind::Locking, Some(2)));
    let state = fixture.library_state("worker a").await;
    assert_eq!(
        (&state["length"], &state["holds"]),
        (&json!(3), &json!(true))
    );

    let items = console.items(path).await;
    let consumers: Vec<_> = items
        .iter()
        .map(|item| item.taken_by.map(|session| session.to_string()))
        .collect();
    assert_eq!(
        consumers,
        [Some(sessions[0].clone()), Some(sessions[1].clone()), None]
    );

    // A returned item is the first again, even after its consumer's session has ended.
    assert_eq!(
        peer.command(json!({"do": "give_back", "object": "worker a"}))
            .await["given_back"],
        true
    );

    fixture.wait_for_depth(path, 3, Some(1)).await;
    assert_eq!(fixture.item_texts(path).await, shown);
    assert_eq!(fixture.take_items("worker a", 1).await, shown[..1]);
    assert!(peer.finish("worker a").await);

    fixture.wait_for_depth(path, 2, Some(1)).await;
    peer.command(json!({"do": "end", "client": "worker b"}))
        .await;
    fixture.wait_for_depth(path, 2, Some(0)).await;
    assert_eq!(fixture.item_texts(path).await, shown[1..]);
    assert_eq!(fixture.take_items("worker a", 1).await, shown[1..2]);

    let url = format!("/clusters/test/history/queue?path={path}");
    let has_both_returns = |history: &QueueHistory| history.figures.returned >= Some(2);
    let history = console.wait_for_json(&url, has_both_returns).await;
    let details = history.figures.details.unwrap();
    let values = details.fields[0].values.iter();
    let mut values = Vec::from_iter(values.map(|it| (&*it.value, it.arrived, it.returned_items)));
    values.sort_unstable();
    assert_eq!(values, [("first", 1, 1), ("last", 1, 0), ("middle", 1, 1)]);
}

#[tokio::test]
async fn barrier_is_not_a_lock() {
    let fixture = fixture().await;
    fixture.verify_barrier("/kazoo/barrier", "Barrier").await;
}

#[tokio::test]
async fn double_barrier_fills_opens_and_empties() {
    let fixture = fixture().await;
    fixture
        .verify_double_barrier("/kazoo/double", "kazoo", "DoubleBarrier")
        .await;
}

#[tokio::test]
async fn party_is_a_group() {
    let fixture = fixture().await;
    for (path, kind) in [
        ("/kazoo/party", "Party"),
        ("/kazoo/shallow", "ShallowParty"),
    ] {
        let peer = &fixture.peer;
        let names: Vec<_> = ["ann", "bob", "cy-rus"]
            .iter()
            .map(|name| format!("{kind} {name}"))
            .collect();
        for name in &names {
            peer.create_client(name, kind, path, json!({})).await;
            peer.start_acquiring(name).await;
        }

        let members: Vec<_> = names.iter().map(String::as_str).collect();
        let lock = fixture.wait_for_order(path, &members, &[]).await;
        assert_eq!(
            (lock.kind, lock.held_by, lock.waiter_count),
            (LockKind::Group, 3, 0)
        );
        assert!(
            lock.recipe.0.contains(&format!("kazoo.{kind}")),
            "{}",
            lock.recipe
        );
        assert_states(&lock.holders, MemberState::Present);
        assert_eq!(
            strings(&fixture.library_state(&names[0]).await["members"]),
            members
        );

        for (name, holder) in names.iter().zip(&lock.holders) {
            assert_eq!(
                holder.session.unwrap().to_string(),
                fixture.session_of(name).await
            );
        }

        assert_eq!(peer.release(&names[0]).await.unwrap()["released"], true);
        peer.command(json!({"do": "end", "client": names[1]})).await;
        fixture.wait_for_order(path, &members[2..], &[]).await;
        assert_eq!(
            strings(&fixture.library_state(&names[2]).await["members"]),
            members[2..]
        );
    }
}

#[tokio::test]
async fn lease_outlives_session() {
    let fixture = fixture().await;
    let path = "/kazoo/lease";
    let peer = &fixture.peer;
    let names = fixture
        .create_contenders(path, &["NonBlockingLease"; 2], json!({"seconds": 600}))
        .await;
    for name in &names {
        peer.start_acquiring(name).await;
    }

    let report = peer.report().await;
    let holds = names.iter().map(|name| report.get(name).unwrap().holds);
    assert_eq!(holds.collect::<Vec<_>>(), [Some(true), Some(false)]);

    let lock = fixture.wait_for_order(path, &[&names[0]], &[]).await;
    assert_eq!(
        (lock.kind, lock.held_by, lock.waiter_count),
        (LockKind::Lease, 1, 0)
    );
    assert!(
        lock.recipe.0.contains(&"kazoo.NonBlockingLease".to_owned()),
        "{}",
        lock.recipe
    );

    let holder = &lock.holders[0];
    assert_eq!(
        (holder.session, holder.name.as_str()),
        (None, "lease_holder"),
        "it has no session"
    );
    peer.command(json!({"do": "end", "client": names[0]})).await;
    fixture.wait_for_order(path, &[&names[0]], &[]).await;
}

#[tokio::test]
async fn expired_lease_passes_to_next_client() {
    let fixture = fixture().await;
    let path = "/kazoo/short-lease";
    let peer = &fixture.peer;
    peer.create_client("short", "NonBlockingLease", path, json!({"seconds": 1}))
        .await;
    peer.start_acquiring("short").await;
    fixture.wait_for_order(path, &["short"], &[]).await;
    peer.create_client("long", "NonBlockingLease", path, json!({"seconds": 600}))
        .await;
    eventually("the other client gets the lease", TIMEOUT, async || {
        peer.start_acquiring("long").await;
        let state = peer.report().await.get("long").unwrap().state;
        if state == ObjectState::Holding {
            Ok(())
        } else {
            Err(state)
        }
    })
    .await;

    fixture.wait_for_order(path, &["long"], &[]).await;
}

#[tokio::test]
async fn multi_lease_is_shown_as_separate_leases() {
    let fixture = fixture().await;
    let path = "/kazoo/leases-of-many";
    let peer = &fixture.peer;
    let names = fixture
        .create_contenders(path, &["MultiNonBlockingLease"; 3], json!({"count": 2}))
        .await;
    for name in &names {
        peer.start_acquiring(name).await;
    }

    let report = peer.report().await;
    let holds: Vec<_> = names
        .iter()
        .map(|name| report.get(name).unwrap().holds.unwrap())
        .collect();
    assert_eq!(holds, [true, true, false]);

    for (number, name) in names[..2].iter().enumerate() {
        let lock = fixture
            .wait_for_order(&format!("{path}/{number}"), &[name], &[])
            .await;
        assert_eq!(lock.kind, LockKind::Lease);
    }
}

#[tokio::test]
async fn partitioner_members_hold_their_partitions() {
    let fixture = fixture().await;
    let path = "/kazoo/set";
    let peer = &fixture.peer;
    let partitions = ["east", "north", "south", "west"];

    // The identity is part of the znode's name.
    let names = ["partner-a", "partner-b"].map(str::to_owned);
    for name in &names {
        peer.create_client(name, "SetPartitioner", path, json!({"set": partitions}))
            .await;
    }

    for name in &names {
        peer.start_acquiring(name).await;
    }

    wait_for_partitions(fixture, path, &names, &partitions).await;
    let group = fixture
        .console()
        .lock("/kazoo/set/party")
        .await
        .expect("the members are a group")
        .lock;
    assert_eq!((group.kind, group.held_by), (LockKind::Group, 2));

    // The order of the members is not defined.
    let mut present = identities(&group.holders);
    present.sort();
    assert_eq!(present, names);

    peer.release(&names[1]).await.unwrap();
    wait_for_partitions(fixture, path, &names[..1], &partitions).await;
}

#[tokio::test]
async fn client_names_are_shown_unescaped() {
    let fixture = fixture().await;
    let path = "/kazoo/named";
    let peer = &fixture.peer;

    // kazoo's semaphore stores the name of a waiter in Python's notation for bytes.
    let names = ["Zoë's", "back\\slash", "日本 'x' \"y\""];
    for name in names {
        peer.create_client(name, "Semaphore", path, json!({"leases": 1}))
            .await;
    }

    peer.hold(names[0]).await;
    for (index, name) in names[1..].iter().enumerate() {
        peer.start_acquiring(name).await;
        let observer = fixture.base.client().await;
        zookeeper::wait_for_children(&observer, "/kazoo/named-__lock__", index + 1).await;
    }
    fixture.wait_for_order(path, &names[..1], &names[1..]).await;
}

/// Waits until the members hold all partitions, and the console shows the same.
async fn wait_for_partitions(
    fixture: &LockFixture,
    path: &str,
    names: &[String],
    partitions: &[&str],
) {
    eventually(
        "all partitions have the reported holders",
        Duration::from_secs(15),
        async || {
            let mut mismatches = Vec::new();
            let mut count = 0;
            for name in names {
                let reported = fixture
                    .peer
                    .try_command(json!({"do": "describe", "object": name}))
                    .await
                    .unwrap_or_default();
                let session = fixture.session_of(name).await;

                // The first member may hold everything until the second one joins.
                if reported["partition"].as_array().is_none_or(Vec::is_empty) {
                    mismatches.push(format!("{name} has no partition"));
                }

                for partition in reported["partition"].as_array().into_iter().flatten() {
                    count += 1;
                    let partition = partition.as_str().unwrap();
                    let lock = fixture
                        .console()
                        .lock(&format!("{path}/locks/{partition}"))
                        .await;
                    let holder = lock.and_then(|body| body.lock.holders.first()?.session);

                    if holder.map(|session| session.to_string()).as_ref() != Some(&session) {
                        mismatches.push(format!(
                            "{name} has {partition}, but the console shows {holder:?}"
                        ));
                    }
                }
            }

            if count == partitions.len() && mismatches.is_empty() {
                Ok(())
            } else {
                Err((count, mismatches))
            }
        },
    )
    .await;
}

#[tokio::test]
async fn counter_is_not_a_lock_or_queue() {
    let fixture = fixture().await;
    let peer = &fixture.peer;
    peer.connect_client("counter").await;

    for (path, curator) in [("/kazoo/counter", false), ("/kazoo/curators-counter", true)] {
        peer.create(
            "counter",
            path,
            "Counter",
            path,
            json!({"support_curator": curator}),
        )
        .await;

        for amount in [5, -2] {
            peer.command(json!({"do": "add", "object": path, "amount": amount}))
                .await;
        }
        assert_eq!(fixture.library_state(path).await["value"], 3);
        fixture.assert_not_recognised(path).await;
    }
}
