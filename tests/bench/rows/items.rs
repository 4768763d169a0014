//! Measures how fast the console counts, selects and moves the items of a large queue, and how its
//! time and memory grow with the queue.

use std::error::Error;
use std::time::{Duration, Instant};

use harness::console::CLUSTER;
use harness::job::job_request;
use harness::scale::large_queue::{LargeQueue, QUEUE, RARE_FILTER, RARE_ITEMS, TENANTS};
use harness::scale::memory::wait_until_stable;
use harness::{Console, TIMEOUT, encode_query};
use serde_json::json;
use zooscope_protocol::DeadLetterOrigin;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::api::ItemPage;

use super::{
    NO_MEMORY_REPORT, Outcome, format_count, format_mebibytes, format_seconds, znode_count,
};
use crate::table::Row;

const SMALL_QUEUE: usize = 10_000;
const LARGE_QUEUE: usize = 100_000;
const RUNS: usize = 5;
/// The number of items that the kazoo script moves. Its time is scaled to the whole queue.
const SCRIPT_ITEMS: usize = 5_000;
const MAX_COUNT_RATIO: f64 = 0.2;
const MAX_MOVE_RATIO: f64 = 0.5;
/// The limit on the ratio of two costs that should be equal.
const MAX_NOISE: f64 = 1.25;
/// The allocator takes memory in steps of several MiB.
const MAX_MEMORY_NOISE_BYTES: u64 = 5 * 1024 * 1024;

pub(super) async fn count() -> Outcome {
    let mut rows = Vec::new();
    let mut times = Vec::new();
    for items in sizes() {
        let queue = LargeQueue::start(items).await?;
        let took = fastest(&queue, async || count_tenants(&queue).await).await;
        let mut plain = Duration::MAX;
        for _ in 0..RUNS {
            plain = plain.min(queue.time_plain_reads().await);
        }

        let ratio = took.div_duration_f64(plain);
        let row = Row::new(
            format!(
                "count of {} items by a field; against plain multi-reads",
                format_count(items)
            ),
            format_millis(took),
            format!("at most {MAX_COUNT_RATIO}"),
            ratio <= MAX_COUNT_RATIO,
        );
        rows.push(row.with_reference(format_millis(plain), Some(ratio)));
        times.push(micros_each(took, items));
    }

    rows.push(growth_row("time", "µs", &times));
    Ok(rows)
}

pub(super) async fn small_plan() -> Outcome {
    let base = {
        let queue = LargeQueue::start(RARE_ITEMS).await?;
        fastest(&queue, async || plan_rare_items(&queue.console).await).await
    };

    let mut rows = Vec::new();
    let mut rises = Vec::new();
    for items in sizes() {
        let queue = LargeQueue::start(items).await?;
        let console = &queue.console;
        let (_, rise) = measure_once(console, plan_rare_items(console)).await?;
        rises.push(rise);

        let took = fastest(&queue, async || plan_rare_items(console).await).await;
        let pass = fastest(&queue, async || list_rare_items(console).await).await;
        let ratio = took.div_duration_f64(pass + base);
        let row = Row::new(
            format!(
                "plan for {RARE_ITEMS} of {} items; against one pass and the plan for a queue of {RARE_ITEMS}",
                format_count(items)
            ),
            format_millis(took),
            noise_target(),
            ratio <= MAX_NOISE,
        );
        let reference = format!("{} and {}", format_millis(pass), format_millis(base));
        rows.push(row.with_reference(reference, Some(ratio)));
    }

    let memory = Row::new(
        format!(
            "the same: memory; against the plan for {RARE_ITEMS} of {}",
            format_count(SMALL_QUEUE)
        ),
        format_mebibytes(rises[1]),
        format!("at most {} more", format_mebibytes(MAX_MEMORY_NOISE_BYTES)),
        rises[1] <= rises[0] + MAX_MEMORY_NOISE_BYTES,
    );
    rows.push(memory.with_reference(format_mebibytes(rises[0]), None));
    Ok(rows)
}

