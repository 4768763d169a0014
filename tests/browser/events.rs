//! The watch events beside the tree.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Fixture, ObjectState, Peer, zookeeper};
use serde_json::json;
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{confirm_plan, open_screen, press, row_paths, row_selector, tab_to};

/// Selects the event rows about znodes. It skips the rows about the connection, which have no path.
const CHANGES: &str = "[data-testid=event-row][data-path]";
const NEW_EVENTS: &str = "[data-testid=new-events]";
const SKIPPED: &str = "[data-testid=events-skipped]";

/// A script that returns the event rows as `KIND PATH: SUMMARY (DETAIL)`, the newest first. It
/// removes the parts that vary between runs: durations, kazoo's UUIDs, and the note on how a
/// session ended.
const READ_CHANGES: &str = r"
    return [...document.querySelectorAll('[data-testid=event-row][data-path]')].map(row => {
        const [kind, path, summary, detail] = ['.event-kind', '.c-path', '.event-summary', '.event-detail']
            .map(cell => row.querySelector(cell).textContent);
        return `${kind} ${path}${summary && `: ${summary}`}${detail && ` (${detail})`}`
            .replace(/[0-9a-f]{32}|[0-9a-f]{4}…/, '').replace(/[\d.]+\sm?s\b/g, 'N s').replace(', which was closed', '');
    })";

/// A script that returns the rows of the tree as `[path, mark]`, except the rows of deleted znodes.
const READ_MARKS: &str = r"
    return [...document.querySelectorAll('[data-testid=tree-row][data-path]')]
        .map(row => [row.dataset.path.replace(/[0-9a-f]{32}/, ''), row.querySelector('[data-testid=tree-mark]')?.textContent ?? ''])
        .filter(([, mark]) => mark !== 'deleted')";

/// The page of `/shop`, and all rows that it must have so far.
struct ShopPage<'a> {
    browser: &'a Browser,
    /// The expected event rows, the newest first.
    rows: Vec<&'static str>,
}

impl ShopPage<'_> {
    /// Waits until exactly these rows were added to the list. `added` has the oldest row first.
    /// When this returns, the mirror has read the znodes of the rows.
    async fn expect_rows(&mut self, added: &[&'static str]) {
        // The list renders only the rows that are in view.
        const COMPARED_ROWS: usize = 8;

        self.rows.splice(..0, added.iter().rev().copied());
        let expected = &self.rows[..self.rows.len().min(COMPARED_ROWS)];

        let read = async || {
            let mut rows: Vec<String> = self.browser.script_as(READ_CHANGES).await;
            rows.truncate(COMPARED_ROWS);
            rows
        };
        self.browser
            .wait_for_value("the list of events", expected, read)
            .await;
    }

    /// Waits until a directory and its children have the expected marks, given from top to bottom
    /// as `NAME: MARK`.
    async fn expect_marks(&self, directory: &str, expected: &[&str]) {
        let read = async || {
            let rows: Vec<(String, String)> = self.browser.script_as(READ_MARKS).await;
            let describe = |(path, mark): &(String, String)| {
                let (parent, name) = path.rsplit_once('/')?;
                (path == directory || parent == directory).then(|| format!("{name}: {mark}"))
            };
            rows.iter().filter_map(describe).collect::<Vec<_>>()
        };
        self.browser.wait_for_value(directory, expected, read).await;
    }

    async fn expect_mark(&self, path_end: &str, expected: &str) {
        let mark =
            format!("[data-testid=tree-row][data-path$={path_end:?}] [data-testid=tree-mark]");
        self.browser.wait_for_text(&mark, expected).await;
    }
}

