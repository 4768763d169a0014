//! Detects a disk that has stopped answering. Such a disk returns no error, so it can only be
//! detected by how long a write takes.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A write that takes this long counts as failed until it ends.
pub const MAX_WRITE_TIME: Duration = Duration::from_secs(30);

/// The start times of the writes that are in progress.
#[derive(Debug, Default)]
pub struct WriteTimer(Mutex<Vec<Instant>>);

/// A write that is in progress. Drop this value when the write has ended.
#[derive(Debug)]
#[must_use]
pub struct RunningWrite<'a> {
    timer: &'a WriteTimer,
    since: Instant,
}

impl WriteTimer {
    pub fn start(&self) -> RunningWrite<'_> {
        let since = Instant::now();
        self.0.lock().push(since);
        RunningWrite { timer: self, since }
    }

    /// Returns an error message if a write in progress is overdue. This method never waits for the
    /// disk.
    pub fn error(&self) -> Option<String> {
        let oldest = self.0.lock().iter().min().copied()?;
        let seconds = MAX_WRITE_TIME.as_secs();

        (oldest.elapsed() >= MAX_WRITE_TIME)
            .then(|| format!("the disk has not answered for {seconds} seconds"))
    }
}

impl Drop for RunningWrite<'_> {
    fn drop(&mut self) {
        let mut starts = self.timer.0.lock();
        if let Some(index) = starts.iter().position(|since| *since == self.since) {
            starts.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_write_that_still_hangs_is_an_error() {
        let timer = WriteTimer::default();
        let hanging = timer.start();
        tokio::time::advance(MAX_WRITE_TIME / 2).await;
        let later = timer.start();
        assert_eq!(timer.error(), None);

        tokio::time::advance(MAX_WRITE_TIME / 2).await;
        drop(timer.start());
        assert!(timer.error().is_some());

        drop(hanging);
        assert_eq!(timer.error(), None);
        drop(later);
    }
}
