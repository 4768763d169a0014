//! The timeline of a queue: its depth, and below it one lane for each consumer, or one dot for each
//! item that has left.

mod consumers;
mod depth;
mod state;

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::item_history::ItemWaits;
use zooscope_protocol::{ActionKind, ZnodePath};

use self::consumers::{consumer_rows, use_consumers};
use self::depth::{Figures, depth_chart, depth_figures};
use crate::components::{
    ChartMark, Plot, dynamic, gap_legend, legend_entry, local_time, prose, short_time, time_shapes,
    when,
};
use crate::format::{Level, format_number};
use crate::panels::lanes::{Axis, Story, marks_row, range_control};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{ConsumerLane, TimeRange, WaitScale, forced_releases};

pub(crate) use self::state::{QueuePicture, SampledQueue};

/// The number of presses of an arrow key that move the cursor across the chart.
const KEY_STEPS: usize = 100;

/// Renders the timeline of a queue for the page of a problem, with its own subscription and
/// requests.
pub(crate) fn queue_timeline_in(path: &str, range: Signal<TimeRange>, story: Story) -> AnyView {
    let Ok(path) = ZnodePath::parse(path) else {
        return ().into_any();
    };

    let picture = QueuePicture::follow(SampledQueue::follow(path, 1), Some(range));
    timeline_panel(picture, Some(story), None)
}

/// Renders the timeline of a queue. If it shows the `story` of a problem, the user cannot choose
/// the time span.
pub(crate) fn timeline_panel(
    picture: QueuePicture,
    story: Option<Story>,
    dead_letters: Option<SampledQueue>,
) -> AnyView {
    let axis = Axis::new(
        picture.recording,
        Memo::new(move |_| picture.blocked_since()),
    );
    let lanes = use_consumers(picture);
    let own_marks = story.map_or_else(|| action_marks(picture, dead_letters), |story| story.marks);
    let marks = marks_row(picture.recording, move || Some(own_marks.get()));

    let body = move || {
        let has_claims = picture.has_claims.get();
        untrack(|| match has_claims {
            true => consumer_rows(
                picture,
                lanes,
                story,
                chart_head(picture, axis, lane_titles(picture)),
            ),
            false => item_dots(picture, chart_head(picture, axis, dot_title())),
        })
    };
    let class = move || match picture.level.get() {
        Level::Critical => "panel lock-lanes queue-lanes blame-critical",
        Level::Warn => "panel lock-lanes queue-lanes blame-warn",
        Level::Info | Level::Ok => "panel lock-lanes queue-lanes",
    };

    view! {
        <section class=class data-testid="timeline">
            <header class="panel-head">
                <h2>"Timeline"</h2>
                {legend(picture, lanes)}
                <span class="spacer"></span>
                <span class="lanes-hint quiet">{text::CHART_HINT}</span>
                {range_control(story.is_none())}
            </header>
            <div class="lanes-body" class:with-dots=move || !picture.has_claims.get()>
                {axis.backdrop()}
                {marks}
                {dynamic(body)}
                {axis.labels()}
            </div>
            {notes(picture)}
        </section>
    }
    .into_any()
}

/// Returns a mark for each action on the queue, the newest first. The requeue of a dead letter is
/// recorded at the dead-letter queue, so that queue is loaded too.
fn action_marks(picture: QueuePicture, dead_letters: Option<SampledQueue>) -> Memo<Vec<ChartMark>> {
    let recording = picture.recording;
    let dead_waits = dead_letters.map(|queue| {
        // The flag stays set once the dead-letter queue was seen, so that its marks remain if it is
        // deleted.
        let was_seen = Memo::new(move |before| {
            before == Some(&true) || picture.has_item_history.get() && queue.queue.read().is_some()
        });
        state::load_waits(queue, recording, was_seen)
    });

    Memo::new(move |_| {
        let mut removals = dead_waits
            .and_then(|waits| waits.last_value(|waits| waits.removals.clone()))
            .unwrap_or_default();
        removals.retain(|removal| removal.action.kind == ActionKind::Replay);
        picture
            .waits
            .last_value(|waits| removals.extend_from_slice(&waits.removals));

        // Requeues of taken items are removed here, because the end of their claim already gets a
        // mark.
        removals.retain(|removal| removal.action.kind != ActionKind::GiveBack);
        let claims = recording
            .timeline
            .last_value(|timeline| forced_releases(timeline, recording.range.get()));
        let claims = claims
            .into_iter()
            .flatten()
            .map(|(at, consumer)| (at, format!("Requeued from {consumer}")));

        let all = removals
            .iter()
            .map(|removal| (removal.at, text::item_action(&removal.action)))
            .chain(claims);
        let mut marks = Vec::from_iter(all.map(|(at, label)| ChartMark {
            at,
            label,
            class: "ok",
        }));
        marks.sort_by_key(|mark| std::cmp::Reverse(mark.at));
        marks
    })
}

fn legend(picture: QueuePicture, lanes: Memo<Vec<ConsumerLane>>) -> AnyView {
    let has_long_claim = move || {
        lanes
            .read()
            .iter()
            .any(|lane| lane.is_stuck || !lane.long_claims.is_empty())
    };
    let has_returns = move || {
        let has_chain = |waits: &ItemWaits| waits.dots.iter().any(|dot| dot.chain.is_some());
        !picture.has_claims.get() && picture.waits.last_value(has_chain) == Some(true)
    };

    view! {
        <p class="legend soft">
            {when(move || picture.has_claims.get(), || legend_entry("key-hold", "One item"))}
            {when(has_long_claim, || legend_entry("key-blocker", "Taken too long"))}
            {when(has_returns, || legend_entry("key-return", "The same item, back again"))}
            {dynamic(move || gap_legend(&picture.recording.gap_sides()))}
        </p>
    }
    .into_any()
}

