//! Locks, elections, barriers and groups of Curator.

use harness::lock_fixture::{
    LockFixture, SharedLockFixture, assert_states, contender_names, contender_paths, identities,
    strings,
};
use harness::{ObjectState, Peer, TIMEOUT, eventually, zookeeper};
use serde_json::json;
use zooscope_protocol::stream::view::Deadlock;
use zooscope_protocol::{Lock, LockKind, LockMode, Member, MemberState};

static FIXTURE: SharedLockFixture = SharedLockFixture::const_new();

pub(crate) async fn fixture() -> &'static LockFixture {
    LockFixture::get(&FIXTURE, Peer::curator).await
}

#[tokio::test]
async fn mutex_passes_to_next_waiter() {
    let fixture = fixture().await;
    let path = "/curator/mutex";
    let peer = &fixture.peer;
    let names = fixture
        .queue_contenders(path, &["InterProcessMutex"; 4], json!({}))
        .await;

    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        (lock.kind, lock.held_by, lock.waiter_count),
        (LockKind::Mutex, 1, 3)
    );
    assert!(
        lock.recipe
            .0
            .contains(&"curator.InterProcessMutex".to_owned()),
        "{}",
        lock.recipe
    );
    assert_eq!(
        contender_paths(&lock),
        strings(&fixture.library_state(&names[0]).await["participants"])
    );

    for (holder, next) in names.iter().zip(&names[1..]) {
        fixture.hand_over(holder, &[next]).await;
        let lock = fixture.verified_lock(path).await;
        assert_eq!(
            contender_paths(&lock),
            strings(&fixture.library_state(next).await["participants"])
        );

        assert_eq!(
            lock.holders[0].session.unwrap().to_string(),
            fixture.session_of(next).await
        );
    }

    peer.start_acquiring(&names[0]).await;
    zookeeper::wait_for_children(&fixture.base.client().await, path, 2).await;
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
async fn reentrant_mutex_has_one_member() {
    let fixture = fixture().await;
    let path = "/curator/again";
    let peer = &fixture.peer;
    let names = fixture
        .create_contenders(path, &["InterProcessMutex"; 2], json!({}))
        .await;
    for _ in 0..3 {
        peer.hold(&names[0]).await;
    }

    peer.start_acquiring(&names[1]).await;
    zookeeper::wait_for_children(&fixture.base.client().await, path, 2).await;

    for _ in 0..2 {
        let lock = fixture.verified_lock(path).await;
        assert_eq!((lock.held_by, lock.waiter_count), (1, 1));
        peer.release(&names[0]).await.unwrap();
        assert_eq!(
            peer.wait_for_state(&names[0], ObjectState::Holding)
                .await
                .holds,
            Some(true)
        );
    }
    fixture.hand_over(&names[0], &[&names[1]]).await;

    fixture.verified_lock(path).await;
}

#[tokio::test]
async fn two_threads_of_one_client_do_not_deadlock() {
    let fixture = fixture().await;
    let path = "/curator/threads";
    let peer = &fixture.peer;
    let session = peer.connect_client("threads").await;

    for thread in ["thread 1", "thread 2"] {
        peer.create("threads", thread, "InterProcessMutex", path, json!({}))
            .await;
    }

    peer.queue_up(
        &fixture.base.client().await,
        path,
        &["thread 1", "thread 2"],
    )
    .await;

    let lock = fixture.verified_lock(path).await;
    assert_eq!((lock.held_by, lock.waiter_count), (1, 1));
    for body in lock.holders.iter().chain(&lock.waiters) {
        assert_eq!(body.session.unwrap().to_string(), session);
    }

    let deadlocks: Vec<Deadlock> = fixture.console().get_json("/clusters/test/deadlocks").await;
    let members = deadlocks.iter().flat_map(|deadlock| &deadlock.members);
    assert!(
        members
            .into_iter()
            .all(|member| member.session.to_string() != session),
        "{deadlocks:?}"
    );

    fixture.hand_over("thread 1", &["thread 2"]).await;
    fixture
        .wait_for_order(path, &identities(&lock.holders), &[])
        .await;
}

