//! The table of locks, and its kinds of rows.

use std::hash::Hash;

use leptos::prelude::*;
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::view::LockList;
use zooscope_protocol::{Lock, LockFamily, LockKind, ZnodePath};

use super::{OPEN_FAMILY, group_key, known_number};
use crate::components::{
    Icon, Lines, ListHandle, RELEASE, dynamic, highlighted, icon, latest, level_class, level_mark,
    lock_level, lock_mute_pill, path_text, release_lock, rows_box, text_of, time_axis, when,
};
use crate::format::{Level, format_rate, recipe_title, visible_name};
use crate::lists::{LockGroup, OpenParts};
use crate::memo::memo;
use crate::panels::cells::{holder_names, longest_wait, time_held, waiter_text};
use crate::panels::heat::{heat_legend, heat_strip};
use crate::panels::list::{
    Column, Row, Table, cells, grid, row_attributes, sortable_title, wide_row,
};
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, Rewind, ViewHandle};
use crate::text;

const LOCK_COLUMNS: &[Column<Row<Lock>>] = &[
    Column::new("c-path", "Lock", lock_name),
    Column::new("c-strip", "Contention", |lock| {
        let path = lock.read_untracked().as_ref().map(|lock| lock.path.to_string());
        row_strip(path.unwrap_or_default())
    }),
    Column::new("c-holder", "Holder", |lock| {
        view! { <span data-testid="blocker">{highlighted(lock, holder_names)}</span> }.into_any()
    }),
    Column::new("c-action", "Action", |lock| {
        let holder = memo(move |_| lock.read().as_ref()?.holders.first().cloned());
        release_lock(RELEASE, lock, holder)
    }),
    Column::new("c-held right", "Held for", |lock| {
        view! { <span data-testid="held-for">{time_held(lock)}</span> }.into_any()
    })
    .narrow_prefix("held for "),
    Column::new("c-waiters right num", "Waiting", |lock: Row<Lock>| {
        let hint = move || {
            let is_unknown = lock.read().as_ref().is_some_and(|lock| !lock.waiters_are_known());
            is_unknown.then_some(text::WAITERS_UNKNOWN_HINT)
        };
        view! { <span data-testid="waiter-count" title=hint>{highlighted(lock, waiter_text)}</span> }.into_any()
    })
    .narrow_suffix(" waiting"),
    Column::new("c-rate right num", "Rate", lock_rate),
    Column::new("c-wait right", "Longest wait", |lock| {
        view! { <span data-testid="longest-wait">{longest_wait(lock)}</span> }.into_any()
    })
    .narrow_prefix("longest "),
];

/// Those after the name, which opens the family.
const FAMILY_COLUMNS: &[Column<Row<LockFamily>>] = &[
    Column::new("c-strip", "Contention", |family| {
        let pattern = family
            .read_untracked()
            .as_ref()
            .map(|family| family.pattern.to_string());
        row_strip(pattern.unwrap_or_default())
    }),
    Column::new("c-holder", "Holder", |family| {
        text_of(family, text::family_use).into_any()
    }),
    Column::new("c-action", "Action", |_| ().into_any()),
    Column::new("c-held right quiet", "Held for", |_| "–".into_any()),
    Column::new(
        "c-waiters right num",
        "Waiting",
        |family: Row<LockFamily>| {
            let count = text_of(family, |family| known_number(family_waiters(family)));
            view! { <span data-testid="waiter-count">{count}</span> }.into_any()
        },
    )
    .narrow_suffix(" waiting"),
    Column::new("c-rate right num", "Rate", family_rate),
    Column::new("c-wait right", "Longest wait", |family: Row<LockFamily>| {
        let worst = memo(move |_| family.read().as_ref()?.contended_members.first().cloned());
        view! { <span data-testid="longest-wait">{longest_wait(worst)}</span> }.into_any()
    })
    .narrow_prefix("longest "),
];

