//! Creating, changing, deleting and restoring any znode.

use std::time::Duration;

use harness::job::{job_deletion, restore_job};
use harness::queue_fixture::refusal_code;
use harness::tree::read_tree;
use harness::zookeeper::{self, EPHEMERAL, Options, PERSISTENT};
use harness::{ApiClient, Console, Fixture, TIMEOUT, eventually};
use serde_json::json;
use zookeeper_client::{Acl, AuthId, Permission};
use zooscope_protocol::action::job::JobState;
use zooscope_protocol::action::{Create, CreateMode, ExecutionResult, Restore, SetData};
use zooscope_protocol::action::{OperationPlan, Work};
use zooscope_protocol::{Action, Bytes, Outcome, Plan, RefusalCode, Target, ZnodePath};

const JOB_TIMEOUT: Duration = Duration::from_secs(1_200);

fn set_data(target: &Target, data: &[u8]) -> Action {
    Action::SetData(SetData {
        target: target.clone(),
        data: Bytes(data.to_vec()),
    })
}

fn create(path: &str, mode: CreateMode) -> Action {
    Action::Create(Create {
        path: ZnodePath::parse(path).unwrap(),
        data: Bytes(b"new".to_vec()),
        mode,
    })
}

fn restore(executed: &ExecutionResult) -> Action {
    Action::Restore(Restore::new(executed.audit_id.clone()))
}

/// Executes a plan. Another client makes a change right before the transaction.
async fn execute_with_concurrent_change(
    console: &Console,
    plan: &Plan,
    change: impl Future<Output = ()>,
) -> ExecutionResult {
    console.arm_failpoint("read_again", 1);
    let change = async {
        console.wait_for_failpoint().await;
        change.await;
        console.disarm_failpoint();
    };
    tokio::join!(console.execute_plan(plan, "late"), change)
        .0
        .unwrap()
}

/// Waits until the mirror shows a subtree of this size.
async fn wait_for_tree(console: &Console, path: &str, znodes: usize) -> Target {
    eventually("the subtree is mirrored", TIMEOUT, async || {
        let target = console.wait_for_target(path).await;
        let action = Action::DeleteTree(target.clone());
        let answer = console.post("/clusters/test/plans", &action).await;

        match answer.result() {
            Ok(OperationPlan {
                work: Work::Transaction(work),
                ..
            }) if work.steps.len() == znodes => Ok(target),
            Ok(OperationPlan {
                work: Work::Job(work),
                ..
            }) if work.count as usize == znodes => Ok(target),
            other => Err(other.map(|plan| plan.digest)),
        }
    })
    .await
}

#[tokio::test]
async fn second_editor_never_overwrites_the_first() {
    let rules = "[[policy]]\npath = '/app/**'\nallow = { operator = ['restore', 'set_data'] }\n";
    let fixture = Fixture::start_with_users("", rules, "").await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/app/config", b"old").await;

    let [admin, operator] = fixture.console.sign_in_each(["bob", "ann"]).await;
    let target = admin.wait_for_target("/app/config").await;
    let first = admin.plan(&set_data(&target, b"first")).await.unwrap();
    let second = operator.plan(&set_data(&target, b"second")).await.unwrap();
    let executed = admin.execute_plan(&first, "first").await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{executed:?}");

    let refused = operator.post_confirmation(&second, "second").await;
    let code = match refused.status {
        200 => refused.json::<ExecutionResult>().refusal.unwrap().code,
        _ => refused.error_response().code,
    };
    assert_eq!(code, RefusalCode::Changed);
    assert_eq!(client.get_data("/app/config").await.unwrap().0, b"first");

    let (_, undone) = admin.execute_action(&restore(&executed)).await;
    assert_eq!(client.get_data("/app/config").await.unwrap().0, b"old");
    admin.execute_action(&restore(&undone)).await;
    assert_eq!(
        client.get_data("/app/config").await.unwrap().0,
        b"first",
        "an undo can be undone"
    );
    let again = admin.plan(&restore(&executed)).await.unwrap_err();
    assert_eq!(again.code, RefusalCode::NothingToRestore);
}

