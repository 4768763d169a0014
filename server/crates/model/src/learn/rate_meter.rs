//! Measures a rate over the last 30 seconds in constant memory.
//!
//! Time is divided into fixed *steps* of five seconds, counted from the Unix epoch. A meter has one
//! count for each step. The rate is computed from complete steps only, so all rates change at the
//! same moments.

use zooscope_protocol::Timestamp;

/// The interval at which a rate is updated. A rate that changes rarely is easier to read, and
/// causes few updates.
const STEP_MS: i64 = 5_000;
const WINDOW_STEPS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateMeter {
    since: Timestamp,
    /// The number of the step that `counts[0]` covers. That is the newest step, and the rest of
    /// `counts` goes back in time.
    newest_step: i64,
    counts: [u32; WINDOW_STEPS + 1],
}

impl RateMeter {
    pub(crate) fn new(since: Timestamp) -> Self {
        Self {
            since,
            newest_step: step_of(since),
            counts: [0; WINDOW_STEPS + 1],
        }
    }

    pub(crate) fn add(&mut self, count: u32, at: Timestamp) {
        // If the clock has gone back, the event counts for the newest step.
        let passed = usize::try_from(step_of(at) - self.newest_step).unwrap_or(0);
        let passed = passed.min(self.counts.len());
        self.counts.rotate_right(passed);
        self.counts[..passed].fill(0);
        self.newest_step = self.newest_step.max(step_of(at));

        self.counts[0] = self.counts[0].saturating_add(count);
    }

    /// Returns the events per second, with two decimals. `complete_since` is the time since which
    /// no event can have been missed. Returns `None` until a whole step has passed since then, and
    /// since the meter was created.
    pub(crate) fn rate(&self, complete_since: Timestamp, now: Timestamp) -> Option<f64> {
        let end = step_of(now);
        let first_whole = step_of(self.since.max(complete_since)) + 1;
        let start = first_whole.max(end - WINDOW_STEPS as i64);
        if start >= end {
            return None;
        }

        let count_in = |step: i64| {
            self.counts
                .get(usize::try_from(self.newest_step - step).ok()?)
        };
        let count: f64 = (start..end)
            .filter_map(count_in)
            .copied()
            .map(f64::from)
            .sum();
        let seconds = ((end - start) * STEP_MS) as f64 / 1_000.0;

        // `abs` is needed because the sum of no floats is -0.
        Some((count.abs() / seconds * 100.0).round() / 100.0)
    }

    /// Whether a rate may differ between two times although nothing has been added or started since
    /// `last_change`.
    pub(crate) fn may_differ(last_change: Timestamp, before: Timestamp, after: Timestamp) -> bool {
        let is_in_window = step_of(before) <= step_of(last_change) + WINDOW_STEPS as i64;
        is_in_window && step_of(before) != step_of(after)
    }
}

fn step_of(time: Timestamp) -> i64 {
    time.0.div_euclid(STEP_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp(1_000);

    fn ten_a_second_until(end_s: i64) -> RateMeter {
        let mut meter = RateMeter::new(START);
        (1..end_s).for_each(|second| meter.add(10, Timestamp(second * 1_000)));
        meter
    }

    #[test]
    fn rate_is_unknown_until_a_whole_step_has_passed() {
        let meter = ten_a_second_until(10);

        assert_eq!(meter.rate(START, Timestamp(9_999)), None);
        assert_eq!(meter.rate(START, Timestamp(10_000)), Some(10.0));
    }

    #[test]
    fn rate_falls_to_zero_within_the_window() {
        let meter = ten_a_second_until(60);
        let rates = [60, 75, 90].map(|second| meter.rate(START, Timestamp(second * 1_000)));

        assert_eq!(rates, [Some(10.0), Some(5.0), Some(0.0)]);
    }

    #[test]
    fn gap_is_not_averaged_as_zero() {
        let mut meter = ten_a_second_until(40);
        (54..60).for_each(|second| meter.add(10, Timestamp(second * 1_000)));

        assert_eq!(meter.rate(Timestamp(54_000), Timestamp(60_000)), Some(10.0));
    }
}
