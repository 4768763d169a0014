//! Bounds the number of free locks and empty queues that the console follows. This is needed
//! because kazoo never deletes their directories.
//!
//! A forgotten path is treated as it would be after a restart: it is just an empty directory until
//! its next contender or item appears. Its lessons and its history are stored elsewhere, and are
//! kept.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use zooscope_protocol::{ZnodePath, Zxid};

use super::Revision;
use crate::recognize::family_patterns::Crowds;

/// The number of free locks that are kept. The same number of empty queues is kept.
const KEPT: usize = 1_000;
/// The number of extra paths that may accumulate before any is forgotten. Forgetting needs a sort,
/// and batches keep its cost logarithmic for each path.
const SLACK: usize = 250;

/// A free lock or an empty queue.
struct Unused<'a> {
    path: &'a ZnodePath,
    /// The directory whose last created or deleted child shows when the lock or queue was last
    /// used.
    directory: &'a ZnodePath,
    has_had_private_members: bool,
}

impl Revision {
    /// Forgets surplus free locks. `earlier` is the previous revision: locks that have a finding
    /// there are kept.
    pub(super) fn forget_unused_locks(&mut self, earlier: &Self) {
        let locks = &self.observations.locks;
        let count = locks.unused().len();
        if !is_crowded(count, self.observations.spared_locks) {
            self.state.observations.spared_locks = self.observations.spared_locks.min(count);
            return;
        }

        let unused = locks.unused().keys().filter_map(|path| {
            let record = locks.get(path).filter(|it| !it.status.needs_checks)?;
            Some(Unused {
                path,
                directory: path,
                has_had_private_members: record.track.has_had_private_members,
            })
        });
        let surplus = self.surplus(unused, earlier);

        let (observations, scene) = self.state.observations_in_scene();
        observations.spared_locks = (count - surplus.len()).saturating_sub(KEPT);
        for path in &surplus {
            observations.forget_lock(path, &scene);
        }
    }

    /// Forgets surplus empty queues. Linear in the number of queues, like the tick that calls it.
    pub(super) fn forget_unused_queues(&mut self, earlier: &Self) {
        let queues = self.observations.queues.iter();
        let unused: Vec<Unused<'_>> = queues
            .filter(|(_, record)| record.is_unused())
            .map(|(path, record)| Unused {
                path,
                directory: &record.detected.items,
                has_had_private_members: record.has_had_private_items,
            })
            .collect();
        if !is_crowded(unused.len(), 0) {
            return;
        }

        for path in self.surplus(unused.into_iter(), earlier) {
            self.state.observations.queues.remove(&path);
        }
    }

    /// Returns the paths to forget. They are taken from the largest group of similar paths first,
    /// and within a group the least recently used path goes first.
    fn surplus<'a>(
        &self,
        unused: impl Iterator<Item = Unused<'a>>,
        earlier: &Self,
    ) -> Vec<ZnodePath> {
        let findings = earlier.findings().all.iter();
        let mut spared: BTreeSet<&ZnodePath> = findings.filter_map(|it| it.about.path()).collect();
        spared.extend(self.declarations().single_paths());

        let mut unused: Vec<_> = unused.filter(|it| !spared.contains(it.path)).collect();
        unused.sort_by_cached_key(|it| Reverse(self.last_use(it.directory)));

        // The ranking puts the paths to keep first. A path's rank is the number of similar paths
        // that were used more recently, so the old paths of large groups come last.
        //
        // Locks with unreadable members come before all others. No event reports such a member, so
        // the console would be slow to find the lock again.
        let mut crowds = Crowds::default();
        let mut ranked: Vec<_> = unused
            .into_iter()
            .map(|it| (!it.has_had_private_members, crowds.rank(it.path), it.path))
            .collect();
        ranked.sort_by_key(|(is_readable, rank, _)| (*is_readable, *rank));

        let surplus = ranked.into_iter().skip(KEPT);
        surplus.map(|(.., path)| path.clone()).collect()
    }

    /// Returns the last transaction that created or deleted a member. A free single-znode lock does
    /// not exist, so its parent is used instead.
    fn last_use(&self, directory: &ZnodePath) -> Option<Zxid> {
        /// Curator's semaphore has its members in two inner directories.
        const MAX_PARTS: usize = 2;

        let Some(znode) = self.tree.get(directory) else {
            return Some(self.tree.get(&directory.parent()?)?.stat().pzxid);
        };

        let parts = znode.children().take(MAX_PARTS).map(|(_, part)| part);
        parts.chain([znode]).map(|it| it.stat().pzxid).max()
    }
}

/// Whether it is time to forget some of the `count` unused paths. `spared` is the number of surplus
/// paths that had to be kept last time. Those do not count, because many of them would otherwise
/// cause a sort at every change.
fn is_crowded(count: usize, spared: usize) -> bool {
    count > KEPT + SLACK + spared
}
