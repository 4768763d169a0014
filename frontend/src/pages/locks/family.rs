//! The page of a family of locks: its figures, its contention and its members.

use leptos::prelude::*;
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::view::LockList;
use zooscope_protocol::{LockFamily, ZnodePath};

use super::rows::{family_waiters, lock_row, lock_table, pattern_text};
use super::{HELD_SORT, PATH_SORT, Totals, Trends, load_near_end, total_tiles, truncation};
use crate::components::{
    DetailState, FilterField, Icon, ListHandle, ListState, absence_note, absence_state, dynamic,
    error_state, footnote, icon, loading_state, no_matches, span_control, text_of, time_axis, when,
};
use crate::memo::memo;
use crate::pages::locks::family_statistics::family_statistics;
use crate::panels::cells::longest_wait;
use crate::panels::heat::{heat_legend, heat_strip};
use crate::panels::list::{ListData, Row, use_list};
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, Rewind, views};
use crate::text;

const SORTS: [UrlOption<LockSort>; 3] = [
    UrlOption {
        value: LockSort::Waiting,
        in_url: "",
        label: "Longest wait first",
    },
    PATH_SORT,
    HELD_SORT,
];

pub(crate) fn family_page(pattern: String) -> AnyView {
    let router = expect_context::<Router>();
    let path = match ZnodePath::parse(&pattern) {
        Ok(path) => path,
        Err(error) => return error_state("This pattern is not a path", error.to_string()),
    };

    let sort = memo(move |_| router.option("sort", &SORTS));
    let statistics_path = path.clone();
    let data = use_list(move |query, limit| views::Family {
        pattern: path.clone(),
        query,
        sort: sort.get(),
        limit,
    });
    let family = data
        .view
        .select(|list: &LockList| list.families.first().cloned());

    let title = pattern_text(&pattern);
    let state = DetailState::follow(*data.view, family);
    let cluster = expect_context::<ClusterState>();

    // The rate and the percentiles of a family outlast its holds.
    let state = memo(move |_| match state.get() {
        DetailState::Missing if cluster.thinned().is_some() => DetailState::Found,
        state => state,
    });
    let body = move || match state.get() {
        DetailState::Loading => untrack(|| loading_state(*data.view, 12)),
        DetailState::Missing => absence_state(
            Icon::FAMILY,
            "No locks in this family",
            text::NO_FAMILY_BODY,
        ),
        DetailState::Found => untrack(|| family_body(&statistics_path, family, data)),
    };

    view! {
        <section class="page locks-page family-page" aria-label="Family of locks" data-testid="family-page">
            <header class="page-head">
                <a class="family-back soft" href=router.live_href(Page::Locks) data-key="Escape">
                    "Locks" {icon(Icon::CHEVRON)}
                </a>
                <span class="mark">{icon(Icon::FAMILY)}</span>
                <h1 class="mono">{title}</h1>
                <span class="spacer"></span>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            {dynamic(body)}
        </section>
    }
    .into_any()
}

fn family_body(pattern: &ZnodePath, family: Row<LockFamily>, data: ListData<LockList>) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let cluster = expect_context::<ClusterState>();

    let totals = memo(move |_| {
        family
            .read()
            .as_ref()
            .map_or_else(Totals::default, |family| Totals {
                waiter_count: family_waiters(family),
                contended: family.contended,
                held: Some(family.held),
                locks: family.locks,
                rate: family.rate,
            })
    });
    let worst = memo(move |_| family.read().as_ref()?.contended_members.first().cloned());
    let present_wait = move || {
        view! { <span class="soft">"Longest wait now " <span data-testid="longest-wait">{longest_wait(worst)}</span></span> }
    };
    let is_find_requested = !router.query("find").is_empty();

    view! {
        {total_tiles(totals, Trends::Family(pattern.to_string()))}
        <section class="panel family-contention" aria-label="Contention">
            <header class="panel-head">
                <h2>"Contention"</h2>
                {when(move || worst.read().is_some(), present_wait)}
                <span class="spacer"></span>
                {heat_legend()}
            </header>
            <div class="family-strip">{heat_strip(pattern.to_string())} {time_axis(move || rewind.axis())}</div>
        </section>
        {family_statistics(pattern.clone(), memo(move |_| rewind.axis()))}
        <header class="members-head">
            <h2>"Locks"</h2>
            <span class="soft num">{when(move || cluster.thinned().is_none(), move || text_of(family, text::family_use))}</span>
            <span class="spacer"></span>
            <FilterField hint="Find by ID or client" label="Find a lock by ID, client or session" focused=is_find_requested/>
        </header>
        {members(data)}
    }
    .into_any()
}

fn members(data: ListData<LockList>) -> AnyView {
    let ListData { view, query, .. } = data;
    let handle = ListHandle::new();

    let paths = view.select(|list: &LockList| -> Vec<ZnodePath> {
        list.rows.iter().map(|lock| lock.path.clone()).collect()
    });
    let ordered = handle.stable_order(paths, move || view.source());
    let shown = memo(move |_| ordered.read().keys.clone());

    let has_more = view.select(|list: &LockList| list.rows.len() < list.total as usize);
    load_near_end(data, handle, move || {
        has_more.get().then(|| shown.with(Vec::len))
    });

    let state = memo(move |_| {
        ListState::of(*view, paths.with(Vec::len)).filtered_if(!query.read().is_empty())
    });
    let unlisted = view.select(|list: &LockList| {
        let family = list.families.first();
        family.map_or(0, |family| family.locks.saturating_sub(list.total))
    });
    let has_unlisted = memo(move |_| query.read().is_empty() && unlisted.get() > 0);
    let unlisted_note = move || dynamic(move || footnote(text::unlisted_locks(unlisted.get())));

    let row = move |path, index| lock_row(view, path, index);
    let rows = move || match state.get() {
        ListState::Loading => untrack(|| loading_state(*view, 12)),
        ListState::Empty if has_unlisted.get() => ().into_any(),
        ListState::Empty => absence_note(text::NO_FAMILY_BODY),
        ListState::NoMatch => no_matches("q"),
        ListState::Rows => untrack(|| lock_table(handle, &SORTS, shown, row)),
    };

    view! { {dynamic(rows)} {truncation(data)} {when(move || has_unlisted.get(), unlisted_note)} }
        .into_any()
}
