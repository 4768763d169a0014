//! Znodes are created, deleted and restored.

use fantoccini::key::Key;
use harness::browser::{Browser, SCREEN_WIDTHS};
use harness::zookeeper;
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, Permission};

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{
    OUTCOME, confirm_plan, execute_by_keyboard, open_screen, press, row_selector, short_pause,
    type_into, wait_for_focus,
};

/// In the panel of the selected znode.
pub(crate) const MENU_BUTTON: &str = "[aria-label=Znode] [data-testid=znode-menu-button]";

#[tokio::test]
async fn znode_is_created_deleted_and_restored_by_keyboard() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/znodes/existing", b"").await;
    fixture.console.wait_for_znode("/znodes/existing").await;
    open_screen(&browser, &fixture.console, "tree?path=/znodes").await;
    wait_for_focus(&browser, &row_selector("tree", "/znodes")).await;

    browser.type_keys("n").await;
    wait_for_focus(&browser, "[data-testid=create-name]").await;
    browser.type_keys("existing/b/c").await;
    type_into(&browser, "create-data", "by keyboard").await;
    press(&browser, "create-review").await;
    execute_by_keyboard(&browser, "").await;

    let path = "/znodes/existing/b/c";
    assert_eq!(client.get_data(path).await.unwrap().0, b"by keyboard");

    open_screen(&browser, &fixture.console, &format!("tree?path={path}")).await;
    let row = row_selector("tree", path);
    wait_for_focus(&browser, &row).await;
    open_menu(&browser).await;
    browser.press_key(Key::Escape).await;
    wait_for_focus(&browser, &row).await;
    open_menu(&browser).await;
    press(&browser, "znode-delete").await;
    execute_by_keyboard(&browser, "c").await;
    browser.wait_until_gone(&row).await;
    assert!(client.check_stat(path).await.unwrap().is_none());

    crate::helpers::undo_from_toast(&browser).await;
    assert_eq!(client.get_data(path).await.unwrap().0, b"by keyboard");
    browser.close().await;
}

#[tokio::test]
async fn znode_lists_its_watchers() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/watched/barrier", b"10.0.0.7").await;
    let _watch = client
        .check_and_watch_stat("/watched/barrier")
        .await
        .unwrap();

    open_screen(
        &browser,
        &fixture.console,
        "tree?path=/watched/barrier&tab=stat",
    )
    .await;
    browser
        .wait_for_text("[data-testid=watcher]", &zookeeper::session_id(&client))
        .await;
    browser
        .wait_for_text("[data-testid=watcher-count]", "1 session")
        .await;
    check_appearance(&browser, "watchers").await;
    browser.close().await;
}

#[tokio::test]
async fn znode_is_created_in_each_width() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/widths/existing", b"value").await;
    fixture.console.wait_for_znode("/widths/existing").await;

    for width in SCREEN_WIDTHS {
        browser.set_width(width).await;
        open_screen(&browser, &fixture.console, "tree?path=/widths").await;
        browser.click_selector(MENU_BUTTON).await;
        browser.click("znode-create").await;
        browser.fill("create-name", &width.to_string()).await;
        browser.click("create-review").await;
        confirm_plan(&browser, "a test", "").await;
        browser
            .find(&row_selector("child", &format!("/widths/{width}")))
            .await;
    }

    check_appearance(&browser, "directory").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.find("[data-testid=znode-create]:enabled").await;
    check_appearance(&browser, "znode-menu").await;
    browser.click("znode-create").await;
    browser.find_id("create-name").await;
    check_appearance(&browser, "create").await;
    browser.close().await;
}

#[tokio::test]
async fn new_znode_accepts_an_absolute_path() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/absolute/selected/child", b"").await;
    fixture
        .console
        .wait_for_znode("/absolute/selected/child")
        .await;

    open_screen(&browser, &fixture.console, "tree?path=/absolute/selected").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-create").await;
    browser.fill("create-name", "/absolute/new").await;
    browser.click("create-review").await;
    confirm_plan(&browser, "a test", "").await;

    assert!(client.check_stat("/absolute/new").await.unwrap().is_some());
    browser.close().await;
}

#[tokio::test]
async fn refused_deletion_keeps_the_row() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    // The children cannot be deleted.
    let acl = [Acl::new(
        Permission::READ | Permission::CREATE,
        AuthId::anyone(),
    )];
    client
        .create(
            "/guarded",
            b"",
            &CreateMode::Persistent.with_acls(Acls::new(&acl)),
        )
        .await
        .unwrap();

    zookeeper::put(&client, "/guarded/config", b"value").await;
    fixture.console.wait_for_znode("/guarded/config").await;
    open_screen(&browser, &fixture.console, "tree?path=/guarded/config").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-delete").await;
    browser.fill("plan-reason", "a test").await;
    if browser.count("[data-testid=plan-confirm]").await > 0 {
        browser.fill("plan-confirm", "config").await;
    }
    browser.click("plan-execute").await;
    browser
        .wait_for_attribute(OUTCOME, "data-outcome", "refused")
        .await;
    browser.click("plan-close").await;
    short_pause().await;

    assert_eq!(
        browser
            .count(&row_selector("tree", "/guarded/config"))
            .await,
        1
    );
    browser.close().await;
}

async fn open_menu(browser: &Browser) {
    let event = "new KeyboardEvent('keydown', {key: 'F10', shiftKey: true, bubbles: true})";
    browser
        .script(&format!("document.activeElement.dispatchEvent({event})"))
        .await;
    browser.find("[data-testid=znode-copy]").await;
}
