//! The top of a lock's page: where it is, and who holds or blocks it, or why it is slow.

use leptos::prelude::*;
use zooscope_protocol::fact::limit::LimitBasis;
use zooscope_protocol::fact::wait_cause::WaitCauseCode;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::{Finding, FindingCode, Lock, LockKind, ZnodePath};

use super::Slowness;
use crate::components::{
    Icon, LinkSubject, RELEASE, application_chip, configured_links, duration, dynamic, icon,
    level_class, level_mark, level_of, mute_pill, named_client_link, path_links, recipe_facts,
    release_lock, settings_button, when,
};
use crate::format::{Level, format_duration_seconds, format_latency};
use crate::panels::cells::places_beside_name;
use crate::panels::explanation::{SlowStory, slow_answer};
use crate::panels::lanes::{LockState, session_fact};
use crate::panels::problem::parts::ProblemMemo;
use crate::panels::problem::subject::details_page;
use crate::panels::profile::Profile;
use crate::router::{Page, Router};
use crate::state::{ClusterState, OpenProblems, shows_files};
use crate::text::{self, HeadlinePart};
use crate::timeline::is_long_wait;

/// A problem of the lock, in a few words.
#[derive(Clone, PartialEq)]
struct ProblemPill {
    label: &'static str,
    level: Level,
}

/// Returns a label for each problem of the lock, the worst first. Reactive.
fn problem_pills(state: LockState) -> Vec<ProblemPill> {
    let lock = state.lock.read();
    let Some(lock) = lock.as_ref() else {
        return Vec::new();
    };

    let pill = |finding: &Finding| {
        // A long wait gets no label if a holder is to blame, because it is then only a symptom.
        let is_explained = is_long_wait(finding) && lock.blame.severity.is_some();
        (!is_explained).then(|| ProblemPill {
            label: finding.code().names().label,
            level: level_of(finding.severity),
        })
    };
    let deadlock = lock.deadlocked.then_some(ProblemPill {
        label: "deadlock",
        level: lock.blame.severity.map_or(Level::Critical, level_of),
    });

    // A busy lock has informational findings now and then. They don't count as problems.
    let pills = deadlock
        .into_iter()
        .chain(lock.findings.iter().filter_map(pill));
    let mut pills: Vec<ProblemPill> = pills.filter(|pill| pill.level >= Level::Warn).collect();
    pills.sort_by_key(|pill| (std::cmp::Reverse(pill.level), pill.label));
    pills.dedup_by_key(|pill| pill.label);
    pills
}

/// Whether the lock has a problem other than an overload. Reactive.
pub(super) fn is_stuck(state: LockState) -> bool {
    let overload = FindingCode::Overloaded.names().label;
    state.blame.read().severity.is_some()
        || problem_pills(state).iter().any(|it| it.label != overload)
}

pub(super) fn breadcrumb(state: LockState, path: &ZnodePath, own_problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let problems = expect_context::<OpenProblems>();
    let lock = state.lock;

    let recipe = Memo::new(move |_| {
        let lock = lock.read();
        let lock = lock.as_ref()?;
        Some((
            lock.kind,
            lock.recipe.clone(),
            lock.confidence,
            lock.application.clone(),
        ))
    });
    let recipe_pills = move || {
        let (kind, names, confidence, application) = recipe.get()?;
        let facts = recipe_facts(text::lock_kind(kind), &names, confidence);
        Some(view! { <span class="pill">{facts}</span> {application_chip(application.as_deref())} })
    };

    let own_path = path.clone();
    let is_about_lock = move |problem: &ProblemRow| {
        let mut findings = problem.symptoms.iter().chain([&problem.finding]);
        findings.any(|finding| finding.locks().contains(&&own_path))
    };
    let problem = Memo::new(move |_| own_problem.get().or_else(|| problems.find(&is_about_lock)));
    let problem_href = Memo::new(move |_| {
        let page = problem
            .read()
            .as_ref()
            .map_or(Some(Page::Problems), details_page)?;
        Some(router.href(page))
    });

    let pills = Memo::new(move |_| problem_pills(state));
    let pill = move |ProblemPill { label, level, .. }| {
        view! {
            <a class=format!("pill {}", level_class(level)) href=move || problem_href.get() data-testid="lock-problem">
                {level_mark(level)} <span class="pill-label">{label}</span>
            </a>
        }
    };

    let family = Memo::new(move |_| Some(lock.read().as_ref()?.family.as_ref()?.to_string()));
    let family_link = move || {
        let pattern = family.get()?;
        let href = router.live_href(Page::Family(pattern.clone()));
        Some(
            view! { <a class="button small" href=href title=pattern>{icon(Icon::LOCK)} "Open family"</a> },
        )
    };

    let list_href = move || router.route().map(|route| route.list().href());
    let tree_href = router.live_href(Page::Tree(Some(path.to_string())));

    view! {
        <header class="lock-crumbs">
            <a class="link" href=list_href data-key="Escape">"Locks"</a>
            {icon(Icon::CHEVRON)}
            <h1>{path_links(path.as_str())}</h1>
            {dynamic(recipe_pills)}
            {dynamic(move || pills.get().into_iter().map(pill).collect_view())}
            {mute_pill(problem)}
            <span class="spacer"></span>
            {dynamic(family_link)}
            {settings_button(path)}
            <a class="button small" href=tree_href>{icon(Icon::TREE)} "Open in Tree"</a>
        </header>
    }
    .into_any()
}

