//! Tests of the Settings page, and of the dialog that changes the setting of a path.

use axum::http::StatusCode;
use fantoccini::key::Key;
use harness::alert_receiver::AlertReceiver;
use harness::browser::Browser;
use harness::console::run_command;
use harness::history::block_lock;
use harness::peers::ObjectState;
use harness::service::unused_port;
use harness::zookeeper::{self, EPHEMERAL, options};
use harness::{Console, Fixture, TIMEOUT};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::{Confidence, Lock, Severity};

use crate::appearance::check_appearance;
use crate::helpers::{open_as, open_screen, row_selector, tab_to, wait_for_focus};

const FORM: &str = "[data-testid=setting-form]";
const LESSON: &str = "[data-testid=problem-lesson]";
const SAVE_BUTTON: &str = "[data-testid=setting-save]";

/// The operator marks a long hold as normal, which raises the limit of the lock and ends the alert.
/// A later holder that exceeds the new limit still causes an alert, also after a restart.
#[tokio::test]
async fn operator_ends_a_false_alarm_and_a_hang_still_pages() {
    const LOCK: &str = "/billing/export";

    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let config = format!(
        "[thresholds]\nwaiting_s = [1, 1, 3600]\n[[alert]]\nurl = 'http://127.0.0.1:{port}/token'\n"
    );
    let mut fixture = Fixture::start_with_rules(&config).await;
    let (kazoo, client, browser) = (
        fixture.kazoo().await,
        fixture.client().await,
        Browser::start().await,
    );
    let ann = fixture.console.sign_in("ann").await;
    open_as(&browser, &fixture.console, "ann", "overview").await;

    kazoo
        .queue_for_lock(&client, LOCK, &["batch", "next-batch", "hung", "waiter"])
        .await;
    receiver.wait_for_messages(1, TIMEOUT * 2).await;
    browser.click("problem-open").await;
    browser
        .click_selector(".lock-page [data-testid=this-is-normal]")
        .await;
    browser.wait_for_text(FORM, "still running").await;
    assert_eq!(browser.count("[data-testid=setting-kind]").await, 0);
    browser.click("setting-save").await;

    let ending = receiver.wait_for_messages(2, TIMEOUT).await.remove(1);
    assert_eq!(ending["event"], "ended_by_setting");
    assert!(browser.location().await.contains("/lock?"));
    kazoo.release("batch").await.unwrap();
    kazoo
        .wait_for_state("next-batch", ObjectState::Holding)
        .await;

    // Without the setting, this hold would be a warning.
    let is_long = |lock: &Lock| {
        lock.waiter_count == 2
            && lock
                .findings
                .iter()
                .any(|finding| finding.limit().is_some())
    };
    let lock = ann.wait_for_lock(LOCK, is_long).await;
    assert!(
        lock.findings
            .iter()
            .all(|finding| finding.severity == Severity::Info),
        "{lock:?}"
    );
    kazoo.release("next-batch").await.unwrap();

    open_screen(&browser, &fixture.console, "history").await;
    browser
        .wait_for_texts(
            "main",
            &["ann changed the setting of", "Ended by a setting"],
        )
        .await;
    open_screen(&browser, &fixture.console, "settings").await;
    let page = browser
        .wait_for_texts("main", &["Delivered at", "Holds of up to", "ann, "])
        .await;
    assert!(!page.contains("token"), "{page}");
    assert!(!browser.is_enabled("[data-testid=receiver-test]").await);
    browser.close().await;

    fixture.console.restart().await;
    let alarm = receiver.wait_for_messages(3, TIMEOUT * 4).await.remove(2);
    assert_eq!(
        (&alarm["event"], &alarm["clients"][0]["name"]),
        (&"opened".into(), &"hung".into())
    );

    let restarted = fixture
        .console
        .sign_in("ann")
        .await
        .wait_for_lock(LOCK, |_| true)
        .await;
    assert_eq!(restarted.hold_limit, lock.hold_limit);
}

