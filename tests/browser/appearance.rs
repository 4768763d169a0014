//! Checks every screen in two widths and two colour schemes.

use harness::browser::{Browser, SCREEN_WIDTHS};
use harness::waits::QUICK_DEADLOCKS;
use harness::{Fixture, Peer, zookeeper};
use serde_json::json;

use crate::helpers::{click_in_row, open_screen, plan_text};

/// A script that finds visible controls without a label.
const FIND_UNLABELLED: &str = "
    const isVisible = element => element.checkVisibility() && element.getClientRects().length > 0;
    const labelText = element => {
        if (element.matches('[aria-hidden=true]')) return '';
        const own = element.getAttribute('aria-label') ?? element.getAttribute('title') ?? '';
        const inside = [...element.childNodes].map(node =>
            node.nodeType === 3 ? node.data : node.nodeType === 1 ? labelText(node) : '');
        return (own + inside.join('')).trim();
    };
    const name = element => labelText(element) || [...(element.labels ?? [])].map(labelText).join('');
    return [...document.querySelectorAll('button, a[href], input, select, textarea, [role=treeitem], dialog, nav')]
        .filter(element => isVisible(element) && name(element) === '')
        .map(element => element.outerHTML.slice(0, 200));";

/// A script that finds elements which cut off text without an ellipsis or a scroll bar.
const FIND_CLIPPED: &str = "
    return [...document.querySelectorAll('main *, dialog *, .bar *, .rail *')].filter(element => {
        const style = getComputedStyle(element);
        return element.checkVisibility() && element.childElementCount === 0 && element.clientWidth > 1
            && element.scrollWidth > element.clientWidth + 1 && style.overflowX === 'hidden'
            && style.textOverflow !== 'ellipsis';
    }).map(element => element.outerHTML.slice(0, 200));";

/// A script that finds texts and tooltips with unrendered backticks, also inside closed `details`
/// elements. It skips data and code, which may contain backticks.
const FIND_BACKTICKS: &str = "
    const texts = element => [
        ...[...element.childNodes].filter(node => node.nodeType === Node.TEXT_NODE).map(node => node.data),
        ...['title', 'aria-description'].map(name => element.getAttribute(name) ?? ''),
    ];
    return [...document.querySelectorAll('body *')]
        .filter(element => !element.closest('script, style, noscript, pre, code, textarea, .diff'))
        .filter(element => texts(element).some(text => text.includes('`')))
        .map(element => element.outerHTML.slice(0, 300));";

#[tokio::test]
async fn every_screen_fits_and_is_accessible() {
    // This test has its own fixture, so that the screenshots are always the same.
    let fixture = Fixture::start_with(zookeeper::options(), QUICK_DEADLOCKS).await;
    let connect = fixture.zookeeper.connect();
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;
    for (screen, name) in [
        ("overview", "empty-overview"),
        ("locks", "empty-locks"),
        ("queues", "empty-queues"),
        ("tree", "empty-tree"),
        ("waits", "empty-waits"),
        ("sessions", "empty-sessions"),
        ("problems", "empty-problems"),
        ("applications", "empty-applications"),
        ("settings", "settings"),
        ("approvals", "empty-approvals"),
    ] {
        open_screen(&browser, &fixture.console, screen).await;
        browser.wait_until_gone("main .bone").await;
        check_appearance(&browser, name).await;
    }

    check_search_for_broken_words(&browser).await;

    let (item, session) = create_sample_data(&connect, &kazoo).await;
    // Each screen has its URL, the name of its screenshots, and a text that appears once it has
    // loaded.
    for (screen, name, text) in [
        ("overview", "overview", "waiting for each other"),
        ("locks", "locks", "billing"),
        ("locks?q=nothing", "locks-nothing-found", "No results"),
        ("lock?path=/app/locks/billing", "lock", "worker-1"),
        (
            "lock?path=/app/locks/none",
            "lock-none",
            "No lock at this path",
        ),
        ("queues", "queues", "thumbs"),
        ("queue?path=/jobs/mail", "queue", "receipt"),
        (
            &format!("queue?path=/jobs/mail&item={item}"),
            "item",
            "What happened to it",
        ),
        ("tree", "tree", "config"),
        ("ensemble", "ensemble", "standalone server"),
        (
            "tree?path=/config/services/mail/limits",
            "node",
            "per_minute",
        ),
        ("tree?path=/", "events", "created"),
        ("waits", "waits", "All waits"),
        (
            &format!("waits?session={session}"),
            "waits-session",
            "Held locks",
        ),
        ("sessions", "sessions", "worker-6"),
        ("sessions?q=nothing", "sessions-nothing-found", "No results"),
        (
            &format!("session?id={session}"),
            "session",
            "Ephemeral znodes",
        ),
        ("session?id=0x1", "session-none", "Session not found"),
        ("client?name=worker-1", "client", "Open problem"),
        ("problems", "problems", "Deadlock"),
        ("history", "history", "Open for"),
        ("problems?type=herd", "problems-none", "No results"),
    ] {
        open_screen(&browser, &fixture.console, screen).await;
        browser.wait_for_text("main", text).await;
        check_appearance(&browser, name).await;
    }

    open_screen(&browser, &fixture.console, "locks").await;
    browser.click("help-button").await;
    browser.wait_for_text("[data-testid=help]", "Queues").await;
    check_appearance(&browser, "help").await;
    browser.click_selector("[data-testid=help] button").await;
    click_in_row(&browser, "lock", "/app/locks/billing", "release-button").await;
    plan_text(&browser).await;
    check_appearance(&browser, "review").await;

    browser.close().await;
}

