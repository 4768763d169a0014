//! Tests that producers, consumers and contenders of kazoo and Curator continue in the right order
//! after an undo, and after a copy to another ZooKeeper.

use std::collections::BTreeSet;
use std::ops::Range;

use harness::exact_tree::TreeClient;
use harness::operation::transfer_from_other;
use harness::two_clusters::TwoClusters;
use harness::zookeeper::{self, options, wait_for_children};
use harness::{Fixture, ObjectState, Peer};
use serde_json::json;
use zookeeper_client::Client;

/// The number of items that are consumed first. It exceeds the number that remain, so a sequence
/// counter that restarted at zero would sort new items before the old ones.
const CONSUMED: usize = 8;
const LEFT: usize = 3;
const ADDED: usize = 3;
/// How often the lock was acquired before.
const TURNS: usize = 4;

/// The clients of one library on one ZooKeeper.
#[derive(Debug)]
struct Application<'a> {
    peer: Peer,
    observer: &'a Client,
}

impl<'a> Application<'a> {
    async fn start_both(connect: &str, observer: &'a Client) -> [Self; 2] {
        let peers = tokio::join!(Peer::kazoo(connect), Peer::curator(connect));
        [peers.0, peers.1].map(|peer| Self { peer, observer })
    }

    fn queue_kinds(&self) -> &'static [&'static str] {
        match self.peer.library {
            "kazoo" => &["Queue", "LockingQueue"],
            _ => &["DistributedQueue", "SimpleDistributedQueue"],
        }
    }

    fn lock_kind(&self) -> &'static str {
        match self.peer.library {
            "kazoo" => "Lock",
            _ => "InterProcessMutex",
        }
    }

    fn path(kind: &str) -> String {
        format!("/app/{kind}")
    }

    fn item_directory(kind: &str) -> String {
        let entries = if kind == "LockingQueue" {
            "/entries"
        } else {
            ""
        };
        Self::path(kind) + entries
    }

    async fn end(&self, client: &str) {
        let command = json!({"do": "end", "client": client});
        self.peer.command(command).await;
    }

    /// `depth` is the number of items that the queue has already.
    async fn produce(&self, kind: &str, numbers: Range<usize>, depth: usize) {
        let peer = &self.peer;
        peer.create_client("producer", kind, &Self::path(kind), json!({}))
            .await;

        for (index, number) in numbers.enumerate() {
            peer.put("producer", &number.to_string()).await;
            // Curator adds items in the background.
            let directory = Self::item_directory(kind);
            wait_for_children(self.observer, &directory, depth + index + 1).await;
        }
        self.end("producer").await;
    }

    /// Consumes a queue, and asserts that it has exactly these items, in this order.
    async fn consume(&self, kind: &str, numbers: Range<usize>) {
        let peer = &self.peer;
        let options = json!({"consumes": true});
        peer.create_client("consumer", kind, &Self::path(kind), options)
            .await;

        for number in numbers {
            assert_eq!(peer.take("consumer").await, number.to_string(), "{kind}");
            if kind == "LockingQueue" {
                assert!(peer.finish("consumer").await);
            }
        }

        wait_for_children(self.observer, &Self::item_directory(kind), 0).await;
        self.end("consumer").await;
    }

    /// Leaves items in the queues, and a client that holds the lock.
    async fn begin(&self) {
        for kind in self.queue_kinds() {
            // Curator would create a container, which ZooKeeper may delete while it is empty.
            zookeeper::put(self.observer, &Self::path(kind), b"").await;
            self.produce(kind, 0..CONSUMED, 0).await;
            self.consume(kind, 0..CONSUMED).await;
            self.produce(kind, CONSUMED..CONSUMED + LEFT, 0).await;
        }

        let peer = &self.peer;
        let lock = Self::path(self.lock_kind());
        zookeeper::put(self.observer, &lock, b"").await;
        peer.create_client("holder", self.lock_kind(), &lock, json!({}))
            .await;

        for _ in 1..TURNS {
            peer.hold("holder").await;
            peer.release("holder").await.unwrap();
        }
        peer.hold("holder").await;
    }

    /// Continues after [`Self::begin`] on the restored or copied znodes. Asserts that new items
    /// come after the old ones, and that the sequence numbers of the lock continue.
    async fn go_on(&self) {
        let next = CONSUMED + LEFT;
        for kind in self.queue_kinds() {
            self.produce(kind, next..next + ADDED, LEFT).await;
            self.consume(kind, CONSUMED..next + ADDED).await;
        }

        let peer = &self.peer;
        let lock = Self::path(self.lock_kind());
        for name in ["first", "second"] {
            peer.create_client(name, self.lock_kind(), &lock, json!({}))
                .await;
        }
        peer.queue_up(self.observer, &lock, &["first", "second"])
            .await;

        // Applications use these numbers as fencing tokens.
        let names = wait_for_children(self.observer, &lock, 2).await;
        let number = |name: &String| name[name.len() - 10..].parse::<usize>().unwrap();
        let numbers: BTreeSet<usize> = names.iter().map(number).collect();
        assert_eq!(numbers, BTreeSet::from([TURNS, TURNS + 1]), "{lock}");

        peer.wait_for_state("second", ObjectState::Waiting).await;
        peer.release("first").await.unwrap();
        peer.wait_for_state("second", ObjectState::Holding).await;
    }
}

#[tokio::test]
async fn clients_go_on_in_order_after_undo() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let connect = fixture.zookeeper.connect();
    let trees = TreeClient::start(&connect).await;
    let applications = Application::start_both(&connect, &trees.client).await;
    for application in &applications {
        application.begin().await;
        application.end("holder").await;
    }

    trees.wait_for_mirror(console).await;
    let deletion = console.review_deletion("/app").await;
    assert!(deletion.promises_undo());
    let undo = console.run(&deletion).await;
    assert!(trees.read("/app").await.is_empty());

    trees.wait_for_mirror(console).await;
    console.perform(&undo).await;
    for application in &applications {
        application.go_on().await;
    }
}

#[tokio::test]
async fn clients_go_on_in_order_after_copy_to_other_cluster() {
    let clusters = TwoClusters::start(options()).await;
    let source = clusters.other_server.connect();
    let old = Application::start_both(&source, &clusters.other.client).await;
    for application in &old {
        application.begin().await;
    }

    // The locks are held at the source. Their holders must not block the target.
    clusters.wait_for_mirrors().await;
    let copy = transfer_from_other("copy", "/app", "/app");
    clusters.console.perform(&copy).await;

    let target = clusters.own_server.connect();
    for application in Application::start_both(&target, &clusters.own.client).await {
        application.go_on().await;
    }
}
