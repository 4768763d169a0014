//! Trees with large znodes, and servers that limit multi-reads. A proxy measures each reply that
//! the console gets.

use std::sync::Arc;
use std::time::{Duration, Instant};

use harness::zookeeper::{self, create_children, put};
use harness::{Console, TIMEOUT, eventually};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::Client;
use zooscope_demo::zookeeper::Options;
use zooscope_protocol::ClusterStatus;

const MIB: u32 = 1024 * 1024;
/// The heap that `zkServer.sh` gives a server.
const STOCK_HEAP_MIB: u32 = 1_000;
const SCAN_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
struct Measurements {
    sessions: usize,
    reply_lengths: Vec<u32>,
}

struct MeasuringProxy {
    connect: String,
    measurements: Arc<Mutex<Measurements>>,
    _task: AbortOnDropHandle<()>,
}

impl MeasuringProxy {
    async fn start(target: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connect = listener.local_addr().unwrap().to_string();
        let measurements = Arc::new(Mutex::new(Measurements::default()));

        let shared = measurements.clone();
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, target.clone(), shared.clone()));
            }
        });
        Self {
            connect,
            measurements,
            _task: AbortOnDropHandle::new(task),
        }
    }

    fn replies_above(&self, bytes: u32) -> Vec<u32> {
        let mut lengths = self.measurements.lock().reply_lengths.clone();
        lengths.retain(|length| *length > bytes);
        lengths
    }

    fn sessions(&self) -> usize {
        self.measurements.lock().sessions
    }

    async fn start_console(&self, settings: &str) -> Console {
        let connect = &self.connect;
        let cluster = format!("name = 'test'\nzookeeper = '{connect}'\nadmin = 'off'\n");
        Console::start_configured(&format!("[[cluster]]\n{cluster}{settings}")).await
    }
}

async fn forward(
    mut client: TcpStream,
    target: String,
    measurements: Arc<Mutex<Measurements>>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    // A session begins with a length, and a four-letter word with a letter.
    let first = client.read_u32().await?;
    server.write_u32(first).await?;
    if first > MIB {
        return copy(&mut server, &mut client).await.map(drop);
    }
    measurements.lock().sessions += 1;

    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let replies = async {
        loop {
            let length = from_server.read_u32().await?;
            measurements.lock().reply_lengths.push(length);

            let mut reply = length.to_be_bytes().to_vec();
            reply.resize(4 + length as usize, 0);
            from_server.read_exact(&mut reply[4..]).await?;
            to_client.write_all(&reply).await?;
        }
    };
    tokio::select! {
        copied = copy(&mut from_client, &mut to_server) => copied.map(drop),
        ended = replies => ended,
    }
}

fn stock_server(version: &str) -> Options {
    let mut options = Options {
        heap_mib: STOCK_HEAP_MIB,
        ..zookeeper::version(version)
    };
    options.java.push("-XX:+ExitOnOutOfMemoryError".to_owned());
    options
}

async fn put_large(client: &Client, directory: &str, count: usize) {
    let data = vec![b'x'; 800_000];
    for number in 0..count {
        put(client, &format!("{directory}/part-{number:03}"), &data).await;
    }
}

