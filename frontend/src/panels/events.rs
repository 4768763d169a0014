//! The event list. It can be paused and filtered.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::view::Journal;
use zooscope_protocol::{Event, EventKind, ZnodePath};

use crate::components::{
    FilterField, Icon, Lines, ListHandle, ListState, absence_note, absence_state, dynamic,
    follow_has_left_out, icon, keyed_rows, loading_state, path_text, section, segmented_control,
    time_of_day, when,
};
use crate::format::{escape_invisible, format_number};
use crate::lists::{EventFilter, FILTERABLE_KINDS, event_kind_name};
use crate::memo::memo;
use crate::panels::list::{Column, Table, cells, column_titles, grid, row_attributes};
use crate::router::{Page, Route, Router};
use crate::state::{Stream, use_view, views};
use crate::text;

const MAX_EVENTS: u32 = 2_000;
/// Short lists load more events than they show, because they omit the znodes of locks.
const EVENTS_PER_LINE: u32 = 2;
const SHOW_CHANGE: &str = "Show change";

const COLUMNS: &[Column<Event>] = &[
    Column::new("c-when mono quiet", "Time", |event| {
        time_of_day(event.at).into_any()
    }),
    Column::new("c-kind", "Kind", |event| {
        view! { <span class="kind">{event_kind_name(event.kind)}</span> }.into_any()
    }),
    Column::new("c-path mono", "Path", |event| {
        event
            .path
            .as_ref()
            .map(|path| path_text(path.as_str()))
            .into_any()
    }),
    Column::new("c-note soft fill", "Note", |event| {
        if event.kind == EventKind::DataChanged {
            return view! { <span class="link">{SHOW_CHANGE}</span> }.into_any();
        }

        let note = note_text(&event);
        view! { <span class="cut" title=note.clone()>{note.clone()}</span> }.into_any()
    }),
    Column::new("c-zxid right mono quiet", "zxid", |event| {
        event.zxid.map(|zxid| zxid.to_string()).into_any()
    }),
];

fn note_text(event: &Event) -> Option<String> {
    Some(escape_invisible(&text::plain(
        &event.note.as_ref()?.to_string(),
    )))
}

#[component]
pub(crate) fn Events() -> impl IntoView {
    let router = expect_context::<Router>();
    let filter = memo(move |_| EventFilter::parse(&router.query("q")));
    let view = use_view(move || views::Journal {
        path: filter.with(EventFilter::common_path),
        limit: MAX_EVENTS,
    });
    let current = memo(move |_| view.read(|journal: &Journal| Arc::new(journal.clone())));

    // A paused list keeps its events, even if the server has dropped them.
    let paused_list = RwSignal::new(None::<Arc<Journal>>);
    let shown = memo(move |_| {
        paused_list
            .get()
            .or_else(|| current.get())
            .unwrap_or_default()
    });

    let handle = ListHandle::new();
    let matching_events = memo(move |_| {
        let filter = filter.read();
        let shown = shown.read();
        let matching = shown
            .events
            .iter()
            .rev()
            .filter(|event| filter.accepts(event));
        matching.map(|event| event.seq).collect::<Vec<u64>>()
    });

    // ZooKeeper before 3.9 does not report the zxid.
    let has_zxids = memo(move |_| shown.read().events.iter().any(|event| event.zxid.is_some()));
    let row = move |seq: u64, index: Signal<usize>| event_row(shown, seq, index);

    let state = memo(move |_| {
        let has_events = !shown.read().events.is_empty();
        ListState::of(*view, matching_events.with(Vec::len)).filtered_if(has_events)
    });

    let list = move || match state.get() {
        ListState::Loading => loading_state(*view, 12),
        ListState::Empty => absence_state(
            Icon::EVENTS,
            "No events yet",
            "Changes to znodes appear here within a second.",
        ),
        ListState::NoMatch => absence_state(
            Icon::SEARCH,
            "No results",
            "No recent event matches this filter.",
        ),
        ListState::Rows => {
            let table = Table {
                class: "t-events",
                lines: Lines::ByWidth,
                label: "Znode events",
                head: column_titles(COLUMNS),
            };
            grid(handle, table, matching_events, row)
        }
    };

    let new_events = move || {
        let paused = paused_list.read();
        let current = current.read();
        let count = count_new(paused.as_ref()?, current.as_ref()?, &filter.read());
        (count > 0).then(|| text::many(count, "new event", "new events"))
    };

    view! {
        <section class="page" class:unnumbered=move || !has_zxids.get() aria-label="Znode events">
            <header class="page-head">
                <h1 class="page-title">"Znode events"</h1>
                {pause_button(paused_list, current, handle)}
                <span class="num strong" data-testid="new-events" role="status">{dynamic(new_events)}</span>
                <span class="spacer"></span>
                {kind_control(router)}
                <FilterField hint="path:/jobs/** type:deleted" label="Filter events" path_terms=true/>
            </header>
            {dynamic(move || filter.with(invalid_terms_note))}
            {dynamic(list)}
            {dynamic(move || dropped_note(shown.read().dropped))}
        </section>
    }
}

