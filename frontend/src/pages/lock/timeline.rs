//! The holders and waiters of a lock over time, as a chart and as a table.

use std::time::Duration;

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::event::ContenderEnd;
use zooscope_protocol::history::{LockTimeline, Percentiles, RecordedContender};
use zooscope_protocol::request::{
    AuditGranularity, AuditRequest, LockTimelineRequest, RecordedPeriodRequest,
};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::browser::{has_modifier, scoped_interval, sleep};
use crate::components::{
    Icon, ListHandle, ListKind, bar_names, dynamic, empty_state, error_state, gap_legend,
    icon_button, latest, legend_entry, mark_legend, name_text, option_control, pointer_position,
    rows_box, selection_note, short_time, skeleton, slice_rows, text_of, time_axis, time_chart,
    track_drag, virtual_rows,
};
use crate::format::{UNKNOWN, contender_name, escape_invisible, format_duration, format_latency};
use crate::pages::list::{Column, Row, Table, cells, column_titles, grid, row_attributes};
use crate::pages::wheel_zoom_factor;
use crate::router::{Router, UrlOption};
use crate::state::{Clock, ClusterState, Fetch, Rewind, Stream, use_fetch, utc_offset_minutes};
use crate::timeline::{
    DAY_MS, HOUR_MS, Lane, Shape, TimeRange, WorstHold, bars, forced_releases, frame, gap_sides,
    hold_names, holds, lanes, lock_at, mark_shapes, worst_hold,
};
use crate::{api, text};

const MAX_CONTENDERS: u32 = 1_000;
const INITIAL_SPAN_MS: i64 = HOUR_MS / 4;
const ZOOM_FACTOR: f64 = 1.5;
/// How far the buttons move the chart, as a share of its width.
const PAN_SHARE: f64 = 0.5;
/// How far the arrow keys move the selected time.
const KEY_SHARE: f64 = 0.01;
const AXIS_LABELS: i64 = 7;
/// The debounce delay for panning and zooming.
const LOAD_DELAY: Duration = Duration::from_millis(150);
/// The outcome of an action is logged up to this long after the recorder has seen its effect.
const MAX_AUDIT_DELAY_MS: i64 = 60_000;
const MAX_AUDIT_ENTRIES: u32 = 200;
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Chart,
    Table,
}

static FORMS: [UrlOption<Form>; 2] = [
    UrlOption {
        value: Form::Chart,
        in_url: "",
        label: "Chart",
    },
    UrlOption {
        value: Form::Table,
        in_url: "table",
        label: "Table",
    },
];

const COLUMNS: &[Column<Row<RecordedContender>>] = &[
    Column::new("c-who fill", "Client", |contender| {
        text_of(contender, contender_name).into_any()
    }),
    Column::new("c-when num", "Queued", |contender| {
        text_of(contender, |contender| short_time(contender.joined)).into_any()
    }),
    Column::new(
        "c-waited right num",
        "Waited",
        |contender: Row<RecordedContender>| text_of(contender, wait_duration).into_any(),
    )
    .narrow_prefix("waited "),
    Column::new(
        "c-held right num",
        "Held",
        |contender: Row<RecordedContender>| text_of(contender, hold_duration).into_any(),
    )
    .narrow_prefix("held "),
    Column::new("c-end fill soft", "End", |contender| {
        text_of(contender, end_reason).into_any()
    }),
];

fn end_reason(contender: &RecordedContender) -> String {
    match (contender.end, contender.ended) {
        (Some(ContenderEnd::ConsoleAction), _) if contender.acquired.is_none() => {
            "removed by an action".to_owned()
        }
        (Some(end), _) => text::contender_end(end),
        (None, Some(_)) => "unknown".to_owned(),
        (None, None) => UNKNOWN.to_owned(),
    }
}

fn wait_duration(contender: &RecordedContender) -> String {
    match contender.acquired.or(contender.ended) {
        Some(end) => format_latency(contender.joined.millis_until(end)),
        None => "waits".to_owned(),
    }
}

