//! One session: its locks, and the znodes that are deleted when it ends.

use leptos::prelude::*;
use zooscope_protocol::cluster::notice;
use zooscope_protocol::history::client::recorded_name;
use zooscope_protocol::stream::view::{LockMembership, SessionDetail};
use zooscope_protocol::text::duration::{Bound, Elapsed};
use zooscope_protocol::{ClientInfo, Session, SessionId, SessionSource, SourceKind, ZnodePath};

use crate::components::{
    CopyButton, DetailState, Icon, LinkSubject, absence_note, absence_state, blind_spots,
    config_line, configured_links, countdown, duration, dynamic, elapsed, error_state,
    evict_button, figure, icon, keyed_rows, latest, level_mark, loading_state, path_text, prose,
    release_membership, section, show_more, text_of, unknown_mark, when, wrapping_code,
};
use crate::format::{
    Level, format_duration_seconds, format_number, identity_name, location_facts, or_unknown,
};
use crate::panels::files::{ChangesOf, logged_changes};
use crate::panels::list::detail_head;
use crate::panels::problem::headline::session_headline;
use crate::router::{Page, Router};
use crate::state::{Stream, capabilities, shows_files, use_view, views};
use crate::text;

const INITIAL_ZNODES: usize = 20;

pub(crate) fn session_page(id: String) -> AnyView {
    let router = expect_context::<Router>();
    let Ok(session_id) = id.parse::<SessionId>() else {
        let error = error_state("Session not found", text::INVALID_SESSION_ID_BODY);
        return view! { <section class="page">{error}</section> }.into_any();
    };

    let view = use_view(move || views::Session {
        session: session_id,
    });
    let session = view.select(|detail: &SessionDetail| detail.session.as_deref().cloned());
    let holds = view.select(|detail: &SessionDetail| detail.holds.clone());
    let waits = view.select(|detail: &SessionDetail| detail.waits.clone());
    let own_znodes = view.select(|detail: &SessionDetail| detail.ephemerals.clone());
    let sources = view.select(|detail: &SessionDetail| detail.sources.clone());
    let state = DetailState::follow(*view, session);

    let body = move || match state.get() {
        DetailState::Loading => loading_state(*view, 8),
        DetailState::Missing => {
            absence_state(Icon::SESSIONS, "Session not found", text::NO_SESSION_BODY)
        }
        DetailState::Found => view! {
            {session_headline(session_id)}
            {release_note(session)}
            {session_links(session)}
            {session_figures(session)}
            {membership_section(Relation::Holds, session_id, holds)}
            {membership_section(Relation::WaitsFor, session_id, waits)}
            {ephemeral_section(own_znodes, session)}
        }
        .into_any(),
    };

    let sources =
        move || (state.get() != DetailState::Loading).then(|| data_sources(&sources.read()));

    let last_section = match untrack(capabilities).changes {
        true => logged_changes(ChangesOf::Session(session_id)),
        false => section("Data source", (), dynamic(sources)),
    };

    // The link is left out when the session is shown beside the wait graph itself.
    let waits_link = move || {
        let route = router.route().filter(|route| route.page != Page::Waits)?;
        let has_waits = session
            .read()
            .as_ref()
            .is_some_and(|session| session.blocked_total > 0 || !session.waits.is_empty());
        let href = route
            .link(Page::Waits)
            .with("session", &session_id.to_string())
            .href();
        has_waits.then(
            || view! { <a class="button small" href=href>{icon(Icon::WAITS)} "Show in the wait graph"</a> },
        )
    };

    // A session has a name only while it has a znode, so the page keeps the last one. Without any
    // znode, the host must not stand in for the name, because other clients may share it.
    let identity = latest(move || session.read().as_ref()?.identity.clone());
    let client = latest(move || {
        let session = session.read();
        let session = session.as_ref()?;
        let address = session.client_info.client.as_deref();
        let address = address.filter(|_| session.ephemerals > 0);
        recorded_name(identity.read().as_deref(), address).map(str::to_owned)
    });
    let client_link = move || {
        let href = router.href(Page::Client(client.get()?));
        Some(
            view! { <a class="button small" href=href data-testid="open-client">{icon(Icon::PERSON)} "Open client"</a> },
        )
    };

    let name = move || {
        let name = identity_name(identity.read().as_deref());
        name.or_else(|| session.read().as_ref()?.client_info.client.clone())
            .unwrap_or_else(|| format!("Session {session_id}"))
    };

    let title = view! { <h1 class="path-title session-title">{dynamic(name)}</h1> };
    let facts = move || session.read().as_ref().map(client_facts);

    view! {
        <section class="page scrolls" aria-label=id.clone() data-testid="session-page" data-session=id.clone()>
            {detail_head(title, (dynamic(client_link), dynamic(waits_link)), dynamic(facts))}
            <div class="body session-body panels">
                {dynamic(body)}
                {last_section}
            </div>
        </section>
    }
    .into_any()
}

