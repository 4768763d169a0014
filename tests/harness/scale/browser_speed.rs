//! Measures the frontend with large directories and many locks.

use std::time::Duration;

use super::seeded_zookeeper;
use crate::Console;
use crate::browser::{Browser, Frames};
use crate::console::CLUSTER;
use crate::zookeeper::{EPHEMERAL, PERSISTENT, kazoo_contender};

const LOCKS_ROOT: &str = "/many";
/// How many pixels the page scrolls in each frame. This is the height of four rows.
const SCROLL_STEP: u32 = 96;

#[derive(Debug, Clone)]
pub struct DirectoryTiming {
    /// The time from the key press until the children are shown, in milliseconds.
    pub opened: f64,
    pub scrolled: Frames,
}

pub async fn open_large_directory(
    console: &Console,
    browser: &Browser,
    directory: &str,
    span: Duration,
) -> DirectoryTiming {
    let parent = directory.rsplit_once('/').map_or("/", |(parent, _)| parent);
    open_screen(browser, console, &format!("tree?path={parent}")).await;

    let expand = |path: &str| {
        format!(
            "document.querySelector('[data-testid=tree-row][data-path=\"{path}\"]')\
             .dispatchEvent(new KeyboardEvent('keydown', {{key: 'ArrowRight', bubbles: true}}))"
        )
    };

    let row = |path: &str| format!("[data-testid=tree-row][data-path=\"{path}\"]");
    browser.find(&row(parent)).await;
    if browser.count(&row(directory)).await == 0 {
        browser.script(&expand(parent)).await;
    }

    browser.find(&row(directory)).await;
    let children = format!(
        "document.querySelectorAll('[data-testid=tree-row][data-path^=\"{directory}/\"]').length >= 5"
    );
    let opened = browser.time_until(&expand(directory), &children).await;
    // This script finds the element that scrolls: the nearest ancestor of a row whose content is
    // higher than the element itself.
    let list = "(() => { let at = document.querySelector('[data-testid=tree-row]'); \
                while (at && at.scrollHeight <= at.clientHeight + 1) at = at.parentElement; return at; })()";
    browser.script(&format!("window.list = {list}")).await;

    let scrolled = browser
        .measure_frames(span, &format!("window.list.scrollTop += {SCROLL_STEP}"))
        .await;
    DirectoryTiming { opened, scrolled }
}

pub async fn create_locks(connect: &str, count: usize) -> zookeeper_client::Client {
    let client = seeded_zookeeper::client(connect).await;
    client
        .mkdir(LOCKS_ROOT, &PERSISTENT)
        .await
        .expect("a directory");

    let numbers: Vec<usize> = (0..count).collect();
    for numbers in numbers.chunks(250) {
        let mut writer = client.new_multi_writer();
        for number in numbers {
            let lock = format!("{LOCKS_ROOT}/lock-{number:05}");
            writer
                .add_create(&lock, b"", &PERSISTENT)
                .expect("a valid path");
            let contender = format!("{lock}/{}", kazoo_contender(*number));
            writer
                .add_create(&contender, b"a worker", &EPHEMERAL)
                .expect("a valid path");
        }

        writer.commit().await.expect("locks are created");
    }

    client
}

/// Measures how long a new browser takes to show the list of locks, in milliseconds.
pub async fn time_cold_load(console: &Console, browser: &Browser, count: usize) -> f64 {
    // Without a filter, the locks would be grouped into one row.
    browser
        .open(&console.url(&format!("/c/{CLUSTER}/locks?q=lock-")))
        .await;
    let listed = format!(
        "document.querySelectorAll('[data-testid=lock-row]').length >= 10 && \
         (document.querySelector('[data-testid=fold-other]')?.textContent ?? '').replace(/\\D/g, '') === '{count}'"
    );
    browser.time_since_navigation(&listed).await
}

pub(super) async fn open_screen(browser: &Browser, console: &Console, screen: &str) {
    browser
        .open(&console.url(&format!("/c/{CLUSTER}/{screen}")))
        .await;
    browser
        .wait_for_attribute("[data-testid=connection-state]", "data-state", "live")
        .await;
}
