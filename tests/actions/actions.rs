//! Actions on locks and queues of real clients.

use std::time::Duration;

use harness::lock_fixture::{matching_lock, release_action};
use harness::queue_fixture::requeue_action;
use harness::user::users_config;
use harness::{Console, Fixture, ObjectState, TIMEOUT, confirmation, eventually, zookeeper};
use serde_json::json;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::action::audit::{AuditOutcome, AuditPhase};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{Lock, Outcome, RefusalCode, Role, ZnodePath, Zxid};

async fn wait_for_waiters(console: &Console, path: &str, count: u32) -> Lock {
    console
        .wait_for_lock(path, |lock| lock.held_by > 0 && lock.waiter_count == count)
        .await
}

#[tokio::test]
async fn stale_or_unconfirmed_plan_is_refused() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;

    for name in ["a", "b"] {
        kazoo
            .create_client(name, "Lock", "/r/lock", json!({}))
            .await;
    }

    kazoo.hold("a").await;
    kazoo.start_acquiring("b").await;
    let lock = wait_for_waiters(console, "/r/lock", 1).await;
    let holder = &lock.holders[0];
    let waiter = &lock.waiters[0];

    let mut other = holder.clone();
    other.czxid = Zxid(1);
    let refused = |action| async move { console.plan(&action).await.unwrap_err() };
    let problem = refused(release_action(&other)).await;
    assert_eq!((problem.status, problem.code), (409, RefusalCode::Changed));
    assert_eq!(
        refused(release_action(waiter)).await.code,
        RefusalCode::NotHolder
    );

    other.path = ZnodePath::parse("/nowhere").unwrap();
    assert_eq!(
        refused(release_action(&other)).await.code,
        RefusalCode::Changed
    );

    let plan = console.plan(&release_action(holder)).await.unwrap();
    let refusal_after = |change: fn(&mut ExecuteRequest)| {
        let mut execute = confirmation(&plan.confirm.expected, "refused");
        change(&mut execute);
        let digest = plan.digest.clone();
        async move { console.execute(&digest, &execute).await.unwrap_err().code }
    };

    assert_eq!(
        refusal_after(|execute| execute.confirm = "00000000".into()).await,
        RefusalCode::NotConfirmed
    );
    assert_eq!(
        refusal_after(|execute| execute.confirm.clear()).await,
        RefusalCode::NotConfirmed
    );
    assert_eq!(
        refusal_after(|execute| execute.reason = " x ".into()).await,
        RefusalCode::NoReason
    );
    assert_eq!(
        refusal_after(|execute| execute.idempotency_key = "no/slash".into()).await,
        RefusalCode::BadRequest
    );

    let unknown = console
        .execute(&"0".repeat(64), &confirmation(&plan.confirm.expected, "x"))
        .await
        .unwrap_err();
    assert_eq!(
        (unknown.status, unknown.code),
        (404, RefusalCode::UnknownPlan)
    );
    assert_eq!(console.audit().await.items, [], "no action was started");

    // The holder releases during the review.
    kazoo.release("a").await.unwrap();
    kazoo.wait_for_state("b", ObjectState::Holding).await;
    matching_lock(console, &kazoo, "/r/lock").await;

    let late = console.execute_plan(&plan, "late").await.unwrap_err();
    assert_eq!((late.status, late.code), (409, RefusalCode::Changed));
    assert_eq!(
        kazoo.report().await.get("b").unwrap().state,
        ObjectState::Holding
    );
}

#[tokio::test]
async fn repeated_execution_returns_first_outcome() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;

    for name in ["a", "b", "c"] {
        kazoo
            .create_client(name, "Lock", "/once/lock", json!({}))
            .await;
        kazoo.start_acquiring(name).await;
    }

    // Wait until the addresses of all waiters are known. The execution makes the plan again for the
    // audit log, and that plan would differ if an address became known in between.
    let is_complete = |lock: &Lock| {
        lock.waiter_count == 2 && lock.waiters.iter().all(|waiter| waiter.client.is_some())
    };
    let lock = console.wait_for_lock("/once/lock", is_complete).await;
    let plan = console
        .plan(&release_action(&lock.holders[0]))
        .await
        .unwrap();
    let request = confirmation(&plan.confirm.expected, "once");
    let first = console.execute(&plan.digest, &request).await.unwrap();
    let again = console.execute(&plan.digest, &request).await.unwrap();
    assert_eq!(first, again);

    wait_for_waiters(console, "/once/lock", 1).await;

    let audit = console.audit().await.items;
    let [outcome, intent] = audit.as_slice() else {
        panic!("{audit:#?}")
    };

    assert_eq!(
        (intent.phase, outcome.phase),
        (AuditPhase::Intent, AuditPhase::Outcome)
    );
    assert_eq!(
        (&intent.audit_id, &outcome.audit_id),
        (&first.audit_id, &first.audit_id)
    );
    assert_eq!(intent.plan, Some(serde_json::to_value(&plan).unwrap()));
    assert_eq!(
        (intent.reason.as_deref(), outcome.outcome),
        (Some("requested by a test"), Some(AuditOutcome::Done))
    );

    let client = fixture.client().await;
    let (marker, _) = client
        .get_data(&format!("/zooscope/ops/{}", first.audit_id))
        .await
        .unwrap();
    assert!(marker.starts_with(b"committed release\n"), "{marker:?}");
}

