//! Plans for users who may act on znodes, but may not see their data.

use harness::lock_fixture::release_action;
use harness::{ApiClient, Fixture, TIMEOUT, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::action::operation::ApprovalRequired;
use zooscope_protocol::action::{Create, CreateMode, Requeue, Restore, SetAcl, SetData};
use zooscope_protocol::tree::compare::ShownData;
use zooscope_protocol::{AclEntry, Action, Bytes, RefusalCode, Target, ZnodePath};

const MASK: &str = "[[mask]]\npath = '/app/secret/**'\nunless = 'admin'\n";

const OPERATOR_RIGHTS: &str =
    "[[policy]]\npath = '/app/**'\nallow = { operator = ['delete', 'restore', 'set_acl'] }\n";
const PIN: &[u8] = b"4711";
const PIN_IN_BASE64: &str = "NDcxMQ";
const PIN_SHA256: &str = "de650d61f5bd166a91f8ccec3158297db18b9d50eaedca238cd29dc3a214a916";

fn reveals_pin(text: &str) -> bool {
    text.contains(PIN_IN_BASE64) || text.contains(PIN_SHA256)
}

async fn plan_text(user: &ApiClient, action: &Action) -> String {
    let reply = user.post("/clusters/test/plans", action).await;
    assert_eq!(reply.status, 200, "{}", reply.text);
    reply.text
}

#[tokio::test]
async fn masked_identifier_keeps_the_sentences() {
    let fixture = Fixture::start_with_rules(MASK).await;
    let kazoo = fixture.kazoo().await;
    let lock = "/app/secret/lock";
    for name in ["holder", "waiter"] {
        kazoo
            .create_client(name, "Lock", lock, json!({"identifier": "client"}))
            .await;
    }

    kazoo.hold("holder").await;
    kazoo.start_acquiring("waiter").await;
    let ann = fixture.console.sign_in("ann").await;
    let lock = ann.wait_for_lock(lock, |lock| lock.waiter_count == 1).await;

    let plan = ann.plan(&release_action(&lock.holders[0])).await.unwrap();
    let warning = plan.warnings[0].to_string();
    assert!(
        warning.starts_with("Two clients may work at the same time."),
        "{warning}"
    );

    let waiter = lock.waiters[0].session.unwrap();
    assert_eq!(
        plan.effects[0].to_string(),
        format!("(masked) (session {waiter}) gets the lock next.")
    );
}

#[tokio::test]
async fn approver_does_not_get_masked_data() {
    let approval = "[[policy]]\npath = '/app/**'\nrequire = { approvals = 1 }\n";
    let fixture = Fixture::start_with_rules(&format!("{MASK}{approval}")).await;
    zookeeper::put(&fixture.client().await, "/app/secret/pin", b"old").await;
    let [bob, eve] = fixture.console.sign_in_each(["bob", "eve"]).await;

    let edit = Action::SetData(SetData {
        target: bob.wait_for_target("/app/secret/pin").await,
        data: Bytes(PIN.to_vec()),
    });
    let create = Action::Create(Create {
        path: ZnodePath::parse("/app/secret/new").unwrap(),
        data: Bytes(PIN.to_vec()),
        mode: CreateMode::Persistent,
    });

    for (action, key) in [(edit, "edit"), (create, "create")] {
        let plan = bob.plan(&action).await.unwrap();
        let requested = bob.post_confirmation(&plan, key).await;
        assert_eq!(requested.status, 202, "{}", requested.text);

        let request = requested.json::<ApprovalRequired>().approval.operation;
        let url = format!("/clusters/test/plans/{}", request.id);
        assert!(reveals_pin(&bob.get(&url).await.text));

        let request = eve.get(&url).await.text;
        assert!(request.contains(&plan.digest), "{request}");
        assert!(!reveals_pin(&request), "{request}");
    }
}

#[tokio::test]
async fn preview_is_whole_masked_and_not_logged() {
    let fixture = Fixture::start_with_rules(&format!("{MASK}{OPERATOR_RIGHTS}")).await;
    let client = fixture.client().await;
    let large = vec![b'x'; 10_000];
    zookeeper::put(&client, "/app/secret/pin", PIN).await;
    zookeeper::put(&client, "/large", &large).await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;

    let delete = Action::Delete(bob.wait_for_target("/app/secret/pin").await);
    assert!(reveals_pin(&plan_text(&bob, &delete).await));
    assert!(!reveals_pin(&plan_text(&ann, &delete).await));

    let edit = Action::SetData(SetData {
        target: bob.wait_for_target("/large").await,
        data: Bytes(b"new".to_vec()),
    });
    let (plan, _) = bob.execute_action(&edit).await;
    let preview = plan.work.preview.unwrap();
    assert_eq!(preview.before, Some(ShownData::whole(Some(&large))));
    assert_eq!(preview.after, Some(ShownData::whole(Some(b"new"))));

    let entries = bob.audit().await.items;
    let logged = entries.into_iter().find_map(|entry| entry.plan).unwrap();
    assert_eq!(logged["digest"], plan.digest);
    assert_eq!(logged.get("preview"), None);
}

#[tokio::test]
async fn restore_plan_has_no_hash_of_masked_data() {
    let fixture = Fixture::start_with_rules(&format!("{MASK}{OPERATOR_RIGHTS}")).await;
    zookeeper::put(&fixture.client().await, "/app/secret/pin", PIN).await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;

    let delete = Action::Delete(bob.wait_for_target("/app/secret/pin").await);
    let (_, deleted) = ann.execute_action(&delete).await;
    let restore = Action::Restore(Restore::new(deleted.audit_id));
    assert!(reveals_pin(&plan_text(&bob, &restore).await));

    let plan = plan_text(&ann, &restore).await;
    assert!(!reveals_pin(&plan), "{plan}");
    assert_eq!(
        serde_json::from_str::<Value>(&plan).unwrap()["data_masked"],
        true
    );

    ann.execute_action(&restore).await;
    let (data, _) = fixture
        .client()
        .await
        .get_data("/app/secret/pin")
        .await
        .unwrap();
    assert_eq!(data, PIN);
}

#[tokio::test]
async fn digest_cannot_be_computed_from_a_guess() {
    let fixture = Fixture::start_with_rules(MASK).await;
    let other = Fixture::start_with_rules(MASK).await;
    let create = Action::Create(Create {
        path: ZnodePath::parse("/app/secret/pin").unwrap(),
        data: Bytes(PIN.to_vec()),
        mode: CreateMode::Persistent,
    });

    // The digest of a plan must not reveal masked data. Anybody could start a console with the same
    // cluster name, plan the action for each guess of the data, and compare the digests. So equal
    // plans of two consoles must have different digests.
    let plan = fixture.console.sign_in("bob").await.plan(&create).await;
    let guess = other.console.sign_in("bob").await.plan(&create).await;
    let [plan, guess] = [plan, guess].map(Result::unwrap);

    assert_eq!(plan.work.steps, guess.work.steps);
    assert_ne!(plan.digest, guess.digest);
}

#[tokio::test]
async fn acl_of_masked_znode_cannot_be_changed() {
    let fixture = Fixture::start_with_rules(&format!("{MASK}{OPERATOR_RIGHTS}")).await;
    let client = fixture.client().await;
    for path in ["/app/open", "/app/secret/pin"] {
        zookeeper::put(&client, path, PIN).await;
    }

    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let secret = bob.wait_for_target("/app/secret/pin").await;
    let open = bob.wait_for_target("/app/open").await;
    let tree = bob.wait_for_target("/app").await;

    let acl = vec![AclEntry {
        scheme: "world".to_owned(),
        id: "anyone".to_owned(),
        permissions: 29,
    }];
    let set_acl = |target| {
        Action::SetAcl(SetAcl {
            target,
            acl_version: 0,
            acl: acl.clone(),
        })
    };
    let set_acls = json!({"action": {"type": "set_acl", "acl_version": 0, "acl": acl}, "select": {"tree": tree}});
    let code = async |action: &Action| ann.plan(action).await.err().map(|problem| problem.code);
    let job_code = async |job: &Value| ann.plan_job(job).await.err().map(|problem| problem.code);
    let forbidden = Some(RefusalCode::Forbidden);

    assert_eq!(code(&set_acl(open)).await, None);
    assert_eq!(code(&set_acl(secret.clone())).await, forbidden);
    assert_eq!(job_code(&set_acls).await, forbidden);

    let (_, changed) = bob.execute_action(&set_acl(secret)).await;
    let undo = Action::Restore(Restore::new(changed.audit_id));
    assert_eq!(code(&undo).await, forbidden);

    let job = bob.plan_job(&set_acls).await.unwrap();
    assert_eq!(bob.run_job(&job, TIMEOUT).await.done, job.work.count);

    let undo = json!({"action": {"type": "restore"}, "select": {"job": job.digest}});
    assert_eq!(job_code(&undo).await, forbidden);
    assert!(bob.plan_job(&undo).await.is_ok());
}

#[tokio::test]
async fn masked_item_cannot_be_moved_out_of_its_mask() {
    let mask = "[[mask]]\npath = '/app/jobs/entry-100-*'\nunless = 'admin'\n";
    let fixture = Fixture::start_with_rules(mask).await;
    let item = "/app/jobs/entry-100-0000000000";
    zookeeper::put(&fixture.client().await, item, PIN).await;

    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let target = Target::from(&bob.wait_for_items("/app/jobs", 1).await[0]);
    let requeue = |priority| {
        Action::Requeue(Requeue {
            priority,
            ..target.clone().into()
        })
    };

    assert!(ann.plan(&requeue(None)).await.is_ok());
    assert!(bob.plan(&requeue(Some(5))).await.is_ok());

    let refused = ann.plan(&requeue(Some(5))).await.unwrap_err();
    assert_eq!(refused.code, RefusalCode::Forbidden, "{refused:?}");
}
