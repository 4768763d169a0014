//! Tests of jobs with a limit, a rate, or a depth that their queue must stay below.

use std::time::Duration;

use harness::queue_fixture::{child_names, create_items};
use harness::zookeeper::Options;
use harness::{Console, Fixture, TIMEOUT, confirmation, eventually};
use serde_json::{Value, json};
use zookeeper_client::{Acls, CreateMode};
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::audit::AuditOutcome;
use zooscope_protocol::action::job::{JobPlan, JobProgress, JobState};
use zooscope_protocol::api::ErrorResponse;

const JOB_TIMEOUT: Duration = Duration::from_secs(60);

fn request(action: &str, queue: &str, pace: &Value) -> Value {
    json!({"action": {"type": action}, "select": {"queue": queue}, "pace": pace})
}

async fn plan(console: &Console, action: &str, queue: &str, pace: Value) -> JobPlan {
    console
        .plan_job(&request(action, queue, &pace))
        .await
        .unwrap()
}

async fn start(console: &Console, plan: &JobPlan) -> Result<JobProgress, Box<ErrorResponse>> {
    let body = confirmation(&plan.confirm.expected, &plan.digest);
    console.start_job(&plan.digest, &body).await
}

async fn wait_for_progress(
    console: &Console,
    plan: &JobPlan,
    check: impl Fn(&JobProgress) -> bool,
) -> JobProgress {
    eventually("the job has advanced", TIMEOUT, async || {
        let progress = console.job(&plan.digest).await;
        if check(&progress) {
            Ok(progress)
        } else {
            Err(progress)
        }
    })
    .await
}

#[tokio::test]
async fn job_keeps_its_limit_and_rate_and_logs_its_progress() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/mail", "item", 30).await;
    let items = console.wait_for_items("/mail", 30).await;

    let fast = plan(console, "dead_letter", "/mail", json!({"limit": 12})).await;
    let slow = plan(
        console,
        "dead_letter",
        "/mail",
        json!({"limit": 12, "per_second": 5}),
    )
    .await;
    assert_ne!(fast.digest, slow.digest, "an approval covers the rate");

    let details = slow.work.items.as_ref().unwrap();
    assert_eq!(
        (slow.work.count, slow.work.batches, details.matching),
        (12, 3, 30)
    );
    assert_eq!(details.samples, items[..5]);

    let ended = console.run_job(&slow, JOB_TIMEOUT).await;
    assert_eq!((ended.state, ended.done), (JobState::Done, 12));
    let left: Vec<_> = items[12..].iter().map(|item| item.name.clone()).collect();
    let mut names = child_names(&client, "/mail").await;
    names.sort();
    assert_eq!(names, left);

    let mut entries = console.audit().await.items;
    entries.retain(|entry| entry.outcome == Some(AuditOutcome::Done) && entry.job.is_some());
    let sentences: Vec<_> = entries
        .iter()
        .rev()
        .map(|entry| json!(entry.detail).to_string())
        .collect();
    assert_eq!(sentences.len(), 4);
    assert!(sentences[3].contains("12 of 12 done"), "{sentences:?}");
    for (sentence, done) in sentences.iter().zip([5, 10, 12]) {
        assert!(
            sentence.contains(&format!("{done} of its 12 items")),
            "{sentence}"
        );
    }

    // A slow machine can only make the job take longer.
    assert!(ended.began.millis_until(ended.ended.unwrap()) >= 2_000);
}

#[tokio::test]
async fn taken_item_does_not_count_towards_the_limit() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/mail/entries", "item", 5).await;
    let first = child_names(&client, "/mail/entries")
        .await
        .into_iter()
        .min()
        .unwrap();

    let ephemeral = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
    let persistent = CreateMode::Persistent.with_acls(Acls::anyone_all());
    client.mkdir("/mail/taken", &persistent).await.unwrap();
    client
        .create(&format!("/mail/taken/{first}"), b"", &ephemeral)
        .await
        .unwrap();

    let plan = plan(console, "dead_letter", "/mail", json!({"limit": 2})).await;
    assert_eq!((plan.work.count, plan.work.excluded_count), (2, 1));
}

