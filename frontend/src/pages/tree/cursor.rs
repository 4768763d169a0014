//! Moves the focus through the tree, also to rows that are not rendered or not loaded yet.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::tree::znode::begins_with;
use zooscope_protocol::{ChildRange, View};

use super::directories::OpenDirectories;
use crate::browser::{closest_target, find_element, has_modifier, scoped_timeout, set_focus};
use crate::components::{ListHandle, dynamic};
use crate::lists::{Row, TreeRows, join_path, parent_path};
use crate::router::{Page, Router};
use crate::state::{use_view, views};

/// After this pause, typing starts a new name.
const TYPING_PAUSE: Duration = Duration::from_millis(1_500);
const MAX_TYPED_BYTES: usize = 200;
const PAGE_ROWS: usize = 20;
/// These shortcuts of the application also work in the tree, unless a name is being typed.
const SHORTCUTS: [&str; 4] = ["/", "?", "[", "]"];

#[derive(Clone, PartialEq)]
enum Destination {
    Znode(String),
    /// The index of a row that is not loaded yet.
    Row(usize),
}

#[derive(Clone, Copy)]
pub(super) struct Cursor {
    router: Router,
    directories: OpenDirectories,
    rows: Memo<TreeRows>,
    handle: ListHandle,
    /// The znode that has the focus, had it last, or is about to get it.
    pub(super) path: RwSignal<Option<String>>,
    /// The row to focus as soon as it is rendered.
    destination: RwSignal<Option<Destination>>,
    /// Whether the user pressed Enter before the destination was rendered. The row is then opened
    /// as soon as it is.
    opens_on_arrival: StoredValue<bool>,
    typed: RwSignal<String>,
    has_match: RwSignal<bool>,
    /// The request that asks the server for the typed name. It is needed in a directory that is
    /// only partly loaded.
    lookup: RwSignal<Option<ChildRange>>,
}

impl Cursor {
    pub(super) fn new(
        directories: OpenDirectories,
        rows: Memo<TreeRows>,
        handle: ListHandle,
    ) -> Self {
        let cursor = Self {
            router: expect_context(),
            directories,
            rows,
            handle,
            path: RwSignal::new(None),
            destination: RwSignal::new(None),
            opens_on_arrival: StoredValue::new(false),
            typed: RwSignal::new(String::new()),
            has_match: RwSignal::new(true),
            lookup: RwSignal::new(None),
        };

        Effect::new(move || cursor.approach_destination());
        cursor.follow_lookups();

        Effect::new(move || {
            if !cursor.typed.read().is_empty() {
                scoped_timeout(move || cursor.end_typing(), TYPING_PAUSE);
            }
        });

        cursor
    }

    /// Opens the ancestors of a znode, and focuses its row as soon as it is loaded.
    pub(super) fn reveal(self, path: Option<String>) {
        let path = path.filter(|path| path != "/");
        if let Some(path) = &path {
            // The rows are unpinned, because a pointer that rests on the tree would keep the row of
            // a new znode from appearing.
            if self.rows.read_untracked().position(path).is_none() {
                self.directories.point_at(None);
            }

            untrack(|| self.directories.reveal(path));
            self.path.set(Some(path.clone()));
        }

        self.destination.set(path.map(Destination::Znode));
    }

    /// Whether the list is about to scroll to a znode. Reactive.
    pub(super) fn is_travelling(self) -> bool {
        match &*self.destination.read() {
            Some(Destination::Znode(path)) => self.directories.expects(path),
            Some(Destination::Row(_)) | None => false,
        }
    }

    /// Returns the key of the only row in the tab order: the cursor's row if it is visible, or else
    /// another visible row. Reactive.
    pub(super) fn tab_stop(self) -> String {
        let range = self.handle.range.get();
        let rows = self.rows.read();
        let own = self.path.get().and_then(|path| rows.position(&path));

        let index = match own {
            Some(index) if range.contains(&index) => index,
            _ if range.start == 0 => 0,
            _ => range.start.midpoint(range.end),
        };
        rows.get(index).as_ref().map(Row::key).unwrap_or_default()
    }

    pub(super) fn note_focus(self, event: &web_sys::Event) {
        if let Some(path) = row_path(event) {
            self.path.try_set(Some(path));
        }
    }

