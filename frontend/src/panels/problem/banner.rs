//! The top of the Overview: the worst problem with its fix, and links to the next ones.

use leptos::prelude::*;
use zooscope_protocol::history::problem::{ProblemList, ProblemRow};

use crate::components::{
    dynamic, finding_note, icon, keyed_rows, latest, level_class, level_icon, level_mark,
    level_name, mute_pill, problem_level, when,
};
use crate::format::Level;
use crate::panels::problem::headline::{BlockerAs, headline, headline_detail, names_path};
use crate::panels::problem::parts::{
    ProblemMemo, main_action, normal_button, page_of, problem_name, problem_part, problem_subject,
};
use crate::panels::problem::subject::sole_subject;
use crate::panels::problem::timeline::problem_trend;
use crate::router::{Page, Router};
use crate::state::OpenProblems;

const MAX_NEXT_PROBLEMS: usize = 3;

/// Renders the banner with the worst problem, or nothing if no problem is open.
pub(crate) fn problem_banner() -> AnyView {
    let router = expect_context::<Router>();
    let problems = expect_context::<OpenProblems>();
    let worst = Memo::new(move |_| problems.find(|_| true));

    let class = move || {
        let level = worst.read().as_ref().map_or(Level::Ok, problem_level);
        format!("panel problem-banner is-{}", level_class(level))
    };
    let href = move || Some(router.href(page_of(worst.read().as_ref()?)));
    let is = move |test: fn(&ProblemRow) -> bool| worst.read().as_ref().is_some_and(test);

    // The name of the problem is shown here only if it has a headline of its own. Otherwise the
    // headline already is the name.
    let kind = move || {
        view! {
            {problem_part(worst, problem_level, level_label)}
            {when(move || is(|problem| !problem.summary.headline.is_empty()), move || view! { <span class="soft">{problem_name(worst)}</span> })}
            {when(move || !is(names_path), move || problem_subject(worst))}
            {mute_pill(worst)}
        }
    };

    // Without a fix, the main action only opens the lock or queue. It is left out if the "Open"
    // link leads there too.
    let has_main_action =
        move || is(|problem| problem.fix.is_some() || sole_subject(problem).is_none());

    let banner = move || {
        view! {
            <section class=class aria-label="Worst problem" data-testid="problem-banner">
                <div class="banner-text">
                    <p class="banner-kind">{kind()}</p>
                    {headline(worst, BlockerAs::Link)}
                    {headline_detail(worst)}
                    {dynamic(move || finding_note(&worst.read().as_ref()?.finding))}
                </div>
                <div class="banner-trend">{problem_trend(worst)}</div>
                <div class="problem-tools banner-tools">
                    <a class="button small" href=href data-testid="problem-open">"Open"</a>
                    {normal_button(worst)}
                    {when(has_main_action, move || view! { <span class="main-fix">{main_action(worst)}</span> })}
                </div>
                {next_problems(problems)}
            </section>
        }
    };

    when(move || worst.read().is_some(), banner).into_any()
}

fn level_label(level: Level) -> AnyView {
    let class = format!("banner-level {}", level_class(level));
    view! { <span class=class>{level_icon(level).map(icon)} {level_name(level)}</span> }.into_any()
}

fn next_problems(problems: OpenProblems) -> AnyView {
    let router = expect_context::<Router>();

    let count = Memo::new(move |_| problems.read(|list| list.open).unwrap_or(0));
    let keys = Memo::new(move |_| {
        let keys = |list: &ProblemList| {
            let next = list.items.iter().skip(1).take(MAX_NEXT_PROBLEMS);
            next.map(|problem| problem.key.clone()).collect::<Vec<_>>()
        };
        problems.read(keys).unwrap_or_default()
    });
    let link = move |key, _| next_link(latest(move || problems.find(|problem| problem.key == key)));

    let line = move || {
        view! {
            <p class="banner-next" data-testid="next-problems">
                <span class="quiet">"Next"</span>
                {keyed_rows(move || keys.get(), link)}
                <span class="spacer"></span>
                <a class="link" href=move || router.href(Page::Problems)>{move || format!("All {} problems", count.get())}</a>
            </p>
        }
    };

    when(move || !keys.read().is_empty(), line).into_any()
}

fn next_link(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let href = move || Some(router.href(page_of(problem.read().as_ref()?)));

    view! {
        <a class="banner-link" href=href>
            {problem_part(problem, problem_level, |level| level_mark(level).into_any())}
            <span>{problem_name(problem)}</span>
            {problem_subject(problem)}
            {mute_pill(problem)}
        </a>
    }
    .into_any()
}
