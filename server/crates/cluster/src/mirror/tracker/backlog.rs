//! The changes that were noticed, but are not in the tree yet.
//!
//! Each piece of work has the time at which its change was noticed, and passes it on to the work that follows from it. So one comparison
//! tells whether everything up to some time is done, however many requests that took.

use std::collections::BTreeSet;

use tokio::time::Instant;
use zooscope_model::{Place, Znode};
use zooscope_protocol::{EventKind, ZnodePath};

use super::child_events::ChildEvents;
use super::child_watches::ChildWatches;
use super::dirty::DirtyPaths;
use super::listings::Listings;
use super::messages::{News, ScanGaps, Setup};
use super::step::Step;
use crate::zookeeper::ZnodeEvent;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) dirty: DirtyPaths,
    pub(super) listings: Listings,
    /// The time of the oldest work in the current update.
    pub(super) updating_since: Option<Instant>,
    pub(super) child_events: ChildEvents,
    pub(super) watches: ChildWatches,
    /// The directories with children that the console may not read.
    pub(super) private_parents: BTreeSet<ZnodePath>,
    /// The tops of left-out subtrees whose children have changed. They are read once a second, however busy they are.
    changed_tops: BTreeSet<ZnodePath>,
}

impl Backlog {
    pub(super) fn continue_scan(&mut self, gaps: ScanGaps, step: &mut Step<'_>) {
        for directory in &gaps.unlisted {
            self.listings.request(directory, step.now);
        }

        self.private_parents = gaps.private_parents;
        if self.has_private_znodes() {
            step.publish(News::OwnersUnknown);
        }
    }

    pub(super) fn note_event(&mut self, event: ZnodeEvent, setup: &Setup, now: Instant) {
        // The stat of a directory changes with its children.
        let directory = (event.kind != EventKind::DataChanged)
            .then(|| event.path.parent())
            .flatten();

        match setup.leave_out.place(&event.path) {
            Place::Mirrored | Place::Top => {
                if let Some(directory) = directory {
                    self.child_events.record(directory.clone(), &event);
                    self.dirty.mark(directory, now);
                }
                self.dirty.mark(event.path, now);
            }
            Place::Child => self.changed_tops.extend(directory),
            Place::Deeper => {}
        }
    }

    pub(super) fn note_fired_watch(&mut self, directory: ZnodePath, step: &Step<'_>) {
        self.watches.end(&directory);

        // Without a recursive watch, no event can explain the change.
        if step.setup.has_recursive_watch {
            self.dirty.mark(directory, step.now);
        } else {
            self.listings.request(&directory, step.now);
        }
    }

    pub(super) fn mark_all(&mut self, paths: impl IntoIterator<Item = ZnodePath>, step: &Step<'_>) {
        for path in paths.into_iter().filter(|path| step.setup.mirrors(path)) {
            self.dirty.mark(path, step.now);
        }
    }

    /// The time of the oldest work. A paused listing counts from the end of its pause.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let times = [
            self.updating_since,
            self.dirty.oldest(),
            self.listings.oldest(),
        ];
        times.into_iter().flatten().min()
    }

    /// Whether all work up to this time is done, except for paused listings.
    pub(super) fn is_worked_off(&self, time: Instant) -> bool {
        self.oldest().is_none_or(|oldest| oldest > time)
    }

    /// Like [`Self::is_worked_off`], without that exception.
    pub(super) fn is_in_tree(&self, time: Instant) -> bool {
        let delayed = self
            .oldest()
            .and_then(|oldest| self.listings.oldest_delayed(oldest));
        self.is_worked_off(time) && delayed.is_none_or(|noticed| noticed > time)
    }

    pub(super) fn has_private_znodes(&self) -> bool {
        !self.private_parents.is_empty()
    }

    /// Runs once a second. `is_followed` says whether a known lock or queue depends on a path.
    pub(super) fn keep_up(&mut self, step: &Step<'_>, is_followed: impl Fn(&ZnodePath) -> bool) {
        let tops = std::mem::take(&mut self.changed_tops);
        self.mark_all(tops, step);

        let oldest = self
            .oldest()
            .map_or(step.now, |oldest| oldest.min(step.now));
        self.listings.forget_pauses_before(oldest);

        let has_private_child =
            |directory: &Znode| directory.children().any(|(_, child)| !child.readable());
        self.private_parents
            .retain(|path| step.tree.get(path).is_some_and(has_private_child));

        self.watches.wanted = self.directories_to_watch(step, is_followed);
        for directory in &self.watches.wanted {
            if self.watches.lacks_watch(directory) {
                self.listings.request(directory, step.now);
            }
        }
    }

    /// The directories of locks and queues whose members no recursive watch reports.
    fn directories_to_watch(
        &self,
        step: &Step<'_>,
        is_followed: impl Fn(&ZnodePath) -> bool,
    ) -> BTreeSet<ZnodePath> {
        let mut paths: BTreeSet<ZnodePath> = if step.setup.has_recursive_watch {
            // Before 3.9, a second watch on the root would change the mode of the recursive one (ZOOKEEPER-4466).
            let parents = self.private_parents.iter().filter(|path| !path.is_root());
            parents.filter(|path| is_followed(path)).cloned().collect()
        } else {
            // Curator's lock directories are deleted while nobody holds the lock.
            let paths = step.moment.revision.coordination_paths();
            let parents: Vec<ZnodePath> = paths.iter().filter_map(ZnodePath::parent).collect();
            paths.into_iter().chain(parents).collect()
        };

        paths.retain(|path| step.tree.get(path).is_some_and(Znode::shows_children));
        paths
    }
}
