//! The headline of a problem and the sentence below it. Their durations run with the clock of the page.

use leptos::prelude::*;
use zooscope_protocol::duration::Elapsed;
use zooscope_protocol::problem::ProblemRow;
use zooscope_protocol::summary::Phrase;

use crate::components::{duration, problem_level, prose, wrapping_path};
use crate::format::{Level, escape_invisible, format_number};
use crate::pages::problem::parts::{ProblemMemo, problem_part};

/// The name of the problem, unless it has a headline of its own.
pub(super) fn headline(problem: ProblemMemo) -> AnyView {
    let phrases = |problem: &ProblemRow| match problem.summary.headline.as_slice() {
        [] => vec![problem.finding.code().title().into()],
        headline => headline.to_vec(),
    };

    view! { <p class="headline">{sentence(problem, phrases)}</p> }.into_any()
}

pub(super) fn headline_detail(problem: ProblemMemo) -> AnyView {
    let phrases = |problem: &ProblemRow| problem.summary.detail.clone();
    view! { <p class="headline-detail">{sentence(problem, phrases)}</p> }.into_any()
}

/// Whether the summary already shows the lock or queue.
pub(super) fn names_path(problem: &ProblemRow) -> bool {
    let mut phrases = problem.summary.phrases();
    phrases.any(|phrase| matches!(phrase, Phrase::Path(_)))
}

fn sentence(problem: ProblemMemo, select: fn(&ProblemRow) -> Vec<Phrase>) -> AnyView {
    let level = move || problem.read().as_ref().map_or(Level::Ok, problem_level);
    let time = move |testid: &'static str, elapsed: Elapsed| {
        view! { <strong data-testid=testid>{duration(move || Some(elapsed), level)}</strong> }
            .into_any()
    };

    let render = move |phrase: Phrase| {
        match phrase {
        Phrase::Text(text) => prose(&text).into_any(),
        Phrase::Blocker(name) => {
            view! { <strong data-testid="blocker">{escape_invisible(&name)}</strong> }.into_any()
        }
        Phrase::Path(path) => {
            view! { <span class="headline-path mono">{wrapping_path(&escape_invisible(&path))}</span> }.into_any()
        }
        Phrase::WaiterCount(count) => {
            view! { <span data-testid="waiter-count">{format_number(count.into())}</span> }.into_any()
        }
        Phrase::TimeHeld(elapsed) => time("held-for", elapsed),
        Phrase::LongestWait(elapsed) => time("longest-wait", elapsed),
        Phrase::Fix(text) => view! { <strong class="ok">{text}</strong> }.into_any(),
    }
    };

    problem_part(problem, select, move |phrases| {
        phrases.into_iter().map(render).collect_view().into_any()
    })
}
