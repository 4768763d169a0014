//! One row of the tree.

use std::ops::Range;

use leptos::attr::custom::custom_attribute;
use leptos::prelude::*;
use zooscope_protocol::{Child, ZnodePath};

use super::cursor::focus_row;
use super::facts::{Fact, RowContext, Symbol};
use super::menu::menu_button;
use super::{TreeDialog, TreeState};
use crate::browser::{has_modifier, shows_panes_side_by_side};
use crate::components::{Icon, Point, dynamic, icon, is_too_long, latest, name_text, when};
use crate::format::{readable_name, visible_name};
use crate::lists::{Absence, ancestors, parent_path};
use crate::router::{Page, Router};
use crate::state::{Drafts, Stream, shows_files};

/// The range of ages in which a row mentions its last change. The page's clock moves only once a
/// second, so an age may be negative.
const RECENT_AGES_MS: Range<i64> = -2_000..30_000;
/// How long a row is highlighted after a change.
const FRESH_MS: u64 = 5_000;
/// The indentation of each level, in pixels. It must match the style sheet.
const INDENT: usize = 16;
/// The length of the counter that ZooKeeper appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

#[derive(Clone, Copy)]
struct TreeRow {
    router: Router,
    tree: TreeState,
    path: StoredValue<String>,
    is_open: Memo<bool>,
    has_children: Memo<bool>,
    absence: Memo<Option<Absence>>,
}

impl TreeRow {
    fn new(tree: TreeState, path: StoredValue<String>, child: Memo<Option<Child>>) -> Self {
        let can_open = !is_too_long(&path.read_value());
        let is_left_out = move || {
            child
                .read()
                .as_ref()
                .is_some_and(|child| child.left_out.is_some())
        };
        let is_open =
            Memo::new(move |_| tree.directories.is_open(&path.read_value()) && !is_left_out());

        let has_children = Memo::new(move |_| {
            let is_parent =
                |child: &Child| can_open && child.num_children > 0 && child.left_out.is_none();
            is_open.get() || child.read().as_ref().is_some_and(is_parent)
        });

        Self {
            router: expect_context(),
            tree,
            path,
            is_open,
            has_children,
            absence: Memo::new(move |_| tree.rows.read().absence(&path.read_value())),
        }
    }

    fn is_root(self) -> bool {
        *self.path.read_value() == "/"
    }

    fn is_deleted(self) -> bool {
        matches!(self.absence.get(), Some(Absence::Deleted { .. }))
    }

    /// Opens or closes the row's directory. The root always stays open.
    fn toggle(self) {
        if self.is_root() {
            return;
        }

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

    /// Selects the znode, and opens its folder. An open folder is closed only if its znode was
    /// already selected.
    fn activate(self) {
        let is_chosen = self.tree.selected.get_untracked() == Some(self.path.get_value());
        if self.has_children.get_untracked() && (is_chosen || !self.is_open.get_untracked()) {
            self.toggle();
        }

        self.choose();
    }

    fn handle_click(self, event: &web_sys::MouseEvent) {
        if self.has_children.get_untracked() && !shows_panes_side_by_side() {
            // On a narrow screen the details would replace the tree, so a click only opens or
            // closes the folder. The details have their own button.
            self.toggle();
        } else if event.detail() <= 1 {
            // The second click of a double click is ignored, because it would close the folder
            // again.
            self.activate();
        }
    }

    fn open_menu(self, pointer: Option<Point>) {
        let path = self.path.get_value();

        // The row is focused first, so that the focus returns to it when the menu closes.
        focus_row(&path);
        self.tree.dialogs.set(Some(TreeDialog::Menu(path, pointer)));
    }

    /// Opens the context menu. If the row is one of several selected rows, the menu applies to all
    /// of them.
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
            selection,
            rows,
            cursor,
            ..
        } = self.tree;
        let path = self.path.get_value();
        let is_open = self.is_open.get_untracked();

        // The row handles only a few keys. Letters and all other keys are left to the cursor.
        match event.key().as_str() {
            // Alt with an arrow goes back and forward in the browser.
            _ if has_modifier(event) => return,
            "Delete" if self.is_root() && untrack(|| selection.count()) == 0 => return,
            "Delete" | "Escape" => {
                selection.handle_key(event, &path, &rows);
                return;
            }
            " " => selection.select(&path, event.shift_key(), &rows),
            "ArrowRight" if is_open => return,
            "ArrowRight" if self.has_children.get_untracked() => self.toggle(),
            "ArrowRight" => {}
            "ArrowLeft" if is_open => self.toggle(),
            "ArrowLeft" => cursor.move_to(parent_path(&path).unwrap_or("/")),
            "Enter" => self.activate(),
            "ContextMenu" => self.open_context_menu(None),
            "F10" if event.shift_key() => self.open_context_menu(None),
            _ => return,
        }

        cursor.end_typing();
        event.prevent_default();
        event.stop_propagation();
    }
}

/// The place of a row in its directory, for screen readers.
#[derive(Clone, Copy, Default, PartialEq)]
struct Position {
    /// The position among its siblings, counted from 1.
    number: usize,
    siblings: usize,
}

