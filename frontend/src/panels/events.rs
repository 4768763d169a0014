//! The list of watch events at and below a znode, the newest first. The server filters the events,
//! and this module only decides when the list is updated.

mod row;

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::stream::view::{EventFilter, Journal};
use zooscope_protocol::{Event, Timestamp, ZnodePath};

pub(crate) use self::row::action_line;
use self::row::{COLUMNS, event_details, event_row};
use crate::components::{
    FilterField, Icon, Lines, ListHandle, absence_note, absence_state, dynamic, footnote, icon,
    loading_state, no_matches, rows_box, section, when,
};
use crate::format::format_number;
use crate::panels::list::{Table, column_titles, grid};
use crate::router::{EVENT_FILTER, Page, Router};
use crate::state::{ClusterState, Stream, ViewHandle, capabilities, use_view, views};
use crate::text;

const MAX_ROWS: u32 = 1_000;
/// This many new events replace all visible rows, even on a tall screen.
const SCREEN_ROWS: u64 = 50;

/// The key of an event's row. The event number alone is not enough: numbers start again when the
/// console restarts, and a deletion may get its cause later.
type RowKey = (u64, Timestamp, Option<ContenderEnd>);

#[derive(Clone, Copy)]
struct EventList {
    top: StoredValue<ZnodePath>,
    view: ViewHandle<Journal>,
    handle: ListHandle,
    is_paused: RwSignal<bool>,
    /// Whether the rows must not move: the list is paused, pointed at or scrolled.
    is_held: Memo<bool>,
    shown: Memo<Option<ShownContent>>,
    keys: Memo<Vec<RowKey>>,
    selected: RwSignal<Option<Event>>,
}

/// The copy of the stream's content that the list shows. It keeps its events even if the server
/// drops them.
#[derive(Clone, PartialEq)]
struct ShownContent {
    /// The cluster and the filter that the events belong to.
    source: Option<(String, zooscope_protocol::View)>,
    /// The time on the page's clock at which the copy was made.
    copied_at: Timestamp,
    /// The number of events that have arrived since the previous copy.
    new_count: u64,
    journal: Arc<Journal>,
}

impl ShownContent {
    /// Whether this copy is too recent to be replaced on a busy page. A copy stays for one tick of
    /// the clock, or for two if it has replaced all rows.
    fn is_recent(&self, now: Timestamp) -> bool {
        // A tick is one second. The time is rounded to the nearest tick, because the clock does not
        // tick at exact intervals.
        let ticks = (now.0.abs_diff(self.copied_at.0) + 500) / 1_000;
        ticks < if self.new_count > SCREEN_ROWS { 2 } else { 1 }
    }
}

impl EventList {
    fn follow(top: ZnodePath, limit: u32, query: Signal<String>) -> Self {
        let path = Some(top.clone());
        let view = use_view(move || {
            views::Journal(EventFilter {
                path: path.clone(),
                query: query.get(),
                limit,
            })
        });
        let handle = ListHandle::new();
        let is_paused = RwSignal::new(false);
        let is_held = Memo::new(move |_| {
            is_paused.get() || handle.is_paused() || handle.range.read().start > 0
        });

        let stream = expect_context::<Stream>();
        let shown = Memo::new(move |before: Option<&Option<ShownContent>>| {
            let source = view.source();
            let before = before.and_then(Option::as_ref);
            let before = before.filter(|before| before.source == source);

            if let Some(before) = before {
                // In an empty list there is nothing to point at, so only an explicit pause holds
                // new events back.
                let has_rows = !before.journal.events.is_empty();
                let stands_still = is_paused.get() || (has_rows && is_held.get());

                // A busy page updates the list less often, because rows that change with each
                // update could not be read.
                let is_recent = || stream.is_busy() && before.is_recent(stream.clock.present());
                if stands_still || is_recent() {
                    return Some(before.clone());
                }
            }

            let journal = view.read(Journal::clone)?;
            let earlier_total = before.map_or(journal.total, |before| before.journal.total);
            Some(ShownContent {
                source,
                copied_at: untrack(|| stream.clock.present()),
                new_count: journal.total.saturating_sub(earlier_total),
                journal: Arc::new(journal),
            })
        });

        let keys = Memo::new(move |_| {
            let keys = |journal: &Journal| journal.events.iter().rev().map(row_key).collect();
            read_shown(shown, keys).unwrap_or_default()
        });

        Self {
            top: StoredValue::new(top),
            view,
            handle,
            is_paused,
            is_held,
            shown,
            keys,
            selected: RwSignal::new(None),
        }
    }

