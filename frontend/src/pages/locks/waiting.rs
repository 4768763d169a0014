//! The stacked chart of the waiting clients, and the figures before and after a change.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::ContentionBy;
use zooscope_protocol::history::contention::{
    Bars, TurnFigures, UNKNOWN_HOLDERS, WaitChange, WaitingChart,
};

use crate::components::{
    ChartMark, Plot, dynamic, gap_legend, legend_entry, mark_labels, percent, short_time,
    time_axis, time_shapes,
};
use crate::format::{
    UNKNOWN, escape_invisible, format_average, format_latency, format_number, or_unknown,
};
use crate::lists::{OTHERS_CLASS, Ranking};
use crate::panels::charts::ensemble_mark;
use crate::panels::profile::Profile;
use crate::state::Rewind;
use crate::text;
use crate::timeline::{
    CHART_WIDTH, Layer, TimeRange, average_in, bar_at, bar_averages, bar_axis, bar_start,
    before_and_selected, gap_sides, remaining_waiting, stacked_shapes, waiting_top,
};

/// Returns a layer for each of the four series with the most waiting, and one for the rest. `locks`
/// supplies the colours that the table uses.
pub(super) fn ranked_layers(
    profile: Profile,
    locks: Memo<Ranking>,
    is_read: Signal<bool>,
) -> Memo<Vec<Layer>> {
    let rewind = expect_context::<Rewind>();
    let ranking_of = |series: fn(&WaitingChart) -> &Vec<Bars>| {
        let weights = move |chart: &WaitingChart| {
            let weights = series(chart).iter();
            Vec::from_iter(
                weights.map(|bars| (bars.name.clone(), selected_sum(chart, &bars.millis))),
            )
        };
        profile.ranking(
            move |profile| profile.chart.as_ref().map(weights).unwrap_or_default(),
            is_read,
        )
    };
    let holders = ranking_of(|chart| &chart.holders);
    let waiters = ranking_of(|chart| &chart.waiters);

    Memo::new(move |_| {
        let has_unknown = rewind.by.get() == ContentionBy::Holder && lacks_holders(profile);
        let layers = profile.with_chart(|chart| {
            let (series, ranking) = match rewind.by.get() {
                ContentionBy::Lock => (&chart.locks, locks.read()),
                ContentionBy::Holder => (&chart.holders, holders.read()),
                ContentionBy::Client | ContentionBy::Session => (&chart.waiters, waiters.read()),
            };
            let layers = ranking.names.iter().filter_map(|name| {
                Some(Layer {
                    class: ranking.colour_of(name)?,
                    millis: series.iter().find(|it| it.name == *name)?.millis.clone(),
                    name: name.clone(),
                })
            });
            Some(with_others(
                chart,
                layers.collect(),
                OTHERS_CLASS,
                has_unknown,
            ))
        });
        layers.unwrap_or_default()
    })
}

/// Whether the clients that caused some of the profile's waiting were not recorded. Reactive.
pub(super) fn lacks_holders(profile: Profile) -> bool {
    profile.with(|it| Some(it.figures.lacks_holders)) == Some(true)
}

/// Adds a layer for the rest of the waiting, if there is any. `has_unknown` says that a part of
/// that rest may belong to the other layers.
pub(super) fn with_others(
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
            class,
            millis,
        });
    }
    layers
}

/// Sums up the waiting in the selected bars, or in all bars if nothing is selected. `millis` has
/// one value for each bar of the chart.
fn selected_sum(chart: &WaitingChart, millis: &[u64]) -> u64 {
    let (start, end) = chart.selected.unwrap_or((0, millis.len()));
    millis.get(start..end).unwrap_or_default().iter().sum()
}

/// Renders the note that says how much time one bar covers, such as `Average of each 30 s`.
pub(super) fn bar_note(profile: Profile) -> AnyView {
    let width = move || profile.with_chart(|chart| Some(text::round_duration(chart.bar_ms)));
    view! { <span class="quiet bar-note">{move || width().map(|it| format!("Average of each {it}"))}</span> }
        .into_any()
}

/// Returns the change in waiting that the profile's explanation has found. Reactive.
pub(super) fn change_of(profile: Profile) -> Option<WaitChange> {
    profile.with(|profile| profile.explanation.as_ref()?.change.clone())
}

