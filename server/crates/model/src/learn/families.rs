//! Families of locks: siblings whose names differ only in a number or an id. Lists show a large family as one row.

use std::sync::Arc;

use imbl::ordset::DiffItem;
use imbl::{OrdMap, OrdSet};
use zooscope_protocol::{LockKind, Timestamp, ZnodePath};

use crate::learn::rate_meter::RateMeter;
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::recipes::DetectedLock;

/// Fewer locks, such as a few shards, keep their own rows.
const MIN_FOLDED: usize = 10;
/// How long a removed lock still counts for that. ZooKeeper removes all empty containers at once, by default each minute.
const REMEMBER_MS: u64 = 600_000;
/// Limits the memory if an application uses a new parent for each lock.
const MAX_EMPTY_FAMILIES: usize = 1_000;

/// The families of a cluster. A clone costs a few pointers, and a change takes logarithmic time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Families {
    pub(crate) by_pattern: OrdMap<ZnodePath, Arc<Family>>,
    /// The families without members, by the time at which the last one was removed.
    empty: OrdSet<(Timestamp, ZnodePath)>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Family {
    pub(crate) members: OrdSet<ZnodePath>,
    /// The last [`MIN_FOLDED`] locks that were removed and have not come back, the oldest first.
    removed: Vec<(Timestamp, ZnodePath)>,
    /// How the newest member was recognised.
    pub(crate) example: Arc<DetectedLock>,
    /// `None` if the acquisitions of its locks cannot be counted.
    pub(crate) acquisitions: Option<RateMeter>,
}

impl Families {
    /// Adds a lock to its family, or removes it if `lock` is `None`. Elections and groups belong to no family.
    pub(crate) fn update(
        &mut self,
        path: &ZnodePath,
        lock: Option<&Arc<DetectedLock>>,
        at: Timestamp,
    ) {
        let pattern = family_pattern(path);
        if pattern == *path {
            return;
        }

        let lock = lock.filter(|lock| !matches!(lock.kind, LockKind::Election | LockKind::Group));
        let family = self.by_pattern.get(&pattern);
        let is_member = family.is_some_and(|family| family.members.contains(path));

        match lock {
            Some(lock) if !is_member => self.add(pattern, path, lock),
            None if is_member => self.remove(pattern, path, at),
            _ => {}
        }
    }

    fn add(&mut self, pattern: ZnodePath, path: &ZnodePath, lock: &Arc<DetectedLock>) {
        let family = self.by_pattern.entry(pattern.clone()).or_insert_with(|| {
            Arc::new(Family {
                members: OrdSet::new(),
                removed: Vec::new(),
                example: Arc::clone(lock),
                acquisitions: None,
            })
        });
        let family = Arc::make_mut(family);

        if family.members.is_empty()
            && let Some((emptied, _)) = family.removed.last()
        {
            self.empty.remove(&(*emptied, pattern));
        }

        family.members.insert(path.clone());
        family.removed.retain(|(_, removed)| removed != path);
        family.example = Arc::clone(lock);
    }

    fn remove(&mut self, pattern: ZnodePath, path: &ZnodePath, at: Timestamp) {
        let Some(family) = self.by_pattern.get_mut(&pattern).map(Arc::make_mut) else {
            return;
        };

        family.members.remove(path);
        family.removed.push((at, path.clone()));
        if family.removed.len() > MIN_FOLDED {
            family.removed.remove(0);
        }

        if family.members.is_empty() {
            self.empty.insert((at, pattern));
            self.forget_empty(at);
        }
    }

    fn forget_empty(&mut self, now: Timestamp) {
        while let Some((emptied, pattern)) = self.empty.get_min().cloned()
            && (emptied.millis_until(now) >= REMEMBER_MS || self.empty.len() > MAX_EMPTY_FAMILIES)
        {
            self.by_pattern.remove(&pattern);
            self.empty.remove(&(emptied, pattern));
        }
    }

    /// Lets the locks of a later state count for folding, as if they had just been removed. Linear in the number of families.
    pub(crate) fn remember(&mut self, later: &Self, at: Timestamp) {
        for (pattern, known) in &later.by_pattern {
            let Some(family) = self.by_pattern.get_mut(pattern).map(Arc::make_mut) else {
                continue;
            };

            let removed = known.removed.iter().map(|(_, path)| path);
            let others = removed
                .chain(&known.members)
                .filter(|path| !family.members.contains(*path));
            family.removed = others
                .take(MIN_FOLDED)
                .map(|path| (at, path.clone()))
                .collect();
        }
    }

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

    /// The folded family to which a path would belong, with its pattern.
    pub(crate) fn folded_at(
        &self,
        path: &ZnodePath,
        now: Timestamp,
    ) -> Option<(&ZnodePath, &Family)> {
        let (pattern, family) = self.by_pattern.get_key_value(&family_pattern(path))?;
        (pattern != path && family.is_folded(now)).then_some((pattern, family.as_ref()))
    }

    /// Linear in the number of families.
    pub(crate) fn folded(&self, now: Timestamp) -> impl Iterator<Item = (&ZnodePath, &Family)> {
        let families = self.by_pattern.iter();
        families
            .filter(move |(_, family)| family.is_folded(now))
            .map(|(pattern, family)| (pattern, family.as_ref()))
    }
}

impl Family {
    /// Whether lists show it as one row.
    pub(crate) fn is_folded(&self, now: Timestamp) -> bool {
        let removed = self.removed.iter();
        let recent = removed.filter(|(at, _)| at.millis_until(now) < REMEMBER_MS);
        self.members.len() + recent.count() >= MIN_FOLDED
    }

    /// The family without its hidden locks, and so without a rate. `None` if all are hidden.
    ///
    /// `earlier` is an earlier state of the family and its result. With it, only the members that differ are visited.
    pub(crate) fn restricted(
        &self,
        earlier: Option<(&Self, Option<&Self>)>,
        is_visible: impl Fn(&ZnodePath) -> bool,
    ) -> Option<Self> {
        let mut family = Self {
            acquisitions: None,
            ..self.clone()
        };
        family.removed.retain(|(_, path)| is_visible(path));

        if let Some((before, visible)) = earlier {
            family.members = visible
                .map(|visible| visible.members.clone())
                .unwrap_or_default();
            for change in before.members.diff(&self.members) {
                match change {
                    DiffItem::Add(path) if is_visible(path) => family.members.insert(path.clone()),
                    DiffItem::Add(_) => None,
                    DiffItem::Remove(path) => family.members.remove(path),
                };
            }
        } else {
            for hidden in self.members.iter().filter(|path| !is_visible(path)) {
                family.members.remove(hidden);
            }
        }

        (!family.members.is_empty() || !family.removed.is_empty()).then_some(family)
    }
}
