//! The tree page.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::zookeeper::{self, PERSISTENT, options};
use harness::{Console, Fixture};
use serde_json::Value;
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::editor::wait_for_shown;
use crate::helpers::{
    has_focus, open_finder, open_screen, row_paths, row_selector, short_pause, tab_to,
    wait_for_focus, wait_for_rows,
};

const CHILDREN: usize = 100_000;
const ROWS: &str = "[data-testid=tree-row]";
const MARK: &str = "[data-testid=tree-mark]";
const PANEL: &str = "[data-testid=node-panel]";
/// Sends the frames of the page 150 ms apart, so that each reply is rendered before the next one
/// arrives.
const DELAY_REQUESTS: &str = r"
    const send = WebSocket.prototype.send;
    let queue = Promise.resolve();
    WebSocket.prototype.send = function (frame) {
        const copy = frame.slice();
        queue = queue.then(() => new Promise(done => setTimeout(done, 150))).then(() => send.call(this, copy));
    };
";

#[tokio::test]
async fn tree_shows_large_directory_and_html_as_text() {
    let zookeeper = zookeeper::start(options()).await;
    let browser = Browser::start().await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    zookeeper::create_children(&client, "/big", "n", CHILDREN, b"").await;
    zookeeper::put(&client, "/tree/one/two", b"{\"is\": \"JSON\"}").await;

    let console = Console::start_live(&zookeeper.connect()).await;

    open_screen(&browser, &console, "tree").await;
    browser
        .wait_for_text(&row_selector("tree", "/big"), "100,000")
        .await;

    browser
        .wait_for_attribute(&row_selector("tree", "/"), "aria-selected", "true")
        .await;
    browser.find(PANEL).await;

    let rows = row_paths(&browser, "tree").await;
    assert!(
        !rows.contains(&"/tree/one".to_owned()),
        "closed directories are not loaded"
    );

    check_changes(&browser, &client).await;
    check_decoded_item(&browser, &client).await;
    check_html_is_text(&browser, &client).await;
    check_large_directory(&browser).await;
    check_keys(&browser).await;
    check_width(&browser).await;
    browser.close().await;
}

async fn check_changes(browser: &Browser, client: &Client) {
    for folder in ["/tree", "/tree/one"] {
        browser.click_selector(&row_selector("tree", folder)).await;
    }
    for (path, level) in [("/", "1"), ("/tree", "2"), ("/tree/one/two", "4")] {
        browser
            .wait_for_attribute(&row_selector("tree", path), "aria-level", level)
            .await;
    }

    browser
        .click_selector(&row_selector("tree", "/tree/one/two"))
        .await;
    wait_for_shown(browser, "\"is\": \"JSON\"").await;
    assert!(
        browser
            .location()
            .await
            .ends_with("/tree?path=/tree/one/two")
    );

    // The highlight fades after a few seconds. A slow machine may miss it, so each attempt writes
    // again.
    let lit = format!("{}.fresh {MARK}", row_selector("tree", "/tree/one/two"));
    browser
        .wait_for("the changed row is lit", async || {
            let written = client.set_data("/tree/one/two", b"other data", None).await;
            let count = browser.count(&lit).await;
            (count == 1).then_some(()).ok_or(written)
        })
        .await;
    let unchanged = format!("{}.fresh", row_selector("tree", "/zookeeper"));
    assert_eq!(browser.count(&unchanged).await, 0);

    wait_for_shown(browser, "other data").await;
    // The page may still be reading the last change.
    browser.ignore_failed_requests("/node?path=/tree/one/two&");
    client.delete("/tree/one/two", None).await.unwrap();
    wait_for_mark(browser, "/tree/one/two", "deleted").await;
    leave_rows(browser).await;
    browser
        .wait_until_gone(&row_selector("tree", "/tree/one/two"))
        .await;
    browser.wait_for_text(PANEL, "Znode deleted").await;

    for number in 0..3 {
        let path = format!("/tree/one/n{number}");
        client.create(&path, b"", &PERSISTENT).await.unwrap();
        browser.find(&row_selector("tree", &path)).await;
    }

    toggle(browser, "/tree").await;
    browser
        .wait_until_gone(&row_selector("tree", "/tree/one"))
        .await;
}

