//! Lists deadlocks, with a button that resolves each.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::stream::view::{Deadlock, DeadlockMember};

use crate::components::{
    dynamic, election_buttons, level_mark, path_suffix, prose, release_at, session_link, with_age,
};
use crate::format::Level;
use crate::router::{Page, Router};
use crate::text;

/// The most locks of a deadlock that get a button to mark them as an election.
const MAX_MARKS: usize = 4;

/// Renders a card for each deadlock, or nothing if there are none.
pub(crate) fn deadlock_list(deadlocks: Memo<Vec<Deadlock>>) -> impl IntoView {
    dynamic(move || {
        let cards: Vec<_> = deadlocks.read().iter().map(deadlock_card).collect();
        (!cards.is_empty()).then(|| view! { <ul class="deadlocks">{cards}</ul> })
    })
}

fn deadlock_card(deadlock: &Deadlock) -> impl IntoView + use<> {
    let mut clauses = Vec::new();
    for (index, member) in deadlock.members.iter().enumerate() {
        let is_last = index + 1 == deadlock.members.len();
        clauses.push(member_clause(member, if is_last { "." } else { "; " }));
    }

    let cycle = view! { <p class="sentence">{clauses}</p> }.into_any();
    // A cycle of two members is shown on the card itself. A longer one goes into the folded
    // details.
    let (short_cycle, long_cycle) = match deadlock.members.len() {
        ..=2 => (Some(cycle), None),
        _ => (None, Some(cycle)),
    };

    let victim = deadlock.victim.as_ref();
    let summary = victim.map_or_else(
        || "Details".to_owned(),
        |victim| format!("Suggested: release {}", victim.lock.name()),
    );
    let advice = victim.map(|victim| view! { <p>{prose(&victim.advice.to_string())}</p> });
    let release = victim.map(|victim| release_at(victim.lock.clone(), victim.member.clone()));

    let elections = possible_elections(deadlock);
    let marks = (!elections.is_empty()).then(|| {
        let buttons = election_buttons(&elections);
        view! { <p class="footnote kind-mark">{text::DEADLOCK_OR_ELECTION} {buttons}</p> }
    });

    let has_details = advice.is_some() || long_cycle.is_some() || marks.is_some();
    let details = has_details.then(|| {
        view! {
            <details class="detection">
                <summary class="soft">{summary}</summary>
                {long_cycle} {advice} {marks}
            </details>
        }
    });

    view! {
        <li class="deadlock" data-testid="deadlock">
            {level_mark(Level::Critical)}
            <div class="grow">
                <p class="deadlock-head">
                    <span class="strong">{with_age(&text::deadlock_title(deadlock.members.len()), deadlock.since)}</span>
                </p>
                {short_cycle}
                {details}
            </div>
            <div class="deadlock-actions">{release}</div>
        </li>
    }
}

/// The first locks of a deadlock that may be elections.
fn possible_elections(deadlock: &Deadlock) -> Vec<ZnodePath> {
    let members = deadlock.members.iter();
    let unsure = members
        .filter(|member| member.may_be_election)
        .take(MAX_MARKS);
    unsure.map(|member| member.holds.clone()).collect()
}

/// Renders one member's part of the sentence, such as `worker-3 holds /a, waits for /b; `.
fn member_clause(member: &DeadlockMember, punctuation: &'static str) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let lock = |path: String| {
        let name = path_suffix(&path);
        view! { <a class="link mono" title=path.clone() href=router.live_href(Page::Lock(path.clone()))>{name}</a> }
    };
    let name = member.identity.as_deref().or(member.client.as_deref());

    view! {
        {session_link(member.session, name)}
        <span class="quiet">" holds "</span>
        {lock(member.holds.to_string())}
        <span class="quiet">", waits for "</span>
        {lock(member.waits_for.to_string())}
        <span class="quiet">{punctuation}</span>
    }
}
