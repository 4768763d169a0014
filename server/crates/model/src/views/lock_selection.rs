//! Selects the locks of a list from the indexes, so that the cost depends on the size of the page.
//! Only a text filter visits all locks.

use std::collections::BTreeSet;

use either::Either::{Left, Right};
use zooscope_protocol::stream::view::LockScope;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{Lock, LockKind, Timestamp, ZnodePath};

use super::list::ListPosition;
use crate::learn::{LockClass, LockIndex, LockRecord, NOT_HELD};
use crate::revision::Revision;

/// The locks in a scope.
pub(super) fn in_scope(revision: &Revision, scope: LockScope<'_>) -> LockIndex {
    let locks = &revision.observations.locks;
    match scope {
        LockScope::All => locks.all.clone(),
        LockScope::Family(pattern) => locks.family(pattern).cloned().unwrap_or_default(),
        LockScope::Chosen(paths) => {
            let paths = BTreeSet::from_iter(paths).into_iter();
            LockIndex::of(paths.filter_map(|path| Some((path, locks.get(path)?))))
        }
        LockScope::Folded => {
            let mut index = locks.ungrouped.clone();

            // Remove the locks of small families that are shown as one row. That happens if such a
            // family has many empty directories, or has just lost many locks. `update` takes the
            // old and the new record of a lock, so `None` as the new record removes it.
            let families = revision.folded_families();
            let families = families.filter_map(|(pattern, _)| locks.family(pattern));
            for path in families
                .filter(|it| it.is_small())
                .flat_map(LockIndex::paths)
            {
                index.update(path, [locks.get(path), None]);
            }

            // A lock with a problem always has its own row.
            for (path, record) in with_problem(revision) {
                if !index.contains(path, record) {
                    index.update(path, [None, Some(record)]);
                }
            }
            index
        }
    }
}

/// The locks of an index that pass a test. Linear in the size of the index.
pub(super) fn filtered(
    revision: &Revision,
    index: &LockIndex,
    test: impl Fn(&ZnodePath, &LockRecord) -> bool,
) -> LockIndex {
    let locks = &revision.observations.locks;
    let records = index
        .paths()
        .filter_map(|path| Some((path, locks.get(path)?)));
    LockIndex::of(records.filter(|(path, record)| test(path, record)))
}

/// The locks for which [`Lock::has_problem`] is true, by path.
pub(super) fn with_problem(revision: &Revision) -> impl Iterator<Item = (&ZnodePath, &LockRecord)> {
    let causes = revision.causes();
    let paths = causes
        .paths()
        .filter(|path| causes.level(path).is_problem());
    paths.filter_map(|path| Some((path, revision.observations.locks.get(path)?)))
}

/// Returns the locks of an index that may appear on a page which begins at `start`. The result has
/// at least the first `limit` locks, elections and groups from that position on. The caller sorts
/// them and cuts the page.
///
/// The index sorts the locks as if none had problems or waiters. Problems and waiters can only move
/// a lock forward in the list, so it is enough to add the few locks that have them.
pub(super) fn candidates<'a>(
    revision: &'a Revision,
    index: &'a LockIndex,
    sort: LockSort,
    start: Option<&ListPosition>,
    limit: usize,
) -> BTreeSet<&'a ZnodePath> {
    let locks = &revision.observations.locks;
    let is_by_hold = matches!(sort, LockSort::Held | LockSort::Waiting);
    let (since, first_path) = start.map_or_else(first_place, |start| place_in_index(start, sort));

    // The index key may lie before `start`, so the locks that precede `start` in the list must be
    // skipped.
    let is_ahead = |path: &ZnodePath| {
        start.is_some_and(|(key, first)| {
            let record = locks.get(path);
            let own = record.map(|it| summary(revision, path, it).sort_key(sort));
            (own.as_ref(), path) < (Some(key), first)
        })
    };
    let first_of_class = |class| {
        let in_order = match is_by_hold {
            true => Left(index.by_hold(class, (since, first_path.clone()))),
            false => Right(index.by_path(class, first_path.clone())),
        };
        in_order.filter(|path| !is_ahead(path)).take(limit)
    };

    let troubled = revision.causes().paths();
    let troubled = troubled.filter_map(|path| Some((path, locks.get(path)?)));
    let contended = is_by_hold.then(|| locks.with_waiters()).into_iter();
    let moved = troubled.chain(contended.flatten());
    let moved = moved.filter(|(path, record)| index.contains(path, record));

    let first = LockClass::ALL.into_iter().flat_map(first_of_class);
    first.chain(moved.map(|(path, _)| path)).collect()
}

fn first_place() -> (Timestamp, ZnodePath) {
    (Timestamp(i64::MIN), ZnodePath::root())
}

/// Translates a position in the sorted list into a key of the index, which consists of the start of
/// a hold and a path. All locks that follow the position in the list come after that key in the
/// index. If the position has no exact counterpart in the index, an earlier key is returned.
fn place_in_index((key, path): &ListPosition, sort: LockSort) -> (Timestamp, ZnodePath) {
    // Take the start of the hold from the sort key. `Lock::sort_key` puts it at a different index
    // for each order.
    let since = match sort {
        LockSort::Held => Timestamp(key[0]),
        LockSort::Waiting => Timestamp(key[2]),
        LockSort::Worst | LockSort::Path => NOT_HELD,
    };
    // The position has an exact counterpart only if its sort key is that of a lock without problems
    // or waiters.
    let ordinary = Lock {
        held_since: Some(since),
        ..Lock::default()
    };

    if ordinary.sort_key(sort) == *key {
        (since, path.clone())
    } else if sort == LockSort::Held {
        (since, ZnodePath::root())
    } else {
        first_place()
    }
}

/// Returns a lock with only the fields that lists need for sorting and counting.
pub(super) fn summary(revision: &Revision, path: &ZnodePath, record: &LockRecord) -> Lock {
    let LockRecord {
        detected: lock,
        status,
        ..
    } = record;
    let waiter_count = revision.waiter_count(path, lock);

    Lock {
        path: path.clone(),
        kind: status.kind,
        kind_evidence: status.kind_evidence,
        confidence: lock.recipe.confidence,
        capacity: lock.capacity,
        held_by: if record.is_held() {
            lock.counts.held_by
        } else {
            0
        },
        waiter_count,
        blocked_total: revision.blocked_by_watches(path).unwrap_or_else(|| {
            let all = revision.waits().blocked_by_lock(path);
            all.max(revision.blocked_count(path, lock))
        }),
        deadlocked: revision.causes().is_deadlocked(path),
        harm_level: revision.causes().level(path),
        held_since: status.held_since,
        held_seen: status.is_hold_seen,
        waiting_since: if waiter_count > 0 && status.kind != LockKind::Election {
            lock.counts.waiting_since
        } else {
            None
        },
        ..Lock::default()
    }
}
