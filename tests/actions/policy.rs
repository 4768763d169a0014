//! Policies, approvals and the freeze switch.

use std::time::Duration;

use harness::lock_fixture::release_action;
use harness::queue_fixture::{child_names, create_items, dead_letter_action};
use harness::user::users_config;
use harness::{ApiClient, Console, Fixture, ObjectState, Peer, confirmation, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::Permission;
use zooscope_protocol::action::audit::{AuditKind, AuditOutcome, AuditPage};
use zooscope_protocol::action::operation::{
    Operation, OperationBody, OperationPlanBody, OperationState, PlanWithRequirements, Requirements,
};
use zooscope_protocol::action::{ExecutionResult, Restore};
use zooscope_protocol::api::{ExecuteRequest, PermissionsBody, UserBody};
use zooscope_protocol::{Action, Outcome, Plan, RefusalCode, Role, Target};

/// Acquires a lock, and returns the action that releases it by force. In the kazoo peer, the lock
/// is named after its path, with `-` for each `/`.
async fn hold_lock(kazoo: &Peer, user: &ApiClient, path: &str) -> Action {
    let name = path.replace('/', "-");
    kazoo.hold_lock(&name, path).await;
    release_action(&user.wait_for_holder(path).await)
}

async fn plan_with_requirements(user: &ApiClient, action: &Action) -> PlanWithRequirements<Plan> {
    user.post("/clusters/test/plans", action)
        .await
        .result()
        .unwrap()
}

async fn execution_error(user: &ApiClient, plan: &Plan, body: &ExecuteRequest) -> RefusalCode {
    user.post_execution(&plan.digest, body)
        .await
        .error_response()
        .code
}

#[tokio::test]
async fn created_parent_directories_need_permission() {
    let rules = "[[policy]]\npath = '/closed'\ndeny = { operator = ['dead_letter'] }\n\
                 [[dead_letter]]\nqueue = '/made/shut'\nto = '/closed/in/letters'\n\
                 [[dead_letter]]\nqueue = '/made/free'\nto = '/open/in/letters'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    let ann = fixture.console.sign_in("ann").await;

    let dead_letter = async |queue: &str| {
        create_items(&client, queue, "item", 3).await;
        dead_letter_action(&ann.wait_for_items(queue, 3).await[0])
    };

    let denied = dead_letter("/made/shut").await;
    let refused = ann.plan(&denied).await.unwrap_err();
    assert_eq!(
        refused.code,
        RefusalCode::Forbidden,
        "`/closed` itself would be created: {refused:?}"
    );

    ann.execute_action(&dead_letter("/made/free").await).await;
    assert_eq!(child_names(&client, "/open/in/letters").await.len(), 1);

    // Existing directories need no permission.
    zookeeper::put(&client, "/closed/in", b"").await;
    ann.wait_for_plan(&denied).await;
}

#[tokio::test]
async fn policy_rules_restrict_actions_by_path() {
    let rules = "[[policy]]\npath = '/pay/**'\nallow = { admin = ['release'] }\nrequire = { ticket = 'INC-*' }\n\
                 [[policy]]\npath = '/fixed/**'\ndeny = { admin = ['release'] }\n\
                 [[policy]]\npath = '/slow/**'\nrate = '1/1h/user'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let [vic, ann, bob] = console.sign_in_each(["vic", "ann", "bob"]).await;
    let free = hold_lock(&kazoo, &bob, "/free/lock").await;
    let pay = hold_lock(&kazoo, &bob, "/pay/lock").await;
    let fixed = hold_lock(&kazoo, &bob, "/fixed/lock").await;

    for (user, action, allowed) in [
        (&vic, &free, false),
        (&ann, &free, true),
        (&bob, &free, true),
        (&ann, &pay, false),
        (&bob, &pay, true),
        (&ann, &fixed, false),
        (&bob, &fixed, false),
    ] {
        assert_release_permission(user, action, allowed).await;
    }

    // A plan belongs to the user who reviewed it.
    let plan = plan_with_requirements(&bob, &pay).await;
    assert_eq!(plan.requirements.tickets, ["INC-*"]);

    let body = confirmation(&plan.plan.confirm.expected, "pay-1");
    assert_eq!(
        execution_error(&ann, &plan.plan, &body).await,
        RefusalCode::UnknownPlan
    );
    assert_eq!(
        execution_error(&vic, &plan.plan, &body).await,
        RefusalCode::UnknownPlan
    );
    assert_eq!(
        execution_error(&bob, &plan.plan, &body).await,
        RefusalCode::NoTicket
    );

    let other = ExecuteRequest {
        ticket: Some("CHG-1".into()),
        ..body.clone()
    };
    assert_eq!(
        execution_error(&bob, &plan.plan, &other).await,
        RefusalCode::NoTicket
    );

    let with_ticket = ExecuteRequest {
        ticket: Some("INC-7".into()),
        ..body
    };
    let executed = bob.execute(&plan.plan.digest, &with_ticket).await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{executed:?}");

    let audit: Value = bob.get_json("/audit").await;
    let entry = &audit["items"][0];
    for (key, value) in [
        ("who", "bob"),
        ("subject", "local:bob"),
        ("role", "admin"),
        ("address", "127.0.0.1"),
        ("ticket", "INC-7"),
    ] {
        assert_eq!(entry[key], value, "{key}");
    }

    let own_log: AuditPage = ann.get_json("/audit").await;
    assert!(
        own_log
            .items
            .iter()
            .all(|entry| entry.subject == "local:ann"),
        "{own_log:?}"
    );

    let entries: Vec<_> = own_log
        .items
        .iter()
        .map(|entry| (entry.kind, entry.outcome))
        .collect();
    let denied = (AuditKind::Release, Some(AuditOutcome::Denied));
    assert_eq!(
        entries,
        [denied, denied, (AuditKind::Login, Some(AuditOutcome::Done))],
        "denied actions and the sign-in"
    );
    assert_eq!(own_log.items[0].path, fixed.path().map(ToString::to_string));
    assert!(own_log.items[0].detail.is_some());

    assert_failed_login_is_logged(console, &bob).await;
    assert_rate_limit_is_per_user(console, &kazoo, &ann, &bob).await;
}

async fn assert_release_permission(user: &ApiClient, action: &Action, allowed: bool) {
    let planned = user.plan(action).await;
    let refused = planned.as_ref().err().map(|problem| problem.code);
    assert_eq!(
        refused,
        (!allowed).then_some(RefusalCode::Forbidden),
        "{action:?}"
    );

    let path = action.path().unwrap().to_string();
    let permissions: PermissionsBody = user
        .get_json(&format!("/clusters/test/may?path={path}"))
        .await;
    let release = permissions
        .permissions
        .iter()
        .find(|permission| permission.permission == Permission::Release)
        .unwrap();

    assert_eq!(
        (release.allowed, release.denial_reason.is_none()),
        (allowed, allowed),
        "{path}"
    );
}

async fn assert_failed_login_is_logged(console: &Console, bob: &ApiClient) {
    let wrong = json!({"user": "my-own-secret", "password": "my-other-secret"});
    assert_eq!(console.post("/login", &wrong).await.status, 401);
    let logins = bob
        .get_json::<Value>("/audit?kind=login&outcome=denied")
        .await;
    assert_eq!(logins["items"].as_array().unwrap().len(), 1, "{logins}");
    assert_eq!(logins["items"][0]["address"], "127.0.0.1");
    assert!(
        !logins.to_string().contains("secret"),
        "no input is logged: {logins}"
    );
}

async fn assert_rate_limit_is_per_user(
    console: &Console,
    kazoo: &Peer,
    ann: &ApiClient,
    bob: &ApiClient,
) {
    let first = hold_lock(kazoo, bob, "/slow/one").await;
    let second = hold_lock(kazoo, bob, "/slow/two").await;
    ann.execute_action(&first).await;

    let plan = ann.plan(&second).await.unwrap();
    assert_eq!(
        ann.execute_plan(&plan, "slow-2").await.unwrap_err().code,
        RefusalCode::TooMany
    );

    // The limit applies to the user, not to the session.
    let again = console.sign_in("ann").await;
    assert_eq!(
        again.execute_plan(&plan, "slow-3").await.unwrap_err().code,
        RefusalCode::TooMany
    );
    assert_eq!(
        bob.execute_plan(&plan, "slow-4").await.unwrap_err().code,
        RefusalCode::UnknownPlan
    );
    // Other users have a limit of their own.
    bob.execute_action(&second).await;
}

#[tokio::test]
async fn approved_action_is_executed_once() {
    let rules =
        "[[policy]]\npath = '/two/**'\nactions = ['release']\nrequire = { approvals = 1 }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let [vic, ann, bob, eve] = console.sign_in_each(["vic", "ann", "bob", "eve"]).await;
    let action = hold_lock(&kazoo, &ann, "/two/lock").await;
    let plan = plan_with_requirements(&ann, &action).await;
    assert_eq!(plan.requirements.approvals, 1);

    let plan = plan.plan;
    let body = confirmation(&plan.confirm.expected, "two-1");
    let request_approval = async || ann.request_approval(&plan.digest, &body).await.operation;

    assert_only_requester_withdraws(&ann, &bob, &request_approval().await).await;

    let approval = request_approval().await;
    assert_eq!(
        request_approval().await.id,
        approval.id,
        "the request is not repeated"
    );
    assert_eq!(
        (approval.requested_by.as_str(), approval.state),
        ("ann", OperationState::Waiting)
    );

    // Only the requester and those who may approve see the request, so vic does not.
    let list = async |user: &ApiClient| user.operations().await.len();
    assert_eq!(
        [
            list(&vic).await,
            list(&ann).await,
            list(&bob).await,
            list(&eve).await
        ],
        [0, 1, 1, 1]
    );

    let decision = json!({"digest": plan.digest, "reason": "seen"});
    let approve = format!("/clusters/test/plans/{}/approve", approval.id);
    for (user, expected) in [
        (&vic, RefusalCode::Forbidden),
        (&ann, RefusalCode::Forbidden),
    ] {
        assert_eq!(
            user.post(&approve, &decision).await.error_response().code,
            expected
        );
    }

    let other = json!({"digest": "another", "reason": "seen"});
    assert_eq!(
        eve.post(&approve, &other).await.error_response().code,
        RefusalCode::Changed
    );

    let (first, second) =
        tokio::join!(eve.post(&approve, &decision), bob.post(&approve, &decision));
    let mut statuses = [first.status, second.status];
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 409], "{} {}", first.text, second.text);

    // The approval is valid for this reason and user only.
    assert_approval_is_bound(&ann, &bob, &action, &plan, &body).await;

    let reply = ann.post_execution(&plan.digest, &body).await;
    let executed: ExecutionResult = reply.json();
    assert_eq!(executed.outcome, Outcome::Done, "{}", reply.text);

    let old_holder = kazoo.report().await.get("-two-lock").unwrap().clone();
    assert_eq!(
        old_holder.holds,
        Some(true),
        "the old holder is not notified"
    );

    // A repeated request returns the first outcome.
    assert_eq!(
        ann.post_execution(&plan.digest, &body)
            .await
            .json::<ExecutionResult>()
            .audit_id,
        executed.audit_id
    );

    let again = ExecuteRequest {
        idempotency_key: "two-4".into(),
        ..body
    };
    let repeated = ann.post_execution(&plan.digest, &again).await;
    assert_ne!(repeated.status, 200, "{}", repeated.text);

    assert_approval_is_logged(&bob).await;
}

