//! Export, import into a second ZooKeeper, and export again give the same lines.
//! `ZOOSCOPE_ROUND_TRIP` sets the size of the generated tree.

use harness::console::CLUSTER;
use harness::exact_tree::{ExactTree, ExactZnode, assert_identical};
use harness::operation::{Review, import, transfer, znode_lines};
use harness::requirements::package_file;
use harness::scale::seeded_zookeeper::server_options;
use harness::two_clusters::{OTHER_CLUSTER, TwoClusters};
use harness::wait::env_count;
use harness::zookeeper::{self, PERSISTENT, options};
use serde::Deserialize;
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::Bytes;

/// The console undoes operations on up to this many znodes.
const MAX_UNDO_ZNODES: usize = 100_000;

/// A tree that a real client has left, from the fixtures of the model.
#[derive(Debug, Deserialize)]
struct Recording {
    nodes: Vec<RecordedZnode>,
}

#[derive(Debug, Deserialize)]
struct RecordedZnode {
    path: String,
    data_utf8: Option<String>,
    data_base64: Option<Bytes>,
    #[serde(rename = "ephemeralOwner")]
    owner: String,
    #[serde(rename = "numChildren")]
    children: u32,
    cversion: u32,
}

/// Combines all recorded trees into one, each below a znode named after its file. Ancestors that a
/// recording lacks get null data.
fn recorded_trees() -> ExactTree {
    let fixtures = package_file("../server/crates/model/tests/fixtures");
    let files = ["trees", "not-locks"]
        .into_iter()
        .flat_map(|folder| std::fs::read_dir(fixtures.join(folder)).unwrap());

    let mut tree = ExactTree::new();
    for file in files.map(|file| file.unwrap().path()) {
        let recording: Recording = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
        let top = file.file_stem().unwrap().to_str().unwrap();

        for recorded in recording.nodes {
            let name = format!("/{top}{}", recorded.path);
            for (end, _) in name.match_indices('/') {
                let ancestor = tree.entry(name[..end].to_owned());
                ancestor.or_insert_with(ExactZnode::null);
            }

            let text = recorded.data_utf8.map(|text| Bytes(text.into_bytes()));
            // `cversion` counts creations and deletions of children, and the number of children is
            // their difference. So half of the sum is the number of creations, which is the
            // sequence counter.
            let znode = ExactZnode {
                data: text.or(recorded.data_base64),
                counter: (recorded.cversion + recorded.children) / 2,
                is_ephemeral: recorded.owner != "0x0",
                ..ExactZnode::null()
            };
            tree.insert(name, znode);
        }
    }

    tree
}

/// Creates directories of a thousand znodes, each with different data. In every directory one child
/// is deleted again.
async fn generate(client: &Client, root: &str, znodes: usize) {
    zookeeper::put(client, root, b"").await;
    for directory in 0..znodes / 1_000 {
        let parent = format!("{root}/{directory}");
        let mut writer = client.new_multi_writer();
        writer.add_create(&parent, b"", &PERSISTENT).unwrap();

        for number in 0..1_000 {
            let path = format!("{parent}/{number}");
            // One child has more data than the mirror keeps, a third have binary data, and the rest
            // have text that needs escaping.
            let data = match number {
                7 => path.repeat(500).into_bytes(),
                _ if number % 3 == 0 => [b"\xff\0", path.as_bytes()].concat(),
                _ => format!("\"{path}\"\r\n").into_bytes(),
            };
            writer.add_create(&path, &data, &PERSISTENT).unwrap();
        }

        writer.add_delete(&format!("{parent}/0"), None).unwrap();
        writer.commit().await.unwrap();
    }
}

/// Exports, imports and exports a tree again. Returns the plan of the import, and the number of
/// persistent znodes.
async fn round_trip(clusters: &TwoClusters, root: &str) -> (Review, usize) {
    let console = &clusters.console;
    clusters.wait_for_mirrors().await;
    let file = console.export(OTHER_CLUSTER, root).await;
    let mut expected = znode_lines(&file);
    expected.retain(|line| serde_json::from_str::<Value>(line).unwrap()["session"].is_null());

    let upload = console.upload(file).await;
    let review = console.review(&import(&upload, root, json!({}))).await;
    console.run(&review).await;
    clusters.wait_for_mirrors().await;

    let actual = znode_lines(&console.export(CLUSTER, root).await);
    for (actual, expected) in actual.iter().zip(&expected) {
        assert_eq!(actual, expected);
    }
    assert_eq!(actual.len(), expected.len());
    (review, actual.len())
}

#[tokio::test]
async fn recorded_trees_survive_export_and_import() {
    let clusters = TwoClusters::start(options()).await;
    let mut expected = clusters.other.write("/recorded", &recorded_trees()).await;
    let all = expected.len();
    expected.retain(|_, znode| !znode.is_ephemeral);
    assert!((300..all).contains(&expected.len()), "{all}");

    let (_, znodes) = round_trip(&clusters, "/recorded").await;
    assert_eq!(znodes, expected.len());
    assert_identical(&clusters.own.read("/recorded").await, &expected, "import");
}

#[tokio::test]
async fn generated_tree_survives_export_and_import() {
    let size = env_count("ZOOSCOPE_ROUND_TRIP", 5_000) as usize;
    let clusters = TwoClusters::start(server_options(3_072)).await;
    generate(&clusters.other.client, "/generated", size).await;

    let (review, znodes) = round_trip(&clusters, "/generated").await;
    assert_eq!(znodes, size + 1);
    assert_eq!(review.promises_undo(), znodes <= MAX_UNDO_ZNODES);

    // Above the limit, a tree can still be copied and deleted, but the plans promise no undo.
    let console = &clusters.console;
    let client = &clusters.own.client;
    let missing = MAX_UNDO_ZNODES.saturating_sub(znodes);
    zookeeper::create_children(client, "/generated/more", "n", missing, b"").await;
    clusters.wait_for_mirrors().await;

    let copy = transfer("copy", "/generated", "/copy", json!({"acls": "inherit"}));
    assert!(!console.review(&copy).await.promises_undo());
    let deletion = console.review_deletion("/generated").await;
    assert!(!deletion.promises_undo());

    console.run(&deletion).await;
    assert_eq!(client.check_stat("/generated").await.unwrap(), None);
}
