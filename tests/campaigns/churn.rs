//! Many clients use many locks and queues at once. Afterwards the console agrees with the
//! libraries.

use std::time::{Duration, Instant};

use harness::lock_fixture::matching_lock;
use harness::stream::StreamClient;
use harness::{Fixture, Peer, TIMEOUT, wait};
use serde_json::{Value, json};
use zooscope_protocol::tree::lock::{Lock, LockSort};
use zooscope_protocol::{Content, View};

/// The locks of the test, each as its name, its kind and its number of contenders. The empty kind
/// is a mutex.
const LOCKS: [(&str, &str, usize); 4] = [
    ("mutex", "", 4),
    ("busy", "", 3),
    ("rw", "rw", 4),
    ("semaphore", "semaphore", 4),
];

/// Returns the path of a lock, and its numbers of holders and waiters.
fn summary(lock: &Lock) -> (String, u32, u32) {
    (lock.path.to_string(), lock.held_by, lock.waiter_count)
}

async fn start_lock_loops(peer: &Peer, kinds: [&str; 4]) -> Vec<String> {
    let [mutex, read, write, semaphore] = kinds;
    let mut paths = Vec::new();
    for (name, kind, contenders) in LOCKS {
        let path = format!("/churn/{}/{name}", peer.library);
        for number in 0..contenders {
            let object = format!("{path}#{number}");
            let kind = match kind {
                "rw" if number % 2 == 0 => read,
                "rw" => write,
                "semaphore" => semaphore,
                _ => mutex,
            };
            peer.create_client(&object, kind, &path, json!({"leases": 2}))
                .await;

            let hold = 7 + 5 * number;
            let rest = 3 + 2 * number;
            peer.command(
                json!({"do": "turns", "object": object, "hold_ms": hold, "rest_ms": rest}),
            )
            .await;
        }

        paths.push(path);
    }

    paths
}

#[tokio::test]
async fn console_matches_clients_after_churn() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let curator = fixture.curator().await;
    let kazoo_locks =
        start_lock_loops(&kazoo, ["Lock", "ReadLock", "WriteLock", "Semaphore"]).await;
    let curator_locks = start_lock_loops(
        &curator,
        [
            "InterProcessMutex",
            "ReadLock",
            "WriteLock",
            "InterProcessSemaphoreV2",
        ],
    )
    .await;

    kazoo.connect_client("producer").await;
    kazoo
        .create("producer", "queue", "Queue", "/churn/queue", json!({}))
        .await;
    kazoo
        .create(
            "producer",
            "locking",
            "LockingQueue",
            "/churn/locking",
            json!({}),
        )
        .await;

    let mut stream = StreamClient::open(&fixture.console).await;
    let view = View::Locks {
        query: "/churn".to_owned(),
        sort: LockSort::Path,
        limit: 100,
    };
    let id = stream.subscribe(view).await;
    churn_queues(&kazoo, &mut stream).await;

    // After `settle`, the clients stop taking turns: holders keep their lock, and waiters keep
    // waiting.
    kazoo.command(json!({"do": "settle"})).await;
    curator.command(json!({"do": "settle"})).await;

    for path in &kazoo_locks {
        matching_lock(&fixture.console, &kazoo, path).await;
    }
    for path in &curator_locks {
        matching_lock(&fixture.console, &curator, path).await;
    }

    for (object, path) in [("queue", "/churn/queue"), ("locking", "/churn/locking")] {
        let length = kazoo
            .command(json!({"do": "length", "object": object}))
            .await["length"]
            .as_u64();
        let url = format!("/clusters/test/queues/at?path={path}");

        fixture
            .console
            .wait_for_json(&url, |queue: &Value| queue["depth"].as_u64() == length)
            .await;
    }

    let mut expected: Vec<_> = fixture
        .console
        .locks()
        .await
        .iter()
        .map(|body| summary(&body.lock))
        .collect();
    expected.retain(|(path, ..)| path.starts_with("/churn"));
    expected.sort();
    stream
        .wait_for(id, "the stream matches the HTTP response", |content| {
            matches!(content, Content::Locks(list) if list.rows.iter().map(summary).eq(expected.clone()))
        })
        .await;

    let observer = fixture.client().await;
    harness::tree::assert_matches_tree(&fixture.console, &observer, "/churn", TIMEOUT).await;
}

/// Puts and takes items for `ZOOSCOPE_CHURN_SECONDS`, and reads the stream meanwhile.
async fn churn_queues(kazoo: &Peer, stream: &mut StreamClient) {
    let start = Instant::now();
    let limit = wait::env_seconds("ZOOSCOPE_CHURN_SECONDS", 20);
    let mut puts = 0;

    while start.elapsed() < limit {
        for queue in ["queue", "locking"] {
            kazoo.put(queue, &format!("item {puts}")).await;
        }

        if puts % 3 == 2 {
            kazoo.take("queue").await;
            kazoo.take("locking").await;
            kazoo.finish("locking").await;
        }

        puts += 1;
        let pause = tokio::time::Instant::now() + Duration::from_millis(50);
        while tokio::time::timeout_at(pause, stream.next()).await.is_ok() {}
    }
}