/// A panel that grows with its rows. The first of `sorts` is the default order.
pub(super) fn lock_table<K: Clone + Eq + Hash + Send + Sync + 'static>(
    handle: ListHandle,
    sorts: &'static [UrlOption<LockSort>],
    keys: Memo<Vec<K>>,
    row: impl Fn(K, Signal<usize>) -> AnyView + Clone + Send + Sync + 'static,
) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let sortable = |class, title, sort| sortable_title(class, title, sort, sorts);

    let head = view! {
        <div class="row head" role="row" aria-rowindex="1">
            {sortable("c-path", "Lock", LockSort::Path)}
            <div class="c-strip" role="columnheader">
                <span class="hidden-label">"Contention"</span>
                {time_axis(move || rewind.axis())}
            </div>
            <span class="c-holder" role="columnheader">"Holder"</span>
            <span class="c-action" role="columnheader"><span class="hidden-label">"Action"</span></span>
            {sortable("c-held right", "Held for", LockSort::Held)}
            <span class="c-waiters right" role="columnheader">"Waiting"</span>
            <span class="c-rate right" role="columnheader" title=text::ACQUISITION_RATE_HINT>"Rate"</span>
            {sortable("c-wait right", "Longest wait", LockSort::Waiting)}
        </div>
    };

    let table = Table {
        class: "t-locks",
        label: "Locks",
        lines: Lines::WithChart,
        head: head.into_any(),
    };
    let count = memo(move |_| keys.with(Vec::len));
    rows_box("locks-box", count, grid(handle, table, keys, row))
}

pub(super) fn lock_row(
    view: ViewHandle<LockList>,
    path: ZnodePath,
    index: Signal<usize>,
) -> AnyView {
    let wanted = path.clone();
    let lock = latest(move || {
        view.read(|list: &LockList| list.rows.iter().find(|lock| lock.path == wanted).cloned())?
    });

    row_of_lock("lock-row", &path, lock, index)
}

pub(super) fn member_row(
    view: ViewHandle<LockList>,
    path: ZnodePath,
    index: Signal<usize>,
) -> AnyView {
    let wanted = path.clone();
    let lock = latest(move || {
        view.read(|list: &LockList| {
            let mut members = list
                .families
                .iter()
                .flat_map(|family| &family.contended_members);
            members.find(|lock| lock.path == wanted).cloned()
        })?
    });

    row_of_lock("family-member-row", &path, lock, index)
}

fn row_of_lock(
    testid: &'static str,
    path: &ZnodePath,
    lock: Row<Lock>,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let page = StoredValue::new(Page::Lock(path.to_string()));
    let open = move || router.open_page(page.get_value());

    let class = memo(move |_| {
        let lock = lock.read();
        let Some(lock) = lock.as_ref() else {
            return "row".to_owned();
        };

        let level = if lock.has_problem() {
            level_class(lock_level(lock))
        } else {
            "calm"
        };
        let free = if lock.is_free() { " free" } else { "" };
        let uncontended = if lock.waiting_since.is_none() {
            " uncontended"
        } else {
            ""
        };
        format!("row is-{level}{free}{uncontended}")
    });

    view! {
        <div {..row_attributes(testid, index, open)} class=class data-path=path.to_string()>
            {cells(LOCK_COLUMNS, lock)}
        </div>
    }
    .into_any()
}

