//! The audit page.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::console::{CLUSTER, run_command};
use harness::history::block_lock;
use harness::zookeeper::{self, PERSISTENT_SEQUENTIAL, create_sequential};
use harness::{Console, Fixture, encode_query};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::action::audit::{AuditEntry, AuditKind};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{Action, Outcome, Target};

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, run_job};

const ROW: &str = "[data-testid=audit-row]";
const ENTRY: &str = "[data-testid=entry-page]";

/// Releases the persistent holder of a declared lock, and returns the audit id.
async fn release(
    console: &Console,
    client: &Client,
    lock: &str,
    reason: &str,
    ticket: Option<&str>,
) -> String {
    let data = br#"{"owner":"billing-7","since":"03:12"}"#;
    create_sequential(client, &PERSISTENT_SEQUENTIAL, &format!("{lock}/m-"), data).await;
    let holder = console.wait_for_holder(lock).await;
    let plan = console
        .plan(&Action::Release(Target::from(&holder)))
        .await
        .unwrap();
    let request = ExecuteRequest {
        reason: reason.to_owned(),
        idempotency_key: plan.digest[..32].to_owned(),
        confirm: plan.confirm.expected.clone(),
        ticket: ticket.map(str::to_owned),
    };
    let executed = console.execute(&plan.digest, &request).await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);

    executed.audit_id
}

#[tokio::test]
async fn audit_entries_are_filtered_opened_and_exported() {
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    open_screen(&browser, console, "audit").await;
    browser.wait_for_text("main", "No actions yet").await;
    check_appearance(&browser, "empty-audit").await;

    let locks = json!({
        "name": "billing", "path": "/billing/locks/*", "kind": "mutex", "members": r"m-(?<sequence>-?\d+)", "persistent": true,
    });
    assert_eq!(console.post("/recipes", &locks).await.status, 200);

    for lock in ["invoices", "dunning"] {
        zookeeper::put(&client, &format!("/billing/locks/{lock}"), b"").await;
    }

    let reason = "held by a worker that was stopped\r\n<b>at three</b>";
    let first = release(
        console,
        &client,
        "/billing/locks/invoices",
        reason,
        Some("OPS-4711"),
    )
    .await;

    let second = release(
        console,
        &client,
        "/billing/locks/dunning",
        "stuck since the deployment",
        None,
    )
    .await;

    let refused = console.post("/recipes", &locks).await;
    assert_eq!(refused.status, 409);

    // The page updates itself.
    browser.wait_for_count(ROW, 4).await;
    let outcomes = browser.attributes(ROW, "data-outcome").await;
    assert_eq!(outcomes, ["refused", "done", "done", "done"]);

    let account = harness::account();
    let texts = [
        "OPS-4711",
        "held by a worker",
        "Release",
        "Setting",
        account.as_str(),
        "failed",
    ];
    browser.wait_for_texts("main", &texts).await;
    check_appearance(&browser, "audit").await;

    filter_entries(&browser, console, &first, &second).await;

    open_screen(&browser, console, "audit?kind=release").await;
    browser
        .wait_for_attributes(ROW, "data-id", &[&second, &first])
        .await;
    // The key `j` moves to the next row, so this opens the second row, which is the first release.
    browser.type_keys(&format!("jj{}", Key::Enter)).await;
    browser.wait_for_attribute(ENTRY, "data-id", &first).await;
    browser
        .wait_for_texts(
            ENTRY,
            &["OPS-4711", "Delete", "/billing/locks/invoices", "billing-7"],
        )
        .await;

    let details = browser
        .wait_for_texts(
            ENTRY,
            &["czxid", "Before the action", "started", "finished"],
        )
        .await;
    assert!(
        details.contains("<b>at three</b>"),
        "the reason is shown as text: {details}"
    );

    check_appearance(&browser, "audit-entry").await;
    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(ENTRY).await;

    assert_export_is_filtered(&browser, console).await;
    browser.close().await;
}

