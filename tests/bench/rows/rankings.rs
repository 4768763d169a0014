//! Compares the ranking and explanation of many queues over a day with that of as many locks.

use std::io;
use std::time::{Duration, Instant};

use harness::console::FILES_CLUSTER;
use harness::wait::env_count;
use serde_json::Value;
use zooscope_protocol::Timestamp;

use super::tree::duration_row;
use super::week::{Log, ROUNDS, WEEK_MS, Week, format_millis};
use super::{Outcome, format_count};

/// Each lock and queue is used once in each of these ten-minute periods of the day.
const PERIODS: i64 = 144;
/// One use of a lock or queue has this many steps.
const STEPS: i64 = 4;
const SESSIONS: i64 = 6;
/// The default limit of both rankings. As many queues fall behind.
const LISTED: i64 = 50;

pub(super) async fn rows() -> Outcome {
    let count = i64::from(env_count("ZOOSCOPE_BENCH_LOCKS", 1_000));
    let number = format_count(count as usize);
    let listed = count.min(LISTED) as usize;

    let opened = Week::open(SESSIONS, |log| write_locks(log, count)).await?;
    let (locks, profile) = time_day(&opened, "profile").await;
    assert_eq!(profile["locks"].as_array().map(Vec::len), Some(listed));
    println!("{number} locks took {}", format_millis(locks));
    drop(opened);

    let opened = Week::open(SESSIONS, |log| write_queues(log, count)).await?;
    let (queues, profile) = time_day(&opened, "backlog").await;
    assert_eq!(profile["other_queues"], count as usize - listed);
    assert!(profile["queues"][0]["explanation"].is_object(), "{profile}");

    let name = format!("ranking and explaining {number} queues over a day; against as many locks");
    Ok(vec![duration_row(name, queues, locks, 1.0, format_millis)])
}

/// Requests the last day several times. Returns the median response time, and the answer.
async fn time_day(opened: &Week, route: &str) -> (Duration, Value) {
    let (from, to) = (Timestamp(opened.end.0 - WEEK_MS / 7), opened.end);
    let url = format!("/clusters/{FILES_CLUSTER}/history/{route}?from={from}&to={to}");

    let mut answers = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        let answer: Value = opened.console.get_json(&url).await;
        answers.push((start.elapsed(), answer));
    }

    answers.sort_by_key(|(time, _)| *time);
    answers.swap_remove(ROUNDS / 2)
}

/// Spells the number with letters, because names that differ only in digits would be one family.
fn path(number: i64) -> String {
    let digits = format!("{number:03}").into_bytes();
    let letters = digits.iter().map(|digit| char::from(digit - b'0' + b'm'));
    format!("/{}", String::from_iter(letters))
}

/// Sets the time of a step of one use. The uses follow each other on the last day of the week.
fn advance(log: &mut Log, count: i64, (period, number): (i64, i64), step: i64) {
    let day = PERIODS * count * STEPS;
    log.advance(6 * day + (period * count + number) * STEPS + step, 7 * day);
}

fn uses(count: i64) -> impl Iterator<Item = (i64, i64)> {
    (0..PERIODS).flat_map(move |period| (0..count).map(move |number| (period, number)))
}

/// Writes the turns of kazoo clients. In each use, a second client waits for the first.
fn write_locks(log: &mut Log, count: i64) -> io::Result<()> {
    for (period, number) in uses(count) {
        let lock = path(number);
        let znode = |turn: i64| format!("{lock}/{turn:032x}__lock__{turn:010}");

        for step in 0..STEPS {
            advance(log, count, (period, number), step);
            if (period, step) == (0, 0) {
                log.create(1, &lock, "", false, number as i32 + 1)?;
            }

            let turn = 2 * period + step % 2;
            let session = 1 + turn % SESSIONS;
            if step < 2 {
                let name = format!("billing-{session}");
                log.create(session, &znode(turn), &name, true, turn as i32 + 1)?;
            } else {
                log.delete(session, &znode(turn))?;
            }
        }
    }
    Ok(())
}

/// Writes the transactions of kazoo's `LockingQueue`. In each use, an item arrives, and the oldest
/// is finished. In the second half of the day, two items arrive in the first queues.
fn write_queues(log: &mut Log, count: i64) -> io::Result<()> {
    const PRODUCER: i64 = 1;

    for (period, number) in uses(count) {
        let queue = path(number);
        let znode = |part: &str, item: i64| format!("{queue}/{part}/entry-100-{item:010}");
        let arrived_before = |period: i64| match number < LISTED {
            true => period + (period - PERIODS / 2).max(0),
            false => period,
        };

        advance(log, count, (period, number), 0);
        if period == 0 {
            log.create(PRODUCER, &queue, "", false, number as i32 + 1)?;
            log.create(PRODUCER, &format!("{queue}/entries"), "", false, 1)?;
            log.create(PRODUCER, &format!("{queue}/taken"), "", false, 2)?;
        }
        for item in arrived_before(period)..arrived_before(period + 1) {
            // Equal data would look like a poison item.
            let data = format!("job {item}");
            log.create(
                PRODUCER,
                &znode("entries", item),
                &data,
                false,
                item as i32 + 1,
            )?;
        }

        let consumer = PRODUCER + 1 + period % (SESSIONS - 1);
        let name = format!("worker-{consumer}");
        let znodes = ["entries", "taken"].map(|part| znode(part, period));
        advance(log, count, (period, number), 1);
        log.create(consumer, &znodes[1], &name, true, period as i32 + 1)?;
        advance(log, count, (period, number), 3);
        log.delete_together(consumer, &znodes)?;
    }
    Ok(())
}
