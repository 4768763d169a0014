//! Pages of the frontend while locks change hands all the time.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use harness::scale::busy_pages::{self, BusyPages};
use harness::scale::seeded_zookeeper;
use harness::zookeeper::PrivateZooKeeper;
use harness::{Console, console};

use super::{format_mebibytes, measurement_time};
use crate::table::Row;

const LOAD: &str = "200 locks, 1,000 changes a second";
const MIN_CHANGES_PER_SECOND: f64 = 900.0;
const MAX_MAIN_THREAD_SHARE: f64 = 0.15;
const MAX_LAG: Duration = Duration::from_millis(1_500);

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let pages = measure(&console::binary()).await?;
    let reference = match std::env::var_os("ZOOSCOPE_BENCH_REFERENCE") {
        Some(binary) => Some(measure(&std::path::absolute(binary)?).await?),
        None => None,
    };

    let has_load = pages.changes_per_second >= MIN_CHANGES_PER_SECOND;
    let share_row = |name: &str, share: fn(&BusyPages) -> f64| {
        let format = |pages: &BusyPages| format!("{:.1} %", share(pages) * 100.0);
        let is_met = has_load && share(&pages) <= MAX_MAIN_THREAD_SHARE;
        let name = format!("{LOAD}: main thread, {name}");
        let row = Row::new(name, format(&pages), "at most 15 %", is_met);

        match &reference {
            Some(reference) => {
                row.with_reference(format(reference), Some(share(&pages) / share(reference)))
            }
            None => row,
        }
    };

    let detail_row = |name: &str, format: fn(&BusyPages) -> String, target: &str, is_met: bool| {
        let row = Row::new(
            format!("{LOAD}: {name}"),
            format(&pages),
            target,
            has_load && is_met,
        );
        row.with_reference(reference.as_ref().map(format).unwrap_or_default(), None)
    };

    let growth = pages.heap.1 as f64 / pages.heap.0.max(1) as f64;
    Ok(vec![
        share_row("list of locks", |pages| pages.list),
        share_row("Overview", |pages| pages.overview),
        share_row("the page of one of them", |pages| pages.lock_page),
        detail_row(
            "frames of the list over 50 ms",
            format_frames,
            "at most 1 in 1,000",
            pages.frames.over_50_ms * 1_000 <= pages.frames.count,
        )
        .lowered_from(
            "none",
            "The browser shares two cores with the load. The same frontend had 0 to 12 from run to run.",
        ),
        detail_row(
            "memory of the list, before and after",
            format_heap,
            "flat (at most 1.1)",
            growth <= 1.1,
        ),
        detail_row(
            "longest lag of the list, processor throttled 6 times",
            |pages| format!("{:.2} s", pages.throttled_lag.as_secs_f64()),
            "at most 1.5 s",
            pages.throttled_lag <= MAX_LAG,
        )
        .lowered_from(
            "1 s",
            "It follows the speed of the machine. The same frontend took 0.5 to 1.3 s from run to run.",
        ),
    ])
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

async fn measure(binary: &Path) -> Result<BusyPages, Box<dyn Error>> {
    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let console = Console::start_binary(binary, &connect).await;
    Ok(busy_pages::measure(&connect, &console, measurement_time()).await)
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
