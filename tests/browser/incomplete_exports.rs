//! An incomplete export says so before its download, after it, and when it is uploaded.

use harness::Fixture;
use harness::browser::Browser;
use harness::exact_tree::{ALL, ExactZnode, OWNER, TreeClient, anyone, digest_entry, exact_tree};
use serde_json::json;

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector};
use crate::selection::CATCH_DOWNLOAD;
use crate::transfer::upload;
use crate::znodes::MENU_BUTTON;

const DIALOG: &str = "[data-testid=export-dialog]";
const TOASTS: &str = ".toasts";

async fn wait_for_incomplete_file(browser: &Browser) {
    let is_marked = "return /Z-incomplete.jsonl.gz$/.test(window.fileName)";
    browser.wait_for_script(is_marked, json!(true)).await;
    browser
        .wait_for_text(TOASTS, "is not a complete backup")
        .await;
}

#[tokio::test]
async fn unreadable_znode_is_named_in_export_and_import() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let browser = Browser::start().await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let private = ExactZnode::new("1").with_acl([digest_entry(OWNER, ALL)]);
    let tree = exact_tree([
        ("", ExactZnode::null()),
        ("/open", ExactZnode::new("data")),
        ("/private", private.clone()),
        ("/private/child", private),
    ]);
    trees.write("/app", &tree).await;
    let url = "/clusters/test/export?path=/app&allow_incomplete=true";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, console.download(url).await).unwrap();

    open_screen(&browser, console, "tree?path=/app").await;
    browser.script(CATCH_DOWNLOAD).await;
    browser.click("export").await;
    let omission = "/app/private and any znodes below it are unreadable";
    let texts = [
        "2 znodes, 4 B",
        omission,
        "It fails while",
        "Download incomplete file",
    ];
    browser.wait_for_texts(DIALOG, &texts).await;
    check_appearance(&browser, "export-incomplete").await;
    browser.click("export-download").await;
    wait_for_incomplete_file(&browser).await;

    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-import").await;
    upload(&browser, file.path()).await;
    let texts = ["is an incomplete export", omission];
    browser
        .wait_for_texts("[data-testid=upload-state]", &texts)
        .await;
    check_appearance(&browser, "import-incomplete").await;

    // A selection has no dialog, so the refusal asks.
    open_screen(&browser, console, "search?q=path:/app").await;
    browser.script(CATCH_DOWNLOAD).await;
    browser
        .click_selector(&format!("{} input", row_selector("search", "/app")))
        .await;
    browser.click("selection-export").await;
    browser.wait_for_text(TOASTS, omission).await;
    // The browser logs the refusal.
    browser.clear_console_errors().await;
    browser.click("toast-lead").await;
    wait_for_incomplete_file(&browser).await;
    browser.close().await;
}

#[tokio::test]
async fn aborted_export_offers_the_incomplete_file() {
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // ZooKeeper shows password hashes only to a client with ADMIN permission, which is bit 16.
    let secured = ExactZnode::new("1").with_acl([anyone(ALL - 16), digest_entry(OWNER, ALL)]);
    trees.write("/app", &exact_tree([("", secured)])).await;
    fixture.console.wait_for_znode("/app").await;

    open_screen(&browser, &fixture.console, "tree?path=/app").await;
    browser.script(CATCH_DOWNLOAD).await;
    browser.click("export").await;
    browser.wait_for_text(DIALOG, "1 znode").await;
    browser.click("export-download").await;
    browser.wait_for_text(TOASTS, "nothing was saved").await;
    // The browser logs the aborted response.
    browser.clear_console_errors().await;
    check_appearance(&browser, "export-aborted").await;

    browser.click("toast-lead").await;
    wait_for_incomplete_file(&browser).await;
    browser.close().await;
}