#[tokio::test]
async fn revocation_request_keeps_holder() {
    let fixture = fixture().await;
    let path = "/curator/revocable";
    let peer = &fixture.peer;
    for (name, revocable) in [("revocable", true), ("impatient", false)] {
        peer.create_client(
            name,
            "InterProcessMutex",
            path,
            json!({"revocable": revocable}),
        )
        .await;
    }

    peer.queue_up(
        &fixture.base.client().await,
        path,
        &["revocable", "impatient"],
    )
    .await;

    let lock = fixture.verified_lock(path).await;
    let holder = lock.holders[0].clone();
    assert_eq!(holder.identity, None, "without data it can be revoked");

    let watches = fixture.watches().await;
    assert!(
        watches[holder.path.as_str()].contains(&fixture.session_of("revocable").await),
        "{watches:?}"
    );

    let revoke = json!({"do": "revoke", "object": "impatient", "path": holder.path});
    peer.command(revoke).await;
    eventually(
        "the library has received the request",
        TIMEOUT,
        async || {
            let state = fixture.library_state("revocable").await;
            if state["revocations"] == 1 {
                Ok(())
            } else {
                Err(state)
            }
        },
    )
    .await;

    let revoked = fixture
        .console()
        .wait_for_lock(path, |lock| lock.holders[0].version == 1)
        .await;
    assert_eq!(
        revoked.holders[0].path, holder.path,
        "the request does not release the lock"
    );
    assert_eq!(
        revoked.holders[0].identity, None,
        "the request is not an identity"
    );
    fixture.hand_over("revocable", &["impatient"]).await;

    fixture.verified_lock(path).await;
}

#[tokio::test]
async fn semaphore_mutex_is_shown_as_semaphore() {
    let fixture = fixture().await;
    let path = "/curator/semaphore-mutex";
    let names = fixture
        .create_contenders(path, &["InterProcessSemaphoreMutex"; 3], json!({}))
        .await;
    queue_for_leases(fixture, path, &names, 1).await;

    let lock = wait_for_pending_lease(fixture, path).await;
    assert_eq!(
        (lock.kind, lock.capacity, lock.held_by, lock.waiter_count),
        (LockKind::Semaphore, Some(1), 1, 2)
    );
    assert!(
        lock.recipe
            .0
            .contains(&"curator.InterProcessSemaphoreMutex".to_owned()),
        "{}",
        lock.recipe
    );

    fixture.hand_over(&names[0], &[&names[1]]).await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[1], &[&names[2]]).await;
    fixture.verified_lock(path).await;
    fixture.peer.release(&names[2]).await.unwrap();
    fixture.wait_for_order(path, &[], &[]).await;
}

#[tokio::test]
async fn semaphore_has_at_most_one_pending_lease() {
    let fixture = fixture().await;
    let path = "/curator/semaphore";
    let peer = &fixture.peer;
    let names = fixture
        .create_contenders(path, &["InterProcessSemaphoreV2"; 5], json!({"leases": 2}))
        .await;
    queue_for_leases(fixture, path, &names[..2], 2).await;

    let lock = fixture.verified_lock(path).await;
    assert_eq!((lock.held_by, lock.waiter_count), (2, 0));
    queue_for_leases(fixture, path, &names[2..], 0).await;

    let lock = wait_for_pending_lease(fixture, path).await;
    assert_eq!((lock.kind, lock.capacity), (LockKind::Semaphore, Some(2)));
    assert_eq!(contender_names(&lock)[..2], names[..2]);

    let states: Vec<_> = lock.waiters.iter().map(|member| member.state).collect();
    assert_eq!(
        states,
        [
            MemberState::Pending,
            MemberState::Waiting,
            MemberState::Waiting
        ]
    );

    let leases = ["/curator/semaphore/locks", "/curator/semaphore/leases"];
    for part in leases {
        assert!(
            fixture.console().lock(part).await.is_none(),
            "{part} belongs to the semaphore"
        );
    }

    // Curator lists the first waiter as a participant too, because that waiter has already created
    // its lease znode.
    assert_eq!(
        fixture.library_state(&names[0]).await["participants"]
            .as_array()
            .unwrap()
            .len(),
        3
    );

    fixture.hand_over(&names[1], &[&names[2]]).await;
    let lock = fixture.verified_lock(path).await;
    assert_eq!((lock.held_by, lock.waiter_count), (2, 2));

    peer.command(json!({"do": "end", "client": names[0]})).await;
    peer.wait_for_state(&names[3], ObjectState::Holding).await;
    fixture.verified_lock(path).await;
}

