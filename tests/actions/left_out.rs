//! Exports, comparisons, copies, moves and undos beside a subtree that the console leaves out.

use std::path::Path;

use harness::console::CLUSTER;
use harness::operation::transfer;
use harness::user::{USERS, users_config};
use harness::zookeeper::{self, options};
use harness::{Console, TIMEOUT, eventually};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::{Action, RefusalCode};

use crate::backups::expect;
use crate::moves::{put_all, values};

const PATTERNS: &str = "'/shop/*/logs', '/kafka/brokers'";
const SOURCE: [&str; 2] = ["/config=1", "/logs/1=first"];

fn config(connect: &str, patterns: &str) -> String {
    format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nleave_out = [{patterns}]\n")
}

async fn refusal(console: &Console, request: &Value) -> RefusalCode {
    console.try_review(request).await.unwrap_err().code
}

#[tokio::test]
async fn left_out_znodes_are_never_taken_for_absent() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&connect).await;
    put_all(&client, "/shop/a", &SOURCE).await;
    put_all(&client, "/full", &["/config=1", "/logs/2=second"]).await;
    put_all(
        &client,
        "/kafka",
        &["/brokers/ids=", "/config/users/ann=key"],
    )
    .await;

    let console = Console::start_configured(&config(&connect, "")).await;
    console.wait_until_live(TIMEOUT).await;
    let copy = |to| transfer("copy", "/shop/a", to, json!({}));
    // Both copies are made while nothing is left out. The patterns will then cover
    // `/shop/old/logs`, but nothing in `/old`.
    let undo_inside = console.perform(&copy("/shop/old")).await;
    let undo_outside = console.perform(&copy("/old")).await;

    console.reload_config(&config(&connect, PATTERNS));
    console.wait_for_log("configuration reloaded", 1).await;
    eventually("the patterns apply", TIMEOUT, async || {
        let info = console.wait_until_live(TIMEOUT).await.info;
        info.has_left_out_subtrees.then_some(()).ok_or(info)
    })
    .await;

    assert_eq!(refusal(&console, &undo_inside).await, RefusalCode::LeftOut);
    let review = console.review(&undo_outside).await;
    assert!(
        review.has_warning(WarningCode::OriginalsLeftOut),
        "{review:?}"
    );
    assert!(
        !review.has_warning(WarningCode::OriginalsGone),
        "{review:?}"
    );

    let folder = tempfile::tempdir().unwrap();
    check_commands(&console, &client, &folder.path().join("backup.gz")).await;
    check_refusals(&console).await;
    check_moves_into_a_top(&console, &client).await;
    assert_eq!(values(&client, "/shop/a").await, SOURCE);

    check_kafka(&connect).await;
}

/// Checks `export`, `diff`, `import` and `copy`. Exit code 4 means that znodes were left out, and 3
/// that `diff` has found a znode that is different or unknown.
async fn check_commands(console: &Console, client: &Client, file: &Path) {
    let file = file.to_str().unwrap();
    let export = format!("export /shop/a -o {file}");
    expect(console, &export, 4, "3 saved, 1 subtree is left out").await;

    let output = expect(
        console,
        "diff /shop/a /full",
        3,
        "left out below  /full/logs",
    )
    .await;
    assert!(!output.contains("/logs/2"), "{output}");

    // The znodes below `logs` are not treated as surplus in the target, whether the source is a
    // file or a cluster.
    for source in [format!("import {file}"), "copy /shop/a".to_owned()] {
        put_all(client, "/full", &["/surplus=old"]).await;
        let command = format!("{source} /full --delete-surplus --reason test --confirm full");
        expect(console, &command, 4, "1 of 1, 1 subtree is left out").await;

        let kept = ["/config=1", "/logs/2=second"];
        assert_eq!(values(client, "/full").await, kept);
    }
}

async fn check_refusals(console: &Console) {
    let target = console.wait_for_target("/shop/a").await;
    let acl = json!([{"scheme": "world", "id": "anyone", "permissions": 17}]);
    let set_acl = json!({"type": "set_acl", "acl_version": 0, "acl": acl});

    for request in [
        json!(Action::DeleteTree(target.clone())),
        json!({"action": set_acl, "select": {"tree": target}}),
        json!({"action": {"type": "delete"}, "select": {"trees": ["/shop/a/logs/1"]}}),
        transfer("move", "/shop/a", "/moved", json!({})),
        transfer("copy", "/shop/a/logs/1", "/copied", json!({})),
        transfer("copy", "/full", "/shop/a/logs/1", json!({})),
        // This copy has nothing to write. It is still refused, because the target would not match
        // the source.
        transfer("copy", "/shop/a", "/full", json!({})),
    ] {
        let code = refusal(console, &request).await;
        assert_eq!(code, RefusalCode::LeftOut, "{request}");
    }

    let export = format!("/clusters/{CLUSTER}/export?path=/shop/a/logs/1");
    let code = console.get(&export).await.error_response().code;
    assert_eq!(code, RefusalCode::LeftOut);
}

/// Checks moves whose target contains the root of a left-out subtree. The children of `logs` stay
/// at the source, whether or not that root already exists in the target.
async fn check_moves_into_a_top(console: &Console, client: &Client) {
    for target in ["/shop/a", "/shop/new"] {
        put_all(client, "/full", &["/config=1"]).await;
        let request = transfer("move", "/full", target, json!({}));
        let review = console.review(&request).await;
        let mut codes = review.excluded.iter().map(|znode| znode.refusal.code);
        assert!(codes.any(|code| code == RefusalCode::LeftOut), "{review:?}");

        let undo = console.run(&review).await;
        assert_eq!(values(client, "/full").await, ["/logs/2=second"]);

        console.perform(&undo).await;
        assert_eq!(values(client, "/full").await.len(), 2);
    }
}

/// Checks a subtree that can be recognised as Kafka's only by `brokers/ids`, which the console
/// leaves out.
async fn check_kafka(connect: &str) {
    let config = users_config(&USERS) + &config(connect, PATTERNS);
    let console = Console::start_configured(&config).await;
    let admin = console.sign_in("bob").await;
    admin.wait_until_live(TIMEOUT).await;

    let secret = "/kafka/config/users/ann";
    let viewer = console.sign_in("vic").await;
    assert!(!viewer.wait_for_znode(secret).await.readable);
    assert!(viewer.wait_for_znode("/shop/a/config").await.readable);

    let delete = Action::Delete(admin.wait_for_target(secret).await);
    let refusal = admin.try_review(&delete).await.unwrap_err();
    assert!(
        format!("{refusal:?}").contains("may belong to Kafka"),
        "{refusal:?}"
    );
}