#[tokio::test]
async fn lost_update_is_not_reported_as_success() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    zookeeper::put(&client, "/app/config", b"old").await;

    let target = console.wait_for_target("/app/config").await;
    let plan = console.plan(&set_data(&target, b"ours")).await.unwrap();
    let executed = execute_with_concurrent_change(
        console,
        &plan,
        zookeeper::put(&client, "/app/config", b"theirs"),
    )
    .await;
    assert_eq!(
        (executed.outcome, executed.refusal.unwrap().code),
        (Outcome::Refused, RefusalCode::Changed)
    );
    assert_eq!(client.get_data("/app/config").await.unwrap().0, b"theirs");
}

#[tokio::test]
async fn large_data_is_replaced_and_restored() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    zookeeper::put(&client, "/app/blob", &vec![1; 900_000]).await;

    let target = console.wait_for_target("/app/blob").await;
    let same = console
        .plan(&set_data(&target, &vec![1; 900_000]))
        .await
        .unwrap();
    let refused = console
        .execute_plan(&same, "same")
        .await
        .unwrap()
        .refusal
        .unwrap();
    assert_eq!(
        refused.code,
        RefusalCode::SameData,
        "the mirror has only the beginning"
    );

    let data = vec![2; SetData::DEFAULT_MAX_DATA];
    let (_, executed) = console.execute_action(&set_data(&target, &data)).await;
    assert_eq!(client.get_data("/app/blob").await.unwrap().0, data);
    assert!(
        console.get("/audit?limit=10").await.text.len() < 50_000,
        "the log shows only the first bytes"
    );

    console.execute_action(&restore(&executed)).await;
    assert_eq!(
        client.get_data("/app/blob").await.unwrap().0,
        vec![1; 900_000]
    );
}

#[tokio::test]
async fn znode_is_created_with_parents_and_their_acl() {
    let extra = vec!["extendedTypesEnabled=true".to_owned()];
    let options = Options {
        extra,
        ..zookeeper::options()
    };
    let fixture = Fixture::start_with(options, "").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    client.mkdir("/app/a", &PERSISTENT).await.unwrap();

    let acl = [
        Acl::new(Permission::ALL, AuthId::anyone()),
        Acl::new(Permission::READ, AuthId::new("ip", "10.0.0.7")),
    ];
    client.set_acl("/app/a", &acl, None).await.unwrap();
    console.wait_for_znode("/app/a").await;

    for path in ["/app/a/b", "/app/a/missing/parent/c"] {
        let (_, executed) = console
            .execute_action(&create(path, CreateMode::Persistent))
            .await;
        assert_eq!(executed.created.unwrap().as_str(), path);
        assert_eq!(client.get_data(path).await.unwrap().0, b"new");
        assert_eq!(client.get_acl(path).await.unwrap().0, acl);
    }

    assert_eq!(
        refusal_code(console, &create("/app/a/b", CreateMode::Persistent)).await,
        RefusalCode::Exists
    );

    let (_, executed) = console
        .execute_action(&create("/app/job-", CreateMode::Sequential))
        .await;
    assert_eq!(executed.created.unwrap().as_str(), "/app/job-0000000001");

    for (path, mode) in [
        ("/app/container", CreateMode::Container),
        ("/app/ttl", CreateMode::Ttl(3_600_000)),
    ] {
        console.execute_action(&create(path, mode)).await;
        assert_eq!(client.get_data(path).await.unwrap().0, b"new");
    }

    check_undo_of_creations(&fixture).await;
}

