//! The list of problems, the page of a problem, and their fixes.

use std::time::Duration;

use harness::browser::Browser;
use harness::console::{CLUSTER, Console};
use harness::demo::wait_for_problem;
use harness::zookeeper::{self, options};
use harness::{Fixture, ObjectState, Peer, eventually};
use serde_json::json;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::{FindingCode, LockKind, Timestamp};

use crate::appearance::check_appearance;
use crate::helpers::{
    PLAN_DIALOG, RELEASE_BUTTON, close_plan, confirm_plan, open_screen, plan_text, row_paths,
};

const ROW: &str = "[data-testid=problem-row]";
const SESSION_ROW: &str = "[data-testid=session-row]";
const PAGE: &str = "[data-testid=problem-page]";
const ANSWER: &str = "[data-testid=problem-answer]";
const TO_DO: &str = "[data-testid=problem-to-do]";
const STEPS: &str = "[data-testid=problem-steps]";
const BLOCKER: &str = "[data-testid=problem-blocker]";
const EXPLANATION: &str = "[data-testid=problem-explanation]";
const BANNER: &str = "[data-testid=problem-banner]";
const MUTE: &str = "[data-testid=problem-mute]";
const THRESHOLDS: &str = "[thresholds]\nwaiting_s = [1, 2, 3]\nreturns = 3\n";
const LINK: &str = "[data-testid=configured-link]";
/// The configuration of the links. No client runs in a pod, so only the first link is shown.
const LINKS: &str = "
[[link]]
name = 'Logs'
url = 'https://logs.example/?q=\"{session}\"&to={to_ms}&from={from_ms}'
[[link]]
name = 'Pod'
url = 'https://logs.example/{pod}'
";

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "one deadlock from start to end")]
async fn deadlock_is_one_row_until_it_is_resolved() {
    let fixture = Fixture::start_with(options(), &format!("{THRESHOLDS}{LINKS}")).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    let observer = fixture.client().await;

    for name in ["ann", "bob"] {
        kazoo.connect_client(name).await;
        for lock in ["/app/index", "/app/mail"] {
            kazoo
                .create(name, &format!("{name}{lock}"), "Lock", lock, json!({}))
                .await;
        }
    }

    kazoo.hold("ann/app/index").await;
    kazoo.hold("bob/app/mail").await;
    kazoo.start_acquiring("ann/app/mail").await;
    kazoo.start_acquiring("bob/app/index").await;

    // The long waits of both locks belong to the deadlock.
    open_screen(&browser, &fixture.console, "problems").await;
    let deadlock = format!("{ROW}[data-code=deadlock]");
    browser
        .wait_for_texts(
            &deadlock,
            &["Deadlock", "/app/index", "ann", "bob", "Release"],
        )
        .await;
    browser
        .wait_for_attributes(
            &format!("{ROW}[data-state=open]"),
            "data-code",
            &["deadlock"],
        )
        .await;

    assert_rows_are_one_line(&browser).await;

    browser
        .click_selector(&format!("{deadlock} [data-testid=problem-link]"))
        .await;
    browser
        .wait_for_texts(ANSWER, &["ann", "bob", "are deadlocked"])
        .await;
    browser.wait_for_texts(BLOCKER, &["ann", "bob"]).await;
    assert_each_has_a_link(&browser).await;
    assert_has_cycle(&browser).await;
    browser.wait_for_text(PAGE, "Symptoms").await;
    browser.wait_for_text(STEPS, "Detected").await;

    // Both locks are used for the first time, so they might be elections.
    let explanation = FindingCode::Deadlock.explanation();
    browser.wait_for_text(TO_DO, &explanation.fix).await;
    browser
        .wait_for_count(&format!("{TO_DO} [data-testid=is-election]"), 2)
        .await;

    browser
        .click_selector(&format!("{EXPLANATION} > summary"))
        .await;
    browser
        .wait_for_text(EXPLANATION, &explanation.meaning)
        .await;
    check_appearance(&browser, "problem").await;
    assert_is_copied(&browser, "report", &["ann", "bob", "/app/mail"]).await;
    browser.find("[data-permalink]").await;
    let permalink = browser.attribute(PAGE, "data-permalink").await.unwrap();
    assert_is_copied(&browser, "link", &["/incident?id=", &permalink]).await;

    browser.type_keys(".").await;
    assert!(plan_text(&browser).await.contains("/app/"));
    close_plan(&browser).await;

    browser
        .click_selector(&format!("{PAGE} [data-key=Escape]"))
        .await;
    browser
        .click_selector(&format!("{deadlock} [data-testid=release-button]"))
        .await;
    assert!(plan_text(&browser).await.contains("/app/"));
    close_plan(&browser).await;

    browser.fill("filter", "nothing").await;
    browser.wait_for_text("main", "No results").await;

    // This lock has more waiters than those of the deadlock.
    kazoo
        .queue_for_lock(&observer, "/app/billing", &["cid", "dan", "eve", "fay"])
        .await;
    open_screen(&browser, &fixture.console, "locks").await;
    browser.wait_for_count("[data-testid=lock-row]", 3).await;
    browser
        .wait_for_count("[data-testid=deadlock-badge]", 2)
        .await;
    assert_eq!(row_paths(&browser, "lock").await[2], "/app/billing");
    browser
        .wait_for_text("[data-testid=tabs]", "1 deadlock")
        .await;

    kazoo.release("ann/app/index").await.unwrap();
    kazoo
        .wait_for_state("bob/app/index", ObjectState::Holding)
        .await;
    open_screen(&browser, &fixture.console, "problems").await;
    browser
        .wait_for_attribute(&deadlock, "data-state", "resolved")
        .await;

    let text = browser.text(&deadlock).await;
    assert!(
        text.contains("Resolved") && !text.contains("Release"),
        "{text}"
    );
    assert_rows_are_one_line(&browser).await;

    browser
        .click_selector(&format!("{deadlock} [data-testid=problem-link]"))
        .await;
    browser.wait_for_text(ANSWER, "were deadlocked").await;
    assert_has_cycle(&browser).await;
    browser.wait_for_text(STEPS, "Resolved").await;
    assert_eq!(browser.count(TO_DO).await, 0);

    browser.click("incident-moment").await;
    browser
        .wait_for_texts("[data-testid=deadlock]", &["ann", "bob"])
        .await;
    browser
        .wait_for_text("[data-testid=moment-problem]", "At this time: 1 deadlock")
        .await;

    // At that past moment the problem was still open, so its page does not show the resolution.
    browser.click("moment-problem").await;
    browser.wait_for_text(ANSWER, "are deadlocked").await;
    let steps = browser.wait_for_texts(STEPS, &["ann ", "bob "]).await;
    assert!(!steps.contains("Resolved"), "{steps}");

    // The History page shows the incident in the state that it had at the chosen moment.
    let entry = "[data-testid=history-row][data-kind=incident]";
    browser.click_selector(".rail a[title=History]").await;
    browser
        .wait_for_text("[data-testid=history-page]", "are deadlocked")
        .await;

    open_screen(&browser, &fixture.console, "history?q=deadlock").await;
    browser
        .wait_for_texts(entry, &["were deadlocked", "Lasted"])
        .await;
    browser.click("incident-link").await;
    browser.wait_for_text(STEPS, "Resolved").await;
    assert!(browser.location().await.contains("/incident?id="));

    browser.open(&fixture.console.url(&permalink)).await;
    browser.wait_for_text(ANSWER, "were deadlocked").await;
    assert_eq!(browser.count("[data-testid=problem-returned]").await, 0);

    browser.close().await;
}

