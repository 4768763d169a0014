//! The table of queues, in their list and on the Overview.

use std::hash::Hash;

use leptos::prelude::*;
use zooscope_protocol::finding::FindingScope;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::stream::view::QueueList;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{Queue, QueueState, ZnodePath};

use crate::components::{
    Lines, ListHandle, duration, dynamic, highlighted, level_class, level_mark, mute_pill,
    path_text, rows_box, short_time, text_of, worst_level,
};
use crate::format::{Level, format_number, or_unknown};
use crate::lists::QueueGroup;
use crate::panels::cells::oldest_item_age;
use crate::panels::charts::depth_strip;
use crate::panels::list::{
    Column, Row, Table, cells, grid, row_attributes, sortable_title, wide_row,
};
use crate::router::{Page, Router, UrlOption};
use crate::state::{OpenProblems, Rewind, ViewHandle};
use crate::text;
use crate::timeline::CHART_WIDTH;

const RATE_HINT: &str = "The average of the last minute";
const CONSUMERS_HINT: &str = "The consumers that had an item in the last minute";

#[derive(Clone, Copy)]
struct QueueRow {
    path: StoredValue<String>,
    queue: Row<Queue>,
    /// The worst open problem of the queue.
    problem: Row<ProblemRow>,
    level: Memo<Level>,
    dead_letters: Memo<u32>,
}

const COLUMNS: &[Column<QueueRow>] = &[
    Column::new("c-path", "Queue", queue_name),
    Column::new("c-state", "State", state),
    Column::new("c-trend", "Items over time", trend),
    Column::new("c-depth right num strong", "Items", |row: QueueRow| {
        highlighted(row.queue, |queue| format_number(queue.depth.into()))
    })
    .narrow_suffix(" queued"),
    Column::new("c-oldest right", "Oldest", oldest),
    Column::new("c-in right num soft", "In/min", |row: QueueRow| {
        text_of(row.queue, |queue| text::items_per_minute(queue.in_rate)).into_any()
    }),
    Column::new("c-out right num soft", "Out/min", |row: QueueRow| {
        out_rate(row.queue)
    }),
    Column::new(
        "c-consumers right num soft",
        "Consumers",
        |row: QueueRow| {
            let count =
                |queue: &Queue| or_unknown(queue.consumers.map(u64::from).map(format_number));
            text_of(row.queue, count).into_any()
        },
    ),
];

/// Renders the table of queues, which grows with its rows. If `sorts` is given, a click on a column
/// title sorts the table.
pub(crate) fn queue_table<K: Clone + Eq + Hash + Send + Sync + 'static>(
    handle: ListHandle,
    sorts: Option<&'static [UrlOption<QueueSort>]>,
    keys: Memo<Vec<K>>,
    row: impl Fn(K, Signal<usize>) -> AnyView + Clone + Send + Sync + 'static,
) -> AnyView {
    let sortable = |class: &'static str, title: &'static str, sort: QueueSort| match sorts {
        Some(sorts) => sortable_title(class, title, sort, sorts),
        None => view! { <span class=class role="columnheader">{title}</span> }.into_any(),
    };

    let head = view! {
        <div class="row head" role="row" aria-rowindex="1">
            {sortable("c-path", "Queue", QueueSort::Path)}
            <span class="c-state" role="columnheader">"State"</span>
            <span class="c-trend" role="columnheader">"Items over time"</span>
            {sortable("c-depth right", "Items", QueueSort::Depth)}
            {sortable("c-oldest right", "Oldest", QueueSort::Oldest)}
            <span class="c-in right" role="columnheader" title=RATE_HINT>"In/min"</span>
            <span class="c-out right" role="columnheader" title=RATE_HINT>"Out/min"</span>
            <span class="c-consumers right" role="columnheader" title=CONSUMERS_HINT>"Consumers"</span>
        </div>
    };

    let table = Table {
        class: "t-locks t-queues",
        label: "Queues",
        lines: Lines::WithDetail,
        head: head.into_any(),
    };
    let count = Memo::new(move |_| keys.with(Vec::len));
    rows_box(
        "locks-box queues-box",
        count,
        grid(handle, table, keys, row),
    )
}

pub(crate) fn heading_row(
    view: ViewHandle<QueueList>,
    group: QueueGroup,
    index: Signal<usize>,
) -> AnyView {
    let size = view.select(move |list: &QueueList| group.size(list));
    let size = move || size.get().map(|size| format_number(size as u64));
    let title = match group {
        QueueGroup::WithProblem => "With a problem",
        QueueGroup::InUse => "In use",
        QueueGroup::Empty => "Empty",
        QueueGroup::DeadLetters => "Dead letters",
    };

    let content = view! {
        <span class="group-title">
            <span class="strong">{title}</span>
            <span class="quiet num">{dynamic(size)}</span>
        </span>
    };
    wide_row("row group-row", "queue-group", index, content.into_any())
}

