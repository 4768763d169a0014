//! Lists deadlocks, with a button that resolves each.

use leptos::prelude::*;
use zooscope_protocol::view::{Deadlock, DeadlockMember};
use zooscope_protocol::{SessionId, ZnodePath};

use crate::components::{age, dynamic, level_mark, name_text, path_suffix, release_at};
use crate::format::{Level, identity_name, short_session};
use crate::pages::lock::mark::election_buttons;
use crate::router::{Page, Router};
use crate::text;

const MAX_MARKS: usize = 4;

/// Empty without deadlocks. With `to_graph`, each links to the Waits page.
pub(crate) fn deadlock_list(deadlocks: Memo<Vec<Deadlock>>, to_graph: bool) -> impl IntoView {
    dynamic(move || {
        let deadlocks: Vec<_> = deadlocks.with(|deadlocks| {
            deadlocks
                .iter()
                .map(|deadlock| deadlock_card(deadlock, to_graph))
                .collect()
        });
        (!deadlocks.is_empty()).then(|| view! { <ul class="deadlocks">{deadlocks}</ul> })
    })
}

fn deadlock_card(deadlock: &Deadlock, to_graph: bool) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let unconfirmed = (!deadlock.confirmed).then(|| view! {
            <span class="chip" title="Deadlocks are confirmed after one second.">"not confirmed yet"</span>
        });
    let name = |member: &DeadlockMember| session_name(member.session, member.identity.as_deref());
    let names: Vec<String> = deadlock.members.iter().map(name).collect();
    let last = deadlock.members.len().saturating_sub(1);
    let members = deadlock.members.iter().enumerate();
    let members: Vec<_> = members
        .map(|(index, member)| member_clause(member, index == last))
        .collect();

    let suggestion = deadlock.victim.as_ref().map(|victim| {
        view! { <p><span class="strong">"Suggested:"</span> " " {victim.advice.to_string()}</p> }
    });
    let release = deadlock
        .victim
        .as_ref()
        .map(|victim| release_at(victim.lock.clone(), victim.member.clone()));

    let unsure = deadlock
        .members
        .iter()
        .filter(|member| member.may_be_election);
    let unsure: Vec<ZnodePath> = unsure
        .take(MAX_MARKS)
        .map(|member| member.holds.clone())
        .collect();
    let marks = (!unsure.is_empty()).then(|| {
        view! { <p class="footnote kind-mark">{text::DEADLOCK_OR_ELECTION} {election_buttons(&unsure, true)}</p> }
    });

    let graph_link = to_graph.then(|| {
        view! { <a class="button small" href=router.live_href(Page::Waits)>"Show in Waits"</a> }
    });

    view! {
        <li class="deadlock" data-testid="deadlock" data-confirmed=deadlock.confirmed.to_string()>
            {level_mark(Level::Critical)}
            <div class="grow">
                <p class="deadlock-head">
                    <span class="strong">{text::deadlock_members(&names)} " " {age(deadlock.since)}</span>
                    {unconfirmed}
                </p>
                <p class="sentence">{members}</p>
                {suggestion}
                {marks}
            </div>
            <div class="deadlock-actions">{release} {graph_link}</div>
        </li>
    }
}

/// `worker-3 holds /a and waits for /b; `
fn member_clause(member: &DeadlockMember, last: bool) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let lock = |path: String| {
        let name = path_suffix(&path);
        view! { <a class="link mono" title=path.clone() href=router.live_href(Page::Lock(path.clone()))>{name}</a> }
    };

    view! {
        {session_link(member.session, member.identity.as_deref())}
        <span class="quiet">" holds "</span>
        {lock(member.holds.to_string())}
        <span class="quiet">" and waits for "</span>
        {lock(member.waits_for.to_string())}
        <span class="quiet">{if last { "." } else { "; " }}</span>
    }
}

pub(crate) fn session_link(session: SessionId, identity: Option<&str>) -> AnyView {
    linked_session(session, session_name(session, identity).into_any())
}

/// Like [`session_link`], but a long name is truncated.
pub(crate) fn session_cell(session: SessionId, identity: Option<&str>) -> AnyView {
    linked_session(
        session,
        name_text(&session_name(session, identity)).into_any(),
    )
}

fn session_name(session: SessionId, identity: Option<&str>) -> String {
    identity_name(identity).unwrap_or_else(|| short_session(session))
}

fn linked_session(session: SessionId, name: AnyView) -> AnyView {
    let router = expect_context::<Router>();
    let id = session.to_string();
    let href = router.live_href(Page::Session(id.clone()));
    view! { <a class="link strong" href=href title=id>{name}</a> }.into_any()
}
