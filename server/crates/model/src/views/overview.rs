//! The overview: the most urgent problems, locks and queues.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::redact::Reader;
use zooscope_protocol::view::{FindingsQuery, Overview, OverviewQuery, StatusQuery};
use zooscope_protocol::{ClusterInfo, Lock, LockKind, Queue, ZnodePath};

use super::queues::{all_queues, item_count};
use super::{Query, deadlocks, lock, queue, queue_paths};
use crate::revision::Revision;
use crate::saturating_u32;

const MAX_FINDINGS: usize = 20;

impl Query for StatusQuery {
    type Answer = ClusterInfo;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        revision.info.clone()
    }
}

impl Query for OverviewQuery {
    type Answer = Overview;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        overview(revision, reader)
    }
}

fn overview(revision: &Revision, reader: &dyn Reader) -> Overview {
    const MAX_ROWS: usize = 10;

    let catalog = &revision.catalog;
    let waits = revision.waits();
    let mut contended: Vec<_> = catalog
        .locks
        .iter()
        .filter(|(path, lock)| revision.blocked_count(path, lock) > 0)
        .collect();
    contended.sort_by_key(|(path, lock)| {
        (
            Reverse(waits.blocked_by_lock(path)),
            Reverse(revision.blocked_count(path, lock)),
            *path,
        )
    });

    let deadlocks = deadlocks(revision);
    let causes = revision.causes();
    let mut troubled: Vec<&ZnodePath> = causes.paths().collect();
    troubled.sort_by_cached_key(|path| Reverse((causes.level(path), waits.blocked_by_lock(path))));

    let held = catalog
        .locks
        .iter()
        .filter(|(path, lock)| revision.blocked_count(path, lock) == 0 && lock.counts.held_by > 0);

    // Locks with problems, then those that block the most, then others that are held.
    let candidates = troubled.iter().copied();
    let candidates = candidates.chain(contended.iter().map(|(path, _)| *path));
    let candidates = candidates.chain(held.map(|(path, _)| path));
    let mut known = BTreeSet::new();
    let top = candidates
        .filter(|path| {
            revision.lock(path).is_some() && !revision.is_group(path) && known.insert(*path)
        })
        .take(MAX_ROWS);
    let mut top_locks: Vec<Lock> = top.filter_map(|path| lock(revision, path, 1)).collect();

    // Healthy rows are sorted by path, so that they keep their positions while the numbers change.
    top_locks.sort_by_cached_key(|lock| {
        let harm = Some(lock.harm()).filter(|harm| harm.level != HarmLevel::None);
        (Reverse(harm), lock.path.clone())
    });

    let mut queues = queue_paths(revision, "", QueueSort::Oldest);
    queues.sort_by_key(|path| Reverse(causes.level(path)));
    queues.truncate(MAX_ROWS);
    queues.sort_by_cached_key(|path| (Reverse(causes.level(path)), path.clone()));
    let top_queues: Vec<Queue> = queues
        .iter()
        .filter_map(|path| queue(revision, path))
        .collect();

    let blocked = contended
        .iter()
        .map(|(path, lock)| revision.blocked_count(path, lock));
    let query = FindingsQuery {
        code: None,
        limit: MAX_FINDINGS,
    };
    let listed = query.answer(revision, reader);

    let locks = || {
        revision
            .locks()
            .filter(|(_, lock)| lock.kind != LockKind::Group)
    };
    let recipes = locks().map(|(_, lock)| &lock.recipe);
    let mut recipes = recipes.chain(revision.queues().map(|(_, queue)| &queue.recipe));

    Overview {
        locks: saturating_u32(locks().count()),
        has_own_locks: recipes.any(|recipe| recipe.application.is_none()),
        contended: saturating_u32(contended.len()),
        waiter_count: blocked
            .fold(0, u32::saturating_add)
            .saturating_sub(waits.repeated_waiters()),
        queues: saturating_u32(all_queues(revision).count()),
        items: item_count(revision),
        findings: listed.rows,
        finding_counts: listed.counts,
        top_locks,
        top_queues,
        deadlocks,
    }
}
