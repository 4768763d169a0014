//! Runs two SolrCloud nodes beside a console with default thresholds, and compares the console with
//! Solr's Collections API.

use std::time::Duration;

use harness::service::unused_port;
use harness::zookeeper::{self, Options};
use harness::{Fixture, HTTP, Peer, eventually};
use serde_json::{Value, json};
use zookeeper_client::Client;

use crate::judge::{Judge, Verdict};

const ROOT: &str = "/search";
const OVERSEER_ELECTION: &str = "/search/overseer_elect";
const SHARD_ELECTION: &str = "/search/collections/books/leader_elect/shard1";
const SHARDS: [&str; 2] = ["shard1", "shard2"];

/// Solr is slow to start and to recover on a busy machine.
const SOLR_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a healthy state is observed, to show that the console raises no false alarm. It could
/// mistake a standby, which waits in an election by design, for a blocked waiter. Or it could
/// report that the leader that Solr publishes in a znode is not the election's first candidate. The
/// console reports such problems only after a delay (30 s for the latter), so this is longer.
const OBSERVATION: Duration = Duration::from_secs(35);

#[tokio::test]
async fn solr_is_judged_correctly() {
    // Solr asks for sessions of 30 s.
    let options = Options {
        tick_ms: 2_000,
        ..zookeeper::options()
    };
    let fixture = Fixture::start_with(options, "").await;
    let client = fixture.client().await;
    upload_configuration(&client).await;

    let folder = tempfile::tempdir().unwrap();
    let connect = format!("{}{ROOT}", fixture.zookeeper.connect());
    let solr = Solr {
        peer: Peer::solr(&connect, folder.path()).await,
        nodes: [Node(unused_port()), Node(unused_port())],
    };
    let judge = Judge::start("Solr", &fixture.console);

    let spread_leaders = async {
        solr.start_with_spread_leaders().await;
        judge.observe(OBSERVATION).await;
        solr.wait_until_healthy().await;
    };
    judge
        .expect_silence("each node leads a shard", ROOT, spread_leaders)
        .await;

    let rolling_restart = async {
        solr.restart_each_node().await;
        judge.observe(OBSERVATION).await;
        solr.wait_until_healthy().await;
    };
    judge
        .expect_silence("rolling restart", ROOT, rolling_restart)
        .await;

    tokio::join!(
        overseer_loses_its_candidate(&solr, &client, &judge),
        shard_leader_loses_its_candidate(&solr, &client, &judge),
    );

    fixture.console.assert_no_panic();
    judge.finish();
}

/// The old overseer keeps working, and the next candidate cannot take over.
async fn overseer_loses_its_candidate(solr: &Solr, client: &Client, judge: &Judge) {
    let overseer = solr.overseer().await;
    delete_first_candidate(client, OVERSEER_ELECTION).await;

    let trial = "the overseer is not the first candidate";
    let verdict = Verdict::of("published_leader_differs");
    judge
        .expect_problem(trial, OVERSEER_ELECTION, verdict)
        .await;

    assert_eq!(solr.overseer().await, overseer);
    let first = first_candidate(client, OVERSEER_ELECTION).await;
    assert!(!first.contains(&overseer), "{first}");
}

async fn shard_leader_loses_its_candidate(solr: &Solr, client: &Client, judge: &Judge) {
    delete_first_candidate(client, SHARD_ELECTION).await;

    let trial = "a shard has no leader";
    let verdict = Verdict::of("published_leader_differs");
    judge.expect_problem(trial, SHARD_ELECTION, verdict).await;

    eventually("Solr reports the shard as red", SOLR_TIMEOUT, async || {
        let books = solr.nodes[0].collection().await?;
        let is_red = books["shards"]["shard1"]["health"] == "RED";
        is_red.then_some(()).ok_or(books.to_string())
    })
    .await;
}

async fn upload_configuration(client: &Client) {
    let files = [
        ("schema.xml", include_str!("../peers/solr/schema.xml")),
        (
            "solrconfig.xml",
            include_str!("../peers/solr/solrconfig.xml"),
        ),
    ];
    for (name, text) in files {
        let path = format!("{ROOT}/configs/books/{name}");
        zookeeper::put(client, &path, text.as_bytes()).await;
    }
}