/// An item of a Curator queue is shown without its framing, which can be switched on.
async fn check_decoded_item(browser: &Browser, client: &Client) {
    let item = "/workers/jobs/queue-0000000000";
    let data = b"{\"to\": \"ana\"}";
    // Curator's framing is a version of four bytes, the opcode 1 for an item, its length and data,
    // and the opcode 2 for the end.
    let length = u32::try_from(data.len()).unwrap().to_be_bytes();
    zookeeper::put(
        client,
        item,
        &[&[0, 1, 0, 1, 1], &length[..], data, &[2]].concat(),
    )
    .await;

    // Until the row knows that it has children, a click on its arrow only selects the row.
    browser
        .wait_for_attribute(&row_selector("tree", "/workers"), "aria-expanded", "false")
        .await;
    toggle(browser, "/workers").await;

    let queue = row_selector("tree", "/workers/jobs");
    browser.wait_for_text(&queue, "1 item").await;
    browser.find(&format!("{queue} [data-kind=queue]")).await;
    toggle(browser, "/workers/jobs").await;
    browser.click_selector(&row_selector("tree", item)).await;
    wait_for_shown(browser, "\"to\": \"ana\"").await;
    browser.click("framing").await;
    wait_for_shown(browser, "00 01 00 01 01").await;

    toggle(browser, "/workers").await;
}

async fn check_html_is_text(browser: &Browser, client: &Client) {
    let name = "<img src=x onerror=window.harmed=1>";
    let data = "<script>window.harmed=1</script><img src=x onerror=\"window.harmed=1\">";
    zookeeper::put(client, &format!("/html/{name}"), data.as_bytes()).await;
    leave_rows(browser).await;
    toggle(browser, "/html").await;

    let row = format!("{ROWS}[data-path^='/html/']");
    browser.wait_for_text(&row, name).await;
    browser.click_selector(&row).await;
    wait_for_shown(browser, data).await;
    short_pause().await;
    assert_eq!(
        browser.script("return window.harmed ?? null").await,
        Value::Null,
        "a script ran"
    );
    assert_eq!(browser.count("main img, main script").await, 0);
    toggle(browser, "/html").await;
}

/// Checks that only the visible rows of a large directory are in the DOM.
async fn check_large_directory(browser: &Browser) {
    toggle(browser, "/big").await;
    browser.find(&row_selector("tree", "/big/n000000")).await;
    let rows = browser.count(ROWS).await;
    assert!(rows < 200, "{rows} rows in the page");

    let size = browser
        .attribute(&row_selector("tree", "/big/n000000"), "aria-setsize")
        .await;
    assert_eq!(size.as_deref(), Some("100000"));

    for (fraction, what) in [
        (1.0, "the end"),
        (0.5, "the middle"),
        (0.0, "the beginning"),
    ] {
        let scroll = format!(
            "const rows = document.querySelector('.rows.t-tree'); rows.scrollTop = rows.scrollHeight * {fraction}"
        );
        browser.script(&scroll).await;

        // Some shown row must be within 500 children of the place to which the list was scrolled.
        let thousands = (fraction * CHILDREN as f64) as usize / 1_000;
        browser
            .wait_for(&format!("the rows at {what}"), async || {
                let is_near = |path: &String| {
                    let number = path
                        .strip_prefix("/big/n")
                        .and_then(|number| number.parse::<usize>().ok());
                    number.is_some_and(|number| (number + 500) / 1_000 == thousands)
                };

                let rows = row_paths(browser, "tree").await;
                if rows.len() < 200 && rows.iter().any(is_near) {
                    Ok(())
                } else {
                    Err(rows)
                }
            })
            .await;

        if what == "the end" {
            browser.find(&row_selector("tree", "/big/n099999")).await;
        }
    }
}

