//! The list of problems, with one row for each cause. Open problems come first, sorted by their
//! harm, followed by those that have ended.

mod problem;

use leptos::prelude::*;
use zooscope_protocol::FindingCode;
use zooscope_protocol::history::problem::{ProblemList, ProblemState};
use zooscope_protocol::stream::view::ProblemFilter;

use crate::components::{
    FilterField, Icon, ListHandle, ListState, absence_state, dynamic, error_state, footnote,
    keyed_rows, latest, level_class, loading_state_of, mute_pill, option_control, problem_level,
    skeleton, text_of, when,
};
use crate::format::Level;
use crate::pages::problems::problem::problem_page;
use crate::panels::files::start::start_verdicts;
use crate::panels::problem::parts::{
    ProblemMemo, blocked_count, caveat_note, main_action, problem_age, problem_blocker,
    problem_name, problem_subject, state_pill,
};
use crate::panels::problem::timeline::problem_trend;
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, ViewHandle, shows_files, use_view, views};
use crate::text;

const FIRST_ROWS: u32 = 50;
const MAX_ROWS: u32 = 500;
/// The options of the state filter. The value `true` lists only open problems.
static STATES: [UrlOption<bool>; 2] = [
    UrlOption {
        value: false,
        in_url: "",
        label: "All",
    },
    UrlOption {
        value: true,
        in_url: "open",
        label: "Open",
    },
];

#[component]
pub(crate) fn Problems() -> impl IntoView {
    let router = expect_context::<Router>();
    let selected = Memo::new(move |_| router.route()?.page.problem_key());

    dynamic(move || {
        let key = selected.get();
        untrack(|| key.map_or_else(list_page, problem_page))
    })
}

fn list_page() -> AnyView {
    let router = expect_context::<Router>();
    let has_evidence = expect_context::<ClusterState>().has_evidence;

    let limit = RwSignal::new(FIRST_ROWS);
    let filter = Memo::new(move |_| url_filter(router, limit.get()));
    let list = use_view(move || views::Problems(filter.get()));

    let answer = Memo::new(move |_| {
        let is_filtered = !filter.read().query.is_empty() || filter.read().code.is_some();
        let answer = list.read_current(|list: &ProblemList| open_count(list, is_filtered))?;
        answer.filter(|_| has_evidence.get())
    });
    let headline = move || match answer.get() {
        Some((count, level)) => {
            let (subject, rest) = text::problems_headline(count);
            view! { <span class=level_class(level)>{subject}</span> {rest} }.into_any()
        }
        None => "Problems".into_any(),
    };

    let code_filter = move || {
        let code: FindingCode = router.query("type").parse().ok()?;

        Some(view! {
            <p class="footnote">
                {format!("Type: {}. ", code.title())}
                <button type="button" class="link" data-testid="clear-filter" on:click=move |_| router.set_query("type", "")>
                    "Show all types"
                </button>
            </p>
        })
    };

    view! {
        <section class="page scrolls" aria-label="Problems" data-testid="problems-page">
            <header class="page-head">
                <h1 class="headline" data-testid="problems-headline">{dynamic(headline)}</h1>
                <span class="spacer"></span>
                <FilterField hint="Filter by type, path or client" label="Filter problems by type, path or client"/>
                {option_control("State", "state", &STATES)}
            </header>
            <div class="body problem-panels">{dynamic(code_filter)} {problem_list(list, filter, limit)}</div>
        </section>
    }
    .into_any()
}

/// Counts the open problems in the list, and returns the level of the worst. Returns `None` if no
/// problem is open.
fn open_count(list: &ProblemList, is_filtered: bool) -> Option<(text::OpenCount, Level)> {
    let open = list
        .items
        .iter()
        .filter(|row| row.state == ProblemState::Open);
    let levels: Vec<Level> = open.map(problem_level).collect();
    let critical = levels.iter().filter(|level| **level == Level::Critical);

    // Open problems are sorted first, so some can be missing only if all loaded rows are open.
    let is_cut = levels.len() == list.items.len() && levels.len() < list.total as usize;
    let count = text::OpenCount {
        all: if is_filtered {
            levels.len()
        } else {
            list.open as usize
        },
        critical: (!is_cut).then(|| critical.count()),
        is_lower_bound: is_cut && is_filtered,
    };
    Some((count, levels.into_iter().max()?))
}