/// Checks the current page in every width and colour scheme. Defects fail the test when it closes
/// the browser.
pub(crate) async fn check_appearance(browser: &Browser, name: &str) {
    for width in SCREEN_WIDTHS {
        let report = |defect: &str, found: Vec<String>| {
            if !found.is_empty() {
                browser.report_defect(format!("{name} at {width}: {defect}: {found:?}"));
            }
        };

        browser.set_width(width).await;
        // axe-core is slow, so each width is checked in one colour scheme.
        let axe_scheme = if width == SCREEN_WIDTHS[0] {
            "dark"
        } else {
            "light"
        };

        let is_needed = |scheme: &&str| *scheme == axe_scheme || Browser::takes_screenshots();
        for scheme in ["dark", "light"].into_iter().filter(is_needed) {
            browser.set_color_scheme(scheme).await;
            browser
                .screenshot(&format!("{name}-{width}-{scheme}"))
                .await;

            if scheme == axe_scheme {
                browser.finish_animations().await;
                report(scheme, browser.accessibility_problems().await);
            }
        }

        let overflow = browser.horizontal_overflow().await;
        if overflow != 0 {
            report("scrolls sideways", vec![format!("{overflow} px")]);
        }

        report("broken across lines", browser.broken_words().await);
        for (script, defect) in [
            (FIND_UNLABELLED, "controls without a label"),
            (FIND_CLIPPED, "text is cut off"),
            (FIND_BACKTICKS, "raw backticks"),
        ] {
            report(defect, browser.script_as(script).await);
        }
    }

    browser.set_width(SCREEN_WIDTHS[0]).await;
}

/// Shows that the check can fail: a narrow element breaks a word and a duration, a wide one does
/// not.
async fn check_search_for_broken_words(browser: &Browser) {
    const ADD: &str =
        "const sample = document.querySelector('main').appendChild(document.createElement('p'));
        sample.id = 'sample';
        sample.textContent = 'Undo 2m 14s';
        sample.style.overflowWrap = 'anywhere';";

    browser.script(ADD).await;
    assert_eq!(browser.broken_words().await, Vec::<String>::new());

    browser.script("sample.style.width = '28px'").await;
    let broken = browser.broken_words().await;
    assert!(
        matches!(&broken[..], [word, duration] if word.starts_with("Undo") && duration.starts_with("2m 14s")),
        "{broken:?}"
    );
    browser.script("sample.remove()").await;
}

/// Returns the name of an item and the session of a deadlocked worker.
async fn create_sample_data(connect: &str, kazoo: &Peer) -> (String, String) {
    let observer = zookeeper::client(connect).await;
    let lock = |name: &str| format!("/app/locks/{name}");
    let mut sessions = Vec::new();
    for number in 1..=6 {
        let worker = format!("worker-{number}");
        sessions.push(kazoo.connect_client(&worker).await);

        for name in ["billing", "index", "cache-of-thumbnails", "migrations"] {
            let object = format!("{worker} {name}");
            kazoo
                .create(&worker, &object, "Lock", &lock(name), json!({}))
                .await;
        }

        kazoo
            .create(
                &worker,
                &format!("{worker} pool"),
                "Semaphore",
                "/app/pool",
                json!({"leases": 2}),
            )
            .await;

        kazoo
            .create(
                &worker,
                &format!("{worker} leader"),
                "Election",
                "/app/leader",
                json!({}),
            )
            .await;
    }

    let objects = |name: &str, workers: &[u32]| -> Vec<String> {
        workers
            .iter()
            .map(|worker| format!("worker-{worker} {name}"))
            .collect()
    };

    for (name, path, workers) in [
        ("index", lock("index"), vec![2]),
        ("billing", lock("billing"), vec![1, 2, 3, 4, 5, 6]),
        ("migrations", lock("migrations"), vec![5]),
        ("leader", "/app/leader".to_owned(), vec![4, 6]),
    ] {
        let objects = objects(name, &workers);
        kazoo
            .queue_up(
                &observer,
                &path,
                &objects.iter().map(String::as_str).collect::<Vec<_>>(),
            )
            .await;
    }

    // This closes the deadlock: worker-1 holds `billing` and waits for `index`, and worker-2 does
    // the opposite.
    kazoo.start_acquiring("worker-1 index").await;
    zookeeper::wait_for_children(&observer, &lock("index"), 2).await;

    for object in objects("pool", &[1, 2]) {
        kazoo.hold(&object).await;
    }

    for (object, kind, path) in [
        ("mail", "LockingQueue", "/jobs/mail"),
        ("thumbs", "Queue", "/jobs/thumbs"),
    ] {
        kazoo
            .create("worker-1", object, kind, path, json!({}))
            .await;

        for number in 1..=12 {
            let data = format!(
                "{{\"id\": {number}, \"template\": \"receipt\", \"to\": \"ana@example.com\"}}"
            );
            kazoo.put(object, &data).await;
        }
    }

    kazoo.take("mail").await;
    zookeeper::put(
        &observer,
        "/config/services/mail/limits",
        b"{\"per_minute\": 600, \"burst\": 40}",
    )
    .await;
    zookeeper::put(
        &observer,
        "/config/\u{90ae}\u{4ef6}",
        "\u{9650}\u{5236}".as_bytes(),
    )
    .await;
    let mut items = zookeeper::wait_for_children(&observer, "/jobs/mail/entries", 12).await;
    (items.swap_remove(3), sessions.swap_remove(0))
}
