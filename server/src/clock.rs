//! The wall clock, and timers.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use zooscope_protocol::Timestamp;
use zooscope_system::clock::Clock;

pub use zooscope_system::clock::ticks;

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
