//! Trees with everything that an undo or a copy must keep: null data, ACLs and sequence counters.
//! kazoo reads and writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde::{Deserialize, Serialize};
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::api::ClusterBody;
use zooscope_protocol::{AclEntry, Bytes, ClusterStatus};

use crate::console::CLUSTER;
use crate::zookeeper::{
    self, LONG_SESSION_TIMEOUT, PERSISTENT, PERSISTENT_SEQUENTIAL, create_sequential,
};
use crate::{ApiClient, Peer, eventually, private};

/// The digest credentials of a [`TreeClient`].
pub const OWNER: &str = "app:example";
/// All of ZooKeeper's permissions.
pub const ALL: u32 = 31;

/// How long to wait for the mirror. This is enough for a million znodes.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(300);

/// The znodes of a tree, keyed by their path below its root, such as `/a/b`. The root has the key
/// `""`.
pub type ExactTree = BTreeMap<String, ExactZnode>;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExactZnode {
    /// The data of the znode. `None` stands for null data.
    pub data: Option<Bytes>,
    pub acl: Vec<AclEntry>,
    /// The number of the next sequential child.
    pub counter: u32,
    pub is_ephemeral: bool,
}

impl ExactZnode {
    /// Returns a persistent znode with an open ACL.
    pub fn new(data: impl Into<Vec<u8>>) -> Self {
        Self {
            data: Some(Bytes(data.into())),
            ..Self::null()
        }
    }

    pub fn null() -> Self {
        Self {
            data: None,
            acl: vec![anyone(ALL)],
            counter: 0,
            is_ephemeral: false,
        }
    }

    pub fn with_acl(self, acl: impl Into<Vec<AclEntry>>) -> Self {
        let acl = acl.into();
        Self { acl, ..self }
    }

    pub fn with_counter(self, counter: u32) -> Self {
        Self { counter, ..self }
    }

    pub fn ephemeral(self) -> Self {
        Self {
            is_ephemeral: true,
            ..self
        }
    }
}

/// Shows only the size and the start of the data.
impl fmt::Debug for ExactZnode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let data = self.data.as_ref().map(|Bytes(data)| {
            let start = data[..data.len().min(20)].escape_ascii();
            format!("{} bytes: {start}", data.len())
        });

        f.debug_struct("ExactZnode")
            .field("data", &data)
            .field("acl", &self.acl)
            .field("counter", &self.counter)
            .field("is_ephemeral", &self.is_ephemeral)
            .finish()
    }
}

pub fn exact_tree<'a>(znodes: impl IntoIterator<Item = (&'a str, ExactZnode)>) -> ExactTree {
    let znodes = znodes.into_iter();
    znodes
        .map(|(name, znode)| (name.to_owned(), znode))
        .collect()
}

pub fn anyone(permissions: u32) -> AclEntry {
    AclEntry {
        scheme: "world".to_owned(),
        id: "anyone".to_owned(),
        permissions,
    }
}

/// Returns an ACL entry of the scheme `digest`. `credentials` is `USER:PASSWORD`.
pub fn digest_entry(credentials: &str, permissions: u32) -> AclEntry {
    let (user, _) = credentials.split_once(':').expect("a user and a password");
    let hash = STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, credentials.as_bytes()));

    AclEntry {
        scheme: "digest".to_owned(),
        id: format!("{user}:{hash}"),
        permissions,
    }
}

/// Compares everything, including the counters.
#[track_caller]
pub fn assert_identical(actual: &ExactTree, expected: &ExactTree, what: &str) {
    let names: BTreeSet<&String> = actual.keys().chain(expected.keys()).collect();
    for name in names {
        assert_eq!(actual.get(name), expected.get(name), "{what}: {name:?}");
    }
}

/// Like [`assert_identical`], but sequence counters may be higher, because each child that is
/// created again raises the counter of its parent.
#[track_caller]
pub fn assert_continues(actual: &ExactTree, expected: &ExactTree, what: &str) {
    let mut expected = expected.clone();
    for (name, znode) in &mut expected {
        let counter = actual.get(name).map_or(0, |znode| znode.counter);
        znode.counter = znode.counter.max(counter);
    }

    assert_identical(actual, &expected, what);
}

