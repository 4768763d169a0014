//! Makes a slow job wait: for its rate, and for the consumers of the queue that it fills.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use zooscope_model::{Revision, views};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::job::{Pace, StopReason};

use super::job::RunningJob;
use crate::actions::plan::job::JobItem;

const MIN_INTERVAL: Duration = Duration::from_millis(Pace::MIN_INTERVAL_MS);

pub(super) struct Pacing {
    pace: Pace,
    deadline: Instant,
    /// The earliest time for the next transaction.
    next_turn: Instant,
}

impl Pacing {
    pub(super) fn new(pace: Pace) -> Self {
        let now = Instant::now();
        Self {
            pace,
            deadline: now + Duration::from_hours(Pace::MAX_HOURS),
            next_turn: now,
        }
    }

    /// Waits until the job may send its next transaction, and returns how many of the next items
    /// that transaction may have. Fails if the job must stop.
    pub(super) async fn wait_for_turn<'a>(
        &self,
        job: &RunningJob,
        next: impl Iterator<Item = &'a JobItem> + Clone,
    ) -> Result<usize, StopReason> {
        self.sleep(job, self.next_turn).await?;

        let mut room = self.room(&job.caller.mirror.current(), next.clone());
        if room == 0 {
            job.set_waiting(true);
            while room == 0 {
                self.sleep(job, Instant::now() + MIN_INTERVAL).await?;
                room = self.room(&job.caller.mirror.current(), next.clone());
            }
            job.set_waiting(false);
        }
        Ok(room)
    }

    /// Notes a transaction that began at `began`, and has changed `done` items. Lost time is never
    /// made up for, because that would exceed the rate.
    pub(super) fn count_transaction(&mut self, began: Instant, done: usize) {
        if self.pace.is_slow() {
            let by_rate = self
                .pace
                .per_second
                .map_or(0, |rate| rate.millis_for(done as u64));
            self.next_turn = began + Duration::from_millis(by_rate).max(MIN_INTERVAL);
        }
    }

    async fn sleep(&self, job: &RunningJob, until: Instant) -> Result<(), StopReason> {
        if self.pace.is_slow() {
            tokio::select! {
                biased;
                () = job.reservation.stopped() => {}
                () = job.caller.app.stop.cancelled() => {}
                () = sleep_until(self.deadline) => {
                    return Err(StopReason::DeadlineReached { hours: Pace::MAX_HOURS });
                }
                () = sleep_until(until) => {}
            }
        }
        job.check_running()
    }

    /// Returns how many of the next dead letters can return before their queue has too many waiting
    /// items. The letters of another queue wait for a batch of their own.
    fn room<'a>(&self, revision: &Revision, next: impl Iterator<Item = &'a JobItem>) -> usize {
        let Some(max_waiting) = self.pace.while_below else {
            return next.count();
        };

        let mut destinations = next.map(|item| destination(revision, item)).peekable();
        let first = destinations.peek().cloned().flatten();
        let queue = first.as_ref().and_then(|path| views::queue(revision, path));
        let waiting = queue.map_or(0, |queue| {
            queue.depth.saturating_sub(queue.in_flight.unwrap_or(0))
        });

        let room = max_waiting.get().saturating_sub(waiting) as usize;
        destinations
            .take(room)
            .take_while(|queue| *queue == first)
            .count()
    }
}

/// Returns the queue to which a dead letter returns, or `None` if the letter is gone.
fn destination(revision: &Revision, letter: &JobItem) -> Option<ZnodePath> {
    let item = views::item(revision, letter.action.path()?)?;
    Some(item.dead_letter_origin?.queue)
}