fn release_note(session: Memo<Option<Session>>) -> impl IntoView {
    let router = expect_context::<Router>();
    let lock = Memo::new(move |_| session.read().as_ref()?.released_from.clone());

    dynamic(move || {
        let lock = lock.get()?.to_string();

        Some(view! {
            <p class="finding warn" data-testid="session-released">
                {level_mark(Level::Warn)}
                <span class="grow">
                    "Released from "
                    <a class="link mono" href=router.live_href(Page::Lock(lock.clone()))>{wrapping_code(&lock)}</a>
                    ". " {text::RELEASED_SESSION}
                </span>
            </p>
        })
    })
}

fn session_links(session: Memo<Option<Session>>) -> AnyView {
    configured_links(move || {
        let session = session.read();
        let session = session.as_ref()?;

        Some(LinkSubject {
            clients: vec![session.into()],
            since: (session.ephemerals > 0).then_some(session.since),
            until: None,
        })
    })
}

fn client_facts(session: &Session) -> impl IntoView + use<> {
    let ClientInfo {
        client,
        server,
        last_operation,
        connected,
        ..
    } = session.client_info.clone();
    let id = session.session.to_string();

    let name = session.identity.as_deref().unwrap_or_default();
    let places = location_facts(session.location.as_deref(), name).into_iter();
    let places = places.map(|(label, value)| {
        view! { <span>{label} " " <span class="mono">{value}</span></span> }
    });

    view! {
        {places.collect_view()}
        <span class="mono">{id.clone()} <CopyButton value=id what="session ID"/></span>
        {client.map(|client| view! {
            <span class="mono">{client.clone()} <CopyButton value=client what="address"/></span>
        })}
        {server.map(|server| view! { <span class="mono">"→\u{a0}" {server}</span> })}
        {last_operation.map(|operation| view! { <span title="Last operation" class="mono">{operation}</span> })}
        {(connected == Some(false)).then(|| view! {
            <span class="warn" title=text::NOT_CONNECTED_HINT>"not connected"</span>
        })}
    }
}

/// Renders the session's timeout, or a countdown to its expiry if the client has disconnected or
/// fallen silent.
pub(super) fn session_timeout(session: Memo<Option<Session>>) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let timeout = move || session.read().as_ref()?.client_info.timeout_ms;

    let expiry = Memo::new(move |_| {
        let session = session.read();
        let client = &session.as_ref()?.client_info;
        let expires = client.expires?;

        // A healthy client sends a heartbeat after a third of the timeout, so about two thirds are
        // always left. A client with less than one third left has fallen silent.
        let left = expires.0 - clock.now();
        let is_silent = client
            .timeout_ms
            .is_some_and(|timeout| left * 3 < i64::from(timeout));
        (is_silent || client.connected == Some(false)).then_some(expires)
    });

    dynamic(move || match expiry.get() {
        Some(expires) => view! { "ends: " {countdown(expires)} }.into_any(),
        None => {
            or_unknown(timeout().map(|millis| format_duration_seconds(millis.into()))).into_any()
        }
    })
    .into_any()
}

