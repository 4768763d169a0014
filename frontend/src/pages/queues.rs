//! The list of queues.

pub(crate) mod queue;

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::stream::view::{Overview, QueueList};
use zooscope_protocol::text::duration::{Bound, Elapsed};
use zooscope_protocol::tree::queue::QueueSort;

use crate::components::{
    FilterField, Icon, ListHandle, ListState, Tile, dynamic, latest, level_class, loading_state,
    no_matches, nothing_detected, span_control, tiles, when, worst_level,
};
use crate::format::{Level, format_number, or_unknown, visible_name};
use crate::lists::{QueueLine, dead_letter_count, queue_lines};
use crate::panels::list::{ListData, RowCount, load_more_rows, truncated_note, use_list};
use crate::panels::queue_rows::{find_queue, heading_row, queue_row, queue_table};
use crate::router::{Router, UrlOption};
use crate::state::{ClusterState, Stream, use_view, views};
use crate::text;

const SORTS: [UrlOption<QueueSort>; 4] = [
    UrlOption {
        value: QueueSort::Worst,
        in_url: "",
        label: "Worst first",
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
    let has_queues = move || overview.read().queues > 0;
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let answer = Memo::new(move |_| {
        let overview = overview.read();
        let levels = overview
            .top_queues
            .iter()
            .map(|queue| worst_level(&queue.findings));
        let level = levels.max().filter(|_| has_evidence.get())?;
        Some((text::queues_headline(&overview.queue_totals), level))
    });

    let headline = move || match answer.get() {
        Some(((subject, rest), level)) => {
            view! { <span class=level_class(level)>{subject}</span> {rest} }.into_any()
        }
        None => "Queues".into_any(),
    };

    view! {
        <section class="page locks-page queues-page" aria-label="Queues" data-testid="queues-page">
            <header class="page-head">
                <h1 class="headline" data-testid="queues-headline">{dynamic(headline)}</h1>
                <span class="spacer"></span>
                <FilterField hint="Filter by path" label="Filter queues by path"/>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            {when(has_queues, move || total_tiles(overview))}
            {grouped_list(data)}
        </section>
    }
}

fn total_tiles(overview: Memo<Overview>) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let part = move |read: fn(&Overview) -> String| Signal::derive(move || read(&overview.read()));
    let tile = |label: &'static str, figure: Signal<String>, note: Signal<String>| Tile {
        label,
        figure,
        note,
        level: Signal::stored(Level::Ok),
        trend: None,
    };

    let oldest_age = Signal::derive(move || {
        let oldest = overview.read().queue_totals.oldest.clone();
        let age = oldest.map(|(created, _)| Elapsed::running(created, Bound::Exact));
        or_unknown(age.map(|age| age.text(Timestamp(clock.now()))))
    });
    let oldest_queue = part(|overview| match &overview.queue_totals.oldest {
        Some((_, path)) => format!("in {}", visible_name(path.as_str())),
        None => String::new(),
    });
    let out_rate = part(|overview| match overview.queue_totals.out_rate {
        None => "not measured".to_owned(),
        rate => format!("in · {} out", text::items_per_minute(rate)),
    });

    tiles(vec![
        tile(
            "Items",
            part(|overview| format_number(overview.items)),
            part(|overview| in_queues(overview.queues)),
        ),
        tile("Oldest item", oldest_age, oldest_queue),
        tile(
            "Per minute",
            part(|overview| text::items_per_minute(overview.queue_totals.in_rate)),
            out_rate,
        ),
        tile(
            "Dead letters",
            part(|overview| format_number(overview.queue_totals.dead_letters)),
            part(|overview| in_queues(overview.queue_totals.dead_letter_queues)),
        ),
    ])
}

fn in_queues(count: u32) -> String {
    match count {
        0 => String::new(),
        _ => format!("in {}", text::many(count.into(), "queue", "queues")),
    }
}

fn grouped_list(ListData { view, limit, query }: ListData<QueueList>) -> AnyView {
    let handle = ListHandle::with_groups();
    // While the pointer or the focus is in the list, the previous lines are pinned, which keeps
    // each queue in its group. A new filter or order is a new source, and ends that.
    let last_source = StoredValue::new(None);
    let lines = Memo::new(move |before: Option<&Vec<QueueLine>>| {
        let source = view.source();
        let is_same = last_source.with_value(|last| *last == source);
        last_source.set_value(source);

        let pinned = before.filter(|_| handle.is_paused() && is_same);
        let pinned = pinned.map(Vec::as_slice).unwrap_or_default();
        view.read(|list: &QueueList| queue_lines(list, pinned))
            .unwrap_or_default()
    });
    let ordered = handle.stable_order(lines, move || view.source());
    let shown = Memo::new(move |_| ordered.read().keys.clone());

    let counts = view.select(|list: &QueueList| (list.rows.len(), list.total));
    let count = move || {
        let (loaded, total) = counts.get();
        RowCount { loaded, total }
    };
    load_more_rows(limit, handle, count);

    let row = move |line: QueueLine, index: Signal<usize>| match line {
        QueueLine::Heading(group) => heading_row(view, group, index),
        QueueLine::Queue(path) => {
            let wanted = path.clone();
            let queue =
                latest(move || view.read(|list: &QueueList| find_queue(&list.rows, &wanted))?);
            let origin = path.clone();
            let dead_letters =
                view.select(move |list: &QueueList| dead_letter_count(&list.rows, &origin));
            queue_row("queue-row", &path, queue, dead_letters, index)
        }
    };

    let state = Memo::new(move |_| {
        ListState::of(*view, lines.with(Vec::len)).filtered_if(!query.read().is_empty())
    });
    let rows = move || match state.get() {
        ListState::Loading => untrack(|| loading_state(*view, 12)),
        ListState::Empty => nothing_detected(Icon::QUEUE, "No queues found", text::NO_QUEUES_BODY),
        ListState::NoMatch => no_matches("q"),
        ListState::Rows => untrack(|| queue_table(handle, Some(&SORTS), shown, row)),
    };

    view! { {dynamic(rows)} {dynamic(move || truncated_note(count()))} }.into_any()
}
