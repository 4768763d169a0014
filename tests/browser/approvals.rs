//! Actions that need the approval of a second person.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Console, ObjectState, zookeeper};
use zooscope_protocol::Action;

use crate::appearance::check_appearance;
use crate::helpers::{
    CHANGED, EXECUTE, OUTCOME, PLAN_DIALOG, RELEASE_BUTTON, open_as, short_pause, start_with_users,
    wait_until_live,
};

const RULES: &str = "[[policy]]\npath = '/two/**'\nrequire = { approvals = 1 }\n";
const REQUEST: &str = "[data-testid=plan-request]";
const CARD: &str = "[data-testid=approval]";
const APPROVE: &str = "[data-testid=approval] [data-testid=approval-approve]";

/// Opens the lock as `ann`, and the approvals as another user.
async fn open_two_browsers(console: &Console, approver: &str) -> (Browser, Browser) {
    let ann = Browser::start().await;
    let other = Browser::start().await;
    open_as(&ann, console, "ann", "lock?path=/two/lock").await;
    open_as(&other, console, approver, "approvals").await;
    (ann, other)
}

/// Requests approval to release the lock on the page, and returns the request's id.
async fn request_approval(browser: &Browser, reason: &str) -> String {
    browser.click_selector(RELEASE_BUTTON).await;
    browser.wait_for_text(PLAN_DIALOG, "second person").await;
    browser.fill("plan-reason", reason).await;
    browser.fill("plan-confirm", "lock").await;
    browser.wait_for_text(EXECUTE, "Ask for approval").await;
    browser.click("plan-execute").await;
    browser
        .wait_for_attribute(REQUEST, "data-state", "waiting")
        .await;

    browser
        .attribute(REQUEST, "data-id")
        .await
        .unwrap_or_default()
}

#[tokio::test]
async fn approved_release_is_executed_by_requester() {
    let fixture = start_with_users(RULES).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    let sessions = kazoo
        .queue_for_lock(&observer, "/two/lock", &["one", "two"])
        .await;

    let (ann, eve) = open_two_browsers(&fixture.console, "eve").await;
    eve.wait_for_text("main", "No pending approvals").await;

    let id = request_approval(&ann, "stuck since the deployment").await;
    assert!(!ann.is_enabled(EXECUTE).await, "it is not approved yet");
    ann.wait_for_texts(REQUEST, &["another approver", "expires in"])
        .await;
    check_appearance(&ann, "sheet-waiting").await;

    // The other user sees the request without reloading.
    eve.wait_for_attribute(CARD, "data-id", &id).await;
    eve.wait_for_texts(
        CARD,
        &[
            "ann",
            "stuck since the deployment",
            "/two/lock",
            "Effects",
            &sessions[0],
        ],
    )
    .await;

    let count = ".rail-item[href$=approvals] .rail-count";
    eve.wait_for_attribute(count, "title", "1 request waits for you")
        .await;
    eve.wait_for_attribute("[data-testid=approval-now]", "data-changed", "false")
        .await;
    check_appearance(&eve, "approvals").await;
    eve.fill("approval-why", "seen by me as well").await;
    eve.click_selector(APPROVE).await;
    eve.wait_for_attribute(CARD, "data-state", "approved").await;

    // An approval executes nothing.
    zookeeper::wait_for_children(&observer, "/two/lock", 2).await;

    ann.wait_for_attribute(REQUEST, "data-state", "approved")
        .await;
    ann.wait_for_texts(REQUEST, &["eve", "seen by me"]).await;
    ann.wait_until_enabled(EXECUTE, true).await;
    ann.click("plan-execute").await;
    ann.wait_for_attribute(OUTCOME, "data-outcome", "done")
        .await;
    assert_eq!(
        kazoo
            .wait_for_state("two", ObjectState::Holding)
            .await
            .session,
        sessions[1]
    );

    eve.wait_for_text("main", "No pending approvals").await;
    ann.close().await;
    eve.close().await;
}

