//! The levels of the contention map.

use crate::timeline::{Shape, columns};

/// The classes of the levels, the lowest first.
pub const LEVEL_CLASSES: [&str; 4] = ["heat-1", "heat-2", "heat-3", "heat-4"];

/// The lower bound of each level after the first: 0.5, 2 and 10 waiting clients on average.
pub fn level_bounds(column_ms: u64) -> [u64; 3] {
    [column_ms / 2, column_ms * 2, column_ms * 10]
}

/// Colour and height both show the blocked time.
pub fn heat_shapes(blocked: &[u64], column_ms: u64) -> Vec<Shape> {
    let bounds = level_bounds(column_ms);
    let level = |blocked: &u64| match blocked {
        0 => 0,
        blocked => 1 + bounds.iter().filter(|bound| blocked >= *bound).count(),
    };

    let shape = |(index, class): (usize, &&'static str)| {
        let shown = index + 1;
        let height = shown as f64 / LEVEL_CLASSES.len() as f64;
        let heights = blocked
            .iter()
            .map(|blocked| if level(blocked) == shown { height } else { 0.0 });
        (*class, columns(heights))
    };

    LEVEL_CLASSES
        .iter()
        .enumerate()
        .map(shape)
        .filter(|(_, path)| !path.is_empty())
        .collect()
}

/// The blocked time of all locks. The square root keeps short waits visible.
pub fn total_shape(blocked: &[u64]) -> Shape {
    let highest = blocked.iter().copied().max().unwrap_or(0).max(1) as f64;
    (
        "total",
        columns(
            blocked
                .iter()
                .map(|blocked| (*blocked as f64 / highest).sqrt()),
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_is_average_number_of_waiting_clients() {
        let classes = |blocked: u64| -> Vec<&str> {
            heat_shapes(&[blocked], 60_000)
                .into_iter()
                .map(|(class, _)| class)
                .collect()
        };

        assert_eq!(classes(0), [""; 0]);
        assert_eq!(classes(1), ["heat-1"]);
        assert_eq!(classes(30_000), ["heat-2"]);
        assert_eq!(classes(599_999), ["heat-3"]);
        assert_eq!(classes(600_000), ["heat-4"]);
    }

    #[test]
    fn highest_total_fills_the_chart() {
        assert_eq!(total_shape(&[0, 9]).1, "M500.0 0.0H925.0V20.0H500.0z");
        assert_eq!(total_shape(&[0, 0]).1, "");
    }
}
