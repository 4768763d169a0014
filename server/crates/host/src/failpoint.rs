//! Failpoints let tests stop the console at a certain point. Release builds have none.
//!
//! With `ZOOSCOPE_FAILPOINTS=DIR`, the console stops at the failpoint that the file `DIR/arm`
//! names, creates the file `DIR/reached`, and continues when `arm` is deleted. `committed 3` stops
//! when the failpoint is reached for the third time, and `committed panic` panics there.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The number of times that the armed failpoint was reached.
static REACHED: AtomicU32 = AtomicU32::new(0);

/// Marks a failpoint, and waits for as long as a test has armed it.
pub async fn reach(name: &'static str) {
    if let Some(arm) = stop_at(name) {
        while arm.exists() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        REACHED.store(0, Ordering::Relaxed);
    }
}

/// Like [`reach`], for code that blocks.
pub fn reach_blocking(name: &'static str) {
    if let Some(arm) = stop_at(name) {
        while arm.exists() {
            std::thread::sleep(POLL_INTERVAL);
        }
        REACHED.store(0, Ordering::Relaxed);
    }
}

/// Returns the path of the file `arm` if the console must stop at this failpoint.
fn stop_at(name: &str) -> Option<PathBuf> {
    if !cfg!(debug_assertions) {
        return None;
    }

    let directory = PathBuf::from(std::env::var_os("ZOOSCOPE_FAILPOINTS")?);
    let arm = directory.join("arm");
    let text = fs::read_to_string(&arm).ok()?;
    let (armed, when) = text.trim().split_once(' ').unwrap_or((text.trim(), "1"));
    if armed != name {
        return None;
    }

    if when == "panic" {
        fs::remove_file(&arm).ok()?;
        #[expect(clippy::panic, reason = "a test needs it")]
        {
            panic!("failpoint {name}");
        }
    }

    let count = REACHED.fetch_add(1, Ordering::Relaxed) + 1;
    if when.parse() != Ok(count) {
        return None;
    }
    fs::write(directory.join("reached"), name).ok()?;
    Some(arm)
}
