//! The list of locks, and the page of one lock.

use harness::browser::Browser;
use harness::{Console, Fixture, Peer, TIMEOUT, eventually, zookeeper};
use serde_json::json;
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector, wait_for_rows};

const BUSY: &str = "/locks/busy";
const CALM: &str = "/locks/calm";
const FREE: &str = "/locks/zero";
const HEADLINE: &str = "[data-testid=lock-headline]";
const HOLDER: &str = "[data-testid=holder]";
const WAITER: &str = "[data-testid=waiter]";
const DETAILS: &str = "[data-testid=client-details]";
const NEW_WAITERS: usize = 3;

#[tokio::test]
async fn lock_list_is_live_filtered_and_sorted() {
    // The high thresholds keep the locks of this test healthy, however long it takes.
    let thresholds = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [3600, 3600, 3600]\n";
    let fixture = &Fixture::start_with(zookeeper::options(), thresholds).await;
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
    // These locks may be elections, so they have no rank, and are sorted by path.
    wait_for_rows(&browser, "lock", &[BUSY, CALM, FREE]).await;

    for (lock, holder, waiters) in [(BUSY, "ann", "2"), (CALM, "bob", "1"), (FREE, "cid", "0")] {
        for (cell, expected) in [("blocker", holder), ("waiter-count", waiters)] {
            let cell = format!("{} [data-testid={cell}]", row_selector("lock", lock));
            browser.wait_for_exact_text(&cell, expected).await;
        }
    }

    let row = browser.text(&row_selector("lock", FREE)).await;
    assert!(!row.contains("longest wait"), "{row}");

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
async fn lock_page_shows_each_kind_of_lock() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let browser = Browser::start().await;

    let readers = ["reader-0", "reader-1"].map(|name| (name, "ReadLock"));
    let read_write = [readers[0], readers[1], ("writer", "WriteLock")];
    let semaphore = ["up-0", "up-1", "up-2"].map(|name| (name, "Semaphore"));
    let election = ["lead-0", "lead-1", "lead-2"].map(|name| (name, "Election"));

    for (path, contenders, holders, headline) in [
        (
            "/kinds/catalog",
            read_write,
            2,
            "and 1 other hold this lock, 1 waiting",
        ),
        (
            "/kinds/uploads",
            semaphore,
            2,
            "2 of 2 slots in use, 1 waiting",
        ),
        (
            "/kinds/election",
            election,
            1,
            "lead-0 is the leader, 2 standbys",
        ),
    ] {
        for (index, (name, recipe)) in contenders.into_iter().enumerate() {
            let options = match recipe {
                "Semaphore" => json!({"leases": holders}),
                _ => json!({}),
            };
            kazoo.create_client(name, recipe, path, options).await;

            match index < holders {
                true => kazoo.hold(name).await,
                false => kazoo.start_acquiring(name).await,
            }
        }

        open_screen(&browser, &fixture.console, &format!("lock?path={path}")).await;
        browser.wait_for_text(HEADLINE, headline).await;
        assert_eq!(browser.count(HOLDER).await, holders, "{path}");
        assert_eq!(
            browser.count(WAITER).await,
            contenders.len() - holders,
            "{path}"
        );
        assert_eq!(browser.count("[data-testid=blocker]").await, 0, "{path}");
    }

    // Each of several holders is released from its details.
    open_screen(&browser, &fixture.console, "lock?path=/kinds/catalog").await;
    browser.wait_for_texts(WAITER, &["writer", "write"]).await;
    browser.click_selector(&format!("{HOLDER} button")).await;
    browser
        .wait_for_texts(DETAILS, &["reader-0", "Session"])
        .await;
    browser
        .wait_until_enabled(&format!("{DETAILS} [data-testid=release-button]"), true)
        .await;
    check_appearance(&browser, "lock-many-holders").await;

    // A waiter that gives up leaves the mark of a failed attempt.
    assert_eq!(browser.count(".failed-attempt").await, 0);
    let prefix = format!("/kinds/catalog/{:032x}__lock__", 1);
    let impatient = zookeeper::create_sequential(
        &client,
        &zookeeper::EPHEMERAL_SEQUENTIAL,
        &prefix,
        b"impatient",
    )
    .await;
    browser.wait_for_count(WAITER, 2).await;
    client.delete(&impatient, None).await.unwrap();
    browser.wait_for_count(".lane .failed-attempt", 1).await;

    reach_last_of_many_waiters(&browser, &fixture.console, &client).await;
    browser.close().await;
}

