//! The order of the demo's faults: a billing worker hangs, then a consumer, then an item begins to
//! fail, then two clients deadlock.
//!
//! With default thresholds, a stuck lock is a warning 30 seconds after its first waiter came, and
//! critical after 60. The other faults become problems later than that, so that the stuck lock is
//! the only problem at first.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

/// The time from the start of the program until a billing worker hangs. With a later hang, the
/// console would not warn within the first minute.
const HANG_AFTER: Duration = Duration::from_secs(25);
/// The number of holds that must finish before the hang. The console needs ten short holds to
/// distinguish a lock from an election.
const MIN_HOLDS: usize = 12;

/// How soon the faults begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// The clients work normally at first, and then the faults begin one after the other.
    Story,
    /// All faults begin as soon as possible.
    FastForward,
}

/// The console that watches the clients.
pub trait Observer: Debug + Send + Sync {
    /// Returns how many of the latest holds of a lock the console has seen from start to end. This
    /// method must not block.
    fn hold_count(&self, lock: &str) -> usize;
}

/// A fault that begins after the billing worker has hung.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Chapter {
    HungConsumer,
    PoisonItem,
    Deadlock,
}

/// A slowdown that returns every ten minutes, at either pace. The range is its first occurrence, in
/// seconds since the clients started. The console learns their usual behaviour before that.
#[derive(Debug)]
pub(crate) struct Episode(pub(crate) Range<u64>);

impl Episode {
    const PERIOD_S: u64 = 10 * 60;

    pub(crate) fn is_active(&self, elapsed: Duration) -> bool {
        self.0.contains(&(elapsed.as_secs() % Self::PERIOD_S))
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Story {
    pub(crate) pace: Pace,
    started: Instant,
    observer: Option<Arc<dyn Observer>>,
    /// Signals that a billing worker has hung for the first time. The token serves as a one-time
    /// event, so cancelling it stops nothing.
    first_hang: CancellationToken,
}

impl Story {
    pub(crate) fn new(pace: Pace, started: Instant, observer: Option<Arc<dyn Observer>>) -> Self {
        Self {
            pace,
            started,
            observer,
            first_hang: CancellationToken::new(),
        }
    }

    pub(crate) fn earliest_hang(&self) -> Instant {
        match self.pace {
            Pace::Story => self.started + HANG_AFTER,
            Pace::FastForward => self.started,
        }
    }

    /// Returns whether the console has seen enough holds to know that this is a lock, so that it
    /// will not mistake a long hold for an election. Without an observer, `finished_holds` is used
    /// as the count.
    pub(crate) fn is_known_as_lock(&self, lock: &str, finished_holds: usize) -> bool {
        let observer = self.observer.as_ref();
        observer.map_or(finished_holds, |observer| observer.hold_count(lock)) >= MIN_HOLDS
    }

    pub(crate) fn report_hang(&self) {
        self.first_hang.cancel();
    }

    /// Waits until the fault of this chapter is due.
    pub(crate) async fn wait_for(&self, chapter: Chapter) {
        let after_hang = match (self.pace, chapter) {
            (Pace::FastForward, _) => return,
            // The console warns about the hung consumer's claim 30 seconds after this.
            (Pace::Story, Chapter::HungConsumer) => Duration::from_secs(45),
            (Pace::Story, Chapter::PoisonItem) => Duration::from_secs(70),
            (Pace::Story, Chapter::Deadlock) => Duration::from_secs(120),
        };

        self.first_hang.cancelled().await;
        tokio::time::sleep(after_hang).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct SeenHolds(usize);

    impl Observer for SeenHolds {
        fn hold_count(&self, _: &str) -> usize {
            self.0
        }
    }

    #[test]
    fn holds_that_the_console_missed_do_not_count() {
        let is_known = |observer: Option<Arc<dyn Observer>>, finished_holds| {
            Story::new(Pace::Story, Instant::now(), observer).is_known_as_lock("/a", finished_holds)
        };

        assert!(!is_known(Some(Arc::new(SeenHolds(9))), 1_000));
        assert!(is_known(Some(Arc::new(SeenHolds(15))), 1_000));
        assert!(!is_known(None, 9));
        assert!(is_known(None, 15));
    }
}