#[tokio::test]
async fn setting_is_tried_saved_changed_and_removed() {
    let port = unused_port();
    let config = format!(
        "[[recipe]]\npath = '/ours'\nkind = 'none'\n[[alert]]\nurl = 'http://127.0.0.1:{port}'\n"
    );
    let fixture = Fixture::start_with(options(), &config).await;
    let (console, client, browser) = (
        &fixture.console,
        fixture.client().await,
        Browser::start().await,
    );
    create_lock_znodes(&client).await;

    open_screen(&browser, console, "settings").await;
    browser
        .wait_for_text(&row("/ours"), "Configuration file")
        .await;
    assert_eq!(browser.count(&format!("{} button", row("/ours"))).await, 0);

    browser.click("receiver-test").await;
    browser.wait_for_text("body", "failed. No answer.").await;
    let receiver = AlertReceiver::start(port).await;
    browser.click("receiver-test").await;
    browser
        .wait_for_text("[data-testid=receiver-row]", "Delivered at")
        .await;
    assert_eq!(receiver.messages()[0]["type"], "test");

    add_layout(&browser, console).await;
    save_outdated_form(&browser, console).await;
    move_and_remove(&browser, console).await;
    assert_catalogue_is_complete(&browser, console).await;
    confirm_guess(&browser, console).await;

    open_screen(&browser, console, "tree?path=/app/orders/b").await;
    browser
        .click_selector("[data-testid=znode-menu-button][tabindex='0']")
        .await;
    browser.click("znode-setting").await;
    browser
        .click_selector("[data-testid=setting-kind] [value=queue]")
        .await;
    browser.fill("max_depth", "500").await;
    check_appearance(&browser, "setting-dialog").await;
    save(&browser).await;
    assert!(console.queue("/app/orders/b").await.is_some());
    browser.close().await;
}

async fn add_layout(browser: &Browser, console: &Console) {
    // The form also sends half-typed input to the server, which refuses it.
    browser.ignore_failed_requests(
        "/recipes/try - Failed to load resource: the server responded with a status of 4",
    );
    browser.click("setting-add").await;
    browser
        .click_selector("[data-testid=setting-kind] [value=mutex]")
        .await;
    browser.click("setting-names").await;

    browser.fill("setting-path", "/kafka/*/ids").await;
    browser.fill("recipe-members", r"\d+").await;
    browser
        .wait_for_text("[data-testid=trial-protected]", "protected")
        .await;

    browser.fill("setting-path", "/app/orders/*").await;
    browser
        .fill("recipe-members", r"who-(?<sequence>\d{10})")
        .await;
    browser
        .wait_for_texts("[data-testid=trial]", &["2 paths match", "ann"])
        .await;
    browser.fill("hold_s", "soon").await;
    browser.click("setting-save").await;
    browser
        .wait_for_text("[data-testid=setting-error]", "such as 90s")
        .await;
    check_appearance(browser, "settings-form").await;

    browser.fill("hold_s", "20m").await;
    save(browser).await;
    browser
        .wait_for_texts(&row("/app/orders/*"), &["20 minutes", "Matches 2"])
        .await;
    assert_eq!(
        console.lock("/app/orders/a").await.unwrap().lock.confidence,
        Confidence::Declared
    );
}

