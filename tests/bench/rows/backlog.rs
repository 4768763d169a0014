//! Measures the console's processor time for each item that passes through a queue, with a large
//! and with a small backlog.

use std::error::Error;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::Console;
use harness::console::CLUSTER;
use harness::history::wait_for_recording;
use harness::scale::seeded_zookeeper;
use harness::zookeeper::{self, EPHEMERAL, PERSISTENT, PrivateZooKeeper};
use zookeeper_client::Client;
use zooscope_protocol::history::queue::{QueueFigures, QueueHistory};

use super::{Outcome, format_count, measurement_time, znode_count};
use crate::table::Row;

const QUEUE: &str = "/jobs";
const LARGE_BACKLOG: usize = 100_000;
const SMALL_BACKLOG: usize = 1_000;
const CONSUMERS: u32 = 20;
const ITEM_INTERVAL: Duration = Duration::from_millis(10);
const WORK_TIME: Duration = Duration::from_millis(100);
const WARM_UP_ITEMS: usize = 1_000;
const MIN_ITEMS_PER_SECOND: f64 = 95.0;
const MAX_RATIO: f64 = 1.25;
const MAX_COUNT_ERROR: f64 = 0.03;

/// A kazoo `LockingQueue` with a constant backlog, on a server and with a console of its own.
struct Queue {
    console: Console,
    producer: Client,
    consumers: Vec<Client>,
    backlog: usize,
    _zookeeper: PrivateZooKeeper,
}

struct Measurement {
    cpu_per_item: Duration,
    items_per_second: f64,
    figures: QueueFigures,
}

pub(super) async fn rows() -> Outcome {
    let backlog = znode_count().clamp(SMALL_BACKLOG, LARGE_BACKLOG);
    let large = Queue::start(backlog).await?;
    let small = Queue::start(SMALL_BACKLOG).await?;

    // Both queues run at the same time, so that a change in the machine's speed affects both.
    let items = WARM_UP_ITEMS + measurement_time().div_duration_f64(ITEM_INTERVAL) as usize;
    let (large, small) = tokio::join!(large.measure(items), small.measure(items));

    let ratio = large.cpu_per_item.div_duration_f64(small.cpu_per_item);
    let has_load = large.items_per_second.min(small.items_per_second) >= MIN_ITEMS_PER_SECOND;
    let cost = Row::new(
        format!(
            "processor time for each item that passes a backlog of {}; against one of {}",
            format_count(backlog),
            format_count(SMALL_BACKLOG)
        ),
        large.format_cost(),
        format!("no more (at most {MAX_RATIO}, to allow for noise)"),
        has_load && ratio <= MAX_RATIO,
    );
    let counts = Row::new(
        format!("the same: the sums of {} items", format_count(items)),
        large.format_counts(),
        "within 3 % for both",
        large.has_counted(items) && small.has_counted(items),
    );

    Ok(vec![
        cost.with_reference(small.format_cost(), Some(ratio)),
        counts.with_reference(small.format_counts(), None),
    ])
}

impl Queue {
    /// Fills the queue before the console starts, so that the backlog does not count as arrivals.
    async fn start(backlog: usize) -> Result<Self, Box<dyn Error>> {
        const BATCH_ITEMS: usize = 1_000;

        let server = PrivateZooKeeper::start(seeded_zookeeper::server_options(512)).await?;
        let connect = server.connect();
        let producer = seeded_zookeeper::client(&connect).await;
        for part in ["entries", "taken"] {
            zookeeper::put(&producer, &format!("{QUEUE}/{part}"), b"").await;
        }

        for first in (0..backlog).step_by(BATCH_ITEMS) {
            let mut transaction = producer.new_multi_writer();
            for item in first..backlog.min(first + BATCH_ITEMS) {
                transaction.add_create(&znode("entries", item), &data(item), &PERSISTENT)?;
            }
            transaction.commit().await?;
        }

        let consumers = (0..CONSUMERS).map(|_| seeded_zookeeper::client(&connect));
        let consumers = join_all(consumers).await;
        let console = Console::start_live(&connect).await;
        wait_for_recording(&console).await;

        Ok(Self {
            console,
            producer,
            consumers,
            backlog,
            _zookeeper: server,
        })
    }

