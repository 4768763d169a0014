//! A chart over time: panels that are stacked on one axis and share a cursor.

use std::sync::Arc;

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::Timestamp;

use crate::components::plot::{measured_width, percent};
use crate::components::{Plot, dynamic, legend_entry, short_time, time_axis, time_shapes};
use crate::format::{format_average, format_latency, format_size, or_unknown};
use crate::state::Rewind;
use crate::timeline::{CHART_WIDTH, Shape, Steps, TimeRange, label_lines, scale_top};

/// How often an arrow key must be pressed to cross the chart.
const KEY_STEPS: usize = 100;
/// The most lines of text that the labels of the marks may take above the chart.
const MARK_LINES: usize = 3;
const MARK_LINE_HEIGHT: usize = 22;
/// A generous estimate of the width of one character in a mark's label, in pixels.
const MARK_CHARACTER_WIDTH: f64 = 7.0;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Unit {
    Count,
    Microseconds,
    Bytes,
}

impl Unit {
    /// Returns the upper end of a scale for values up to `highest`. It is a round number in the
    /// unit that its label uses.
    fn top(self, highest: f64) -> f64 {
        // `step` is the unit of the label: a minute for long durations, and for bytes the highest
        // power of 1024 that fits into `highest`.
        let step = match self {
            Self::Microseconds if highest > 60e6 => 60e6,
            Self::Bytes => 1024_f64.powi(highest.max(1.0).log2() as i32 / 10),
            Self::Count | Self::Microseconds => 1.0,
        };
        scale_top(highest / step) * step
    }

    pub(crate) fn format(self, value: f64) -> String {
        match self {
            Self::Count => format_average(value),
            Self::Microseconds if value < 1e3 && value > 0.0 => format!("{:.2} ms", value / 1e3),
            Self::Microseconds if value < 1e4 && value > 0.0 => format!("{:.1} ms", value / 1e3),
            Self::Microseconds => format_latency((value / 1e3) as u64),
            Self::Bytes => format_size(value as u64),
        }
    }
}

#[derive(Clone, PartialEq)]
pub(crate) struct Series {
    pub(crate) name: String,
    /// The CSS class of the series: `series-1` to `series-4`, with `dashed` for further series.
    pub(crate) class: &'static str,
    pub(crate) steps: Steps,
}

/// One panel of a chart. All its series share one scale, which starts at zero. A single series is
/// drawn as an area.
#[derive(Clone, PartialEq)]
pub(crate) struct Panel {
    /// The name of the measured quantity, unless the series are already named after it. A panel
    /// with a title shows only values, and leaves the legend to the page.
    pub(crate) title: Option<&'static str>,
    pub(crate) unit: Unit,
    pub(crate) series: Vec<Series>,
    /// How the values were measured, such as the window of an average.
    pub(crate) note: Option<String>,
}

/// A labelled vertical line at one moment of a chart.
#[derive(Clone, PartialEq)]
pub(crate) struct ChartMark {
    pub(crate) at: Timestamp,
    /// The text of the label. The chart adds the time to it.
    pub(crate) label: String,
    /// The CSS class of the mark: `ok`, `warn`, `critical`, or empty.
    pub(crate) class: &'static str,
}

#[derive(Clone, Default, PartialEq)]
pub(crate) struct ChartData {
    pub(crate) panels: Vec<Panel>,
    /// The left and right edge of each period without data.
    pub(crate) gaps: Vec<(f64, f64)>,
    /// The marks, the most important first, because labels that have no room are left out.
    pub(crate) marks: Vec<ChartMark>,
}

impl ChartData {
    fn describe(&self, at: Timestamp) -> String {
        let values = self.panels.iter().flat_map(|panel| {
            let text = |series: &Series| panel.legend_text(series, Some(at));
            let title = panel.title.map(str::to_owned);
            title
                .into_iter()
                .chain(panel.series.iter().map(text))
                .collect::<Vec<_>>()
        });
        values.collect::<Vec<_>>().join(", ")
    }
}

impl Panel {
    fn legend_text(&self, series: &Series, at: Option<Timestamp>) -> String {
        let Some(at) = at else {
            return series.name.clone();
        };

        let value = series
            .steps
            .value_at(at)
            .map(|value| self.unit.format(value));
        // In a panel with a title, the series are named by addresses. Those end in digits, so they
        // need a clear separator from the value.
        let separator = if self.title.is_some() { " · " } else { " " };
        format!("{}{separator}{}", series.name, or_unknown(value))
    }
}

/// Renders a chart. Its legends show the values at the cursor, or else at the moment that the page
/// shows.
pub(crate) fn chart(label: String, range: Memo<TimeRange>, data: Memo<ChartData>) -> AnyView {
    let rewind = expect_context::<Rewind>();

    let plot = Plot {
        testid: "chart",
        label,
        range,
        key_steps: Signal::stored(KEY_STEPS),
        describe: Arc::new(move |at| data.read().describe(at)),
        open: Callback::new(move |at| rewind.open(at)),
    };

    let panels = move || {
        let data = data.read();
        let panel = |panel: &Panel| panel_view(panel.clone(), range.get(), &data.gaps);
        data.panels.iter().map(panel).collect::<Vec<_>>()
    };

    let time = move || {
        let at = rewind
            .pointed
            .get()
            .filter(|at| range.get().contains(*at))?;
        // The label of the cursor keeps away from both ends of the axis, so that it is not cut off.
        let left = percent(range.get().position(at).clamp(30.0, CHART_WIDTH - 30.0));
        Some(
            view! { <span class="chart-time num" style:left=left data-testid="chart-time">{short_time(at)}</span> },
        )
    };

    let content = view! {
        {mark_labels(range, Signal::derive(move || data.read().marks.clone()))}
        {dynamic(panels)}
        <div class="chart-axis">{time_axis(move || range.get())} {dynamic(time)}</div>
    };
    view! { <div class="chart">{plot.view(content.into_any())}</div> }.into_any()
}

