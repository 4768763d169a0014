//! Computes averages, rates and colour levels from the contention map.
//!
//! The map is a table from the recording. Its columns are equal periods of time, and each row has
//! the total time that clients spent waiting in each column, for example at one lock. Dividing that
//! time by the recorded time of the column gives the average number of waiters.

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::ContentionMap;

use crate::timeline::{RATE_WINDOW_MS, Shape, Steps, TimeRange, columns};

/// The smallest upper end of the scale, so that a single waiter does not fill a row.
const MIN_TOP: f64 = 8.0;
/// The smallest height of a bar, as a share of its row. It keeps short waits visible.
const MIN_HEIGHT: f64 = 0.1;
/// The longest time that the newest waits need to reach the map. An unrecorded end of up to this
/// length is a normal delay, not a gap.
const MAX_DELAY_MS: u64 = 2_000;

/// One colour level of the contention map.
#[derive(Debug)]
pub struct HeatLevel {
    pub class: &'static str,
    pub label: &'static str,
    /// The lowest average number of waiters that gets this colour.
    from: f64,
}

#[rustfmt::skip]
pub const HEAT_LEVELS: [HeatLevel; 4] = [
    HeatLevel { class: "heat-1", label: "1–2", from: 0.0 },
    HeatLevel { class: "heat-2", label: "3–7", from: 2.5 },
    HeatLevel { class: "heat-3", label: "8–15", from: 7.5 },
    HeatLevel { class: "heat-4", label: "16+", from: 15.5 },
];

/// Returns the time axis for a map: the part of the `requested` range that the map covers. If only
/// the last [`MAX_DELAY_MS`] are not recorded yet, the axis ends with the last recorded column, so
/// that this delay does not look like a gap.
pub fn map_axis(map: &ContentionMap, requested: TimeRange) -> TimeRange {
    let recorded = map.recorded_ms.iter().rposition(|millis| *millis > 0);
    let end = recorded.map(|last| Timestamp(map.from.0 + (last as i64 + 1) * map.column_ms as i64));
    let end = end.filter(|end| end.millis_until(requested.to) <= MAX_DELAY_MS);

    let to = end.unwrap_or(map.to).min(requested.to);
    TimeRange {
        from: requested.from.max(map.from).min(to),
        to,
    }
}

/// The average number of waiters in the recorded part of each column.
pub fn average_waiters(map: &ContentionMap, blocked_ms: &[u64]) -> Steps {
    per_recorded_time(map, blocked_ms, 1, 1.0)
}

/// Returns the average number of waiters at all locks in each column. The map's total leaves out
/// the locks that may be elections. Their waiters are added here, because the live number of
/// waiters includes them too.
pub fn all_waiters(map: &ContentionMap) -> Steps {
    let mut blocked_ms = map.total.clone();
    for row in &map.possible_elections {
        for (sum, millis) in blocked_ms.iter_mut().zip(&row.columns) {
            *sum += millis;
        }
    }
    average_waiters(map, &blocked_ms)
}

/// Returns the acquisitions per second. Each value is averaged over several seconds, because the
/// count in a short column is mostly chance.
pub fn acquisition_rates(map: &ContentionMap, acquisitions: &[u64]) -> Steps {
    const MIN_WINDOW_MS: u64 = 5_000;
    const WINDOWS_PER_MAP: u64 = 40;

    let window_ms = (map.from.millis_until(map.to) / WINDOWS_PER_MAP).max(MIN_WINDOW_MS);
    per_recorded_time(map, acquisitions, window_ms, 1_000.0)
}

/// Returns the acquisitions per second in the [`RATE_WINDOW_MS`] before `at`, which is the window
/// that live rates use. Returns `None` if the columns are wider than that window, or if none of it
/// was recorded.
pub fn acquisition_rate_at(
    map: &ContentionMap,
    acquisitions: &[u64],
    at: Timestamp,
) -> Option<f64> {
    let count = RATE_WINDOW_MS.checked_div(map.column_ms)? as usize;
    let end = (map.from.millis_until(at) / map.column_ms) as usize;
    let window = end.saturating_sub(count)..end;

    let millis: u64 = map.recorded_ms.get(window.clone())?.iter().sum();
    let sum: u64 = acquisitions.get(window)?.iter().sum();
    (millis > 0).then(|| sum as f64 * 1_000.0 / millis as f64)
}

