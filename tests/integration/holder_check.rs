//! A client that waits for another one is not the holder. The console asks the servers for watches
//! before a forced release.

use std::collections::BTreeSet;

use harness::lock_fixture::{LockFixture, clause_codes, release_action};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options, create_sequential, options};
use harness::{Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::{Finding, FindingCode, LockKind, Plan, RefusalCode};

use crate::kazoo_recipes::fixture;

async fn plan_release(
    fixture: &LockFixture,
    path: &str,
    holder: &str,
) -> Result<Plan, RefusalCode> {
    let member = eventually(
        &format!("{holder} is shown as the holder"),
        TIMEOUT,
        async || {
            let lock = fixture.console().lock(path).await;
            let first = lock.and_then(|lock| lock.lock.holders.into_iter().next());
            first
                .filter(|member| member.identity.as_deref() == Some(holder))
                .ok_or("another holder, or none")
        },
    )
    .await;

    fixture
        .console()
        .plan(&release_action(&member))
        .await
        .map_err(|problem| problem.code)
}

/// Plans a release whose holder was checked against the watches. The servers get only three seconds
/// to list their watches, so a busy machine may need several attempts.
async fn plan_checked_release(
    fixture: &LockFixture,
    path: &str,
    holder: &str,
) -> Result<Plan, RefusalCode> {
    eventually(
        "the holder is checked",
        TIMEOUT,
        async || match plan_release(fixture, path, holder).await {
            Ok(plan) if holder_warnings(&plan) == ["holder_unchecked"] => Err(plan.warnings),
            result => Ok(result),
        },
    )
    .await
}

fn holder_warnings(plan: &Plan) -> Vec<&str> {
    clause_codes(plan)
        .into_iter()
        .filter(|code| code.starts_with("holder_"))
        .collect()
}

#[tokio::test]
async fn misread_lock_is_not_released() {
    let fixture = fixture().await;
    let other = fixture.base.kazoo().await;
    // In the recipe `Takeover` the newest contender holds, but its znodes look like those of a
    // lock. The console therefore shows `old` as the holder, and only the watches reveal that `old`
    // waits.
    let path = "/misread/takeover";
    for (peer, client) in [
        (&fixture.peer, "old"),
        (&fixture.peer, "newer"),
        (&other, "newest"),
    ] {
        peer.create_client(client, "Takeover", path, json!({}))
            .await;
        peer.hold(client).await;
    }

    for client in ["old", "newer"] {
        fixture
            .peer
            .wait_for_state(client, ObjectState::Waiting)
            .await;
    }

    assert_eq!(
        plan_checked_release(fixture, path, "old")
            .await
            .unwrap_err(),
        RefusalCode::HolderWaits
    );

    // The next client takes over.
    drop(other);
    fixture
        .peer
        .wait_for_state("newer", ObjectState::Holding)
        .await;
    assert_eq!(
        plan_checked_release(fixture, path, "old")
            .await
            .unwrap_err(),
        RefusalCode::HolderWaits
    );

    fixture.peer.release("newer").await.unwrap();
    fixture
        .peer
        .wait_for_state("old", ObjectState::Holding)
        .await;

    let plan = eventually("the last candidate can be released", TIMEOUT, async || {
        plan_checked_release(fixture, path, "old").await
    })
    .await;
    assert_eq!(holder_warnings(&plan), [""; 0]);
    fixture.peer.release("old").await.unwrap();
}

#[tokio::test]
async fn persistent_waiters_and_processes_raise_no_alarm() {
    let fixture = fixture().await;
    let console = fixture.console();
    let waiter = fixture.base.client().await;
    let stranger = fixture.base.client().await;

    let processes = "/no-alarm/components/scheduler";
    zookeeper::put(&waiter, processes, b"").await;
    for (client, host) in [(&waiter, "ci-master-1"), (&stranger, "ci-master-2")] {
        create_sequential(
            client,
            &EPHEMERAL_SEQUENTIAL,
            &format!("{processes}/{host}"),
            b"",
        )
        .await;
    }

    let path = "/no-alarm/deploy";
    let [first, last] = [0, 1].map(|number| format!("{path}/{number:032x}__lock__{number:010}"));
    zookeeper::put(&waiter, &first, b"first").await;
    zookeeper::put(&waiter, &last, b"last").await;

    // A phantom waiter is a client that still watches a contender although its own znode is gone.
    // The console suspects one only if a contender has left the lock, so create and delete one.
    let lost = format!("{path}/{:032x}__lock__{:010}", 2, 2);
    zookeeper::put(&stranger, &lost, b"lost").await;
    stranger.delete(&lost, None).await.unwrap();

    // The watch of the real phantom waiter is set last, so its finding shows that the server has
    // reported both watches.
    let _waits = waiter.get_and_watch_data(&first).await.unwrap();
    let _strays = stranger.get_and_watch_data(&last).await.unwrap();

    let is_phantom = |finding: &Finding| finding.code() == FindingCode::PhantomWaiter;
    let lock = console
        .wait_for_lock(path, |lock| lock.findings.iter().any(is_phantom))
        .await;

    let phantoms = lock.findings.into_iter().filter(is_phantom);
    let watched: Vec<String> = phantoms
        .map(|finding| finding.members[0].to_string())
        .collect();
    assert_eq!(watched, [last]);

    let group = console.wait_for_lock(processes, |_| true).await;
    assert_eq!((group.kind, group.findings), (LockKind::Group, Vec::new()));
}

#[tokio::test]
async fn true_holder_is_never_refused() {
    let fixture = fixture().await;
    let other = fixture.base.kazoo().await;
    let path = "/true-holder/lock";
    let peer = &fixture.peer;
    let observer = fixture.base.client().await;
    let contenders = [
        (peer, "first"),
        (&other, "second"),
        (peer, "third"),
        (peer, "fourth"),
    ];

    for (index, (peer, client)) in contenders.into_iter().enumerate() {
        peer.create_client(client, "Lock", path, json!({})).await;
        peer.start_acquiring(client).await;
        zookeeper::wait_for_children(&observer, path, index + 1).await;
    }

    peer.wait_for_state("first", ObjectState::Holding).await;
    // kazoo leaves the watch of a thread that has given up.
    peer.create("first", "impatient", "Lock", path, json!({"timeout": 0.3}))
        .await;
    peer.start_acquiring("impatient").await;
    peer.wait_for_state("impatient", ObjectState::Idle).await;

    let session = fixture.session_of("first").await;
    let watches = fixture.watches().await;
    let is_leftover = |(watched, sessions): (&String, &BTreeSet<String>)| {
        watched.starts_with(path) && sessions.contains(&session)
    };
    assert!(watches.iter().any(is_leftover), "{watches:?}");
    assert_eq!(
        plan_checked_release(fixture, path, "first")
            .await
            .as_ref()
            .map(holder_warnings),
        Ok(vec![])
    );

    peer.release("first").await.unwrap();
    other.wait_for_state("second", ObjectState::Holding).await;
    assert_eq!(
        plan_checked_release(fixture, path, "second")
            .await
            .as_ref()
            .map(holder_warnings),
        Ok(vec![])
    );

    drop(other);
    peer.wait_for_state("third", ObjectState::Holding).await;
    assert_eq!(
        plan_checked_release(fixture, path, "third")
            .await
            .as_ref()
            .map(holder_warnings),
        Ok(vec![])
    );

    for client in ["third", "fourth"] {
        peer.release(client).await.unwrap();
    }
}

#[tokio::test]
async fn plan_warns_when_watches_are_unavailable() {
    let extra = vec!["4lw.commands.whitelist=srvr".to_owned()];
    let fixture = Fixture::start_with(Options { extra, ..options() }, "").await;
    let peer = fixture.kazoo().await;
    let fixture = LockFixture {
        base: fixture,
        peer,
    };
    fixture
        .queue_contenders("/hidden-watches", &["Lock"; 2], json!({}))
        .await;

    let plan = plan_release(&fixture, "/hidden-watches", "/hidden-watches#0")
        .await
        .unwrap();
    assert_eq!(holder_warnings(&plan), ["holder_unchecked"]);
}
