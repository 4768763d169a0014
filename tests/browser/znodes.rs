//! Znodes are created, deleted and restored.

use fantoccini::key::Key;
use harness::browser::{Browser, SCREEN_WIDTHS};
use harness::zookeeper;
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, Permission};

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{
    EXECUTE, NEWEST_TOAST, OUTCOME, confirm_plan, execute_by_keyboard, open_screen, press,
    row_selector, short_pause, wait_for_focus, wait_for_input_plan, wait_until_done,
};

/// Selects the menu button in the panel of the selected znode.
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

    browser.press_key(Key::Escape).await;
    browser.type_keys("n").await;
    wait_for_focus(&browser, "[data-testid=create-name]").await;
    browser.type_keys("existing/b/c").await;
    browser.wait_for_editor_text("create-data", "").await;
    browser.type_keys(&format!("{}by keyboard", Key::Tab)).await;
    wait_for_input_plan(&browser, &["11 bytes", "the parent /znodes/existing/b"]).await;
    browser.press_with(Key::Control, 's').await;
    wait_until_done(&browser).await;

    let path = "/znodes/existing/b/c";
    assert_eq!(client.get_data(path).await.unwrap().0, b"by keyboard");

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
async fn click_beside_a_dialog_keeps_its_input() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    zookeeper::put(&fixture.client().await, "/beside", b"").await;
    fixture.console.wait_for_znode("/beside").await;
    open_screen(&browser, &fixture.console, "tree?path=/beside").await;

    for name in ["", "typed"] {
        browser.click_selector(MENU_BUTTON).await;
        browser.click("znode-create").await;
        wait_for_focus(&browser, "[data-testid=create-name]").await;
        browser.type_keys(name).await;
        browser.move_mouse("body", [0.01, 0.01], true).await;

        if name.is_empty() {
            browser.wait_until_gone("dialog").await;
        }
    }

    wait_for_input_plan(&browser, &["Creates a znode"]).await;
    confirm_plan(&browser, "a test", "").await;
    wait_for_selection(&browser, "/beside/typed").await;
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
        wait_for_input_plan(&browser, &["Creates a znode"]).await;
        confirm_plan(&browser, "a test", "").await;
        wait_for_selection(&browser, &format!("/widths/{width}")).await;
    }

    open_screen(&browser, &fixture.console, "tree?path=/widths").await;

    check_appearance(&browser, "directory").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.find("[data-testid=znode-create]:enabled").await;
    check_appearance(&browser, "znode-menu").await;
    browser.click("znode-create").await;
    browser.fill("create-name", "a/b/c").await;
    browser
        .replace_editor_text("create-data", r#"{"a":1}"#)
        .await;
    wait_for_input_plan(&browser, &["7 bytes", "/widths/a/b"]).await;
    check_appearance(&browser, "create").await;
    browser.close().await;
}

#[tokio::test]
async fn sequential_znode_is_selected_and_undone_with_parents() {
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
    browser.fill("create-name", "child").await;
    wait_for_input_plan(&browser, &["already exists"]).await;
    assert!(!browser.is_enabled(EXECUTE).await);

    browser.fill("create-name", "/absolute/a/b/run-").await;
    browser.click_selector("dialog .segment:nth-child(2)").await;
    let parents = "the parents /absolute/a and /absolute/a/b";
    wait_for_input_plan(&browser, &[parents, "appends a number"]).await;
    browser.click("plan-execute").await;
    wait_until_done(&browser).await;
    wait_for_selection(&browser, "/absolute/a/b/run-0000000000").await;

    browser.click("toast-lead").await;
    browser
        .wait_for_text(NEWEST_TOAST, "Undid the creation")
        .await;
    wait_for_selection(&browser, "/absolute").await;
    assert_eq!(
        client.list_children("/absolute").await.unwrap(),
        ["selected"]
    );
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

async fn wait_for_selection(browser: &Browser, path: &str) {
    let script = "return new URLSearchParams(location.search).get('path')";
    browser.wait_for_script(script, path.into()).await;
}

async fn open_menu(browser: &Browser) {
    let event = "new KeyboardEvent('keydown', {key: 'F10', shiftKey: true, bubbles: true})";
    browser
        .script(&format!("document.activeElement.dispatchEvent({event})"))
        .await;
    browser.find("[data-testid=znode-copy]").await;
}
