//! The list of locks.

use harness::browser::Browser;
use harness::{Fixture, Peer, zookeeper};
use serde_json::json;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector, wait_for_rows};

const BUSY: &str = "/locks/busy";
const CALM: &str = "/locks/calm";
const FREE: &str = "/locks/zero";
const NEW_WAITERS: usize = 3;

#[tokio::test]
async fn lock_list_is_live_filtered_and_sorted() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;

    for name in ["ann", "bob", "cid"] {
        kazoo.connect_client(name).await;
        for lock in [BUSY, CALM, FREE] {
            kazoo
                .create(name, &format!("{name}{lock}"), "Lock", lock, json!({}))
                .await;
        }
    }

    let object = |name: &str, lock: &str| format!("{name}{lock}");
    kazoo
        .queue_up(
            &observer,
            CALM,
            &[&object("bob", CALM), &object("cid", CALM)],
        )
        .await;
    kazoo
        .queue_up(&observer, FREE, &[&object("cid", FREE)])
        .await;

    let busy = ["ann", "bob", "cid"].map(|name| object(name, BUSY));
    kazoo
        .queue_up(&observer, BUSY, &busy.each_ref().map(String::as_str))
        .await;

    open_screen(&browser, &fixture.console, "locks?q=/locks/").await;
    // Healthy locks are sorted by path.
    wait_for_rows(&browser, "lock", &[BUSY, CALM, FREE]).await;

    for (lock, holder, waiters) in [(BUSY, "ann", "2"), (CALM, "bob", "1"), (FREE, "cid", "0")] {
        for (cell, expected) in [("blocker", holder), ("waiter-count", waiters)] {
            let cell = format!("{} [data-testid={cell}]", row_selector("lock", lock));
            browser.wait_for_exact_text(&cell, expected).await;
        }
    }

    let wait = browser
        .text(&format!("{} .c-wait", row_selector("lock", FREE)))
        .await;
    assert_eq!(wait, "–", "without waiters there is no waiting time");

    let held = format!("{} .c-held", row_selector("lock", BUSY));
    let before = browser.text(&held).await;
    browser
        .wait_until_text(&held, "a later age", |text| {
            text != before && text.ends_with(" s")
        })
        .await;

    sort_and_filter(&browser).await;

    open_screen(&browser, &fixture.console, "locks?q=/locks/").await;
    kazoo.release(&object("bob", CALM)).await.unwrap();
    browser
        .wait_for_exact_text(&format!("{} .c-holder", row_selector("lock", CALM)), "cid")
        .await;
    kazoo.release(&object("cid", FREE)).await.unwrap();

    let holder = format!("{} .c-holder", row_selector("lock", FREE));
    browser.wait_for_exact_text(&holder, "free").await;
    assert!(
        !browser
            .is_enabled(&format!(
                "{} [data-testid=release-button]",
                row_selector("lock", FREE)
            ))
            .await
    );

    check_new_waiters(&browser, &kazoo).await;
    check_family(&browser, fixture, &kazoo).await;
    browser.close().await;
}

#[tokio::test]
async fn lock_with_many_holders_can_show_them_all() {
    const HOLDERS: &str = "[data-testid=chain] .member-row:not(.more)";
    const MORE: &str = "[data-testid=chain] .more button";

    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;

    for number in 0..11 {
        let name = format!("reader-{number}");
        kazoo
            .create_client(&name, "ReadLock", "/many/readers", json!({}))
            .await;
        kazoo.hold(&name).await;
    }

    open_screen(&browser, &fixture.console, "lock?path=/many/readers").await;
    browser.wait_for_count(HOLDERS, 8).await;
    browser
        .wait_for_texts(
            "[data-testid=lock-headline]",
            &[
                "reader-0",
                "has held this lock for",
                "with 10 other holders",
            ],
        )
        .await;
    browser.wait_for_text(MORE, "3 more").await;
    check_appearance(&browser, "lock-many-holders").await;
    browser.click_selector(MORE).await;
    browser.wait_for_count(HOLDERS, 11).await;
    browser.wait_for_text("main", "No waiters").await;
    browser.close().await;
}

