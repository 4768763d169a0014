//! Pointing at charts, zooming them and rewinding by a click.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Fixture, TIMEOUT, eventually};

use crate::helpers::open_screen;

const CHART: &str = "[data-testid=chart]";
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

    // The map is loaded every ten seconds.
    open_screen(&browser, &fixture.console, "overview").await;
    let [busy, calm] = ["/busy", "/calm"].map(map_row);
    let shapes = format!("{calm} path");
    eventually("the map has both locks", TIMEOUT * 2, async || {
        let count = browser.count(&shapes).await;
        if count > 0 { Ok(()) } else { Err(count) }
    })
    .await;

    let other_cursor = format!("{calm} .plot-line");
    assert_eq!(browser.count(&other_cursor).await, 0);
    browser.move_mouse(&busy, [0.4, 0.5], false).await;
    browser.find(&other_cursor).await;

    open_screen(&browser, &fixture.console, "lock?path=/busy&view=timeline").await;
    browser
        .wait_for_exact_text("[data-testid=chart-peak]", "highest 3")
        .await;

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
        .wait_for_text("[data-testid=chart-panel] .legend", "Waiting 3")
        .await;

    browser.move_mouse(CHART, [0.99, 0.99], true).await;
    wait_for_parameter(&browser, "at", true).await;
    browser.close().await;
}
