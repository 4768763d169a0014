//! The search for znodes by name, data and other properties.

use std::ops::Range;
use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::tree::search::{Excerpt, SearchMatch};

use crate::components::{
    FilterField, Icon, Lines, ListHandle, ListKind, absence_note, absence_state, age, button,
    dynamic, focus_next_row, path_text, prose, skeleton, slice_rows, virtual_rows, when,
};
use crate::format::format_size;
use crate::panels::files::deletions::found_deletions;
use crate::panels::list::{Column, cells, column_titles, row_attributes};
use crate::panels::selection::{SelectableRows, ZnodeSelection};
use crate::router::{Page, Router};
use crate::state::{Reviews, ZnodeSearch};
use crate::text;

/// The search pauses after this many matches.
const PAGE_SIZE: usize = 100;

const TERMS: [(&str, &str); 16] = [
    ("timeout", "Name or data contains the word"),
    (
        "prod payment pool",
        "Name or data has one word, and the path may have the others",
    ),
    ("gateway/datasource", "The path contains this part"),
    ("\"max size\"", "Name or data contains the phrase"),
    (
        r"/node-\d+/",
        "Name or data matches the regular expression, in any case",
    ),
    ("name:lock", "Name contains the word"),
    ("data:10.0.0.7", "Data contains the word"),
    ("pool.size>10", "A field of JSON has such a value"),
    ("path:/app/**", "At or below the path"),
    ("size:>100k", "More than 100 kB of data"),
    ("children:>1000", "More than 1000 children"),
    ("below:>10000", "More than 10000 znodes below it"),
    ("older:30d", "Data last changed more than 30 days ago"),
    ("newer:1h", "Data changed in the last hour"),
    ("ephemeral", "Owned by a session"),
    ("owner:0x…", "Owned by this session"),
];

const COLUMNS: &[Column<Arc<SearchMatch>>] = &[
    Column::new("c-path mono", "Path", |found| match_path(&found)),
    Column::new("c-data mono soft fill", "Data", |found| {
        found.data.as_ref().map(excerpt).into_any()
    }),
    Column::new("c-size num right quiet", "Size", |found| {
        // Znodes without a stat have neither a time nor a size.
        let is_known = found.changed.0 > 0 || found.size > 0;
        is_known
            .then(|| format_size(u64::try_from(found.size).unwrap_or(0)))
            .into_any()
    }),
    Column::new("c-changed num right quiet", "Changed", |found| {
        // ZooKeeper's built-in znodes have no modification time.
        (found.changed.0 > 0)
            .then(|| view! { {age(found.changed)} " ago" })
            .into_any()
    }),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    NoQuery,
    Searching,
    NoMatch,
    Rows,
}

impl SelectableRows for ZnodeSearch {
    fn position(&self, path: &str) -> Option<usize> {
        let found = self.found.read_untracked();
        found
            .items
            .iter()
            .position(|found| found.path.as_str() == path)
    }

    fn paths(&self, range: Range<usize>) -> Vec<String> {
        let found = self.found.read_untracked();
        let matches = found.items.get(range).unwrap_or_default();
        matches.iter().map(|found| found.path.to_string()).collect()
    }
}

