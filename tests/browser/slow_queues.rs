//! Finding lost consumers: from the Overview to their queue, in the ranking, and through a link.

use std::time::Duration;

use harness::browser::Browser;
use harness::history::wait_for_recording;
use harness::zookeeper::{EPHEMERAL, PERSISTENT_SEQUENTIAL, create_sequential, put};
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::json;
use tokio::task::JoinSet;
use zookeeper_client::Client;
use zooscope_protocol::history::backlog::{BacklogProfile, RankedQueue};

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector, wait_for_rows};

/// The queue that loses consumers. It sorts last by path.
const SLOW: &str = "/jobs/zips";
const CALM: &str = "/jobs/calm";
const IDLE: &str = "/jobs/a-idle";
const ARRIVAL_INTERVAL: Duration = Duration::from_millis(250);
/// Five consumers keep up with this work, and two do not.
const SLOW_WORK: Duration = Duration::from_millis(700);
/// One consumer keeps up with this work, so five do on a busy machine too.
const CALM_WORK: Duration = Duration::from_millis(150);
/// To explain a change, the console needs 45 seconds of data before it, and as many after it.
const PERIOD: Duration = Duration::from_secs(50);

const CAUSE: &str = "3 of 5 consumers";
const CHART: &str = "[data-testid=waiting-chart]";
const HEADLINE: &str = "[data-testid=slow-headline]";
const SENTENCE: &str = "[data-testid=queues-sentence]";
const SELECTION_NOTE: &str = "[data-testid=selection-note]";

/// A script that returns the end of the time range of the page's latest request for backlogs.
const REQUESTED_END: &str = "
    const requests = performance.getEntriesByType('resource').map(entry => new URL(entry.name));
    return requests.findLast(url => url.pathname.endsWith('/backlog')).searchParams.get('to')";

async fn produce(client: Client, queue: &str) {
    let prefix = format!("{queue}/entries/entry-100-");
    let mut ticks = tokio::time::interval(ARRIVAL_INTERVAL);
    loop {
        ticks.tick().await;
        let data = br#"{"tenant": "acme"}"#;
        create_sequential(&client, &PERSISTENT_SEQUENTIAL, &prefix, data).await;
    }
}

/// Runs one consumer. It claims and deletes items as kazoo's `LockingQueue` does.
async fn consume(client: Client, queue: &str, name: String, work: Duration) {
    let [entries, claims] = ["entries", "taken"].map(|part| format!("{queue}/{part}"));
    loop {
        let items = client.list_children(&entries).await.unwrap();
        let taken = client.list_children(&claims).await.unwrap();
        let Some(item) = items.iter().filter(|item| !taken.contains(item)).min() else {
            tokio::time::sleep(ARRIVAL_INTERVAL).await;
            continue;
        };

        // The check fails if another consumer has finished the item since the listing.
        let [item, claim] = [&entries, &claims].map(|parent| format!("{parent}/{item}"));
        let mut take = client.new_multi_writer();
        take.add_check_version(&item, 0).unwrap();
        take.add_create(&claim, name.as_bytes(), &EPHEMERAL)
            .unwrap();
        if take.commit().await.is_err() {
            continue;
        }

        tokio::time::sleep(work).await;
        let mut finish = client.new_multi_writer();
        finish.add_delete(&item, None).unwrap();
        finish.add_delete(&claim, None).unwrap();
        finish.commit().await.unwrap();
    }
}

/// Starts five consumers and a producer at each of two queues. The second set has three consumers
/// of the slow queue.
async fn start_clients(fixture: &Fixture) -> [JoinSet<()>; 2] {
    let first = fixture.client().await;
    for queue in [SLOW, CALM, IDLE] {
        for part in ["entries", "taken"] {
            put(&first, &format!("{queue}/{part}"), b"").await;
        }
    }

    let [mut staying, mut leaving] = [JoinSet::new(), JoinSet::new()];
    for (queue, group, work) in [(SLOW, "zipper", SLOW_WORK), (CALM, "reader", CALM_WORK)] {
        for number in 1..=5 {
            let consumer = consume(
                fixture.client().await,
                queue,
                format!("{group}-{number}"),
                work,
            );
            match queue == SLOW && number > 2 {
                true => leaving.spawn(consumer),
                false => staying.spawn(consumer),
            };
        }
        staying.spawn(produce(fixture.client().await, queue));
    }
    [staying, leaving]
}

