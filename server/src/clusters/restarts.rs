//! Schedules the restart of a cluster after one of its tasks has failed. Each start reads the whole
//! tree, so the pauses between restarts grow.

use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// After a run of this length, earlier failures are forgotten.
const STABLE_RUN: Duration = Duration::from_secs(3_600);

/// The restart schedule for one run of a cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Restart {
    started: Instant,
    /// The pause that preceded this run. After a failure, it is the pause before the next run.
    pause: Duration,
    due: Option<Instant>,
}

impl Restart {
    pub(super) fn new(earlier: Option<Self>, now: Instant) -> Self {
        Self {
            started: now,
            pause: earlier.map(|earlier| earlier.pause).unwrap_or_default(),
            due: None,
        }
    }

    /// Schedules a restart, and returns the pause until then. Returns `None` if a restart is
    /// already scheduled.
    pub(super) fn schedule(&mut self, now: Instant) -> Option<Duration> {
        if self.due.is_some() {
            return None;
        }

        self.pause = match now.duration_since(self.started) < STABLE_RUN {
            true => (self.pause * 2).clamp(FIRST_PAUSE, MAX_PAUSE),
            false => FIRST_PAUSE,
        };
        self.due = Some(now + self.pause);
        Some(self.pause)
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due.is_some_and(|due| now >= due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_until_a_run_is_stable() {
        let start = Instant::now();
        let mut earlier = None;

        // Each number is the length of a run in seconds, until it fails.
        let pauses = [1, 1, 1, 1, 1, 1, 1, 1, 3_600].map(|seconds| {
            let restart = earlier.insert(Restart::new(earlier, start));
            let failed = start + Duration::from_secs(seconds);
            let pause = restart.schedule(failed).unwrap();

            assert_eq!(restart.schedule(failed), None);
            assert!(!restart.is_due(failed) && restart.is_due(failed + pause));
            pause.as_secs()
        });
        assert_eq!(pauses, [5, 10, 20, 40, 80, 160, 300, 300, 5]);
    }
}
