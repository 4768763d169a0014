//! The options for a stuck lock: ask the holder, evict a session, fix.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, create_sequential};
use harness::{Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::json;
use tokio::sync::OnceCell;

use crate::appearance::check_appearance;
use crate::helpers::{
    CHANGED, EXECUTE, NEWEST_TOAST, OUTCOME, PLAN_DIALOG, close_plan, confirm_plan, open_screen,
    plan_text, session_suffix, submit_plan, tab_to,
};

const REVOKE: &str = "[data-testid=remedy][data-kind=revoke]";
const STOP: &str = "[data-testid=remedy][data-kind=stop]";
const RELEASE: &str = "[data-testid=remedy][data-kind=release]";

/// A hold limit of one second. The options appear only when the lock has a problem.
const LIMIT: &str = "[[recipe]]\npath = \"/remedies/listens\"\nhold_s = 1\n";

/// A server with an AdminServer, which reports watches.
async fn fixture() -> &'static Fixture {
    static FIXTURE: OnceCell<Fixture> = OnceCell::const_new();
    let options = || zookeeper::Options {
        admin_server: true,
        ..zookeeper::options()
    };
    FIXTURE
        .get_or_init(async || Fixture::start_with(options(), LIMIT).await)
        .await
}

#[tokio::test]
async fn revocable_holder_releases_on_request() {
    let fixture = fixture().await;
    let curator = fixture.curator().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let lock = "/remedies/listens";
    let mut sessions = Vec::new();

    for (name, options) in [
        (
            "listener",
            json!({"revocable": true, "releases_on_request": true}),
        ),
        ("plain", json!({})),
        ("last", json!({})),
    ] {
        sessions.push(
            curator
                .create_client(name, "InterProcessMutex", lock, options)
                .await,
        );
    }

    curator
        .queue_up(&observer, lock, &["listener", "plain", "last"])
        .await;

    open_screen(&browser, &fixture.console, &format!("lock?path={lock}")).await;
    browser
        .wait_for_attribute(REVOKE, "data-offered", "true")
        .await;

    let remedies = browser
        .attributes("[data-testid=remedy]", "data-kind")
        .await;
    assert_eq!(
        remedies,
        ["revoke", "stop", "release"],
        "safest option first"
    );

    assert_stop_names_client(&browser, &sessions[0]).await;

    let revoke_button = format!("{REVOKE} [data-testid=revoke-button]");
    tab_to(&browser, &revoke_button).await;
    browser.press_key(Key::Enter).await;

    let plan = plan_text(&browser).await;
    assert!(
        plan.contains("Ask the holder to release")
            && plan.contains("which decides when to release the lock"),
        "{plan}"
    );

    check_appearance(&browser, "sheet-ask").await;
    confirm_plan(&browser, "the nightly job must run", "listens").await;
    browser
        .wait_for_text(NEWEST_TOAST, "The holder released")
        .await;
    assert_eq!(browser.count("[data-testid=toast-caution]").await, 0);
    curator.wait_for_state("plain", ObjectState::Holding).await;

    // The next holder does not support revocation.
    let only_stop_and_force = ["stop", "release"];
    browser
        .wait_for_attributes("[data-testid=remedy]", "data-kind", &only_stop_and_force)
        .await;

    let release_text = browser.text(RELEASE).await;
    check_appearance(&browser, "remedies").await;
    browser
        .click_selector(&format!("{RELEASE} [data-testid=remedy-release-button]"))
        .await;

    let plan = plan_text(&browser).await;
    for text in [&release_text, &plan] {
        assert!(
            text.contains("Two clients may work at the same time"),
            "effects on the old holder: {text}"
        );
    }

    confirm_plan(&browser, "nobody answers", "listens").await;
    browser
        .wait_for_text(NEWEST_TOAST, "may still be running")
        .await;
    browser.wait_until_gone("[data-testid=remedies]").await;
    curator.wait_for_state("last", ObjectState::Holding).await;
    browser
        .wait_for_text(".lanes-marks", "Force-released")
        .await;
    browser.close().await;
}

async fn assert_stop_names_client(browser: &Browser, session: &str) {
    let stop = browser.wait_for_text(STOP, "127.0.0.1:").await;
    let link = browser
        .attribute("[data-testid=remedy-client]", "href")
        .await;
    assert!(
        link.unwrap().contains(session),
        "the client's session: {stop}"
    );
    assert_eq!(
        browser
            .count(&format!("{STOP} [aria-label='Copy address']"))
            .await,
        1,
        "{stop}"
    );
    assert_eq!(
        browser.count(&format!("{STOP} .action")).await,
        0,
        "the console cannot stop clients"
    );
}