/// Another user adds a limit while the form is open. Both changes must survive.
async fn save_outdated_form(browser: &Browser, console: &Console) {
    browser.ignore_failed_requests(
        "Failed to load resource: the server responded with a status of 409",
    );
    browser.click("setting-edit").await;
    browser.fill("setting-note", "Ask the shop's team").await;
    browser.fill("recipe-runbook", "https://wiki/orders").await;
    let disable_actions = "[...document.querySelectorAll('.setting-form label')]
        .find(label => label.textContent.includes('Disable actions')).click()";
    browser.script(disable_actions).await;

    let url = "/clusters/test/settings/at?path=/app/orders/*";
    let mut setting = console.get_json::<Value>(url).await["saved"].take();
    setting["give_up_percent"] = json!(30);
    let address = format!("/recipes/{}", setting["name"].as_str().unwrap());
    assert_eq!(console.put(&address, &setting).await.status, 200);

    browser.click("setting-save").await;
    browser
        .wait_for_text(
            "[data-testid=setting-error]",
            "has changed since you opened it",
        )
        .await;
    let merged = "return document.querySelector('[data-testid=give_up_percent]')?.value";
    browser.wait_for_script(merged, json!("30%")).await;
    save(browser).await;

    let saved = console.get_json::<Value>(url).await["saved"].take();
    assert_eq!(saved["give_up_percent"], 30);
    assert_eq!(saved["note"], "Ask the shop's team");
    assert_eq!(saved["runbook"], "https://wiki/orders");
    assert_eq!(saved["actions"], false);
}

async fn move_and_remove(browser: &Browser, console: &Console) {
    tab_to(browser, "[data-testid=setting-edit]").await;
    browser.press_key(Key::Enter).await;
    wait_for_focus(browser, "[data-testid=hold_s]").await;
    browser.fill("setting-path", "/app/orders/a").await;
    save(browser).await;
    browser
        .wait_for_text(&row("/app/orders/a"), "Held for")
        .await;
    assert!(console.lock("/app/orders/b").await.is_none());

    browser.click("setting-edit").await;
    browser.click("setting-remove").await;
    browser.wait_until_gone(&row("/app/orders/a")).await;
    browser.click("toast-lead").await;
    browser
        .wait_for_text(&row("/app/orders/a"), "20 minutes")
        .await;
}

async fn confirm_guess(browser: &Browser, console: &Console) {
    open_screen(browser, console, "lock?path=/app/locks").await;
    browser
        .wait_for_texts(
            "[data-testid=kind-question]",
            &["It is a lock", "Not a lock"],
        )
        .await;
    browser.click("confirm-guess").await;
    save(browser).await;

    browser.wait_until_gone("[data-testid=kind-question]").await;
    browser
        .wait_until_enabled("[data-testid=release-button]", true)
        .await;
}

async fn save(browser: &Browser) {
    browser.wait_until_enabled(SAVE_BUTTON, true).await;
    tab_to(browser, SAVE_BUTTON).await;
    browser.press_key(Key::Enter).await;
    browser.wait_until_gone(FORM).await;
}

fn row(path: &str) -> String {
    row_selector("setting", path)
}

async fn create_lock_znodes(client: &Client) {
    for path in [
        "/app/orders/a",
        "/app/orders/b",
        "/app/locks",
        "/kafka/brokers/ids",
    ] {
        zookeeper::put(client, path, b"").await;
    }

    for (path, data) in [
        ("/app/orders/a/who-0000000001", "ann"),
        ("/kafka/brokers/ids/7", "{}"),
        ("/app/locks/ticket:0000000001", "ann"),
    ] {
        client
            .create(path, data.as_bytes(), &EPHEMERAL)
            .await
            .unwrap();
    }
}

async fn assert_catalogue_is_complete(browser: &Browser, console: &Console) {
    browser.find("[data-testid=catalogue]").await;
    let page = browser.text("[data-testid=settings-page]").await;
    assert!(page.split_whitespace().count() <= 160, "{page}");

    browser
        .click_selector("[data-testid=supported-recipes] summary")
        .await;
    let catalogue = browser
        .wait_until_text("[data-testid=catalogue]", "the known recipes", |text| {
            !text.is_empty()
        })
        .await;

    let body: RecipesBody = console.get_json("/recipes").await;
    for known in &body.known {
        assert!(
            catalogue.contains(&known.recipe.to_string()),
            "{known:?} is missing"
        );
    }
}