/// Checks the keyboard in the tree. `/big` must be open, with its first children loaded.
async fn check_keys(browser: &Browser) {
    let expect_focus = async |path: &str| {
        wait_for_focus(browser, &row_selector("tree", path)).await;
    };
    let first = row_selector("tree", "/big/n000000");
    browser.click_selector(&first).await;
    expect_focus("/big/n000000").await;

    // Outside of the tree, `n` opens a dialog.
    browser.type_keys("n073421").await;
    expect_focus("/big/n073421").await;
    assert_eq!(browser.count("dialog").await, 0);

    for (key, path) in [
        (Key::Down, "/big/n073422"),
        (Key::End, "/zookeeper"),
        (Key::Home, "/"),
        (Key::Down, "/big"),
        (Key::Right, "/big/n000000"),
        (Key::Left, "/big"),
    ] {
        browser.press_key(key).await;
        expect_focus(path).await;
    }

    // Enter is pressed before the row has loaded, and takes effect when it arrives.
    browser.type_keys(&format!("N05{}", Key::Enter)).await;
    browser.wait_for_text("h1.path-title", "n050000").await;

    browser.click("tree-collapse").await;
    browser
        .wait_until_gone(&format!("{ROWS}[aria-level='3']"))
        .await;
    browser.click_selector(&row_selector("tree", "/html")).await;
    browser.type_keys("tr").await;
    expect_focus("/tree").await;

    browser.type_keys(&format!("{}gl", Key::Escape)).await;
    browser.find_id("locks-page").await;
    browser.type_keys("gt").await;
}

async fn check_width(browser: &Browser) {
    const SPLITTER: &str = "[data-testid=tree-splitter]";
    let expect_width = async |width: u32| {
        let script = "return document.querySelector('.explorer')?.clientWidth ?? null";
        browser.wait_for_script(script, width.into()).await;
    };
    expect_width(336).await;

    // The splitter is 7 px wide, so a drag by ten of its widths adds 70 px.
    browser.move_mouse(SPLITTER, [0.5, 10.5], true).await;
    expect_width(406).await;
    tab_to(browser, SPLITTER).await;
    browser.press_key(Key::Left).await;
    expect_width(390).await;

    browser.reload().await;
    expect_width(390).await;
}

#[tokio::test]
async fn rows_do_not_move_under_the_pointer() {
    // This test has its own fixture, because it compares all rows of the tree.
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for path in ["/above/b", "/above/c", "/pointed/b"] {
        zookeeper::put(&client, path, b"").await;
    }
    fixture.console.wait_for_znode("/pointed/b").await;

    // Open two folders. After the second click, the pointer stays on the row of `/pointed`.
    open_screen(&browser, &fixture.console, "tree").await;
    for folder in ["/above", "/pointed"] {
        browser
            .wait_for_attribute(&row_selector("tree", folder), "aria-expanded", "false")
            .await;
        toggle(&browser, folder).await;
        let child = row_selector("tree", &format!("{folder}/b"));
        browser.find(&child).await;
    }

    client.delete("/above/b", None).await.unwrap();
    for path in ["/a-first", "/above/a", "/pointed/a"] {
        zookeeper::put(&client, path, b"").await;
    }

    // Only the rows below the pointer change.
    wait_for_mark(&browser, "/above/b", "deleted").await;
    browser.find(&row_selector("tree", "/pointed/a")).await;
    assert_eq!(
        row_paths(&browser, "tree").await[..5],
        ["/", "/above", "/above/b", "/above/c", "/pointed"]
    );

    leave_rows(&browser).await;
    let rows = [
        "/",
        "/a-first",
        "/above",
        "/above/a",
        "/above/c",
        "/pointed",
        "/pointed/a",
        "/pointed/b",
        "/zookeeper",
    ];
    wait_for_rows(&browser, "tree", &rows).await;
    browser.close().await;
}

