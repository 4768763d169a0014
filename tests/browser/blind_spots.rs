//! Tests that the frontend and the commands point out the console's blind spots: private znodes,
//! changes between scans, and lost transactions.

use harness::browser::Browser;
use harness::console::run_command;
use harness::zookeeper::{self, Options, create_sequential};
use harness::{Fixture, private};
use zookeeper_client::CreateMode;
use zooscope_protocol::api::SCAN_AGE_HEADER;

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector};

#[tokio::test]
async fn private_znodes_are_locked_without_invented_values() {
    // Without the four-letter word `dump`, the console cannot learn which sessions own private
    // znodes.
    let extra = vec!["4lw.commands.whitelist=srvr".to_owned()];
    let fixture = Fixture::start_with(
        Options {
            extra,
            ..zookeeper::options()
        },
        "",
    )
    .await;
    let console = &fixture.console;
    let browser = Browser::start().await;
    let client = private::client(&fixture.zookeeper.connect()).await;
    for directory in ["/app/lock", "/app/queue"] {
        zookeeper::put(&client, directory, b"").await;
    }

    client
        .create(
            "/app/secret",
            b"hidden",
            &private::options(CreateMode::Persistent),
        )
        .await
        .unwrap();

    for _ in 0..2 {
        private::contend(
            &client,
            "/app/lock",
            &private::options(CreateMode::EphemeralSequential),
        )
        .await;
        let item = private::options(CreateMode::PersistentSequential);
        create_sequential(&client, &item, "/app/queue/entry-100-", b"hidden").await;
    }

    open_screen(&browser, console, "tree?path=/app/secret").await;
    browser
        .wait_for_text(&row_selector("tree", "/app/secret"), "no read access")
        .await;

    browser.click("tab-stat").await;
    // The panel must not present an empty stat as real: no "Persistent" or "persistent", no time in
    // 1970, and no size of zero.
    let panel = browser
        .wait_for_text("[data-testid=node-panel]", "ZooKeeper withholds")
        .await;
    assert!(
        !panel.contains("ersistent") && !panel.contains("1970") && !panel.contains("0 B"),
        "{panel}"
    );

    check_appearance(&browser, "private-znode").await;

    open_screen(&browser, console, "tree?path=/app&tab=children").await;
    let row = browser
        .wait_for_text(&row_selector("child", "/app/secret"), "no read access")
        .await;
    assert!(
        !row.contains(|character: char| character.is_ascii_digit()),
        "{row}"
    );

    check_appearance(&browser, "private-child").await;

    open_screen(&browser, console, "lock?path=/app/lock").await;
    browser
        .wait_for_texts("[data-testid=holder]", &["owner unknown", "no read access"])
        .await;
    browser
        .wait_for_texts("[data-testid=waiter]", &["owner unknown", "≥"])
        .await;
    check_appearance(&browser, "private-lock").await;

    open_screen(&browser, console, "queue?path=/app/queue").await;
    let row = browser
        .wait_for_texts("[data-testid=item-row]", &["no read access", "≥"])
        .await;
    assert!(!row.contains("0 B"), "{row}");

    check_appearance(&browser, "private-queue").await;

    open_screen(&browser, console, "overview").await;
    browser
        .wait_for_text(
            "[data-testid=blind-spots]",
            "not allowed to read some znodes",
        )
        .await;
    check_appearance(&browser, "private-overview").await;
    browser.close().await;

    let (_, locks) = run_command(&["locks", "--url", &console.url("")]).await;
    assert!(
        locks.contains("owner unknown") && locks.contains("not allowed to read some znodes"),
        "{locks}"
    );
}

#[tokio::test]
async fn fallback_is_shown_with_the_age_of_its_scan() {
    // This watch manager has no recursive watches, so the console falls back to scanning the tree
    // again and again.
    let manager =
        "-Dzookeeper.watchManagerName=org.apache.zookeeper.server.watch.WatchManagerOptimized";
    let fixture = Fixture::start_with(
        Options {
            java: vec![manager.to_owned()],
            ..zookeeper::options()
        },
        "",
    )
    .await;
    let console = &fixture.console;
    let browser = Browser::start().await;

    open_screen(&browser, console, "locks").await;
    browser
        .wait_for_texts("[data-testid=fallback]", &["scan", "s old"])
        .await;
    browser
        .wait_for_text("[data-testid=blind-spots]", "next scan")
        .await;
    check_appearance(&browser, "fallback").await;
    browser.click("fallback").await;
    browser
        .wait_for_texts(
            "[data-testid=fallback-dialog]",
            &["WatchManagerOptimized", "The last scan is"],
        )
        .await;

    check_appearance(&browser, "fallback-dialog").await;

    open_screen(&browser, console, "tree?path=/").await;
    browser
        .wait_for_text("[data-testid=events-missing]", "Without a recursive watch")
        .await;
    browser.close().await;

    assert!(
        console
            .get("/clusters/test/locks")
            .await
            .headers
            .contains_key(SCAN_AGE_HEADER)
    );

    let (_, locks) = run_command(&["locks", "--url", &console.url("")]).await;
    assert!(
        locks.contains("WatchManagerOptimized") && locks.contains("The last scan is"),
        "{locks}"
    );
}

#[tokio::test]
async fn lost_transactions_have_a_banner() {
    let mut fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/lost", "n", 3, b"").await;
    // These writes raise the zxid, so that the server is clearly behind once it has lost its files.
    for _ in 0..20 {
        zookeeper::put(&client, "/lost", b"").await;
    }

    fixture.console.wait_for_version("/lost", 20).await;
    open_screen(&browser, &fixture.console, "overview").await;

    fixture.zookeeper.kill9();
    std::fs::remove_dir_all(fixture.zookeeper.directory().join("data/version-2")).unwrap();
    fixture.zookeeper.restart().await.unwrap();
    browser
        .wait_for_texts(
            "[data-testid=rollback]",
            &["went back to an earlier state", "restart them"],
        )
        .await;
    check_appearance(&browser, "rollback").await;

    let problem = "problem?key=zxid_went_back:/";
    open_screen(&browser, &fixture.console, problem).await;
    browser.find_id("incident-dismiss").await;
    check_appearance(&browser, "incident-to-dismiss").await;
    browser.click("incident-dismiss").await;
    browser
        .wait_for_texts(
            "[data-testid=problem-page]",
            &["An operator dismissed this problem", "dismiss incident"],
        )
        .await;
    assert_eq!(browser.count("[data-testid=incident-dismiss]").await, 0);
    check_appearance(&browser, "dismissed-incident").await;
    browser.close().await;

    let (_, locks) = run_command(&["locks", "--url", &fixture.console.url("")]).await;
    assert!(locks.contains("Warning: ZooKeeper went back"), "{locks}");
}
