//! Signing in, and what users with different roles see.

use fantoccini::key::Key;
use harness::browser::{Browser, SCREEN_WIDTHS};
use harness::user::PASSWORD;
use harness::zookeeper;
use serde_json::json;

use crate::appearance::check_appearance;
use crate::helpers::{
    PLAN_DIALOG, RELEASE_BUTTON, SIGN_IN_FORM, has_focus, open_as, open_screen, row_selector,
    sign_in, start_with_users, wait_until_done, wait_until_live,
};
use crate::znodes::MENU_BUTTON;

const ERROR: &str = "[data-testid=sign-in-said]";
const FROZEN: &str = "[data-testid=frozen]";

#[tokio::test]
pub(crate) async fn sign_in_returns_to_requested_url() {
    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    let url = "/c/test/locks?q=b%C3%BCro%20%26%20co&sort=held";
    browser.open(&fixture.console.url(url)).await;
    browser.find_id("sign-in-user").await;

    let page = browser.text("body").await;
    assert!(
        !page.contains(env!("CARGO_PKG_VERSION")) && !page.contains("vic"),
        "the page reveals nothing: {page}"
    );

    for (field, hint) in [
        ("sign-in-user", "username"),
        ("sign-in-password", "current-password"),
    ] {
        let found = browser
            .attribute(&format!("[data-testid={field}]"), "autocomplete")
            .await;
        assert_eq!(
            found.as_deref(),
            Some(hint),
            "password managers recognise the field"
        );
    }

    // Known and unknown names get the same message.
    let mut messages = Vec::new();
    for user in ["ann", "nobody"] {
        browser.fill("sign-in-user", user).await;
        browser.fill("sign-in-password", "not it").await;
        browser.press_key(Key::Enter).await;
        messages.push(
            browser
                .wait_until_text(ERROR, "the reason", |text| text.len() > 10)
                .await,
        );
        browser
            .wait_for("the password has the focus, and is empty", async || {
                has_focus(&browser, "[data-testid=sign-in-password]").await?;
                let value = browser.script("return document.activeElement.value").await;
                if value == json!("") {
                    Ok(())
                } else {
                    Err(value.to_string())
                }
            })
            .await;

        if user == "ann" {
            check_appearance(&browser, "sign-in").await;
        }
        browser.reload().await;
    }

    assert_eq!(messages[0], messages[1]);

    sign_in(&browser, "ann").await;
    wait_until_live(&browser).await;
    assert_eq!(browser.location().await, url);

    browser.wait_for_text("[data-testid=person]", "ann").await;

    browser.click("person").await;
    browser.click("sign-out").await;
    browser.find(SIGN_IN_FORM).await;
    browser.open(&fixture.console.url(url)).await;
    browser.find(SIGN_IN_FORM).await;
    browser.ignore_failed_requests("/api/");
    browser.close().await;
}

#[tokio::test]
pub(crate) async fn ended_session_returns_after_sign_in() {
    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    open_as(&browser, &fixture.console, "ann", "tree?path=/zookeeper").await;
    browser.find("[data-testid=person][aria-label^=ann]").await;
    browser.click("bookmark-button").await;

    // Bookmarks belong to their user.
    let logout = fixture.console.url("/api/v1/logout");
    for (user, bookmarks) in [("vic", 0), ("ann", 1)] {
        // The user signs out in another window.
        browser
            .script(&format!(
                "fetch('{logout}', {{method: 'POST', headers: {{'x-zooscope': '1'}}}})"
            ))
            .await;
        browser.find(SIGN_IN_FORM).await;
        sign_in(&browser, user).await;
        wait_until_live(&browser).await;
        assert_eq!(browser.location().await, "/c/test/tree?path=/zookeeper");

        browser
            .find(&format!("[data-testid=person][aria-label^={user}]"))
            .await;
        browser
            .wait_for_count("[data-testid=bookmarks] a", bookmarks)
            .await;
    }
    browser.close().await;
}

