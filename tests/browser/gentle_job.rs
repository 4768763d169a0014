//! A job with a limit and a rate.

use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Fixture, zookeeper};
use serde_json::json;

use crate::appearance::check_appearance;
use crate::helpers::{EXECUTE, PLAN_DIALOG, open_screen, wait_for_focus};

const QUEUE: &str = "/gentle/mail";
const JOB_TIMEOUT: Duration = Duration::from_secs(60);
const PROGRESS: &str = "[data-testid=job-progress]";
const TOAST_PROGRESS: &str = "[data-testid=toast-progress]";

#[tokio::test]
async fn gentle_replay_shows_its_time_and_can_be_stopped() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let observer = fixture.client().await;
    let data = br#"{"tenant": "acme"}"#;
    zookeeper::create_children(&observer, QUEUE, "entry-100-0000", 13, data).await;
    console.wait_for_items(QUEUE, 13).await;

    let request = json!({
        "action": {"type": "dead_letter"},
        "select": {"queue": QUEUE},
        "pace": {"limit": 12},
    });
    let plan = console.plan_job(&request).await.unwrap();
    assert_eq!(console.run_job(&plan, JOB_TIMEOUT).await.done, 12);

    let browser = Browser::start().await;
    open_screen(&browser, console, &format!("queue?path={QUEUE}")).await;
    browser
        .wait_for_text("[data-testid=tab-dead-letters]", "12")
        .await;
    browser.click("tab-dead-letters").await;
    browser.wait_for_count("[data-testid=item-row]", 12).await;
    browser.click("mark-all").await;
    browser.click("job-replay").await;
    browser
        .wait_for_texts("[data-testid=job-selection]", &["acme", "7 more"])
        .await;

    // The plan without a pace is ready, but cannot be executed while the fields differ from it.
    browser.fill("plan-reason", "the worker is fixed").await;
    browser.fill("plan-confirm", "12").await;
    browser.wait_until_enabled(EXECUTE, true).await;
    browser.fill("pace-rate", "fast").await;
    browser
        .wait_for_text("[data-testid=pace-error]", "from 0.001 to 10000")
        .await;
    assert!(!browser.is_enabled(EXECUTE).await);

    browser.fill("pace-limit", "10").await;
    browser.fill("pace-rate", "0.05").await;
    browser
        .wait_for_texts(
            "[data-testid=job-pace]",
            &["0.05 a second", "Takes about 3"],
        )
        .await;
    browser
        .wait_for_exact_text("[data-testid=job-item-count]", "10 of 12")
        .await;
    wait_for_focus(&browser, "[data-testid=pace-rate]").await;
    browser.press_key(Key::Enter).await;
    wait_for_focus(&browser, "[data-testid=plan-reason]").await;

    let reason: String = browser
        .script_as("return document.activeElement.value")
        .await;
    assert_eq!(reason, "the worker is fixed");
    check_appearance(&browser, "job-pace").await;

    browser.fill("plan-confirm", "10").await;
    browser.click("plan-execute").await;
    browser
        .wait_for_text("[data-testid=job-status]", " left")
        .await;
    browser.find_id("job-deadline").await;

    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(PLAN_DIALOG).await;
    browser.find(TOAST_PROGRESS).await;
    browser.reload().await;
    browser
        .wait_for_texts(TOAST_PROGRESS, &["of 10 done", " left"])
        .await;

    browser.click("toast-stop").await;
    browser
        .wait_for_text("[data-testid=toast]", "Stopped")
        .await;
    browser.click("toast-lead").await;
    browser
        .wait_for_attribute(PROGRESS, "data-state", "stopped")
        .await;

    let done = browser.text("[data-testid=job-done]").await;
    let done: usize = done.parse().unwrap();
    assert!(done < 10, "the job has ended early");
    zookeeper::wait_for_children(&observer, QUEUE, 1 + done).await;
    browser.close().await;
}
