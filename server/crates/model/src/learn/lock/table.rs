//! The records of all locks, with the indexes and totals that keep pages and checks from visiting
//! each of them.
//!
//! Invariant: the indexes depend only on the records, and only [`LockTable::set`] changes either.

use std::iter::successors;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::{LockKind, SessionId, Timestamp, ZnodePath};

use super::LockTrack;
use super::record::{ALWAYS, LockRecord, Presence};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::recipes::within;
use crate::set_entry;
use crate::small_map::{SmallMap, SmallSet};

/// The size from which lists fold a family into one row. Smaller families, such as a few shards,
/// keep a row for each lock.
pub(crate) const MIN_FOLDED: usize = 10;
/// The start of the hold by which a free lock is sorted, so that lists show free locks last.
pub(crate) const NOT_HELD: Timestamp = Timestamp(i64::MAX);

/// The records of all locks, and their indexes. A clone costs a few pointers, and a change takes
/// logarithmic time.
#[derive(Debug, Clone, Default)]
pub(crate) struct LockTable {
    records: OrdMap<ZnodePath, Arc<LockRecord>>,
    /// The locks sorted by [`LockRecord::next_due`]. The locks that need checks therefore come
    /// first, sorted by path.
    due: SmallSet<(Timestamp, ZnodePath)>,
    /// The locks whose status will change merely because time passes, sorted by that time.
    status_changes: SmallSet<(Timestamp, ZnodePath)>,
    unused: OrdMap<ZnodePath, ()>,
    /// The session of each first holder, with [`LockRecord::followed_from`].
    holders: SmallSet<(SessionId, Timestamp, ZnodePath)>,
    pub(crate) all: LockIndex,
    /// The locks that are in no family of at least [`MIN_FOLDED`] members.
    pub(crate) ungrouped: LockIndex,
    families: OrdMap<ZnodePath, Arc<LockIndex>>,
    /// How many locks are below each directory, at any depth.
    below: SmallMap<(ZnodePath, LockClass), u32>,
    /// The number of locks that each recipe's `used_by` application has in each directory.
    libraries: SmallMap<(&'static str, ZnodePath), u32>,
    /// The number of records with short terms or a vacancy.
    unstable_elections: usize,
}

/// A set of locks with their totals, sorted both by path and by the start of the hold.
#[derive(Debug, Clone, Default)]
pub(crate) struct LockIndex {
    by_path: SmallSet<(LockClass, ZnodePath)>,
    by_hold: SmallSet<(LockClass, Timestamp, ZnodePath)>,
    totals: SmallMap<LockTraits, u32>,
}

/// The three classes of locks that the pages list separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LockClass {
    Lock,
    Election,
    Group,
}

/// The properties by which locks are grouped in the totals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LockTraits {
    pub(crate) kind: LockKind,
    pub(crate) is_held: bool,
    pub(crate) is_left_over: bool,
    pub(crate) has_application: bool,
    pub(crate) may_be_election: bool,
    /// Whether the lock's acquisitions are counted, so that it has a rate.
    pub(crate) has_meter: bool,
}

impl LockClass {
    pub(crate) const ALL: [Self; 3] = [Self::Lock, Self::Election, Self::Group];

    pub(crate) fn of(kind: LockKind) -> Self {
        match kind {
            LockKind::Election => Self::Election,
            LockKind::Group => Self::Group,
            _ => Self::Lock,
        }
    }
}

impl LockTraits {
    pub(crate) fn class(self) -> LockClass {
        LockClass::of(self.kind)
    }

    pub(crate) fn of(record: &LockRecord) -> Self {
        Self {
            kind: record.status.kind,
            is_held: record.is_held(),
            is_left_over: record.status.is_left_over,
            has_application: record.detected.recipe.application.is_some(),
            may_be_election: record.may_be_election(),
            has_meter: record.track.turns.is_some(),
        }
    }
}

impl LockTable {
    /// Returns all records, including those of locks that are gone.
    pub(crate) fn records(&self) -> &OrdMap<ZnodePath, Arc<LockRecord>> {
        &self.records
    }

    /// Returns the record of a lock, or `None` if the lock is unknown or gone.
    pub(crate) fn get(&self, path: &ZnodePath) -> Option<&LockRecord> {
        let record = self.records.get(path)?;
        record.exists().then_some(record)
    }

