//! Pointing at charts, zooming them and rewinding by a click.

use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::console::CLUSTER;
use harness::stand_in::{Answer, StandIn};
use harness::zookeeper::{self, Options, silent_session};
use harness::{Console, Fixture};

use crate::helpers::open_screen;

const CHART: &str = "[data-testid=chart]";
const COSTS: &str = "[data-testid=console-costs]";
const HEALTH: &str = "[data-testid=health]";
const RESET_ZOOM: &str = "[data-testid=reset-zoom]";

fn map_row(lock: &str) -> String {
    format!("[data-testid=contention-row][data-path='{lock}'] [data-testid=map-row]")
}

async fn wait_for_parameter(browser: &Browser, name: &str, is_set: bool) {
    let script = format!("return new URLSearchParams(location.search).has('{name}')");
    browser.wait_for_script(&script, is_set.into()).await;
}

#[tokio::test]
async fn charts_share_a_cursor_zoom_and_rewind() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let browser = Browser::start().await;
    kazoo
        .queue_for_lock(&client, "/busy", &["a", "b", "c", "d"])
        .await;
    kazoo.queue_for_lock(&client, "/calm", &["e", "f"]).await;

    open_screen(&browser, &fixture.console, "overview").await;
    let [busy, calm] = ["/busy", "/calm"].map(map_row);
    browser.find(&format!("{calm} path")).await;

    // The newest column covers only a part of its interval. The missing part must not lower its
    // value.
    browser
        .script(&format!("document.querySelector({busy:?}).focus()"))
        .await;
    let shown_value = format!("{busy} [data-testid=plot-value]");
    browser
        .wait_for("the strip ends with all waiters", async || {
            browser.press_key(Key::End).await;
            let value = browser.text(&shown_value).await;
            if value == "3 waiting" {
                Ok(())
            } else {
                Err(value)
            }
        })
        .await;
    browser.script("document.activeElement.blur()").await;

    let other_cursor = format!("{calm} .plot-line");
    browser.wait_until_gone(&other_cursor).await;
    browser.move_mouse(&busy, [0.4, 0.5], false).await;
    browser.find(&other_cursor).await;

    open_screen(&browser, &fixture.console, "lock?path=/busy").await;
    browser.wait_for_count("[data-testid=waiter]", 3).await;

    // The click that ends a drag does not rewind.
    browser.move_mouse(CHART, [0.3, 0.9], true).await;
    wait_for_parameter(&browser, "zoom", true).await;
    wait_for_parameter(&browser, "at", false).await;
    browser.find(RESET_ZOOM).await;

    browser.script("history.back()").await;
    wait_for_parameter(&browser, "zoom", false).await;
    browser.type_keys("+").await;
    wait_for_parameter(&browser, "zoom", true).await;
    browser.type_keys("0").await;
    wait_for_parameter(&browser, "zoom", false).await;
    browser.press_key(Key::End).await;
    browser
        .wait_for_text("[data-testid=timeline-note]", "Waiting: 3 clients")
        .await;

    // A drag without movement is a click, which rewinds to that moment.
    browser.move_mouse(CHART, [0.99, 0.99], true).await;
    wait_for_parameter(&browser, "at", true).await;
    browser.close().await;
}

