//! The rows of the table.

mod busy_pages;
mod change;
mod demo;
mod files;
mod fleet;
mod large_files;
mod oversize;
mod screens;
mod stream;
mod tree;
mod tree_writes;

use std::error::Error;
use std::time::Duration;

use harness::wait;

use crate::table::Row;

/// In the order in which they are measured.
pub(crate) const ROWS: &[&str] = &[
    "demo",
    "first-screen",
    "screens",
    "busy",
    "busy-lock",
    "caches",
    "directory",
    "command",
    "latency",
    "recorder",
    "writes",
    "browsers",
    "change",
    "undo",
    "files",
    "open",
    "fleet",
    "fleet-3.8",
    "fleet-speed",
    "oversize",
    "scan",
    "rescan",
    "search",
    "compare",
    "impact",
    "memory",
];
/// With this argument the program reads a tree and exits: the reference for a scan.
pub(crate) const WALK_COMMAND: &str = "walk-a-tree";

const NO_MEMORY_REPORT: &str = "the operating system does not report memory";

/// Measures the selected rows, or all, and prints each when it is ready.
pub(crate) async fn measure(selected: &[String]) -> Result<Vec<Row>, Box<dyn Error>> {
    let is_selected = |name: &str| selected.is_empty() || selected.iter().any(|row| row == name);
    let mut rows = Vec::new();
    let mut add = |new_rows: Vec<Row>| {
        print!("{}", crate::table::plain(&new_rows));
        rows.extend(new_rows);
    };

    if is_selected("demo") {
        add(demo::rows().await);
    }

    if is_selected("first-screen") {
        add(screens::first_screen().await?);
    }
    if is_selected("screens") {
        add(screens::rows().await?);
    }
    if is_selected("busy") {
        add(busy_pages::rows().await?);
    }
    if is_selected("busy-lock") {
        add(busy_pages::busy_lock().await?);
    }
    if is_selected("caches") {
        add(tree::library_caches().await?);
    }

    if is_selected("directory") {
        add(tree::large_directory().await?);
    }
    if is_selected("command") {
        add(tree::command_line().await?);
    }

    if is_selected("latency") {
        add(stream::latency().await?);
    }
    if is_selected("recorder") {
        add(stream::recorder().await?);
    }

    if is_selected("writes") {
        add(stream::write_rate().await?);
    }
    if is_selected("browsers") {
        add(stream::many_browsers().await?);
    }

    if is_selected("change") {
        add(change::rows());
    }
    if is_selected("undo") {
        add(tree_writes::rows().await?);
    }
    if is_selected("files") {
        add(files::rows().await?);
    }
    if is_selected("open") {
        add(large_files::rows().await?);
    }

    if is_selected("fleet") {
        add(fleet::rows().await?);
    }
    if is_selected("fleet-3.8") {
        add(fleet::previous_version().await?);
    }
    if is_selected("fleet-speed") {
        add(fleet::speed().await?);
    }

    if is_selected("oversize") {
        add(oversize::rows().await?);
    }

    if ["scan", "rescan", "search", "compare", "impact", "memory"]
        .into_iter()
        .any(is_selected)
    {
        add(tree::large_tree(is_selected).await?);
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
    let groups: Vec<&str> = digits
        .as_bytes()
        .rchunks(3)
        .rev()
        .filter_map(|group| std::str::from_utf8(group).ok())
        .collect();
    groups.join(",")
}

fn format_seconds(duration: Duration) -> String {
    format!("{:.2} s", duration.as_secs_f64())
}

fn format_mebibytes(bytes: u64) -> String {
    format!("{:.0} MiB", bytes as f64 / 1_048_576.0)
}
