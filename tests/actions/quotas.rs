//! Actions on queues below a hard quota, with a server that enforces it.

use harness::job::job_request;
use harness::queue_fixture::{child_names, create_items, requeue_action};
use harness::zookeeper::{self, EPHEMERAL, Options, options};
use harness::{Fixture, TIMEOUT};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::action::WarningCode::{AboveHardQuota, TrialClaimSkipped};
use zooscope_protocol::action::job::{JobAction, JobState};
use zooscope_protocol::{Action, Item, Outcome, RefusalCode};

async fn start() -> (Fixture, Client) {
    let java = vec!["-Dzookeeper.enforceQuota=true".to_owned()];
    let fixture = Fixture::start_with(Options { java, ..options() }, "").await;
    let client = fixture.client().await;
    (fixture, client)
}

/// Creates a `LockingQueue`, which has three znodes besides its items, and limits its znodes.
async fn create_queue(fixture: &Fixture, queue: &str, items: usize, limit: usize) -> Vec<Item> {
    let client = fixture.client().await;
    zookeeper::put(&client, &format!("{queue}/taken"), b"").await;
    create_items(&client, &format!("{queue}/entries"), "mail", items).await;

    let limits = format!("count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit={limit}");
    for (name, data) in [("limits", limits.as_str()), ("stats", "count=0,bytes=0")] {
        let path = format!("/zookeeper/quota{queue}/zookeeper_{name}");
        zookeeper::put(&client, &path, data.as_bytes()).await;
    }
    fixture.console.wait_for_items(queue, items).await
}

#[tokio::test]
async fn job_empties_a_queue_at_its_quota() {
    let (fixture, client) = start().await;
    let console = &fixture.console;

    // The second queue stays above its quota after the first batch.
    for (queue, action, limit, is_full) in [
        ("/full", JobAction::DeadLetter {}, 83, true),
        ("/overfull", JobAction::Delete {}, 20, true),
        ("/roomy", JobAction::Delete {}, 1_000, false),
    ] {
        create_queue(&fixture, queue, 80, limit).await;
        let request = job_request(action, queue, None);
        let review = console.review(&request).await;
        assert_eq!(review.has_warning(TrialClaimSkipped), is_full, "{queue}");
        assert!(!review.has_warning(AboveHardQuota), "{queue}");

        let plan = console.plan_job(&request).await.unwrap();
        let ended = console.run_job(&plan, TIMEOUT).await;
        assert_eq!((ended.state, ended.done), (JobState::Done, 80), "{ended:?}");
        let left = child_names(&client, &format!("{queue}/entries")).await;
        assert_eq!(left, [""; 0]);
    }
    assert_eq!(child_names(&client, "/full-dead-letter").await.len(), 80);
}

#[tokio::test]
async fn deletion_at_the_quota_spares_a_claimed_item() {
    let (fixture, client) = start().await;
    let console = &fixture.console;
    let items = create_queue(&fixture, "/mail", 20, 24).await;
    let plan = console
        .wait_for_plan(&Action::Delete((&items[0]).into()))
        .await;

    // The claim comes after the last look at the mirror, and fills the quota. In the batch, the
    // quota refuses the trial claim of the other item first.
    let actions = [1, 0].map(|index| Action::Delete((&items[index]).into()));
    let batch = serde_json::from_value(json!({"type": "batch", "actions": actions})).unwrap();
    let batch = console.wait_for_plan(&batch).await;
    let claim = format!("/mail/taken/{}", items[0].name);
    console.arm_failpoint("read_again", 1);
    let (result, ()) = tokio::join!(console.execute_plan(&batch, "claimed"), async {
        console.wait_for_failpoint().await;
        client.create(&claim, b"", &EPHEMERAL).await.unwrap();
        console.disarm_failpoint();
    });
    assert_eq!(result.unwrap().refusal.unwrap().code, RefusalCode::Taken);
    assert_eq!(child_names(&client, "/mail/entries").await.len(), 20);

    // A producer takes the room of the claim.
    client.delete(&claim, None).await.unwrap();
    create_items(&client, "/mail/entries", "late", 1).await;
    console.wait_for_items("/mail", 21).await;
    let result = console.execute_plan(&plan, "free").await.unwrap();
    assert_eq!(result.outcome, Outcome::Done, "{result:?}");
}

#[tokio::test]
async fn plan_that_passes_a_quota_warns() {
    let (fixture, client) = start().await;
    let console = &fixture.console;

    // Consumers need room for a claim, so the items must not fill the quota exactly.
    for (queue, limit, fits) in [("/tight", 13, false), ("/roomy", 14, true)] {
        let items = create_queue(&fixture, queue, 10, limit).await;
        let requeue = console.review(&requeue_action(&items[0])).await;
        assert_eq!(requeue.has_warning(AboveHardQuota), !fits, "{queue}");

        let put = json!({"type": "put", "queue": queue, "data": "eA=="});
        assert!(console.review(&put).await.has_warning(AboveHardQuota));

        console
            .perform(&job_request(JobAction::DeadLetter {}, queue, None))
            .await;
        let letters = format!("{queue}-dead-letter");
        console.wait_for_items(&letters, 10).await;
        let replay = job_request(JobAction::Replay {}, &letters, None);
        assert_eq!(
            console.review(&replay).await.has_warning(AboveHardQuota),
            !fits,
            "{queue}"
        );
    }

    // An undo needs the room that other items have taken since.
    create_queue(&fixture, "/other", 10, 15).await;
    let deletion = job_request(JobAction::Delete {}, "/other", None);
    let deletion = console.review(&deletion).await;
    console.run(&deletion).await;
    console.wait_for_items("/other", 0).await;
    let undo = json!({"action": {"type": "restore"}, "select": {"job": deletion.digest}});
    assert!(!console.review(&undo).await.has_warning(AboveHardQuota));
    create_items(&client, "/other/entries", "new", 5).await;
    assert!(console.review(&undo).await.has_warning(AboveHardQuota));
}
