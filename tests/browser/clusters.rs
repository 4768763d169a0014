//! Connects to a ZooKeeper with the form.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::console::NO_ZOOKEEPER;
use harness::user::{USERS, users_config};
use harness::zookeeper::{self, ProtectedZooKeeper, options};
use harness::{Console, HTTP};
use serde_json::json;

use crate::appearance::check_appearance;
use crate::helpers::{sign_in, wait_until_live};

const ERROR: &str = "[data-testid=cluster-error]";
const LEFT_OUT: &str = "[data-testid=left-out]";
const RESULT: &str = "[data-testid=test-result]";
const VERDICT: &str = "[data-testid=test-verdict]";

#[tokio::test]
async fn one_form_leads_from_first_start_to_protected_tree() {
    let is_taken = std::net::TcpStream::connect("127.0.0.1:2181").is_ok();
    assert!(!is_taken, "this test needs port 2181 to be free");

    let zookeeper = ProtectedZooKeeper::start().await;
    let console = Console::start_with_client(Vec::new(), "", HTTP.clone()).await;
    console.wait_for_log("cannot connect to ZooKeeper", 1).await;

    let browser = Browser::start().await;
    browser.open(&console.url("/")).await;
    browser
        .wait_for_texts(
            "[data-testid=default-cluster]",
            &["127.0.0.1:2181", "refused"],
        )
        .await;

    let distractions = ".rail, [data-testid=tabs], .critical, [data-testid=finder]";
    assert_eq!(browser.count(distractions).await, 0);

    browser.fill("cluster-address", NO_ZOOKEEPER).await;
    browser.press_key(Key::Enter).await;
    browser.wait_for_texts(RESULT, &["Failed", "refused"]).await;
    browser
        .wait_for_text("[data-testid=cluster-save]", "Save anyway")
        .await;
    assert!(!console.data_dir().join("clusters.json").exists());

    browser.fill("cluster-address", &zookeeper.address).await;
    browser.wait_until_gone(VERDICT).await;
    browser.fill("cluster-name", "shop").await;
    browser
        .click_selector(".cluster-form .segment:nth-child(2)")
        .await;
    browser.fill("cluster-user", ProtectedZooKeeper::USER).await;
    browser
        .fill("cluster-password", ProtectedZooKeeper::PASSWORD)
        .await;
    browser.click("cluster-save").await;
    browser
        .wait_for_text(ERROR, "unencrypted; turn on TLS")
        .await;
    browser.clear_console_errors().await;

    browser
        .click_selector("[data-testid=cluster-unencrypted] input")
        .await;
    browser.click("cluster-test").await;
    browser
        .wait_for_texts(RESULT, &["Authenticated as shop", "travels unencrypted"])
        .await;
    check_appearance(&browser, "connect").await;

    browser.click("cluster-save").await;
    wait_until_live(&browser).await;
    browser
        .wait_for_value("the new cluster opens", "/c/shop/overview", async || {
            browser.location().await
        })
        .await;
    browser.find_id("unencrypted").await;

    // A request for the replaced cluster may have been in flight, and then fails.
    browser.ignore_failed_requests("/api/");
    browser
        .open(&console.url("/c/shop/tree?path=/shop/settings"))
        .await;
    browser
        .wait_for_text("main", ProtectedZooKeeper::DATA)
        .await;

    leave_out_shop(&browser, &console).await;
    change_and_remove(&browser).await;
    browser.close().await;
}

async fn leave_out_shop(browser: &Browser, console: &Console) {
    browser.open(&console.url("/c/shop/settings")).await;
    browser.click("cluster-edit").await;
    browser.fill("cluster-leave-out", "/*").await;
    browser.click("cluster-save").await;
    browser.wait_for_text(ERROR, "the whole tree").await;
    browser.clear_console_errors().await;

    browser.fill("cluster-leave-out", "/shop").await;
    browser.click("cluster-save").await;
    browser
        .wait_until_gone("[data-testid=cluster-cancel]")
        .await;

    browser
        .open(&console.url("/c/shop/tree?path=/shop/settings"))
        .await;
    browser
        .wait_for_text(LEFT_OUT, "cannot tell what exists")
        .await;
    browser.wait_for_text(".t-tree", "1 · left out").await;
    check_appearance(browser, "left-out").await;

    browser
        .open(&console.url("/c/shop/tree?path=/shop&tab=children"))
        .await;
    browser.wait_for_text(LEFT_OUT, "1 child left out").await;

    browser.click("export").await;
    browser
        .wait_for_text("[data-testid=omitted]", "not a complete backup")
        .await;

    browser
        .open(&console.url("/c/shop/search?q=settings"))
        .await;
    browser
        .wait_for_text("[data-testid=search-left-out]", "were not searched")
        .await;
}