async fn check_undo_of_creations(fixture: &Fixture) {
    let console = &fixture.console;
    let client = fixture.client().await;
    let execute = async |path, mode| console.execute_action(&create(path, mode)).await.1;

    let plain = execute("/undone/b/c", CreateMode::Persistent).await;
    console.execute_action(&restore(&plain)).await;
    assert!(client.check_stat("/undone").await.unwrap().is_none());

    // Another znode has the prefix as its name, and the same data.
    let sequential = execute("/shared/b/run-", CreateMode::Sequential).await;
    zookeeper::put(&client, "/shared/b/run-", b"new").await;
    let (undo, _) = console.execute_action(&restore(&sequential)).await;
    assert_eq!(undo.excluded.len(), 2, "the parents are in use");
    assert_eq!(client.list_children("/shared/b").await.unwrap(), ["run-"]);

    // A creation cannot be undone once the znode was edited, replaced or given another ACL.
    let edited = execute("/edited", CreateMode::Persistent).await;
    zookeeper::put(&client, "/edited", b"newer").await;

    let replaced = execute("/replaced", CreateMode::Persistent).await;
    client.delete("/replaced", None).await.unwrap();
    zookeeper::put(&client, "/replaced", b"new").await;

    let guarded = execute("/guarded", CreateMode::Persistent).await;
    let acl = [Acl::new(Permission::READ, AuthId::anyone())];
    client.set_acl("/guarded", &acl, None).await.unwrap();

    for changed in [edited, replaced, guarded] {
        let code = refusal_code(console, &restore(&changed)).await;
        assert_eq!(code, RefusalCode::Changed, "{changed:?}");
    }

    // The znode is created first, and Kafka takes over the subtree afterwards. From then on the
    // undo is refused.
    let protected = execute("/kafka/brokers/topics/orders", CreateMode::Persistent).await;
    assert!(console.plan(&restore(&protected)).await.is_ok());
    zookeeper::put(&client, "/kafka/controller_epoch", b"1").await;
    let code = refusal_code(console, &restore(&protected)).await;
    assert_eq!(code, RefusalCode::NotAllowed);
}

#[tokio::test]
async fn subtree_is_deleted_only_as_reviewed() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    for path in ["/app/tree/a/1", "/app/tree/a/2", "/app/tree/b"] {
        zookeeper::put(&client, path, path.as_bytes()).await;
    }

    client
        .create("/app/tree/session", b"", &EPHEMERAL)
        .await
        .unwrap();

    let before = read_tree(&client, "/app/tree").await;
    let target = wait_for_tree(console, "/app/tree", before.len()).await;
    assert_eq!(
        refusal_code(console, &Action::Delete(target.clone())).await,
        RefusalCode::NotEmpty
    );

    // This server has no extended types, so it refuses a znode with a TTL. The refusal names the
    // setting.
    let ttl = console
        .plan(&create("/app/ttl", CreateMode::Ttl(1_000)))
        .await
        .unwrap();
    let refused = console
        .execute_plan(&ttl, "ttl")
        .await
        .unwrap()
        .refusal
        .unwrap();
    assert!(
        refused.to_string().contains("extendedTypesEnabled"),
        "{refused:?}"
    );

    let delete = Action::DeleteTree(target);
    let plan = console.plan(&delete).await.unwrap();

    let executed = execute_with_concurrent_change(
        console,
        &plan,
        zookeeper::put(&client, "/app/tree/b/new", b""),
    )
    .await;
    assert_eq!(executed.refusal.unwrap().code, RefusalCode::NotEmpty);

    client.delete("/app/tree/b/new", None).await.unwrap();
    assert_eq!(
        read_tree(&client, "/app/tree").await,
        before,
        "nothing was deleted"
    );

    wait_for_tree(console, "/app/tree", before.len()).await;
    let (_, executed) = console.execute_action(&delete).await;
    assert!(read_tree(&client, "/app/tree").await.is_empty());

    console.execute_action(&restore(&executed)).await;
    let mut persistent = before;
    persistent.remove("/app/tree/session");
    assert_eq!(read_tree(&client, "/app/tree").await, persistent);
}

