//! Everything can be done with the keyboard.

use fantoccini::key::Key;
use harness::browser::{Browser, SCREEN_WIDTHS};
use harness::{ObjectState, zookeeper};
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::editor::{REVIEW, TEXT, wait_for_data};
use crate::helpers::{
    close_plan_by_keyboard, execute_by_keyboard, open_finder, open_screen, plan_text, press,
    row_selector, short_pause, tab_to, type_into, wait_for_focus, wait_until_done,
};

const LOCK: &str = "/keyboard/lock";
const HELP: &str = "[data-testid=help]";

#[tokio::test]
async fn lock_is_released_by_keyboard() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let session = kazoo
        .queue_for_lock(&observer, LOCK, &["ann", "bob"])
        .await
        .remove(0);
    open_screen(&browser, &fixture.console, "overview").await;
    open_screens_by_key(&browser).await;
    open_help(&browser).await;
    open_places_with_finder(&browser).await;

    browser.type_keys("gl").await;
    browser.find_id("locks-page").await;
    browser.type_keys("/").await;
    wait_for_focus(&browser, "[data-testid=filter]").await;
    browser.type_keys("/keyboard/").await;
    browser.wait_for_count("[data-testid=lock-row]", 1).await;
    browser
        .wait_for_text(&row_selector("lock", LOCK), "ann")
        .await;
    for key in [Key::Enter, Key::Down] {
        browser.press_key(key).await;
        wait_for_focus(&browser, &row_selector("lock", LOCK)).await;
        browser.type_keys("/").await;
        wait_for_focus(&browser, "[data-testid=filter]").await;
    }

    browser.script("document.activeElement.blur()").await;
    browser.type_keys("j").await;
    wait_for_focus(&browser, &row_selector("lock", LOCK)).await;
    // The key `.` starts the main action, which for a lock is its release.
    browser.type_keys(".").await;
    assert!(plan_text(&browser).await.contains(&session));

    // Keyboard shortcuts are disabled behind a dialog.
    tab_to(&browser, "[data-testid=plan-reason]").await;
    browser.type_keys("gq by keyboard?").await;
    tab_to(&browser, "[data-testid=plan-option-force]").await;
    browser.type_keys(" ").await;
    tab_to(&browser, "[data-testid=plan-confirm]").await;
    browser.type_keys("lock").await;
    tab_to(&browser, "[data-testid=plan-execute]").await;
    browser.press_key(Key::Enter).await;
    wait_until_done(&browser).await;
    kazoo.wait_for_state("bob", ObjectState::Holding).await;
    assert_eq!(browser.count(HELP).await, 0);

    wait_for_focus(&browser, &row_selector("lock", LOCK)).await;

    browser.press_key(Key::Enter).await;
    browser.find_id("lock-page").await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone("[data-testid=lock-page]").await;
    find_lock(&browser).await;
    browser.close().await;
}

#[tokio::test]
async fn main_action_is_that_of_the_open_lock() {
    const FIRST: &str = "/dot-key/first";
    const OPEN: &str = "/dot-key/open";

    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    kazoo.queue_for_lock(&observer, FIRST, &["a", "b"]).await;
    let sessions = kazoo.queue_for_lock(&observer, OPEN, &["c", "d"]).await;
    let expect_release_of_open_lock = async || {
        browser
            .wait_until_enabled("[data-testid=lock-page] [data-testid=release-button]", true)
            .await;
        browser.type_keys(".").await;
        assert!(plan_text(&browser).await.contains(&sessions[0]));
        close_plan_by_keyboard(&browser).await;
    };

    open_screen(&browser, &fixture.console, &format!("lock?path={OPEN}")).await;
    expect_release_of_open_lock().await;
    browser
        .find("[data-testid=waiter] .lane-link.watched")
        .await;

    // When the search closes, the focus returns to the row that had it before.
    open_screen(&browser, &fixture.console, "locks?sort=path").await;
    browser.fill("filter", "/dot-key/").await;
    browser.wait_for_count("[data-testid=lock-row]", 2).await;
    browser.press_key(Key::Enter).await;
    wait_for_focus(&browser, &row_selector("lock", FIRST)).await;
    open_finder(&browser).await;
    browser.fill("finder", "dot-key/open").await;
    browser.wait_for_text("#found", OPEN).await;
    browser.press_key(Key::Enter).await;
    browser.find_id("lock-page").await;
    browser
        .wait_until_gone(&format!("{}:focus", row_selector("lock", FIRST)))
        .await;
    expect_release_of_open_lock().await;

    // In a tree, the first row is the first match.
    open_screen(&browser, &fixture.console, "tree?path=/dot-key").await;
    wait_for_focus(&browser, &row_selector("tree", "/dot-key")).await;
    browser.type_keys("/").await;
    browser.type_keys("ope").await;
    browser.wait_for_text(".tree-note", "1 match").await;
    browser.press_key(Key::Down).await;
    wait_for_focus(&browser, &row_selector("tree", OPEN)).await;
    browser.close().await;
}

