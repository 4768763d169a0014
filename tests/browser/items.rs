//! The actions on one item of a queue.

use harness::browser::Browser;
use harness::{Peer, encode_query, zookeeper};
use serde_json::json;
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{
    CHANGED, EXECUTE, NEWEST_TOAST, click_in_row, close_plan, confirm_plan, open_screen, plan_text,
    row_paths, row_selector, wait_for_focus, wait_for_rows,
};

const PLACES: &str = "[data-testid=plan-places] [type=radio]";
const QUEUE: &str = "/items/mail";
const ITEMS: &str = "/items/mail/entries";

/// A script that checks whether the open item menu is next to the menu button of the last row.
const MENU_IS_AT_ITS_BUTTON: &str = "
    const button = [...document.querySelectorAll('[data-testid=item-menu-button]')].at(-1).getBoundingClientRect();
    const menu = document.querySelector('[data-testid=item-menu]').getBoundingClientRect();
    const gap = Math.min(Math.abs(menu.top - button.bottom), Math.abs(button.top - menu.bottom));
    return gap < 8 && Math.abs(menu.right - button.right) < 2;";

#[tokio::test]
async fn item_is_added_moved_deleted_and_restored() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    kazoo
        .create_client("sender", "LockingQueue", QUEUE, json!({}))
        .await;
    for data in ["first", "second"] {
        kazoo.put("sender", data).await;
    }

    let names = zookeeper::wait_for_children(&observer, ITEMS, 2).await;
    open_screen(&browser, &fixture.console, &format!("queue?path={QUEUE}")).await;
    wait_for_rows(&browser, "item", &names).await;

    browser.click("put-button").await;
    browser
        .replace_editor_text("put-data", "{\"to\": \"nobody\"}")
        .await;
    check_appearance(&browser, "put").await;

    // A review that ends without an item keeps the form's input.
    browser.click("put-review").await;
    wait_for_focus(&browser, "[data-testid=plan-confirm]").await;
    browser.click_selector("dialog [aria-label=Close]").await;
    browser.wait_until_gone("dialog").await;
    browser.click("put-button").await;
    browser
        .wait_for_editor_text("put-data", "{\"to\": \"nobody\"}")
        .await;
    browser.click("put-review").await;
    wait_for_focus(&browser, "[data-testid=plan-confirm]").await;
    check_appearance(&browser, "put-review").await;
    confirm_plan(&browser, "test the workers", "mail").await;

    let names = zookeeper::wait_for_children(&observer, ITEMS, 3).await;
    wait_for_rows(&browser, "item", &names).await;

    click_in_row(&browser, "item", &names[2], "item-menu-button").await;
    browser.find("[data-testid=item-requeue]").await;
    assert_eq!(browser.script(MENU_IS_AT_ITS_BUTTON).await, true);
    check_appearance(&browser, "item-menu").await;
    browser.click("item-requeue").await;
    browser
        .wait_for_attributes(
            PLACES,
            "data-testid",
            &["place-end", "place-front", "place-priority"],
        )
        .await;
    browser.click("place-priority").await;
    browser.wait_until_enabled(EXECUTE, false).await;
    browser.click("place-front").await;
    browser.wait_until_enabled(EXECUTE, true).await;
    check_appearance(&browser, "requeue").await;
    confirm_plan(&browser, "urgent", "").await;

    let head = browser
        .wait_for("the moved item is first", async || {
            let mut stored = zookeeper::wait_for_children(&observer, ITEMS, 3).await;
            let shown = row_paths(&browser, "item").await;
            if shown == stored && !names.contains(&stored[0]) {
                Ok(stored.remove(0))
            } else {
                Err((shown, stored))
            }
        })
        .await;

    click_in_row(&browser, "item", &head, "item-menu-button").await;
    browser.click("item-delete").await;
    let audit_id = confirm_plan(&browser, "obsolete", "mail").await;
    browser.wait_until_gone(&row_selector("item", &head)).await;
    open_screen(
        &browser,
        &fixture.console,
        &format!("audit?id={}", encode_query(&audit_id)),
    )
    .await;

    browser.click("restore-button").await;
    plan_text(&browser).await;
    check_appearance(&browser, "restore").await;
    confirm_plan(&browser, "deleted by mistake", "mail").await;
    browser.wait_for_text(".toasts", "Restored").await;
    check_appearance(&browser, "restored").await;

    let restored = observer
        .get_data(&format!("{ITEMS}/{head}"))
        .await
        .unwrap()
        .0;
    assert_eq!(restored, b"{\"to\": \"nobody\"}");
    browser.close().await;
}

const LOCKING_QUEUE: &str = "/requeue/mail";
const ENTRIES: &str = "/requeue/mail/entries";

