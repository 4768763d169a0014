//! The rows of the table.

mod change;
mod screens;
mod stream;
mod tree;

use std::error::Error;
use std::time::Duration;

use harness::wait;

use crate::table::Row;

/// In the order in which they are measured.
pub(crate) const ROWS: [&str; 14] = [
    "screens",
    "caches",
    "directory",
    "command",
    "latency",
    "recorder",
    "writes",
    "browsers",
    "change",
    "scan",
    "rescan",
    "search",
    "impact",
    "memory",
];
/// With this argument the program reads a tree and exits: the reference for a scan.
pub(crate) const WALK_COMMAND: &str = "walk-a-tree";

const NO_MEMORY_REPORT: &str = "the operating system does not report memory";

/// Measures the selected rows, or all, and prints each when it is ready.
pub(crate) async fn measure(wanted: &[String]) -> Result<Vec<Row>, Box<dyn Error>> {
    let is_wanted = |name: &str| wanted.is_empty() || wanted.iter().any(|row| row == name);
    let mut rows = Vec::new();
    let mut found = |more: Vec<Row>| {
        print!("{}", crate::table::plain(&more));
        rows.extend(more);
    };
    if is_wanted("screens") {
        found(screens::rows().await?);
    }
    if is_wanted("caches") {
        found(tree::library_caches().await?);
    }
    if is_wanted("directory") {
        found(tree::large_directory().await?);
    }
    if is_wanted("command") {
        found(tree::command_line().await?);
    }
    if is_wanted("latency") {
        found(stream::latency().await?);
    }
    if is_wanted("recorder") {
        found(stream::recorder().await?);
    }
    if is_wanted("writes") {
        found(stream::write_rate().await?);
    }
    if is_wanted("browsers") {
        found(stream::many_browsers().await?);
    }
    if is_wanted("change") {
        found(change::rows());
    }
    if ["scan", "rescan", "search", "impact", "memory"].into_iter().any(is_wanted) {
        found(tree::large_tree(is_wanted).await?);
    }
    Ok(rows)
}

fn znode_count() -> usize {
    wait::env_count("ZOOSCOPE_BENCH_ZNODES", 1_000_000) as usize
}

fn measurement_time() -> Duration {
    wait::env_seconds("ZOOSCOPE_BENCH_SECONDS", 60)
}

fn format_count(number: usize) -> String {
    let digits = number.to_string();
    let groups: Vec<&str> =
        digits.as_bytes().rchunks(3).rev().filter_map(|group| std::str::from_utf8(group).ok()).collect();
    groups.join(",")
}

fn format_seconds(duration: Duration) -> String {
    format!("{:.2} s", duration.as_secs_f64())
}

fn format_mebibytes(bytes: u64) -> String {
    format!("{:.0} MiB", bytes as f64 / 1_048_576.0)
}
