//! The tree of znodes. Only visible rows are rendered.

mod create;
mod directories;
mod menu;
mod row;
mod table;

use std::ops::Range;

use leptos::prelude::*;
use zooscope_protocol::znode::ChildSort;
use zooscope_protocol::{ActionKind, ZnodePath};

use self::create::create_dialog;
use self::directories::{Listing, OpenDirectories};
use self::menu::{menu_button, menu_dialog};
use self::row::{focus_row, tree_row};
use self::table::children_table;
use crate::components::{
    FilterField, Icon, Lines, ListHandle, ListKind, Point, dynamic, empty_state, icon,
    loading_state_of, popup_menu_at, virtual_rows,
};
use crate::lists::{Row, TreeRows, parent_path};
use crate::pages::node::{export_dialog, node_panel};
use crate::pages::selection::{SelectableRows, ZnodeSelection};
use crate::pages::transfer::{TransferDraft, transfer_dialog};
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, capabilities};
use crate::text;

const ORDERS: [UrlOption<ChildSort>; 6] = [
    UrlOption {
        value: ChildSort::Name,
        in_url: "",
        label: "Name",
    },
    UrlOption {
        value: ChildSort::Number,
        in_url: "number",
        label: "Number",
    },
    UrlOption {
        value: ChildSort::Created,
        in_url: "created",
        label: "Newest",
    },
    UrlOption {
        value: ChildSort::Changed,
        in_url: "changed",
        label: "Last changed",
    },
    UrlOption {
        value: ChildSort::Size,
        in_url: "size",
        label: "Largest",
    },
    UrlOption {
        value: ChildSort::Descendants,
        in_url: "descendants",
        label: "Most znodes",
    },
];

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TreeDialog {
    /// The actions on the znode at a path. A right click opens it at the pointer.
    Menu(String, Option<Point>),
    /// The actions on the selected znodes.
    SelectionMenu(Option<Point>),
    /// A new znode in the directory at a path.
    Create(String),
    Export(ZnodePath),
    Transfer(TransferDraft),
}

/// The open dialog.
type TreeDialogs = RwSignal<Option<TreeDialog>>;

#[derive(Clone, Copy)]
struct TreeState {
    directories: OpenDirectories,
    rows: Memo<TreeRows>,
    selected: Memo<Option<String>>,
    /// The directory whose children a filter selects, while there is a filter.
    filtered: Memo<Option<String>>,
    /// The key of the only row in the tab order.
    tab_stop: Memo<String>,
    /// The path of the row to focus as soon as it is loaded.
    focus: RwSignal<Option<String>>,
    dialogs: TreeDialogs,
    /// The rows whose box is checked.
    selection: ZnodeSelection,
}

impl SelectableRows for Memo<TreeRows> {
    fn position(&self, path: &str) -> Option<usize> {
        self.read_untracked().position(path)
    }

    fn paths(&self, range: Range<usize>) -> Vec<String> {
        self.read_untracked()
            .rows(range)
            .iter()
            .filter_map(Row::path)
            .collect()
    }
}

