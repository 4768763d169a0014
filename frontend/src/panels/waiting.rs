//! The stacked chart of waiting clients or items, and the time that is selected in it.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::contention::WaitingChart;

use crate::components::{
    ChartMark, Plot, button, client_link, dynamic, gap_legend, mark_labels, percent, short_time,
    time_axis, time_shapes, when,
};
use crate::format::{escape_invisible, format_average, or_unknown};
use crate::panels::charts::ensemble_mark;
use crate::panels::profile::Profile;
use crate::router::{Router, SELECTED, ZOOM};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{
    CHART_WIDTH, Layer, Selection, TimeRange, average_in, bar_at, bar_axis, gap_sides,
    remaining_waiting, selected_bars, stacked_shapes, uncounted_sides, waiting_top, whole_bars,
};

/// What a drag in the chart does.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Drag {
    Selects,
    Zooms,
}

/// Adds a layer for the rest of the waiting, if there is any. `has_unknown` says that a part of
/// that rest may belong to the other layers.
pub(crate) fn with_others(
    chart: &WaitingChart,
    mut layers: Vec<Layer>,
    class: &'static str,
    has_unknown: bool,
) -> Vec<Layer> {
    let millis = remaining_waiting(chart, &layers);
    if millis.iter().any(|millis| *millis > 0) {
        layers.push(Layer {
            name: if has_unknown {
                "others or unknown"
            } else {
                "others"
            }
            .to_owned(),
            is_client: false,
            class,
            millis,
        });
    }
    layers
}

/// Sums up the waiting in the selected bars, or in all bars if nothing is selected. `millis` has
/// one value for each bar of the chart.
pub(crate) fn selected_sum(chart: &WaitingChart, millis: &[u64]) -> u64 {
    let (start, end) = chart.selected.unwrap_or((0, millis.len()));
    millis.get(start..end).unwrap_or_default().iter().sum()
}

/// Renders the note that says how much time one bar covers, such as `Average of each 30 s`.
pub(crate) fn bar_note(profile: Profile) -> AnyView {
    let width = move || profile.with_chart(|chart| Some(text::round_duration(chart.bar_ms)));
    view! { <span class="quiet bar-note">{move || width().map(|it| format!("Average of each {it}"))}</span> }
        .into_any()
}

/// Renders a second panel with the chart's axis and cursor. It gets the range of that axis, and the
/// left and right edge of each gap.
type LowerPanel = fn(Profile, TimeRange, &[(f64, f64)]) -> Option<AnyView>;

pub(crate) fn waiting_chart(
    profile: Profile,
    label: &'static str,
    layers: Memo<Vec<Layer>>,
    drag: Drag,
    below: Option<LowerPanel>,
) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let range = Memo::new(move |_| {
        let axis = profile.with_chart(|chart| Some(bar_axis(chart)));
        axis.unwrap_or_else(|| untrack(|| rewind.chosen_range()))
    });
    let top =
        Memo::new(move |_| profile.with_chart(|chart| Some(waiting_top(chart, &chart.total))));
    let gaps = Memo::new(move |_| {
        let sides = profile.with_chart(|chart| {
            let mut sides = uncounted_sides(chart, &chart.recorded_ms);
            sides.extend(gap_sides(range.get(), &profile.gaps()));
            Some(sides)
        });
        sides.unwrap_or_default()
    });
    let shapes = Memo::new(move |_| {
        let shapes =
            profile.with_chart(|chart| Some(stacked_shapes(chart, &layers.read(), top.get()?)));
        shapes.unwrap_or_default()
    });

    let plot = Plot {
        testid: "waiting-chart",
        label: label.to_owned(),
        range,
        key_steps: Signal::derive(move || {
            profile.with_chart(|it| Some(it.total.len())).unwrap_or(1)
        }),
        describe: Arc::new(move |at| {
            let entries = legend_entries(profile, layers, Some(at)).into_iter();
            let texts = entries.map(|it| escape_invisible(&it.name) + &it.value);
            Vec::from_iter(texts).join(", ")
        }),
        open: Callback::new(move |at| rewind.open(at)),
    };

    let pointed = move || rewind.pointed.get().filter(|at| range.get().contains(*at));
    let entries = Memo::new(move |_| legend_entries(profile, layers, pointed()));
    let legend = move || Vec::from_iter(entries.read().iter().map(LegendEntry::view));
    let select = (drag == Drag::Selects)
        .then(|| Callback::new(move |range| untrack(|| select(router, profile, range))));
    let scale = move |share: f64| view! { <span>{move || top.get().map(|top| format_average(top * share))}</span> };
    let time = move || {
        let at = pointed()?;
        // The label of the cursor keeps away from both ends of the axis, so that it is not cut off.
        let left = percent(range.get().position(at).clamp(30.0, CHART_WIDTH - 30.0));
        Some(view! { <span class="chart-time num" style:left=left>{short_time(at)}</span> })
    };
    let is_loading = move || !profile.is_loaded.get() && profile.error().is_none();

    let content = view! {
        {mark_labels(range, Memo::new(move |_| marks(profile)).into())}
        <div class="chart-area" class:loading=is_loading>
            <span class="chart-scale num">{scale(1.0)} {scale(0.5)} {scale(0.0)}</span>
            {time_shapes(move || gaps.get(), move || shapes.get(), Vec::new)}
            {dynamic(move || profile.with_chart(selection_frame))}
        </div>
        {dynamic(move || below?(profile, range.get(), &gaps.read()))}
        <div class="chart-axis">{time_axis(move || range.get())} {dynamic(time)}</div>
    };

    view! {
        <div class="chart waiting-chart">
            <p class="legend num" data-testid="waiting-legend">{dynamic(legend)} {dynamic(move || gap_legend(&gaps.read()))}</p>
            {plot.selecting_view(content.into_any(), select)}
        </div>
    }
    .into_any()
}