#[tokio::test]
async fn lock_of_one_znode_says_that_its_waiters_are_unknown() {
    const LEASE: &str = "/one-znode/backup-lease";

    let fixture = FIXTURE.get().await;
    let client = fixture.client().await;
    let browser = Browser::start().await;

    let data = br#"{"owner": "cron-2", "expires": 3900000000}"#;
    zookeeper::put(&client, LEASE, data).await;

    open_screen(&browser, &fixture.console, &format!("lock?path={LEASE}")).await;
    let text = browser.wait_for_text("main", "cannot see whether").await;
    assert!(!text.contains("No waiters"), "{text}");

    open_screen(&browser, &fixture.console, "locks?q=/one-znode/").await;
    browser
        .wait_for_exact_text("[data-testid=waiter-count]", "–")
        .await;
    browser.close().await;
}

async fn sort_and_filter(browser: &Browser) {
    browser.click_selector(".head .c-path .sort").await;
    wait_for_rows(browser, "lock", &[BUSY, CALM, FREE]).await;
    browser.click_selector(".head .c-held .sort").await;
    wait_for_rows(browser, "lock", &[CALM, FREE, BUSY]).await;
    assert!(browser.location().await.contains("sort=held"));

    browser.reload().await;
    wait_for_rows(browser, "lock", &[CALM, FREE, BUSY]).await;
    browser
        .wait_for_attribute(".head .c-held", "aria-sort", "descending")
        .await;

    browser.fill("filter", "locks/ca").await;
    wait_for_rows(browser, "lock", &[CALM]).await;
    browser.fill("filter", "no such lock").await;
    browser
        .wait_for_text("[data-testid=empty]", "No results")
        .await;
    browser.click("clear-filter").await;
    browser.find("[data-testid=lock-row]").await;
    browser.fill("filter", "/locks/").await;
    wait_for_rows(browser, "lock", &[CALM, FREE, BUSY]).await;
}

/// The list counts each new waiter.
async fn check_new_waiters(browser: &Browser, kazoo: &Peer) {
    let cell = format!("{} [data-testid=waiter-count]", row_selector("lock", BUSY));
    let count = format!("return document.querySelector({cell:?})?.textContent ?? null");
    kazoo.connect_client("crowd").await;

    for waiters in 3..3 + NEW_WAITERS {
        let name = format!("crowd-{waiters}");
        kazoo.create("crowd", &name, "Lock", BUSY, json!({})).await;
        kazoo.start_acquiring(&name).await;
        browser
            .wait_for_script(&count, json!(waiters.to_string()))
            .await;
    }
}

/// A family is one row that opens to its contended locks. The filter and its page find the others.
async fn check_family(browser: &Browser, fixture: &Fixture, kazoo: &Peer) {
    const PATTERN: &str = "/orders/order-*";
    const CONTENDED: &str = "/orders/order-9";
    const HELD: &str = "/orders/order-3";

    let observer = fixture.client().await;
    for number in 0..9 {
        let path = format!("/orders/order-{number}");
        kazoo.create("crowd", &path, "Lock", &path, json!({})).await;
        kazoo.hold(&path).await;
    }
    kazoo
        .queue_for_lock(&observer, CONTENDED, &["dan", "eve"])
        .await;

    // Other tests have locks, too.
    open_screen(browser, &fixture.console, "locks?attention=closed").await;
    let family = row_selector("family", PATTERN);
    browser
        .wait_for_texts(&family, &["10 locks", "10 held, 1 contended"])
        .await;
    assert_eq!(browser.count(&row_selector("lock", HELD)).await, 0);

    browser.click_selector(&format!("{family} .c-holder")).await;
    wait_for_rows(browser, "family-member", &[CONTENDED]).await;
    browser.reload().await;
    browser
        .wait_for_text("[data-testid=other-members]", "9 more with no waiters")
        .await;
    check_appearance(browser, "locks-family").await;

    browser.click_selector(&format!("{family} a")).await;
    browser.find_id("family-page").await;
    browser
        .wait_for_attribute("[data-testid=lock-row]", "data-path", CONTENDED)
        .await;
    check_appearance(browser, "family").await;
    browser.fill("filter", "order-3").await;
    wait_for_rows(browser, "lock", &[HELD]).await;

    open_screen(browser, &fixture.console, "locks?q=order-3").await;
    wait_for_rows(browser, "lock", &[HELD]).await;
}
