//! Tests that without live data every page shows a banner, and no page claims that all is well.

use harness::browser::Browser;
use harness::console::{CLUSTER, NO_ZOOKEEPER};
use harness::queue_fixture::create_items;
use harness::service::unused_port;
use harness::zookeeper::{self, Options};
use harness::{Console, Fixture};

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, wait_until_live};

const BANNER: &str = "[data-testid=outage]";

/// The pages of an empty cluster, each with the text that it shows only while the data is live.
const CLAIMS: [(&str, &str); 13] = [
    ("overview", "No problems found"),
    ("locks", "No locks in use"),
    ("locks?q=x", "No results"),
    ("lock?path=/x", "No lock at this path"),
    ("queues", "No queues found"),
    ("queue?path=/x", "No queue at this path"),
    ("waits", "No waiting clients"),
    ("sessions", "No sessions with"),
    ("problems", "No problems found"),
    ("problems?q=/x", "No results"),
    ("tree?path=/x", "Znode not found"),
    ("search?q=nowhere", "No results"),
    ("tree?path=/&events=nowhere", "No results"),
];

/// Navigates without loading the frontend again, which is impossible while the console is down.
async fn navigate(browser: &Browser, console: &Console, screen: &str) {
    let url = console.url(&format!("/c/{CLUSTER}/{screen}"));
    browser
        .script(&format!(
            "history.pushState(null, '', {url:?}); dispatchEvent(new PopStateEvent('popstate'))"
        ))
        .await;
}

async fn assert_no_claim(browser: &Browser, screen: &str) {
    let text = browser.text(".app").await;
    let others = ["No lock is held", "No events", "0 locks", "Live\n"];
    for claim in CLAIMS.iter().map(|(_, claim)| claim).chain(&others) {
        assert!(!text.contains(claim), "{screen} says {claim:?}: {text}");
    }
}

#[tokio::test]
async fn items_that_cannot_be_checked_do_not_look_empty() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let browser = Browser::start().await;
    let console = &fixture.console;
    create_items(&fixture.client().await, "/mail", "letter", 3).await;
    console.wait_for_items("/mail", 3).await;

    open_screen(&browser, console, "overview").await;
    proxy.cut();
    navigate(&browser, console, "queue?path=/mail").await;
    browser.wait_for_text("main", "not shown").await;
    check_appearance(&browser, "items-during-an-outage").await;

    proxy.heal();
    browser.wait_for_text("main", "letter 2").await;
    browser.close().await;
}

#[tokio::test]
async fn outage_replaces_every_claim_with_a_banner() {
    let (mut fixture, proxy) = Fixture::start_behind_proxy("").await;
    let browser = Browser::start().await;
    let console = &mut fixture.console;
    open_screen(&browser, console, "overview").await;

    for (screen, claim) in CLAIMS {
        navigate(&browser, console, screen).await;
        browser.wait_for_text("main", claim).await;
    }

    assert_eq!(browser.count(BANNER).await, 0);

    proxy.cut();
    browser
        .wait_for_texts(
            BANNER,
            &[
                "No live data from ZooKeeper",
                &proxy.connect(),
                "since 2",
                "last known state",
            ],
        )
        .await;

    for (screen, _) in CLAIMS {
        navigate(&browser, console, screen).await;
        browser
            .wait_for_text(
                "main",
                if screen == "overview" {
                    "problems are unknown"
                } else {
                    "No live data"
                },
            )
            .await;
        assert_no_claim(&browser, screen).await;
    }

    for (screen, title) in [("audit", "Audit"), ("approvals", "Approvals")] {
        navigate(&browser, console, screen).await;
        browser.wait_for_text("main h1", title).await;
        assert_eq!(browser.count(BANNER).await, 1, "{screen}");
    }

    // Settings has no banner, because it lists the state of each cluster.
    navigate(&browser, console, "settings").await;
    browser
        .wait_for_texts("main", &["Settings", &proxy.connect()])
        .await;
    assert_no_claim(&browser, "settings").await;

    navigate(&browser, console, "tree?path=/").await;
    browser.click("export").await;
    browser.click("export-download").await;
    browser
        .wait_for_text("[data-testid=toast]", "wait until its status is live")
        .await;
    browser.ignore_failed_requests("/export");

    navigate(&browser, console, "overview").await;
    check_appearance(&browser, "outage").await;
    proxy.heal();
    wait_until_live(&browser).await;
    browser.wait_until_gone(BANNER).await;
    browser.wait_for_text("main", "No problems found").await;

    console.kill();
    browser
        .wait_for_text(BANNER, "The console is unreachable")
        .await;
    browser
        .wait_for_text("[data-testid=health]", "health is unknown")
        .await;
    assert_no_claim(&browser, "overview").await;

    // The browser logs each failed connection until the console is back.
    console.restart().await;
    wait_until_live(&browser).await;
    browser.clear_console_errors().await;
    browser.close().await;
}

#[tokio::test]
async fn wrong_address_shows_its_cause() {
    let browser = Browser::start().await;
    let console = Console::start(NO_ZOOKEEPER).await;
    browser
        .open(&console.url(&format!("/c/{CLUSTER}/overview")))
        .await;

    let banner = browser
        .wait_for_texts(
            BANNER,
            &["Cannot connect to ZooKeeper", NO_ZOOKEEPER, "refused"],
        )
        .await;
    assert!(!banner.contains("last known state"), "{banner}");

    check_appearance(&browser, "wrong-address").await;

    for (screen, _) in CLAIMS {
        navigate(&browser, &console, screen).await;
        browser
            .wait_for_text("main", "Connecting to ZooKeeper")
            .await;
        assert_no_claim(&browser, screen).await;
    }

    browser.close().await;
}

#[tokio::test]
async fn read_only_server_is_an_outage() {
    // Only one of three configured servers runs, so it never gets a quorum.
    let member = |id| format!("server.{id}=127.0.0.1:{}:{}", unused_port(), unused_port());
    let options = Options {
        extra: (1..=3).map(member).collect(),
        my_id: Some(1),
        ..zookeeper::options()
    };
    let server = zookeeper::start(zookeeper::with_read_only_mode(options)).await;
    let console = Console::start(&server.connect()).await;
    let browser = Browser::start().await;

    browser
        .open(&console.url(&format!("/c/{CLUSTER}/overview")))
        .await;
    browser
        .wait_for_texts(
            BANNER,
            &["ZooKeeper is read-only", &server.connect(), "quorum"],
        )
        .await;
    browser.wait_for_text("main", "problems are unknown").await;
    assert_no_claim(&browser, "overview").await;
    browser.close().await;
}
