//! The acquisitions of a lock per minute, averaged over recorded time only.

use std::fmt::Write as _;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::{LockThroughput, RecordingGap};

use crate::timeline::shapes::HEIGHT;
use crate::timeline::{Shape, Span, TimeRange, scale_top, without_gaps};

/// The window of the average. It is the same as for the live rate of a lock, so that the chart's
/// line ends at that figure.
pub const RATE_WINDOW_MS: u64 = 30_000;

/// How long the console needs to catch up after a gap. Changes that it finds in that time get
/// timestamps that are too late.
const CATCH_UP_MS: u64 = 2_000;

/// The acquisitions per minute over time, as a trailing average.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Throughput {
    pub window_ms: u64,
    /// For each column, its recorded part and the rate at the end of that part. An entry is `None`
    /// if nothing of the column is recorded.
    columns: Vec<Option<(Span, f64)>>,
}

impl Throughput {
    /// Computes the rates. Only time that is within `known` and outside the `gaps` counts. Columns
    /// after the last one in `counts` have no acquisitions.
    pub fn new(counts: &LockThroughput, known: Span, gaps: &[RecordingGap]) -> Self {
        const MAX_COLUMNS: u64 = 1_000;

        let column_ms = counts.column_ms.max(1);
        // `window` is the number of columns that each rate is averaged over.
        let window = (RATE_WINDOW_MS / column_ms).max(1) as usize;
        let column_count = counts
            .from
            .millis_until(known.1)
            .div_ceil(column_ms)
            .min(MAX_COLUMNS);

        // The recorded parts of a column are those within `known` and outside the gaps.
        let recorded = |column: u64| {
            let start = counts.from.0 + (column * column_ms) as i64;
            let end = Timestamp(start + column_ms as i64).min(known.1);
            let mut parts = without_gaps((Timestamp(start).max(known.0), end), gaps);
            parts.retain(|(start, end)| start < end);
            parts
        };
        let recorded: Vec<Vec<Span>> = (0..column_count).map(recorded).collect();

        // A column is clear of a gap if it ends before the gap begins, or begins after the console
        // has caught up.
        let is_clear_of_gaps = |column: usize| {
            let start = Timestamp(counts.from.0 + column as i64 * column_ms as i64);
            gaps.iter().all(|gap| {
                start.millis_until(gap.since) >= column_ms
                    || gap
                        .until
                        .is_some_and(|until| until.millis_until(start) >= CATCH_UP_MS)
            })
        };
        // A sample is the number of acquisitions in a column, with its recorded milliseconds. A
        // column in a gap or just after one has no sample, because its count is unreliable. The
        // exception is a column with at least a whole window of recorded time, which a gap hardly
        // affects.
        let sample = |(column, parts): (usize, &Vec<Span>)| {
            let millis: u64 = parts
                .iter()
                .map(|(start, end)| start.millis_until(*end))
                .sum();
            let count = counts.acquisitions.get(column).copied().unwrap_or(0);
            let is_reliable = millis >= RATE_WINDOW_MS || (millis > 0 && is_clear_of_gaps(column));
            is_reliable.then_some((count, millis))
        };
        let samples: Vec<Option<(u64, u64)>> = recorded.iter().enumerate().map(sample).collect();

        let column = |(last, parts): (usize, &Vec<Span>)| {
            let span = (parts.first()?.0, parts.last()?.1);

            // The window normally ends with this column. The first columns have too few before
            // them, and an average over a few seconds would only show noise. Their window therefore
            // reaches forwards until it has a third of its usual length.
            let first = (last + 1).saturating_sub(window);
            let length = (last + 1 - first).max(window / 3);
            let averaged = samples.iter().skip(first).take(length).flatten();
            let count: u64 = averaged.clone().map(|(count, _)| count).sum();
            let millis: u64 = averaged.map(|(_, millis)| millis).sum();

            (millis > 0).then(|| (span, count as f64 * 60_000.0 / millis as f64))
        };

        Self {
            window_ms: window as u64 * column_ms,
            columns: recorded.iter().enumerate().map(column).collect(),
        }
    }

    /// Returns the rate at the time `at`, or `None` if that time is not recorded.
    pub fn rate_at(&self, at: Timestamp) -> Option<f64> {
        let mut columns = self.columns.iter().flatten();
        let (_, rate) = columns.find(|((start, end), _)| (*start..=*end).contains(&at))?;
        Some(*rate)
    }

    /// Returns the rate in the last column, or `None` if that column is not recorded.
    pub fn last_rate(&self) -> Option<f64> {
        self.columns.last()?.map(|(_, rate)| rate)
    }

