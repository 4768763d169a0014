//! The wall clock, and timers.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::time::{Interval, MissedTickBehavior};
use zooscope_protocol::Timestamp;

#[expect(
    clippy::disallowed_methods,
    reason = "everything else calls this function"
)]
pub fn now() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

pub fn ago(duration: Duration) -> Timestamp {
    Timestamp(now().0 - i64::try_from(duration.as_millis()).unwrap_or_default())
}

/// A moment by the monotonic clock, which measures durations, and by the wall clock.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    pub instant: Instant,
    pub time: Timestamp,
}

impl ClockReading {
    pub fn now() -> Self {
        Self {
            instant: Instant::now(),
            time: now(),
        }
    }

    /// This reading plus the elapsed time. It differs from [`now`] if the wall clock has jumped.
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
