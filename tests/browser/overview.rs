//! The overview page.

use harness::browser::Browser;
use harness::waits::get_deadlocks;
use harness::{Fixture, TIMEOUT, eventually, zookeeper};
use serde_json::json;

use crate::helpers::open_screen;

const SUMMARY: &str = "[data-testid=strip]";
const HEALTH: &str = "[data-testid=health]";
const TILES: &str = "[data-testid=tiles]";
const BANNER: &str = "[data-testid=problem-banner]";

#[tokio::test]
async fn overview_shows_problems_first() {
    // This test has its own fixture, because the overview shows the whole cluster.
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    open_screen(&browser, &fixture.console, "overview").await;
    browser.wait_for_text(SUMMARY, "No problems found").await;
    browser.wait_for_text("main", "No lock is held.").await;
    browser
        .wait_for_texts(
            "[data-testid=first-steps]",
            &[&fixture.zookeeper.connect(), "Znodes", "Browse the tree"],
        )
        .await;
    assert_eq!(browser.count(BANNER).await, 0);
    follow_link_to_servers(&browser, &fixture.zookeeper.connect()).await;

    for name in ["ann", "bob"] {
        kazoo.connect_client(name).await;
        for lock in ["/app/index", "/app/mail"] {
            kazoo
                .create(name, &format!("{name}{lock}"), "Lock", lock, json!({}))
                .await;
        }
    }

    kazoo.hold("ann/app/index").await;
    kazoo.hold("bob/app/mail").await;
    kazoo.start_acquiring("ann/app/mail").await;
    zookeeper::wait_for_children(&observer, "/app/mail", 2).await;
    browser
        .wait_for_texts(TILES, &["(0 blocked)", "in 0 queues"])
        .await;
    browser.wait_for_exact_text(".tile-figure", "1").await;
    browser
        .wait_for_exact_text("[data-testid=all-locks]", "All 2 locks")
        .await;
    assert_eq!(
        browser.count(BANNER).await,
        0,
        "a single wait is not a deadlock"
    );

    kazoo.start_acquiring("bob/app/index").await;
    eventually("the cycle has lasted", 4 * TIMEOUT, async || {
        let deadlocks = get_deadlocks(&fixture).await;
        deadlocks
            .into_iter()
            .find(|cycle| cycle.confirmed)
            .ok_or(())
    })
    .await;
    browser
        .wait_for_texts(BANNER, &["Deadlock", "ann", "bob"])
        .await;
    browser.wait_for_exact_text(".tile-figure", "2").await;
    let trend = format!("{TILES} [data-testid=trend]");
    let description = "Clients waiting, on average: up to 2 waiting";
    browser
        .wait_for_attribute(&trend, "aria-label", description)
        .await;
    assert_eq!(browser.count(&format!("{SUMMARY} .pill")).await, 0);
    browser.find(".rail-item[title=Problems] .critical").await;

    kazoo
        .create("ann", "jobs", "Queue", "/app/jobs", json!({}))
        .await;
    kazoo.put("jobs", "work").await;

    let queue = "[data-testid=overview-queue][data-path='/app/jobs']";
    browser.wait_for_text(queue, "1").await;
    assert_numbers_are_labelled(&browser).await;

    let item = zookeeper::wait_for_children(&observer, "/app/jobs", 1)
        .await
        .remove(0);

    // A shortened path consists of several elements.
    let shows_item = |text: &str| text.split_whitespace().collect::<String>().contains(&item);
    browser
        .wait_until_text("main", "the new item", shows_item)
        .await;

    browser.click("problem-open").await;
    browser.find_id("problem-page").await;
    browser.script("history.back()").await;
    browser.click_selector(&format!("{queue} .c-path")).await;
    browser.find_id("queue-page").await;
    browser.script("history.back()").await;

    kazoo.release("ann/app/index").await.unwrap();
    kazoo.release("bob/app/mail").await.unwrap();
    browser.wait_until_gone(BANNER).await;
    browser.wait_for_text(SUMMARY, "No problems found").await;
    browser.close().await;
}

/// Follows the link from the health summary to the servers, and then returns to the overview.
async fn follow_link_to_servers(browser: &Browser, address: &str) {
    browser.wait_for_text(HEALTH, "Healthy").await;
    browser.click_selector(&format!("{HEALTH} a")).await;
    browser
        .wait_for_texts("[data-testid=server]", &[address, "Standalone"])
        .await;

    browser.script("history.back()").await;
    browser.find(SUMMARY).await;
}

/// Every number has a column heading, or a label of its own on a phone.
async fn assert_numbers_are_labelled(browser: &Browser) {
    let headings = "return [...document.querySelectorAll('.o-locks th:not(.o-map)')].map(head => head.textContent)";
    assert_eq!(
        browser.script(headings).await,
        json!(["Lock", "Share", "Main cause", "Held by", "Waiting"])
    );

    browser.set_width(390).await;
    let unlabelled =
        "return [...document.querySelectorAll('.summary td:not(.o-path)')].filter(cell =>
        cell.checkVisibility() && /^[0-9]/.test(cell.innerText.trim())
        && getComputedStyle(cell, '::before').content === 'none').map(cell => cell.outerHTML)";
    assert_eq!(browser.script(unlabelled).await, json!([]));
    browser.set_width(1440).await;
}