/// Withdraws an approved request. Its approval must not count for the next one.
async fn assert_only_requester_withdraws(ann: &ApiClient, bob: &ApiClient, request: &Operation) {
    let url = format!("/clusters/test/plans/{}/withdraw", request.id);
    bob.decide(request, "approve").await.unwrap();

    let foreign = bob.post(&url, &json!({})).await;
    assert_eq!(foreign.error_response().code, RefusalCode::Forbidden);

    assert_eq!(ann.post(&url, &json!({})).await.status, 204);
    assert_eq!(bob.operations().await, []);

    let late = bob.decide(request, "approve").await.unwrap_err();
    assert_eq!(late.code, RefusalCode::NoApproval);
}

async fn assert_approval_is_bound(
    ann: &ApiClient,
    bob: &ApiClient,
    action: &Action,
    plan: &Plan,
    body: &ExecuteRequest,
) {
    let reason = ExecuteRequest {
        reason: "something else".into(),
        idempotency_key: "two-2".into(),
        ..body.clone()
    };
    assert_eq!(ann.post_execution(&plan.digest, &reason).await.status, 202);

    let by_bob = ExecuteRequest {
        idempotency_key: "two-3".into(),
        ..body.clone()
    };
    assert_eq!(
        bob.post_execution(&plan.digest, &by_bob).await.status,
        404,
        "he has not reviewed a plan"
    );
    assert_eq!(bob.plan(action).await.unwrap().digest, plan.digest);
    assert_eq!(
        bob.post_execution(&plan.digest, &by_bob).await.status,
        202,
        "administrators need an approval too"
    );
}

