//! Measures the console's memory.

use std::time::{Duration, Instant};

use crate::Console;

/// Allocators return memory with a delay.
const STABLE_TIME: Duration = Duration::from_secs(3);
const MIN_DECREASE_KIB: u64 = 1_024;

/// Returns resident bytes when they stop falling or at the limit, and `None` if the operating system does not report
/// them.
pub async fn wait_until_stable(console: &Console, limit: Duration) -> Option<u64> {
    let end = Instant::now() + limit;
    let mut lowest = console.resident_kib()?;
    let mut since = Instant::now();
    while since.elapsed() < STABLE_TIME && Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let current = console.resident_kib()?;
        if current + MIN_DECREASE_KIB < lowest {
            lowest = current;
            since = Instant::now();
        }
    }

    console.resident_kib().map(|kib| kib * 1_024)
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
