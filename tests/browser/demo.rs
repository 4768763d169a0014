//! The screens of the demo, which a new user sees first.

use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Console, eventually};
use zooscope_demo::Pace;
use zooscope_protocol::api::{LockBody, Page, QueueBody};
use zooscope_protocol::stream::view::Deadlock;

use crate::helpers::{PLAN_DIALOG, open_finder, run_command, wait_for_focus, wait_until_live};

/// A script that finds text which is cut off, with or without an ellipsis.
///
/// It allows this for text that can be of any length and is shown in full after a click:
///
/// - the data of a znode, if it has room for 24 characters
/// - generated names, such as those with a UUID, whose end stays visible
/// - the path and the description of an event
const FIND_CLIPPED: &str = "
    const isClipped = element => element.checkVisibility({opacityProperty: true}) && element.clientWidth > 1
        && element.scrollWidth > element.clientWidth + 1
        && ['hidden', 'clip'].includes(getComputedStyle(element).overflowX);
    const isData = element => element.closest('.c-preview, .c-value, .c-data') && element.clientWidth >= 180;
    const isGenerated = element => {
        const path = element.matches('.path-head, .path-tail') ? element.closest('.path') : element.closest('.t-tree .name');
        return /[0-9a-f]{12}|[0-9]{10}/.test(path?.textContent);
    };
    return [...document.querySelectorAll('.app *')]
        .filter(element => element instanceof HTMLElement && !element.matches('input, select, textarea'))
        .filter(element => !element.closest('[data-testid=event-row] :is(.c-path, .c-note)'))
        .filter(element => element.textContent.trim() && isClipped(element) && !isData(element) && !isGenerated(element))
        .map(element => `${element.parentElement.className} > ${element.className}: `
            + `${element.textContent.slice(0, 80)} (${element.scrollWidth} px in ${element.clientWidth} px)`);";

/// The screens of the demo, each with the selector of an element that appears once the screen has
/// loaded.
const SCREENS: [(&str, &str); 26] = [
    ("overview", ".summary .path"),
    ("problems", "[data-testid=problem-row]"),
    (
        "problem?key=deadlock:/app/locks/account-a,/app/locks/account-b",
        "[data-testid=problem-page] h2",
    ),
    ("locks", "[data-testid=lock-row]"),
    ("lock?path=/app/locks/billing", "[data-testid=waiter]"),
    (
        "lock?path=/app/locks/billing&as=table",
        "[data-testid=timeline-row]",
    ),
    (
        "lock?path=/app/locks/invoices",
        "[data-testid=lock-page] .panel",
    ),
    ("lock?path=/app/locks/account-a", "[data-testid=holder]"),
    ("lock?path=/app/semaphores/uploads", "[data-testid=holder]"),
    ("lock?path=/app/rw/catalog", "[data-testid=lock-page]"),
    ("queues", "[data-testid=queue-row]"),
    ("queue?path=/jobs/mail", ".queue-page .panel"),
    ("queue?path=/jobs/thumbs", ".queue-page .panel"),
    ("queue?path=/jobs/webhooks", ".queue-page .panel"),
    ("waits", ".t-waits .path"),
    ("sessions", "[data-testid=session-row]"),
    ("applications", "[data-testid=application-row] .known"),
    ("application?key=Kafka/kafka", ".application-members a"),
    (
        "tree?path=/app/locks&tab=children",
        "[data-testid=child-row]",
    ),
    (
        "tree?path=/app/locks/billing&tab=children",
        "[data-testid=child-row]",
    ),
    ("search?q=billing", ".t-search .path"),
    ("tree?path=/app", "[data-testid=event-row]"),
    ("ensemble", "[data-testid=server]"),
    ("settings", ".catalogue"),
    ("audit", "[data-testid=export-csv]"),
    // This screen comes last, because the locks of the orders become a family only after some
    // seconds.
    ("family?pattern=/locks/order-*", "[data-testid=lock-row]"),
];