async fn assert_approval_is_logged(bob: &ApiClient) {
    let audit: Value = bob.get_json("/audit?limit=100").await;
    let text = audit.to_string();
    assert!(
        text.contains("request approval of release") && text.contains("approve the plan"),
        "{text}"
    );
    assert!(text.contains("withdraw the request for approval"), "{text}");
}

#[tokio::test]
async fn changed_action_is_not_approved_or_executed() {
    let rules =
        "[[policy]]\npath = '/two/**'\nactions = ['release']\nrequire = { approvals = 1 }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let kazoo = fixture.kazoo().await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;

    let request_approval = async |path: &str, key: &str| {
        let action = hold_lock(&kazoo, &ann, path).await;
        let plan = ann.plan(&action).await.unwrap();
        let body = confirmation(&plan.confirm.expected, key);
        let request = ann.request_approval(&plan.digest, &body).await.operation;
        (plan, body, request)
    };

    let (plan, body, request) = request_approval("/two/rejected", "r-1").await;
    bob.decide(&request, "reject").await.unwrap();
    assert_eq!(
        execution_error(&ann, &plan, &body).await,
        RefusalCode::Rejected
    );

    let (plan, body, request) = request_approval("/two/drifts", "d-1").await;
    bob.decide(&request, "approve").await.unwrap();

    kazoo.release("-two-drifts").await.unwrap();
    kazoo.wait_for_state("-two-drifts", ObjectState::Idle).await;
    wait_until_changed(&ann, &request).await;

    let reply = ann.post_execution(&plan.digest, &body).await;
    assert_ne!(reply.status, 200, "{}", reply.text);

    let (_, _, request) = request_approval("/two/gone", "g-1").await;
    kazoo.release("-two-gone").await.unwrap();
    kazoo.wait_for_state("-two-gone", ObjectState::Idle).await;
    wait_until_changed(&bob, &request).await;

    let problem = bob.decide(&request, "approve").await.unwrap_err();
    assert_eq!(problem.code, RefusalCode::Changed);
}

