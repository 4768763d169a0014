//! One row of the tree.

use leptos::attr::custom::custom_attribute;
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use zooscope_protocol::Child;

use super::menu::menu_button;
use super::{TreeDialog, TreeState};
use crate::browser::{set_focus, sibling};
use crate::components::{
    Icon, Point, application_chip, dynamic, highlight_class, icon, is_too_long, latest, locked_chip,
};
use crate::format::{format_size, readable_name, recipe_title, short_session, visible_name};
use crate::lists::{ancestors, parent_path};
use crate::router::{Page, Router};
use crate::text;

#[derive(Clone, Copy)]
struct TreeRow {
    router: Router,
    tree: TreeState,
    path: StoredValue<String>,
    is_open: Memo<bool>,
    has_children: Memo<bool>,
}

impl TreeRow {
    fn new(tree: TreeState, path: StoredValue<String>, child: Memo<Option<Child>>) -> Self {
        let is_root = *path.read_value() == "/";
        let can_open = !is_too_long(&path.read_value());
        let is_open = Memo::new(move |_| tree.directories.is_open(&path.read_value()));

        let has_children = Memo::new(move |_| {
            let is_parent = |child: &Child| can_open && child.num_children > 0;
            is_root || is_open.get() || child.read().as_ref().is_some_and(is_parent)
        });

        Self {
            router: expect_context(),
            tree,
            path,
            is_open,
            has_children,
        }
    }

    fn toggle(self) {
        let path = self.path.get_value();

        if self.is_open.get_untracked() {
            self.tree.directories.close(&path);
        } else {
            self.tree.directories.open(&path);
        }
    }

    fn choose(self) {
        self.router
            .open_beside(Page::Tree(Some(self.path.get_value())));
    }

    fn open_menu(self, pointer: Option<Point>) {
        let path = self.path.get_value();

        // The focus returns to the row.
        focus_row(&path);
        self.tree.dialogs.set(Some(TreeDialog::Menu(path, pointer)));
    }

    /// The menu of a row that is selected with others is about all of them.
    fn open_context_menu(self, pointer: Option<Point>) {
        let path = self.path.get_value();
        let selection = self.tree.selection;
        if !untrack(|| selection.count() > 1 && selection.contains(&path)) {
            return self.open_menu(pointer);
        }

        focus_row(&path);
        self.tree
            .dialogs
            .set(Some(TreeDialog::SelectionMenu(pointer)));
    }

    fn handle_key(self, event: &web_sys::KeyboardEvent) {
        let TreeState {
            selection, rows, ..
        } = self.tree;
        if selection.handle_key(event, &self.path.get_value(), &rows) {
            return;
        }

        let is_open = self.is_open.get_untracked();
        let parent = || parent_path(&self.path.read_value()).map(str::to_owned);

        match event.key().as_str() {
            "ArrowDown" => focus_beside(event, true),
            "ArrowUp" => focus_beside(event, false),
            "ArrowRight" if is_open => focus_beside(event, true),
            "ArrowRight" if self.has_children.get_untracked() => self.toggle(),
            "ArrowLeft" if is_open => self.toggle(),
            "ArrowLeft" => self.tree.focus.set(parent()),
            "Home" => self.tree.focus.set(Some("/".to_owned())),
            "Enter" | " " => self.choose(),
            "ContextMenu" => self.open_context_menu(None),
            "F10" if event.shift_key() => self.open_context_menu(None),
            _ => return,
        }

        event.prevent_default();
        event.stop_propagation();
    }
}

/// The place of a row in its directory, for screen readers.
#[derive(Clone, Copy, Default, PartialEq)]
struct Position {
    /// From 1.
    number: usize,
    siblings: usize,
}

