//! Families of locks: siblings whose names differ only in a number or an id. Lists *fold* a large
//! family into one row.
//!
//! The `LockTable` has the present members of each family. This module keeps the facts about a
//! family that outlast its members.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::Observations;
use super::lock::table::{LockIndex, MIN_FOLDED};
use crate::learn::rate_meter::RateMeter;
use crate::recognize::catalog::Catalog;
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;

/// How long a removed lock still counts towards the size at which its family is folded. ZooKeeper
/// removes all empty containers at once, by default each minute.
const REMEMBER_MS: u64 = 600_000;
/// Limits the memory if an application uses a new parent for each lock.
const MAX_EMPTY_FAMILIES: usize = 1_000;
/// The `emptied` time of a family that has no members but still has empty directories. Such a
/// family never expires, and is evicted last.
const NEVER: Timestamp = Timestamp(i64::MAX);

/// The families of a cluster. A clone costs a few pointers, and a change takes logarithmic time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Families {
    pub(crate) by_pattern: OrdMap<ZnodePath, Arc<Family>>,
    /// The families without members, by the time at which they lost the last one.
    pub(crate) empty: OrdSet<(Timestamp, ZnodePath)>,
    /// The families that were large enough for folding when their members last changed. Only these
    /// can be folded, but `folded_family` checks the size again, because removed locks stop
    /// counting after a while.
    pub(crate) foldable: OrdSet<ZnodePath>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Family {
    /// The last [`MIN_FOLDED`] locks that were removed and have not come back, the oldest first.
    pub(crate) removed: Vec<(Timestamp, ZnodePath)>,
    /// The time at which the family lost its last member, or [`NEVER`]. It is `None` while the
    /// family has members.
    pub(crate) emptied: Option<Timestamp>,
    /// The newest member, as it was recognised.
    pub(crate) example: Arc<DetectedLock>,
    /// The rate of acquisitions across the family, or `None` if they cannot be counted.
    pub(crate) acquisitions: Option<RateMeter>,
}

impl Families {
    /// Adds to the acquisitions of a lock's family. The first call starts its measurement.
    pub(crate) fn count(&mut self, path: &ZnodePath, count: u32, at: Timestamp) {
        let pattern = family_pattern(path);
        let family = self.by_pattern.get(&pattern);
        let is_change = family.is_some_and(|family| count > 0 || family.acquisitions.is_none());

        if is_change && let Some(family) = self.by_pattern.get_mut(&pattern) {
            let meter = &mut Arc::make_mut(family).acquisitions;
            meter.get_or_insert(RateMeter::new(at)).add(count, at);
        }
    }

    fn forget_empty(&mut self, now: Timestamp) {
        while let Some((emptied, pattern)) = self.empty.get_min().cloned()
            && (emptied.millis_until(now) >= REMEMBER_MS || self.empty.len() > MAX_EMPTY_FAMILIES)
        {
            self.by_pattern.remove(&pattern);
            self.foldable.remove(&pattern);
            self.empty.remove(&(emptied, pattern));
        }
    }
}

impl Observations {
    /// Records that a lock has joined its family. The lock must already be in the `LockTable`.
    pub(super) fn add_to_family(
        &mut self,
        pattern: &ZnodePath,
        path: &ZnodePath,
        lock: &Arc<DetectedLock>,
        catalog: &Catalog,
    ) {
        let entry = self.families.by_pattern.entry(pattern.clone());
        let family = Arc::make_mut(entry.or_insert_with(|| {
            Arc::new(Family {
                removed: Vec::new(),
                emptied: None,
                example: Arc::clone(lock),
                acquisitions: None,
            })
        }));

        family.removed.retain(|(_, removed)| removed != path);
        family.example = Arc::clone(lock);
        if let Some(emptied) = family.emptied.take() {
            self.families.empty.remove(&(emptied, pattern.clone()));
        }
        self.update_foldable(pattern, catalog);
    }