#[tokio::test]
async fn demo_has_no_clipped_text() {
    let console = Console::start_demo(Pace::FastForward).await;
    let browser = Browser::start().await;
    let session = wait_for_workload(&console).await;

    let of_session = [
        format!("session?id={session}"),
        format!("waits?session={session}"),
    ];
    let of_session = of_session
        .iter()
        .map(|screen| (screen.as_str(), ".session-body .path"));

    let mut clipped = Vec::new();
    for (screen, loaded) in of_session.chain(SCREENS) {
        browser
            .open(&console.url(&format!("/c/demo/{screen}")))
            .await;
        wait_until_live(&browser).await;
        browser.find(loaded).await;
        browser.wait_until_gone("main .bone").await;
        browser
            .wait_for_script("return document.fonts.status", "loaded".into())
            .await;

        let found: Vec<String> = browser.script_as(FIND_CLIPPED).await;
        clipped.extend(found.iter().map(|text| format!("{screen}: {text}")));
    }

    assert!(clipped.is_empty(), "{clipped:#?}");
    assert_overview_is_above_the_fold(&browser, &console).await;
    browser.close().await;
}

/// Asserts that the queues and the servers are visible without scrolling, although the hints and
/// the problems are above them.
async fn assert_overview_is_above_the_fold(browser: &Browser, console: &Console) {
    browser.set_width(1440).await;
    browser.open(&console.url("/c/demo/overview")).await;
    for part in [
        "[data-testid=problem-banner]",
        "[data-testid=contention-row] [data-testid=share]",
        "[data-testid=map-row] path",
        "[data-testid=overview-queue]",
        ".overview-pair [data-testid=health]",
    ] {
        browser.find(part).await;
    }

    let kafka = "[data-testid=contention-row][data-path^='/kafka']";
    assert_eq!(browser.count(kafka).await, 0);

    let bottom = "return document.querySelector('.overview-pair').getBoundingClientRect().bottom";
    let bottom: f64 = browser.script_as(bottom).await;
    assert!(bottom <= 900.0, "the panels end at {bottom} px");
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "one walk through one running demo")]
async fn hints_commands_and_completion_guide_the_user() {
    const HINTS: &str = "[data-testid=demo-hints]";
    const SUGGESTIONS: &str = "#compare-source-paths";
    const SOURCE: &str = "return document.querySelector('[data-testid=compare-source]').value";

    let console = Console::start_demo(Pace::FastForward).await;
    let browser = Browser::start().await;
    wait_for_workload(&console).await;
    browser.open(&console.url("/c/demo/overview")).await;
    wait_until_live(&browser).await;

    browser.find(HINTS).await;
    for width in [390, 1440] {
        browser.set_width(width).await;
        let script = format!(
            "const hints = document.querySelector({HINTS:?});
            return hints.offsetHeight <= 40 && hints.scrollWidth <= hints.clientWidth"
        );
        browser.wait_for_script(&script, true.into()).await;
    }
    browser.click_selector(&format!("{HINTS} a")).await;
    browser
        .wait_for_text("[data-testid=lock-page]", "billing-worker-")
        .await;

    let comparison = "/c/demo/compare?source=/app/config/staging&target=/app/config/production";
    browser.open(&console.url(comparison)).await;
    browser
        .wait_for_texts("main", &["rate-limit", "one-click"])
        .await;

    // Enter accepts a selected suggestion, and otherwise submits the typed path.
    browser.fill("compare-source", "/app/config/").await;
    browser
        .wait_for_exact_text(SUGGESTIONS, "production\nstaging")
        .await;
    assert_eq!(browser.accessibility_problems().await, Vec::<String>::new());
    for key in [Key::Down, Key::Down, Key::Enter] {
        browser.press_key(key).await;
    }
    browser
        .wait_for_script(SOURCE, "/app/config/staging".into())
        .await;
    browser.wait_until_gone(SUGGESTIONS).await;
    browser.type_keys("/bil").await;
    browser.wait_for_exact_text(SUGGESTIONS, "billing").await;
    browser.press_key(Key::Enter).await;
    browser
        .wait_for_script(
            "return new URLSearchParams(location.search).get('source')",
            "/app/config/staging/bil".into(),
        )
        .await;

    // The console has answered that this source does not exist.
    browser.wait_for_text("main", "Could not compare").await;
    browser.clear_console_errors().await;

    run_command(&browser, "/app/conf", "config").await;
    browser
        .find("[data-testid=tree-row][data-path='/app/config']")
        .await;

    browser.open(&console.url("/c/demo/search")).await;
    wait_until_live(&browser).await;
    browser.fill("filter", "entry path:/jobs/we").await;
    browser
        .wait_for_exact_text("#filter-paths", "webhooks")
        .await;
    assert_eq!(browser.accessibility_problems().await, Vec::<String>::new());
    browser.press_key(Key::Down).await;
    browser.press_key(Key::Tab).await;
    browser
        .wait_for_script(
            "return new URLSearchParams(location.search).get('q')",
            "entry path:/jobs/webhooks".into(),
        )
        .await;

    run_command(&browser, "ensemble", "Ensemble\nPage").await;
    browser.wait_for_count("[data-testid=server]", 3).await;
    run_command(&browser, "theme dark", "Use the dark theme").await;
    browser.find("html[data-theme=dark]").await;

    run_command(&browser, "create /app", "Create a znode in /app…").await;
    wait_for_focus(&browser, "[data-testid=create-name]").await;
    browser.type_keys("mem").await;
    browser
        .wait_for_exact_text("#create-name-paths", "members")
        .await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone("#create-name-paths").await;
    assert_eq!(browser.count("dialog[open]").await, 1);
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone("dialog[open]").await;

    run_command(&browser, "release billing", "Release /app/locks/billing…").await;
    browser.wait_for_text(PLAN_DIALOG, "billing-worker-").await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(PLAN_DIALOG).await;

    open_finder(&browser).await;
    browser
        .wait_for_text("#found li:first-child", "\nProblem")
        .await;
    browser.fill("finder", "pool_size").await;
    browser
        .wait_for_exact_text("#found mark", "pool_size")
        .await;
    browser.press_key(Key::Escape).await;

    run_command(&browser, "overview", "Overview\nPage").await;
    browser.click("dismiss-hints").await;
    browser.reload().await;
    wait_until_live(&browser).await;
    assert_eq!(browser.count(HINTS).await, 0);

    // Actions are disabled in the past.
    run_command(&browser, "rewind 1s", "Rewind 1s").await;
    browser
        .wait_for_script(
            "return new URLSearchParams(location.search).has('at')",
            true.into(),
        )
        .await;
    open_finder(&browser).await;
    browser.fill("finder", "create /app").await;
    browser
        .wait_for_text("#found li:first-child", "No results")
        .await;
    browser.close().await;
}