    /// Passes this many items, and measures all but those of the warm-up.
    async fn measure(&self, items: usize) -> Measurement {
        let cpu_time = || (self.console.cpu_time()).expect("the console's processor time");
        let from = harness::clock::now();
        self.pass(0..WARM_UP_ITEMS).await;

        let (start, cpu_before) = (Instant::now(), cpu_time());
        self.pass(WARM_UP_ITEMS..items).await;
        let (elapsed, cpu) = (start.elapsed(), cpu_time() - cpu_before);

        // The sums lag behind the queue. They are complete when they have its last change.
        let url = format!("/clusters/{CLUSTER}/history/queue?path={QUEUE}&from={from}");
        let end = harness::clock::now();
        let is_complete = |history: &QueueHistory| {
            let last = history.recorded_ms.iter().rposition(|millis| *millis > 0);
            last.is_some_and(|column| {
                let start = history.from.0 + (column as u64 * history.column_ms).cast_signed();
                start + history.recorded_ms[column].cast_signed() > end.0
            })
        };
        let history: QueueHistory = self.console.wait_for_json(&url, is_complete).await;

        let measured = (items - WARM_UP_ITEMS) as f64;
        Measurement {
            cpu_per_item: cpu.div_f64(measured),
            items_per_second: measured / elapsed.as_secs_f64(),
            figures: history.figures,
        }
    }

    /// Finishes these items at a steady rate, and adds as many at the tail. The clients compute the
    /// names, because listing a large directory would mostly measure ZooKeeper.
    async fn pass(&self, items: Range<usize>) {
        let items = &items;
        let consumers = self.consumers.iter().zip(0_u32..);

        join_all(consumers.map(|(client, number)| async move {
            tokio::time::sleep(ITEM_INTERVAL * number).await;
            let mut turns = tokio::time::interval(ITEM_INTERVAL * CONSUMERS);

            let own = items.clone().skip(number as usize);
            for item in own.step_by(CONSUMERS as usize) {
                turns.tick().await;
                self.replace(item, client, &format!("consumer-{number:02}"))
                    .await;
            }
        }))
        .await;
    }

    async fn replace(&self, item: usize, consumer: &Client, name: &str) {
        let tail = item + self.backlog;
        (self.producer)
            .create(&znode("entries", tail), &data(tail), &PERSISTENT)
            .await
            .expect("an item is added");

        consumer
            .create(&znode("taken", item), name.as_bytes(), &EPHEMERAL)
            .await
            .expect("the item is claimed");
        tokio::time::sleep(WORK_TIME).await;

        let mut transaction = consumer.new_multi_writer();
        for path in ["entries", "taken"].map(|part| znode(part, item)) {
            transaction.add_delete(&path, None).expect("a valid path");
        }
        transaction.commit().await.expect("the item is finished");
    }
}

impl Measurement {
    fn has_counted(&self, items: usize) -> bool {
        let is_right = |count: u64| (count as f64 / items as f64 - 1.0).abs() <= MAX_COUNT_ERROR;
        self.figures.arrived.is_some_and(is_right) && self.figures.finished.is_some_and(is_right)
    }

    fn format_cost(&self) -> String {
        format!(
            "{:.2} ms at {:.0} items a second",
            self.cpu_per_item.as_secs_f64() * 1_000.0,
            self.items_per_second
        )
    }

    fn format_counts(&self) -> String {
        let [arrived, finished] = [self.figures.arrived, self.figures.finished]
            .map(|count| count.map_or("unknown".to_owned(), |it| format_count(it as usize)));
        format!("{arrived} arrived, {finished} finished")
    }
}

fn znode(part: &str, item: usize) -> String {
    format!("{QUEUE}/{part}/entry-100-{item:010}")
}

/// Equal data would look like a poison item.
fn data(item: usize) -> Vec<u8> {
    format!("job {item}").into_bytes()
}