async fn open_screens_by_key(browser: &Browser) {
    for (key, screen, title) in [
        ('q', "queues", "Queues"),
        ('w', "waits", "Wait graph"),
        ('s', "sessions", "Sessions"),
        ('i', "problems", "Problems"),
        (',', "settings", "Settings"),
        ('t', "tree", "Tree"),
        ('z', "ensemble", "Ensemble"),
        ('h', "history", "What happened"),
        ('l', "locks", "Locks"),
        ('o', "overview", "Overview"),
    ] {
        browser.type_keys(&format!("g{key}")).await;
        browser
            .wait_for_script("return document.title.split(' · ')[0]", title.into())
            .await;
        assert!(browser.location().await.contains(&format!("/{screen}")));
    }

    let before = browser.attribute("html", "data-theme").await;
    browser.type_keys("t").await;
    browser
        .wait_for("another theme", async || {
            let theme = browser.attribute("html", "data-theme").await;
            if theme == before { Err(theme) } else { Ok(()) }
        })
        .await;
}

async fn open_places_with_finder(browser: &Browser) {
    const PLACES: &str =
        "Overview\nProblems\nLocks\nQueues\nTree\nApplications\nEnsemble\nHistory\nSettings\nHelp";
    let texts = |selector: &str| {
        format!(
            "return [...document.querySelectorAll({selector:?})].map(label => label.textContent).join('\\n')"
        )
    };

    let sidebar = texts(".rail-item:not(.rail-button) .rail-label");
    browser.wait_for_script(&sidebar, PLACES.into()).await;
    open_finder(browser).await;
    // Compare only the last ten results, because the open problems of other tests are listed first.
    let places = texts(".found-text").replace(".join", ".slice(-10).join");
    browser.wait_for_script(&places, PLACES.into()).await;

    browser.type_keys("audit").await;
    browser.press_key(Key::Enter).await;
    browser
        .wait_for_exact_text("[data-testid=tabs] [aria-current]", "Audit log")
        .await;
    browser
        .wait_for_exact_text(".rail [aria-current]", "History")
        .await;

    open_finder(browser).await;
    for (word, place) in [
        ("alert", "Settings"),
        ("force", "Locks"),
        ("depth", "Queues"),
        ("watch", "Tree"),
        ("requeue", "Queues"),
    ] {
        browser.fill("finder", word).await;
        browser.wait_for_text("#found", &format!("{place}: ")).await;
    }

    // Without sign-in, there are no invitations.
    browser.fill("finder", "invite").await;
    browser
        .wait_for_text("#found li:first-child", "Invite")
        .await;
    browser.press_key(Key::Enter).await;
    let needs = "[data-testid=invite-needs]";
    browser.wait_for_text(needs, "--listen").await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(needs).await;
}

async fn open_help(browser: &Browser) {
    browser.type_keys("?").await;
    browser.wait_for_text(HELP, "Open row").await;
    browser.type_keys("gl").await;
    assert!(
        browser.location().await.contains("/overview"),
        "shortcuts are disabled behind a dialog"
    );
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(HELP).await;
}

/// Ctrl-K finds a lock from any page, and offers only znodes that exist.
async fn find_lock(browser: &Browser) {
    browser.type_keys("gt").await;
    browser.wait_for_exact_text("h1", "Tree").await;
    open_finder(browser).await;
    browser.fill("finder", "/keyboard").await;
    browser.wait_for_text("#found", "/keyboard\nTree").await;
    browser.fill("finder", "/keyboard/nothing").await;
    browser
        .wait_for_text("#found li:first-child", "No results")
        .await;
    browser.fill("finder", "keyboard/lock").await;
    browser.wait_for_text("#found", LOCK).await;
    browser.press_key(Key::Enter).await;
    browser
        .wait_for_text("[data-testid=lock-page]", "bob")
        .await;
}

