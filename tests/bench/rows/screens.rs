//! Measurements in the browser.

use std::error::Error;
use std::time::Duration;

use harness::browser::Browser;
use harness::scale::seeded_zookeeper::{self, Budget, ROOT, SeededZooKeeper, TreeSize};
use harness::scale::{browser_speed, first_screen, memory, scan};
use harness::zookeeper::PrivateZooKeeper;
use harness::{Console, wait};

use super::{format_count, format_seconds, znode_count};
use crate::table::Row;

const TIMEOUT: Duration = Duration::from_secs(120);
const COLD_LOADS: usize = 5;

/// A console whose mirror has all the locks of its ZooKeeper.
struct ManyLocks {
    console: Console,
    count: usize,
    _holder: zookeeper_client::Client,
    _zookeeper: PrivateZooKeeper,
}

impl ManyLocks {
    async fn start() -> Result<Self, Box<dyn Error>> {
        let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
        let connect = zookeeper.connect();
        let count = wait::env_count("ZOOSCOPE_BENCH_LOCKS", 10_000) as usize;
        let holder = browser_speed::create_locks(&connect, count).await;

        let console = seeded_zookeeper::console(&connect, Budget::Default).await;
        // Each lock is a directory and its holder. The other five znodes are their parent, the root
        // and ZooKeeper's own.
        memory::wait_for_znodes(&console, 2 * count as u64 + 5, TIMEOUT).await;
        Ok(Self {
            console,
            count,
            _holder: holder,
            _zookeeper: zookeeper,
        })
    }
}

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
    let locks = ManyLocks::start().await?;

    // Each load uses a new browser, so that nothing is cached.
    let mut cold_loads = Vec::new();
    for _ in 0..COLD_LOADS {
        let browser = Browser::start().await;
        cold_loads.push(browser_speed::time_cold_load(&locks.console, &browser, locks.count).await);
        browser.close().await;
    }

    cold_loads.sort_by(f64::total_cmp);
    let cold = cold_loads[COLD_LOADS / 2];
    let longest = cold_loads[COLD_LOADS - 1];

    Ok(vec![Row::new(
        format!(
            "list of {} locks after a cold load, {COLD_LOADS} times",
            format_count(locks.count)
        ),
        format!("p50 {cold:.0} ms, longest {longest:.0} ms"),
        "1.5 s",
        longest < 1_500.0,
    )])
}

/// The overview of a cluster with many locks, over a slow line.
pub(super) async fn first_screen() -> Result<Vec<Row>, Box<dyn Error>> {
    let locks = ManyLocks::start().await?;
    let mut loads = Vec::new();
    for _ in 0..COLD_LOADS {
        loads.push(first_screen::measure(&locks.console, locks.count).await);
    }

    loads.sort_by_key(|load| load.shown);
    let median = loads[COLD_LOADS / 2];
    let longest = loads[COLD_LOADS - 1];

    let what = format!(
        "first screen at {} Mbit/s and {} ms with a cold cache, {COLD_LOADS} times; reference: a plain download",
        first_screen::BITS_PER_SECOND / 1_000_000,
        first_screen::LATENCY.as_millis()
    );
    let measured = format!(
        "p50 {}, longest {}",
        format_seconds(median.shown),
        format_seconds(longest.shown)
    );
    let reference = format!(
        "{} for {} kB",
        format_seconds(median.plain_download),
        format_count(median.bytes as usize / 1_000)
    );
    let ratio = median.shown.div_duration_f64(median.plain_download);

    let row = Row::new(
        what,
        measured,
        "at most 2 s",
        longest.shown <= Duration::from_secs(2),
    );
    Ok(vec![row.with_reference(reference, Some(ratio))])
}