async fn wait_for_queue(console: &Console, is_ready: fn(&RankedQueue) -> bool) {
    let url = format!("/clusters/test/history/backlog?path={SLOW}");
    let is_ready = |profile: &BacklogProfile| profile.queues.iter().any(is_ready);
    console
        .wait_for_json_within(&url, 2 * PERIOD + TIMEOUT, is_ready)
        .await;
}

#[tokio::test]
async fn lost_consumers_are_found_from_the_overview() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    wait_for_recording(console).await;
    let [_staying, mut leaving] = start_clients(&fixture).await;

    wait_for_queue(console, |it| {
        Duration::from_millis(it.figures.recorded_ms) >= PERIOD
    })
    .await;
    leaving.shutdown().await;
    wait_for_queue(console, |queue| {
        let explanation = queue.explanation.as_ref();
        queue.is_behind && explanation.is_some_and(|it| it.headline.starts_with(CAUSE))
    })
    .await;

    let browser = Browser::start().await;
    open_screen(&browser, console, "overview").await;
    let first_row = "[data-testid=overview-queue]:first-child";
    browser.wait_for_texts(first_row, &["zips", CAUSE]).await;
    browser
        .wait_for_exact_text("[data-testid=strip]", "1 queue is behind")
        .await;
    check_appearance(&browser, "overview-queues").await;

    browser
        .click_selector(&format!("{first_row} .c-path"))
        .await;
    check_queue_page(&browser).await;
    check_consumer_page(&browser).await;

    open_screen(&browser, console, "queues?span=5m").await;
    check_ranking(&browser).await;
    check_shared_link(&browser, console).await;

    // The other queue, whose consumers have stayed, shows no change.
    open_screen(&browser, console, &format!("queue?path={CALM}&last=1h")).await;
    let figures = browser
        .wait_for_text("[data-testid=waiting-figures]", "In the last")
        .await;
    assert!(!figures.contains("Before"), "{figures}");
    browser
        .wait_for_count("[data-testid=consumer-row]", 5)
        .await;
    assert_eq!(browser.count(".has-left").await, 0);

    check_setting_and_report(&browser, console).await;
    browser.close().await;
}

async fn check_queue_page(browser: &Browser) {
    browser.wait_for_text(HEADLINE, CAUSE).await;
    browser
        .wait_for_texts(
            "[data-testid=backlog-facts]",
            &["items wait", "consumers would keep up"],
        )
        .await;
    browser
        .wait_for_texts(
            "[data-testid=waiting-figures]",
            &["Before", "Since", "Consumers needed"],
        )
        .await;
    browser
        .wait_for_attributes(
            ".has-left",
            "data-client",
            &["zipper-3", "zipper-4", "zipper-5"],
        )
        .await;
    assert_eq!(browser.count("[data-testid=consumer-row]").await, 5);

    browser
        .script("navigator.clipboard.writeText = async text => { window.copied = text }")
        .await;
    browser.click_selector("[data-testid$=copy-report]").await;
    browser.wait_for_text(".toasts", "Copied the report").await;
    let report: String = browser.script_as("return window.copied").await;
    assert!(report.contains("instead of 5"), "{report}");
    check_appearance(browser, "slow-queue").await;

    // After zooming in, the timeline shows single items, and the cause stays the same.
    browser.move_mouse(CHART, [0.8, 0.95], true).await;
    browser.find("[data-testid=timeline] .past-hold").await;
    browser.wait_for_text(HEADLINE, CAUSE).await;
    browser.click("reset-zoom").await;
}

async fn check_consumer_page(browser: &Browser) {
    browser.click_selector("[data-client=zipper-3] a").await;
    let page = browser
        .wait_for_texts("[data-testid=client-page]", &["zipper-3", "zips"])
        .await;
    assert!(!page.contains("calm"), "{page}");
}

