//! Selected znodes in the tree and the search, and the context menu.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::tree::read_tree;
use harness::{Fixture, zookeeper};
use serde_json::json;

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector, run_job, undo_job};

const COUNT: &str = "[data-testid=selection-count]";

/// Keeps the text of the next download in `window.downloaded`.
pub(crate) const CATCH_DOWNLOAD: &str = "HTMLAnchorElement.prototype.click = function () { window.fileName = this.download; };
    URL.createObjectURL = (blob) => {
        const text = new Response(blob.stream().pipeThrough(new DecompressionStream('gzip'))).text();
        text.then((text) => { window.downloaded = text.trim().split('\\n').slice(1, -1).map((line) => JSON.parse(line).path); });
        return 'blob:caught';
    };";

async fn dispatch(browser: &Browser, selector: &str, event: &str) {
    browser.find(selector).await;
    let script = format!(
        "document.querySelector({}).dispatchEvent({event})",
        json!(selector)
    );
    browser.script(&script).await;
}

#[tokio::test]
async fn selection_is_exported_deleted_and_restored() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for name in ["a", "b", "c", "d"] {
        zookeeper::put(&client, &format!("/chosen/{name}"), b"chosen-value").await;
    }
    fixture.console.wait_for_znode("/chosen/d").await;
    let before = read_tree(&client, "/chosen").await;

    // First select znodes on the search page, with the mouse.
    open_screen(&browser, &fixture.console, "search?q=chosen-value").await;
    let check_box = |path| format!("{} input", row_selector("search", path));

    // Another query would hide the selected row.
    browser.click_selector(&check_box("/chosen/d")).await;
    browser.wait_for_exact_text(COUNT, "1 selected").await;
    browser.fill("filter", "path:/chosen/b").await;
    browser.wait_until_gone(COUNT).await;

    open_screen(&browser, &fixture.console, "search?q=chosen-value").await;
    browser.click_selector(&check_box("/chosen/b")).await;
    let shift_click = "new MouseEvent('click', {bubbles: true, shiftKey: true})";
    dispatch(&browser, &check_box("/chosen/d"), shift_click).await;
    browser.wait_for_exact_text(COUNT, "3 selected").await;
    check_appearance(&browser, "search-selection").await;

    browser.script(CATCH_DOWNLOAD).await;
    browser.click("selection-export").await;
    let exported = json!(["/chosen", "/chosen/b", "/chosen/c", "/chosen/d"]);
    browser
        .wait_for_script("return window.downloaded ?? null", exported)
        .await;
    browser
        .wait_for_script(
            "return window.fileName.startsWith('test-chosen-')",
            json!(true),
        )
        .await;

    // Then select znodes in the tree, with the keyboard.
    open_screen(&browser, &fixture.console, "tree?path=/chosen/a").await;
    browser
        .find(&format!("{}:focus", row_selector("tree", "/chosen/a")))
        .await;
    // The space key selects a row, so this selects `a`, `b` and `c`.
    browser.type_keys(&format!(" {0} {0} ", Key::Down)).await;
    browser.wait_for_exact_text(COUNT, "3 selected").await;

    let right_click = "new MouseEvent('contextmenu', {bubbles: true, cancelable: true, clientX: 300, clientY: 200})";
    // The context menu of an unselected row offers to delete that znode, and that of a selected row
    // the whole selection.
    for (path, choice) in [
        ("/chosen/d", "znode-delete"),
        ("/chosen/b", "menu-delete-selection"),
    ] {
        let row = row_selector("tree", path);
        dispatch(&browser, &row, right_click).await;
        browser.find_id(choice).await;
        browser.press_key(Key::Escape).await;
        browser.find(&format!("{row}:focus")).await;
    }

    browser.press_key(Key::Delete).await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "3")
        .await;
    run_job(&browser).await;
    assert_eq!(client.list_children("/chosen").await.unwrap(), ["d"]);
    browser.wait_until_gone(COUNT).await;

    undo_job(&browser).await;
    assert_eq!(read_tree(&client, "/chosen").await, before);
    browser.close().await;
}