/// Converts the `sums` of the columns to values per `unit_ms` of recorded time.
///
/// A column with less than `window_ms` of recorded time is averaged with its neighbours, the
/// earlier ones first. The average never reaches across an unrecorded column.
fn per_recorded_time(map: &ContentionMap, sums: &[u64], window_ms: u64, unit_ms: f64) -> Steps {
    let recorded = |column: usize| {
        let millis = *map.recorded_ms.get(column).filter(|millis| **millis > 0)?;
        Some((*sums.get(column)?, millis))
    };

    let value = |column: usize| {
        let (mut sum, mut millis) = recorded(column)?;
        let earlier = (0..column).rev().map_while(recorded);
        let later = (column + 1..).map_while(recorded);

        for (other_sum, other_millis) in earlier.chain(later) {
            if millis >= window_ms {
                break;
            }
            sum += other_sum;
            millis += other_millis;
        }
        Some(sum as f64 * unit_ms / millis as f64)
    };

    let values: Vec<Option<f64>> = (0..sums.len()).map(value).collect();
    Steps::of_columns(map.from, map.column_ms, &values)
}

/// Returns the bars of one row, whose height and colour both show the number of waiters. `highest`
/// is the maximum of all rows, because they share one linear scale.
pub fn heat_shapes(waiters: &Steps, range: TimeRange, highest: f64) -> Vec<Shape> {
    let class_of = |waiters: f64| {
        let level = HEAT_LEVELS.iter().rfind(|level| waiters >= level.from);
        level.map(|level| level.class)
    };

    let shape = |level: &HeatLevel| {
        let bars = waiters.sides(range).filter_map(|(sides, waiters)| {
            let waiters = waiters.filter(|waiters| *waiters > 0.0)?;
            let height = (waiters / highest.max(MIN_TOP)).clamp(MIN_HEIGHT, 1.0);
            (class_of(waiters) == Some(level.class)).then_some((sides, height))
        });
        (level.class, columns(bars))
    };

    let shapes = HEAT_LEVELS.iter().map(shape);
    shapes.filter(|(_, path)| !path.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(recorded_ms: &[u64]) -> ContentionMap {
        ContentionMap {
            to: Timestamp(recorded_ms.len() as i64 * 1_000),
            column_ms: 1_000,
            recorded_ms: recorded_ms.to_vec(),
            ..ContentionMap::default()
        }
    }

    fn values(steps: &Steps) -> Vec<Option<f64>> {
        let columns = &steps.0[..steps.0.len() - 1];
        columns.iter().map(|(_, value)| *value).collect()
    }

    #[test]
    fn nineteen_waiters_differ_from_three() {
        let range = TimeRange::ending_at(Timestamp(1_000), 1_000);
        let waiters = Steps::of_columns(range.from, 250, &[Some(3.0), Some(19.0), Some(0.0), None]);

        assert_eq!(
            heat_shapes(&waiters, range, 19.0),
            [
                ("heat-2", columns([((0.0, 250.0), 3.0 / 19.0)].into_iter())),
                ("heat-4", columns([((250.0, 500.0), 1.0)].into_iter()))
            ]
        );
    }

    #[test]
    fn constant_waiters_stay_constant_in_partial_columns() {
        let recorded_ms = [0, 120, 1_000, 400, 0, 30];
        let blocked_ms = recorded_ms.map(|millis| 9 * millis);

        assert_eq!(
            values(&average_waiters(&map(&recorded_ms), &blocked_ms)),
            [None, Some(9.0), Some(9.0), Some(9.0), None, Some(9.0)]
        );
    }

    #[test]
    fn recorded_time_without_waits_is_zero() {
        let waiters = average_waiters(&map(&[1_000, 1_000, 30]), &[9_000, 4_500, 0]);
        assert_eq!(values(&waiters), [Some(9.0), Some(4.5), Some(0.0)]);
    }

    #[test]
    fn rate_is_smoothed_within_recorded_time() {
        let rates = acquisition_rates(&map(&[980, 1_000, 20, 0, 1_000]), &[1, 2, 1, 0, 0]);
        assert_eq!(
            values(&rates),
            [Some(2.0), Some(2.0), Some(2.0), None, Some(0.0)]
        );
    }

    #[test]
    fn rate_at_a_moment_ignores_later_columns() {
        let map = map(&[1_000, 0, 1_000, 1_000]);
        let rate = |at| acquisition_rate_at(&map, &[1, 0, 3, 50], Timestamp(at));

        assert_eq!([0, 3_500].map(rate), [None, Some(2.0)]);
    }

    #[test]
    fn axis_leaves_out_the_last_moment_but_no_outage() {
        let end = |recorded_ms: &[u64]| {
            let requested = TimeRange::ending_at(Timestamp(4_100), 4_000);
            map_axis(&map(recorded_ms), requested).to.0
        };

        assert_eq!(end(&[900, 1_000, 1_000, 1_000, 50]), 4_100);
        assert_eq!(end(&[900, 1_000, 1_000, 900, 0]), 4_000);
        assert_eq!(end(&[900, 0, 0, 0, 0]), 4_100);
    }
}
