//! Links each queue to the directory in which its consumers claim items, if that directory was
//! declared or learned. Such a directory can be anywhere, so its queues cannot be found from its
//! name.

use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};
use zooscope_protocol::ZnodePath;

use crate::set_entry;

/// The links between queues and their directories of claims. A clone costs two pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ClaimPlaces {
    pub(super) by_queue: OrdMap<ZnodePath, ZnodePath>,
    by_directory: OrdMap<ZnodePath, OrdSet<ZnodePath>>,
}

impl ClaimPlaces {
    pub(crate) fn of(&self, queue: &ZnodePath) -> Option<&ZnodePath> {
        self.by_queue.get(queue)
    }

    /// The queues, empty or not, whose items are claimed in a directory.
    pub(crate) fn queues<'a>(
        &'a self,
        directory: &ZnodePath,
    ) -> impl Iterator<Item = &'a ZnodePath> + use<'a> {
        self.by_directory.get(directory).into_iter().flatten()
    }

    pub(crate) fn contains(&self, directory: &ZnodePath) -> bool {
        self.by_directory.contains_key(directory)
    }

    /// Sets the directory of claims of a queue, and adds both the old and the new directory to
    /// `changed`.
    pub(super) fn set(
        &mut self,
        queue: &ZnodePath,
        directory: Option<ZnodePath>,
        changed: &mut BTreeSet<ZnodePath>,
    ) {
        if let Some(old) = self.by_queue.remove(queue) {
            let others = self
                .by_directory
                .get(&old)
                .map(|queues| queues.without(queue));
            set_entry(
                &mut self.by_directory,
                &old,
                others.filter(|others| !others.is_empty()),
            );
            changed.insert(old);
        }

        if let Some(new) = directory {
            self.by_directory
                .entry(new.clone())
                .or_default()
                .insert(queue.clone());
            self.by_queue.insert(queue.clone(), new.clone());
            changed.insert(new);
        }
    }
}
