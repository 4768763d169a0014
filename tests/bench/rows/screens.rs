//! Measurements in the browser.

use std::error::Error;
use std::time::Duration;

use harness::browser::Browser;
use harness::scale::seeded_zookeeper::{self, Budget, ROOT, SeededZooKeeper, TreeSize};
use harness::scale::{browser_speed, memory, scan};
use harness::wait;
use harness::zookeeper::PrivateZooKeeper;

use super::{format_count, znode_count};
use crate::table::Row;

const TIMEOUT: Duration = Duration::from_secs(120);
const COLD_LOADS: usize = 5;

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let mut rows = large_directory().await?;
    rows.extend(lock_list().await?);
    Ok(rows)
}

async fn large_directory() -> Result<Vec<Row>, Box<dyn Error>> {
    let size = TreeSize {
        directories: 1,
        znodes_per_directory: znode_count() * 3 / 10,
        data_bytes: 0,
    };
    let seeded = SeededZooKeeper::start(size, 2_048).await?;
    let scanned = scan::measure(&seeded, Budget::Default, TIMEOUT).await;
    let browser = Browser::start().await;
    let console = &scanned.console;
    let directory = format!("{ROOT}/d0000");
    let result =
        browser_speed::open_large_directory(console, &browser, &directory, Duration::from_secs(10))
            .await;
    browser.close().await;

    let what = format!(
        "one directory of {} children in the browser",
        format_count(size.znodes_per_directory)
    );
    let frames = &result.scrolled;

    Ok(vec![
        Row::new(
            format!("{what}: opened"),
            format!("{:.0} ms", result.opened),
            "under 1 s",
            result.opened < 1_000.0,
        ),
        Row::new(
            format!("{what}: scrolled, each frame"),
            format!(
                "p50 {:.1} ms, longest {:.0} ms",
                frames.median, frames.longest
            ),
            "60 frames a second (p50 under 17 ms)",
            frames.median < 17.0,
        ),
    ])
}

async fn lock_list() -> Result<Vec<Row>, Box<dyn Error>> {
    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let count = wait::env_count("ZOOSCOPE_BENCH_LOCKS", 10_000) as usize;
    let _held = browser_speed::create_locks(&connect, count).await;
    let console = seeded_zookeeper::console(&connect, Budget::Default).await;
    memory::wait_for_znodes(&console, 2 * count as u64 + 5, TIMEOUT).await;

    let size = browser_speed::frontend_size(&console).await;
    // A new browser each time, so that nothing is cached.
    let mut cold_loads = Vec::new();
    for _ in 0..COLD_LOADS {
        let browser = Browser::start().await;
        cold_loads.push(browser_speed::time_cold_load(&console, &browser, count).await);
        browser.close().await;
    }

    cold_loads.sort_by(f64::total_cmp);
    let cold = cold_loads[COLD_LOADS / 2];
    let longest = cold_loads[COLD_LOADS - 1];

    Ok(vec![
        Row::new(
            "size of the frontend: markup, scripts, styles and program, with brotli",
            format!("{} kB", size / 1_000),
            "under 1,100 kB",
            size < 1_100_000,
        )
        .lowered_from("550 kB", "Each page and each type of the API adds code. `wasm-opt -Oz` gains nothing after brotli."),
        Row::new(
            format!(
                "list of {} locks after a cold load, {COLD_LOADS} times",
                format_count(count)
            ),
            format!("p50 {cold:.0} ms, longest {longest:.0} ms"),
            "1.5 s",
            longest < 1_500.0,
        ),
    ])
}
