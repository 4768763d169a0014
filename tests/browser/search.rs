//! The search page and the search of the top bar.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Fixture, zookeeper};

use crate::appearance::check_appearance;
use crate::editor::wait_for_shown;
use crate::helpers::{open_finder, open_screen, tab_to, wait_for_focus, wait_for_rows};

const PROGRESS: &str = "[data-testid=search-progress]";
const ALL_DATA: &str = "[data-testid=search-all-data]";
const ERROR: &str = "[data-testid=search-error]";

#[tokio::test]
pub(crate) async fn znode_is_found_by_keyboard_and_link() {
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    // The match is at the start of the data. If its highlight were cut off, axe-core could mistake
    // the hidden part for the background of the age beside it.
    zookeeper::put(
        &client,
        "/config/billing",
        b"{\"max_batch\": 500, \"endpoint\": \"billing:8443\"}",
    )
    .await;
    zookeeper::put(&client, "/config/importer", b"{\"max_batch\": 50}").await;
    zookeeper::create_children(&client, "/many", "batch-", 250, b"").await;
    fixture.console.wait_for_znode("/many/batch-000249").await;

    open_screen(&browser, &fixture.console, "overview").await;
    open_finder(&browser).await;
    browser.type_keys("MAX_BATCH").await;
    browser
        .wait_for_texts("#found", &["/config/importer", "All results"])
        .await;
    browser
        .type_keys(
            &[Key::Down, Key::Down, Key::Enter]
                .map(|key| key.to_string())
                .concat(),
        )
        .await;

    wait_for_rows(&browser, "search", &["/config/billing", "/config/importer"]).await;
    assert_eq!(browser.location().await, "/c/test/search?q=MAX_BATCH");
    assert_eq!(
        browser.text("[data-testid=search-row] mark").await,
        "max_batch"
    );

    check_appearance(&browser, "search").await;

    wait_for_focus(&browser, "[data-testid=filter]").await;
    browser
        .type_keys(
            &[Key::Down, Key::Down, Key::Enter]
                .map(|key| key.to_string())
                .concat(),
        )
        .await;
    wait_for_shown(&browser, "50").await;

    assert_eq!(
        browser.location().await,
        "/c/test/tree?path=/config/importer"
    );

    // Opening the URL of the search directly shows the same results.
    open_screen(
        &browser,
        &fixture.console,
        "search?q=data:max_batch%20path:/config",
    )
    .await;
    wait_for_rows(&browser, "search", &["/config/billing", "/config/importer"]).await;
    browser.fill("filter", "batch-").await;
    browser
        .wait_until_text(PROGRESS, "the first matches", |text| {
            text.starts_with("100 matches")
        })
        .await;

    tab_to(&browser, "[data-testid=search-on]").await;
    browser.press_key(Key::Enter).await;
    browser
        .wait_until_text(PROGRESS, "more matches", |text| {
            text.starts_with("200 matches")
        })
        .await;
    browser.fill("filter", "nothing-like-this").await;
    browser
        .wait_for_text("[data-testid=empty]", "No matches in")
        .await;
    check_appearance(&browser, "search-nothing-found").await;

    let large = [&[b'x'; 5_000][..], b"needle"].concat();
    zookeeper::put(&client, "/config/large", &large).await;
    fixture.console.wait_for_version("/config/large", 0).await;
    open_screen(&browser, &fixture.console, "overview").await;
    open_finder(&browser).await;
    browser.type_keys("needle").await;
    browser
        .wait_for_texts("#found", &["first 4 KiB", "Search all data…"])
        .await;
    browser.screenshot("finder-large-znodes").await;
    browser.press_key(Key::Enter).await;
    browser.wait_for_text(ALL_DATA, "1 large znode").await;
    tab_to(&browser, ALL_DATA).await;
    browser.press_key(Key::Enter).await;
    wait_for_rows(&browser, "search", &["/config/large"]).await;
    wait_for_focus(&browser, ALL_DATA).await;

    browser.fill("filter", "size:many").await;
    browser.wait_for_text(ERROR, "Character 1").await;

    // Both the completion and the search find a partly typed path.
    open_finder(&browser).await;
    browser.type_keys("/config/imp").await;
    browser.wait_for_text("#found", "All results").await;
    assert_eq!(browser.count("#found [title='/config/importer']").await, 1);

    // Enter does not wait for the results, as after a paste.
    browser.fill("finder", "").await;
    browser
        .type_keys(&format!("/config/billing{}", Key::Enter))
        .await;
    wait_for_shown(&browser, "billing:8443").await;

    // The browser logs the refused request.
    browser.ignore_failed_requests("/search");
    browser.close().await;
}