#[tokio::test]
async fn znode_is_found_edited_and_restored_by_keyboard() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for width in SCREEN_WIDTHS {
        let name = format!("typed{width}");
        let path = format!("/by-keyboard/{name}");
        zookeeper::put(&client, &path, b"host=a\r\nport=1").await;
        fixture.console.wait_for_znode(&path).await;
        browser.set_width(width).await;
        open_screen(&browser, &fixture.console, "overview").await;
        open_finder(&browser).await;
        browser.type_keys(&name).await;
        browser
            .find(&format!("#found li:first-child [title={path:?}]"))
            .await;
        browser.press_key(Key::Enter).await;

        if width == SCREEN_WIDTHS[0] {
            // Narrow screens show only the selected znode.
            wait_for_focus(&browser, &row_selector("tree", &path)).await;
        }

        edit_with_conflict(&browser, &client, &path).await;

        press(&browser, "znode-menu-button").await;
        press(&browser, "znode-create").await;
        type_into(&browser, "create-name", "child").await;
        crate::helpers::wait_for_input_plan(&browser, &["Creates a znode"]).await;
        execute_by_keyboard(&browser, "").await;

        // The page has selected the new child, so go back to its parent.
        browser.script("history.back()").await;
        browser
            .wait_for_editor_text("editor-text", "host=b\nport=10")
            .await;
        press(&browser, "znode-menu-button").await;
        press(&browser, "znode-delete-tree").await;
        execute_by_keyboard(&browser, &name).await;
        assert!(client.check_stat(&path).await.unwrap().is_none());

        crate::helpers::undo_from_toast(&browser).await;
        wait_for_data(&client, &path, b"host=b\r\nport=10").await;
        wait_for_data(&client, &format!("{path}/child"), b"").await;
    }

    browser.close().await;
}

/// Another user saves first, and has changed one of the same lines.
async fn edit_with_conflict(browser: &Browser, client: &Client, path: &str) {
    browser
        .wait_until_enabled("[data-testid=edit-button]", true)
        .await;
    // While the tree has the focus, a letter jumps to a name instead of acting as a shortcut.
    browser.press_key(Key::Escape).await;
    browser.type_keys("e").await;
    wait_for_focus(browser, TEXT).await;
    assert_eq!(browser.count(REVIEW).await, 0, "nothing is edited");

    browser.press_key(Key::Down).await;
    browser.press_key(Key::End).await;
    browser.type_keys("0").await;
    browser.find(REVIEW).await;
    client
        .set_data(path, b"host=b\r\nport=2", None)
        .await
        .unwrap();
    browser.find_id("use-theirs").await;
    tab_to(browser, "[data-testid=use-theirs]").await;
    browser.press_key(Key::Down).await;
    wait_for_focus(browser, "[data-testid=use-yours]").await;
    press(browser, "editor-review").await;
    execute_by_keyboard(browser, "").await;
    wait_for_data(client, path, b"host=b\r\nport=10").await;
    browser.wait_until_gone(REVIEW).await;
}

#[tokio::test]
async fn single_key_never_deletes_a_znode() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    zookeeper::put(&fixture.client().await, "/single-key/config", b"").await;
    fixture.console.wait_for_znode("/single-key/config").await;
    open_screen(&browser, &fixture.console, "tree?path=/single-key/config").await;
    wait_for_focus(&browser, &row_selector("tree", "/single-key/config")).await;
    browser.type_keys(&format!("dDxX{}", Key::Backspace)).await;
    short_pause().await;
    assert_eq!(browser.count("dialog").await, 0);

    // The letters may have moved the focus to another name.
    let row = row_selector("tree", "/single-key/config");
    open_screen(&browser, &fixture.console, "tree?path=/single-key/config").await;
    wait_for_focus(&browser, &row).await;

    // The Delete key only opens the plan, however often it is pressed.
    browser.press_key(Key::Delete).await;
    browser.find_id("plan-execute").await;
    browser.press_key(Key::Delete).await;
    short_pause().await;
    let stat = fixture
        .client()
        .await
        .check_stat("/single-key/config")
        .await;
    assert!(stat.unwrap().is_some());
    browser.close().await;
}