/// Renders the head of the chart. Its interactive plot area also covers the lanes or dots below it.
fn chart_head(picture: QueuePicture, axis: Axis, titles: AnyView) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let recording = picture.recording;

    let plot = Plot {
        testid: "chart",
        label: format!("History of {}", picture.sampled.path.get_value()),
        range: recording.range,
        key_steps: Signal::stored(KEY_STEPS),
        describe: Arc::new(move |at| Figures::recorded(picture, at).sentence()),
        open: Callback::new(move |at| rewind.open(at)),
    };

    view! {
        <div class="lanes-head">
            {axis.backdrop()}
            {depth_chart(picture)}
            {depth_figures(picture)}
            {titles}
            {plot.view(().into_any())}
        </div>
    }
    .into_any()
}

/// The title counts the present consumers. The lanes also show those that have left.
fn lane_titles(picture: QueuePicture) -> AnyView {
    let present = move || picture.sampled.queue.read().as_ref()?.consumers;
    let count = move || match present().filter(|_| picture.recording.reaches_moment()) {
        Some(count @ 2..) => format!("{} consumers", format_number(u64::from(count))),
        _ => "Consumer".to_owned(),
    };

    view! {
        <p class="lanes-caption">"One lane per consumer"</p>
        <p class="lane-titles">
            <span class="lane-name">{count}</span>
            <span class="lane-host">"Working on"</span>
            <span class="lane-time">"For"</span>
            <span class="lane-rate" title="Recorded claims that ended in the last minute">"Per min"</span>
        </p>
    }
    .into_any()
}

fn dot_title() -> AnyView {
    view! { <p class="lanes-caption">"Each dot is an item that left, at the height of its wait"</p> }.into_any()
}

fn item_dots(picture: QueuePicture, head: AnyView) -> AnyView {
    let waits = picture.waits;
    let range = picture.recording.range;
    let scale = Memo::new(move |_| {
        waits
            .last_value(|waits| WaitScale::new(&waits.dots))
            .unwrap_or_else(|| WaitScale::new(&[]))
    });

    let shapes = move || {
        let scale = scale.get();
        waits
            .last_value(|waits| scale.shapes(range.get(), &waits.dots))
            .unwrap_or_default()
    };
    let unrecorded = move || {
        let since = waits.last_value(|waits| waits.since).flatten();
        Vec::from_iter(since.map(|since| (0.0, range.get().position(since))))
    };
    let label = |(share, text): (f64, &'static str)| {
        view! { <span class="wait-label" style:top=format!("{:.1}%", share * 100.0)>{text}</span> }
    };

    view! {
        <div class="dots-box">
            {head}
            <div class="wait-dots" aria-hidden="true" data-testid="item-dots">
                {time_shapes(unrecorded, shapes, Vec::new)}
                {dynamic(move || scale.get().labels().into_iter().map(label).collect_view())}
            </div>
        </div>
    }
    .into_any()
}

/// Renders the notes that say what the timeline does not show.
fn notes(picture: QueuePicture) -> AnyView {
    let QueuePicture {
        recording,
        history,
        waits,
        ..
    } = picture;

    let note = Memo::new(move |_| {
        let has_dots = !picture.has_claims.get();
        let error = recording
            .timeline
            .last_error()
            .or(history.last_error())
            .or(waits.last_error());

        let sentences = [
            waits.last_value(missed_items).flatten(),
            waits
                .last_value(missing_dots)
                .flatten()
                .filter(|_| has_dots),
            recording.timeline.last_value(missing_claims).flatten(),
            text::thinned_periods(&recording.thinned.read(), local_time),
            (recording.has_recording.get() == Some(false))
                .then(|| "Nothing is recorded.".to_owned()),
            recording
                .clock
                .files()
                .filter(|_| has_dots)
                .map(|_| "Items that left are not read from files.".to_owned()),
            error.map(|error| format!("A part of the past is missing. {}", error.message())),
        ];
        sentences
            .into_iter()
            .flatten()
            .collect::<Vec<String>>()
            .join(" ")
    });

    dynamic(move || {
        let note = Some(note.get()).filter(|note| !note.is_empty())?;
        Some(view! { <p class="quiet footnote" data-testid="timeline-note">{prose(&note)}</p> })
    })
    .into_any()
}

fn missing_claims(timeline: &LockTimeline) -> Option<String> {
    let count = Some(timeline.left_out).filter(|count| *count > 0)?;
    let claims = text::many(count.into(), "claim is", "claims are");

    Some(match timeline.contenders_since {
        Some(since) => format!(
            "The lanes begin at {}. Before that, {claims} counted, but not drawn.",
            short_time(since)
        ),
        None if timeline.thinned.is_empty() => text::short_holds_left_out(count),
        // A zoom does not bring back the claims that were thinned out.
        None => format!("{claims} counted, but not drawn."),
    })
}

fn missed_items(waits: &ItemWaits) -> Option<String> {
    let items = text::many(waits.missed, "item", "items");
    (waits.missed > 0).then(|| format!("Not drawn: {items} that left too quickly to be read."))
}

fn missing_dots(waits: &ItemWaits) -> Option<String> {
    if waits.since.is_none() {
        let sentence = match waits.is_summed {
            true => "The items of this time are counted, but not recorded one by one.",
            false => "The items of this queue are not recorded for this time.",
        };
        return Some(sentence.to_owned());
    }

    let drawn = waits.dots.len() as u64;
    (waits.count > drawn).then(|| {
        format!(
            "Dots show {} of {}.",
            format_number(drawn),
            text::many(waits.count, "item", "items")
        )
    })
}
