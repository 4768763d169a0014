//! The loaded parts of the open directories.

use std::collections::HashMap;
use std::ops::Range;

use leptos::prelude::*;
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::tree::znode::ChildSort;
use zooscope_protocol::{Child, ChildRange, SubscriptionId, Timestamp, View, ZnodePath};

use crate::components::is_too_long;
use crate::lists::{Directory, TreeRows, ancestors, next_window_start, parent_path};
use crate::state::views::ViewContent;
use crate::state::{Stream, browser_time_ms};

const WINDOW_SIZE: u32 = 500;

/// The sort order of all directories, and the name filter that applies to one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Listing {
    pub(super) sort: ChildSort,
    pub(super) filtered: Option<String>,
    pub(super) query: String,
}

#[derive(Clone, Copy)]
pub(super) struct OpenDirectories {
    stream: Stream,
    cluster: StoredValue<String>,
    listing: RwSignal<Listing>,
    windows: RwSignal<HashMap<String, Window>>,
    /// The path of the row under the mouse pointer.
    pointed: RwSignal<Option<String>>,
}

/// The loaded part of a directory, which is at most [`WINDOW_SIZE`] children. The subscription
/// `shown` stays visible until `next`, the subscription to another part, has been answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Window {
    shown: SubscriptionId,
    next: Option<SubscriptionId>,
}

impl Listing {
    fn query_of(&self, path: &str) -> &str {
        if self.filtered.as_deref() == Some(path) {
            &self.query
        } else {
            ""
        }
    }
}

impl OpenDirectories {
    pub(super) fn new(cluster: String, sort: ChildSort) -> Self {
        let listing = Listing {
            sort,
            filtered: None,
            query: String::new(),
        };
        let directories = Self {
            stream: expect_context::<Stream>(),
            cluster: StoredValue::new(cluster),
            listing: RwSignal::new(listing),
            windows: RwSignal::default(),
            pointed: RwSignal::default(),
        };

        Effect::new(move || directories.swap_loaded_windows());

        Effect::new(move |before: Option<Option<Timestamp>>| {
            let at = directories.stream.clock.tree_moment.get();
            if before.is_some_and(|before| before != at) {
                untrack(|| directories.reload());
            }
            at
        });

        on_cleanup(move || {
            let windows = directories.windows.try_get_untracked().unwrap_or_default();
            windows
                .into_values()
                .for_each(|window| directories.unsubscribe(window));
        });

        directories
    }

    /// Loads the first children of a directory.
    pub(super) fn open(self, path: &str) {
        self.load(path, 0, None);
    }

    /// Loads the window of a directory that begins at the position `start`, or that contains the
    /// child `around`.
    fn load(self, path: &str, start: usize, around: Option<&str>) {
        let Some(first) = self.first_children(path) else {
            return;
        };
        let around = around.filter(|name| !is_too_long(name));

        let range = ChildRange {
            start: start as u32,
            around: around.map(str::to_owned),
            ..first
        };

        let at = self.stream.clock.tree_moment.get_untracked();
        let next = self
            .cluster
            .with_value(|cluster| self.stream.subscribe(cluster, View::Children(range), at));

        let mut replaced = None;
        self.windows.update(|windows| match windows.get_mut(path) {
            Some(window) => replaced = window.next.replace(next),
            None => {
                let window = Window {
                    shown: next,
                    next: None,
                };
                windows.insert(path.to_owned(), window);
            }
        });

        if let Some(replaced) = replaced {
            self.stream.unsubscribe(replaced);
        }
    }

    /// Returns the request for the first children of `path`, with the tree's order and filter.
    /// Returns `None` for a path that cannot be opened.
    fn first_children(self, path: &str) -> Option<ChildRange> {
        let parent = ZnodePath::parse(path).ok().filter(|_| !is_too_long(path))?;
        let listing = self.listing.read_untracked();

        Some(ChildRange {
            query: listing.query_of(path).to_owned(),
            sort: listing.sort,
            ..ChildRange::first(parent, WINDOW_SIZE)
        })
    }

    /// The request for the first child whose name begins with `prefix`. `None` unless the directory
    /// is open and only partly loaded.
    pub(super) fn lookup(self, path: &str, prefix: &str) -> Option<ChildRange> {
        if !self.with(path, |list| list.rows.len() < list.total as usize)? {
            return None;
        }

        Some(ChildRange {
            prefix: Some(prefix.to_owned()),
            limit: 1,
            ..self.first_children(path)?
        })
    }

    /// Loads the same windows again, for another moment.
    fn reload(self) {
        let open: Vec<String> = self.windows.read().keys().cloned().collect();

        for path in &open {
            let start = self.with(path, |list| list.start as usize);
            self.load(path, start.unwrap_or(0), None);
        }
    }

    /// Opens the ancestors of a znode, and loads the windows that contain its path.
    pub(super) fn reveal(self, path: &str) {
        for (directory, child) in steps_to(path) {
            if self.child(&child).is_none() {
                self.load(&directory, 0, child.rsplit('/').next());
            }
        }
    }

    /// Whether the row of a znode is loaded, or may still arrive with a requested window.
    pub(super) fn expects(self, path: &str) -> bool {
        ZnodePath::parse(path).is_ok()
            && steps_to(path).all(|(directory, child)| {
                self.is_loading(&directory) || self.child(&child).is_some()
            })
    }

