//! The filter of a queue's items, their counts, and the actions on all that match.

use harness::browser::Browser;
use harness::job::job_request;
use harness::queue_fixture::create_items;
use harness::{Fixture, zookeeper};
use serde_json::json;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::action::job::JobAction;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{open_screen, run_job, wait_for_rows, wait_until_job_done};

const QUEUE: &str = "/item-filter/mail";
const ENTRIES: &str = "/item-filter/mail/entries";
const BAR: &str = "[data-testid=job-bar]";
const VALUE: &str = "[data-testid=count-value]";
const ACME: &str = "[data-testid=count-value][title='tenant=acme']";

const COUNT_BY_TENANT: &str = "
    const select = document.querySelector('[data-testid=count-by]');
    select.value = 'tenant';
    select.dispatchEvent(new Event('change', {bubbles: true}));";

#[tokio::test]
async fn tenant_is_counted_filtered_and_dead_lettered() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    observer
        .mkdir(ENTRIES, &zookeeper::PERSISTENT)
        .await
        .unwrap();
    let claims = format!("{QUEUE}/taken");
    observer
        .mkdir(&claims, &zookeeper::PERSISTENT)
        .await
        .unwrap();
    let prefix = format!("{ENTRIES}/entry-100-");
    for tenant in ["acme", "acme-eu", "acme", "wonka"] {
        let data = json!({"tenant": tenant}).to_string();
        observer
            .create(&prefix, data.as_bytes(), &zookeeper::PERSISTENT_SEQUENTIAL)
            .await
            .unwrap();
    }

    let items = zookeeper::wait_for_children(&observer, ENTRIES, 4).await;
    open_screen(&browser, &fixture.console, &format!("queue?path={QUEUE}")).await;
    wait_for_rows(&browser, "item", &items).await;

    browser.ignore_failed_requests("400 (Bad Request)");
    browser.fill("item-filter", "older:soon").await;
    browser.find_id("filter-error").await;
    assert_eq!(browser.count(BAR).await, 0, "a bad filter has no actions");
    browser.fill("item-filter", "tenant!=wonka").await;
    browser
        .wait_for_text("[data-testid=tab-items]", "3 of 4")
        .await;

    browser.find("[data-testid=count-by] [value=tenant]").await;
    browser.script(COUNT_BY_TENANT).await;
    browser.wait_for_count(VALUE, 2).await;
    browser.fill("item-filter", " ").await;
    browser.wait_for_count(VALUE, 3).await;

    // Neither a selection nor the buttons for the matching items outlast their filter.
    browser.click_selector(ACME).await;
    wait_for_rows(&browser, "item", &[&items[0], &items[2]]).await;
    browser.click("mark-all").await;
    browser.wait_for_text(BAR, "2 selected").await;
    browser.click_selector(ACME).await;
    wait_for_rows(&browser, "item", &items).await;
    browser.wait_until_gone(BAR).await;

    browser.click_selector(ACME).await;
    browser.wait_for_text(BAR, "Requeue 2…").await;
    check_appearance(&browser, "item-filter").await;
    browser.click("job-dead_letter").await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "2")
        .await;
    browser.fill("plan-reason", "acme floods the queue").await;
    browser.click("plan-execute").await;
    wait_until_job_done(&browser).await;

    let left = zookeeper::wait_for_children(&observer, ENTRIES, 2).await;
    assert_eq!(left, [items[1].as_str(), &items[3]]);
    browser
        .wait_for_text("[data-testid=tab-items]", "0 of 2")
        .await;
    browser.click("tab-dead-letters").await;
    browser
        .wait_for_text("[data-testid=tab-dead-letters]", "2 of 2")
        .await;
    browser.close().await;
}

#[tokio::test]
async fn queue_acts_only_on_its_own_shared_dead_letters() {
    let config = "[[dead_letter]]\nqueue = '/jobs/*'\nto = '/dead'\n";
    let fixture = Fixture::start_with(zookeeper::options(), config).await;
    let (console, client) = (&fixture.console, fixture.client().await);
    for (queue, count) in [("/jobs/mail", 2), ("/jobs/sms", 3)] {
        zookeeper::put(&client, &format!("{queue}/taken"), b"").await;
        create_items(&client, &format!("{queue}/entries"), queue, count).await;
        console.wait_for_items(queue, count).await;
        console
            .perform(&job_request(JobAction::DeadLetter {}, queue, None))
            .await;
    }
    console.wait_for_items("/dead", 5).await;

    for (text, warns) in [(None, true), (Some("sms"), false)] {
        let replay = job_request(JobAction::Replay {}, "/dead", text);
        let review = console.review(&replay).await;
        assert_eq!(review.has_warning(WarningCode::SeveralOrigins), warns);
    }

    let browser = Browser::start().await;
    open_screen(&browser, console, "queue?path=/jobs/mail&tab=dead-letters").await;
    browser.wait_for_text(BAR, "Requeue 2…").await;
    check_appearance(&browser, "shared-dead-letters").await;
    browser.click("job-replay").await;
    run_job(&browser).await;

    zookeeper::wait_for_children(&client, "/jobs/mail/entries", 2).await;
    zookeeper::wait_for_children(&client, "/dead", 3).await;
    browser
        .wait_for_text(".item-table", "No dead letters")
        .await;
    browser.close().await;
}
