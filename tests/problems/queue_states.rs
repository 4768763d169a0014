//! The ten states of a queue, side by side.

use std::time::{Duration, Instant};

use harness::console::{CLUSTER, run_command};
use harness::demo::open_problems;
use harness::queue_fixture::create_items;
use harness::zookeeper::{PERSISTENT, PERSISTENT_SEQUENTIAL, options};
use harness::{Console, Fixture, Peer, eventually};
use reqwest::header::ACCEPT;
use serde_json::json;
use zooscope_protocol::QueueState;
use zooscope_protocol::api::{Page, QueueBody};

/// The thresholds of this test. `taken_s` and `queue_s` keep their default of five minutes, so a
/// verdict comes in time only if the console learns the usual pace of a queue.
const THRESHOLDS: &str = "[thresholds]\nwaiting_s = [2, 6, 8]\ngrowing_s = 120\nreturns = 3\n";
const HEALTHY_PERIOD: Duration = Duration::from_secs(24);
const BATCH_INTERVAL: Duration = Duration::from_secs(5);

/// The queues with their expected states, the worst state first.
const QUEUES: [(&str, QueueState); 10] = [
    ("/stuck", QueueState::Stuck),
    ("/poison", QueueState::PoisonItem),
    ("/stopped", QueueState::Stopped),
    ("/behind", QueueState::FallingBehind),
    ("/burst", QueueState::CatchingUp),
    ("/batches", QueueState::DrainingInBatches),
    ("/level", QueueState::KeepingUp),
    ("/later", QueueState::Scheduled),
    ("/new", QueueState::NotKnownYet),
    ("/empty", QueueState::Empty),
];

#[tokio::test]
async fn kazoo_queues_show_all_ten_states() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;

    // kazoo has no delay queue. This is an item of Curator that is due in 2039.
    let client = fixture.client().await;
    client.mkdir("/later", &PERSISTENT).await.unwrap();
    // This is Curator's encoding of the one-byte item `x`: the format version, the code for an
    // item, the length, the data, and the code for the end.
    let data = [0, 1, 0, 1, 1, 0, 0, 0, 1, b'x', 2];
    client
        .create("/later/queue-|2000000000A|", &data, &PERSISTENT_SEQUENTIAL)
        .await
        .unwrap();
    create_items(&client, "/burst", "job", 600).await;

    for (path, state) in QUEUES {
        let kind = match state {
            QueueState::Scheduled => continue,
            QueueState::Stuck | QueueState::PoisonItem => "LockingQueue",
            _ => "Queue",
        };
        kazoo.create_client(path, kind, path, json!({})).await;
    }
    for path in ["/empty", "/new", "/poison"] {
        kazoo.put(path, "first").await;
        console.wait_for_items(path, 1).await;
    }
    kazoo.take("/empty").await;
    kazoo.put("/stopped", "first").await;
    kazoo.put("/level", "first").await;

    tokio::select! {
        () = check_states(console) => {}
        () = work(&kazoo) => unreachable!("the work never ends"),
    }
}

/// Runs the producers and consumers that bring each queue into the state that its name says. After
/// [`HEALTHY_PERIOD`], the consumer of `/stuck` no longer finishes its item, and that of `/stopped`
/// no longer takes any.
async fn work(kazoo: &Peer) {
    let start = Instant::now();
    let mut last_batch = start;

    for round in 0..u32::MAX {
        let is_healthy = start.elapsed() < HEALTHY_PERIOD;
        for path in ["/stuck", "/stopped", "/behind", "/batches", "/level"] {
            kazoo.put(path, &format!("job {round}")).await;
        }
        kazoo.put("/behind", &format!("extra job {round}")).await;

        // A `LockingQueue` returns the same item until it is finished.
        for path in ["/stuck", "/poison", "/behind", "/burst", "/level"] {
            kazoo.take(path).await;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;

        kazoo
            .command(json!({"do": "give_back", "object": "/poison"}))
            .await;
        if is_healthy {
            kazoo.finish("/stuck").await;
            kazoo.take("/stopped").await;
        }
        if last_batch.elapsed() >= BATCH_INTERVAL {
            while kazoo.take("/batches").await.is_string() {}
            last_batch = Instant::now();
        }
    }
}

async fn check_states(console: &Console) {
    let expected = QUEUES.map(|(path, state)| (path.to_owned(), Some(state)));

    eventually("each queue has its state", HEALTHY_PERIOD * 3, async || {
        let page: Page<QueueBody> = console.get_json("/clusters/test/queues?sort=worst").await;
        let queues = page.items.into_iter().map(|body| body.queue);
        let states: Vec<_> = queues
            .map(|queue| (queue.path.to_string(), queue.state))
            .collect();
        (states == expected).then_some(()).ok_or(states)
    })
    .await;

    let problems = open_problems(console, CLUSTER).await.into_iter();
    let mut states: Vec<_> = problems.filter_map(|problem| problem.queue_state).collect();
    states.sort_unstable();
    assert_eq!(
        states,
        [
            QueueState::Stuck,
            QueueState::PoisonItem,
            QueueState::Stopped
        ]
    );

    let request = console.request("GET", "/clusters/test/problems/at?key=queue:/stopped");
    let report = console.send(request.header(ACCEPT, "text/markdown")).await;
    assert!(report.text.contains("Queue: Stopped"), "{}", report.text);

    let (_, table) = run_command(&["queues", "--url", &console.url("")]).await;
    let mut rows = table.lines().filter(|line| line.starts_with('/'));
    for (path, state) in &QUEUES[..3] {
        let row = rows.next().unwrap_or_default();
        assert!(
            row.starts_with(*path) && row.contains(state.label()),
            "{table}"
        );
    }
}
