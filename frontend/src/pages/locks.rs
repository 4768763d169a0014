//! The list of locks, in groups: those with a problem, families, other locks, and elections.

mod family;
mod family_statistics;
pub(crate) mod lock;
mod rows;
mod session;
pub(crate) mod sessions;
pub(crate) mod waits;

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::view::{LockList, Overview};

pub(crate) use self::family::family_page;
use self::rows::{family_row, heading_row, lock_row, lock_table, member_row, other_members_row};
use crate::components::{
    FilterField, Icon, ListHandle, ListState, Tile, dynamic, level_class, loading_state,
    lock_level, no_matches, nothing_detected, span_control, tiles, when,
};
use crate::format::{Level, format_number, or_unknown};
use crate::lists::{LockGroup, LockLayout, LockLine, OpenParts, has_unloaded_rows};
use crate::memo::memo;
use crate::panels::heat::{rate_tile, waiter_trend};
use crate::panels::list::{ListData, MAX_ROWS, PRELOAD_ROWS, RowCount, truncated_note, use_list};
use crate::router::{Router, UrlOption};
use crate::state::{ClusterState, use_view, views};
use crate::text;

/// The query parameter with the pattern of the open family.
const OPEN_FAMILY: &str = "open";

const SORTS: [UrlOption<LockSort>; 4] = [
    UrlOption {
        value: LockSort::Worst,
        in_url: "",
        label: "Worst first",
    },
    PATH_SORT,
    HELD_SORT,
    UrlOption {
        value: LockSort::Waiting,
        in_url: "waiting",
        label: "Longest wait first",
    },
];
const PATH_SORT: UrlOption<LockSort> = UrlOption {
    value: LockSort::Path,
    in_url: "path",
    label: "Sort by path",
};
const HELD_SORT: UrlOption<LockSort> = UrlOption {
    value: LockSort::Held,
    in_url: "held",
    label: "Longest hold first",
};

/// The figures above a list of locks. `None` is unknown.
#[derive(Clone, Copy, Default, PartialEq)]
struct Totals {
    waiter_count: Option<u32>,
    contended: u32,
    held: Option<u32>,
    locks: u32,
    rate: Option<f64>,
}

#[component]
pub(crate) fn Locks() -> impl IntoView {
    let router = expect_context::<Router>();
    let sort = memo(move |_| router.option("sort", &SORTS));
    let data = use_list(move |query, limit| views::Locks {
        query,
        sort: sort.get(),
        limit,
    });

    let overview = use_view(move || views::FilteredOverview {
        query: data.query.get(),
    });
    let is_filtered = memo(move |_| !data.query.read().is_empty());
    let has_locks = overview
        .select(|overview: &Overview| overview.locks > 0 || !overview.top_families.is_empty());
    let totals = overview.select(|overview: &Overview| Totals {
        waiter_count: Some(overview.waiter_count),
        contended: overview.contended,
        held: Some(overview.held),
        locks: overview.locks.saturating_sub(overview.elections),
        rate: overview.rate,
    });

    let answer = overview.select(|overview: &Overview| {
        let level = overview.top_locks.iter().map(lock_level).max();
        Some((text::locks_headline(overview), level.unwrap_or(Level::Ok)))
    });
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let headline = move || match answer
        .get()
        .filter(|_| has_locks.get() && has_evidence.get())
    {
        Some(((subject, rest), level)) => {
            view! { <span class=level_class(level)>{subject}</span> {rest} }.into_any()
        }
        None => "Locks".into_any(),
    };

    let figures = move || {
        let trends = if is_filtered.get() {
            Trends::None
        } else {
            Trends::AllLocks
        };
        has_locks
            .get()
            .then(|| untrack(|| total_tiles(totals, trends)))
    };

    view! {
        <section class="page locks-page" aria-label="Locks" data-testid="locks-page">
            <header class="page-head">
                <h1 class="headline" data-testid="locks-headline">{dynamic(headline)}</h1>
                <span class="spacer"></span>
                <FilterField hint="Filter by path, client or session" label="Filter locks by path, client or session"/>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            {dynamic(figures)}
            {grouped_list(data)}
        </section>
    }
}

/// The locks whose recorded waiters and rate the tiles show.
enum Trends {
    /// Nothing is recorded for the locks of a filter.
    None,
    AllLocks,
    Family(String),
}

