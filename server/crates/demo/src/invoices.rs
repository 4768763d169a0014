//! A lock that is slow, but never stuck. For five of every ten minutes, one of its workers holds it
//! far longer than usual.

use std::time::{Duration, Instant};

use zookeeper_client::Error;

use crate::client::{Client, Clients};
use crate::locks::{CURATOR, Hold, random_below};

const LOCK: &str = "/app/locks/invoices";
const WORKERS: u32 = 12;
const SLOW_WORKER: u32 = 7;

/// The time until the first slowdown. The console needs most of this time to learn how long the
/// lock is usually held.
const FIRST_SLOWDOWN: Duration = Duration::from_secs(60);
const SLOWDOWN_S: u64 = 5 * 60;
const PERIOD_S: u64 = 10 * 60;

pub(crate) fn start(clients: &Clients) {
    let started = Instant::now();
    for number in 1..=WORKERS {
        clients.spawn(format!("invoice-worker-{number:02}"), move |client| {
            write_invoices(client, (number == SLOW_WORKER).then_some(started))
        });
    }
}

/// Runs one worker. `started` is set only for the worker that becomes slow, and its slow periods
/// are counted from that time.
async fn write_invoices(client: Client, started: Option<Instant>) -> Result<(), Error> {
    let millis = |least: u32, spread| Duration::from_millis((least + random_below(spread)).into());
    client.create_directory(LOCK).await?;

    loop {
        tokio::time::sleep(millis(1_000, 3_000)).await;

        let hold = Hold::acquire(&client, LOCK, CURATOR).await?;
        let work = match started.is_some_and(|started| is_slow(started.elapsed())) {
            true => millis(2_800, 800),
            false => millis(80, 60),
        };
        tokio::time::sleep(work).await;
        hold.release().await?;
    }
}

fn is_slow(age: Duration) -> bool {
    let since_first = age.checked_sub(FIRST_SLOWDOWN);
    since_first.is_some_and(|time| time.as_secs() % PERIOD_S < SLOWDOWN_S)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowdown_returns_every_ten_minutes() {
        let slow = (0..20).filter(|minute| is_slow(Duration::from_secs(60 * minute)));
        assert_eq!(Vec::from_iter(slow), [1, 2, 3, 4, 5, 11, 12, 13, 14, 15]);
    }
}