#[tokio::test]
async fn requeued_item_keeps_data_and_moves_to_tail() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let console = &fixture.console;
    kazoo.connect_client("p").await;

    for (object, kind, path, items) in [
        ("q", "Queue", "/q/plain", "/q/plain"),
        ("lq", "LockingQueue", "/q/locking", "/q/locking/entries"),
    ] {
        kazoo.create("p", object, kind, path, json!({})).await;
        for data in ["one", "two", "three"] {
            kazoo.put(object, data).await;
        }

        zookeeper::wait_for_children(&client, items, 3).await;
        let item = &console.wait_for_items(path, 3).await[0];
        let (data, stat) = client.get_data(item.path.as_str()).await.unwrap();
        assert_eq!(stat.czxid, item.czxid.0);

        let (_, executed) = console.execute_action(&requeue_action(item)).await;
        let created = executed.created.unwrap();
        assert!(
            client
                .check_stat(item.path.as_str())
                .await
                .unwrap()
                .is_none(),
            "the old znode is deleted"
        );
        assert_eq!(
            client.get_data(created.as_str()).await.unwrap().0,
            data,
            "the same data"
        );
        assert_eq!(
            created.name().len(),
            item.name.len(),
            "the name has the same length"
        );

        // On a busy machine, the response is sent before the mirror shows the result.
        eventually("it is the last of three items", TIMEOUT, async || {
            let paths: Vec<_> = console
                .items(path)
                .await
                .into_iter()
                .map(|item| item.path)
                .collect();

            if paths.len() == 3 && paths.last() == Some(&created) {
                Ok(())
            } else {
                Err(paths)
            }
        })
        .await;
        assert_eq!(kazoo.take(object).await, "two", "the next item is first");
    }

    let taken = eventually("the item is shown as taken", TIMEOUT, async || {
        let items = console.items("/q/locking").await;
        items
            .into_iter()
            .find(|item| item.taken_by.is_some())
            .ok_or(())
    })
    .await;

    let problem = console.plan(&requeue_action(&taken)).await.unwrap_err();
    assert_eq!((problem.status, problem.code), (409, RefusalCode::Taken));
    assert!(kazoo.finish("lq").await);
}

#[tokio::test]
async fn item_taken_after_planning_is_not_moved() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    kazoo
        .create_client("lq", "LockingQueue", "/race/queue", json!({}))
        .await;
    kazoo.put("lq", "only").await;

    let items = console.wait_for_items("/race/queue", 1).await;
    let plan = console.plan(&requeue_action(&items[0])).await.unwrap();
    assert_eq!(kazoo.take("lq").await, "only");

    // The item is now taken. Either the mirror already shows that and the request is rejected, or
    // the transaction fails.
    let taken = match console.execute_plan(&plan, "race").await {
        Ok(executed) => {
            assert_eq!(executed.outcome, Outcome::Refused);
            executed.refusal.unwrap().code
        }
        Err(problem) => problem.code,
    };
    assert_eq!(taken, RefusalCode::Taken);
    assert!(kazoo.finish("lq").await);
}

