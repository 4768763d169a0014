//! A ZooKeeper with a large tree.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream;
use zookeeper_client::Client;

use crate::console::CLUSTER;
use crate::zookeeper::{Error, Options, PERSISTENT, PrivateZooKeeper};
use crate::{Console, Fixture, TIMEOUT};

pub const ROOT: &str = "/tree";
/// The number of writes in one transaction.
const BATCH_SIZE: usize = 1_000;
const SESSIONS: usize = 2;
const IN_FLIGHT_PER_SESSION: usize = 3;

/// The size of the tree: the number of directories below [`ROOT`], and of znodes in each.
#[derive(Debug, Clone, Copy)]
pub struct TreeSize {
    pub directories: usize,
    pub znodes_per_directory: usize,
    pub data_bytes: usize,
}

#[derive(Debug)]
pub struct SeededZooKeeper {
    pub zookeeper: PrivateZooKeeper,
    pub size: TreeSize,
}

/// How fast the console may read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Budget {
    Default,
    Unlimited,
}

impl TreeSize {
    /// Returns the number of znodes, without the directories.
    pub fn leaf_count(&self) -> usize {
        self.directories * self.znodes_per_directory
    }

    pub fn directory(number: usize) -> String {
        format!("{ROOT}/d{number:04}")
    }

    pub fn leaf(directory: usize, number: usize) -> String {
        format!("{ROOT}/d{directory:04}/n{number:07}")
    }
}

/// Returns the options of a server that uses Java's default garbage collector, like one in
/// production. Only the benchmarks, which are release builds, also enable Java's optimising
/// compiler: a test ends before that pays off.
pub fn server_options(heap_mib: u32) -> Options {
    let mut java = vec!["-XX:-UseSerialGC", "-XX:+UseG1GC"];
    if !cfg!(debug_assertions) {
        java.push("-XX:TieredStopAtLevel=4");
    }

    Options {
        heap_mib,
        // This tick allows session timeouts of up to one minute, so that sessions survive on a busy
        // machine.
        tick_ms: 3_000,
        java: java.into_iter().map(str::to_owned).collect(),
        // Avoid snapshots during a measurement.
        extra: ["snapCount=100000000", "preAllocSize=65536"]
            .map(str::to_owned)
            .to_vec(),
        ..crate::zookeeper::options()
    }
}

impl SeededZooKeeper {
    pub async fn start(size: TreeSize, heap_mib: u32) -> Result<Self, Error> {
        Self::start_with(size, server_options(heap_mib)).await
    }

    pub async fn start_with(size: TreeSize, options: Options) -> Result<Self, Error> {
        let zookeeper = PrivateZooKeeper::start(options).await?;
        let seeded = Self { zookeeper, size };
        let client = seeded.client().await;
        let mut paths = vec![ROOT.to_owned()];
        paths.extend((0..size.directories).map(TreeSize::directory));
        for batch in paths.chunks(BATCH_SIZE) {
            create(&client, batch, b"").await;
        }

        let data = vec![b'x'; size.data_bytes];
        seeded
            .in_batches(0, async |client, paths| create(client, &paths, &data).await)
            .await;
        Ok(seeded)
    }

    /// Deletes all znodes of each directory except the first `kept`.
    pub async fn delete_all_but(&self, kept: usize) {
        self.in_batches(kept, async |client, paths| {
            let mut writer = client.new_multi_writer();
            paths
                .iter()
                .for_each(|path| writer.add_delete(path, None).expect("a valid path"));
            writer.commit().await.expect("a batch of znodes is deleted");
        })
        .await;
    }

    pub async fn client(&self) -> Client {
        client(&self.zookeeper.connect()).await
    }

    /// Starts a console for this server, without waiting for its mirror to be live.
    pub async fn console(&self, budget: Budget) -> Console {
        console(&self.zookeeper.connect(), budget).await
    }

    /// Writes all leaves but the first `skipped` of each directory.
    async fn in_batches(&self, skipped: usize, write: impl AsyncFn(&Client, Vec<String>)) {
        let mut clients = Vec::new();
        for _ in 0..SESSIONS {
            clients.push(self.client().await);
        }

        let leaves = (0..self.size.directories).flat_map(|directory| {
            (skipped..self.size.znodes_per_directory)
                .map(move |number| TreeSize::leaf(directory, number))
        });

        let clients = &clients;
        let write = &write;
        stream::iter(leaves)
            .chunks(BATCH_SIZE)
            .enumerate()
            .map(|(number, paths)| async move { write(&clients[number % clients.len()], paths).await })
            .buffer_unordered(SESSIONS * IN_FLIGHT_PER_SESSION)
            .for_each(async |()| {})
            .await;
    }
}

/// Connects a client with a long session timeout.
pub async fn client(connect: &str) -> Client {
    let connector = Client::connector().with_session_timeout(Duration::from_secs(60));
    connector
        .connect(connect)
        .await
        .expect("a client connects to the measured ZooKeeper")
}

/// An empty ZooKeeper with a console whose mirror is live.
pub async fn start_empty() -> Result<Fixture, Error> {
    let zookeeper = PrivateZooKeeper::start(server_options(1_024)).await?;
    let console = console(&zookeeper.connect(), Budget::Default).await;
    console.wait_until_live(TIMEOUT).await;
    Ok(Fixture { console, zookeeper })
}

/// Starts a console with this budget, without waiting for its mirror to be live.
pub async fn console(connect: &str, budget: Budget) -> Console {
    let budget = match budget {
        Budget::Default => String::new(),
        Budget::Unlimited => format!(
            "requests_per_second = {0}\nkib_per_second = {0}\n",
            u32::MAX
        ),
    };

    let cluster =
        format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nadmin = 'off'\n");
    Console::start_configured(&format!("{cluster}{budget}")).await
}

async fn create(client: &Client, paths: &[String], data: &[u8]) {
    let mut writer = client.new_multi_writer();
    for path in paths {
        writer
            .add_create(path, data, &PERSISTENT)
            .expect("a valid path");
    }
    writer.commit().await.expect("a batch of znodes is created");
}
