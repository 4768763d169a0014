//! Each page asks once for the sums of its locks, and once for those of its queues.

use std::collections::BTreeSet;

use harness::Fixture;
use harness::browser::Browser;
use harness::history::wait_for_recording;
use serde_json::json;

use crate::helpers::open_screen;

/// Returns the route and the parameters of each finished request for sums. The time range is left
/// out, so that a refresh equals its first request.
const QUESTIONS: &str = "
    return performance.getEntriesByType('resource').flatMap(entry => {
        const url = new URL(entry.name);
        const route = url.pathname.match('/history/(contention|profile|family|queue|backlog)$');
        url.searchParams.delete('from');
        url.searchParams.delete('to');
        return route ? [[route[1], url.search]] : [];
    })";

/// Waits until the page has repeated a request, and returns the route of each distinct request.
async fn requested_routes(browser: &Browser, least: usize) -> Vec<String> {
    browser
        .wait_for("the page has refreshed its sums", async || {
            let all: Vec<(String, String)> = browser.script_as(QUESTIONS).await;
            let distinct = BTreeSet::from_iter(&all);

            match distinct.len() >= least && all.len() > distinct.len() {
                true => Ok(distinct.iter().map(|(route, _)| route.clone()).collect()),
                false => Err(format!("{all:?}")),
            }
        })
        .await
}

#[tokio::test]
async fn each_page_asks_once_for_its_sums() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let browser = Browser::start().await;
    wait_for_recording(&fixture.console).await;

    kazoo.queue_for_lock(&client, "/busy", &["a", "b"]).await;
    kazoo
        .create("a", "mail", "LockingQueue", "/mail", json!({}))
        .await;
    kazoo.put("mail", "letter").await;
    fixture.console.wait_for_items("/mail", 1).await;

    for (screen, routes) in [
        ("overview", &["backlog", "profile"][..]),
        ("overview?by=holder", &["backlog", "contention"]),
        ("locks", &["profile"]),
        ("lock?path=/busy", &["profile"]),
        ("queues", &["backlog"]),
        ("queue?path=/mail", &["backlog", "queue"]),
    ] {
        open_screen(&browser, &fixture.console, screen).await;
        assert_eq!(
            requested_routes(&browser, routes.len()).await,
            routes,
            "{screen}"
        );
    }
    browser.close().await;
}
