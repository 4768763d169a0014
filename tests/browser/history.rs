//! The recorded past: rewind, the timeline of a lock and the contention map.

use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::console::CLUSTER;
use harness::zookeeper::options;
use harness::{Console, Fixture, ObjectState, Peer, TIMEOUT, encode_query, eventually};
use serde_json::json;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::{ContentionMap, HistoryStep};

use crate::appearance::check_appearance;
use crate::helpers::{
    CONNECTION_STATE, NEWEST_TOAST, RELEASE_BUTTON, confirm_plan, open_as, open_screen,
    row_selector, run_command, start_with_users, wait_for_focus, wait_until_live,
};

const LOCK: &str = "/app/billing";

/// Starts a fixture and a browser with one lock, which ann holds while bob waits for it.
async fn start() -> (Fixture, Peer, Browser) {
    let thresholds = "[thresholds]\nwaiting_s = [1, 2, 3]\n";
    let fixture = Fixture::start_with(options(), thresholds).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo
        .queue_for_lock(&fixture.client().await, LOCK, &["ann", "bob"])
        .await;
    fixture
        .console
        .wait_for_lock(LOCK, |lock| lock.waiter_count == 1)
        .await;
    (fixture, kazoo, browser)
}

/// Lets ann release the lock to bob after a few seconds. Returns an earlier moment, at which ann
/// held the lock and bob waited.
async fn hand_over(kazoo: &Peer, browser: &Browser) -> Timestamp {
    tokio::time::sleep(Duration::from_secs(2)).await;
    let moment = Timestamp(
        browser
            .script("return Date.now()")
            .await
            .as_i64()
            .expect("a time"),
    );
    tokio::time::sleep(Duration::from_secs(1)).await;
    kazoo.release("ann").await.unwrap();
    kazoo.wait_for_state("bob", ObjectState::Holding).await;
    moment
}

#[tokio::test]
async fn past_is_viewed_by_keyboard() {
    let (fixture, kazoo, browser) = start().await;
    let moment = hand_over(&kazoo, &browser).await;

    browser
        .open(
            &fixture
                .console
                .url(&format!("/c/{CLUSTER}/locks?at={moment}")),
        )
        .await;
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "past")
        .await;

    let row = row_selector("lock", LOCK);
    browser
        .wait_for_exact_text(&format!("{row} .c-holder"), "ann")
        .await;
    assert_eq!(browser.text(&format!("{row} .c-waiters")).await, "1");
    assert!(
        !browser
            .is_enabled(&format!("{row} [data-testid=release-button]"))
            .await
    );

    let reason = browser.attribute(&format!("{row} .action"), "title").await;
    assert!(
        reason
            .as_ref()
            .is_some_and(|reason| reason.contains("in the past")),
        "{reason:?}"
    );

    check_appearance(&browser, "rewind").await;

    let step = format!("/clusters/{CLUSTER}/history/step?to=next&at={moment}");
    fixture
        .console
        .wait_for_json(&step, |next: &HistoryStep| next.at.is_some())
        .await;

    // The keys `]` and `[` step to the next and to the previous recorded change.
    for (key, holder) in [("]", "bob"), ("[", "ann")] {
        browser.type_keys(key).await;
        browser
            .wait_for_exact_text(&format!("{row} .c-holder"), holder)
            .await;
    }

    assert!(browser.location().await.contains("/locks?at="));
    browser
        .wait_for_text(
            "[data-testid=nearby-changes]",
            "bob acquired the lock after waiting",
        )
        .await;

    // The tree page cannot show the past, but its links to other pages keep the chosen moment.
    browser.type_keys("gt").await;
    browser.find_id("live-note").await;
    wait_until_live(&browser).await;
    browser.type_keys("gl").await;
    browser
        .wait_for_exact_text(&format!("{row} .c-holder"), "ann")
        .await;

    // The key `l` returns to the live data.
    browser.type_keys("l").await;
    wait_until_live(&browser).await;
    browser
        .wait_for_exact_text(&format!("{row} .c-holder"), "bob")
        .await;
    assert_eq!(browser.location().await, format!("/c/{CLUSTER}/locks"));
    assert_eq!(browser.count("[data-testid=time-bar]").await, 0);

    invalid_times_are_explained(&browser, &fixture.console).await;
    type_a_time(&browser, moment).await;
    browser.close().await;
}

