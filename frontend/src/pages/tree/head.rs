//! The title of the tree with its buttons, its filter and its menu.

use leptos::prelude::*;
use zooscope_protocol::tree::znode::ChildSort;
use zooscope_protocol::{ActionKind, without_trailing_slash};

use super::directories::{Listing, OpenDirectories};
use super::{ORDERS, TreeDialog, TreeDialogs, TreeState, sort_order};
use crate::browser::focus_clicked_button;
use crate::components::{FilterField, Icon, icon, icon_button, menu_choice, popup_menu};
use crate::format::visible_name;
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, Reviews, TransferDraft, capabilities};
use crate::text;

/// Renders the head of the tree. `directory` is the directory that the filter applies to.
pub(super) fn head(tree: TreeState, directory: Memo<Option<String>>) -> AnyView {
    let router = expect_context::<Router>();
    let dialogs = tree.dialogs;

    let create = move |_| {
        let parent = directory.get_untracked().unwrap_or_else(|| "/".to_owned());
        dialogs.set(Some(TreeDialog::Create(parent)));
    };
    let cluster = expect_context::<ClusterState>();
    let cannot_create = Memo::new(move |_| cluster.creation_disabled_reason());
    let create_key = untrack(capabilities).actions.then_some("n");

    let open_menu = move |event: web_sys::MouseEvent| {
        focus_clicked_button(&event);
        dialogs.set(Some(TreeDialog::PaneMenu));
    };
    let collapse = move || tree.directories.close_all();

    let open_path = Callback::new(move |typed: String| {
        let path = without_trailing_slash(&typed).to_owned();

        // If the znode is already open, the URL does not change, so its row must be revealed here.
        if tree.selected.get_untracked().as_ref() == Some(&path) {
            tree.cursor.reveal(Some(path.clone()));
        }
        router.set_query("q", "");
        router.open_beside(Page::Tree(Some(path)));
    });

    view! {
        <header class="explorer-head">
            <h1>"Tree"</h1>
            <button
                type="button"
                class="button small live-only"
                title=move || cannot_create.get().unwrap_or_else(|| "New znode".to_owned())
                prop:disabled=move || cannot_create.with(Option::is_some)
                data-testid="create-button"
                data-key=create_key
                on:click=create
            >
                {icon(Icon::PLUS)} "New…"
            </button>
            {icon_button("Collapse all", Icon::COLLAPSE, Some("tree-collapse"), collapse)}
            <button
                type="button"
                class="icon-button"
                aria-label="Search, import and sort"
                title="Search, import and sort"
                aria-haspopup="dialog"
                data-testid="tree-menu-button"
                on:click=open_menu
            >
                {icon(Icon::MORE)}
            </button>
        </header>
        <FilterField
            hint="Go to a path, or filter names"
            label="Go to a path, or filter the children of the selected directory"
            open_path
        />
    }
    .into_any()
}

/// Renders a note with the number of matches. It also says if the server had to fall back to
/// sorting by name.
pub(super) fn listing_note(directories: OpenDirectories, listing: &Listing) -> Option<AnyView> {
    let directory = listing.filtered.as_deref()?;
    let total = directories.with(directory, |list| list.total)?;

    let note = if !listing.query.is_empty() {
        let matches = text::many(u64::from(total), "match", "matches");
        format!("{matches} in {}", visible_name(directory))
    } else if total > ChildSort::MAX_CHILDREN
        && !matches!(listing.sort, ChildSort::Name | ChildSort::Line)
    {
        text::SORTED_BY_NAME.to_owned()
    } else {
        return None;
    };

    let search = (!listing.query.is_empty()).then(|| {
        let route = expect_context::<Router>().link(Page::Search);
        let href = route.with("q", &listing.query).href();
        view! { <a class="link" href=href data-testid="tree-search">"Search all names and data"</a> }
    });

    Some(
        view! { <p class="tree-note soft"><span role="status">{note}</span> {search}</p> }
            .into_any(),
    )
}

pub(super) fn pane_menu(dialogs: TreeDialogs) -> AnyView {
    let router = expect_context::<Router>();
    let reviews = expect_context::<Reviews>();
    let close = move || dialogs.set(None);
    let enabled = Memo::new(|_| None);
    let cluster = expect_context::<ClusterState>();
    let cannot_import = Memo::new(move |_| cluster.creation_disabled_reason());

    let open = move |page: Page| {
        move || {
            close();
            router.open_page(page.clone());
        }
    };
    let import = move || {
        close();
        reviews.open_transfer_next(TransferDraft::new(ActionKind::Import, None, String::new()));
    };

    let chosen = sort_order().get_untracked();
    let order_choice = move |order: UrlOption<ChildSort>| {
        let is_chosen = order.value == chosen;
        let in_url = order.in_url;
        let choose = move |_| {
            close();
            router.set_query("sort", in_url);
        };

        view! {
            <div class="item-choice">
                <button type="button" class="button" aria-pressed=is_chosen.to_string() data-sort=in_url on:click=choose>
                    {order.label} {is_chosen.then(|| icon(Icon::CHECK))}
                </button>
            </div>
        }
    };

    let choices = view! {
        {menu_choice("tree-search-page", "Search names and data", enabled, open(Page::Search))}
        {menu_choice("tree-compare-page", "Compare subtrees", enabled, open(Page::Compare))}
        <div class="live-only">{menu_choice("import-button", "Import…", cannot_import, import)}</div>
        <div class="sort-choices" role="group" aria-label="Sort by" data-testid="tree-sort">
            <p class="quiet">"Sort by"</p>
            {ORDERS.map(order_choice).into_iter().collect_view()}
        </div>
    };

    popup_menu("Tree", "tree-menu", close, choices.into_any())
}