async fn check_ranking(browser: &Browser) {
    browser
        .wait_for_texts("[data-testid=queues-headline]", &["1 queue is", "behind"])
        .await;
    browser
        .wait_for_texts(SENTENCE, &["zips", "furthest behind"])
        .await;
    wait_for_rows(browser, "queue", &[SLOW, CALM]).await;
    browser
        .wait_for_texts(&row_selector("queue", SLOW), &[CAUSE, "since", "growing"])
        .await;
    let badges = browser.count("[data-testid=queue-badge]").await;
    assert_eq!(badges, 1, "the calm queue has none");
    check_appearance(browser, "queues-ranking").await;

    browser.click("fold-idle").await;
    wait_for_rows(browser, "queue", &[SLOW, CALM, IDLE]).await;
}

async fn check_shared_link(browser: &Browser, console: &Console) {
    browser.move_mouse(CHART, [0.7, 0.9], true).await;
    let note = browser.wait_for_text(SELECTION_NOTE, "Selected from").await;
    let sentence = browser.wait_for_text(SENTENCE, "was furthest behind").await;
    assert!(!note.contains("merged"), "{note}");
    check_appearance(browser, "queues-selection").await;
    let (link, end) = (
        browser.location().await,
        browser.script(REQUESTED_END).await,
    );

    browser.click("clear-selection").await;
    browser
        .wait_for("the range has moved on", async || {
            let later = browser.script(REQUESTED_END).await;
            (later != end).then_some(()).ok_or(later)
        })
        .await;

    browser.open(&console.url(&link)).await;
    browser.wait_for_exact_text(SENTENCE, &sentence).await;
    assert_eq!(browser.script(REQUESTED_END).await, end);

    // The selected time follows the clicks to the queue, and on to a consumer.
    let row = row_selector("queue", SLOW);
    browser.click_selector(&format!("{row} .c-path")).await;
    browser.wait_for_text(HEADLINE, CAUSE).await;
    browser.wait_for_exact_text(SELECTION_NOTE, &note).await;
    browser.find_id("selection").await;
    check_appearance(browser, "slow-queue-selection").await;
    browser.click_selector("[data-client=zipper-1] a").await;
    browser.find_id("client-page").await;
    browser.wait_for_exact_text(SELECTION_NOTE, &note).await;

    // A time within one bar is what a link becomes once its columns are merged.
    let now: i64 = browser.script_as("return Date.now()").await;
    let from = now / 1_000 * 1_000 - 20_500;
    open_screen(
        browser,
        console,
        &format!("queues?selected={from}-{}", from + 2_000),
    )
    .await;
    browser
        .wait_for_text(SELECTION_NOTE, "merged into wider bars")
        .await;

    // A time before the recording gets no verdict.
    let from = now - 1_800_000;
    let page = format!("queues?selected={from}-{}", from + 60_000);
    open_screen(browser, console, &page).await;
    browser.wait_for_text(SENTENCE, "Nothing is recorded").await;
    let headline = browser.text("[data-testid=queues-headline]").await;
    assert!(!headline.contains("No queue"), "{headline}");
}

/// Saves the counted field together with a limit, whose problem then has a report.
async fn check_setting_and_report(browser: &Browser, console: &Console) {
    let setting = format!("/clusters/test/settings/at?path={SLOW}");
    let saved = async || console.get_json::<serde_json::Value>(&setting).await["saved"].take();

    open_screen(browser, console, &format!("queue?path={SLOW}&count=tenant")).await;
    browser
        .wait_for_text("[data-testid=count-value]", "acme")
        .await;
    assert_eq!(saved().await, json!(null), "counting saves nothing");
    assert_eq!(browser.count("[data-testid=time-limit]").await, 0);

    browser.click("save-field").await;
    browser
        .wait_for_text("[data-testid=time-limit]", "A claim")
        .await;
    browser.fill("max_depth", "10").await;
    check_appearance(browser, "queue-setting").await;
    browser.click("setting-save").await;
    browser.wait_until_gone("[data-testid=setting-form]").await;
    assert_eq!(saved().await["fields"], json!(["tenant"]));

    let url = format!("/clusters/test/problems/at?key=queue:{SLOW}");
    eventually("the report has the cause", 2 * TIMEOUT, async || {
        let request = console
            .request("GET", &url)
            .header("accept", "text/markdown");
        let report = console.send(request).await.text;
        let is_explained = report.contains("## Backlog") && report.contains("instead of 5");
        is_explained.then_some(()).ok_or(report)
    })
    .await;
    browser.wait_for_text(HEADLINE, CAUSE).await;
}
