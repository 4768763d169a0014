//! The shapes of a chart, as `d` attributes of paths.

use std::fmt::Write as _;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::{RecordingGap, ThinnedPeriod};

use crate::timeline::range::{CHART_WIDTH, TimeRange};

pub(super) const HEIGHT: f64 = 20.0;
const BAR_TOP: f64 = 4.0;
const BAR_BOTTOM: f64 = 16.0;
/// A bar that is narrower than this is merged with the narrow bars before it, if the space between
/// them is also narrower than this.
const MIN_WIDTH: f64 = 2.5;
/// The space that separates a wide bar from the next one. It is also the smallest width of a bar.
const SPACE: f64 = 1.0;

/// The class of a path and its `d` attribute.
pub type Shape = (&'static str, String);

/// A period, given by its start and its end.
pub type Span = (Timestamp, Timestamp);

pub(super) fn add_rectangle(
    path: &mut String,
    (left, right): (f64, f64),
    (top, bottom): (f64, f64),
) {
    // Writing to a string never fails.
    let _ = write!(
        path,
        "M{left:.1} {top:.1}H{right:.1}V{bottom:.1}H{left:.1}z"
    );
}

/// Returns one SVG path with a bar for each span. `spans` must be sorted by their start.
pub fn bars(range: TimeRange, spans: &[Span]) -> String {
    let mut path = String::new();
    let mut add = |sides| add_rectangle(&mut path, sides, (BAR_TOP, BAR_BOTTOM));

    // `block` collects neighbouring bars that are too narrow to tell apart.
    let mut block: Option<(f64, f64)> = None;

    for (start, end) in spans
        .iter()
        .filter(|(start, end)| *start < range.to && *end >= range.from)
    {
        let left = range.position(*start);
        let right = range.position(*end).max(left + SPACE);
        let is_narrow = right - left < MIN_WIDTH;

        block = match block {
            Some((first, last)) if is_narrow && left - last < MIN_WIDTH => {
                Some((first, last.max(right)))
            }
            before => {
                if let Some(before) = before {
                    add(before);
                }
                if !is_narrow {
                    add((left, right - SPACE));
                }
                is_narrow.then_some((left, right))
            }
        };
    }

    if let Some(block) = block {
        add(block);
    }
    path
}

/// Returns one SVG path with all columns. Each column is given by its left and right edge, and a
/// height from 0 to 1.
pub fn columns(columns: impl Iterator<Item = ((f64, f64), f64)>) -> String {
    let mut path = String::new();
    for (sides, height) in columns {
        add_rectangle(&mut path, sides, (HEIGHT * (1.0 - height), HEIGHT));
    }
    path
}

/// A vertical line, or a frame around a part of the chart.
pub fn frame((left, right): (f64, f64)) -> String {
    let mut path = String::new();
    add_rectangle(&mut path, (left, right), (0.0, HEIGHT));
    path
}

/// The left and the right side of each gap.
pub fn gap_sides(range: TimeRange, gaps: &[RecordingGap]) -> Vec<(f64, f64)> {
    let sides = |gap: &RecordingGap| {
        (
            range.position(gap.since),
            range.position(gap.until.unwrap_or(range.to)),
        )
    };

    gaps.iter()
        .map(sides)
        .filter(|(left, right)| left < right)
        .collect()
}

/// Returns a frame around each period from which short holds were removed to save space.
pub fn thinned_shape(range: TimeRange, periods: &[ThinnedPeriod]) -> Shape {
    let sides =
        |period: &ThinnedPeriod| (range.position(period.since), range.position(period.until));
    let visible = periods
        .iter()
        .map(sides)
        .filter(|(left, right)| left < right);
    ("thinned", visible.map(frame).collect())
}

/// Returns the shape that covers the ends of `range` that lie outside the `loaded` range. An end of
/// less than 2.5% of the chart is not covered, because a thin unloaded strip is normal at the right
/// end while time passes.
pub fn unloaded_shape(range: TimeRange, loaded: TimeRange) -> Shape {
    const MIN_WIDTH: f64 = 25.0;

    let ends = [
        (0.0, range.position(loaded.from)),
        (range.position(loaded.to), CHART_WIDTH),
    ];
    let wide = ends
        .into_iter()
        .filter(|(left, right)| right - left >= MIN_WIDTH);
    ("unloaded", wide.map(frame).collect())
}

/// The parts of a span during which the console recorded.
pub fn without_gaps(span: Span, gaps: &[RecordingGap]) -> Vec<Span> {
    gaps.iter().fold(vec![span], |parts, gap| {
        let until = gap.until.unwrap_or(Timestamp(i64::MAX));
        let split = |(start, end): Span| [(start, end.min(gap.since)), (start.max(until), end)];
        parts
            .into_iter()
            .flat_map(split)
            .filter(|(start, end)| start <= end)
            .collect()
    })
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::Statement;
    use zooscope_protocol::fact::gap::GapCauseCode;

    use super::*;

    const RANGE: TimeRange = TimeRange {
        from: Timestamp(0),
        to: Timestamp(1_000),
    };

    fn span(start: i64, end: i64) -> Span {
        (Timestamp(start), Timestamp(end))
    }

    fn gap(since: i64, until: Option<i64>) -> RecordingGap {
        let until = until.map(Timestamp);
        RecordingGap {
            since: Timestamp(since),
            until,
            cause: Statement::without_fact(GapCauseCode::Disconnected, String::new()),
        }
    }

    #[test]
    fn narrow_bars_are_joined() {
        let short: Vec<Span> = (0..100)
            .map(|index| span(index * 2, index * 2 + 1))
            .collect();
        assert_eq!(bars(RANGE, &short), "M0.0 4.0H199.0V16.0H0.0z");

        let long = [span(0, 100), span(100, 200)];
        assert_eq!(
            bars(RANGE, &long),
            "M0.0 4.0H99.0V16.0H0.0zM100.0 4.0H199.0V16.0H100.0z"
        );
        assert_eq!(bars(RANGE, &[span(-9, -5), span(1_000, 1_200)]), "");
    }

    #[test]
    fn columns_stand_on_the_bottom() {
        assert_eq!(
            columns([((500.0, 1_000.0), 0.5)].into_iter()),
            "M500.0 10.0H1000.0V20.0H500.0z"
        );
    }

    #[test]
    fn bars_end_at_gaps() {
        let gaps = [gap(100, Some(200)), gap(900, None)];
        assert_eq!(
            without_gaps(span(50, 950), &gaps),
            [span(50, 100), span(200, 900)]
        );
        assert!(without_gaps(span(120, 180), &gaps).is_empty());
        assert_eq!(without_gaps(span(300, 300), &gaps), [span(300, 300)]);
        assert_eq!(gap_sides(RANGE, &gaps), [(100.0, 200.0), (900.0, 1_000.0)]);
    }
}
