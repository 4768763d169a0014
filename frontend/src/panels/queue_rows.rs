//! The table of queues, in their list and on the Overview.

use std::collections::BTreeSet;
use std::hash::Hash;

use leptos::prelude::*;
use zooscope_protocol::finding::FindingScope;
use zooscope_protocol::history::backlog::RankedQueue;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{Queue, QueueState, ZnodePath};

use crate::components::{
    Lines, ListHandle, duration, dynamic, highlighted, level_class, level_mark, linked_names,
    mute_pill, path_text, rows_box, short_time, text_of, when, worst_level,
};
use crate::format::{Level, UNKNOWN, format_latency, format_number, or_unknown};
use crate::lists::{OTHERS_CLASS, is_stuck};
use crate::panels::cells::oldest_item_age;
use crate::panels::list::{Column, Row, Table, cells, grid, row_attributes, sortable_title};
use crate::panels::problem::parts::named_client;
use crate::panels::queue_ranking::QueueRanking;
use crate::panels::ranking::{Cause, cause_text, labelled_bar, trend_spark};
use crate::router::{Page, Router, UrlOption};
use crate::state::{OpenProblems, Rewind};
use crate::text::{self, Outlook};

const RATE_HINT: &str = "The average of the last minute";
const CONSUMERS_HINT: &str = "The consumers that had an item in the last minute";
/// The scale of a trend reaches at least this many items, so that one or two look like few.
const MIN_TREND_TOP: f64 = 10.0;

#[derive(Clone, Copy)]
struct QueueRow {
    path: StoredValue<ZnodePath>,
    ranking: QueueRanking,
    queue: Row<Queue>,
    ranked: Row<RankedQueue>,
    /// The worst open problem of the queue.
    problem: Row<ProblemRow>,
    level: Memo<Level>,
    dead_letters: Memo<u32>,
}

const COLUMNS: &[Column<QueueRow>] = &[
    Column::new("c-path", "Queue", queue_name),
    Column::new("c-share", "Mean wait", mean_wait),
    Column::new("c-trend", "Trend", |row: QueueRow| {
        let bars = Memo::new(move |_| Some(row.ranked.read().as_ref()?.waiting_bars.clone()));
        trend_spark(row.ranking.profile, bars, MIN_TREND_TOP)
    }),
    Column::new("c-cause", "Main cause", cause),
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
    Column::new("c-empty right num soft", "Empty in", empty_in),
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
            {sortable("c-share", "Mean wait", QueueSort::Worst)}
            <span class="c-trend" role="columnheader" title="The waiting items over time">"Trend"</span>
            <span class="c-cause" role="columnheader">"Main cause"</span>
            {sortable("c-depth right", "Items", QueueSort::Depth)}
            {sortable("c-oldest right", "Oldest", QueueSort::Oldest)}
            <span class="c-in right" role="columnheader" title=RATE_HINT>"In/min"</span>
            <span class="c-out right" role="columnheader" title=RATE_HINT>"Out/min"</span>
            <span class="c-consumers right" role="columnheader" title=CONSUMERS_HINT>"Consumers"</span>
            <span class="c-empty right" role="columnheader">"Empty in"</span>
        </div>
    };

    let table = Table {
        class: "t-locks t-ranking t-queues",
        label: "Queues",
        lines: Lines::WithChart,
        head: head.into_any(),
    };
    let count = Memo::new(move |_| keys.with(Vec::len));
    rows_box(
        "locks-box queues-box",
        count,
        grid(handle, table, keys, row),
    )
}

pub(crate) fn queue_row(
    testid: &'static str,
    ranking: QueueRanking,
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

    let own = StoredValue::new(path.clone());
    let row = QueueRow {
        path: own,
        ranking,
        queue,
        ranked: Memo::new(move |_| ranking.row(&own.read_value())),
        problem,
        level,
        dead_letters,
    };
    let open = move || router.open_page(Page::Queue(own.read_value().to_string()));
    let class = Memo::new(move |_| format!("row is-{} {}", level_class(level.get()), row.series()));

    view! {
        <div {..row_attributes(testid, index, open)} class=class data-path=path.to_string()>
            {cells(COLUMNS, row)}
        </div>
    }
    .into_any()
}