    pub(super) fn end_typing(self) {
        self.typed.set(String::new());
    }

    /// Forgets the typed name and the destination.
    pub(super) fn stop(self) {
        self.end_typing();
        self.lookup.set(None);
        self.destination.set(None);
        self.opens_on_arrival.set_value(false);
    }

    pub(super) fn move_to(self, path: &str) {
        let position = self.rows.read_untracked().position(path);
        if let Some(index) = position {
            self.move_to_row(index);
        } else {
            self.park();
            self.reveal(Some(path.to_owned()));
        }
    }

    fn move_to_row(self, index: usize) {
        let index = index.min(self.rows.read_untracked().len().saturating_sub(1));
        let Some(row) = self.rows.read_untracked().get(index) else {
            return;
        };
        self.handle.reveal(index);

        let Some(path) = row.path() else {
            self.park();
            return self.destination.set(Some(Destination::Row(index)));
        };

        if focus_row(&path) {
            self.arrive(path);
        } else {
            self.park();
            self.path.set(Some(path.clone()));
            self.destination.set(Some(Destination::Znode(path)));
        }
    }

    /// Moves the focus to the list itself, because the focused row may be removed while the list
    /// scrolls. Otherwise further keys would be treated as shortcuts.
    fn park(self) {
        set_focus(self.handle.container.get_untracked());
    }

    fn arrive(self, path: String) {
        self.destination.set(None);

        if std::mem::take(&mut *self.opens_on_arrival.write_value()) {
            self.router.open_beside(Page::Tree(Some(path)));
        }
    }

    /// Scrolls to the destination, and focuses its row once it is rendered. Reactive.
    fn approach_destination(self) {
        let path = match self.destination.get() {
            None => return,
            Some(Destination::Znode(path)) => path,
            Some(Destination::Row(index)) => {
                let row = self.rows.read().get(index);
                // A row has no name until it is loaded. The wait ends when it has one, or no longer
                // exists.
                if row.is_none_or(|row| row.name.is_some()) {
                    self.destination.set(None);
                    untrack(|| self.move_to_row(index));
                }
                return;
            }
        };
        let Some(index) = self.rows.read().position(&path) else {
            return;
        };

        let is_rendered = self.handle.range.read().contains(&index);
        // The list can only scroll after the rows are rendered.
        request_animation_frame(move || {
            let wanted = Some(Destination::Znode(path.clone()));
            if self.destination.try_get_untracked() != Some(wanted) {
                return;
            }

            self.handle.reveal(index);
            if is_rendered && focus_row(&path) {
                self.arrive(path);
            }
        });
    }

    fn position(self) -> Option<usize> {
        if let Some(Destination::Row(index)) = self.destination.get_untracked() {
            return Some(index);
        }

        let path = self.path.get_untracked()?;
        self.rows.read_untracked().position(&path)
    }

    /// Handles the keys that are not about one row.
    pub(super) fn handle_key(self, event: &web_sys::KeyboardEvent) {
        // AltGr does not count as a modifier, because many keyboards need it for some characters.
        if has_modifier(event) && !event.get_modifier_state("AltGraph") {
            return;
        }

        let key = event.key();
        let mut typed = self.typed.get_untracked();
        let is_typing = !typed.is_empty();
        let is_on_the_way =
            self.lookup.read_untracked().is_some() || self.destination.read_untracked().is_some();

        let position = self.position();
        let from = position.unwrap_or_else(|| self.handle.range.get_untracked().start);
        let go_to = |index: usize| {
            self.stop();
            self.move_to_row(index);
        };

        match key.as_str() {
            "ArrowDown" | "ArrowRight" => go_to(position.map_or(from, |index| index + 1)),
            "ArrowUp" => go_to(from.saturating_sub(1)),
            "PageDown" => go_to(from + PAGE_ROWS),
            "PageUp" => go_to(from.saturating_sub(PAGE_ROWS)),
            "Home" => go_to(0),
            "End" => go_to(usize::MAX),
            "Enter" if is_on_the_way => self.opens_on_arrival.set_value(true),
            "Escape" => self.leave(),
            "Backspace" if is_typing => {
                typed.pop();
                self.find(typed);
            }
            "/" | " " => return,
            key if SHORTCUTS.contains(&key) && !is_typing => return,
            key if key.chars().count() == 1 => {
                if typed.len() < MAX_TYPED_BYTES {
                    self.find(typed + key);
                }
            }
            _ => return,
        }

        event.prevent_default();
        event.stop_propagation();
    }

