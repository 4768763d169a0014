//! The holders and waiters of a lock over time, as a chart and as a table.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::event::ContenderEnd;
use zooscope_protocol::history::{LockTimeline, Percentiles, RecordedContender};
use zooscope_protocol::request::{AuditGranularity, AuditRequest, RecordedPeriodRequest};

use crate::components::{
    ChartMark, Icon, Lines, ListHandle, ListKind, PAN_SHARE, ZOOM_FACTOR, chart, cursor_lines,
    dynamic, empty_state, error_state, gap_legend, icon_button, latest, legend_entry, name_text,
    option_control, prose, reset_zoom_button, rows_box, short_time, skeleton, slice_rows, text_of,
    time_shapes, virtual_rows, when,
};
use crate::format::{UNKNOWN, contender_name, escape_invisible, format_duration, format_latency};
use crate::pages::charts::{LockHistory, lock_chart_data, use_lock_history};
use crate::pages::list::{Column, Row, Table, cells, column_titles, grid, row_attributes};
use crate::router::{Router, UrlOption};
use crate::state::{Fetch, Rewind, Stream, use_fetch, use_request, utc_offset_minutes};
use crate::timeline::{
    HOUR_MS, Lane, TimeRange, WorstHold, bars, forced_releases, gap_sides, lanes, lock_at,
    worst_hold,
};
use crate::{api, text};

const SPAN_MS: i64 = HOUR_MS / 4;
/// The outcome of an action is logged up to this long after the recorder has seen its effect.
const MAX_AUDIT_DELAY_MS: i64 = 60_000;
const MAX_AUDIT_ENTRIES: u32 = 200;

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
        (Some(ContenderEnd::Expired), _) if contender.acquired.is_some() => {
            "session expired, may still be working".to_owned()
        }
        (Some(end), _) => text::contender_end(end),
        (None, Some(_)) => "unknown".to_owned(),
        (None, None) => UNKNOWN.to_owned(),
    }
}

