//! The levels of the contention map.

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::ContentionMap;

use crate::timeline::{Shape, columns};

/// Waits are saved up to ten seconds late, so the average of a shorter time would be much too low.
const MIN_AVERAGED_MS: u64 = 30_000;
/// The lowest scale, so that a single waiter does not fill a row.
const MIN_TOP: f64 = 8.0;
/// The share of a row that keeps short waits visible.
const MIN_HEIGHT: f64 = 0.1;

/// A colour of the map.
#[derive(Debug)]
pub struct HeatLevel {
    pub class: &'static str,
    pub label: &'static str,
    /// The lowest average number of waiters.
    from: f64,
}

#[rustfmt::skip]
pub const HEAT_LEVELS: [HeatLevel; 4] = [
    HeatLevel { class: "heat-1", label: "up to 2", from: 0.0 },
    HeatLevel { class: "heat-2", label: "3–7", from: 2.5 },
    HeatLevel { class: "heat-3", label: "8–15", from: 7.5 },
    HeatLevel { class: "heat-4", label: "16+", from: 15.5 },
];

/// The average number of waiters in each column of a row, within the time from `start` to `now` that was recorded.
pub fn average_waiters(
    map: &ContentionMap,
    blocked: &[u64],
    start: Option<Timestamp>,
    now: Timestamp,
) -> Vec<Option<f64>> {
    let average = |(column, blocked_ms): (usize, &u64)| {
        let from = Timestamp(map.from.0 + column as i64 * map.column_ms as i64);
        let to = Timestamp(from.0 + map.column_ms as i64);
        let recorded_ms = start.unwrap_or(from).max(from).millis_until(to.min(now));

        let is_gap = map.gaps.iter().any(|gap| gap.contains(from));
        let is_known = *blocked_ms > 0 || (recorded_ms >= MIN_AVERAGED_MS && !is_gap);
        is_known.then(|| *blocked_ms as f64 / recorded_ms.max(MIN_AVERAGED_MS) as f64)
    };

    blocked.iter().enumerate().map(average).collect()
}

/// Height and colour both show the waiters. `highest` is that of all rows, which share one linear scale.
pub fn heat_shapes(waiters: &[Option<f64>], highest: f64) -> Vec<Shape> {
    let class_of = |waiters: f64| {
        let level = HEAT_LEVELS.iter().rfind(|level| waiters >= level.from);
        level.map(|level| level.class)
    };

    let shape = |level: &HeatLevel| {
        let height = |waiters: &Option<f64>| match *waiters {
            Some(waiters) if waiters > 0.0 && class_of(waiters) == Some(level.class) => {
                (waiters / highest.max(MIN_TOP)).clamp(MIN_HEIGHT, 1.0)
            }
            _ => 0.0,
        };
        (level.class, columns(waiters.iter().map(height)))
    };

    let shapes = HEAT_LEVELS.iter().map(shape);
    shapes.filter(|(_, path)| !path.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nineteen_waiters_differ_from_three() {
        assert_eq!(
            heat_shapes(&[Some(3.0), Some(19.0), Some(0.0), None], 19.0),
            [
                ("heat-2", columns([3.0 / 19.0, 0.0, 0.0, 0.0].into_iter())),
                ("heat-4", columns([0.0, 1.0, 0.0, 0.0].into_iter()))
            ]
        );
    }

    #[test]
    fn average_counts_only_recorded_time() {
        let map = ContentionMap {
            from: Timestamp(0),
            to: Timestamp(180_000),
            column_ms: 60_000,
            total: vec![80_000, 120_000, 0],
            rows: Vec::new(),
            left_out: 0,
            gaps: Vec::new(),
            marks: Vec::new(),
        };

        assert_eq!(
            average_waiters(
                &map,
                &map.total,
                Some(Timestamp(20_000)),
                Timestamp(125_000)
            ),
            [Some(2.0), Some(2.0), None]
        );
    }
}