fn total_tiles(totals: Memo<Totals>, trends: Trends) -> AnyView {
    let (has_trends, family) = match trends {
        Trends::None => (false, None),
        Trends::AllLocks => (true, None),
        Trends::Family(pattern) => (true, Some(pattern)),
    };

    // A thinned moment has only some of the locks.
    let cluster = expect_context::<ClusterState>();
    let known = move || match cluster.thinned() {
        Some(_) => Totals::default(),
        None => totals.get(),
    };
    let text = move |text: fn(Totals) -> String| Signal::derive(move || text(known()));
    let calm = Signal::stored(Level::Ok);

    let mut all = vec![
        Tile {
            label: "Clients waiting",
            figure: text(|totals| known_number(totals.waiter_count)),
            note: text(|totals| match totals.contended {
                0 => String::new(),
                count => format!("on {}", text::many(count.into(), "lock", "locks")),
            }),
            level: calm,
            trend: has_trends.then(|| waiter_trend(family.clone())),
        },
        Tile {
            label: "Locks held",
            figure: text(|totals| known_number(totals.held)),
            note: text(|totals| match totals.held {
                Some(_) => format!("of {}", format_number(totals.locks.into())),
                None => String::new(),
            }),
            level: calm,
            trend: None,
        },
    ];
    all.extend(has_trends.then(|| rate_tile(Signal::derive(move || totals.get().rate), family)));
    tiles(all)
}

fn grouped_list(data: ListData<LockList>) -> AnyView {
    let router = expect_context::<Router>();
    let ListData { view, query, .. } = data;
    let handle = ListHandle::with_groups();
    let open = memo(move |_| OpenParts {
        groups: LockGroup::ALL
            .into_iter()
            .filter(|group| is_open(router, *group))
            .collect(),
        family: ZnodePath::parse(&router.query(OPEN_FAMILY)).ok(),
    });

    let source = memo(move |_| (view.source(), open.get()));
    let last_source = StoredValue::new(None);
    let layout = memo(move |before: Option<&LockLayout>| {
        let source = Some(source.get());
        let is_same = last_source.with_value(|last| *last == source);
        last_source.set_value(source);

        let pinned = before.filter(|_| handle.is_paused() && is_same);
        view.read(|list: &LockList| LockLayout::of(list, &open.read(), pinned))
            .unwrap_or_default()
    });

    let lines = memo(move |_| layout.read().lines.clone());
    let ordered = handle.stable_order(lines, move || source.get());
    let shown = memo(move |_| ordered.read().keys.clone());

    let needs_more = view.select(move |list: &LockList| has_unloaded_rows(list, &open.read()));
    load_near_end(data, handle, move || {
        needs_more.get().then(|| shown.with(Vec::len))
    });

    let row = move |line, index| match line {
        LockLine::Heading(group) => heading_row(view, group, open, index),
        LockLine::Lock(path) => lock_row(view, path, index),
        LockLine::Family(pattern) => family_row(view, pattern, open, index),
        LockLine::Member(lock) => member_row(view, lock, index),
        LockLine::OtherMembers(pattern) => other_members_row(view, pattern, index),
    };

    let state = memo(move |_| {
        ListState::of(*view, lines.with(Vec::len)).filtered_if(!query.read().is_empty())
    });
    let rows = move || match state.get() {
        ListState::Loading => untrack(|| loading_state(*view, 12)),
        ListState::Empty => nothing_detected(Icon::LOCK, "No locks in use", text::NO_LOCKS_BODY),
        ListState::NoMatch => no_matches("q"),
        ListState::Rows => untrack(|| lock_table(handle, &SORTS, shown, row)),
    };

    view! { {dynamic(rows)} {truncation(data)} }.into_any()
}

/// Raises the limit when the user scrolls near the end. `line_count` is `None` if no more rows are needed.
fn load_near_end(
    data: ListData<LockList>,
    handle: ListHandle,
    line_count: impl Fn() -> Option<usize> + 'static,
) {
    Effect::new(move || {
        let limit = data.limit.get_untracked();
        let loaded = data
            .view
            .read(|list: &LockList| list.rows.len().max(list.families.len()));
        let is_near_end =
            line_count().is_some_and(|count| handle.range.get().end + PRELOAD_ROWS > count);

        if is_near_end && loaded == Some(limit as usize) && limit < MAX_ROWS {
            data.limit.set((limit * 3).min(MAX_ROWS));
        }
    });
}

fn truncation(data: ListData<LockList>) -> AnyView {
    let count = data
        .view
        .select(|list: &LockList| (list.rows.len(), list.total));

    dynamic(move || {
        let (loaded, total) = count.get();
        truncated_note(RowCount { loaded, total })
    })
    .into_any()
}

/// The query parameter that says whether a group is `open` or `closed`.
fn group_key(group: LockGroup) -> &'static str {
    match group {
        LockGroup::Attention => "attention",
        LockGroup::Families => "families",
        LockGroup::Other => "other",
        LockGroup::Elections => "elections",
    }
}

/// Reactive.
fn is_open(router: Router, group: LockGroup) -> bool {
    match router.query(group_key(group)).as_str() {
        "open" => true,
        "closed" => false,
        _ => group != LockGroup::Elections || !router.query("q").trim().is_empty(),
    }
}

fn known_number(number: Option<u32>) -> String {
    or_unknown(number.map(|number| format_number(number.into())))
}