#[tokio::test]
async fn link_reveals_and_focuses_znode_in_large_directory() {
    // This test has its own fixture, because so many new znodes make every console of that server
    // stale for some seconds.
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/wide", "n", 20_000, b"").await;
    fixture.console.wait_for_znode("/wide/n019999").await;

    let linked = row_selector("tree", "/wide/n015000");
    open_screen(&browser, &fixture.console, "tree?path=/wide/n015000").await;
    wait_for_focus(&browser, &linked).await;
    // The linked row is number 15,001 of its directory. This child sorts first, and moves it down
    // by one.
    zookeeper::put(&client, "/wide/a-new-child", b"").await;
    browser
        .wait_for_attribute(&linked, "aria-posinset", "15002")
        .await;
    assert_eq!(
        has_focus(&browser, &linked).await,
        Ok(()),
        "the row stays focused when rows are added"
    );

    // Add three rows above the focused one. When rows shift by more than one position, Leptos moves
    // their DOM nodes, which could drop the focus.
    zookeeper::create_children(&client, "/wide", "b", 3, b"").await;
    browser
        .wait_for_attribute(&linked, "aria-posinset", "15005")
        .await;
    assert_eq!(
        has_focus(&browser, &linked).await,
        Ok(()),
        "the row stays focused when it is moved"
    );

    // The Tab key moves the focus into the tree even if the selected row is not rendered.
    browser
        .script("document.querySelector('.rows.t-tree').scrollTop = 0")
        .await;
    browser.wait_until_gone(&linked).await;
    browser
        .script("document.querySelector('[data-testid=create-button]').focus()")
        .await;
    tab_to(&browser, ROWS).await;
    browser.close().await;
}

#[tokio::test]
async fn linked_znode_keeps_focus_on_slow_connection() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/far", "n", 2_000, b"").await;
    zookeeper::put(&client, "/far/n001000/child", b"").await;
    fixture.console.wait_for_znode("/far/n001000/child").await;

    let follow_link = async |path: &str| {
        open_screen(&browser, &fixture.console, "tree").await;
        browser.script(DELAY_REQUESTS).await;
        let link = format!(
            "history.pushState(null, '', '?path={path}'); dispatchEvent(new PopStateEvent('popstate'))"
        );
        browser.script(&link).await;
    };

    for path in ["/far/n001500", "/far/n001000/child"] {
        follow_link(path).await;
        wait_for_focus(&browser, &row_selector("tree", path)).await;
        short_pause().await;
        assert_eq!(
            has_focus(&browser, &row_selector("tree", path)).await,
            Ok(()),
            "{path}"
        );
    }

    // A link to a missing znode or an invalid path must not stop the visible rows from loading.
    follow_link("/far/n001500-missing/child").await;
    browser.find(&row_selector("tree", "/far/n000000")).await;
    follow_link("not-a-path").await;
    toggle(&browser, "/far").await;
    browser.find(&row_selector("tree", "/far/n000000")).await;
    browser
        .script("document.querySelector('.rows.t-tree').scrollTop = 1500 * 24")
        .await;
    browser.find(&row_selector("tree", "/far/n001500")).await;
    browser.close().await;
}

#[tokio::test]
async fn children_are_sorted_filtered_and_shown_with_values() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for (name, data) in [
        ("billing", "{\"max\": 500}"),
        ("importer", "a longer value than the others"),
        ("mail/x", ""),
    ] {
        zookeeper::put(&client, &format!("/values/{name}"), data.as_bytes()).await;
    }

    fixture.console.wait_for_znode("/values/mail/x").await;
    open_screen(&browser, &fixture.console, "tree?path=/values&tab=children").await;
    wait_for_rows(
        &browser,
        "child",
        &["/values/billing", "/values/importer", "/values/mail"],
    )
    .await;

    let billing = row_selector("child", "/values/billing");
    browser.wait_for_text(&billing, "{\"max\": 500}").await;
    client
        .set_data("/values/billing", b"changed", None)
        .await
        .unwrap();
    browser.wait_for_text(&billing, "changed").await;

    browser.click("tree-menu-button").await;
    browser.click_selector("[data-sort=size]").await;
    wait_for_rows(
        &browser,
        "child",
        &["/values/importer", "/values/billing", "/values/mail"],
    )
    .await;
    toggle(&browser, "/values").await;
    browser.find(&row_selector("tree", "/values/mail")).await;
    browser.fill("filter", "B").await;
    wait_for_rows(&browser, "child", &["/values/billing"]).await;
    browser
        .wait_until_gone(&row_selector("tree", "/values/mail"))
        .await;
    browser.wait_for_text("main", "1 match in /values").await;

    // The filter stays while its results are opened, and is cleared when another directory is
    // selected.
    browser.click_selector(&billing).await;
    wait_for_shown(&browser, "changed").await;
    wait_for_focus(&browser, &row_selector("tree", "/values/billing")).await;
    assert_eq!(
        browser.count(&row_selector("tree", "/values/mail")).await,
        0
    );

    browser
        .click_selector(&row_selector("tree", "/zookeeper"))
        .await;
    browser.find(&row_selector("tree", "/values/mail")).await;
    assert!(!browser.location().await.contains("q="));
    browser.close().await;
}

