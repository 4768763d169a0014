//! The waits page shows what the API returns.

use std::collections::BTreeSet;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{TIMEOUT, eventually};
use zooscope_protocol::stream::view::WaitGraph;

use crate::FIXTURE;
use crate::helpers::{open_screen, press_until_focused, tab_to};

const LOCK: &str = "/waits/lock";
const ROWS: &str = "[data-testid=wait-row][data-path='/waits/lock']";

#[tokio::test]
async fn waits_match_api_and_open_sessions() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;
    let sessions = kazoo
        .queue_for_lock(&observer, LOCK, &["ann", "bob", "cid"])
        .await;

    let expected: BTreeSet<(String, String)> =
        eventually("two clients wait", TIMEOUT, async || {
            let graph: WaitGraph = fixture.console.get_json("/clusters/test/waits").await;
            let edges: BTreeSet<_> = graph
                .edges
                .iter()
                .filter(|edge| edge.lock.as_str() == LOCK)
                .map(|edge| (edge.waiter.to_string(), edge.blocker.to_string()))
                .collect();

            if edges.len() == 2 {
                Ok(edges)
            } else {
                Err(edges)
            }
        })
        .await;

    assert!(
        expected.contains(&(sessions[1].clone(), sessions[0].clone())),
        "{expected:?}"
    );

    open_screen(&browser, &fixture.console, "locks").await;
    browser.type_keys("gw").await;
    browser.wait_for_exact_text("h1", "Wait graph").await;
    browser
        .wait_for_texts("[data-testid=tabs] [aria-current]", &["Wait graph"])
        .await;
    browser
        .wait_for("the edges of the API", async || {
            let waiters = browser.attributes(ROWS, "data-session").await;
            let blockers = browser.attributes(ROWS, "data-blocker").await;
            let shown: BTreeSet<_> = waiters.into_iter().zip(blockers).collect();
            if shown == expected {
                Ok(())
            } else {
                Err(shown)
            }
        })
        .await;

    let graph = "[data-testid=wait-graph]";
    for session in &sessions {
        browser
            .find(&format!(
                "{graph} [data-testid=wait-node][data-session='{session}']"
            ))
            .await;
    }

    let text = browser.wait_for_text(graph, "bob").await;
    assert!(!text.contains("Root blocker"), "the chain is healthy");

    let bob = format!("{ROWS}[data-session='{}']", sessions[1]);
    press_until_focused(&browser, 'j', &bob).await;
    browser.press_key(Key::Enter).await;

    let panel = format!("[data-testid=session-page][data-session='{}']", sessions[1]);
    browser.wait_for_text(&panel, LOCK).await;
    assert!(
        browser
            .location()
            .await
            .contains(&format!("/waits?session={}", sessions[1]))
    );

    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(&panel).await;

    let node = format!(
        "{graph} [data-testid=wait-node][data-session='{}']",
        sessions[0]
    );
    tab_to(&browser, &format!("{graph} [data-testid=wait-node]")).await;
    press_until_focused(&browser, Key::Down.into(), &node).await;
    browser.press_key(Key::Enter).await;

    let panel = format!("[data-testid=session-page][data-session='{}']", sessions[0]);
    browser.wait_for_text(&panel, LOCK).await;

    kazoo.release("ann").await.unwrap();
    browser.wait_for_count(ROWS, 1).await;
    browser.close().await;
}

/// This test passes if the page does not panic. `Browser::close` would report a panic.
#[tokio::test]
async fn graph_can_close_during_a_drag_or_a_frame() {
    let fixture = FIXTURE.get().await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let sessions = kazoo
        .queue_for_lock(&fixture.client().await, "/waits/dragged", &["ann", "bob"])
        .await;
    open_screen(&browser, &fixture.console, "waits").await;

    // The script below holds back all animation frames. They run only after the graph has closed,
    // and so does the rest of the drag.
    let node = format!("[data-testid=wait-node][data-session='{}']", sessions[0]);
    browser.find(&node).await;
    browser
        .script("window.held = []; window.requestAnimationFrame = frame => window.held.push(frame)")
        .await;

    // The harness's own click would wait for a frame.
    let click = async |selector: &str| browser.find(selector).await.click().await.unwrap();
    click(&node).await;
    browser.script("document.querySelector('.graph-window').dispatchEvent(new PointerEvent('pointerdown', {bubbles: true}))").await;
    click(".rail-item[href$=queues]").await;
    browser.find_id("queues-page").await;
    browser
        .script("window.dispatchEvent(new PointerEvent('pointermove', {clientX: 50}))")
        .await;
    browser
        .script("window.held.splice(0).forEach(frame => frame(0))")
        .await;

    browser.close().await;
}
