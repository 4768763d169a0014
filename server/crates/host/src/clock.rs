//! Clocks and timers. Nothing here reads the wall clock: the program passes a [`Clock`] to the code
//! that needs one.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{Interval, MissedTickBehavior};
use zooscope_protocol::Timestamp;

/// A source of wall-clock time. It may jump in both directions, so durations and timers use the
/// monotonic clock instead.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> Timestamp + Send + Sync>);

/// One moment, as read from both the monotonic clock, which measures durations, and the wall clock.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    pub instant: Instant,
    pub time: Timestamp,
}

impl Clock {
    /// Creates a clock that reads the time from `now`. That function is called for each event of a
    /// cluster, so it must not block.
    pub fn new(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    /// Milliseconds since the Unix epoch.
    pub fn now(&self) -> Timestamp {
        (self.0)()
    }

    /// Returns the time that lies `duration` in the past, in whole milliseconds.
    pub fn ago(&self, duration: Duration) -> Timestamp {
        Timestamp(self.now().0 - i64::try_from(duration.as_millis()).unwrap_or_default())
    }

    /// Reads the current time from both the monotonic clock and the wall clock.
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
    /// Returns the time of this reading plus the time that has elapsed since. The result differs
    /// from [`Clock::now`] if the wall clock has jumped.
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