#[tokio::test]
async fn semaphore_capacity_follows_shared_count() {
    let fixture = fixture().await;
    let path = "/curator/resized";
    let peer = &fixture.peer;
    let count = json!({"leases": 1, "count_path": "/curator/size"});
    let names = fixture
        .create_contenders(path, &["InterProcessSemaphoreV2"; 3], count)
        .await;
    queue_for_leases(fixture, path, &names, 1).await;

    let lock = wait_for_pending_lease(fixture, path).await;
    assert_eq!(
        (lock.capacity, lock.held_by, lock.waiter_count),
        (Some(1), 1, 2)
    );
    fixture.assert_not_recognised("/curator/size").await;
    peer.command(json!({"do": "resize", "object": names[0], "leases": 2}))
        .await;
    peer.wait_for_state(&names[1], ObjectState::Holding).await;

    // Only the third client's pending lease shows that the semaphore is full.
    eventually("two hold and one waits", TIMEOUT, async || {
        let lock = fixture.verified_lock(path).await;
        let state = (lock.capacity, lock.held_by, lock.waiter_count);
        if state == (Some(2), 2, 1) {
            Ok(())
        } else {
            Err(state)
        }
    })
    .await;
}

/// Only the pending lease of the first waiter shows that the semaphore is full.
pub(crate) async fn wait_for_pending_lease(fixture: &LockFixture, path: &str) -> Lock {
    eventually("the first waiter's lease is pending", TIMEOUT, async || {
        let lock = fixture.verified_lock(path).await;
        let first = lock.waiters.first().map(|member| member.state);
        if first == Some(MemberState::Pending) {
            Ok(lock)
        } else {
            Err(first)
        }
    })
    .await
}

/// Lets contenders queue for a semaphore. The first `leases` of them get a lease immediately.
pub(crate) async fn queue_for_leases(
    fixture: &LockFixture,
    path: &str,
    names: &[String],
    leases: usize,
) {
    let observer = fixture.base.client().await;
    for (index, name) in names.iter().enumerate() {
        fixture.peer.start_acquiring(name).await;
        if index < leases {
            fixture
                .peer
                .wait_for_state(name, ObjectState::Holding)
                .await;
        } else {
            zookeeper::wait_for_children(&observer, &format!("{path}/locks"), index + 1 - leases)
                .await;
        }
    }
}

#[tokio::test]
async fn read_write_lock_orders_readers_and_writers() {
    let fixture = fixture().await;
    let path = "/curator/rw";
    let kinds = [
        "ReadLock",
        "ReadLock",
        "WriteLock",
        "ReadLock",
        "WriteLock",
        "ReadLock",
    ];
    let names = fixture.queue_contenders(path, &kinds, json!({})).await;
    let lock = fixture.verified_lock(path).await;
    assert_eq!(
        (lock.kind, lock.held_by, lock.waiter_count),
        (LockKind::ReadWrite, 2, 4)
    );
    assert_eq!(contender_names(&lock), names);

    let first_writer = lock.waiters[0].path.clone();
    // The waiters are a writer, a reader, a writer and a reader. Both readers wait for the first
    // writer.
    for reader in [1, 3] {
        let reader = &lock.waiters[reader];
        assert_eq!(
            (reader.mode, reader.waits_for.as_ref()),
            (LockMode::Read, Some(&first_writer))
        );
    }

    fixture.peer.release(&names[0]).await.unwrap();
    fixture
        .wait_for_order(
            path,
            &[&names[1]],
            &[&names[2], &names[3], &names[4], &names[5]],
        )
        .await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[1], &[&names[2]]).await;

    let lock = fixture.verified_lock(path).await;
    assert_eq!((lock.held_by, lock.holders[0].mode), (1, LockMode::Write));
    fixture.hand_over(&names[2], &[&names[3]]).await;
    fixture
        .wait_for_order(path, &[&names[3]], &[&names[4], &names[5]])
        .await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[3], &[&names[4]]).await;
    fixture.verified_lock(path).await;
    fixture.hand_over(&names[4], &[&names[5]]).await;
    fixture.verified_lock(path).await;
}

