//! A plan is executed once, by the user who reviewed it, and only if nothing has changed.

use harness::console::CLUSTER;
use harness::lock_fixture::release_action;
use harness::queue_fixture::{create_items, dead_letter_action};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, create_sequential};
use harness::{ApiClient, Console, Fixture, TIMEOUT, confirmation, eventually};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::action::{ExecutionResult, SessionTarget};
use zooscope_protocol::{Action, Outcome, RefusalCode};

#[tokio::test]
async fn plan_is_bound_to_user_and_executed_once() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let client = fixture.client().await;

    // Create the items in separate transactions, so that each has its own czxid.
    for _ in 0..4 {
        create_items(&client, "/ticket/queue", "item", 1).await;
    }

    let [ann, eve] = console.sign_in_each(["ann", "eve"]).await;
    let items = ann.wait_for_items("/ticket/queue", 4).await;

    // The action is refused if any field that identifies its target differs.
    let action = dead_letter_action(&items[0]);
    for (field, value) in [
        ("path", json!(items[1].path)),
        ("czxid", json!("7")),
        ("version", json!(items[0].version + 1)),
        ("session", json!("0x0000000000000007")),
    ] {
        let mut changed: Value = serde_json::to_value(&action).unwrap();
        changed[field] = value;
        let reply = ann
            .post(&format!("/clusters/{CLUSTER}/plans"), &changed)
            .await;

        assert_eq!(
            reply.error_response().code,
            RefusalCode::Changed,
            "{field}: {}",
            reply.text
        );
    }

    let plan = ann.plan(&action).await.unwrap();
    let request = confirmation(&plan.confirm.expected, "ticket-1");
    // A digest in which one character differs names no plan.
    for index in [0, plan.digest.len() / 2, plan.digest.len() - 1] {
        let mut digest = plan.digest.clone().into_bytes();
        digest[index] = if digest[index] == b'0' { b'1' } else { b'0' };
        let reply = ann
            .post_execution(&String::from_utf8(digest).unwrap(), &request)
            .await;
        assert_eq!(reply.error_response().code, RefusalCode::UnknownPlan);
    }

    assert_eq!(
        eve.post_execution(&plan.digest, &request)
            .await
            .error_response()
            .code,
        RefusalCode::UnknownPlan
    );

    client
        .set_data(items[0].path.as_str(), b"item 0", None)
        .await
        .unwrap();

    let reply = ann.post_execution(&plan.digest, &request).await;
    if reply.status == 200 {
        assert_eq!(
            reply.json::<ExecutionResult>().outcome,
            Outcome::Refused,
            "{}",
            reply.text
        );
    } else {
        let code = reply.error_response().code;
        assert!(
            matches!(code, RefusalCode::Changed | RefusalCode::PlanChanged),
            "{}",
            reply.text
        );
    }

    let plan = ann.plan(&dead_letter_action(&items[1])).await.unwrap();
    let done = ann.execute_plan(&plan, "ticket-2").await.unwrap();
    assert_eq!(done.outcome, Outcome::Done);

    // A repeated request returns the first outcome.
    let again = ann.execute_plan(&plan, "ticket-2").await.unwrap();
    assert_eq!(again.audit_id, done.audit_id);

    // Another user cannot get the outcome by repeating the idempotency key: for that user the plan
    // is unknown.
    assert_eq!(
        eve.execute_plan(&plan, "ticket-2").await.unwrap_err().code,
        RefusalCode::UnknownPlan
    );
    assert_eq!(
        ann.execute_plan(&plan, "ticket-3").await.unwrap_err().code,
        RefusalCode::UnknownPlan
    );

    assert_reload_invalidates_plans(console, &ann, &eve).await;
}

async fn assert_reload_invalidates_plans(console: &Console, ann: &ApiClient, eve: &ApiClient) {
    let items = ann.wait_for_items("/ticket/queue", 3).await;
    let plan = ann
        .plan(&dead_letter_action(items.last().unwrap()))
        .await
        .unwrap();

    let job = json!({"action": {"type": "dead_letter"}, "select": {"queue": "/ticket/queue"}});
    let job = ann.plan_job(&job).await.unwrap();
    let execute_job = async |user: &ApiClient, key: &str| {
        user.start_job(&job.digest, &confirmation(&job.confirm.expected, key))
            .await
            .unwrap_err()
            .code
    };

    assert_eq!(execute_job(eve, "job-1").await, RefusalCode::UnknownPlan);
    console
        .add_rules("[[policy]]\npath = '/ticket/**'\nrequire = { reason = true }\n")
        .await;
    assert_eq!(
        ann.execute_plan(&plan, "ticket-4").await.unwrap_err().code,
        RefusalCode::UnknownPlan
    );
    assert_eq!(execute_job(ann, "job-2").await, RefusalCode::UnknownPlan);
}

#[tokio::test]
async fn concurrent_executions_run_plan_once() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/once/queue", "item", 1).await;

    let bob = console.sign_in("bob").await;
    bob.wait_for_items("/once/queue", 1).await;
    let put = json!({"type": "put", "queue": "/once/queue", "data": "bmV3"});
    let plan = bob
        .plan(&serde_json::from_value(put).unwrap())
        .await
        .unwrap();

    // The first execution is paused.
    console.arm_failpoint("intent", 1);
    let second = async {
        console.wait_for_failpoint().await;
        let reply = bob.post_confirmation(&plan, "once-2").await;
        console.disarm_failpoint();
        reply
    };
    let (first, second) = tokio::join!(bob.post_confirmation(&plan, "once-1"), second);
    assert_eq!(first.json::<ExecutionResult>().outcome, Outcome::Done);
    assert_eq!(second.error_response().code, RefusalCode::UnknownPlan);

    bob.wait_for_items("/once/queue", 2).await;
    assert_eq!(
        client.list_children("/once/queue").await.unwrap().len(),
        2,
        "one item was added"
    );
}