fn hold_duration(contender: &RecordedContender) -> String {
    match (contender.acquired, contender.ended) {
        (Some(acquired), Some(ended)) => {
            let prefix = if contender.observed { "" } else { "≥ " };
            format!("{prefix}{}", format_latency(acquired.millis_until(ended)))
        }
        (Some(_), None) => "holds".to_owned(),
        (None, _) => UNKNOWN.to_owned(),
    }
}

#[derive(Clone, PartialEq)]
enum Content {
    Loading,
    Failed(String),
    Chart,
    Table,
    EmptyTable,
}

struct LoadedTimeline {
    timeline: LockTimeline,
    /// The bars of current contenders end at this time.
    received_at: Timestamp,
}

#[derive(Clone, Copy)]
struct TimelineState {
    clock: Clock,
    rewind: Rewind,
    range: RwSignal<TimeRange>,
    /// The selected time. `None` for the newest.
    cursor: RwSignal<Option<Timestamp>>,
    loaded: Fetch<LoadedTimeline>,
    recording_start: Fetch<Option<Timestamp>>,
    /// Until the chart is moved or zoomed, it fits the recorded time.
    is_moved: StoredValue<bool>,
    chart: NodeRef<Div>,
    dragged: StoredValue<bool>,
}

impl TimelineState {
    fn new(path: String) -> Self {
        let router = expect_context::<Router>();
        let clock = expect_context::<Stream>().clock;
        let now = move || untrack(|| clock.present());
        let range = RwSignal::new(TimeRange::ending_at(now(), INITIAL_SPAN_MS));

        // Only the cluster tells whether the present is the end of some files.
        let info = expect_context::<ClusterState>().info;
        let knows_present = move || info.read().is_some() || clock.files().is_some();

        let request = move || {
            let TimeRange { from, to } = range.get();
            let request = LockTimelineRequest {
                path: ZnodePath::parse(&path).ok()?,
                from: Some(from),
                to: Some(to),
                limit: Some(MAX_CONTENDERS),
            };
            knows_present().then(|| (router.cluster(), request))
        };
        let loaded = use_fetch(request, move |(cluster, request)| async move {
            sleep(LOAD_DELAY).await;
            let timeline = api::read(&cluster, &request).await?;
            Ok(LoadedTimeline {
                timeline,
                received_at: now(),
            })
        });

        let recording_start = use_fetch(
            move || Some(router.cluster()),
            |cluster| async move { Ok(api::read(&cluster, &RecordedPeriodRequest {}).await?.since) },
        );

        Self {
            clock,
            rewind: expect_context(),
            range,
            cursor: RwSignal::new(None),
            loaded,
            recording_start,
            is_moved: StoredValue::new(false),
            chart: NodeRef::new(),
            dragged: StoredValue::new(false),
        }
    }

    fn now(self) -> Timestamp {
        untrack(|| self.clock.present())
    }

    /// The range never ends in the future.
    fn show(self, range: TimeRange) {
        let now = self.now();
        self.is_moved.set_value(true);
        self.range.set(if range.to > now {
            TimeRange::ending_at(now, range.span_ms())
        } else {
            range
        });
    }

    fn zoom(self, factor: f64) {
        let at = untrack(|| self.selected());
        self.show(self.range.get_untracked().zoomed(factor, at));
    }

    fn pan(self, share: f64) {
        self.show(self.range.get_untracked().panned(share));
    }

    fn show_latest(self) {
        self.cursor.set(None);

        let span = match self.is_moved.get_value() {
            true => self.range.get_untracked().span_ms(),
            false => INITIAL_SPAN_MS,
        };
        let latest = TimeRange::ending_at(self.now(), span);
        self.range.set(untrack(|| self.fitted(latest)));
    }