#[tokio::test]
async fn downgraded_writer_holds_twice() {
    let fixture = fixture().await;
    let path = "/curator/downgrade";
    let peer = &fixture.peer;
    let names = fixture
        .queue_contenders(path, &["WriteLock", "ReadLock"], json!({}))
        .await;
    peer.command(json!({"do": "downgrade", "object": names[0]}))
        .await;
    fixture
        .wait_for_order(path, &[&names[0], &names[0]], &[&names[1]])
        .await;

    let lock = fixture.verified_lock(path).await;
    let modes: Vec<_> = lock.holders.iter().map(|member| member.mode).collect();
    assert_eq!(
        (modes, lock.held_by, lock.waiter_count),
        (vec![LockMode::Write, LockMode::Read], 2, 1)
    );

    fixture.hand_over(&names[0], &[&names[1]]).await;
    assert_eq!(
        peer.wait_for_state(&names[0], ObjectState::Holding)
            .await
            .holds,
        Some(true)
    );

    let lock = fixture.verified_lock(path).await;
    assert_eq!((lock.held_by, lock.waiter_count), (2, 0));
    assert_states(&lock.holders, MemberState::Holding);
}

#[tokio::test]
async fn downgrade_keeps_an_earlier_writer_waiting() {
    let fixture = fixture().await;
    let path = "/curator/downgrade-before-writer";
    let names = fixture
        .queue_contenders(path, &["WriteLock"; 2], json!({}))
        .await;
    fixture
        .peer
        .command(json!({"do": "downgrade", "object": names[0]}))
        .await;
    fixture.peer.release(&names[0]).await.unwrap();

    fixture
        .wait_for_order(path, &[&names[0]], &[&names[1]])
        .await;
    let lock = fixture.verified_lock(path).await;
    assert_eq!((lock.holders[0].mode, lock.held_by), (LockMode::Read, 1));
}

#[tokio::test]
async fn multi_lock_is_shown_at_each_path() {
    let fixture = fixture().await;
    let peer = &fixture.peer;
    let [a, b, c] = ["/curator/multi-a", "/curator/multi-b", "/curator/multi-c"];
    for (name, paths) in [("holds a and b", [a, b]), ("holds c, wants a", [c, a])] {
        peer.create_client(
            name,
            "InterProcessMultiLock",
            paths[0],
            json!({"paths": paths}),
        )
        .await;
    }

    peer.start_acquiring("holds a and b").await;
    peer.wait_for_state("holds a and b@/curator/multi-a", ObjectState::Holding)
        .await;
    for path in [a, b] {
        fixture.verified_lock(path).await;
    }

    // The library reports only that the client is waiting, not for which of its locks.
    peer.start_acquiring("holds c, wants a").await;
    let [first, second] = [
        "holds a and b@/curator/multi-a",
        "holds c, wants a@/curator/multi-c",
    ];
    let first = fixture.session_of(first).await;
    let second = fixture.session_of(second).await;

    let sessions = |members: &[Member]| -> Vec<String> {
        members
            .iter()
            .map(|member| member.session.unwrap().to_string())
            .collect()
    };

    for (path, holder, waiters) in [
        (a, &*first, vec![&*second]),
        (b, &first, vec![]),
        (c, &second, vec![]),
    ] {
        let matches =
            |lock: &Lock| sessions(&lock.holders) == [holder] && sessions(&lock.waiters) == waiters;
        fixture.console().wait_for_lock(path, matches).await;
    }

    peer.release("holds a and b").await.unwrap();
    peer.wait_for_state("holds c, wants a@/curator/multi-a", ObjectState::Holding)
        .await;
    for path in [a, c] {
        fixture.verified_lock(path).await;
    }
    fixture.wait_for_order(b, &[], &[]).await;
}

#[tokio::test]
async fn elections_have_one_leader() {
    let fixture = fixture().await;
    for (path, kind) in [
        ("/curator/latch", "LeaderLatch"),
        ("/curator/selector", "LeaderSelector"),
    ] {
        let names = fixture.queue_contenders(path, &[kind; 3], json!({})).await;
        for leader in 0..2 {
            let lock = fixture.verified_lock(path).await;
            assert!(
                lock.recipe.0.contains(&format!("curator.{kind}")),
                "{}",
                lock.recipe
            );

            let state = fixture.library_state(&names[leader]).await;
            assert_eq!(state["leader"], *names[leader]);
            assert_eq!(contender_names(&lock), strings(&state["participants"]));

            // A LeaderSelector is stored like a mutex.
            assert_eq!(lock.kind == LockKind::Election, kind == "LeaderLatch");
            fixture
                .hand_over(&names[leader], &[&names[leader + 1]])
                .await;
        }
        fixture.peer.release(&names[2]).await.unwrap();

        fixture.wait_for_order(path, &[], &[]).await;
    }
}

