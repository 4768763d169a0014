//! The wall clock, and timers.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, Local};
use zooscope_host::clock::Clock;
use zooscope_protocol::Timestamp;
use zooscope_protocol::text::moment::{self, ParseMomentError};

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

/// Parses a time from the command line, in the time zone of this machine. Values such as `5m` and
/// `01:35` are resolved backwards from `now`.
pub fn parse_moment(text: &str, now: Timestamp) -> Result<Timestamp, ParseMomentError> {
    moment::parse_moment(text, now, |at| {
        let time = DateTime::from_timestamp_millis(at.0).unwrap_or_default();
        i64::from(time.with_timezone(&Local).offset().local_minus_utc() / 60)
    })
}