async fn assert_each_has_a_link(browser: &Browser) {
    browser
        .wait_for_texts(ANSWER, &["Logs: ann", "Logs: bob"])
        .await;
    assert_eq!(browser.count(LINK).await, 2);
}

async fn assert_has_cycle(browser: &Browser) {
    const CYCLE: &str = "[data-testid=problem-cycle]";

    browser
        .wait_for_texts(CYCLE, &["ann", "bob", "index", "mail"])
        .await;
    assert_eq!(browser.count(&format!("{CYCLE} .wait-edge")).await, 2);
    assert_eq!(browser.count("[data-testid=problem-timeline]").await, 0);
}

/// Each cell has one line, and all cells are beside each other.
async fn assert_rows_are_one_line(browser: &Browser) {
    const MAX_WORDS: usize = 20;
    const MAX_HEIGHT: f64 = 44.0;

    let script = format!(
        "return [...document.querySelectorAll('{ROW}')].map(row => [
            row.innerText.replace(/\\s*\\/\\s*/g, '/'), row.getBoundingClientRect().height])"
    );
    let rows: Vec<(String, f64)> = browser.script_as(&script).await;

    assert!(!rows.is_empty());
    for (text, height) in rows {
        assert!(text.split_whitespace().count() <= MAX_WORDS, "{text}");
        assert!(height <= MAX_HEIGHT, "{height} px: {text}");
    }
}

