//! The tree of znodes. Only visible rows are rendered.

pub(crate) mod compare;
mod create;
mod cursor;
mod directories;
mod facts;
mod file_field;
mod head;
mod menu;
mod node;
mod row;
mod saved;
pub(crate) mod search;
mod table;
pub(crate) mod transfer;
mod width;

use std::ops::Range;

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::tree::znode::ChildSort;

use self::create::create_dialog;
use self::cursor::{Cursor, row_path};
use self::directories::{Listing, OpenDirectories};
use self::facts::ProblemPaths;
use self::head::{head, listing_note, pane_menu};
use self::menu::{menu_button, menu_dialog};
use self::row::tree_row;
use self::saved::{record_visits, saved_paths};
use self::table::children_table;
use self::width::PaneWidth;
use crate::browser::{is_touch_screen, shows_panes_side_by_side};
use crate::components::{
    Lines, ListHandle, ListKind, Point, dynamic, loading_state_of, popup_menu_at, virtual_rows,
};
use crate::lists::{Row, TreeRows, parent_path};
use crate::pages::tree::node::{export_dialog, node_panel};
use crate::panels::selection::{SelectableRows, ZnodeSelection};
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, Stream};

const ORDERS: [UrlOption<ChildSort>; 7] = [
    UrlOption {
        value: ChildSort::Line,
        in_url: "",
        label: "Place in line, or name",
    },
    UrlOption {
        value: ChildSort::Name,
        in_url: "name",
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
    /// The menu of actions on the znode at this path. After a right click it opens at the pointer.
    Menu(String, Option<Point>),
    /// The menu of actions on the selected znodes.
    SelectionMenu(Option<Point>),
    /// The menu with the sort order and the links to pages about the whole tree.
    PaneMenu,
    /// The dialog that creates a znode in the directory at this path.
    Create(String),
    Export(ZnodePath),
}

/// The dialog or menu of the tree that is currently open.
type TreeDialogs = RwSignal<Option<TreeDialog>>;

#[derive(Clone, Copy)]
struct TreeState {
    directories: OpenDirectories,
    rows: Memo<TreeRows>,
    selected: Memo<Option<String>>,
    /// The directory whose children are filtered, or `None` while there is no filter.
    filtered: Memo<Option<String>>,
    /// The key of the only row in the tab order.
    tab_stop: Memo<String>,
    cursor: Cursor,
    sort: Memo<ChildSort>,
    problems: Memo<ProblemPaths>,
    dialogs: TreeDialogs,
    /// The rows whose box is checked.
    selection: ZnodeSelection,
    /// Whether all rows show their buttons, and not only the one under the pointer.
    shows_buttons: Memo<bool>,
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
    let order = sort_order();
    let directories = OpenDirectories::new(cluster, order.get_untracked());

    let linked = Memo::new(move |_| match router.route()?.page {
        Page::Tree(path) => path,
        _ => None,
    });
    // The root is not selected by default on a narrow screen, because its details would replace the
    // tree.
    let is_wide = follow_width();
    let selected = Memo::new(move |_| {
        linked
            .get()
            .or_else(|| is_wide.get().then(|| "/".to_owned()))
    });

    let handle = ListHandle::new();
    let rows = Memo::new(move |before| directories.rows(before));
    let cursor = Cursor::new(directories, rows, handle);
    let dialogs = TreeDialogs::new(None);

    // `filtered` is the directory that a filter would apply to, even while there is none. The field
    // of the same name in `TreeState` is set only while there is a filter.
    let filtered = filtered_directory(directories, selected);

    let listing = Memo::new(move |_| Listing {
        sort: order.get(),
        filtered: filtered.get(),
        query: name_filter(router),
    });

    let selection = ZnodeSelection::new();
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
        tab_stop: Memo::new(move |_| cursor.tab_stop()),
        cursor,
        sort: order,
        problems: ProblemPaths::follow(),
        dialogs,
        selection,
        shows_buttons: Memo::new(move |_| {
            selection.count() > 0 || !is_wide.get() || is_touch_screen()
        }),
    };

    provide_context(tree.selection);

    directories.open("/");
    Effect::new(move || {
        let listing = listing.get();
        untrack(|| directories.set_listing(listing));
    });

    follow_links(linked, cursor, directories);
    load_visible_rows(tree, handle);
    record_visits(tree);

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
        None => ().into_any(),
    };

    let dialog = move || {
        let dialog = dialogs.get()?;
        Some(untrack(|| dialog_view(dialogs, dialog)))
    };

    let width = PaneWidth::load();

    view! {
        <div class="split tree-split" class:open=move || linked.get().is_some()>
            <section class="page explorer" aria-label="Tree" style:width=move || width.css()>
                {head(tree, filtered)}
                {dynamic(move || listing_note(directories, &listing.read()))}
                {dynamic(list)}
                {saved_paths(tree)}
                {tree.selection.bar()}
                {width.splitter()}
            </section>
            <section class="page znode-pane" aria-label="Znode" tabindex="-1">{dynamic(panel)}</section>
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
        TreeDialog::PaneMenu => pane_menu(dialogs),
        TreeDialog::Create(parent) => create_dialog(dialogs, parent),
        TreeDialog::Export(path) => export_dialog(&path, close),
    }
}

