//! Edits of data that are not saved yet. They stay in memory while other pages are open, and are never stored, because data may be secret.

use std::collections::HashMap;

use leptos::prelude::*;
use zooscope_protocol::Node;

use crate::format::Draft;
use crate::router::Router;

/// The unsaved edit of one znode.
#[derive(Clone)]
pub(crate) struct UnsavedEdit {
    /// The version that the user started to edit.
    pub(crate) original: Node,
    pub(crate) draft: Draft,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct DraftKey {
    cluster: String,
    path: String,
}

/// The unsaved edits of all clusters.
#[derive(Clone, Copy)]
pub(crate) struct Drafts {
    router: Router,
    edits: RwSignal<HashMap<DraftKey, UnsavedEdit>>,
}

impl Drafts {
    /// The browser asks before it closes or reloads a page with drafts.
    pub(crate) fn new(router: Router) -> Self {
        let edits = RwSignal::new(HashMap::new());

        let _ = window_event_listener_untyped("beforeunload", move |event| {
            if !edits.read_untracked().is_empty() {
                event.prevent_default();
            }
        });
        Self { router, edits }
    }

    /// A znode of the current cluster. Reactive.
    pub(crate) fn key(self, path: &str) -> DraftKey {
        DraftKey {
            cluster: self.router.cluster(),
            path: path.to_owned(),
        }
    }

    /// Whether a znode of the current cluster has a draft. Reactive.
    pub(crate) fn has(self, path: &str) -> bool {
        self.edits.read().contains_key(&self.key(path))
    }

    pub(crate) fn get(self, key: &DraftKey) -> Option<UnsavedEdit> {
        self.edits.read_untracked().get(key).cloned()
    }

    /// `None` removes the draft.
    pub(crate) fn set(self, key: &DraftKey, edit: Option<UnsavedEdit>) {
        self.edits.maybe_update(|edits| match edit {
            Some(edit) => edits.insert(key.clone(), edit).is_none(),
            None => edits.remove(key).is_some(),
        });
    }
}