#[component]
pub(crate) fn Tree() -> impl IntoView {
    let router = expect_context::<Router>();
    let cluster = router
        .route_untracked()
        .map(|route| route.cluster)
        .unwrap_or_default();
    let directories = OpenDirectories::new(cluster);

    let selected = Memo::new(move |_| match router.route()?.page {
        Page::Tree(path) => path,
        _ => None,
    });
    let handle = ListHandle::new();
    let rows = Memo::new(move |_| directories.rows());
    let dialogs = TreeDialogs::new(None);
    let tab_stop = Memo::new(move |_| tab_stop(&rows.read(), &selected.read(), handle));

    let order = sort_order();
    let filtered = filtered_directory(directories, selected);

    let listing = Memo::new(move |_| Listing {
        sort: order.get(),
        filtered: filtered.get(),
        query: router.query("q").trim().to_owned(),
    });

    let tree = TreeState {
        directories,
        rows,
        selected,
        filtered: Memo::new(move |_| {
            let filtered = filtered.get()?;
            if listing.read().query.is_empty() {
                return None;
            }

            Some(filtered)
        }),
        tab_stop,
        focus: RwSignal::new(None),
        dialogs,
        selection: ZnodeSelection::new(),
    };

    provide_context(tree.selection);

    directories.open("/");
    Effect::new(move || {
        let listing = listing.get();
        untrack(|| directories.set_listing(listing));
    });

    reveal_selected(tree, handle);
    load_visible_rows(tree, handle);

    let cluster = expect_context::<ClusterState>();
    let ready =
        Memo::new(move |_| !cluster.unavailable.get() && directories.with("/", |_| ()).is_some());

    let list = move || match ready.get() {
        true => untrack(|| row_list(tree, handle)),
        false => loading_state_of(move || directories.refusal(), 10),
    };

    let panel = move || match selected.get() {
        Some(path) => {
            let menu = TreeDialog::Menu(path.clone(), None);
            let menu_button = menu_button("0", move || dialogs.set(Some(menu.clone())));
            untrack(|| node_panel(path, menu_button, children_table))
        }
        None => empty_state(Icon::TREE, "No znode selected", text::CHOOSE_BODY),
    };

    let dialog = move || {
        let dialog = dialogs.get()?;
        Some(untrack(|| dialog_view(dialogs, dialog)))
    };

    view! {
        <div class="split tree-split" class:open=move || selected.get().is_some()>
            <section class="page" aria-label="Tree">
                {head(dialogs, filtered)}
                {dynamic(move || listing_note(directories, &listing.read()))}
                {dynamic(list)}
                {tree.selection.bar()}
            </section>
            <section class="page scrolls" aria-label="Znode">{dynamic(panel)}</section>
        </div>
        {dynamic(dialog)}
    }
}

pub(crate) fn dialog_view(dialogs: TreeDialogs, dialog: TreeDialog) -> AnyView {
    let close = move || dialogs.set(None);

    match dialog {
        TreeDialog::Menu(path, pointer) => menu_dialog(dialogs, path, pointer),
        TreeDialog::SelectionMenu(pointer) => {
            let choices = expect_context::<ZnodeSelection>().menu_choices(close);
            popup_menu_at(pointer, "Actions", "selection-menu", close, choices)
        }
        TreeDialog::Create(parent) => create_dialog(dialogs, parent),
        TreeDialog::Transfer(draft) => transfer_dialog(draft, close),
        TreeDialog::Export(path) => export_dialog(&path, close),
    }
}

fn head(dialogs: TreeDialogs, filtered: Memo<Option<String>>) -> AnyView {
    let router = expect_context::<Router>();
    let create = move |_| {
        let parent = filtered.get_untracked().unwrap_or_else(|| "/".to_owned());
        dialogs.set(Some(TreeDialog::Create(parent)));
    };

    let create_key = untrack(capabilities).actions.then_some("n");

    let import = move |_| {
        dialogs.set(Some(TreeDialog::Transfer(TransferDraft {
            kind: ActionKind::Import,
            from: None,
            to: String::new(),
        })));
    };

    let search = move || {
        router
            .link(Page::Search)
            .with("q", &router.query("q"))
            .href()
    };

    let order = sort_order();
    let option = move |UrlOption {
                           value,
                           in_url,
                           label,
                       }: UrlOption<ChildSort>| {
        view! { <option value=in_url prop:selected=move || order.get() == value>{label}</option> }
    };

    view! {
        <header class="page-head">
            <h1 class="page-title">"Tree"</h1>
            <span class="spacer"></span>
            <a class="button small" href=search data-testid="tree-search">"Search…"</a>
            <button type="button" class="button small live-only" data-testid="import-button" on:click=import>"Import…"</button>
            <button type="button" class="button small live-only" data-testid="create-button" data-key=create_key on:click=create>
                {icon(Icon::PLUS)} "New znode…"
            </button>
            <div class="tree-tools">
                <FilterField hint="Filter by name" label="Filter the children of the selected directory"/>
                <select
                    aria-label="Sort by"
                    title="Sort by"
                    data-testid="tree-sort"
                    on:change=move |event| router.set_query("sort", &event_target_value(&event))
                >
                    {ORDERS.map(option).into_iter().collect_view()}
                </select>
            </div>
        </header>
    }
    .into_any()
}

/// The order in the URL.
fn sort_order() -> Memo<ChildSort> {
    let router = expect_context::<Router>();
    Memo::new(move |_| router.option("sort", &ORDERS))
}

/// A selected znode with the directory that the filter applies to.
#[derive(PartialEq)]
struct FilterScope {
    selected: Option<String>,
    directory: Option<String>,
}

