//! The marks above a timeline, and the labelled bars of a problem's blockers.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::problem::Blocker;

use crate::components::{ChartMark, dynamic, mark_labels, percent};
use crate::panels::charts::ensemble_mark;
use crate::panels::lanes::recording::Recording;
use crate::timeline::CHART_WIDTH;

/// The additions to a timeline that illustrate a problem: a mark for each of its steps, and the
/// holders that caused it.
#[derive(Clone, Copy)]
pub(crate) struct Story {
    pub(crate) marks: Memo<Vec<ChartMark>>,
    pub(crate) blockers: Memo<Vec<Blocker>>,
}

/// Renders the labels of the `own` marks and of the ensemble's marks. The labels stay above the
/// chart, and only their lines reach into it.
pub(crate) fn marks_row(
    recording: Recording,
    own: impl Fn() -> Option<Vec<ChartMark>> + Send + Sync + 'static,
) -> AnyView {
    let own = Memo::new(move |_| own().unwrap_or_default());
    // The recording is told the time of the newest mark, because its automatic range depends on it.
    Effect::new(move || {
        let newest = own.read().iter().map(|mark| mark.at).max();
        if newest > recording.acted_at.get_untracked() {
            recording.acted_at.set(newest);
        }
    });

    let marks = Memo::new(move |_| {
        let mut marks = own.get();
        recording
            .timeline
            .last_value(|timeline| marks.extend(timeline.marks.iter().rev().map(ensemble_mark)));
        marks
    });

    view! { <div class="lanes-marks">{mark_labels(recording.range, marks.into())}</div> }.into_any()
}

/// Renders the labelled bars for the `blockers` of one lane.
pub(crate) fn blocker_bars(recording: Recording, blockers: Memo<Vec<Blocker>>) -> AnyView {
    let bars = move || {
        let blockers = blockers.get();
        let bars = blockers
            .iter()
            .filter_map(|blocker| blocker_bar(recording, blocker));
        bars.collect::<Vec<AnyView>>()
    };
    dynamic(bars).into_any()
}

fn blocker_bar(recording: Recording, blocker: &Blocker) -> Option<AnyView> {
    let range = recording.range.get();
    let now = Timestamp(recording.clock.now());

    let is_running = blocker.end.is_none() || blocker.until > now;
    let (until, held) = match is_running {
        true => (now, blocker.start.time_held(blocker.since)),
        false => (blocker.until, Some(blocker.time_held())),
    };
    if until <= range.from || range.to <= blocker.since {
        return None;
    }

    let left = percent(range.position(blocker.since));
    let right = percent(CHART_WIDTH - range.position(until));
    let name = blocker.client.label();
    let held = held.map(|held| held.text(now));

    let bar = view! {
        <span class="blocker-bar" class:running=is_running style:left=left style:right=right data-testid="blocker-bar">
            <span class="short-name">{name}</span>
            <span class="num">{held}</span>
        </span>
    };
    Some(bar.into_any())
}