#[tokio::test]
async fn viewer_buttons_explain_missing_permission() {
    let fixture = start_with_users("").await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo.hold_lock("w", "/app/locks/billing").await;
    open_as(&browser, &fixture.console, "vic", "locks").await;

    let lock = row_selector("lock", "/app/locks/billing");
    browser.wait_for_text(&lock, "billing").await;
    browser.click_selector(&lock).await;
    browser.find(RELEASE_BUTTON).await;
    browser.wait_until_enabled(RELEASE_BUTTON, false).await;

    let reason = browser
        .attribute(RELEASE_BUTTON, "aria-description")
        .await
        .unwrap_or_default();
    assert!(
        reason.contains("viewer") && reason.contains("operator"),
        "{reason}"
    );

    open_screen(&browser, &fixture.console, "tree?path=/app").await;
    browser.find("[data-testid=create-button]:disabled").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.find("[data-testid=znode-copy-to]:disabled").await;
    browser.screenshot("znode-menu-viewer").await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone("[data-testid=znode-menu]").await;

    // The label shows the name of the environment, not only its colour.
    let label = "[data-testid=environment]";
    browser
        .wait_until_text(label, "the environment", |text| {
            text.to_lowercase().contains("prod-eu")
        })
        .await;
    assert_eq!(
        browser.attribute(label, "data-colour").await.as_deref(),
        Some("violet")
    );
    assert_eq!(browser.count(&format!("{label} svg")).await, 1);

    browser.set_width(SCREEN_WIDTHS[1]).await;
    browser.click("person").await;
    browser
        .wait_for_text("[data-testid=person-menu]", "viewer")
        .await;
    browser
        .wait_until_enabled("[data-testid=freeze-button]", false)
        .await;
    assert_eq!(
        browser.horizontal_overflow().await,
        0,
        "the page scrolls sideways"
    );
    browser.screenshot("person-390").await;

    browser.close().await;
}

#[tokio::test]
async fn freeze_disables_actions_for_all_users() {
    let fixture = start_with_users("").await;
    let kazoo = fixture.kazoo().await;
    let ann = Browser::start().await;
    let bob = Browser::start().await;
    kazoo.hold_lock("w", "/app/locks/billing").await;

    for (browser, name) in [(&ann, "ann"), (&bob, "bob")] {
        open_as(
            browser,
            &fixture.console,
            name,
            "lock?path=/app/locks/billing",
        )
        .await;
        browser.wait_until_enabled(RELEASE_BUTTON, true).await;
    }

    ann.click("person").await;
    ann.click("freeze-button").await;
    assert!(
        !ann.is_enabled("[data-testid=freeze-execute]").await,
        "a reason is needed"
    );

    ann.fill("freeze-reason", "two people at once").await;
    ann.click("freeze-execute").await;

    for browser in [&ann, &bob] {
        let banner = browser.wait_for_text(FROZEN, "two people at once").await;
        assert!(banner.contains("ann"), "{banner}");
        browser.wait_until_enabled(RELEASE_BUTTON, false).await;
        let reason = browser
            .attribute(RELEASE_BUTTON, "aria-description")
            .await
            .unwrap_or_default();
        assert!(reason.contains("two people at once"), "{reason}");
    }

    check_appearance(&ann, "frozen").await;
    // Operators may freeze, only administrators may unfreeze.
    assert!(!ann.is_enabled("[data-testid=unfreeze-button]").await);

    bob.click("unfreeze-button").await;
    bob.fill("freeze-reason", "it is over").await;
    bob.click("freeze-execute").await;

    for browser in [&ann, &bob] {
        browser.wait_until_gone(FROZEN).await;
        browser.wait_until_enabled(RELEASE_BUTTON, true).await;
    }
    ann.close().await;
    bob.close().await;
}

/// A script that holds back the next request for the timeline until a step-up has ended the old
/// session. That request then fails before the response to the step-up arrives.
const DELAY_TIMELINE: &str = "
    const send = window.fetch;
    window.fetch = async (target, options) => {
        const url = target.url ?? target;
        if (url.includes('/history/lock') && !window.sendTimeline) {
            return new Promise(answer => {
                window.sendTimeline = () => send(target, {...options, credentials: 'omit'}).then(answer);
            });
        }

        const response = await send(target, options);
        if (url.includes('/step-up') && response.ok) await window.sendTimeline();
        return response;
    }";

