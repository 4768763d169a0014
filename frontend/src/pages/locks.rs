//! The list of locks: those with a problem, the ranking by waiting, idle locks, and elections.

pub(crate) mod client;
mod family;
pub(crate) mod lock;
mod rows;
mod session;
pub(crate) mod sessions;
mod summed_durations;
mod table;
mod waiting;
pub(crate) mod waits;

use leptos::prelude::*;
use zooscope_protocol::tree::lock::LockSort;

pub(crate) use self::family::family_page;
use self::rows::{pattern_text, table_view};
use self::table::{LockTable, SORTS, TableScope};
use self::waiting::{ranked_layers, waiting_notes, waiting_sentence};
use crate::components::{
    FilterField, dynamic, level_class, lock_level, option_control, span_control, when,
};
use crate::format::Level;
use crate::panels::list::use_list;
use crate::panels::profile::{Profile, ProfileChoice};
use crate::panels::ranking::share_of;
use crate::panels::waiting::{Drag, bar_note, selection_hint, waiting_chart};
use crate::router::Router;
use crate::state::{CONTENTION_ROWS, ClusterState, Rewind, use_view, views};
use crate::text;

#[component]
pub(crate) fn Locks() -> impl IntoView {
    let router = expect_context::<Router>();
    let sort: Memo<LockSort> = Memo::new(move |_| router.option("sort", &SORTS));
    let data = use_list(move |query, limit| views::Locks {
        query,
        sort: sort.get(),
        limit,
    });
    let overview = use_view(move || views::MatchingOverview {
        query: data.query.get(),
    });

    // The profile is the recorded waiting in the chosen period. The ranking and the chart come from
    // it, while `data` has the current state of the locks.
    let profile = Profile::follow(move || {
        Some(ProfileChoice {
            text: data.query.get(),
            limit: data.limit.get(),
            ..ProfileChoice::default()
        })
    });
    let table = LockTable::new(data, profile, sort, TableScope::All(overview));

    let has_locks = overview.select(|it| it.locks > 0 || !it.top_families.is_empty());
    let rewind = expect_context::<Rewind>();
    let has_chart = move || {
        has_locks.get()
            || rewind.selection.read().is_some()
            || !table.ranking.read().names.is_empty()
    };
    let problems = overview.select(move |overview| {
        let level = overview.top_locks.iter().map(lock_level).max();
        let headline = text::locks_headline(overview, !data.query.read().is_empty());
        Some((headline, level.unwrap_or(Level::Ok)))
    });
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let problems = Memo::new(move |_| {
        problems
            .get()
            .filter(|_| has_locks.get() && has_evidence.get())
    });

    view! {
        <section class="page locks-page" aria-label="Locks" data-testid="locks-page">
            <header class="page-head">
                {answer(table, problems)}
                <FilterField hint="Filter by path, client or session" label="Filter locks by path, client or session"/>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            {when(has_chart, move || chart_panel(table))}
            {table_view(table)}
        </section>
    }
}

/// Renders the headline, which is about the problems or else about the first lock of the ranking. A
/// sentence below it gives the remaining facts.
///
/// `problems` holds `((subject, rest), level)`. The two strings together form a sentence about the
/// problems. `subject` is shown in the colour of `level`, and is empty if there is no problem.
fn answer(table: LockTable, problems: Memo<Option<((String, String), Level)>>) -> AnyView {
    let profile = table.profile;
    // `first` is the lock with the most waiting, and the words that follow its path in the
    // sentence.
    let first = Memo::new(move |_| {
        let path = table.ranked.read().first()?.path()?.clone();
        let share = share_of(profile, &path, true).filter(|share| *share > 0.0)?;
        let whose = match table.data.query.read().is_empty() {
            true => "all",
            false => "the filtered",
        };
        Some((
            path,
            format!(" has {} of {whose} waiting", text::share(share)),
        ))
    });
    let has_problem = move || {
        problems
            .read()
            .as_ref()
            .is_some_and(|it| !it.0.0.is_empty())
    };
    let first_text = |(path, rest): (zooscope_protocol::ZnodePath, String)| {
        view! { <span class="mono">{pattern_text(path.as_str())}</span> {rest} }.into_any()
    };

    let headline = move || match (problems.get(), first.get().filter(|_| !has_problem())) {
        (_, Some(first)) => first_text(first),
        (Some(((subject, rest), level)), None) => {
            view! { <span class=level_class(level)>{subject}</span> {rest} }.into_any()
        }
        (None, None) => "Locks".into_any(),
    };
    // The sentence below the headline ends with whichever of the two statements the headline does
    // not show.
    let rest = move || match (problems.get(), first.get()?) {
        (_, first) if has_problem() => Some((first_text(first), ".").into_any()),
        (problems, _) => Some(format!("{}.", problems?.0.1).into_any()),
    };
    let sentence = move || {
        let is_wanted = problems.read().is_some() || first.read().is_some();
        waiting_sentence(profile).filter(|_| is_wanted)
    };

    view! {
        <div class="locks-answer">
            <h1 class="headline" data-testid="locks-headline">{dynamic(headline)}</h1>
            <p class="soft" data-testid="locks-sentence">{sentence} " " {dynamic(rest)}</p>
        </div>
    }
    .into_any()
}

fn chart_panel(table: LockTable) -> AnyView {
    let profile = table.profile;
    let layers = ranked_layers(profile, table.ranking, table.is_read);

    view! {
        <section class="panel waiting-panel" aria-label="Waiting clients">
            <header class="panel-head">
                <h2>"Waiting clients"</h2>
                {bar_note(profile)}
                <span class="spacer"></span>
                {selection_hint(profile)}
                {option_control("Colours", "by", &CONTENTION_ROWS)}
            </header>
            <div class="waiting-body">{waiting_chart(profile, "Waiting clients", layers, Drag::Selects, None)}</div>
            {waiting_notes(profile)}
        </section>
    }
    .into_any()
}
