//! Measures pages of the frontend under two loads: 200 locks that change hands with 1,000 changes a
//! second, and one lock that changes hands 100 times a second.

use std::time::{Duration, Instant};

use super::browser_speed::open_screen;
use super::many_browsers::{CommitTimes, ContendedLocks, ROOT, lock_path};
use crate::Console;
use crate::browser::{Browser, Frames};
use crate::zookeeper::kazoo_contender;

const LOCKS: usize = 200;
const CHANGES_PER_SECOND: usize = 1_000;
/// The time before a measurement, in which the page loads and the browser compiles its code.
pub(super) const WARM_UP: Duration = Duration::from_secs(5);
/// The factor by which the browser's processor is slowed down for [`BusyPages::throttled_lag`].
const SLOWDOWN: u32 = 6;
const LOCK_ROW: &str = "[data-testid=lock-row]";

/// A script that records, for each frame, the oldest holder in the list and the time at which the
/// next frame replaced it.
const RECORD_HOLDERS: &str = "
    window.holders = [];
    const record = () => {
        const cells = [...document.querySelectorAll('[data-testid=lock-row] .c-holder')];
        const numbers = cells.flatMap(cell => cell.textContent.match(/(?<=worker-)\\d+/) ?? []);
        const oldest = Math.min(...numbers);
        setTimeout(() => numbers.length && window.holders.push([oldest, Date.now()]));
        requestAnimationFrame(record);
    };
    requestAnimationFrame(record);";

#[derive(Debug, Clone)]
pub struct BusyPages {
    pub changes_per_second: f64,
    /// The share of the main thread that each page takes, from 0 to 1.
    pub list: f64,
    pub overview: f64,
    pub lock_page: f64,
    /// The frame times of the list of locks.
    pub frames: Frames,
    /// The memory of the list's page in bytes, before and after its frames were measured.
    pub heap: (u64, u64),
    /// The longest time for which the list showed a former holder, with a processor that is six
    /// times slower.
    pub throttled_lag: Duration,
}

#[derive(Debug, Clone, Copy)]
pub struct BusyLockPage {
    pub handovers_per_second: f64,
    /// The share of the main thread that the page takes, from 0 to 1.
    pub share: f64,
}

#[derive(Debug, Clone, Copy)]
pub struct BusyTreePage {
    pub changes_per_second: f64,
    /// The share of the main thread that the page takes, from 0 to 1.
    pub share: f64,
}

/// Measures the tree page while it shows the locks, the contenders of the first lock, and the
/// events of all locks.
pub async fn measure_tree(connect: &str, console: &Console, span: Duration) -> BusyTreePage {
    const NEWEST_EVENT: &str = "[data-testid=event-row] .c-when";

    let mut locks = ContendedLocks::create_named(connect, LOCKS).await;
    let committed = CommitTimes::default();
    let browser = Browser::start().await;

    let start = Instant::now();
    let visit = async {
        open_screen(&browser, console, &format!("tree?path={ROOT}")).await;
        browser.expand_folder(ROOT).await;
        browser.expand_folder(&lock_path(0)).await;
        browser.find(NEWEST_EVENT).await;
        tokio::time::sleep(WARM_UP).await;
        let share = browser.main_thread_share(span).await;

        // Check that the list of events is moving, because a list that stands still would cost
        // nothing.
        let newest = browser.text(NEWEST_EVENT).await;
        browser
            .wait_until_text(NEWEST_EVENT, "a newer event", |time| time != newest)
            .await;
        share
    };
    let share = tokio::select! {
        _ = locks.hand_over_locks(CHANGES_PER_SECOND, Duration::MAX, &committed) => unreachable!("the load has no end"),
        share = visit => share,
    };

    // A handover is two changes.
    let changes = 2 * committed.lock().len();
    let changes_per_second = changes as f64 / start.elapsed().as_secs_f64();
    browser.close().await;
    BusyTreePage {
        changes_per_second,
        share,
    }
}

