//! Computes the bar chart of waiting clients or items, and parses the period that the user has
//! selected in it.
//!
//! Each bar covers the same length of time. A parameter named `millis` has the total waiting time
//! in each bar. Dividing it by the bar's recorded time gives the average number of waiting clients.

use std::ops::Range;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::contention::WaitingChart;

use crate::timeline::shapes::{HEIGHT, add_rectangle};
use crate::timeline::{CHART_WIDTH, HOUR_MS, Shape, Steps, TimeRange, scale_top};

/// The share of a bar's width that stays free on each side.
const BAR_MARGIN: f64 = 0.08;

/// One layer of a stacked chart, drawn in its own colour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layer {
    pub name: String,
    /// Whether `name` is that of a client.
    pub is_client: bool,
    pub class: &'static str,
    /// The waiting time in each bar, in milliseconds.
    pub millis: Vec<u64>,
}

/// A selected time, with the axis of the chart in which it was selected. The axis decides the width
/// of the bars and the time for comparison, so a link gives the same answer only if it has both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selection {
    pub range: TimeRange,
    pub axis: TimeRange,
}

impl Selection {
    /// Selects a time on an axis of at least an hour. The axis goes on a little after that time,
    /// which shows whether a change has ended.
    pub fn of(range: TimeRange) -> Self {
        const MARGIN_MS: i64 = HOUR_MS / 6;

        let span_ms = HOUR_MS.max(2 * range.span_ms() + MARGIN_MS);
        let axis = TimeRange::ending_at(Timestamp(range.to.0 + MARGIN_MS), span_ms);
        Self { range, axis }
    }

    /// Reads `RANGE_AXIS` or only `RANGE`, each as [`TimeRange::to_url`] writes it.
    pub fn from_url(text: &str) -> Option<Self> {
        Some(match text.split_once('_') {
            Some((range, axis)) => Self {
                range: TimeRange::from_url(range)?,
                axis: TimeRange::from_url(axis)?,
            },
            None => Self::of(TimeRange::from_url(text)?),
        })
    }

    pub fn to_url(self) -> String {
        format!("{}_{}", self.range.to_url(), self.axis.to_url())
    }
}

/// Widens a time to the bars that it touches. A selection is at least two seconds long, so it takes
/// two bars of one second.
pub fn whole_bars(chart: &WaitingChart, range: TimeRange) -> TimeRange {
    let bar = |at: Timestamp| bar_at(chart, at.max(chart.from)).unwrap_or(chart.total.len());
    TimeRange::between(
        bar_start(chart, bar(range.from)),
        bar_start(chart, bar(Timestamp(range.to.0 - 1)) + 1),
    )
}

/// Returns the time that the selected bars cover, if there are any.
pub fn selected_bars(chart: &WaitingChart) -> Option<TimeRange> {
    let (start, end) = chart.selected.filter(|(start, end)| start < end)?;
    Some(TimeRange {
        from: bar_start(chart, start),
        to: bar_start(chart, end),
    })
}

pub fn bar_start(chart: &WaitingChart, bar: usize) -> Timestamp {
    Timestamp(chart.from.0 + bar as i64 * chart.bar_ms as i64)
}

/// The time that all bars cover.
pub fn bar_axis(chart: &WaitingChart) -> TimeRange {
    TimeRange {
        from: chart.from,
        to: bar_start(chart, chart.total.len().max(1)),
    }
}

pub fn bar_at(chart: &WaitingChart, at: Timestamp) -> Option<usize> {
    let bar = chart.from.millis_until(at).checked_div(chart.bar_ms)? as usize;
    let last = chart.total.len().checked_sub(1)?;
    bar_axis(chart).contains(at).then_some(bar.min(last))
}

/// The average number of waiting clients in some bars. `None` if none of them was recorded.
pub fn average_in(chart: &WaitingChart, millis: &[u64], bars: Range<usize>) -> Option<f64> {
    let recorded_ms: u64 = chart.recorded_ms.get(bars.clone())?.iter().sum();
    let waited_ms: u64 = millis.get(bars)?.iter().sum();
    (recorded_ms > 0).then(|| waited_ms as f64 / recorded_ms as f64)
}

/// Returns the average number of waiters before the selection, and within it.
pub fn before_and_selected(chart: &WaitingChart, millis: &[u64]) -> Option<[Option<f64>; 2]> {
    let (start, end) = chart.selected?;
    Some([0..start, start..end].map(|bars| average_in(chart, millis, bars)))
}

pub fn bar_averages(chart: &WaitingChart, millis: &[u64]) -> Steps {
    let averages = (0..millis.len()).map(|bar| average_in(chart, millis, bar..bar + 1));
    Steps::of_columns(chart.from, chart.bar_ms, &Vec::from_iter(averages))
}

