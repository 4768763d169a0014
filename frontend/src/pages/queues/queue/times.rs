//! How long items waited, and how long consumers had them. The oldest claim and the next item are
//! marked.

use leptos::prelude::*;
use zooscope_protocol::history::Percentiles;
use zooscope_protocol::history::queue::QueueDetailFigures;
use zooscope_protocol::{QueueKind, Timestamp};

use super::backlog::Slowness;
use crate::components::when;
use crate::format::{Level, or_unknown};
use crate::panels::histogram::{marked_histogram, percentile_figures, percentile_text};
use crate::panels::queue_timeline::QueuePicture;
use crate::timeline::complete_details;

/// The percentiles of some durations, and the counts in the buckets of their histogram.
type Recorded = (Option<Percentiles>, Vec<u32>);

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Processing,
    Waiting,
}

pub(super) fn times_panel(picture: QueuePicture, slowness: Slowness) -> AnyView {
    view! {
        <section class="panel distributions">
            {when(move || picture.has_claims.get(), move || distribution(picture, slowness, Phase::Processing))}
            {distribution(picture, slowness, Phase::Waiting)}
        </section>
    }
    .into_any()
}

/// Returns the durations from the queue's sums, unless those lack some details. Reactive.
fn summed(picture: QueuePicture, phase: Phase) -> Option<Recorded> {
    // After an error the last answer is not used, because it may be for another range.
    if picture.history.last_error().is_some() {
        return None;
    }

    (picture.history).last_value(|history| Some(of_details(complete_details(history)?, phase)))?
}

fn of_details(details: &QueueDetailFigures, phase: Phase) -> Recorded {
    match phase {
        Phase::Processing => (details.attempted, details.attempted_histogram.clone()),
        Phase::Waiting => (details.waited, details.waited_histogram.clone()),
    }
}

/// Returns the durations of the recorded claims or items. Reactive.
fn of_single_records(picture: QueuePicture, phase: Phase) -> Option<Recorded> {
    let (timeline, waits) = (picture.recording.timeline, picture.waits);

    match phase {
        Phase::Processing if timeline.last_error().is_some() => None,
        Phase::Waiting if waits.last_error().is_some() => None,
        Phase::Processing => {
            timeline.last_value(|all| (all.durations.held, all.durations.held_histogram.clone()))
        }
        Phase::Waiting => waits.last_value(|all| (all.waited, all.waited_histogram.clone())),
    }
}

fn distribution(picture: QueuePicture, slowness: Slowness, phase: Phase) -> AnyView {
    let recording = picture.recording;
    let (class, testid, title) = match phase {
        Phase::Processing => (
            "distribution of-holds",
            "processing-times",
            "Processing time",
        ),
        Phase::Waiting => ("distribution of-waits", "wait-times", "Wait in the queue"),
    };

    let recorded = Memo::new(move |_| {
        // The distributions cover the same time as the timeline above them.
        let recorded = match slowness.is_wide.get() {
            true => (slowness.profile)
                .with_queue(|it| Some(of_details(it.figures.details.as_ref()?, phase))),
            false => summed(picture, phase).or_else(|| of_single_records(picture, phase)),
        };
        recorded.unwrap_or_default()
    });
    let counts = Memo::new(move |_| recorded.read().1.clone());
    let figure = move |value: fn(&Percentiles) -> u64| {
        let all = recorded.read().0;
        or_unknown(all.map(|all| percentile_text(&all, value(&all))))
    };

    let start = picture.sampled.select(move |detail| match phase {
        Phase::Processing => Some(detail.claims.first()?.consumer.created),
        // A delay queue gets no mark, because the wait of its items begins when they are due, not
        // when they were created.
        Phase::Waiting if detail.queue.as_ref()?.kind == QueueKind::Delay => None,
        Phase::Waiting => Some(
            detail
                .items
                .iter()
                .find(|item| item.taken_by.is_none())?
                .created,
        ),
    });
    let present = Memo::new(move |_| {
        let now = Timestamp(recording.clock.now());
        let start = start.get().filter(|_| recording.reaches_moment());
        Vec::from_iter(start.map(|start| start.millis_until(now)))
    });

    let is_stuck = move || phase == Phase::Processing && picture.stuck_claim.read().is_some();
    let label = move || match phase {
        Phase::Processing if is_stuck() => "Stuck item",
        Phase::Processing => "Longest now",
        Phase::Waiting => "Next item",
    };
    let level = move || {
        if is_stuck() {
            picture.level.get()
        } else {
            Level::Ok
        }
    };

    view! {
        <div class=class data-testid=testid>
            <header><h2>{title}</h2></header>
            {percentile_figures(figure, |_| None)}
            {marked_histogram(counts, present, label, level)}
        </div>
    }
    .into_any()
}