async fn wait_until_changed(user: &ApiClient, request: &Operation) {
    let url = format!("/clusters/test/plans/{}", request.id);
    user.wait_for_json(&url, |body: &OperationBody| body.changed)
        .await;
}

#[tokio::test]
async fn freeze_survives_restart() {
    let mut fixture = Fixture::start_with_rules("").await;
    let kazoo = fixture.kazoo().await;
    let ann = fixture.console.sign_in("ann").await;
    let action = hold_lock(&kazoo, &ann, "/cold/lock").await;
    let plan = ann.plan(&action).await.unwrap();
    let frozen = ann
        .post("/freeze", &json!({"on": true, "reason": "an incident"}))
        .await;
    assert_eq!(frozen.status, 200, "{}", frozen.text);
    assert!(
        frozen
            .json::<UserBody>()
            .frozen
            .unwrap()
            .to_string()
            .contains("an incident")
    );
    assert_eq!(
        ann.execute_plan(&plan, "cold-1").await.unwrap_err().code,
        RefusalCode::Frozen
    );
    assert_eq!(
        ann.plan(&action).await.unwrap_err().code,
        RefusalCode::Frozen
    );

    let unfreeze = ann
        .post("/freeze", &json!({"on": false, "reason": "it is over"}))
        .await;
    assert_eq!(
        unfreeze.error_response().code,
        RefusalCode::Forbidden,
        "only administrators unfreeze"
    );

    fixture.console.restart().await;
    let bob = fixture.console.sign_in("bob").await;
    assert_eq!(
        bob.plan(&action).await.unwrap_err().code,
        RefusalCode::Frozen
    );
    assert_eq!(
        bob.post("/freeze", &json!({"on": false, "reason": "it is over"}))
            .await
            .status,
        200
    );
    bob.wait_for_plan(&action).await;

    bob.execute_action(&action).await;
}

