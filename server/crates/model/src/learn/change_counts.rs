//! Counts the changes in each directory. The counts come from the versions in the stats, so they
//! are right even if the mirror saw several changes as one.

use imbl::OrdMap;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::recognize::recipes::ApplicationRoots;
use crate::saturating_u32;
use crate::tree::{Difference, DifferenceKind, Tree, Znode};

const WINDOW_MS: u64 = 10_000;

/// The changes of the current window and of the one before it. A clone costs a few pointers.
#[derive(Debug, Clone)]
pub(crate) struct ChangeCounts {
    earlier: Window,
    current: Window,
}

#[derive(Debug, Clone)]
struct Window {
    since: Timestamp,
    counts: OrdMap<ZnodePath, u32>,
}

impl Window {
    fn new(since: Timestamp) -> Self {
        Self {
            since,
            counts: OrdMap::new(),
        }
    }
}

impl ChangeCounts {
    pub(crate) fn new(since: Timestamp) -> Self {
        Self {
            earlier: Window::new(since),
            current: Window::new(since),
        }
    }

    /// Whether the rates need an update at this time, even though the tree has not changed.
    pub(crate) fn are_outdated(&self, at: Timestamp) -> bool {
        let is_empty = self.earlier.counts.is_empty() && self.current.counts.is_empty();
        !is_empty && self.current.since.millis_until(at) >= WINDOW_MS
    }

    pub(crate) fn advance(&mut self, at: Timestamp) {
        let age = self.current.since.millis_until(at);
        if age >= WINDOW_MS {
            self.earlier = std::mem::replace(&mut self.current, Window::new(at));
        }

        // After a quiet period, the empty window is shortened. Otherwise the first new changes
        // would be averaged over that whole period.
        if age >= 2 * WINDOW_MS && self.earlier.counts.is_empty() {
            self.earlier.since = Timestamp(at.0.saturating_sub_unsigned(WINDOW_MS));
        }
    }

    pub(crate) fn add(
        &mut self,
        before: &Tree,
        after: &Tree,
        differences: &[Difference],
        applications: &ApplicationRoots,
    ) {
        // The children of `/` and of an application's root may belong to different applications, so
        // each child is counted separately.
        let is_shared = |path: &ZnodePath| path.is_root() || applications.contains(path);

        for Difference { path, kind } in differences {
            let old = (*kind != DifferenceKind::Created)
                .then(|| before.get(path))
                .flatten();
            let new = (*kind != DifferenceKind::Deleted)
                .then(|| after.get(path))
                .flatten();

            let (writes, child_changes) = changes(old, new);
            if child_changes > 0 && !is_shared(path) {
                self.count(path, child_changes);
            }

            match path.parent().filter(|parent| !is_shared(parent)) {
                Some(parent) => self.count(&parent, writes),
                None => self.count(
                    path,
                    writes.saturating_add((*kind != DifferenceKind::Changed).into()),
                ),
            }
        }
    }

    fn count(&mut self, path: &ZnodePath, changes: u32) {
        if changes > 0 {
            let count = self.current.counts.entry(path.clone()).or_default();
            *count = count.saturating_add(changes);
        }
    }

    /// Returns the changes per second for each path. A path may occur twice, once for each window.
    pub(crate) fn rates(&self, at: Timestamp) -> impl Iterator<Item = (&ZnodePath, f64)> {
        let seconds = self.earlier.since.millis_until(at).max(1_000) as f64 / 1_000.0;

        let counts = self.earlier.counts.iter().chain(&self.current.counts);
        counts.map(move |(path, count)| (path, f64::from(*count) / seconds))
    }
}

/// Returns the number of writes to a znode, and the number of creations and deletions of its
/// children.
fn changes(before: Option<&Znode>, after: Option<&Znode>) -> (u32, u32) {
    let Some(new) = after.map(Znode::stat) else {
        return (0, saturating_u32(before.map_or(0, Znode::child_count)));
    };

    let (version, cversion) = match before.map(Znode::stat) {
        Some(old) if !old.is_known() => return (0, 0),
        Some(old) if old.czxid == new.czxid => (old.version, old.cversion),
        _ => (0, 0),
    };
    let since = |new: i32, old: i32| u32::try_from(new.wrapping_sub(old)).unwrap_or(0);
    (since(new.version, version), since(new.cversion, cversion))
}
