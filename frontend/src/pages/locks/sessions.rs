//! The list of sessions.

use leptos::prelude::*;
use zooscope_protocol::stream::view::SessionList;
use zooscope_protocol::{Session, ZnodePath};

use crate::components::{
    Icon, Lines, absence_state, dynamic, harm_level, highlighted, level_mark, path_text, text_of,
};
use crate::format::{UNKNOWN, format_number, identity_name, or_unknown};
use crate::pages::locks::session::{data_sources, session_page, session_timeout};
use crate::panels::list::{Column, List, ListHead, Row, list_page, use_list};
use crate::router::Page;
use crate::state::{ClusterState, views};
use crate::text;

/// Shows whether a session holds a lock or waits for one.
struct Marker {
    class: &'static str,
    /// The text of the marker for screen readers.
    label: &'static str,
}

impl Marker {
    fn of(session: Option<&Session>) -> Self {
        match session {
            Some(session) if !session.holds.is_empty() => Self {
                class: "marker holds",
                label: "Holds",
            },
            Some(session) if !session.waits.is_empty() => Self {
                class: "marker waits",
                label: "Waits for",
            },
            _ => Self {
                class: "marker none",
                label: "",
            },
        }
    }
}

const COLUMNS: &[Column<Row<Session>>] = &[
    Column::untitled("c-sev", "Problem", |session: Row<Session>| {
        let harm = Memo::new(move |_| Some(session.read().as_ref()?.harm_level));
        dynamic(move || harm.get().map(harm_level).map(level_mark)).into_any()
    }),
    Column::untitled("c-marker", "State", |session| {
        let marker = move || Marker::of(session.read().as_ref());

        view! {
            <span class=move || marker().class aria-hidden="true"></span>
            <span class="hidden-label">{dynamic(move || marker().label)}</span>
        }
        .into_any()
    }),
    Column::new("c-who fill", "Client name", |session| {
        let name = |session: &Session| {
            or_unknown(
                identity_name(session.identity.as_deref()).or(session.client_info.client.clone()),
            )
        };

        let is_disconnected = move || {
            session
                .read()
                .as_ref()
                .is_some_and(|session| session.client_info.connected == Some(false))
        };

        let chip = move || {
            is_disconnected().then(
                || view! { <span class="chip warn" title=text::NOT_CONNECTED_HINT>"not connected"</span> },
            )
        };

        let released = move || {
            let lock = session.read().as_ref()?.released_from.clone()?;
            let hint = format!("Released from {lock}. {}", text::RELEASED_SESSION);
            Some(view! { <span class="chip warn" title=hint>"released"</span> })
        };

        view! { <span class="cut">{text_of(session, name)}</span> {dynamic(released)} {dynamic(chip)} }
            .into_any()
    }),
    Column::new("c-session mono", "Session", |session| {
        text_of(session, |session| session.session.to_string()).into_any()
    }),
    Column::new("c-client mono fill", "Client address", |session| {
        text_of(session, |session| {
            or_unknown(session.client_info.client.clone())
        })
        .into_any()
    }),
    Column::new("c-server mono soft fill", "Server", |session| {
        text_of(session, |session| {
            or_unknown(session.client_info.server.clone())
        })
        .into_any()
    }),
    Column::new("c-holds mono fill", "Holds", |session| {
        lock_paths(session, |session| &session.holds)
    }),
    Column::new("c-waits mono fill", "Waits for", |session| {
        lock_paths(session, |session| &session.waits)
    }),
    Column::new(
        "c-blocked-total right num",
        "Total blocked",
        |session: Row<Session>| {
            highlighted(session, |session| {
                format_number(u64::from(session.blocked_total))
            })
        },
    )
    .hint(text::TOTAL_BLOCKED_HINT)
    .narrow_suffix(" blocked"),
    Column::new("c-own right num", "Ephemerals", |session| {
        highlighted(session, |session| {
            format_number(u64::from(session.ephemerals))
        })
    }),
    Column::new("c-expires right", "Timeout", session_timeout)
        .hint(text::TIMEOUT_HINT)
        .narrow_prefix("timeout "),
];

#[component]
pub(crate) fn Sessions() -> impl IntoView {
    let data = use_list(|query, limit| views::Sessions { query, limit });
    let sources = Memo::new(move |_| {
        let sources = data.view.read(|list: &SessionList| list.sources.clone())?;
        if !data.view.is_ready() {
            return None;
        }

        Some(sources)
    });

    let list = List {
        class: "t-sessions",
        lines: Lines::ByWidth,
        title: "Sessions",
        row_testid: "session-row",
        filter_hint: "Filter by name, ID or path",
        filter_label: "Filter sessions by ID, address, name or lock path",
        columns: COLUMNS,
        keys: |list: &SessionList| {
            let rows = list.rows.iter();
            rows.map(|session| session.session.to_string()).collect()
        },
        total: |list| list.total,
        find: |list, id| {
            let id = id.parse().ok()?;
            list.rows
                .iter()
                .find(|session| session.session == id)
                .cloned()
        },
        page: Page::Session,
        detail: session_page,
        row_class: |_| "",
        empty_state: || {
            absence_state(
                Icon::SESSIONS,
                "No sessions with ephemeral znodes",
                text::NO_SESSIONS_BODY,
            )
        },
    };

    let notes = dynamic(move || sources.read().as_ref().map(|sources| data_sources(sources)));
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let total = move || {
        let total = data.view.read(|list: &SessionList| list.total)?;
        let text = text::many(total.into(), "session", "sessions");
        (data.view.is_ready() && has_evidence.get()).then_some(text)
    };

    let head = ListHead {
        tools: Some(
            view! { <p class="headline">{dynamic(total)}</p> <span class="spacer"></span> }
                .into_any(),
        ),
        notes: Some(notes.into_any()),
    };
    list_page(list, data, head)
}

/// Renders the path of the session's first lock, and the number of further locks.
fn lock_paths(session: Row<Session>, locks: fn(&Session) -> &Vec<ZnodePath>) -> AnyView {
    let paths = Memo::new(move |_| {
        session
            .read()
            .as_ref()
            .map(|session| locks(session).clone())
            .unwrap_or_default()
    });

    let view = move || {
        paths.with(|paths| match paths.as_slice() {
            [] => view! { <span class="quiet">{UNKNOWN}</span> }.into_any(),
            [one] => path_text(one.as_str()).into_any(),
            [first, rest @ ..] => view! {
                {path_text(first.as_str())} <span class="more">{text::and_more(rest.len() as u32)}</span>
            }
            .into_any(),
        })
    };

    dynamic(view).into_any()
}