    /// Moves the focus out of the tree, so that letters work as shortcuts again.
    fn leave(self) {
        self.stop();

        // Narrow screens hide the pane of the znode.
        let pane = find_element(".znode-pane").filter(|pane| pane.client_height() > 0);
        set_focus(pane.or_else(|| find_element("#main")));
    }

    /// Moves to the next name that begins with `typed`.
    fn find(self, typed: String) {
        self.typed.set(typed.clone());
        self.has_match.set(true);
        self.lookup.set(None);
        if typed.is_empty() {
            return self.return_focus();
        }

        let path = self.path.get_untracked().unwrap_or_else(|| "/".to_owned());
        // A longer text stays on the current row as long as that row matches. A single letter moves
        // on to the next match, so that the user can step through the names that begin with it.
        let is_on_match = begins_with(path.rsplit('/').next().unwrap_or_default(), &typed);
        if is_on_match && typed.chars().count() > 1 {
            return self.return_focus();
        }

        // If the cursor's znode or its parent is only partly loaded, the name may be among the
        // missing children, so the server is asked.
        let directories = [Some(path.as_str()), parent_path(&path)];
        let mut directories = directories.into_iter().flatten();
        let lookup = directories.find_map(|path| untrack(|| self.directories.lookup(path, &typed)));

        match lookup {
            Some(lookup) if !is_on_match => {
                self.park();
                self.lookup.set(Some(lookup));
            }
            _ => self.find_loaded(&typed),
        }
    }

    fn find_loaded(self, typed: &str) {
        let from = self.position();
        let found = self.rows.read_untracked().find_typed(typed, from);

        match found {
            Some(index) => self.move_to_row(index),
            None => {
                self.has_match.set(false);
                self.opens_on_arrival.set_value(false);
                self.return_focus();
            }
        }
    }

    /// Returns the focus from the list to the cursor's row, after [`Self::park`].
    fn return_focus(self) {
        if let Some(index) = self.position() {
            self.move_to_row(index);
        }
    }

    fn follow_lookups(self) {
        let view = use_view(move || self.lookup.get().map(views::Children));

        Effect::new(move || {
            let Some(lookup) = self.lookup.get() else {
                return;
            };
            let is_answer = matches!(
                view.source(),
                Some((_, View::Children(range))) if range.path == lookup.path && range.prefix == lookup.prefix
            );
            let first_name = |list: &ChildList| list.rows.first().map(|child| child.name.clone());
            let Some(name) = view.read(first_name).filter(|_| is_answer) else {
                return;
            };

            self.lookup.set(None);
            untrack(|| match name {
                Some(name) => self.move_to(&join_path(lookup.path.as_str(), &name)),
                None => self.find_loaded(&lookup.prefix.unwrap_or_default()),
            });
        });
    }

    /// Shows the name that is being typed.
    pub(super) fn typed_note(self) -> AnyView {
        let note = move || {
            let typed = Some(self.typed.get()).filter(|typed| !typed.is_empty())?;
            let hint = match self.has_match.get() {
                true => "Esc leaves the tree",
                false => "No match. Esc leaves the tree",
            };
            Some(
                view! { <p><span class="mono">{typed}</span> <span class="quiet">{hint}</span></p> },
            )
        };

        view! { <div class="typed-name" role="status" data-testid="typed-name">{dynamic(note)}</div> }
            .into_any()
    }
}

pub(super) fn row_path(event: &web_sys::Event) -> Option<String> {
    closest_target(event, "[role=treeitem]")?.get_attribute("data-path")
}

/// Focuses the row of `path`, and returns whether that row is rendered.
pub(super) fn focus_row(path: &str) -> bool {
    let Ok(rows) = document().query_selector_all("[role=treeitem]") else {
        return false;
    };
    let row = (0..rows.length())
        .filter_map(|index| rows.item(index)?.dyn_into::<web_sys::HtmlElement>().ok())
        .find(|row| row.get_attribute("data-path").as_deref() == Some(path));
    row.is_some_and(|row| row.focus().is_ok())
}