fn session_figures(session: Memo<Option<Session>>) -> impl IntoView {
    let oldest = move || {
        session
            .read()
            .as_ref()
            .filter(|session| session.ephemerals > 0)
            .map(|session| session.since)
    };

    let has_timeout = move || {
        let is_known =
            |client: &ClientInfo| client.timeout_ms.is_some() || client.expires.is_some();
        session
            .read()
            .as_ref()
            .is_some_and(|session| is_known(&session.client_info))
    };

    let blocked_total = |session: &Session| format_number(u64::from(session.blocked_total));
    let ephemerals = |session: &Session| format_number(u64::from(session.ephemerals));

    view! {
        <dl class="figures panel">
            {when(has_timeout, move || figure("Timeout", Some(text::TIMEOUT_HINT), session_timeout(session)))}
            {figure("Total blocked", Some(text::TOTAL_BLOCKED_HINT), text_of(session, blocked_total))}
            {figure("Ephemerals", None, text_of(session, ephemerals))}
            {when(move || oldest().is_some(), move || figure("Oldest znode", None, elapsed(oldest)))}
        </dl>
    }
}

/// Whether a session holds a lock or waits for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relation {
    Holds,
    WaitsFor,
}

/// The paths of a lock and of the session's znode in it.
#[derive(Clone, PartialEq, Eq, Hash)]
struct MembershipKey {
    lock: String,
    member: String,
}

impl MembershipKey {
    fn of(membership: &LockMembership) -> Self {
        Self {
            lock: membership.lock.to_string(),
            member: membership.member.path.to_string(),
        }
    }

    fn matches(&self, membership: &LockMembership) -> bool {
        membership.lock.as_str() == self.lock && membership.member.path.as_str() == self.member
    }
}

fn membership_section(
    relation: Relation,
    session: SessionId,
    memberships: Memo<Vec<LockMembership>>,
) -> impl IntoView {
    let (title, empty_text) = match relation {
        Relation::Holds => ("Held locks", "No locks held."),
        Relation::WaitsFor => ("Waiting for", "Not waiting for any lock."),
    };

    let keys = move || {
        memberships
            .read()
            .iter()
            .map(MembershipKey::of)
            .collect::<Vec<_>>()
    };
    let row = move |key: MembershipKey, _| membership_row(relation, memberships, key);

    let button = (relation == Relation::Holds)
        .then(|| view! { <span class="more">{evict_button(session, memberships)}</span> });
    let is_empty = move || memberships.read().is_empty();
    let list = view! {
        <ul class="lines">{keyed_rows(keys, row)}</ul>
        {dynamic(move || is_empty().then(|| absence_note(empty_text)))}
    };
    section(title, button, list)
}

fn membership_row(
    relation: Relation,
    memberships: Memo<Vec<LockMembership>>,
    key: MembershipKey,
) -> impl IntoView {
    let router = expect_context::<Router>();
    let holding = relation == Relation::Holds;
    let lock = key.lock.clone();
    let membership = latest(move || {
        let memberships = memberships.read();
        memberships.iter().find(|other| key.matches(other)).cloned()
    });

    let facts = move || {
        let LockMembership { member, kind, .. } = membership.get()?;
        let label = text::mode(member.mode).unwrap_or(text::lock_kind(kind));
        Some(view! { <span class="soft">{label}</span> })
    };

    let blocked = move || {
        let count = membership.read().as_ref()?.waiter_count;
        let kind = membership.read().as_ref()?.kind;
        (holding && count > 0)
            .then(|| view! { <span class="num tail">{text::waiters(kind, count)}</span> })
    };

    let time = move || {
        let membership = membership.read();
        let LockMembership {
            member, time_held, ..
        } = membership.as_ref()?;
        let bound = if member.has_stat() {
            Bound::Exact
        } else {
            Bound::AtLeast
        };

        match holding {
            true => *time_held,
            false => Some(Elapsed::running(member.created, bound)),
        }
    };

    let button = holding.then(|| release_membership(membership));

    view! {
        <li
            class="line"
            data-row=""
            tabindex="0"
            data-testid=if holding { "session-holds" } else { "session-waits" }
            data-path=lock.clone()
        >
            <span class=if holding { "marker holds" } else { "marker waits" } aria-hidden="true"></span>
            <a class="link mono grow" href=router.live_href(Page::Lock(lock.clone()))>{path_text(&lock)}</a>
            {dynamic(facts)}
            {dynamic(blocked)}
            <span class="queued soft">
                {if holding { "held for" } else { "waiting for" }} " "
                {duration(time, || Level::Ok)}
            </span>
            {button}
        </li>
    }
}

