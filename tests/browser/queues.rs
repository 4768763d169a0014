//! The list of queues.

use fantoccini::key::Key;
use harness::Peer;
use harness::browser::Browser;
use harness::zookeeper::{self, PERSISTENT_SEQUENTIAL};
use serde_json::json;
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::helpers::{open_screen, row_paths, row_selector, wait_for_rows};

const OLD: &str = "/queues/old";
const DEEP: &str = "/queues/deep";
const DOTS: &str = "[data-testid=item-dots] .item-dots[d^=M]";
const NEW_ITEMS: usize = 3;

#[tokio::test]
async fn queue_list_is_live_filtered_and_sorted() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    for (queue, items) in [(OLD, 1), (DEEP, 3)] {
        kazoo.create_client(queue, "Queue", queue, json!({})).await;
        for item in 0..items {
            kazoo.put(queue, &format!("item {item}")).await;
        }
        zookeeper::wait_for_children(&observer, queue, items).await;
    }

    open_screen(&browser, &fixture.console, "queues?q=/queues/&sort=oldest").await;
    wait_for_rows(&browser, "queue", &[OLD, DEEP]).await;

    for (queue, depth) in [(OLD, "1"), (DEEP, "3")] {
        let cell = format!("{} .c-depth", row_selector("queue", queue));
        browser.wait_for_exact_text(&cell, depth).await;
    }

    let consumers = browser
        .text(&format!("{} .c-consumers", row_selector("queue", DEEP)))
        .await;
    assert_eq!(consumers, "–", "the consumers of a plain queue are unknown");

    let age = format!("{} .c-oldest", row_selector("queue", OLD));
    let before = browser.text(&age).await;
    browser
        .wait_until_text(&age, "a later age", |text| {
            text != before && text.ends_with(" s")
        })
        .await;

    browser.click_selector(".t-queues .c-depth .sort").await;
    wait_for_rows(&browser, "queue", &[DEEP, OLD]).await;
    assert!(browser.location().await.contains("sort=depth"));

    browser.fill("filter", "ues/ol").await;
    wait_for_rows(&browser, "queue", &[OLD]).await;
    browser.fill("filter", "/queues/").await;
    wait_for_rows(&browser, "queue", &[DEEP, OLD]).await;

    open_queue(&browser, &kazoo, &observer).await;
    open_screen(&browser, &fixture.console, "queues?q=/queues/").await;
    check_new_items(&browser, &observer).await;
    check_groups_and_rates(&browser).await;
    browser.close().await;
}

async fn open_queue(browser: &Browser, kazoo: &Peer, observer: &Client) {
    browser.click_selector(&row_selector("queue", DEEP)).await;
    browser.find_id("queue-page").await;
    let names = zookeeper::wait_for_children(observer, DEEP, 3).await;
    wait_for_rows(browser, "item", &names).await;

    browser
        .find("[data-testid=depth-chart] path.line[d^=M]")
        .await;
    browser
        .wait_for_text("[data-testid=queue-facts]", "Nothing out for")
        .await;
    assert_eq!(browser.count(DOTS).await, 0, "no item has left yet");

    // The first Escape closes the item, and only the next one closes its queue.
    browser
        .click_selector(&format!("{} .c-name", row_selector("item", &names[0])))
        .await;
    browser.find_id("peek").await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone("[data-testid=peek]").await;

    let first = browser
        .text(&format!("{} .c-preview", row_selector("item", &names[0])))
        .await;
    assert_eq!(first, "item 0");
    assert_eq!(kazoo.take(DEEP).await, "item 0");

    browser
        .wait_until_gone(&row_selector("item", &names[0]))
        .await;
    assert_eq!(row_paths(browser, "item").await, names[1..]);
    browser.wait_for_count(DOTS, 1).await;

    browser
        .wait_for_exact_text("[data-testid=queue-depth]", "2")
        .await;
}

async fn check_groups_and_rates(browser: &Browser) {
    let row = row_selector("queue", DEEP);
    browser
        .wait_for_text("[data-testid=queue-group]", "In use")
        .await;
    browser
        .wait_for_texts("[data-testid=queues-sentence]", &["/queues/", "mean wait"])
        .await;
    browser
        .find(&format!("{row} .c-trend path.line[d^=M]"))
        .await;

    // The rate must be per minute. As a rate per second, these few items would stay below 2.5.
    let is_per_minute = |text: &str| text.parse::<f64>().is_ok_and(|rate| rate >= 2.5);
    browser
        .wait_until_text(&format!("{row} .c-in"), "a rate per minute", is_per_minute)
        .await;

    browser.set_width(390).await;
    browser
        .wait_for_text(&format!("{row} .c-depth"), "queued")
        .await;
    browser.set_width(1440).await;
}

/// Checks that the list of queues counts each new item.
async fn check_new_items(browser: &Browser, observer: &Client) {
    let cell = format!("{} .c-depth", row_selector("queue", DEEP));
    browser.wait_for_exact_text(&cell, "2").await;
    let count =
        format!("return document.querySelector({cell:?})?.firstElementChild.textContent ?? null");

    let prefix = format!("{DEEP}/entry-100-");
    // The queue has two items, so the first new one makes three.
    for depth in 3..3 + NEW_ITEMS {
        zookeeper::create_sequential(observer, &PERSISTENT_SEQUENTIAL, &prefix, b"new").await;
        browser
            .wait_for_script(&count, json!(depth.to_string()))
            .await;
    }
}