    /// Whether the first events have arrived. Reactive.
    fn is_loaded(self) -> bool {
        self.shown.read().is_some()
    }

    /// Whether the list has no events. Reactive.
    fn is_empty(self) -> bool {
        self.keys.read().is_empty()
    }

    /// Returns the number of matching events that have arrived while the list stands still.
    /// Reactive.
    fn new_count(self) -> Option<u64> {
        let held = self.shown.get().filter(|_| self.is_held.get())?.journal;
        let newest = held.events.last().map(row_key);

        self.view.read(|current| {
            let is_newest = |event: &Event| {
                newest.is_some_and(|(seq, at, _)| (seq, at) == (event.seq, event.at))
            };
            let loaded = current.events.iter().rev();
            let loaded = loaded.take_while(|event| !is_newest(event)).count();

            // `loaded` counts the events after the newest shown one. If they fill the whole view,
            // there may be more, and the totals give the number.
            match loaded < current.limit as usize {
                true => loaded as u64,
                false => current.total.saturating_sub(held.total).max(loaded as u64),
            }
        })
    }

    fn resume(self) {
        self.is_paused.set(false);
        self.handle.to_top();
    }

    fn table(self) -> AnyView {
        let row = move |(seq, ..): RowKey, index: Signal<usize>| {
            let find = |journal: &Journal| {
                let position = journal.events.binary_search_by_key(&seq, |event| event.seq);
                Some(journal.events[position.ok()?].clone())
            };

            match untrack(|| read_shown(self.shown, find)).flatten() {
                Some(event) => event_row(event, self.top, self.selected, index),
                None => ().into_any(),
            }
        };
        let table = Table {
            class: "t-events",
            label: "Watch events",
            head: column_titles(COLUMNS),
            lines: Lines::WithDetail,
        };

        grid(self.handle, table, self.keys, row)
    }

    fn new_events_button(self) -> AnyView {
        let count = Memo::new(move |_| self.new_count().unwrap_or(0));
        let label = move || text::many(count.get(), "new event", "new events");

        let button = move || {
            view! {
                <button type="button" class="link num" data-testid="new-events" on:click=move |_| self.resume()>
                    {dynamic(label)}
                </button>
            }
        };
        when(move || count.get() > 0, button).into_any()
    }

    fn details(self) -> AnyView {
        let close = move || self.selected.set(None);
        dynamic(move || {
            let event = self.selected.get()?;
            Some(untrack(|| event_details(&event, close)))
        })
        .into_any()
    }
}

fn row_key(event: &Event) -> RowKey {
    let end = event.meaning.as_ref().and_then(|meaning| meaning.end);
    (event.seq, event.at, end)
}

/// Reads the events that the list shows, or returns `None` until they have arrived. Reactive.
fn read_shown<T>(shown: Memo<Option<ShownContent>>, read: impl FnOnce(&Journal) -> T) -> Option<T> {
    shown.read().as_ref().map(|shown| read(&shown.journal))
}