/// Returns the averages over groups of three bars, because single bars would be too noisy for a
/// small chart.
pub fn coarse_averages(chart: &WaitingChart, millis: &[u64]) -> Steps {
    const BARS: usize = 3;

    // The groups begin at multiples of their width, so that they keep their values while the range
    // moves.
    let lead = (chart.from.0 / chart.bar_ms.max(1) as i64).rem_euclid(BARS as i64) as usize;
    let starts = (0..lead + millis.len()).step_by(BARS);
    let averages = starts.map(|start| {
        let end = (start + BARS - lead).min(millis.len());
        average_in(chart, millis, start.saturating_sub(lead)..end)
    });

    let from = Timestamp(chart.from.0 - lead as i64 * chart.bar_ms as i64);
    Steps::of_columns(from, chart.bar_ms * BARS as u64, &Vec::from_iter(averages))
}

/// Returns the left and right edge of each run of bars in which nothing was `counted_ms`. The sums
/// trail the present by a few seconds, so a short run at the end is left out.
pub fn uncounted_sides(chart: &WaitingChart, counted_ms: &[u64]) -> Vec<(f64, f64)> {
    const MAX_LAG_MS: u64 = 5_000;

    let lagging = MAX_LAG_MS.div_ceil(chart.bar_ms.max(1)) as usize;
    let end = counted_ms
        .iter()
        .rposition(|it| *it > 0)
        .map(|last| last + 1);
    let lag_start = end.filter(|end| end + lagging >= counted_ms.len());

    let known = counted_ms.iter().enumerate().map(|(bar, millis)| {
        (*millis > 0 || lag_start.is_some_and(|start| bar >= start)).then_some(1.0)
    });
    Steps::of_columns(chart.from, chart.bar_ms, &Vec::from_iter(known))
        .unknown_sides(bar_axis(chart))
}

/// Returns the number of bars over which [`rates_per_minute`] averages.
pub fn rate_window(chart: &WaitingChart) -> usize {
    60_000_u64.div_ceil(chart.bar_ms.max(1)) as usize
}

/// Turns the `counts` of each bar into rates. Each is the average of the minute that ends with its
/// bar, because a narrow bar has too few items.
pub fn rates_per_minute(chart: &WaitingChart, counts: &[u64]) -> Steps {
    let rates = (0..counts.len()).map(|bar| {
        let window = (bar + 1).saturating_sub(rate_window(chart))..bar + 1;
        average_in(chart, counts, bar..bar + 1)?;
        Some(average_in(chart, counts, window)? * 60_000.0)
    });
    Steps::of_columns(chart.from, chart.bar_ms, &Vec::from_iter(rates))
}

/// Returns the upper end of the scale. It can be a fraction, because most locks have less than one
/// waiter on average.
pub fn waiting_top(chart: &WaitingChart, millis: &[u64]) -> f64 {
    // A bar that has just begun is ignored, because its value is mostly chance and would make the
    // scale jump.
    let is_young = millis.len() > 1 && chart.recorded_ms.last() < Some(&(chart.bar_ms / 2));
    let settled = &millis[..millis.len() - usize::from(is_young)];
    let highest = bar_averages(chart, settled).highest().unwrap_or_default();
    if highest <= 0.0 {
        return 2.0;
    }

    // `scale_top` never returns less than 2, so it is applied to hundredths of a waiter. Above one
    // waiter, four more upper ends are possible, such as 1.2 or 16, which also have a round number
    // in the middle. The lowest upper end that has room is used.
    let top = scale_top(highest * 100.0) / 100.0;
    let power = 10_f64.powi(highest.log10() as i32);
    let mut finer = [1.2, 1.6, 3.0, 8.0].into_iter().map(|it| it * power);
    let finer = finer.find(|finer| highest > 1.0 && *finer >= highest);
    finer.map_or(top, |finer| finer.min(top))
}

/// Returns, for each bar, the waiting time that none of the `layers` accounts for.
pub fn remaining_waiting(chart: &WaitingChart, layers: &[Layer]) -> Vec<u64> {
    let mut rest = chart.total.clone();
    for layer in layers {
        for (rest, part) in rest.iter_mut().zip(&layer.millis) {
            *rest = rest.saturating_sub(*part);
        }
    }
    rest
}

