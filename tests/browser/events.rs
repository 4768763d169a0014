//! The events page.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::zookeeper;
use serde_json::json;

use crate::FIXTURE;
use crate::helpers::{confirm_plan, open_screen, row_paths, short_pause, tab_to, wait_for_rows};

const NEW_EVENTS: &str = "[data-testid=new-events]";

#[tokio::test]
async fn events_are_filtered_and_paused() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/events/a", b"").await;
    open_screen(&browser, &fixture.console, "events?q=path:/events/**").await;
    wait_for_newest(&browser, "/events/a", "created").await;
    client.set_data("/events/a", b"data", None).await.unwrap();
    wait_for_newest(&browser, "/events/a", "changed").await;
    client.delete("/events/a", None).await.unwrap();
    wait_for_newest(&browser, "/events/a", "deleted").await;

    browser.fill("filter", "path:/events/** type:deleted").await;
    browser
        .wait_for_attributes("[data-testid=event-row]", "data-kind", &["deleted"])
        .await;
    browser
        .wait_for_attribute(".segments .segment:nth-child(3)", "aria-pressed", "true")
        .await;
    browser
        .click_selector(".segments .segment:nth-child(1)")
        .await;
    wait_for_newest(&browser, "/events/a", "deleted").await;
    assert!(browser.count("[data-testid=event-row]").await >= 3);

    browser
        .fill("filter", "path:/events/** type:exploded")
        .await;
    browser
        .wait_for_text("main", "Not understood: type:exploded")
        .await;
    browser.fill("filter", "path:/events/**").await;
    wait_for_newest(&browser, "/events/a", "deleted").await;

    // While paused, the list doesn't move, and new events that match the filter are counted.
    browser.click("pause-button").await;
    browser
        .wait_for_attribute("[data-testid=pause-button]", "aria-pressed", "true")
        .await;

    let before = row_paths(&browser, "event").await;
    for number in 0..5 {
        zookeeper::put(&client, &format!("/events/new-{number}"), b"").await;
        zookeeper::put(&client, &format!("/eventless/new-{number}"), b"").await;
    }

    browser
        .wait_for_exact_text(NEW_EVENTS, "5 new events")
        .await;
    short_pause().await;
    assert_eq!(browser.text(NEW_EVENTS).await, "5 new events");
    assert_eq!(row_paths(&browser, "event").await, before);

    browser.click("pause-button").await;
    wait_for_newest(&browser, "/events/new-4", "created").await;
    assert_eq!(browser.text(NEW_EVENTS).await, "");

    browser.click_selector("[data-testid=event-row]").await;
    browser
        .wait_for_text("[data-testid=node-panel]", "Stat")
        .await;
    assert!(browser.location().await.contains("/events/new-4"));
    browser.close().await;
}

#[tokio::test]
async fn change_event_opens_its_diff() {
    const PATH: &str = "/changes/limits";
    const CHANGE: &str = "[data-testid=earlier-values] details[open]";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, b"max=1\nmin=0\n").await;
    fixture.console.wait_for_version(PATH, 0).await;

    for (version, data) in [(1, b"max=2\nmin=0\n"), (2, b"max=3\nmin=0\n")] {
        client.set_data(PATH, data, None).await.unwrap();
        fixture.console.wait_for_version(PATH, version).await;
    }

    open_screen(
        &browser,
        &fixture.console,
        "events?q=path:/changes/**%20type:changed",
    )
    .await;
    wait_for_rows(&browser, "event", &[PATH, PATH]).await;
    tab_to(&browser, "[data-testid=event-row]:nth-child(2)").await;
    browser.press_key(Key::Enter).await;

    let is_first_change =
        |text: &str| text.contains("max=1") && text.contains("max=2") && !text.contains("max=3");
    browser
        .wait_until_text(CHANGE, "the first change", is_first_change)
        .await;
    browser
        .wait_for("the change is in view", async || {
            let top =
                format!("return document.querySelector({CHANGE:?}).getBoundingClientRect().top");
            let top = browser.script(&top).await.as_f64().unwrap_or(f64::MAX);
            if (0.0..900.0).contains(&top) {
                Ok(())
            } else {
                Err(top)
            }
        })
        .await;

    browser
        .click_selector(&format!("{CHANGE} [data-testid=restore-value]"))
        .await;
    confirm_plan(&browser, "the first limit was right", "").await;
    assert_eq!(client.get_data(PATH).await.unwrap().0, b"max=1\nmin=0\n");

    browser
        .wait_for_text("[data-testid=earlier-values]", "Version 3")
        .await;

    // An opened change stays open when a write moves it down.
    let fold = |number: u32| format!("[data-testid=earlier-values] details:nth-of-type({number})");
    browser.wait_for_text(&fold(3), "Version 1").await;
    browser
        .click_selector(&format!("{} summary", fold(2)))
        .await;
    browser.wait_for_text(&fold(2), "max=3").await;
    client
        .set_data(PATH, b"max=4\nmin=0\n", None)
        .await
        .unwrap();
    browser.wait_for_text(&fold(4), "Version 1").await;
    browser
        .wait_for_texts(&fold(3), &["Version 2", "max=3"])
        .await;
    browser
        .click_selector(&format!("{} summary", fold(3)))
        .await;
    browser.wait_for_count(CHANGE, 1).await;

    // The diff stays when the znode is deleted.
    client.delete(PATH, None).await.unwrap();
    let panel = "[data-testid=node-panel]";
    browser
        .wait_for_texts(panel, &["Znode deleted", "Last known value", "max=4"])
        .await;
    browser
        .wait_until_text(CHANGE, "the first change", is_first_change)
        .await;
    open_screen(
        &browser,
        &fixture.console,
        &format!("tree?path={PATH}&change=1"),
    )
    .await;

    browser
        .wait_for_text("[data-testid=change-missing]", "no longer has")
        .await;

    // History opens on the action, which leads to its audit entry.
    let action = "[data-testid=history-row][data-kind=action]";
    browser.click_selector(".rail a[title=History]").await;
    browser.find(action).await;
    browser.fill("filter", "no such entry").await;
    browser.wait_for_text("main", "No results").await;
    browser.fill("filter", PATH).await;
    browser
        .wait_for_texts(action, &["changed", "the first limit was right"])
        .await;
    assert_eq!(browser.accessibility_problems().await, Vec::<String>::new());
    browser.click_selector(&format!("{action} a")).await;
    browser.find("[data-testid=audit-page]").await;
    browser.close().await;
}

async fn wait_for_newest(browser: &Browser, path: &str, kind: &str) {
    let script = "const row = document.querySelector('[data-testid=event-row]');
        return row && [row.dataset.path, row.dataset.kind]";
    browser.wait_for_script(script, json!([path, kind])).await;
}
