//! Measures how long a change takes to arrive in a frame of the stream, and how long to arrive as
//! the event of a plain persistent watch.

use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};
use zookeeper_client::{AddWatchMode, Client, EventType};
use zooscope_protocol::{Content, View, ZnodePath};

use super::Quantiles;
use super::seeded_zookeeper;
use crate::Console;
use crate::stream::StreamClient;
use crate::zookeeper::{EPHEMERAL, PERSISTENT, kazoo_contender};

const LOCK: &str = "/latency";

#[derive(Debug, Clone)]
pub struct Latency {
    pub frame: Quantiles,
    pub watch: Quantiles,
}

/// Adds and removes one waiter at a time.
pub async fn measure(
    connect: &str,
    console: &Console,
    changes: usize,
    period: Duration,
) -> Latency {
    let writer = seeded_zookeeper::client(connect).await;
    writer
        .mkdir(LOCK, &PERSISTENT)
        .await
        .expect("the directory is created");
    create_contender(&writer, 0).await;

    let mut stream = StreamClient::open(console).await;
    let view = View::Lock {
        path: ZnodePath::parse(LOCK).expect("a path"),
    };
    let id = stream.subscribe(view).await;

    stream
        .wait_for(id, "the lock is shown", |content| has_members(content, 1))
        .await;

    // Two tasks report when they see a change: one listens to a plain watch, and the other to the
    // stream. Small channels are enough, because there is only one change at a time.
    let (event_sender, mut events) = mpsc::channel(16);
    let listener = seeded_zookeeper::client(connect).await;
    let mut watcher = listener
        .watch(LOCK, AddWatchMode::PersistentRecursive)
        .await
        .expect("a watch");
    let watch_task = tokio::spawn(async move {
        loop {
            let event = watcher.changed().await;
            if matches!(
                event.event_type,
                EventType::NodeCreated | EventType::NodeDeleted
            ) && event_sender.send(Instant::now()).await.is_err()
            {
                return;
            }
        }
    });

    let (frame_sender, mut frames) = mpsc::channel(16);
    let stream_task = tokio::spawn(async move {
        // The first contender always holds. The number of members shows which change a frame
        // contains.
        let mut shown = 1;
        loop {
            stream.next().await;
            let content = stream.content(id).expect("the view has content");
            let count = if has_members(content, 2) { 2 } else { 1 };
            if count != shown {
                shown = count;
                if frame_sender.send(Instant::now()).await.is_err() {
                    return;
                }
            }
        }
    });

    let mut frame = Vec::new();
    let mut watch = Vec::new();
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    for change in 0..changes {
        ticks.tick().await;
        let sent = Instant::now();

        add_or_remove_waiter(&writer, change).await;

        let limit = Duration::from_secs(5);
        let event = tokio::time::timeout(limit, events.recv())
            .await
            .expect("an event in time");
        watch.push(event.expect("an event").duration_since(sent));

        let shown = tokio::time::timeout(limit, frames.recv())
            .await
            .expect("a frame in time");
        frame.push(shown.expect("a frame").duration_since(sent));
    }

    watch_task.abort();
    stream_task.abort();
    writer
        .delete(&contender_path(0), None)
        .await
        .expect("the holder is deleted");

    Latency {
        frame: Quantiles::of(frame),
        watch: Quantiles::of(watch),
    }
}

fn has_members(content: &Content, members: usize) -> bool {
    match content {
        Content::Lock(detail) => detail.holders.len() + detail.waiters.len() == members,
        _ => false,
    }
}

/// Makes the change with this number. An even change adds a new waiter, and the next change removes
/// that waiter. Their numbers start at 1, because contender 0 is the holder.
async fn add_or_remove_waiter(writer: &Client, change: usize) {
    match change % 2 {
        0 => create_contender(writer, 1 + change / 2).await,
        _ => writer
            .delete(&contender_path(1 + change / 2), None)
            .await
            .expect("the waiter is deleted"),
    }
}

fn contender_path(number: usize) -> String {
    format!("{LOCK}/{}", kazoo_contender(number))
}

async fn create_contender(client: &Client, number: usize) {
    client
        .create(&contender_path(number), b"", &EPHEMERAL)
        .await
        .expect("a contender is created");
}
