//! The distributions of holds and waits, computed from the recorded contention totals. Those totals
//! also cover holds that were thinned out of the recording.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::history::Percentiles;
use zooscope_protocol::history::contention::TurnFigures;

use super::waiting::change_of;
use crate::components::{dynamic, footnote, time_shapes};
use crate::format::{format_latency, or_unknown};
use crate::panels::histogram::{percentile_figures, scale_labels};
use crate::panels::profile::{Period, Profile, ProfileChoice};
use crate::text;
use crate::timeline::HistogramScale;

/// The percentiles of some durations, and the counts in the buckets of their histogram.
type Recorded = (Option<Percentiles>, Vec<u32>);

#[derive(Clone, Default, PartialEq)]
struct Durations {
    period: String,
    now: TurnFigures,
    /// The figures for the time before a change, if there was one.
    before: Option<TurnFigures>,
}

/// Renders the distributions of a profile. If the waiting has changed, it shows the durations since
/// the change beside the earlier ones.
pub(super) fn profile_durations(profile: Profile) -> AnyView {
    panel("summed-durations", use_durations(profile), ().into_any())
}

/// Renders the distributions below the lanes of a thinned period. A note gives the number of
/// acquisitions, because the lanes show only the longest holds.
///
/// A lock of a large family is often used only once, so it gets the distributions of its `family`.
pub(super) fn thinned_durations(
    own: Profile,
    family: Option<ZnodePath>,
    period: Memo<Period>,
) -> AnyView {
    let profile = family.clone().map_or(own, |pattern| {
        Profile::follow(move || {
            Some(ProfileChoice {
                path: Some(pattern.clone()),
                period: period.get(),
                limit: 1,
                ..ProfileChoice::default()
            })
        })
    });
    let durations = use_durations(profile);

    let note = Memo::new(move |_| {
        profile.error().or_else(|| {
            let is_partial = profile.with(|it| Some(it.is_partial))?;
            Some(text::summed_acquisitions(
                &durations.read().as_ref()?.now,
                is_partial,
                family.as_ref(),
            ))
        })
    });
    let note = dynamic(move || note.get().map(footnote));
    panel("thinned-durations", durations, note.into_any())
}

fn use_durations(profile: Profile) -> Memo<Option<Durations>> {
    Memo::new(move |_| {
        let times = profile.times()?;
        let (period, now, before) = match change_of(profile) {
            Some(change) => (
                times.of_change((change.since, change.until)),
                change.after,
                Some(change.before),
            ),
            None => (
                times.whole(),
                profile.with(|it| Some(it.figures.clone()))?,
                None,
            ),
        };
        Some(Durations {
            period: text::capitalized(&period),
            now,
            before,
        })
    })
}

fn panel(testid: &'static str, durations: Memo<Option<Durations>>, note: AnyView) -> AnyView {
    let held = |all: &TurnFigures| (all.held, all.held_histogram.clone());
    let waited = |all: &TurnFigures| (all.waited, all.waited_histogram.clone());

    view! {
        <section class="panel distributions summed-durations" aria-label="Hold and wait times" data-testid=testid>
            {distribution("distribution of-holds", "Hold time", durations, held)}
            {distribution("distribution of-waits", "Wait time", durations, waited)}
            {note}
        </section>
    }
    .into_any()
}

fn distribution(
    class: &'static str,
    title: &'static str,
    durations: Memo<Option<Durations>>,
    part: fn(&TurnFigures) -> Recorded,
) -> AnyView {
    let now = Memo::new(move |_| {
        durations
            .read()
            .as_ref()
            .map(|it| part(&it.now))
            .unwrap_or_default()
    });
    let before = Memo::new(move |_| durations.read().as_ref()?.before.as_ref().map(part));

    let figure = move |value: fn(&Percentiles) -> u64| {
        or_unknown(now.read().0.map(|all| format_latency(value(&all))))
    };
    let earlier = move |value: fn(&Percentiles) -> u64| {
        let all = before.read().as_ref()?.0?;
        Some(format!("was {}", format_latency(value(&all))))
    };

    // The scale must cover every bucket that either histogram uses. The counts are combined with a
    // bitwise OR, because the scale only checks whether a bucket is empty.
    let scale = Memo::new(move |_| {
        let mut counts = now.read().1.clone();
        let earlier = before.get().unwrap_or_default().1;
        counts.resize(counts.len().max(earlier.len()), 0);
        counts
            .iter_mut()
            .zip(earlier)
            .for_each(|(count, other)| *count |= other);
        HistogramScale::new(&counts, 0)
    });
    let shapes = Memo::new(move |_| {
        let outline = before
            .read()
            .as_ref()
            .map(|it| ("earlier", scale.get().outline(&it.1)));
        let bars = ("buckets", scale.get().bars(&now.read().1));
        Vec::from_iter([bars].into_iter().chain(outline))
    });
    let period = move || {
        let period = durations.read().as_ref()?.period.clone();
        Some(
            period
                + if before.read().is_some() {
                    " · dashed: before"
                } else {
                    ""
                },
        )
    };

    view! {
        <div class=class>
            <header><h2>{title}</h2> <span class="quiet num">{period}</span></header>
            {percentile_figures(figure, earlier)}
            <div class="histogram" aria-hidden="true">
                {time_shapes(Vec::new, move || shapes.get(), Vec::new)} {scale_labels(scale)}
            </div>
        </div>
    }
    .into_any()
}
