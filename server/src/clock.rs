//! The wall clock, and timers.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, Local};
use zooscope_host::clock::Clock;
use zooscope_protocol::Timestamp;

pub use zooscope_host::clock::ticks;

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
    Clock::new(now).ago(duration)
}

/// Returns how many minutes the time zone of this machine is ahead of UTC at a moment.
pub fn utc_offset_minutes(at: Timestamp) -> i64 {
    let time = DateTime::from_timestamp_millis(at.0).unwrap_or_default();
    i64::from(time.with_timezone(&Local).offset().local_minus_utc() / 60)
}
