//! The headline of a problem and the sentence below it. Their durations run with the clock of the
//! page.

use leptos::prelude::*;
use zooscope_protocol::FindingCode;
use zooscope_protocol::SessionId;
use zooscope_protocol::finding::summary::Phrase;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::text::duration::Elapsed;

use crate::components::{
    duration, level_mark, mute_pill, named_client_link, problem_level, prose, when, wrapping_code,
};
use crate::format::{Level, TextPart, format_number, split_timestamps};
use crate::panels::problem::parts::{ProblemMemo, named_client, page_of, problem_part};
use crate::router::Router;
use crate::state::OpenProblems;

/// How a sentence shows the client that is to blame.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockerAs {
    Link,
    /// The sentence is inside a link, which cannot contain another one.
    Text,
}

/// Renders the headline of a problem, or its name if it has no headline.
pub(crate) fn headline(problem: ProblemMemo, blocker: BlockerAs) -> AnyView {
    let phrases = |problem: &ProblemRow| match problem.summary.headline.as_slice() {
        [] => vec![problem.finding.code().title().into()],
        headline => headline.to_vec(),
    };

    view! { <p class="headline">{sentence(problem, phrases, blocker)}</p> }.into_any()
}

pub(crate) fn headline_detail(problem: ProblemMemo) -> AnyView {
    let phrases = |problem: &ProblemRow| problem.summary.detail.clone();
    view! { <p class="headline-detail">{sentence(problem, phrases, BlockerAs::Link)}</p> }
        .into_any()
}

pub(crate) fn recap_or_headline(problem: ProblemMemo) -> AnyView {
    problem_part(
        problem,
        |problem| problem.recap.is_empty(),
        move |is_empty| {
            if is_empty {
                return (headline(problem, BlockerAs::Link), headline_detail(problem)).into_any();
            }

            let recap = sentence(problem, |problem| problem.recap.clone(), BlockerAs::Link);
            view! { <p class="headline recap">{recap}</p> }.into_any()
        },
    )
}

/// Renders the headline of the open problem that a session causes, for the page of that session.
pub(crate) fn session_headline(session: SessionId) -> AnyView {
    let router = expect_context::<Router>();
    let problems = expect_context::<OpenProblems>();

    // Problems about a released holder are left out, because the session's page has its own note
    // about them.
    let is_cause = move |problem: &ProblemRow| {
        let blocker = problem
            .blocking_client
            .as_ref()
            .and_then(|client| client.session);
        let is_in_cycle = problem.cycle.iter().any(|wait| wait.session == session);
        is_in_cycle
            || blocker == Some(session)
                && problem.finding.code() != FindingCode::ReleasedHolderAlive
    };
    let problem = Memo::new(move |_| problems.find(is_cause));
    let href = move || Some(router.href(page_of(problem.read().as_ref()?)));

    let content = move || {
        view! {
            <div class="session-problem" data-testid="session-problem">
                {problem_part(problem, problem_level, |level| level_mark(level).into_any())}
                <div class="problem-answer">{headline(problem, BlockerAs::Link)} {headline_detail(problem)}</div>
                {mute_pill(problem)}
                <a class="button small" href=href>"Open problem"</a>
            </div>
        }
    };
    when(move || problem.read().is_some(), content).into_any()
}

/// Whether the summary already shows the lock or queue.
pub(crate) fn names_path(problem: &ProblemRow) -> bool {
    let mut phrases = problem.summary.phrases();
    phrases.any(|phrase| matches!(phrase, Phrase::Path(_)))
}

fn sentence(
    problem: ProblemMemo,
    select: fn(&ProblemRow) -> Vec<Phrase>,
    blocker: BlockerAs,
) -> AnyView {
    let level = move || problem.read().as_ref().map_or(Level::Ok, problem_level);
    let time = move |testid: &'static str, elapsed: Elapsed| {
        view! { <strong data-testid=testid>{duration(move || Some(elapsed), level)}</strong> }
            .into_any()
    };

    let render = move |phrase: Phrase| match phrase {
        Phrase::Text(text) => words(&text),
        Phrase::Blocker(label) => {
            let client = problem.with_untracked(|problem| {
                let problem = problem.as_ref().filter(|_| blocker == BlockerAs::Link)?;
                let clients = problem.blocking_client.iter().chain(&problem.clients);
                clients.map(named_client).find(|it| it.label == label)
            });
            let name = client.map_or_else(|| label.into_any(), named_client_link);
            view! { <strong class="hyphenated" data-testid="blocker">{name}</strong> }.into_any()
        }
        Phrase::Path(path) => {
            view! { <span class="headline-path mono">{wrapping_code(&path)}</span> }.into_any()
        }
        Phrase::WaiterCount(count) => {
            view! { <span data-testid="waiter-count">{format_number(count.into())}</span> }
                .into_any()
        }
        Phrase::TimeHeld(elapsed) => time("held-for", elapsed),
        Phrase::LongestWait(elapsed) => time("longest-wait", elapsed),
        Phrase::Fix(text) => view! { <strong class="ok">{text}</strong> }.into_any(),
    };

    problem_part(problem, select, move |phrases| {
        phrases.into_iter().map(render).collect_view().into_any()
    })
}

/// Renders text so that a name such as `worker-1` stays on one line. A text with a timestamp is
/// rendered by `prose` instead.
fn words(text: &str) -> AnyView {
    if split_timestamps(text) != [TextPart::Text(text)] {
        return prose(text).into_any();
    }

    let word = |(index, word): (usize, &str)| {
        let space = (index > 0).then_some(" ");
        let class = word.contains('-').then_some("hyphenated");
        let word = word.to_owned();
        view! { {space} <span class=class>{word}</span> }
    };
    text.split(' ')
        .enumerate()
        .map(word)
        .collect_view()
        .into_any()
}