#[tokio::test]
async fn action_limit_covers_all_sessions_of_user() {
    let fixture = Fixture::start_with_rules("[limits]\nactions_per_minute = 3\n").await;
    let console = &fixture.console;
    create_items(&fixture.client().await, "/pace/queue", "item", 6).await;

    let items = console
        .sign_in("ann")
        .await
        .wait_for_items("/pace/queue", 6)
        .await;
    let mut codes = Vec::new();

    for (number, item) in items.iter().enumerate().take(5) {
        // Sign in again for each action, to show that a new session does not reset the limit.
        let ann = console.sign_in("ann").await;
        let plan = ann.plan(&dead_letter_action(item)).await.unwrap();
        let reply = ann
            .post_confirmation(&plan, &format!("pace-{number}"))
            .await;

        codes.push(if reply.status == 200 {
            None
        } else {
            Some(reply.error_response().code)
        });
    }

    assert_eq!(
        codes,
        [
            None,
            None,
            None,
            Some(RefusalCode::TooMany),
            Some(RefusalCode::TooMany)
        ]
    );
}

/// Pauses the execution at a failpoint, and applies the change there. The action must be refused.
async fn assert_refused_after(
    console: &Console,
    action: &Action,
    point: &str,
    change: impl AsyncFnOnce(),
) {
    let plan = console.plan(action).await.unwrap();
    console.arm_failpoint(point, 1);
    let changed = async {
        console.wait_for_failpoint().await;
        change().await;
        console.disarm_failpoint();
    };
    let (executed, ()) = tokio::join!(console.execute_plan(&plan, &plan.digest[..32]), changed);
    let executed = executed.unwrap();
    let code = executed.refusal.as_ref().map(|refusal| refusal.code);
    let refused = (Outcome::Refused, Some(RefusalCode::Changed));
    assert_eq!((executed.outcome, code), refused, "{point}: {executed:?}");
}

/// Deletes a znode and creates it again, so that only its czxid differs.
async fn recreate(client: &Client, path: &str) {
    client.delete(path, None).await.unwrap();
    zookeeper::put(client, path, b"another").await;
}

#[tokio::test]
async fn item_changed_before_transaction_is_kept() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/changed/queue", "item", 5).await;

    let items = console.wait_for_items("/changed/queue", 5).await;
    // Change the znode at three moments of the execution: before it is read, after it is read, and
    // right before the transaction.
    let changes = [
        ("intent", true),
        ("intent", false),
        ("read", true),
        ("read", false),
        ("read_again", false),
    ];

    // If `recreated` is set, the znode is deleted and created again. Otherwise only its data
    // changes.
    for (item, (point, recreated)) in items.iter().zip(changes) {
        let path = item.path.as_str();
        assert_refused_after(console, &Action::Delete(item.into()), point, async || {
            if recreated {
                recreate(&client, path).await;
            } else {
                client.set_data(path, b"another", None).await.unwrap();
            }
        })
        .await;
        let (data, _) = client.get_data(path).await.unwrap();
        assert_eq!(data, b"another", "{point}, recreated: {recreated}");
    }
}

#[tokio::test]
async fn holder_in_recreated_directory_is_kept() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;

    let create_holder = async || {
        zookeeper::put(&client, "/again/lock", b"").await;
        let prefix = format!("/again/lock/{}__lock__", "0123456789abcdef".repeat(2));
        create_sequential(&client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await
    };

    for point in ["intent", "read", "prepared", "read_again"] {
        let path = create_holder().await;
        let holder = eventually("the holder is shown", TIMEOUT, async || {
            let holder = console.wait_for_holder("/again/lock").await;
            let (_, stat) = client.get_data(&path).await.unwrap();
            if holder.czxid.0 == stat.czxid {
                Ok(holder)
            } else {
                Err(holder)
            }
        })
        .await;

        // The new directory repeats the sequence number, so the znode has the same name.
        assert_refused_after(console, &release_action(&holder), point, async || {
            client.delete(&path, None).await.unwrap();
            client.delete("/again/lock", None).await.unwrap();
            assert_eq!(create_holder().await, path);
        })
        .await;
        assert!(client.check_stat(&path).await.unwrap().is_some(), "{point}");
        client.delete(&path, None).await.unwrap();
        client.delete("/again/lock", None).await.unwrap();
    }
}

#[tokio::test]
async fn evict_with_additional_lock_needs_new_review() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    kazoo.connect_client("owner").await;

    for name in ["one", "two"] {
        kazoo
            .create("owner", name, "Lock", &format!("/more/{name}"), json!({}))
            .await;
    }

    kazoo.hold("one").await;
    let session = console.wait_for_holder("/more/one").await.session.unwrap();
    let reviewed = console
        .plan(&Action::Evict(SessionTarget { session }))
        .await
        .unwrap();
    assert_eq!(reviewed.work.deleted_znodes().count(), 1);

    // The session acquires another lock during the review.
    kazoo.hold("two").await;
    console.wait_for_holder("/more/two").await;

    let refused = console.execute_plan(&reviewed, "more-1").await.unwrap_err();
    assert_eq!(
        (refused.status, refused.code),
        (409, RefusalCode::PlanChanged)
    );

    let plan = refused.plan.expect("the new plan");
    assert!(
        plan.work.deleted_znodes().count() == 2 && plan.digest != reviewed.digest,
        "{plan:?}"
    );

    for path in ["/more/one", "/more/two"] {
        console.wait_for_holder(path).await;
    }
    let executed = console.execute_plan(&plan, "more-2").await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);
}