/// Each of two locks is held for too long twice in a row. The console learns from that and raises
/// the lock's hold limit, which the operator then undoes.
#[tokio::test]
async fn operator_takes_back_what_an_incident_has_taught() {
    const LOCKS: [&str; 2] = ["/billing/ledger", "/billing/stock"];

    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let config = format!(
        "[thresholds]\nwaiting_s = [1, 1, 3600]\n[[alert]]\nurl = 'http://127.0.0.1:{port}/token'\n"
    );
    let mut fixture = Fixture::start_with(options(), &config).await;
    let (kazoo, client) = (fixture.kazoo().await, fixture.client().await);
    let browser = Browser::start().await;
    let limit_ms = async |console: &Console, path| {
        let lock = console.wait_for_lock(path, |lock| lock.hold_limit.is_some());
        lock.await.hold_limit.unwrap().warn_ms
    };

    for lock in LOCKS {
        let names = ["first", "second", "third"].map(|name| format!("{lock}#{name}"));
        let names = names.each_ref().map(String::as_str);
        kazoo.queue_for_lock(&client, lock, &names).await;
    }
    receiver.wait_for_messages(2, TIMEOUT * 2).await;

    let url = fixture.console.url("");
    let (status, output) = run_command(&["mark-fault", LOCKS[1], "--url", &url]).await;
    assert!(
        status == Some(2) && output.contains("has ended"),
        "{output}"
    );

    for lock in LOCKS {
        kazoo.release(&format!("{lock}#first")).await.unwrap();
        // Incidents are sampled once a second.
        let is_overdue = |lock: &Lock| {
            let held_ms = lock
                .held_since
                .map(|since| since.millis_until(harness::clock::now()));
            lock.waiter_count == 1 && held_ms >= Some(4_000)
        };
        fixture.console.wait_for_lock(lock, is_overdue).await;
        kazoo.release(&format!("{lock}#second")).await.unwrap();
    }

    let mut incidents = Vec::new();
    for lock in LOCKS {
        let url = format!("/clusters/test/problems/at?key=lock:{lock}");
        let has_lesson = |detail: &Value| detail["problem"]["lesson"].is_object();
        let detail = fixture
            .console
            .wait_for_json_within(&url, TIMEOUT * 2, has_lesson)
            .await;

        let warn_ms = limit_ms(&fixture.console, lock).await;
        assert!(
            warn_ms >= 2_000 && detail["problem"]["lesson"]["warn_ms"] == warn_ms,
            "{detail}"
        );
        incidents.push(detail["problem"]["incident"].clone());
    }

    let page = format!("incident?id={}", incidents[0]);
    open_screen(&browser, &fixture.console, &page).await;
    browser
        .wait_for_text(LESSON, "raised the limit for a hold from 1.0 s")
        .await;
    check_appearance(&browser, "lesson").await;
    let double_click = "const button = document.querySelector('[data-testid=this-was-a-fault]');
        for (const detail of [1, 2]) button.dispatchEvent(new MouseEvent('click', { detail, bubbles: true }))";
    browser.script(double_click).await;
    browser.wait_for_text(LESSON, "marked as a fault").await;
    assert_eq!(browser.count("[data-testid=this-was-a-fault]").await, 0);
    open_screen(&browser, &fixture.console, "history").await;
    browser
        .wait_for_text("main", "marked an incident as a fault at")
        .await;
    browser.screenshot("history-fault").await;
    browser.close().await;

    assert!(limit_ms(&fixture.console, LOCKS[1]).await >= 2_000);
    for lock in LOCKS {
        let (status, output) = run_command(&["mark-fault", lock, "--url", &url]).await;
        assert!(
            status == Some(0) && output.contains("no longer raises"),
            "{output}"
        );
    }

    fixture.console.crash().await;
    fixture.console.restart().await;
    for lock in LOCKS {
        assert_eq!(limit_ms(&fixture.console, lock).await, 1_000);

        let query = format!("/audit?kind=recipe&outcome=done&path={lock}");
        let audit: Value = fixture.console.get_json(&query).await;
        let entries = audit["items"].to_string();
        assert_eq!(entries.matches("as a fault").count(), 1, "{audit}");
    }
}

