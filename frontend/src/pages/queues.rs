//! The list of queues.

use leptos::prelude::*;
use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::view::QueueList;
use zooscope_protocol::{Queue, View};

use crate::components::{
    Icon, Lines, dynamic, highlighted, level_mark, nothing_detected, path_text, text_of,
    worst_level,
};
use crate::format::{Level, format_number, format_rate, recipe_title};
use crate::memo::memo;
use crate::pages::list::{Column, List, ListHead, Row, list_page, sort_control, use_list};
use crate::pages::queue::{format_optional_count, queue_page};
use crate::pages::{depth_trend, oldest_item_age, out_rate};
use crate::router::{Page, UrlOption};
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
        label: "Most items",
    },
    UrlOption {
        value: QueueSort::Oldest,
        in_url: "oldest",
        label: "Oldest item",
    },
    UrlOption {
        value: QueueSort::Path,
        in_url: "path",
        label: "Path",
    },
];

const RATE_HINT: &str = "The average of the last minute";

const COLUMNS: &[Column<Row<Queue>>] = &[
    Column::untitled("c-sev", "Problems", |queue| {
        let level = memo(move |_| {
            queue
                .read()
                .as_ref()
                .map_or(Level::Ok, |queue| worst_level(&queue.findings))
        });
        dynamic(move || level_mark(level.get())).into_any()
    }),
    Column::new("c-path mono", "Path", |queue| {
        let path = queue
            .read_untracked()
            .as_ref()
            .map(|queue| queue.path.to_string());
        path_text(&path.unwrap_or_default()).into_any()
    }),
    Column::new("c-recipe soft fill", "Recipe", |queue| {
        let names = text_of(queue, |queue| queue.recipe.to_string());
        let label = text_of(queue, |queue| {
            queue
                .application
                .clone()
                .unwrap_or_else(|| recipe_title(&queue.recipe, text::queue_kind(queue.kind)))
        });
        view! { <span title=names>{label}</span> }.into_any()
    }),
    Column::new("c-state", "State", |queue| {
        text_of(queue, text::queue_state).into_any()
    }),
    Column::new("c-depth right num strong", "Depth", |queue: Row<Queue>| {
        highlighted(queue, |queue| format_number(u64::from(queue.depth)))
    })
    .narrow_suffix(" queued"),
    Column::new("c-trend", "Last 5 min", depth_trend),
    Column::new("c-oldest right", "Oldest", oldest_item_age),
    Column::new("c-in right num", "In/s, 1 min", |queue: Row<Queue>| {
        text_of(queue, |queue| format_rate(queue.in_rate)).into_any()
    })
    .hint(RATE_HINT),
    Column::new("c-out right num", "Out/s, 1 min", out_rate).hint(RATE_HINT),
    Column::new("c-flight right num", "In flight", |queue| {
        highlighted(queue, |queue| format_optional_count(queue.in_flight))
    }),
    Column::new("c-consumers right num", "Consumers", |queue| {
        highlighted(queue, |queue| format_optional_count(queue.consumers))
    }),
];

#[component]
pub(crate) fn Queues() -> impl IntoView {
    let (sort, sort_options) = sort_control(&SORTS);
    let data = use_list(move |query, limit| View::Queues {
        query,
        sort: sort.get(),
        limit,
    });

    let list = List {
        class: "t-queues",
        lines: Lines::ByWidth,
        title: "Queues",
        row_testid: "queue-row",
        filter_hint: "path",
        filter_label: "Filter queues by path",
        columns: COLUMNS,
        keys: |list: &QueueList| {
            let rows = list.rows.iter();
            rows.map(|queue| queue.path.to_string()).collect()
        },
        total: |list| list.total,
        find: |list, path| {
            list.rows
                .iter()
                .find(|queue| queue.path.as_str() == path)
                .cloned()
        },
        page: Page::Queue,
        detail: queue_page,
        row_class: |_| "",
        empty_state: || nothing_detected(Icon::QUEUE, "No queues found", text::NO_QUEUES_BODY),
    };

    let head = ListHead {
        tools: Some(sort_options),
        notes: None,
    };
    list_page(list, data, head)
}
