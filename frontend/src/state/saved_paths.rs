//! The user's bookmarks and recent paths in the open cluster. They are kept in the browser's local
//! storage, which all tabs share.

use std::collections::HashMap;

use leptos::prelude::*;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::browser::storage;
use crate::format::Level;
use crate::lists::{MAX_BOOKMARKS, PathHistory, TooManyBookmarks, Visit};
use crate::router::{Page, Router, console_url};
use crate::state::{CurrentUser, Toasts, browser_time_ms};

#[derive(Clone, Copy)]
pub(crate) struct SavedPaths {
    /// The key in local storage, or `None` until the user is known.
    storage_key: Memo<Option<String>>,
    history: Memo<PathHistory>,
    /// The histories that the browser has refused to store, by their storage key. This signal also
    /// notifies after every change of the storage.
    unstored: RwSignal<HashMap<String, PathHistory>>,
    router: Router,
    toasts: Toasts,
}

impl SavedPaths {
    pub(crate) fn follow(router: Router, user: CurrentUser, toasts: Toasts) -> Self {
        // The key includes the user, because a path may be hidden from the next user who signs in.
        let storage_key = Memo::new(move |_| {
            let subject = user.with(|session| session.subject.clone())?;
            let scope = serde_json::json!([console_url("/"), subject, router.cluster()]);
            Some(format!("zooscope.paths.{scope}"))
        });

        let unstored = RwSignal::new(HashMap::new());
        let _ = window_event_listener_untyped("storage", move |_| unstored.notify());

        let history = Memo::new(move |_| {
            let history = storage_key.get().map(|key| load(&key, &unstored.read()));
            history.unwrap_or_default()
        });

        Self {
            storage_key,
            history,
            unstored,
            router,
            toasts,
        }
    }

    /// Whether paths can be saved yet. Reactive.
    pub(crate) fn is_ready(self) -> bool {
        self.storage_key.read().is_some()
    }

    /// Returns the bookmarks, in the order in which they were added. Reactive.
    pub(crate) fn bookmarks(self) -> Vec<ZnodePath> {
        self.history.read().bookmarks().to_vec()
    }

    /// Whether `path` has a bookmark. Reactive.
    pub(crate) fn is_bookmarked(self, path: &ZnodePath) -> bool {
        self.history.read().bookmarks().contains(path)
    }

    /// Returns the recent visits, the newest first. Bookmarked paths and the open znode are left
    /// out. Reactive.
    pub(crate) fn recent(self, limit: usize) -> Vec<Visit> {
        let open_path = match self.router.route().map(|route| route.page) {
            Some(Page::Tree(path)) => path,
            _ => None,
        };

        let history = self.history.read();
        let visits = history.recent(open_path.as_deref());
        visits.take(limit).cloned().collect()
    }

    pub(crate) fn set_bookmark(self, path: &ZnodePath, is_bookmarked: bool) {
        let mut result = Ok(());
        let is_stored = self.change(|history| result = history.set_bookmark(path, is_bookmarked));

        let warning = match result {
            Err(TooManyBookmarks) => {
                format!("A cluster can have {MAX_BOOKMARKS} bookmarks. Remove one first.")
            }
            Ok(()) if is_stored => return,
            Ok(()) => {
                "The browser did not store your bookmarks. This change lasts until you reload."
                    .to_owned()
            }
        };
        self.toasts.show_message(Level::Warn, warning);
    }

    pub(crate) fn visit(self, path: ZnodePath) {
        self.change(|history| history.visit(path, Timestamp(browser_time_ms())));
    }

    /// Applies `change` to the history, and returns whether the result was stored. It reads the
    /// stored history first, because another tab may just have changed it.
    fn change(self, change: impl FnOnce(&mut PathHistory)) -> bool {
        let Some(key) = self.storage_key.get_untracked() else {
            return false;
        };

        let mut unstored = self.unstored.write();
        let mut history = load(&key, &unstored);
        change(&mut history);

        let is_stored =
            storage().is_some_and(|storage| storage.set_item(&key, &history.to_json()).is_ok());
        if is_stored {
            unstored.remove(&key);
        } else {
            unstored.insert(key, history);
        }
        is_stored
    }
}

fn load(key: &str, unstored: &HashMap<String, PathHistory>) -> PathHistory {
    let stored = || Some(PathHistory::from_json(&storage()?.get_item(key).ok()??));
    let history = unstored.get(key).cloned().or_else(stored);
    history.unwrap_or_default()
}