#[tokio::test]
async fn item_is_requeued_as_it_was_reviewed() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let consumer = kazoo.connect_client("consumer").await;
    kazoo
        .create("consumer", "mail", "LockingQueue", LOCKING_QUEUE, json!({}))
        .await;
    for data in ["one", "two", "three", "four"] {
        kazoo.put("mail", data).await;
    }

    zookeeper::wait_for_children(&observer, ENTRIES, 4).await;

    open_screen(&browser, &fixture.console, "queues?q=/requeue/").await;
    browser
        .click_selector(&row_selector("queue", LOCKING_QUEUE))
        .await;
    browser.find_id("queue-page").await;
    browser.wait_for_count("[data-testid=item-row]", 4).await;

    let items = row_paths(&browser, "item").await;
    let entries = zookeeper::wait_for_children(&observer, ENTRIES, 4).await;
    assert_eq!(items, entries, "in the order that consumers take them");

    browser
        .click_selector(&row_selector("item", &items[0]))
        .await;
    browser.wait_for_text("[data-testid=peek]", "one").await;
    assert_eq!(
        kazoo
            .command(json!({"do": "length", "object": "mail"}))
            .await["length"],
        4
    );

    open_requeue(&browser, &items[0]).await;
    let plan = plan_text(&browser).await;
    assert!(plan.contains(&format!("{ENTRIES}/{}", items[0])), "{plan}");
    browser.wait_until_enabled(EXECUTE, true).await;

    let confirmations = browser.count("[data-testid=plan-confirm]").await;
    assert_eq!(
        confirmations, 0,
        "requeueing one item needs no confirmation text"
    );

    confirm_plan(&browser, "its worker was broken", "").await;
    let link = format!("{NEWEST_TOAST} [data-testid=toast-open]");
    let href = browser.attribute(&link, "href").await.unwrap();
    let tail = zookeeper::wait_for_children(&observer, ENTRIES, 4)
        .await
        .remove(3);
    assert!(href.ends_with(&tail), "{href} leads to the new item");

    let created = format!("{ENTRIES}/{tail}");
    assert_eq!(
        observer.get_data(&created).await.unwrap().0,
        b"one",
        "the same data"
    );
    assert!(
        observer
            .check_stat(&format!("{ENTRIES}/{}", items[0]))
            .await
            .unwrap()
            .is_none()
    );

    let expected = [items[1].as_str(), &items[2], &items[3], &tail];
    wait_for_rows(&browser, "item", &expected).await;

    browser.wait_for_text(".lanes-marks", "Requeued by").await;
    assert_change_needs_review(&browser, &kazoo, &consumer, &expected).await;
    requeue_by_force(&browser, &observer, expected[1]).await;
    browser.close().await;
}

async fn open_requeue(browser: &Browser, item: &str) {
    click_in_row(browser, "item", item, "item-menu-button").await;
    browser.click("item-requeue").await;
}

async fn assert_change_needs_review(
    browser: &Browser,
    kazoo: &Peer,
    consumer: &str,
    items: &[&str],
) {
    open_requeue(browser, items[0]).await;
    plan_text(browser).await;
    browser.fill("plan-reason", "too late").await;
    browser.wait_until_enabled(EXECUTE, true).await;
    assert_eq!(kazoo.take("mail").await, "two");

    browser
        .wait_until_text(CHANGED, "the consumer", |text| {
            text.contains("consumer") || text.contains(consumer)
        })
        .await;
    assert_eq!(browser.count(EXECUTE).await, 0);

    browser.click("plan-look-again").await;
    browser
        .wait_for_attributes(PLACES, "data-testid", &["place-old", "place-end"])
        .await;
    browser
        .wait_for_text("[data-testid=plan-risk]", "processed twice")
        .await;
    assert!(!browser.is_enabled(EXECUTE).await);

    assert!(kazoo.finish("mail").await);
    browser.wait_for_text(CHANGED, "has left the queue").await;
    assert_eq!(browser.count(EXECUTE).await, 0);

    close_plan(browser).await;
    wait_for_rows(browser, "item", &items[1..]).await;
}

/// The dialog names the consumer, and asks for the name of the queue.
async fn requeue_by_force(browser: &Browser, consumer: &Client, item: &str) {
    let claim = format!("{LOCKING_QUEUE}/taken/{item}");
    consumer
        .create(&claim, b"mailer-07", &zookeeper::EPHEMERAL)
        .await
        .unwrap();
    browser
        .wait_for_text(&row_selector("item", item), "mailer-")
        .await;

    open_requeue(browser, item).await;
    browser
        .wait_for_texts("[data-testid=plan-course]", &["mailer-07 has had it"])
        .await;
    browser
        .wait_for_exact_text("dialog .expected", "mail")
        .await;
    browser.find(&format!("{EXECUTE}.danger")).await;
    browser
        .wait_for_text("[data-testid=plan-risk]", "repeats this item for ever")
        .await;

    confirm_plan(browser, "the consumer hangs", "mail").await;
    browser.wait_for_text(NEWEST_TOAST, "mailer-07").await;
    assert!(consumer.check_stat(&claim).await.unwrap().is_none());
}
