//! Converts the expiries that a server reports to the console's clock.
//!
//! The zero of the server's clock is unknown, and a server rounds each expiry up to its next tick
//! (`ExpiryQueue.roundToNextInterval`, 3.4 to 3.9). So the console's own session calibrates the
//! clock: right after a request its expiry is now, plus its timeout, plus at most one tick. The
//! smallest offset of several samples is the best one, because it contains the smallest part of a
//! tick.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The number of samples that are kept, which covers about a minute.
const MAX_SAMPLES: usize = 12;
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(60);
/// A larger change of the offset means that the server runs on another machine now.
const MAX_JUMP_MS: u64 = 60_000;

#[derive(Debug)]
pub(super) struct ServerClock {
    start: Instant,
    /// How far the server's clock is ahead of the time since `start`, in milliseconds.
    offsets: VecDeque<i64>,
    calibrated_at: Option<Instant>,
}

impl ServerClock {
    pub(super) fn new() -> Self {
        Self {
            start: Instant::now(),
            offsets: VecDeque::new(),
            calibrated_at: None,
        }
    }

    /// Learns from the expiry of a session with this timeout that sent a request at `now`.
    pub(super) fn calibrate(&mut self, expiry_ms: i64, timeout_ms: i64, now: Instant) {
        let offset = expiry_ms
            .saturating_sub(timeout_ms)
            .saturating_sub(self.elapsed_ms(now));
        if self
            .offset(now)
            .is_some_and(|before| before.abs_diff(offset) > MAX_JUMP_MS)
        {
            self.offsets.clear();
        }

        if self.offsets.len() == MAX_SAMPLES {
            self.offsets.pop_front();
        }
        self.offsets.push_back(offset);
        self.calibrated_at = Some(now);
    }

    /// The time from `now` to an expiry, negative if it has passed; `None` without a recent sample.
    pub(super) fn remaining_ms(&self, expiry_ms: i64, now: Instant) -> Option<i64> {
        Some(
            expiry_ms
                .saturating_sub(self.elapsed_ms(now))
                .saturating_sub(self.offset(now)?),
        )
    }

    pub(super) fn is_calibrated(&self, now: Instant) -> bool {
        self.offset(now).is_some()
    }

    fn offset(&self, now: Instant) -> Option<i64> {
        let is_recent = now.duration_since(self.calibrated_at?) <= MAX_SAMPLE_AGE;
        if is_recent {
            self.offsets.iter().min().copied()
        } else {
            None
        }
    }

    fn elapsed_ms(&self, now: Instant) -> i64 {
        i64::try_from(now.duration_since(self.start).as_millis()).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rounds an expiry like ZooKeeper's `ExpiryQueue.roundToNextInterval`.
    fn bucket(server_ms: i64, timeout_ms: i64, tick_ms: i64) -> i64 {
        ((server_ms + timeout_ms) / tick_ms + 1) * tick_ms
    }

    #[test]
    fn expiry_error_shrinks_with_each_sample() {
        const TICK: i64 = 2_000;

        // `zero` is what the server's clock shows at the start. The other session sends nothing
        // after the start.
        for zero in [0, 987_654_321, -1_700, i64::from(u32::MAX) * 1_000] {
            let mut clock = ServerClock::new();
            let silent = bucket(zero, 30_000, TICK);
            let mut max_error = TICK;
            for sample in 0..20 {
                let elapsed = 4_930 * sample;
                let now = clock.start + Duration::from_millis(u64::try_from(elapsed).unwrap());
                clock.calibrate(bucket(zero + elapsed, 15_000, TICK), 15_000, now);

                let remaining = clock.remaining_ms(silent, now).unwrap();
                let expected = silent - zero - elapsed;
                let error = expected - remaining;
                assert!((0..=TICK).contains(&error), "{zero} {sample}: {error}");
                assert!(
                    error <= max_error,
                    "{zero} {sample}: {error} after {max_error}"
                );
                // The error must not grow during the first samples. Later it may, because the
                // oldest samples are dropped to follow a drifting clock.
                max_error = if sample < 10 { error } else { TICK };
            }
        }
    }

    #[test]
    fn clock_jump_discards_old_samples() {
        let mut clock = ServerClock::new();
        let now = clock.start;
        assert_eq!(clock.remaining_ms(5_000, now), None);

        clock.calibrate(20_000, 15_000, now);
        assert_eq!(clock.remaining_ms(25_000, now), Some(20_000));
        clock.calibrate(1_000_020_000, 15_000, now);
        assert_eq!(clock.remaining_ms(1_000_025_000, now), Some(20_000));

        assert_eq!(
            clock.remaining_ms(1_000_025_000, now + MAX_SAMPLE_AGE * 2),
            None
        );
    }

    #[test]
    fn extreme_values_do_not_overflow() {
        let mut clock = ServerClock::new();
        let now = clock.start + Duration::from_secs(1);
        clock.calibrate(i64::MIN, i64::MAX, now);
        clock.calibrate(i64::MAX, i64::MIN, now);
        assert!(clock.remaining_ms(i64::MAX, now).is_some());
        assert!(clock.remaining_ms(i64::MIN, now).is_some());
    }
}