    /// The mean of the rates until a time. `None` if nothing is recorded before it.
    pub fn mean_before(&self, at: Timestamp) -> Option<f64> {
        let earlier = self
            .columns
            .iter()
            .flatten()
            .filter(|((_, end), _)| *end <= at);
        let count = earlier.clone().count();
        (count > 0).then(|| earlier.map(|(_, rate)| rate).sum::<f64>() / count as f64)
    }

    /// The upper end of the scale.
    pub fn top(&self) -> f64 {
        let rates = self.columns.iter().flatten().map(|(_, rate)| *rate);
        scale_top(rates.fold(0.0, f64::max))
    }

    /// Returns the area and the line of the chart, on a scale from zero. Both are interrupted where
    /// nothing is recorded.
    pub fn shapes(&self, range: TimeRange) -> Vec<Shape> {
        let top = self.top();
        let y = |rate: f64| HEIGHT * (1.0 - rate / top);

        let mut lines = String::new();
        let mut areas = String::new();
        for run in self.columns.split(Option::is_none) {
            let mut visible = run
                .iter()
                .flatten()
                .filter(|((_, end), _)| *end > range.from)
                .peekable();
            let Some(((start, _), rate)) = visible.peek() else {
                continue;
            };

            let left = range.position(*start);
            let mut line = format!("M{left:.1} {:.2}", y(*rate));
            for ((_, end), rate) in visible {
                // Writing to a string never fails.
                let _ = write!(line, "L{:.1} {:.2}", range.position(*end), y(*rate));
            }

            let _ = write!(areas, "{line}V{HEIGHT}H{left:.1}z");
            lines.push_str(&line);
        }

        vec![("area", areas), ("line", lines)]
    }
}

/// Returns a marker for each column that has failed attempts too short to be recorded individually.
/// A marker is a span of zero length in the middle of its column.
pub fn unrecorded_failures(counts: &LockThroughput) -> Vec<Span> {
    let middle = |(column, _): (u64, _)| {
        let offset = column * counts.column_ms + counts.column_ms / 2;
        let at = Timestamp(counts.from.0.saturating_add_unsigned(offset));
        (at, at)
    };

    let columns = (0..).zip(&counts.unrecorded_failures);
    columns
        .filter(|(_, count)| **count > 0)
        .map(middle)
        .collect()
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::Statement;
    use zooscope_protocol::fact::gap::GapCauseCode;

    use super::*;

    fn counts(acquisitions: Vec<u64>) -> LockThroughput {
        LockThroughput {
            from: Timestamp(0),
            column_ms: 10_000,
            acquisitions,
            ..LockThroughput::default()
        }
    }

    #[test]
    fn unrecorded_time_is_not_zero() {
        let gap = RecordingGap {
            since: Timestamp(20_000),
            until: Some(Timestamp(30_000)),
            cause: Statement::without_fact(GapCauseCode::Disconnected, String::new()),
        };
        let known = (Timestamp(10_000), Timestamp(40_000));
        let throughput = Throughput::new(&counts(vec![0, 10, 0, 10]), known, &[gap]);

        let rates = [5_000, 15_000, 25_000, 35_000].map(|at| throughput.rate_at(Timestamp(at)));
        assert_eq!(rates, [None, Some(60.0), None, Some(60.0)]);

        let shapes = throughput.shapes(TimeRange::ending_at(known.1, 40_000));
        assert_eq!(shapes[1].1.matches('M').count(), 2);
    }

    #[test]
    fn catching_up_after_a_gap_is_no_peak() {
        let gap = RecordingGap {
            since: Timestamp(10_000),
            until: Some(Timestamp(28_000)),
            cause: Statement::without_fact(GapCauseCode::Disconnected, String::new()),
        };
        let known = (Timestamp(0), Timestamp(30_000));
        let burst = counts(vec![10, 3, 32]);

        assert_eq!(
            Throughput::new(&burst, known, &[gap]).last_rate(),
            Some(60.0)
        );
        assert_eq!(Throughput::new(&burst, known, &[]).last_rate(), Some(90.0));
    }

    #[test]
    fn recorded_standstill_is_zero() {
        let known = (Timestamp(0), Timestamp(50_000));
        let throughput = Throughput::new(&counts(vec![10, 10]), known, &[]);

        assert_eq!(throughput.last_rate(), Some(0.0));
        assert_eq!(throughput.mean_before(Timestamp(20_000)), Some(60.0));
        assert_eq!(throughput.mean_before(Timestamp(0)), None);
    }
}