async fn reach_last_of_many_waiters(browser: &Browser, console: &Console, client: &Client) {
    const CROWD: &str = "/kinds/crowd";
    const WAITERS: usize = 1_000;

    zookeeper::put(client, CROWD, b"").await;
    let mut writer = client.new_multi_writer();
    for number in 0..=WAITERS {
        let prefix = format!("{CROWD}/{number:032x}__lock__");
        let name = format!("client-{number}");
        writer
            .add_create(&prefix, name.as_bytes(), &zookeeper::EPHEMERAL_SEQUENTIAL)
            .unwrap();
    }
    writer.commit().await.unwrap();

    open_screen(browser, console, &format!("lock?path={CROWD}")).await;
    browser
        .wait_for_exact_text("[data-testid=waiter-count]", "1,000")
        .await;
    browser.wait_for_texts(WAITER, &["next"]).await;
    assert!(
        browser.count(WAITER).await < 50,
        "only visible lanes are rendered"
    );

    browser
        .script(
            "const rows = document.querySelector('.lane-rows'); rows.scrollTop = rows.scrollHeight",
        )
        .await;
    browser
        .find(&format!("{WAITER}[data-path*='{WAITERS:032x}__lock__']"))
        .await;

    // No read can see a znode that one transaction creates and deletes.
    let unseen = format!("{CROWD}/{}", zookeeper::kazoo_contender(2 * WAITERS));

    // After loading a large timeline, the page waits five times as long as the load took before it
    // loads again.
    eventually("a quick attempt is drawn", 3 * TIMEOUT, async || {
        let mut writer = client.new_multi_writer();
        writer
            .add_create(&unseen, b"", &zookeeper::EPHEMERAL)
            .unwrap();
        writer.add_delete(&unseen, None).unwrap();
        writer.commit().await.unwrap();

        let marks = browser.count(".lanes-flow .failed-attempt").await;
        (marks > 0).then_some(()).ok_or("no mark")
    })
    .await;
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
    browser
        .wait_for_text("main", "cannot see for how long")
        .await;
    browser
        .wait_for_exact_text("[data-testid=waiter-count]", "–")
        .await;

    open_screen(&browser, &fixture.console, "locks?q=/one-znode/").await;
    browser
        .wait_for_exact_text("[data-testid=waiter-count]", "–")
        .await;
    browser.close().await;
}

async fn sort_and_filter(browser: &Browser) {
    browser.click_selector(".head .c-path .sort").await;
    wait_for_rows(browser, "lock", &[BUSY, CALM, FREE]).await;
    browser.click_selector(".head .c-holder .sort").await;
    wait_for_rows(browser, "lock", &[CALM, FREE, BUSY]).await;
    assert!(browser.location().await.contains("sort=held"));

    browser.reload().await;
    wait_for_rows(browser, "lock", &[CALM, FREE, BUSY]).await;
    browser
        .wait_for_attribute(".head .c-holder", "aria-sort", "descending")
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

/// Checks that the list of locks counts each new waiter.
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

/// Checks that a family of locks is one row, which expands to its contended locks. Its other locks
/// can be found with the filter and on the family's page.
async fn check_family(browser: &Browser, fixture: &Fixture, kazoo: &Peer) {
    const PATTERN: &str = "/orders/order-*";
    const CONTENDED: &str = "/orders/order-9";
    const HELD: &str = "/orders/order-3";

    // The console has never seen a contender in this directory, so it stands for a lock that the
    // console has forgotten.
    let observer = fixture.client().await;
    zookeeper::put(&observer, "/orders/order-77/old", b"").await;
    observer.delete("/orders/order-77/old", None).await.unwrap();
    let left_over = "/clusters/test/node?path=/orders/order-77";
    let is_empty = |znode: &serde_json::Value| znode["stat"]["cversion"] == 2;
    fixture.console.wait_for_json(left_over, is_empty).await;

    for number in 0..9 {
        let path = format!("/orders/order-{number}");
        kazoo.create("crowd", &path, "Lock", &path, json!({})).await;
        kazoo.hold(&path).await;
    }
    kazoo
        .queue_for_lock(&observer, CONTENDED, &["dan", "eve"])
        .await;

    // Fold the group of the locks that need attention.
    open_screen(browser, &fixture.console, "locks?attention=closed").await;
    let family = row_selector("family", PATTERN);
    browser
        .wait_for_texts(&family, &["11 locks", "10 held, 1 contended"])
        .await;
    assert_eq!(browser.count(&row_selector("lock", HELD)).await, 0);

    browser.click_selector(&format!("{family} .c-holder")).await;
    wait_for_rows(browser, "family-member", &[CONTENDED]).await;
    browser.reload().await;
    browser
        .wait_for_text("[data-testid=other-members]", "10 more locks")
        .await;
    check_appearance(browser, "locks-family").await;

    browser.click_selector(&format!("{family} a")).await;
    browser.find_id("family-page").await;
    browser
        .wait_for_attribute("[data-testid=lock-row]", "data-path", CONTENDED)
        .await;
    browser
        .wait_for_text("[data-testid=family-page]", "1 free lock is not listed")
        .await;
    check_appearance(browser, "family").await;
    browser.fill("filter", "order-3").await;
    wait_for_rows(browser, "lock", &[HELD]).await;

    open_screen(browser, &fixture.console, "locks?q=order-3").await;
    wait_for_rows(browser, "lock", &[HELD]).await;
    browser
        .wait_for_text(".locks-answer", "at the filtered locks")
        .await;
}