impl QueueRow {
    /// Returns the CSS class with the colour that the queue has in the chart. Reactive.
    fn series(self) -> &'static str {
        let ranking = self.ranking.ranking.read();
        (ranking.colour_of(self.path.read_value().as_str())).unwrap_or(OTHERS_CLASS)
    }

    /// Returns the queue's row of the profile, if that ends at the moment that the page shows.
    /// Reactive.
    fn current(self) -> Option<RankedQueue> {
        (self.ranked.get()).filter(|_| self.ranking.profile.is_current())
    }
}

fn queue_name(row: QueueRow) -> AnyView {
    let router = expect_context::<Router>();
    let path = row.path.read_value().to_string();
    let name = path_text(&path);

    let dead_letter_link = move || {
        let count = Some(row.dead_letters.get()).filter(|count| *count > 0)?;
        let route = router.link(Page::Queue(path.clone()));
        let href = route.with("tab", "dead-letters").href();
        let label = text::many(count.into(), "dead letter", "dead letters");
        Some(view! { <a class="link dead-letters" href=href>{label}</a> })
    };

    view! {
        <span class="row-mark">{dynamic(move || level_mark(row.level.get()))}</span>
        <span class=move || format!("swatch {}", row.series())></span>
        <span class="queue-name">
            <span class="lock-name mono">{name}</span>
            {dynamic(dead_letter_link)}
        </span>
        {mute_pill(row.problem)}
    }
    .into_any()
}

fn mean_wait(row: QueueRow) -> AnyView {
    labelled_bar(Memo::new(move |_| {
        let wait_ms = row.ranked.read().as_ref()?.behind_ms?;
        let share = wait_ms as f64 / row.ranking.longest_ms.get().max(1) as f64;
        Some((format_latency(wait_ms), (share * 100.0).round()))
    }))
}

/// Renders the queue's state and the main cause of its backlog. If the queue is stuck or no cause
/// is known, it shows the details of its state instead.
fn cause(row: QueueRow) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let QueueRow { queue, problem, .. } = row;

    let badge = Memo::new(move |_| {
        let is_behind = row.current().is_some_and(|it| it.is_behind);
        let state = queue.read().as_ref()?.state?;
        let (label, level) = text::queue_badge(state, row.level.get(), is_behind);
        Some((label, level?))
    });
    let pill = move || {
        let (label, level) = badge.get()?;
        Some(
            view! { <span class=format!("pill {}", level_class(level)) data-testid="queue-badge">{label}</span> },
        )
    };

    let cause = Memo::new(move |_| {
        let ranked = row.ranked.read();
        let began = problem.read().as_ref().and_then(|problem| problem.began);
        let is_stuck = (queue.read().as_ref()).is_some_and(|it| is_stuck(it, ranked.as_ref()))
            && !rewind.selects_before(began);
        Cause::of_queue(row.ranking.profile, ranked.as_ref()?).filter(|_| !is_stuck)
    });
    let state = Memo::new(move |_| {
        let problem = problem.read();
        let state = text::queue_row_state(queue.read().as_ref()?, problem.as_ref());
        let blocker = problem.as_ref().and_then(|it| it.blocking_client.as_ref());
        let blocker = BTreeSet::from_iter(blocker.and_then(|it| named_client(it).name));
        Some((state, blocker)).filter(|it| badge.get().is_none_or(|(label, _)| label != it.0))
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
    let present = move || {
        view! {
            <span class="cause">
                {dynamic(move || state.get().map(|(state, blocker)| linked_names(&state, &blocker)))} " "
                <span class="quiet cause-note">{dynamic(age)} {dynamic(detail)}</span>
            </span>
        }
    };

    view! { {dynamic(pill)} {cause_text(cause)} {when(move || cause.read().is_none(), present)} }
        .into_any()
}

fn empty_in(row: QueueRow) -> AnyView {
    let outlook =
        Memo::new(move |_| Outlook::of(row.current().as_ref(), row.queue.read().as_ref()?));
    let is_growing = move || outlook.get() == Some(Outlook::Growing);
    let text = move || {
        outlook
            .get()
            .map_or_else(|| UNKNOWN.to_owned(), Outlook::cell)
    };
    view! { <span class:warn=is_growing>{text}</span> }.into_any()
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
