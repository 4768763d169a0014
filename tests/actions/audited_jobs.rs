//! Tests that a job is one action in the audit log, and is undone as a whole.

use harness::exact_tree::{ALL, ExactZnode, TreeClient, anyone, assert_continues, exact_tree};
use harness::job::job_request;
use harness::operation::{import, znode_lines};
use harness::queue_fixture::create_items;
use harness::{Console, Fixture, TIMEOUT, confirmation};
use serde_json::json;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::audit::{
    AuditAction, AuditEntry, AuditKind, AuditOutcome, AuditPage,
};
use zooscope_protocol::action::job::JobAction;

use crate::backups::expect;

async fn listed(console: &Console, filter: &str) -> Vec<AuditEntry> {
    let url = format!("/audit?each=action&{filter}");
    console.get_json::<AuditPage>(&url).await.items
}

/// Returns the only entry that a filter finds.
async fn only(console: &Console, filter: &str) -> AuditEntry {
    let mut entries = listed(console, filter).await;
    assert_eq!(entries.len(), 1, "{filter}: {entries:#?}");
    entries.remove(0)
}

fn detail(entry: &AuditEntry) -> String {
    entry.detail.as_ref().unwrap().to_string()
}

#[tokio::test]
async fn deleted_subtree_is_one_entry_and_returns_whole() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // The data of these znodes takes three transactions.
    let names = ["", "/a", "/b"];
    let tree = exact_tree(names.map(|name| (name, ExactZnode::new(vec![b'x'; 300_000]))));
    let before = trees.write("/big", &tree).await;
    trees.wait_for_mirror(console).await;
    console.run(&console.review_deletion("/big").await).await;

    let entry = only(console, "").await;
    assert_eq!(
        (entry.kind, entry.path.as_deref(), entry.outcome),
        (
            AuditKind::DeleteTree,
            Some("/big"),
            Some(AuditOutcome::Done)
        )
    );
    assert_eq!(detail(&entry), "3 of 3 done");

    let url = format!("/audit/{}", entry.audit_id);
    let job = console.get_json::<AuditAction>(&url).await.job.unwrap();
    assert_eq!((job.transaction_count, job.has_undo), (3, true));
    let part = &job.transactions[1].audit_id;

    let by_part = format!("q={part}");
    for filter in ["kind=delete_tree", "path=/big", "outcome=done", &by_part] {
        assert_eq!(only(console, filter).await, entry, "{filter}");
    }
    for filter in ["kind=batch", "path=/other", "outcome=open"] {
        assert_eq!(listed(console, filter).await, [], "{filter}");
    }
    let lines: AuditPage = console.get_json("/audit?kind=delete_tree").await;
    assert_eq!(lines.items, console.audit().await.items);

    let url = format!("/clusters/test/saved?audit_id={}", entry.audit_id);
    assert_eq!(znode_lines(&console.download(&url).await).len(), 3);

    // The ID of one transaction stands for the job too.
    let undo = format!("undo {part} --reason test --confirm big");
    expect(console, &undo, 0, "3 of 3").await;
    assert_continues(&trees.read("/big").await, &before, "the undo");
    let undo = only(console, "kind=restore").await;
    assert_eq!(undo.undoes, Some(entry.audit_id));

    let tree = console.wait_for_target("/big").await;
    let action = json!({"type": "set_acl", "acl_version": 0, "acl": [anyone(ALL - 2)]});
    let request = json!({"action": action, "select": {"tree": tree}});
    console.perform(&request).await;
    let audit_id = only(console, "kind=set_acl").await.audit_id;
    let undo = json!({"type": "restore", "audit_id": audit_id});
    console.perform(&undo).await;
    assert_continues(&trees.read("/big").await, &before, "the old ACLs");
}

#[tokio::test]
async fn plan_that_runs_twice_has_two_entries() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let upload = console.upload(b"/app=name=value".to_vec()).await;

    for _ in 0..2 {
        let undo = console.perform(&import(&upload, "/new", json!({}))).await;
        console.perform(&undo).await;
    }

    let imports = listed(console, "kind=import").await;
    assert_eq!(imports.len(), 2, "{imports:#?}");
    assert_eq!(imports[0].job, imports[1].job);
    for entry in imports {
        let url = format!("/audit/{}", entry.audit_id);
        let job = console.get_json::<AuditAction>(&url).await.job.unwrap();
        assert_eq!((job.entry, job.transaction_count), (entry, 1));
    }
}

#[tokio::test]
async fn stopped_or_interrupted_job_is_incomplete() {
    let mut fixture = Fixture::start().await;
    create_items(&fixture.client().await, "/queue", "item", 170).await;
    fixture.console.wait_for_items("/queue", 170).await;

    let start_and_pause = async |console: &Console, action, count| {
        let request = job_request(action, "/queue", None);
        let plan = console.plan_job(&request).await.unwrap();
        console.arm_failpoint("batch", 2);
        let body = confirmation(count, count);
        console.start_job(&plan.digest, &body).await.unwrap();
        console.wait_for_failpoint().await;
        plan.digest
    };

    let console = &mut fixture.console;
    let digest = start_and_pause(console, JobAction::DeadLetter {}, "170").await;
    assert_eq!(only(console, "").await.outcome, None);
    console.stop_job(&digest).await.unwrap();
    console.disarm_failpoint();
    console.wait_for_job_end(&digest, TIMEOUT).await;

    let stopped = only(console, "kind=dead_letter&outcome=incomplete").await;
    assert_eq!(detail(&stopped), "100 of 170 done; a user stopped the job");
    assert_eq!(listed(console, "kind=dead_letter&outcome=done").await, []);

    console.wait_for_items("/queue", 70).await;
    let digest = start_and_pause(console, JobAction::Delete {}, "70").await;

    // An undo would lack the job's later transactions.
    let undo = json!({"action": {"type": "restore"}, "select": {"job": digest}});
    let refusal = console.try_review(&undo).await.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::Overlaps);
    console.crash().await;
    console.wait_until_live(TIMEOUT).await;

    let interrupted = only(console, "kind=delete&outcome=incomplete").await;
    assert!(detail(&interrupted).contains("stopped during the job"));
}
