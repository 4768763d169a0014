//! Lost connections are shown, and actions are disabled meanwhile.

use harness::browser::Browser;
use harness::proxy::Proxy;
use harness::{Console, TIMEOUT};

use crate::FIXTURE;
use crate::helpers::{
    CONNECTION_STATE, EXECUTE, PLAN_DIALOG, close_plan, open_screen, plan_text, row_selector,
    wait_until_live,
};

const LOCK: &str = "/connection/lock";

#[tokio::test]
async fn lost_connection_is_shown_and_recovers() {
    let fixture = FIXTURE.get().await;
    let connect = fixture.zookeeper.connect();
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let proxy = Proxy::start(&connect).await;
    let mut console = Console::start(&proxy.connect()).await;
    console.wait_until_live(TIMEOUT).await;

    let session = kazoo
        .queue_for_lock(&observer, LOCK, &["ann", "bob"])
        .await
        .remove(0);
    open_screen(&browser, &console, "locks?q=/connection/").await;

    let button = format!(
        "{} [data-testid=release-button]",
        row_selector("lock", LOCK)
    );
    browser.wait_until_enabled(&button, true).await;

    // ZooKeeper is unreachable.
    proxy.cut();
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "stale")
        .await;
    browser.wait_until_enabled(&button, false).await;

    // The tooltip has the cause that the banner names.
    let has_cause = format!(
        "const cause = document.querySelector({CONNECTION_STATE:?}).title.split(' The data may be outdated.')[0];
        return document.querySelector('.banner-cause').textContent.startsWith(cause)"
    );
    browser.find_id("outage").await;
    browser.wait_for_script(&has_cause, true.into()).await;

    let reason = browser
        .attribute(&format!("{} .action", row_selector("lock", LOCK)), "title")
        .await
        .unwrap();
    assert!(
        reason.starts_with("Not available while the connection is “stale"),
        "{reason}"
    );

    let cell = |name: &str| format!("{} [data-testid={name}]", row_selector("lock", LOCK));
    assert_eq!(
        [
            browser.text(&cell("blocker")).await,
            browser.text(&cell("waiter-count")).await
        ],
        ["ann", "1"],
        "the last known state is still shown"
    );
    assert_eq!(
        browser.count(".app.stale").await,
        1,
        "the page is marked as stale"
    );

    kazoo.release("ann").await.unwrap();
    proxy.heal();
    wait_until_live(&browser).await;
    browser
        .wait_for_exact_text(&format!("{} .c-holder", row_selector("lock", LOCK)), "bob")
        .await;
    browser.wait_until_enabled(&button, true).await;

    // An open plan dialog is disabled too.
    browser.click_selector(&button).await;
    plan_text(&browser).await;

    let bob = kazoo.report().await.get("bob").unwrap().session.clone();
    assert_ne!(bob, session);
    browser.fill("plan-reason", "it is stuck").await;
    browser.click("plan-option-force").await;
    browser.fill("plan-confirm", "lock").await;
    browser.wait_until_enabled(EXECUTE, true).await;
    proxy.cut();
    browser.wait_until_enabled(EXECUTE, false).await;
    browser
        .wait_for_text(PLAN_DIALOG, "Not available while the connection is")
        .await;
    proxy.heal();
    browser.wait_until_enabled(EXECUTE, true).await;
    close_plan(&browser).await;

    restart_console(&browser, &mut console, &button).await;

    go_offline_and_back(&browser, &button).await;

    harness::zookeeper::put(&observer, "/connection/note", b"old").await;
    open_screen(&browser, &console, "tree?path=/connection/note").await;
    type_without_live_data(&browser, &proxy).await;
    browser.close().await;
}

/// Checks that the editor accepts text during an outage and keeps it, but saves only while the data
/// is live.
async fn type_without_live_data(browser: &Browser, proxy: &Proxy) {
    const SAVE: &str = "[data-testid=editor-review]";

    browser.wait_for_editor_text("editor-text", "old").await;
    proxy.cut();
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "stale")
        .await;

    browser.replace_editor_text("editor-text", "new").await;
    browser.wait_until_enabled(SAVE, false).await;

    proxy.heal();
    browser.wait_until_enabled(SAVE, true).await;
    assert_eq!(browser.editor_text("editor-text").await, "new");

    browser.click("editor-discard").await;
    browser.clear_console_errors().await;
}

async fn restart_console(browser: &Browser, console: &mut Console, button: &str) {
    console.kill();
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "lost")
        .await;
    browser
        .wait_for_text(CONNECTION_STATE, "Disconnected · stale")
        .await;
    browser.wait_until_enabled(button, false).await;
    assert!(
        browser
            .text(&row_selector("lock", LOCK))
            .await
            .contains("bob"),
        "the last known state is still shown"
    );

    console.restart().await;
    wait_until_live(browser).await;
    browser.wait_until_enabled(button, true).await;

    // The browser logs each failed connection.
    browser.clear_console_errors().await;
}

async fn go_offline_and_back(browser: &Browser, button: &str) {
    browser.set_offline(true).await;
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "offline")
        .await;
    browser.wait_until_enabled(button, false).await;
    browser.set_offline(false).await;
    wait_until_live(browser).await;
    browser.clear_console_errors().await;
    browser.wait_until_enabled(button, true).await;
}