/// Returns the filter that the URL describes. Reactive.
fn url_filter(router: Router, limit: u32) -> ProblemFilter {
    ProblemFilter {
        open: router.option("state", &STATES).then_some(true),
        code: router.query("type").parse().ok(),
        query: router.query("q"),
        ..ProblemFilter::first(limit)
    }
}

fn problem_list(
    list: ViewHandle<ProblemList>,
    filter: Memo<ProblemFilter>,
    limit: RwSignal<u32>,
) -> AnyView {
    let cluster = expect_context::<ClusterState>();

    // Old rows may stay while the next ones load. But an old empty list is no proof that there are
    // no problems.
    let error = Memo::new(move |_| list.refusal());
    let state = Memo::new(move |_| {
        let is_complete = list.read_current(|list: &ProblemList| !list.incomplete) == Some(true);
        let state = match list
            .read(|list: &ProblemList| list.items.len())
            .unwrap_or(0)
        {
            0 if !is_complete && cluster.has_evidence.get() => ListState::Loading,
            0 => ListState::Empty,
            _ => ListState::Rows,
        };
        state.filtered_if(*filter.read() != ProblemFilter::first(limit.get()))
    });

    let note = Memo::new(move |_| list_note(cluster, list));
    let caveat =
        Memo::new(move |_| list.read_current(|list: &ProblemList| list.caveats.sentence())?);
    let is_clear = move || list.read_current(|list: &ProblemList| list.open) == Some(0);
    let has_caveat =
        Memo::new(move |_| cluster.has_start_problem() || cluster.opening_stage().is_some());

    let rows = dynamic(move || match (error.get(), state.get()) {
        (Some(error), _) => error_state("Could not load the problems", error),
        (None, ListState::Loading) => skeleton(8),
        (None, ListState::Empty) if has_caveat.get() => note.get().map(footnote).into_any(),
        (None, ListState::Empty) => {
            let body = caveat.get().unwrap_or(text::NO_PROBLEMS_BODY);
            absence_state(Icon::CHECK, "No problems found", body)
        }
        (None, ListState::NoMatch) => absence_state(
            Icon::SEARCH,
            "No results",
            "No problem matches this filter.",
        ),
        (None, ListState::Rows) => view! {
            {dynamic(move || note.get().map(footnote))}
            {when(is_clear, caveat_note)}
            {problem_table(list, true)}
            {problem_table(list, false)}
            {more_rows(list, limit)}
            {when(move || cluster.unavailable.get(), || loading_state_of(|| None, 0))}
        }
        .into_any(),
    });

    view! { {when(move || cluster.has_start_problem(), start_verdicts)} {rows} }.into_any()
}

/// Says that no problem is open, or that the list may be outdated. Reactive.
fn list_note(cluster: ClusterState, list: ViewHandle<ProblemList>) -> Option<&'static str> {
    if cluster.thinned().is_some() {
        return Some(text::THINNED_PROBLEMS);
    }
    if !cluster.has_evidence.get() {
        return Some(match shows_files() {
            true => text::UNCERTAIN_MOMENT,
            false => text::PROBLEMS_NOT_LIVE,
        });
    }

    if cluster.opening_stage().is_some() {
        return Some("More problems may appear while the files are read.");
    }

    let has_none = list.read_current(|list: &ProblemList| list.open == 0 && !list.incomplete)?;
    has_none.then_some(if cluster.has_start_problem() {
        "No open lock or queue problems."
    } else {
        "No open problems."
    })
}

