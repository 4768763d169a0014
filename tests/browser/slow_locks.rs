//! Finding a slow holder: from the Overview to its lock, in the ranking, and on its own page.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::history::wait_for_recording;
use harness::zookeeper::{options, put};
use harness::{Console, Fixture, TIMEOUT};
use tokio::task::JoinSet;
use zookeeper_client::{Acls, Client, LockPrefix};
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::client::ClientProfile;
use zooscope_protocol::history::contention::ContentionProfile;

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, row_selector, wait_for_rows};

/// The slow lock. It sorts last by path.
const SLOW: &str = "/locks/zones";
const CALM: &str = "/locks/calm";
const IDLE: &str = "/locks/a-idle";
const SLOW_CLIENT: &str = "worker-3";
const USUAL_HOLD_MS: u64 = 40;
const LINK: &str = "[[link]]\nname = 'Logs'\nurl = 'https://logs.example/{ip}'";

const CHART: &str = "[data-testid=waiting-chart]";
const LEGEND: &str = "[data-testid=waiting-legend]";
const SENTENCE: &str = "[data-testid=locks-sentence]";
const SLOW_HEADLINE: &str = "[data-testid=slow-headline]";

async fn take_turn(client: &Client, lock: &str, name: &str, hold_ms: u64) {
    let prefix = LockPrefix::new_curator(lock, "lock-").unwrap();
    let turn = client.lock(prefix, name.as_bytes(), Acls::anyone_all());
    let _hold = turn.await.unwrap();
    tokio::time::sleep(Duration::from_millis(hold_ms)).await;
}

/// Four workers use each of two locks. `slow_hold_ms` is the hold of the slow client at the slow
/// lock.
async fn start_workers(fixture: &Fixture, slow_hold_ms: &Arc<AtomicU64>) -> JoinSet<()> {
    let first = fixture.client().await;
    for lock in [SLOW, CALM, IDLE] {
        put(&first, lock, b"").await;
    }
    take_turn(&first, IDLE, "once", 500).await;

    let mut workers = JoinSet::new();
    for (lock, group) in [(SLOW, "worker"), (CALM, "reader")] {
        for number in 1..=4 {
            let (client, name) = (fixture.client().await, format!("{group}-{number}"));
            let hold_ms = match name == SLOW_CLIENT {
                true => Arc::clone(slow_hold_ms),
                false => Arc::new(AtomicU64::new(USUAL_HOLD_MS)),
            };

            workers.spawn(async move {
                loop {
                    take_turn(&client, lock, &name, hold_ms.load(Ordering::Relaxed)).await;
                    // Each worker rests for a different time, so that the workers do not fall into
                    // step.
                    tokio::time::sleep(Duration::from_millis(400 + 37 * number)).await;
                }
            });
        }
    }
    workers
}

#[tokio::test]
async fn slow_holder_is_found_from_the_overview() {
    /// The length of each phase. To explain a slowdown, the console needs 45 seconds of data before
    /// the change, and as many after it.
    const PERIOD: Duration = Duration::from_secs(50);

    let fixture = Fixture::start_with(options(), LINK).await;
    let console = &fixture.console;
    wait_for_recording(console).await;
    let slow_hold_ms = Arc::new(AtomicU64::new(USUAL_HOLD_MS));
    let mut workers = start_workers(&fixture, &slow_hold_ms).await;

    let url = format!("/clusters/test/history/profile?path={SLOW}");
    let has_past =
        |profile: &ContentionProfile| Duration::from_millis(profile.figures.recorded_ms) >= PERIOD;
    console
        .wait_for_json_within(&url, PERIOD + TIMEOUT, has_past)
        .await;
    slow_hold_ms.store(1_200, Ordering::Relaxed);
    let has_change = |profile: &ContentionProfile| {
        profile
            .explanation
            .as_ref()
            .is_some_and(|it| it.change.is_some())
    };
    console
        .wait_for_json_within(&url, PERIOD + TIMEOUT, has_change)
        .await;

    let browser = Browser::start().await;
    open_screen(&browser, console, "overview").await;
    let first_row = "[data-testid=contention-row]:first-child";
    browser
        .wait_for_texts(first_row, &["zones", "worker-3 holds it"])
        .await;
    check_appearance(&browser, "overview-ranking").await;

    browser.click_selector(&format!("{first_row} a")).await;
    check_lock_page(&browser).await;

    open_screen(&browser, console, "locks").await;
    check_ranking(&browser).await;
    check_selection(&browser, console).await;

    // The other lock, whose workers have kept their pace, shows no slowdown.
    open_screen(&browser, console, &format!("lock?path={CALM}&last=1h")).await;
    let figures = browser
        .wait_for_text("[data-testid=waiting-figures]", "In the last")
        .await;
    assert!(!figures.contains("Before"), "{figures}");

    check_past_moment(&browser, console).await;
    check_client_page(&browser, &fixture, &mut workers).await;
    browser.close().await;
}