pub(crate) fn queue_row(
    testid: &'static str,
    path: &ZnodePath,
    queue: Row<Queue>,
    dead_letters: Memo<u32>,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let problems = expect_context::<OpenProblems>();

    let level = Memo::new(move |_| {
        let queue = queue.read();
        queue
            .as_ref()
            .map_or(Level::Ok, |queue| worst_level(&queue.findings))
    });
    let scope = FindingScope::Queue(path.clone());
    let problem = Memo::new(move |_| {
        let has_problem = level.get() >= Level::Warn;
        has_problem.then(|| problems.find(|problem| problem.finding.about == scope))?
    });

    let row = QueueRow {
        path: StoredValue::new(path.to_string()),
        queue,
        problem,
        level,
        dead_letters,
    };
    let open = move || router.open_page(Page::Queue(row.path.get_value()));
    let class = move || format!("row is-{}", level_class(level.get()));

    view! {
        <div {..row_attributes(testid, index, open)} class=class data-path=path.to_string()>
            {cells(COLUMNS, row)}
        </div>
    }
    .into_any()
}

fn queue_name(
    QueueRow {
        path,
        level,
        problem,
        dead_letters,
        ..
    }: QueueRow,
) -> AnyView {
    let router = expect_context::<Router>();
    let dead_letter_link = move || {
        let count = Some(dead_letters.get()).filter(|count| *count > 0)?;
        let route = router
            .link(Page::Queue(path.get_value()))
            .with("tab", "dead-letters");
        let label = text::many(count.into(), "dead letter", "dead letters");
        Some(view! { <a class="link dead-letters" href=route.href()>{label}</a> })
    };

    view! {
        <span class="queue-mark">{dynamic(move || level_mark(level.get()))}</span>
        <span class="lock-name mono">{path_text(&path.get_value())}</span>
        {mute_pill(problem)}
        {dynamic(dead_letter_link)}
    }
    .into_any()
}

fn state(QueueRow { queue, problem, .. }: QueueRow) -> AnyView {
    let label = Memo::new(move |_| {
        Some(text::queue_row_state(
            queue.read().as_ref()?,
            problem.read().as_ref(),
        ))
    });
    let detail = Memo::new(move |_| {
        Some(text::queue_row_detail(
            queue.read().as_ref()?,
            problem.read().as_ref(),
        ))
    });

    let detail = move || {
        let text::QueueRowDetail {
            before,
            elapsed,
            after,
        } = detail.get()?;
        let time = elapsed.map(|_| duration(move || elapsed, || Level::Ok));
        Some(view! { {before} {time} {after} })
    };
    let as_of = Memo::new(move |_| queue.read().as_ref()?.as_of);
    let age = move || {
        Some(view! { <span class="as-of">"As of " {short_time(as_of.get()?)} " · "</span> })
    };

    view! {
        <span class="state-name">{dynamic(move || label.get())}</span>
        <span class="state-note">{dynamic(age)} {dynamic(detail)}</span>
    }
    .into_any()
}

/// Renders the trend of a queue's depth, with a band over the time of its open problem. A click on
/// it opens the row, not a past moment.
fn trend(QueueRow { path, problem, .. }: QueueRow) -> AnyView {
    let rewind = expect_context::<Rewind>();
    // The CSS `inset` of the band is its distance from the top, right, bottom and left. Without a
    // problem, the left distance is 100%, which hides the band.
    let inset = move || {
        let axis = rewind.axis();
        let percent = |at| (axis.position(at) / CHART_WIDTH * 100.0).clamp(0.0, 100.0);
        let began = problem.read().as_ref().and_then(|problem| problem.began);

        let left = began.map_or(100.0, percent);
        let right = 100.0 - rewind.moment().map_or(100.0, percent);
        format!("0 {right:.1}% 0 {left:.1}%")
    };

    view! {
        <div class="depth-strip" inert=true>
            <span class="depth-band" style:inset=inset></span>
            {depth_strip(path.get_value())}
        </div>
    }
    .into_any()
}

/// Renders how long the oldest item has waited. Items that are not due yet don't count as waiting.
fn oldest(QueueRow { queue, .. }: QueueRow) -> AnyView {
    let is_due = |queue: &Queue| queue.state != Some(QueueState::Scheduled);
    oldest_item_age(Memo::new(move |_| queue.get().filter(is_due)))
}

/// Renders the rate at which items leave. The figure is dimmed while the queue is stalled, because
/// the rate is an average that hides stopped consumers.
fn out_rate(queue: Row<Queue>) -> AnyView {
    let is_stalled = Memo::new(move |_| {
        let queue = queue.read();
        queue
            .as_ref()
            .is_some_and(|queue| queue.stalled_since.is_some())
    });
    let hint = move || {
        is_stalled
            .get()
            .then_some("No item is leaving at the moment")
    };
    let rate = text_of(queue, |queue| text::items_per_minute(queue.out_rate));

    view! { <span class:quiet=is_stalled title=hint>{rate}</span> }.into_any()
}

pub(crate) fn find_queue(queues: &[Queue], path: &ZnodePath) -> Option<Queue> {
    queues.iter().find(|queue| queue.path == *path).cloned()
}
