//! Jobs that need the approval of a second person, and their state in the stream.

use harness::job::{job_deletion, job_request};
use harness::queue_fixture::{count_items, create_items};
use harness::stream::StreamClient;
use harness::{ApiClient, Fixture, TIMEOUT, confirmation, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::action::job::{JobAction, JobPlan, JobProgress, JobState};
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::{Content, RefusalCode, SubscriptionId, View};

const RULES: &str = "[[policy]]\npath = '/two/**'\nrequire = { approvals = 1 }\n";

async fn plan_dead_letters(user: &ApiClient, queue: &str, count: usize) -> JobPlan {
    user.wait_for_items(queue, count).await;
    let request = job_request(JobAction::DeadLetter {}, queue, None);
    user.plan_job(&request).await.unwrap()
}

/// Requests approval for a job, has it approved, and runs it to its end.
async fn run_approved(owner: &ApiClient, approver: &ApiClient, plan: &JobPlan) -> JobProgress {
    let body = confirmation(&plan.confirm.expected, &plan.digest[..32]);
    let request = owner.request_approval(&plan.digest, &body).await;
    approver
        .decide(&request.operation, "approve")
        .await
        .unwrap();

    let ended = owner.run_job(plan, TIMEOUT).await;
    assert_eq!(
        (ended.state, ended.done),
        (JobState::Done, plan.work.count),
        "{ended:?}"
    );
    ended
}

async fn wait_for_operations(
    stream: &mut StreamClient,
    id: SubscriptionId,
    check: impl Fn(&[Operation]) -> bool,
) {
    let matches = |content: &Content| matches!(content, Content::Operations(all) if check(all));
    stream
        .wait_for(id, "the operations are as expected", matches)
        .await;
}

#[tokio::test]
async fn approved_job_runs_once_with_its_reason_and_ticket() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    create_items(&client, "/two/queue", "item", 60).await;

    let [vic, ann, bob, eve] = fixture
        .console
        .sign_in_each(["vic", "ann", "bob", "eve"])
        .await;
    let plan = plan_dead_letters(&eve, "/two/queue", 60).await;
    let body = confirmation("60", "first");

    let asked = eve.request_approval(&plan.digest, &body).await;
    assert_eq!(asked.plan, Some(plan.clone().into()));
    assert_eq!(
        eve.request_approval(&plan.digest, &body).await,
        asked,
        "it is requested once"
    );

    let request = asked.operation;
    // Neither vic nor ann is an approver, and eve may not approve her own request.
    for user in [&vic, &ann, &eve] {
        let problem = user.decide(&request, "approve").await.unwrap_err();
        assert_eq!(problem.code, RefusalCode::Forbidden);
    }
    assert_eq!(ann.operations().await, []);

    let approved = bob.decide(&request, "approve").await.unwrap();
    assert_eq!(approved.state, OperationState::Approved);
    assert_eq!(
        bob.start_job(&request.id, &body).await.unwrap_err().code,
        RefusalCode::UnknownPlan
    );

    let other_reason = ExecuteRequest {
        reason: "something else".into(),
        ..body.clone()
    };
    let other_ticket = ExecuteRequest {
        ticket: Some("INC-1".into()),
        ..body.clone()
    };
    // The approval does not cover another reason or ticket, so each of them creates a new request.
    for other in [other_reason, other_ticket] {
        assert_ne!(
            eve.request_approval(&plan.digest, &other)
                .await
                .operation
                .id,
            request.id
        );
    }
    assert_eq!(count_items(&client, &["/two/queue"]).await.len(), 60);

    let started = eve.start_job(&plan.digest, &body).await.unwrap();
    assert_eq!(eve.wait_for_job_end(&request.id, TIMEOUT).await.done, 60);
    assert!(count_items(&client, &["/two/queue"]).await.is_empty());

    // A request with the same idempotency key returns the same job. Another key would need a new
    // approval.
    let repeated = eve.start_job(&plan.digest, &body).await.unwrap();
    assert_eq!(
        (repeated.began, repeated.state),
        (started.began, JobState::Done)
    );

    let again = eve
        .request_approval(&plan.digest, &confirmation("60", "second"))
        .await;
    assert_eq!(again.operation.state, OperationState::Waiting);

    let audit: Value = bob.get_json("/audit?kind=batch&limit=100").await;
    assert!(audit.to_string().contains("approved by bob"), "{audit}");
}

