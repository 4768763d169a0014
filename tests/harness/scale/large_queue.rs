//! A kazoo `Queue` with many items of JSON, and the references for counting and moving them.

use std::process::Stdio;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use zookeeper_client::{Client, MultiReadResult};
use zooscope_demo::child::Child;
use zooscope_protocol::api::QueueBody;

use super::seeded_zookeeper::{self, Budget};
use crate::Console;
use crate::console::CLUSTER;
use crate::peers::python_command;
use crate::requirements::require;
use crate::zookeeper::{Error, PERSISTENT, PrivateZooKeeper};

pub const QUEUE: &str = "/jobs";
/// The number of values of the field `tenant`.
pub const TENANTS: usize = 20;
/// A filter that selects [`RARE_ITEMS`] items, which are spread over the queue.
pub const RARE_FILTER: &str = "type=refund";
pub const RARE_ITEMS: usize = 10;

const ITEM_BYTES: usize = 200;
const BATCH_SIZE: usize = 1_000;
const READS_IN_FLIGHT: usize = 4;
const SCAN_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub struct LargeQueue {
    pub console: Console,
    pub items: usize,
    client: Client,
    zookeeper: PrivateZooKeeper,
}

impl LargeQueue {
    /// Starts a server with at least [`RARE_ITEMS`] items, and waits until a new console shows
    /// them.
    pub async fn start(items: usize) -> Result<Self, Error> {
        let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
        let client = seeded_zookeeper::client(&zookeeper.connect()).await;
        fill(&client, QUEUE, items).await;

        let console = seeded_zookeeper::console(&zookeeper.connect(), Budget::Default).await;
        console.wait_until_live(SCAN_TIMEOUT).await;
        let url = format!("/clusters/{CLUSTER}/queues/at?path={QUEUE}");
        let is_complete = |body: &QueueBody| body.queue.depth as usize == items;
        console.wait_for_json(&url, is_complete).await;

        Ok(Self {
            console,
            items,
            client,
            zookeeper,
        })
    }

    /// Writes the first item again, and waits for the mirror. The console can then reuse no answer
    /// about the queue.
    pub async fn touch(&self) {
        let path = item_path(QUEUE, 0);
        let data = item_data(0, self.items);
        let written = self.client.set_data(&path, data.as_bytes(), None).await;

        let version = written.expect("the item exists").version;
        self.console.wait_for_version(&path, version).await;
    }

    /// Returns the number of children that ZooKeeper reports.
    pub async fn child_count(&self, directory: &str) -> usize {
        let (_, stat) = self.client.get_data(directory).await.expect("a directory");
        stat.num_children as usize
    }

    /// Reads all items in batches, without listing them, and discards the replies.
    pub async fn time_plain_reads(&self) -> Duration {
        let paths: Vec<String> = (0..self.items)
            .map(|number| item_path(QUEUE, number))
            .collect();

        let start = Instant::now();
        stream::iter(paths.chunks(BATCH_SIZE))
            .for_each_concurrent(READS_IN_FLIGHT, |batch| read(&self.client, batch))
            .await;
        start.elapsed()
    }

    /// Ends the console, and lets a kazoo script move `count` items of an equally large queue.
    pub async fn time_kazoo_moves(mut self, count: usize) -> Duration {
        const SOURCE: &str = "/script/jobs";
        const TARGET: &str = "/script/dead";

        self.console.kill();
        fill(&self.client, SOURCE, self.items).await;

        let mut command = require(python_command("peers/kazoo_mover.py"));
        command
            .arg(self.zookeeper.connect())
            .args([SOURCE, TARGET, &count.to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let mut child = Child::spawn(&mut command).expect("the script starts");
        let output = child.process().stdout.take().expect("a pipe");
        let text = tokio::task::spawn_blocking(move || std::io::read_to_string(output));
        let text = text.await.expect("the output is read").expect("a result");

        assert_eq!(self.child_count(TARGET).await, count);
        Duration::from_secs_f64(text.trim().parse().expect("a number of seconds"))
    }
}

async fn fill(client: &Client, queue: &str, items: usize) {
    client.mkdir(queue, &PERSISTENT).await.expect("a directory");

    for first in (0..items).step_by(BATCH_SIZE) {
        let mut writer = client.new_multi_writer();
        for number in first..items.min(first + BATCH_SIZE) {
            let data = item_data(number, items);
            writer
                .add_create(&item_path(queue, number), data.as_bytes(), &PERSISTENT)
                .expect("a valid path");
        }
        writer.commit().await.expect("a batch of items is created");
    }
}

async fn read(client: &Client, paths: &[String]) {
    let mut reader = client.new_multi_reader();
    for path in paths {
        reader.add_get_data(path).expect("a valid path");
    }

    for result in reader.commit().await.expect("a batch is read") {
        assert!(matches!(result, MultiReadResult::Data { .. }), "{result:?}");
    }
}

fn item_path(queue: &str, number: usize) -> String {
    format!("{queue}/entry-100-{number:010}")
}

/// Returns [`ITEM_BYTES`] of JSON. The fields of the filter and of the count come last, so that the
/// console must read the whole item.
fn item_data(number: usize, items: usize) -> String {
    let is_rare = number * RARE_ITEMS % items < RARE_ITEMS;
    let kind = if is_rare { "refund" } else { "charge" };
    let tenant = number % TENANTS;

    let head = format!(r#"{{"id":{number},"args":{{"size":{tenant},"retry":true}},"note":""#);
    let tail = format!(r#"","type":"{kind}","tenant":"tenant-{tenant:02}"}}"#);
    let note = "x".repeat(ITEM_BYTES - head.len() - tail.len());
    format!("{head}{note}{tail}")
}
