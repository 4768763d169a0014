//! A histogram of durations on a logarithmic scale.

use std::fmt::Write as _;

use zooscope_protocol::history::histogram_position;

use crate::timeline::CHART_WIDTH;
use crate::timeline::shapes::HEIGHT;

const MAX_LABELS: usize = 5;
const LABELS: [(u64, &str); 9] = [
    (1, "1 ms"),
    (10, "10 ms"),
    (100, "0.1 s"),
    (1_000, "1 s"),
    (10_000, "10 s"),
    (60_000, "1m"),
    (600_000, "10m"),
    (3_600_000, "1h"),
    (86_400_000, "1d"),
];

/// The horizontal scale of a histogram. It is the range of buckets to show, from `first` up to but
/// not including `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistogramScale {
    first: usize,
    end: usize,
}

impl HistogramScale {
    /// Creates a scale from 0.1 s to one minute, plus three buckets of margin on each side.
    ///
    /// The scale is extended to include all buckets that are not empty in `counts`. It also
    /// includes `longest_mark_ms`, the longest duration that is marked on the histogram, such as a
    /// hold that is still in progress.
    pub fn new(counts: &[u32], longest_mark_ms: u64) -> Self {
        const MARGIN: usize = 3;

        let bucket = |millis| histogram_position(millis) as usize;
        let first_used = counts.iter().position(|count| *count > 0);
        let first = first_used.unwrap_or(usize::MAX).min(bucket(100));
        let last = bucket(longest_mark_ms.max(60_000)).max(counts.len().saturating_sub(1));

        Self {
            first: first.saturating_sub(MARGIN),
            end: last + 1 + MARGIN,
        }
    }

    /// Returns the horizontal position of a duration, from 0 to [`CHART_WIDTH`].
    pub fn position(self, millis: u64) -> f64 {
        self.place(histogram_position(millis))
            .clamp(0.0, CHART_WIDTH)
    }

    /// Converts a bucket number, which may have a fraction, to a horizontal position.
    fn place(self, bucket: f64) -> f64 {
        (bucket - self.first as f64) / (self.end - self.first) as f64 * CHART_WIDTH
    }

    /// Returns the position and the text of each label of the axis.
    pub fn labels(self) -> Vec<(f64, &'static str)> {
        let labels = LABELS
            .iter()
            .map(|(millis, text)| (self.position(*millis), *text));
        // Labels within 40 units of an edge of the chart are left out. If too many remain, only
        // every nth is kept.
        let fitting: Vec<_> = labels
            .filter(|(at, _)| (40.0..CHART_WIDTH - 40.0).contains(at))
            .collect();

        let step = fitting.len().div_ceil(MAX_LABELS).max(1);
        fitting.into_iter().step_by(step).collect()
    }

    /// The top edge of a histogram, to be drawn over the bars of another one.
    pub fn outline(self, counts: &[u32]) -> String {
        let highest = f64::from(counts.iter().copied().max().unwrap_or(0));
        let Some(first) = counts.iter().position(|count| *count > 0) else {
            return String::new();
        };

        let mut path = format!("M{:.1} {HEIGHT}", self.place(first as f64));
        for (bucket, count) in counts.iter().enumerate().skip(first) {
            let top = HEIGHT * (1.0 - f64::from(*count) / highest);
            // Writing to a string never fails.
            let _ = write!(path, "V{top:.1}H{:.1}", self.place(bucket as f64 + 1.0));
        }
        format!("{path}V{HEIGHT}")
    }

    /// Returns one SVG path with all bars. Bars have a minimum height, so that a single duration
    /// among many stays visible.
    pub fn bars(self, counts: &[u32]) -> String {
        const MIN_HEIGHT: f64 = 0.8;

        let highest = f64::from(counts.iter().copied().max().unwrap_or(1));
        let mut path = String::new();

        for (bucket, count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
            // A bar leaves 12% of its bucket free on each side, to separate it from its neighbours.
            let left = self.place(bucket as f64 + 0.12);
            let right = self.place(bucket as f64 + 0.88);
            let top = HEIGHT - (HEIGHT * f64::from(*count) / highest).max(MIN_HEIGHT);
            // Writing to a string never fails.
            let _ = write!(path, "M{left:.1} {top:.1}H{right:.1}V{HEIGHT}H{left:.1}z");
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scale_has_room_for_bars_and_marks() {
        let labels = |scale: HistogramScale| -> Vec<&str> {
            scale.labels().into_iter().map(|(_, text)| text).collect()
        };
        let usual = HistogramScale::new(&[], 0);
        assert_eq!(labels(usual), ["0.1 s", "1 s", "10 s", "1m"]);

        let counts = [1_000, 0, 1];
        let wide = HistogramScale::new(&counts, 86_400_000);
        assert!(wide.position(86_400_000) < CHART_WIDTH);
        assert!(labels(wide).len() <= MAX_LABELS);
        assert_eq!(wide.bars(&counts).matches('z').count(), 2);
    }
}
