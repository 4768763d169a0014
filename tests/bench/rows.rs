//! The rows of the table.

mod backlog;
mod busy_pages;
mod change;
mod demo;
mod files;
mod fleet;
mod growth;
mod health;
mod items;
mod large_files;
mod lock_week;
mod oversize;
mod queue_week;
mod rankings;
mod screens;
mod stream;
mod tree;
mod tree_writes;
mod week;

use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use harness::wait;

use crate::table::Row;

/// The names of all measurements, in the order in which they run.
pub(crate) const ROWS: &[&str] = &[
    "demo",
    "health",
    "first-screen",
    "screens",
    "busy",
    "busy-tree",
    "busy-lock",
    "busy-queue",
    "backlog",
    "item-count",
    "item-plan",
    "item-move",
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
    "lock-week",
    "queue-week",
    "rankings",
    "fleet",
    "fleet-quiet",
    "fleet-3.8",
    "left-over",
    "oversize",
    "growth",
    "scan",
    "rescan",
    "search",
    "compare",
    "impact",
    "memory",
];
/// The argument that makes this program only read a tree and exit. That run is the reference for
/// the console's scan.
pub(crate) const WALK_COMMAND: &str = "walk-a-tree";

const NO_MEMORY_REPORT: &str = "the operating system does not report memory";

type Outcome = Result<Vec<Row>, Box<dyn Error>>;

/// Measures the selected rows, or all, and prints each when it is ready.
pub(crate) async fn measure(selected: &[String]) -> Vec<Row> {
    let is_selected = |name: &str| selected.is_empty() || selected.iter().any(|row| row == name);
    let mut measurements: Vec<(&'static str, LocalBoxFuture<'_, Outcome>)> = vec![
        ("demo", demo::rows().map(Ok).boxed_local()),
        ("health", health::rows().map(Ok).boxed_local()),
        ("first-screen", screens::first_screen().boxed_local()),
        ("screens", screens::rows().boxed_local()),
        ("busy", busy_pages::rows().boxed_local()),
        ("busy-tree", busy_pages::busy_tree().boxed_local()),
        ("busy-lock", busy_pages::busy_lock().boxed_local()),
        ("busy-queue", busy_pages::busy_queue().boxed_local()),
        ("backlog", backlog::rows().boxed_local()),
        ("item-count", items::count().boxed_local()),
        ("item-plan", items::small_plan().boxed_local()),
        ("item-move", items::dead_letter_all().boxed_local()),
        ("caches", tree::library_caches().boxed_local()),
        ("directory", tree::large_directory().boxed_local()),
        ("command", tree::command_line().boxed_local()),
        ("latency", stream::latency().boxed_local()),
        ("recorder", stream::recorder().boxed_local()),
        ("writes", stream::write_rate().boxed_local()),
        ("browsers", stream::many_browsers().boxed_local()),
        ("change", async { Ok(change::rows()) }.boxed_local()),
        ("undo", tree_writes::rows().boxed_local()),
        ("files", files::rows().boxed_local()),
        ("open", large_files::rows().boxed_local()),
        ("lock-week", lock_week::rows().boxed_local()),
        ("queue-week", queue_week::rows().boxed_local()),
        ("rankings", rankings::rows().boxed_local()),
        ("fleet", fleet::rows().boxed_local()),
        ("fleet-quiet", fleet::quiet().boxed_local()),
        ("fleet-3.8", fleet::previous_version().boxed_local()),
        ("left-over", fleet::left_over_locks().boxed_local()),
        ("oversize", oversize::rows().boxed_local()),
        ("growth", growth::rows().boxed_local()),
    ];
    measurements.retain(|(name, _)| is_selected(name));

    // These rows share one large tree. If it cannot be created, the failure is reported under the
    // first selected row.
    let tree_rows = ["scan", "rescan", "search", "compare", "impact", "memory"];
    if let Some(first) = tree_rows.into_iter().find(|&name| is_selected(name)) {
        measurements.push((first, tree::large_tree(is_selected).boxed_local()));
    }

    let mut rows = Vec::new();
    for (name, measurement) in measurements {
        let start = Instant::now();
        let new_rows = rows_or_failure(name, measurement).await;

        print!("{}", crate::table::plain(&new_rows));
        println!("`{name}` took {} s", start.elapsed().as_secs());
        rows.extend(new_rows);
    }
    rows
}

/// Runs one measurement. An error or a panic becomes a row that has missed its target, so that the
/// other measurements still run.
async fn rows_or_failure(
    name: &'static str,
    measurement: impl Future<Output = Outcome>,
) -> Vec<Row> {
    match AssertUnwindSafe(measurement).catch_unwind().await {
        Ok(Ok(rows)) => {
            return rows
                .into_iter()
                .map(|row| row.with_argument(name))
                .collect();
        }
        Ok(Err(error)) => eprintln!("`{name}` failed: {error}"),
        // The measurement has panicked, and the panic hook has already printed the message.
        Err(_) => {}
    }

    vec![Row::new(name, "failed".to_owned(), "a result", false).with_argument(name)]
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