#[tokio::test]
async fn bookmarks_and_recent_paths_lead_back_to_znodes() {
    const BOOKMARKS: &str = "[data-testid=bookmarks] a";
    const RECENT: &str = "[data-testid=recent-paths] a";
    const TREE_TOP: &str = "return document.querySelector('.t-tree').getBoundingClientRect().top";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/again", b"its own data").await;
    for name in ["a", "b", "c"] {
        zookeeper::put(&client, &format!("/again/{name}"), b"").await;
    }
    fixture.console.wait_for_znode("/again/c").await;

    open_screen(&browser, &fixture.console, "tree").await;
    browser.find(ROWS).await;
    let top = browser.script(TREE_TOP).await;
    browser.fill("filter", "/again/a").await;
    browser.press_key(Key::Enter).await;
    browser.click("bookmark-button").await;

    for path in ["/again/b", "/again/c"] {
        browser.click_selector(&row_selector("tree", path)).await;
    }
    browser
        .wait_for_attributes(RECENT, "data-path", &["/again/b"])
        .await;
    assert_eq!(browser.script(TREE_TOP).await, top, "the tree has moved");
    check_appearance(&browser, "bookmarks").await;

    // Another tab has added a bookmark and left a damaged entry.
    let change_storage = "const key = Object.keys(localStorage).find(key => key.startsWith('zooscope.paths'));
        const stored = JSON.parse(localStorage[key]);
        localStorage[key] = JSON.stringify({...stored, bookmarks: [...stored.bookmarks, 7, '/again']});
        dispatchEvent(new StorageEvent('storage', {key}))";
    browser.script(change_storage).await;
    browser
        .wait_for_attributes(BOOKMARKS, "data-path", &["/again/a", "/again"])
        .await;

    // The search of the top bar lists bookmarks and recent znodes, so they are two key presses away
    // on any page.
    open_screen(&browser, &fixture.console, "locks").await;
    open_finder(&browser).await;
    browser
        .wait_for_texts("#found", &["/again/a\nBookmark", "/again/c\nRecent"])
        .await;
    browser.press_key(Key::Enter).await;
    wait_for_focus(&browser, &row_selector("tree", "/again/a")).await;

    // Without storage, a change still works and comes with a warning.
    browser
        .script("Storage.prototype.setItem = () => { throw new Error('blocked') }")
        .await;
    browser.click("bookmark-button").await;
    browser.wait_for_text("body", "until you reload").await;
    browser
        .wait_for_attributes(BOOKMARKS, "data-path", &["/again"])
        .await;

    check_phone(&browser).await;
    browser.close().await;
}

/// Checks the tree on a phone. There a tap on a folder only opens or closes it, because its details
/// would replace the tree.
async fn check_phone(browser: &Browser) {
    let folder = row_selector("tree", "/again");
    browser.set_width(390).await;
    browser.click_selector(".back-link").await;

    for is_open in ["false", "true"] {
        browser.click_selector(&format!("{folder} .name")).await;
        browser
            .wait_for_attribute(&folder, "aria-expanded", is_open)
            .await;
    }

    browser
        .click_selector(&format!("{folder} [data-testid=tree-details]"))
        .await;
    wait_for_shown(browser, "its own data").await;
    browser.click("tab-children").await;
    wait_for_rows(browser, "child", &["/again/a", "/again/b", "/again/c"]).await;
}

async fn wait_for_mark(browser: &Browser, path: &str, mark: &str) {
    let selector = format!("{} {MARK}", row_selector("tree", path));
    browser.wait_for_text(&selector, mark).await;
}

/// Moves the pointer off the tree. While it is on a row, no rows above it are added or removed.
async fn leave_rows(browser: &Browser) {
    browser
        .move_mouse(".explorer-head h1", [0.1, 0.1], false)
        .await;
}

async fn toggle(browser: &Browser, path: &str) {
    browser
        .click_selector(&format!("{} .twist", row_selector("tree", path)))
        .await;
}