#[tokio::test]
async fn rejected_or_invalidated_job_changes_nothing() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    create_items(&client, "/two/queue", "item", 3).await;

    let [ann, eve] = fixture.console.sign_in_each(["ann", "eve"]).await;
    let plan = plan_dead_letters(&ann, "/two/queue", 3).await;
    let body = confirmation("3", "key");
    let refusal = async || ann.start_job(&plan.digest, &body).await.unwrap_err().code;

    let request = ann.request_approval(&plan.digest, &body).await.operation;
    eve.decide(&request, "reject").await.unwrap();
    assert_eq!(
        eve.decide(&request, "approve").await.unwrap_err().code,
        RefusalCode::Changed
    );
    assert_eq!(refusal().await, RefusalCode::Rejected);

    let request = ann.request_approval(&plan.digest, &body).await.operation;
    assert_eq!(request.state, OperationState::Waiting);
    eve.decide(&request, "approve").await.unwrap();

    fixture
        .console
        .add_rules("[[policy]]\npath = '/other/**'\nrequire = { reason = true }\n")
        .await;
    assert_eq!(refusal().await, RefusalCode::UnknownPlan);
    assert_eq!(eve.operations().await, []);
    assert_eq!(count_items(&client, &["/two/queue"]).await.len(), 3);
}

#[tokio::test]
async fn subtree_jobs_and_their_undo_can_be_approved() {
    // Only a part of the subtree needs approval.
    let fixture = Fixture::start_with_rules(&RULES.replace("/two/**", "/two/tree/b/**")).await;
    let client = fixture.client().await;
    let [bob, eve] = fixture.console.sign_in_each(["bob", "eve"]).await;

    for path in ["/two/tree/a", "/two/tree/b/c"] {
        zookeeper::put(&client, path, b"data").await;
        bob.wait_for_znode(path).await;
    }
    let tree = bob.wait_for_target("/two/tree").await;

    let acl = json!([
        {"scheme": "world", "id": "anyone", "permissions": 31},
        {"scheme": "ip", "id": "10.0.0.1", "permissions": 1},
    ]);
    let set_acl = json!({"action": {"type": "set_acl", "acl_version": 0, "acl": acl}, "select": {"tree": tree}});
    run_approved(&bob, &eve, &bob.plan_job(&set_acl).await.unwrap()).await;
    assert_eq!(client.get_acl("/two/tree/b/c").await.unwrap().0.len(), 2);

    let deletion = bob.plan_job(&job_deletion(tree)).await.unwrap();
    assert_eq!(run_approved(&bob, &eve, &deletion).await.done, 4);
    assert!(client.check_stat("/two/tree").await.unwrap().is_none());

    let undo = json!({"action": {"type": "restore"}, "select": {"job": deletion.digest}});
    run_approved(&bob, &eve, &bob.plan_job(&undo).await.unwrap()).await;
    assert_eq!(client.get_data("/two/tree/b/c").await.unwrap().0, b"data");
}

#[tokio::test]
async fn stream_shows_a_job_to_each_reader_as_allowed() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let console = &fixture.console;
    create_items(&fixture.client().await, "/two/queue", "item", 60).await;

    let [vic, ann, eve] = console.sign_in_each(["vic", "ann", "eve"]).await;
    let mut approver = eve.stream(Codec::Postcard).await;
    let all = approver.load(View::Operations { id: None }).await;

    let plan = plan_dead_letters(&ann, "/two/queue", 60).await;
    let body = confirmation("60", "key");
    let request = ann.request_approval(&plan.digest, &body).await.operation;
    wait_for_operations(&mut approver, all, |all| {
        all == std::slice::from_ref(&request)
    })
    .await;

    let mut viewer = vic.stream(Codec::Json).await;
    let id = Some(request.id.clone());
    let one = viewer.load(View::Operations { id }).await;
    assert_eq!(viewer.content(one), Some(&Content::Operations(Vec::new())));

    let approved = eve.decide(&request, "approve").await.unwrap();
    wait_for_operations(&mut approver, all, |all| {
        all == std::slice::from_ref(&approved)
    })
    .await;

    console.arm_failpoint("batch", 2);
    ann.start_job(&plan.digest, &body).await.unwrap();

    // A viewer follows the job, but does not learn its reason.
    wait_for_operations(&mut viewer, one, |jobs| {
        let progress = jobs.first().and_then(|job| job.progress.as_ref());
        progress.is_some_and(|job| (job.done, job.results.len()) == (50, 50))
            && jobs[0].reason.is_none()
    })
    .await;

    let shown: Value = vic
        .get_json(&format!("/clusters/test/plans/{}", request.id))
        .await;
    assert_eq!(shown["plan"], Value::Null);

    console.wait_for_failpoint().await;
    console.disarm_failpoint();
    wait_for_operations(&mut approver, all, |all| {
        all[0].state == OperationState::Finished
    })
    .await;
}