fn lock_name(lock: Row<Lock>) -> AnyView {
    let path = lock
        .read_untracked()
        .as_ref()
        .map(|lock| lock.path.to_string());
    let muted = lock
        .read_untracked()
        .as_ref()
        .map(|lock| lock_mute_pill(lock.path.clone()));
    let level = memo(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));
    let is_free = memo(move |_| lock.read().as_ref().is_some_and(Lock::is_free));

    let recipe = text_of(lock, |lock| {
        recipe_title(&lock.recipe, text::lock_kind(lock.kind))
    });
    let symbol = move || match level.get() {
        // Notices come and go under load.
        Level::Ok | Level::Info => {
            let symbol = if is_free.get() {
                Icon::FREE_LOCK
            } else {
                Icon::LOCK
            };
            view! { <span class="mark quiet" title=recipe data-testid="lock-kind">{icon(symbol)}</span> }.into_any()
        }
        level => level_mark(level).into_any(),
    };

    let problem = memo(move |_| {
        let lock = lock.read();
        let lock = lock.as_ref()?;
        Some((lock.problem_label()?, lock.deadlocked))
    });
    let note = move || match problem.get() {
        Some((label, is_deadlock)) => {
            let class = format!("pill {}", level_class(level.get()));
            let testid = if is_deadlock {
                "deadlock-badge"
            } else {
                "problem-badge"
            };
            view! { <span class=class data-testid=testid>{label}</span> }.into_any()
        }
        None => {
            view! { <span class="kind-note">{text_of(lock, text::kind_note)}</span> }.into_any()
        }
    };

    view! {
        {dynamic(symbol)}
        <span class="lock-name mono">{path_text(&path.unwrap_or_default())}</span>
        {dynamic(note)}
        {muted}
    }
    .into_any()
}

/// A click on the strip opens its row instead of a moment.
fn row_strip(name: String) -> AnyView {
    view! { <div inert=true>{heat_strip(name)}</div> }.into_any()
}

fn lock_rate(lock: Row<Lock>) -> AnyView {
    let rewind = expect_context::<Rewind>();

    rate(move || {
        let lock = lock.read();
        let lock = lock
            .as_ref()
            .filter(|lock| lock.kind != LockKind::Election)?;
        lock.rate
            .or_else(|| rewind.recorded_rate(Some(lock.path.as_str())))
    })
}

fn family_rate(family: Row<LockFamily>) -> AnyView {
    let rewind = expect_context::<Rewind>();

    rate(move || {
        let family = family.read();
        let family = family.as_ref()?;
        family
            .rate
            .or_else(|| rewind.recorded_rate(Some(family.pattern.as_str())))
    })
}

fn rate(per_second: impl Fn() -> Option<f64> + Send + Sync + 'static) -> AnyView {
    let rate = memo(move |_| per_second());
    let is_busy = move || rate.get().is_some_and(|rate| rate > 0.0);

    view! {
        <span data-testid="rate" class:quiet=move || !is_busy()>
            {move || format_rate(rate.get())}
            <span class="quiet">{move || if is_busy() { "/s" } else { "" }}</span>
        </span>
    }
    .into_any()
}

pub(super) fn family_waiters(family: &LockFamily) -> Option<u32> {
    family.waiters_are_known.then_some(family.waiter_count)
}

fn find_family(view: ViewHandle<LockList>, pattern: ZnodePath) -> Row<LockFamily> {
    latest(move || {
        view.read(|list: &LockList| {
            let mut families = list.families.iter();
            families.find(|family| family.pattern == pattern).cloned()
        })?
    })
}

/// A click shows the contended members. The name leads to the page of the family.
pub(super) fn family_row(
    view: ViewHandle<LockList>,
    pattern: ZnodePath,
    open: Memo<OpenParts>,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let family = find_family(view, pattern.clone());
    let name = pattern.to_string();
    let is_open = memo(move |_| open.read().family.as_ref() == Some(&pattern));

    let stored = StoredValue::new(name.clone());
    let toggle = move || {
        let next = if is_open.get_untracked() {
            String::new()
        } else {
            stored.get_value()
        };
        router.set_query(OPEN_FAMILY, &next);
    };

    let class = move || {
        let is_contended = family
            .read()
            .as_ref()
            .is_some_and(|family| family.contended > 0);
        let uncontended = if is_contended { "" } else { " uncontended" };
        let open = if is_open.get() { " is-open" } else { "" };
        format!("row family-row{uncontended}{open}")
    };
    let size = text_of(family, |family| {
        text::many(family.locks.into(), "lock", "locks")
    });

    // The row handles the click and the Enter key, also those on the button.
    view! {
        <div {..row_attributes("family-row", index, toggle)} class=class data-path=name.clone()>
            <span class="c-path" role="gridcell">
                <button
                    type="button"
                    class="fold"
                    tabindex="-1"
                    aria-label="Contended locks"
                    aria-expanded=move || is_open.get().to_string()
                    on:keydown=|event| if event.key() == "Enter" { event.prevent_default(); }
                >
                    {icon(Icon::CHEVRON)}
                </button>
                <span class="mark">{icon(Icon::FAMILY)}</span>
                <a class="lock-name mono" href=router.live_href(Page::Family(name.clone()))>{pattern_text(&name)}</a>
                <span class="chip num" data-testid="family-size">{size}</span>
            </span>
            {cells(FAMILY_COLUMNS, family)}
        </div>
    }
    .into_any()
}

