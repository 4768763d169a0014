//! The audit log, newest first.

use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use strum::IntoEnumIterator as _;
use zooscope_protocol::Timestamp;
use zooscope_protocol::action::audit::{
    AuditDetailCode, AuditEntry, AuditKind, AuditOutcome, AuditPage,
};
use zooscope_protocol::api::request::{AuditFormat, AuditGranularity, AuditRequest};

use crate::components::{
    FilterField, Icon, Lines, ListHandle, dynamic, empty_state, error_state, icon, local_and_utc,
    local_seconds, path_text, prose, skeleton,
};
use crate::format::escape_invisible;
use crate::pages::history::audit_entry::{audit_entry_page, outcome_badge};
use crate::panels::list::{
    Column, PRELOAD_ROWS, Table, cells, column_titles, grid, row_attributes, split_page,
};
use crate::router::{Page, Router};
use crate::state::{Stream, use_fetch};
use crate::{api, text};

const PAGE_SIZE: u32 = 200;
const REFRESH_INTERVAL: Duration = Duration::from_secs(4);

const COLUMNS: &[Column<Arc<AuditEntry>>] = &[
    Column::new("c-when mono quiet", "Time", |entry| {
        // Only the tooltip shows the milliseconds.
        let time = local_seconds(entry.at);
        view! { <span title=local_and_utc(entry.at)>{time}</span> }.into_any()
    }),
    Column::new("c-who fill", "User", |entry| {
        let role = entry.role.map(|role| role.to_string());
        view! { <span title=role>{escape_invisible(&entry.who)}</span> }.into_any()
    }),
    // This column is hidden if there is only one cluster.
    Column::new("c-cluster soft", "Cluster", |entry| {
        entry.cluster.clone().into_any()
    }),
    Column::new("c-kind", "Action", |entry| {
        view! { <span class="kind">{text::entry_action(&entry)}</span> }.into_any()
    }),
    Column::new("c-path mono", "Path", |entry| {
        entry.path.as_deref().map(path_text).into_any()
    }),
    Column::new("c-why soft fill", "Details", |entry| {
        let ticket = entry.ticket.as_deref().map(|ticket| {
            view! { <span class="ticket mono">{escape_invisible(ticket)}</span> " " }
        });

        let detail = || Some(text::plain(&entry.detail.as_ref()?.to_string()));
        let first_line = entry
            .reason
            .as_deref()
            .and_then(|reason| reason.lines().next());
        let reason = match (first_line, outcome_note(&entry)) {
            (Some(reason), Some(note)) => format!("{note} Reason: {reason}"),
            (Some(reason), None) => reason.to_owned(),
            (None, note) => note.or_else(detail).unwrap_or_default(),
        };
        let reason = escape_invisible(reason.lines().next().unwrap_or_default());

        view! { <span class="cut" title=reason.clone()>{ticket} {reason.clone()}</span> }.into_any()
    }),
    Column::new("c-outcome", "Result", |entry| {
        outcome_badge(&entry).into_any()
    }),
];

/// Returns what the entry's reason does not say: which client lost its lock, why the action
/// failed, or how much a job has done.
fn outcome_note(entry: &AuditEntry) -> Option<String> {
    let detail = entry.detail.as_ref()?;
    let is_outcome = matches!(
        detail.code(),
        AuditDetailCode::LockReleased
            | AuditDetailCode::ClientEvicted
            | AuditDetailCode::Refused
            | AuditDetailCode::JobEnded
            | AuditDetailCode::JobInterrupted
    );
    is_outcome.then(|| text::as_sentence(&text::plain(&detail.to_string())))
}

/// The entries of the audit log that have been loaded so far.
#[derive(Clone, Debug, Default)]
struct AuditLog {
    entries: Vec<AuditEntry>,
    /// The query that returned these entries. `None` until the first response.
    filters: Option<AuditRequest>,
    /// The cursor for older entries.
    next: Option<u64>,
}

#[derive(Clone, PartialEq)]
enum Content {
    Loading,
    Failed(String),
    Empty,
    Rows,
}

