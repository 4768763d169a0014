//! Tests the totals of a contended lock on a real server: in the API, on the command line, in the
//! metrics, and when read from the server's data directory.

use std::time::Duration;

use harness::console::run_command;
use harness::history::wait_for_recording;
use harness::zookeeper::{EPHEMERAL_SEQUENTIAL, create_sequential, put};
use harness::{Fixture, TIMEOUT, eventually};
use zookeeper_client::Client;
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::history::{ContentionMap, LockTimeline};

use crate::problems::wait_for_report;

const LOCK: &str = "/locks/invoices";
const PROFILE: &str = "/clusters/test/history/profile?path=/locks/invoices";
const ROUNDS: u64 = 16;

async fn join(client: &Client, name: &str) -> String {
    let prefix = format!("{LOCK}/{:032x}__lock__", 0);
    create_sequential(client, &EPHEMERAL_SEQUENTIAL, &prefix, name.as_bytes()).await
}

/// In each round `report` holds the lock while `web` waits, and `probe` gives up at once. Then
/// `web` holds it briefly.
async fn take_turns(fixture: &Fixture) {
    let (report, web, probe) = tokio::join!(fixture.client(), fixture.client(), fixture.client());
    put(&report, LOCK, b"").await;

    for _ in 0..ROUNDS {
        let holder = join(&report, "report").await;
        let waiter = join(&web, "web").await;
        let line = format!("/clusters/test/locks/at?path={LOCK}");
        eventually("the console has read the line", TIMEOUT, async || {
            let text = fixture.console.get(&line).await.text;
            text.contains(&waiter).then_some(()).ok_or(text)
        })
        .await;

        probe
            .delete(&join(&probe, "probe").await, None)
            .await
            .unwrap();
        tokio::time::sleep(Duration::from_millis(200)).await;
        report.delete(&holder, None).await.unwrap();
        web.delete(&waiter, None).await.unwrap();
    }
}

/// Asserts the figures of [`take_turns`]: each round has two acquisitions, one client that gives
/// up, and a wait of about 200 ms.
fn assert_turns(profile: &ContentionProfile) {
    let figures = &profile.figures;
    assert_eq!(
        (figures.acquisitions, figures.gave_up),
        (Some(2 * ROUNDS), Some(ROUNDS))
    );
    assert!(figures.waiting_ms >= Some(ROUNDS * 150), "{figures:?}");

    let headline = &profile.explanation.as_ref().unwrap().headline;
    assert!(headline.starts_with("report causes "), "{profile:?}");
}

#[tokio::test]
async fn report_of_a_stuck_lock_has_its_explanation() {
    let thresholds = "[thresholds]\nheld_s = [1, 1, 3600]\nwaiting_s = [1, 1, 3600]\n";
    let fixture = Fixture::start_with(harness::zookeeper::options(), thresholds).await;
    wait_for_recording(&fixture.console).await;
    take_turns(&fixture).await;

    let clients = [fixture.client().await, fixture.client().await];
    let holder = join(&clients[0], "report").await;
    join(&clients[1], "web").await;
    // Without this watch, the problem would become that of a waiter that never wakes.
    let _watch = clients[1].check_and_watch_stat(&holder).await.unwrap();

    let key = format!("lock:{LOCK}");
    let report = wait_for_report(&fixture.console, &key, "## Contention").await;
    assert!(report.contains("report causes "), "{report}");
    assert!(report.contains("In the recording from "), "{report}");
}

#[tokio::test]
async fn every_reader_gets_the_same_turns() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    wait_for_recording(console).await;
    take_turns(&fixture).await;

    let has_all = |profile: &ContentionProfile| profile.figures.requests == Some(3 * ROUNDS);
    let profile = console.wait_for_json(PROFILE, has_all).await;
    assert_turns(&profile);

    let map: ContentionMap = console
        .get_json("/clusters/test/history/contention?by=holder")
        .await;
    assert_eq!(map.acquisitions.iter().sum::<u64>(), 2 * ROUNDS);
    assert_eq!(map.rows[0].name, "report");

    let timeline = format!("/clusters/test/history/lock?path={LOCK}");
    let has_all = |it: &LockTimeline| it.throughput.acquisitions.iter().sum::<u64>() == 2 * ROUNDS;
    let throughput = console.wait_for_json(&timeline, has_all).await.throughput;
    assert_eq!(throughput.failed_attempts.iter().sum::<u64>(), ROUNDS);

    let metrics = console.metrics().await;
    let sample = format!("\nzooscope_give_ups_total{{cluster=\"test\"}} {ROUNDS}.0\n");
    assert!(metrics.contains(&sample), "{metrics}");

    let url = console.url("");
    let (_, ranking) = run_command(&["contention", "--since", "1h", "--url", &url]).await;
    assert!(
        ranking.contains(LOCK) && ranking.contains("report causes"),
        "{ranking}"
    );
    let (_, text) = run_command(&["contention", LOCK, "--url", &url]).await;
    assert!(
        text.contains("SUFFERED") && text.contains("\nweb "),
        "{text}"
    );

    let data = fixture.zookeeper.directory().join("data");
    let arguments = [
        "contention",
        LOCK,
        "--json",
        "--from",
        data.to_str().unwrap(),
    ];
    let (_, text) = run_command(&arguments).await;
    let json = text
        .lines()
        .find(|line| line.starts_with('{'))
        .expect(&text);
    assert_turns(&serde_json::from_str(json).unwrap());
}