/// A kazoo client that reads and writes exact trees. It has the credentials [`OWNER`].
#[derive(Debug)]
pub struct TreeClient {
    pub kazoo: Peer,
    pub client: Client,
    cluster: &'static str,
}

impl TreeClient {
    /// Starts a client of the ZooKeeper that the console knows as [`CLUSTER`].
    pub async fn start(connect: &str) -> Self {
        Self::start_for(CLUSTER, connect).await
    }

    /// Starts a client of the ZooKeeper that the console knows as `cluster`.
    pub async fn start_for(cluster: &'static str, connect: &str) -> Self {
        let kazoo = Peer::kazoo(connect).await;
        let session = json!({"do": "client", "client": "trees", "digest": OWNER, "timeout": 30});
        kazoo.command(session).await;

        let client = private::client_with_timeout(connect, LONG_SESSION_TIMEOUT).await;
        zookeeper::put(&client, "/~barrier", b"").await;
        Self {
            kazoo,
            client,
            cluster,
        }
    }

    /// Reads the tree at `root`. The result is empty if `root` does not exist.
    pub async fn read(&self, root: &str) -> ExactTree {
        let command = json!({"do": "read_tree", "client": "trees", "path": root});
        let mut reply = self.kazoo.command(command).await;
        serde_json::from_value(reply["znodes"].take()).expect("a tree")
    }

    /// Creates the tree and the missing parents of `root`. Returns it as stored: no counter is
    /// below the number of children.
    pub async fn write(&self, root: &str, tree: &ExactTree) -> ExactTree {
        let command = json!({"do": "write_tree", "client": "trees", "path": root, "znodes": tree});
        let written = self.kazoo.try_command(command).await;
        written.unwrap_or_else(|error| panic!("{root}: {error}"));

        for (name, znode) in tree.iter().filter(|(_, znode)| znode.counter > 0) {
            self.raise_counter(&format!("{root}{name}"), znode.counter)
                .await;
        }

        self.read(root).await
    }

    /// Raises the sequence counter of a znode to `counter`. ZooKeeper cannot set a counter, so this
    /// creates and deletes a child once for each missing number.
    async fn raise_counter(&self, path: &str, counter: u32) {
        const PAIRS_PER_TRANSACTION: u32 = 2_000;

        let stat = self.client.check_stat(path).await.expect("a reply");
        let stat = stat.expect("the znode exists");
        // The counter is the number of children that were ever created. `cversion` is creations
        // plus deletions, and `num_children` is creations minus deletions, so their sum is twice
        // the counter.
        let current = (stat.cversion + stat.num_children).cast_unsigned() / 2;
        let child = format!("{path}/raise");

        for start in (current..counter).step_by(PAIRS_PER_TRANSACTION as usize) {
            let mut writer = self.client.new_multi_writer();
            for _ in start..counter.min(start + PAIRS_PER_TRANSACTION) {
                let created = writer.add_create(&child, b"", &PERSISTENT);
                created.expect("a valid path");
                writer.add_delete(&child, None).expect("a valid path");
            }
            writer.commit().await.expect("the counter is raised");
        }
    }

    /// Waits until the mirror has all earlier changes. The mirror reads changed znodes in the order
    /// of their paths, so this creates a znode that sorts last and waits for it.
    pub async fn wait_for_mirror(&self, console: &ApiClient) {
        let path = create_sequential(&self.client, &PERSISTENT_SEQUENTIAL, "/~barrier/", b"").await;
        let url = format!("/clusters/{}/children?path={path}", self.cluster);

        eventually("the mirror has caught up", MIRROR_TIMEOUT, async || {
            if console.get(&url).await.status != 200 {
                return Err(None);
            }

            // After very many changes, the mirror scans the tree again.
            let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
            let cluster = clusters.iter().find(|body| body.info.name == self.cluster);
            let status = cluster.map(|body| body.info.status);
            (status == Some(ClusterStatus::Live))
                .then_some(())
                .ok_or(status)
        })
        .await;
    }
}