#[component]
pub(crate) fn Search() -> impl IntoView {
    let router = expect_context::<Router>();
    let search = ZnodeSearch::follow(move || router.query("q"), PAGE_SIZE);
    let found = search.found;
    let handle = ListHandle::new();
    let count = Memo::new(move |_| found.with(|found| found.items.len()));

    // The selection is cleared when the query changes, because the new results might hide selected
    // rows.
    let selection = ZnodeSelection::new();
    let query = Memo::new(move |_| router.query("q"));
    Effect::new(move || {
        query.with(|_| ());
        selection.clear();
    });

    expect_context::<Reviews>().after_job(move || {
        if !query.read().trim().is_empty() {
            search.refresh();
        }
    });

    let state = Memo::new(move |_| match count.get() {
        0 if search.is_running() => State::Searching,
        0 if found.with(|found| found.searched == 0) => State::NoQuery,
        0 => State::NoMatch,
        _ => State::Rows,
    });

    let list = move || match state.get() {
        State::NoQuery => terms(),
        State::Searching => skeleton(12),
        State::NoMatch if search.deleted.value(Vec::is_empty) == Some(false) => {
            absence_note("No znode of this moment matches.")
        }
        State::NoMatch => {
            let searched = found.with_untracked(text::search_progress);
            view! { {absence_state(Icon::SEARCH, "No results", searched)} {terms()} }.into_any()
        }
        State::Rows => {
            let kind = ListKind {
                role: "grid",
                class: "t-search",
                label: "Matches",
                lines: Lines::ByWidth,
            };
            let slice = move |range| found.with(|found| slice_rows(&found.items, range));
            let row = move |found, index| row(search, selection, found, index);
            virtual_rows(handle, kind, column_titles(COLUMNS), count, slice, row).into_any()
        }
    };

    let progress = move || {
        let is_shown = matches!(state.get(), State::Searching | State::Rows);
        found.with(|found| (is_shown && found.searched > 0).then(|| text::search_progress(found)))
    };

    let error = move || {
        search.error.get().map(
            |error| view! { <p class="footnote warn" role="alert" data-testid="search-error">{prose(&error)}</p> },
        )
    };

    let not_searched = Memo::new(move |_| found.with(text::not_searched));
    let left_out_note = move || {
        let note = prose(&not_searched.get()?);
        Some(
            view! { <p class="footnote warn" role="status" data-testid="search-left-out">{note}</p> },
        )
    };

    let continue_button =
        move || button("search-on", "Search the rest", move || search.load_more());

    let truncated = Memo::new(move |_| found.with(|found| found.truncated));
    // The button stays while the search starts again, so that it keeps the focus.
    let has_large_znodes = move || search.all_data.get() || truncated.get() > 0;

    view! {
        <section
            class="page"
            class:scrolls=move || state.get() != State::Rows
            aria-label="Search"
            data-testid="search-page"
            on:keydown=handle_arrow
        >
            <header class="page-head search-head">
                <h1 class="page-title">"Search"</h1>
                <FilterField hint="Names and data" label="Search names and data of all znodes" focused=true path_terms=true/>
                <span class="soft num" role="status" data-testid="search-progress">{dynamic(progress)}</span>
                {when(move || search.can_continue.get(), continue_button)}
                {when(has_large_znodes, move || all_data_button(search, truncated))}
            </header>
            {dynamic(error)}
            {dynamic(left_out_note)}
            {found_deletions(search.deleted)}
            {dynamic(list)}
            {selection.bar()}
            {dynamic(move || has_large_znodes().then(|| large_znodes_note(truncated.get())))}
        </section>
    }
}

/// Renders the button that searches all data of large znodes. `truncated` is the number of znodes
/// that were not searched completely.
fn all_data_button(search: ZnodeSearch, truncated: Memo<u64>) -> impl IntoView {
    view! {
        <button
            type="button"
            class="button"
            class:pressed=move || search.all_data.get()
            data-testid="search-all-data"
            aria-pressed=move || search.all_data.get().to_string()
            on:click=move |_| search.toggle_all_data()
        >
            {dynamic(move || text::search_all_data(truncated.get()))}
        </button>
    }
}

fn large_znodes_note(truncated: u64) -> impl IntoView {
    let partly_searched = (truncated > 0).then(|| text::partly_searched(truncated));
    view! { <p class="footnote">{partly_searched} " " {text::ALL_DATA_LIMITS}</p> }
}

fn handle_arrow(event: web_sys::KeyboardEvent) {
    let is_handled = match event.key().as_str() {
        "ArrowDown" => focus_next_row(true),
        "ArrowUp" => focus_next_row(false),
        _ => false,
    };

    if is_handled {
        event.prevent_default();
    }
}

fn terms() -> AnyView {
    let term = |(term, meaning): (&'static str, &'static str)| view! { <dt><code>{term}</code></dt><dd>{meaning}</dd> };

    view! {
        <div class="body search-terms">
            <dl>{TERMS.map(term)}</dl>
            <p class="footnote">{text::SEARCH_LIMITS}</p>
        </div>
    }
    .into_any()
}

fn row(
    search: ZnodeSearch,
    selection: ZnodeSelection,
    found: SearchMatch,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let path = StoredValue::new(found.path.to_string());
    let open = move || router.open_page(Page::Tree(Some(path.get_value())));
    let handle_key = move |event| {
        selection.handle_key(&event, &path.get_value(), &search);
    };

    view! {
        <div class="row" {..row_attributes("search-row", index, open)} data-path=path.get_value() on:keydown=handle_key>
            <span class="c-mark" role="gridcell">{selection.check_box(path.get_value(), search)}</span>
            {cells(COLUMNS, Arc::new(found))}
        </div>
    }
    .into_any()
}

/// Renders the path of a result. Its name is highlighted if it matches the query.
fn match_path(found: &SearchMatch) -> AnyView {
    let path = found.path.as_str();
    let Some(name) = &found.name else {
        return path_text(path).into_any();
    };

    let parent = path
        .strip_suffix(found.path.name())
        .unwrap_or_default()
        .to_owned();

    view! {
        <span class="path" title=path.to_owned()>
            <span class="path-head">{parent}</span>
            <span class="path-tail">{excerpt(name)}</span>
        </span>
    }
    .into_any()
}

pub(crate) fn excerpt(excerpt: &Excerpt) -> impl IntoView + use<> {
    let Excerpt {
        before,
        matched,
        after,
    } = excerpt.clone();
    view! { {before} <mark>{matched}</mark> {after} }
}