#[tokio::test]
async fn hung_holder_is_named_before_and_after_its_release() {
    /// With the default thresholds, the banner takes up to a minute to appear.
    const BANNER_TIMEOUT: Duration = Duration::from_secs(100);

    let fixture = Fixture::start_with(options(), LINKS).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    open_screen(&browser, &fixture.console, "overview").await;
    let free_at = Timestamp(browser.script_as("return Date.now()").await);
    let sessions = kazoo
        .queue_for_lock(
            &fixture.client().await,
            "/mylockpath",
            &["my-identifier", "waiter"],
        )
        .await;

    let open_lock = format!("{BANNER} [data-testid=problem-open]");
    eventually("the banner leads to the lock", BANNER_TIMEOUT, async || {
        let buttons = browser.count(&open_lock).await;
        if buttons == 1 { Ok(()) } else { Err(buttons) }
    })
    .await;
    let banner = browser
        .wait_for_texts(BANNER, &["my-identifier", "/mylockpath"])
        .await;
    assert!(
        !banner.replace("This is normal…", "").contains("normal"),
        "{banner}"
    );

    // The lock may be an election, so the banner proposes no release.
    assert_eq!(browser.count(&format!("{BANNER} .main-fix")).await, 0);

    let stuck_at = Timestamp(browser.script_as("return Date.now()").await);
    browser.click_selector(&open_lock).await;
    browser.wait_until_enabled(RELEASE_BUTTON, true).await;
    browser.click_selector(RELEASE_BUTTON).await;
    assert!(plan_text(&browser).await.contains("my-identifier"));
    confirm_plan(&browser, "the holder hangs", "mylockpath").await;
    kazoo.wait_for_state("waiter", ObjectState::Holding).await;

    let account = harness::account();
    let release = format!("{account} released it.");
    let ending = format!("and blocked 1 client. {release}");
    let step = format!("Force-released by {account}");
    let blocker = [
        "my-identifier on 127.0.0.1 held /mylockpath for ",
        ending.as_str(),
    ];
    open_screen(&browser, &fixture.console, "problems").await;
    let row = format!("{ROW}[data-problem='lock:/mylockpath']:not([data-state=open])");
    browser.wait_for_text(&row, "identifier").await;

    browser
        .click_selector(&format!("{row} [data-testid=problem-link]"))
        .await;
    browser.wait_for_texts(ANSWER, &blocker).await;
    browser
        .wait_for_texts(BLOCKER, &["my-identifier", "127.0.0.1"])
        .await;
    browser
        .wait_for_texts(STEPS, &[step.as_str(), "the holder hangs"])
        .await;
    browser
        .wait_for_text("[data-testid=problem-timeline]", "Force-released")
        .await;
    browser
        .wait_for_text("[data-testid=blocker-bar]", "my-identifier")
        .await;
    let report = [
        "my-identifier blocked 1 client.",
        "Duration: ",
        step.as_str(),
    ];
    assert_is_copied(&browser, "report", &report).await;

    // kazoo does not notify the released holder, so that holder remains as a separate problem.
    browser.wait_for_text(PAGE, "Stop its process,").await;
    check_appearance(&browser, "post-mortem").await;

    open_screen(&browser, &fixture.console, "sessions?q=my-identifier").await;
    browser.wait_for_text(SESSION_ROW, "released").await;
    browser.click_selector(SESSION_ROW).await;
    let released = ["my-identifier", "Released from /mylockpath"];
    browser
        .wait_for_texts("[data-testid=session-page]", &released)
        .await;

    let note = format!("{ROW}[data-code=released_holder_alive]");
    open_screen(&browser, &fixture.console, "problems").await;
    browser.wait_for_text(&note, "identifier").await;
    check_appearance(&browser, "released-holder").await;

    browser
        .click_selector(&format!("{note} [data-testid=problem-dismiss]"))
        .await;
    browser
        .wait_until_gone(&format!("{note}[data-state=open]"))
        .await;

    assert_figures_agree(&browser, &fixture, stuck_at).await;
    assert_links_show_the_hold(&browser, &fixture, &sessions[0], free_at, stuck_at).await;
    browser.close().await;
}