    pub(crate) fn track(&self, path: &ZnodePath) -> Option<&LockTrack> {
        Some(&self.get(path)?.track)
    }

    /// All locks, by path.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ZnodePath, &LockRecord)> {
        let records = self.records.iter().filter(|(_, record)| record.exists());
        records.map(|(path, record)| (path, record.as_ref()))
    }

    /// Returns the records that need checks, sorted by path. They may include elections that are
    /// gone.
    pub(crate) fn checked(&self) -> impl Iterator<Item = (&ZnodePath, &LockRecord)> {
        let due = self.due.iter().take_while(|(due, _)| *due == ALWAYS);
        due.filter_map(|(_, path)| Some((path, self.records.get(path)?.as_ref())))
    }

    /// The locks with waiters or standbys, by path.
    pub(crate) fn with_waiters(&self) -> impl Iterator<Item = (&ZnodePath, &LockRecord)> {
        self.checked().filter(|(_, record)| record.has_waiters())
    }

    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        Some(self.due.first()?.0)
    }

    /// The locks whose stored status no longer holds at a time.
    pub(crate) fn outdated(&self, now: Timestamp) -> impl Iterator<Item = &ZnodePath> {
        let changes = self.status_changes.iter();
        changes
            .take_while(move |(at, _)| *at <= now)
            .map(|(_, path)| path)
    }

    /// The locks without contenders.
    pub(crate) fn unused(&self) -> &OrdMap<ZnodePath, ()> {
        &self.unused
    }

    /// The idle locks at or below a path.
    pub(crate) fn idle_within<'a>(
        &'a self,
        top: &'a ZnodePath,
    ) -> impl Iterator<Item = (&'a ZnodePath, &'a LockRecord)> {
        let unused = within(&self.unused, top);
        unused
            .filter_map(|(path, ())| Some((path, self.get(path)?)))
            .filter(|(_, record)| record.presence == Presence::Idle)
    }

    /// Returns the locks that share the lessons of a pattern. Unlike the pattern's
    /// [family](Self::family), these include elections.
    pub(crate) fn sharing_lessons<'a>(
        &'a self,
        pattern: &'a ZnodePath,
    ) -> impl Iterator<Item = &'a ZnodePath> {
        let text = pattern.as_str();
        let (prefix, limit) = match text.split_once('*') {
            Some((prefix, _)) => (prefix, usize::MAX),
            None => (text, 1),
        };

        let later = self.records.range::<_, str>((Included(prefix), Unbounded));
        later
            .map(|(path, _)| path)
            .take(limit)
            .take_while(move |path| path.as_str().starts_with(prefix))
            .filter(move |path| family_pattern(path) == *pattern)
    }

    /// Returns each session that is the first holder of a lock whose [`LockRecord::followed_from`]
    /// has been reached. Takes time linear in the number of sessions that hold locks.
    pub(crate) fn followed_sessions(&self, now: Timestamp) -> impl Iterator<Item = SessionId> {
        let first_of_each = successors(self.holders.first(), |(session, ..)| {
            let next = SessionId(session.0.checked_add(1)?);
            self.holders
                .range((next, ALWAYS, ZnodePath::root())..)
                .next()
        });
        first_of_each.filter_map(move |(session, from, _)| (*from <= now).then_some(*session))
    }

    /// Returns the members of a family, or `None` if it has none.
    pub(crate) fn family(&self, pattern: &ZnodePath) -> Option<&LockIndex> {
        self.families.get(pattern).map(Arc::as_ref)
    }

    /// The number of locks at or below a path.
    pub(crate) fn count_within(&self, top: &ZnodePath, class: LockClass) -> u32 {
        let own = self
            .get(top)
            .map(|record| LockClass::of(record.status.kind));
        self.below.count(&(top.clone(), class)) + u32::from(own == Some(class))
    }

    /// Returns each application that is known only from the `used_by` of a recipe, once for each
    /// directory in which it has locks.
    pub(crate) fn libraries(&self) -> impl Iterator<Item = (&'static str, &ZnodePath)> {
        self.libraries.iter().map(|((name, path), _)| (*name, path))
    }

    /// Whether there is room to record short terms or a vacancy for one more election. There is a
    /// limit because an application may hold an election for each piece of work.
    pub(crate) fn has_room_for_unstable_election(&self) -> bool {
        const MAX_UNSTABLE_ELECTIONS: usize = 10_000;
        self.unstable_elections < MAX_UNSTABLE_ELECTIONS
    }

    /// Stores a record or removes it, and moves the lock within each index.
    pub(crate) fn set(&mut self, path: &ZnodePath, record: Option<&Arc<LockRecord>>) {
        let earlier = self.records.get_key_value(path);
        let earlier = earlier.map(|(path, record)| (path.clone(), record.clone()));

        // All indexes share the allocation of one path.
        let path = earlier.as_ref().map_or(path, |(path, _)| path);
        let old = earlier.as_ref().map(|(_, record)| record.as_ref());
        set_entry(&mut self.records, path, record.cloned());

        let both = [old, record.map(Arc::as_ref)];
        self.update_times(path, both);

        let existing = both.map(|record| record.filter(|record| record.exists()));
        self.update_counts(path, existing);
        self.all.update(path, existing);
        self.update_families(path, existing);
    }

    fn update_times(&mut self, path: &ZnodePath, records: [Option<&LockRecord>; 2]) {
        let [old, new] = records.map(|record| Some((record?.next_due()?, path.clone())));
        self.due.replace(old, new);

        let [old, new] = records.map(|record| Some((record?.status.changes_at?, path.clone())));
        self.status_changes.replace(old, new);

        let [old, new] = records.map(|record| {
            let session = record?.track.tenures.first()?.session?;
            Some((session, record?.followed_from()?, path.clone()))
        });
        self.holders.replace(old, new);

        let [old, new] = records.map(|record| record.is_some_and(LockRecord::is_unstable_election));
        self.unstable_elections = self.unstable_elections + usize::from(new) - usize::from(old);
    }

    fn update_counts(&mut self, path: &ZnodePath, records: [Option<&LockRecord>; 2]) {
        let [old, new] = records.map(|record| record.is_some_and(LockRecord::is_unused));
        if old != new {
            set_entry(&mut self.unused, path, new.then_some(()));
        }

        let [old, new] = records.map(|record| Some(LockClass::of(record?.status.kind)));
        if old != new {
            for ancestor in successors(path.parent(), ZnodePath::parent) {
                let [old, new] = [old, new].map(|class| Some((ancestor.clone(), class?)));
                self.below.recount(old, new);
            }
        }

        let [old, new] = records.map(|record| {
            let lock = &record?.detected;
            let name = lock.recipe.used_by?;

            // A group is a directory itself. All other locks of these applications are single
            // znodes, so their parent is counted.
            match lock.kind {
                LockKind::Group => Some((name, path.clone())),
                _ => Some((name, path.parent()?)),
            }
        });
        self.libraries.recount(old, new);
    }

    fn update_families(&mut self, path: &ZnodePath, [old, new]: [Option<&LockRecord>; 2]) {
        let [old_family, new_family] = [old, new].map(|record| record?.family.as_ref());
        if old_family == new_family {
            self.update_family(path, old_family, [old, new]);
        } else {
            self.update_family(path, old_family, [old, None]);
            self.update_family(path, new_family, [None, new]);
        }
    }

    /// Updates a lock in the index of its family. When a family reaches [`MIN_FOLDED`] members,
    /// they are all removed from `ungrouped`. They are added again when it shrinks below that.
    fn update_family(
        &mut self,
        path: &ZnodePath,
        pattern: Option<&ZnodePath>,
        [old, new]: [Option<&LockRecord>; 2],
    ) {
        let Some(pattern) = pattern else {
            return self.ungrouped.update(path, [old, new]);
        };

        let family = Arc::make_mut(self.families.entry(pattern.clone()).or_default());
        let was_small = family.is_small();
        family.update(path, [old, new]);
        let is_small = family.is_small();

        self.ungrouped
            .update(path, [old.filter(|_| was_small), new.filter(|_| is_small)]);
        if was_small != is_small {
            for other in family.paths().filter(|other| *other != path) {
                let record = self.records.get(other).map(Arc::as_ref);
                let moved = [record.filter(|_| was_small), record.filter(|_| is_small)];
                self.ungrouped.update(other, moved);
            }
        }

        if family.len() == 0 {
            self.families.remove(pattern);
        }
    }
}

