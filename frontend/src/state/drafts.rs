//! Edits of data that are not saved yet. They stay in memory while other pages are open, and are
//! never stored, because data may be secret.

use std::collections::HashMap;
use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::Node;

use crate::format::Draft;
use crate::router::Router;

/// The unsaved edit of one znode.
#[derive(Clone)]
pub(crate) struct UnsavedEdit {
    /// The version that the user started to edit.
    pub(crate) original: Arc<Node>,
    pub(crate) draft: Draft,
    pub(crate) reviewed: Option<Arc<ReviewedEdit>>,
}

/// The edit as it was last sent to the review dialog.
pub(crate) struct ReviewedEdit {
    pub(crate) draft: Draft,
    pub(crate) data: Vec<u8>,
    /// Whether `data` also includes changes that others have made.
    pub(crate) is_merged: bool,
}

impl UnsavedEdit {
    /// Whether `data` was sent to the review dialog, and the user has typed nothing since.
    pub(crate) fn is_saved_as(&self, data: &[u8]) -> bool {
        let is_same =
            |reviewed: &ReviewedEdit| reviewed.data == data && reviewed.draft == self.draft;
        self.reviewed.as_deref().is_some_and(is_same)
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Key {
    cluster: String,
    path: String,
}

#[derive(Default)]
struct Slot {
    edit: ArcRwSignal<Option<UnsavedEdit>>,
    open_editors: usize,
}

impl Slot {
    fn has_edit(&self) -> bool {
        self.edit.read_untracked().is_some()
    }
}

/// The unsaved edits of all clusters.
#[derive(Clone, Copy)]
pub(crate) struct Drafts {
    router: Router,
    slots: RwSignal<HashMap<Key, Slot>>,
}

impl Drafts {
    /// Creates the store of drafts. While there are drafts, the browser asks before it closes or
    /// reloads the page.
    pub(crate) fn new(router: Router) -> Self {
        let drafts = Self {
            router,
            slots: RwSignal::default(),
        };

        let _ = window_event_listener_untyped("beforeunload", move |event| {
            if drafts.has_any() {
                event.prevent_default();
            }
        });
        drafts
    }

    pub(crate) fn has_any(self) -> bool {
        self.slots.read_untracked().values().any(Slot::has_edit)
    }

    fn key(self, path: &str) -> Key {
        Key {
            cluster: self.router.cluster(),
            path: path.to_owned(),
        }
    }

    /// Whether a znode of the current cluster has a draft. Reactive.
    pub(crate) fn has(self, path: &str) -> bool {
        let slots = self.slots.read();
        let slot = slots.get(&self.key(path));
        slot.is_some_and(|slot| slot.edit.read().is_some())
    }

    /// Returns the signal in which an editor keeps its edit of a znode of the current cluster. The
    /// value of the signal is kept after the editor closes.
    pub(crate) fn open(self, path: &str) -> RwSignal<Option<UnsavedEdit>> {
        let key = untrack(|| self.key(path));

        let mut slots = self.slots.write();
        slots.retain(|_, slot| slot.open_editors > 0 || slot.has_edit());
        let slot = slots.entry(key.clone()).or_default();
        slot.open_editors += 1;

        on_cleanup(move || {
            self.slots.try_update_untracked(|slots| {
                if let Some(slot) = slots.get_mut(&key) {
                    slot.open_editors -= 1;
                }
            });
        });
        slot.edit.clone().into()
    }

    /// Ends the edit that was saved as `data`, unless its editor is open. An open editor ends the
    /// edit itself, once it has the new version to show.
    pub(crate) fn remove_saved(self, cluster: &str, path: &str, data: &[u8]) {
        let key = Key {
            cluster: cluster.to_owned(),
            path: path.to_owned(),
        };

        if let Some(slot) = self.slots.read_untracked().get(&key)
            && slot.open_editors == 0
        {
            slot.edit
                .update(|edit| drop(edit.take_if(|edit| edit.is_saved_as(data))));
        }
    }

    pub(crate) fn clear(self) {
        for slot in self.slots.read_untracked().values() {
            slot.edit.set(None);
        }
    }
}