async fn filter_entries(browser: &Browser, console: &Console, first: &str, second: &str) {
    browser.fill("filter", "ops-4711").await;
    browser.wait_for_attributes(ROW, "data-id", &[first]).await;
    browser.press_key(Key::Escape).await;
    browser
        .click_selector("[data-testid=audit-outcome] [value=refused]")
        .await;
    browser
        .wait_for_attributes(ROW, "data-outcome", &["refused"])
        .await;

    let address = browser.script("return location.search").await;
    assert_eq!(address, json!("?outcome=refused"));
    open_screen(
        browser,
        console,
        &format!("audit?kind=release&path={}", encode_query("/billing/locks")),
    )
    .await;
    browser
        .wait_for_attributes(ROW, "data-id", &[second, first])
        .await;
    browser.click("audit-chip-path").await;
    browser
        .wait_for_attributes(ROW, "data-id", &[second, first])
        .await;
    open_screen(browser, console, "audit?to=2020-01-01").await;
    browser.wait_for_text("main", "No results").await;
}

/// Asserts that the export has only the entries of the two releases, of which there are three each.
async fn assert_export_is_filtered(browser: &Browser, console: &Console) {
    let href = browser
        .attribute("[data-testid=export-csv]", "href")
        .await
        .unwrap();
    let href = href.replace("format=csv", "format=json");
    let reply = console.get(href.strip_prefix("/api/v1").unwrap()).await;
    assert_eq!(reply.status, 200, "{}", reply.text);

    let exported: Vec<AuditEntry> = reply.json();
    assert!(
        exported
            .iter()
            .all(|entry| entry.kind == AuditKind::Release)
            && exported.len() == 6,
        "{exported:#?}"
    );
    assert_eq!(exported[0].cluster, CLUSTER);
}

#[tokio::test]
async fn job_is_one_row_and_is_undone_whole() {
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);

    // The data of these znodes takes two transactions.
    for path in ["/archive/january", "/archive/march"] {
        zookeeper::put(&client, path, &vec![b'x'; 300_000]).await;
    }
    console.wait_for_znode("/archive/march").await;
    console
        .run(&console.review_deletion("/archive").await)
        .await;

    open_screen(&browser, console, "audit?kind=delete_tree").await;
    browser
        .wait_for_texts(ROW, &["Delete subtree", "/archive", "3 of 3 done"])
        .await;
    assert_eq!(browser.count(ROW).await, 1);
    check_appearance(&browser, "audit-jobs").await;

    browser.click_selector(ROW).await;
    browser
        .wait_for_count("[data-testid=job-transaction]", 2)
        .await;
    check_appearance(&browser, "audit-job").await;

    browser.click("job-transaction").await;
    browser
        .wait_for_text(ENTRY, "part of a job with 2 transactions")
        .await;
    assert_eq!(browser.count("[data-testid=restore-button]").await, 0);
    check_appearance(&browser, "audit-job-transaction").await;

    browser.click("undo-job").await;
    run_job(&browser).await;
    zookeeper::wait_for_children(&client, "/archive", 2).await;
    browser.close().await;
}

#[tokio::test]
async fn damaged_log_is_announced_on_every_page() {
    const BANNER: &str = "[data-testid=audit-damaged]";

    let mut fixture = Fixture::start().await;
    let clients = [fixture.client().await, fixture.client().await];
    block_lock(&clients, "/billing").await;

    let console = &mut fixture.console;
    console.stop().await;
    let folder = console.data_dir();
    std::fs::write(folder.join("audit.db"), [7; 8_192]).unwrap();
    console.restart().await;

    let browser = Browser::start().await;
    browser.ignore_failed_requests("/api/");
    for screen in ["audit", "tree", "locks"] {
        open_screen(&browser, console, screen).await;
        browser
            .wait_for_text(BANNER, "zooscope audit set-aside")
            .await;
        browser.wait_until_gone("main .bone").await;
        check_appearance(&browser, &format!("damaged-log-{screen}")).await;
    }
    browser.wait_for_text("main", "billing").await;

    let command = ["audit", "set-aside", "--data-dir", folder.to_str().unwrap()];
    assert_eq!(run_command(&command).await.0, Some(0));
    browser.wait_until_gone(BANNER).await;

    open_screen(&browser, console, "audit").await;
    browser.wait_for_text(ROW, "Lost entries").await;
    check_appearance(&browser, "lost-entries").await;
    browser.close().await;
}
