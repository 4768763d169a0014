//! A histogram of durations with logarithmic buckets. Histograms can be added up across locks and
//! periods.
//!
//! The buckets subdivide the bars of the charts, whose scale is defined by `histogram_position`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zooscope_protocol::history::{Percentiles, histogram_position};

/// The number of stored buckets for each bar of a chart. At this resolution, every duration is
/// within 4 % of the middle of its bucket.
const BUCKETS_PER_BAR: u16 = 4;

/// A distribution of durations. Its fields are part of the stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// The number of durations of 0 ms.
    zeros: u64,
    buckets: BTreeMap<u16, u64>,
    max_ms: u64,
}

impl Histogram {
    pub fn add(&mut self, millis: u64) {
        match millis {
            0 => self.zeros += 1,
            _ => *self.buckets.entry(bucket_of(millis)).or_default() += 1,
        }
        self.max_ms = self.max_ms.max(millis);
    }

    pub fn merge(&mut self, other: &Self) {
        self.zeros = self.zeros.saturating_add(other.zeros);
        self.max_ms = self.max_ms.max(other.max_ms);
        for (bucket, count) in &other.buckets {
            let sum = self.buckets.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    pub fn count(&self) -> u64 {
        let counts = self.buckets.values().copied();
        counts.fold(self.zeros, u64::saturating_add)
    }

    pub fn count_above_zero(&self) -> u64 {
        self.count() - self.zeros
    }

    /// Returns the percentiles, or `None` if the histogram is empty.
    pub fn percentiles(&self) -> Option<Percentiles> {
        let count = Some(self.count()).filter(|count| *count > 0)?;
        let at = |percent: u64| self.duration_at(count.saturating_mul(percent).div_ceil(100));

        Some(Percentiles {
            p50_ms: at(50),
            p95_ms: at(95),
            p99_ms: at(99),
            max_ms: self.max_ms,
            lower_bounds_from_ms: None,
        })
    }

    /// Returns the percentiles of a histogram that includes `lower_bounds`, and notes the first
    /// percentile that falls into a bucket of those.
    pub(super) fn percentiles_including(&self, lower_bounds: &Self) -> Option<Percentiles> {
        let all = self.percentiles()?;
        let is_bound = |millis: &u64| match millis {
            0 => lower_bounds.zeros > 0,
            _ => lower_bounds.buckets.contains_key(&bucket_of(*millis)),
        };

        let chosen = [all.p50_ms, all.p95_ms, all.p99_ms, all.max_ms];
        Some(Percentiles {
            lower_bounds_from_ms: chosen.into_iter().find(is_bound),
            ..all
        })
    }

    /// Returns the duration with a given rank, where rank 1 is the shortest.
    fn duration_at(&self, rank: u64) -> u64 {
        let mut seen = self.zeros;
        if rank <= seen {
            return 0;
        }

        let found = self.buckets.iter().find(|(_, count)| {
            seen = seen.saturating_add(**count);
            rank <= seen
        });
        found.map_or(self.max_ms, |(bucket, _)| self.middle_ms(*bucket))
    }

    fn middle_ms(&self, bucket: u16) -> u64 {
        let buckets_per_decade = histogram_position(10) * f64::from(BUCKETS_PER_BAR);
        let middle = 10_f64.powf((f64::from(bucket) + 0.5) / buckets_per_decade);
        self.max_ms.min(middle.round() as u64)
    }

    /// Returns the duration that this share of all durations does not exceed.
    pub(crate) fn quantile_ms(&self, share: f64) -> u64 {
        self.duration_at((self.count() as f64 * share).ceil() as u64)
    }

    /// Returns the durations from `least_ms` on, each with its count. Durations of 0 ms are left
    /// out.
    pub(crate) fn durations_from(&self, least_ms: u64) -> impl Iterator<Item = (u64, u64)> {
        let buckets = self.buckets.range(bucket_of(least_ms)..);
        buckets.map(|(bucket, count)| (self.middle_ms(*bucket), *count))
    }

    /// Returns each duration above zero, the longest first.
    pub(crate) fn longest_first(&self) -> impl Iterator<Item = u64> {
        let buckets = self.buckets.iter().rev();
        buckets.flat_map(|(bucket, count)| (0..*count).map(|_| self.middle_ms(*bucket)))
    }

    pub(crate) fn max_ms(&self) -> u64 {
        self.max_ms
    }

    /// Returns the number of durations in each bar of a chart.
    pub fn bars(&self) -> Vec<u32> {
        let zeros = u32::try_from(self.zeros).unwrap_or(u32::MAX);
        let mut bars = Vec::from_iter((zeros > 0).then_some(zeros));
        for (bucket, count) in &self.buckets {
            let bar = usize::from(bucket / BUCKETS_PER_BAR);
            bars.resize(bars.len().max(bar + 1), 0);
            bars[bar] = bars[bar].saturating_add(u32::try_from(*count).unwrap_or(u32::MAX));
        }
        bars
    }

    /// The number of buckets that are not empty.
    pub fn size(&self) -> usize {
        self.buckets.len()
    }
}

fn bucket_of(millis: u64) -> u16 {
    (histogram_position(millis) * f64::from(BUCKETS_PER_BAR)) as u16
}
