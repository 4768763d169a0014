//! Responses that arrive after the page has moved on. A panic fails `Browser::close`.

use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Fixture, Peer, TIMEOUT, eventually, zookeeper};
use serde_json::json;

use crate::FIXTURE;
use crate::editor::wait_for_shown;
use crate::helpers::{
    PLAN_DIALOG, RELEASE_BUTTON, SIGN_IN_FORM, open_as, open_finder, open_screen, short_pause,
    start_with_users, wait_for_rows, wait_until_done,
};

/// Runs `trigger`, and holds back the first response whose URL contains `url`.
async fn hold_response(browser: &Browser, url: &str, trigger: impl Future<Output = ()>) {
    let script = format!(
        "const fetch = window.fetch;
        window.fetch = async request => {{
            const response = await fetch(request);
            if (request.url.includes('{url}') && !window.deliver) await new Promise(resolve => window.deliver = resolve);
            return response;
        }}"
    );
    browser.script(&script).await;
    trigger.await;

    eventually("the response is held", TIMEOUT, async || {
        browser
            .script_as::<bool>("return !!window.deliver")
            .await
            .then_some(())
            .ok_or("no response")
    })
    .await;
}

async fn deliver_response(browser: &Browser) {
    browser.script("window.deliver()").await;
    short_pause().await;
}

#[tokio::test]
async fn late_answer_for_an_old_key_is_never_shown() {
    const RECORD_PATHS: &str = "window.shown = new Set();
        new MutationObserver(() => {
            for (const row of document.querySelectorAll('[data-testid=search-row]')) shown.add(row.dataset.path);
        }).observe(document.body, { childList: true, subtree: true, attributes: true })";

    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    for path in ["/ant", "/bee", "/cat"] {
        zookeeper::put(&client, path, b"").await;
    }
    fixture.console.wait_for_znode("/cat").await;
    open_screen(&browser, &fixture.console, "search").await;
    browser.script(RECORD_PATHS).await;

    // A pause between two keys would search for a part of the text.
    browser.find_id("filter").await;
    let search = async |text: &str| {
        let paste = format!(
            "const field = document.querySelector('[data-testid=filter]');
            field.value = {text:?};
            field.dispatchEvent(new Event('input', {{bubbles: true}}))"
        );
        browser.script(&paste).await;
    };

    // The page sends the new query without waiting for the response to the old one.
    hold_response(&browser, "q=ant", search("ant")).await;
    search("bee").await;
    wait_for_rows(&browser, "search", &["/bee"]).await;

    // Deliver the late response, and search again. Once the page shows the new results, it has also
    // processed the late response.
    browser.script("window.deliver()").await;
    search("cat").await;
    wait_for_rows(&browser, "search", &["/cat"]).await;

    let shown: Vec<String> = browser.script_as("return [...window.shown]").await;
    assert_eq!(shown, ["/bee", "/cat"]);
    browser.close().await;
}

#[tokio::test]
async fn finder_does_not_open_a_lock_of_an_earlier_query() {
    const FIRST: &str = "/late-finder/first";
    const WANTED: &str = "/late-finder/wanted";

    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo.hold_lock("ann", FIRST).await;
    kazoo.hold_lock("bob", WANTED).await;
    for lock in [FIRST, WANTED] {
        fixture.console.wait_for_holder(lock).await;
    }

    open_screen(&browser, &fixture.console, "overview").await;
    open_finder(&browser).await;
    browser.type_keys("late-finder").await;
    browser.wait_for_texts("#found", &[FIRST, WANTED]).await;

    // Hold back what the page sends on the stream, so that Enter is pressed while the finder still
    // shows the results of the shorter query.
    let hold_messages = "const send = WebSocket.prototype.send;
        window.held = [];
        WebSocket.prototype.send = function (message) { held.push([this, message.slice()]); };
        window.deliver = () => {
            WebSocket.prototype.send = send;
            for (const [socket, message] of held) socket.send(message);
        }";
    browser.script(hold_messages).await;
    browser.type_keys("/wanted").await;
    let has_asked =
        "return held.some(([, message]) => new TextDecoder().decode(message).includes('/wanted'))";
    browser.wait_for_script(has_asked, json!(true)).await;

    browser.press_key(Key::Enter).await;
    browser.script("window.deliver()").await;
    browser.find_id("lock-page").await;
    let location = browser.location().await;
    assert!(location.contains(WANTED), "{location}");
    browser.close().await;
}

#[tokio::test]
async fn sign_out_finishes_although_the_stream_ends_first() {
    const RECORD_REFUSAL: &str = "const fetch = window.fetch;
        window.fetch = async request => {
            const response = await fetch(request);
            window.isRefused ||= response.status === 401;
            return response;
        }";

    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    open_as(&browser, &fixture.console, "ann", "locks").await;
    browser.ignore_failed_requests("/api/");
    browser.script(RECORD_REFUSAL).await;

    browser.click("person").await;
    hold_response(&browser, "/logout", browser.click("sign-out")).await;
    // The sign-out has ended the stream, so the page asks for its user and gets a 401. It must stay
    // where it is until the response to the sign-out arrives.
    let is_refused = "return window.isRefused || !window.deliver";
    browser.wait_for_script(is_refused, json!(true)).await;
    short_pause().await;
    assert_eq!(browser.location().await, "/c/test/locks");

    browser.script("window.deliver()").await;
    browser.find(SIGN_IN_FORM).await;
    browser.close().await;
}