/// Uses an invalid time in a link and in the search. Ends on the live list of locks.
async fn invalid_times_are_explained(browser: &Browser, console: &Console) {
    const NOTE: &str = "[data-testid=invalid-time]";

    let link = format!("/c/{CLUSTER}/locks?at=2026-01-31T01:35:00+01:00");
    browser.open(&console.url(&link)).await;
    browser.wait_for_texts(NOTE, &["the present", "%2B"]).await;
    browser.screenshot("invalid-time").await;
    browser.click("live-button").await;
    browser.wait_until_gone(NOTE).await;

    run_command(browser, "rewind 31.01.2026", "Rewind 31.01.2026").await;
    browser.wait_for_text(NEWEST_TOAST, "year first").await;
}

/// Rewinds by typing a time. The browser must be on the live list of locks.
async fn type_a_time(browser: &Browser, moment: Timestamp) {
    browser.click("rewind-button").await;
    browser.fill("time-field", "soon").await;
    browser.press_key(Key::Enter).await;
    browser
        .wait_for_text("[data-testid=time-error]", "01:35")
        .await;

    browser.fill("time-field", &moment.to_string()).await;
    browser.press_key(Key::Enter).await;
    let holder = format!("{} .c-holder", row_selector("lock", LOCK));
    browser.wait_for_exact_text(&holder, "ann").await;

    browser.click_selector("[data-minutes='1']").await;
    browser.wait_for_exact_text(&holder, "bob").await;
}

#[tokio::test]
async fn timeline_names_who_released_a_lock() {
    let mut fixture = start_with_users("").await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo
        .queue_for_lock(&fixture.client().await, LOCK, &["worker-1", "worker-2"])
        .await;

    let lock = format!("lock?path={}", encode_query(LOCK));
    open_as(&browser, &fixture.console, "ann", &lock).await;
    browser.click_selector(RELEASE_BUTTON).await;
    let moment = harness::clock::now();
    confirm_plan(&browser, "the worker hangs", "billing").await;

    open_screen(&browser, &fixture.console, &format!("{lock}&as=table")).await;
    browser
        .wait_for_texts(
            "[data-testid=worst-hold]",
            &["worker-1 held", "then force-released by ann"],
        )
        .await;
    browser
        .wait_for_text("[data-testid=chart-mark]", "Force-released from worker-1")
        .await;
    assert!(
        browser
            .count("[data-testid=timeline] .plot-line.event")
            .await
            > 0
    );

    open_screen(&browser, &fixture.console, "audit?q=worker-1").await;
    browser
        .wait_for_text(
            "[data-testid=audit-row]",
            "Released /app/billing from worker-1",
        )
        .await;

    assert_thinned_time_proves_no_absence(&browser, &mut fixture.console, moment).await;
    browser.close().await;
}