/// Renders the full list of events with its controls. It fills the height of a flex column.
pub(crate) fn watch_events(top: ZnodePath) -> AnyView {
    let router = expect_context::<Router>();
    let query = Memo::new(move |_| router.query(EVENT_FILTER).trim().to_owned());
    let list = EventList::follow(top, MAX_ROWS, query.into());

    let is_loaded = Memo::new(move |_| list.is_loaded());
    let is_empty = Memo::new(move |_| list.is_empty());
    let absence = move || {
        if !is_loaded.get() {
            Some(loading_state(*list.view, 8))
        } else if !is_empty.get() {
            None
        } else if query.read().is_empty() {
            Some(absence_state(Icon::BOLT, "No events", text::NO_EVENTS_BODY))
        } else {
            Some(no_matches(EVENT_FILTER))
        }
    };

    let skipped = Memo::new(move |_| read_shown(list.shown, skipped_note).flatten());

    view! {
        <div class="event-tools">
            {untrack(capabilities).events.then(|| pause_button(list))}
            {list.new_events_button()}
            <span class="spacer"></span>
            <FilterField hint="Name, client or “deleted”" label="Filter events" key=EVENT_FILTER testid="event-filter" main=false/>
        </div>
        {blind_spot_note()}
        {dynamic(absence)}
        <div class="event-rows" hidden=move || is_empty.get()>{list.table()}</div>
        {list.details()}
        <p class="quiet footnote event-note" data-testid="events-skipped">{dynamic(move || skipped.get())}</p>
    }
    .into_any()
}

/// Renders only the newest events. It renders nothing while the page shows the past, because events
/// are not recorded.
pub(crate) fn recent_events(top: ZnodePath, limit: u32) -> AnyView {
    let router = expect_context::<Router>();
    let clock = expect_context::<Stream>().clock;

    let content = move || {
        let list = EventList::follow(top.clone(), limit, Signal::stored(String::new()));
        let count = Memo::new(move |_| list.keys.read().len());
        let has_none = move || list.is_loaded() && list.is_empty();

        let page = Page::Tree(Some(top.to_string()));
        let href = move || router.link(page.clone()).with("tab", "events").href();
        let links =
            view! { {list.new_events_button()} <a class="more link" href=href>"All events"</a> };

        let rows = view! {
            {blind_spot_note()}
            {when(has_none, || absence_note(text::NO_EVENTS_BODY))}
            <div hidden=move || count.get() == 0>{rows_box("events-box", count, list.table())}</div>
            {list.details()}
        };
        section("Watch events", links, rows)
    };

    when(move || clock.moment.with(Option::is_none), content).into_any()
}

/// Renders the note that says which events the console cannot see, if any.
fn blind_spot_note() -> AnyView {
    let info = expect_context::<ClusterState>().info;
    let note = Memo::new(move |_| info.read().as_ref().and_then(text::missing_events));

    dynamic(move || {
        let note = footnote(note.get()?);
        Some(view! { <div class="event-note" data-testid="events-missing">{note}</div> })
    })
    .into_any()
}

fn skipped_note(journal: &Journal) -> Option<String> {
    let shown = journal.events.len() as u64;

    match journal.total.saturating_sub(shown) {
        0 => journal
            .has_dropped
            .then(|| text::OLDER_EVENTS_DROPPED.to_owned()),
        skipped => Some(format!(
            "Showing the newest {} events; {} older ones are skipped. The filter searches all that the console still keeps.",
            format_number(shown),
            format_number(skipped)
        )),
    }
}

fn pause_button(list: EventList) -> AnyView {
    let is_paused = list.is_paused;
    let toggle = move |_| match is_paused.get_untracked() {
        true => list.resume(),
        false => is_paused.set(true),
    };
    let label = move || match is_paused.get() {
        true => (icon(Icon::PLAY), "Resume"),
        false => (icon(Icon::PAUSE), "Pause"),
    };

    view! {
        <button
            type="button"
            class="button"
            class:pressed=move || is_paused.get()
            data-testid="pause-button"
            data-key="Space"
            title="Press Space to pause or resume"
            aria-pressed=move || is_paused.get().to_string()
            on:click=toggle
        >
            {dynamic(label)}
        </button>
    }
    .into_any()
}
