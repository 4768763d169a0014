//! The page "What happened". It shows incidents, elections and gaps from the recording, and actions
//! from the audit log.

pub(crate) mod audit;
mod audit_entry;
mod rows;
mod strip;

use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::request::{AuditGranularity, AuditRequest, HistorySummaryRequest};

use crate::api::{self, ApiError};
use crate::components::{
    FilterField, Icon, dynamic, empty_state, error_state, footnote, local_seconds, skeleton,
    span_control, when,
};
use crate::lists::{ACTION_VERBS, HistoryEntry, history_entries};
use crate::router::{Router, SPAN};
use crate::state::{CHART_SPANS, CurrentUser, Fetch, Rewind, Stream, capabilities, use_fetch};
use crate::timeline::{TimeRange, gap_sides};

const REFRESH_INTERVAL: Duration = Duration::from_secs(4);
const MAX_ACTIONS: u32 = 200;
/// The longest filter that the audit log accepts.
const MAX_FILTER_CHARS: usize = 200;

#[derive(Clone, PartialEq)]
struct Query {
    cluster: String,
    filter: String,
    span_ms: i64,
    zoom: Option<TimeRange>,
    moment: Option<Timestamp>,
    has_audit_log: bool,
}

#[derive(PartialEq)]
struct History {
    cluster: String,
    /// The time range to show, without the empty time before the recording began.
    range: TimeRange,
    entries: Vec<HistoryEntry>,
    /// The left and right edge, in the chart, of each period that was not recorded.
    unrecorded_sides: Vec<(f64, f64)>,
    /// Sentences that say why entries may be missing.
    notes: Vec<String>,
}

type HistoryMemo = Memo<Option<Arc<History>>>;

pub(crate) fn history_page() -> AnyView {
    let router = expect_context::<Router>();
    let user = expect_context::<CurrentUser>();

    let fetched = follow_history();
    let history: HistoryMemo = Memo::new(move |_| {
        let last = fetched.last_value(Arc::clone);
        last.filter(|history| history.cluster == router.cluster())
    });
    let is_empty = Memo::new(move |_| history.get().map(|history| history.entries.is_empty()));
    let error = Memo::new(move |_| fetched.last_error().map(|error| error.message()));

    let placeholder = move || match (error.get(), is_empty.get()) {
        (Some(error), None) => error_state("Could not load the history", error),
        (Some(error), Some(_)) => {
            let note = format!("Could not update the history. {error}");
            view! { <p class="footnote warn" role="status">{note}</p> }.into_any()
        }
        (None, None) => skeleton(8),
        (None, Some(false)) => ().into_any(),
        (None, Some(true)) if router.query("q").is_empty() => empty_state(
            Icon::EVENTS,
            "No entries in this time range",
            "Incidents, actions, elections and gaps in the recording appear here.",
        ),
        (None, Some(true)) => empty_state(
            Icon::SEARCH,
            "No results",
            "Nothing in this time range matches the filter.",
        ),
    };

    let notes = move || {
        let mut notes = history.get()?.notes.clone();
        if capabilities().audit_log && !user.is_administrator() {
            notes.push("Actions of other users are not listed for your role.".to_owned());
        }
        (!notes.is_empty()).then(|| footnote(notes.join(" ")))
    };

    view! {
        <section class="page scrolls" aria-label="What happened" data-testid="history-page">
            <header class="page-head history-head">
                <h1 class="page-title">"What happened"</h1>
                <FilterField hint="Path, client or user" label="Filter by path, client or user"/>
                {span_control()}
            </header>
            <div class="history-body">
                {when(move || is_empty.get().is_some(), move || strip::strip(history))}
                {dynamic(placeholder)}
                {when(move || is_empty.get() == Some(false), move || rows::days(history))}
                {dynamic(notes)}
            </div>
        </section>
    }
    .into_any()
}

fn follow_history() -> Fetch<Arc<History>> {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    let query = move || {
        Some(Query {
            cluster: router.route()?.cluster,
            filter: router
                .query("q")
                .trim()
                .chars()
                .take(MAX_FILTER_CHARS)
                .collect(),
            span_ms: router.option(SPAN, &CHART_SPANS),
            zoom: rewind.zoom.get(),
            moment: rewind.moment(),
            has_audit_log: capabilities().audit_log,
        })
    };

    let fetched = use_fetch(query, move |query| load(query, untrack(|| clock.present())));
    fetched.refresh_every(REFRESH_INTERVAL, move || {
        rewind.moment().is_none() || fetched.error().is_some()
    });
    fetched
}

async fn load(query: Query, now: Timestamp) -> Result<Arc<History>, ApiError> {
    let span = TimeRange::ending_at(query.moment.unwrap_or(now), query.span_ms);
    let range = query.zoom.unwrap_or(span);
    let request = HistorySummaryRequest {
        from: Some(range.from),
        to: Some(range.to),
        at: query.moment,
        q: Some(query.filter.clone()),
    };
    let summary = api::read(&query.cluster, &request).await?;

    let mut notes = Vec::new();
    let mut actions = Vec::new();
    let mut is_truncated = summary.truncated;
    if query.has_audit_log {
        match api::read_console(&action_request(&query, range)).await {
            Ok(page) => {
                is_truncated |= page.next.is_some();
                actions = page.items;
            }
            Err(error) => notes.push(format!("Could not load the actions. {}", error.message())),
        }
    }
    if is_truncated {
        notes.push("Some older entries are left out. Filter or rewind to see them.".to_owned());
    }

    // `start` is the start of the recording, if that lies inside the range. The range is then
    // shortened to begin there, or at the earliest entry. Entries can be older than the recording,
    // because incidents and actions are kept longer.
    let start = summary.recorded_since.filter(|start| *start > range.from);
    let detections = summary.incidents.iter().filter_map(|problem| problem.since);
    let elections = summary.elections.iter().map(|mark| mark.since);
    let times = detections
        .chain(elections)
        .chain(actions.iter().map(|action| action.at));
    let range = range.fitted(start.map(|start| times.fold(start, Timestamp::min)));

    let mut unrecorded_sides = gap_sides(range, &summary.gaps);
    if let Some(start) = start {
        unrecorded_sides.push((0.0, range.position(start)));
        notes.push(format!("The recording starts at {}.", local_seconds(start)));
    }

    Ok(Arc::new(History {
        entries: history_entries(summary, actions, &query.filter),
        cluster: query.cluster,
        range,
        unrecorded_sides,
        notes,
    }))
}

fn action_request(query: &Query, range: TimeRange) -> AuditRequest {
    let kinds = ACTION_VERBS.map(|(kind, _)| <&str>::from(kind));

    AuditRequest {
        cluster: Some(query.cluster.clone()),
        kind: Some(kinds.join(",")),
        from: Some(range.from),
        to: Some(range.to),
        q: Some(query.filter.clone()),
        each: Some(AuditGranularity::Action),
        limit: Some(MAX_ACTIONS),
        ..AuditRequest::default()
    }
}