/// A path whose wildcards stand out.
pub(super) fn pattern_text(pattern: &str) -> AnyView {
    let pattern = visible_name(pattern);
    let (parent, name) = pattern.split_at(pattern.rfind('/').map_or(0, |slash| slash + 1));
    let parent = parent.to_owned();

    let part = |part: &str| match part.strip_suffix('*') {
        Some(text) => view! { {text.to_owned()} <span class="wildcard">"*"</span> }.into_any(),
        None => part.to_owned().into_any(),
    };
    let name: Vec<AnyView> = name.split_inclusive('*').map(part).collect();

    view! {
        <span class="path pattern" title=pattern>
            <span class="path-head">{parent}</span>
            <span class="path-tail">{name}</span>
        </span>
    }
    .into_any()
}

pub(super) fn other_members_row(
    view: ViewHandle<LockList>,
    pattern: ZnodePath,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let page = StoredValue::new(Page::Family(pattern.to_string()));
    let href = move |key, value| move || router.link(page.get_value()).with(key, value).href();
    let others = text_of(find_family(view, pattern), text::other_members);

    let content = view! {
        <span class="quiet num">{others}</span>
        <a class="link" href=href("sort", "held")>"Show held"</a>
        <a class="link" href=href("find", "id")>"Find by ID"</a>
    };
    wide_row(
        "row other-members",
        "other-members",
        index,
        content.into_any(),
    )
}

pub(super) fn heading_row(
    view: ViewHandle<LockList>,
    group: LockGroup,
    open: Memo<OpenParts>,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let counts = view.select(|list: &LockList| list.counts);
    let is_open = memo(move |_| open.read().groups.contains(&group));
    let toggle = move |_| {
        let next = if is_open.get_untracked() {
            "closed"
        } else {
            "open"
        };
        router.set_query(group_key(group), next);
    };

    let title = move || match group {
        LockGroup::Attention => "Needs attention",
        LockGroup::Families => "Families",
        LockGroup::Other if index.get() == 0 => "Locks",
        LockGroup::Other => "Other locks",
        LockGroup::Elections => "Elections",
    };

    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let leaders = move || match counts.read().without_leader {
        _ if group != LockGroup::Elections || !has_evidence.get() => ().into_any(),
        0 => view! { <span class="leaders ok">{icon(Icon::CHECK)} "All have a leader"</span> }
            .into_any(),
        count => view! { <span class="leaders soft">{format!("{count} without a leader")}</span> }
            .into_any(),
    };
    let has_legend = move || index.get() == 0 && is_open.get() && group != LockGroup::Elections;

    let content = view! {
        <span class="group-title">
            <button
                type="button"
                class="fold"
                data-testid=format!("fold-{}", group_key(group))
                aria-expanded=move || is_open.get().to_string()
                on:click=toggle
            >
                {icon(Icon::CHEVRON)}
                <span class="strong">{title}</span>
                <span class="quiet num">{move || known_number(Some(group.size(counts.get())))}</span>
            </button>
            {dynamic(leaders)}
        </span>
        {when(has_legend, heat_legend)}
    };
    wide_row("row group-row", "lock-group", index, content.into_any())
}