/// The selected znode, or its parent if it has no children. `None` until this is known.
fn filtered_directory(
    directories: OpenDirectories,
    selected: Memo<Option<String>>,
) -> Memo<Option<String>> {
    let router = expect_context::<Router>();
    let scope = Memo::new(move |before: Option<&FilterScope>| {
        let selected = selected.get();
        let Some(path) = selected.as_deref().filter(|path| *path != "/") else {
            let directory = Some("/".to_owned());
            return FilterScope {
                selected,
                directory,
            };
        };

        let directory = match directories.child(path) {
            Some(child) if child.num_children == 0 => parent_path(path).map(str::to_owned),
            Some(_) => Some(path.to_owned()),
            // The filter may hide the znode itself.
            None => before
                .filter(|before| before.selected == selected)
                .and_then(|before| before.directory.clone()),
        };

        FilterScope {
            selected,
            directory,
        }
    });

    let directory = Memo::new(move |_| scope.read().directory.clone());

    // The filter ends when another directory is selected.
    Effect::new(move |before: Option<Option<String>>| {
        let directory = directory.get();
        let before = before.flatten();
        if directory.is_some() && before.is_some() && directory != before {
            router.set_query("q", "");
        }
        directory.or(before)
    });

    directory
}

/// Reports the number of matches, and a fallback to sorting by name.
fn listing_note(directories: OpenDirectories, listing: &Listing) -> Option<AnyView> {
    let directory = listing.filtered.as_deref()?;
    let total = directories.with(directory, |list| list.total)?;

    let note = if !listing.query.is_empty() {
        let matches = text::many(u64::from(total), "match", "matches");
        format!("{matches} in {directory}")
    } else if total > ChildSort::MAX_CHILDREN && listing.sort != ChildSort::Name {
        text::SORTED_BY_NAME.to_owned()
    } else {
        return None;
    };

    Some(view! { <p class="tree-note soft" role="status">{note}</p> }.into_any())
}

/// Scrolls to the selected znode and focuses it, as soon as it is loaded.
fn reveal_selected(tree: TreeState, handle: ListHandle) {
    let TreeState {
        directories,
        rows,
        selected,
        focus,
        ..
    } = tree;

    Effect::new(move || {
        let path = selected.get();
        if let Some(path) = &path {
            untrack(|| directories.reveal(path));
        }
        focus.set(path);
    });

    Effect::new(move || {
        let Some(path) = focus.get() else { return };
        let Some(index) = rows.read().position(&path) else {
            return;
        };

        let is_rendered = handle.range.read().contains(&index);
        // The list can only scroll after the rows are rendered.
        request_animation_frame(move || {
            if !is_rendered {
                handle.reveal(index);
            } else if focus_row(&path) {
                let _ = focus.try_set(None);
            }
        });
    });
}

fn load_visible_rows(tree: TreeState, handle: ListHandle) {
    let TreeState {
        directories, rows, ..
    } = tree;

    Effect::new(move || {
        // The list is about to scroll. Loading the rows at its old position would unload the row to focus.
        let is_expected = |path: &String| directories.expects(path);
        if tree.focus.read().as_ref().is_some_and(is_expected) {
            return;
        }

        for (path, visible) in rows.read().visible_children(handle.range.get()) {
            untrack(|| directories.follow(&path, &visible));
        }
    });
}

/// The selected row or the first one. Falls back to a middle row if neither is rendered.
fn tab_stop(rows: &TreeRows, selected: &Option<String>, handle: ListHandle) -> String {
    let range = handle.range.get();
    let is_rendered = |path: &&str| {
        rows.position(path)
            .is_some_and(|index| range.contains(&index))
    };

    let path = selected
        .as_deref()
        .into_iter()
        .chain(["/"])
        .find(is_rendered);
    let middle = (range.start + range.end) / 2;
    let row = || rows.rows(middle..middle + 1).first().map(Row::key);
    path.map(str::to_owned).or_else(row).unwrap_or_default()
}

fn row_list(tree: TreeState, handle: ListHandle) -> AnyView {
    let count = Memo::new(move |_| tree.rows.with(TreeRows::len));
    let slice = move |range| tree.rows.read().rows(range).iter().map(Row::key).collect();

    let kind = ListKind {
        role: "tree",
        class: "t-tree",
        label: "Znodes",
        lines: Lines::One,
    };
    let row = move |key: String, index: Signal<usize>| tree_row(tree, key, index);
    virtual_rows(handle, kind, ().into_any(), count, slice, row).into_any()
}
