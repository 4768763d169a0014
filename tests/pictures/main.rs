//! `make pictures`: runs the demo for four minutes, and replaces the pictures in
//! `server/docs/pictures`.

use harness::browser::Browser;
use harness::demo::{
    BILLING, DEADLOCK, DEMO, EMAILS, EXPORTS, POISON_ITEM, STORY_TIMEOUT, STUCK_ITEM, STUCK_LOCK,
    THUMBS, wait_for_problem,
};
use harness::requirements::package_file;
use harness::{Console, eventually, print_line};
use zooscope_demo::Pace;
use zooscope_protocol::QueueState;
use zooscope_protocol::api::QueueBody;
use zooscope_protocol::fact::backlog_cause::BacklogCauseCode;
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::history::backlog::BacklogProfile;
use zooscope_protocol::history::problem::ProblemRow;

#[tokio::main]
async fn main() {
    let console = Console::start_demo(Pace::Story).await;
    let browser = Browser::start().await;
    browser.set_width(1440).await;
    browser.set_color_scheme("dark").await;
    browser.open(&console.url("/c/demo/overview")).await;
    browser.click("dismiss-hints").await;

    let take = async |name: &str, screen: &str, content: &str| {
        open_screen(&console, &browser, screen, content).await;
        save_picture(&browser, name).await;
    };
    let is_critical = |problem: &ProblemRow| problem.harm.level == HarmLevel::Critical;
    let has_incident = |problem: &ProblemRow| problem.incident.is_some();

    // The console asks for the addresses of the clients while this page is open.
    let lock = format!("lock?path={BILLING}");
    wait_for_problem(&console, DEMO, STUCK_LOCK, has_incident).await;
    open_screen(&console, &browser, &lock, "[data-testid=timeline]").await;

    wait_for_problem(&console, DEMO, STUCK_LOCK, is_critical).await;
    take("lock", &lock, "[data-testid=timeline] .past-hold").await;

    wait_for_problem(&console, DEMO, POISON_ITEM, has_incident).await;
    take("overview", "overview", "[data-testid=contention-row] svg").await;

    let queue = format!("queue?path={THUMBS}");
    open_screen(&console, &browser, &queue, "[data-testid=timeline]").await;
    wait_for_problem(&console, DEMO, STUCK_ITEM, is_critical).await;
    take("queue", &queue, "[data-testid=consumer].blocks .past-hold").await;

    wait_for_problem(&console, DEMO, DEADLOCK, has_incident).await;
    let deadlock = format!("problem?key={DEADLOCK}");
    let arrow = "[data-testid=problem-cycle] .wait-edge";
    take("deadlock", &deadlock, arrow).await;

    let slow_lock = "lock?path=/app/locks/invoices";
    take(
        "slow-lock",
        slow_lock,
        "[data-testid=client-row].series-blamed",
    )
    .await;
    take(
        "locks",
        "locks",
        "[data-testid=family-member-row] [data-testid=cause]",
    )
    .await;

    wait_for_backlog(&console, EMAILS, BacklogCauseCode::FewerConsumers).await;
    wait_for_backlog(&console, EXPORTS, BacklogCauseCode::MoreArrivals).await;
    let slow_queue = format!("queue?path={EMAILS}");
    take("slow-queue", &slow_queue, "[data-testid=consumer-row]").await;
    let cause = format!("[data-testid=queue-row][data-path='{EXPORTS}'] [data-testid=cause]");
    take("queues", "queues", &cause).await;

    take_tree(&console, &browser).await;
    browser.close().await;
}

/// Waits until the console says that a queue is falling behind, and gives this main cause.
async fn wait_for_backlog(console: &Console, queue: &str, cause: BacklogCauseCode) {
    let queue_url = format!("/clusters/{DEMO}/queues/at?path={queue}");
    let backlog_url = format!("/clusters/{DEMO}/history/backlog?path={queue}");
    let expected = (Some(QueueState::FallingBehind), Some(cause));

    eventually(
        &format!("{queue} falls behind"),
        STORY_TIMEOUT,
        async || {
            let body: QueueBody = console.get_json(&queue_url).await;
            let profile: BacklogProfile = console.get_json(&backlog_url).await;
            let explanation = profile.queues.into_iter().find_map(|it| it.explanation);

            let found = (body.queue.state, explanation.and_then(|it| it.main_code()));
            (found == expected).then_some(()).ok_or(found)
        },
    )
    .await;
}

/// Takes the picture of the tree page, with a healthy lock opened beside its events.
async fn take_tree(console: &Console, browser: &Browser) {
    const LOCK: &str = "/app/locks/inventory";

    let screen = format!("tree?path={LOCK}");
    open_screen(console, browser, &screen, "[data-testid=event-row]").await;
    browser.expand_folder(LOCK).await;

    // After a handover, the tree still shows the znode of the former holder.
    browser
        .wait_for_texts(".t-tree", &["deleted", " holds", " waits"])
        .await;
    save_picture(browser, "tree").await;
}

/// Opens a screen, and waits until nothing is loading any more.
async fn open_screen(console: &Console, browser: &Browser, screen: &str, content: &str) {
    browser
        .open(&console.url(&format!("/c/{DEMO}/{screen}")))
        .await;
    browser
        .wait_for_attribute("[data-testid=connection-state]", "data-state", "live")
        .await;

    browser.find(content).await;
    browser.wait_until_gone("main .bone").await;
    browser
        .wait_for_script("return document.fonts.status", "loaded".into())
        .await;
}

async fn save_picture(browser: &Browser, name: &str) {
    browser.script("document.activeElement?.blur()").await;
    browser.finish_animations().await;

    let png = browser.client().screenshot().await.expect("a screenshot");
    let path = package_file(&format!("../server/docs/pictures/{name}.png"));
    std::fs::write(path, png).expect("the picture is saved");
    print_line(&format!("saved server/docs/pictures/{name}.png"));
}