fn invalid_terms_note(filter: &EventFilter) -> Option<impl IntoView + use<>> {
    let terms = &filter.invalid_terms;
    let note = (!terms.is_empty()).then(|| text::unknown_terms(terms))?;

    Some(view! { <p class="footnote warn" role="status">{note}</p> })
}

fn dropped_note(dropped: u64) -> Option<impl IntoView> {
    let count = (dropped > 0).then(|| format_number(dropped))?;
    Some(view! { <p class="footnote">{count} " older events are no longer kept."</p> })
}

/// The events that match the filter and arrived after the list was paused.
fn count_new(paused: &Journal, current: &Journal, filter: &EventFilter) -> u64 {
    let is_new = |event: &&Event| event.seq > paused.newest && filter.accepts(event);

    match current.events.iter().filter(is_new).count() as u64 {
        // More events have arrived than the page keeps.
        count if count >= u64::from(MAX_EVENTS) => current.newest.saturating_sub(paused.newest),
        count => count,
    }
}

fn pause_button(
    paused_list: RwSignal<Option<Arc<Journal>>>,
    current: Memo<Option<Arc<Journal>>>,
    handle: ListHandle,
) -> impl IntoView {
    let paused = memo(move |_| paused_list.with(Option::is_some));

    let toggle = move |_| {
        if paused.get_untracked() {
            paused_list.set(None);
            handle.to_top();
        } else {
            paused_list.set(current.get_untracked());
        }
    };

    view! {
        <button
            type="button"
            class="button"
            class:pressed=paused
            data-testid="pause-button"
            data-key="Space"
            title="Press Space to pause or resume"
            aria-pressed=move || paused.get().to_string()
            on:click=toggle
        >
            {dynamic(move || if paused.get() { icon(Icon::PLAY) } else { icon(Icon::PAUSE) })}
            {dynamic(move || if paused.get() { "Resume" } else { "Pause" })}
        </button>
    }
}

/// Sets the `type:` term of the filter.
fn kind_control(router: Router) -> impl IntoView {
    let term_of = |kind: EventKind| format!("type:{}", event_kind_name(kind));

    let selected = move || {
        let query = router.query("q");
        let is_named =
            |kind: &EventKind| query.split_whitespace().any(|term| term == term_of(*kind));
        FILTERABLE_KINDS.into_iter().find(is_named)
    };

    let choose = move |kind: Option<EventKind>| {
        let query = router.query("q");
        let mut terms: Vec<String> = query.split_whitespace().map(str::to_owned).collect();

        terms.retain(|term| !term.starts_with("type:"));
        terms.extend(kind.map(term_of));
        router.set_query("q", &terms.join(" "));
    };

    let options = std::iter::once((None, "All"))
        .chain(FILTERABLE_KINDS.map(|kind| (Some(kind), event_kind_name(kind))))
        .collect();

    segmented_control("Kind", options, selected, choose)
}

/// The page that an event opens.
fn event_route(event: &Event) -> Option<Route> {
    let current = expect_context::<Router>().route_untracked()?;
    Route::of_event(&current.cluster, event)
}