    /// Reactive.
    fn fitted(self, range: TimeRange) -> TimeRange {
        let start = self.recording_start.value(|start| *start).flatten();
        let fitted = range.fitted(start);
        let hides_cursor = self
            .cursor
            .get_untracked()
            .is_some_and(|at| at < fitted.from);

        if self.is_moved.get_value() || hides_cursor {
            range
        } else {
            fitted
        }
    }

    /// Reactive.
    fn selected(self) -> Timestamp {
        self.cursor.get().unwrap_or_else(|| self.range.get().to)
    }

    /// Selects a time, and moves the chart if it is outside.
    fn select(self, at: Timestamp) {
        let now = self.now();
        let at = at.min(now);
        let range = self.range.get_untracked();
        self.cursor.set(Some(at));
        if !range.contains(at) {
            self.show(TimeRange::around(at, range.span_ms(), now));
        }
    }

    fn open_selected(self) {
        self.rewind.open(untrack(|| self.selected()));
    }

    /// Reads the loaded timeline, which stays while another range is loading. Reactive.
    fn with<T>(self, read: impl FnOnce(&LockTimeline, Timestamp) -> T) -> Option<T> {
        self.loaded
            .last_value(|loaded| read(&loaded.timeline, loaded.received_at))
    }

    /// Reactive.
    fn error(self) -> Option<String> {
        self.loaded.last_error().map(|error| error.message())
    }

    fn gaps(self) -> Vec<(f64, f64)> {
        let range = self.range.get();
        self.with(|timeline, _| gap_sides(range, &timeline.gaps))
            .unwrap_or_default()
    }

    fn marks(self) -> Vec<Shape> {
        let range = self.range.get();
        let position = range.position(self.selected());

        let ensemble = self.with(|timeline, _| mark_shapes(range, &timeline.marks));
        let mut marks = ensemble.unwrap_or_default();
        let releases = self.with(|timeline, _| forced_releases(timeline, range));
        let releases = releases
            .into_iter()
            .flatten()
            .map(|(at, _)| range.position(at));
        marks.extend(releases.map(|position| ("mark-release", frame((position, position)))));
        marks.push(("cursor", frame((position, position))));
        marks
    }
}

pub(super) fn lock_timeline(path: String) -> AnyView {
    let router = expect_context::<Router>();
    let state = TimelineState::new(path.clone());

    Effect::new(move || match state.clock.moment.get() {
        Some(moment) => state.select(moment),
        None => state.show_latest(),
    });

    Effect::new(move || state.range.set(state.fitted(state.range.get_untracked())));

    // Until a time is selected, the chart follows the present. Longer ranges take the server too long.
    let refresh = move || {
        let is_cheap = state.range.get_untracked().span_ms() <= DAY_MS;
        let is_idle = !untrack(|| state.loaded.is_running());
        if is_cheap && is_idle && state.cursor.get_untracked().is_none() && !document().hidden() {
            state.show_latest();
        }
    };

    scoped_interval(refresh, REFRESH_INTERVAL);

    let worst = Memo::new(move |_| state.with(worst_hold).flatten());
    let releaser = fetch_releaser(path, worst);

    // Keep the chart while other data arrives, because it has the focus.
    let content = Memo::new(
        move |_| match state.with(|timeline, _| timeline.contenders.len()) {
            None => state.error().map_or(Content::Loading, Content::Failed),
            Some(_) if router.option("as", &FORMS) == Form::Chart => Content::Chart,
            Some(0) => Content::EmptyTable,
            Some(_) => Content::Table,
        },
    );

    let body = move || match content.get() {
        Content::Loading => skeleton(8),
        Content::Failed(error) => error_state("The timeline is not available", error),
        Content::Chart => untrack(|| chart(state, worst)),
        Content::Table => untrack(|| contender_table(state)),
        Content::EmptyTable => empty_state(Icon::HISTORY, "No clients", text::NO_CONTENDERS_BODY),
    };

    let outdated = move || {
        let error = state.with(|_, _| state.error())??;
        Some(
            view! { <p class="footnote warn" role="status">"Could not load this time. " {error}</p> },
        )
    };

    view! {
        <div class="timeline" data-testid="timeline">
            {dynamic(move || worst.get().map(|worst| headline(&worst, releaser)))}
            {tools(state)}
            {dynamic(body)}
            {dynamic(move || state.with(|timeline, _| mark_legend(&timeline.marks))?)}
            {dynamic(move || release_legend(state))}
            {dynamic(outdated)}
            {dynamic(move || selected_note(state))}
            {dynamic(move || state.with(|timeline, _| duration_table(timeline)))}
        </div>
    }
    .into_any()
}

