//! Measures the recording and the page of one queue, while 20 consumers claim and finish 100 items
//! a second.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use zookeeper_client::Client;
use zooscope_protocol::history::item_history::{LeftItem, LeftItems};

use super::browser_speed::open_screen;
use super::busy_pages::WARM_UP;
use super::seeded_zookeeper;
use crate::Console;
use crate::browser::Browser;
use crate::console::CLUSTER;
use crate::history::wait_for_recording;
use crate::zookeeper::{self, EPHEMERAL, PERSISTENT_SEQUENTIAL};

const QUEUE: &str = "/busy/jobs";
const CONSUMERS: u32 = 20;
const ITEM_INTERVAL: Duration = Duration::from_millis(10);
/// The most items that are looked up in the recording. One request returns at most 10,000 items,
/// and newer items keep leaving the queue meanwhile.
const MAX_COMPARED: usize = 8_000;

#[derive(Debug, Clone, Copy)]
pub struct BusyQueue {
    pub items_per_second: f64,
    /// The number of finished items that were looked up in the recording.
    pub compared: usize,
    /// How many of the compared items the recording has with the right consumer.
    pub recorded: usize,
    /// The share of the main thread that the queue's page takes, from 0 to 1.
    pub page_share: f64,
    /// The growth of the recording, including the claims.
    pub bytes_per_item: f64,
    /// The console's processor time, in cores.
    pub cores_without_page: f64,
    pub cores_with_page: f64,
}

#[derive(Clone)]
struct FinishedItem {
    name: String,
    consumer: String,
}

/// Measures a busy queue. The queue is busy for `span` before its page opens, so that the timeline
/// is full. The page is then measured for `span`.
pub async fn measure(connect: &str, console: &Console, span: Duration) -> BusyQueue {
    let producer = seeded_zookeeper::client(connect).await;
    for part in ["entries", "taken"] {
        zookeeper::put(&producer, &format!("{QUEUE}/{part}"), b"").await;
    }
    wait_for_recording(console).await;
    let browser = Browser::start().await;

    let finished = RefCell::default();
    let consumers =
        (0..CONSUMERS).map(|number| run_consumer(connect, &producer, number, &finished));
    let queue = tokio::select! {
        _ = join_all(consumers) => unreachable!("the load has no end"),
        queue = observe(console, &browser, &finished, span) => queue,
    };
    browser.close().await;

    queue
}

/// Writes the znodes of kazoo's `LockingQueue`. Each item is assigned to one consumer: competing
/// for it would mostly measure ZooKeeper.
async fn run_consumer(
    connect: &str,
    producer: &Client,
    number: u32,
    finished: &RefCell<Vec<FinishedItem>>,
) {
    let client = seeded_zookeeper::client(connect).await;
    let consumer = format!("consumer-{number:02}");
    let prefix = format!("{QUEUE}/entries/entry-100-");

    tokio::time::sleep(ITEM_INTERVAL * number).await;
    let mut turns = tokio::time::interval(ITEM_INTERVAL * CONSUMERS);
    for round in 0..u64::MAX {
        turns.tick().await;
        // Equal data would look like a poison item.
        let data = format!("job {number}-{round}");
        let item = zookeeper::create_sequential(
            producer,
            &PERSISTENT_SEQUENTIAL,
            &prefix,
            data.as_bytes(),
        )
        .await;

        let (_, name) = item.rsplit_once('/').expect("an absolute path");
        let claim = format!("{QUEUE}/taken/{name}");
        client
            .create(&claim, consumer.as_bytes(), &EPHEMERAL)
            .await
            .expect("the item is claimed");

        // The work takes between 50 and 150 ms. The two primes only scatter the times over that
        // range.
        let work_ms = 50 + (round + u64::from(number)) * 37 % 101;
        tokio::time::sleep(Duration::from_millis(work_ms)).await;

        let mut transaction = client.new_multi_writer();
        for path in [&item, &claim] {
            transaction.add_delete(path, None).expect("a valid path");
        }
        transaction.commit().await.expect("the item is finished");
        finished.borrow_mut().push(FinishedItem {
            name: name.to_owned(),
            consumer: consumer.clone(),
        });
    }
}

async fn observe(
    console: &Console,
    browser: &Browser,
    finished: &RefCell<Vec<FinishedItem>>,
    span: Duration,
) -> BusyQueue {
    let start = Instant::now();
    let cores_without_page = cores_during(console, span).await;

    // The first period is left out, because the write-ahead logs grow in it.
    let bytes_before = wait_for_recording(console).await.bytes;
    let count_before = finished.borrow().len();

    open_screen(browser, console, &format!("queue?path={QUEUE}")).await;
    browser
        .wait_for_text("[data-testid=timeline]", "consumer-")
        .await;
    tokio::time::sleep(WARM_UP).await;
    let (page_share, cores_with_page) =
        tokio::join!(browser.main_thread_share(span), cores_during(console, span));

    let bytes_after = wait_for_recording(console).await.bytes;
    let items = finished.borrow().clone();
    let items_per_second = items.len() as f64 / start.elapsed().as_secs_f64();
    let compared = &items[items.len().saturating_sub(MAX_COMPARED)..];

    BusyQueue {
        items_per_second,
        compared: compared.len(),
        recorded: count_recorded(console, compared).await,
        page_share,
        bytes_per_item: bytes_after.saturating_sub(bytes_before) as f64
            / (items.len() - count_before) as f64,
        cores_without_page,
        cores_with_page,
    }
}

async fn cores_during(console: &Console, span: Duration) -> f64 {
    let cpu_time = || console.cpu_time().expect("the console's processor time");

    let before = cpu_time();
    tokio::time::sleep(span).await;
    (cpu_time() - before).div_duration_f64(span)
}

/// Counts how many of the finished items the recording has. The load must still be running, because
/// a later item is what shows that the recorder has caught up.
async fn count_recorded(console: &Console, finished: &[FinishedItem]) -> usize {
    let url = |limit: u32| format!("/clusters/{CLUSTER}/history/items?path={QUEUE}&limit={limit}");
    let now = crate::clock::now();
    let has_caught_up = |left: &LeftItems| left.items.iter().any(|item| item.added > now);
    console.wait_for_json(&url(1), has_caught_up).await;

    let left: LeftItems = console.get_json(&url(10_000)).await;
    let with_consumer = |mut item: LeftItem| Some((item.name, item.claims.pop()?.consumer?));
    let consumers: BTreeMap<String, String> =
        left.items.into_iter().filter_map(with_consumer).collect();

    finished
        .iter()
        .filter(|item| consumers.get(&item.name) == Some(&item.consumer))
        .count()
}