/// Renders one row of the tree. `index` is the row's position in the list.
pub(super) fn tree_row(tree: TreeState, key: String, index: Signal<usize>) -> AnyView {
    let path = StoredValue::new(key.clone());
    let tabindex = move || {
        if *tree.tab_stop.read() == *path.read_value() {
            "0"
        } else {
            "-1"
        }
    };

    // A row that is not loaded yet has a `\0` in its key, which no path contains.
    if key.contains('\0') {
        return view! {
            <div class="row" role="treeitem" aria-busy="true" aria-label="Loading" tabindex=tabindex data-row="">
                <span class="bone"></span>
            </div>
        }
        .into_any();
    }

    let depth = ancestors(&key).len();
    let name = match depth {
        0 => key.clone(),
        _ => readable_name(key.rsplit('/').next().unwrap_or_default()),
    };

    let position = Memo::new(move |_| {
        let position = tree.rows.read().get(index.get()).map(|row| Position {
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
    let age_ms = follow_age(row, child);
    let is_fresh = Memo::new(move |_| age_ms.get().is_some_and(|age| age < FRESH_MS));

    let is_match = move || {
        let filtered = tree.filtered.read();
        filtered.is_some() && filtered.as_deref() == parent_path(&path.read_value())
    };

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

    // The buttons are created only once the row was hovered. Hidden buttons would make up nearly
    // half of the elements that scrolling creates.
    let was_hovered = RwSignal::new(false);
    let has_buttons = move || was_hovered.get() || tree.shows_buttons.get();

    // Leptos has no method for this attribute.
    let aria_level = custom_attribute("aria-level", (depth + 1).to_string());

    view! {
        <div
            class="row"
            class:chosen=is_chosen
            class:fresh=is_fresh
            class:gone=move || row.is_deleted()
            role="treeitem"
            {..aria_level}
            tabindex=tabindex
            data-row=""
            data-match=is_match
            data-testid="tree-row"
            data-path=key
            aria-setsize=move || position.get().siblings.to_string()
            aria-posinset=move || position.get().number.to_string()
            aria-expanded=move || has_children.get().then(|| is_open.get().to_string())
            aria-selected=move || is_chosen.get().to_string()
            on:click=move |event| row.handle_click(&event)
            on:keydown=move |event| row.handle_key(&event)
            on:contextmenu=open_context_menu
            on:pointerenter=move |_| was_hovered.set(true)
        >
            <span class="indent" style:width=format!("{}px", depth * INDENT)></span>
            <span class="twist" class:open=is_open aria-hidden="true" on:click=press_arrow>
                {when(move || has_children.get(), || icon(Icon::CHEVRON))}
            </span>
            {content(row, name, child, age_ms)}
            {when(has_buttons, move || buttons(row))}
        </div>
    }
    .into_any()
}

/// Returns the time since the znode was created or written, while that is recent. A creation
/// (version 0) counts for [`FRESH_MS`], and a write for all of [`RECENT_AGES_MS`].
fn follow_age(row: TreeRow, child: Memo<Option<Child>>) -> Memo<Option<u64>> {
    let clock = expect_context::<Stream>().clock;
    let is_live = !untrack(shows_files);

    Memo::new(move |_| {
        if !is_live || row.absence.get().is_some() {
            return None;
        }

        let (modified, version) = child
            .read()
            .as_ref()
            .map(|child| (child.modified, child.version))?;
        let recent_age = || {
            let age = clock.now().saturating_sub(modified.0);
            let age = RECENT_AGES_MS
                .contains(&age)
                .then(|| age.max(0).unsigned_abs())?;
            (version > 0 || age < FRESH_MS).then_some(age)
        };

        // The first call does not subscribe to the clock, and ends the memo for an old znode. Only
        // rows that changed recently reach the second call, and so run again with each tick.
        untrack(recent_age)?;
        recent_age()
    })
}

fn content(
    row: TreeRow,
    name: String,
    child: Memo<Option<Child>>,
    age_ms: Memo<Option<u64>>,
) -> AnyView {
    let TreeRow { tree, path, .. } = row;
    let drafts = expect_context::<Drafts>();
    let znode = ZnodePath::parse(&path.read_value()).ok();

    let symbol = Memo::new(move |_| match &*child.read() {
        Some(child) => Symbol::of(child),
        None if row.is_root() => Symbol::Folder,
        None => Symbol::File,
    });
    let fact = Memo::new(move |_| {
        if drafts.has(&path.read_value()) {
            return Some(Fact::unsaved());
        }
        // The last state of an absent znode, such as "holds", may no longer be true.
        if row.absence.get().is_some() {
            return row.is_deleted().then(Fact::deleted);
        }

        let problems = |znode| tree.problems.read().within(znode);
        let context = RowContext {
            age_ms: age_ms.get(),
            is_open: row.is_open.get(),
            problems: znode.as_ref().and_then(problems),
            sort: tree.sort.get(),
        };
        Fact::of(child.read().as_ref()?, context)
    });

    // Sequential names differ at their end, so they are truncated in the middle.
    let digits = name.bytes().rev().take_while(u8::is_ascii_digit).count();
    let name = match digits >= SEQUENCE_DIGITS {
        true => name_text(&name).into_any(),
        false => name.into_any(),
    };

    view! {
        {dynamic(move || symbol.read().view())}
        <span class="name mono" title=visible_name(&path.read_value())>{name}</span>
        {dynamic(move || fact.get().map(Fact::view))}
    }
    .into_any()
}

/// Renders the buttons of a row. The style sheet shows the last button only on screens where the
/// details replace the tree.
fn buttons(row: TreeRow) -> AnyView {
    let TreeRow { tree, path, .. } = row;
    let show_details = move |event: web_sys::MouseEvent| {
        event.stop_propagation();
        row.choose();
    };

    view! {
        <span class="row-buttons">
            {(!row.is_root()).then(|| tree.selection.check_box(path.get_value(), tree.rows))}
            {menu_button("-1", move || row.open_menu(None))}
            <button type="button" class="icon-button details" tabindex="-1" aria-label="Details" data-testid="tree-details" on:click=show_details>
                {icon(Icon::INFO)}
            </button>
        </span>
    }
    .into_any()
}