/// `index` is its position in the list.
pub(super) fn tree_row(tree: TreeState, key: String, index: Signal<usize>) -> AnyView {
    let path = StoredValue::new(key.clone());
    let tabindex = move || {
        if *tree.tab_stop.read() == *path.read_value() {
            "0"
        } else {
            "-1"
        }
    };

    // The key of a row that is not loaded yet has a character that no path has.
    if key.contains('\0') {
        return view! {
            <div class="row" role="treeitem" aria-busy="true" aria-label="Loading" tabindex=tabindex data-row="">
                <span class="bone"></span>
            </div>
        }
        .into_any();
    }

    let depth = ancestors(&key).len();
    let name = key
        .rsplit('/')
        .next()
        .filter(|name| !name.is_empty())
        .map_or_else(|| "/".to_owned(), readable_name);

    let position = Memo::new(move |_| {
        let row = tree.rows.read().rows(index.get()..index.get() + 1).pop();
        let position = row.map(|row| Position {
            number: row.index + 1,
            siblings: row.siblings,
        });
        position.unwrap_or_default()
    });

    let child = latest(move || tree.directories.child(&path.read_value()));
    let row = TreeRow::new(tree, path, child);
    let TreeRow {
        is_open,
        has_children,
        ..
    } = row;
    let is_chosen = Memo::new(move |_| tree.selected.read().as_ref() == Some(&*path.read_value()));

    let is_match = move || {
        let filtered = tree.filtered.read();
        filtered.is_some() && filtered.as_deref() == parent_path(&path.read_value())
    };

    // The sizes of directories change constantly.
    let own_state = Memo::new(move |_| {
        child
            .read()
            .as_ref()
            .map(|child| (child.czxid, child.version, child.num_children))
    });
    let highlight = highlight_class(move || own_state.track());

    let press_arrow = move |event: web_sys::MouseEvent| {
        if has_children.get_untracked() {
            event.stop_propagation();
            row.toggle();
        }
    };

    let open_context_menu = move |event: web_sys::MouseEvent| {
        event.prevent_default();
        row.open_context_menu(Some(Point::of(&event)));
    };
    let check_box = (depth > 0).then(|| tree.selection.check_box(key.clone(), tree.rows));

    // Leptos has no method for this attribute.
    let level = custom_attribute("aria-level", (depth + 1).to_string());

    view! {
        <div
            class="row"
            class:chosen=is_chosen
            role="treeitem"
            {..level}
            tabindex=tabindex
            data-row=""
            data-match=is_match
            data-testid="tree-row"
            data-path=key
            aria-setsize=move || position.get().siblings.to_string()
            aria-posinset=move || position.get().number.to_string()
            aria-expanded=move || has_children.get().then(|| is_open.get().to_string())
            aria-selected=move || is_chosen.get().to_string()
            on:click=move |_| row.choose()
            on:keydown=move |event| row.handle_key(&event)
            on:contextmenu=open_context_menu
        >
            <span class="c-mark">{check_box}</span>
            <span class="indent" style:width=format!("{}px", depth * 18)></span>
            <span class="twist" class:open=is_open aria-hidden="true" on:click=press_arrow>
                {dynamic(move || has_children.get().then(|| icon(Icon::CHEVRON)))}
            </span>
            <span class=move || format!("name mono {}", highlight()) title=visible_name(&path.read_value())>{name}</span>
            {dynamic(move || child.read().as_ref().map(chips))}
            <span class="spacer"></span>
            {dynamic(move || child.read().as_ref().map(sizes))}
            {menu_button("-1", move || row.open_menu(None))}
        </div>
    }
    .into_any()
}

fn chips(child: &Child) -> AnyView {
    let owner = child.session.map(|session| {
        view! { <span class="chip" title=session.to_string()>"ephemeral " {short_session(session)}</span> }
    });
    let refused = (!child.readable).then(locked_chip);
    let recipe = child.recipe.as_ref().map(|recipe| {
        view! { <span class="chip accent" title=recipe.to_string()>{recipe_title(recipe, "recipe")}</span> }
    });
    view! { {application_chip(child.application.as_deref())} {recipe} {owner} {refused} }.into_any()
}

fn sizes(child: &Child) -> AnyView {
    let znodes = (child.descendants > 0).then(|| text::many(child.descendants, "znode", "znodes"));
    let bytes = (child.subtree_bytes > 0).then(|| format_size(child.subtree_bytes));
    view! { <span class="num quiet count">{znodes}</span> <span class="num quiet bytes">{bytes}</span> }
        .into_any()
}

fn focus_beside(event: &web_sys::KeyboardEvent, forward: bool) {
    set_focus(
        event
            .current_target()
            .and_then(|row| sibling(row.dyn_ref()?, forward)),
    );
}

/// Returns whether the row is rendered.
pub(super) fn focus_row(path: &str) -> bool {
    let Ok(rows) = document().query_selector_all("[role=treeitem]") else {
        return false;
    };
    let row = (0..rows.length())
        .filter_map(|index| rows.item(index)?.dyn_into::<web_sys::HtmlElement>().ok())
        .find(|row| row.get_attribute("data-path").as_deref() == Some(path));
    row.is_some_and(|row| row.focus().is_ok())
}
