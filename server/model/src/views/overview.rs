//! The overview: the most urgent problems, locks and queues.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::redact::Reader;
use zooscope_protocol::view::{FindingsQuery, Overview, OverviewQuery, StatusQuery};
use zooscope_protocol::{
    ClusterInfo, Finding, FindingScope, Lock, LockKind, Queue, Severity, ZnodePath,
};

use super::queues::item_count;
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
    let findings = revision.findings();
    let mut contended: Vec<_> = catalog
        .locks
        .iter()
        .filter(|(path, lock)| revision.waiter_count(path, lock) > 0)
        .collect();
    contended.sort_by_key(|(path, lock)| {
        (
            Reverse(waits.blocked_by_lock(path)),
            Reverse(revision.waiter_count(path, lock)),
            *path,
        )
    });

    let deadlocks = deadlocks(revision);
    let deadlocked: BTreeSet<&ZnodePath> = deadlocks
        .iter()
        .flat_map(|deadlock| &deadlock.members)
        .map(|member| &member.holds)
        .collect();

    let with_findings = findings
        .all
        .iter()
        .filter_map(|finding| match &finding.about {
            FindingScope::Lock(path) => Some(path),
            _ => None,
        });

    let held = catalog.locks.iter().filter(|(path, lock)| {
        revision.waiter_count(path, lock) == 0
            && lock.counts.held_by > 0
            && lock.kind != LockKind::Group
    });

    // Locks with problems, then those that block the most, then others that are held.
    let candidates = deadlocked.iter().copied().chain(with_findings);
    let candidates = candidates.chain(contended.iter().map(|(path, _)| *path));
    let candidates = candidates.chain(held.map(|(path, _)| path));
    let mut known = BTreeSet::new();
    let top = candidates
        .filter(|path| revision.lock(path).is_some() && known.insert(*path))
        .take(MAX_ROWS);
    let mut top_locks: Vec<Lock> = top.filter_map(|path| lock(revision, path, 1)).collect();

    // Rows of the same severity are sorted by path, so that they keep their positions while the numbers change.
    top_locks.sort_by_cached_key(|lock| {
        let is_deadlocked = deadlocked.contains(&lock.path);
        let worst = if is_deadlocked {
            Some(Severity::Critical)
        } else {
            worst(&lock.findings)
        };
        (Reverse(worst), lock.path.clone())
    });

    let oldest = queue_paths(revision, "", QueueSort::Oldest);
    let mut top_queues: Vec<Queue> = oldest
        .iter()
        .take(MAX_ROWS)
        .filter_map(|path| queue(revision, path))
        .collect();
    top_queues.sort_by_cached_key(|queue| (Reverse(worst(&queue.findings)), queue.path.clone()));

    let blocked = contended
        .iter()
        .map(|(path, lock)| revision.waiter_count(path, lock));
    let query = FindingsQuery {
        code: None,
        limit: MAX_FINDINGS,
    };
    let listed = query.answer(revision, reader);

    Overview {
        locks: saturating_u32(revision.locks().count()),
        contended: saturating_u32(contended.len()),
        waiter_count: blocked.fold(0, u32::saturating_add),
        queues: saturating_u32(revision.queues().count() + revision.queue_samples.len()),
        items: item_count(revision),
        findings: listed.rows,
        finding_counts: listed.counts,
        top_locks,
        top_queues,
        deadlocks,
    }
}

fn worst(findings: &[Finding]) -> Option<Severity> {
    findings.iter().map(|finding| finding.severity).max()
}
