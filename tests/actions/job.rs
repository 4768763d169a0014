//! Tests of jobs, which apply one action to many items.
//!
//! A job changes 50 items in each batch, and each batch is one transaction. The expected counts
//! follow from that.

use std::collections::BTreeSet;
use std::time::Duration;

use harness::job::job_request;
use harness::queue_fixture::{count_items, create_items};
use harness::{Console, Fixture, TIMEOUT, confirmation, eventually, zookeeper};
use serde_json::json;
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};
use zooscope_protocol::action::job::{
    JobAction, JobOutcome, JobRequest, JobState, SelectedItems, Selection,
};
use zooscope_protocol::{RefusalCode, Target, Zxid};

const JOB_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn job_skips_changed_items() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/job/queue", "good", 60).await;
    create_items(&client, "/job/queue", "poison", 130).await;
    console.wait_for_items("/job/queue", 190).await;

    let request = job_request(JobAction::DeadLetter {}, "/job/queue", Some("POISON"));
    let plan = console.plan_job(&request).await.unwrap();
    assert_eq!(
        (plan.work.count, plan.work.batches, plan.work.excluded_count),
        (130, 3, 0)
    );
    assert_eq!(plan.confirm.expected, "130");

    // Two items are consumed during the review, and one is changed.
    let mut poison = console.wait_for_items("/job/queue", 190).await;
    poison.retain(|item| item.preview.0.starts_with(b"poison"));
    for item in &poison[..2] {
        client.delete(item.path.as_str(), None).await.unwrap();
    }

    client
        .set_data(poison[70].path.as_str(), b"changed", None)
        .await
        .unwrap();

    let started = console
        .start_job(&plan.digest, &confirmation("130", "k"))
        .await
        .unwrap();
    assert_eq!(started.count, 130);

    let again = console
        .start_job(&plan.digest, &confirmation("130", "k"))
        .await
        .unwrap();
    assert_eq!(
        again.began, started.began,
        "a repeated request starts nothing"
    );

    let other = console
        .start_job(&plan.digest, &confirmation("130", "other"))
        .await
        .unwrap_err();
    assert_eq!(other.code, RefusalCode::BadRequest);

    let finished = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (finished.state, finished.done, finished.changed),
        (JobState::Done, 127, 3),
        "{finished:?}"
    );
    assert_eq!((finished.failed, finished.left), (0, 0), "{finished:?}");
    assert_eq!(finished.results.len(), 130);

    let batches: BTreeSet<_> = finished
        .results
        .iter()
        .filter_map(|result| result.audit_id.clone())
        .collect();
    assert!(batches.len() >= 3, "each batch has its own audit entry");

    for result in finished
        .results
        .iter()
        .filter(|result| result.outcome == JobOutcome::Done)
    {
        assert!(
            result
                .created
                .as_ref()
                .unwrap()
                .as_str()
                .starts_with("/job/queue-dead-letter/letter-")
        );
    }

    let all = count_items(&client, &["/job/queue", "/job/queue-dead-letter"]).await;
    assert_eq!(
        (all.len(), all.values().sum::<usize>()),
        (188, 188),
        "every item exists once"
    );

    replay_dead_letters(console, &client).await;
}

async fn replay_dead_letters(console: &Console, client: &Client) {
    eventually("each letter has its origin", TIMEOUT, async || {
        let letters = console.wait_for_items("/job/queue-dead-letter", 127).await;
        letters
            .into_iter()
            .find(|letter| letter.dead_letter_origin.is_none())
            .map_or(Ok(()), Err)
    })
    .await;

    let replay = job_request(JobAction::Replay {}, "/job/queue-dead-letter", None);
    let plan = console.plan_job(&replay).await.unwrap();
    console
        .start_job(&plan.digest, &confirmation("127", "back"))
        .await
        .unwrap();

    let finished = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!((finished.done, finished.state), (127, JobState::Done));
    assert_eq!(
        count_items(client, &["/job/queue"])
            .await
            .values()
            .sum::<usize>(),
        188
    );
    assert_eq!(console.operations().await.len(), 2);
}

#[tokio::test]
async fn job_checks_marked_items_and_can_be_stopped() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/stop/queue", "item", 400).await;

    let all = console.wait_for_items("/stop/queue", 400).await;
    let mut targets: Vec<_> = all.iter().map(Target::from).collect();
    // With a wrong czxid, this item looks as if it had been replaced since it was marked.
    targets[7].czxid = Zxid(1);

    let select = |targets: &[_]| {
        Selection::Items(SelectedItems {
            targets: targets.to_vec(),
        })
    };

    let action = JobAction::Requeue {
        priority: Some(7),
        not_before: None,
    };
    let request = JobRequest::new(action.clone(), select(&targets));
    let plan = console.plan_job(&request).await.unwrap();
    assert_eq!((plan.work.count, plan.work.excluded_count), (399, 1));
    assert_eq!(
        (plan.excluded[0].refusal.code, &plan.excluded[0].path),
        (RefusalCode::Changed, &targets[7].path)
    );

    // A selection that names an item twice is refused, and so is one that matches nothing.
    let twice = [targets[0].clone(), targets[0].clone()];
    let problem = console
        .plan_job(&JobRequest::new(action, select(&twice)))
        .await
        .unwrap_err();
    assert_eq!(problem.code, RefusalCode::BadRequest);

    let nothing = job_request(JobAction::Delete {}, "/stop/queue", Some("nowhere"));
    assert_eq!(
        console.plan_job(&nothing).await.unwrap_err().code,
        RefusalCode::BadRequest
    );

    // The third batch is still running when the stop arrives.
    console.arm_failpoint("batch", 3);
    console
        .start_job(&plan.digest, &confirmation("399", "stop"))
        .await
        .unwrap();
    console.wait_for_failpoint().await;

    console.stop_job(&plan.digest).await.unwrap();
    console.disarm_failpoint();
    let finished = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (finished.state, finished.done, finished.left),
        (JobState::Stopped, 150, 249)
    );

    let stops: serde_json::Value = console.get_json("/audit?kind=job").await;
    let detail = stops["items"][0]["detail"].to_string();
    assert!(detail.contains("of the cluster test"), "{stops}");

    assert_eq!(
        count_items(&client, &["/stop/queue"]).await.len(),
        400,
        "every item exists once"
    );
}