/// Waits for the demo's workload, and returns one of the sessions in its deadlock.
async fn wait_for_workload(console: &Console) -> String {
    eventually(
        "the demo has its locks, queues and deadlock",
        Duration::from_secs(120),
        async || {
            let locks: Page<LockBody> = console.get_json("/clusters/demo/locks").await;
            let queues: Page<QueueBody> = console.get_json("/clusters/demo/queues").await;
            let deadlocks: Vec<Deadlock> = console.get_json("/clusters/demo/deadlocks").await;
            let is_single = |body: &&LockBody| body.lock.path.as_str().starts_with("/app/");
            let single_locks = locks.items.iter().filter(is_single).count();
            let confirmed = deadlocks.iter().filter(|deadlock| deadlock.confirmed);
            let counts = (single_locks, queues.items.len(), confirmed.count());

            let session = locks
                .items
                .iter()
                .find(|body| body.lock.path.as_str() == "/app/locks/account-a")
                .and_then(|body| body.lock.holders.first()?.session);
            // The demo is ready with at least 14 locks below `/app`, seven queues and one confirmed
            // deadlock.
            match (session, counts) {
                (Some(session), (14.., 7.., 1..)) => Ok(session.to_string()),
                _ => Err(counts),
            }
        },
    )
    .await
}
