//! The wait graph and deadlocks.

use std::collections::BTreeSet;
use std::time::Duration;

use harness::lock_fixture::{matching_lock, release_action};
use harness::waits::{
    acquire_in, assert_no_deadlock, create_object, get_deadlocks, get_waits, start_fixture,
};
use harness::{Fixture, ObjectState, Peer};
use serde_json::json;
use zooscope_protocol::FindingCode;
use zooscope_protocol::stream::view::{Deadlock, FindingList};

use crate::problems::wait_for_report;

async fn wait_for_confirmed_deadlock(fixture: &Fixture) -> Deadlock {
    let is_confirmed = |deadlocks: &Vec<Deadlock>| deadlocks.len() == 1 && deadlocks[0].confirmed;
    fixture
        .console
        .wait_for_json("/clusters/test/deadlocks", is_confirmed)
        .await
        .remove(0)
}

#[tokio::test]
async fn deadlock_is_reported_with_its_cycle() {
    let (fixture, peer) = start_fixture(Peer::kazoo).await;
    let ann = peer.connect_client("ann").await;
    let bob = peer.connect_client("bob").await;
    let cleo = peer.connect_client("cleo").await;
    let ann_a = create_object(&peer, "ann", "Lock", "/a", json!({})).await;
    let ann_b = create_object(&peer, "ann", "Lock", "/b", json!({})).await;
    let bob_a = create_object(&peer, "bob", "Lock", "/a", json!({})).await;
    let bob_b = create_object(&peer, "bob", "Lock", "/b", json!({})).await;
    let cleo_a = create_object(&peer, "cleo", "Lock", "/a", json!({})).await;
    peer.hold(&ann_a).await;
    peer.hold(&bob_b).await;
    acquire_in(&fixture, &peer, &ann_b, "/b", 2).await;

    assert_eq!(
        get_deadlocks(&fixture).await,
        Vec::new(),
        "a single wait is not a deadlock"
    );

    acquire_in(&fixture, &peer, &bob_a, "/a", 2).await;
    acquire_in(&fixture, &peer, &cleo_a, "/a", 3).await;
    fixture
        .console
        .wait_for_lock("/a", |lock| lock.waiter_count == 2)
        .await;

    let deadlock = wait_for_confirmed_deadlock(&fixture).await;
    let cycle: BTreeSet<_> = deadlock
        .members
        .iter()
        .map(|member| {
            let identity = member.identity.as_deref().unwrap_or_default();
            (
                member.session.to_string(),
                identity,
                member.holds.as_str(),
                member.waits_for.as_str(),
            )
        })
        .collect();

    assert_eq!(
        cycle,
        BTreeSet::from([
            (ann.clone(), "ann", "/a", "/b"),
            (bob.clone(), "bob", "/b", "/a")
        ])
    );

    // `/a` has two waiters and `/b` has one, so releasing `/b` is cheaper.
    let victim = deadlock.victim.expect("a victim");
    assert_eq!(
        (&victim.session.to_string(), victim.lock.as_str()),
        (&bob, "/b"),
        "{}",
        victim.advice
    );

    let graph = get_waits(&fixture).await;
    let edges: BTreeSet<_> = graph
        .edges
        .iter()
        .map(|edge| (edge.waiter.to_string(), edge.blocker.to_string()))
        .collect();

    let edge = |from: &String, to: &String| (from.clone(), to.clone());
    assert!(
        edges.is_superset(&BTreeSet::from([edge(&ann, &bob), edge(&bob, &ann)])),
        "{edges:?}"
    );

    for node in &graph.sessions {
        assert_eq!(
            node.deadlocked,
            node.session.to_string() != cleo,
            "{node:?}"
        );
    }

    let console = &fixture.console;
    let key = "deadlock:/a,/b";
    wait_for_report(console, key, "Detected").await;

    let holder = console.wait_for_holder(victim.lock.as_str()).await;
    assert_eq!(holder.path, victim.member);
    console.execute_action(&release_action(&holder)).await;
    peer.wait_for_state(&ann_b, ObjectState::Holding).await;

    fixture
        .console
        .wait_for_json("/clusters/test/deadlocks", Vec::<Deadlock>::is_empty)
        .await;

    let release = format!("Force-released by {} (/b)", harness::account());
    let report = wait_for_report(console, key, &release).await;
    assert!(report.contains(": Began\n"), "{report}");
}

#[tokio::test]
async fn first_findings_reply_includes_old_deadlock() {
    let (fixture, peer) = start_fixture(Peer::kazoo).await;
    let mut objects = Vec::new();
    for (client, first, second) in [("ann", "/a", "/b"), ("bob", "/b", "/a")] {
        peer.connect_client(client).await;
        let held = create_object(&peer, client, "Lock", first, json!({})).await;
        peer.hold(&held).await;
        objects.push((
            create_object(&peer, client, "Lock", second, json!({})).await,
            second,
        ));
    }

    for (object, path) in &objects {
        acquire_in(&fixture, &peer, object, path, 2).await;
    }

    // The test must neither query the console nor change the tree meanwhile. On a quiet machine,
    // the console confirms the deadlock after three seconds.
    tokio::time::sleep(Duration::from_secs(7)).await;
    let findings: FindingList = fixture.console.get_json("/clusters/test/findings").await;
    let deadlocks = findings
        .rows
        .iter()
        .filter(|finding| finding.code() == FindingCode::Deadlock)
        .count();
    assert_eq!(deadlocks, 1, "{findings:?}");
}

