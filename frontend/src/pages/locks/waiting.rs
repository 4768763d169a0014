//! What the chart of waiting clients and the figures beside it show of locks.

use leptos::prelude::*;
use zooscope_protocol::history::ContentionBy;
use zooscope_protocol::history::contention::{
    Bars, TurnFigures, UNKNOWN_HOLDERS, WaitChange, WaitingChart,
};

use crate::components::{dynamic, footnote};
use crate::format::{format_average, format_latency, format_number, is_address};
use crate::lists::{OTHERS_CLASS, Ranking};
use crate::panels::comparison::Figure;
use crate::panels::profile::Profile;
use crate::panels::waiting::{selected_sum, with_others};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{Layer, average_in, before_and_selected};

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
                    is_client: rewind.by.get() != ContentionBy::Lock,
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

/// Returns the change in waiting that the profile's explanation has found. Reactive.
pub(super) fn change_of(profile: Profile) -> Option<WaitChange> {
    profile.with(|profile| profile.explanation.as_ref()?.change.clone())
}

/// Returns a sentence such as `In the last 12 min, 2.6 clients waited on average.` If a period is
/// selected, the sentence compares it with the time before. Reactive.
pub(super) fn waiting_sentence(profile: Profile) -> Option<String> {
    let times = profile.times()?;

    profile.with_chart(|chart| {
        if chart.selected.is_some_and(|(start, end)| start == end) {
            return Some("Nothing is recorded for the chosen time.".to_owned());
        }

        let whole = [None, average_in(chart, &chart.total, 0..chart.total.len())];
        let [before, average] = before_and_selected(chart, &chart.total).unwrap_or(whole);
        Some(text::average_waiting(&times.whole(), average, before))
    })
}

/// One line of the comparison: its label, the function that reads its value, and the function that
/// formats the value.
type TurnFigure = (
    &'static str,
    fn(&TurnFigures) -> Option<f64>,
    fn(f64, &TurnFigures) -> String,
);

const FIGURES: [TurnFigure; 5] = [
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

/// Returns the figures of a lock or family, and those before its change. Reactive.
pub(super) fn lock_figures(profile: Profile) -> Option<Vec<Figure>> {
    let (before, after) = match change_of(profile) {
        Some(change) => (Some(change.before), change.after),
        None => (None, profile.with(|it| Some(it.figures.clone()))?),
    };

    let figures = FIGURES.iter().map(|(label, value, text)| {
        let cell = |all: &TurnFigures| value(all).map(|it| (it, text(it, all)));
        Figure {
            label,
            before: before.as_ref().and_then(cell),
            after: cell(&after),
            is_supply: false,
        }
    });
    // A figure without a value is left out. But if even the waiting is unknown, all lines stay and
    // show as unknown.
    let known = figures.filter(|figure| figure.after.is_some() || after.waiting.is_none());
    Some(known.collect())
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
                let has_hosts = profile.path.is_some()
                    && profile.clients.iter().any(|client| {
                        is_address(&client.name)
                            && Some(2 * client.acquisitions) > figures.acquisitions
                    });
                let note = note.or(has_hosts.then_some(text::UNNAMED_CLIENTS));
                Some(
                    note.or(profile.is_partial.then_some(text::PARTIAL_SUMS))?
                        .to_owned(),
                )
            })
        })
    });
    dynamic(move || note.get().map(footnote)).into_any()
}
