//! Tests that lists stay readable while their rows change all the time. These tests pause the clock
//! of the page.

use futures::future::join_all;
use harness::Fixture;
use harness::browser::{Browser, BrowserOptions};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, PERSISTENT_SEQUENTIAL, create_sequential};
use serde_json::json;
use zookeeper_client::Client;

use crate::helpers::{open_screen, row_selector};

/// The number of locks in the list, which is more than fit on the screen.
const LOCKS: usize = 60;
const MAX_NEW_ROWS_PER_FRAME: u64 = 4;

/// A script that pauses the page's clock. The frontend reads the time only from `Date.now`, and its
/// timers and animation frames keep running.
const PAUSE_CLOCK: &str = "
    window.pausedClock = { now: Date.now(), realNow: Date.now };
    Date.now = () => window.pausedClock.now;";

/// A script that resumes the page's clock where it was paused. If the clock jumped ahead, the page
/// would conclude that the stream had gone silent.
const RESUME_CLOCK: &str = "
    const { now, realNow } = window.pausedClock;
    const lag = realNow() - now;
    Date.now = () => realNow() - lag;";

/// A script that records the largest number of rows that are new in one animation frame.
const RECORD_ROWS: &str = "
    window.busy = { shown: null, max_new: 0 };
    const record = () => {
        const rows = [...document.querySelectorAll('[data-testid=lock-row]')].map(row => row.dataset.path);
        const before = window.busy.shown;
        if (before) {
            window.busy.max_new = Math.max(window.busy.max_new, rows.filter(path => !before.includes(path)).length);
        }
        window.busy.shown = rows;
        requestAnimationFrame(record);
    };
    requestAnimationFrame(record);";

const READ_FIRST_PATHS: &str = "return [...document.querySelectorAll('[data-testid=lock-row]')].slice(0, 10).map(row => row.dataset.path)";

const READ_WAITERS: &str = "return [...document.querySelectorAll('[data-testid=lock-row] .c-waiters')].map(cell => Number(cell.textContent.replace(/\\D/g, '')))";

fn lock_path(lock: usize) -> String {
    format!("/busy/lock-{lock:02}")
}