#[tokio::test]
async fn old_sign_in_requires_step_up() {
    let rules = "[[policy]]\npath = '/up/**'\nrequire = { step_up = '3s' }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let kazoo = fixture.kazoo().await;
    let ann = fixture.console.sign_in("ann").await;
    let action = hold_lock(&kazoo, &ann, "/up/lock").await;
    let plan = plan_with_requirements(&ann, &action).await;
    assert_eq!(plan.requirements.step_up_ms, Some(3_000));

    tokio::time::sleep(Duration::from_millis(3_100)).await;
    let body = confirmation(&plan.plan.confirm.expected, "up-1");
    assert_eq!(
        execution_error(&ann, &plan.plan, &body).await,
        RefusalCode::StepUp
    );

    let reply = ann
        .post(
            "/session/step-up",
            &json!({"password": harness::user::PASSWORD}),
        )
        .await;
    let cookie = harness::user::session_cookie(&reply).unwrap();
    let ann = fixture.console.with_cookie(cookie);
    let executed = ann.execute(&plan.plan.digest, &body).await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done);
}

#[tokio::test]
async fn restore_can_require_approval() {
    let rules = "[[policy]]\npath = '/two/**'\nactions = ['restore']\nrequire = { approvals = 1 }\n\
                 [[policy]]\npath = '/two/**'\nallow = { operator = ['delete', 'restore'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/two/queue", "item", 2).await;

    let [ann, eve] = console.sign_in_each(["ann", "eve"]).await;
    let items = ann.wait_for_items("/two/queue", 2).await;
    let (_, deleted) = ann
        .execute_action(&Action::Delete(Target::from(&items[0])))
        .await;

    // The policy of the deleted paths allows the restore, although the action `restore` itself
    // names no path.
    let restore = Action::Restore(Restore::new(deleted.audit_id));
    let plan = ann.plan(&restore).await.unwrap();
    let body = confirmation(&plan.confirm.expected, "back");
    let request = ann.request_approval(&plan.digest, &body).await.operation;
    let shown: OperationBody = eve
        .get_json(&format!("/clusters/test/plans/{}", request.id))
        .await;
    assert!(!shown.changed, "{shown:?}");
    eve.decide(&request, "approve").await.unwrap();

    let restored = ann.execute(&plan.digest, &body).await.unwrap();
    assert_eq!(restored.outcome, Outcome::Done, "{:?}", restored.refusal);
    let audit: Value = console
        .sign_in("bob")
        .await
        .get_json("/audit?limit=100")
        .await;
    assert!(audit.to_string().contains("approved by eve"), "{audit}");
}

#[tokio::test]
async fn denial_applies_to_actions_without_path() {
    let rules = "[[policy]]\npath = '/**'\ndeny = { operator = ['freeze', 'approve'], admin = ['read_audit'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let console = &fixture.console;
    let [eve, bob] = console.sign_in_each(["eve", "bob"]).await;
    let freeze = json!({"on": true, "reason": "an incident"});
    assert_eq!(
        eve.post("/freeze", &freeze).await.error_response().code,
        RefusalCode::Forbidden
    );

    let decision = json!({"digest": "none", "reason": "seen"});
    assert_eq!(
        eve.post("/clusters/test/plans/none/approve", &decision)
            .await
            .error_response()
            .code,
        RefusalCode::Forbidden
    );
    assert_eq!(bob.post("/freeze", &freeze).await.status, 200);

    let audit: AuditPage = bob.get_json("/audit?limit=100").await;
    assert!(
        audit.items.iter().all(|entry| entry.subject == "local:bob"),
        "{audit:?}"
    );
}

#[tokio::test]
async fn dry_run_is_neither_stored_nor_audited() {
    let rules = "[[policy]]\npath = '/closed/**'\ndeny = { admin = ['create'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let bob = fixture.console.sign_in("bob").await;
    let denials = async || {
        let audit: AuditPage = bob.get_json("/audit?outcome=denied").await;
        audit.items.len()
    };

    for (query, is_kept) in [("?dry_run=true", false), ("", true)] {
        let route = format!("/clusters/test/plans{query}");
        let create = |path: &str| json!({"type": "create", "path": path});

        let denied = bob.post(&route, &create("/closed/a")).await;
        assert_eq!(denied.error_response().code, RefusalCode::Forbidden);
        assert_eq!(denials().await, usize::from(is_kept));

        let plan: Plan = bob.post(&route, &create("/open")).await.json();
        assert_eq!(bob.execute_plan(&plan, "key").await.is_ok(), is_kept);
    }
}

