//! The list of queues: those with a problem, those that are behind, the rest by their wait, and
//! idle ones.

pub(crate) mod queue;

use leptos::prelude::*;
use zooscope_protocol::stream::view::{Overview, QueueList};
use zooscope_protocol::tree::queue::QueueSort;

use crate::components::{
    FilterField, Icon, ListHandle, ListState, dynamic, footnote, latest, level_class,
    loading_state, no_matches, nothing_detected, path_text, span_control, when, worst_level,
};
use crate::format::{Level, format_latency, format_number};
use crate::lists::{
    OTHERS_CLASS, QueueGroup, QueueLine, dead_letter_count, grouped_queues, queue_lines,
};
use crate::panels::list::{
    ListData, RowCount, fold_button, load_more_rows, truncated_note, use_list, wide_row,
};
use crate::panels::profile::{MAX_RANKED, Profile, ProfileChoice};
use crate::panels::queue_ranking::{QueueRanking, find_queue, follow_chosen};
use crate::panels::queue_rows::{queue_row, queue_table};
use crate::panels::waiting::{Drag, bar_note, selection_hint, waiting_chart, with_others};
use crate::router::{Router, UrlOption};
use crate::state::{ClusterState, Rewind, use_view, views};
use crate::text;
use crate::timeline::Layer;

/// The query parameter that unfolds the idle queues.
const IDLE: &str = "idle";
/// The present state of the ranked queues that the live list lacks is requested in pages of this
/// many rows.
const CHOSEN_PAGE: usize = 25;

const SORTS: [UrlOption<QueueSort>; 4] = [
    UrlOption {
        value: QueueSort::Worst,
        in_url: "",
        label: "Furthest behind first",
    },
    UrlOption {
        value: QueueSort::Depth,
        in_url: "depth",
        label: "Most items first",
    },
    UrlOption {
        value: QueueSort::Oldest,
        in_url: "oldest",
        label: "Oldest item first",
    },
    UrlOption {
        value: QueueSort::Path,
        in_url: "path",
        label: "Sort by path",
    },
];

#[component]
pub(crate) fn Queues() -> impl IntoView {
    let router = expect_context::<Router>();
    let sort = Memo::new(move |_| router.option("sort", &SORTS));
    let data = use_list(move |query, limit| views::Queues {
        query,
        sort: sort.get(),
        limit,
    });

    let overview = use_view(move || views::MatchingOverview {
        query: data.query.get(),
    });
    let overview = overview.select(Overview::clone);

    let profile = Profile::follow(move || {
        Some(ProfileChoice {
            of_queues: true,
            text: data.query.get(),
            limit: data.limit.get(),
            ..ProfileChoice::default()
        })
    });
    let rewind = expect_context::<Rewind>();
    let handle = ListHandle::with_groups();
    let is_read = Signal::derive(move || handle.is_paused() || rewind.pointed.read().is_some());
    let ranking = QueueRanking::follow(profile, overview, is_read);
    let has_chart = move || {
        overview.read().queues > 0
            || rewind.selection.read().is_some()
            || !ranking.ranked.read().is_empty()
    };

    view! {
        <section class="page locks-page queues-page" aria-label="Queues" data-testid="queues-page">
            <header class="page-head">
                {answer(data, overview, ranking)}
                <FilterField hint="Filter by path" label="Filter queues by path"/>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            {when(has_chart, move || chart_panel(ranking))}
            {grouped_list(data, handle, ranking)}
        </section>
    }
}