/// Returns a memo that says whether the window is wide enough to show a znode beside the tree.
fn follow_width() -> Memo<bool> {
    let resized = Trigger::new();
    let listener = window_event_listener(leptos::ev::resize, move |_| resized.notify());
    on_cleanup(move || listener.remove());

    Memo::new(move |_| {
        resized.track();
        shows_panes_side_by_side()
    })
}

/// Returns the name filter from the URL. It is empty while the user types a path into the filter
/// field. Reactive.
fn name_filter(router: Router) -> String {
    match router.query("q").trim() {
        path if path.starts_with('/') => String::new(),
        filter => filter.to_owned(),
    }
}

/// Returns the sort order from the URL.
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

/// Returns the directory that the filter applies to: the selected znode, or its parent if it has no
/// children. The memo is `None` until that is known.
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
            Some(child) if child.num_children == 0 || child.left_out.is_some() => {
                parent_path(path).map(str::to_owned)
            }
            Some(_) => Some(path.to_owned()),
            // The filter may hide the selected znode itself. The previous directory is then kept.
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

/// Reveals the znode that the URL names. A lock or queue is also expanded if a link has led to it,
/// but not if its row was clicked.
fn follow_links(linked: Memo<Option<String>>, cursor: Cursor, directories: OpenDirectories) {
    let to_expand = RwSignal::new(None);
    Effect::new(move || {
        let path = linked.get();
        // After a click on a row, the cursor is already at that path. After a link, it is still
        // elsewhere.
        to_expand.set(path.clone().filter(|_| cursor.path.get_untracked() != path));
        cursor.reveal(path);
    });

    Effect::new(move || {
        let Some(path) = to_expand.get() else { return };
        if let Some(child) = directories.child(&path) {
            to_expand.set(None);
            if child.recipe.is_some() {
                untrack(|| directories.open(&path));
            }
        }
    });
}

fn load_visible_rows(tree: TreeState, handle: ListHandle) {
    let TreeState {
        directories, rows, ..
    } = tree;

    Effect::new(move || {
        // Nothing is loaded while the list is about to scroll. Loading the rows at its old position
        // would unload the row that is to be focused.
        if tree.cursor.is_travelling() {
            return;
        }

        for (path, visible) in rows.read().visible_children(handle.range.get()) {
            untrack(|| directories.follow(&path, &visible));
        }
    });
}

fn row_list(tree: TreeState, handle: ListHandle) -> AnyView {
    let count = Memo::new(move |_| tree.rows.with(TreeRows::len));
    let slice = move |range| tree.rows.read().rows(range).iter().map(Row::key).collect();

    let kind = ListKind {
        role: "tree",
        class: "t-tree",
        label: "Znodes",
        lines: Lines::Dense,
    };
    let row = move |key: String, index: Signal<usize>| tree_row(tree, key, index);
    let cursor = tree.cursor;

    let point_at_row = move |event: web_sys::PointerEvent| {
        let path = row_path(&event).filter(|_| event.pointer_type() == "mouse");
        tree.directories.point_at(path);
    };

    let stream = expect_context::<Stream>();
    let is_busy = Memo::new(move |_| {
        // Reading the clock repeats this check once a second.
        stream.clock.present();
        stream.is_busy()
    });

    view! {
        <div
            class="tree-rows"
            class:busy=is_busy
            on:focusin=move |event| cursor.note_focus(&event)
            on:keydown=move |event| cursor.handle_key(&event)
            on:pointerdown=move |_| cursor.stop()
            on:pointerover=point_at_row
            on:pointerleave=move |_| tree.directories.point_at(None)
        >
            {virtual_rows(handle, kind, ().into_any(), count, slice, row)}
            {cursor.typed_note()}
        </div>
    }
    .into_any()
}