impl AuditLog {
    /// Merges the newest page into the log. Known entries that are older than the page are kept,
    /// unless the filters have changed.
    fn merge_newest(&mut self, filters: AuditRequest, page: &AuditPage) {
        let is_same_query = self.filters.as_ref() == Some(&filters);
        // `page.next` is the cursor for the entries before this page, so a lower `seq` is older
        // than the page. An older entry is dropped all the same if the page has a newer record of
        // the same action.
        let is_older = |entry: &AuditEntry| {
            let is_replaced = |newer: &AuditEntry| newer.audit_id == entry.audit_id;
            page.next.is_some_and(|next| entry.seq < next) && !page.items.iter().any(is_replaced)
        };

        self.entries
            .retain(|entry| is_same_query && is_older(entry));
        if self.entries.is_empty() {
            self.next = page.next;
        }

        self.entries.splice(..0, page.items.iter().cloned());
        self.filters = Some(filters);
    }

    fn append_older(&mut self, page: &AuditPage) {
        self.entries.extend(page.items.iter().cloned());
        self.next = page.next;
    }

    fn content(&self, error: Option<String>) -> Content {
        match error {
            _ if !self.entries.is_empty() => Content::Rows,
            Some(error) => Content::Failed(error),
            None if self.filters.is_some() => Content::Empty,
            None => Content::Loading,
        }
    }

    fn sequence_numbers(&self) -> Vec<u64> {
        self.entries.iter().map(|entry| entry.seq).collect()
    }

    fn entry(&self, seq: u64) -> Option<&AuditEntry> {
        // The entries are sorted by descending `seq`, which allows a binary search.
        let at = self.entries.partition_point(|entry| entry.seq > seq);
        self.entries.get(at).filter(|entry| entry.seq == seq)
    }
}

/// Loads the newest entries into `log` periodically, and older ones while the user is near the end
/// of the list. The returned memo holds the error message if loading fails.
fn follow_log(
    log: RwSignal<AuditLog>,
    filters: Memo<AuditRequest>,
    is_near_end: Memo<bool>,
) -> Memo<Option<String>> {
    let load = |(filters, after): (AuditRequest, Option<u64>)| async move {
        let request = AuditRequest {
            after,
            limit: Some(PAGE_SIZE),
            each: Some(AuditGranularity::Action),
            ..filters
        };
        api::read_console(&request).await
    };

    let newest = use_fetch(move || Some((filters.get(), None)), load);
    newest.refresh_every(REFRESH_INTERVAL, || true);
    Effect::new(move || {
        newest.value(|page| log.write().merge_newest(filters.get_untracked(), page));
    });

    let older_page = move || {
        let filters = filters.get();
        let log = log.read();
        let is_needed = is_near_end.get() && log.filters.as_ref() == Some(&filters);
        (is_needed && log.next.is_some()).then(|| (filters, log.next))
    };

    let older = use_fetch(older_page, load);
    older.refresh_every(REFRESH_INTERVAL, move || older.error().is_some());
    Effect::new(move || {
        older.value(|page| log.write().append_older(page));
    });

    Memo::new(move |_| Some(newest.error().or(older.error())?.message()))
}

