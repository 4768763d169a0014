//! The console on the files of a data directory.

use harness::browser::Browser;
use harness::console::FILES_CLUSTER;
use harness::{Console, data_directory, long_data_directory};
use serde_json::{Value, json};
use zooscope_protocol::Timestamp;

use crate::appearance::check_appearance;
use crate::editor::wait_for_shown;
use crate::helpers::{CONNECTION_STATE, row_selector};

const LOCK: &str = "/shop/locks/billing";
const DELETED_ZNODE: &str = "/shop/config/service-1/limits";
/// The session of the operator who deleted both the lock's holder and the znode that this test
/// follows.
const OPERATOR: &str = "0x01000033e56a0004";
const CHANGES: &str = "[data-testid=logged-changes]";
const ZNODE_PANEL: &str = "[data-testid=node-panel]";

async fn open(browser: &Browser, url: &str) {
    browser.open(url).await;
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "files")
        .await;
}

/// The middle of the hold that the operator ended.
fn middle_of_deleted_hold(truth: &Value) -> Timestamp {
    // The fixture writes sessions without leading zeros.
    let end = format!("deleted by {}", OPERATOR.replace("0x0", "0x"));
    let holds = truth["holds"].as_array().unwrap();
    let hold = holds.iter().find(|hold| hold["end"] == end).unwrap();

    Timestamp(i64::midpoint(
        hold["from"].as_i64().unwrap(),
        hold["until"].as_i64().unwrap(),
    ))
}

#[tokio::test]
async fn incident_is_explored_in_files() {
    let directory = data_directory("incident-3.8");
    let console = Console::open_files(&[&directory.path().join("server")]).await;
    let browser = Browser::start().await;
    let pages = console.url(&format!("/c/{FILES_CLUSTER}"));

    open(&browser, &format!("{pages}/overview")).await;
    let summary = ["The tree matches", "There are no gaps."];
    browser
        .wait_for_texts("[data-testid=files-summary]", &summary)
        .await;
    check_appearance(&browser, "files-overview").await;

    // The list shows who held the lock at a past moment, and offers no release.
    let at = middle_of_deleted_hold(&directory.truth());
    open(&browser, &format!("{pages}/locks?at={at}")).await;
    let holder = format!("{} .c-holder", row_selector("lock", LOCK));
    browser.wait_for_exact_text(&holder, "worker-a").await;
    browser
        .wait_for_text(CONNECTION_STATE, "Files · exact")
        .await;
    browser
        .wait_for_text("[data-testid=live-button]", "Go to the end")
        .await;

    let release_is_hidden = "const button = document.querySelector('[data-testid=release-button]');
        return button === null || button.offsetParent === null";
    browser
        .wait_for_script(release_is_hidden, json!(true))
        .await;

    open(&browser, &format!("{pages}/lock?path={LOCK}&as=table")).await;
    browser
        .wait_for_text(
            "[data-testid=recorded-holds]",
            &format!("deleted by session {OPERATOR}"),
        )
        .await;

    follow_deletion(&browser, &pages).await;

    open(&browser, &format!("{pages}/audit")).await;
    browser
        .wait_for_text("main", "Not available for files")
        .await;
    browser.close().await;
}

/// Follows the links from a deleted znode to its last data, and to the other changes of the session
/// that deleted it.
async fn follow_deletion(browser: &Browser, pages: &str) {
    let row = row_selector("tree", DELETED_ZNODE);

    open(browser, &format!("{pages}/tree?path={DELETED_ZNODE}")).await;
    browser.wait_for_text(ZNODE_PANEL, "Znode not found").await;
    browser
        .wait_for_texts(CHANGES, &["deleted", OPERATOR, "created"])
        .await;
    assert_eq!(browser.count(&row).await, 0);

    browser.click_selector(".moment-before").await;
    wait_for_shown(browser, "\"max\"").await;
    browser.find(&row_selector("tree", "/shop/config")).await;
    check_appearance(browser, "files-znode").await;

    open(browser, &format!("{pages}/session?id={OPERATOR}")).await;
    browser
        .wait_for_texts(CHANGES, &["deleted", "limits"])
        .await;
}

#[tokio::test]
async fn old_deletion_appears_and_is_downloaded() {
    const OPENING: &str = "[data-testid=opening]";
    const DELETIONS: &str = "[data-testid=deletions]";
    const DOWNLOAD: &str = "window.download ??= fetch(document.querySelector('[data-testid=deletions] [download]').href)
            .then((response) => new Response(response.body.pipeThrough(new DecompressionStream('gzip'))).text())
            .then((text) => { window.downloaded = text; });
        return window.downloaded?.includes('gold') ?? false";

    let server = long_data_directory().await;
    let data = server.directory().join("data");
    // With this invalid log, ZooKeeper could not start on the directory, which the overview must
    // report.
    std::fs::write(
        data.join("version-2/log.ffff"),
        "no header of a transaction log",
    )
    .unwrap();

    // The console pauses once it shows the newest files, before it reads the older ones that have
    // the deletion.
    let console = Console::begin_opening(&[&data], "", Some("files-shown")).await;
    let browser = Browser::start().await;
    console.wait_for_failpoint().await;

    open(
        &browser,
        &console.url(&format!("/c/{FILES_CLUSTER}/overview")),
    )
    .await;
    browser
        .wait_for_texts(OPENING, &["still missing", "Reading the older files"])
        .await;
    browser
        .wait_for_texts(
            "[data-testid=start-verdict]",
            &["cannot start", "log.ffff", "Fix"],
        )
        .await;
    browser
        .wait_for_text(DELETIONS, "None in the logs that were read")
        .await;
    check_appearance(&browser, "files-opening").await;

    console.disarm_failpoint();
    browser
        .wait_for_texts(
            DELETIONS,
            &[
                "tenants",
                "Export as it was",
                "It had 1 more",
                "Export that state",
            ],
        )
        .await;
    browser
        .wait_for_script(
            &format!("return document.querySelector('{OPENING}')"),
            Value::Null,
        )
        .await;
    assert!(!browser.text("main").await.contains("No problems found"));
    browser.wait_for_script(DOWNLOAD, json!(true)).await;

    browser.fill("finder", "acme").await;
    browser.wait_for_text("#found-0", "Deleted").await;
    browser.click_selector("#found-0").await;
    browser
        .wait_for_text(&format!("[data-testid=search-page] {DELETIONS}"), "acme")
        .await;
    browser.close().await;
}