async fn change_and_remove(browser: &Browser) {
    browser.click("cluster").await;
    browser
        .wait_for_text("[data-testid=cluster-menu]", "shop")
        .await;
    browser.press_key(Key::Up).await;
    browser.press_key(Key::Enter).await;
    browser.click("cluster-edit").await;
    browser
        .wait_for_attribute("[data-testid=cluster-password]", "placeholder", "Unchanged")
        .await;
    browser
        .click_selector("[data-testid=cluster-environment] [value=production]")
        .await;
    browser
        .click_selector(".cluster-fields > .form-tick input")
        .await;
    browser.click("cluster-save").await;
    browser
        .wait_for_text(".bar [data-testid=environment]", "Production")
        .await;
    browser.wait_for_text(".bar", "read-only").await;
    browser
        .wait_until_gone("[data-testid=cluster-cancel]")
        .await;
    browser
        .wait_for_texts("[data-testid=cluster-row]", &["Production", "Live"])
        .await;

    browser.click("cluster-edit").await;
    browser
        .click_selector("[data-testid=cluster-tls] input")
        .await;
    browser
        .wait_for_attribute(
            "[data-testid=cluster-password]",
            "placeholder",
            "Enter it again",
        )
        .await;
    check_appearance(browser, "clusters").await;

    browser.click("cluster-remove").await;
    browser.find_id("cluster-removal").await;
    check_appearance(browser, "cluster-removal").await;
    browser.click("cluster-remove-confirm").await;
    browser.find_id("default-cluster").await;
}

#[tokio::test]
async fn operator_gets_the_outage_instead_of_the_form() {
    let console = Console::start_with_config(NO_ZOOKEEPER, &users_config(&USERS)).await;
    let browser = Browser::start().await;
    browser.open(&console.url("/")).await;
    sign_in(&browser, "ann").await;
    browser.find_id("outage").await;
    browser.ignore_failed_requests("/api/");
    assert_eq!(browser.location().await, "/c/test/overview");

    browser.open(&console.url("/c/test/settings")).await;
    browser.wait_for_text(".cluster-row", "Not connected").await;
    browser.find(".rail-item[title=Settings]").await;
    assert_eq!(
        browser
            .count("[data-testid=cluster-add], .cluster-address")
            .await,
        0
    );

    browser.click("invite-button").await;
    browser
        .wait_for_text("[data-testid=invite-needs]", "Only administrators")
        .await;
    browser.close().await;
}

#[tokio::test]
async fn hidden_cluster_says_why_and_can_be_removed() {
    const HIDDEN: &str = "[data-testid=cluster-row][data-name=shop]";

    let zookeeper = zookeeper::start(options()).await;
    let mut console = Console::start(&zookeeper.connect()).await;
    let form = json!({"settings": {"name": "shop", "address": NO_ZOOKEEPER}});
    assert_eq!(console.post("/cluster-settings", &form).await.status, 204);
    console.restart().await;

    let browser = Browser::start().await;
    browser.open(&console.url("/c/test/settings")).await;
    browser
        .wait_for_text(HIDDEN, "clusters are hidden while")
        .await;
    check_appearance(&browser, "hidden-cluster").await;

    browser.click("cluster-remove").await;
    browser.click("cluster-remove-confirm").await;
    browser.wait_until_gone(HIDDEN).await;

    browser.click("cluster-add").await;
    browser.fill("cluster-address", &zookeeper.connect()).await;
    browser.fill("cluster-name", "second").await;
    browser.click("cluster-test").await;
    browser.wait_for_text(RESULT, "cannot be saved").await;
    check_appearance(&browser, "known-cluster").await;
    browser.close().await;
}

#[tokio::test]
async fn enter_saves_an_address_that_passes_the_test() {
    let zookeeper = zookeeper::start(zookeeper::options()).await;
    let console = Console::start_configured("").await;
    console.wait_for_log("cannot connect to ZooKeeper", 1).await;

    let browser = Browser::start().await;
    browser.open(&console.url("/")).await;

    browser.fill("cluster-address", &zookeeper.connect()).await;
    browser.press_key(Key::Enter).await;
    wait_until_live(&browser).await;
    assert!(console.data_dir().join("clusters.json").exists());
    browser.close().await;
}