#[tokio::test]
async fn ensemble_shows_its_load_its_clients_and_its_past() {
    let extra = ["maxClientCnxns=10", "maxSessionTimeout=300000"]
        .map(str::to_owned)
        .into();
    let server = zookeeper::start(Options {
        extra,
        ..zookeeper::options()
    })
    .await;
    let console = Console::start_live(&server.connect()).await;
    let browser = Browser::start().await;

    // Open the page with the same URL that the link of a finding has.
    open_screen(&browser, &console, "ensemble?panel=watches").await;
    browser
        .wait_for_text("[data-testid=watches]:focus", "Each server in turn")
        .await;
    browser.wait_for_text(HEALTH, "Healthy").await;
    let healthy_at = browser.script("return new Date().toISOString()").await;
    let healthy_at = healthy_at.as_str().unwrap();

    browser.click_selector("[data-testid=count-watches]").await;
    browser
        .wait_for_exact_text("[data-testid=client-host] [data-label=Watches]", "1")
        .await;
    browser
        .wait_for_text("[data-testid=watching-session]", "this console")
        .await;
    browser
        .wait_for_text("[data-testid=watches]", "1 watch of 1 session on 1 server")
        .await;
    browser
        .wait_for_texts(
            COSTS,
            &["B/s", "MiB", "For all clusters", "Expected history"],
        )
        .await;
    assert_eq!(browser.accessibility_problems().await, [""; 0]);

    let worker = zookeeper::client(&server.connect()).await;
    zookeeper::put(&worker, "/billing/lock", b"").await;
    let holder = "/billing/lock/0123456789abcdef0123456789abcdef__lock__0000000000";
    let created = worker
        .create(holder, b"worker-7", &zookeeper::EPHEMERAL)
        .await;
    created.unwrap();
    browser
        .wait_for_texts("[data-testid=client-host]", &["worker-7", "/billing"])
        .await;

    let mut sessions = Vec::new();
    for _ in 0..10 {
        sessions
            .extend(silent_session(&server.connect(), "127.0.0.7", Duration::from_secs(300)).await);
    }
    browser
        .wait_for_texts(
            "[data-testid=client-hosts]",
            &["127.0.0.7", "10 of 10", "refuses more"],
        )
        .await;
    browser.wait_for_text(HEALTH, "Degraded").await;
    assert_answers_are_above_the_fold(&browser).await;

    let past = format!("/c/{CLUSTER}/ensemble?at={healthy_at}");
    browser.open(&console.url(&past)).await;
    browser.wait_for_text(HEALTH, "Healthy").await;
    browser
        .wait_for_texts(CHART, &["Latency", "Requests", "Connections"])
        .await;
    browser
        .click_selector("[aria-label=Charts] button:last-child")
        .await;
    browser
        .wait_for_texts(CHART, &["Watches", "Znodes", "File sizes"])
        .await;
    assert_eq!(browser.count("[data-testid=client-hosts]").await, 0);
    assert_eq!(browser.count(COSTS).await, 0);
    browser.close().await;
}

/// Asserts that the main facts of the page are visible without scrolling. It expects the health
/// check of the connection limit to be failing.
async fn assert_answers_are_above_the_fold(browser: &Browser) {
    browser.wait_for_text(CHART, "Requests").await;
    browser
        .wait_for_texts(
            ".health-checks",
            &["checks passed", "Connection limit", "failed"],
        )
        .await;
    let checks = browser.text(".health-checks").await;
    assert!(!checks.contains("Open files"), "{checks}");

    let below_the_fold =
        "return ['[data-testid=server]', '.chart-axis', '[data-testid=client-host]:last-child']
        .filter(part => document.querySelector(part).getBoundingClientRect().bottom > 900)";
    assert_eq!(browser.script(below_the_fold).await, serde_json::json!([]));
    assert_eq!(browser.count("[data-testid=server-load] .legend").await, 1);
}

#[tokio::test]
async fn pages_say_which_queries_would_harm_the_server() {
    let server = zookeeper::start(Options {
        admin_server: true,
        ..zookeeper::long_session_options()
    })
    .await;
    let client = zookeeper::long_session_client(&server.connect()).await;
    harness::history::block_lock(&[client.clone(), client.clone()], "/lock").await;

    // The stand-in sits between the console and the server. It reports too many watches to list
    // them safely, and never answers `dirs`.
    let stand_in = StandIn::start(&server.connect(), server.admin_port()).await;
    stand_in.report_watches(30_000);
    stand_in.answer("dirs", Answer::Silence);
    let config = stand_in.cluster_config() + "four_letter_words = false";
    let console = Console::start_configured(&config).await;
    let browser = Browser::start().await;

    // The first queries of a new AdminServer can time out, and the console then pauses its queries.
    let has_total = |lock: &serde_json::Value| lock.to_string().contains("too_many_watches");
    console
        .wait_for_json_within(
            "/clusters/test/locks/at?path=/lock",
            harness::TIMEOUT * 5,
            has_total,
        )
        .await;

    open_screen(&browser, &console, "lock?path=/lock").await;
    browser
        .wait_for_text("[data-testid=unknown-watches]", "listing all 30000")
        .await;

    open_screen(&browser, &console, "ensemble").await;
    browser
        .wait_for_text("[data-testid=paused-queries]", "(timed out)")
        .await;
    browser.click("count-watches").await;
    browser
        .wait_for_text("[data-testid=watches]", "applies no write")
        .await;
    assert_eq!(stand_in.listings(), 0);

    browser.click("force-count").await;
    browser
        .wait_for_text("[data-testid=watching-session]", "this console")
        .await;
    assert_eq!(stand_in.listings(), 1);
    browser.close().await;
}
