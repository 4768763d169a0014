//! Measures the deletion, undo, import and copy of a large tree. The reference is the same work
//! done by a plain client, while the console keeps mirroring.

use std::process::Stdio;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::Action;

use super::seeded_zookeeper::{Budget, ROOT, SeededZooKeeper, TreeSize};
use crate::console::CLUSTER;
use crate::operation::{import, transfer};
use crate::peers::java::java_command;
use crate::requirements::{require, zookeeper_home};
use crate::zookeeper::{PERSISTENT, PERSISTENT_SEQUENTIAL};
use crate::{Console, eventually};

const COPY: &str = "/copy";
/// The numbers of writes per transaction that the reference tries. ZooKeeper 3.9.5 is about equally
/// fast with these, and needs twice as long with 50 or 100.
const BATCH_SIZES: [usize; 3] = [1_000, 2_500, 5_000];
const ACL_READS_IN_FLIGHT: usize = 1_000;
const ROUNDS: usize = 2;
const MIRROR_TIMEOUT: Duration = Duration::from_secs(300);

/// The fastest time for each kind of work. The console's times count from the request for the plan
/// to the end of the job.
#[derive(Debug)]
pub struct WriteTimes {
    pub delete: Duration,
    pub undo: Duration,
    pub import: Duration,
    /// The time of a copy with `acls: inherit`.
    pub copy: Duration,
    pub copy_with_acls: Duration,
    /// The time of `zkCli deleteall`, from the start of its process to its exit.
    pub delete_all: Duration,
    /// The time to create the tree with a plain client, in sequential transactions of the best
    /// size.
    pub plain_creates: Duration,
    /// The time to send one pipelined `getACL` for each znode.
    pub acl_reads: Duration,
}

#[derive(Debug)]
struct Bench<'a> {
    seeded: &'a SeededZooKeeper,
    console: Console,
    client: Client,
}

pub async fn measure(seeded: &SeededZooKeeper) -> WriteTimes {
    let console = seeded.console(Budget::Default).await;
    console.wait_until_live(MIRROR_TIMEOUT).await;
    let bench = Bench {
        seeded,
        console,
        client: seeded.client().await,
    };

    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push(bench.round().await);
    }

    let fastest =
        |time: fn(&WriteTimes) -> Duration| rounds.iter().map(time).min().expect("a round");
    WriteTimes {
        delete: fastest(|times| times.delete),
        undo: fastest(|times| times.undo),
        import: fastest(|times| times.import),
        copy: fastest(|times| times.copy),
        copy_with_acls: fastest(|times| times.copy_with_acls),
        delete_all: fastest(|times| times.delete_all),
        plain_creates: fastest(|times| times.plain_creates),
        acl_reads: fastest(|times| times.acl_reads),
    }
}

