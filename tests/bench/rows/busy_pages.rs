//! Measures pages of the frontend while locks change hands all the time, and while a queue is busy.

use std::error::Error;
use std::time::Duration;

use harness::Console;
use harness::scale::busy_pages::{self, BusyPages};
use harness::scale::{busy_queue, seeded_zookeeper};
use harness::zookeeper::PrivateZooKeeper;

use super::{format_count, format_mebibytes, measurement_time};
use crate::table::Row;

const LOAD: &str = "200 locks, 1,000 changes a second";
const MIN_CHANGES_PER_SECOND: f64 = 900.0;
const MAX_MAIN_THREAD_SHARE: f64 = 0.15;
const MAX_LAG: Duration = Duration::from_millis(1_500);

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let console = Console::start(&connect).await;
    let pages = busy_pages::measure(&connect, &console, measurement_time()).await;

    let has_load = pages.changes_per_second >= MIN_CHANGES_PER_SECOND;
    let row = |name: &str, measured: String, target: &str, is_met: bool| {
        Row::new(
            format!("{LOAD}: {name}"),
            measured,
            target,
            has_load && is_met,
        )
    };
    let share_row = |name: &str, share: f64| {
        row(
            &format!("main thread, {name}"),
            format!("{:.1} %", share * 100.0),
            "at most 15 %",
            share <= MAX_MAIN_THREAD_SHARE,
        )
    };

    let growth = pages.heap.1 as f64 / pages.heap.0.max(1) as f64;
    Ok(vec![
        share_row("list of locks", pages.list),
        share_row("Overview", pages.overview),
        share_row("the page of one of them", pages.lock_page),
        row(
            "frames of the list over 50 ms",
            format_frames(&pages),
            "at most 1 in 1,000",
            pages.frames.over_50_ms * 1_000 <= pages.frames.count,
        )
        .into_limit("The browser shares two cores with the load, so single frames can be late."),
        row(
            "memory of the list, before and after",
            format_heap(&pages),
            "flat (at most 1.1)",
            growth <= 1.1,
        ),
        row(
            "longest lag of the list, processor throttled 6 times",
            format!("{:.2} s", pages.throttled_lag.as_secs_f64()),
            "at most 1.5 s",
            pages.throttled_lag <= MAX_LAG,
        )
        .into_limit("The lag follows the speed of the machine."),
    ])
}

pub(super) async fn busy_tree() -> Result<Vec<Row>, Box<dyn Error>> {
    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let console = Console::start_live(&connect).await;
    let page = busy_pages::measure_tree(&connect, &console, measurement_time() / 2).await;

    Ok(vec![Row::new(
        format!("{LOAD}: main thread, the tree with its events"),
        format!(
            "{:.1} % at {:.0} changes a second",
            page.share * 100.0,
            page.changes_per_second
        ),
        "under 15 %",
        page.changes_per_second >= MIN_CHANGES_PER_SECOND && page.share < MAX_MAIN_THREAD_SHARE,
    )])
}

pub(super) async fn busy_lock() -> Result<Vec<Row>, Box<dyn Error>> {
    const MIN_HANDOVERS_PER_SECOND: f64 = 90.0;

    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let console = Console::start_live(&connect).await;
    let page = busy_pages::measure_lock(&connect, &console, measurement_time() / 2).await;

    Ok(vec![Row::new(
        "one lock, 100 handovers a second: main thread, its page",
        format!(
            "{:.1} % at {:.0} handovers a second",
            page.share * 100.0,
            page.handovers_per_second
        ),
        "under 15 %",
        page.handovers_per_second >= MIN_HANDOVERS_PER_SECOND && page.share < MAX_MAIN_THREAD_SHARE,
    )])
}

pub(super) async fn busy_queue() -> Result<Vec<Row>, Box<dyn Error>> {
    const MIN_ITEMS_PER_SECOND: f64 = 95.0;
    const MIN_RECORDED_SHARE: f64 = 0.95;

    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let console = Console::start_live(&connect).await;
    let queue = busy_queue::measure(&connect, &console, measurement_time() / 2).await;

    let has_load = queue.items_per_second >= MIN_ITEMS_PER_SECOND;
    let recorded_share = queue.recorded as f64 / queue.compared as f64;
    Ok(vec![
        Row::new(
            "one queue, 20 consumers, 100 items a second: recorded with their consumer",
            format!(
                "{:.1} % of {}; {:.0} bytes for each item; the console takes {:.2} cores",
                recorded_share * 100.0,
                format_count(queue.compared),
                queue.bytes_per_item,
                queue.cores_without_page
            ),
            "at least 95 %",
            has_load && recorded_share >= MIN_RECORDED_SHARE,
        ),
        Row::new(
            "the same: main thread, its page",
            format!(
                "{:.1} % at {:.0} items a second; the console takes {:.2} cores",
                queue.page_share * 100.0,
                queue.items_per_second,
                queue.cores_with_page
            ),
            "under 15 %",
            has_load && queue.page_share < MAX_MAIN_THREAD_SHARE,
        ),
    ])
}

fn format_frames(pages: &BusyPages) -> String {
    let frames = &pages.frames;
    format!(
        "{} of {} (longest {:.0} ms; {} tasks of the page itself over 50 ms) at {:.0} changes a second",
        frames.over_50_ms,
        frames.count,
        frames.longest,
        frames.long_tasks,
        pages.changes_per_second
    )
}

fn format_heap(pages: &BusyPages) -> String {
    let (before, after) = pages.heap;
    format!(
        "{} and {}",
        format_mebibytes(before),
        format_mebibytes(after)
    )
}