/// Creates a contender for a lock, with a znode name like Curator's.
async fn create_contender(client: &Client, lock: usize, number: usize) -> String {
    let prefix = format!(
        "{}/_c_{number:08x}-0000-4000-8000-000000000000-lock-",
        lock_path(lock)
    );
    create_sequential(client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await
}

/// A script that counts how often the depth of the first queue is highlighted.
const COUNT_HIGHLIGHTS: &str = "
    window.highlights = 0;
    document.querySelector('[data-testid=queue-row] .c-depth').addEventListener('animationstart', event => {
        if (event.animationName.startsWith('highlight')) window.highlights += 1;
    });";

/// A script that returns the number of highlights. It waits two frames first, because an animation
/// can report its start that long after the change.
const READ_HIGHLIGHTS: &str =
    "requestAnimationFrame(() => requestAnimationFrame(() => done(window.highlights)))";

async fn advance_clock(browser: &Browser, millis: u32) {
    browser
        .script(&format!("window.pausedClock.now += {millis}"))
        .await;
}

async fn start_animated_browser() -> Browser {
    Browser::start_with(BrowserOptions {
        keep_animations: true,
        ..BrowserOptions::default()
    })
    .await
}

#[tokio::test]
async fn only_change_after_pause_is_highlighted() {
    const DEPTH: &str = "[data-testid=queue-row] .c-depth";

    let fixture = Fixture::start().await;
    let browser = start_animated_browser().await;
    let client = fixture.client().await;

    let put = async || {
        create_sequential(
            &client,
            &PERSISTENT_SEQUENTIAL,
            "/calm/queue/entry-100-",
            b"an item",
        )
        .await
    };

    zookeeper::put(&client, "/calm/queue", b"").await;
    put().await;
    open_screen(&browser, &fixture.console, "queues").await;
    browser.find(&row_selector("queue", "/calm/queue")).await;
    browser.wait_for_exact_text(DEPTH, "1").await;
    browser.script(PAUSE_CLOCK).await;
    browser.script(COUNT_HIGHLIGHTS).await;

    // A change is highlighted only if the previous one is at least 600 ms old. `highlights` is the
    // total so far.
    for (depth, pause_ms, highlights) in [
        ("2", 600, 1),
        ("3", 0, 1),
        ("4", 599, 1),
        ("5", 599, 1),
        ("6", 599, 1),
        ("7", 600, 2),
    ] {
        advance_clock(&browser, pause_ms).await;
        put().await;
        browser.wait_for_exact_text(DEPTH, depth).await;

        let what = format!("the highlights up to depth {depth}");
        browser
            .wait_for_value(&what, json!(highlights), async || {
                browser.async_script(READ_HIGHLIGHTS).await
            })
            .await;
    }

    browser.close().await;
}

#[tokio::test]
async fn busy_list_is_reordered_once_a_second() {
    // High thresholds keep the locks from becoming problems, so that their order does not depend on
    // how long the test takes.
    let thresholds = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [3600, 3600, 3600]\n";
    let fixture = Fixture::start_with(zookeeper::options(), thresholds).await;
    let browser = start_animated_browser().await;
    let holder = fixture.client().await;
    let client = fixture.client().await;

    for lock in 0..LOCKS {
        zookeeper::put(&client, &lock_path(lock), b"").await;
        create_contender(&holder, lock, lock).await;
    }
    fixture.console.wait_for_holder(&lock_path(LOCKS - 1)).await;

    // Without a filter, the list would fold these locks into one row.
    open_screen(&browser, &fixture.console, "locks?q=/busy/&sort=waiting").await;
    browser.find(&row_selector("lock", &lock_path(0))).await;
    browser.script(RECORD_ROWS).await;
    browser.script(PAUSE_CLOCK).await;

    // The list is reordered at once for the first change. Only later changes have to wait.
    let mut waiting = vec![create_contender(&client, 1, LOCKS).await];
    browser
        .wait_for_attribute("[data-testid=lock-row]", "data-path", &lock_path(1))
        .await;
    let order = browser.script(READ_FIRST_PATHS).await;

    // In each round, different locks get a waiter, so that other rows belong at the top.
    for round in 0..3 {
        advance_clock(&browser, 300).await;

        let creations = (round..LOCKS)
            .step_by(3)
            .map(|lock| create_contender(&client, lock, LOCKS + 1 + round));
        let created = join_all(creations).await;
        let deletions = waiting.iter().map(|waiter| client.delete(waiter, None));
        assert!(
            join_all(deletions).await.iter().all(Result::is_ok),
            "waiters are deleted"
        );
        waiting = created;

        let row = row_selector("lock", &lock_path(3 + round));
        browser
            .wait_for_exact_text(&format!("{row} [data-testid=waiter-count]"), "1")
            .await;
        assert_eq!(
            browser.script(READ_FIRST_PATHS).await,
            order,
            "the rows keep their order for a second"
        );
    }

    // The three rounds took 900 ms on the page's clock, so this completes the second.
    advance_clock(&browser, 100).await;
    browser
        .wait_for("the rows move after a second", async || {
            let shown = browser.script(READ_FIRST_PATHS).await;
            if shown == order { Err(shown) } else { Ok(()) }
        })
        .await;

    browser.script(RESUME_CLOCK).await;
    browser
        .wait_for("locks with waiters are first", async || {
            let numbers: Vec<u64> = browser.script_as(READ_WAITERS).await;
            let first = numbers.iter().take_while(|waiters| **waiters > 0).count();
            // Only the visible rows are drawn. Their number varies, because a chart appears once
            // the waits are recorded and takes some of the space.
            let expected = numbers.len().clamp(10, LOCKS / 3);
            if first == expected && numbers[first..].iter().all(|waiters| *waiters == 0) {
                Ok(())
            } else {
                Err(numbers)
            }
        })
        .await;

    let max_new: u64 = browser.script_as("return window.busy.max_new").await;
    assert!(
        (1..=MAX_NEW_ROWS_PER_FRAME).contains(&max_new),
        "{max_new} new rows in one frame"
    );
    browser.close().await;
}
