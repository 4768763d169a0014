//! Steps that many browser tests share.

use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::console::CLUSTER;
use harness::user::PASSWORD;
use harness::{Console, Fixture};

pub(crate) const CONNECTION_STATE: &str = "[data-testid=connection-state]";
pub(crate) const RELEASE_BUTTON: &str = "[data-testid=lock-page] [data-testid=release-button]";
const FORCE: &str = "[data-testid=plan-option-force]";
pub(crate) const EXECUTE: &str = "[data-testid=plan-execute]";
/// The notice that appears if the plan has changed since the dialog was opened.
pub(crate) const CHANGED: &str = "[data-testid=plan-changed]";
/// The result of an action that has failed or is incomplete. A success is a toast.
pub(crate) const OUTCOME: &str = "[data-testid=plan-outcome]";
pub(crate) const NEWEST_TOAST: &str = "[data-testid=toast]:last-child";
pub(crate) const PLAN_DIALOG: &str = "[data-testid=plan-dialog]";

pub(crate) async fn open_screen(browser: &Browser, console: &Console, screen: &str) {
    if let Some(key) = console.key_for_proxy() {
        browser.open(&console.url(&format!("/?key={key}"))).await;
    }

    browser
        .open(&console.url(&format!("/c/{CLUSTER}/{screen}")))
        .await;
    wait_until_live(browser).await;
}

pub(crate) async fn wait_until_live(browser: &Browser) {
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "live")
        .await;
}

pub(crate) fn row_selector(kind: &str, path: &str) -> String {
    format!("[data-testid={kind}-row][data-path={path:?}]")
}

/// Clicks an element with this `data-testid` in a row.
pub(crate) async fn click_in_row(browser: &Browser, kind: &str, path: &str, id: &str) {
    browser
        .click_selector(&format!("{} [data-testid={id}]", row_selector(kind, path)))
        .await;
}

/// Returns the paths of the rows of this kind, from top to bottom.
pub(crate) async fn row_paths(browser: &Browser, kind: &str) -> Vec<String> {
    browser
        .attributes(&format!("[data-testid={kind}-row]"), "data-path")
        .await
}

pub(crate) async fn wait_for_rows(browser: &Browser, kind: &str, paths: &[impl AsRef<str>]) {
    let paths: Vec<&str> = paths.iter().map(AsRef::as_ref).collect();
    browser
        .wait_for_attributes(&format!("[data-testid={kind}-row]"), "data-path", &paths)
        .await;
}

/// The text of the plan dialog, including the folded technical details.
pub(crate) async fn plan_text(browser: &Browser) -> String {
    browser.find_id("plan-reason").await;
    browser
        .script_as(&format!(
            "return document.querySelector({PLAN_DIALOG:?}).textContent"
        ))
        .await
}

/// Waits until a dialog with input fields shows the plan for the current input, and that plan
/// contains all `parts`.
pub(crate) async fn wait_for_input_plan(browser: &Browser, parts: &[&str]) -> String {
    browser
        .wait_for_texts("[data-testid=input-plan][aria-busy=false]", parts)
        .await
}

/// Fills in the plan dialog, executes the plan, and returns the audit id.
pub(crate) async fn confirm_plan(browser: &Browser, reason: &str, confirmation: &str) -> String {
    submit_plan(browser, reason, confirmation).await;
    wait_until_done(browser).await
}

pub(crate) async fn submit_plan(browser: &Browser, reason: &str, confirmation: &str) {
    browser.fill("plan-reason", reason).await;

    // Click the checkbox only if it is not checked yet, because a second click would clear it.
    if browser.count(&format!("{FORCE}:not(:checked)")).await > 0 {
        browser.click_selector(FORCE).await;
    }
    if needs_confirmation(browser).await {
        browser.fill("plan-confirm", confirmation).await;
    }

    browser.click("plan-execute").await;
}

async fn needs_confirmation(browser: &Browser) -> bool {
    browser.count("[data-testid=plan-confirm]").await > 0
}

/// Waits until the dialog has closed and a success toast has appeared. Returns the audit id in the
/// toast.
pub(crate) async fn wait_until_done(browser: &Browser) -> String {
    browser.wait_until_gone(PLAN_DIALOG).await;

    let link = format!("{NEWEST_TOAST}[data-outcome=done] [data-testid=audit-id]");
    browser.find(&link).await;
    browser.attribute(&link, "data-id").await.unwrap()
}

/// Presses Undo in the newest toast, and returns the audit id of the undo.
pub(crate) async fn undo_from_toast(browser: &Browser) -> String {
    tab_to(browser, &format!("{NEWEST_TOAST} [data-testid=toast-lead]")).await;
    browser.press_key(Key::Enter).await;
    browser.wait_for_text(NEWEST_TOAST, "Restored").await;
    wait_until_done(browser).await
}

pub(crate) async fn confirm_job(browser: &Browser) {
    browser.find_id("job-plan").await;
    browser.fill("plan-reason", "a test").await;
    if needs_confirmation(browser).await {
        let confirmation = browser.text(&format!("{PLAN_DIALOG} .expected")).await;
        browser.fill("plan-confirm", &confirmation).await;
    }
    browser.click("plan-execute").await;
}

/// Confirms the job in the plan dialog, and waits until it is done.
pub(crate) async fn run_job(browser: &Browser) {
    confirm_job(browser).await;
    wait_until_job_done(browser).await;
}

