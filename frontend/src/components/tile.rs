//! Key figures, and the small charts that show their trend.

use leptos::prelude::*;

use crate::components::{Unit, level_class, time_shapes, when};
use crate::format::{Level, UNKNOWN, format_average};
use crate::text;
use crate::timeline::{Steps, TimeRange, scale_top};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Quantity {
    Waiters,
    Acquisitions,
    Items,
    LatencyUs,
}

impl Quantity {
    fn name(self) -> &'static str {
        match self {
            Self::Waiters => "Clients waiting, on average",
            Self::Acquisitions => "Acquisitions per second",
            Self::Items => "Items queued",
            Self::LatencyUs => "Mean latency of the slowest server",
        }
    }

    fn format(self, value: f64) -> String {
        match self {
            Self::Waiters => format!("{} waiting", format_average(value)),
            Self::Acquisitions => format!("{}/s", format_average(value)),
            Self::Items => text::many(value as u64, "item", "items"),
            Self::LatencyUs => Unit::Microseconds.format(value),
        }
    }
}

#[derive(Clone, PartialEq)]
pub(crate) struct Trend {
    pub(crate) quantity: Quantity,
    pub(crate) range: TimeRange,
    pub(crate) steps: Steps,
}

impl Trend {
    fn top(&self) -> f64 {
        scale_top(self.steps.highest().unwrap_or_default())
    }

    /// Describes the ranges of both axes. The text names no peak, because the live figure beside
    /// the chart can exceed the highest column.
    fn scale(&self) -> String {
        let top = self.quantity.format(self.top());
        format!("0–{top} · {}", text::chart_span(self.range.span_ms()))
    }

    fn description(&self) -> String {
        let name = self.quantity.name();
        match self.steps.highest() {
            Some(highest) => format!("{name}: up to {}", self.quantity.format(highest)),
            None => format!("{name}: no data"),
        }
    }
}

/// Renders a trend as an area whose scale starts at zero. Periods without data are hatched.
fn trend_shapes(trend: Signal<Trend>) -> AnyView {
    let gaps = move || {
        let trend = trend.read();
        let is_loaded = !trend.steps.0.is_empty();
        if is_loaded {
            trend.steps.unknown_sides(trend.range)
        } else {
            Vec::new()
        }
    };
    let shapes = move || {
        let trend = trend.read();
        let paths = trend.steps.paths(trend.range, trend.top());
        vec![("area", paths.area), ("line", paths.line)]
    };

    time_shapes(gaps, shapes, Vec::new)
}

/// A small chart with its scale below it. In a tile, only the tooltip has the scale.
pub(crate) fn trend_chart(trend: Signal<Trend>) -> AnyView {
    let label = Memo::new(move |_| trend.read().description());
    let title = move || format!("{} ({})", label.get(), trend.read().scale());
    let is_empty = Memo::new(move |_| trend.read().steps.highest().is_none());

    view! {
        <span class="trend-chart" class:no-data=is_empty role="img" aria-label=label title=title data-testid="trend">
            <span class="trend-shapes">{trend_shapes(trend)}</span>
            <span class="trend-scale num">{move || trend.read().scale()}</span>
        </span>
    }
    .into_any()
}

/// A tile with a key figure. Its level colours the figure and the chart. The tile is left out while
/// its figure is unknown.
#[derive(Clone, Copy)]
pub(crate) struct Tile {
    pub(crate) label: &'static str,
    pub(crate) figure: Signal<String>,
    /// The text that directly follows the figure, so it must not begin with a digit.
    pub(crate) note: Signal<String>,
    pub(crate) level: Signal<Level>,
    pub(crate) trend: Option<Signal<Trend>>,
}

pub(crate) fn tiles(tiles: Vec<Tile>) -> AnyView {
    let content = |tile: Tile| {
        let level = tile.level;

        view! {
            <div class=move || format!("tile is-{}", level_class(level.get()))>
                <dt>{tile.label}</dt>
                <dd><span class="num tile-figure">{tile.figure}</span> " " <span class="quiet tile-note">{tile.note}</span></dd>
                {tile.trend.map(|trend| view! { <dd class="tile-trend">{trend_chart(trend)}</dd> })}
            </div>
        }
    };
    let tile = move |tile: Tile| {
        when(
            move || *tile.figure.read() != UNKNOWN,
            move || content(tile),
        )
    };

    view! { <dl class="panel tiles" data-testid="tiles">{tiles.into_iter().map(tile).collect_view()}</dl> }.into_any()
}
