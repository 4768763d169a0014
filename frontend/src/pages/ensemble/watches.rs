//! The sessions and directories with the most watches. They are counted only on a click, because
//! that is costly for a server.

use leptos::prelude::*;
use zooscope_protocol::cluster::ensemble::{
    ClientHosts, WatchCount, WatchLimit, WatchedDirectory, WatchingSession,
};
use zooscope_protocol::cluster::notice::FORCED_COUNT;
use zooscope_protocol::{Role, SessionId};

use crate::browser::set_focus;
use crate::components::{dynamic, guarded_button, path_text, prose, short_time, when};
use crate::format::{UNKNOWN, format_number, identity_name, or_unknown};
use crate::router::{PANEL, Page, Router, WATCHES_PANEL};
use crate::state::{CurrentUser, Fetch};

const COST: &str = "A count finds the sessions and directories with the most watches. Each server in turn lists all its watches, \
    unless it has so many that its clients would notice.";
const PAUSE: &str = "A count can delay clients, so the servers are asked at most every 30 seconds.";

/// Renders the panel of the watches. Setting `requested` makes the next request of `clients` start
/// a count of the watches.
pub(super) fn watches_panel(
    clients: Fetch<ClientHosts>,
    requested: RwSignal<Option<WatchLimit>>,
) -> AnyView {
    let count = Memo::new(move |_| clients.last_value(|clients| clients.watches.clone())?);
    let is_counting = Memo::new(move |_| {
        requested.get().is_some()
            || clients.value(|clients| clients.is_counting_watches) == Some(true)
    });

    let start = move |limit| {
        if !is_counting.get_untracked() {
            requested.set(Some(limit));
            clients.refetch();
        }
    };
    let refusal = move || clients.error().map(|error| error.message());
    let state = move || match is_counting.get() {
        true => Some("Counting…".to_owned()),
        false => Some(format!(
            "Counted at {}",
            short_time(count.read().as_ref()?.at)
        )),
    };

    let summary = move || count.read().as_ref()?.summary(format_number);
    let tables = move || {
        let count = count.get().filter(|count| count.total > 0)?;
        Some(untrack(|| (session_table(&count), directory_table(&count))))
    };
    let can_be_forced = move || count.read().as_ref().is_some_and(WatchCount::can_be_forced);
    let notes = move || match &*count.read() {
        Some(count) => notes(count),
        None => view! { <p>{COST}</p> }.into_any(),
    };

    view! {
        <section class="panel" aria-label="Watches" data-testid="watches" tabindex="-1" node_ref=focus_if_linked(clients)>
            <header class="panel-head">
                <h2>"Watches"</h2>
                <span class="quiet">{dynamic(summary)}</span>
                <span class="spacer"></span>
                <span class="quiet" role="status">{dynamic(state)}</span>
                {guarded_button("count-watches", "Count watches", refusal, move || start(WatchLimit::AdminServer))}
            </header>
            {dynamic(tables)}
            <div class="server-notes panel-body soft">{dynamic(notes)} {when(can_be_forced, move || force_offer(start))}</div>
        </section>
    }
    .into_any()
}

fn force_offer(start: impl Fn(WatchLimit) + 'static) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let refusal = move || {
        let is_viewer = user.with(|user| user.role) < Some(Role::Operator);
        is_viewer.then(|| "Only operators can force a count.".to_owned())
    };

    view! {
        <p role="alert"><strong>{FORCED_COUNT}</strong></p>
        <p>{guarded_button("force-count", "Count anyway", refusal, move || start(WatchLimit::Forced))}</p>
    }
    .into_any()
}

/// Focuses this panel if a link leads to it. It first waits for the clients, because their table
/// pushes this panel down.
fn focus_if_linked(clients: Fetch<ClientHosts>) -> NodeRef<leptos::html::Section> {
    let router = expect_context::<Router>();
    let panel = NodeRef::<leptos::html::Section>::new();
    let is_due = Memo::new(move |_| {
        let is_loaded = clients.last_value(|_| ()).is_some() || clients.last_error().is_some();
        is_loaded && router.query(PANEL) == WATCHES_PANEL
    });

    Effect::new(move || {
        if is_due.get() {
            let element = panel.get();
            request_animation_frame(move || set_focus(element));
        }
    });
    panel
}

