//! The timeline of a lock: its throughput, and one lane for each client. At their right end, the
//! lanes show the current holders and waiters in their order.

mod axis;
mod recording;
mod row;
mod state;
mod story;
mod throughput;

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::problem::Blocker;
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::{LockKind, Severity, Timestamp, ZnodePath};

use self::row::{LaneRow, client_details, lane_row};
use self::throughput::{line_figures, throughput_chart, use_throughput};
use crate::browser::closest_target;
use crate::components::{
    ChartMark, Lines, ListHandle, ListKind, Plot, absence_note, dynamic, gap_legend, legend_entry,
    local_time, prose, rows_box, slice_rows, virtual_rows, when,
};
use crate::format::format_number;
use crate::state::Rewind;
use crate::text;
use crate::timeline::{
    Lane, LaneKey, LaneSources, TimeRange, forced_releases, in_previous_order, is_line_fleeting,
    lane_of_client, lanes, lock_at,
};

pub(crate) use self::axis::Axis;
pub(crate) use self::recording::{LOCK_SPANS, Recording, load_range, range_control, sample};
pub(crate) use self::row::session_fact;
pub(crate) use self::state::LockState;
pub(crate) use self::story::{Story, blocker_bars, marks_row};

/// The number of presses of an arrow key that move the cursor across the chart.
const KEY_STEPS: usize = 100;

/// The options of a timeline panel, apart from the lock's own data.
pub(crate) struct LanesOptions {
    /// Whether the user chooses the span.
    pub(crate) has_span_control: bool,
    /// The marks and the blockers to draw if the timeline illustrates a problem. With `None`, the
    /// timeline marks forced releases instead.
    pub(crate) story: Option<Story>,
}

/// Renders the timeline of a lock for another page, with its own subscription and requests. If the
/// range ends in the past, the current holders and waiters are not shown.
pub(crate) fn lock_lanes_in(path: String, range: Signal<TimeRange>, story: Story) -> AnyView {
    let Ok(path) = ZnodePath::parse(&path) else {
        return ().into_any();
    };

    let options = LanesOptions {
        has_span_control: false,
        story: Some(story),
    };
    lanes_panel(LockState::follow(&path, Some(range)), &path, options)
}

