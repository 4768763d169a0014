//! Changes without an event, in a tree that is too large to be read all the time. The times in
//! `concepts/mirror.md` are from `ZOOSCOPE_HIDDEN_ZNODES=100000 make soak-hidden-changes`.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use harness::requirements::require;
use harness::scale::seeded_zookeeper::{self, Budget, SeededZooKeeper, TreeSize};
use harness::stream::StreamClient;
use harness::wait::env_count;
use harness::zookeeper::{self, PrivateZooKeeper};
use harness::{Console, TIMEOUT, private};
use tokio::time::{interval, sleep, timeout};
use zookeeper_client::{Client, CreateMode};
use zooscope_protocol::{Content, Node, View, ZnodePath};

const ZNODES_PER_DIRECTORY: usize = 1_000;
const DATA_BYTES: usize = 200;
const STATUS: &str = "/status";
/// The promised times to find a hidden change among a million znodes: first for a leaf, then for a
/// directory on a quiet ensemble, and on a busy one.
const LEAF_LIMIT: Duration = Duration::from_secs(60 * 60);
const QUIET_LIMIT: Duration = Duration::from_secs(200);
const BUSY_LIMIT: Duration = Duration::from_secs(15 * 60);

#[derive(Debug, Clone, Copy)]
enum Change {
    /// A private child of a leaf, in one multi with a visible write.
    ChildOfLeaf,
    /// A private child of a directory, in one multi with a visible write.
    ChildOfDirectory,
    /// A new ACL of a leaf that leaves it readable.
    Acl,
}

struct Scenario {
    seeded: SeededZooKeeper,
    console: Console,
    owner: Client,
    /// The directory of the next change. It is always the one before the directory of the last
    /// change. The console's pass over the tree has just left it, so finding the change takes as
    /// long as possible.
    directory: usize,
}

#[tokio::test]
async fn hidden_changes_are_found_in_time_with_few_reads() {
    let mut scenario = Scenario::start().await;
    let leaves = scenario.seeded.size.leaf_count() as u64;

    // An idle console must not read the tree. The sleep is longer than the pause between two
    // passes, and even the cheapest pass receives 13 bytes for each leaf.
    let before = reply_bytes(&scenario.seeded.zookeeper).await;
    sleep(Duration::from_secs(6)).await;
    let idle = reply_bytes(&scenario.seeded.zookeeper).await;
    assert!(idle - before < leaves, "{} bytes", idle - before);

    scenario.find(Change::ChildOfLeaf, LEAF_LIMIT).await;
    // Any leaf may now have any number of private children, so the console reads each stat instead
    // of listing the leaves together. That must take at most one pass.
    let explained = reply_bytes(&scenario.seeded.zookeeper).await - idle;
    let one_pass = leaves * (DATA_BYTES as u64 + 100);
    assert!(explained < one_pass, "{explained} bytes");
    scenario.find(Change::ChildOfDirectory, QUIET_LIMIT).await;

    let writer = tokio::spawn(write_constantly(scenario.owner.clone()));
    // Restart the console. Otherwise a search that the changes above have started could find the
    // next change by chance.
    scenario.restart_console().await;
    scenario.find(Change::Acl, LEAF_LIMIT).await;
    scenario.find(Change::ChildOfDirectory, BUSY_LIMIT).await;

    assert!(!writer.is_finished());
    writer.abort();
}

impl Scenario {
    async fn start() -> Self {
        let leaves = env_count("ZOOSCOPE_HIDDEN_ZNODES", 8_000);
        let size = TreeSize {
            directories: leaves as usize / ZNODES_PER_DIRECTORY,
            znodes_per_directory: ZNODES_PER_DIRECTORY,
            data_bytes: DATA_BYTES,
        };
        let options = zookeeper::Options {
            heap_mib: 256 + leaves / 1_000,
            ..zookeeper::long_session_options()
        };
        let seeded = require(SeededZooKeeper::start_with(size, options).await);

        let owner = private::client(&seeded.zookeeper.connect()).await;
        zookeeper::put(&owner, STATUS, b"").await;
        Self {
            console: start_console(&seeded).await,
            seeded,
            owner,
            directory: size.directories,
        }
    }

    async fn restart_console(&mut self) {
        self.console.stop().await;
        self.console = start_console(&self.seeded).await;
    }

    /// Makes the change, and waits until the mirror has it. Unlike a request for the znode, the
    /// stream reads nothing from ZooKeeper.
    async fn find(&mut self, change: Change, limit_per_million: Duration) {
        self.directory -= 1;
        let leaf = TreeSize::leaf(self.directory, 0);
        let path = match change {
            Change::ChildOfLeaf => format!("{leaf}/private"),
            Change::ChildOfDirectory => format!("{}/private", TreeSize::directory(self.directory)),
            Change::Acl => leaf,
        };

        let mut stream = StreamClient::open(&self.console).await;
        let view = View::Node {
            path: ZnodePath::parse(&path).unwrap(),
        };
        let id = stream.load(view).await;

        self.make(change, &path).await;
        let made = Instant::now();
        // Either the private child has appeared, or the ACL has its new version.
        let is_changed = |node: &Node| !node.readable || node.stat.aversion == 1;
        let waiting = async {
            while !matches!(stream.content(id), Some(Content::Node(Some(node))) if is_changed(node))
            {
                stream.next().await;
            }
        };

        let millions = self.seeded.size.leaf_count() as f64 / 1e6;
        let limit = limit_per_million.mul_f64(millions) + TIMEOUT;
        let found = timeout(limit, waiting).await;
        found.unwrap_or_else(|_| panic!("not within {limit:?}: {change:?} of {path}"));
        println!("{change:?}: {:.1?} of {limit:.0?}", made.elapsed());
    }

    async fn make(&self, change: Change, path: &str) {
        match change {
            Change::Acl => private::loosen(&self.owner, path).await,
            Change::ChildOfLeaf | Change::ChildOfDirectory => {
                let secret = private::options(CreateMode::Persistent);
                let mut multi = self.owner.new_multi_writer();
                multi.add_set_data(STATUS, b"visible", None).unwrap();
                multi.add_create(path, b"", &secret).unwrap();
                multi.commit().await.unwrap();
            }
        }
    }
}

async fn start_console(seeded: &SeededZooKeeper) -> Console {
    let console = seeded_zookeeper::console(&seeded.zookeeper.connect(), Budget::Default).await;
    console.wait_until_live(Duration::from_secs(300)).await;
    console
}

/// Makes a thousand writes a second that the console can see.
async fn write_constantly(client: Client) {
    let mut ticks = interval(Duration::from_millis(50));
    loop {
        ticks.tick().await;
        let writes = (0..50).map(|_| client.set_data(STATUS, b"visible", None));
        try_join_all(writes).await.unwrap();
    }
}

async fn reply_bytes(server: &PrivateZooKeeper) -> u64 {
    let answer = server.four_letter_word("mntr").await.unwrap();
    let mut lines = answer.lines();
    let bytes = lines.find_map(|line| line.strip_prefix("zk_response_bytes\t"));
    bytes.unwrap().parse().unwrap()
}