#[tokio::test]
async fn settings_show_a_dropped_alert_and_a_failing_heartbeat() {
    let (port, heartbeat_port) = (unused_port(), unused_port());
    let answer = |body: &str| match body.contains("/refused") {
        true => StatusCode::BAD_REQUEST,
        false => StatusCode::OK,
    };
    let receiver = AlertReceiver::start_with(port, answer).await;
    AlertReceiver::start_with(heartbeat_port, |_| "OK (not found)").await;
    let config = format!(
        "[thresholds]\nwaiting_s = [1, 1, 3600]\n[[alert]]\nurl = 'http://127.0.0.1:{port}'\npath = '/locks/**'\n\
         [heartbeat]\nurl = 'http://127.0.0.1:{heartbeat_port}'\n"
    );
    let mut fixture = Fixture::start_with(options(), &config).await;
    let clients = [fixture.client().await, fixture.client().await];
    block_lock(&clients, "/locks/refused").await;
    receiver.wait_for_messages(1, TIMEOUT * 2).await;

    let browser = Browser::start().await;
    open_screen(&browser, &fixture.console, "settings").await;
    browser.click("receiver-test").await;
    browser
        .wait_for_texts(
            "[data-testid=dropped-alert]",
            &["HTTP 400", "/locks/refused"],
        )
        .await;
    browser
        .wait_for_text("[data-testid=undelivered]", "1 alert was not delivered")
        .await;
    browser
        .wait_for_text("[data-testid=heartbeat-row]", "HTTP 200, but not counted")
        .await;
    check_appearance(&browser, "settings-dropped").await;

    fixture.zookeeper.kill9();
    let is_withheld = |settings: &Value| settings["heartbeat"]["is_withheld"] == true;
    fixture
        .console
        .wait_for_json_within("/clusters/test/settings", TIMEOUT * 4, is_withheld)
        .await;
    browser
        .wait_for_text("[data-testid=heartbeat-row]", "no working receiver gets")
        .await;
    check_appearance(&browser, "settings-blind").await;
    browser.close().await;
}

#[tokio::test]
async fn standby_links_to_the_sender_and_shows_its_heartbeat() {
    let port = unused_port();
    AlertReceiver::start(port).await;
    let folder = tempfile::tempdir().unwrap();
    let secret = harness::write_private_file(folder.path(), "secret", "a long shared secret");
    let config = format!(
        "[[alert]]\nurl = 'http://127.0.0.1:{port}/one'\n[[alert]]\nurl = 'http://127.0.0.1:{port}/two'\n\
         [heartbeat]\nurl = 'http://127.0.0.1:{port}/token'\n\
         [group]\nname = 'ops'\nsecret_file = '{}'\n",
        secret.display()
    );
    let mut fixture = Fixture::start_with(options(), &config).await;
    let is_member = |settings: &Value| settings["group"]["is_member"] == true;
    fixture
        .console
        .wait_for_json("/clusters/test/settings", is_member)
        .await;
    let standby = Console::start_with_config(&fixture.zookeeper.connect(), &config).await;

    let browser = Browser::start().await;
    open_screen(&browser, &standby, "settings").await;
    browser
        .wait_for_text("[data-testid=standby] a", fixture.console.address())
        .await;
    let was_called = |settings: &Value| settings["heartbeat"]["called_at"].is_string();
    standby
        .wait_for_json_within("/clusters/test/settings", TIMEOUT * 2, was_called)
        .await;
    browser
        .wait_for_text("[data-testid=heartbeat-row]", "Called at")
        .await;
    let names = [1, 2].map(|number| format!("127.0.0.1:{port} #{number}"));
    browser
        .wait_for_texts(".receivers", &[&names[0], &names[1]])
        .await;
    check_appearance(&browser, "standby").await;

    fixture.console.stop().await;
    browser
        .wait_for_text("[data-testid=group-row]", "This console sends")
        .await;
    assert_eq!(browser.count("[data-testid=standby]").await, 0);
    browser.close().await;
}
