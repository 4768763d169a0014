//! Editing the data of a znode.

use harness::browser::Browser;
use harness::{TIMEOUT, eventually, zookeeper};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::action::SetData;
use zooscope_protocol::{Action, Bytes};

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{confirm_plan, open_screen, row_selector, short_pause};

pub(crate) const EDITOR: &str = "[data-testid=editor]";
pub(crate) const TEXT: &str = "[data-testid=editor-text]";
pub(crate) const REVIEW: &str = "[data-testid=editor-review]";
pub(crate) const DIFF: &str = "[data-testid=diff]";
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
    browser.click("edit-button").await;
    browser.fill("editor-text", &json(100, 3, 5000)).await;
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
    browser.wait_for_text(DIFF, r#""timeout_ms":5000"#).await;
    browser.click("editor-review").await;
    confirm_plan(&browser, "both are needed", "").await;
    wait_for_data(&client, PATH, json(100, 5, 5000)).await;
    browser.wait_until_gone(EDITOR).await;
    browser.close().await;
}

#[tokio::test]
async fn json_is_formatted_checked_and_reviewed_as_a_diff() {
    const PATH: &str = "/editor/json";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, br#"{"b":1.50,"a":2}"#).await;
    let field = format!("const field = document.querySelector({TEXT:?});");

    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    browser.click("edit-button").await;
    browser.click("editor-indent").await;
    let formatted = json!("{\n  \"b\": 1.50,\n  \"a\": 2\n}");
    browser
        .wait_for_script(&format!("{field} return field.value"), formatted)
        .await;
    assert_eq!(
        browser.count("pre.data").await,
        0,
        "the old value is hidden"
    );

    browser
        .fill("editor-text", "{\n\"b\": 1.50,\n\"a\" 3\n}")
        .await;
    browser
        .wait_for_text("[data-testid=editor-format]", "line 3")
        .await;
    assert!(!browser.is_enabled("[data-testid=editor-indent]").await);
    browser.click("editor-error-line").await;
    let selection =
        format!("{field} return field.value.slice(field.selectionStart, field.selectionEnd)");
    browser.wait_for_script(&selection, json!("\"a\" 3")).await;
    check_appearance(&browser, "editor-invalid").await;

    browser.fill("editor-text", r#"{"b":1.50,"a":3}"#).await;
    browser.click("editor-review").await;
    browser
        .wait_for_text("dialog .diff-line.removed", r#""a":2"#)
        .await;
    browser
        .wait_for_text("dialog .diff-line.added", r#""a":3"#)
        .await;
    check_appearance(&browser, "review-edit").await;
    browser.close().await;
}

#[tokio::test]
async fn unsaved_text_is_not_lost() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for name in ["one", "two"] {
        zookeeper::put(&client, &format!("/unsaved/{name}"), b"a").await;
    }

    open_screen(&browser, &fixture.console, "tree?path=/unsaved/one").await;
    browser.click("edit-button").await;
    browser.fill("editor-text", "my text").await;
    client
        .create("/unsaved/one/child", b"", &zookeeper::PERSISTENT)
        .await
        .unwrap();
    browser
        .script("window.confirm = () => { window.asked = true; return false }")
        .await;
    browser
        .click_selector(&row_selector("tree", "/unsaved/two"))
        .await;
    browser
        .wait_for_script("return window.asked", json!(true))
        .await;
    short_pause().await;

    let text = browser
        .script(&format!("return document.querySelector({TEXT:?}).value"))
        .await;
    assert_eq!(text, "my text");

    browser.script("window.confirm = () => true").await;
    browser
        .click_selector(&row_selector("tree", "/unsaved/two"))
        .await;
    browser.wait_until_gone(EDITOR).await;
    browser.close().await;
}

#[tokio::test]
async fn character_set_does_not_damage_edited_bytes() {
    const PATH: &str = "/editor/chinese";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, b"\xd6\xd0").await;
    fixture.console.wait_for_znode(PATH).await;
    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    browser
        .click_selector("[data-testid=charset] option[value=GB18030]")
        .await;
    browser.wait_for_exact_text("pre.data", "中").await;
    browser.click("edit-button").await;
    browser.find(TEXT).await;
    assert!(!browser.is_enabled(REVIEW).await, "nothing is edited");

    browser.fill("editor-text", "中한").await;
    browser.wait_for_text(EDITOR, "lacks a character").await;
    assert!(!browser.is_enabled(REVIEW).await);

    browser.fill("editor-text", "中文").await;
    browser.click("editor-review").await;
    confirm_plan(&browser, "another character", "").await;
    wait_for_data(&client, PATH, b"\xd6\xd0\xce\xc4").await;
    browser.close().await;
}