#[tokio::test]
async fn lost_reply_is_resolved_by_marker() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let console = &fixture.console;
    kazoo.create_client("q", "Queue", "/lost", json!({})).await;

    for round in 0..6_u64 {
        kazoo.put("q", &format!("item {round}")).await;
        zookeeper::wait_for_children(&client, "/lost", usize::try_from(round + 1).unwrap()).await;
        let item = console
            .wait_for_items("/lost", usize::try_from(round + 1).unwrap())
            .await
            .remove(0);
        console.wait_until_live(TIMEOUT).await;

        let plan = console.plan(&requeue_action(&item)).await.unwrap();
        let key = format!("lost-{round}");
        let executing = console.execute_plan(&plan, &key);

        // Each round loses the reply at a later moment of the execution.
        let cutting = async {
            tokio::time::sleep(Duration::from_millis(round * 3)).await;
            proxy.lose_next_reply();
        };
        let (result, ()) = tokio::join!(executing, cutting);

        let exists = client
            .check_stat(item.path.as_str())
            .await
            .unwrap()
            .is_some();
        match result {
            Ok(ExecutionResult {
                outcome: Outcome::Done,
                ..
            }) => {
                assert!(!exists, "round {round}: the item was moved");
            }
            Ok(ExecutionResult {
                outcome: Outcome::Refused,
                ..
            })
            | Err(_) => {
                assert!(exists, "round {round}: the item was not moved");
            }
            Ok(unknown) => panic!("round {round}: the outcome is known: {unknown:?}"),
        }
        zookeeper::wait_for_children(&client, "/lost", usize::try_from(round + 1).unwrap()).await;

        console.wait_until_live(TIMEOUT).await;
    }

    let audit = console.audit().await.items;
    let is_open = |id: &str| {
        !audit
            .iter()
            .any(|entry| entry.audit_id == id && entry.phase == AuditPhase::Outcome)
    };

    assert!(
        audit.iter().all(|entry| !is_open(&entry.audit_id)),
        "every intent has an outcome"
    );
}

#[tokio::test]
async fn read_only_or_stale_console_refuses_actions() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    kazoo.hold_lock("a", "/ro/lock").await;

    let lock = wait_for_waiters(&fixture.console, "/ro/lock", 0).await;
    let action = release_action(&lock.holders[0]);
    let read_only = Console::start_with(
        &[&format!("test={}", fixture.zookeeper.connect())],
        &["--read-only"],
    )
    .await;
    read_only.wait_until_live(TIMEOUT).await;

    let problem = read_only.plan(&action).await.unwrap_err();
    assert_eq!((problem.status, problem.code), (403, RefusalCode::ReadOnly));

    let plan = fixture.console.plan(&action).await.unwrap();
    fixture.zookeeper.pause().unwrap();
    eventually("the console is stale", TIMEOUT / 2, async || match fixture
        .console
        .plan(&action)
        .await
    {
        Err(problem) if problem.code == RefusalCode::NotLive => Ok(()),
        other => Err(other),
    })
    .await;

    let problem = fixture
        .console
        .execute_plan(&plan, "stale")
        .await
        .unwrap_err();
    assert_eq!((problem.status, problem.code), (503, RefusalCode::NotLive));
    fixture.zookeeper.resume().unwrap();
}

#[tokio::test]
async fn two_releases_of_one_holder_spare_its_successor() {
    const LOCK: &str = "/jobs/lock";

    let recipe =
        "[[recipe]]\nname = 'job'\npath = '/jobs/lock'\nkind = 'single_znode'\nmembers = 'lock'\n";
    let users = users_config(&[("ada", Role::Admin, false), ("bob", Role::Admin, false)]);
    let server = zookeeper::start(zookeeper::long_session_options()).await;
    let client = zookeeper::long_session_client(&server.connect()).await;
    let acquire = async || client.create(LOCK, b"", &zookeeper::EPHEMERAL).await;
    zookeeper::put(&client, "/jobs", b"").await;
    acquire().await.unwrap();

    let console = Console::start_with_config(&server.connect(), &(users + recipe)).await;
    let [ada, bob] = console.sign_in_each(["ada", "bob"]).await;
    let release = release_action(&ada.wait_for_holder(LOCK).await);
    let plans = [
        ada.wait_for_plan(&release).await,
        bob.wait_for_plan(&release).await,
    ];

    // Ada's request has verified the holder, and is then delayed for long enough that Bob's could
    // overtake it.
    console.arm_failpoint("read_again", 1);
    let overtake = async {
        console.wait_for_failpoint().await;
        let delay = async {
            tokio::time::sleep(Duration::from_secs(2)).await;
            console.disarm_failpoint();
        };
        tokio::join!(bob.execute_plan(&plans[1], "second"), delay).0
    };
    let successor = eventually("the successor holds", TIMEOUT, acquire);
    let (first, second, _) =
        tokio::join!(ada.execute_plan(&plans[0], "first"), overtake, successor);

    assert!(client.check_stat(LOCK).await.unwrap().is_some());
    assert_eq!(first.unwrap().outcome, Outcome::Done);
    assert!(!second.is_ok_and(|result| result.outcome == Outcome::Done));
}
