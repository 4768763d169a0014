//! The star that adds or removes the bookmark of a znode.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;

use crate::components::{Icon, icon, is_too_long};
use crate::state::SavedPaths;

/// Renders the star button for `path`. It renders nothing for a path that cannot be opened.
pub(crate) fn bookmark_button(path: &str) -> AnyView {
    let Some(path) = ZnodePath::parse(path).ok().filter(|_| !is_too_long(path)) else {
        return ().into_any();
    };

    let saved = expect_context::<SavedPaths>();
    let path = StoredValue::new(path);
    let is_bookmarked = Memo::new(move |_| saved.is_bookmarked(&path.read_value()));
    let toggle = move |_| saved.set_bookmark(&path.get_value(), !is_bookmarked.get_untracked());

    view! {
        <button
            type="button"
            class="icon-button bookmark-button"
            aria-label="Bookmark"
            aria-pressed=move || is_bookmarked.get().to_string()
            title=move || if is_bookmarked.get() { "Remove bookmark" } else { "Add bookmark" }
            data-testid="bookmark-button"
            on:click=toggle
        >
            {icon(Icon::STAR)}
        </button>
    }
    .into_any()
}
