//! The overview: problems first, then the most important locks and queues.

mod applications;
mod contention;
mod demo_hints;
mod figures;
mod first_steps;
mod queues;

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;

use self::figures::key_figures;
use crate::components::{
    Icon, ListHandle, blind_spots, dynamic, icon, loading_state, span_control, when,
};
use crate::pages::overview::applications::application_section;
use crate::pages::overview::contention::contention_section;
use crate::pages::overview::demo_hints::demo_hints;
use crate::pages::overview::first_steps::first_steps;
use crate::pages::overview::queues::{MAX_RANKED, follow_ranking, worst_queues};
use crate::panels::ensemble::health_panel;
use crate::panels::events;
use crate::panels::files::activity::activity_panels;
use crate::panels::files::start::start_verdicts;
use crate::panels::problem::banner::problem_banner;
use crate::panels::problem::parts::caveat_note;
use crate::panels::queue_ranking::QueueRanking;
use crate::router::{Page, Router};
use crate::state::{ClusterState, OpenProblems, capabilities, shows_files, use_view, views};

use zooscope_protocol::stream::view::Overview as Summary;

#[component]
pub(crate) fn Overview() -> impl IntoView {
    let view = use_view(move || views::Overview);
    let summary = view.select(Summary::clone);
    let is_files = untrack(shows_files);
    let has_servers = untrack(capabilities).servers;
    let ready = Memo::new(move |_| view.is_ready());
    let has_deadlocks = view.select(|summary| !summary.deadlocks.is_empty());

    let queue_rows = ListHandle::new();
    let ranking = follow_ranking(summary, queue_rows);

    let is_used = move || summary.with(|summary| summary.locks > 0 || summary.queues > 0);
    // Applications are not recorded, so a rewound page does not show them.
    let router = expect_context::<Router>();
    let shows_applications = move || !summary.read().has_own_locks && !router.is_rewound();

    let body = move || {
        if !ready.get() {
            return loading_state(*view, 10);
        }

        view! {
            {blind_spots()}
            {when(move || shows_applications() && !is_used(), application_section)}
            {first_steps(summary)}
            {when(is_used, move || key_figures(summary))}
            {contention_section(summary)}
            <div class="overview-pair">{worst_queues(summary, queue_rows, ranking)} {has_servers.then(health_panel)}</div>
            {when(move || shows_applications() && is_used(), application_section)}
        }
        .into_any()
    };

    let has_queues = Memo::new(move |_| summary.read().queues > 0);
    let problems =
        move || (ready.get()).then(|| verdict(has_deadlocks.get(), has_queues.get(), ranking));
    let open_problems = expect_context::<OpenProblems>();
    let is_clear = move || open_problems.current(|list| list.open) == Some(0);

    // While the page shows the past, the time bar has this control.
    let spans = when(move || !router.is_rewound(), span_control);

    view! {
        <section class="page scrolls overview" aria-label="Overview">
            <header class="page-head">
                <h1>"Overview"</h1>
                <div class="problem-strip" data-testid="strip">{dynamic(problems)}</div>
                {spans}
            </header>
            <div class="body">
                {demo_hints()}
                {is_files.then(start_verdicts)}
                {problem_banner()}
                {when(is_clear, caveat_note)}
                {is_files.then(activity_panels)}
                {dynamic(body)}
                {events::recent_events(ZnodePath::root(), 8)}
            </div>
        </section>
    }
}

fn verdict(has_deadlocks: bool, has_queues: bool, ranking: QueueRanking) -> Option<AnyView> {
    let router = expect_context::<Router>();
    let problems = expect_context::<OpenProblems>();
    let cluster = expect_context::<ClusterState>();

    // Deadlocks are checked separately, because a deadlock becomes a problem only once it is
    // confirmed.
    let no_problems = problems.current(|list| list.open == 0 && !list.incomplete) == Some(true)
        && !has_deadlocks
        && !cluster.has_start_problem();

    if cluster.has_evidence.get() && ranking.has_backlog_now() {
        let is_current = ranking.profile.is_current();
        let phrase = ranking.behind_phrase(MAX_RANKED).filter(|_| is_current);
        let phrase = phrase.unwrap_or_else(|| "A queue is behind".to_owned());
        let href = router.href(Page::Queues);
        let link = view! { <a class="pill warn" href=href data-testid="queues-behind">{icon(Icon::WARN)} {phrase}</a> };
        return Some(link.into_any());
    }

    // Only a ranking of the present tells that no queue is behind.
    let profile = ranking.profile;
    let is_checked = !has_queues || profile.is_current() || profile.error().is_some();
    let verdict = if cluster.has_evidence.get() {
        (no_problems && is_checked).then_some(("pill ok", Icon::CHECK, "No problems found"))
    } else if cluster.thinned().is_some() {
        None
    } else {
        Some(("pill warn", Icon::WARN, "Current problems are unknown"))
    };

    verdict.map(|(class, symbol, label)| {
        view! { <span class=class>{icon(symbol)} {label}</span> }.into_any()
    })
}