/// Returns the longest time that another client's read took while `work` ran.
async fn longest_wait(bystander: &Client, work: impl Future) -> Duration {
    let mut longest = Duration::ZERO;
    let read = async {
        loop {
            let start = Instant::now();
            bystander.get_data("/").await.unwrap();
            longest = longest.max(start.elapsed());
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };

    tokio::select! {
        _ = work => {}
        never = read => never,
    }
    longest
}

/// Mirrors 5,000 small znodes in `/small`, and 300 large ones in `large_directory`.
async fn assert_large_znodes_become_live(version: &str, large_directory: &str) {
    let server = zookeeper::start(stock_server(version)).await;
    let client = zookeeper::client(&server.connect()).await;
    create_children(&client, "/small", "host-", 5_000, b"10.0.0.1").await;
    put_large(&client, large_directory, 300).await;

    let proxy = MeasuringProxy::start(server.connect()).await;
    let console = proxy.start_console("").await;
    let wait = longest_wait(&client, console.wait_until_live(SCAN_TIMEOUT)).await;
    let large = proxy.replies_above(4 * MIB);
    println!("{version}: a bystander waited for up to {wait:.0?}; replies above 4 MiB: {large:?}");

    assert!(console.cluster_info().await.info.znodes > 5_300);
    assert!(large.len() <= 1, "{large:?}");
    assert!(proxy.replies_above(32 * MIB).is_empty(), "{large:?}");
    assert_eq!(proxy.sessions(), 1);
}

#[tokio::test]
async fn large_znodes_among_small_ones_become_live() {
    assert_large_znodes_become_live("3.9.6", "/small").await;
}

#[tokio::test]
async fn large_znodes_after_small_ones_become_live() {
    assert_large_znodes_become_live("3.9.7", "/shop/models/current").await;
}

#[tokio::test]
async fn one_transaction_of_large_znodes_needs_no_large_reply() {
    let mut options = stock_server("3.9.6");
    options.java.push("-Djute.maxbuffer=70000000".to_owned());
    let server = zookeeper::start(options).await;
    let client = zookeeper::client(&server.connect()).await;
    create_children(&client, "/small", "host-", 5_000, b"10.0.0.1").await;

    let proxy = MeasuringProxy::start(server.connect()).await;
    let console = proxy.start_console("").await;
    console.wait_until_live(TIMEOUT).await;

    // The mirror learns of all these writes at once, as it does after a burst.
    let data = vec![b'x'; 800_000];
    let mut writer = client.new_multi_writer();
    for number in 0..60 {
        let path = format!("/small/host-{number:06}");
        writer.add_set_data(&path, &data, None).unwrap();
    }
    writer.commit().await.unwrap();

    eventually("all writes are mirrored", SCAN_TIMEOUT, async || {
        let children = console.children("/small").await;
        let large = children.iter().filter(|it| it.data_length == 800_000);
        let count = large.count();
        (count == 60).then_some(()).ok_or(count)
    })
    .await;
    let large = proxy.replies_above(4 * MIB);
    assert!(large.len() <= 1, "{large:?}");
    assert!(proxy.replies_above(32 * MIB).is_empty(), "{large:?}");
}

#[tokio::test]
async fn server_with_low_limits_for_multi_reads_is_mirrored() {
    let mut options = zookeeper::version("3.8.8");
    options.java.extend(
        ["maxOps=10", "maxResponseBytes=500000"].map(|it| format!("-Dzookeeper.multiRead.{it}")),
    );
    let server = zookeeper::start(options).await;
    let client = zookeeper::client(&server.connect()).await;
    create_children(&client, "/small", "host-", 500, b"10.0.0.1").await;
    put_large(&client, "/large", 5).await;

    let proxy = MeasuringProxy::start(server.connect()).await;
    let console = proxy.start_console("").await;
    assert!(console.wait_until_live(TIMEOUT).await.info.znodes > 505);
    assert_eq!(proxy.sessions(), 1);
}

#[tokio::test]
async fn listing_above_the_reply_limit_is_named_and_retried() {
    let server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    let prefix = "x".repeat(500);
    create_children(&client, "/long", &prefix, 2_100, b"").await;

    let proxy = MeasuringProxy::start(server.connect()).await;
    let console = proxy.start_console("reply_mib = 1\n").await;
    let cause = eventually("the console has failed", TIMEOUT, async || {
        let info = console.cluster_info().await.info;
        match (info.status, &info.error) {
            (ClusterStatus::Failed, Some(error)) => Ok(error.to_string()),
            _ => Err(info),
        }
    })
    .await;
    assert!(cause.contains("raise `reply_mib`"), "{cause}");
    console.wait_for_log("/long", 1).await;

    for number in 0..100 {
        let path = format!("/long/{prefix}{number:06}");
        client.delete(&path, None).await.unwrap();
    }
    console.wait_until_live(SCAN_TIMEOUT).await;
    assert!(proxy.sessions() <= 4, "{}", proxy.sessions());
}
