//! Computes the percentiles and the histogram of durations, such as the holds of a lock or the
//! waits of a queue's items.

use zooscope_protocol::history::{Percentiles, histogram_position};

/// The length of one hold or wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sample {
    pub(super) millis: u64,
    pub(super) is_lower_bound: bool,
}

/// Returns the percentiles and the histogram of durations that have ended, and of others that still
/// last.
pub(super) fn distribution(
    ended_ms: impl Iterator<Item = u64>,
    lasting_ms: impl Iterator<Item = u64>,
) -> (Option<Percentiles>, Vec<u32>) {
    let ended = ended_ms.map(|millis| (millis, false));
    let all = ended.chain(lasting_ms.map(|millis| (millis, true)));
    let samples = Vec::from_iter(all.map(|(millis, is_lower_bound)| Sample {
        millis,
        is_lower_bound,
    }));

    let counts = histogram(&samples);
    (percentiles(samples), counts)
}

pub(super) fn histogram(samples: &[Sample]) -> Vec<u32> {
    let mut counts = Vec::new();

    for sample in samples {
        let bucket = histogram_position(sample.millis) as usize;
        counts.resize(counts.len().max(bucket + 1), 0);
        counts[bucket] += 1;
    }
    counts
}

/// Returns the nearest-rank percentiles, or `None` without samples. Some samples are only lower
/// bounds, for example of holds that have not ended. The result notes the first percentile that
/// falls on such a sample.
pub(super) fn percentiles(mut samples: Vec<Sample>) -> Option<Percentiles> {
    samples.sort_unstable();
    samples.first()?;

    let at = |percent: usize| samples[(samples.len() * percent).div_ceil(100) - 1];
    let chosen = [50, 95, 99, 100].map(at);
    let first_bound = chosen.iter().find(|sample| sample.is_lower_bound);
    let [p50_ms, p95_ms, p99_ms, max_ms] = chosen.map(|sample| sample.millis);

    Some(Percentiles {
        p50_ms,
        p95_ms,
        p99_ms,
        max_ms,
        lower_bounds_from_ms: first_bound.map(|sample| sample.millis),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_durations_that_occurred() {
        let summarize = |durations: Vec<u64>| {
            let sample = |millis| Sample {
                millis,
                is_lower_bound: false,
            };
            percentiles(durations.into_iter().map(sample).collect())
                .map(|all| (all.p50_ms, all.p95_ms, all.p99_ms, all.max_ms))
        };
        assert_eq!(summarize(Vec::new()), None);
        assert_eq!(summarize(vec![7]), Some((7, 7, 7, 7)));

        assert_eq!(
            summarize((1..=200).rev().collect()),
            Some((100, 190, 198, 200))
        );
    }

    #[test]
    fn histogram_includes_zeros() {
        let (percentiles, counts) = distribution([0, 0].into_iter(), std::iter::once(2));
        assert_eq!(counts, [2, 0, 1]);
        assert_eq!(percentiles.unwrap().lower_bounds_from_ms, Some(2));
    }
}