pub(crate) fn lanes_panel(state: LockState, path: &ZnodePath, options: LanesOptions) -> AnyView {
    let lanes = use_lanes(state);
    let axis = Axis::new(state.recording, Memo::new(move |_| state.blocked_since()));
    let selected = RwSignal::new(None::<LaneKey>);

    let story = options.story;
    let blockers = use_blockers(story, lanes, path.clone());
    let marks = marks_row(state.recording, move || match story {
        Some(story) => Some(story.marks.get()),
        None => state.recording.timeline.last_value(release_marks),
    });

    // The lanes normally follow the lock's line of holders and waiters. If that line changes too
    // fast to read, they are sorted by name instead.
    let is_by_name = Memo::new(move |before: Option<&bool>| match &*state.lock.read() {
        _ if state.clock.moment.get().is_some() || !state.ends_at_line() => false,
        Some(lock) => is_line_fleeting(lock, lanes.read().len(), state.now()),
        None => before.copied().unwrap_or_default(),
    });

    // The lanes keep their order while they have the pointer or the focus.
    let is_pointed = RwSignal::new(false);
    let has_focus = RwSignal::new(false);
    let keys = Memo::new(move |before: Option<&Vec<LaneKey>>| {
        let mut keys: Vec<LaneKey> = lanes.read().iter().map(|lane| lane.key.clone()).collect();
        if is_by_name.get() {
            keys.sort_unstable();
        }

        let blockers = blockers.get();
        // The lanes of the blockers come first, and the others keep their order.
        keys.sort_by_key(|key| !blockers.iter().any(|(lane, _)| lane == key));

        match before.filter(|_| is_pointed.get() || has_focus.get()) {
            Some(before) => in_previous_order(before, keys),
            None => keys,
        }
    });
    let count = Memo::new(move |_| keys.read().len());

    let row = move |key: LaneKey, index: Signal<usize>| {
        let above = Memo::new(move |_| keys.read().get(index.get().checked_sub(1)?).cloned());
        let own_key = key.clone();
        let own_blockers = Memo::new(move |_| {
            let own = blockers
                .get()
                .into_iter()
                .filter(|(lane, _)| *lane == own_key);
            own.map(|(_, blocker)| blocker).collect::<Vec<Blocker>>()
        });

        lane_row(
            LaneRow::new(state, lanes, key.clone()),
            key,
            above,
            selected,
            blocker_bars(state.recording, own_blockers),
        )
    };
    let kind = ListKind {
        role: "group",
        class: "lane-rows",
        label: "Clients",
        lines: Lines::Lane,
    };
    let head = chart_head(state, axis, is_by_name, path);
    let slice = move |range| slice_rows(&keys.read(), range);
    let rows = virtual_rows(ListHandle::new(), kind, head, count, slice, row);

    let details = move || {
        let key = selected.get()?;
        let name = key.0.clone();
        Some(untrack(|| {
            client_details(LaneRow::new(state, lanes, key), &name, selected)
        }))
    };

    let class = move || match state.blame.read().severity {
        Some(Severity::Critical) => "panel lock-lanes blame-critical",
        Some(_) => "panel lock-lanes blame-warn",
        None => "panel lock-lanes",
    };
    let is_over_client = |event: &web_sys::Event| closest_target(event, ".lane-client").is_some();

    view! {
        <section class=class data-testid="timeline">
            {panel_head(state, lanes, options.has_span_control)}
            <div
                class="lanes-body"
                class:without-flow=move || !state.has_holds()
                on:pointerover=move |event| is_pointed.set(event.pointer_type() == "mouse" && is_over_client(&event))
                on:pointerleave=move |_| is_pointed.set(false)
                on:keyup=move |event| has_focus.set(is_over_client(&event))
                on:focusout=move |_| _ = has_focus.try_set(false)
            >
                {axis.backdrop()}
                {marks}
                {rows_box("lanes-box", count, rows)}
                {axis.labels()}
            </div>
            {dynamic(details)}
            {notes(state)}
        </section>
    }
    .into_any()
}

/// Returns the clients that caused the problem of `story` at this lock, each with the key of its
/// lane. Clients without a lane are left out.
fn use_blockers(
    story: Option<Story>,
    lanes: Memo<Vec<Lane>>,
    lock: ZnodePath,
) -> Memo<Vec<(LaneKey, Blocker)>> {
    Memo::new(move |_| {
        let mut blockers = story.map(|story| story.blockers.get()).unwrap_or_default();
        blockers.retain(|blocker| blocker.lock == lock);

        let with_lane = |blocker: Blocker| {
            let key = lane_of_client(
                &lanes.read(),
                &blocker.client.label(),
                blocker.client.session,
            )?;
            Some((key, blocker))
        };
        blockers.into_iter().filter_map(with_lane).collect()
    })
}

pub(crate) fn use_lanes(state: LockState) -> Memo<Vec<Lane>> {
    let ends_at_line = Memo::new(move |_| state.ends_at_line());

    Memo::new(move |_| {
        let line = state.line.read();
        let lock = state.lock.read();
        let sources = LaneSources {
            line: line.as_ref().filter(|_| ends_at_line.get()),
            timeline: None,
            lock: lock.as_ref(),
            // The lanes are made again for new data, not for each tick of the clock.
            now: state.clock.moment.get().unwrap_or(Timestamp(i64::MAX)),
        };

        let recorded = state.recording.timeline.last_value(|timeline| {
            lanes(LaneSources {
                timeline: Some(timeline),
                ..sources
            })
        });
        recorded.unwrap_or_else(|| lanes(sources))
    })
}