impl LockIndex {
    /// Builds an index of these locks, whose paths must be unique.
    pub(crate) fn of<'a>(locks: impl Iterator<Item = (&'a ZnodePath, &'a LockRecord)>) -> Self {
        let (mut by_path, mut by_hold) = (Vec::new(), Vec::new());
        let mut totals = SmallMap::default();

        for (path, record) in locks {
            by_path.push(path_key(path, record));
            by_hold.push(hold_key(path, record));
            totals.recount(None, Some(LockTraits::of(record)));
        }
        Self {
            by_path: SmallSet::of(by_path),
            by_hold: SmallSet::of(by_hold),
            totals,
        }
    }

    pub(crate) fn contains(&self, path: &ZnodePath, record: &LockRecord) -> bool {
        self.by_path.contains(&path_key(path, record))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_path.len()
    }

    /// Whether a family has too few members to be folded by their number alone.
    pub(crate) fn is_small(&self) -> bool {
        self.len() < MIN_FOLDED
    }

    /// Returns the paths of all locks, sorted by class and then by path.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &ZnodePath> {
        self.by_path.iter().map(|(_, path)| path)
    }

    /// The locks of a class by path, from `start` on.
    pub(crate) fn by_path(
        &self,
        class: LockClass,
        start: ZnodePath,
    ) -> impl Iterator<Item = &ZnodePath> {
        let later = self.by_path.range((class, start)..);
        later.map_while(move |(other, path)| (*other == class).then_some(path))
    }

    /// The locks of a class at or below a path, by path.
    pub(crate) fn within(
        &self,
        class: LockClass,
        top: &ZnodePath,
    ) -> impl Iterator<Item = &ZnodePath> + use<'_> {
        let own = self
            .by_path(class, top.clone())
            .next()
            .filter(|path| *path == top);

        // No valid name sorts before a space, so the range of descendants starts at the child with
        // that name.
        let first = top.child(" ").into_iter();
        let later = first.flat_map(move |first| self.by_path(class, first));
        let top = top.clone();
        own.into_iter()
            .chain(later.take_while(move |path| path.is_within(&top)))
    }

    /// The locks of a class by the start of their hold and then by path, from `start` on. Free
    /// locks have [`NOT_HELD`].
    pub(crate) fn by_hold(
        &self,
        class: LockClass,
        (since, path): (Timestamp, ZnodePath),
    ) -> impl Iterator<Item = &ZnodePath> {
        let later = self.by_hold.range((class, since, path)..);
        later.map_while(move |(other, _, path)| (*other == class).then_some(path))
    }

    pub(crate) fn totals(&self) -> impl Iterator<Item = (LockTraits, u32)> {
        self.totals.iter().map(|(traits, count)| (*traits, *count))
    }

    pub(crate) fn count(&self, is_counted: impl Fn(LockTraits) -> bool) -> u32 {
        let counted = self.totals().filter(|(traits, _)| is_counted(*traits));
        counted.map(|(_, count)| count).sum()
    }

    /// Replaces the old record of a lock by its new one. The old one must be in the index.
    pub(crate) fn update(&mut self, path: &ZnodePath, records: [Option<&LockRecord>; 2]) {
        let [old, new] = records.map(|record| Some(path_key(path, record?)));
        self.by_path.replace(old, new);

        let [old, new] = records.map(|record| Some(hold_key(path, record?)));
        self.by_hold.replace(old, new);

        let [old, new] = records.map(|record| record.map(LockTraits::of));
        self.totals.recount(old, new);
    }
}

fn path_key(path: &ZnodePath, record: &LockRecord) -> (LockClass, ZnodePath) {
    (LockClass::of(record.status.kind), path.clone())
}

fn hold_key(path: &ZnodePath, record: &LockRecord) -> (LockClass, Timestamp, ZnodePath) {
    let since = record.status.held_since.unwrap_or(NOT_HELD);
    (LockClass::of(record.status.kind), since, path.clone())
}
