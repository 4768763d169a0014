//! Measures the console's memory.

use std::time::{Duration, Instant};

use zooscope_protocol::ClusterStatus;

use crate::Console;

/// How long the memory must stay unchanged to count as stable. Allocators return memory with a
/// delay.
const STABLE_TIME: Duration = Duration::from_secs(3);
const MIN_CHANGE_KIB: u64 = 1_024;

/// Waits until the console's resident memory stops changing, but at most for `limit`, and returns
/// it in bytes. Returns `None` if the operating system does not report it.
pub async fn wait_until_stable(console: &Console, limit: Duration) -> Option<u64> {
    let end = Instant::now() + limit;
    let mut level = console.resident_kib()?;
    let mut since = Instant::now();
    while since.elapsed() < STABLE_TIME && Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let current = console.resident_kib()?;
        if current.abs_diff(level) > MIN_CHANGE_KIB {
            level = current;
            since = Instant::now();
        }
    }

    console.resident_kib().map(|kib| kib * 1_024)
}

/// The largest resident set that a process has had. `None` if the operating system does not report
/// it.
pub fn read_peak_kib(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().trim_end_matches(" kB").parse().ok()
}

pub async fn wait_for_status(console: &Console, status: ClusterStatus, limit: Duration) {
    crate::eventually(&format!("the mirror is {status:?}"), limit, async || {
        let info = console.cluster_info().await.info;
        if info.status == status {
            Ok(())
        } else {
            Err((info.status, info.znodes, info.error))
        }
    })
    .await;
}

pub async fn wait_for_znodes(console: &Console, znodes: u64, limit: Duration) {
    crate::eventually(
        &format!("the mirror has {znodes} znodes"),
        limit,
        async || {
            let info = console.cluster_info().await.info;
            if info.znodes == znodes && info.status.allows_actions() {
                Ok(())
            } else {
                Err((info.status, info.znodes))
            }
        },
    )
    .await;
}
