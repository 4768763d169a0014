//! The code editor under the console's content security policy: loading, input and the keyboard.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Console, zookeeper};
use serde_json::json;
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::editor::{REVIEW, TEXT, save, wait_for_data};
use crate::helpers::{
    close_plan_by_keyboard, execute_by_keyboard, has_focus, open_screen, plan_text, tab_to,
    wait_for_focus,
};

const ID: &str = "editor-text";
const SHADOW_ROOT: &str = "document.querySelector('[data-testid=editor-text]').shadowRoot";

#[tokio::test]
async fn editor_takes_any_text_by_keyboard_alone() {
    const PATH: &str = "/code-editor/joiners";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    browser.record_csp_violations().await;

    let lines = "line\n".repeat(2_000);
    let data = format!("a\u{fe0f} b\u{200d}\n{lines}");
    zookeeper::put(&client, PATH, data.as_bytes()).await;
    open_after_failed_load(&browser, &fixture.console, PATH).await;
    browser.wait_for_editor_text(ID, &data).await;

    let first_line = format!("return {SHADOW_ROOT}.querySelector('.cm-line').textContent");
    assert_eq!(browser.script(&first_line).await, "a\\u{fe0f} b\\u{200d}");

    tab_to(&browser, TEXT).await;
    browser.press_key(Key::Right).await;
    browser.compose(&["n", "ni", "ni hao"], "你好").await;
    browser.press_key(Key::End).await;

    // When the cursor's line is scrolled out of view, its invisible characters are not marked.
    // CodeMirror scrolls back to the cursor in the frame after a key press, which can undo the
    // first attempt to scroll away.
    let scroll_away = format!(
        "{SHADOW_ROOT}.querySelector('.cm-scroller').scrollTop = 1e6;
        return !{SHADOW_ROOT}.querySelector('.invisible')"
    );
    browser.wait_for_script(&scroll_away, json!(true)).await;

    // Outside of the editor these keys are shortcuts, and other editors would add a closing
    // bracket.
    browser.type_keys("t?[gl").await;
    browser.press_key(Key::Escape).await;
    let edited = format!("a\u{fe0f}你好 b\u{200d}t?[gl\n{lines}");
    browser.wait_for_editor_text(ID, &edited).await;

    check_search_and_way_out(&browser).await;
    browser.press_with(Key::Control, 's').await;
    plan_text(&browser).await;
    close_plan_by_keyboard(&browser).await;
    wait_for_focus(&browser, TEXT).await;

    browser.press_with(Key::Control, 's').await;
    execute_by_keyboard(&browser, "").await;
    wait_for_data(&client, PATH, &edited).await;
    assert_eq!(browser.csp_violations().await, Vec::<String>::new());

    check_long_line(&browser, &fixture.console, &client).await;
    assert_eq!(browser.csp_violations().await, Vec::<String>::new());
    browser.close().await;
}

async fn open_after_failed_load(browser: &Browser, console: &Console, path: &str) {
    open_screen(browser, console, "locks").await;
    let is_loaded = "return performance.getEntriesByType('resource').some(file => file.name.includes('/editor-'))";
    assert_eq!(browser.script(is_loaded).await, false);

    browser.block_requests(&["*/assets/editor-*"]).await;
    open_screen(browser, console, &format!("tree?path={path}")).await;
    browser
        .wait_for_text(".code-editor", "Could not load the editor")
        .await;

    browser.block_requests(&[]).await;
    browser.clear_console_errors().await;
    browser.click("editor-retry").await;
}

async fn check_search_and_way_out(browser: &Browser) {
    browser.press_with(Key::Control, 'f').await;
    browser.type_keys("gl").await;
    browser.press_key(Key::Enter).await;
    let found =
        format!("return {SHADOW_ROOT}.querySelector('.cm-searchMatch-selected')?.textContent");
    browser.wait_for_script(&found, json!("gl")).await;
    for problem in browser.accessibility_problems().await {
        browser.report_defect(problem);
    }

    // Remove the editor's accessible name, to prove that axe-core looks into the shadow root.
    let remove_name =
        format!("{SHADOW_ROOT}.querySelector('.cm-panel [name=next]').textContent = ''");
    browser.script(&remove_name).await;
    let problems = browser.accessibility_problems().await;
    assert!(problems.concat().contains("button-name"), "{problems:?}");

    browser.press_key(Key::Escape).await;
    browser.press_with(Key::Shift, Key::Tab).await;
    wait_for_focus(browser, REVIEW).await;
    browser.press_key(Key::Tab).await;
    browser.press_key(Key::Tab).await;
    assert!(has_focus(browser, TEXT).await.is_err());

    browser.press_with(Key::Shift, Key::Tab).await;
    wait_for_focus(browser, TEXT).await;
}

async fn check_long_line(browser: &Browser, console: &Console, client: &Client) {
    const PATH: &str = "/code-editor/long";

    let line = "0123456789".repeat(100_000);
    zookeeper::put(client, PATH, line.as_bytes()).await;
    open_screen(browser, console, &format!("tree?path={PATH}")).await;
    browser.click("edit-button").await;
    wait_for_focus(browser, TEXT).await;

    browser.press_with(Key::Control, Key::End).await;
    browser.compose(&["m", "mo"], "末").await;
    save(browser).await;
    wait_for_data(client, PATH, format!("{line}末")).await;
}
