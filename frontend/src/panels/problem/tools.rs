//! The buttons that mute and share a problem, on its own page and on that of its lock or queue.

use leptos::prelude::*;

use crate::components::{copy_link, guarded_button, when};
use crate::panels::problem::mute::mute_control;
use crate::panels::problem::parts::{
    ProblemMemo, is_newest, normal_button, permalink_page, report_button,
};
use crate::router::{Route, Router, ZOOM};
use crate::state::Toasts;

/// Renders the buttons of a problem, or nothing if there is no problem.
pub(crate) fn problem_tools(problem: ProblemMemo) -> AnyView {
    let tools = move || {
        view! {
            <div class="problem-tools" data-testid="problem-tools">
                <span class="live-only">{when(move || is_newest(problem), move || mute_control(problem))}</span>
                {normal_button(problem)}
                {link_button(problem)}
                {report_button(problem)}
            </div>
        }
    };

    when(move || problem.read().is_some(), tools).into_any()
}

/// Returns the permanent URL of a problem, or `None` until the problem has become an incident.
/// Reactive.
pub(crate) fn permalink(router: Router, problem: ProblemMemo) -> Option<String> {
    let page = permalink_page(problem.read().as_ref()?)?;

    // The zoom is kept only on the problem's own page. On the page of a lock or queue, it has
    // nothing to do with the incident.
    let route = match router.route()?.page.problem_key() {
        Some(_) => router.link(page).with(ZOOM, &router.query(ZOOM)),
        None => Route::new(&router.cluster(), page),
    };
    Some(route.href())
}

fn link_button(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();

    let copy = move || copy_link(toasts, untrack(|| permalink(router, problem)));
    guarded_button("problem-copy-link", "Copy link", || None, copy)
}