    fn is_loading(self, path: &str) -> bool {
        match self.windows.read().get(path) {
            Some(Window {
                next: Some(next), ..
            }) => self.stream.refusal(*next).is_none(),
            Some(Window { shown, .. }) => !self.stream.is_answered(*shown),
            None => false,
        }
    }

    pub(super) fn close(self, path: &str) {
        let prefix = format!("{path}/");
        self.close_where(|other| other == path || other.starts_with(&prefix));
    }

    /// Closes all directories except the root.
    pub(super) fn close_all(self) {
        self.close_where(|path| path != "/");
    }

    fn close_where(self, is_closed: impl Fn(&str) -> bool) {
        self.windows.update(|windows| {
            windows
                .extract_if(|other, _| is_closed(other))
                .for_each(|(_, window)| self.unsubscribe(window));
        });
    }

    /// Reloads the directories whose order or filter has changed.
    pub(super) fn set_listing(self, listing: Listing) {
        let before = self.listing.get_untracked();
        self.listing.set(listing.clone());
        let open: Vec<String> = self.windows.read_untracked().keys().cloned().collect();

        for path in &open {
            if before.sort != listing.sort || before.query_of(path) != listing.query_of(path) {
                self.open(path);
            }
        }

        if let Some(path) = &listing.filtered
            && !listing.query.is_empty()
            && !open.contains(path)
        {
            self.open(path);
        }
    }

    /// Loads another part of a directory if its `visible` children are not loaded.
    pub(super) fn follow(self, path: &str, visible: &Range<usize>) {
        let window = self.windows.read().get(path).copied();
        if window.is_none_or(|window| window.next.is_some()) {
            return;
        }

        let start = self.with(path, |list| {
            next_window_start(
                visible,
                list.start as usize,
                WINDOW_SIZE as usize,
                list.total as usize,
            )
        });

        if let Some(start) = start.flatten() {
            self.load(path, start, None);
        }
    }

    pub(super) fn is_open(self, path: &str) -> bool {
        self.windows.read().contains_key(path)
    }

    pub(super) fn with<T>(self, path: &str, read: impl FnOnce(&ChildList) -> T) -> Option<T> {
        let shown = self.windows.read().get(path).map(|window| window.shown)?;
        self.stream
            .with(shown, |content| content.and_then(ChildList::of).map(read))
    }

    /// The data of a znode, if it is loaded.
    pub(super) fn child(self, path: &str) -> Option<Child> {
        let name = path.rsplit('/').next();
        self.with(parent_path(path)?, |list| {
            list.rows
                .iter()
                .find(|child| Some(child.name.as_str()) == name)
                .cloned()
        })?
    }

    pub(super) fn refusal(self) -> Option<String> {
        let root = self.windows.read().get("/").map(|window| window.shown)?;
        self.stream.refusal(root)
    }

    /// Pins the row of `path` to its position. `None` lets all rows move again.
    pub(super) fn point_at(self, path: Option<String>) {
        if self
            .pointed
            .try_get_untracked()
            .is_some_and(|known| known != path)
        {
            self.pointed.set(path);
        }
    }

    pub(super) fn rows(self, before: Option<&TreeRows>) -> TreeRows {
        let windows = self.windows.get().into_iter();
        let loaded = windows.map(|(path, window)| {
            let loaded = self.with(&path, |list| Directory {
                source: (list.readable && list.left_out.is_none()).then_some(window.shown),
                sort: list.sort,
                total: list.total as usize,
                start: list.start as usize,
                names: list.rows.iter().map(|child| child.name.clone()).collect(),
                ..Directory::default()
            });
            (path, loaded.unwrap_or_default())
        });

        let pointed = self.pointed.get();
        let first = TreeRows::default();
        let rows = before
            .unwrap_or(&first)
            .next(loaded, pointed.as_deref(), browser_time_ms());

        // Reading the clock recomputes the rows once a second, so that deleted rows expire.
        if rows.has_absent_rows() {
            self.stream.clock.present();
        }
        rows
    }

    /// Shows the `next` part of each directory once it has arrived, and unsubscribes from the old
    /// part. Reactive.
    fn swap_loaded_windows(self) {
        // If the source can show past trees, a refusal counts as an arrival too. The rows of the
        // previous moment must not stay on the screen when the server refuses the requested moment.
        let has_arrived = |next: SubscriptionId| match self.stream.capabilities.get().past_tree {
            true => self.stream.is_answered(next),
            false => self.stream.has_content(next),
        };
        let is_loaded = |window: &Window| window.next.is_some_and(has_arrived);

        if !self.windows.with(|windows| windows.values().any(is_loaded)) {
            return;
        }

        for window in self.windows.write().values_mut() {
            if let Some(next) = window.next.take_if(|next| has_arrived(*next)) {
                self.stream
                    .unsubscribe(std::mem::replace(&mut window.shown, next));
            }
        }
    }

    fn unsubscribe(self, window: Window) {
        self.stream.unsubscribe(window.shown);
        if let Some(next) = window.next {
            self.stream.unsubscribe(next);
        }
    }
}

/// Returns each ancestor of a znode, from the root down, paired with its child that leads to the
/// znode.
fn steps_to(path: &str) -> impl Iterator<Item = (String, String)> {
    let directories = ancestors(path);
    let children = directories
        .clone()
        .into_iter()
        .skip(1)
        .chain([path.to_owned()]);
    directories.into_iter().zip(children)
}
