//! Tracks the changes that the mirror has noticed, but not yet applied to the tree.
//!
//! Each piece of work carries the time at which its change was noticed, and follow-up work inherits
//! that time. So a single comparison shows whether all changes up to some time have been applied,
//! however many requests that took.

use std::collections::BTreeSet;

use tokio::time::Instant;
use zooscope_model::{Place, Tree, Znode};
use zooscope_protocol::{EventKind, ZnodePath};

use super::child_events::ChildEvents;
use super::child_watches::ChildWatches;
use super::dirty::DirtyPaths;
use super::large::LargeZnodes;
use super::listings::Listings;
use super::messages::{News, ScanGaps, Setup};
use super::step::Step;
use crate::zookeeper::ZnodeEvent;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) dirty: DirtyPaths,
    pub(super) large: LargeZnodes,
    pub(super) listings: Listings,
    /// When the oldest change that the running update handles was noticed.
    pub(super) updating_since: Option<Instant>,
    pub(super) child_events: ChildEvents,
    pub(super) watches: ChildWatches,
    /// The directories with children that the console may not read.
    pub(super) private_parents: BTreeSet<ZnodePath>,
    /// The roots of left-out subtrees whose children have changed. These roots are read only once a
    /// second, however busy they are.
    changed_tops: BTreeSet<ZnodePath>,
}

impl Backlog {
    /// Takes over the work that the scan has left: the directories that it could not list, and the
    /// private znodes whose owners are unknown.
    pub(super) fn continue_scan(&mut self, gaps: ScanGaps, step: &mut Step<'_>) {
        for directory in &gaps.unlisted {
            self.listings.request(directory, step.now);
        }

        self.private_parents = gaps.private_parents;
        if self.has_private_znodes() {
            step.publish(News::OwnersUnknown);
        }
    }

    pub(super) fn note_event(
        &mut self,
        event: ZnodeEvent,
        setup: &Setup,
        tree: &Tree,
        now: Instant,
    ) {
        // A creation or a deletion also changes the stat of the parent directory.
        let directory = (event.kind != EventKind::DataChanged)
            .then(|| event.path.parent())
            .flatten();

        match setup.leave_out.place(&event.path) {
            Place::Mirrored | Place::Top => {
                if let Some(directory) = directory {
                    self.child_events.record(directory.clone(), &event);
                    self.mark(directory, tree, now);
                }
                self.mark(event.path, tree, now);
            }
            Place::Child => self.changed_tops.extend(directory),
            Place::Deeper => {}
        }
    }

    pub(super) fn note_fired_watch(&mut self, directory: ZnodePath, step: &Step<'_>) {
        self.watches.end(&directory);

        // With a recursive watch, an event may already name the child that has changed, so it is
        // enough to read the directory's stat for now. Without a recursive watch, only a listing
        // can show what has changed.
        if step.setup.has_recursive_watch {
            self.mark(directory, &step.tree, step.now);
        } else {
            self.listings.request(&directory, step.now);
        }
    }

    pub(super) fn mark_all(&mut self, paths: impl IntoIterator<Item = ZnodePath>, step: &Step<'_>) {
        for path in paths.into_iter().filter(|path| step.setup.mirrors(path)) {
            self.mark(path, &step.tree, step.now);
        }
    }

    fn mark(&mut self, path: ZnodePath, tree: &Tree, now: Instant) {
        if self.large.includes(&path, tree) {
            self.large.dirty.mark(path, now);
        } else {
            self.dirty.mark(path, now);
        }
    }

    /// Returns when the oldest unfinished change was noticed. A large directory must pause between
    /// two listings, and a change that waits for such a pause counts as noticed at the end of the
    /// pause.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let times = [
            self.updating_since,
            self.dirty.oldest(),
            self.large.dirty.oldest(),
            self.listings.oldest(),
        ];
        times.into_iter().flatten().min()
    }

    /// Returns whether all changes that were noticed by this time have been applied, except those
    /// that had to wait for the pause of a large directory.
    pub(super) fn is_worked_off(&self, time: Instant) -> bool {
        self.oldest().is_none_or(|oldest| oldest > time)
    }

    /// Returns whether all changes that were noticed by this time have been applied, including
    /// those that had to wait for the pause of a large directory.
    pub(super) fn is_in_tree(&self, time: Instant) -> bool {
        let delayed = self
            .oldest()
            .and_then(|oldest| self.listings.oldest_delayed(oldest));
        self.is_worked_off(time) && delayed.is_none_or(|noticed| noticed > time)
    }

    pub(super) fn has_private_znodes(&self) -> bool {
        !self.private_parents.is_empty()
    }

    /// Does the upkeep that is due once a second: marks the changed roots of left-out subtrees as
    /// dirty, forgets outdated state, and requests listings to set missing child watches.
    /// `is_followed` returns whether a known lock or queue depends on a path.
    pub(super) fn keep_up(&mut self, step: &Step<'_>, is_followed: impl Fn(&ZnodePath) -> bool) {
        let tops = std::mem::take(&mut self.changed_tops);
        self.mark_all(tops, step);

        let oldest = self
            .oldest()
            .map_or(step.now, |oldest| oldest.min(step.now));
        self.listings.forget_pauses_before(oldest);
        self.large.forget_old_sizes(step.now);

        self.private_parents.retain(|path| {
            let directory = step.tree.get(path);
            directory
                .is_some_and(|directory| directory.children().any(|(_, child)| !child.readable()))
        });

        self.watches.wanted = self.directories_to_watch(step, is_followed);
        for directory in &self.watches.wanted {
            if self.watches.lacks_watch(directory) {
                self.listings.request(directory, step.now);
            }
        }
    }

    /// Returns the directories of locks and queues that need a child watch, because no recursive
    /// watch reports their members.
    fn directories_to_watch(
        &self,
        step: &Step<'_>,
        is_followed: impl Fn(&ZnodePath) -> bool,
    ) -> BTreeSet<ZnodePath> {
        let mut paths: BTreeSet<ZnodePath> = if step.setup.has_recursive_watch {
            // Before 3.9, a second watch on the root would change the mode of the recursive one
            // (ZOOKEEPER-4466).
            let parents = self.private_parents.iter().filter(|path| !path.is_root());
            parents.filter(|path| is_followed(path)).cloned().collect()
        } else {
            // Watch the parents too, because Curator's lock directories are deleted while nobody
            // holds the lock.
            let paths = step.moment.revision.coordination_paths();
            let parents: Vec<ZnodePath> = paths.iter().filter_map(ZnodePath::parent).collect();
            paths.into_iter().chain(parents).collect()
        };

        paths.retain(|path| step.tree.get(path).is_some_and(Znode::shows_children));
        paths
    }
}