#[tokio::test]
async fn unnamed_kazoo_locks_do_not_deadlock() {
    let (fixture, peer) = start_fixture(Peer::kazoo).await;
    let first = peer.connect_client("first").await;
    let second = peer.connect_client("second").await;
    let holder = create_object(
        &peer,
        "first",
        "Lock",
        "/unnamed",
        json!({"identifier": null}),
    )
    .await;

    let waiter = create_object(
        &peer,
        "second",
        "Lock",
        "/unnamed",
        json!({"identifier": null}),
    )
    .await;
    peer.hold(&holder).await;
    acquire_in(&fixture, &peer, &waiter, "/unnamed", 2).await;

    let lock = matching_lock(&fixture.console, &peer, "/unnamed").await;
    assert_eq!(
        (&lock.holders[0].identity, &lock.waiters[0].identity),
        (&None, &None)
    );
    assert_no_deadlock(&fixture, &[(&second, &first)]).await;
}

#[tokio::test]
async fn semaphore_deadlock_needs_all_holders_blocked() {
    let (fixture, peer) = start_fixture(Peer::kazoo).await;
    let leases = || json!({"leases": 2});
    let p1 = peer.connect_client("p1").await;
    let p2 = peer.connect_client("p2").await;
    let p3 = peer.connect_client("p3").await;
    let p1_lock = create_object(&peer, "p1", "Lock", "/lock", json!({})).await;
    peer.hold(&p1_lock).await;

    for client in ["p2", "p3"] {
        let semaphore = create_object(&peer, client, "Semaphore", "/semaphore", leases()).await;
        peer.hold(&semaphore).await;
    }

    let p2_lock = create_object(&peer, "p2", "Lock", "/lock", json!({})).await;
    acquire_in(&fixture, &peer, &p2_lock, "/lock", 2).await;

    // p1 now waits for the semaphore, which closes a cycle with p2. That is no deadlock yet,
    // because p3 is not blocked and may return its lease.
    let p1_semaphore = create_object(&peer, "p1", "Semaphore", "/semaphore", leases()).await;
    acquire_in(&fixture, &peer, &p1_semaphore, "/semaphore-__lock__", 1).await;
    assert_no_deadlock(&fixture, &[(&p2, &p1), (&p1, &p2), (&p1, &p3)]).await;

    let p3_lock = create_object(&peer, "p3", "Lock", "/lock", json!({})).await;
    acquire_in(&fixture, &peer, &p3_lock, "/lock", 3).await;
    let deadlock = wait_for_confirmed_deadlock(&fixture).await;
    let sessions: BTreeSet<_> = deadlock
        .members
        .iter()
        .map(|member| member.session.to_string())
        .collect();
    assert!(sessions.contains(&p1), "{deadlock:?}");

    let graph = get_waits(&fixture).await;
    let stuck = graph
        .sessions
        .iter()
        .filter(|node| node.deadlocked)
        .map(|node| node.session.to_string());
    let stuck: BTreeSet<_> = stuck.collect();
    assert_eq!(stuck, BTreeSet::from([p1, p2, p3]));
}

#[tokio::test]
async fn diamond_of_waiters_is_not_a_deadlock() {
    let (fixture, peer) = start_fixture(Peer::kazoo).await;
    let p1 = peer.connect_client("p1").await;
    for client in ["p2", "p3"] {
        peer.connect_client(client).await;
    }

    let p1_lock = create_object(&peer, "p1", "Lock", "/lock", json!({})).await;
    peer.hold(&p1_lock).await;

    for (index, client) in ["p2", "p3"].into_iter().enumerate() {
        let semaphore = create_object(
            &peer,
            client,
            "Semaphore",
            "/semaphore",
            json!({"leases": 2}),
        )
        .await;
        peer.hold(&semaphore).await;
        let lock = create_object(&peer, client, "Lock", "/lock", json!({})).await;
        acquire_in(&fixture, &peer, &lock, "/lock", index + 2).await;
    }

    matching_lock(&fixture.console, &peer, "/lock").await;
    let graph = get_waits(&fixture).await;
    let first = graph
        .sessions
        .iter()
        .find(|node| node.session.to_string() == p1)
        .unwrap();
    assert_eq!((first.blocked_total, first.root), (2, true), "{graph:?}");
    assert_eq!(get_deadlocks(&fixture).await, Vec::new());

    assert!(
        graph.sessions.iter().all(|node| !node.deadlocked),
        "{graph:?}"
    );
}
