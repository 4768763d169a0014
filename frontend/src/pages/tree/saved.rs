//! The bookmarks and recent paths. They are below the tree, so that a new entry does not move its
//! rows.

use leptos::prelude::*;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::TreeState;
use crate::components::{Icon, dynamic, icon, is_too_long, keyed_rows, when};
use crate::format::visible_name;
use crate::lists::Visit;
use crate::router::{Page, Router};
use crate::state::{SavedPaths, Stream, browser_time_ms};
use crate::text;

const RECENT_ROWS: usize = 2;

/// Adds the selected znode to the recent paths, once it is known to exist.
pub(super) fn record_visits(tree: TreeState) {
    let router = expect_context::<Router>();
    let saved = expect_context::<SavedPaths>();
    let cluster = untrack(|| router.cluster());

    let visited = Memo::new(move |_| {
        let path = tree.selected.get()?;
        let exists = router.cluster() == cluster && tree.directories.child(&path).is_some();
        (exists && saved.is_ready() && !is_too_long(&path)).then_some(path)
    });

    // The last recorded path is remembered, because the row is unloaded and loaded again while the
    // user scrolls.
    Effect::new(move |recorded: Option<Option<String>>| {
        let recorded = recorded.flatten();
        let Some(path) = visited.get() else {
            return recorded;
        };

        if recorded.as_ref() != Some(&path)
            && let Ok(path) = ZnodePath::parse(&path)
        {
            untrack(|| saved.visit(path));
        }
        Some(path)
    });
}

pub(super) fn saved_paths(tree: TreeState) -> AnyView {
    let saved = expect_context::<SavedPaths>();
    let bookmarks = Memo::new(move |_| saved.bookmarks());
    let bookmark = move |path: ZnodePath, _| path_row(tree, &path, None);

    // The list is frozen while the pointer is over it, so that its entries don't move.
    let is_pointed_at = RwSignal::new(false);
    let recent = Memo::new(move |before: Option<&Vec<Visit>>| match before {
        Some(before) if is_pointed_at.get() && !before.is_empty() => before.clone(),
        _ => {
            // The guard above is not evaluated in the first run, so the signal must be tracked here
            // too.
            is_pointed_at.track();
            saved.recent(RECENT_ROWS)
        }
    });
    let recent_keys = move || {
        let visits = recent.get().into_iter();
        visits
            .map(|visit| (visit.path, visit.at))
            .collect::<Vec<_>>()
    };
    let visit = move |(path, at): (ZnodePath, Timestamp), _| path_row(tree, &path, Some(at));

    let bookmark_list = move || {
        view! {
            <h2>"Bookmarks"</h2>
            <ul class="bookmarks" data-testid="bookmarks">{keyed_rows(move || bookmarks.get(), bookmark)}</ul>
        }
    };
    let recent_list = move || {
        view! {
            <h2>"Recent"</h2>
            <ul
                data-testid="recent-paths"
                on:pointerenter=move |event: web_sys::PointerEvent| is_pointed_at.set(event.pointer_type() == "mouse")
                on:pointerleave=move |_| _ = is_pointed_at.try_set(false)
            >
                {keyed_rows(recent_keys, visit)}
            </ul>
        }
    };

    let has_bookmarks = move || !bookmarks.read().is_empty();
    let has_recent = move || !recent.read().is_empty();
    let lists = move || {
        view! {
            <nav class="saved-paths" aria-label="Bookmarks and recent paths">
                {when(has_bookmarks, bookmark_list)} {when(has_recent, recent_list)}
            </nav>
        }
    };
    when(move || has_bookmarks() || has_recent(), lists).into_any()
}

/// Renders the row of a bookmark, or of a recent path if `visited_at` is given.
fn path_row(tree: TreeState, path: &ZnodePath, visited_at: Option<Timestamp>) -> AnyView {
    let router = expect_context::<Router>();
    let clock = expect_context::<Stream>().clock;

    let shown = visible_name(path.as_str());
    let (directory, name) = shown.split_at(shown.rfind('/').map_or(0, |slash| slash + 1));
    let (directory, name) = (directory.to_owned(), name.to_owned());

    let age = visited_at.map(|at| {
        let age = Memo::new(move |_| {
            // The clock is read only to update the age once a second. Visits are stamped with the
            // browser's time.
            clock.present();
            text::visit_age(browser_time_ms().saturating_sub(at.0))
        });
        view! { <span class="fact">{dynamic(move || age.get())}</span> }
    });

    let path = StoredValue::new(path.to_string());
    let href = move || {
        let route = router.link(Page::Tree(Some(path.get_value())));
        route.with("sort", &router.query("sort")).href()
    };

    // If the znode is already open, the URL does not change, so its row must be revealed here.
    let reveal = move |_| {
        if tree.selected.get_untracked() == Some(path.get_value()) {
            tree.cursor.reveal(Some(path.get_value()));
        }
    };

    let is_bookmark = visited_at.is_none();
    view! {
        <li>
            <a class="saved-path" class:bookmark=is_bookmark href=href title=shown data-path=path.get_value() on:click=reveal>
                {icon(if is_bookmark { Icon::STAR } else { Icon::EVENTS })}
                <span class="path mono"><span class="path-head">{directory}</span><span class="path-tail">{name}</span></span>
                {age}
            </a>
        </li>
    }
    .into_any()
}
