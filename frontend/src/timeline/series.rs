//! Values over time, and the lines that show them.

use std::fmt::Write as _;

use zooscope_protocol::Timestamp;

use crate::timeline::shapes::HEIGHT;
use crate::timeline::{CHART_WIDTH, TimeRange};

/// A step function over time. Each value applies from its own time until the time of the next.
/// `None` is an unknown value, and the time before the first value is unknown too.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Steps(pub Vec<(Timestamp, Option<f64>)>);

/// The `d` attributes of a line, and of the area below it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StepPaths {
    pub line: String,
    pub area: String,
}

impl Steps {
    /// Creates steps from columns of equal width, the first of which starts at `from`.
    pub fn of_columns(from: Timestamp, column_ms: u64, values: &[Option<f64>]) -> Self {
        let start = |column: usize| Timestamp(from.0 + column as i64 * column_ms as i64);
        let values = values.iter().copied().chain([None]).enumerate();

        Self(
            values
                .map(|(column, value)| (start(column), value))
                .collect(),
        )
    }

    /// Returns the highest value, or `None` if no value is known.
    pub fn highest(&self) -> Option<f64> {
        self.0
            .iter()
            .filter_map(|(_, value)| *value)
            .reduce(f64::max)
    }

    pub fn value_at(&self, at: Timestamp) -> Option<f64> {
        let later = self.0.partition_point(|(since, _)| *since <= at);
        self.0.get(later.checked_sub(1)?)?.1
    }

    /// Returns each step in the range as its left and right edge, and its value.
    pub fn sides(&self, range: TimeRange) -> impl Iterator<Item = ((f64, f64), Option<f64>)> {
        let steps = self.0.iter().zip(self.0.iter().skip(1));
        steps
            .map(move |((since, value), (until, _))| {
                ((range.position(*since), range.position(*until)), *value)
            })
            .filter(|((left, right), _)| left < right)
    }

    /// Returns the left and right edge of each part of the range that has no value.
    pub fn unknown_sides(&self, range: TimeRange) -> Vec<(f64, f64)> {
        let known = self
            .sides(range)
            .filter_map(|(sides, value)| value.map(|_| sides));

        let mut unknown = Vec::new();
        let mut known_until = 0.0;
        for (left, right) in known.chain([(CHART_WIDTH, CHART_WIDTH)]) {
            if known_until < left {
                unknown.push((known_until, left));
            }
            known_until = right;
        }
        unknown
    }

    /// Returns the line and the area below it, on a scale from 0 to `top`. Both are interrupted
    /// where values are unknown.
    pub fn paths(&self, range: TimeRange, top: f64) -> StepPaths {
        let mut paths = StepPaths::default();

        for run in self.0.split_inclusive(|(_, value)| value.is_none()) {
            let mut line = String::new();
            let mut start = None;

            for ((since, value), (until, _)) in run.iter().zip(run.iter().skip(1)) {
                let left = range.position(*since);
                let right = range.position(*until);
                let Some(value) = *value else {
                    continue;
                };
                if left >= right {
                    continue;
                }

                let y = HEIGHT * (1.0 - (value / top).min(1.0));
                // Writing to a string never fails.
                let _ = match start {
                    None => write!(line, "M{left:.1} {y:.2}H{right:.1}"),
                    Some(_) => write!(line, "V{y:.2}H{right:.1}"),
                };
                start.get_or_insert(left);
            }

            if let Some(start) = start {
                let _ = write!(paths.area, "{line}V{HEIGHT}H{start:.1}z");
                paths.line.push_str(&line);
            }
        }

        paths
    }
}

/// Returns the upper end of a scale that has room for `highest`. Half of it is a whole number, so
/// that the label in the middle is round too.
pub fn scale_top(highest: f64) -> f64 {
    // The result is 2, 4, 6 or 10 times a power of ten, whichever is the lowest that has room.
    let power = 10_f64.powi(highest.max(1.0).log10() as i32);
    let mut tops = [2.0, 4.0, 6.0, 10.0]
        .into_iter()
        .map(|factor| factor * power);

    match power > 1.0 && highest <= power {
        true => power,
        false => tops.find(|top| *top >= highest).unwrap_or(highest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_breaks_at_unknown_values() {
        let range = TimeRange::ending_at(Timestamp(1_000), 1_000);
        let values = [Some(0.0), Some(4.0), None, Some(2.0)];
        let depth = Steps::of_columns(Timestamp(100), 100, &values);

        let paths = depth.paths(range, 4.0);
        assert_eq!(
            paths.line,
            "M100.0 20.00H200.0V0.00H300.0M400.0 10.00H500.0"
        );
        assert_eq!(paths.area.matches('z').count(), 2);
        assert_eq!(
            depth.unknown_sides(range),
            [(0.0, 100.0), (300.0, 400.0), (500.0, 1_000.0)]
        );

        let values = [99, 200, 300, 500].map(|at| depth.value_at(Timestamp(at)));
        assert_eq!(values, [None, Some(4.0), None, None]);
    }

    #[test]
    fn scale_ends_at_a_round_number() {
        let tops = [0.0, 3.0, 10.0, 19.0, 174.0, 700.0].map(scale_top);
        assert_eq!(tops, [2.0, 4.0, 10.0, 20.0, 200.0, 1_000.0]);
    }
}