/// The path of the candidate with the lowest sequence number.
async fn first_candidate(client: &Client, election: &str) -> String {
    let directory = format!("{election}/election");
    let names = client.list_children(&directory).await.unwrap();

    let first = names.iter().min_by_key(|name| name.rsplit('_').next());
    format!("{directory}/{}", first.expect("a candidate"))
}

async fn delete_first_candidate(client: &Client, election: &str) {
    let candidate = first_candidate(client, election).await;
    client.delete(&candidate, None).await.unwrap();
}

struct Solr {
    peer: Peer,
    nodes: [Node; 2],
}

/// A Solr node, identified by its port.
#[derive(Clone, Copy)]
struct Node(u16);

impl Solr {
    /// Each node leads one shard of `books`, and has a second replica of the other.
    async fn start_with_spread_leaders(&self) {
        let [first, second] = self.nodes;
        for node in self.nodes {
            self.control("start", node).await;
        }

        let create =
            "CREATE&name=books&numShards=2&collection.configName=books&createNodeSet=EMPTY";
        first.admin(create).await.unwrap();

        // The first replica of a shard leads it.
        for nodes in [[first, second], [second, first]] {
            for (shard, node) in SHARDS.into_iter().zip(nodes) {
                let name = node.name();
                let add = format!("ADDREPLICA&collection=books&shard={shard}&node={name}");
                first.admin(&add).await.unwrap();
            }
        }

        self.wait_until_healthy().await;
        assert_eq!(first.leaders().await.unwrap(), self.nodes.map(Node::name));
    }

    async fn restart_each_node(&self) {
        let [first, second] = self.nodes;
        for (node, other) in [(first, second), (second, first)] {
            self.control("stop", node).await;
            eventually("the other node leads", SOLR_TIMEOUT, async || {
                let leaders = other.leaders().await?;
                let leads_all = leaders == [other.name(), other.name()];
                leads_all.then_some(()).ok_or(leaders.join(", "))
            })
            .await;

            self.control("start", node).await;
            self.wait_until_healthy().await;
        }
    }

    async fn control(&self, verb: &str, Node(port): Node) {
        self.peer.command(json!({"do": verb, "port": port})).await;
    }

    /// Waits until Solr reports the health as green: each shard has a leader, and all its replicas
    /// are active.
    async fn wait_until_healthy(&self) {
        for node in self.nodes {
            eventually("Solr reports green", SOLR_TIMEOUT, async || {
                let books = node.collection().await?;
                let is_green = books["health"] == "GREEN";
                is_green.then_some(()).ok_or(books.to_string())
            })
            .await;
        }
    }

    async fn overseer(&self) -> String {
        let status = self.nodes[0].admin("OVERSEERSTATUS").await.unwrap();
        status["leader"].as_str().expect("a node").to_owned()
    }
}

impl Node {
    fn name(self) -> String {
        format!("127.0.0.1:{}_solr", self.0)
    }

    /// Calls the Collections API. `action` is the name of the action, followed by its query
    /// parameters. The error contains Solr's response.
    async fn admin(self, action: &str) -> Result<Value, String> {
        let url = format!(
            "http://127.0.0.1:{}/solr/admin/collections?action={action}",
            self.0
        );
        let response = HTTP.get(url).timeout(SOLR_TIMEOUT).send().await;
        let response = response.map_err(|error| error.to_string())?;

        let is_success = response.status().is_success();
        let text = response.text().await.map_err(|error| error.to_string())?;
        match serde_json::from_str(&text) {
            Ok(answer) if is_success => Ok(answer),
            _ => Err(text),
        }
    }

    async fn collection(self) -> Result<Value, String> {
        let mut status = self.admin("CLUSTERSTATUS").await?;
        Ok(status["cluster"]["collections"]["books"].take())
    }

    /// The names of the nodes that lead [`SHARDS`]. A shard without a leader is left out.
    async fn leaders(self) -> Result<Vec<String>, String> {
        let books = self.collection().await?;

        let leader_of = |shard: &str| {
            let mut replicas = books["shards"][shard]["replicas"].as_object()?.values();
            let leader = replicas.find(|replica| replica["leader"] == "true")?;
            leader["node_name"].as_str().map(str::to_owned)
        };
        Ok(SHARDS.into_iter().filter_map(leader_of).collect())
    }
}