/// Names the holders of the latest forced releases.
fn release_legend(state: TimelineState) -> Option<AnyView> {
    const MAX_ENTRIES: usize = 6;

    let range = state.range.get();
    let releases = state.with(|timeline, _| forced_releases(timeline, range))?;
    let entry = |(at, holder): &(Timestamp, String)| {
        legend_entry(
            "mark-release",
            &format!("{} Force-released from {holder}", short_time(*at)),
        )
    };

    let earlier = releases.len().saturating_sub(MAX_ENTRIES);
    let entries: Vec<_> = releases.iter().skip(earlier).map(entry).collect();
    let earlier = (earlier > 0).then(|| format!("and {earlier} earlier"));

    (!releases.is_empty()).then(|| {
        view! { <p class="legend quiet marks" data-testid="release-marks">{entries} {earlier}</p> }.into_any()
    })
}

/// The user who force-released a hold. The recording has no users, but the audit log does.
fn fetch_releaser(lock: String, hold: Memo<Option<WorstHold>>) -> Fetch<Option<String>> {
    let router = expect_context::<Router>();

    let key = move || {
        let hold = hold
            .get()
            .filter(|hold| hold.end == Some(ContenderEnd::ConsoleAction))?;
        let (acquired, ended) = hold.span;

        let request = AuditRequest {
            kind: Some("release,cure".to_owned()),
            outcome: Some("done".to_owned()),
            cluster: Some(router.cluster()),
            path: Some(lock.clone()),
            from: Some(acquired),
            to: Some(Timestamp(ended.0 + MAX_AUDIT_DELAY_MS)),
            each: Some(AuditGranularity::Action),
            limit: Some(MAX_AUDIT_ENTRIES),
            ..AuditRequest::default()
        };
        Some((request, format!("/{}", hold.znode)))
    };

    use_fetch(key, |(request, suffix)| async move {
        let page = api::read_console(&request).await?;

        let release = page.items.iter().find(|entry| {
            let path = entry.path.as_deref().unwrap_or_default();
            path.ends_with(&suffix)
        });
        Ok(release.map(|entry| escape_invisible(&entry.who)))
    })
}

fn headline(worst: &WorstHold, releaser: Fetch<Option<String>>) -> AnyView {
    let (from, to) = worst.span;
    let time = text::time_range(TimeRange { from, to }, utc_offset_minutes(from));
    let end = worst
        .end
        .map(|end| format!(", then {}", text::contender_end(end)));
    let by = move || releaser.value(|user| Some(format!(" by {}", user.as_ref()?)))?;

    view! {
        <div class="timeline-head" data-testid="worst-hold">
            <h2>{text::worst_hold(worst)}</h2>
            <p class="soft num">{time} {end} {dynamic(by)}</p>
        </div>
    }
    .into_any()
}

