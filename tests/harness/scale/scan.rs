//! Measures the first scan.

use std::time::{Duration, Instant};

use super::seeded_zookeeper::{Budget, SeededZooKeeper};
use crate::Console;

#[derive(Debug)]
pub struct ScanResult {
    pub console: Console,
    /// The time from the start of the process until the mirror was live.
    pub since_start: Duration,
    /// The duration of the scan, according to the console's metrics.
    pub scan_duration: Duration,
    pub znodes: u64,
}

pub async fn measure(seeded: &SeededZooKeeper, budget: Budget, limit: Duration) -> ScanResult {
    let start = Instant::now();
    let console = seeded.console(budget).await;
    let cluster = console.wait_until_live(limit).await;
    let took = start.elapsed();
    let scan = reported_scan_duration(&console).await;

    ScanResult {
        console,
        since_start: took,
        scan_duration: scan,
        znodes: cluster.info.znodes,
    }
}

async fn reported_scan_duration(console: &Console) -> Duration {
    let text = console.metrics().await;
    let family = "zooscope_scan_seconds{";
    let line = text.lines().find(|line| line.starts_with(family));
    let value = line
        .and_then(|line| line.rsplit(' ').next())
        .and_then(|value| value.parse().ok());
    Duration::from_secs_f64(value.unwrap_or_else(|| panic!("no scan duration in {text}")))
}