/// Renders the headline that says who holds the lock and how many clients wait.
fn present_state(state: LockState) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let LockState { lock, blame, .. } = state;

    let blocker_level = Memo::new(move |_| blame.read().severity.map_or(Level::Ok, level_of));
    let parts = Memo::new(move |_| {
        let parts = lock
            .read()
            .as_ref()
            .map(|lock| text::lock_headline(lock, &blame.read()));
        parts.unwrap_or_default()
    });

    let part = move |part| match part {
        HeadlinePart::Words(words) => words.into_any(),
        HeadlinePart::Holder(client) => {
            view! { <span class="client">{named_client_link(client)}</span> }.into_any()
        }
        HeadlinePart::Blocker(client) => {
            let class = move || format!("client {}", level_class(blocker_level.get()));
            view! { <span class=class data-testid="blocker">{named_client_link(client)}</span> }
                .into_any()
        }
        HeadlinePart::WaiterCount(count) => {
            view! { <span data-testid="waiter-count">{count}</span> }.into_any()
        }
    };

    view! {
        {move || cluster.is_outdated().then_some("Last known state: ")}
        {dynamic(move || parts.get().into_iter().map(part).collect_view())}
    }
    .into_any()
}

/// Renders the holder and the number of waiters in small print, for a page whose headline says why
/// the lock is slow. It renders nothing for a past moment, whose headline already has them.
pub(super) fn present_line(state: LockState) -> AnyView {
    let held = Memo::new(move |_| state.lock.read().as_ref()?.time_held());
    let hold = move || view! { " · held for " {duration(move || held.get(), || Level::Ok)} };

    let cluster = expect_context::<ClusterState>();
    let now = move || (!cluster.is_outdated() && !shows_files()).then_some("Now: ");
    let line = move || {
        view! { <span class="num" data-testid="present-line">{dynamic(now)} {present_state(state)} {when(move || held.get().is_some(), hold)}</span> }
    };
    when(move || state.clock.moment.get().is_none(), line).into_any()
}

pub(super) fn headline(state: LockState, slowness: Slowness) -> AnyView {
    let LockState {
        lock, blame, kind, ..
    } = state;
    let Slowness {
        profile,
        story,
        is_wide,
        ..
    } = slowness;

    // At a past moment the question is who held the lock, so the explanation comes second.
    let is_explained = move || story.read().is_some();
    let is_past = move || state.clock.moment.get().is_some();
    let is_slow = Memo::new(move |_| is_explained() && !is_past());
    let level = Memo::new(move |_| {
        let levels = problem_pills(state).into_iter().map(|pill| pill.level);
        let has_slowed = story
            .read()
            .as_ref()
            .is_some_and(SlowStory::is_ongoing_change);
        levels
            .chain(has_slowed.then_some(Level::Warn))
            .max()
            .unwrap_or(Level::Ok)
    });

    // The explanation may name another client than the holder, so the holder's host and session
    // never follow it. The wide timeline has the present line at its foot.
    let slow = move || {
        let line = move || view! { <p class="lock-facts">{present_line(state)}</p> };
        (slow_answer(story), when(move || !is_wide.get(), line))
    };
    let held = move || {
        let explanation = move || view! { <div class="second-answer">{slow_answer(story)}</div> };
        view! {
            <p class="lock-headline" data-testid="lock-headline">{present_state(state)}</p>
            {hold_facts(state, profile)}
            {when(is_explained, explanation)}
        }
    };

    let symbol = move || match kind.get() {
        _ if is_slow.get() => icon(Icon::HISTORY),
        LockKind::Election | LockKind::Group | LockKind::Barrier => icon(Icon::SESSIONS),
        _ => icon(Icon::LOCK),
    };

    // The release button is left out in three cases: the members of a group hold nothing, each of
    // several holders has its own button, and a release does not help a slow lock.
    let holder = Memo::new(move |_| lock.read().as_ref()?.holders.first().cloned());
    let has_button = move || {
        let is_single = lock.read().as_ref().is_some_and(|lock| lock.held_by <= 1);
        kind.get() != LockKind::Group && is_single && !is_explained()
    };
    let is_urgent = move || blame.read().severity.is_some() && blame.read().are_waiters_blocked;

    view! {
        <div class="lock-head">
            <span class=move || format!("emblem level-{}", level_class(level.get()))>{dynamic(symbol)}</span>
            <div class="lock-answer">
                {when(move || is_slow.get(), slow)}
                {when(move || !is_slow.get(), held)}
            </div>
            <div class="lock-action" class:urgent=is_urgent>
                {when(has_button, move || release_lock(RELEASE, lock, holder))}
            </div>
        </div>
    }
    .into_any()
}