#[tokio::test]
async fn rejection_shows_person_and_reason() {
    let fixture = start_with_users(RULES).await;
    let kazoo = fixture.kazoo().await;
    kazoo.hold_lock("one", "/two/lock").await;

    let (ann, bob) = open_two_browsers(&fixture.console, "bob").await;
    let id = request_approval(&ann, "I am in a hurry").await;
    bob.wait_for_attribute(CARD, "data-id", &id).await;
    assert!(
        !bob.is_enabled("[data-testid=approval-reject]").await,
        "a rejection needs a reason"
    );

    bob.fill("approval-why", "call the team first").await;
    bob.click("approval-reject").await;
    ann.wait_for_attribute(REQUEST, "data-state", "rejected")
        .await;
    ann.wait_for_texts(REQUEST, &["bob", "call the team"]).await;
    assert!(!ann.is_enabled(EXECUTE).await);

    ann.screenshot("sheet-rejected").await;

    // A different reason creates a new request. It is listed for its requester, who cannot approve it.
    ann.fill("plan-reason", "the team agreed").await;
    ann.click("plan-execute").await;
    ann.wait_for_attribute(REQUEST, "data-state", "waiting")
        .await;
    ann.press_key(Key::Escape).await;
    ann.wait_until_gone(PLAN_DIALOG).await;
    ann.open(&fixture.console.url("/c/test/approvals")).await;
    wait_until_live(&ann).await;

    let waiting = format!("{CARD}[data-state=waiting]");
    ann.wait_for_text(&waiting, "the team agreed").await;
    assert!(
        !ann.is_enabled(&format!("{waiting} [data-testid=approval-approve]"))
            .await,
        "users cannot approve their own requests"
    );

    // Approved while the dialog is closed.
    bob.wait_for_text(&waiting, "the team agreed").await;
    bob.click_selector(&format!("{waiting} [data-testid=approval-approve]"))
        .await;

    let approved = format!("{CARD}[data-state=approved]");
    ann.click_selector(&format!("{approved} [data-testid=approval-open]"))
        .await;
    ann.wait_for_attribute(REQUEST, "data-state", "approved")
        .await;
    ann.fill("plan-confirm", "lock").await;
    ann.click("plan-execute").await;
    ann.wait_for_attribute(OUTCOME, "data-outcome", "done")
        .await;
    ann.close().await;
    bob.close().await;
}

#[tokio::test]
async fn changed_lock_cannot_be_approved() {
    let fixture = start_with_users(RULES).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    kazoo
        .queue_for_lock(&observer, "/two/lock", &["one", "two"])
        .await;

    let (ann, eve) = open_two_browsers(&fixture.console, "eve").await;
    let id = request_approval(&ann, "stuck since the deployment").await;
    eve.wait_for_attribute(CARD, "data-id", &id).await;
    eve.wait_until_enabled(APPROVE, true).await;
    kazoo.release("one").await.expect("the lock is released");
    kazoo.wait_for_state("two", ObjectState::Holding).await;
    eve.wait_for_attribute("[data-testid=approval-now]", "data-changed", "true")
        .await;
    eve.wait_until_enabled(APPROVE, false).await;
    eve.screenshot("approvals-changed").await;

    // The browser logs the refusal of the old plan.
    ann.find(CHANGED).await;
    short_pause().await;
    ann.clear_console_errors().await;
    ann.close().await;
    eve.close().await;
}

#[tokio::test]
async fn request_about_a_znode_links_to_the_tree() {
    let fixture = start_with_users(RULES).await;
    let browser = Browser::start().await;
    zookeeper::put(&fixture.client().await, "/two/config", b"old value").await;

    let bob = fixture.console.sign_in("bob").await;
    let plan = bob
        .wait_for_plan(&Action::Delete(bob.wait_for_target("/two/config").await))
        .await;
    assert_eq!(bob.post_confirmation(&plan, "key").await.status, 202);

    open_as(&browser, &fixture.console, "eve", "approvals").await;
    browser
        .click_selector(&format!("{CARD} .request-head a"))
        .await;
    browser
        .wait_for_text("[data-testid=node-panel]", "old value")
        .await;
    browser.close().await;
}
