//! Waits with a timeout.

use std::fmt::Debug;
use std::io::{BufRead as _, BufReader};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use zooscope_demo::child::Child;

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(25);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long the console may take to show a change.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Repeats a check until it succeeds, and returns its result.
pub async fn eventually<T, R: Debug>(
    what: &str,
    limit: Duration,
    mut check: impl AsyncFnMut() -> Result<T, R>,
) -> T {
    let start = Instant::now();
    loop {
        match check().await {
            Ok(value) => return value,
            Err(last) => {
                assert!(
                    start.elapsed() < limit,
                    "not within {limit:?}: {what}; last value: {last:?}"
                );
            }
        }

        // Long waits poll less often. This adds at most 2 % to a measured time.
        tokio::time::sleep((start.elapsed() / 50).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL))
            .await;
    }
}

/// Reads the output of a process until `find` returns something.
pub(crate) async fn wait_for_output<T: Send + 'static>(
    child: &mut Child,
    limit: Duration,
    find: impl Fn(&str) -> Option<T> + Send + 'static,
) -> Option<T> {
    let output = child.process().stdout.take().expect("a pipe");
    let (sender, receiver) = mpsc::sync_channel(1);

    // Reads until the end, so that the process never blocks on a full pipe.
    std::thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if let Some(found) = find(&line) {
                let _ = sender.try_send(found);
            }
        }
    });

    tokio::task::spawn_blocking(move || receiver.recv_timeout(limit))
        .await
        .ok()?
        .ok()
}

/// Reads seconds from an environment variable.
pub fn env_seconds(variable: &str, default: u32) -> Duration {
    Duration::from_secs(u64::from(env_count(variable, default)))
}

/// Reads a number from an environment variable, so that `make soak` can repeat tests more often.
pub fn env_count(variable: &str, default: u32) -> u32 {
    match std::env::var(variable) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|error| panic!("{variable}={text}: {error}")),
        Err(_) => default,
    }
}
