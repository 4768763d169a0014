//! An audit log and its archive in the first format, as a real console has written them.

use std::path::Path;

use harness::bulk::restore_job;
use harness::console::run_command;
use harness::zookeeper::{self, options};
use harness::{Console, Fixture, TIMEOUT, eventually};
use zooscope_protocol::action::Restore;
use zooscope_protocol::audit::{
    AuditAction, AuditDetail, AuditEntry, AuditKind, AuditOutcome, AuditPage, AuditPhase,
};
use zooscope_protocol::{Action, Outcome, Plan};

use crate::audit::verify_log;

const LOG: &str = include_str!("old_audit/audit.sql");
const ARCHIVE: &str = include_str!("old_audit/audit-2.sql");
/// The newest entry of the log, as that console has printed it.
const HEAD: &str = "31 b3202f643798185147538ec90043267de7a7d21fa36468ce2d1d5110a87d2b8f\n";
const JOB: &str = "6aee65ea199d3b9d8c7bf0b98c812207cd4c5f86323e94c3df919ad09949b4df";
/// Keeps the entries for a hundred years.
const CONFIG: &str = "[audit]\nkeep_days = 36500\n";

fn write_old_log(folder: &Path) {
    for suffix in ["", "-wal", "-shm"] {
        std::fs::remove_file(folder.join(format!("audit.db{suffix}"))).ok();
    }

    for (file, sql) in [("audit.db", LOG), ("audit-2.db", ARCHIVE)] {
        let database = rusqlite::Connection::open(folder.join(file)).unwrap();
        database.execute_batch(sql).unwrap();
    }
    std::fs::write(folder.join("audit.head"), HEAD).unwrap();
}

/// Returns when the console has concluded the last action, which a crash had interrupted.
async fn start_with_old_log() -> Fixture {
    let mut fixture = Fixture::start_with(options(), CONFIG).await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/app", b"").await;

    let console = &mut fixture.console;
    console.kill();
    write_old_log(&console.data_dir());
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;

    eventually("the open action has an outcome", TIMEOUT, async || {
        let newest = console.audit().await.items.remove(0);
        newest.outcome.ok_or(newest.seq)
    })
    .await;
    fixture
}

/// The action for which the user has given this reason.
async fn action(console: &Console, reason: &str) -> AuditAction {
    let entries = console.audit().await.items;
    let mut entries = entries.iter();
    let entry = entries.find(|entry| entry.reason.as_deref() == Some(reason));

    let id = &entry.unwrap().audit_id;
    console.get_json(&format!("/audit/{id}")).await
}

async fn assert_intact(folder: &Path) {
    let (code, output) = verify_log(folder).await;
    assert_eq!(code, Some(0), "{output}");

    let archive = folder.join("audit-2.db");
    let arguments = ["audit", "verify", "--archive", archive.to_str().unwrap()];
    let (code, output) = run_command(&arguments).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("2 entries"), "{output}");
}

#[tokio::test]
async fn old_log_is_verified_without_a_migration() {
    let folder = tempfile::tempdir().unwrap();
    write_old_log(folder.path());

    assert_intact(folder.path()).await;
}

