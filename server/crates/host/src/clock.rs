//! Clocks and timers. Nothing here reads the wall clock: the program passes a [`Clock`] to the code that needs one.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{Interval, MissedTickBehavior};
use zooscope_protocol::Timestamp;

/// A source of wall-clock time. It may jump in both directions, so durations and timers use the monotonic clock instead.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> Timestamp + Send + Sync>);

/// A moment by the monotonic clock, which measures durations, and by the wall clock.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    pub instant: Instant,
    pub time: Timestamp,
}

impl Clock {
    /// `now` is called for each event of a cluster, so it must not block.
    pub fn new(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    /// Milliseconds since the Unix epoch.
    pub fn now(&self) -> Timestamp {
        (self.0)()
    }

    /// The present minus a duration, in whole milliseconds.
    pub fn ago(&self, duration: Duration) -> Timestamp {
        Timestamp(self.now().0 - i64::try_from(duration.as_millis()).unwrap_or_default())
    }

    /// The present by both clocks.
    pub fn read(&self) -> ClockReading {
        ClockReading {
            instant: Instant::now(),
            time: self.now(),
        }
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Clock")
    }
}

impl ClockReading {
    /// This reading plus the elapsed time. It differs from [`Clock::now`] if the wall clock has jumped.
    pub fn expected_time(self) -> Timestamp {
        Timestamp(self.time.0 + self.instant.elapsed().as_millis() as i64)
    }
}

/// An interval that doesn't catch up on missed ticks.
pub fn ticks(period: Duration) -> Interval {
    let mut ticks = tokio::time::interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
