//! Blocked time and acquisitions, compared with the timeline and with the clients' own
//! measurements.

use std::time::{Duration, Instant};

use harness::history::wait_for_recording;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender};
use harness::{Console, Fixture, eventually};
use zookeeper_client::Client;
use zooscope_protocol::history::{ContentionMap, LockTimeline, RecordedContender};

const SAVE_TIMEOUT: Duration = Duration::from_secs(40);
const WAITS: usize = 5;

fn contender(lock: &str, number: usize) -> String {
    format!("{lock}/{}", kazoo_contender(number))
}

async fn hold(console: &Console, client: &Client, lock: &str) {
    zookeeper::put(client, lock, b"").await;
    client
        .create(&contender(lock, 0), b"", &EPHEMERAL)
        .await
        .unwrap();
    console.wait_for_holder(lock).await;
}

async fn timeline(console: &Console, lock: &str) -> LockTimeline {
    console
        .get_json(&format!("/clusters/test/history/lock?path={lock}"))
        .await
}

/// Repeatedly waits for the lock for a short time and gives up. Returns the lower and the upper
/// bound of the total waiting time that the console may have seen.
async fn wait_on_timer(console: &Console, client: &Client, lock: &str) -> (Duration, Duration) {
    let mut shortest = Duration::ZERO;
    let mut longest = Duration::ZERO;
    for number in 1..=WAITS {
        let path = contender(lock, number);
        let requested = Instant::now();
        client.create(&path, b"", &EPHEMERAL).await.unwrap();
        console
            .wait_for_lock(lock, |lock| lock.waiter_count == 1)
            .await;

        let seen = Instant::now();
        tokio::time::sleep(Duration::from_millis(200)).await;
        shortest += seen.elapsed();

        client.delete(&path, None).await.unwrap();
        console
            .wait_for_lock(lock, |lock| lock.waiter_count == 0)
            .await;
        longest += requested.elapsed();
    }

    (shortest, longest)
}

#[tokio::test]
async fn blocked_time_equals_the_recorded_waits() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let holder = fixture.client().await;
    let waiter = fixture.client().await;
    wait_for_recording(console).await;

    let mut measured = Vec::new();
    for lock in ["/timers/a", "/timers/b", "/timers/c"] {
        hold(console, &holder, lock).await;
        measured.push((lock, wait_on_timer(console, &waiter, lock).await));
    }

    for (lock, (shortest, longest)) in measured {
        let wait =
            |contender: &RecordedContender| Some(contender.joined.millis_until(contender.ended?));
        let blocked_ms = eventually("the map has all waits", SAVE_TIMEOUT, async || {
            let contenders = timeline(console, lock).await.contenders;
            let waits: Vec<u64> = contenders.iter().filter_map(wait).collect();
            let recorded: u64 = waits.iter().sum();

            let map: ContentionMap = console.get_json("/clusters/test/history/contention").await;
            let blocked_ms = map.row(lock).map_or(0, |row| row.blocked_ms);
            // The map and the timeline may differ by 2 %.
            let is_equal = waits.len() == WAITS && blocked_ms.abs_diff(recorded) * 50 <= recorded;
            if is_equal {
                Ok(blocked_ms)
            } else {
                Err((blocked_ms, waits))
            }
        })
        .await;

        let blocked = Duration::from_millis(blocked_ms);
        let allowed = shortest.mul_f64(0.97)..=longest.mul_f64(1.03);
        assert!(
            allowed.contains(&blocked),
            "{lock}: {blocked:?} is not in {allowed:?}"
        );
    }
}

#[tokio::test]
async fn recorded_and_missed_acquisitions_add_up() {
    const LOCK: &str = "/short/holds";
    const HOLDS: usize = 300;

    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    wait_for_recording(console).await;
    hold(console, &client, LOCK).await;
    client.delete(&contender(LOCK, 0), None).await.unwrap();

    // No read can see a znode that one transaction creates and deletes.
    for number in 1..=HOLDS {
        let path = contender(LOCK, number);
        if number.is_multiple_of(2) {
            client.create(&path, b"", &EPHEMERAL).await.unwrap();
            client.delete(&path, None).await.unwrap();
        } else {
            let mut writer = client.new_multi_writer();
            writer.add_create(&path, b"", &EPHEMERAL).unwrap();
            writer.add_delete(&path, None).unwrap();
            writer.commit().await.unwrap();
        }
    }

    let missed = eventually("each contender is counted", SAVE_TIMEOUT, async || {
        let timeline = timeline(console, LOCK).await;
        let recorded = timeline.contenders.len();
        let missed = usize::try_from(timeline.durations.missed.unwrap()).unwrap();
        if recorded + missed == HOLDS + 1 {
            Ok(missed)
        } else {
            Err((recorded, missed))
        }
    })
    .await;
    assert!(missed >= HOLDS / 2, "{missed}");
}

#[tokio::test]
async fn new_lock_has_a_timeline_at_once() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    wait_for_recording(console).await;

    for lock in ["/new/a", "/new/b", "/new/c"] {
        hold(console, &client, lock).await;
        assert_eq!(timeline(console, lock).await.path.as_str(), lock);
    }
}
