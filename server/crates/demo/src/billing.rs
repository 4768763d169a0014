//! The billing workers. They take turns at one lock until one of them hangs, and the others queue
//! behind it one by one.
//!
//! Time is divided into short steps called beats, and each beat belongs to one worker. In each
//! round, a worker writes a batch of three invoices, one on every second beat, so its batch
//! overlaps with those of its neighbours.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use zookeeper_client::Error;

use crate::client::{Client, Clients};
use crate::fault::{ActiveFault, Fault};
use crate::locks::{CURATOR, Hold, random_below};
use crate::story::{Pace, Story};

const LOCK: &str = "/app/locks/billing";
const WORKER_COUNT: u32 = 8;
/// The beats on which a worker writes an invoice, counted from the start of its batch.
const BATCH: [u32; 3] = [0, 2, 4];
/// The number of beats between the start of one worker's batch and the start of the next worker's
/// batch.
const BATCH_DISTANCE: u32 = 3;
/// The number of beats in which each worker starts one batch.
const ROUND: u32 = WORKER_COUNT * BATCH_DISTANCE;
/// The only beat of a batch on which a worker can hang, which is that of its second invoice. This
/// beat is chosen because the other workers then queue behind it in order and at even intervals.
const HANGING_BEAT: u32 = BATCH[1];

#[derive(Debug)]
struct Billing {
    story: Story,
    first_beat: Instant,
    beat: Duration,
    hang: Fault,
    finished_holds: AtomicUsize,
}

pub(crate) fn start(clients: &Clients, story: &Story) {
    let billing = Arc::new(Billing {
        story: story.clone(),
        first_beat: Instant::now(),
        beat: match story.pace {
            Pace::Story => Duration::from_millis(500),
            Pace::FastForward => Duration::from_millis(150),
        },
        hang: Fault::due_at(story.earliest_hang()),
        finished_holds: AtomicUsize::new(0),
    });

    for worker in 0..WORKER_COUNT {
        let billing = billing.clone();
        clients.spawn(format!("billing-worker-{:02}", worker + 1), move |client| {
            let billing = billing.clone();
            async move { billing.work(&client, worker).await }
        });
    }
}

impl Billing {
    async fn work(&self, client: &Client, worker: u32) -> Result<(), Error> {
        // The directory is created explicitly, so that it remains while the lock is idle.
        client.create_directory(LOCK).await?;

        loop {
            let current = self.first_beat.elapsed().div_duration_f64(self.beat) as u32;
            let beat = next_beat(worker, current);
            tokio::time::sleep_until((self.first_beat + self.beat * beat).into()).await;

            let hold = Hold::acquire(client, LOCK, CURATOR).await?;
            match self.begin_hang(beat_of_batch(worker, beat)) {
                Some(_hang) => hold.wait_for_forced_release().await?,
                None => tokio::time::sleep(self.work_time()).await,
            }
            hold.release().await?;
            self.finished_holds.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Starts the hang if it is due on this beat, and if the console has had the chance to
    /// recognise the directory as a lock.
    fn begin_hang(&self, beat_of_batch: u32) -> Option<ActiveFault> {
        let finished_holds = self.finished_holds.load(Ordering::Relaxed);
        if beat_of_batch != HANGING_BEAT || !self.story.is_known_as_lock(LOCK, finished_holds) {
            return None;
        }

        let hang = self.hang.begin(Instant::now())?;
        self.story.report_hang();
        Some(hang)
    }

    /// Returns how long a worker holds the lock: usually three quarters of a beat. Now and then it
    /// takes more than a beat, and the next worker has to wait.
    fn work_time(&self) -> Duration {
        let percent = 30 + random_below(45) + random_below(45);
        self.beat * percent / 100
    }
}

/// Returns the next beat after `current` that belongs to the worker.
fn next_beat(worker: u32, current: u32) -> u32 {
    let mut later = (1..=ROUND).map(|distance| current.saturating_add(distance));
    later
        .find(|beat| BATCH.contains(&beat_of_batch(worker, *beat)))
        .unwrap_or(current)
}

/// The number of beats since the worker's last batch began.
fn beat_of_batch(worker: u32, beat: u32) -> u32 {
    // The worker's batch begins at `worker * BATCH_DISTANCE` in each round. Adding `ROUND` keeps
    // the difference from becoming negative.
    (beat % ROUND + ROUND - worker * BATCH_DISTANCE) % ROUND
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_beat_belongs_to_one_worker() {
        for beat in 1..3 * ROUND {
            let owners = (0..WORKER_COUNT).filter(|worker| next_beat(*worker, beat - 1) == beat);
            assert_eq!(owners.count(), 1, "{beat}");
        }
    }

    #[test]
    fn waiters_arrive_at_even_intervals_after_a_hang() {
        let arrivals = (1..WORKER_COUNT).map(|worker| next_beat(worker, HANGING_BEAT));
        assert_eq!(arrivals.collect::<Vec<_>>(), [3, 6, 9, 12, 15, 18, 21]);
    }
}