fn ephemeral_section(
    own_znodes: Memo<Vec<ZnodePath>>,
    session: Memo<Option<Session>>,
) -> impl IntoView {
    let router = expect_context::<Router>();
    let shows_all = RwSignal::new(false);

    let count = move || {
        session
            .read()
            .as_ref()
            .map_or(0, |session| session.ephemerals as usize)
    };

    let limit = move || match shows_all.get() {
        true => usize::MAX,
        false => INITIAL_ZNODES,
    };

    let shown = move || {
        own_znodes
            .read()
            .iter()
            .take(limit())
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };

    let row = move |path: String| {
        view! {
            <li class="line">
                <a class="link mono grow" href=router.live_href(Page::Tree(Some(path.clone())))>{path_text(&path)}</a>
            </li>
        }
    };

    let rest = move || {
        let loaded = own_znodes.read().len();
        let rest = count().saturating_sub(loaded.min(limit()));
        let can_show = !shows_all.get() && loaded > INITIAL_ZNODES;
        (rest > 0).then(|| view! { <p class="footnote">{show_more(rest, shows_all, can_show)}</p> })
    };

    let hint = move || (count() > 0).then_some("Deleted when the session ends.");
    let list = view! {
        <ul class="lines">{keyed_rows(shown, move |path, _| row(path))}</ul>
        {dynamic(move || (count() == 0).then(|| absence_note("No ephemeral znodes.")))}
        {dynamic(rest)}
        {blind_spots()}
    };
    section(
        "Ephemeral znodes",
        view! { <span class="quiet">{dynamic(hint)}</span> },
        list,
    )
}

pub(crate) fn data_sources(sources: &[SessionSource]) -> impl IntoView + use<> {
    if sources.is_empty() {
        let is_past = expect_context::<Stream>()
            .clock
            .moment
            .with(Option::is_some);

        let text = if shows_files() {
            text::NO_CLIENTS_IN_FILES
        } else if is_past {
            text::CLIENTS_RECORDED
        } else {
            "No server has been queried yet."
        };
        return view! { <p class="sources quiet" data-testid="sources">{text}</p> }.into_any();
    }

    let source_view = |source: &SessionSource| {
        let has_no_data = source.by == SourceKind::Nothing;

        view! {
            <span class="source">
                <span class="mono">{source.server.clone()}</span> " "
                {has_no_data.then(|| view! { <span class="quiet">"Client addresses are unavailable"</span> })}
                {(!source.problems.is_empty() || has_no_data).then(|| unknown_mark("details are missing"))}
            </span>
        }
    };

    // Duplicates are removed, because several servers often report the same missing permission.
    let mut problems: Vec<String> = sources
        .iter()
        .filter_map(SessionSource::problem_text)
        .collect();
    problems.dedup();

    let problem = |sentence: String| view! { <li>{prose(&sentence)}</li> };
    let problems: Vec<_> = problems.into_iter().map(problem).collect();
    let details = (!problems.is_empty()).then(|| {
        view! {
            <details class="detection">
                <summary>"Details"</summary>
                <ul class="problems">{problems}</ul>
            </details>
        }
    });

    let has_no_data = sources
        .iter()
        .all(|source| source.by == SourceKind::Nothing);
    let setting =
        has_no_data.then(|| config_line(notice::ADDRESSES_NEED_WHITELIST, notice::WHITELIST));

    view! {
        <div class="sources" data-testid="sources">
            <p class="dots">"Servers asked: " {sources.iter().map(source_view).collect_view()}</p>
            {setting}
            {details}
        </div>
    }
    .into_any()
}