async fn check_lock_page(browser: &Browser) {
    browser
        .wait_for_text(SLOW_HEADLINE, "worker-3 holds it")
        .await;
    browser
        .wait_for_attribute("tr.series-blamed", "data-client", SLOW_CLIENT)
        .await;
    browser
        .wait_for_texts("[data-testid=waiting-figures]", &["Before", "Since", "↑"])
        .await;
    browser
        .wait_for_text("[data-testid=summed-durations]", "was ")
        .await;
    check_appearance(browser, "slow-lock").await;

    // After zooming in, the timeline shows single turns, and the headline stays the same.
    browser.move_mouse(CHART, [0.7, 0.9], true).await;
    browser.find("[data-testid=timeline] .past-hold").await;
    browser
        .wait_for_text(SLOW_HEADLINE, "worker-3 holds it")
        .await;

    // The host and the session of the present holder must not follow the name of another client.
    browser
        .wait_for_text(".lock-head [data-testid=present-line]", "Now: ")
        .await;
    assert_eq!(browser.count(".lock-head :is(.fact, button)").await, 0);
    check_appearance(browser, "slow-lock-zoomed").await;
    browser.click("reset-zoom").await;
}

/// A past moment shows who held the lock then, and the explanation too.
async fn check_past_moment(browser: &Browser, console: &Console) {
    let url = format!("/clusters/test/history/lock?path={SLOW}&limit=10000");
    let timeline: LockTimeline = console.get_json(&url).await;
    let mut newest_first = timeline.contenders.iter().rev();
    let acquired = newest_first.find_map(|turn| {
        let is_slow = turn.identity.as_deref() == Some(SLOW_CLIENT) && turn.ended.is_some();
        turn.acquired.filter(|_| is_slow)
    });
    let moment = Timestamp(acquired.unwrap().0 + 500);

    let page = console.url(&format!("/c/test/lock?path={SLOW}&at={moment}"));
    browser.open(&page).await;
    browser
        .wait_for_text("[data-testid=lock-headline]", "worker-3 holds this lock")
        .await;
    browser
        .wait_for_text(SLOW_HEADLINE, "worker-3 holds it")
        .await;
    check_appearance(browser, "slow-lock-past").await;
}

/// The blamed client has left, and shares its host with all the others.
async fn check_client_page(browser: &Browser, fixture: &Fixture, workers: &mut JoinSet<()>) {
    const FACTS: &str = "[data-testid=client-facts]";

    let console = &fixture.console;
    let url = format!("/clusters/test/history/client?name={SLOW_CLIENT}");
    let is_present = |it: &ClientProfile| it.sessions.len() == 1 && it.address.is_some();
    console.wait_for_json(&url, is_present).await;
    workers.shutdown().await;
    console
        .wait_for_json(&url, |it: &ClientProfile| it.sessions.is_empty())
        .await;

    open_screen(browser, console, &format!("lock?path={SLOW}")).await;
    browser.click_selector("[data-client=worker-3] a").await;
    browser.wait_for_text(FACTS, "127.0.0.1").await;
    let logs = "https://logs.example/127.0.0.1";
    browser
        .wait_for_attribute(&format!("{FACTS} a"), "href", logs)
        .await;
    browser
        .wait_for_texts("[data-testid=client-page]", &[SLOW_CLIENT, "No session"])
        .await;

    let rows = "[data-testid=client-page] tbody tr";
    browser.wait_for_attribute(rows, "data-path", SLOW).await;
    assert_eq!(browser.count(rows).await, 1, "its neighbours use {CALM}");
    let caused = browser
        .text(&format!("{rows} td:nth-child(2) .quiet"))
        .await;
    let percent = caused.trim_matches(|it: char| !it.is_ascii_digit());
    assert!(percent.parse::<u32>().unwrap() > 50, "{caused}");
    check_appearance(browser, "client-left").await;
}

