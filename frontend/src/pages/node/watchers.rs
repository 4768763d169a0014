//! The sessions that watch a znode, such as the clients that wait at a barrier.

use leptos::prelude::*;
use zooscope_protocol::session::SourceProblemCode;
use zooscope_protocol::znode::{Watcher, Watchers};
use zooscope_protocol::{SessionSource, View, ZnodePath};

use crate::components::{age, dynamic, footnote, prose, section};
use crate::format::format_number;
use crate::router::{Page, Router};
use crate::state::use_view;
use crate::text;

const UNLISTED_WATCHES: &str =
    "ZooKeeper does not list child watches, or recursive watches set on an ancestor.";
const UNKNOWN_SERVERS: &str = "The ensemble may have servers that the console does not know. Watchers on those servers are not listed.";

pub(super) fn watchers_section(path: ZnodePath) -> AnyView {
    let view = use_view(move || View::Watchers { path: path.clone() });
    let watchers = view.select(|watchers: &Option<Watchers>| watchers.clone());

    // The list keeps its focus and selection when only the time changes.
    let sessions = Memo::new(move |_| {
        let watchers = watchers.read();
        let sessions = watchers.as_ref().map(|watchers| watchers.sessions.clone());
        sessions.unwrap_or_default()
    });
    let rows = move || sessions.read().iter().map(watcher_row).collect_view();

    let summary = move || match &*watchers.read() {
        None => "Asking the servers…".into_any(),
        Some(watchers) => {
            view! { {count(watchers)} " · asked " {age(watchers.at)} " ago" }.into_any()
        }
    };

    section(
        "Watchers",
        view! { <span class="quiet num" data-testid="watcher-count">{dynamic(summary)}</span> },
        view! {
            <ul class="lines">{dynamic(rows)}</ul>
            {dynamic(move || watchers.read().as_ref().map(notes))}
            {footnote(UNLISTED_WATCHES)}
        },
    )
}

fn count(watchers: &Watchers) -> String {
    match (watchers.total, watchers.is_complete) {
        (0, true) => "none reported".to_owned(),
        (0, false) => "unknown".to_owned(),
        (total, true) => text::many(u64::from(total), "session", "sessions"),
        (total, false) => format!("at least {}", format_number(u64::from(total))),
    }
}

fn watcher_row(watcher: &Watcher) -> AnyView {
    let session = watcher.session.to_string();
    let href = expect_context::<Router>().live_href(Page::Session(session.clone()));

    view! {
        <li class="line" data-testid="watcher">
            <span class="mono grow">
                <a class="link" href=href>{session}</a>
                <span class="soft">{watcher.client.clone()}</span>
            </span>
        </li>
    }
    .into_any()
}

/// Why the list is incomplete.
fn notes(watchers: &Watchers) -> Vec<AnyView> {
    let mut notes = Vec::new();
    let listed = watchers.sessions.len();
    if watchers.total as usize > listed {
        notes.push(footnote(format!("Showing the first {listed}.")));
    }

    notes.extend(watchers.missing.iter().map(unavailable_note));
    if !watchers.is_complete && watchers.missing.is_empty() {
        notes.push(footnote(UNKNOWN_SERVERS));
    }

    notes
}

fn unavailable_note(source: &SessionSource) -> AnyView {
    let headline = format!("Watchers on {} are unavailable.", source.server);
    let Some(explanation) = source.problem_text() else {
        return footnote(headline);
    };

    let needs_setting = source.problems.iter().any(|problem| {
        matches!(
            problem.code(),
            SourceProblemCode::WordsNotAllowed
                | SourceProblemCode::WordsTurnedOff
                | SourceProblemCode::WordsOverTls
        )
    });
    let label = if needs_setting {
        "How to enable"
    } else {
        "Details"
    };

    view! {
        <details class="quiet footnote detection" data-testid="watchers-unavailable">
            <summary>{headline} " " <span class="link">{label}</span></summary>
            <p>{prose(&explanation)}</p>
        </details>
    }
    .into_any()
}
