//! The recorder over a longer time. `make soak-history` runs these tests for longer.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use harness::console::CLUSTER;
use harness::history::wait_for_recording;
use harness::peers::workload_options;
use harness::requirements::require;
use harness::scale::many_browsers::{ContendedLocks, wait_for_locks};
use harness::scale::seeded_zookeeper;
use harness::wait::{env_count, env_seconds};
use harness::{Console, Fixture, clock, print_line};
use zooscope_demo::workload::Workload;
use zooscope_demo::{ClientEvent, ClientLog};
use zooscope_protocol::api::{LockBody, Page};
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::{Lock, Member, Timestamp};

pub(crate) fn random_moments(from: Timestamp, to: Timestamp) -> impl Iterator<Item = Timestamp> {
    let random = RandomState::new();
    (0_u32..).map(move |number| {
        Timestamp(from.0 + (random.hash_one(number) % from.millis_until(to)) as i64)
    })
}

/// Asserts that a lock matches its clients' log up to the time `at`. Clients that queued within
/// `margin_ms` of each other may be in any order.
fn assert_matches_log(lock: &Lock, events: &[&ClientEvent], at: Timestamp, margin_ms: i64) {
    let mut last_events: Vec<&ClientEvent> = Vec::new();
    for event in events.iter().filter(|event| event.at_ms <= at.0) {
        last_events.retain(|last| last.session != event.session);
        last_events.push(event);
    }

    let session = |member: &Member| member.session.unwrap().to_string();
    for (members, state) in [(&lock.holders, "acquired"), (&lock.waiters, "waits")] {
        let logged = last_events.iter().filter(|event| event.event == state);
        let logged: BTreeSet<String> = logged.map(|event| event.session.clone()).collect();
        assert_eq!(
            members.iter().map(session).collect::<BTreeSet<_>>(),
            logged,
            "{state} {} at {at}",
            lock.path
        );
    }

    let queued = |member: &Member| {
        last_events
            .iter()
            .find(|event| event.session == session(member))
            .unwrap()
            .at_ms
    };

    for pair in lock.waiters.windows(2) {
        assert!(
            queued(&pair[0]) < queued(&pair[1]) + margin_ms,
            "the order of {} at {at}",
            lock.path
        );
    }
}

/// Returns how late a client may log a change. Beside other tests, that can take seconds.
pub(crate) fn margin_ms() -> i64 {
    i64::from(env_count("ZOOSCOPE_MARGIN_MS", 3_000))
}

/// Reads the clients' log, and skips a line that is cut off.
pub(crate) fn read_client_log(path: &Path) -> Vec<ClientEvent> {
    let log = std::fs::read_to_string(path).unwrap();
    log.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

/// At each moment, compares the locks that have no change within the margin. Returns the number of
/// comparisons.
pub(crate) async fn compare_with_log(
    console: &Console,
    cluster: &str,
    events: &[ClientEvent],
    moments: impl Iterator<Item = Timestamp>,
) -> usize {
    let margin_ms = margin_ms();
    let mut events_by_lock: BTreeMap<&str, Vec<&ClientEvent>> = BTreeMap::new();
    for event in events {
        if let Some(path) = &event.lock {
            events_by_lock.entry(path).or_default().push(event);
        }
    }

    let mut compared = 0;
    for at in moments {
        let url = format!("/clusters/{cluster}/locks?at={at}");
        let page: Page<LockBody> = console.get_json(&url).await;

        for (path, events) in &events_by_lock {
            if events
                .iter()
                .any(|event| (event.at_ms - at.0).abs() <= margin_ms)
            {
                continue;
            }

            let mut locks = page.items.iter().map(|body| &body.lock);
            let shown = locks.find(|lock| lock.path.as_str() == *path);
            assert_matches_log(shown.unwrap_or(&Lock::default()), events, at, margin_ms);

            // The locks of orders don't count as comparisons. They are free nearly all the time, so
            // a match proves little.
            compared += usize::from(!path.starts_with("/locks/order-"));
        }
    }
    compared
}

#[tokio::test(flavor = "multi_thread")]
async fn past_matches_demo_log_at_random_moments() {
    let half = env_seconds("ZOOSCOPE_DEMO_SECONDS", 24) / 2;
    let mut fixture = require(seeded_zookeeper::start_empty().await);
    let console = &mut fixture.console;
    let log = console.data_dir().join("clients.jsonl");
    let options = workload_options(
        &fixture.zookeeper.connect(),
        ClientLog::to_file(&log).unwrap(),
    );
    let workload = Workload::start(options).await;
    wait_for_recording(console).await;

    let from = clock::now();
    tokio::time::sleep(half).await;
    console.kill();

    let killed = clock::now();
    console.restart().await;
    let gaps = wait_for_recording(console).await.gaps;
    tokio::time::sleep(half).await;

    let to = Timestamp(clock::now().0 - margin_ms());
    workload.stop().await;

    let is_in_gap = |at: &Timestamp| {
        gaps.iter()
            .any(|gap| gap.since <= *at && Some(*at) < gap.until)
    };

    assert!(is_in_gap(&killed), "{gaps:?}");

    let moments = random_moments(from, to).filter(|at| !is_in_gap(at));
    let compared =
        compare_with_log(console, CLUSTER, &read_client_log(&log), moments.take(100)).await;

    print_line(&format!(
        "100 moments in {:?}: {compared} states of locks match the client log",
        half * 2
    ));
    assert!(compared > 200, "{compared}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_contender_is_recorded_under_load() {
    let span = env_seconds("ZOOSCOPE_RECORDING_SECONDS", 8);
    let rate = env_count("ZOOSCOPE_RECORDING_RATE", 200) as usize;
    let Fixture { console, zookeeper } = require(seeded_zookeeper::start_empty().await);
    let before = wait_for_recording(&console).await;
    let mut locks = ContendedLocks::create(&zookeeper.connect()).await;
    wait_for_locks(&console).await;

    let from = clock::now();
    let changes = locks.hand_over_locks(rate, span, &Arc::default()).await;
    let to = clock::now();

    // One attempt reads 100 timelines, which can take half a minute on a busy machine.
    let limit = harness::TIMEOUT * 6;
    let recorded = harness::eventually("each contender is recorded", limit, async || {
        let mut recorded = 0;
        // Each handover is two changes, and removes one contender. The loop adds the contenders
        // that still exist.
        let mut created = changes / 2;
        for LockBody { lock, .. } in console.locks().await {
            let url = format!("/clusters/test/history/lock?path={}&limit=1", lock.path);
            let timeline: LockTimeline = console.get_json(&url).await;
            recorded += timeline.contenders.len() + timeline.left_out as usize;
            created += lock.holders.len() + lock.waiters.len();
        }

        if recorded == created {
            Ok(recorded)
        } else {
            Err((recorded, created))
        }
    })
    .await;

    let after = wait_for_recording(&console).await;
    assert_eq!((after.dropped, after.gaps), (0, Vec::new()));

    let start = console.cpu_time().unwrap();
    for at in random_moments(from, to).take(5) {
        console
            .get_json::<Page<LockBody>>(&format!("/clusters/test/locks?at={at}"))
            .await;
    }

    let per_moment = (console.cpu_time().unwrap() - start) / 5;
    print_line(&format!(
        "{changes} changes in {span:?}: all {recorded} contenders recorded in {} MiB; a past moment takes {per_moment:?} of processor time",
        (after.bytes - before.bytes) >> 20,
    ));
    assert!(per_moment < Duration::from_secs(2), "{per_moment:?}");
}
