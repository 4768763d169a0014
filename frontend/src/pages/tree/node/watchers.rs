//! The sessions that watch a znode, such as the clients that wait at a barrier.

use leptos::prelude::*;
use zooscope_protocol::tree::znode::Watchers;
use zooscope_protocol::{SessionSource, ZnodePath};

use crate::components::{age, dynamic, footnote, prose, section};
use crate::format::format_number;
use crate::panels::cells::watcher_row;
use crate::state::{use_view, views};
use crate::text;

const UNLISTED_WATCHES: &str =
    "ZooKeeper does not list child watches, or recursive watches set on an ancestor.";
const UNKNOWN_SERVERS: &str = "The ensemble may have servers that the console does not know. Watchers on those servers are not listed.";

pub(super) fn watchers_section(path: ZnodePath) -> AnyView {
    let view = use_view(move || views::Watchers { path: path.clone() });
    let watchers = view.select(|watchers: &Option<Watchers>| watchers.clone());

    // The list keeps its focus and selection when only the time changes.
    let sessions = Memo::new(move |_| {
        let watchers = watchers.read();
        let sessions = watchers.as_ref().map(|watchers| watchers.sessions.clone());
        sessions.unwrap_or_default()
    });
    let rows = move || sessions.read().iter().map(watcher_row).collect_view();

    let rest = Memo::new(move |_| {
        let listed = sessions.read().len();
        let has_more = watchers.read().as_ref()?.total as usize > listed;
        has_more.then(|| format!("Showing the first {listed}."))
    });
    let limits = Memo::new(move |_| watchers.read().as_ref().map(Limits::of));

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
            {dynamic(move || rest.get().map(footnote))}
            {dynamic(move || limits.get().map(limits_note))}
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

/// The reasons why the list may be incomplete, with a short headline that expands to show them.
#[derive(Clone, PartialEq)]
struct Limits {
    headline: &'static str,
    reasons: Vec<String>,
}

impl Limits {
    fn of(watchers: &Watchers) -> Self {
        let mut reasons: Vec<String> = watchers.missing.iter().map(unavailable_reason).collect();
        if !watchers.is_complete && watchers.missing.is_empty() {
            reasons.push(UNKNOWN_SERVERS.to_owned());
        }
        reasons.push(UNLISTED_WATCHES.to_owned());

        Self {
            headline: match watchers.total {
                _ if watchers.is_complete => "Not all kinds of watches are listed.",
                0 => "Watchers unavailable.",
                _ => "Some watchers are unavailable.",
            },
            reasons,
        }
    }
}

fn unavailable_reason(source: &SessionSource) -> String {
    let explanation = source.problem_text().unwrap_or_default();
    format!("{}: {explanation}", source.server)
}

fn limits_note(limits: Limits) -> AnyView {
    let reason = |reason: &String| view! { <p>{prose(reason)}</p> };

    view! {
        <details class="quiet footnote detection" data-testid="watcher-limits">
            <summary>{limits.headline} " " <span class="link">"Details"</span></summary>
            {limits.reasons.iter().map(reason).collect_view()}
        </details>
    }
    .into_any()
}