impl Bench<'_> {
    async fn round(&self) -> WriteTimes {
        let console = &self.console;
        let mut plain_creates = Duration::MAX;
        for batch_size in BATCH_SIZES {
            plain_creates = plain_creates.min(self.create_copy(batch_size).await);
            self.remove_copy().await;
        }

        self.create_copy(BATCH_SIZES[0]).await;
        let delete_all = self.delete_copy().await;

        let deletion = Action::DeleteTree(console.wait_for_target(ROOT).await);
        let (delete, request) = self.time(&json!(deletion)).await;
        self.wait_for_trees(0).await;
        let (undo, _) = self.time(&request).await;
        self.wait_for_trees(1).await;

        let inherit = json!({"acls": "inherit"});
        let upload = console.upload(console.export(CLUSTER, ROOT).await).await;
        WriteTimes {
            delete,
            undo,
            import: self.time_copy(import(&upload, COPY, inherit.clone())).await,
            copy: self.time_copy(transfer("copy", ROOT, COPY, inherit)).await,
            copy_with_acls: self
                .time_copy(transfer("copy", ROOT, COPY, json!({})))
                .await,
            delete_all,
            plain_creates,
            acl_reads: self.read_acls().await,
        }
    }

    /// Plans and runs a request. Returns how long that took, and the request for its undo.
    async fn time(&self, request: &Value) -> (Duration, Value) {
        let start = Instant::now();
        let undo = self.console.perform(request).await;
        (start.elapsed(), undo)
    }

    async fn time_copy(&self, request: Value) -> Duration {
        let (took, _) = self.time(&request).await;
        self.remove_copy().await;
        took
    }

    async fn remove_copy(&self) {
        self.wait_for_trees(2).await;
        for batch in self.paths(COPY).rchunks(BATCH_SIZES[0]) {
            let mut writer = self.client.new_multi_writer();
            for path in batch.iter().rev() {
                writer.add_delete(path, None).expect("a valid path");
            }
            writer.commit().await.expect("a batch of znodes is deleted");
        }
        self.wait_for_trees(1).await;
    }

    /// Lists the paths of the tree at `root`, parents before their children.
    fn paths(&self, root: &str) -> Vec<String> {
        let size = self.seeded.size;
        let directories = (0..size.directories).map(TreeSize::directory);
        let leaves = (0..size.directories).flat_map(|directory| {
            (0..size.znodes_per_directory).map(move |number| TreeSize::leaf(directory, number))
        });

        let paths = [ROOT.to_owned()]
            .into_iter()
            .chain(directories)
            .chain(leaves);
        paths.map(|path| path.replacen(ROOT, root, 1)).collect()
    }

    async fn create_copy(&self, batch_size: usize) -> Duration {
        let paths = self.paths(COPY);
        let data = vec![b'x'; self.seeded.size.data_bytes];

        let start = Instant::now();
        for batch in paths.chunks(batch_size) {
            let mut writer = self.client.new_multi_writer();
            for path in batch {
                let created = writer.add_create(path, &data, &PERSISTENT);
                created.expect("a valid path");
            }
            writer.commit().await.expect("a batch of znodes is created");
        }
        start.elapsed()
    }

    async fn read_acls(&self) -> Duration {
        let paths = self.paths(ROOT);

        let start = Instant::now();
        stream::iter(&paths)
            .map(|path| self.client.get_acl(path))
            .buffered(ACL_READS_IN_FLIGHT)
            .for_each(async |acl| drop(acl.expect("an ACL")))
            .await;
        start.elapsed()
    }

    /// Runs `zkCli deleteall` when the mirror shows the whole copy.
    async fn delete_copy(&self) -> Duration {
        self.wait_for_trees(2).await;
        let class_path = zookeeper_home().join("lib/*").into_os_string();
        let mut command = require(java_command(&class_path));
        command
            .args(["org.apache.zookeeper.ZooKeeperMain", "-server"])
            .args([&self.seeded.zookeeper.connect(), "deleteall", COPY])
            .stdin(Stdio::null());

        let start = Instant::now();
        let output = tokio::process::Command::from(command).output().await;
        let took = start.elapsed();

        let output = output.expect("zkCli starts");
        assert!(output.status.success(), "{output:?}");
        self.wait_for_trees(1).await;
        took
    }

    /// Waits until the mirror has this many trees of the measured size.
    async fn wait_for_trees(&self, trees: u64) {
        let size = self.seeded.size;
        let each = (size.leaf_count() + size.directories + 1) as u64;

        // The mirror reads changed paths in order, so it shows this one last.
        let created = self.client.create("/~", b"", &PERSISTENT_SEQUENTIAL).await;
        let last = format!("~{}", created.expect("a znode is created").1);

        eventually("the mirror has caught up", MIRROR_TIMEOUT, async || {
            let tops = self.console.children("/").await;
            let measured = tops
                .iter()
                .filter(|top| [&ROOT[1..], &COPY[1..]].contains(&&*top.name));
            let znodes: u64 = measured.map(|top| top.descendants + 1).sum();

            let status = self.console.cluster_info().await.info.status;
            let has_last = tops.iter().any(|top| top.name == last);
            let is_ready = has_last && znodes == trees * each && status.allows_actions();
            is_ready.then_some(()).ok_or((status, znodes))
        })
        .await;
    }
}