fn still_shapes(gaps: &[(f64, f64)], shapes: Vec<Shape>) -> AnyView {
    let gaps = gaps.to_vec();
    time_shapes(move || gaps.clone(), move || shapes.clone(), Vec::new)
}

pub(crate) fn panel_view(panel: Panel, range: TimeRange, gaps: &[(f64, f64)]) -> AnyView {
    let highest = panel
        .series
        .iter()
        .filter_map(|series| series.steps.highest());
    let highest = highest.reduce(f64::max);
    let top = panel.unit.top(highest.unwrap_or_default());
    // Without data there is no scale.
    let label = |value| view! { <span>{highest.map(|_| panel.unit.format(value))}</span> };
    let scale = [top, top / 2.0, 0.0].map(label);

    let mut shapes = Vec::new();
    for series in &panel.series {
        let paths = series.steps.paths(range, top);
        let area = (panel.series.len() == 1).then(|| still_shapes(&[], vec![("area", paths.area)]));
        let line = still_shapes(&[], vec![("line", paths.line)]);
        shapes.push(view! { <div class=series.class>{area} {line}</div> });
    }

    let head = match panel.title {
        Some(title) => title_and_values(title, panel),
        None => panel_legend(panel, highest),
    };

    view! {
        <div class="chart-panel" data-testid="chart-panel">
            {head}
            <div class="chart-area">
                <span class="chart-scale num">{Vec::from(scale)}</span>
                {still_shapes(gaps, Vec::new())}
                {shapes}
            </div>
        </div>
    }
    .into_any()
}

fn panel_legend(panel: Panel, highest: Option<f64>) -> AnyView {
    let rewind = expect_context::<Rewind>();

    let note = panel
        .note
        .clone()
        .map(|note| view! { <span class="quiet">{note}</span> });
    let peak = highest.map(|value| format!("highest {}", panel.unit.format(value)));
    let legend = move || {
        let at = rewind.pointed.get().or_else(|| rewind.moment());
        let entry = |series: &Series| legend_entry(series.class, &panel.legend_text(series, at));
        panel.series.iter().map(entry).collect_view()
    };

    view! {
        <p class="legend num">
            {dynamic(legend)} {note}
            <span class="quiet chart-peak" data-testid="chart-peak">{peak}</span>
        </p>
    }
    .into_any()
}

/// Renders the title of a panel with one value for each series. Without a cursor or a past moment,
/// it shows the highest values.
fn title_and_values(title: &'static str, panel: Panel) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let note = panel.note.clone();

    let values = move || {
        let at = rewind.pointed.get().or_else(|| rewind.moment());
        let entry = |series: &Series| {
            let value = at.map_or_else(|| series.steps.highest(), |at| series.steps.value_at(at));
            legend_entry(
                series.class,
                &or_unknown(value.map(|value| panel.unit.format(value))),
            )
        };
        panel.series.iter().map(entry).collect_view()
    };

    view! {
        <p class="chart-title">{title} " " <span class="quiet">{note}</span></p>
        <p class="chart-values num">{dynamic(values)}</p>
    }
    .into_any()
}

/// Renders each mark as a line through all panels, with its label above the panels.
pub(crate) fn mark_labels(range: Memo<TimeRange>, marks: Signal<Vec<ChartMark>>) -> AnyView {
    let element = NodeRef::<Div>::new();
    let width = measured_width(element);

    let marks = move || {
        let range = range.get();
        let width = width.get();
        let mut marks = marks.get();
        marks.retain(|mark| range.contains(mark.at));

        let label = |mark: &ChartMark| format!("{} {}", short_time(mark.at), mark.label);
        // This estimates the left and right edge of a label in pixels, including 12 pixels of
        // padding. A label is centred on its mark, unless it would then stick out of the chart.
        let edges = |mark: &ChartMark| {
            let length =
                (label(mark).chars().count() as f64 * MARK_CHARACTER_WIDTH + 12.0).min(width);
            let middle = range.position(mark.at) / CHART_WIDTH * width;
            let left = (middle - length / 2.0).min(width - length).max(0.0);
            (left, left + length)
        };

        let edges: Vec<(f64, f64)> = marks.iter().map(edges).collect();
        // Each label gets a line of text on which it overlaps no other. A mark whose label has no
        // room gets `None`, and is drawn without a label.
        let lines = label_lines(&edges, MARK_LINES);
        let line_count = lines.iter().flatten().max().map_or(0, |line| line + 1);

        let mark = |((mark, (left, right)), line): ((&ChartMark, (f64, f64)), Option<usize>)| {
            let top = format!("{}px", line.unwrap_or(line_count) * MARK_LINE_HEIGHT);
            let label = line.map(|_| {
                view! {
                    <span
                        class=format!("chart-mark {}", mark.class)
                        style:left=format!("{left:.0}px")
                        style:width=format!("{:.0}px", right - left)
                        style:top=top.clone()
                        data-testid="chart-mark"
                    >
                        {label(mark)}
                    </span>
                }
            });

            let left = percent(range.position(mark.at));
            view! { <span class=format!("plot-line event {}", mark.class) style:left=left style:top=top></span> {label} }
        };

        let height = format!("{}px", line_count * MARK_LINE_HEIGHT);
        let marks = marks.iter().zip(edges).zip(lines).map(mark).collect_view();
        view! { <div style:height=height>{marks}</div> }
    };

    view! { <div node_ref=element>{dynamic(marks)}</div> }.into_any()
}
