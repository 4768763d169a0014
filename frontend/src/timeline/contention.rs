//! The levels of the contention map.

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::{ContentionBy, Incident};

use crate::timeline::{Shape, TimeRange, columns};

/// The classes of the levels in the legend, the lowest first.
pub const LEVEL_CLASSES: [&str; 4] = ["heat-1", "heat-2", "heat-3", "heat-4"];

/// The lower bound of each level after the first: 0.5, 2 and 10 waiting clients on average.
pub fn level_bounds(column_ms: u64) -> [u64; 3] {
    [column_ms / 2, column_ms * 2, column_ms * 10]
}

/// The height shows the blocked time. Only columns with a problem have a colour: a busy lock may be healthy.
pub fn heat_shapes(
    blocked: &[u64],
    column_ms: u64,
    has_problem: impl Fn(usize) -> bool,
) -> Vec<Shape> {
    let bounds = level_bounds(column_ms);
    let height = |blocked: u64| {
        let level = 1 + bounds.iter().filter(|bound| blocked >= **bound).count();
        level as f64 / LEVEL_CLASSES.len() as f64
    };

    let shape = |(class, is_problem): (&'static str, bool)| {
        let heights = blocked.iter().enumerate().map(|(column, blocked)| {
            let is_shown = *blocked > 0 && has_problem(column) == is_problem;
            if is_shown { height(*blocked) } else { 0.0 }
        });
        (class, columns(heights))
    };

    [("total", false), ("worst", true)]
        .into_iter()
        .map(shape)
        .filter(|(_, path)| !path.is_empty())
        .collect()
}

/// When a row of the map had a problem. Incidents do not record the hosts of clients.
pub fn problem_periods(incidents: &[Incident], by: ContentionBy, name: &str) -> Vec<TimeRange> {
    let concerns_row = |incident: &&Incident| match by {
        ContentionBy::Lock => incident
            .finding
            .locks()
            .iter()
            .any(|lock| lock.as_str() == name),
        ContentionBy::Session => name.parse().is_ok_and(|id| incident.sessions.contains(&id)),
        ContentionBy::Client => false,
    };

    let period = |incident: &Incident| TimeRange {
        from: incident.since,
        to: incident.until.unwrap_or(Timestamp(i64::MAX)),
    };
    incidents.iter().filter(concerns_row).map(period).collect()
}

/// The blocked time of all locks. The square root keeps short waits visible.
pub fn total_shape(blocked: &[u64]) -> Shape {
    let highest = blocked.iter().copied().max().unwrap_or(0).max(1) as f64;
    let height = |blocked: &u64| (*blocked as f64 / highest).sqrt();

    ("total", columns(blocked.iter().map(height)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_is_average_number_of_waiting_clients() {
        let shapes = |blocked: u64| heat_shapes(&[blocked], 60_000, |_| false);
        let grey = |height: f64| [("total", columns([height].into_iter()))];

        assert!(shapes(0).is_empty());
        assert_eq!(shapes(1), grey(0.25));
        assert_eq!(shapes(30_000), grey(0.5));
        assert_eq!(shapes(599_999), grey(0.75));
        assert_eq!(shapes(600_000), grey(1.0));
    }

    #[test]
    fn only_columns_with_a_problem_have_a_colour() {
        assert_eq!(
            heat_shapes(&[600_000, 1], 60_000, |column| column == 1),
            [
                ("total", columns([1.0, 0.0].into_iter())),
                ("worst", columns([0.0, 0.25].into_iter()))
            ]
        );
    }

    #[test]
    fn highest_total_fills_the_chart() {
        assert_eq!(total_shape(&[0, 9]).1, "M500.0 0.0H925.0V20.0H500.0z");
        assert_eq!(total_shape(&[0, 0]).1, "");
    }
}
