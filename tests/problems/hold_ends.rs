//! How holds end, with kazoo clients that own nothing but their lock's znode.

use std::time::Duration;

use harness::zookeeper::{options, wait_for_children};
use harness::{Console, Fixture, ObjectState, Peer, eventually};
use serde_json::json;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::problem::{ProblemDetail, ProblemList, StepKind};
use zooscope_protocol::history::{LockTimeline, RecordedContender};
use zooscope_protocol::stream::view::FindingList;

use crate::incidents::INCIDENT_TIMEOUT;

const THRESHOLDS: &str =
    "[thresholds]\nheld_s = [1, 1, 3600]\nwaiting_s = [1, 1, 3600]\noutage_s = [1, 3600]\n";
/// How long to wait for the end of a hold. This covers a session timeout and the next session
/// report.
const END_TIMEOUT: Duration = Duration::from_secs(60);
const NOTE: &str = "may still be working";

async fn recorded_holder(console: &Console, lock: &str) -> Option<RecordedContender> {
    let url = format!("/clusters/test/history/lock?path={lock}");
    let timeline: LockTimeline = console.wait_for_json(&url, |_| true).await;
    timeline.contenders.into_iter().next()
}

async fn wait_for_end(console: &Console, lock: &str) -> ContenderEnd {
    eventually(
        &format!("the end at {lock} is known"),
        END_TIMEOUT,
        async || {
            let holder = recorded_holder(console, lock).await;
            holder.as_ref().and_then(|holder| holder.end).ok_or(holder)
        },
    )
    .await
}

/// Lets the client `name` hold the lock `/name`, with a session timeout of 20 seconds.
async fn hold(peer: &Peer, name: &str) {
    peer.command(json!({"do": "client", "client": name, "timeout": 20}))
        .await;
    peer.create(name, name, "Lock", &format!("/{name}"), json!({}))
        .await;
    peer.hold(name).await;
}

fn problem_url(name: &str) -> String {
    format!("/clusters/test/problems/at?key=lock:/{name}")
}

#[tokio::test]
async fn contended_holds_say_how_they_ended() {
    let mut options = options();
    options.tick_ms = 2_000;
    let fixture = Fixture::start_with(options, THRESHOLDS).await;
    let console = &fixture.console;
    let observer = fixture.client().await;
    let healthy = fixture.kazoo().await;
    let paused = fixture.kazoo().await;
    let killed = fixture.kazoo().await;

    let holds = [
        (&healthy, "releases", ContenderEnd::Released),
        (&healthy, "closes", ContenderEnd::ReleasedOrClosed),
        (&paused, "pauses", ContenderEnd::Expired),
        (&killed, "dies", ContenderEnd::Expired),
    ];
    for (peer, name, _) in holds {
        hold(peer, name).await;

        let waiter = format!("after-{name}");
        let lock = format!("/{name}");
        healthy
            .command(json!({"do": "client", "client": waiter, "timeout": 40}))
            .await;
        healthy
            .create(&waiter, &waiter, "Lock", &lock, json!({}))
            .await;
        healthy.start_acquiring(&waiter).await;
        wait_for_children(&observer, &lock, 2).await;
    }

    // Only the candidate that expires leaves a problem behind.
    for (peer, client) in [(&healthy, "closes-term"), (&killed, "dies-in-term")] {
        let election = format!("/election/{client}");
        peer.command(json!({"do": "client", "client": client, "timeout": 20}))
            .await;
        peer.create(client, client, "Election", &election, json!({}))
            .await;
        peer.hold(client).await;
    }

    let expected = holds.map(|(_, name, end)| (name, end));
    for (name, _) in expected {
        let is_incident = |detail: &ProblemDetail| !detail.incidents.is_empty();
        console
            .wait_for_json_within(&problem_url(name), INCIDENT_TIMEOUT, is_incident)
            .await;
    }

    healthy.release("releases").await.unwrap();
    healthy
        .command(json!({"do": "end", "client": "closes"}))
        .await;
    healthy
        .command(json!({"do": "end", "client": "closes-term"}))
        .await;
    paused.pause();
    drop(killed);

    for (name, end) in expected {
        assert_eq!(
            wait_for_end(console, &format!("/{name}")).await,
            end,
            "{name}"
        );
    }

    let url = "/clusters/test/findings?code=leader_expired";
    let has_rows = |list: &FindingList| !list.rows.is_empty();
    let vacant = console
        .wait_for_json_within(url, END_TIMEOUT, has_rows)
        .await;
    let elections = Vec::from_iter(vacant.rows.iter().map(|row| row.about.to_string()));
    assert_eq!(elections, ["/election/dies-in-term"]);

    for (name, end) in expected {
        let is_expired = end == ContenderEnd::Expired;
        let kind = if is_expired {
            StepKind::HolderExpired
        } else {
            StepKind::HolderLeft
        };
        let has_step = |detail: &ProblemDetail| detail.steps.iter().any(|step| step.kind == kind);
        let problem = console
            .wait_for_json(&problem_url(name), has_step)
            .await
            .problem;

        assert_eq!(
            problem.sentence.contains(NOTE),
            is_expired,
            "{}",
            problem.sentence
        );
    }

    let problems: ProblemList = console.get_json("/clusters/test/problems").await;
    let locks = problems
        .items
        .iter()
        .filter(|row| !row.key.as_str().contains("/election/"));
    let counts: Vec<u32> = locks.map(|row| row.count).collect();
    assert_eq!(counts, [1; 4], "an expiry is no incident of its own");
}

#[tokio::test]
async fn short_holds_without_waiters_cause_no_queries() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;
    kazoo
        .create_client("brief", "Lock", "/brief", json!({}))
        .await;

    // The recorder decides for each hold whether to ask the servers about its session. A hold
    // appears in the timeline only after that decision, so wait for each one before releasing it.
    for count in 1..=4 {
        let url = "/clusters/test/history/lock?path=/brief";
        kazoo.hold("brief").await;
        console
            .wait_for_json(url, |timeline: &LockTimeline| {
                timeline.contenders.len() == count
            })
            .await;
        kazoo.release("brief").await.unwrap();
        kazoo.wait_for_state("brief", ObjectState::Idle).await;
    }

    let metrics = console.metrics().await;
    assert!(
        metrics.contains("zooscope_session_list_requests_total 0\n"),
        "{metrics}"
    );
}
