//! Actions and jobs that need the approval of a second person.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::queue_fixture::{count_items, create_items};
use harness::{Console, Fixture, ObjectState, zookeeper};
use zooscope_protocol::Action;

use crate::appearance::check_appearance;
use crate::editor::wait_for_shown;
use crate::helpers::{
    CHANGED, EXECUTE, PLAN_DIALOG, RELEASE_BUTTON, open_as, open_screen, start_with_users,
    wait_for_input_plan, wait_until_done, wait_until_job_done, wait_until_live,
};
use crate::znodes::MENU_BUTTON;

const RULES: &str = "[[policy]]\npath = '/two/**'\nrequire = { approvals = 1 }\n";
const MARKERS: &str = "for the console's markers";
const REQUEST: &str = "[data-testid=plan-request]";
const CARD: &str = "[data-testid=approval]";
const APPROVE: &str = "[data-testid=approval] [data-testid=approval-approve]";
const PROGRESS: &str = "[data-testid=job-progress]";

/// Opens the lock as `ann`, and the approvals as another user.
async fn open_two_browsers(console: &Console, approver: &str) -> (Browser, Browser) {
    let ann = Browser::start().await;
    let other = Browser::start().await;
    // An approval card reloads its plan when the znodes change. If the execution caused that
    // change, the plan no longer exists and the request fails. The requester has such a card too.
    ann.ignore_failed_requests("/plans/");
    other.ignore_failed_requests("/plans/");

    open_as(&ann, console, "ann", "lock?path=/two/lock").await;
    open_as(&other, console, approver, "approvals").await;
    (ann, other)
}

/// Requests approval to release the lock on the page, and returns the request's id.
async fn request_approval(browser: &Browser, reason: &str) -> String {
    browser.click_selector(RELEASE_BUTTON).await;
    browser.wait_for_text(PLAN_DIALOG, "second person").await;

    // The note about commit markers is in the folded details, so it is not part of the visible
    // text.
    let has_note =
        format!("return document.querySelector({PLAN_DIALOG:?}).textContent.includes({MARKERS:?})");
    browser.wait_for_script(&has_note, true.into()).await;
    browser.fill("plan-reason", reason).await;
    browser.click("plan-option-force").await;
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
    let creation = "[[policy]]\npath = '/apps/**'\nrequire = { approvals = 1 }\n\
                    allow = { operator = ['create'] }\n";
    let fixture = start_with_users(&format!("{RULES}{creation}")).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    let sessions = kazoo
        .queue_for_lock(&observer, "/two/lock", &["one", "two"])
        .await;

    let (ann, eve) = open_two_browsers(&fixture.console, "eve").await;
    eve.wait_for_text("main", "No pending approvals").await;

    request_approval(&ann, "stuck since the deployment").await;
    eve.find(CARD).await;
    ann.click("approval-withdraw").await;
    eve.wait_for_text("main", "No pending approvals").await;

    // The open dialog can ask again.
    ann.wait_until_enabled(EXECUTE, true).await;
    ann.click("plan-execute").await;
    ann.wait_for_attribute(REQUEST, "data-state", "waiting")
        .await;
    let id = ann.attribute(REQUEST, "data-id").await.unwrap();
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
    wait_until_done(&ann).await;
    assert_eq!(
        kazoo
            .wait_for_state("two", ObjectState::Holding)
            .await
            .session,
        sessions[1]
    );

    eve.wait_for_text("main", "No pending approvals").await;
    zookeeper::put(&observer, "/apps", b"").await;
    create_with_approval(&fixture.console, &ann, &eve).await;
    assert!(observer.check_stat("/apps/new").await.unwrap().is_some());

    ann.close().await;
    eve.close().await;
}

