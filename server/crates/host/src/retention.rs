//! The clock that decides when saved data expires.
//!
//! This clock follows the wall clock, but never jumps, not even across a restart. A wrong wall
//! clock therefore cannot make data expire all at once.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use zooscope_protocol::Timestamp;

use crate::clock::{Clock, ClockReading};
use crate::error_chain;
use crate::storage::write_atomic;
use crate::tasks::run_blocking;

const FILE: &str = "retention-clock";
const SAVE_INTERVAL: Duration = Duration::from_secs(600);
/// The maximum speed of the retention clock, as a multiple of real time. It is above 1, so that the
/// clock catches up after the console was stopped.
const MAX_SPEED: i64 = 2;

/// Follows a wall clock at no more than twice the speed of real time. Its reading is saved in the
/// data folder.
#[derive(Debug)]
pub struct RetentionClock {
    path: PathBuf,
    wall_clock: Clock,
    last: Mutex<ClockReading>,
    is_simulated: bool,
}

impl RetentionClock {
    /// Starts the clock at the time that is saved in the data folder. It starts at the time of the
    /// wall clock only if no time is saved.
    pub fn open(data_dir: &Path, wall_clock: Clock) -> Self {
        let path = data_dir.join(FILE);
        let saved = std::fs::read_to_string(&path)
            .ok()
            .and_then(|text| text.trim().parse().ok());
        let time = saved.unwrap_or_else(|| wall_clock.now());

        let clock = Self {
            path,
            wall_clock,
            last: Mutex::new(ClockReading {
                instant: Instant::now(),
                time,
            }),
            is_simulated: false,
        };
        if saved.is_none() {
            clock.save();
        }
        clock
    }

    /// Follows a simulated clock at any speed, so that a test can let weeks pass.
    pub fn simulated(data_dir: &Path, clock: Clock) -> Self {
        Self {
            is_simulated: true,
            ..Self::open(data_dir, clock)
        }
    }

    /// Whether a console has ever started on this data folder.
    pub fn was_saved(data_dir: &Path) -> bool {
        data_dir.join(FILE).exists()
    }

    /// Returns the time of this clock, which is never later than the wall clock.
    pub fn now(&self) -> Timestamp {
        let now = self.wall_clock.read();
        if self.is_simulated {
            return now.time;
        }

        self.advance(now).min(now.time)
    }

    /// Advances this clock towards the wall clock.
    fn advance(&self, now: ClockReading) -> Timestamp {
        let mut last = self.last.lock();
        let elapsed_ms = now
            .instant
            .saturating_duration_since(last.instant)
            .as_millis() as i64;
        let max_step = elapsed_ms * MAX_SPEED;
        let step = now
            .time
            .0
            .saturating_sub(last.time.0)
            .clamp(-max_step, max_step);
        *last = ClockReading {
            instant: now.instant,
            time: Timestamp(last.time.0 + step),
        };

        last.time
    }

    /// Saves the reading every ten minutes, and when `stop` is cancelled.
    pub async fn save_periodically(self: Arc<Self>, stop: CancellationToken) {
        while !stop.is_cancelled() {
            stop.run_until_cancelled(tokio::time::sleep(SAVE_INTERVAL))
                .await;
            let clock = self.clone();
            run_blocking(move || clock.save()).await;
        }
    }

    fn save(&self) {
        let time = self.advance(self.wall_clock.read());
        if let Err(error) = write_atomic(&self.path, format!("{time}\n").as_bytes()) {
            tracing::warn!(error = %error_chain(&error), "cannot save the retention clock");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1_000;

    fn wall_clock() -> Clock {
        Clock::new(|| Timestamp(50 * YEAR_MS))
    }

    #[test]
    fn clock_follows_jumps_slowly() {
        let instant = Instant::now();
        let last = Mutex::new(ClockReading {
            instant,
            time: Timestamp(0),
        });
        let clock = RetentionClock {
            path: PathBuf::new(),
            wall_clock: wall_clock(),
            last,
            is_simulated: false,
        };

        // Takes the real seconds since the start and the wall clock's time, and returns the
        // retention clock's time. In ten real seconds, that clock can move by at most 20 seconds in
        // either direction.
        let advance = |seconds: u64, wall_ms: i64| {
            let instant = instant + Duration::from_secs(seconds);
            clock
                .advance(ClockReading {
                    instant,
                    time: Timestamp(wall_ms),
                })
                .0
        };

        assert_eq!(advance(10, 10_000), 10_000);
        assert_eq!(advance(20, YEAR_MS), 30_000);
        assert_eq!(advance(30, -YEAR_MS), 10_000);
        assert_eq!(
            advance(60, 60_000),
            60_000,
            "it catches up with a right clock"
        );
    }

    #[test]
    fn restart_continues_at_the_saved_time() {
        let folder = tempfile::tempdir().unwrap();
        drop(RetentionClock::open(folder.path(), wall_clock()));
        assert!(
            folder.path().join(FILE).exists(),
            "a crash must not lose the first reading"
        );

        let year_ago = Timestamp(wall_clock().now().0 - YEAR_MS);
        std::fs::write(folder.path().join(FILE), year_ago.to_string()).unwrap();
        let now = RetentionClock::open(folder.path(), wall_clock()).now();
        assert!(
            now >= year_ago && year_ago.millis_until(now) < 3_600_000,
            "{now}"
        );
    }
}
