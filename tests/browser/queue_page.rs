//! Tests of the page of a queue: its consumers, the history of an item, and the queue at a past
//! moment.

use harness::browser::Browser;
use harness::console::CLUSTER;
use harness::zookeeper::options;
use harness::{Fixture, Peer};
use serde_json::json;
use zooscope_protocol::history::queue::QueueHistory;

use crate::appearance::check_appearance;
use crate::helpers::{confirm_plan, open_screen, row_selector, wait_for_rows};

const QUEUE: &str = "/jobs/thumbs";
const THRESHOLDS: &str = "[thresholds]\nwaiting_s = [1, 2, 3]\ntaken_s = 2\n";
const HEADLINE: &str = "[data-testid=queue-headline]";
const STUCK_LANE: &str = "[data-testid=consumer].blocks";

/// Opens the page of a queue with three items, where the consumer ann is stuck on the first. Also
/// returns the names of the items.
async fn start() -> (Fixture, Peer, Browser, Vec<String>) {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;

    // kazoo's claims carry no client name. Each consumer also holds a lock, from which the console
    // takes its name.
    for name in ["ann", "bob"] {
        kazoo.hold_lock(name, &format!("/workers/{name}")).await;
        kazoo
            .create(
                name,
                &format!("{name}-queue"),
                "LockingQueue",
                QUEUE,
                json!({}),
            )
            .await;
    }
    for data in ["scan", "cat", "shoe"] {
        kazoo.put("ann-queue", data).await;
    }

    let items = fixture.console.wait_for_items(QUEUE, 3).await;
    let names: Vec<String> = items.into_iter().map(|item| item.name).collect();
    open_screen(&browser, &fixture.console, &format!("queue?path={QUEUE}")).await;
    wait_for_rows(&browser, "item", &names).await;
    assert_eq!(browser.count("[data-testid=consumer]").await, 0);

    assert_eq!(kazoo.take("ann-queue").await, "scan");
    browser
        .wait_for_text(HEADLINE, "ann is stuck on one item")
        .await;
    browser.find_id("give-back-button").await;
    (fixture, kazoo, browser, names)
}

#[tokio::test]
async fn item_is_followed_until_it_has_left() {
    let (_fixture, kazoo, browser, names) = start().await;
    let item = &names[0];
    browser.wait_for_text(STUCK_LANE, "ann").await;
    check_appearance(&browser, "stuck-queue").await;

    browser.set_width(390).await;
    let below_the_fold = format!(
        "return ['[data-testid=suspect-item]', '{STUCK_LANE}']
            .filter(part => document.querySelector(part).getBoundingClientRect().bottom > 790)"
    );
    browser.wait_for_script(&below_the_fold, json!([])).await;
    browser.set_width(1440).await;

    browser.click("option-give-back").await;
    confirm_plan(&browser, "ann hangs", "thumbs").await;
    browser.wait_until_gone(STUCK_LANE).await;
    browser
        .wait_for_text(".lanes-marks", "Requeued from ann")
        .await;

    for (name, data) in names.iter().zip(["scan", "cat"]) {
        assert_eq!(kazoo.take("bob-queue").await, data);
        browser
            .wait_for_text(&row_selector("item", name), "bob")
            .await;
        assert!(kazoo.finish("bob-queue").await);
    }
    wait_for_rows(&browser, "item", &names[2..]).await;
    browser.wait_for_count("[data-testid=consumer]", 2).await;

    browser.click("tab-left").await;
    wait_for_rows(&browser, "left", &[&names[1], item]).await;
    browser.fill("item-filter", item).await;
    wait_for_rows(&browser, "left", &[item]).await;
    browser.click_selector(&row_selector("left", item)).await;

    let steps = "return [...document.querySelectorAll('[data-testid=item-step]')].map(step => step.textContent)";
    let story = [
        "Added as …00000",
        "Taken by ann",
        &format!("Requeued by {}", harness::account()),
        "Taken by bob",
        "Left after 1 return",
    ];
    browser.wait_for_script(steps, json!(story)).await;
    check_appearance(&browser, "item-story").await;
    browser.close().await;
}

#[tokio::test]
async fn rewound_queue_has_the_same_figures_everywhere() {
    let (fixture, kazoo, browser, names) = start().await;

    // Once the page lists the item as gone, the recording has reached that point.
    browser.click("tab-left").await;
    let finish = async |name: &str| {
        kazoo.take("bob-queue").await;
        assert!(kazoo.finish("bob-queue").await);
        browser.find(&row_selector("left", name)).await;
    };
    finish(&names[1]).await;

    let now = "return new Date().toISOString()";
    let from: String = browser.script_as(now).await;
    let url = format!("/clusters/{CLUSTER}/history/queue?path={QUEUE}&from={from}");
    browser
        .wait_for("the recording has the new depth", async || {
            let QueueHistory { depth, .. } = fixture.console.get_json(&url).await;
            depth.contains(&Some(2.0)).then_some(()).ok_or(depth)
        })
        .await;

    let at: String = browser.script_as(now).await;
    finish(&names[2]).await;

    let open = async |screen: &str| {
        let url = format!("/c/{CLUSTER}/{screen}{QUEUE}&at={at}");
        browser.open(&fixture.console.url(&url)).await;
    };

    open("queue?path=").await;
    browser.wait_for_text(STUCK_LANE, "ann").await;
    wait_for_rows(&browser, "left", &[&names[1]]).await;
    let lane = browser.text(&format!("{STUCK_LANE} .lane-time")).await;

    let mut figures = Vec::new();
    for name in ["depth", "oldest", "in", "out"] {
        let value = browser.text(&format!("[data-testid=queue-{name}]")).await;
        assert_ne!(value, "–", "{name}");
        figures.push((name, value));
    }
    assert_eq!(figures[0].1, "2", "the live queue has one item");
    assert_eq!(browser.accessibility_problems().await, [""; 0]);

    open("queues?q=").await;
    for (name, value) in &figures {
        let cell = format!("{} .c-{name}", row_selector("queue", QUEUE));
        browser
            .wait_until_text(&cell, value, |text| text.trim() == value)
            .await;
    }

    // The problem was open at that moment, so its URL leads to the queue.
    open("problem?key=queue:").await;
    browser.find_id("queue-page").await;
    browser.find_id("problem-copy-report").await;
    for (name, value) in &figures {
        browser
            .wait_for_exact_text(&format!("[data-testid=queue-{name}]"), value)
            .await;
    }
    browser
        .wait_for_exact_text(&format!("{STUCK_LANE} .lane-time"), &lane)
        .await;
    assert_eq!(browser.accessibility_problems().await, [""; 0]);
    browser.close().await;
}
