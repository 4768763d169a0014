//! The child watches of one session. They report the children that the console may not read, because the server checks only the ACL
//! of the directory.
//!
//! A watch ends without an event if a child changes while the directory itself is private (observed with 3.8.6 and 3.9.6).

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;
use zooscope_protocol::ZnodePath;

#[derive(Debug, Default)]
pub(super) struct ChildWatches {
    /// A task ends when its watch has fired.
    tasks: Mutex<HashMap<ZnodePath, AbortOnDropHandle<()>>>,
    /// The directories whose watch may have missed a change, or may miss the next one.
    lapsed: Mutex<HashSet<ZnodePath>>,
}

impl ChildWatches {
    /// An earlier watch is dropped only now, so that the client does not remove it from the server.
    pub(super) fn insert(&self, directory: ZnodePath, task: AbortOnDropHandle<()>) {
        self.tasks.lock().insert(directory, task);
    }

    /// Includes the watches that have fired since the last [`Self::forget_fired`].
    pub(super) fn contains(&self, directory: &ZnodePath) -> bool {
        self.tasks.lock().contains_key(directory)
    }

    pub(super) fn forget_fired(&self) {
        self.tasks.lock().retain(|_, task| !task.is_finished());
    }

    /// Only for servers with recursive watches, because 3.4 cannot remove a watch.
    pub(super) fn remove(&self, directory: &ZnodePath) {
        self.tasks.lock().remove(directory);
    }

    pub(super) fn lapse(&self, directory: ZnodePath) {
        self.lapsed.lock().insert(directory);
    }

    pub(super) fn take_lapsed(&self) -> HashSet<ZnodePath> {
        std::mem::take(&mut *self.lapsed.lock())
    }
}
