//! The demo.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use harness::{Console, eventually, zookeeper};
use zooscope_demo::{ClientEvent, Pace};
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::api::{ClusterBody, LockBody, Page, QueueBody};

/// See the demo's workload.
const LOCKS: [&str; 13] = [
    "/app/election/leader",
    "/app/election/scheduler",
    "/app/locks/account-a",
    "/app/locks/account-b",
    "/app/locks/billing",
    "/app/locks/index",
    "/app/locks/inventory",
    "/app/locks/ledger",
    "/app/locks/nightly",
    "/app/locks/report",
    "/app/locks/schema",
    "/app/rw/catalog",
    "/app/semaphores/uploads",
];
const QUEUES: [&str; 5] = [
    "/jobs/audit",
    "/jobs/imports",
    "/jobs/mail",
    "/jobs/thumbs",
    "/jobs/webhooks",
];

type Holders = BTreeMap<String, BTreeSet<String>>;

fn logged_events(console: &Console) -> Vec<ClientEvent> {
    let log = std::fs::read_to_string(console.data_dir().join("clients.jsonl")).unwrap_or_default();

    // The last line may be incomplete.
    log.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

fn logged_holders(console: &Console) -> Holders {
    let mut holders = Holders::new();
    for event in logged_events(console) {
        let Some(lock) = event.lock else { continue };
        let held = holders.entry(lock).or_default();
        match event.event.as_str() {
            "acquired" => drop(held.insert(event.session)),
            "released" | "lost" => drop(held.remove(&event.session)),
            _ => {}
        }
    }

    holders
}

async fn shown_holders(console: &Console) -> Holders {
    let page: Page<LockBody> = console.get_json("/clusters/demo/locks?limit=1000").await;
    let sessions = |body: &LockBody| {
        body.lock
            .holders
            .iter()
            .filter_map(|holder| Some(holder.session?.to_string()))
            .collect()
    };

    page.items
        .iter()
        .map(|body| (body.lock.path.to_string(), sessions(body)))
        .collect()
}

#[tokio::test]
async fn demo_locks_match_client_log() {
    let console = Console::start_demo(Pace::FastForward).await;
    eventually(
        "the demo is live with all its locks and queues",
        Duration::from_secs(60),
        async || {
            let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
            let queues: Page<QueueBody> = console.get_json("/clusters/demo/queues").await;
            let queues: Vec<String> = queues
                .items
                .iter()
                .map(|body| body.queue.path.to_string())
                .collect();

            let locks: Vec<String> = shown_holders(&console).await.into_keys().collect();
            let complete = LOCKS
                .iter()
                .all(|lock| locks.iter().any(|known| known == lock))
                && QUEUES
                    .iter()
                    .all(|queue| queues.iter().any(|known| known == queue));

            if complete && clusters[0].info.status == ClusterStatus::Live {
                Ok(())
            } else {
                Err((locks, queues))
            }
        },
    )
    .await;

    // Compare a lock only if its log did not change during the request.
    let mut matched = BTreeSet::new();
    eventually(
        "each lock matches the client log",
        Duration::from_secs(60),
        async || {
            let before = logged_holders(&console);
            let shown = shown_holders(&console).await;
            let after = logged_holders(&console);
            let none = BTreeSet::new();
            for lock in LOCKS {
                let sessions = |holders: &Holders| holders.get(lock).unwrap_or(&none).clone();
                // This lock is held only from time to time.
                let held = !sessions(&after).is_empty() || lock == "/app/locks/nightly";
                if held
                    && sessions(&before) == sessions(&after)
                    && sessions(&shown) == sessions(&after)
                {
                    matched.insert(lock);
                }
            }

            let unmatched: Vec<_> = LOCKS
                .iter()
                .filter(|lock| !matched.contains(*lock))
                .collect();
            if unmatched.is_empty() {
                Ok(())
            } else {
                Err((format!("{unmatched:?}"), before, shown))
            }
        },
    )
    .await;
}

#[tokio::test]
async fn released_billing_lock_stays_healthy() {
    const BILLING: &str = "/app/locks/billing";
    let console = Console::start_demo(Pace::FastForward).await;
    let url = format!("/clusters/demo/locks/at?path={BILLING}");
    let billing = async || {
        console
            .get(&url)
            .await
            .result::<LockBody>()
            .map(|body| body.lock)
    };

    // The first holders of the demo are healthy.
    let hang_begins = Instant::now() + Duration::from_secs(7);
    let holder = eventually(
        "19 clients wait",
        Duration::from_secs(60),
        async || match billing().await {
            Ok(lock) if lock.waiter_count == 19 && Instant::now() > hang_begins => {
                Ok(lock.holders[0].path.clone())
            }
            other => Err(other),
        },
    )
    .await;

    let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
    let connect = &clusters[0].info.connect;
    assert_eq!(connect.split(',').count(), 3, "{connect}");
    let client = zookeeper::client(connect).await;
    let earlier_events = logged_events(&console).len();
    client.delete(holder.as_str(), None).await.unwrap();

    eventually(
        "all 20 clients, the former holder too, finish a turn",
        Duration::from_secs(90),
        async || {
            let finished: BTreeSet<String> = logged_events(&console)
                .into_iter()
                .skip(earlier_events)
                .filter(|event| event.lock.as_deref() == Some(BILLING) && event.event == "released")
                .map(|event| event.client)
                .collect();
            if finished.len() == 20 {
                Ok(())
            } else {
                Err(finished)
            }
        },
    )
    .await;

    eventually(
        "the queue has drained",
        Duration::from_secs(60),
        async || match billing().await {
            Ok(lock) if lock.waiter_count < 3 => Ok(()),
            other => Err(other),
        },
    )
    .await;
}
