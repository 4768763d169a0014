//! Numbers about all locks and queues, for monitoring.

use std::collections::BTreeMap;

use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::{LockKind, Timestamp};

use super::Query;
use super::queues::{all_queues, item_count};
use crate::judge::findings::contended_locks;
use crate::learn::has_turns;
use crate::revision::Revision;
use crate::saturating_u32;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Statistics {
    /// The number of locks of each kind that are `contended`, `held` or `free`.
    pub locks: BTreeMap<(LockKind, &'static str), u32>,
    /// The number of held locks that may be elections.
    pub possible_elections: u32,
    /// The number of contenders that wait for a lock, without the candidates of elections.
    pub waiters: u32,
    /// The time at which the longest-waiting contender queued.
    pub waiting_since: Option<Timestamp>,
    pub queues: u32,
    pub items: u64,
    pub znodes: u64,
}

/// Numbers about all locks and queues.
#[derive(Debug, Clone, Copy)]
pub struct StatisticsQuery;

impl Query for StatisticsQuery {
    type Answer = Statistics;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        statistics(revision)
    }
}

/// The statistics contain no paths and no data, so there is nothing to redact.
impl Redact for Statistics {
    fn redact(&mut self, _: &dyn Reader) {}
}

pub fn statistics(revision: &Revision) -> Statistics {
    let table = &revision.observations.locks;
    let mut uncontended = table.all.clone();
    let mut locks = BTreeMap::new();

    for (path, record) in table.with_waiters() {
        if revision.blocked_count(path, &record.detected) > 0 {
            uncontended.update(path, [Some(record), None]);
            *locks.entry((record.status.kind, "contended")).or_default() += 1;
        }
    }
    for (lock, count) in uncontended.totals() {
        let state = if lock.is_held { "held" } else { "free" };
        *locks.entry((lock.kind, state)).or_default() += count;
    }

    let mut possible_elections = 0;
    for (lock, count) in table.all.totals() {
        if lock.is_held && lock.may_be_election && has_turns(lock.kind) {
            possible_elections += count;
        }
    }

    let contended = || {
        let counts = contended_locks(revision)
            .map(|(path, lock)| (revision.waiter_count(path, lock), lock.counts.waiting_since));
        counts.filter(|(waiter_count, _)| *waiter_count > 0)
    };

    Statistics {
        locks,
        possible_elections,
        waiters: contended()
            .map(|(waiter_count, _)| waiter_count)
            .fold(0, u32::saturating_add),
        waiting_since: contended().filter_map(|(_, since)| since).min(),
        queues: saturating_u32(all_queues(revision).count()),
        items: item_count(revision),
        znodes: revision.tree.len(),
    }
}
