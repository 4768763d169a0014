//! A tree that does not fit into the console's memory.

use std::error::Error;
use std::time::{Duration, Instant};

use harness::console::CLUSTER;
use harness::scale::memory::{read_peak_kib, wait_for_status};
use harness::scale::seeded_zookeeper::ROOT;
use harness::scale::{SeededZooKeeper, TreeSize};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL};
use harness::{Console, eventually, private};
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::cluster::memory::{AcceptedPatterns, Oversize};
use zooscope_protocol::history::problem::ProblemList;

use super::{NO_MEMORY_REPORT, format_count, format_mebibytes, format_seconds, znode_count};
use crate::table::Row;

const LIMIT_MIB: u64 = 512;
const TIMEOUT: Duration = Duration::from_secs(1_800);
const ZNODES_PER_DIRECTORY: usize = 1_000;
/// ZooKeeper needs about 700 bytes for each of these znodes.
const HEAP_MIB: u32 = 6_144;

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let size = TreeSize {
        directories: 5 * znode_count() / ZNODES_PER_DIRECTORY,
        znodes_per_directory: ZNODES_PER_DIRECTORY,
        data_bytes: 200,
    };
    let seeded = SeededZooKeeper::start(size, HEAP_MIB).await?;

    // The lock is inside the large subtree, so leaving out the whole subtree would also lose the
    // lock.
    let lock = format!("{ROOT}/billing");
    let clients = [seeded.client().await, seeded.client().await];
    zookeeper::put(&clients[0], &lock, b"").await;
    for client in &clients {
        private::contend(client, &lock, &EPHEMERAL_SEQUENTIAL).await;
    }

    // A smaller tree gets a smaller limit.
    let limit_mib = (LIMIT_MIB * size.leaf_count() as u64 / 5_000_000).max(128);
    let connect = seeded.zookeeper.connect();
    let started = Instant::now();
    let console = Console::start_configured(&format!(
        "[limits]\nmemory_mib = {limit_mib}\n[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nadmin = 'off'\n"
    ))
    .await;

    let patterns = wait_for_suggestion(&console).await;
    let suggested_after = started.elapsed();
    let suggestion = patterns.join(", ");

    let url = format!("/cluster-settings/{CLUSTER}/accepted-patterns");
    let accepted = console.post(&url, &AcceptedPatterns { patterns }).await;
    if accepted.status != 204 {
        return Err(accepted.text.into());
    }
    wait_for_status(&console, ClusterStatus::Live, TIMEOUT).await;
    let is_reported = reports_problem(&console, &lock).await;

    let peak_bytes = read_peak_kib(console.pid()).ok_or(NO_MEMORY_REPORT)? * 1_024;
    let count = format_count(size.leaf_count());
    let outcome = if is_reported { "shown" } else { "not shown" };
    Ok(vec![
        Row::new(
            format!("{count} znodes and a memory limit of {limit_mib} MiB: peak memory"),
            format_mebibytes(peak_bytes),
            "below the limit",
            peak_bytes < limit_mib * 1_024 * 1_024,
        ),
        Row::new(
            "the same: a stuck lock, after accepting the suggestion",
            format!(
                "{outcome}; `{suggestion}` was suggested after {}",
                format_seconds(suggested_after)
            ),
            "live and shown",
            is_reported,
        ),
    ])
}

async fn wait_for_suggestion(console: &Console) -> Vec<String> {
    let url = format!("/clusters/{CLUSTER}/oversize");
    eventually("the console has measured the tree", TIMEOUT, async || {
        // Frequent requests would count as the work of the console.
        tokio::time::sleep(Duration::from_millis(500)).await;
        match console.get_json::<Option<Oversize>>(&url).await {
            Some(measured @ Oversize::Measured { .. }) => Ok(measured.suggested_patterns()),
            other => Err(other),
        }
    })
    .await
}

/// Waits up to 90 seconds for a problem at `lock`, and returns whether one appeared. With the
/// default thresholds, a waiter becomes a warning after 30 seconds.
async fn reports_problem(console: &Console, lock: &str) -> bool {
    let url = format!("/clusters/{CLUSTER}/problems?open=true&severity=warn&path={lock}");
    for _ in 0..90 {
        let problems: ProblemList = console.get_json(&url).await;
        if problems.total > 0 && !problems.incomplete {
            return true;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    false
}