pub(super) async fn dead_letter_all() -> Outcome {
    let request = job_request(JobAction::DeadLetter {}, QUEUE, None);
    let dead_letters = format!("{QUEUE}{}", DeadLetterOrigin::DIRECTORY_SUFFIX);

    let mut rows = Vec::new();
    let mut times = Vec::new();
    let mut rises = Vec::new();
    for items in sizes() {
        let queue = LargeQueue::start(items).await?;
        let (took, rise) = measure_once(&queue.console, queue.console.perform(&request)).await?;
        assert_eq!(queue.child_count(QUEUE).await, 0);
        assert_eq!(queue.child_count(&dead_letters).await, items);

        let script = queue.time_kazoo_moves(SCRIPT_ITEMS).await;
        let script = script.mul_f64(items as f64 / SCRIPT_ITEMS as f64);
        let ratio = took.div_duration_f64(script);
        let row = Row::new(
            format!(
                "{} items moved to the dead letters; against a kazoo script, scaled from {}",
                format_count(items),
                format_count(SCRIPT_ITEMS)
            ),
            format_seconds(took),
            format!("at most {MAX_MOVE_RATIO}"),
            ratio <= MAX_MOVE_RATIO,
        );
        rows.push(row.with_reference(format_seconds(script), Some(ratio)));
        times.push(micros_each(took, items));
        rises.push(rise as f64 / 1_024.0 / items as f64);
    }

    rows.push(growth_row("time", "µs", &times));
    rows.push(growth_row("memory", "KiB", &rises));
    Ok(rows)
}

fn sizes() -> [usize; 2] {
    [SMALL_QUEUE, znode_count().clamp(SMALL_QUEUE, LARGE_QUEUE)]
}

async fn count_tenants(queue: &LargeQueue) {
    let url = format!("/clusters/{CLUSTER}/queues/items?path={QUEUE}&limit=1&count_by=tenant");
    let page: ItemPage = queue.console.get_json(&url).await;

    let counts = page.counts.expect("the items are counted");
    let listed: u32 = counts.values.iter().map(|value| value.count).sum();
    assert_eq!((listed + counts.other_items) as usize, queue.items);
    assert_eq!(counts.values.len() + counts.other_values as usize, TENANTS);
}

async fn list_rare_items(console: &Console) {
    let filter = encode_query(RARE_FILTER);
    let url = format!("/clusters/{CLUSTER}/queues/items?path={QUEUE}&where={filter}");
    let page: ItemPage = console.get_json(&url).await;
    assert_eq!(page.page.items.len(), RARE_ITEMS);
}

async fn plan_rare_items(console: &Console) {
    let select = json!({"queue": QUEUE, "where": RARE_FILTER});
    let request = json!({"action": {"type": "dead_letter"}, "select": select});
    let plan = console.plan_job(&request).await.expect("a plan");
    assert_eq!(plan.work.count as usize, RARE_ITEMS);
}

/// Returns the shortest time of a request to the console. The queue changes before each run.
async fn fastest(queue: &LargeQueue, request: impl AsyncFn()) -> Duration {
    let mut fastest = Duration::MAX;
    for _ in 0..RUNS {
        queue.touch().await;

        let start = Instant::now();
        request().await;
        fastest = fastest.min(start.elapsed());
    }
    fastest
}

/// Returns the time of `work`, and the highest rise of the console's memory during it, in bytes.
async fn measure_once(
    console: &Console,
    work: impl Future,
) -> Result<(Duration, u64), Box<dyn Error>> {
    let before = wait_until_stable(console, TIMEOUT).await;
    let before = before.ok_or(NO_MEMORY_REPORT)?;
    // The peak of the first scan would hide a smaller one. Linux resets the peak on this value.
    std::fs::write(format!("/proc/{}/clear_refs", console.pid()), "5")?;

    let start = Instant::now();
    work.await;
    let took = start.elapsed();

    let peak = console.peak_resident_kib().ok_or(NO_MEMORY_REPORT)? * 1_024;
    Ok((took, peak.saturating_sub(before)))
}

/// Compares the costs for each item, which are in the order of [`sizes`].
fn growth_row(cost: &str, unit: &str, costs: &[f64]) -> Row {
    let (small, large) = (costs[0], costs[1]);
    let ratio = large / small;

    let row = Row::new(
        format!(
            "the same: {cost} for each item; against the queue of {}",
            format_count(SMALL_QUEUE)
        ),
        format!("{large:.2} {unit}"),
        noise_target(),
        ratio <= MAX_NOISE,
    );
    row.with_reference(format!("{small:.2} {unit}"), Some(ratio))
}

fn noise_target() -> String {
    format!("no more (at most {MAX_NOISE}, to allow for noise)")
}

fn micros_each(duration: Duration, items: usize) -> f64 {
    duration.as_secs_f64() * 1e6 / items as f64
}

fn format_millis(duration: Duration) -> String {
    format!("{:.1} ms", duration.as_secs_f64() * 1_000.0)
}
