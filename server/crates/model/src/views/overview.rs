//! The overview: the most urgent problems, locks and queues.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::stream::view::{
    FindingsQuery, LockScope, Overview, OverviewQuery, QueueTotals, StatusQuery,
};
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{ClusterInfo, Lock, LockFamily, LockKind, Queue, ZnodePath};

use super::families::{folded_families, with_member_details};
use super::lock_selection::{filtered, in_scope};
use super::locks::{has_problem, is_folded, matches};
use super::queues::{all_queues, item_count};
use super::{Query, deadlocks, lock, queue};
use crate::learn::LockClass;
use crate::revision::Revision;
use crate::saturating_u32;

const MAX_FINDINGS: usize = 20;
const MAX_ROWS: usize = 10;
const MAX_FAMILIES: usize = 5;
/// The minimum wait that affects which families are listed. Shorter waits come and go too fast.
const MIN_LASTING_WAIT_S: u64 = 5;

impl Query for StatusQuery {
    type Answer = ClusterInfo;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        revision.info.clone()
    }
}

impl Query for OverviewQuery<'_> {
    type Answer = Overview;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        let filter = Filter {
            revision,
            text: self.text.to_lowercase(),
        };
        overview(revision, &filter, reader)
    }
}

/// The overview's text filter. It keeps the same rows that the lists of locks and queues show for
/// that text.
struct Filter<'a> {
    revision: &'a Revision,
    /// The text to search for, in lower case.
    text: String,
}

impl Filter<'_> {
    fn has_path(&self, path: &ZnodePath) -> bool {
        self.text.is_empty() || path.as_str().to_lowercase().contains(&self.text)
    }

    fn has_lock(&self, path: &ZnodePath) -> bool {
        if self.text.is_empty() {
            return true;
        }

        let revision = self.revision;
        let is_match = |lock| matches(revision, path, lock, &self.text);
        revision.lock(path).is_some_and(is_match)
            || revision
                .family_of(path)
                .is_some_and(|pattern| self.has_path(&pattern))
    }
}

fn overview(revision: &Revision, filter: &Filter<'_>, reader: &dyn Reader) -> Overview {
    let is_filtered = !filter.text.is_empty();

    let contended: Vec<(&ZnodePath, u32)> = revision
        .locks_with_waiters()
        .map(|(path, lock)| (path, revision.blocked_count(path, lock)))
        .filter(|(path, blocked)| *blocked > 0 && filter.has_lock(path))
        .collect();
    // A client that waits at several locks must count only once.
    let repeated = revision
        .waits()
        .repeated_waiters(|path| filter.has_lock(path));
    let waiter_count = sum_of_waiters(&contended).saturating_sub(repeated);

    let is_lock = |path: &ZnodePath| revision.lock(path).is_some() && !revision.is_group(path);
    let troubled = revision.causes().paths();
    let with_problem: BTreeSet<&ZnodePath> = troubled
        .filter(|path| is_lock(path) && has_problem(revision, path) && filter.has_lock(path))
        .collect();
    let mut blocking = contended.clone();
    blocking.retain(|(path, _)| with_problem.contains(path));

    let all = &revision.observations.locks.all;
    let locks = match is_filtered {
        true => filtered(revision, all, |path, _| filter.has_lock(path)),
        false => all.clone(),
    };
    let elections = locks.count(|lock| lock.class() == LockClass::Election);
    let others = locks.count(|lock| lock.class() == LockClass::Lock);

    let families = revision.folded_families().map(|(pattern, _)| pattern);
    // The empty directories of a family count as locks, even those that the console does not follow
    // one by one.
    let unlisted = families
        .filter(|pattern| filter.has_path(pattern))
        .map(|pattern| {
            revision
                .observations
                .unlisted_directories(pattern, &revision.catalog)
        });

    let mut queue_recipes = revision.queues().map(|(_, queue)| &queue.recipe);
    let has_own_locks = locks.count(|it| it.class() != LockClass::Group && !it.has_application) > 0
        || queue_recipes.any(|recipe| recipe.application.is_none());

    // If the acquisitions of no lock can be counted, a rate of zero would be misleading.
    let acquisitions = &revision.observations.acquisitions;
    let is_countable = others == 0 || all.count(|lock| lock.has_meter) > 0;
    let rate = revision.rate(acquisitions.total.as_ref());

    let query = FindingsQuery {
        code: None,
        limit: MAX_FINDINGS,
    };
    let listed = query.answer(revision, reader);
    let queues = worst_first(revision, filter);
    let items = match is_filtered {
        true => queues.iter().map(|queue| u64::from(queue.depth)).sum(),
        false => item_count(revision),
    };
    let queue_paths = all_queues(revision).filter(|path| filter.has_path(path));

    Overview {
        locks: unlisted.fold(elections + others, u32::saturating_add),
        elections,
        held: locks.count(|lock| lock.class() == LockClass::Lock && lock.is_held),
        rate: rate.filter(|rate| !is_filtered && (is_countable || *rate > 0.0)),
        has_own_locks,
        contended: saturating_u32(contended.len()),
        waiter_count,
        with_problem: saturating_u32(with_problem.len()),
        blocking: saturating_u32(blocking.len()),
        blocked: sum_of_waiters(&blocking).min(waiter_count),
        queues: saturating_u32(queue_paths.count()),
        items,
        findings: listed.rows,
        finding_counts: listed.counts,
        top_locks: top_locks(revision, filter, contended),
        top_families: top_families(revision, filter),
        top_queues: queues.iter().take(MAX_ROWS).cloned().collect(),
        queue_totals: queue_totals(queues, reader),
        deadlocks: deadlocks(revision)
            .into_iter()
            .filter(|deadlock| deadlock.confirmed)
            .collect(),
    }
}

