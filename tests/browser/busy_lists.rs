//! Lists that change all the time stay readable.

use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::Fixture;
use harness::browser::{Browser, BrowserOptions};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, PERSISTENT_SEQUENTIAL, create_sequential};
use zookeeper_client::Client;

use crate::helpers::{open_screen, row_selector};

/// More than fit on the screen.
const LOCKS: usize = 60;
/// Long enough for a second reordering, also with the pauses of a busy page.
const CHANGE_TIME: Duration = Duration::from_secs(9);
const CHANGE_INTERVAL: Duration = Duration::from_millis(100);
const MAX_NEW_ROWS_PER_FRAME: u64 = 4;

/// Records before each frame which rows are in the page.
const RECORD_ROWS: &str = "
    window.busy = { shown: null, max_new: 0, reorderTimes: [] };
    const record = now => {
        const rows = [...document.querySelectorAll('[data-testid=lock-row]')].map(row => row.dataset.path);
        const before = window.busy.shown;
        if (before && before.join() !== rows.join()) {
            window.busy.reorderTimes.push(now);
            window.busy.max_new = Math.max(window.busy.max_new, rows.filter(path => !before.includes(path)).length);
        }
        window.busy.shown = rows;
        requestAnimationFrame(record);
    };
    requestAnimationFrame(record);";

const READ_WAITERS: &str = "return [...document.querySelectorAll('[data-testid=lock-row] .c-waiters')].map(cell => Number(cell.textContent.replace(/\\D/g, '')))";

fn lock_path(lock: usize) -> String {
    format!("/busy/lock-{lock:02}")
}

/// Named like a contender of Curator.
async fn create_contender(client: &Client, lock: usize, number: usize) -> String {
    let prefix = format!(
        "{}/_c_{number:08x}-0000-4000-8000-000000000000-lock-",
        lock_path(lock)
    );
    create_sequential(client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await
}

/// Records changes and highlights of the first queue's depth.
const RECORD_HIGHLIGHTS: &str = "
    const cell = document.querySelector('[data-testid=queue-row] .c-depth');
    window.recording = { changeTimes: [], highlights: 0 };
    new MutationObserver(() => window.recording.changeTimes.push(performance.now()))
        .observe(cell, { characterData: true, childList: true, subtree: true });
    cell.addEventListener('animationstart', event => {
        if (event.animationName.startsWith('highlight')) window.recording.highlights += 1;
    });";

/// A change is highlighted if nothing changed in the 550 ms before it.
fn expected_highlights(change_times: &[f64]) -> usize {
    1 + change_times
        .windows(2)
        .filter(|pair| pair[1] - pair[0] > 550.0)
        .count()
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
    browser.script(RECORD_HIGHLIGHTS).await;

    let read_changes = async |depth: &str| {
        browser
            .wait_until_text("[data-testid=queue-row] .c-depth", depth, |text| {
                text.trim() == depth
            })
            .await;
        tokio::time::sleep(Duration::from_millis(1_500)).await;

        browser
            .script_as::<(Vec<f64>, usize)>(
                "return [window.recording.changeTimes, window.recording.highlights]",
            )
            .await
    };

    // A new row is not highlighted either.
    tokio::time::sleep(Duration::from_secs(1)).await;

    for depth in 2..=21 {
        put().await;
        browser
            .wait_for_exact_text("[data-testid=queue-row] .c-depth", &depth.to_string())
            .await;
    }

    let (change_times, highlights) = read_changes("21").await;
    assert!(
        change_times.len() >= 5 && highlights < change_times.len(),
        "{highlights} highlights of {change_times:?}"
    );
    assert!(
        (1..=expected_highlights(&change_times)).contains(&highlights),
        "{highlights} highlights of {change_times:?}"
    );

    put().await;
    let (_, total) = read_changes("22").await;
    assert_eq!(
        total,
        highlights + 1,
        "a change after a pause is highlighted"
    );
    browser.close().await;
}

#[tokio::test]
async fn busy_list_is_reordered_once_a_second() {
    let fixture = Fixture::start().await;
    let browser = start_animated_browser().await;
    let client = fixture.client().await;
    for lock in 0..LOCKS {
        zookeeper::put(&client, &lock_path(lock), b"").await;
        create_contender(&client, lock, lock).await;
    }

    // Without a filter, the locks would be one row.
    open_screen(&browser, &fixture.console, "locks?q=/busy/").await;
    browser.find(&row_selector("lock", &lock_path(0))).await;
    browser.script(RECORD_ROWS).await;

    // In each round, different locks get a waiter, so that other rows move to the top.
    let started = Instant::now();
    let mut waiting: Vec<String> = Vec::new();
    for round in 0.. {
        let creations = (0..LOCKS)
            .filter(|lock| (lock + round) % 3 == 0)
            .map(|lock| create_contender(&client, lock, LOCKS + round));
        let created = join_all(creations).await;
        let deletions = waiting.iter().map(|waiter| client.delete(waiter, None));
        assert!(
            join_all(deletions).await.iter().all(Result::is_ok),
            "waiters are deleted"
        );

        waiting = created;
        if started.elapsed() > CHANGE_TIME {
            break;
        }
        tokio::time::sleep(CHANGE_INTERVAL).await;
    }

    let took = started.elapsed();
    browser
        .wait_for("locks with waiters are first", async || {
            let numbers: Vec<u64> = browser.script_as(READ_WAITERS).await;
            let first = numbers.iter().take_while(|waiters| **waiters > 0).count();
            if first == LOCKS / 3 && numbers[first..].iter().all(|waiters| *waiters == 0) {
                Ok(())
            } else {
                Err(numbers)
            }
        })
        .await;

    let reorder_times: Vec<f64> = browser.script_as("return window.busy.reorderTimes").await;
    let max_new: u64 = browser.script_as("return window.busy.max_new").await;
    assert!(
        (1..=MAX_NEW_ROWS_PER_FRAME).contains(&max_new),
        "{max_new} new rows in one frame"
    );

    // Count changes within half a second as one.
    let reorderings = 1 + reorder_times
        .windows(2)
        .filter(|pair| pair[1] - pair[0] > 500.0)
        .count();

    // A late frame splits one reordering into two, and a slow browser is still at work after the last change.
    let browser_seconds = (reorder_times[reorder_times.len() - 1] - reorder_times[0]) / 1_000.0;
    assert!(
        (2..=2 * took.as_secs_f64().max(browser_seconds) as usize).contains(&reorderings),
        "{reorderings} reorderings in {took:?}: {reorder_times:?}"
    );
    browser.close().await;
}