/// The requirements, the request and its approval all appear in the dialog that has the fields.
async fn create_with_approval(console: &Console, ann: &Browser, eve: &Browser) {
    open_screen(ann, console, "tree?path=/apps").await;
    ann.click_selector(MENU_BUTTON).await;
    ann.click("znode-create").await;
    ann.fill("create-name", "new").await;

    let plan = wait_for_input_plan(ann, &["Creates a znode"]).await;
    assert!(!plan.contains(MARKERS), "it is the second write: {plan}");
    ann.wait_for_texts(PLAN_DIALOG, &["second person", "Enter a reason."])
        .await;

    ann.fill("plan-reason", "a new service").await;
    ann.click("plan-execute").await;
    eve.click_selector(APPROVE).await;
    ann.wait_for_attribute(REQUEST, "data-state", "approved")
        .await;
    ann.click("plan-execute").await;
    wait_until_done(ann).await;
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

    // A different reason creates a new request. It is listed for its requester, who cannot approve
    // it.
    ann.fill("plan-reason", "the team agreed").await;
    ann.click("plan-execute").await;
    ann.wait_for_attribute(REQUEST, "data-state", "waiting")
        .await;
    // The stream can deliver the approval request before the HTTP response arrives. Escape does
    // nothing until the response is there.
    ann.wait_for_text(EXECUTE, "Ask for approval").await;
    ann.press_key(Key::Escape).await;
    ann.wait_until_gone(PLAN_DIALOG).await;
    ann.open(&fixture.console.url("/c/test/approvals")).await;
    wait_until_live(&ann).await;

    let waiting = format!("{CARD}[data-state=waiting]");
    ann.wait_for_text(&waiting, "the team agreed").await;
    assert_eq!(
        ann.count(APPROVE).await,
        0,
        "users cannot approve their own requests"
    );

    let rejected = format!("{CARD}[data-state=rejected]");
    ann.screenshot("approvals-own").await;
    ann.click_selector(&format!("{rejected} [data-testid=approval-withdraw]"))
        .await;
    bob.wait_until_gone(&rejected).await;

    // bob approves the request while the requester's dialog is closed.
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
    wait_until_done(&ann).await;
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

    ann.find(CHANGED).await;
    ann.ignore_failed_requests("/plans");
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
    wait_for_shown(&browser, "old value").await;
    browser.close().await;
}

/// Fills in the open dialog of a job, and asks for approval.
async fn request_job(requester: &Browser, reason: &str) {
    requester.fill("plan-reason", reason).await;
    requester.wait_for_text(EXECUTE, "Ask for approval").await;
    requester.click("plan-execute").await;
    requester
        .wait_for_attribute(REQUEST, "data-state", "waiting")
        .await;
}

async fn approve_job(approver: &Browser, texts: &[&str]) {
    approver.wait_for_texts(CARD, texts).await;
    approver.click_selector(APPROVE).await;
    approver
        .wait_for_attribute(CARD, "data-state", "approved")
        .await;
}

#[tokio::test]
async fn job_delete_is_requested_approved_stopped_and_undone() {
    let fixture = start_with_users(RULES).await;
    let console = &fixture.console;
    let observer = fixture.client().await;
    create_items(&observer, "/two/queue", "item", 120).await;
    console
        .sign_in("bob")
        .await
        .wait_for_items("/two/queue", 120)
        .await;
    let before = count_items(&observer, &["/two/queue"]).await;

    let bob = Browser::start().await;
    let eve = Browser::start().await;
    open_as(&bob, console, "bob", "queue?path=/two/queue").await;
    open_as(&eve, console, "eve", "approvals").await;

    bob.click("item-mark").await;
    bob.click("job-all").await;
    bob.click("job-delete").await;
    request_job(&bob, "nobody reads these").await;
    check_appearance(&bob, "job-waiting").await;

    eve.wait_for_attribute("[data-testid=job-plan]", "data-count", "120")
        .await;
    for browser in [&bob, &eve] {
        browser
            .wait_for_count("[data-testid=job-selection] li", 5)
            .await;
        browser
            .wait_for_text("[data-testid=job-selection]", "115 more")
            .await;
    }
    check_appearance(&eve, "approvals-job").await;

    // The approval request stays open after its dialog is closed.
    bob.click("plan-cancel").await;
    approve_job(&eve, &["Delete znodes in", "bob", "nobody reads these"]).await;
    bob.click_selector(".rail-item[href$=approvals]").await;
    bob.click_selector(&format!(
        "{CARD}[data-state=approved] [data-testid=approval-open]"
    ))
    .await;
    bob.wait_for_attribute(REQUEST, "data-state", "approved")
        .await;

    // The job waits before the second of its three batches.
    console.arm_failpoint("batch", 2);
    bob.click("plan-execute").await;
    console.wait_for_failpoint().await;

    for browser in [&bob, &eve] {
        browser
            .wait_for_exact_text("[data-testid=job-done]", "50")
            .await;
    }
    check_appearance(&bob, "job-running").await;
    check_appearance(&eve, "approvals-running").await;

    bob.click("job-stop").await;
    bob.wait_for_attribute(PROGRESS, "data-state", "stopping")
        .await;
    console.disarm_failpoint();

    bob.wait_for_attribute(PROGRESS, "data-state", "stopped")
        .await;
    // The stop takes effect after the second batch of 50 items.
    bob.wait_for_exact_text("[data-testid=job-to-do]", "20")
        .await;
    assert_eq!(count_items(&observer, &["/two/queue"]).await.len(), 20);
    check_appearance(&bob, "job-stopped").await;

    // The undo needs an approval of its own.
    bob.click("plan-undo").await;
    bob.wait_for_attribute("dialog [data-testid=job-plan]", "data-count", "100")
        .await;
    request_job(&bob, "the wrong queue").await;
    approve_job(&eve, &["Restore znodes in", "the wrong queue"]).await;

    bob.wait_until_enabled(EXECUTE, true).await;
    bob.click("plan-execute").await;
    wait_until_job_done(&bob).await;
    assert_eq!(count_items(&observer, &["/two/queue"]).await, before);

    eve.wait_for_text("main", "No pending approvals").await;
    bob.close().await;
    eve.close().await;
}

