//! The actions of a console are no work of producers or consumers, for any console.

use harness::history::wait_for_recording;
use harness::job::job_request;
use harness::queue_fixture::{child_names, create_items};
use harness::{Console, Fixture, TIMEOUT, eventually};
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::history::queue::QueueHistory;

const HISTORY: &str = "/clusters/test/history/queue?path=/jobs";

#[tokio::test]
async fn job_is_no_work_for_either_console() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    create_items(&client, "/jobs", "job", 120).await;
    let other = Console::start_with_config(&fixture.zookeeper.connect(), "").await;
    other.wait_until_live(TIMEOUT).await;

    let consoles = [&fixture.console, &other];
    for console in consoles {
        wait_for_recording(console).await;
        eventually("the queue has rates", TIMEOUT, async || {
            let queue = console.queue("/jobs").await.map(|it| it.queue);
            let has_rates = queue.is_some_and(|it| it.depth == 120 && it.out_rate.is_some());
            has_rates.then_some(()).ok_or("no rates")
        })
        .await;
    }

    let request = job_request(JobAction::Delete {}, "/jobs", Some("job 1"));
    let plan = fixture.console.plan_job(&request).await.unwrap();
    fixture.console.run_job(&plan, TIMEOUT).await;
    let left = child_names(&client, "/jobs").await;
    let removed = 120 - left.len() as u64;
    assert!(removed > 20, "{removed}");

    for console in consoles {
        let has_all = |history: &QueueHistory| history.figures.removed == Some(removed);
        let figures = console.wait_for_json(HISTORY, has_all).await.figures;
        assert_eq!((figures.finished, figures.unknown_ends), (Some(0), Some(0)));

        let queue = console.queue("/jobs").await.unwrap().queue;
        assert_eq!(queue.out_rate, Some(0.0));
    }

    // A consumer still counts, although the markers are fresh.
    let item = format!("/jobs/{}", left[0]);
    client.delete(&item, None).await.unwrap();
    for console in consoles {
        let has_one = |history: &QueueHistory| history.figures.finished == Some(1);
        console.wait_for_json(HISTORY, has_one).await;
    }
}

#[tokio::test]
async fn long_job_leaves_few_markers() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;

    // Items of this size need a transaction each.
    let data = vec![b'x'; 300 * 1024];
    for number in 0..40 {
        let path = format!("/jobs/entry-100-{number:010}");
        harness::zookeeper::put(&client, &path, &data).await;
    }
    fixture.console.wait_for_items("/jobs", 40).await;

    let request = job_request(JobAction::Delete {}, "/jobs", None);
    let plan = fixture.console.plan_job(&request).await.unwrap();
    fixture.console.run_job(&plan, TIMEOUT).await;
    assert!(child_names(&client, "/jobs").await.is_empty());

    eventually("only the newest markers are left", TIMEOUT, async || {
        let count = child_names(&client, "/zooscope/ops").await.len();
        (count == 16).then_some(()).ok_or(count)
    })
    .await;
}