/// Marks the recording as thinned out, and checks that the pages then do not claim that a lock was
/// free. At `moment`, worker-1 held the lock.
async fn assert_thinned_time_proves_no_absence(
    browser: &Browser,
    console: &mut Console,
    moment: Timestamp,
) {
    console.stop().await;
    let file = console
        .data_dir()
        .join(format!("history/{CLUSTER}/000001.db"));
    let file = rusqlite::Connection::open(file).unwrap();
    file.execute_batch(r#"UPDATE period SET thinned = '"long"'"#)
        .unwrap();
    drop(file);
    console.restart().await;

    let page = |lock: &str| console.url(&format!("/c/{CLUSTER}/lock?path={lock}&at={moment}"));
    browser.open(&page(LOCK)).await;
    // The previous page has logged each failed connection to the stopped console.
    browser.clear_console_errors().await;
    browser
        .wait_for_text("[data-testid=lock-headline]", "worker-1")
        .await;
    browser
        .wait_for_texts(
            "[data-testid=detail-note]",
            &["Thinned out", "Every recorded hold is kept since"],
        )
        .await;
    browser
        .wait_for_text("[data-testid=thinned-durations]", "In this period")
        .await;
    check_appearance(browser, "lock-thinned").await;

    browser.open(&page("/app/other")).await;
    browser
        .wait_for_text("[data-testid=empty]", "may have been held")
        .await;
}

#[tokio::test]
async fn timeline_and_map_show_who_blocked() {
    let (fixture, kazoo, browser) = start().await;
    let moment = hand_over(&kazoo, &browser).await;

    let from = Timestamp(moment.0 - 60_000);
    let to = Timestamp(moment.0 + 60_000);
    let map = format!("/clusters/{CLUSTER}/history/contention?from={from}&to={to}&by=lock&limit=9");
    eventually("the waits are recorded", TIMEOUT, async || {
        let map: ContentionMap = fixture.console.get_json(&map).await;
        if map.row(LOCK).is_some_and(|row| row.blocked_ms > 0) {
            Ok(())
        } else {
            Err(map)
        }
    })
    .await;

    let lock = format!("lock?path={}", encode_query(LOCK));
    open_screen(&browser, &fixture.console, &lock).await;
    browser.wait_for_text("[data-testid=holder]", "bob").await;
    browser
        .wait_for_text("[data-testid=past-client]", "ann")
        .await;
    browser.find("[data-testid=past-client] .past-hold").await;
    browser
        .find("[data-testid=hold-times] [data-testid=present-mark]")
        .await;
    check_appearance(&browser, "timeline").await;

    // When the page shows a past moment, the lanes of the timeline end with the holder and the
    // waiters of that moment.
    browser
        .open(
            &fixture
                .console
                .url(&format!("/c/{CLUSTER}/{lock}&at={moment}")),
        )
        .await;
    browser.wait_for_text("[data-testid=holder]", "ann").await;
    browser.wait_for_text("[data-testid=waiter]", "bob").await;

    open_screen(&browser, &fixture.console, &lock).await;
    browser
        .click_selector("[data-testid=recorded-holds] summary")
        .await;
    browser
        .wait_for_texts(
            "[data-testid=worst-hold]",
            &["ann held this lock for", "1 client waited"],
        )
        .await;

    let rows = "return [...document.querySelectorAll('[data-testid=timeline-row] .c-who')]
        .map(cell => cell.innerText.trim())";
    browser.wait_for_script(rows, json!(["bob", "ann"])).await;
    check_appearance(&browser, "timeline-table").await;

    open_screen(&browser, &fixture.console, "overview").await;
    let row = format!("[data-testid=contention-row][data-path='{LOCK}']");
    let chart = format!("{row} [data-testid=map-row]");
    browser.find(&format!("{chart} path")).await;
    browser
        .wait_for_text("[data-testid=contention]", "Recording ")
        .await;
    check_appearance(&browser, "contention").await;
    browser
        .script(&format!("document.querySelector({chart:?}).focus()"))
        .await;
    wait_for_focus(&browser, &chart).await;

    let shown_value = format!("{row} [data-testid=plot-value]");
    browser
        .wait_for("the arrow keys lead to the waits", async || {
            let mut values = Vec::new();
            for key in std::iter::once(Key::Home).chain(std::iter::repeat_n(Key::Right, 100)) {
                browser.press_key(key).await;
                let value = browser.text(&shown_value).await;
                if value.ends_with(" waiting") && value != "0 waiting" {
                    return Ok(());
                }
                values.push(value);
            }
            Err(values)
        })
        .await;

    browser.press_key(Key::Enter).await;
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "past")
        .await;
    browser.wait_for_text(&row, "ann").await;
    assert!(browser.location().await.contains("at="));
    browser.close().await;
}