async fn check_ranking(browser: &Browser) {
    browser
        .wait_for_texts("[data-testid=locks-headline]", &["zones", "of all waiting"])
        .await;
    wait_for_rows(browser, "lock", &[SLOW, CALM]).await;
    browser
        .wait_for_texts(
            &row_selector("lock", SLOW),
            &["worker-3 holds it", "since", "↑"],
        )
        .await;
    check_appearance(browser, "locks-ranking").await;

    browser
        .wait_for_text("[data-testid=fold-other]", "without waiting")
        .await;
    browser.click("fold-other").await;
    wait_for_rows(browser, "lock", &[SLOW, CALM, IDLE]).await;

    browser
        .click_selector("[aria-label=Colours] button:nth-child(2)")
        .await;
    browser
        .wait_for_text(&format!("{LEGEND} > :first-child"), SLOW_CLIENT)
        .await;

    browser.fill("filter", "calm").await;
    browser
        .wait_until_text(LEGEND, "only the clients of that lock", |text| {
            text.contains("reader-") && !text.contains("worker-")
        })
        .await;
    browser.press_key(Key::Escape).await;
}

async fn check_selection(browser: &Browser, console: &Console) {
    const SELECTION: &str = "[data-testid=selection]";

    // The selection starts soon after the change, so that it is compared with the calm time.
    let url = format!("/clusters/test/history/profile?path={SLOW}");
    let profile: ContentionProfile = console.get_json(&url).await;
    let since = profile.explanation.unwrap().change.unwrap().since;
    let onset = (since.0 - profile.from.0) as f64 / (profile.to.0 - profile.from.0) as f64;
    let shares = [onset + 0.1, onset + 0.3];
    browser.move_mouse(CHART, shares, true).await;
    browser
        .wait_for_texts(SENTENCE, &["From ", "up from"])
        .await;
    browser.reload().await;
    browser.wait_for_text(SENTENCE, "up from").await;
    check_appearance(browser, "locks-selection").await;

    // The selected time follows the click to the lock.
    let note = browser.text("[data-testid=selection-note]").await;
    let row = row_selector("lock", SLOW);
    browser.click_selector(&format!("{row} .c-path")).await;
    browser.wait_for_text(SLOW_HEADLINE, SLOW_CLIENT).await;
    browser
        .wait_for_exact_text("[data-testid=selection-note]", &note)
        .await;
    browser.script("history.back()").await;
    browser.find(SENTENCE).await;
    browser.click("clear-selection").await;
    browser.wait_until_gone(SELECTION).await;

    browser
        .script(&format!("document.querySelector({CHART:?}).focus()"))
        .await;
    browser.press_key(Key::End).await;
    browser.press_with(Key::Shift, Key::Left).await;
    browser.find(SELECTION).await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(SELECTION).await;

    browser.swipe(CHART, [0.1, 0.3]).await;
    browser.find(SELECTION).await;
    let location = browser.location().await;
    assert!(
        !location.contains("zoom=") && !location.contains("at="),
        "{location}"
    );

    browser.move_mouse(CHART, [0.5, 0.5], true).await;
    let is_rewound = "return new URLSearchParams(location.search).has('at')";
    browser.wait_for_script(is_rewound, true.into()).await;
}
