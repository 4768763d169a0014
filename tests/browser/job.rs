//! Actions on many items.

use harness::browser::Browser;
use harness::{Fixture, confirmation, zookeeper};
use serde_json::json;
use zookeeper_client::Client;

use crate::appearance::check_appearance;
use crate::helpers::{
    NEWEST_TOAST, PLAN_DIALOG, click_in_row, open_screen, row_paths, row_selector, wait_for_focus,
    wait_for_rows, wait_until_job_done,
};

const QUEUE: &str = "/job/mail";
const ENTRIES: &str = "/job/mail/entries";
const PROGRESS: &str = "[data-testid=job-progress]";

#[tokio::test]
async fn marked_items_are_dead_lettered_and_replayed() {
    let fixture = &Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    kazoo.connect_client("producer").await;
    kazoo
        .create("producer", "mail", "LockingQueue", QUEUE, json!({}))
        .await;
    for data in ["poison one", "good", "poison two", "poison three"] {
        kazoo.put("mail", data).await;
    }

    let items = zookeeper::wait_for_children(&observer, ENTRIES, 4).await;
    open_screen(&browser, &fixture.console, &format!("queue?path={QUEUE}")).await;
    wait_for_rows(&browser, "item", &items).await;

    browser.fill("item-filter", "no such item").await;
    browser.click("clear-filter").await;
    browser.find("[data-testid=item-row]").await;
    browser.fill("item-filter", "POISON").await;
    wait_for_rows(&browser, "item", &[&items[0], &items[2], &items[3]]).await;
    click_in_row(&browser, "item", &items[0], "item-mark").await;
    browser
        .wait_for_exact_text("[data-testid=job-count]", "1 selected")
        .await;
    browser
        .script(&format!(
            "document.querySelector({:?}).focus()",
            row_selector("item", &items[3])
        ))
        .await;

    // The capital X marks all rows from the last marked one to the focused one.
    browser.type_keys("X").await;
    browser
        .wait_for_exact_text("[data-testid=job-count]", "3 selected")
        .await;

    browser.click("job-dead_letter").await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "3")
        .await;
    wait_for_focus(&browser, "[data-testid=plan-reason]").await;
    check_appearance(&browser, "job").await;
    browser.fill("plan-reason", "they break the worker").await;

    browser.click("plan-execute").await;
    wait_until_job_done(&browser).await;
    browser.wait_for_text(NEWEST_TOAST, "Moved 3 items").await;

    browser.click("toast-details").await;
    browser
        .wait_for_attribute(PROGRESS, "data-state", "done")
        .await;
    browser
        .wait_for_exact_text("[data-testid=job-done]", "3")
        .await;
    assert_eq!(browser.count("[data-testid=job-result]").await, 3);

    check_appearance(&browser, "job-done").await;
    browser.click("plan-close").await;
    browser.wait_until_gone(PLAN_DIALOG).await;
    assert_eq!(
        zookeeper::wait_for_children(&observer, ENTRIES, 1).await,
        [items[1].as_str()]
    );

    open_screen(&browser, &fixture.console, &format!("queue?path={QUEUE}")).await;
    browser
        .wait_for_text("[data-testid=tab-dead-letters]", "3")
        .await;
    browser.click("tab-dead-letters").await;
    browser.wait_for_count("[data-testid=item-row]", 3).await;

    let letters = row_paths(&browser, "item").await;
    let first = row_selector("item", &letters[0]);
    let preview = browser.text(&format!("{first} .c-preview")).await;
    assert_eq!(preview, "poison one");
    let reason = browser.text(&format!("{first} .c-reason")).await;
    assert_eq!(reason, "they break the worker");
    browser
        .wait_for_attribute(&format!("{first} .c-name .name"), "title", &items[0])
        .await;

    browser.click_selector(&format!("{first} .c-name")).await;
    browser
        .wait_for_text("[data-testid=dead-letter-origin]", &items[0])
        .await;

    check_appearance(&browser, "letters").await;
    replay_all_letters(&browser).await;

    assert_items_are_back(&observer).await;
    browser.close().await;
}

async fn replay_all_letters(browser: &Browser) {
    browser.click("mark-all").await;
    browser
        .wait_for_exact_text("[data-testid=job-count]", "3 selected")
        .await;
    browser.click("job-replay").await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "3")
        .await;
    browser.fill("plan-reason", "the worker is fixed").await;
    // The consumers will process the items again, which cannot be undone, so the dialog asks for a
    // typed confirmation.
    browser.fill("plan-confirm", "3").await;
    browser.click("plan-execute").await;
    wait_until_job_done(browser).await;
    browser
        .wait_for_text(NEWEST_TOAST, "Requeued 3 items")
        .await;
}

async fn assert_items_are_back(observer: &Client) {
    let mut replayed = Vec::new();
    for name in zookeeper::wait_for_children(observer, ENTRIES, 4).await {
        let data = observer
            .get_data(&format!("{ENTRIES}/{name}"))
            .await
            .unwrap()
            .0;
        replayed.push(String::from_utf8(data).unwrap());
    }

    replayed.sort();
    assert_eq!(
        replayed,
        ["good", "poison one", "poison three", "poison two"],
        "every item exists once"
    );
}

#[tokio::test]
async fn running_job_is_shown_after_page_reload() {
    // This test has its own fixture, because the failpoint and the toast would affect other tests.
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let console = &fixture.console;
    let queue = "/job/long";
    zookeeper::create_children(
        &fixture.client().await,
        queue,
        "entry-100-0000",
        200,
        b"a letter",
    )
    .await;

    console.wait_for_items(queue, 200).await;
    let request = json!({"action": {"type": "requeue"}, "select": {"queue": queue}});
    let plan = console.plan_job(&request).await.unwrap();
    console.arm_failpoint("batch", 1);
    console
        .start_job(
            &plan.digest,
            &confirmation(&plan.confirm.expected, "reload"),
        )
        .await
        .unwrap();

    console.wait_for_failpoint().await;
    open_screen(&browser, console, "queues").await;
    browser.click("toast-lead").await;
    browser
        .wait_for_attribute(PROGRESS, "data-state", "running")
        .await;
    browser.click("job-stop").await;
    browser.wait_for_text(PROGRESS, "Stopping").await;
    console.disarm_failpoint();
    browser
        .wait_for_attribute(PROGRESS, "data-state", "stopped")
        .await;

    browser.close().await;
}
