//! A lock that is slow, but never stuck. For five of every ten minutes, one of its workers holds it
//! far longer than usual.

use std::time::{Duration, Instant};

use zookeeper_client::Error;

use crate::client::{Client, Clients};
use crate::locks::{CURATOR, Hold, random_below};
use crate::story::Episode;

const LOCK: &str = "/app/locks/invoices";
const WORKERS: u32 = 12;
const SLOW_WORKER: u32 = 7;

/// The console needs most of the first minute to learn how long the lock is usually held.
const SLOWDOWN: Episode = Episode(60..360);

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
        let work = match started.is_some_and(|started| SLOWDOWN.is_active(started.elapsed())) {
            true => millis(2_800, 800),
            false => millis(80, 60),
        };
        tokio::time::sleep(work).await;
        hold.release().await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowdown_returns_every_ten_minutes() {
        let slow = (0..20).filter(|minute| SLOWDOWN.is_active(Duration::from_mins(*minute)));
        assert_eq!(Vec::from_iter(slow), [1, 2, 3, 4, 5, 11, 12, 13, 14, 15]);
    }
}
