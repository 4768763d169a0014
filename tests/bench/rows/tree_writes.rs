//! Measurements of deleting, restoring, importing, copying and comparing large trees.

use std::error::Error;
use std::time::{Duration, Instant};

use harness::console::CLUSTER;
use harness::scale::seeded_zookeeper::{Budget, ROOT, SeededZooKeeper, TreeSize};
use harness::scale::{scan, tree_writes};
use harness::two_clusters::{self, OTHER_CLUSTER};
use zooscope_protocol::tree::compare::{Comparison, ComparisonCounts};

use super::tree::{BYTES_PER_ZNODE, SCAN_TIMEOUT, SCANS, duration_row};
use super::{format_count, format_seconds, znode_count};
use crate::table::Row;

/// The number of directories. With 812 children each and one parent, the tree has exactly 100,000
/// znodes, which is the limit of an undo.
const DIRECTORIES: usize = 123;
const MIRROR_COSTS: &str = "The mirror reads each new znode on the same two cores, and a job waits for it. The reference does neither.";
const COPY_COSTS: &str =
    "A copy has the costs of an import, and also reads each source again before its batch.";

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    // The tree has a tenth of the usual number of znodes. Each directory counts as one of them, so
    // it gets one child fewer.
    let size = TreeSize {
        directories: DIRECTORIES,
        znodes_per_directory: (znode_count() / 10 / DIRECTORIES).max(2) - 1,
        data_bytes: BYTES_PER_ZNODE,
    };
    let seeded = SeededZooKeeper::start(size, 2_048).await?;
    let times = tree_writes::measure(&seeded).await;

    let count = format_count(size.leaf_count() + DIRECTORIES + 1);
    let row = |operation: &str, name: &str, took, reference, max_ratio| {
        let what = format!("{operation} of {count} znodes; against {name}");
        duration_row(what, took, reference, max_ratio, format_seconds)
    };
    let plain_row = |operation, took| {
        row(
            operation,
            "plain transactions",
            took,
            times.plain_creates,
            3.5,
        )
        .into_limit(MIRROR_COSTS)
    };

    Ok(vec![
        row(
            "delete",
            "`zkCli deleteall`",
            times.delete,
            times.delete_all,
            1.0,
        ),
        plain_row("undo of the delete", times.undo),
        plain_row("import", times.import),
        row(
            "copy",
            "plain transactions",
            times.copy,
            times.plain_creates,
            4.0,
        )
        .into_limit(COPY_COSTS),
        row(
            "copy with the ACLs",
            "plain transactions and a `getACL` for each",
            times.copy_with_acls,
            times.plain_creates + times.acl_reads,
            2.0,
        )
        .into_limit(MIRROR_COSTS),
    ])
}

/// Compares two mirrors of the same ZooKeeper.
pub(super) async fn comparison_row(seeded: &SeededZooKeeper, count: &str) -> Row {
    let mut scanned = Duration::MAX;
    for _ in 0..SCANS {
        let scan = scan::measure(seeded, Budget::Default, SCAN_TIMEOUT).await;
        scanned = scanned.min(scan.scan_duration);
    }

    let connect = seeded.zookeeper.connect();
    let console = two_clusters::start_console(&connect, &connect).await;
    two_clusters::wait_until_all_live(&console, SCAN_TIMEOUT).await;

    let query = format!("path={ROOT}&source={ROOT}&source_cluster={OTHER_CLUSTER}&acl=false");
    let url = format!("/clusters/{CLUSTER}/compare?{query}");
    let equal = ComparisonCounts {
        same: (seeded.size.leaf_count() + seeded.size.directories + 1) as u64,
        ..ComparisonCounts::default()
    };

    let mut compared = Duration::MAX;
    for _ in 0..SCANS {
        let start = Instant::now();
        let comparison: Comparison = console.get_json(&url).await;
        compared = compared.min(start.elapsed());
        assert_eq!(comparison.counts, equal);
    }

    let what = format!("comparison of two equal mirrors of {count} znodes; against one scan");
    duration_row(what, compared, scanned, 1.0, format_seconds)
}
