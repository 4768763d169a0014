//! Computes the bar chart of waiting clients, and parses the period that the user has selected in
//! it.
//!
//! Each bar covers the same length of time. A parameter named `millis` has the total waiting time
//! in each bar. Dividing it by the bar's recorded time gives the average number of waiting clients.

use std::ops::Range;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::contention::WaitingChart;

use crate::timeline::shapes::{HEIGHT, add_rectangle};
use crate::timeline::{CHART_WIDTH, Shape, Steps, TimeRange, scale_top};

/// The share of a bar's width that stays free on each side.
const BAR_MARGIN: f64 = 0.08;

/// One layer of a stacked chart, drawn in its own colour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layer {
    pub name: String,
    pub class: &'static str,
    /// The waiting time in each bar, in milliseconds.
    pub millis: Vec<u64>,
}

/// A selected part of the time axis. A selection without an end grows as time passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selection {
    pub from: Timestamp,
    pub to: Option<Timestamp>,
}

impl Selection {
    /// Reads `FROM-TO` or `FROM-`, in milliseconds since 1970.
    pub fn from_url(text: &str) -> Option<Self> {
        let (from, to) = text.split_once('-')?;
        // Parsing the time as a range reuses the check that it is a plausible date.
        let moment = |text: &str| {
            let range = TimeRange::from_url(&format!("{text}-{text}"))?;
            Some(range.to)
        };

        Some(Self {
            from: moment(from)?,
            to: match to {
                "" => None,
                to => Some(moment(to)?),
            },
        })
    }

    pub fn to_url(self) -> String {
        let to = self.to.map(|to| to.0.to_string());
        format!("{}-{}", self.from.0, to.unwrap_or_default())
    }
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
        for text in ["1772600400000-1772600460000", "1772600400000-"] {
            assert_eq!(Selection::from_url(text).unwrap().to_url(), text);
        }
        for text in ["", "-", "5-", "1772600400000-x"] {
            assert_eq!(Selection::from_url(text), None);
        }
    }
}
