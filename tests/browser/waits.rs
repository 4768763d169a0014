//! The waits page shows what the API returns.

use std::collections::BTreeSet;

use fantoccini::key::Key;
use harness::browser::{Browser, PAGE_TIMEOUT};
use harness::eventually;
use serde_json::json;
use zooscope_protocol::view::WaitGraph;

use crate::FIXTURE;
use crate::helpers::{has_focus, open_screen, tab_to};

const LOCK: &str = "/waits/lock";
const ROWS: &str = "[data-testid=wait-row][data-path='/waits/lock']";

#[tokio::test]
async fn waits_match_api_and_open_sessions() {
    let Some(fixture) = FIXTURE.get().await else { return };
    let Some(kazoo) = fixture.kazoo().await else { return };
    let Some(browser) = Browser::start().await else { return };
    let observer = fixture.client().await;
    let mut sessions = Vec::new();
    for name in ["ann", "bob", "cid"] {
        sessions.push(kazoo.create_client(name, "Lock", LOCK, json!({})).await);
    }
    kazoo.queue_up(&observer, LOCK, &["ann", "bob", "cid"]).await;
    let expected: BTreeSet<(String, String)> = eventually("two wait", PAGE_TIMEOUT, async || {
        let graph: WaitGraph = fixture.console.get_json("/clusters/test/waits").await;
        let edges: BTreeSet<_> = graph
            .edges
            .iter()
            .filter(|edge| edge.lock.as_str() == LOCK)
            .map(|edge| (edge.waiter.to_string(), edge.blocker.to_string()))
            .collect();
        if edges.len() == 2 { Ok(edges) } else { Err(edges) }
    })
    .await;
    assert!(expected.contains(&(sessions[1].clone(), sessions[0].clone())), "{expected:?}");

    open_screen(&browser, &fixture.console, "locks").await;
    browser.type_keys("gw").await;
    browser.wait_for_text("h1", "the waits", |text| text == "Waits").await;
    browser
        .wait_for("the edges of the API", async || {
            let waiters = browser.attributes(ROWS, "data-session").await;
            let blockers = browser.attributes(ROWS, "data-blocker").await;
            let shown: BTreeSet<_> = waiters.into_iter().zip(blockers).collect();
            if shown == expected { Ok(()) } else { Err(shown) }
        })
        .await;
    let graph = "[data-testid=wait-graph]";
    for session in &sessions {
        browser.find(&format!("{graph} [data-testid=wait-node][data-session='{session}']")).await;
    }

    let bob = format!("{ROWS}[data-session='{}']", sessions[1]);
    browser
        .wait_for("`j` moves to bob's row", async || {
            let focused = has_focus(&browser, &bob).await;
            if focused.is_err() {
                browser.type_keys("j").await;
            }
            focused
        })
        .await;
    browser.type_keys(&Key::Enter.to_string()).await;
    let panel = format!("[data-testid=session-page][data-session='{}']", sessions[1]);
    browser.wait_for_text(&panel, "what it waits for", |text| text.contains(LOCK)).await;
    assert!(browser.location().await.contains(&format!("/waits?session={}", sessions[1])));
    browser.type_keys(&Key::Escape.to_string()).await;
    browser.wait_until_gone(&panel).await;

    let node = format!("{graph} [data-testid=wait-node][data-session='{}']", sessions[0]);
    tab_to(&browser, &format!("{graph} [data-testid=wait-node]")).await;
    browser
        .wait_for("the arrow keys move to ann", async || {
            let focused = has_focus(&browser, &node).await;
            if focused.is_err() {
                browser.type_keys(&Key::Down.to_string()).await;
            }
            focused
        })
        .await;
    browser.type_keys(&Key::Enter.to_string()).await;
    let panel = format!("[data-testid=session-page][data-session='{}']", sessions[0]);
    browser.wait_for_text(&panel, "what it holds", |text| text.contains(LOCK)).await;

    kazoo.release("ann").await.unwrap();
    browser
        .wait_for("one row is left", async || match browser.count(ROWS).await {
            1 => Ok(()),
            rows => Err(rows),
        })
        .await;
    browser.close().await;
}