#[derive(PartialEq)]
struct LegendEntry {
    class: &'static str,
    name: String,
    is_client: bool,
    /// The figure after the name, with its separator. It may be empty.
    value: String,
}

impl LegendEntry {
    fn view(&self) -> AnyView {
        let name = match self.is_client {
            true => client_link(&self.name),
            false => escape_invisible(&self.name).into_any(),
        };
        view! {
            <span>
                <span class=format!("swatch {}", self.class) aria-hidden="true"></span>
                <span class="legend-name">{name}</span>
                <span class="legend-value">{self.value.clone()}</span>
            </span>
        }
        .into_any()
    }
}

/// Returns the legend entry of each layer. An entry has the layer's average at the time `at`, or
/// else its share of the selected waiting. Reactive.
fn legend_entries(
    profile: Profile,
    layers: Memo<Vec<Layer>>,
    at: Option<Timestamp>,
) -> Vec<LegendEntry> {
    // If the waiting has changed, the legend shows no shares. They would contradict the other
    // shares on the page, which then cover only the time since that change.
    let has_shares = profile.change().is_none() && profile.with_queue(|_| Some(())).is_none();

    let entries = profile.with_chart(|chart| {
        let all_ms = selected_sum(chart, &chart.total).max(1);
        let entry = |layer: &Layer| {
            let share = selected_sum(chart, &layer.millis) as f64 / all_ms as f64;
            let value = match at.and_then(|at| bar_at(chart, at)) {
                Some(bar) => {
                    let average = average_in(chart, &layer.millis, bar..bar + 1);
                    Some(or_unknown(average.map(format_average)))
                }
                None => has_shares.then(|| text::share(share)),
            };
            LegendEntry {
                class: layer.class,
                name: layer.name.clone(),
                is_client: layer.is_client,
                value: value.map(|it| format!(" · {it}")).unwrap_or_default(),
            }
        };
        Some(layers.read().iter().map(entry).collect())
    });
    entries.unwrap_or_default()
}

/// Returns the marks of the chart, the most important first. Reactive.
fn marks(profile: Profile) -> Vec<ChartMark> {
    let mut marks = Vec::new();
    if let Some((since, until)) = profile.change() {
        let edges = [
            (Some(since), "Change", "warn"),
            (until, "Back to before", ""),
        ];
        marks.extend(edges.into_iter().filter_map(|(at, label, class)| {
            Some(ChartMark {
                at: at?,
                label: label.to_owned(),
                class,
            })
        }));
    }

    let of_ensemble = profile
        .with_chart(|chart| Some(Vec::from_iter(chart.marks.iter().rev().map(ensemble_mark))));
    marks.extend(of_ensemble.into_iter().flatten());
    marks
}

/// Draws a frame around the selected bars, and dims the other bars.
fn selection_frame(chart: &WaitingChart) -> Option<AnyView> {
    let TimeRange { from, to } = selected_bars(chart)?;
    let [left, right] = [from, to].map(|at| bar_axis(chart).position(at));

    let frame = view! {
        <span class="selection-veil" style:left="0" style:width=percent(left)></span>
        <span class="selection-frame" style:left=percent(left) style:width=percent(right - left) data-testid="selection"></span>
        <span class="selection-veil" style:left=percent(right) style:right="0"></span>
    };
    Some(frame.into_any())
}

/// Renders the hint that a drag selects a time, or else the selected time.
pub(crate) fn selection_hint(profile: Profile) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let hint = || view! { <span class="quiet bar-note">"Drag to select a time"</span> };
    (
        when(move || rewind.selection.read().is_none(), hint),
        selection_note(profile),
    )
        .into_any()
}

/// Renders the selected time, if there is one, with the button that clears it. Old figures are
/// merged into wider bars, so the page may show more than was selected.
pub(crate) fn selection_note(profile: Profile) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();

    let sentence = Memo::new(move |_| {
        let times = profile.times()?;
        let selected = profile.selected()?;
        let wanted = times.period(selected.from, Some(selected.to));
        Some(
            match times.range.from < selected.from || times.range.to > selected.to {
                true => format!(
                    "Selected {wanted}. Its figures are merged into wider bars, so they are {}.",
                    times.whole()
                ),
                false => format!("Selected {wanted}"),
            },
        )
    });
    let note = move || {
        view! {
            <p class="selection-note soft" data-testid="selection-note">
                <span>{sentence}</span>
                {button("clear-selection", "Clear selection", move || router.set_query(SELECTED, ""))}
            </p>
        }
    };
    when(move || rewind.selection.read().is_some(), note).into_any()
}

/// Writes a selected time and the chart's axis into the URL. `None` ends the selection.
fn select(router: Router, profile: Profile, range: Option<TimeRange>) {
    let selection = range.and_then(|range| {
        Some(Selection {
            range: profile.with_chart(|chart| Some(whole_bars(chart, range)))?,
            axis: profile.axis()?,
        })
    });

    let Some(route) = router.route() else { return };
    router.replace(match selection {
        Some(selection) => route.with(ZOOM, "").with(SELECTED, &selection.to_url()),
        None => route.with(SELECTED, ""),
    });
}

/// Renders the line at which the profile's change began, for a strip below the chart.
pub(crate) fn change_line(profile: Profile) -> AnyView {
    dynamic(move || {
        let (since, _) = profile.change()?;
        let axis = profile.with_chart(|chart| Some(bar_axis(chart)))?;
        let left = percent(axis.contains(since).then(|| axis.position(since))?);
        Some(view! { <span class="plot-line event" style:left=left></span> })
    })
    .into_any()
}
