//! Releasing a lock.

use harness::browser::Browser;
use harness::{ObjectState, Peer, zookeeper};
use serde_json::json;
use zookeeper_client::{Acls, LockOptions, LockPrefix};

use crate::FIXTURE;
use crate::helpers::{
    CHANGED, EXECUTE, NEWEST_TOAST, PLAN_DIALOG, RELEASE_BUTTON, close_plan, confirm_plan,
    open_screen, plan_text, row_selector, wait_for_focus,
};

const LOCK: &str = "/release/lock";
const HOLDER: &str = "[data-testid=holder]";
const WAITER: &str = "[data-testid=waiter]";
const MISSING: &str = "[data-testid=plan-missing]";

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "one release from start to end")]
async fn released_lock_passes_to_next_waiter() {
    let fixture = FIXTURE.get().await;
    let connect = fixture.zookeeper.connect();
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let sessions = kazoo
        .queue_for_lock(&observer, LOCK, &["ann", "bob", "cid"])
        .await;

    open_screen(&browser, &fixture.console, "locks?q=/release/").await;
    let lock = row_selector("lock", LOCK);
    browser.wait_for_text(&lock, "ann").await;
    browser.click_selector(&lock).await;
    browser.wait_for_text(HOLDER, "ann").await;
    browser.wait_for_texts(WAITER, &["bob", "next"]).await;
    assert_eq!(browser.count(WAITER).await, 2);

    let holder = browser.attribute(HOLDER, "data-path").await.unwrap();

    browser.click_selector(RELEASE_BUTTON).await;
    // The name of the next holder comes from the stream, so it may appear later than the plan,
    // which comes from a request.
    browser
        .wait_for_exact_text("[data-testid=plan-next] .party-name", "bob")
        .await;
    let plan = plan_text(&browser).await;
    assert!(
        plan.contains(&holder) && plan.contains(&sessions[0]),
        "the deleted znode: {plan}"
    );
    // The text of the dialog has no space between the label "Next" and the name.
    assert!(plan.contains("Nextbob"), "the next holder: {plan}");
    assert!(
        !browser.is_enabled(EXECUTE).await,
        "reason and confirmation are missing"
    );
    assert_dialog_fits_screen(&browser).await;

    browser
        .wait_for_exact_text(MISSING, "Tick the box to accept the risk.")
        .await;
    browser
        .wait_for_exact_text("[data-testid=plan-cluster]", harness::console::CLUSTER)
        .await;
    browser
        .wait_for_text("[data-testid=plan-options]", "Stop the client")
        .await;
    let dialog = browser.text(PLAN_DIALOG).await;
    let (summary, _) = dialog.split_once("Details").unwrap();
    assert!(summary.split_whitespace().count() <= 60, "{summary}");
    assert!(!summary.contains("/zooscope"), "{summary}");
    assert_eq!(browser.count("[data-testid=plan-ticket]").await, 0);

    // A kazoo holder cannot be asked to release, and the console cannot stop its process, so only
    // the forced release can be chosen.
    let choices = browser
        .attributes(".release-option input", "data-testid")
        .await;
    assert_eq!(choices, ["plan-option-force"]);

    browser.click("plan-option-force").await;
    browser.fill("plan-confirm", "lock").await;
    browser.fill("plan-reason", "x").await;
    browser
        .wait_for_exact_text(MISSING, "A reason needs at least 3 characters.")
        .await;
    browser
        .fill("plan-reason", "stuck since the deployment")
        .await;
    browser.wait_until_enabled(EXECUTE, true).await;

    for wrong in ["yes", "lock2", "loc"] {
        browser.fill("plan-confirm", wrong).await;
        browser.wait_until_enabled(EXECUTE, false).await;
        browser.wait_for_text(MISSING, "not lock").await;
    }

    // Nothing was done.
    zookeeper::wait_for_children(&observer, LOCK, 3).await;

    let audit = confirm_plan(&browser, "stuck since the deployment", "lock").await;
    assert_eq!(
        kazoo
            .wait_for_state("bob", ObjectState::Holding)
            .await
            .session,
        sessions[1]
    );
    assert!(
        observer.check_stat(&holder).await.unwrap().is_none(),
        "the holder's znode is gone"
    );

    zookeeper::wait_for_children(&observer, LOCK, 2).await;
    let (marker, _) = observer
        .get_data(&format!("/zooscope/ops/{audit}"))
        .await
        .unwrap();
    assert!(marker.starts_with(b"committed release\n"), "{marker:?}");

    browser
        .wait_for_text(
            NEWEST_TOAST,
            "The previous holder, ann, may still be running.",
        )
        .await;
    let link = browser
        .attribute("[data-testid=toast-session]", "href")
        .await;
    assert!(link.unwrap().contains(&sessions[0]));
    browser.wait_for_text(HOLDER, "bob").await;
    assert_eq!(browser.count(WAITER).await, 1);

    holder_releases_during_review(&browser, &kazoo).await;
    release_from_list(&browser, &connect).await;

    // The toast with the first warning belongs to the page of its lock, so it disappears when that
    // page is left.
    browser
        .wait_until_gone(&format!(".toast [data-id={audit:?}]"))
        .await;
    browser.close().await;
}