/// Renders the stacked chart of waiting clients. A drag calls `select` if it is given, and zooms
/// otherwise.
pub(super) fn waiting_chart(
    profile: Profile,
    layers: Memo<Vec<Layer>>,
    select: Option<Callback<Option<TimeRange>>>,
) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let range = Memo::new(move |_| {
        let axis = profile.with_chart(|chart| Some(bar_axis(chart)));
        axis.unwrap_or_else(|| untrack(|| rewind.chosen_range()))
    });
    let top =
        Memo::new(move |_| profile.with_chart(|chart| Some(waiting_top(chart, &chart.total))));
    let gaps = Memo::new(move |_| {
        let sides = profile.with(|profile| {
            let chart = profile.chart.as_ref()?;
            let mut sides = bar_averages(chart, &chart.total).unknown_sides(range.get());
            sides.extend(gap_sides(range.get(), &profile.gaps));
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
        label: "Waiting clients".to_owned(),
        range,
        key_steps: Signal::derive(move || {
            profile.with_chart(|it| Some(it.total.len())).unwrap_or(1)
        }),
        describe: Arc::new(move |at| {
            let entries = legend_entries(profile, layers, Some(at)).into_iter();
            Vec::from_iter(entries.map(|(_, text)| text)).join(", ")
        }),
        open: Callback::new(move |at| rewind.open(at)),
    };

    let pointed = move || rewind.pointed.get().filter(|at| range.get().contains(*at));
    let legend = move || {
        let entries = legend_entries(profile, layers, pointed()).into_iter();
        Vec::from_iter(entries.map(|(class, text)| legend_entry(class, &text)))
    };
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

/// Returns the legend entry of each layer. An entry has the layer's average at the time `at`, or
/// else its share of the selected waiting. Reactive.
fn legend_entries(
    profile: Profile,
    layers: Memo<Vec<Layer>>,
    at: Option<Timestamp>,
) -> Vec<(&'static str, String)> {
    // If the waiting has changed, the legend shows no shares. They would contradict the other
    // shares on the page, which then cover only the time since that change.
    let has_change = change_of(profile).is_some();

    let entries = profile.with_chart(|chart| {
        let all_ms = selected_sum(chart, &chart.total).max(1);
        let entry = |layer: &Layer| {
            let share = selected_sum(chart, &layer.millis) as f64 / all_ms as f64;
            let value = match at.and_then(|at| bar_at(chart, at)) {
                Some(bar) => average_in(chart, &layer.millis, bar..bar + 1).map(format_average),
                None if has_change => return (layer.class, escape_invisible(&layer.name)),
                None => Some(text::share(share)),
            };
            let name = escape_invisible(&layer.name);
            (layer.class, format!("{name} · {}", or_unknown(value)))
        };
        Some(layers.read().iter().map(entry).collect())
    });
    entries.unwrap_or_default()
}

/// Returns the marks of the chart, the most important first. Reactive.
fn marks(profile: Profile) -> Vec<ChartMark> {
    let mut marks = Vec::new();
    if let Some(change) = change_of(profile) {
        let edges = [
            (Some(change.since), "Change", "warn"),
            (change.until, "Back to before", ""),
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
    let (start, end) = chart.selected?;
    let [left, right] = [start, end].map(|bar| bar_axis(chart).position(bar_start(chart, bar)));

    let frame = view! {
        <span class="selection-veil" style:left="0" style:width=percent(left)></span>
        <span class="selection-frame" style:left=percent(left) style:width=percent(right - left) data-testid="selection"></span>
        <span class="selection-veil" style:left=percent(right) style:right="0"></span>
    };
    Some(frame.into_any())
}

/// Returns a sentence such as `In the last 12 min, 2.6 clients waited on average.` If a period is
/// selected, the sentence compares it with the time before. Reactive.
pub(super) fn waiting_sentence(profile: Profile) -> Option<String> {
    let times = profile.times()?;

    profile.with_chart(|chart| {
        let Some((start, end)) = chart.selected else {
            let average = average_in(chart, &chart.total, 0..chart.total.len());
            return Some(text::average_waiting(&times.whole(), average, None));
        };

        if start == end {
            return Some("Nothing is recorded for the chosen time in this range.".to_owned());
        }

        let [before, selected] = before_and_selected(chart, &chart.total)?;
        let until = (end < chart.total.len()).then(|| bar_start(chart, end));
        let period = times.period(bar_start(chart, start), until);
        Some(text::average_waiting(&period, selected, before))
    })
}

/// Renders the factor of a change, such as `↑ 15×`. Returns `None` if the two values hardly differ.
pub(super) fn change_mark(before: Option<f64>, after: Option<f64>) -> Option<AnyView> {
    let (text, is_rise) = text::change(before?, after?)?;
    let class = if is_rise {
        "change warn num"
    } else {
        "change quiet num"
    };
    Some(view! { <span class=class data-testid="change">{text}</span> }.into_any())
}

/// One line of the comparison: its label, the function that reads its value, and the function that
/// formats the value.
type Figure = (
    &'static str,
    fn(&TurnFigures) -> Option<f64>,
    fn(f64, &TurnFigures) -> String,
);

const FIGURES: [Figure; 5] = [
    (
        "Waiting clients",
        |all| all.waiting,
        |it, _| format_average(it),
    ),
    ("Busy", |all| all.busy, |it, _| text::share(it)),
    (
        "Mean hold",
        |all| Some(all.mean_hold_ms? as f64),
        |it, _| format_latency(it as u64),
    ),
    (
        "Requests per minute",
        |all| Some(all.requests? as f64 * 60_000.0 / all.recorded_ms.max(1) as f64),
        |it, _| format_average(it),
    ),
    ("Gave up", text::give_up_share, |share, all| {
        match all.gave_up {
            Some(count @ 1..) => format!("{} ({})", format_number(count), text::share(share)),
            _ => "0".to_owned(),
        }
    }),
];

/// Renders the figures of a lock or family. If its waiting has changed, it shows the figures before
/// and after the change.
pub(super) fn comparison(profile: Profile) -> AnyView {
    let content = Memo::new(move |_| {
        let times = profile.times()?;
        Some(match change_of(profile) {
            Some(change) => (times.of_change(&change), Some(change.before), change.after),
            None => (
                times.whole(),
                None,
                profile.with(|it| Some(it.figures.clone()))?,
            ),
        })
    });

    let table = move || {
        let (period, before, after) = content.get()?;
        // A figure without a value is left out. But if even the waiting is unknown, all lines stay
        // and show as unknown.
        let known = FIGURES
            .iter()
            .filter(|(_, value, _)| value(&after).is_some() || after.waiting.is_none());
        let rows = known.map(|(label, value, text)| {
            let cell = |all: &TurnFigures| or_unknown(value(all).map(|it| text(it, all)));
            let earlier = before.as_ref().map(|all| view! { <td class="soft">{cell(all)}</td> });
            let change = before.as_ref().map(|before| {
                let (before, after) = (value(before), value(&after));
                let rest = if before.and(after).is_some() { "same" } else { UNKNOWN };
                let mark = change_mark(before, after).unwrap_or_else(|| rest.into_any());
                view! { <td class="quiet">{mark}</td> }
            });
            view! { <tr><th scope="row">{*label}</th> {earlier} <td class="strong">{cell(&after)}</td> {change}</tr> }
        });
        let rows = Vec::from_iter(rows);
        let title = |title: &'static str| {
            before
                .is_some()
                .then(|| view! { <th scope="col">{title}</th> })
        };

        Some(view! {
            <table class="waiting-figures num" data-testid="waiting-figures">
                <thead><tr><td></td> {title("Before")} <th scope="col">{text::capitalized(&period)}</th> {title("Change")}</tr></thead>
                <tbody>{rows}</tbody>
            </table>
        })
    };
    view! { <div class="waiting-side">{dynamic(table)}</div> }.into_any()
}

/// Renders the notes that say what the chart is missing.
pub(super) fn waiting_notes(profile: Profile) -> AnyView {
    let note = Memo::new(move |_| {
        profile.error().or_else(|| {
            profile.with(|profile| {
                let figures = &profile.figures;
                let has_unseen = figures.acquisitions > Some(0) && figures.waiting_ms.is_none();
                let has_standbys = !profile.possible_elections.is_empty();
                let note = has_standbys.then_some(text::POSSIBLE_STANDBYS);
                let note = note.or(has_unseen.then_some(text::UNSEEN_WAITERS));
                let note = note.or(figures.lacks_holders.then_some(UNKNOWN_HOLDERS));
                Some(
                    note.or(profile.is_partial.then_some(text::PARTIAL_SUMS))?
                        .to_owned(),
                )
            })
        })
    });
    dynamic(move || note.get().map(crate::components::footnote)).into_any()
}
