//! The wall clock of the tests.

use std::time::UNIX_EPOCH;

use zooscope_protocol::Timestamp;

/// The real time, also while a console runs with a faked one.
pub fn now() -> Timestamp {
    let elapsed = UNIX_EPOCH.elapsed().expect("the clock is past 1970");
    Timestamp(elapsed.as_millis() as i64)
}