/// Returns the median hold from before the hold times changed. The result is `None` unless the
/// profile has found such a change and it still lasts. Reactive.
fn earlier_hold_ms(profile: Profile) -> Option<u64> {
    profile.with(|profile| {
        let explanation = profile.explanation.as_ref()?;
        let change = explanation
            .change
            .as_ref()
            .filter(|it| it.until.is_none())?;
        let (before, after) = (change.before.held?.p50_ms, change.after.held?.p50_ms);

        let mut causes = explanation.causes.iter();
        let blames_holds = causes.any(|cause| is_about_holds(cause.code()));
        // `text::change` returns `None` if the two medians hardly differ.
        text::change(before as f64, after as f64).and(blames_holds.then_some(before))
    })
}

fn is_about_holds(code: WaitCauseCode) -> bool {
    match code {
        WaitCauseCode::SlowClient
        | WaitCauseCode::LongerHolds
        | WaitCauseCode::Stalls
        | WaitCauseCode::NestedLock
        | WaitCauseCode::AllLocksSlower
        | WaitCauseCode::SlowZookeeper => true,
        WaitCauseCode::MoreRequests
        | WaitCauseCode::EagerClient
        | WaitCauseCode::MoreClients
        | WaitCauseCode::HotKey
        | WaitCauseCode::MainHolder
        | WaitCauseCode::Even
        | WaitCauseCode::AlwaysBusy
        | WaitCauseCode::MoreWaiting => false,
    }
}

/// Renders how long the first holder has held the lock, and where that client runs.
fn hold_facts(state: LockState, profile: Profile) -> AnyView {
    let lock = state.lock;
    let is_held = move || state.has_holds();

    let held = Memo::new(move |_| lock.read().as_ref()?.time_held().filter(|_| is_held()));
    // A past moment shows no usual hold. That figure is not recorded, and today's value would
    // contradict the percentiles of the past.
    let usual = Memo::new(move |_| {
        let usual = text::usual_hold(lock.read().as_ref()?)
            .filter(|_| state.clock.moment.get().is_none() || shows_files())?;
        let earlier = earlier_hold_ms(profile).map(|it| format!(", was {}", format_latency(it)));
        Some(usual + &earlier.unwrap_or_default())
    });
    let stated_limit = Memo::new(move |_| {
        let limit = lock.read().as_ref()?.hold_limit?;
        (limit.basis == LimitBasis::Stated).then(|| format_duration_seconds(limit.warn_ms))
    });
    let limit = move || {
        let text = format!("A setting allows {}", stated_limit.get()?);
        Some(view! { <span data-testid="stated-limit">{text}</span> })
    };
    let hold = move || {
        view! {
            <span>
                {move || state.words().held_for}
                <b data-testid="held-for">{duration(move || held.get(), || Level::Ok)}</b>
                {move || usual.get().map(|usual| format!(", typically {usual}"))}
            </span>
        }
    };
    let usual_alone = move || {
        let usual = usual.get().filter(|_| held.get().is_none())?;
        Some(view! { <span>{format!("A hold typically takes {usual}")}</span> })
    };

    let slots = Memo::new(move |_| {
        let has_slots = |lock: &&Lock| is_held() && lock.capacity > Some(1);
        let lock = lock.read();
        let lock = lock.as_ref().filter(has_slots)?;
        Some(text::holders(lock.kind, lock.held_by, lock.capacity))
    });

    let only_holder = Memo::new(move |_| {
        let lock = lock.read();
        lock.as_ref()
            .filter(|lock| lock.held_by == 1 && is_held())?
            .first_holder()
            .cloned()
    });
    let places = Memo::new(move |_| only_holder.read().as_ref().map(places_beside_name));
    let place = |(index, (label, value)): (usize, (&'static str, String))| {
        view! {
            <span class="fact" data-testid="holder-place">
                {(index == 0).then(|| icon(Icon::SERVERS))} {label} <span class="mono" title=value.clone()>{value.clone()}</span>
            </span>
        }
    };
    let place_facts = move || {
        let places = places.get().unwrap_or_default();
        places.into_iter().enumerate().map(place).collect_view()
    };
    let session = Memo::new(move |_| only_holder.read().as_ref()?.session);
    let link_subject = move || {
        Some(LinkSubject {
            clients: vec![only_holder.read().as_ref()?.into()],
            since: held.get().map(|held| held.since),
            until: None,
        })
    };

    view! {
        <p class="lock-facts">
            {when(move || held.get().is_some(), hold)}
            {dynamic(usual_alone)}
            {dynamic(limit)}
            {dynamic(move || slots.get().map(|slots| view! { <span>{slots}</span> }))}
            {dynamic(place_facts)}
            {dynamic(move || session.get().map(session_fact))}
            {configured_links(link_subject)}
        </p>
    }
    .into_any()
}
