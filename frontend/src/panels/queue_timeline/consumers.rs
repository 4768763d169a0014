//! One lane for each consumer: its past claims, and the item that it has now. A *claim* lasts from
//! the moment a consumer takes an item until it finishes or loses that item.

use leptos::prelude::*;
use zooscope_protocol::history::Incident;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::problem::Blocker;
use zooscope_protocol::{FindingCode, Timestamp, ZnodePath};

use crate::components::{
    Lines, ListHandle, ListKind, absence_note, dynamic, elapsed_with_level, percent, rows_box,
    short_time, slice_rows, text_of, time_shapes, virtual_rows, when,
};
use crate::format::{Level, format_number, format_rate};
use crate::panels::lanes::{Story, blocker_bars};
use crate::panels::queue_timeline::state::QueuePicture;
use crate::router::{Page, Router};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{CHART_WIDTH, ConsumerLane, ConsumerSources, bars, consumer_lanes};

type LaneMemo = Memo<Option<ConsumerLane>>;

/// Returns the name of the znode and the time of detection for each incident in which an item of
/// `queue` was taken for too long.
fn long_claims(incidents: &[Incident], queue: &ZnodePath) -> Vec<(String, Timestamp)> {
    incidents
        .iter()
        .filter(|incident| {
            incident.finding.code() == FindingCode::TakenLong
                && incident.finding.about.path() == Some(queue)
        })
        .filter_map(|incident| {
            Some((
                incident.finding.members.last()?.name().to_owned(),
                incident.since,
            ))
        })
        .collect()
}

pub(super) fn use_consumers(picture: QueuePicture) -> Memo<Vec<ConsumerLane>> {
    let rewind = expect_context::<Rewind>();
    let QueuePicture {
        sampled, recording, ..
    } = picture;

    let claims = sampled.select(move |detail| match recording.reaches_moment() {
        true => detail.claims.clone(),
        false => Vec::new(),
    });
    let stuck_items = Memo::new(move |_| sampled.items_with(FindingCode::TakenLong));
    let incidents = Memo::new(move |_| {
        rewind.with_incidents(|all| long_claims(all, &sampled.path.get_value()))
    });

    Memo::new(move |_| {
        let claims = claims.read();
        let stuck_items = stuck_items.read();
        let incidents = incidents.read();
        let sources = ConsumerSources {
            claims: claims.as_slice(),
            stuck_items: stuck_items.as_slice(),
            incidents: incidents.as_slice(),
            timeline: None,
            recorded_since: recording.recorded_since.get().unwrap_or_default(),
        };

        let recorded = recording.timeline.last_value(|timeline| {
            consumer_lanes(ConsumerSources {
                timeline: Some(timeline),
                ..sources
            })
        });
        let mut lanes = recorded.unwrap_or_else(|| consumer_lanes(sources));

        // After an error, the bars of the last answer are still true. Its rates are not, because
        // they cover a minute that is now over.
        if recording.timeline.last_error().is_some() {
            for lane in &mut lanes {
                lane.per_minute = None;
            }
        }
        lanes
    })
}

/// Renders the lanes of the consumers. `head` stays above the lanes while they scroll.
pub(super) fn consumer_rows(
    picture: QueuePicture,
    lanes: Memo<Vec<ConsumerLane>>,
    story: Option<Story>,
    head: AnyView,
) -> AnyView {
    let keys = Memo::new(move |_| {
        let lanes = lanes.read();
        let mut sorted: Vec<&ConsumerLane> = lanes.iter().collect();
        // The consumers that caused the problem come first.
        sorted.sort_by_cached_key(|lane| blockers_of(story, lane).is_empty());
        sorted
            .iter()
            .map(|lane| lane.key.clone())
            .collect::<Vec<_>>()
    });
    let count = Memo::new(move |_| keys.read().len());

    let kind = ListKind {
        role: "group",
        class: "lane-rows",
        label: "Consumers",
        lines: Lines::Lane,
    };
    let slice = move |range| slice_rows(&keys.read(), range);
    let row = move |key: String, _: Signal<usize>| {
        let lane = Memo::new(move |_| lanes.read().iter().find(|lane| lane.key == key).cloned());
        consumer_row(picture, lane, story)
    };
    let rows = virtual_rows(ListHandle::new(), kind, head, count, slice, row);

    // The sums may have counted claims that have no lane.
    let left_out = move || {
        picture
            .recording
            .timeline
            .value(|timeline| timeline.left_out)
    };
    let is_empty = move || count.get() == 0 && left_out() == Some(0);
    view! {
        {rows_box("lanes-box", count, rows)}
        {when(is_empty, || absence_note("No claim was seen in this period."))}
    }
    .into_any()
}