fn tools(state: TimelineState) -> AnyView {
    let range = move || {
        let range = state.range.get();
        text::time_range(range, utc_offset_minutes(range.from))
    };

    let long_waits = move || {
        let threshold = state.with(|timeline, _| timeline.long_wait_ms).flatten()?;
        Some(legend_entry(
            "late",
            &format!("waits over {}", text::round_duration(threshold)),
        ))
    };

    view! {
        <div class="timeline-tools">
            {icon_button("Earlier", Icon::BACK, None, move || state.pan(-PAN_SHARE))}
            <span class="num strong" data-testid="timeline-range">{range}</span>
            {icon_button("Later", Icon::CHEVRON, None, move || state.pan(PAN_SHARE))}
            {icon_button("Zoom out", Icon::MINUS, None, move || state.zoom(1.0 / ZOOM_FACTOR))}
            {icon_button("Zoom in", Icon::PLUS, None, move || state.zoom(ZOOM_FACTOR))}
            <button type="button" class="button small" on:click=move |_| state.show_latest()>"Latest"</button>
            <span class="spacer"></span>
            <p class="legend quiet">
                {legend_entry("held", "holds")}
                {legend_entry("wait", "waits")}
                {dynamic(long_waits)}
                {dynamic(move || gap_legend(&state.gaps()))}
            </p>
            {option_control("Form", "as", &FORMS)}
        </div>
    }
    .into_any()
}

/// The lane of the holders stays visible while the others scroll.
fn chart(state: TimelineState, worst: Memo<Option<WorstHold>>) -> AnyView {
    let lanes = Memo::new(move |_| state.with(lanes).unwrap_or_default());
    let clients = Memo::new(move |_| {
        let client = |lane: &Lane| lane.client.clone();
        lanes.read().iter().map(client).collect::<Vec<String>>()
    });

    let count = Memo::new(move |_| clients.with(Vec::len));
    let kind = ListKind {
        role: "group",
        class: "t-lanes",
        label: "Clients, in queue order",
        one_line: true,
    };

    let slice = move |range| clients.with(|clients| slice_rows(clients, range));
    let row = move |client: String, _: Signal<usize>| client_lane(state, lanes, client);
    let rows = virtual_rows(
        ListHandle::new(),
        kind,
        holder_lane(state, worst),
        count,
        slice,
        row,
    );

    view! {
        <div
            class="lanes"
            on:wheel=move |event| handle_wheel(state, &event)
            on:pointerdown=move |event| handle_drag(state, &event)
            on:click=move |event| {
                let position = pointer_position(state.chart, &event).filter(|_| !state.dragged.get_value());
                if let Some(position) = position {
                    state.select(state.range.get_untracked().time_at(position));
                }
            }
        >
            {rows_box("lanes-box", count, rows)}
        </div>
    }
    .into_any()
}

fn holder_lane(state: TimelineState, worst: Memo<Option<WorstHold>>) -> AnyView {
    let shapes = move || {
        let range = state.range.get();
        let threshold = state.with(|timeline, _| timeline.long_wait_ms).flatten();
        let late = worst
            .get()
            .filter(|worst| threshold.is_some_and(|threshold| worst.length_ms() >= threshold));
        let held = state.with(|timeline, at| ("held", bars(range, &holds(timeline, at))));
        held.into_iter()
            .chain(late.map(|late| ("worst", bars(range, &[late.span]))))
            .collect::<Vec<_>>()
    };

    let names = move || {
        let range = state.range.get();
        state
            .with(|timeline, at| hold_names(timeline, range, at))
            .unwrap_or_default()
    };

    let value_text = move || {
        let selected = state.selected();
        let moment = state
            .with(|timeline, _| lock_at(timeline, selected))
            .flatten();

        format!(
            "{}: {}",
            short_time(selected),
            text::lock_moment(moment.as_ref())
        )
    };

    view! {
        <div class="lane-head">
            <div class="lane axis">
                <span class="lane-name"></span>
                <div class="lane-chart">{time_axis(move || state.range.get(), AXIS_LABELS)}</div>
            </div>
            <div class="lane">
                <span class="lane-name"><span class="marker holds" aria-hidden="true"></span> "Held by"</span>
                <div
                    class="lane-chart"
                    node_ref=state.chart
                    role="slider"
                    tabindex="0"
                    aria-label="Selected time"
                    aria-description=text::TIMELINE_KEYS
                    aria-valuemin="0"
                    aria-valuemax="1000"
                    aria-valuenow=move || format!("{:.0}", state.range.get().position(state.selected()))
                    aria-valuetext=value_text
                    data-testid="timeline-chart"
                    on:keydown=move |event| handle_key(state, &event)
                >
                    {time_chart(move || state.gaps(), shapes, move || state.marks())}
                    {bar_names(names)}
                </div>
            </div>
        </div>
    }
    .into_any()
}