fn panel_head(state: LockState, lanes: Memo<Vec<Lane>>, has_span_control: bool) -> AnyView {
    let entries = Memo::new(move |_| {
        let words = state.words();
        let blame = state.blame.read();
        let lanes = lanes.read();
        let is_present = state.ends_at_line();

        let has_long_hold = lanes.iter().any(|lane| !lane.long_holds.is_empty());
        let has_long_wait = lanes.iter().any(|lane| !lane.long_waits.is_empty());
        let has_failure = lanes.iter().any(|lane| !lane.failed_attempts.is_empty())
            || !state.unrecorded_failures().is_empty();
        let early_end = match state.may_be_shared() {
            true => "Left before the first",
            false => "Failed attempt",
        };
        // Each entry of the legend has a CSS class, a label, and whether it is needed.
        let entries = [
            ("key-hold", words.holding, true),
            (
                "key-wait",
                words.waiting,
                state.kind.get() != LockKind::Group,
            ),
            (
                "key-blocker",
                "Long hold",
                has_long_hold || (is_present && blame.severity.is_some()),
            ),
            (
                "key-blocked",
                "Blocked",
                has_long_wait || (is_present && blame.are_waiters_blocked),
            ),
            ("key-failed", early_end, has_failure),
            (
                "key-thinned",
                "Thinned out",
                !state.recording.thinned.read().is_empty(),
            ),
        ];

        let used = entries.into_iter().filter(|(.., is_used)| *is_used);
        used.map(|(class, label, _)| (class, label))
            .collect::<Vec<_>>()
    });
    let legend = move || {
        let entries = entries.get().into_iter();
        entries
            .map(|(class, label)| legend_entry(class, label))
            .collect_view()
    };

    view! {
        <header class="panel-head">
            <h2>"Timeline"</h2>
            <p class="legend soft">{dynamic(legend)} {dynamic(move || gap_legend(&state.recording.gap_sides()))}</p>
            <span class="spacer"></span>
            <span class="lanes-hint quiet">{text::CHART_HINT}</span>
            {onset_button(state)}
            {range_control(has_span_control)}
        </header>
    }
    .into_any()
}

/// Renders a button that zooms to the start of a long hang. Without the zoom, the normal turns
/// before the hang and the arrival of the waiters are squeezed into a few pixels.
fn onset_button(state: LockState) -> AnyView {
    const SPAN_MS: i64 = 40_000;

    let rewind = expect_context::<Rewind>();
    let onset = Memo::new(move |_| {
        let since = state.blocked_since()?;
        let now = state.now();
        (now.0 - since.0 > 2 * SPAN_MS).then(|| TimeRange::around(since, SPAN_MS, now))
    });

    let button = move || {
        let range = onset.get()?;
        let zoom = move |_| rewind.zoom_to(Some(range));
        Some(
            view! { <button type="button" class="button small" on:click=zoom>"Zoom to start"</button> },
        )
    };
    dynamic(button).into_any()
}