fn blockers_of(story: Option<Story>, lane: &ConsumerLane) -> Vec<Blocker> {
    let mut blockers = story.map(|story| story.blockers.get()).unwrap_or_default();
    blockers.retain(|blocker| lane.session.is_some() && blocker.client.session == lane.session);
    blockers
}

fn consumer_row(picture: QueuePicture, lane: LaneMemo, story: Option<Story>) -> AnyView {
    let blockers = Memo::new(move |_| match &*lane.read() {
        Some(lane) => blockers_of(story, lane),
        None => Vec::new(),
    });
    let range = picture.recording.range;
    // `item` holds the name of the consumer's current item and the start of its claim.
    let since = Memo::new(move |_| Some(lane.read().as_ref()?.item.as_ref()?.1));
    let is_stuck = Memo::new(move |_| lane.read().as_ref().is_some_and(|lane| lane.is_stuck));

    let shapes = move || match &*lane.read() {
        Some(lane) => vec![
            ("past-hold", bars(range.get(), &lane.claims)),
            ("past-long-hold", bars(range.get(), &lane.long_claims)),
        ],
        None => Vec::new(),
    };

    let overdue = move || {
        let since = since.get().filter(|_| is_stuck.get())?;
        let taken_ms = since.millis_until(Timestamp(picture.recording.clock.now()));
        let usual_ms = picture.sampled.queue.read().as_ref()?.usual_claim_ms;

        Some(
            match usual_ms.and_then(|usual| taken_ms.checked_div(usual.into())) {
                Some(factor @ 2..) => {
                    format!("One item, {}× longer than usual", format_number(factor))
                }
                _ => "One item, taken for too long".to_owned(),
            },
        )
    };
    let left = move || {
        percent(
            since
                .get()
                .map_or(CHART_WIDTH, |at| range.get().position(at)),
        )
    };
    let bar = move || view! { <span class="lane-bar" style:left=left><span class="lane-note">{overdue}</span></span> };

    let end = move || {
        let (at, end) = lane.read().as_ref()?.last_end?;
        let time = text::change_time(at, lane.read().as_ref()?.last_end_between, short_time);
        let note = format!("{} {time}", end_label(end)?);
        let left = percent(range.get().position(at));
        Some(
            view! { <span class="lane-bar lane-end" style:left=left><span class="lane-note">{note}</span></span> },
        )
    };

    view! {
        <div class="lane" class:holds=move || since.get().is_some() class:blocks=is_stuck data-testid="consumer">
            <div class="lane-chart">
                {time_shapes(Vec::new, shapes, Vec::new)}
                {blocker_bars(picture.recording, blockers)}
                {when(move || since.get().is_some(), bar)}
                {dynamic(end)}
            </div>
            {consumer_cells(picture, lane, since, is_stuck)}
        </div>
    }
    .into_any()
}

fn end_label(end: ContenderEnd) -> Option<&'static str> {
    match end {
        ContenderEnd::Released | ContenderEnd::ReleasedOrClosed => None,
        ContenderEnd::SessionClosed | ContenderEnd::SessionEnded => Some("Session ended"),
        ContenderEnd::Expired => Some("Session expired"),
        ContenderEnd::ConsoleAction | ContenderEnd::DeletedBy(_) => Some("Item taken back"),
    }
}

/// Renders the text cells of a consumer's lane. They link to the consumer's item, or else to its
/// session.
fn consumer_cells(
    picture: QueuePicture,
    lane: LaneMemo,
    since: Memo<Option<Timestamp>>,
    is_stuck: Memo<bool>,
) -> AnyView {
    let router = expect_context::<Router>();
    let name = text_of(lane, |lane| lane.name.clone());
    let item = Memo::new(move |_| Some(lane.read().as_ref()?.item.as_ref()?.0.clone()));

    let href = move || match item.get() {
        Some(item) => Some(picture.sampled.item_href(router, &item)),
        None => Some(router.href(Page::Session(lane.read().as_ref()?.session?.to_string()))),
    };
    let level = move || {
        if is_stuck.get() {
            picture.level.get()
        } else {
            Level::Ok
        }
    };
    let time = move || elapsed_with_level(move || since.get(), level);

    view! {
        <a class="lane-client" href=href>
            <span class="lane-name"><span class="short-name" title=name>{name}</span></span>
            <span class="lane-host mono" title=move || item.get()>{move || item.get().as_deref().map(text::item_suffix)}</span>
            <span class="lane-time">{when(move || since.get().is_some(), time)}</span>
            <span class="lane-rate num">{text_of(lane, |lane| format_rate(lane.per_minute.map(f64::round)))}</span>
        </a>
    }
    .into_any()
}