#[tokio::test]
async fn barrier_is_not_a_lock() {
    let fixture = fixture().await;
    fixture
        .verify_barrier("/curator/barrier", "DistributedBarrier")
        .await;
}

#[tokio::test]
async fn double_barrier_fills_opens_and_empties() {
    let fixture = fixture().await;
    fixture
        .verify_double_barrier("/curator/double", "curator", "DistributedDoubleBarrier")
        .await;
}

#[tokio::test]
async fn group_members_are_present() {
    let fixture = fixture().await;
    let path = "/curator/group";
    let peer = &fixture.peer;
    let names = ["member a", "member b", "member c"];
    for name in names {
        peer.create_client(name, "GroupMember", path, json!({}))
            .await;
        peer.start_acquiring(name).await;
        peer.wait_for_state(name, ObjectState::Present).await;

        // The znode is created in the background.
        fixture
            .console()
            .wait_for_znode(&format!("{path}/{name}"))
            .await;
    }

    let lock = fixture.wait_for_order(path, &names, &[]).await;
    assert_eq!(
        (lock.kind, lock.held_by, lock.waiter_count),
        (LockKind::Group, 3, 0)
    );
    assert!(
        lock.recipe.0.contains(&"curator.GroupMember".to_owned()),
        "{}",
        lock.recipe
    );
    assert_states(&lock.holders, MemberState::Present);

    eventually("the library lists all members", TIMEOUT, async || {
        let state = fixture.library_state(names[0]).await;
        if strings(&state["members"]) == names {
            Ok(())
        } else {
            Err(state)
        }
    })
    .await;

    // A group with one member looks like any ephemeral znode.
    peer.release(names[0]).await.unwrap();
    fixture.wait_for_order(path, &names[1..], &[]).await;
    peer.command(json!({"do": "end", "client": names[1]})).await;
    fixture
        .assert_not_recognised(&format!("{path}/{}", names[2]))
        .await;
}

#[tokio::test]
async fn counters_and_persistent_nodes_are_not_locks() {
    let fixture = fixture().await;
    let peer = &fixture.peer;
    peer.connect_client("numbers").await;

    for (path, kind) in [
        ("/curator/numbers/count", "SharedCount"),
        ("/curator/numbers/long", "DistributedAtomicLong"),
    ] {
        peer.create("numbers", path, kind, path, json!({})).await;
        for amount in [5, -2] {
            peer.command(json!({"do": "add", "object": path, "amount": amount}))
                .await;
        }

        eventually(&format!("{path} is 3"), TIMEOUT, async || {
            let state = fixture.library_state(path).await;
            if state["value"] == 3 {
                Ok(())
            } else {
                Err(state)
            }
        })
        .await;
        fixture.assert_not_recognised(path).await;
    }

    fixture.assert_not_recognised("/curator/numbers").await;

    let nodes = [
        ("plain", "EPHEMERAL", false),
        ("kept", "PERSISTENT", false),
        ("guarded", "EPHEMERAL", true),
    ];
    let numbered = [
        ("numbered", "EPHEMERAL_SEQUENTIAL", false),
        ("both", "EPHEMERAL_SEQUENTIAL", true),
    ];

    for (name, mode, protection) in nodes.into_iter().chain(numbered) {
        let path = format!("/curator/nodes-{name}/node");
        let options = json!({"mode": mode, "protection": protection});
        peer.create("numbers", &path, "PersistentNode", &path, options)
            .await;
        peer.start_acquiring(&path).await;

        let created = eventually("the znode is created", TIMEOUT, async || {
            let state = fixture.library_state(&path).await;
            state["path"].as_str().map(str::to_owned).ok_or(state)
        })
        .await;

        fixture.assert_not_recognised(&created).await;
        fixture
            .assert_not_recognised(&format!("/curator/nodes-{name}"))
            .await;
    }
}