/// At a past moment, the lock and the holder's session link to the logs of the hold up to that
/// moment.
async fn assert_links_show_the_hold(
    browser: &Browser,
    fixture: &Fixture,
    session: &str,
    free_at: Timestamp,
    at: Timestamp,
) {
    const MARGIN_MS: i64 = 60_000;

    // ZooKeeper's logs have session ids without leading zeros, and so do the links. The period of a
    // link has a margin at both ends.
    let in_logs = session.trim_start_matches(['0', 'x']);
    let to = at.0 + MARGIN_MS;
    let start = format!("https://logs.example/?q=%220x{in_logs}%22&to={to}&from=");

    for screen in ["lock?path=/mylockpath", &format!("session?id={session}")] {
        let url = format!("/c/{CLUSTER}/{screen}&at={at}");
        browser.open(&fixture.console.url(&url)).await;
        browser.wait_for_count(LINK, 1).await;

        let href = browser.attribute(LINK, "href").await.unwrap();
        let from: i64 = href.strip_prefix(&start).expect(&href).parse().unwrap();
        assert!((free_at.0..at.0).contains(&(from + MARGIN_MS)), "{href}");
    }
}

/// Asserts that at a past moment the page of `/mylockpath` and the list of locks show the same
/// figures, and that no other duration keeps counting. Also asserts that the URL of the lock's
/// problem opens the lock at that moment.
async fn assert_figures_agree(browser: &Browser, fixture: &Fixture, at: Timestamp) {
    const FIGURES: [&str; 4] = ["blocker", "waiter-count", "held-for", "longest-wait"];
    const SCREENS: [&str; 3] = [
        "lock?path=/mylockpath&",
        "locks?",
        "problem?key=lock:/mylockpath&",
    ];
    /// A script that collects the durations on the page. It matches them by pattern, because `time`
    /// elements also contain times of day.
    const DURATIONS: &str = r"
        const sentences = 'main :is(time, .headline, .headline-detail, .finding, [data-testid=lock-headline])';
        return [...document.querySelectorAll(sentences)].flatMap(element =>
            element.textContent.match(/([≤≥≈] |up to )?\b(\d+m( \d+s)?|[\d.]+ s)\b(?! ago)/g) ?? [])";

    let mut screens: Vec<Vec<String>> = Vec::new();
    for screen in SCREENS {
        browser
            .open(
                &fixture
                    .console
                    .url(&format!("/c/{CLUSTER}/{screen}at={at}")),
            )
            .await;

        let mut figures = Vec::new();
        for id in FIGURES {
            figures.push(only_text(browser, id).await);
        }

        let durations: Vec<String> = browser.script_as(DURATIONS).await;
        assert!(!durations.is_empty(), "{screen}");
        for duration in durations {
            assert!(
                figures.contains(&duration),
                "{screen}: {duration}, {figures:?}"
            );
        }
        screens.push(figures);
    }

    assert_eq!(screens[0][..2], ["my-identifier", "1"]);
    assert_eq!(screens[0], screens[1]);
    assert_eq!(screens[0], screens[2]);
}