/// Returns one shape for each layer of the stacked bars. The last layer is at the bottom.
pub fn stacked_shapes(chart: &WaitingChart, layers: &[Layer], top: f64) -> Vec<Shape> {
    let mut bottoms = vec![HEIGHT; chart.total.len()];

    let shapes = layers.iter().rev().map(|layer| {
        let mut path = String::new();
        for (bar, bottom) in bottoms.iter_mut().enumerate() {
            let average = average_in(chart, &layer.millis, bar..bar + 1).unwrap_or_default();
            if average > 0.0 {
                let upper = (*bottom - HEIGHT * average / top).max(0.0);
                add_rectangle(
                    &mut path,
                    bar_sides(bar, chart.total.len()),
                    (upper, *bottom),
                );
                *bottom = upper;
            }
        }
        (layer.class, path)
    });
    shapes.collect()
}

/// Returns an SVG path with one bar for each value above zero. Bars have a minimum height, so that
/// even the smallest is visible.
pub fn value_bars(values: &[u64], top: u64) -> String {
    const MIN_HEIGHT: f64 = 1.0;

    let mut path = String::new();
    for (bar, value) in values.iter().enumerate().filter(|(_, value)| **value > 0) {
        let height = (HEIGHT * *value as f64 / top.max(1) as f64).clamp(MIN_HEIGHT, HEIGHT);
        add_rectangle(
            &mut path,
            bar_sides(bar, values.len()),
            (HEIGHT - height, HEIGHT),
        );
    }
    path
}

fn bar_sides(bar: usize, count: usize) -> (f64, f64) {
    let width = CHART_WIDTH / count as f64;
    let left = bar as f64 * width;
    (left + width * BAR_MARGIN, left + width * (1.0 - BAR_MARGIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chart() -> WaitingChart {
        WaitingChart {
            bar_ms: 1_000,
            recorded_ms: vec![1_000, 0, 1_000, 500],
            total: vec![1_000, 0, 4_000, 2_000],
            selected: Some((2, 4)),
            ..WaitingChart::default()
        }
    }

    #[test]
    fn comparison_leaves_out_gaps() {
        let mut chart = chart();
        assert_eq!(
            before_and_selected(&chart, &chart.total),
            Some([Some(1.0), Some(4.0)])
        );

        chart.selected = Some((0, 1));
        assert_eq!(
            before_and_selected(&chart, &chart.total),
            Some([None, Some(1.0)])
        );
    }

    #[test]
    fn layers_add_up_to_the_total() {
        let chart = chart();
        let layer = |millis| Layer {
            name: String::new(),
            is_client: false,
            class: "",
            millis,
        };
        let first = layer(vec![0, 0, 3_000, 0]);
        let rest = layer(remaining_waiting(&chart, std::slice::from_ref(&first)));
        assert_eq!(rest.millis, [1_000, 0, 1_000, 2_000]);

        let shapes = stacked_shapes(&chart, &[first, rest], 4.0);
        assert_eq!(shapes[1].1, "M520.0 0.0H730.0V15.0H520.0z");
    }

    #[test]
    fn selection_is_read_from_a_url() {
        let short = Selection::from_url("1772600400000-1772600460000").unwrap();
        assert_eq!(short.axis.span_ms(), HOUR_MS);
        assert!(short.axis.contains(short.range.from) && short.axis.contains(short.range.to));
        assert_eq!(Selection::from_url(&short.to_url()), Some(short));

        for text in [
            "",
            "-",
            "5-",
            "1772600400000-x",
            "1772600400000-1772600460000_",
        ] {
            assert_eq!(Selection::from_url(text), None);
        }
    }

    #[test]
    fn dragged_time_is_widened_to_its_bars() {
        let widened = |from, to| {
            let (from, to) = (Timestamp(from), Timestamp(to));
            let range = whole_bars(&chart(), TimeRange { from, to });
            (range.from.0, range.to.0)
        };

        assert_eq!(widened(1_500, 3_200), (1_000, 4_000));
        assert_eq!(widened(1_000, 3_000), (1_000, 3_000));
        assert_eq!(widened(-500, 4_000), (0, 4_000));
    }

    #[test]
    fn gap_is_hatched_but_not_the_newest_bar() {
        let mut chart = chart();
        assert_eq!(uncounted_sides(&chart, &[1, 0, 1, 0]), [(250.0, 500.0)]);

        chart.bar_ms = 60_000;
        assert_eq!(uncounted_sides(&chart, &[1, 1, 0, 0]), [(500.0, 1_000.0)]);
    }

    #[test]
    fn rates_are_smoothed_but_not_drawn_across_a_gap() {
        let rates = rates_per_minute(&chart(), &[2, 0, 0, 3]);
        let values = [0, 1_000, 2_000, 3_000].map(|at| rates.value_at(Timestamp(at)));
        assert_eq!(values, [Some(120.0), None, Some(60.0), Some(120.0)]);
    }
}