fn more_rows(list: ViewHandle<ProblemList>, limit: RwSignal<u32>) -> AnyView {
    let rest = Memo::new(move |_| {
        let rest = |list: &ProblemList| (list.total as usize).saturating_sub(list.items.len());
        list.read(rest).unwrap_or(0)
    });

    dynamic(move || match rest.get() {
        0 => ().into_any(),
        rest if limit.get() == MAX_ROWS => footnote(format!("{}. Use the filter to find them.", text::more(rest))),
        rest => view! {
            <p class="footnote">
                <button type="button" class="link" on:click=move |_| limit.set(MAX_ROWS)>{text::more(rest)}</button>
            </p>
        }
        .into_any(),
    })
    .into_any()
}

/// Renders the table of the open problems if `is_open` is set, and otherwise the table of the ended
/// ones.
fn problem_table(list: ViewHandle<ProblemList>, is_open: bool) -> AnyView {
    let keys: Memo<Vec<String>> = Memo::new(move |_| {
        let keys = |list: &ProblemList| {
            let rows = list
                .items
                .iter()
                .filter(|row| (row.state == ProblemState::Open) == is_open);
            rows.map(|row| row.key.to_string()).collect()
        };
        list.read(keys).unwrap_or_default()
    });

    let handle = ListHandle::new();
    let order = handle.stable_order(keys, move || list.source());

    let row = move |key: String, _| {
        let own_key = key.clone();
        let problem = latest(move || {
            let find =
                |list: &ProblemList| list.items.iter().find(|row| row.key.0 == own_key).cloned();
            list.read(find)?
        });
        problem_row(key, problem)
    };

    let (title, age) = if is_open {
        ("Open", "Age")
    } else {
        ("Ended", "Lasted")
    };
    let table = move || {
        view! {
            <section class="panel">
                <header class="panel-head"><h2>{title}</h2></header>
                <div {..handle.attributes()} class="problem-list" role="table" aria-label=title node_ref=handle.container>
                    <div class="problem-row head" role="row">
                        <span role="columnheader">"State"</span>
                        <span role="columnheader">"Problem"</span>
                        <span role="columnheader">"Blocker"</span>
                        <span role="columnheader" class="p-blocked">"Blocked"</span>
                        <span role="columnheader" class="p-age">{age}</span>
                        <span role="columnheader" class="p-trend">"Trend"</span>
                        <span role="columnheader"><span class="hidden-label">"Action"</span></span>
                    </div>
                    {keyed_rows(move || order.read().keys.clone(), row)}
                </div>
            </section>
        }
    };

    when(move || !keys.read().is_empty(), table).into_any()
}

fn problem_row(key: String, problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let page = StoredValue::new(Page::Problem(key.clone()));

    // The link keeps the filters.
    let route = move || {
        let mut route = router
            .route()
            .unwrap_or_else(|| router.link(Page::Problems));
        route.page = page.get_value();
        route
    };
    let open = move |event: web_sys::KeyboardEvent| {
        if event.key() == "Enter" && event.target() == event.current_target() {
            router.navigate(untrack(route));
        }
    };

    view! {
        <div
            class="problem-row"
            role="row"
            tabindex="-1"
            data-row=""
            on:keydown=open
            data-testid="problem-row"
            data-problem=key
            data-code=text_of(problem, |problem| problem.finding.code().to_string())
            data-state=text_of(problem, |problem| problem.state.to_string())
        >
            <span role="cell" class="p-state">{state_pill(problem)}</span>
            <span role="cell" class="p-title">
                <a href=move || route().href() data-testid="problem-link">{problem_name(problem)}</a>
                {problem_subject(problem)}
                {mute_pill(problem)}
            </span>
            <span role="cell" class="p-blocker">{problem_blocker(problem)}</span>
            <span role="cell" class="p-blocked num">{blocked_count(problem)}</span>
            <span role="cell" class="p-age num">{problem_age(problem)}</span>
            <span role="cell" class="p-trend">{problem_trend(problem)}</span>
            <span role="cell" class="p-action">{main_action(problem)}</span>
        </div>
    }
    .into_any()
}
