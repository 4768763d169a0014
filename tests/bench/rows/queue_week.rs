//! Measures the history of a queue that was busy for a week.

use std::io;
use std::time::{Duration, Instant};

use harness::Console;
use harness::console::FILES_CLUSTER;
use harness::wait::env_count;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::item_history::ItemWaits;
use zooscope_protocol::history::queue::{QueueFigures, QueueHistory};

use super::week::{self, Log, ROUNDS, WEEK_MS, Week};
use super::{Outcome, format_count};

const QUEUE: &str = "/jobs";
const PRODUCER: i64 = 1;
const CONSUMERS: i64 = 6;

pub(super) async fn rows() -> Outcome {
    let items = i64::from(env_count("ZOOSCOPE_BENCH_TRANSACTIONS", 1_000_000));
    let opened = Week::open(PRODUCER + CONSUMERS, |log| write_items(log, items)).await?;

    let (whole, figures) = time_page(&opened.console, opened.end, WEEK_MS).await;
    let (minutes, _) = time_page(&opened.console, opened.end, 300_000).await;
    let expected = Some(items.cast_unsigned());
    assert_eq!((figures.arrived, figures.finished), (expected, expected));

    let subject = format!(
        "the charts, waits and timeline of a week with {} items",
        format_count(items as usize)
    );
    Ok(vec![week::row(&subject, whole, minutes)])
}

/// Makes the three requests of the queue's page several times. Returns the median of their total
/// time, and the queue's figures.
async fn time_page(console: &Console, to: Timestamp, length_ms: i64) -> (Duration, QueueFigures) {
    let from = Timestamp(to.0 - length_ms);
    let url = |route: &str| {
        format!("/clusters/{FILES_CLUSTER}/history/{route}?path={QUEUE}&from={from}&to={to}")
    };

    let mut answers = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        let history: QueueHistory = console.get_json(&url("queue")).await;
        let waits: ItemWaits = console.get_json(&url("waits")).await;
        let timeline: LockTimeline = console.get_json(&url("lock")).await;
        answers.push((start.elapsed(), history.figures));

        assert!(waits.waited.is_some(), "no waits in {length_ms} ms");
        assert!(timeline.is_queue && !timeline.contenders.is_empty());
    }

    answers.sort_by_key(|(time, _)| *time);
    answers.swap_remove(ROUNDS / 2)
}

/// Writes the transactions of kazoo's `LockingQueue`. Item N arrives at step 3N and is claimed at
/// step 3N + 1. Its predecessor is finished at step 3N + 2, so the queue is never empty in between.
fn write_items(log: &mut Log, items: i64) -> io::Result<()> {
    let steps = 3 * items + 2;
    let consumer = |item: i64| PRODUCER + 1 + item % CONSUMERS;
    let znode = |part: &str, item: i64| format!("{QUEUE}/{part}/entry-100-{item:010}");

    log.create(PRODUCER, QUEUE, "", false, 1)?;
    log.create(PRODUCER, &format!("{QUEUE}/entries"), "", false, 1)?;
    log.create(PRODUCER, &format!("{QUEUE}/taken"), "", false, 2)?;

    for item in 0..=items {
        if item < items {
            let cversion = item as i32 + 1;
            // Equal data would look like a poison item.
            let data = format!("job {item}");
            log.advance(3 * item, steps);
            log.create(PRODUCER, &znode("entries", item), &data, false, cversion)?;

            let name = format!("worker-{}", consumer(item));
            log.advance(3 * item + 1, steps);
            log.create(consumer(item), &znode("taken", item), &name, true, cversion)?;
        }
        if item > 0 {
            let znodes = ["entries", "taken"].map(|part| znode(part, item - 1));
            log.advance(3 * item + 2, steps);
            log.delete_together(consumer(item - 1), &znodes)?;
        }
    }
    Ok(())
}
