//! Tests hand-written locks on a server that answers only `srvr`.

use std::collections::BTreeSet;

use harness::console::run_command;
use harness::zookeeper::{EPHEMERAL, Options, create_sequential, options, put};
use harness::{Fixture, TIMEOUT};
use zookeeper_client::{Acls, Client, CreateMode, EventType};
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::{FindingCode, Severity};

use crate::verdicts::{THRESHOLDS, unwrapped, wait_for_problems};

/// A lock whose contenders are sequential children.
const NUMBERED: &str = "/billing/invoice";
/// A lock that is one ephemeral znode.
const SINGLE: &str = "/billing/export";

async fn join(client: &Client, directory: &str) -> String {
    let mode = CreateMode::EphemeralSequential.with_acls(Acls::anyone_all());
    create_sequential(client, &mode, &format!("{directory}/seq-"), b"").await
}

#[tokio::test]
async fn handwritten_locks_are_found_and_released() {
    let silent = Options {
        admin_server: false,
        extra: vec!["4lw.commands.whitelist=srvr".into()],
        ..options()
    };
    let mut fixture = Fixture::start_with(silent, THRESHOLDS).await;
    let workers = [
        ("ann", fixture.client().await),
        ("bob", fixture.client().await),
    ];
    let [(_, ann), (_, bob)] = &workers;
    put(ann, NUMBERED, b"").await;
    put(ann, "/billing/gateway", b"").await;

    // For comparison, a healthy service writes the same znodes, but with a new session each time.
    let start_service = async || {
        let service = fixture.client().await;
        service
            .create("/billing/scheduler", b"", &EPHEMERAL)
            .await
            .unwrap();
        let member = join(&service, "/billing/gateway").await;
        (service, member)
    };

    for (name, client) in workers.iter().cycle().take(15) {
        let (service, member) = start_service().await;
        client
            .create(SINGLE, name.as_bytes(), &EPHEMERAL)
            .await
            .unwrap();
        let own = join(client, NUMBERED).await;
        fixture.console.wait_for_znode(&own).await;

        client.delete(SINGLE, None).await.unwrap();
        client.delete(&own, None).await.unwrap();
        service.delete("/billing/scheduler", None).await.unwrap();
        service.delete(&member, None).await.unwrap();
    }

    fixture
        .console
        .wait_for_lock(SINGLE, |lock| lock.is_free())
        .await;
    let has_both = |timeline: &LockTimeline| {
        let names = timeline
            .contenders
            .iter()
            .filter_map(|holder| holder.identity.as_deref());
        BTreeSet::from_iter(names) == BTreeSet::from(["ann", "bob"])
    };
    let timeline = format!("/clusters/test/history/lock?path={SINGLE}");
    fixture.console.wait_for_json(&timeline, has_both).await;

    let _service = start_service().await;
    join(bob, "/billing/gateway").await;
    ann.create(SINGLE, b"ann", &EPHEMERAL).await.unwrap();
    let holder = join(ann, NUMBERED).await;
    join(bob, NUMBERED).await;

    // Neither path is named like a lock, so the console only guesses that they are locks.
    let expected = [
        (
            "lock:/billing/invoice",
            FindingCode::HeldLong,
            Severity::Warn,
        ),
        (
            "lock:/billing/export",
            FindingCode::HeldLong,
            Severity::Warn,
        ),
    ];
    wait_for_problems(&fixture.console, &expected).await;

    fixture.console.stop().await;
    fixture.console.restart().await;
    fixture.console.wait_until_live(TIMEOUT).await;

    // The lock code of many tutorials reacts only to the deletion, and does not renew its watch
    // after other events.
    for (lock, znode, name) in [
        (NUMBERED, holder.as_str(), "invoice"),
        (SINGLE, SINGLE, "export"),
    ] {
        let (_, watcher) = bob.check_and_watch_stat(znode).await.unwrap();
        let url = fixture.console.url("");
        let (code, output) = run_command(&[
            "release",
            lock,
            "--confirm",
            name,
            "--reason",
            "hung",
            "--url",
            &url,
        ])
        .await;

        assert_eq!(code, Some(0), "{output}");
        assert!(
            unwrapped(&output).contains("does not know this client's code"),
            "{output}"
        );
        assert_eq!(watcher.changed().await.event_type, EventType::NodeDeleted);
    }
}

/// A lock that is one znode has no queue, so only watches show who waits. A watch of an earlier
/// holder counts as waiting and makes the problem critical, but that of a mere observer does not.
#[tokio::test]
async fn hung_lock_of_one_znode_pages_once_a_past_holder_watches() {
    const WANTED: &str = "/orders/lock";
    const OBSERVED: &str = "/stock/lock";

    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let [ann, bob, observer] = [(); 3].map(|()| fixture.client());
    let (ann, bob, observer) = tokio::join!(ann, bob, observer);
    put(&ann, "/orders", b"").await;
    put(&ann, "/stock", b"").await;

    for (name, client) in [("ann", &ann), ("bob", &bob)].iter().cycle().take(20) {
        for lock in [WANTED, OBSERVED] {
            client
                .create(lock, name.as_bytes(), &EPHEMERAL)
                .await
                .unwrap();
            fixture.console.wait_for_znode(lock).await;
            client.delete(lock, None).await.unwrap();
        }
    }

    ann.create(WANTED, b"ann", &EPHEMERAL).await.unwrap();
    ann.create(OBSERVED, b"ann", &EPHEMERAL).await.unwrap();
    let _watches = (
        bob.check_and_watch_stat(WANTED).await.unwrap(),
        observer.check_and_watch_stat(OBSERVED).await.unwrap(),
    );

    // No page is open, so the console must ask for the watches by itself.
    let expected = [
        (
            "lock:/orders/lock",
            FindingCode::HeldLong,
            Severity::Critical,
        ),
        ("lock:/stock/lock", FindingCode::HeldLong, Severity::Warn),
    ];
    wait_for_problems(&fixture.console, &expected).await;

    let url = fixture.console.url("");
    let (_, output) = run_command(&["who", WANTED, "--url", &url]).await;
    assert!(
        output.contains("watching") && output.contains("bob"),
        "{output}"
    );
}