fn client_lane(state: TimelineState, lanes: Memo<Vec<Lane>>, client: String) -> AnyView {
    let name = name_text(&client);
    let lane = latest(move || {
        lanes.with(|lanes| lanes.iter().find(|lane| lane.client == client).cloned())
    });

    let shapes = move || {
        let range = state.range.get();
        lane.with(|lane| {
            let Some(lane) = lane else { return Vec::new() };

            let shapes = [
                ("wait", &lane.waits),
                ("late", &lane.long_waits),
                ("held", &lane.holds),
            ];

            shapes
                .into_iter()
                .map(|(class, spans)| (class, bars(range, spans)))
                .collect()
        })
    };

    view! {
        <div class="lane">
            <span class="lane-name"><span class="marker" aria-hidden="true"></span> {name}</span>
            <div class="lane-chart">{time_chart(move || state.gaps(), shapes, move || state.marks())}</div>
        </div>
    }
    .into_any()
}

fn handle_key(state: TimelineState, event: &web_sys::KeyboardEvent) {
    if has_modifier(event) {
        return;
    }

    let range = state.range.get_untracked();
    let step = |share: f64| {
        let distance = (range.span_ms() as f64 * share) as i64;
        state.select(Timestamp(untrack(|| state.selected()).0 + distance));
    };

    match event.key().as_str() {
        "ArrowLeft" => step(-KEY_SHARE),
        "ArrowRight" => step(KEY_SHARE),
        "PageUp" => state.pan(-PAN_SHARE),
        "PageDown" => state.pan(PAN_SHARE),
        "Home" => state.select(range.from),
        "End" => state.select(range.to),
        "+" | "=" => state.zoom(ZOOM_FACTOR),
        "-" => state.zoom(1.0 / ZOOM_FACTOR),
        "Enter" => state.open_selected(),
        _ => return,
    }

    event.prevent_default();
    event.stop_propagation();
}

/// The wheel scrolls the page. With Ctrl or a pinch it zooms; horizontally it moves the chart.
fn handle_wheel(state: TimelineState, event: &web_sys::WheelEvent) {
    let range = state.range.get_untracked();
    if event.ctrl_key() || event.meta_key() {
        if let Some(position) = pointer_position(state.chart, event) {
            let factor = wheel_zoom_factor(event);
            state.show(range.zoomed(factor, range.time_at(position)));
        }
    } else if event.delta_x().abs() > event.delta_y().abs() {
        state.pan(event.delta_x() / chart_width(state));
    } else {
        return;
    }

    event.prevent_default();
}

fn handle_drag(state: TimelineState, event: &web_sys::PointerEvent) {
    let range = state.range.get_untracked();
    let width = chart_width(state);
    track_drag(event, state.dragged, move |(distance, _)| {
        state.show(range.panned(-distance / width));
    });
}

/// In pixels.
fn chart_width(state: TimelineState) -> f64 {
    state
        .chart
        .get_untracked()
        .map_or(1.0, |chart| f64::from(chart.client_width()).max(1.0))
}

fn selected_note(state: TimelineState) -> Option<AnyView> {
    let selected = state.selected();
    let moment = state.with(|timeline, _| lock_at(timeline, selected))?;
    let description =
        view! { <span class="grow">{text::lock_moment(moment.as_ref())}</span> }.into_any();

    Some(selection_note(
        "timeline-note",
        short_time(selected),
        description,
        move || state.open_selected(),
    ))
}