/// Waits until all elements with this `data-testid` show the same text, which is neither empty nor
/// a dash. Returns that text.
async fn only_text(browser: &Browser, id: &str) -> String {
    let script = format!(
        "return [...new Set([...document.querySelectorAll('main [data-testid={id}]')].map(element => element.textContent.trim()))]"
    );

    browser
        .wait_for(&format!("`{id}` has one value"), async || {
            let texts: Vec<String> = browser.script_as(&script).await;
            match texts.as_slice() {
                [text] if !["", "–"].contains(&text.as_str()) => Ok(text.clone()),
                _ => Err(texts),
            }
        })
        .await
}

#[tokio::test]
async fn open_problem_of_one_lock_opens_that_lock() {
    const KEY: &str = "lock:/app/billing";

    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo
        .queue_for_lock(&fixture.client().await, "/app/billing", &["ann", "bob"])
        .await;
    let is_incident = |problem: &ProblemRow| problem.current_incident().is_some();
    wait_for_problem(&fixture.console, CLUSTER, KEY, is_incident).await;

    // The problem's URL leaves no entry in the browser's history.
    open_screen(&browser, &fixture.console, "problems").await;
    browser.click("problem-link").await;
    browser.find_id("lock-page").await;
    browser.script("history.back()").await;
    browser.find_id("problems-page").await;

    let url = fixture
        .console
        .url(&format!("/c/{CLUSTER}/problem?key={KEY}"));
    browser.open(&url).await;
    browser.find_id("lock-page").await;
    browser.wait_until_enabled(MUTE, true).await;
    browser
        .click_selector(&format!("{MUTE} [value='60']"))
        .await;
    browser.find(".lock-crumbs [data-testid=muted]").await;
    assert_eq!(browser.accessibility_problems().await, [""; 0]);

    assert_is_copied(&browser, "report", &["ann", "/app/billing"]).await;
    assert_is_copied(&browser, "link", &["/incident?id="]).await;
    let permalink: String = browser.script_as("return window.copied").await;

    // The problem badge of the lock and the permanent link both lead to the incident, although it
    // is still open.
    browser.click("lock-problem").await;
    browser.wait_for_text(STEPS, "Detected").await;
    browser.open(&permalink).await;
    browser.wait_for_text(STEPS, "Detected").await;
    assert!(browser.location().await.contains("/incident?id="));

    kazoo.release("ann").await.unwrap();
    open_screen(&browser, &fixture.console, "problems").await;
    browser.find(&format!("{ROW}:not([data-state=open])")).await;
    browser.open(&url).await;
    browser.wait_for_text(STEPS, "Detected").await;
    browser.close().await;
}

#[tokio::test]
async fn election_without_evidence_is_marked_from_the_banner() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo
        .queue_for_lock(&fixture.client().await, "/app/poller", &["ann", "bob"])
        .await;

    open_screen(&browser, &fixture.console, "overview").await;
    let mark = format!("{BANNER} [data-testid=this-is-normal]");
    browser.wait_until_enabled(&mark, true).await;
    browser
        .wait_for_texts(BANNER, &["ann holds /app/poller", ", 1 waiting"])
        .await;
    check_appearance(&browser, "lock-or-election").await;

    browser.click_selector(&mark).await;
    browser
        .click_selector("[data-testid=setting-kind] [value=election]")
        .await;
    browser.click("setting-save").await;
    browser.wait_until_gone(BANNER).await;

    let lock = fixture.console.lock("/app/poller").await.unwrap().lock;
    assert_eq!(lock.kind, LockKind::Election);
    browser.close().await;
}