fn notes(count: &WatchCount) -> AnyView {
    let note = |sentence: &String| view! { <p>{prose(sentence)}</p> };
    let caveats = count.caveats(format_number);

    view! { {caveats.iter().map(note).collect_view()} <p>{PAUSE}</p> }.into_any()
}

fn session_table(count: &WatchCount) -> AnyView {
    let row = |session| session_row(session, count);

    view! {
        <table class="summary o-watches" aria-label="Sessions with the most watches">
            <thead>
                <tr>
                    <th scope="col" class="o-subject">"Session"</th>
                    <th scope="col" class="o-detail">"Client"</th>
                    <th scope="col" class="o-top">"Top directory"</th>
                    <th scope="col" class="o-count right">"Watches"</th>
                </tr>
            </thead>
            <tbody>{count.sessions.iter().map(row).collect_view()}</tbody>
        </table>
    }
    .into_any()
}

fn session_row(row: &WatchingSession, count: &WatchCount) -> AnyView {
    let name = identity_name(row.name.as_deref())
        .map(|name| view! { <span class="soft cut" title=name.clone()>{name.clone()}</span> });
    let top = match &row.top_directory {
        Some(pattern) => view! {
            <span class="mono">{path_text(pattern)}</span> {share(row.top_directory_watches, row.watches)}
        }
        .into_any(),
        None => view! { <span title="Its watches are outside the chroot.">{UNKNOWN}</span> }.into_any(),
    };

    view! {
        <tr data-testid="watching-session">
            <td class="o-subject"><div>{session_id(row.session, count)} {name}</div></td>
            <td class="o-detail" data-label="Client"><div class="mono">{or_unknown(row.client.clone())}</div></td>
            <td class="o-top" data-label="Top directory"><div>{top}</div></td>
            <td class="o-count right num" data-label="Watches">{format_number(row.watches)}</td>
        </tr>
    }
    .into_any()
}

fn directory_table(count: &WatchCount) -> AnyView {
    if count.directories.is_empty() {
        return ().into_any();
    }
    let row = |directory| directory_row(directory, count);

    view! {
        <table class="summary o-watches" aria-label="Directories with the most watches">
            <thead>
                <tr>
                    <th scope="col" class="o-subject">"Directory"</th>
                    <th scope="col" class="o-detail">"Example"</th>
                    <th scope="col" class="o-top">"Top session"</th>
                    <th scope="col" class="o-count right">"Watches"</th>
                </tr>
            </thead>
            <tbody>{count.directories.iter().map(row).collect_view()}</tbody>
        </table>
    }
    .into_any()
}

fn directory_row(row: &WatchedDirectory, count: &WatchCount) -> AnyView {
    let path = path_text(&row.pattern);
    let path = if row.exists {
        let href = expect_context::<Router>().live_href(Page::Tree(Some(row.pattern.clone())));
        view! { <a class="link mono" href=href>{path}</a> }.into_any()
    } else {
        view! { <span class="mono">{path}</span> }.into_any()
    };
    let sessions = (row.session_count > 1).then(|| {
        let sessions = format!("{} sessions", format_number(row.session_count.into()));
        view! { <span class="soft num">{sessions}</span> }
    });

    view! {
        <tr data-testid="watched-directory">
            <td class="o-subject"><div>{path} {sessions}</div></td>
            <td class="o-detail" data-label="Example"><div class="mono">{path_text(&row.example)}</div></td>
            <td class="o-top" data-label="Top session">
                <div>{session_id(row.top_session, count)} {share(row.top_session_watches, row.watches)}</div>
            </td>
            <td class="o-count right num" data-label="Watches">{format_number(row.watches)}</td>
        </tr>
    }
    .into_any()
}

fn session_id(session: SessionId, count: &WatchCount) -> AnyView {
    let id = session.to_string();
    let href = expect_context::<Router>().live_href(Page::Session(id.clone()));
    let mark = (count.console_session == Some(session))
        .then(|| view! { <span class="chip">"this console"</span> });

    view! { <a class="link mono o-session" href=href>{id}</a> {mark} }.into_any()
}

/// Renders "`part` of `whole`", or nothing if the two are equal.
fn share(part: u64, whole: u64) -> AnyView {
    let share = format!("{} of {}", format_number(part), format_number(whole));
    (part < whole)
        .then(|| view! { <span class="soft num">{share}</span> })
        .into_any()
}