#[component]
pub(crate) fn Audit() -> impl IntoView {
    let router = expect_context::<Router>();
    let selected = Memo::new(move |_| match router.route()?.page {
        Page::Audit(id) => id,
        _ => None,
    });
    let filters = Memo::new(move |_| query_filters(router));
    let log = RwSignal::new(AuditLog::default());

    let keys = Memo::new(move |_| log.read().sequence_numbers());

    let handle = ListHandle::new();
    let ordered = handle.stable_order(keys, move || log.read().filters.clone());
    let count = Memo::new(move |_| ordered.read().keys.len());
    let is_near_end = Memo::new(move |_| handle.range.get().end + PRELOAD_ROWS > count.get());
    let error = follow_log(log, filters, is_near_end);

    let server = expect_context::<Stream>().server.get_untracked();
    let has_several_clusters = server.is_some_and(|server| server.clusters.len() > 1);

    let class = if has_several_clusters {
        "t-audit several"
    } else {
        "t-audit"
    };

    let row = move |seq: u64, index: Signal<usize>| entry_row(log, seq, index, selected);

    // The list is redrawn only when its state changes, not for each new entry.
    let content = Memo::new(move |_| log.read().content(error.get()));
    let list = move || match content.get() {
        Content::Loading => skeleton(12),
        Content::Failed(reason) => error_state("Could not load the audit log", reason),
        Content::Empty if *filters.read() == AuditRequest::default() => empty_state(
            Icon::AUDIT,
            "No actions yet",
            "Actions appear here with their user, reason and result.",
        ),
        Content::Empty => empty_state(
            Icon::SEARCH,
            "No results",
            "No entry matches these filters.",
        ),
        Content::Rows => {
            let table = Table {
                lines: Lines::ByWidth,
                class,
                label: "Audit",
                head: column_titles(COLUMNS),
            };
            grid(handle, table, ordered, row)
        }
    };

    let outdated = move || {
        let reason = error.get()?;
        if content.get() != Content::Rows {
            return None;
        }

        Some(
            view! { <p class="footnote warn" role="status">"Could not load the audit log. " {prose(&reason)}</p> },
        )
    };

    let headline = move || {
        let entries = text::many(count.get() as u64, "entry", "entries");
        let bound = if log.read().next.is_some() {
            "More than "
        } else {
            ""
        };
        (content.get() == Content::Rows).then(|| format!("{bound}{entries}"))
    };

    let page = view! {
        <section class="page" aria-label="Audit log" data-testid="audit-page">
            <header class="page-head">
                <h1 class="page-title">"Audit log"</h1>
                <p class="headline">{dynamic(headline)}</p>
                <span class="spacer"></span>
                <FilterField
                    hint="Filter by user, path or reason"
                    label="Filter the audit log by user, path, client, reason, ticket or ID"
                />
                {filter_controls(router, has_several_clusters)}
                {export_link(filters)}
            </header>
            {dynamic(list)}
            {dynamic(outdated)}
        </section>
    };

    split_page(page.into_any(), selected, audit_entry_page)
}

fn filter_controls(router: Router, has_several_clusters: bool) -> impl IntoView {
    let day = move |key: &'static str, label: &'static str| {
        view! {
            <label class="day">
                <span class="quiet">{label}</span>
                <input
                    type="date"
                    data-testid=format!("audit-{key}")
                    prop:value=move || router.query(key)
                    on:change=move |event| router.set_query(key, &event_target_value(&event))
                />
            </label>
        }
    };

    let is_current_cluster = move || router.query("scope") == "here";
    let scope = has_several_clusters.then(|| {
        let name = move || router.cluster();
        let choose = move |event: web_sys::Event| {
            let scope = if event_target_checked(&event) {
                "here"
            } else {
                ""
            };
            router.set_query("scope", scope);
        };

        view! {
            <label class="scope">
                <input type="checkbox" prop:checked=is_current_cluster on:change=choose/> {name}
            </label>
        }
    });

    let chips = move || {
        let keys = ["who", "path"].into_iter();
        keys.filter_map(|key| filter_chip(router, key))
            .collect_view()
    };

    view! {
        <div class="audit-filters">
            {outcome_filter(router)}
            <select aria-label="Kind" data-testid="audit-kind"
                on:change=move |event| router.set_query("kind", &event_target_value(&event))>
                {dynamic(move || kind_options(&router.query("kind")))}
            </select>
            {day("from", "From")} {day("to", "To")} {scope} {dynamic(chips)}
        </div>
    }
}

/// Renders a button that removes a filter for which the page has no control. Returns `None` if the
/// URL does not have that filter. Reactive.
fn filter_chip(router: Router, key: &'static str) -> Option<impl IntoView> {
    let value = router.query(key);
    if value.is_empty() {
        return None;
    }

    Some(view! {
        <button
            type="button"
            class="button small"
            title=format!("Remove the filter “{key}”")
            data-testid=format!("audit-chip-{key}")
            on:click=move |_| router.set_query(key, "")
        >
            {format!("{key}: {}", escape_invisible(&value))} {icon(Icon::CLOSE)}
        </button>
    })
}

