//! Opening or reloading a URL shows the same screen.

use std::time::Duration;

use harness::browser::Browser;
use harness::{Fixture, encode_query, zookeeper};
use serde_json::json;

use crate::helpers::wait_until_live;

/// A script that reads the state which identifies a screen. It leaves out ages and counts, because
/// they change.
const SCREEN_STATE: &str = "
    const texts = (selector, read) => [...document.querySelectorAll(selector)].map(read);
    return JSON.stringify({
        titles: texts('h1', title => title.textContent.replace(/[0-9,]+$/, '')),
        rows: texts('[data-row]', row => row.dataset.path + ' ' + row.matches('.chosen'))
            .filter(row => !row.startsWith('/') || row.startsWith('/addresses')),
        pressed: texts('main :is([aria-pressed=true], [aria-sort])', button => button.textContent),
        filters: texts('main input', input => input.value),
        panels: texts('main [data-testid$=-page], main [data-testid$=-panel], main [data-testid=peek]',
            panel => panel.dataset.testid),
        current: texts('[aria-current=page]', link => link.getAttribute('href')),
        title: document.title,
        placeholders: document.querySelectorAll('main .skeleton, main .bone').length,
    })";

#[tokio::test]
async fn url_restores_its_screen() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let session = kazoo.connect_client("ann").await;

    for lock in ["/addresses/a b", "/addresses/ü&=?#"] {
        kazoo.create("ann", lock, "Lock", lock, json!({})).await;
        kazoo.hold(lock).await;
    }

    kazoo
        .create("ann", "queue", "Queue", "/addresses/queue", json!({}))
        .await;
    kazoo.put("queue", "work").await;

    let item = zookeeper::wait_for_children(&observer, "/addresses/queue", 1)
        .await
        .remove(0);
    fixture.console.wait_for_items("/addresses/queue", 1).await;

    let path = encode_query("/addresses/ü&=?#");

    // `expected` is a part of the state that `SCREEN_STATE` reads. There, a row is its path
    // followed by whether it is selected.
    for (screen, expected) in [
        ("overview", "Overview"),
        (
            "locks?q=/addresses/&sort=path",
            "/addresses/a b true|/addresses/a b false",
        ),
        (&format!("lock?path={path}"), "lock-page"),
        ("queues?q=/addresses/&sort=depth", "/addresses/queue false"),
        (
            &format!("queue?path=/addresses/queue&item={item}&q=/addresses/"),
            "peek",
        ),
        // The table of children loads last.
        (
            &format!("tree?path={path}&tab=children"),
            r#"/addresses/ü&=?# true","/addresses/ü&=?#/"#,
        ),
        ("tree?path=/addresses/queue&events=created", "queue/entry-"),
        (&format!("waits?session={session}"), "session-page"),
        (&format!("sessions?q={session}"), session.as_str()),
        (&format!("session?id={session}&q={session}"), "session-page"),
        ("problems?type=herd&state=open", "problems-page"),
        ("settings", "settings-page"),
    ] {
        let url = fixture.console.url(&format!("/c/test/{screen}"));
        browser.open(&url).await;
        let first = stable_screen_state(&browser, expected).await;
        let location = browser.location().await;

        // If the page has rewritten its URL, the new one must work too.
        if fixture.console.url(&location) != url {
            browser.open("about:blank").await;
            browser.open(&fixture.console.url(&location)).await;
            assert_eq!(
                stable_screen_state(&browser, expected).await,
                first,
                "{screen}"
            );
        }

        browser.reload().await;
        assert_eq!(
            stable_screen_state(&browser, expected).await,
            first,
            "{screen}"
        );
        assert_eq!(browser.location().await, location, "the address stays");
    }

    browser.click("person").await;
    browser.find_id("copy-page-link").await;

    browser.open(&fixture.console.url("/")).await;
    stable_screen_state(&browser, "Overview").await;
    assert_eq!(browser.location().await, "/c/test/overview");

    browser.open(&fixture.console.url("/c/nowhere/locks")).await;
    browser
        .wait_for_text("[data-testid=notice]", "Available clusters: test.")
        .await;
    let claims = "[data-testid=connection-state], [data-testid=outage]";
    assert_eq!(browser.count(claims).await, 0, "the console is reachable");
    browser.screenshot("unknown-cluster").await;

    browser.open(&fixture.console.url("/c/test/nothing")).await;
    browser
        .wait_for_text("[data-testid=empty]", "Page not found")
        .await;

    // The browser logs an error for each refused stream of the unknown cluster.
    browser.ignore_failed_requests("/api/");
    browser.close().await;
}

/// Waits until the screen is live and complete and contains one of the texts in `expected`, which
/// `|` separates. Returns the state of the screen.
async fn stable_screen_state(browser: &Browser, expected: &str) -> String {
    wait_until_live(browser).await;
    let mut before = String::new();
    browser
        .wait_for(&format!("the page contains {expected}"), async || {
            // The parts of a screen arrive one after the other.
            tokio::time::sleep(Duration::from_millis(200)).await;
            let state: String = browser.script_as(SCREEN_STATE).await;
            let is_stable = std::mem::replace(&mut before, state.clone()) == state;
            let complete = state.contains("\"placeholders\":0")
                && expected.split('|').any(|text| state.contains(text));

            if is_stable && complete {
                Ok(state)
            } else {
                Err(state)
            }
        })
        .await
}