#[tokio::test]
async fn dead_letters_return_only_while_the_queue_has_room() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/mail", "item", 8).await;
    console.wait_for_items("/mail", 8).await;

    let aside = plan(console, "dead_letter", "/mail", json!({"limit": 6})).await;
    console.run_job(&aside, JOB_TIMEOUT).await;
    console.wait_for_items("/mail-dead-letter", 6).await;

    let back = plan(
        console,
        "replay",
        "/mail-dead-letter",
        json!({"while_below": 5}),
    )
    .await;
    start(console, &back).await.unwrap();
    let waiting = wait_for_progress(console, &back, |progress| progress.is_waiting).await;
    assert_eq!((waiting.done, waiting.remaining_ms), (3, None));

    let names = child_names(&client, "/mail").await;
    assert_eq!(names.len(), 5);
    for name in names {
        client.delete(&format!("/mail/{name}"), None).await.unwrap();
    }

    let ended = console.wait_for_job_end(&back.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (ended.state, ended.done, ended.is_waiting),
        (JobState::Done, 6, false)
    );
}

#[tokio::test]
async fn slow_jobs_block_only_their_queue_and_stop_at_once() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let hourly = || json!({"per_second": 0.001});

    let mut slow = Vec::new();
    for number in 0..5 {
        let queue = format!("/queue{number}");
        create_items(&client, &queue, "item", 4).await;
        console.wait_for_items(&queue, 4).await;
        slow.push(plan(console, "dead_letter", &queue, hourly()).await);
    }
    for job in &slow[..4] {
        start(console, job).await.unwrap();
    }
    assert_eq!(
        start(console, &slow[4]).await.unwrap_err().code,
        RefusalCode::TooMany
    );

    let other = plan(console, "delete", "/queue4", json!({})).await;
    assert_eq!(console.run_job(&other, JOB_TIMEOUT).await.done, 4);

    let running = wait_for_progress(console, &slow[0], |progress| progress.done == 1).await;
    assert_eq!(running.remaining_ms, Some(3_000_000));
    assert!(running.deadline.is_some());

    let overlapping = plan(console, "delete", "/queue0", json!({})).await;
    let refusal = start(console, &overlapping).await.unwrap_err();
    let operations = console.operations().await;
    let named = operations
        .iter()
        .find(|operation| refusal.detail.contains(&operation.id));
    assert_eq!(
        named.map(|operation| &operation.digest),
        Some(&slow[0].digest),
        "{refusal:?}"
    );

    console.stop_job(&slow[0].digest).await.unwrap();
    let stopped = console.wait_for_job_end(&slow[0].digest, TIMEOUT).await;
    assert_eq!(
        (stopped.state, stopped.done, stopped.left),
        (JobState::Stopped, 1, 3)
    );
    assert_eq!(console.run_job(&overlapping, JOB_TIMEOUT).await.done, 3);
}

#[tokio::test]
async fn pace_that_cannot_be_kept_is_refused() {
    let fixture = Fixture::start_with(Options::default(), "[limits]\njob_items = 90").await;
    let console = &fixture.console;
    create_items(&fixture.client().await, "/mail", "item", 100).await;
    console.wait_for_items("/mail", 100).await;

    for (pace, cause) in [
        (json!({}), "at most 90 items"),
        (json!({"limit": 0}), "nonzero"),
        (json!({"per_second": 0}), "from 0.001 to 10000"),
        (json!({"limit": 90, "per_second": 0.001}), "25 hours"),
        (json!({"while_below": 5}), "only to dead letters"),
    ] {
        let refusal = console
            .plan_job(&request("delete", "/mail", &pace))
            .await
            .unwrap_err();
        assert!(refusal.detail.contains(cause), "{pace}: {refusal:?}");
    }

    let within = plan(console, "delete", "/mail", json!({"limit": 90})).await;
    assert_eq!(within.work.count, 90);
}