/// Measures the page of one busy lock. The lock is busy for `span` before the page opens, so that
/// the timeline is full. The page is then measured for `span`, both with single turns and with
/// sums, and the higher share of the main thread counts.
pub async fn measure_lock(connect: &str, console: &Console, span: Duration) -> BusyLockPage {
    const CHANGES_PER_SECOND: usize = 200;

    let mut lock = ContendedLocks::create_named(connect, 1).await;
    let committed = CommitTimes::default();
    let browser = Browser::start().await;

    let start = Instant::now();
    let visit = async {
        tokio::time::sleep(span).await;
        let mut highest = 0.0_f64;
        for (range, chart) in [("&last=5m", "timeline"), ("&last=1h", "wide-timeline")] {
            let screen = format!("lock?path={}{range}", lock_path(0));
            open_screen(&browser, console, &screen).await;
            browser.find_id(chart).await;
            tokio::time::sleep(WARM_UP).await;
            highest = highest.max(browser.main_thread_share(span).await);
        }
        highest
    };
    let share = tokio::select! {
        _ = lock.hand_over_locks(CHANGES_PER_SECOND, Duration::MAX, &committed) => unreachable!("the load has no end"),
        share = visit => share,
    };

    let handovers_per_second = committed.lock().len() as f64 / start.elapsed().as_secs_f64();
    browser.close().await;
    BusyLockPage {
        handovers_per_second,
        share,
    }
}

/// Measures the pages that show many busy locks. Frames and memory are measured for `span`,
/// everything else for a quarter of it.
pub async fn measure(connect: &str, console: &Console, span: Duration) -> BusyPages {
    let mut locks = ContendedLocks::create_named(connect, LOCKS).await;
    let committed = CommitTimes::default();
    let browser = Browser::start().await;

    let pages = tokio::select! {
        _ = locks.hand_over_locks(CHANGES_PER_SECOND, Duration::MAX, &committed) => unreachable!("the load has no end"),
        pages = visit_pages(console, &browser, &committed, span) => pages,
    };
    browser.close().await;

    pages
}

async fn visit_pages(
    console: &Console,
    browser: &Browser,
    committed: &CommitTimes,
    span: Duration,
) -> BusyPages {
    let start = Instant::now();
    let main_thread_share = async |screen: &str, content: &str| {
        open_screen(browser, console, screen).await;
        browser.find(content).await;
        tokio::time::sleep(WARM_UP).await;
        browser.main_thread_share(span / 4).await
    };

    let overview = main_thread_share("overview", "[data-testid=contention-row]").await;
    let lock_screen = format!("lock?path={}", lock_path(0));
    let lock_page = main_thread_share(&lock_screen, "[data-testid=lock-page]").await;
    // Without a filter, the locks would be grouped into one row.
    let list = main_thread_share("locks?q=/contended/", LOCK_ROW).await;

    let heap_before = browser.heap_bytes().await;
    let frames = browser.measure_frames(span, "").await;
    let heap_after = browser.heap_bytes().await;

    // Calculate the rate before throttling starts, because throttling keeps a processor busy. A
    // handover is two changes.
    let changes = 2 * committed.lock().len();
    let changes_per_second = changes as f64 / start.elapsed().as_secs_f64();

    BusyPages {
        changes_per_second,
        list,
        overview,
        lock_page,
        frames,
        heap: (heap_before, heap_after),
        throttled_lag: throttled_lag(browser, committed, span / 4).await,
    }
}

/// Slows the browser down for `span`, and returns the longest time for which the list still showed
/// a holder after its successor had got the lock.
async fn throttled_lag(browser: &Browser, committed: &CommitTimes, span: Duration) -> Duration {
    let start = Instant::now();
    let start_ms = crate::clock::now().0;

    browser.throttle_processor(SLOWDOWN).await;
    browser.script(RECORD_HOLDERS).await;
    tokio::time::sleep(span).await;
    browser.throttle_processor(1).await;

    let samples: Vec<(usize, i64)> = browser.script_as("return window.holders").await;
    let committed = committed.lock();
    let lags = samples.into_iter().map(|(holder, shown_ms)| {
        let shown_until = start + Duration::from_millis(shown_ms.abs_diff(start_ms));
        // The locks change hands in turn, so the successor of contender N is contender N + `LOCKS`.
        let replaced_at = committed.get(&kazoo_contender(holder + LOCKS));
        replaced_at.map_or(Duration::ZERO, |at| {
            shown_until.saturating_duration_since(*at)
        })
    });

    lags.max().expect("the list shows holders")
}