    /// Records that a lock has left its family. `removed` is the lock's path, or `None` if its
    /// empty directory still exists and counts towards the family.
    pub(super) fn remove_from_family(
        &mut self,
        pattern: &ZnodePath,
        removed: Option<&ZnodePath>,
        catalog: &Catalog,
        at: Timestamp,
    ) {
        let Some(family) = self.families.by_pattern.get_mut(pattern).map(Arc::make_mut) else {
            return;
        };

        family
            .removed
            .extend(removed.map(|path| (at, path.clone())));
        if family.removed.len() > MIN_FOLDED {
            family.removed.remove(0);
        }

        if self.locks.family(pattern).is_none() {
            let has_directories = catalog.directories.left_over_by_family.count(pattern) > 0;
            let emptied = if has_directories { NEVER } else { at };

            family.emptied = Some(emptied);
            self.families.empty.insert((emptied, pattern.clone()));
            self.families.forget_empty(at);
        }
        self.update_foldable(pattern, catalog);
    }

    fn update_foldable(&mut self, pattern: &ZnodePath, catalog: &Catalog) {
        let is_foldable = self.families.by_pattern.get(pattern).is_some_and(|family| {
            self.family_size(pattern, catalog) as usize + family.removed.len() >= MIN_FOLDED
        });

        match (self.families.foldable.contains(pattern), is_foldable) {
            (false, true) => self.families.foldable.insert(pattern.clone()),
            (true, false) => self.families.foldable.remove(pattern),
            _ => None,
        };
    }

    /// Makes this state fold the same families as a `later` one. This is needed for a recorded
    /// moment, which may have too few locks of a family to fold it. The locks that only `later`
    /// knows are added as if they had just been removed. Takes time linear in the number of
    /// families.
    pub(crate) fn remember_families(&mut self, later: &Self, catalog: &Catalog, at: Timestamp) {
        for (pattern, known) in &later.families.by_pattern {
            let Some(family) = self.families.by_pattern.get_mut(pattern) else {
                continue;
            };

            let removed = known.removed.iter().map(|(_, path)| path);
            let members = later.locks.family(pattern).into_iter();
            let others = removed
                .chain(members.flat_map(LockIndex::paths))
                .filter(|path| self.locks.get(path).is_none());
            Arc::make_mut(family).removed = others
                .take(MIN_FOLDED)
                .map(|path| (at, path.clone()))
                .collect();
            self.update_foldable(pattern, catalog);
        }
    }

    /// The number of a family's members and of its other empty directories.
    pub(crate) fn family_size(&self, pattern: &ZnodePath, catalog: &Catalog) -> u32 {
        let members = self.locks.family(pattern).map_or(0, LockIndex::len);
        saturating_u32(members).saturating_add(self.unlisted_directories(pattern, catalog))
    }

    /// The number of a family's empty directories that the console has forgotten, or has never seen
    /// in use.
    pub(crate) fn unlisted_directories(&self, pattern: &ZnodePath, catalog: &Catalog) -> u32 {
        let members = self.locks.family(pattern);
        let listed = members.map_or(0, |members| members.count(|lock| lock.is_left_over));
        let all = catalog.directories.left_over_by_family.count(pattern);
        all.saturating_sub(listed)
    }

    /// The family with this pattern, if lists show it as one row.
    pub(crate) fn folded_family(
        &self,
        pattern: &ZnodePath,
        catalog: &Catalog,
        now: Timestamp,
    ) -> Option<&Family> {
        if !self.families.foldable.contains(pattern) {
            return None;
        }

        let family = self.families.by_pattern.get(pattern)?;
        let removed = family.removed.iter();
        let recent = removed.filter(|(at, _)| at.millis_until(now) < REMEMBER_MS);
        let size = self.family_size(pattern, catalog) as usize + recent.count();
        (size >= MIN_FOLDED).then_some(family)
    }

    /// Returns the family to which a path would belong, if lists show that family as one row.
    pub(crate) fn folded_family_at(
        &self,
        path: &ZnodePath,
        catalog: &Catalog,
        now: Timestamp,
    ) -> Option<&Family> {
        let pattern = Some(family_pattern(path)).filter(|pattern| pattern != path)?;
        self.folded_family(&pattern, catalog, now)
    }
}