/// The dialog fits on a screen of 1440×900, and the focus is on the safest option.
async fn assert_dialog_fits_screen(browser: &Browser) {
    browser.set_width(1440).await;
    for part in [
        "plan-holder",
        "plan-next",
        "plan-reason",
        "plan-confirm",
        "plan-execute",
    ] {
        let script = format!(
            "const part = document.querySelector('[data-testid={part}]').getBoundingClientRect(); \
             const at = document.elementFromPoint(part.x + part.width / 2, part.y + part.height / 2); \
             return part.top >= 0 && part.bottom <= innerHeight && at.closest('[data-testid={part}]') !== null"
        );

        assert_eq!(
            browser.script(&script).await,
            json!(true),
            "{part} is visible"
        );
    }

    let overflow = "const read = document.querySelector('.sheet-read'); return read.scrollHeight - read.clientHeight";
    assert_eq!(
        browser.script(overflow).await,
        json!(0),
        "the dialog needs no scrolling"
    );
    wait_for_focus(browser, "[data-testid=plan-option-force]").await;
    assert_eq!(browser.count("dialog input:checked").await, 0);
}

/// The holder releases the lock while the operator reads the plan.
async fn holder_releases_during_review(browser: &Browser, kazoo: &Peer) {
    browser.click_selector(RELEASE_BUTTON).await;
    plan_text(browser).await;
    browser.fill("plan-reason", "stuck again").await;
    browser.click("plan-option-force").await;
    browser.fill("plan-confirm", "lock").await;
    browser.wait_until_enabled(EXECUTE, true).await;
    kazoo.release("bob").await.unwrap();
    browser
        .wait_for_text(CHANGED, "Your action was not executed")
        .await;
    assert!(!browser.is_enabled(EXECUTE).await, "the plan has changed");

    browser
        .wait_for_attribute("[data-testid=plan-details]", "open", "true")
        .await;

    kazoo.wait_for_state("cid", ObjectState::Holding).await;

    browser.click("plan-look-again").await;
    browser.wait_for_text(PLAN_DIALOG, "Holder\ncid").await;
    browser.wait_until_gone(CHANGED).await;
    assert!(!browser.is_enabled(EXECUTE).await);

    close_plan(browser).await;
    assert_eq!(
        kazoo.report().await.get("cid").unwrap().state,
        ObjectState::Holding
    );
}

/// Releases a lock of another library from the list.
async fn release_from_list(browser: &Browser, connect: &str) {
    const OTHER: &str = "/release/other";

    let first = zookeeper::client(connect).await;
    let second = zookeeper::client(connect).await;
    zookeeper::put(&first, OTHER, b"").await;

    let options = || LockOptions::new(Acls::anyone_all());
    let prefix = || LockPrefix::new_curator(OTHER, "lock-").unwrap();
    let holder = first.lock(prefix(), b"one", options()).await.unwrap();
    let waiting = tokio::spawn(async move {
        second
            .lock(prefix(), b"two", options())
            .await
            .map(|lock| lock.lock_path().to_owned())
    });
    browser
        .click_selector("[data-testid=lock-page] [data-key=Escape]")
        .await;

    let lock = row_selector("lock", OTHER);
    browser.wait_for_text(&lock, "one").await;
    browser
        .wait_for_exact_text(&format!("{lock} [data-testid=waiter-count]"), "1")
        .await;
    browser
        .click_selector(&format!("{lock} [data-testid=release-button]"))
        .await;
    confirm_plan(browser, "the holder hangs", "other").await;

    let acquired = waiting.await.unwrap().unwrap();
    assert_ne!(acquired, holder.lock_path());
}
