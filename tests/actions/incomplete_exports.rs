//! An incomplete export says so before its download, after it, and when it is uploaded.

use harness::exact_tree::{ALL, ExactZnode, OWNER, TreeClient, anyone, digest_entry, exact_tree};
use harness::operation::znode_lines;
use harness::zookeeper::{self, options};
use harness::{ApiClient, Console, Fixture, TIMEOUT};
use serde_json::json;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::tree::export::{ExportSummary, OmissionReason, OmittedZnodes};

use crate::backups::expect;
use crate::moves::put_all;

fn named(omitted: &OmittedZnodes) -> Vec<(&str, OmissionReason)> {
    let znodes = omitted.first.iter();
    znodes
        .map(|znode| (znode.path.as_str(), znode.reason))
        .collect()
}

/// Checks each way to export `top`, which has `readable` znodes and omits `path`.
async fn assert_omits(
    user: &ApiClient,
    top: &str,
    readable: u64,
    path: &str,
    reason: OmissionReason,
) {
    let url = format!("/clusters/test/export?path={top}");
    let selection = json!({"trees": [top]});
    for reply in [
        user.get(&url).await,
        user.get(&format!("{url}&allow_incomplete=false")).await,
        user.post("/clusters/test/export", &selection).await,
    ] {
        let refusal = reply.error_response();
        assert_eq!((reply.status, refusal.code), (422, RefusalCode::Incomplete));
        assert!(refusal.detail.contains(path), "{refusal:?}");
    }

    let summary: ExportSummary = user
        .get_json(&format!("/clusters/test/export/summary?path={top}"))
        .await;
    assert_eq!(summary.znodes, readable);
    assert_eq!(named(&summary.omitted), [(path, reason)]);

    let file = user.download(&format!("{url}&allow_incomplete=true")).await;
    assert_eq!(user.upload(file).await.omitted, summary.omitted);
}

#[tokio::test]
async fn masked_or_unreadable_znode_refuses_export() {
    let fixture =
        Fixture::start_with_rules("[[mask]]\npath = '/masked/key'\nunless = 'admin'\n").await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    put_all(&trees.client, "/masked", &["/key=1", "/open=2"]).await;
    let private = ExactZnode::new("1").with_acl([digest_entry(OWNER, ALL)]);
    let tree = exact_tree([
        ("", ExactZnode::null()),
        ("/private", private.clone()),
        ("/private/child", private),
    ]);
    trees.write("/app", &tree).await;

    assert_omits(&ann, "/masked", 2, "/masked/key", OmissionReason::Masked).await;
    assert_omits(&bob, "/app", 1, "/app/private", OmissionReason::Unreadable).await;

    // The mask does not apply to an administrator, whose export is complete.
    let upload = bob.upload(bob.export("test", "/masked").await).await;
    assert_eq!((upload.znodes, upload.omitted.count), (3, 0));
}

#[tokio::test]
async fn left_out_subtree_refuses_export() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    put_all(&zookeeper::client(&connect).await, "/app", &["/logs/1=a"]).await;

    let config =
        format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\nleave_out = ['/app/logs']\n");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    assert_omits(&console, "/app", 2, "/app/logs", OmissionReason::LeftOut).await;

    // The commands name the omission when they read the file.
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("app.gz");
    let file = file.display();
    expect(&console, &format!("export /app -o {file}"), 4, "/app/logs").await;
    for (command, code) in [
        (format!("import {file} /new --dry-run"), 0),
        (format!("diff --file {file} /new"), 3),
    ] {
        let output = expect(&console, &command, code, "is an incomplete export").await;
        assert!(output.contains("/app/logs is the top of"), "{output}");
    }
}

#[tokio::test]
async fn missing_password_hash_aborts_export() {
    let fixture = Fixture::start_with_rules("").await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let secured = ExactZnode::new("1").with_acl([anyone(ALL), digest_entry(OWNER, ALL)]);
    trees.write("/app", &exact_tree([("", secured)])).await;

    // The mirror has no ACLs, so the response has begun when the omission is found.
    let url = "/clusters/test/export?path=/app";
    let received = async {
        let response = ann.request("GET", url).send().await?;
        assert_eq!(response.status(), 200);
        response.bytes().await
    };
    assert!(received.await.is_err());

    let file = ann.download(&format!("{url}&allow_incomplete=true")).await;
    let omitted = ann.upload(file).await.omitted;
    assert_eq!(named(&omitted), [("/app", OmissionReason::Acl)]);

    let without_acls = ann.download(&format!("{url}&acl=false")).await;
    assert_eq!(znode_lines(&without_acls).len(), 1);
    assert_eq!(znode_lines(&bob.download(url).await).len(), 1);
}

#[tokio::test]
async fn saved_znodes_without_password_hashes_are_refused() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // ZooKeeper shows password hashes only to a client with ADMIN permission, which is bit 16.
    let secured = ExactZnode::new("1").with_acl([anyone(ALL - 16), digest_entry(OWNER, ALL)]);
    trees.write("/app", &exact_tree([("", secured)])).await;
    trees.wait_for_mirror(console).await;
    let undo = console.run(&console.review_deletion("/app").await).await;

    let audit_id = undo["audit_id"].as_str().unwrap();
    let url = format!("/clusters/test/saved?audit_id={audit_id}");
    assert_eq!(
        console.get(&url).await.error_response().code,
        RefusalCode::Incomplete
    );

    let file = console
        .download(&format!("{url}&allow_incomplete=true"))
        .await;
    let omitted = console.upload(file).await.omitted;
    assert_eq!(named(&omitted), [("/app", OmissionReason::Acl)]);
}
