//! Deleting a znode that the console may not read. ZooKeeper 3.9 withholds its stat.

use harness::zookeeper::{self, PERSISTENT};
use harness::{Fixture, private};
use serde_json::{Value, json};
use zookeeper_client::{Acls, Client, CreateMode};
use zooscope_protocol::action::Restore;
use zooscope_protocol::{Action, Outcome, RefusalCode};

const RULES: &str = "[[policy]]\npath = '/app/**'\nallow = { operator = ['delete', 'restore'] }\n\
                     [[mask]]\npath = '/app/masked'\nunless = 'admin'\n";

async fn create_private(owner: &Client, path: &str) {
    let options = private::options(CreateMode::Persistent);
    owner.create(path, b"secret", &options).await.unwrap();
}

async fn exists(owner: &Client, path: &str) -> bool {
    owner.check_stat(path).await.unwrap().is_some()
}

#[tokio::test]
async fn only_an_admin_deletes_the_planned_unreadable_leaf() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let console = &fixture.console;
    let owner = private::client(&fixture.zookeeper.connect()).await;
    zookeeper::put(&owner, "/app/masked", b"secret").await;
    zookeeper::put(&owner, "/app/kept", b"").await;
    for path in [
        "/top",
        "/app/leaf",
        "/app/parent",
        "/app/parent/child",
        "/app/kept/leaf",
    ] {
        create_private(&owner, path).await;
    }
    owner
        .set_acl("/app/kept", &Acls::anyone_read(), None)
        .await
        .unwrap();

    let [admin, operator] = console.sign_in_each(["bob", "ann"]).await;
    let delete = async |path: &str| Action::Delete(admin.wait_for_target(path).await);

    for (user, path, code) in [
        (&operator, "/app/leaf", RefusalCode::Forbidden),
        (&admin, "/app/parent", RefusalCode::NotEmpty),
        (&admin, "/app/kept/leaf", RefusalCode::NoAuth),
    ] {
        let refusal = user.plan(&delete(path).await).await.unwrap_err();
        assert_eq!(refusal.code, code, "{refusal:?}");
        assert!(refusal.detail.contains("zkCli"), "{refusal:?}");
    }

    // A masked znode is deleted like any other.
    let masked = operator.plan(&delete("/app/masked").await).await.unwrap();
    assert!(masked.work.unreadable_znode().is_none() && !masked.rules_out_undo());

    // Another client replaces the znode twice: once between the review and the execution, and once
    // in the middle of the execution.
    let leaf = delete("/app/leaf").await;
    let recreate = async || {
        let options = private::options(CreateMode::Persistent);
        let mut both = owner.new_multi_writer();
        both.add_delete("/app/leaf", None).unwrap();
        both.add_create("/app/leaf", b"new", &options).unwrap();
        both.commit().await.unwrap();
    };

    let plan = admin.plan(&leaf).await.unwrap();
    recreate().await;
    let refusal = admin.execute_plan(&plan, "early").await.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::PlanChanged);

    let plan = admin.plan(&leaf).await.unwrap();
    console.arm_failpoint("kept", 1);
    let change = async {
        console.wait_for_failpoint().await;
        recreate().await;
        console.disarm_failpoint();
    };
    let (late, ()) = tokio::join!(admin.execute_plan(&plan, "late"), change);
    assert_eq!(late.unwrap().outcome, Outcome::Refused);
    assert!(exists(&owner, "/app/leaf").await);

    // A new sibling of the znode does not prevent its deletion.
    let top = delete("/top").await;
    let review: Value = admin.post("/clusters/test/plans", &top).await.json();
    let required = &review["requirements"];
    assert_eq!(
        (&required["typed"], &required["undo"]),
        (&json!(true), &json!(false))
    );

    let plan = admin.plan(&top).await.unwrap();
    owner.create("/new", b"", &PERSISTENT).await.unwrap();
    let executed = admin.execute_plan(&plan, "done").await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{executed:?}");
    assert!(!exists(&owner, "/top").await);

    let audit_id = executed.audit_id;
    let entry = admin.get(&format!("/audit/{audit_id}")).await.text;
    assert!(entry.contains("no data was kept"), "{entry}");

    let undo = admin.plan(&Action::Restore(Restore::new(audit_id))).await;
    assert_eq!(undo.unwrap_err().code, RefusalCode::NothingToRestore);
}