fn event_row(shown: Memo<Arc<Journal>>, seq: u64, index: Signal<usize>) -> AnyView {
    let router = expect_context::<Router>();
    // Events never change.
    let event = shown.with_untracked(|shown| {
        let position = shown.events.partition_point(|event| event.seq < seq);
        shown
            .events
            .get(position)
            .filter(|event| event.seq == seq)
            .cloned()
    });

    let Some(event) = event else {
        return ().into_any();
    };

    let path = event.path.as_ref().map(|path| path.to_string());
    let target = event_route(&event);

    let open = move || {
        if let Some(target) = target.clone() {
            router.navigate(target);
        }
    };

    let is_gap = event.kind == EventKind::Gap;

    view! {
        <div
            {..row_attributes("event-row", index, open)}
            class="row"
            class:gap=is_gap
            data-kind=event_kind_name(event.kind)
            data-path=path.clone()
        >
            {cells(COLUMNS, event.clone())}
        </div>
    }
    .into_any()
}

/// Empty while the page shows the past, because events are not recorded.
pub(crate) fn recent_events(title: &'static str, path: ZnodePath, limit: u32) -> impl IntoView {
    let clock = expect_context::<Stream>().clock;
    when(
        move || clock.moment.with(Option::is_none),
        move || event_section(title, path.clone(), limit),
    )
}

fn event_section(title: &'static str, path: ZnodePath, limit: u32) -> AnyView {
    let router = expect_context::<Router>();
    let scope = (!path.is_root()).then(|| path.clone());
    let view = use_view(move || views::Journal {
        path: scope.clone(),
        limit: limit * EVENTS_PER_LINE,
    });

    // Connection events belong to the whole cluster.
    let is_root = path.is_root();
    let is_relevant = move |event: &&Event| is_root || event.kind != EventKind::Status;

    let events = memo(move |_| {
        view.read(|journal: &Journal| {
            let events = journal.events.iter().filter(is_relevant);
            let lines = events.filter(|event| !is_covered_by_lock_event(event, &journal.events));
            lines
                .rev()
                .take(limit as usize)
                .cloned()
                .collect::<Vec<_>>()
        })
    });

    let event_ids = move || {
        let events = events.read();
        events
            .iter()
            .flatten()
            .map(|event| event.seq)
            .collect::<Vec<_>>()
    };

    let row = move |seq: u64| {
        let events = events.read_untracked();
        let event = events.as_ref()?.iter().find(|event| event.seq == seq)?;
        Some(event_line(event.clone()))
    };

    let has_left_out = follow_has_left_out();
    let empty_text = move || {
        let is_empty = events.read().as_ref()?.is_empty();
        let text = match has_left_out.get() {
            true => "No events to show. Changes in subtrees that are left out are not listed.",
            false => "No events since the console started.",
        };
        is_empty.then(|| absence_note(text))
    };

    let more = move || {
        let route = router.link(Page::Events);
        let filter = if path.is_root() {
            String::new()
        } else {
            format!("path:{path}")
        };
        route.with("q", &filter).href()
    };

    let list = view! {
        <ul class="lines">{keyed_rows(event_ids, move |seq, _| row(seq))}</ul>
        {dynamic(empty_text)}
    };

    section(
        title,
        view! { <a class="more link" href=more>"All events"</a> },
        list,
    )
}

/// Whether a znode of a lock was created or deleted, and the events also have the steps of that lock's clients.
fn is_covered_by_lock_event(event: &Event, events: &[Event]) -> bool {
    let is_about_its_lock = |other: &Event| {
        let paths = event.path.as_ref().zip(other.path.as_ref());
        other.kind == EventKind::Lock && paths.is_some_and(|(path, lock)| path.is_within(lock))
    };

    matches!(event.kind, EventKind::Created | EventKind::Deleted)
        && events.iter().any(is_about_its_lock)
}

pub(crate) fn event_line(event: Event) -> impl IntoView {
    let path = event.path.as_ref().map(|path| path_text(path.as_str()));
    let note = note_text(&event);
    let route = match event.kind {
        EventKind::DataChanged => event_route(&event),
        _ => None,
    };
    let change = route.map(|route| view! { <a class="link" href=route.href()>{SHOW_CHANGE}</a> });

    view! {
        <li class="line" data-kind=event_kind_name(event.kind)>
            <span class="quiet mono">{time_of_day(event.at)}</span>
            <span class="kind">{event_kind_name(event.kind)}</span>
            <span class="mono grow">{path} {note.map(|note| view! { <span class="soft note">{note}</span> })}</span>
            {change}
        </li>
    }
}