/// Clicks a copy button, and asserts that the copied text contains all `parts`. `what` is `report`
/// or `link`.
async fn assert_is_copied(browser: &Browser, what: &str, parts: &[&str]) {
    browser
        .script("navigator.clipboard.writeText = async text => { window.copied = text }")
        .await;
    browser.click(&format!("problem-copy-{what}")).await;
    browser
        .wait_for_text(".toasts", &format!("Copied the {what}"))
        .await;

    let copied: String = browser.script_as("return window.copied").await;
    for part in parts {
        assert!(copied.contains(part), "{part}: {copied}");
    }
}

#[tokio::test]
async fn poison_item_is_fixed_from_its_row() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    kazoo
        .create_client("worker", "LockingQueue", "/jobs/mail", json!({}))
        .await;
    kazoo.put("worker", "poison").await;
    open_screen(&browser, &fixture.console, "overview").await;

    browser
        .wait_for("the banner names the poison item", async || {
            fail_item(&kazoo).await;
            let banners = browser
                .count(&format!("{BANNER} [data-testid=dead-letter-button]"))
                .await;
            if banners == 1 { Ok(()) } else { Err(banners) }
        })
        .await;
    browser
        .wait_for_texts(BANNER, &["Poison item", "/jobs/mail"])
        .await;

    let fix = "[data-testid=dead-letter-button]";
    open_screen(&browser, &fixture.console, "queue?path=/jobs/mail").await;
    browser.find(&format!(".lock-action {fix}")).await;
    browser.find_id("item-row").await;
    assert_eq!(browser.count(fix).await, 1);
    assert_eq!(browser.count("[data-testid=requeue-button]").await, 0);

    let open_row = format!("{ROW}[data-code=poison_loop][data-state=open]");
    open_screen(&browser, &fixture.console, "problems").await;
    browser
        .wait_for_text("[data-testid=problems-headline]", " problem")
        .await;
    browser.click_selector(&format!("{open_row} {fix}")).await;
    assert!(plan_text(&browser).await.contains("mail-dead-letter"));
    browser
        .wait_for_text(&format!("{PLAN_DIALOG} .plan-target"), "Item")
        .await;
    confirm_plan(&browser, "it always fails", "mail").await;

    let letters = fixture
        .console
        .wait_for_items("/jobs/mail-dead-letter", 1)
        .await;
    assert_eq!(letters[0].preview.0, b"poison".as_slice());
    browser.wait_until_gone(&open_row).await;
    browser.close().await;
}

#[tokio::test]
async fn queue_above_the_listing_limit_offers_parking() {
    /// Curator writes these bytes for an item with the message `x`.
    const ITEM: &[u8] = b"\0\x01\0\x01\x01\0\0\0\x01x\x02";

    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&connect).await;
    zookeeper::create_children(&client, "/events", "queue-0000", 5_500, ITEM).await;

    let config = format!(
        "[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\njute_maxbuffer = 100000"
    );
    let console = Console::start_configured(&config).await;
    console.wait_until_live(harness::TIMEOUT).await;

    let browser = Browser::start().await;
    open_screen(&browser, &console, "queue?path=/events").await;
    browser
        .wait_for_text(
            "[data-testid=queue-headline]",
            "Consumers may be losing items",
        )
        .await;

    browser.click("park-button").await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "3100")
        .await;
    browser.close().await;
}

/// Takes the item and gives it back, slowly enough for the console to see both.
async fn fail_item(kazoo: &Peer) {
    const PAUSE: Duration = Duration::from_millis(200);

    assert_eq!(kazoo.take("worker").await, "poison");
    tokio::time::sleep(PAUSE).await;
    kazoo
        .command(json!({"do": "give_back", "object": "worker"}))
        .await;
    tokio::time::sleep(PAUSE).await;
}