#[tokio::test]
async fn old_data_does_not_replace_new_data() {
    // The stream carries only the beginning of data this long, so the page shows the data that it
    // has fetched over HTTP.
    let value = |name: &str| "#\n".repeat(40_000) + name;

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    let write = async |name: &str| {
        client
            .set_data("/late", value(name).as_bytes(), None)
            .await
            .unwrap();
    };

    zookeeper::put(&client, "/late", value("first").as_bytes()).await;
    open_screen(&browser, &fixture.console, "tree?path=/late").await;
    wait_for_shown(&browser, "first").await;
    short_pause().await;

    hold_response(&browser, "/node?", write("second")).await;
    write("third").await;
    short_pause().await;
    deliver_response(&browser).await;

    wait_for_shown(&browser, "third").await;
    short_pause().await;
    assert!(browser.editor_text("editor-text").await.ends_with("third"));
    browser.close().await;
}

#[tokio::test]
async fn recipe_is_removed_after_leaving_the_page() {
    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    let recipe = json!({"name": "ours", "path": "/ours", "kind": "mutex", "members": ".*"});
    fixture
        .console
        .sign_in("bob")
        .await
        .post("/recipes", &recipe)
        .await;
    open_as(&browser, &fixture.console, "bob", "settings").await;
    browser.click("setting-edit").await;
    hold_response(&browser, "/recipes/ours", browser.click("setting-remove")).await;
    browser.click_selector(".rail-item[href$=queues]").await;
    browser.find_id("queues-page").await;
    deliver_response(&browser).await;
    browser.find_id("toast-lead").await;

    browser.close().await;
}

/// Starts the release of a lock that needs a step-up, which means that the user must enter the
/// password again. Types the password, but does not submit it.
async fn start_step_up() -> (Fixture, Peer, Browser) {
    let rules = "[[policy]]\npath = '/**'\nrequire = { step_up = '4s' }\n";
    let fixture = start_with_users(rules).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo.hold_lock("worker", "/lock").await;
    open_as(&browser, &fixture.console, "ann", "lock?path=/lock").await;

    let sign_in_is_old = tokio::time::sleep(Duration::from_secs(5));
    browser.click_selector(RELEASE_BUTTON).await;
    browser.fill("plan-reason", "the worker hangs").await;
    browser.click("plan-option-force").await;
    browser.fill("plan-confirm", "lock").await;
    sign_in_is_old.await;
    browser.click("plan-execute").await;
    browser
        .fill("prove-password", harness::user::PASSWORD)
        .await;

    (fixture, kazoo, browser)
}

#[tokio::test]
async fn step_up_survives_a_reload_of_the_user() {
    // A step-up ends the stream, and the page reloads the current user whenever the stream ends.
    const RELOAD_DURING_STEP_UP: &str = "const fetch = window.fetch;
        window.fetch = async request => {
            if (request.url.endsWith('/step-up')) await new Promise(resolve => {
                window.send = resolve;
                dispatchEvent(new PageTransitionEvent('pageshow', {persisted: true}));
            });
            const response = await fetch(request);
            window.isReloaded ||= !!window.send && request.url.endsWith('/session');
            return response;
        }";

    let (fixture, _kazoo, browser) = start_step_up().await;
    browser.ignore_failed_requests("/api/");
    browser.script(RELOAD_DURING_STEP_UP).await;
    browser.click("prove-execute").await;
    browser
        .wait_for_script("return window.isReloaded", json!(true))
        .await;
    short_pause().await;

    browser.script("window.send()").await;
    wait_until_done(&browser).await;
    zookeeper::wait_for_children(&fixture.client().await, "/lock", 0).await;
    browser.close().await;
}

#[tokio::test]
async fn cancelled_release_ignores_a_late_step_up() {
    let (fixture, _kazoo, browser) = start_step_up().await;
    hold_response(&browser, "/step-up", browser.click("prove-execute")).await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(PLAN_DIALOG).await;
    browser.clear_console_errors().await;
    deliver_response(&browser).await;

    assert_eq!(
        fixture
            .client()
            .await
            .list_children("/lock")
            .await
            .unwrap()
            .len(),
        1
    );
    browser.close().await;
}

#[tokio::test]
async fn older_audit_entries_load_after_a_filter_change() {
    const SCROLL_TO_END: &str = "document.querySelector('.t-audit').scrollTop = 1e6";

    let fixture = Fixture::start().await;
    let browser = Browser::start().await;

    // Write more entries than the 200 that fit on one page.
    for _ in 0..210 {
        assert_eq!(
            fixture
                .console
                .post("/recipes", &json!({"path": "/a", "hold_s": 9}))
                .await
                .status,
            200
        );
    }

    open_screen(&browser, &fixture.console, "audit").await;
    browser
        .wait_for_attribute(".t-audit", "aria-rowcount", "201")
        .await;
    hold_response(&browser, "after=", async {
        browser.script(SCROLL_TO_END).await;
    })
    .await;
    browser
        .click_selector("[data-testid=audit-outcome] [value=done]")
        .await;
    deliver_response(&browser).await;
    browser.script(SCROLL_TO_END).await;
    browser
        .wait_for_attribute(".t-audit", "aria-rowcount", "211")
        .await;

    browser.close().await;
}