/// Renders the head of the chart, which stays above the lanes while they scroll. Its interactive
/// plot area covers all lanes.
fn chart_head(state: LockState, axis: Axis, is_by_name: Memo<bool>, path: &ZnodePath) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let throughput = use_throughput(state);

    let describe = move |at| {
        let moment = state
            .recording
            .timeline
            .last_value(|timeline| lock_at(timeline, at));
        let is_recorded = state
            .recording
            .recorded_since
            .get()
            .is_some_and(|since| since <= at);
        text::lock_moment(moment.flatten().filter(|_| is_recorded).as_ref())
    };
    let plot = Plot {
        testid: "chart",
        label: format!("Holders and waiters of {path}"),
        range: state.recording.range,
        key_steps: Signal::stored(KEY_STEPS),
        describe: Arc::new(describe),
        open: Callback::new(move |at| rewind.open(at)),
    };

    let caption = move || match rewind
        .pointed
        .get()
        .filter(|at| state.recording.range.get().contains(*at))
    {
        Some(at) => describe(at),
        None => "One lane per client".to_owned(),
    };
    let ends_at_line = Memo::new(move |_| state.ends_at_line());
    let line_title = move || {
        if ends_at_line.get() && !is_by_name.get() {
            state.words().line
        } else {
            "Client"
        }
    };

    view! {
        <div class="lanes-head">
            {axis.backdrop()}
            {when(move || state.has_holds(), move || (throughput_chart(state, throughput), line_figures(state, throughput)))}
            <p class="lanes-caption" data-testid="timeline-note">{caption}</p>
            <p class="lane-titles">
                <span class="lane-name">{line_title}</span>
                <span class="lane-host">"Host"</span>
                <span class="lane-time">{move || ends_at_line.get().then_some("Duration")}</span>
            </p>
            {plot.view(().into_any())}
        </div>
    }
    .into_any()
}

/// Returns a mark for each forced release, the latest first.
fn release_marks(timeline: &LockTimeline) -> Vec<ChartMark> {
    let range = TimeRange {
        from: timeline.from,
        to: timeline.to,
    };
    let mark = |(at, holder)| ChartMark {
        at,
        label: format!("Force-released from {holder}"),
        class: "ok",
    };
    forced_releases(timeline, range)
        .into_iter()
        .rev()
        .map(mark)
        .collect()
}

/// Renders the notes that say what the lanes do not show.
fn notes(state: LockState) -> AnyView {
    let sentences = Memo::new(move |_| {
        let lock = state.lock.read();
        let unknown_waiters = lock.as_ref().filter(|lock| !lock.waiters_are_known());
        let timeline = state.recording.timeline;
        let left_out = timeline.last_value(|timeline| match timeline.contenders_since {
            Some(_) => Some(text::turns_left_out(timeline.left_out)),
            None => (timeline.left_out > 0).then(|| text::short_holds_left_out(timeline.left_out)),
        });

        let sentences = [
            unknown_waiters.map(|_| text::WAITERS_UNKNOWN.to_owned()),
            state.line.read().as_ref().and_then(members_left_out),
            text::thinned_periods(&state.recording.thinned.read(), local_time),
            left_out.flatten(),
            state
                .recording
                .has_recording
                .get()
                .is_some_and(|has| !has)
                .then(|| text::LANES_NOT_RECORDED.to_owned()),
            state
                .recording
                .timeline
                .last_error()
                .map(|error| format!("The past is not available. {}", error.message())),
        ];
        sentences.into_iter().flatten().collect::<Vec<String>>()
    });

    let note = |sentence: &String| view! { <p class="quiet footnote">{prose(sentence)}</p> };
    let is_empty = move || {
        let has_members = |line: &LockDetail| !line.holders.is_empty() || !line.waiters.is_empty();
        let is_line_empty = state
            .line
            .read()
            .as_ref()
            .is_some_and(|line| !has_members(line));
        is_line_empty
            && state.recording.thinned.read().is_empty()
            && state
                .recording
                .timeline
                .last_value(|timeline| timeline.contenders.is_empty())
                == Some(true)
    };

    view! {
        {when(is_empty, || absence_note(text::NO_CONTENDERS_BODY))}
        {dynamic(move || sentences.read().iter().map(note).collect_view())}
    }
    .into_any()
}

fn members_left_out(line: &LockDetail) -> Option<String> {
    let lock = line.lock.as_deref().filter(|it| it.waiters_are_known())?;
    let all = u64::from(lock.held_by) + u64::from(lock.waiter_count);
    let listed = (line.holders.len() + line.waiters.len()) as u64;

    (all > listed).then(|| {
        format!(
            "Showing the first {} of {} clients in line.",
            format_number(listed),
            format_number(all)
        )
    })
}
