//! Editing the data of a znode.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{TIMEOUT, eventually, zookeeper};
use zookeeper_client::Client;
use zooscope_protocol::action::SetData;
use zooscope_protocol::{Action, Bytes};

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{confirm_plan, open_screen, row_selector, wait_until_done};

pub(crate) const TEXT: &str = "[data-testid=editor-text]";
pub(crate) const REVIEW: &str = "[data-testid=editor-review]";
const PROBLEM: &str = "[data-testid=editor-problem]";
const CONFLICT: &str = "[data-testid=editor-conflict]";

pub(crate) async fn wait_for_data(client: &Client, path: &str, expected: impl AsRef<[u8]>) {
    eventually("the data is saved", TIMEOUT, async || {
        let data = client.get_data(path).await.unwrap().0;
        if data == expected.as_ref() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&data).into_owned())
        }
    })
    .await;
}

/// Waits until the data of the open znode, as the editor has it, contains `part`.
pub(crate) async fn wait_for_shown(browser: &Browser, part: &str) {
    let probe = async || match browser.editor_text("editor-text").await {
        text if text.contains(part) => Ok(()),
        text => Err(text.chars().take(200).collect::<String>()),
    };
    browser
        .wait_for(&format!("the editor has {part:?}"), probe)
        .await;
}

/// Replaces a part of the data of the open znode.
pub(crate) async fn edit(browser: &Browser, old: &str, new: &str) {
    wait_for_shown(browser, old).await;
    let text = browser.editor_text("editor-text").await;
    browser
        .replace_editor_text("editor-text", &text.replace(old, new))
        .await;
    browser.find(REVIEW).await;
}

pub(crate) async fn save(browser: &Browser) {
    browser.wait_until_enabled(REVIEW, true).await;
    browser.click("editor-review").await;
    confirm_plan(browser, "a new value", "").await;
    browser.wait_until_gone(REVIEW).await;
}

#[tokio::test]
async fn changes_of_two_users_are_merged() {
    const PATH: &str = "/conflict/billing";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    let json = |batch: u32, retries: u32, timeout: u32| {
        format!(
            r#"{{"endpoint":"billing:8443","max_batch":{batch},"retry_limit":{retries},"timeout_ms":{timeout}}}"#
        )
    };

    zookeeper::put(&client, PATH, json(200, 3, 3000).as_bytes()).await;
    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    edit(&browser, "200", "100").await;
    edit(&browser, "3000", "5000").await;
    check_appearance(&browser, "editor").await;

    // Another user saves first.
    let target = fixture.console.wait_for_target(PATH).await;
    let data = Bytes(json(500, 5, 3000).into_bytes());
    fixture
        .console
        .execute_action(&Action::SetData(SetData { target, data }))
        .await;

    let expected = "saved version 1 while you were editing version 0";
    browser.wait_for_text(CONFLICT, expected).await;
    assert_eq!(
        browser.count("[data-testid=use-yours]").await,
        1,
        "one line was changed by both"
    );
    assert!(!browser.is_enabled(REVIEW).await, "no version is chosen");

    check_appearance(&browser, "editor-conflict").await;

    browser.click("use-yours").await;
    save(&browser).await;
    wait_for_data(&client, PATH, json(100, 5, 5000)).await;
    browser.close().await;
}

#[tokio::test]
async fn compact_json_is_edited_indented_and_saved_compact() {
    const PATH: &str = "/editor/json";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, br#"{"b":1.50, "a":2}"#).await;

    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    browser
        .wait_for_editor_text("editor-text", "{\n  \"b\": 1.50,\n  \"a\": 2\n}")
        .await;
    browser
        .wait_for_texts(".znode-facts", &["Version 0", "17 B", "Stored on one line"])
        .await;

    edit(&browser, "\"a\": 2", "\"a\" 3").await;
    browser
        .wait_for_text("[data-testid=editor-error-line]", "line 3")
        .await;
    browser.wait_for_text(PROBLEM, "Fix the error").await;
    assert!(!browser.is_enabled(REVIEW).await);
    check_appearance(&browser, "editor-invalid").await;

    edit(&browser, "\"a\" 3", "\"a\": 3").await;
    browser.wait_until_enabled(REVIEW, true).await;
    browser.press_with(Key::Control, 's').await;
    browser
        .wait_for_text("dialog .diff-line.removed", "2")
        .await;
    browser.wait_for_text("dialog .diff-line.added", "3").await;
    browser
        .wait_until_enabled("[data-testid=plan-execute]", true)
        .await;
    browser.press_key(Key::Enter).await;

    wait_until_done(&browser).await;
    wait_for_data(&client, PATH, br#"{"b":1.50, "a":3}"#).await;
    browser.wait_for_text(".znode-facts", "Version 1").await;
    browser.wait_until_gone(REVIEW).await;
    browser.close().await;
}

#[tokio::test]
async fn draft_survives_navigation_in_memory() {
    const PATH: &str = "/unsaved/one";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, b"user=a\r\nport=1\r\n").await;
    zookeeper::put(&client, "/unsaved/two", b"other data").await;
    let row = row_selector("tree", PATH);

    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    edit(&browser, "user=a", "user=my-secret").await;
    browser
        .click_selector(&row_selector("tree", "/unsaved/two"))
        .await;
    wait_for_shown(&browser, "other data").await;
    browser.wait_for_text(&row, "Unsaved").await;
    assert!(!browser.stored_data().await.contains("my-secret"));

    // Another client changes the znode while its page is closed.
    client
        .set_data(PATH, b"user=a\r\nport=2\r\n", None)
        .await
        .unwrap();
    browser.click_selector(&row).await;
    wait_for_shown(&browser, "user=my-secret").await;
    browser.wait_for_text(CONFLICT, "Version 1 was saved").await;
    save(&browser).await;
    wait_for_data(&client, PATH, b"user=my-secret\r\nport=2\r\n").await;

    // When the znode is deleted, the edited text stays on the page.
    edit(&browser, "port=2", "port=3").await;
    // The page may still be reading the saved version.
    browser.ignore_failed_requests(&format!("/node?path={PATH}&"));
    client.delete(PATH, None).await.unwrap();
    browser.wait_for_text(CONFLICT, "was deleted").await;
    wait_for_shown(&browser, "port=3").await;
    assert!(!browser.is_enabled(REVIEW).await);

    browser.click("editor-discard").await;
    browser
        .wait_for_text("[data-testid=node-panel]", "Znode deleted")
        .await;
    browser.close().await;
}