#[tokio::test]
async fn evict_releases_all_but_excluded_locks() {
    let fixture = fixture().await;
    let curator = fixture.curator().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let session = curator.connect_client("holder").await;
    let paths = ["/remedies/one", "/remedies/two", "/remedies/odd"];

    for path in paths {
        curator
            .create("holder", path, "InterProcessMutex", path, json!({}))
            .await;
        curator.hold(path).await;
    }

    curator
        .create_client("waiter", "InterProcessMutex", paths[0], json!({}))
        .await;
    curator.start_acquiring("waiter").await;
    zookeeper::wait_for_children(&observer, paths[0], 2).await;

    // Curator sorts this foreign child first, so no client would acquire the lock after a release.
    zookeeper::put(&observer, "/remedies/odd/0", b"").await;

    open_screen(&browser, &fixture.console, &format!("session?id={session}")).await;
    browser
        .wait_for_count("[data-testid=session-holds]", 3)
        .await;
    browser.click("evict-button").await;

    let left = "[data-testid=plan-excluded]";
    let reason = browser.wait_for_text(left, "delete it first").await;
    assert!(reason.starts_with("/remedies/odd/"), "{reason}");

    let deleted = browser
        .attributes("[data-testid=plan-znode]", "data-path")
        .await;
    assert_eq!(deleted.len(), 2, "{deleted:?}");

    for path in &paths[..2] {
        assert!(
            deleted.iter().any(|znode| znode.starts_with(path)),
            "{path} in {deleted:?}"
        );
    }

    let plan = browser.text(PLAN_DIALOG).await;
    assert!(
        plan.contains(&session) && plan.contains("At /remedies/one"),
        "{plan}"
    );

    check_appearance(&browser, "sheet-evict").await;

    // A lock acquired during the review makes a new review necessary.
    curator
        .create(
            "holder",
            "late",
            "InterProcessMutex",
            "/remedies/late",
            json!({}),
        )
        .await;

    curator.hold("late").await;
    browser.find(CHANGED).await;
    assert!(!browser.is_enabled(EXECUTE).await);

    browser
        .wait_for_text("[data-testid=plan-znode].differs", "/remedies/late/")
        .await;
    browser.click("plan-look-again").await;
    browser.wait_until_gone(CHANGED).await;
    submit_plan(&browser, "its host hangs", session_suffix(&session)).await;

    // An incomplete result stays in the dialog.
    browser.wait_for_text(OUTCOME, "1 znode was left out").await;
    browser.find_id("plan-caution").await;
    close_plan(&browser).await;

    curator.wait_for_state("waiter", ObjectState::Holding).await;
    for (path, left) in [(paths[1], 0), ("/remedies/late", 0), (paths[2], 2)] {
        zookeeper::wait_for_children(&observer, path, left).await;
    }

    browser
        .wait_for_attributes("[data-testid=session-holds]", "data-path", &[paths[2]])
        .await;
    browser.close().await;
}

#[tokio::test]
async fn stuck_lock_is_fixed_from_its_finding() {
    let fixture = fixture().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let lock = "/remedies/readers";

    // kazoo before 2.9 leaves a reader like this: it is first in the queue, and watches the writer
    // behind it.
    let reader = fixture.client().await;
    zookeeper::put(&reader, lock, b"").await;

    let prefix = format!("{lock}/{}__rlock__", "5e".repeat(16));
    create_sequential(&reader, &EPHEMERAL_SEQUENTIAL, &prefix, b"old reader").await;
    kazoo
        .create_client("writer", "WriteLock", lock, json!({}))
        .await;
    kazoo.start_acquiring("writer").await;

    let members = zookeeper::wait_for_children(&reader, lock, 2).await;
    let writer = members
        .iter()
        .find(|name| name.contains("__lock__"))
        .unwrap();
    let (_, _, watcher) = reader
        .get_and_watch_data(&format!("{lock}/{writer}"))
        .await
        .unwrap();
    eventually("a fix is offered", TIMEOUT, async || {
        let fixes = fixture
            .console
            .lock(lock)
            .await
            .and_then(|lock| lock.fixes)
            .unwrap_or_default();
        if fixes.is_empty() { Err(()) } else { Ok(()) }
    })
    .await;

    open_screen(&browser, &fixture.console, &format!("lock?path={lock}")).await;
    let fix = "[data-testid=finding][data-code=watches_successor] [data-testid=fix]";
    browser
        .wait_for_texts(fix, &["kazoo before 2.9", writer])
        .await;
    check_appearance(&browser, "fix").await;
    browser
        .click_selector(&format!("{fix} [data-testid=fix-button]"))
        .await;
    browser
        .wait_for_texts(PLAN_DIALOG, &["old reader", writer])
        .await;
    confirm_plan(&browser, "an old kazoo", "readers").await;

    let event = tokio::time::timeout(TIMEOUT, watcher.changed()).await;
    assert!(event.is_ok(), "the reader is notified");
    browser.wait_until_gone("[data-testid=fix]").await;
    browser.close().await;
}