#[tokio::test]
async fn old_entries_are_listed_shown_and_exported() {
    let fixture = start_with_old_log().await;
    let console = &fixture.console;
    let entries = console.audit().await.items;
    assert_eq!(entries.len(), 30);
    assert!(entries.iter().all(|entry| entry.kind != AuditKind::Other));

    let detail = |seq| {
        let entry = entries.iter().find(|entry| entry.seq == seq).unwrap();
        (entry.outcome, entry.detail.as_ref().unwrap().to_string())
    };
    for (seq, outcome, text) in [
        (4, AuditOutcome::Done, "signed in"),
        (17, AuditOutcome::Refused, "`/app/racy` has changed"),
        (19, AuditOutcome::Done, "freeze all actions: a migration"),
        (21, AuditOutcome::Done, "unfreeze all actions"),
        (23, AuditOutcome::Denied, "`delete` needs the role admin"),
    ] {
        let (found, detail) = detail(seq);
        assert_eq!(found, Some(outcome), "{seq}");
        assert!(detail.starts_with(text), "{seq}: {detail}");
    }

    // The audit page decodes plans in the same way.
    let plans = entries.iter().filter_map(|entry| entry.plan.clone());
    let plans: Vec<Plan> = plans
        .map(|plan| serde_json::from_value(plan).unwrap())
        .collect();
    assert_eq!(plans.len(), 9);
    assert!(plans.iter().all(|plan| !plan.effects.is_empty()));

    let edit = action(console, "a longer timeout").await;
    assert_eq!(edit.lines[1].phase, AuditPhase::Snapshot);
    assert_eq!(edit.snapshots[0].data.0, b"timeout=5");

    let transaction = action(console, "a finished batch").await;
    assert_eq!(transaction.lines[0].job.as_deref(), Some(JOB));

    let lines = action(console, "without a marker").await.lines;
    let markers: Vec<_> = lines.iter().map(|entry| entry.has_marker).collect();
    assert_eq!(markers, [Some(true), None, Some(false), None]);

    let exported: Vec<AuditEntry> = console.get_json("/audit/export?format=json").await;
    assert_eq!(exported, entries);
    let csv = console.get("/audit/export?format=csv").await.text;
    let records = csv::Reader::from_reader(csv.as_bytes()).into_records();
    assert_eq!(records.map(Result::unwrap).count(), entries.len());
}

#[tokio::test]
async fn old_actions_are_concluded_and_restored() {
    let fixture = start_with_old_log().await;
    let console = &fixture.console;

    // Without a marker, the missing znode shows that the transaction was executed.
    let concluded = action(console, "before a crash").await.lines.pop().unwrap();
    assert_eq!(concluded.outcome, Some(AuditOutcome::Done));
    assert_eq!(concluded.detail, Some(AuditDetail::OutcomeLikely.into()));

    let audit_id = action(console, "no longer used").await.audit_id;
    let (_, result) = console
        .execute_action(&Action::Restore(Restore { audit_id }))
        .await;
    assert_eq!(result.outcome, Outcome::Done);
    restore_job(console, JOB).await;

    let client = fixture.client().await;
    for name in ["old", "old/a", "old/a/b", "batch", "batch/x", "batch/y"] {
        let (data, _) = client.get_data(&format!("/app/{name}")).await.unwrap();
        assert_eq!(data, format!("data of {name}").as_bytes());
    }

    assert_intact(&console.data_dir()).await;
}

#[tokio::test]
async fn new_fields_cannot_be_added_to_old_entries() {
    let mut fixture = start_with_old_log().await;
    fixture.console.kill();

    let folder = fixture.console.data_dir();
    let database = rusqlite::Connection::open(folder.join("audit.db")).unwrap();
    let forgery = "DROP TRIGGER log_kept; UPDATE log SET job = 'other' WHERE seq = 10";
    database.execute_batch(forgery).unwrap();

    let (code, output) = verify_log(&folder).await;
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("entry 10"), "{output}");
}

#[tokio::test]
async fn restricted_user_gets_no_old_details() {
    let fixture = start_with_old_log().await;
    let console = &fixture.console;
    let search = "/audit?q=another+czxid";
    let found: AuditPage = console.get_json(search).await;
    assert_eq!(found.items.len(), 1);

    let rules = "[[policy]]\npath = '/app/**'\ndeny = { admin = ['data'] }\n";
    console.add_rules(rules).await;

    let found: AuditPage = console.get_json(search).await;
    assert_eq!(found.items, []);
    let refused = action(console, "too late").await.lines.pop().unwrap();
    let detail = refused.detail.unwrap().to_string();
    assert!(detail.starts_with("Details are omitted"), "{detail}");

    // This detail is a fact.
    let concluded = action(console, "before a crash").await.lines.pop().unwrap();
    assert_eq!(concluded.detail, Some(AuditDetail::OutcomeLikely.into()));
}