/// Renders the headline, which is about the problems or else about the queues that are behind. A
/// sentence below it names the first queue of the ranking.
fn answer(data: ListData<QueueList>, overview: Memo<Overview>, ranking: QueueRanking) -> AnyView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let profile = ranking.profile;

    let is_other_time = move || profile.is_loaded.get() && !profile.is_current();

    // The headline consists of a subject in the colour of a level, and the rest.
    let headline = Memo::new(move |_| {
        let overview = overview.read();
        let levels = overview.top_queues.iter();
        let level = levels.map(|queue| worst_level(&queue.findings)).max();
        let level = level.filter(|_| has_evidence.get() && !profile.is_awaited.get())?;

        let behind = ranking.behind_phrase(data.limit.get().min(MAX_RANKED));
        let is_filtered = !data.query.read().is_empty();
        let has_problems = overview.queue_totals.with_problem > 0;
        match behind.filter(|_| !has_problems) {
            Some(behind) => Some(((behind, String::new()), Level::Warn)),
            // The ranking of another time does not tell whether a queue is behind now.
            None if !has_problems && is_other_time() => None,
            None => Some((
                text::queues_headline(&overview.queue_totals, is_filtered),
                level,
            )),
        }
    });
    let headline = move || match headline.get() {
        Some(((subject, rest), level)) => {
            view! { <span class=level_class(level)>{subject}</span> {rest} }.into_any()
        }
        None => "Queues".into_any(),
    };

    let first = Memo::new(move |_| {
        let queue = ranking.row(ranking.ranked.read().first()?)?;
        let (wait, period) = (format_latency(queue.behind_ms?), profile.times()?.whole());
        let rest = match (queue.is_behind, profile.is_current()) {
            (true, true) => format!(" is furthest behind. Its mean wait was {wait} {period}."),
            (true, false) => format!(" was furthest behind. Its mean wait was {wait} {period}."),
            (false, _) => format!(" had the longest mean wait {period}: {wait}."),
        };
        Some((queue.path, rest))
    });
    let sentence = move || {
        let (path, rest) = first.get()?;
        Some(
            view! { <span class="mono">{path_text(path.as_str())}</span> {text::with_whole_durations(&rest)} },
        )
    };
    let time_note = Memo::new(move |_| {
        let is_recorded = profile.with_chart(|chart| {
            let (start, end) = chart.selected.unwrap_or((0, chart.recorded_ms.len()));
            Some(chart.recorded_ms.get(start..end)?.iter().any(|it| *it > 0))
        });
        is_other_time().then_some(match is_recorded {
            Some(true) => " The states, items and rates below are the current ones.",
            _ => "Nothing is recorded for this time.",
        })
    });

    view! {
        <div class="locks-answer">
            <h1 class="headline" data-testid="queues-headline">{dynamic(headline)}</h1>
            <p class="soft" data-testid="queues-sentence">{dynamic(sentence)} {time_note}</p>
        </div>
    }
    .into_any()
}

fn chart_panel(ranking: QueueRanking) -> AnyView {
    let profile = ranking.profile;
    let layers = Memo::new(move |_| {
        let colours = ranking.ranking.read();
        let layers = profile.with_queues(|profile| {
            let layers = colours.names.iter().filter_map(|name| {
                let class = colours.colour_of(name)?;
                let queue = profile.queues.iter().find(|it| it.path.as_str() == name)?;
                Some(Layer {
                    name: name.clone(),
                    is_client: false,
                    class,
                    millis: queue.waiting_bars.clone(),
                })
            });
            Some(with_others(
                profile.chart.as_ref()?,
                layers.collect(),
                OTHERS_CLASS,
                false,
            ))
        });
        layers.unwrap_or_default()
    });

    view! {
        <section class="panel waiting-panel" aria-label="Waiting items">
            <header class="panel-head">
                <h2>"Waiting items"</h2>
                {bar_note(profile)}
                <span class="spacer"></span>
                {selection_hint(profile)}
            </header>
            <div class="waiting-body">{waiting_chart(profile, "Waiting items", layers, Drag::Selects, None)}</div>
            {dynamic(move || profile.error().map(footnote))}
        </section>
    }
    .into_any()
}

