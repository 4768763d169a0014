//! The page of a family of locks: why it is slow, its waiting by key, and its members.
//!
//! A family is a set of locks whose paths match one pattern, such as `/locks/order-*`. Each of
//! those locks is called a key of the family.

use leptos::prelude::*;
use zooscope_protocol::stream::view::LockList;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{LockFamily, ZnodePath};

use super::rows::{pattern_text, table_view};
use super::summed_durations::profile_durations;
use super::table::{LockTable, SORTS, TableScope};
use super::waiting::{lock_figures, ranked_layers, waiting_notes};
use crate::components::{
    DetailState, FilterField, Icon, absence_state, dynamic, error_state, footnote, icon,
    loading_state, option_control, settings_button, span_control, text_of, when,
};
use crate::panels::comparison::comparison;
use crate::panels::explanation::{SlowStory, advice_note, slow_answer};
use crate::panels::list::{Row, use_list};
use crate::panels::profile::{Profile, ProfileChoice};
use crate::panels::waiting::{Drag, bar_note, selection_note, waiting_chart};
use crate::router::{Page, Router};
use crate::state::{CONTENTION_ROWS, ClusterState, views};
use crate::text;

pub(crate) fn family_page(pattern: String) -> AnyView {
    let router = expect_context::<Router>();
    let path = match ZnodePath::parse(&pattern) {
        Ok(path) => StoredValue::new(path),
        Err(error) => return error_state("This pattern is not a path", error.to_string()),
    };

    let sort = Memo::new(move |_| router.option("sort", &SORTS));
    let data = use_list(move |query, limit| views::Family {
        pattern: path.get_value(),
        query,
        // Keys that are not in the ranking come after it, sorted by their current waits and holds.
        sort: Some(sort.get())
            .filter(|it| *it != LockSort::Worst)
            .unwrap_or(LockSort::Waiting),
        limit,
    });
    let profile = Profile::follow(move || {
        Some(ProfileChoice {
            path: Some(path.get_value()),
            text: data.query.get(),
            limit: data.limit.get(),
            ..ProfileChoice::default()
        })
    });
    let table = LockTable::new(data, profile, sort, TableScope::Family);
    let family = data
        .view
        .select(|list: &LockList| list.families.first().cloned());

    // The recorded totals of a family remain after its locks are gone.
    let state = DetailState::follow(*data.view, family);
    let cluster = expect_context::<ClusterState>();
    let has_past = move || profile.with(|it| it.figures.acquisitions) > Some(0);
    let state = Memo::new(move |_| match state.get() {
        _ if profile.is_awaited.get() => DetailState::Loading,
        DetailState::Missing if has_past() || cluster.thinned().is_some() => DetailState::Found,
        state => state,
    });
    let body = move || match state.get() {
        DetailState::Loading => untrack(|| loading_state(*data.view, 12)),
        DetailState::Missing => absence_state(
            Icon::FAMILY,
            "No locks in this family",
            text::NO_FAMILY_BODY,
        ),
        DetailState::Found => untrack(|| family_body(family, table)),
    };

    view! {
        <section class="page locks-page family-page" aria-label="Family of locks" data-testid="family-page">
            <header class="page-head">
                <a class="family-back soft" href=router.live_href(Page::Locks) data-key="Escape">
                    "Locks" {icon(Icon::CHEVRON)}
                </a>
                <span class="mark">{icon(Icon::FAMILY)}</span>
                <h1 class="mono">{pattern_text(&pattern)}</h1>
                <span class="spacer"></span>
                {selection_note(profile)}
                {settings_button(&pattern)}
                {when(move || !router.is_rewound(), span_control)}
            </header>
            {dynamic(body)}
        </section>
    }
    .into_any()
}

fn family_body(family: Row<LockFamily>, table: LockTable) -> AnyView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();
    let LockTable { data, profile, .. } = table;

    let story = SlowStory::follow(profile);
    let answer = move || view! { <div class="family-answer">{slow_answer(story)}</div> };
    let layers = ranked_layers(profile, table.ranking, table.is_read);

    let is_find_requested = !router.query("find").is_empty();
    let unlisted = data.view.select(|list: &LockList| {
        let family = list.families.first();
        family.map_or(0, |family| family.locks.saturating_sub(list.total))
    });
    let has_unlisted = move || data.query.read().is_empty() && unlisted.get() > 0;
    let unlisted_note = move || dynamic(move || footnote(text::unlisted_locks(unlisted.get())));

    view! {
        {when(move || story.read().is_some(), answer)}
        <section class="panel waiting-panel" aria-label="Waiting clients">
            <header class="panel-head">
                <h2>"Waiting clients"</h2>
                {bar_note(profile)}
                <span class="spacer"></span>
                {option_control("Colours", "by", &CONTENTION_ROWS)}
            </header>
            <div class="waiting-body with-side">{waiting_chart(profile, "Waiting clients", layers, Drag::Zooms, None)} {comparison(profile, lock_figures)}</div>
            {advice_note(profile, story)}
            {waiting_notes(profile)}
        </section>
        <header class="members-head">
            <h2>"Locks"</h2>
            <span class="soft num">{when(move || cluster.thinned().is_none(), move || text_of(family, text::family_use))}</span>
            <span class="spacer"></span>
            <FilterField hint="Find by ID or client" label="Find a lock by ID, client or session" focused=is_find_requested/>
        </header>
        {table_view(table)}
        {when(has_unlisted, unlisted_note)}
        {profile_durations(profile)}
    }
    .into_any()
}