fn wait_duration(contender: &RecordedContender) -> String {
    match contender.acquired.or(contender.ended) {
        Some(end) => format_latency(contender.joined.millis_until(end)),
        None => "waiting".to_owned(),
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

#[derive(Clone, Copy)]
struct TimelineState {
    rewind: Rewind,
    range: Memo<TimeRange>,
    loaded: Fetch<LockHistory>,
}

impl TimelineState {
    fn new(path: String) -> Self {
        let rewind = expect_context::<Rewind>();
        let clock = expect_context::<Stream>().clock;
        let period = use_request(|| Some(RecordedPeriodRequest {}));

        // Until it is zoomed, the chart follows the present and fits the recorded time.
        let range = Memo::new(move |before: Option<&TimeRange>| {
            rewind.recent.get();
            let now = untrack(|| clock.present());
            let at = rewind.moment().unwrap_or(now);

            let start = period.value(|period| period.since).flatten();
            let following = TimeRange::following(before, at, SPAN_MS, now);
            let fitted = following.fitted(start.filter(|start| *start <= at));
            rewind.zoom.get().unwrap_or(fitted)
        });

        Self {
            rewind,
            range,
            loaded: use_lock_history(path, range),
        }
    }

    fn zoom(self, factor: f64) {
        let range = self.range.get_untracked();
        let at = untrack(|| self.selected());
        self.rewind.zoom_to(Some(range.zoomed(factor, at)));
    }

    fn pan(self, share: f64) {
        self.rewind
            .zoom_to(Some(self.range.get_untracked().panned(share)));
    }

    /// Reactive.
    fn selected(self) -> Timestamp {
        let range = self.range.get();
        let at = self.rewind.pointed.get().or_else(|| self.rewind.moment());
        at.filter(|at| range.contains(*at)).unwrap_or(range.to)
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

    /// The latest first. Reactive.
    fn releases(self) -> Vec<ChartMark> {
        let releases = self.with(|timeline, _| forced_releases(timeline, self.range.get()));
        let mark = |(at, holder)| ChartMark {
            at,
            label: format!("Force-released from {holder}"),
            class: "ok",
        };
        releases.into_iter().flatten().rev().map(mark).collect()
    }
}

pub(super) fn lock_timeline(path: String) -> AnyView {
    let router = expect_context::<Router>();
    let state = TimelineState::new(path.clone());

    let worst = Memo::new(move |_| state.with(worst_hold).flatten());
    let releaser = fetch_releaser(path, worst);
    let expiry = Memo::new(move |_| state.with(|timeline, _| last_expiry(timeline)).flatten());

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
        Content::Chart => untrack(|| chart_with_lanes(state)),
        Content::Table => untrack(|| contender_table(state)),
        Content::EmptyTable => empty_state(Icon::HISTORY, "No clients", text::NO_CONTENDERS_BODY),
    };

    let outdated = move || {
        let error = state.with(|_, _| state.error())??;
        Some(
            view! { <p class="footnote warn" role="status">"Could not load this time. " {prose(&error)}</p> },
        )
    };

    view! {
        <div class="timeline" data-testid="timeline">
            {dynamic(move || worst.get().map(|worst| headline(&worst, releaser)))}
            {dynamic(move || expiry.get().map(expiry_note))}
            {tools(state)}
            {dynamic(body)}
            {dynamic(outdated)}
            {dynamic(move || state.with(|timeline, _| duration_table(timeline)))}
        </div>
    }
    .into_any()
}

/// The sentence about the last holder whose session expired.
fn last_expiry(timeline: &LockTimeline) -> Option<String> {
    let is_expired_holder = |contender: &&RecordedContender| {
        contender.acquired.is_some() && contender.end == Some(ContenderEnd::Expired)
    };
    let expired = timeline.contenders.iter().filter(is_expired_holder);
    let last = expired.clone().max_by_key(|contender| contender.ended)?;

    let time = short_time(last.ended?);
    Some(text::expired_holder(
        &contender_name(last),
        &time,
        expired.count() - 1,
    ))
}

fn expiry_note(sentence: String) -> AnyView {
    view! { <p class="footnote warn" data-testid="expired-holder">{sentence}</p> }.into_any()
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
            kind: Some("release,fix".to_owned()),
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
            {when(move || state.rewind.zoom.read().is_some(), reset_zoom_button)}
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

fn chart_with_lanes(state: TimelineState) -> AnyView {
    let data = Memo::new(move |_| {
        let data =
            |history: &LockHistory| lock_chart_data(history, state.range.get(), state.releases());
        state.loaded.last_value(data).unwrap_or_default()
    });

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
        lines: Lines::One,
    };

    let slice = move |range| clients.with(|clients| slice_rows(clients, range));
    let row = move |client: String, _: Signal<usize>| client_lane(state, lanes, client);
    let rows = virtual_rows(ListHandle::new(), kind, ().into_any(), count, slice, row);

    view! {
        <div class="lanes">
            {chart("Holders and waiters".to_owned(), state.range, data)}
            <p class="cell-note" data-testid="timeline-note">{dynamic(move || selected_note(state))}</p>
            {rows_box("lanes-box", count, rows)}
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
            <div class="lane-chart">{time_shapes(move || state.gaps(), shapes, Vec::new)} {cursor_lines(state.range)}</div>
        </div>
    }
    .into_any()
}

fn selected_note(state: TimelineState) -> Option<AnyView> {
    let selected = state.selected();
    let moment = state.with(|timeline, _| lock_at(timeline, selected))?;

    let note = view! {
        <span class="strong num">{short_time(selected)}</span>
        <span class="grow">{text::lock_moment(moment.as_ref())}</span>
    };
    Some(note.into_any())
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
        lines: Lines::ByWidth,
        label: "Holders and waiters",
        head,
    };
    rows_box("", count, grid(ListHandle::new(), table, keys, row))
}
