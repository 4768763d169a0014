//! The list of locks.

use leptos::prelude::*;
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::view::LockList;
use zooscope_protocol::{Lock, LockKind, View};

use crate::components::{
    Icon, Lines, RELEASE, dynamic, highlighted, level_mark, lock_level, nothing_detected,
    path_text, release_lock, text_of, when,
};
use crate::format::{Level, format_number, member_name, or_unknown, recipe_title};
use crate::pages::list::{Column, List, ListHead, Row, list_page, sort_control, use_list};
use crate::pages::lock::lock_page;
use crate::pages::{longest_wait, time_held};
use crate::router::{Page, UrlOption};
use crate::text;

const SORTS: [UrlOption<LockSort>; 4] = [
    UrlOption {
        value: LockSort::Worst,
        in_url: "",
        label: "Worst first",
    },
    UrlOption {
        value: LockSort::Held,
        in_url: "held",
        label: "Held longest",
    },
    UrlOption {
        value: LockSort::Waiting,
        in_url: "waiting",
        label: "Waiting longest",
    },
    UrlOption {
        value: LockSort::Path,
        in_url: "path",
        label: "Path",
    },
];

const COLUMNS: &[Column<Row<Lock>>] = &[
    Column::untitled("c-sev", "Problem", |lock| {
        let level = Memo::new(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));
        dynamic(move || level_mark(level.get())).into_any()
    }),
    Column::new("c-path mono", "Path", |lock| {
        let path = lock
            .read_untracked()
            .as_ref()
            .map(|lock| lock.path.to_string());
        let badge = when(
            move || lock.read().as_ref().is_some_and(|lock| lock.deadlocked),
            || view! { <span class="pill critical deadlock-badge" data-testid="deadlock-badge">"Deadlock"</span> },
        );

        view! { {path_text(&path.unwrap_or_default())} {badge} }.into_any()
    }),
    Column::new("c-recipe soft fill", "Recipe", |lock| {
        let names = text_of(lock, |lock| lock.recipe.to_string());
        let label = text_of(lock, |lock| {
            lock.application
                .clone()
                .unwrap_or_else(|| recipe_title(&lock.recipe, text::lock_kind(lock.kind)))
        });
        view! { <span title=names>{label}</span> }.into_any()
    }),
    Column::new("c-holder fill", "Holder", |lock| {
        highlighted(lock, holder_names)
    }),
    Column::new("c-held right", "Held", time_held).narrow_prefix("held for "),
    Column::new("c-waiters right num", "Waiting", |lock: Row<Lock>| {
        highlighted(lock, |lock| format_number(blocked_waiters(lock)))
    })
    .narrow_suffix(" waiting"),
    Column::new(
        "c-blocked-total right num strong",
        "Total blocked",
        |lock: Row<Lock>| highlighted(lock, |lock| format_number(u64::from(lock.blocked_total))),
    )
    .hint(text::TOTAL_BLOCKED_HINT),
    Column::new("c-wait right", "Longest wait", longest_wait).narrow_prefix("longest "),
    Column::new("c-next soft fill", "Next in line", |lock| {
        let next = |lock: &Lock| or_unknown(lock.waiters.first().map(member_name));
        highlighted(lock, next)
    }),
    Column::untitled("c-action", "Action", |lock| {
        let holder = Memo::new(move |_| lock.read().as_ref()?.holders.first().cloned());
        release_lock(RELEASE, lock, holder)
    }),
];

#[component]
pub(crate) fn Locks() -> impl IntoView {
    let (sort, sort_options) = sort_control(&SORTS);
    let data = use_list(move |query, limit| View::Locks {
        query,
        sort: sort.get(),
        limit,
    });

    let list = List {
        class: "t-locks",
        lines: Lines::ByWidth,
        title: "Locks",
        row_testid: "lock-row",
        filter_hint: "path, holder or session",
        filter_label: "Filter locks by path, holder or session",
        columns: COLUMNS,
        keys: |list: &LockList| {
            let rows = list.rows.iter();
            rows.map(|lock| lock.path.to_string()).collect()
        },
        total: |list| list.total,
        find: |list, path| {
            list.rows
                .iter()
                .find(|lock| lock.path.as_str() == path)
                .cloned()
        },
        page: Page::Lock,
        detail: lock_page,
        row_class: |lock| match (lock.held_since, lock.waiter_count) {
            (None, 0) => "free uncontended",
            (Some(_), 0) => "uncontended",
            (None, _) => "free",
            (Some(_), _) => "",
        },
        empty_state: || nothing_detected(Icon::LOCK, "No locks in use", text::NO_LOCKS_BODY),
    };

    let head = ListHead {
        tools: Some(sort_options),
        notes: None,
    };
    list_page(list, data, head)
}

/// The standbys of an election don't wait.
pub(crate) fn blocked_waiters(lock: &Lock) -> u64 {
    match lock.kind {
        LockKind::Election => 0,
        _ => lock.waiter_count.into(),
    }
}

pub(crate) fn holder_names(lock: &Lock) -> String {
    match lock.first_holder() {
        None => "free".to_owned(),
        Some(only) if lock.held_by == 1 => member_name(only),
        Some(first) => format!(
            "{} {}",
            member_name(first),
            text::and_more(lock.held_by.saturating_sub(1))
        ),
    }
}