#[tokio::test]
async fn kazoo_clients_are_followed_step_by_step() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    // The tree page starts with the events of the root.
    open_screen(&browser, &fixture.console, "tree").await;
    browser.find_id("pause-button").await;
    zookeeper::put(&client, "/shop", b"").await;
    wait_for_newest(&browser, "/shop").await;

    browser.click_selector(&row_selector("tree", "/shop")).await;
    browser.wait_for_text("h1.path-title", "shop").await;
    move_pointer_away(&browser).await;
    let mut page = ShopPage {
        browser: &browser,
        rows: Vec::new(),
    };
    page.expect_rows(&["created /shop"]).await;

    change_value(&mut page, &client).await;
    pass_lock(&mut page, &client, &kazoo).await;
    pass_items(&mut page, &kazoo).await;
    end_session(&mut page, &client, &kazoo).await;

    open_handover(&browser).await;
    browser.close().await;
}

async fn change_value(page: &mut ShopPage<'_>, client: &Client) {
    zookeeper::put(client, "/shop/config", br#"{"batch": 20, "retries": 3}"#).await;
    page.expect_rows(&[r#"created config: {"batch": 20, "retries": 3}"#])
        .await;
    page.browser.expand_folder("/shop").await;
    page.expect_mark("/config", "new").await;

    zookeeper::put(client, "/shop/config", br#"{"batch": 20, "retries": 5}"#).await;
    page.expect_rows(&[r#"changed config: "retries": 3 → 5 (Version 1)"#])
        .await;
    page.expect_mark("/config", "changed").await;
}

async fn pass_lock(page: &mut ShopPage<'_>, client: &Client, kazoo: &Peer) {
    const LOCK: &str = "/shop/stock";

    zookeeper::put(client, LOCK, b"").await;
    page.expect_rows(&["created stock"]).await;

    for (worker, row) in [
        (
            "worker-a",
            "created stock/__lock__0000000000: worker-a holds the lock (It was free)",
        ),
        (
            "worker-b",
            "created stock/__lock__0000000001: worker-b waits (Next in line)",
        ),
        (
            "worker-c",
            "created stock/__lock__0000000002: worker-c waits (Number 2 in line)",
        ),
    ] {
        kazoo.create_client(worker, "Lock", LOCK, json!({})).await;
        kazoo.start_acquiring(worker).await;
        page.expect_rows(&[row]).await;
    }

    page.browser.expand_folder(LOCK).await;
    let marks = [
        "stock: 2 waiting",
        "__lock__0000000000: worker-a holds",
        "__lock__0000000001: worker-b waits",
        "__lock__0000000002: worker-c waits",
    ];
    page.expect_marks(LOCK, &marks).await;

    kazoo.wait_for_state("worker-a", ObjectState::Holding).await;
    kazoo.release("worker-a").await.unwrap();
    page.expect_mark("__lock__0000000000", "deleted").await;
    page.expect_rows(&[
        "deleted stock/__lock__0000000000: The lock passes from worker-a to worker-b (Held for N s; worker-b waited N s)",
    ])
    .await;

    let marks = [
        "stock: 1 waiting",
        "__lock__0000000001: worker-b holds",
        "__lock__0000000002: worker-c waits",
    ];
    page.expect_marks(LOCK, &marks).await;
}

/// Passes items through a queue. kazoo's claims carry no client name, so the console names each
/// consumer after the lock contender of the same session.
async fn pass_items(page: &mut ShopPage<'_>, kazoo: &Peer) {
    const QUEUE: &str = "/shop/jobs";

    for (worker, object) in [("worker-a", "a"), ("worker-b", "b"), ("worker-c", "c")] {
        kazoo
            .create(worker, object, "LockingQueue", QUEUE, json!({}))
            .await;
    }

    // kazoo creates the directories when a queue is first used.
    kazoo.command(json!({"do": "length", "object": "a"})).await;
    page.expect_rows(&["created jobs", "created jobs/taken", "created jobs/entries"])
        .await;

    kazoo.put("a", r#"{"order": 7}"#).await;
    kazoo.put("a", r#"{"order": 8}"#).await;
    page.expect_rows(&[
        r#"created jobs/entries/entry-100-0000000000: Item added {"order": 7} (1 in the queue)"#,
        r#"created jobs/entries/entry-100-0000000001: Item added {"order": 8} (2 in the queue)"#,
    ])
    .await;

    let [first, second] = [
        "entries/entry-100-0000000000",
        "entries/entry-100-0000000001",
    ];
    page.browser.expand_folder(QUEUE).await;
    page.browser.expand_folder("/shop/jobs/entries").await;
    page.expect_mark(QUEUE, "2 items").await;
    page.expect_mark(first, "next").await;
    page.expect_mark(second, "new").await;

    kazoo.take("b").await;
    page.expect_rows(&[
        "created jobs/taken/entry-100-0000000000: worker-b takes entry-100-0000000000",
    ])
    .await;
    page.expect_mark(first, "taken by worker-b").await;
    page.expect_mark(second, "next").await;

    kazoo.take("c").await;
    page.expect_rows(&[
        "created jobs/taken/entry-100-0000000001: worker-c takes entry-100-0000000001",
    ])
    .await;
    page.expect_mark(second, "taken by worker-c").await;

    assert!(kazoo.finish("b").await);
    page.expect_mark(first, "deleted").await;
    page.expect_rows(&[
        "deleted jobs/entries/entry-100-0000000000: Item left, taken by worker-b (After N s; 1 in the queue)",
        "deleted jobs/taken/entry-100-0000000000: worker-b no longer has entry-100-0000000000 (After N s)",
    ])
    .await;
    assert_eq!(
        page.browser.accessibility_problems().await,
        Vec::<String>::new()
    );

    assert!(kazoo.finish("c").await);
    page.expect_rows(&[
        "deleted jobs/entries/entry-100-0000000001: Item left, taken by worker-c (After N s; the queue is empty)",
        "deleted jobs/taken/entry-100-0000000001: worker-c no longer has entry-100-0000000001 (After N s)",
    ])
    .await;
}

/// Ends a session that has znodes in two directories. The console asks the servers how a session
/// ended only if znodes of two directories disappear at once.
async fn end_session(page: &mut ShopPage<'_>, client: &Client, kazoo: &Peer) {
    const LOCK: &str = "/shop/till";

    zookeeper::put(client, LOCK, b"").await;
    page.expect_rows(&["created till"]).await;
    kazoo
        .create("worker-c", "till", "Lock", LOCK, json!({}))
        .await;
    kazoo.hold("till").await;
    page.expect_rows(&["created till/__lock__0000000000: worker-c holds the lock (It was free)"])
        .await;

    kazoo
        .command(json!({"do": "end", "client": "worker-c"}))
        .await;
    let mut rows = [
        "deleted stock/__lock__0000000002: worker-c stops waiting (Went with its session; waited N s)",
        "deleted till/__lock__0000000000: worker-c no longer holds the lock (Went with its session; held for N s; the lock is free)",
    ];

    // ZooKeeper deletes the znodes of a session in any order. The console learns the cause of the
    // deletions later, which adds no row.
    let read_newest = async || {
        let shown: Vec<String> = page.browser.script_as(READ_CHANGES).await;
        match &shown[..] {
            [newest, older, ..]
                if rows.contains(&newest.as_str()) && rows.contains(&older.as_str()) =>
            {
                Ok(newest.clone())
            }
            _ => Err(shown),
        }
    };
    if page
        .browser
        .wait_for("both znodes are gone", read_newest)
        .await
        == rows[0]
    {
        rows.reverse();
    }
    page.expect_rows(&rows).await;

    let marks = ["stock: held", "__lock__0000000001: worker-b holds"];
    page.expect_marks("/shop/stock", &marks).await;
}

/// Finds the event of a handover by its description, and opens its details. At that handover,
/// `worker-c` was still waiting.
async fn open_handover(browser: &Browser) {
    browser.fill("event-filter", "passes worker-b").await;
    browser.wait_for_count(CHANGES, 1).await;
    browser.click_selector(CHANGES).await;

    let details = [
        "/shop/stock/",
        "Ephemeral, session",
        "zxid",
        "Show the lock at this moment",
    ];
    browser
        .wait_for_texts("[data-testid=event-details]", &details)
        .await;
    check_appearance(browser, "event-details").await;

    browser.click("event-moment").await;
    browser
        .wait_for_text("[data-testid=holder]", "worker-b")
        .await;
    browser
        .wait_for_text("[data-testid=waiter]", "worker-c")
        .await;
}

#[tokio::test]
async fn busy_list_is_paused_held_and_filtered() {
    // This test has its own fixture, because each event about the connection of the shared one
    // would be counted.
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/busy/oldest", b"").await;
    zookeeper::create_children(&client, "/busy", "n", 1_100, b"").await;
    zookeeper::put(&client, "/busy/newest", b"").await;

    open_screen(&browser, &fixture.console, "tree?path=/busy").await;
    wait_for_newest(&browser, "/busy/newest").await;
    browser
        .wait_for_text(SKIPPED, "Showing the newest 1,000 events; 1")
        .await;

    // Only the events below the selected znode are counted.
    let before = row_paths(&browser, "event").await;
    browser.click("pause-button").await;
    browser
        .wait_for_attribute("[data-testid=pause-button]", "aria-pressed", "true")
        .await;
    for number in 0..5 {
        zookeeper::put(&client, &format!("/busy-neighbour/{number}"), b"").await;
        zookeeper::put(&client, &format!("/busy/paused-{number}"), b"").await;
    }
    browser
        .wait_for_exact_text(NEW_EVENTS, "5 new events")
        .await;
    assert_eq!(row_paths(&browser, "event").await, before);

    browser.click("pause-button").await;
    wait_for_newest(&browser, "/busy/paused-4").await;
    browser.wait_until_gone(NEW_EVENTS).await;

    let before = row_paths(&browser, "event").await;
    assert_eq!(before[1], "/busy/paused-3");
    browser.move_mouse(CHANGES, [0.4, 0.5], false).await;
    zookeeper::put(&client, "/busy/pointed", b"").await;
    browser.wait_for_exact_text(NEW_EVENTS, "1 new event").await;
    assert_eq!(row_paths(&browser, "event").await, before);

    move_pointer_away(&browser).await;
    wait_for_newest(&browser, "/busy/pointed").await;

    browser.fill("event-filter", "created oldest").await;
    browser
        .wait_for_attributes(CHANGES, "data-path", &["/busy/oldest"])
        .await;
    browser.wait_for_exact_text(SKIPPED, "").await;
    browser.close().await;
}

#[tokio::test]
async fn events_stay_open_when_their_znode_is_deleted() {
    const PATH: &str = "/passing-directory";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, b"").await;
    fixture.console.wait_for_znode(PATH).await;
    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    wait_for_newest(&browser, PATH).await;

    // The page may still be reading the znode.
    browser.ignore_failed_requests(&format!("/node?path={PATH}&"));
    client.delete(PATH, None).await.unwrap();
    browser
        .wait_for_texts("[data-testid=node-panel]", &["Znode deleted", "Pause"])
        .await;

    zookeeper::put(&client, PATH, b"").await;
    browser
        .wait_for_attributes(CHANGES, "data-kind", &["created", "deleted", "created"])
        .await;
    browser.close().await;
}

#[tokio::test]
async fn change_event_opens_its_diff() {
    const PATH: &str = "/changes/limits";
    const CHANGE: &str = "[data-testid=earlier-values] details[open]";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, b"max=1\nmin=0\n").await;
    fixture.console.wait_for_version(PATH, 0).await;

    for (version, data) in [(1, b"max=2\nmin=0\n"), (2, b"max=3\nmin=0\n")] {
        client.set_data(PATH, data, None).await.unwrap();
        fixture.console.wait_for_version(PATH, version).await;
    }

    let screen = format!("tree?path={PATH}&tab=events");
    open_screen(&browser, &fixture.console, &screen).await;
    browser
        .wait_for_attributes(CHANGES, "data-kind", &["changed", "changed", "created"])
        .await;

    tab_to(&browser, &format!("{CHANGES} ~ {CHANGES}")).await;
    browser.press_key(Key::Enter).await;
    browser
        .wait_for_texts(
            "[data-testid=event-details]",
            &["max=1 → 2", "Show the change"],
        )
        .await;
    press(&browser, "event-znode").await;

    let is_first_change =
        |text: &str| text.contains("max=1") && text.contains("max=2") && !text.contains("max=3");
    browser
        .wait_until_text(CHANGE, "the first change", is_first_change)
        .await;
    browser
        .wait_for("the change is in view", async || {
            let top =
                format!("return document.querySelector({CHANGE:?}).getBoundingClientRect().top");
            let top = browser.script(&top).await.as_f64().unwrap_or(f64::MAX);
            if (0.0..900.0).contains(&top) {
                Ok(())
            } else {
                Err(top)
            }
        })
        .await;

    browser
        .click_selector(&format!("{CHANGE} [data-testid=restore-value]"))
        .await;
    confirm_plan(&browser, "the first limit was right", "").await;
    assert_eq!(client.get_data(PATH).await.unwrap().0, b"max=1\nmin=0\n");

    browser
        .wait_for_text("[data-testid=earlier-values]", "Version 3")
        .await;

    // An opened change stays open when a write moves it down.
    let fold = |number: u32| format!("[data-testid=earlier-values] details:nth-of-type({number})");
    browser.wait_for_text(&fold(3), "Version 1").await;
    browser
        .click_selector(&format!("{} summary", fold(2)))
        .await;
    browser.wait_for_text(&fold(2), "max=3").await;
    client
        .set_data(PATH, b"max=4\nmin=0\n", None)
        .await
        .unwrap();
    browser.wait_for_text(&fold(4), "Version 1").await;
    browser
        .wait_for_texts(&fold(3), &["Version 2", "max=3"])
        .await;
    browser
        .click_selector(&format!("{} summary", fold(3)))
        .await;
    browser.wait_for_count(CHANGE, 1).await;

    // The diff stays when the znode is deleted.
    client.delete(PATH, None).await.unwrap();
    let panel = "[data-testid=node-panel]";
    browser
        .wait_for_texts(panel, &["Znode deleted", "Last known value", "max=4"])
        .await;
    browser
        .wait_until_text(CHANGE, "the first change", is_first_change)
        .await;
    open_screen(
        &browser,
        &fixture.console,
        &format!("tree?path={PATH}&change=1"),
    )
    .await;

    browser
        .wait_for_text("[data-testid=change-missing]", "no longer has")
        .await;

    // History opens on the action, which leads to its audit entry.
    let action = "[data-testid=history-row][data-kind=action]";
    browser.click_selector(".rail a[title=History]").await;
    browser.find(action).await;
    browser.fill("filter", "no such entry").await;
    browser.wait_for_text("main", "No results").await;
    browser.fill("filter", PATH).await;
    browser
        .wait_for_texts(action, &["changed", "the first limit was right"])
        .await;
    assert_eq!(browser.accessibility_problems().await, Vec::<String>::new());
    browser.click_selector(&format!("{action} a")).await;
    browser.find("[data-testid=audit-page]").await;
    browser.close().await;
}

async fn wait_for_newest(browser: &Browser, path: &str) {
    browser.wait_for_attribute(CHANGES, "data-path", path).await;
}

/// Moves the pointer away, because the rows of the tree and of the events stand still while it is
/// over them.
async fn move_pointer_away(browser: &Browser) {
    browser.move_mouse("h1", [0.1, 0.1], false).await;
}