fn outcome_filter(router: Router) -> impl IntoView {
    let outcomes =
        AuditOutcome::iter().map(|outcome| (outcome.into(), text::audit_outcome(outcome)));
    let choices = [("", "All results")]
        .into_iter()
        .chain(outcomes)
        .chain([("open", "Open")]);

    let option = move |(value, label): (&'static str, &'static str)| {
        view! { <option value=value prop:selected=move || router.query("outcome") == value>{label}</option> }
    };

    view! {
        <select aria-label="Result" data-testid="audit-outcome"
            on:change=move |event| router.set_query("outcome", &event_target_value(&event))>
            {choices.map(option).collect_view()}
        </select>
    }
}

fn kind_options(filter: &str) -> impl IntoView + use<> {
    let option = |value: &str, label: &str| {
        view! { <option value=value.to_owned() selected={value == filter}>{label.to_owned()}</option> }
    };

    let mut options = vec![option("", "All actions")];
    // The URL can name several kinds at once. Such a value gets an option of its own.
    if !filter.is_empty() && filter.parse::<AuditKind>().is_err() {
        options.push(option(filter, filter));
    }

    options.extend(AuditKind::iter().map(|kind| option(kind.into(), text::audit_kind(kind))));
    options
}

fn export_link(filters: Memo<AuditRequest>) -> impl IntoView {
    let href = move || {
        api::audit_export_link(&AuditRequest {
            format: Some(AuditFormat::Csv),
            ..filters.get()
        })
    };

    view! {
        <a class="button" href=href download="" title="Download all entries that match the filters" data-testid="export-csv">
            "Export CSV"
        </a>
    }
}

/// The filters in the URL. Reactive.
fn query_filters(router: Router) -> AuditRequest {
    let text =
        |key: &str| Some(router.query(key).trim().to_owned()).filter(|text| !text.is_empty());

    AuditRequest {
        q: text("q"),
        who: text("who"),
        kind: text("kind"),
        outcome: text("outcome"),
        path: text("path"),
        cluster: (router.query("scope") == "here").then(|| router.cluster()),
        // The range ends one day later, so that it includes the last day.
        from: day_start(&router.query("from"), 0),
        to: day_start(&router.query("to"), 1),
        ..AuditRequest::default()
    }
}

/// Returns the local midnight at the start of `day`, moved forward by `days_later`.
fn day_start(day: &str, days_later: u32) -> Option<Timestamp> {
    if day.is_empty() {
        return None;
    }

    let date = js_sys::Date::new(&format!("{day}T00:00:00").into());
    date.set_date(date.get_date() + days_later);

    let millis = date.get_time();
    millis.is_finite().then_some(Timestamp(millis as i64))
}

fn entry_row(
    log: RwSignal<AuditLog>,
    seq: u64,
    index: Signal<usize>,
    selected: Memo<Option<String>>,
) -> AnyView {
    let router = expect_context::<Router>();
    // An entry never changes, so it is read without tracking.
    let Some(entry) = log.with_untracked(|log| log.entry(seq).cloned()) else {
        return ().into_any();
    };

    let entry = Arc::new(entry);
    let id = StoredValue::new(entry.audit_id.clone());
    let open = move || router.open_beside(Page::Audit(Some(id.get_value())));
    let is_chosen = Memo::new(move |_| *selected.read() == Some(id.get_value()));

    view! {
        <div
            {..row_attributes("audit-row", index, open)}
            class="row"
            class:chosen=is_chosen
            data-id=entry.audit_id.clone()
            data-outcome=text::outcome_word(&entry)
            aria-selected=move || is_chosen.get().to_string()
        >
            {cells(COLUMNS, entry.clone())}
        </div>
    }
    .into_any()
}