/// An action is final if it cannot be undone. The user must then type the name of its znode to
/// confirm it.
#[tokio::test]
async fn only_final_actions_need_a_typed_name() {
    let rules = "[[policy]]\npath = '/final/**'\ndeny = { admin = ['restore'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    let bob = fixture.console.sign_in("bob").await;

    for (path, can_undo) in [("/final/a", false), ("/open/a", true)] {
        zookeeper::put(&client, path, b"data").await;
        let delete = Action::Delete(bob.wait_for_target(path).await);
        let PlanWithRequirements { plan, requirements } =
            plan_with_requirements(&bob, &delete).await;
        assert_eq!(
            (requirements.undo, requirements.typed),
            (can_undo, !can_undo)
        );
        assert!(!requirements.reason && !requirements.one_click);

        let bare = ExecuteRequest {
            idempotency_key: format!("bare-{can_undo}"),
            ..ExecuteRequest::default()
        };
        if !can_undo {
            assert_eq!(
                execution_error(&bob, &plan, &bare).await,
                RefusalCode::NotConfirmed
            );
            continue;
        }

        let audit_id = bob.execute(&plan.digest, &bare).await.unwrap().audit_id;
        let undo = plan_with_requirements(&bob, &Action::Restore(Restore::new(audit_id))).await;
        assert!(undo.requirements.one_click);
    }
}

#[tokio::test]
async fn only_production_needs_a_reason_for_a_copy() {
    for is_production in [false, true] {
        let cluster = format!("production = {is_production}\n");
        let rules = "[[policy]]\npath = '/final/**'\ndeny = { admin = ['restore'] }\n";
        let fixture = Fixture::start_with_users("", rules, &cluster).await;
        let client = fixture.client().await;
        let bob = fixture.console.sign_in("bob").await;
        // The first write to a cluster is always reviewed.
        for path in ["/source/a", "/used/b", "/zooscope/ops"] {
            zookeeper::put(&client, path, b"data").await;
        }

        for (to, is_empty, can_undo) in [
            ("/used", false, true),
            ("/final/new", true, false),
            ("/new", true, true),
        ] {
            let copy = json!({"type": "copy", "from": {"path": "/source"}, "to": to});
            let reply = bob.post("/clusters/test/plans", &copy).await;
            let PlanWithRequirements { plan, requirements }: OperationPlanBody =
                reply.result().unwrap();

            let expected = Requirements {
                reason: is_production,
                typed: !can_undo,
                undo: can_undo,
                one_click: is_empty && can_undo && !is_production,
                ..Requirements::default()
            };
            assert_eq!(requirements, expected, "{to}");

            let bare = ExecuteRequest {
                idempotency_key: plan.digest[..32].to_owned(),
                ..ExecuteRequest::default()
            };
            let refusal = bob.start_job(&plan.digest, &bare).await.err();
            let expected = match can_undo {
                true => is_production.then_some(RefusalCode::NoReason),
                false => Some(RefusalCode::NotConfirmed),
            };
            assert_eq!(refusal.map(|refusal| refusal.code), expected, "{to}");
        }
    }
}

#[tokio::test]
async fn setting_cannot_lift_the_second_person() {
    let rule = "[[policy]]\npath = '/pay/**'\nactions = ['release']\nrequire = { approvals = 1 }\n";
    let users = users_config(&[("ann", Role::Admin, false), ("eve", Role::Operator, true)]);
    let console = Console::start_with_config(harness::console::NO_ZOOKEEPER, &(users + rule)).await;
    let admin = console.sign_in("ann").await;

    // A setting that changes how `/pay/ledger` is recognised could get around the approval for its
    // release, so it is refused. A mere time limit is allowed, and so is another path.
    for (setting, status) in [
        (json!({"path": "/pay/ledger", "kind": "none"}), 403),
        (json!({"path": "/*/ledger", "kind": "queue"}), 403),
        (
            json!({"path": "/jobs", "kind": "queue", "members": ".*", "claims": "/pay/ledger"}),
            403,
        ),
        (json!({"path": "/pay/ledger", "hold_s": 600}), 200),
        (json!({"path": "/shop/ledger", "kind": "none"}), 200),
    ] {
        assert_eq!(
            admin.post("/recipes", &setting).await.status,
            status,
            "{setting}"
        );
    }
}