/// How much of the time range is not recorded.
fn missing_ms(timeline: &LockTimeline) -> u64 {
    let lengths = timeline.gaps.iter().map(|gap| {
        let start = gap.since.max(timeline.from);
        let end = gap.until.unwrap_or(timeline.to).min(timeline.to);
        start.millis_until(end)
    });
    lengths.sum()
}

fn acquisition_count(timeline: &LockTimeline) -> String {
    let durations = &timeline.durations;
    let acquisitions = text::many(durations.acquisitions, "acquisition", "acquisitions");

    match durations.missed {
        Some(0) => acquisitions,
        Some(count) => {
            let attempts = text::many(count, "attempt", "attempts");
            format!("{acquisitions}, and at least {attempts} too short to record")
        }
        None => format!("{acquisitions}, very short ones not counted"),
    }
}

fn duration_table(timeline: &LockTimeline) -> AnyView {
    let durations = &timeline.durations;
    let row = |(name, percentiles): (&'static str, Option<Percentiles>)| {
        let Percentiles {
            p50_ms,
            p95_ms,
            p99_ms,
            max_ms,
        } = percentiles?;

        let value = |millis: u64| view! { <td class="right num">{format_latency(millis)}</td> };
        let values = [p50_ms, p95_ms, p99_ms, max_ms]
            .map(value)
            .into_iter()
            .collect_view();
        Some(view! { <tr><th scope="row">{name}</th>{values}</tr> })
    };

    let rows = [
        ("Time held", durations.held),
        ("Time waited", durations.waited),
        ("Hand-over", durations.hand_over),
    ];
    let rows = rows.into_iter().filter_map(row).collect_view();

    let missing = missing_ms(timeline);
    let missing = (missing > 0).then(|| format!(" ({} without data)", format_duration(missing)));
    let acquisitions = acquisition_count(timeline);

    let left_out = (timeline.left_out > 0).then(|| {
        let entries = text::many(
            u64::from(timeline.left_out),
            "short entry is",
            "short entries are",
        );
        let note = format!("{entries} not in the chart. Zoom in to see them.");
        view! { <p class="quiet footnote">{note}</p> }
    });

    let title = |title: &'static str| view! { <th scope="col" class="right">{title}</th> };
    let titles = ["p50", "p95", "p99", "Longest"].map(title);

    view! {
        <table class="durations" data-testid="durations">
            <thead>
                <tr>
                    <th scope="col">{acquisitions} {missing}</th>
                    {titles.into_iter().collect_view()}
                </tr>
            </thead>
            <tbody>{rows}</tbody>
        </table>
        {left_out}
    }
    .into_any()
}

/// The newest first. A row opens the moment when its client got the lock or began to wait.
fn contender_table(state: TimelineState) -> AnyView {
    type Key = (Timestamp, String);

    let key = |contender: &RecordedContender| (contender.joined, contender.name.clone());
    let keys = Memo::new(move |_| {
        let keys = state.with(|timeline, _| {
            let newest_first = timeline.contenders.iter().rev();
            newest_first.map(key).collect::<Vec<Key>>()
        });
        keys.unwrap_or_default()
    });

    let count = Memo::new(move |_| keys.with(Vec::len));
    let row = move |wanted: Key, index: Signal<usize>| {
        let contender = latest(move || {
            state.with(|timeline, _| {
                let mut contenders = timeline.contenders.iter();
                contenders.find(|other| key(other) == wanted).cloned()
            })?
        });

        let open = move || {
            if let Some(contender) = contender.get_untracked() {
                state
                    .rewind
                    .open(contender.acquired.unwrap_or(contender.joined));
            }
        };

        view! {
            <div class="row" {..row_attributes("timeline-row", index, open)}>{cells(COLUMNS, contender)}</div>
        }
        .into_any()
    };

    let head = column_titles(COLUMNS);
    let table = Table {
        class: "t-contenders",
        label: "Holders and waiters",
        head,
    };
    rows_box("", count, grid(ListHandle::new(), table, keys, row))
}
