//! One event as a row, and the details of the selected one.

use std::rc::Rc;

use leptos::prelude::*;
use zooscope_protocol::history::event::{Description, Emphasis};
use zooscope_protocol::{Event, EventKind, ZnodePath};

use crate::components::{
    Icon, icon, json_text, name_text, path_text, prose, session_link, time_of_day,
};
use crate::format::{visible_name, without_random_id};
use crate::panels::list::{Column, cells, row_attributes};
use crate::router::{MOMENT, Page, Route, Router};

pub(super) struct EventCells {
    event: Event,
    /// The root of the subtree whose events are listed.
    top: ZnodePath,
}

pub(super) const COLUMNS: &[Column<Rc<EventCells>>] = &[
    Column::new("c-when mono quiet", "Seen at", |row| {
        time_of_day(row.event.at).into_any()
    }),
    Column::new("c-kind", "Event", |row| kind_pill(row.event.kind)),
    Column::new("c-path mono", "Znode", |row| {
        let path = row.event.path.as_ref();
        path.map(|path| znode(relative_path(path, &row.top)))
            .into_any()
    }),
    Column::new("c-note fill", "Meaning", |row| meaning(&row.event)),
];

fn relative_path<'a>(path: &'a ZnodePath, top: &ZnodePath) -> &'a str {
    let below = path.as_str().strip_prefix(top.as_str());
    let below = below.and_then(|rest| rest.strip_prefix('/'));
    below.unwrap_or(path.as_str())
}

/// Renders the path of an event. The directory gets its own line, because it names the lock or
/// queue, and the names of members are long.
fn znode(path: &str) -> AnyView {
    let (directory, name) = match path.rfind('/') {
        Some(slash) if slash > 0 => path.split_at(slash + 1),
        _ => ("", path),
    };

    view! { <span class="event-directory">{visible_name(directory)}</span> {name_text(&visible_name(&without_random_id(name)))} }.into_any()
}

fn kind_pill(kind: EventKind) -> AnyView {
    view! { <span class="pill event-kind" data-kind=kind.label()>{kind.label()}</span> }.into_any()
}

fn meaning(event: &Event) -> AnyView {
    let description = Description::of(event);
    let detail = description.detail();

    let part = |(emphasis, text): (Emphasis, String)| {
        let class = match emphasis {
            Emphasis::Plain => return text.into_any(),
            Emphasis::Note => return prose(&text).into_any(),
            Emphasis::Data => {
                return view! { <span class="mono">{json_text(&text)}</span> }.into_any();
            }
            Emphasis::Client => "strong",
            Emphasis::Znode => "mono",
            Emphasis::RemovedData => "mono old-value",
            Emphasis::AddedData => "mono new-value",
        };
        view! { <span class=class>{text}</span> }.into_any()
    };
    let summary: Vec<AnyView> = description.summary.into_iter().map(part).collect();

    view! {
        <span class="event-summary" data-testid="event-summary">{summary}</span>
        <span class="event-detail" data-testid="event-detail">{detail}</span>
    }
    .into_any()
}

pub(super) fn event_row(
    event: Event,
    top: StoredValue<ZnodePath>,
    selected: RwSignal<Option<Event>>,
    index: Signal<usize>,
) -> AnyView {
    let (seq, kind) = (event.seq, event.kind);
    let path = event.path.as_ref().map(ZnodePath::to_string);
    let is_selected =
        move |selected: &Option<Event>| selected.as_ref().is_some_and(|event| event.seq == seq);

    let row = Rc::new(EventCells {
        event: event.clone(),
        top: top.get_value(),
    });
    let toggle = move || {
        let is_open = selected.with_untracked(is_selected);
        selected.set((!is_open).then(|| event.clone()));
    };

    view! {
        <div
            {..row_attributes("event-row", index, toggle)}
            class=move || if selected.with(is_selected) { "row chosen" } else { "row" }
            data-kind=kind.label()
            data-path=path
        >
            {cells(COLUMNS, row)}
        </div>
    }
    .into_any()
}

/// Renders the details of an event: its full path and description, which a row may cut off, and
/// links to pages that show more.
pub(super) fn event_details(event: &Event, close: impl Fn() + 'static) -> AnyView {
    let router = expect_context::<Router>();
    let known = event.meaning.as_deref();

    let link = |route: Route, testid: &'static str, label: &'static str| {
        view! { <a class="button small" href=route.href() data-testid=testid>{label}</a> }
            .into_any()
    };
    let znode = Route::of_event(&router.cluster(), event).map(|route| match event.kind {
        EventKind::DataChanged => link(route, "event-znode", "Show the change"),
        _ => link(route, "event-znode", "Open the znode"),
    });
    let moment = known.and_then(|meaning| {
        let (page, label) = match meaning.lock() {
            Some(lock) => (Page::Lock(lock.to_string()), "Show the lock at this moment"),
            None => (
                Page::Queue(meaning.queue()?.to_string()),
                "Show the queue at this moment",
            ),
        };
        let route = router.link(page).with(MOMENT, &meaning.read_at.to_string());
        Some(link(route, "event-moment", label))
    });

    let session = known.and_then(|meaning| meaning.session).map(|session| {
        view! { <span>"Ephemeral, session " {session_link(session, None)}</span> }.into_any()
    });

    // ZooKeeper before 3.9 sends no zxid with an event. For a creation, the znode's `czxid` is the
    // same number.
    let czxid = known.filter(|_| event.kind == EventKind::Created);
    let zxid = event.zxid.or(czxid.and_then(|meaning| meaning.czxid));
    let zxid = zxid.map(|zxid| {
        view! { <span>"zxid " <span class="mono">{format!("{:#x}", zxid.0)}</span></span> }
            .into_any()
    });

    view! {
        <div class="event-details" data-testid="event-details">
            <p class="mono">{event.path.as_ref().map(ZnodePath::to_string)}</p>
            <p>{meaning(event)}</p>
            <p class="event-facts">{session} {zxid} <span class="spacer"></span> {znode} {moment}</p>
            <button type="button" class="icon-button" aria-label="Close the event" on:click=move |_| close()>{icon(Icon::CLOSE)}</button>
        </div>
    }
    .into_any()
}

/// An action of an incident, as an item of a list.
pub(crate) fn action_line(event: &Event) -> AnyView {
    let path = event.path.as_ref().map(|path| path_text(path.as_str()));
    let note = event.note.as_ref().map(|note| prose(&note.to_string()));

    view! {
        <li class="line" data-kind="action">
            <span class="quiet mono">{time_of_day(event.at)}</span>
            <span class="mono grow">{path} <span class="soft note">{note}</span></span>
        </li>
    }
    .into_any()
}