#[tokio::test]
async fn large_subtree_is_deleted_and_restored_in_batches() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    for directory in 0..25 {
        client
            .mkdir(&format!("/app/large/{directory}"), &PERSISTENT)
            .await
            .unwrap();

        let mut writer = client.new_multi_writer();
        for number in 0..100 {
            writer
                .add_create(
                    &format!("/app/large/{directory}/{number}"),
                    b"data",
                    &PERSISTENT,
                )
                .unwrap();
        }

        writer.commit().await.unwrap();
    }

    let before = read_tree(&client, "/app/large").await;
    let tree = eventually("the whole subtree is mirrored", TIMEOUT, async || {
        let target = wait_for_tree(console, "/app/large", before.len()).await;
        let plan = console.plan_job(&job_deletion(target)).await.unwrap();
        if plan.work.count as usize == before.len() {
            Ok(plan)
        } else {
            Err(plan.work.count)
        }
    })
    .await;

    assert_eq!(tree.work.batches, 3);
    // A client writes into the subtree after the plan.
    zookeeper::put(&client, "/app/large/7/new", b"").await;

    let ended = console.run_job(&tree, JOB_TIMEOUT).await;
    assert_eq!(
        (ended.state, ended.changed, ended.failed),
        (JobState::Done, 2, 0),
        "{:?}",
        ended.stop_reason
    );

    let left: Vec<_> = read_tree(&client, "/app/large").await.into_keys().collect();
    assert_eq!(
        left,
        ["/app/large", "/app/large/7", "/app/large/7/new"],
        "with the parents of the new znode"
    );

    restore_job(console, &tree.digest).await;
    client.delete("/app/large/7/new", None).await.unwrap();
    assert_eq!(read_tree(&client, "/app/large").await, before);
}

#[tokio::test]
async fn policy_decides_who_changes_znodes() {
    let rules = "[[policy]]\npath = '/open/**'\nallow = { operator = ['set_data', 'set_acl'] }\n\
                 [[policy]]\npath = '/open/tree/hidden'\ndeny = { operator = ['view'] }\n\
                 [[policy]]\npath = '/brokers/**'\nallow = { admin = ['delete'] }\n\
                 [[mask]]\npath = '/open/secret'\nunless = 'admin'\n";
    let fixture = Fixture::start_with_users("", rules, "").await;
    let client = fixture.client().await;
    let open = ["/open/config", "/open/secret", "/open/tree/hidden"];

    for path in open
        .into_iter()
        .chain(["/closed/config", "/kafka/brokers/ids", "/brokers/ids"])
    {
        zookeeper::put(&client, path, b"old").await;
    }

    for path in ["/kafka/brokers/ids/1", "/brokers/ids/1"] {
        client.create(path, b"{}", &EPHEMERAL).await.unwrap();
    }

    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let code = async |user: &ApiClient, action: &Action| {
        user.plan(action).await.err().map(|problem| problem.code)
    };
    let forbidden = Some(RefusalCode::Forbidden);
    let open = bob.wait_for_target("/open/config").await;
    let secret = bob.wait_for_target("/open/secret").await;

    let closed = bob.wait_for_target("/closed/config").await;
    assert_eq!(code(&ann, &set_data(&open, b"new")).await, None);
    assert_eq!(
        code(&ann, &set_data(&secret, b"new")).await,
        forbidden,
        "the operator cannot see the data"
    );
    assert_eq!(code(&ann, &set_data(&closed, b"new")).await, forbidden);
    assert_eq!(
        code(&ann, &Action::DeleteTree(closed.clone())).await,
        forbidden
    );
    assert_eq!(
        code(&ann, &create("/closed/x", CreateMode::Persistent)).await,
        forbidden
    );
    assert_eq!(code(&bob, &set_data(&closed, b"new")).await, None);

    let tree = json!({"action": {"type": "delete"}, "select": {"tree": closed}});
    assert_eq!(
        ann.plan_job(&tree).await.unwrap_err().code,
        RefusalCode::Forbidden
    );

    let set_acls = |target: &Target| {
        let acl = json!([{"scheme": "world", "id": "anyone", "permissions": 31}]);
        let action = json!({"type": "set_acl", "acl_version": 0, "acl": acl});
        json!({"action": action, "select": {"tree": target}})
    };

    assert_eq!(ann.plan_job(&set_acls(&open)).await.unwrap().work.count, 1);
    bob.wait_for_target("/open/tree/hidden").await;
    let hidden = ann
        .plan_job(&set_acls(&bob.wait_for_target("/open/tree").await))
        .await
        .unwrap_err();
    assert_eq!(
        hidden.code,
        RefusalCode::Forbidden,
        "a znode below it is hidden"
    );

    // Znodes of other applications need a rule that names the action.
    let broker = Action::Delete(bob.wait_for_target("/kafka/brokers/ids/1").await);
    assert_eq!(code(&bob, &broker).await, Some(RefusalCode::NotAllowed));
    bob.execute_action(&Action::Delete(bob.wait_for_target("/brokers/ids/1").await))
        .await;
}