fn grouped_list(data: ListData<QueueList>, handle: ListHandle, ranking: QueueRanking) -> AnyView {
    let router = expect_context::<Router>();
    let ListData { view, limit, query } = data;
    let profile = ranking.profile;

    let shows_idle = Memo::new(move |_| match router.query(IDLE).as_str() {
        "" => !query.read().is_empty(),
        choice => choice == "open",
    });
    // Only the default sort order has groups.
    let groups = view.select(move |list: &QueueList| {
        (list.sort == QueueSort::Worst)
            .then(|| grouped_queues(&list.rows, &ranking.ranked.read(), &ranking.behind.read()))
    });
    let paths =
        view.select(|list: &QueueList| Vec::from_iter(list.rows.iter().map(|it| it.path.clone())));

    // While the pointer or the focus is in the list, the previous lines are pinned, which keeps
    // each queue in its group. A new filter, order or period is a new source, and ends that.
    let source = move || (view.source(), shows_idle.get(), profile.choice_number.get());
    let last_source = StoredValue::new(None);
    let lines = Memo::new(move |before: Option<&Vec<QueueLine>>| {
        let source = Some(source());
        let is_same = last_source.with_value(|last| *last == source);
        last_source.set_value(source);

        let pinned = before.filter(|_| handle.is_paused() && is_same);
        let pinned = pinned.map(Vec::as_slice).unwrap_or_default();
        match groups.get() {
            Some(groups) => queue_lines(groups, shows_idle.get(), pinned),
            None => paths.get().into_iter().map(QueueLine::Queue).collect(),
        }
    });
    let ordered = handle.stable_order(lines, source);
    let shown = Memo::new(move |_| ordered.read().keys.clone());

    let counts = view.select(|list: &QueueList| (list.rows.len(), list.total));
    let count = move || {
        let (loaded, total) = counts.get();
        RowCount { loaded, total }
    };
    load_more_rows(limit, handle, count);

    // Whole pages keep the subscription from changing with every scrolled row.
    let pages = Memo::new(move |_| handle.range.get().end / CHOSEN_PAGE + 1);
    let chosen = follow_chosen(move || {
        let (lines, paths, end) = (lines.read(), paths.read(), pages.get() * CHOSEN_PAGE);
        let near = lines
            .iter()
            .take(end)
            .skip(end.saturating_sub(3 * CHOSEN_PAGE));
        Vec::from_iter(near.filter_map(|line| match line {
            QueueLine::Queue(path) if !paths.contains(path) => Some(path.clone()),
            _ => None,
        }))
    });

    let idle_count = Memo::new(move |_| {
        let (groups, (loaded, total)) = (groups.read(), counts.get());
        let idle = groups
            .iter()
            .flatten()
            .filter(|it| it.0 == QueueGroup::Idle);
        let more = if loaded < total as usize { "+" } else { "" };
        Some(format_number(idle.count() as u64) + more)
    });
    let row = move |line: QueueLine, index: Signal<usize>| match line {
        QueueLine::Heading(group) => heading_row(group, shows_idle, idle_count, index),
        QueueLine::Queue(path) => {
            let wanted = path.clone();
            let queue = latest(move || {
                let find = |list: &QueueList| find_queue(&list.rows, &wanted);
                view.read(find).flatten().or_else(|| chosen.read(find)?)
            });
            let origin = path.clone();
            let dead_letters =
                view.select(move |list: &QueueList| dead_letter_count(&list.rows, &origin));
            queue_row("queue-row", ranking, &path, queue, dead_letters, index)
        }
    };

    let state = Memo::new(move |_| match profile.is_awaited.get() {
        true => ListState::Loading,
        false => ListState::of(*view, lines.with(Vec::len)).filtered_if(!query.read().is_empty()),
    });
    let rows = move || match state.get() {
        ListState::Loading => untrack(|| loading_state(*view, 12)),
        ListState::Empty => nothing_detected(Icon::QUEUE, "No queues found", text::NO_QUEUES_BODY),
        ListState::NoMatch => no_matches("q"),
        ListState::Rows => untrack(|| queue_table(handle, Some(&SORTS), shown, row)),
    };

    view! { {dynamic(rows)} {dynamic(move || truncated_note(count()))} }.into_any()
}

fn heading_row(
    group: QueueGroup,
    shows_idle: Memo<bool>,
    idle_count: Memo<Option<String>>,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let title = match group {
        QueueGroup::Attention => "Needs attention",
        QueueGroup::Behind => "Behind",
        QueueGroup::InUse => "In use",
        QueueGroup::Idle => "Idle queues",
        QueueGroup::DeadLetters => "Dead letters",
    };

    let toggle = move || {
        let next = if shows_idle.get_untracked() {
            "closed"
        } else {
            "open"
        };
        router.set_query(IDLE, next);
    };
    let content = match group {
        QueueGroup::Idle => {
            fold_button(IDLE, shows_idle, Signal::stored(title), idle_count, toggle)
        }
        _ => view! { <span class="group-title strong">{title}</span> }.into_any(),
    };
    wide_row("row group-row", "queue-group", index, content)
}