/// Opens the dialog that deletes all three items of a new queue, as `bob`.
async fn review_deletion(fixture: &Fixture, queue: &str) -> Browser {
    create_items(&fixture.client().await, queue, "item", 3).await;
    let api = fixture.console.sign_in("bob").await;
    api.wait_for_items(queue, 3).await;

    let bob = Browser::start().await;
    open_as(
        &bob,
        &fixture.console,
        "bob",
        &format!("queue?path={queue}"),
    )
    .await;
    bob.click("item-mark").await;
    bob.click("job-all").await;
    bob.click("job-delete").await;
    bob
}

#[tokio::test]
async fn job_that_starts_without_the_stream_is_followed() {
    let fixture = start_with_users(RULES).await;
    let bob = review_deletion(&fixture, "/one/queue").await;
    bob.fill("plan-reason", "nobody reads these").await;
    bob.wait_until_enabled(EXECUTE, true).await;

    // After the click, the page can read no more frames of the stream, but HTTP still works.
    bob.script(
        "window.realData = Object.getOwnPropertyDescriptor(MessageEvent.prototype, 'data');
         Object.defineProperty(MessageEvent.prototype, 'data', { get: () => new ArrayBuffer(0) });
         document.querySelector('[data-testid=plan-execute]').click();",
    )
    .await;
    bob.wait_for_text(PROGRESS, "Connection lost").await;
    bob.click("plan-close").await;
    bob.wait_until_gone(PLAN_DIALOG).await;

    bob.script("Object.defineProperty(MessageEvent.prototype, 'data', window.realData);")
        .await;
    bob.click("toast-details").await;
    bob.wait_for_attribute(PROGRESS, "data-state", "done").await;

    // The browser may log the closed connections.
    bob.ignore_failed_requests("/api/");
    bob.close().await;
}

#[tokio::test]
async fn discarded_request_for_a_job_is_planned_again() {
    let fixture = start_with_users(RULES).await;
    let bob = review_deletion(&fixture, "/two/queue").await;
    request_job(&bob, "nobody reads these").await;
    bob.click("plan-cancel").await;

    let eve = fixture.console.sign_in("eve").await;
    let requests = eve.operations().await;
    eve.decide(&requests[0], "approve").await.unwrap();

    bob.click_selector(".rail-item[href$=approvals]").await;
    bob.click_selector(&format!(
        "{CARD}[data-state=approved] [data-testid=approval-open]"
    ))
    .await;
    bob.wait_for_attribute(REQUEST, "data-state", "approved")
        .await;

    // Reloading the policy removes the approval request, just as its expiry would.
    let rule = "[[policy]]\npath = '/other/**'\nrequire = { reason = true }\n";
    fixture.console.add_rules(rule).await;
    bob.wait_until_gone(REQUEST).await;
    bob.wait_until_enabled(EXECUTE, true).await;
    bob.click("plan-execute").await;

    bob.click("plan-look-again").await;
    request_job(&bob, "still nobody").await;

    // The browser logs the refusal of the old plan.
    bob.clear_console_errors().await;
    bob.close().await;
}