/// Waits until the dialog has closed and the toast of a successful job has appeared.
pub(crate) async fn wait_until_job_done(browser: &Browser) {
    browser.wait_until_gone(PLAN_DIALOG).await;
    browser
        .find(&format!("{NEWEST_TOAST} [data-testid=toast-details]"))
        .await;
}

/// Presses Undo in the toast of a job, and waits until the znodes are restored.
pub(crate) async fn undo_job(browser: &Browser) {
    browser.click("toast-lead").await;
    browser.wait_for_text(NEWEST_TOAST, "Restored").await;
}

/// The confirmation text for `evict`.
pub(crate) fn session_suffix(session: &str) -> &str {
    &session[session.len() - 8..]
}

/// Sleeps long enough for a test to conclude that something does not happen.
pub(crate) async fn short_pause() {
    tokio::time::sleep(Duration::from_millis(500)).await;
}

/// Checks that the focus is inside an element that matches `selector`. The error is the HTML of the
/// element that has the focus instead.
pub(crate) async fn has_focus(browser: &Browser, selector: &str) -> Result<(), String> {
    let script = format!(
        "const here = document.activeElement; \
         return here.closest({selector:?}) ? null : here.outerHTML.slice(0, 200)"
    );
    match browser.script(&script).await.as_str() {
        None => Ok(()),
        Some(other) => Err(other.to_owned()),
    }
}

pub(crate) async fn wait_for_focus(browser: &Browser, selector: &str) {
    browser
        .wait_for(&format!("{selector} has the focus"), async || {
            has_focus(browser, selector).await
        })
        .await;
}

pub(crate) async fn tab_to(browser: &Browser, selector: &str) {
    press_until_focused(browser, Key::Tab.into(), selector).await;
}

/// Presses a key until the focus is in `selector`. It gives up after a number of presses, not after
/// a time, because a busy machine needs longer for each press.
pub(crate) async fn press_until_focused(browser: &Browser, key: char, selector: &str) {
    const MAX_KEYS: usize = 400;

    for _ in 0..MAX_KEYS {
        if has_focus(browser, selector).await.is_ok() {
            return;
        }
        browser.type_keys(&key.to_string()).await;
    }

    wait_for_focus(browser, selector).await;
}

/// Opens the search of the top bar with its shortcut.
pub(crate) async fn open_finder(browser: &Browser) {
    let event = "new KeyboardEvent('keydown', {key: 'k', ctrlKey: true, bubbles: true})";
    browser.script(&format!("dispatchEvent({event})")).await;
    wait_for_focus(browser, "[data-testid=finder]").await;
}

/// Moves the focus to a button or link, and presses Enter.
pub(crate) async fn press(browser: &Browser, id: &str) {
    type_into(browser, id, &Key::Enter.to_string()).await;
}

/// Moves the focus to a field, and types a text.
pub(crate) async fn type_into(browser: &Browser, id: &str, text: &str) {
    let selector = format!("[data-testid={id}]");
    browser.wait_until_enabled(&selector, true).await;
    tab_to(browser, &selector).await;
    browser.type_keys(text).await;
}

/// Fills in the plan dialog and executes the plan, with the keyboard alone.
pub(crate) async fn execute_by_keyboard(browser: &Browser, confirmation: &str) {
    type_into(browser, "plan-reason", "a test").await;
    if needs_confirmation(browser).await {
        type_into(browser, "plan-confirm", confirmation).await;
    }
    press(browser, "plan-execute").await;
    wait_until_done(browser).await;
}

pub(crate) async fn close_plan(browser: &Browser) {
    browser
        .click_selector(&format!("{PLAN_DIALOG} [aria-label=Close]"))
        .await;
    browser.wait_until_gone(PLAN_DIALOG).await;
}

pub(crate) async fn close_plan_by_keyboard(browser: &Browser) {
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(PLAN_DIALOG).await;
}

/// Selects the sign-in form. When the form appears, the sign-in page has already received its 401
/// response, which the browser logs as an error.
pub(crate) const SIGN_IN_FORM: &str = "[data-testid=sign-in] form";

/// Like [`Fixture::start_with_users`], for a production cluster.
pub(crate) async fn start_with_users(config: &str) -> Fixture {
    Fixture::start_with_users("", config, "environment = 'prod-eu'\nproduction = true\n").await
}

/// Opens a screen, signs in, and waits until the page is live.
pub(crate) async fn open_as(browser: &Browser, console: &Console, user: &str, screen: &str) {
    browser
        .open(&console.url(&format!("/c/{CLUSTER}/{screen}")))
        .await;
    sign_in(browser, user).await;
    wait_until_live(browser).await;
}

pub(crate) async fn sign_in(browser: &Browser, user: &str) {
    browser.find_id("sign-in-user").await;
    // The browser logs the 401 response.
    browser.clear_console_errors().await;
    wait_for_focus(browser, "[data-testid=sign-in-user]").await;
    browser
        .type_keys(&format!("{user}{}{PASSWORD}{}", Key::Tab, Key::Enter))
        .await;
    browser.wait_until_gone(SIGN_IN_FORM).await;
    browser.clear_console_errors().await;
}

pub(crate) async fn run_command(browser: &Browser, query: &str, first_row: &str) {
    open_finder(browser).await;
    browser.fill("finder", query).await;
    browser
        .wait_for_text("#found li:first-child", first_row)
        .await;
    browser.press_key(Key::Enter).await;
}
