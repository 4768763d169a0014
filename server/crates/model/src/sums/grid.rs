//! Divides a range of time into columns of equal width, for every chart and every store.

use std::ops::Range;

use zooscope_protocol::Timestamp;

/// The widths that [`Grid::fitting`] chooses from, in seconds.
const ROUND_WIDTHS_S: [u64; 15] = [
    1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 10_800, 21_600,
];
const MAX_BARS: u64 = 75;
/// The latest time in a grid. Later times could overflow.
const MAX_TIME: i64 = i64::MAX / 4;

/// Columns of time. Each begins at a multiple of its width since 1970, so that it keeps its value
/// while the range moves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Grid {
    /// The start of the first column.
    pub from: Timestamp,
    pub column_ms: u64,
    pub count: usize,
}

/// Returns the start of the column that contains `at`.
pub fn column_start(at: Timestamp, column_ms: u64) -> Timestamp {
    Timestamp(at.0.saturating_sub(at.0.rem_euclid(column_ms.cast_signed())))
}

impl Grid {
    /// Returns the columns of this width that overlap a range. An empty range has none.
    pub fn enclosing(range: (Timestamp, Timestamp), column_ms: u64) -> Self {
        let (from, to) = clamped(range);
        let start = column_start(from, column_ms);
        let count = start.millis_until(to).div_ceil(column_ms) as usize;

        Self {
            from: start,
            column_ms,
            count: if from < to { count } else { 0 },
        }
    }

    /// Divides a range into at most `max_count` columns, which must be more than 2. Their width is
    /// the smallest round duration that fits and is a multiple of `unit_ms`.
    pub fn fitting(range: (Timestamp, Timestamp), unit_ms: u64, max_count: u64) -> Self {
        const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

        // The range may need a column more at each end. The width must not depend on that, or it
        // would change while the range moves.
        let (from, to) = clamped(range);
        let least_ms = from.millis_until(to) / (max_count - 1) + 1;

        let mut widths = ROUND_WIDTHS_S.into_iter().map(|seconds| seconds * 1_000);
        let width = widths.find(|width| *width >= least_ms && width.is_multiple_of(unit_ms));
        Self::enclosing(range, width.unwrap_or(least_ms.next_multiple_of(DAY_MS)))
    }

    /// Merges these columns into at most `max_count` wider ones.
    #[must_use]
    pub fn merged(self, max_count: u64) -> Self {
        Self::fitting((self.from, self.end()), self.column_ms.max(1), max_count)
    }

    /// Merges these columns into the bars of a chart.
    #[must_use]
    pub fn bars(self) -> Self {
        self.merged(MAX_BARS)
    }

    /// Returns the columns that a selection overlaps, or `None` if it has neither a start nor an
    /// end.
    pub fn selected(self, from: Option<Timestamp>, to: Option<Timestamp>) -> Option<Range<usize>> {
        from.or(to)?;
        Some(self.columns_in((from.unwrap_or(self.from), to.unwrap_or(self.end()))))
    }

    /// Returns the start of the first of some columns, and the end of the last.
    pub fn period(self, columns: &Range<usize>) -> (Timestamp, Timestamp) {
        (self.start_of(columns.start), self.start_of(columns.end))
    }

    pub fn start_of(self, column: usize) -> Timestamp {
        let offset_ms = self.column_ms.saturating_mul(column as u64);
        Timestamp(self.from.0.saturating_add_unsigned(offset_ms))
    }

    pub fn end(self) -> Timestamp {
        self.start_of(self.count)
    }

    /// Returns the column that contains a time, if there is one.
    pub fn column_at(self, at: Timestamp) -> Option<usize> {
        let is_within = (self.from..self.end()).contains(&at);
        is_within.then(|| (self.from.millis_until(at) / self.column_ms) as usize)
    }

    /// Returns the columns that overlap a period, or `0..0` if none does.
    pub fn columns_in(self, (from, to): (Timestamp, Timestamp)) -> Range<usize> {
        let width = self.column_ms.max(1);
        let first = self.from.millis_until(from) / width;
        let end = self.from.millis_until(to).div_ceil(width);
        let end = end.min(self.count as u64);

        match from < to && first < end {
            true => first as usize..end as usize,
            false => 0..0,
        }
    }
}

fn clamped((from, to): (Timestamp, Timestamp)) -> (Timestamp, Timestamp) {
    let from = from.0.clamp(0, MAX_TIME);
    (Timestamp(from), Timestamp(to.0.clamp(from, MAX_TIME)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grid_encloses_its_range_within_the_limit() {
        for span in [1, 999, 73_999, 74_000, 3_600_000, 86_400_000 * 400] {
            for from in [0, 1, 1_700_000_000_999] {
                let (from, to) = (Timestamp(from), Timestamp(from + span));
                let grid = Grid::fitting((from, to), 1_000, 75);

                assert!(grid.count <= 75, "{grid:?}");
                assert_eq!(grid.column_at(from), Some(0));
                assert_eq!(grid.column_at(Timestamp(to.0 - 1)), Some(grid.count - 1));
                assert_eq!(grid.columns_in((from, to)), 0..grid.count);
            }
        }
    }

    #[test]
    fn width_is_round_and_a_multiple_of_the_unit() {
        let width = |unit_ms| Grid::fitting((Timestamp(0), Timestamp(900_000)), unit_ms, 75);
        assert_eq!(width(1_000).column_ms, 15_000);
        assert_eq!(width(10_000).column_ms, 30_000);
    }

    #[test]
    fn extreme_ranges_do_not_overflow() {
        let widest = Grid::fitting((Timestamp(i64::MIN), Timestamp(i64::MAX)), 1_000, 120);
        assert!((1..=120).contains(&widest.count));

        let reversed = Grid::enclosing((Timestamp(1_500), Timestamp(i64::MIN)), 1_000);
        assert_eq!(reversed.count, 0);
    }
}
