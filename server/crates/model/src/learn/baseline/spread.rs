//! Estimates how long a duration may last at a path whose durations vary widely.
//!
//! The ordinary time is only as long as the examples seen so far. Where durations are even, that
//! is enough. Where they vary widely, the next one is often twice as long as all earlier ones,
//! until hundreds are known.

use zooscope_protocol::Timestamp;

use super::{Baseline, BaselineKey};

/// Durations vary widely if the longest is this many times as long as the shortest, and as the
/// median. The second condition excludes durations that are spread evenly over a range.
const WIDE_RATIO: f64 = 2.5;
/// Two durations belong to different kinds of work if one is this many times as long as the other,
/// and none lies between them. A batch among short turns is not a sign of spread.
const GAP_FACTOR: u64 = 4;
/// The estimate, as a multiple of the mean. In a log-normal distribution with a sigma of 0.8, about
/// one duration in 50,000 lasts twice as long as that.
const MEAN_FACTOR: u64 = 10;

impl Baseline {
    /// Returns the time that stands in for an ordinary time which is still too short, or `None` if
    /// the durations are even.
    ///
    /// The estimate comes from the recent durations alone, so an outage cannot raise it.
    pub(crate) fn spread_ms(&self, key: &BaselineKey, now: Timestamp) -> Option<u64> {
        let median_ms = u64::from(self.median_ms()?);
        let mut recent: Vec<u64> = self.recent_ms.iter().copied().map(u64::from).collect();
        recent.sort_unstable();

        let usual = recent
            .chunk_by(|shorter, longer| *longer <= shorter * GAP_FACTOR)
            .find(|kind| kind.contains(&median_ms))?;
        let (shortest_ms, longest_ms) = (*usual.first()?, *usual.last()?);

        let is_wide = is_far_above(longest_ms, shortest_ms)
            && self.has_long_tail(key, median_ms, longest_ms, now);
        is_wide.then(|| MEAN_FACTOR * usual.iter().sum::<u64>() / usual.len() as u64)
    }

    /// Whether the usual kind of work sometimes takes far longer than its median. The recent
    /// durations lack those that were a surprise, so the examples are searched too.
    fn has_long_tail(
        &self,
        key: &BaselineKey,
        median_ms: u64,
        longest_ms: u64,
        now: Timestamp,
    ) -> bool {
        let mut tail = self.examples.iter().filter(|example| {
            is_far_above(example.ms, median_ms)
                && example.ms <= longest_ms * GAP_FACTOR
                && example.until() <= now
                && !example.has_expired(now)
        });

        // The recent durations of a family may all come from one busy lock. So a lock with a past
        // needs an example of its own, or those of two siblings.
        if key.sibling.is_some() && self.has_past(key.sibling) {
            let mut siblings = tail.map(|example| example.sibling);
            return siblings
                .next()
                .is_some_and(|first| first == key.sibling || siblings.any(|it| it != first));
        }

        is_far_above(longest_ms, median_ms) || tail.next().is_some()
    }
}

fn is_far_above(ms: u64, other_ms: u64) -> bool {
    ms as f64 > other_ms as f64 * WIDE_RATIO
}