#[tokio::test]
pub(crate) async fn plan_asks_for_ticket_and_password() {
    let rules = "[[policy]]\npath = '/pay/**'\nrequire = { ticket = 'INC-*', step_up = '4s' }\n";
    let fixture = start_with_users(rules).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    kazoo.hold_lock("w", "/pay/lock").await;
    open_as(&browser, &fixture.console, "ann", "lock?path=/pay/lock").await;

    let signed_in = std::time::Instant::now();
    browser.script(DELAY_TIMELINE).await;
    browser.click_selector(RELEASE_BUTTON).await;
    browser
        .fill("plan-reason", "the payment worker hangs")
        .await;
    browser.click("plan-option-force").await;
    browser.fill("plan-confirm", "lock").await;
    browser.wait_for_text(PLAN_DIALOG, "Enter a ticket.").await;

    let hint = browser
        .attribute("[data-testid=plan-ticket]", "placeholder")
        .await;
    assert_eq!(hint.as_deref(), Some("INC-*"));

    browser.fill("plan-ticket", "CHG-1").await;
    browser.click("plan-execute").await;
    browser
        .wait_for_text("[data-testid=plan-held]", "INC-*")
        .await;
    browser.click("plan-look-again").await;
    browser.fill("plan-ticket", "INC-7").await;

    // Wait until the sign-in is older than the policy allows.
    tokio::time::sleep(std::time::Duration::from_secs(5).saturating_sub(signed_in.elapsed())).await;
    browser.click("plan-execute").await;
    browser.find_id("plan-prove").await;
    browser.fill("prove-password", "not it").await;
    browser.click("prove-execute").await;
    browser
        .wait_until_text("[data-testid=prove] [role=alert]", "the reason", |text| {
            text.len() > 10
        })
        .await;

    browser.screenshot("sheet-prove").await;
    // Nothing was done.
    zookeeper::wait_for_children(&observer, "/pay/lock", 1).await;

    let is_held_back = async || browser.script("return 'sendTimeline' in window").await;
    browser
        .wait_for_value("a read is held back", true, is_held_back)
        .await;
    browser.fill("prove-password", PASSWORD).await;
    browser.click("prove-execute").await;
    wait_until_done(&browser).await;
    browser.clear_console_errors().await;
    open_screen(&browser, &fixture.console, "locks").await;

    let audit = fixture
        .console
        .sign_in("bob")
        .await
        .get("/audit")
        .await
        .text;
    assert!(audit.contains("INC-7"), "{audit}");
    browser.close().await;
}

#[tokio::test]
async fn user_ends_own_sessions_elsewhere() {
    let fixture = start_with_users("").await;
    let first = Browser::start().await;
    let second = Browser::start().await;
    for browser in [&first, &second] {
        open_as(browser, &fixture.console, "ann", "locks").await;
    }

    first.click("person").await;
    first.click("sign-ins-button").await;
    let rows = "[data-testid=sign-in-row]";
    first.find(rows).await;

    let current = first.attributes(rows, "data-current").await;
    assert_eq!(
        current.iter().filter(|current| *current == "true").count(),
        1,
        "{current:?}"
    );
    assert_eq!(current.len(), 2);

    let current_row = first.text(&format!("{rows}[data-current=true]")).await;
    assert!(
        current_row.contains("this browser")
            && current_row.contains("127.0.0.1")
            && current_row.contains("Chrome"),
        "{current_row}"
    );

    check_appearance(&first, "sign-ins").await;

    first
        .click_selector(&format!(
            "{rows}[data-current=false] [data-testid=end-session]"
        ))
        .await;
    second.find(SIGN_IN_FORM).await;
    second.clear_console_errors().await;
    first.wait_for_count(rows, 1).await;
    assert_eq!(
        first.count("[data-testid=end-other-sessions]").await,
        0,
        "there are no other sessions"
    );

    sign_in(&second, "ann").await;
    wait_until_live(&second).await;
    first.press_key(Key::Escape).await;
    first.wait_until_gone("[data-testid=sign-ins-dialog]").await;
    first.click("person").await;
    first.click("sign-ins-button").await;
    first.click("end-other-sessions").await;
    second.find(SIGN_IN_FORM).await;
    second.ignore_failed_requests("/api/");
    second.close().await;
    wait_until_live(&first).await;
    first.close().await;
}