fn sum_of_waiters(locks: &[(&ZnodePath, u32)]) -> u32 {
    let counts = locks.iter().map(|(_, blocked)| *blocked);
    counts.fold(0, u32::saturating_add)
}

/// Selects the locks for the overview: first those with problems, then those that block the most
/// clients, then other held locks.
fn top_locks(
    revision: &Revision,
    filter: &Filter<'_>,
    mut contended: Vec<(&ZnodePath, u32)>,
) -> Vec<Lock> {
    let waits = revision.waits();
    let causes = revision.causes();

    let mut troubled: Vec<&ZnodePath> = causes.paths().collect();
    troubled.sort_by_cached_key(|path| Reverse((causes.level(path), waits.blocked_by_lock(path))));
    contended
        .sort_by_key(|(path, blocked)| (Reverse((waits.blocked_by_lock(path), *blocked)), *path));
    let unfolded = in_scope(revision, LockScope::Folded);
    let held = unfolded.by_path(LockClass::Lock, ZnodePath::root());
    let held = held.filter(|path| revision.lock(path).is_some_and(|it| it.counts.held_by > 0));

    let has_own_row = |path: &ZnodePath| {
        revision.lock(path).is_some_and(|lock| {
            let is_quiet_election =
                revision.is_election(path, lock) && !has_problem(revision, path);
            lock.kind != LockKind::Group && !is_quiet_election && !is_folded(revision, path)
        })
    };

    let candidates = troubled.iter().copied();
    let candidates = candidates.chain(contended.iter().map(|(path, _)| *path));
    let candidates = candidates.chain(held);
    let mut known = BTreeSet::new();
    let top = candidates
        .filter(|path| has_own_row(path) && filter.has_lock(path) && known.insert(*path))
        .take(MAX_ROWS);
    let mut top: Vec<Lock> = top.filter_map(|path| lock(revision, path, 1)).collect();

    // Healthy rows are sorted by path, so that they keep their positions while the numbers change.
    top.sort_by_cached_key(|lock| {
        let harm = Some(lock.harm()).filter(|harm| harm.level != HarmLevel::None);
        (Reverse(harm), lock.path.clone())
    });
    top
}

/// Selects the families for the overview: first those with problems, then those with a lasting
/// wait. The rest are chosen by their rate, which changes more slowly than their number of waiters.
fn top_families(revision: &Revision, filter: &Filter<'_>) -> Vec<LockFamily> {
    let rate = |family: &LockFamily| family.rate.unwrap_or_default();
    let urgency = |family: &LockFamily| {
        let waited_s = family
            .waiting_since
            .map_or(0, |since| revision.seconds_since(since));
        (family.harm_level.rank(), waited_s < MIN_LASTING_WAIT_S)
    };

    let mut families = folded_families(revision);
    families.retain(|family| filter.has_path(&family.pattern));
    families.sort_by(|first, second| {
        let by_rate = rate(second).total_cmp(&rate(first));
        let by_urgency = urgency(first).cmp(&urgency(second));
        by_urgency
            .then(by_rate)
            .then(second.locks.cmp(&first.locks))
    });
    families.truncate(MAX_FAMILIES);
    families.sort_by(|first, second| first.pattern.cmp(&second.pattern));
    with_member_details(revision, families)
}

fn worst_first(revision: &Revision, filter: &Filter<'_>) -> Vec<Queue> {
    let causes = revision.causes();
    let mut queues: Vec<Queue> = all_queues(revision)
        .filter(|path| filter.has_path(path))
        .filter_map(|path| queue(revision, path))
        .collect();

    queues.sort_by_cached_key(|queue| {
        let harm = causes.level(&queue.path).rank();
        (harm, queue.sort_key(QueueSort::Worst), queue.path.clone())
    });
    queues
}

/// Adds up the queues. `queues` must be sorted with the worst first.
fn queue_totals(mut queues: Vec<Queue>, reader: &dyn Reader) -> QueueTotals {
    // A hidden finding must not be counted.
    queues.redact(reader);

    let troubled = || queues.iter().filter(|queue| queue.has_problem());
    let worst_state = troubled().next().and_then(|queue| queue.state);
    let in_worst_state = troubled().filter(|queue| queue.state == worst_state);

    QueueTotals {
        with_problem: saturating_u32(troubled().count()),
        worst_state,
        in_worst_state: saturating_u32(in_worst_state.count()),
    }
}
