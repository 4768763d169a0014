//! Measures the timeline of a lock that was busy for a week.

use std::io;
use std::time::{Duration, Instant};

use harness::Console;
use harness::console::FILES_CLUSTER;
use harness::wait::env_count;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::LockTimeline;

use super::week::{self, Log, ROUNDS, WEEK_MS, Week};
use super::{Outcome, format_count};

const LOCK: &str = "/invoices";
const SESSIONS: i64 = 6;

pub(super) async fn rows() -> Outcome {
    let turns = i64::from(env_count("ZOOSCOPE_BENCH_TRANSACTIONS", 1_000_000));
    let opened = Week::open(SESSIONS, |log| write_turns(log, turns)).await?;

    let (whole, acquisitions) = time_timeline(&opened.console, opened.end, WEEK_MS).await;
    let (minutes, _) = time_timeline(&opened.console, opened.end, 300_000).await;
    assert_eq!(acquisitions, turns.cast_unsigned());

    let subject = format!(
        "the timeline of a week with {} turns",
        format_count(turns as usize)
    );
    Ok(vec![week::row(&subject, whole, minutes)])
}

/// Requests the timeline of the lock several times. Returns the median response time, and the
/// number of acquisitions in the timeline.
async fn time_timeline(console: &Console, to: Timestamp, length_ms: i64) -> (Duration, u64) {
    let from = Timestamp(to.0 - length_ms);
    let url = format!("/clusters/{FILES_CLUSTER}/history/lock?path={LOCK}&from={from}&to={to}");

    let mut answers = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        let timeline: LockTimeline = console.get_json(&url).await;
        answers.push((start.elapsed(), timeline.durations.acquisitions));
        assert!(timeline.durations.waited.is_some() && !timeline.contenders.is_empty());
    }

    answers.sort_unstable();
    answers[ROUNDS / 2]
}

/// Writes the turns of kazoo clients. The client of turn N queues at step 2N, and its predecessor
/// releases the lock at step 2N + 1.
fn write_turns(log: &mut Log, turns: i64) -> io::Result<()> {
    let steps = 2 * turns + 1;
    let session = |turn: i64| 1 + turn % SESSIONS;
    let znode = |turn: i64| format!("{LOCK}/{turn:032x}__lock__{turn:010}");

    log.create(1, LOCK, "", false, 1)?;
    for turn in 0..=turns {
        if turn < turns {
            let name = format!("billing-{}", session(turn));
            log.advance(2 * turn, steps);
            log.create(session(turn), &znode(turn), &name, true, turn as i32 + 1)?;
        }
        if turn > 0 {
            log.advance(2 * turn + 1, steps);
            log.delete(session(turn - 1), &znode(turn - 1))?;
        }
    }
    Ok(())
}