#[tokio::test]
async fn unknown_outcome_ends_job() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/unknown/queue", "item", 130).await;
    console.wait_for_items("/unknown/queue", 130).await;

    let request = job_request(JobAction::DeadLetter {}, "/unknown/queue", None);
    let plan = console.plan_job(&request).await.unwrap();
    assert_eq!(plan.work.batches, 3);

    // Stop the traffic before the second batch is sent.
    console.arm_failpoint("read_again", 2);
    console
        .start_job(&plan.digest, &confirmation("130", "unknown"))
        .await
        .unwrap();
    console.wait_for_failpoint().await;
    proxy.stall();
    console.disarm_failpoint();

    let finished = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (finished.state, finished.done, finished.left),
        (JobState::Broken, 50, 30),
        "{:?}",
        finished.stop_reason
    );
    assert!(
        finished
            .stop_reason
            .unwrap()
            .to_string()
            .contains("is unknown")
    );

    let unknown = finished
        .results
        .iter()
        .filter(|result| result.outcome == JobOutcome::Unknown)
        .count();
    assert_eq!(unknown, 50);

    proxy.heal();
    // The console learns the outcome later, and then adds it to the audit log.
    eventually("the audit log has all outcomes", JOB_TIMEOUT, async || {
        let reply = console
            .get("/audit?each=action&outcome=open&limit=100")
            .await;
        let unknown = console
            .get("/audit?each=action&outcome=unknown&limit=100")
            .await;

        let is_empty = |text: &str| text.contains("\"items\":[]");
        if is_empty(&reply.text) && is_empty(&unknown.text) {
            Ok(())
        } else {
            Err((reply.text, unknown.text))
        }
    })
    .await;
    let all = count_items(&client, &["/unknown/queue", "/unknown/queue-dead-letter"]).await;
    assert_eq!((all.len(), all.values().sum::<usize>()), (130, 130));
}

#[tokio::test]
async fn three_failures_in_a_row_end_job() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;

    // Items can be created here but not deleted.
    let acls = [Acl::new(
        Permission::READ | Permission::CREATE,
        AuthId::anyone(),
    )];
    zookeeper::put(&client, "/broken", b"").await;

    let mode = CreateMode::Persistent.with_acls(Acls::new(&acls));
    client.create("/broken/queue", b"", &mode).await.unwrap();
    create_items(&client, "/broken/queue", "item", 10).await;
    console.wait_for_items("/broken/queue", 10).await;

    let request = job_request(JobAction::Delete {}, "/broken/queue", None);
    let plan = console.plan_job(&request).await.unwrap();
    assert_eq!(plan.work.count, 10);

    console
        .start_job(&plan.digest, &confirmation("10", "broken"))
        .await
        .unwrap();

    let finished = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (finished.state, finished.done),
        (JobState::Broken, 0),
        "{finished:?}"
    );
    assert_eq!((finished.failed, finished.left), (3, 7), "{finished:?}");
    assert!(
        finished
            .results
            .iter()
            .all(|result| result.code == Some(RefusalCode::NoAuth)),
        "{finished:?}"
    );

    assert_eq!(
        count_items(&client, &["/broken/queue"]).await.len(),
        10,
        "every item still exists"
    );
}

#[tokio::test]
async fn freeze_ends_running_job() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/frozen/queue", "item", 120).await;
    console.wait_for_items("/frozen/queue", 120).await;

    let request = job_request(JobAction::Delete {}, "/frozen/queue", None);
    let plan = console.plan_job(&request).await.unwrap();

    // The first batch is still running.
    console.arm_failpoint("batch", 1);
    console
        .start_job(&plan.digest, &confirmation("120", "frozen"))
        .await
        .unwrap();
    console.wait_for_failpoint().await;

    let frozen = console
        .post("/freeze", &json!({"on": true, "reason": "an incident"}))
        .await;
    assert_eq!(frozen.status, 200, "{}", frozen.text);

    console.disarm_failpoint();
    let finished = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (
            finished.state,
            finished.done,
            finished.failed,
            finished.left
        ),
        (JobState::Broken, 50, 50, 20)
    );
    assert!(
        finished
            .stop_reason
            .unwrap()
            .to_string()
            .contains("an incident")
    );
    assert_eq!(count_items(&client, &["/frozen/queue"]).await.len(), 70);
}
