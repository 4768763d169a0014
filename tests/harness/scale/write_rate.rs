//! Several sessions create and delete znodes as fast as one server commits.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use zookeeper_client::Client;
use zooscope_protocol::{Content, View, ZnodePath};

use super::Quantiles;
use super::seeded_zookeeper;
use crate::Console;
use crate::stream::StreamClient;
use crate::zookeeper::{self, PERSISTENT};

const ROOT: &str = "/rate";
const SESSIONS: usize = 4;
const IN_FLIGHT_PER_SESSION: usize = 24;
/// A znode that is written regularly. Its data version in the console shows how far the console
/// lags behind.
const PROBE: &str = "/rate-probe";
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Clone)]
pub struct WriteRate {
    pub per_second: f64,
    /// The time from ZooKeeper's reply to a write until a browser received that write.
    pub lag: Quantiles,
    /// Resident bytes after a fifth of the time, and at the end.
    pub memory: Option<(u64, u64)>,
    pub cores: f64,
    /// The time from the last write until the mirror was complete.
    pub caught_up_after: Duration,
}

pub async fn measure(connect: &str, console: &Console, span: Duration) -> WriteRate {
    let probe = seeded_zookeeper::client(connect).await;
    zookeeper::put(&probe, PROBE, b"").await;
    probe
        .mkdir(ROOT, &PERSISTENT)
        .await
        .expect("the directory is created");

    let writers = connect_writers(connect).await;
    // This channel is read only after the measurement, so it must be large enough for hours of
    // updates.
    let (update_sender, mut updates) = mpsc::channel(1 << 20);
    let mut stream = StreamClient::open(console).await;
    let path = ZnodePath::parse(PROBE).expect("a path");
    let id = stream.subscribe(View::Node { path }).await;
    let stream_task = tokio::spawn(async move {
        loop {
            stream.next().await;
            if let Some(Content::Node(Some(node))) = stream.content(id)
                && update_sender
                    .send((node.stat.version, Instant::now()))
                    .await
                    .is_err()
            {
                return;
            }
        }
    });

    let stop = CancellationToken::new();
    let done = AtomicU64::new(0);
    let writing = join_all(
        writers
            .iter()
            .enumerate()
            .map(|(number, client)| write_until_stopped(client, number, &stop, &done)),
    );

    let probing = write_probes(&probe, &stop);

    let timing = async {
        let start = (Instant::now(), console.cpu_time());
        tokio::time::sleep(span / 5).await;
        let early = console.resident_kib();
        tokio::time::sleep(span - span / 5).await;

        let late = console.resident_kib();
        let transactions = done.load(Ordering::Relaxed);
        let took = start.0.elapsed().as_secs_f64();
        let cpu_time = console.cpu_time();
        stop.cancel();

        let cores = match (start.1, cpu_time) {
            (Some(before), Some(after)) => (after - before).as_secs_f64() / took,
            _ => 0.0,
        };
        (transactions as f64 / took, early.zip(late), cores)
    };
    let (_, writes, (per_second, memory, cores)) = tokio::join!(writing, probing, timing);
    let ended = Instant::now();
    let last = writes.last().expect("at least one write").0;
    let mut shown: Vec<(i32, Instant)> = Vec::new();

    while shown.last().is_none_or(|(version, _)| *version < last) {
        let next = tokio::time::timeout(Duration::from_secs(60), updates.recv()).await;
        shown.push(
            next.expect("the last write is shown")
                .expect("the stream is open"),
        );
    }

    stream_task.abort();

    wait_for_complete_mirror(console, &probe).await;

    let caught_up_after = ended.elapsed();
    let lag = writes.iter().filter_map(|(version, written)| {
        // The stream may skip versions, so a write counts as shown with the first update that has
        // its version or a later one.
        let first = shown.partition_point(|(shown, _)| shown < version);
        shown
            .get(first)
            .map(|(_, at)| at.saturating_duration_since(*written))
    });

    let memory = memory.map(|(early, late)| (early * 1_024, late * 1_024));
    WriteRate {
        per_second,
        lag: Quantiles::of(lag.collect()),
        memory,
        cores,
        caught_up_after,
    }
}

/// Writes the probe znode until `stop`. Returns the version and the time of each write.
async fn write_probes(probe: &Client, stop: &CancellationToken) -> Vec<(i32, Instant)> {
    let mut writes = Vec::new();
    let mut ticks = interval(PROBE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let stat = probe.set_data(PROBE, b"x", None).await.expect("a write");
        writes.push((stat.version, Instant::now()));
    }
    writes
}

async fn wait_for_complete_mirror(console: &Console, probe: &Client) {
    // The writers delete each znode that they create, so the directory should be empty by now.
    // Count its znodes in ZooKeeper anyway, and wait until the mirror agrees. The count includes
    // the directory itself, hence the `- 1` below.
    let znodes = zookeeper::walk(probe, ROOT).await.len();

    let is_complete = async || match console.node(ROOT).await {
        Some(node) if usize::try_from(node.stat.num_children) == Ok(znodes - 1) => Ok(()),
        other => Err(other),
    };

    crate::eventually(
        "the mirror is complete",
        Duration::from_secs(60),
        is_complete,
    )
    .await;
}

pub async fn measure_without_console(connect: &str, span: Duration) -> f64 {
    let writers = connect_writers(connect).await;
    writers[0]
        .mkdir(ROOT, &PERSISTENT)
        .await
        .expect("the directory is created");

    let stop = CancellationToken::new();
    let done = AtomicU64::new(0);
    let writing = join_all(
        writers
            .iter()
            .enumerate()
            .map(|(n, client)| write_until_stopped(client, n, &stop, &done)),
    );

    let timing = async {
        // Let the server warm up.
        tokio::time::sleep(span / 2).await;
        let start = Instant::now();
        let before = done.load(Ordering::Relaxed);
        tokio::time::sleep(span / 2).await;

        let per_second =
            (done.load(Ordering::Relaxed) - before) as f64 / start.elapsed().as_secs_f64();
        stop.cancel();
        per_second
    };
    tokio::join!(writing, timing).1
}

async fn connect_writers(connect: &str) -> Vec<Client> {
    let mut writers = Vec::new();
    for _ in 0..SESSIONS {
        writers.push(seeded_zookeeper::client(connect).await);
    }
    writers
}

/// Creates znodes and deletes each of them again, until it is stopped.
async fn write_until_stopped(
    client: &Client,
    writer: usize,
    stop: &CancellationToken,
    done: &AtomicU64,
) {
    join_all((0..IN_FLIGHT_PER_SESSION).map(|lane| async move {
        let mut number = 0_u64;
        while !stop.is_cancelled() {
            let path = format!("{ROOT}/w{writer}-{lane:02}-{number:08}");
            client
                .create(&path, b"0123456789abcdef", &PERSISTENT)
                .await
                .expect("a creation");
            client.delete(&path, None).await.expect("a deletion");
            done.fetch_add(2, Ordering::Relaxed);
            number += 1;
        }
    }))
    .await;
}
