//! Actions on a queue while consumers take its items.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use harness::job::job_request;
use harness::queue_fixture::{child_names, create_items, requeue_action};
use harness::{Fixture, Peer, TIMEOUT, confirmation, eventually, zookeeper};
use serde_json::json;
use zooscope_protocol::Outcome;
use zooscope_protocol::action::job::JobAction;

const JOB_TIMEOUT: Duration = Duration::from_secs(60);

/// Consumes items until the queue is empty, and returns their data. `work` runs for each item, with
/// the number taken so far.
async fn consume_all(
    fixture: &Fixture,
    kazoo: &Peer,
    queue: &str,
    name: &str,
    work: impl AsyncFn(usize),
) -> Vec<String> {
    let client = fixture.client().await;
    kazoo
        .create_client(name, "LockingQueue", queue, json!({}))
        .await;

    let mut consumed = Vec::new();
    loop {
        match kazoo.take(name).await.as_str() {
            Some(data) => {
                consumed.push(data.to_owned());
                work(consumed.len()).await;
                assert!(kazoo.finish(name).await, "{data}");
            }
            None if child_names(&client, &format!("{queue}/entries"))
                .await
                .is_empty() =>
            {
                return consumed;
            }
            None => {}
        }
    }
}

fn assert_consumed_once(consumed: [Vec<String>; 3], count: usize) {
    let mut consumed: Vec<String> = consumed.into_iter().flatten().collect();
    consumed.sort();
    let expected: BTreeSet<String> = (0..count).map(|number| format!("item {number}")).collect();
    assert_eq!(
        consumed,
        expected.into_iter().collect::<Vec<_>>(),
        "every item is consumed once"
    );
}

#[tokio::test]
async fn job_skips_items_taken_by_consumers() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/busy/queue/entries", "item", 300).await;
    zookeeper::put(&client, "/busy/queue/taken", b"").await;
    console.wait_for_items("/busy/queue", 300).await;

    let requeue = JobAction::Requeue {
        priority: None,
        not_before: None,
    };
    let plan = console
        .plan_job(&job_request(requeue, "/busy/queue", None))
        .await
        .unwrap();

    let consume = |name| consume_all(&fixture, &kazoo, "/busy/queue", name, async |_| {});
    console
        .start_job(&plan.digest, &confirmation("300", "busy"))
        .await
        .unwrap();

    // Make sure that the job and the consumers overlap.
    eventually("some items are moved", JOB_TIMEOUT, async || {
        let progress = console.job(&plan.digest).await;
        if progress.done > 0 {
            Ok(())
        } else {
            Err(progress.left)
        }
    })
    .await;

    let moving = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT);
    let (moved, first, second, third) =
        tokio::join!(moving, consume("a"), consume("b"), consume("c"));
    assert_eq!(
        (moved.failed, moved.unknown, moved.left),
        (0, 0, 0),
        "{:?}",
        moved.stop_reason
    );
    assert!(moved.done > 0, "some items are moved: {moved:?}");
    assert_consumed_once([first, second, third], 300);

    let queue = eventually("the queue is empty", TIMEOUT, async || {
        match console.queue("/busy/queue").await {
            Some(queue) if queue.queue.depth == 0 => Ok(queue),
            other => Err(other),
        }
    })
    .await;
    assert_eq!(queue.queue.in_flight, Some(0));
}

#[tokio::test]
async fn requeues_beside_consumers_lose_no_items() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    create_items(&client, "/total/queue/entries", "item", 80).await;
    zookeeper::put(&client, "/total/queue/taken", b"").await;
    console.wait_for_items("/total/queue", 80).await;

    let moved = Cell::new(0);
    let work = async |taken: usize| {
        tokio::time::sleep(Duration::from_millis(150)).await;

        // On a busy machine, the consumers could finish before the first requeues.
        if taken == 15 {
            eventually("four items are moved", JOB_TIMEOUT, async || {
                if moved.get() > 3 {
                    Ok(())
                } else {
                    Err(moved.get())
                }
            })
            .await;
        }
    };
    let consume = |name| consume_all(&fixture, &kazoo, "/total/queue", name, &work);

    let requeue = async {
        let mut round = 0;
        loop {
            let mut items = console.items("/total/queue").await;
            if items.is_empty() {
                break;
            }

            round += 1;
            // Alternate between items that consumers take soon, and others.
            let index = if round % 2 == 0 {
                round % 7
            } else {
                items.len() / 2
            };
            let item = items.swap_remove(index.min(items.len() - 1));
            let Ok(plan) = console.plan(&requeue_action(&item)).await else {
                continue;
            };
            let executed = console.execute_plan(&plan, &format!("total-{round}")).await;
            if executed.is_ok_and(|executed| executed.outcome == Outcome::Done) {
                moved.set(moved.get() + 1);
            }
        }
    };
    let ((), first, second, third) =
        tokio::join!(requeue, consume("a"), consume("b"), consume("c"));
    assert!(moved.get() > 3, "{} items were moved", moved.get());
    assert_consumed_once([first, second, third], 80);
}
