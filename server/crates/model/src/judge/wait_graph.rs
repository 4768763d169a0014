//! The wait graph: how many clients each lock and session blocks, and which sessions wait for each
//! other.
//!
//! A session that waits for a lock waits for its holders. At a mutex, or as a writer behind
//! readers, it needs all of them to release. At a semaphore, any one is enough.
//!
//! The nodes are sessions and not contenders, because one thread of a process may hold what another
//! one needs. A session that waits for itself is not a deadlock, because it may have several
//! threads. Elections are left out, because their standbys are not blocked.
//!
//! One path can have several locks. If several resources share a directory, each contended resource
//! is a separate lock with the path of that directory. A lookup by path therefore gives a range of
//! locks.
//!
//! The analysis takes nearly linear time in the number of waiters.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::stream::view::{Deadlock, WaitEdge, WaitGraph, WaitNode};
use zooscope_protocol::{Finding, SessionId, Timestamp, ZnodePath};

use crate::learn::endings::Cycle;
use crate::saturating_u32;
use crate::state::ClusterState;

mod blocked;
mod deadlock;
mod input;

use deadlock::TrackedDeadlock;
pub(crate) use input::Shown;
use input::{DeadlockLink, WaitInput};

/// The start time of each deadlock, keyed by the sessions and znodes that form it.
pub(crate) type KnownDeadlocks = BTreeMap<Vec<DeadlockLink>, Timestamp>;

#[derive(Debug, Default)]
pub(crate) struct WaitAnalysis {
    waits: Arc<Waits>,
    deadlocks: Vec<TrackedDeadlock>,
}

/// The contended locks, and how many contenders each lock and session blocks.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    input: WaitInput,
    /// The number of clients that each lock blocks, by the lock's index.
    blocked_by_lock: Vec<u32>,
    /// The number of clients that each session blocks, by the session's index.
    blocked_by_session: Vec<u32>,
}

impl WaitAnalysis {
    /// Analyses a state. `known` lists the deadlocks of earlier revisions, which keep their start
    /// times.
    pub(crate) fn of(state: &ClusterState, known: &KnownDeadlocks) -> Self {
        let waits = Arc::new(Waits::of(state, |_| true));
        let deadlocks = deadlock::find(state, &waits.input, known);
        Self { waits, deadlocks }
    }

    pub(crate) fn all_waits(&self) -> &Arc<Waits> {
        &self.waits
    }

    /// Whether there is any deadlock, including one that is not confirmed yet.
    pub(crate) fn has_deadlocks(&self) -> bool {
        !self.deadlocks.is_empty()
    }

    /// Returns the deadlocks without hidden waiters and masked identities. `waits` must contain
    /// only the visible contenders.
    pub(crate) fn deadlocks(&self, shown: &impl Shown, waits: &Waits) -> Vec<Deadlock> {
        let describe = |tracked: &TrackedDeadlock| {
            let mut deadlock = tracked.with_identities(shown);
            if let Some(victim) = &mut deadlock.victim {
                victim.blocked_total = waits.direct_waiters(victim.session);
            }
            deadlock
        };

        self.visible_deadlocks(shown).map(describe).collect()
    }

    fn visible_deadlocks(&self, shown: &impl Shown) -> impl Iterator<Item = &TrackedDeadlock> {
        self.deadlocks
            .iter()
            .filter(move |tracked| tracked.is_visible(shown))
    }

    pub(crate) fn deadlock_findings(&self, state: &ClusterState) -> impl Iterator<Item = Finding> {
        let deadlocks = self.deadlocks.iter();
        deadlocks
            .filter(|tracked| tracked.deadlock.confirmed)
            .map(|tracked| tracked.finding(state, &self.waits.input))
    }

    pub(crate) fn confirmed_cycles(&self) -> impl Iterator<Item = &Cycle> {
        let confirmed = self
            .deadlocks
            .iter()
            .filter(|tracked| tracked.deadlock.confirmed);
        confirmed.map(|tracked| &tracked.znodes)
    }

    pub(crate) fn known_deadlocks(&self) -> KnownDeadlocks {
        self.deadlocks
            .iter()
            .map(|tracked| (tracked.links.clone(), tracked.since))
            .collect()
    }

    /// Returns the graph that a reader sees. `waits` must contain only the visible contenders.
    pub(crate) fn graph(&self, shown: &impl Shown, waits: &Waits) -> WaitGraph {
        let deadlocked = self
            .visible_deadlocks(shown)
            .filter(|tracked| tracked.deadlock.confirmed)
            .flat_map(|tracked| &tracked.sessions)
            .map(|index| self.waits.input.sessions[*index].id);

        let mut deadlocks = self.deadlocks(shown, waits);
        deadlocks.retain(|deadlock| deadlock.confirmed);
        WaitGraph {
            deadlocks,
            ..waits.graph(shown, deadlocked)
        }
    }
}

impl Waits {
    /// Computes the waits among the visible locks and contenders.
    pub(crate) fn of(state: &ClusterState, is_visible: impl Fn(&ZnodePath) -> bool) -> Self {
        let input = WaitInput::of(state, is_visible);
        let (blocked_by_lock, blocked_by_session) = blocked::count_blocked(&input);
        Self {
            input,
            blocked_by_lock,
            blocked_by_session,
        }
    }

    /// Returns the number of waiters at a path, summed over the locks of all its resources.
    pub(crate) fn waiter_count(&self, lock: &ZnodePath) -> u32 {
        let locks = &self.input.locks[self.input.lock_indexes(lock)];
        saturating_u32(locks.iter().map(|lock| lock.waiters.len()).sum())
    }

    /// Returns how many waiters a sum over the selected locks would count twice, because their
    /// client waits for several of those locks.
    pub(crate) fn repeated_waiters(&self, is_counted: impl Fn(&ZnodePath) -> bool) -> u32 {
        let locks = self.input.locks.iter();
        let counted: Vec<bool> = locks.map(|lock| is_counted(&lock.path)).collect();

        let repeats = self.input.sessions.iter().map(|session| {
            let by_lock = session
                .waits
                .chunk_by(|(lock, _), (other, _)| lock == other);
            let threads = by_lock.filter(|waits| counted[waits[0].0]).map(<[_]>::len);
            // `threads` yields the session's number of waiters at each selected lock. One thread
            // may wait at several locks, so the session counts only with its largest number, and
            // the rest of the sum are repeats. With 3 waiters at one lock and 2 at another, the sum
            // is 5, the session counts as 3, and 2 are repeats.
            threads.clone().sum::<usize>() - threads.max().unwrap_or(0)
        });
        saturating_u32(repeats.sum())
    }

    fn direct_waiters(&self, session: SessionId) -> u32 {
        let index = self.input.session_index(session);
        index.map_or(0, |index| saturating_u32(self.input.direct_waiters(index)))
    }

    /// The number of clients that wait for a lock, directly or through other locks.
    pub(crate) fn blocked_by_lock(&self, path: &ZnodePath) -> u32 {
        let counts = self.blocked_by_lock[self.input.lock_indexes(path)].iter();
        counts.fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// The number of clients that wait for a session, directly or through other sessions.
    pub(crate) fn blocked_by_session(&self, session: SessionId) -> u32 {
        self.input
            .session_index(session)
            .map_or(0, |index| self.blocked_by_session[index])
    }

    /// Returns another lock for which the holders of this lock are waiting. Only locks for which
    /// `blocks` returns true count. For a semaphore, all holders must be waiting, because one
    /// running holder keeps it moving.
    pub(crate) fn awaited_by_holders(
        &self,
        path: &ZnodePath,
        blocks: impl Fn(&ZnodePath) -> bool,
    ) -> Option<&ZnodePath> {
        const MAX_HOLDERS: usize = 100;

        let input = &self.input;
        // There is no answer unless the path has exactly one contended lock. With several
        // resources, the path does not say whose holders are meant.
        let [lock] = &input.locks[input.lock_indexes(path)] else {
            return None;
        };
        // For each holder, this yields another lock for which it waits, or `None` if it has none.
        let mut awaited = lock.holders.iter().take(MAX_HOLDERS).map(|holder| {
            let waits = input.sessions[holder.session?].waits.iter();
            let mut others = waits.map(|(other, _)| &input.locks[*other].path);
            others.find(|other| *other != path && blocks(other))
        });

        // `any_holder` marks a semaphore, where a release by any holder lets a waiter in, so it is
        // stuck only if all holders wait. The `reduce` keeps the first holder's lock, but turns
        // into `None` as soon as one holder yields `None`. The `?` covers a lock without holders.
        // Other locks need all holders to release, so one waiting holder is enough.
        if lock.any_holder {
            awaited.reduce(|first, other| other.and(first))?
        } else {
            awaited.find_map(|other| other)
        }
    }

    /// Returns the first few locks for which a session waits.
    pub(crate) fn locks_awaited_by(&self, session: SessionId) -> Vec<ZnodePath> {
        let Some(index) = self.input.session_index(session) else {
            return Vec::new();
        };

        self.lock_paths(
            self.input.sessions[index]
                .waits
                .iter()
                .map(|(lock, _)| *lock),
        )
    }

    /// Builds the graph of the most important sessions: first those in deadlocks, then those that
    /// block the most clients.
    fn graph(&self, shown: &impl Shown, deadlocked: impl Iterator<Item = SessionId>) -> WaitGraph {
        const MAX_EDGES: usize = 4 * WaitGraph::MAX_SESSIONS;

        let input = &self.input;
        let deadlocked: BTreeSet<usize> = deadlocked
            .filter_map(|id| input.session_index(id))
            .collect();
        let waits = |index: usize| !input.sessions[index].waits.is_empty();
        let mut order: Vec<usize> = (0..input.sessions.len()).collect();
        order.sort_by_key(|index| {
            let blocked = Reverse(self.blocked_by_session[*index]);
            (
                !deadlocked.contains(index),
                blocked,
                waits(*index),
                input.sessions[*index].id,
            )
        });

        let left_out = saturating_u32(order.len().saturating_sub(WaitGraph::MAX_SESSIONS));
        order.truncate(WaitGraph::MAX_SESSIONS);

        let sessions = order.iter().map(|index| {
            let session = &input.sessions[*index];
            let blocked = self.blocked_by_session[*index];
            WaitNode {
                session: session.id,
                identity: shown.session_name(session.id),
                client: shown.client_address(session.id).map(str::to_owned),
                holds: self.lock_paths(session.holds.iter().copied()),
                waits: self.lock_paths(session.waits.iter().map(|(lock, _)| *lock)),
                blocked_total: blocked,
                root: !waits(*index) && blocked > 0,
                deadlocked: deadlocked.contains(index),
                harm_level: HarmLevel::None,
            }
        });

        // From here on, `shown` is the set of indexes of the sessions that fit into the graph, and
        // edges are drawn only between those. It shadows the parameter, which says what the reader
        // may see, and which the closure above still uses.
        let shown: BTreeSet<usize> = order.iter().copied().collect();
        let mut edges = Vec::new();
        let mut known = BTreeSet::new();
        for index in &order {
            for (lock_index, waiter) in &input.sessions[*index].waits {
                let lock = &input.locks[*lock_index];
                for (blocker, held) in self.blockers(*lock_index, *waiter) {
                    let is_shown =
                        shown.contains(&blocker) && blocker != *index && edges.len() < MAX_EDGES;
                    if !is_shown || !known.insert((*index, blocker, *lock_index)) {
                        continue;
                    }

                    edges.push(WaitEdge {
                        waiter: input.sessions[*index].id,
                        blocker: input.sessions[blocker].id,
                        lock: lock.path.clone(),
                        since: lock.waiters[*waiter].since,
                        held,
                        any: lock.any_holder && held,
                    });
                }
            }
        }

        WaitGraph {
            sessions: sessions.collect(),
            edges,
            deadlocks: Vec::new(),
            left_out,
        }
    }

    /// Returns the direct blockers of a waiter, each with whether it holds the lock. The list is
    /// capped, because a writer may wait for a thousand readers.
    fn blockers(&self, lock: usize, waiter: usize) -> Vec<(usize, bool)> {
        const MAX_HOLDERS: usize = 16;

        let lock = &self.input.locks[lock];
        match lock.waiters[waiter].waits_for {
            Some(other) => lock.waiters[other]
                .session
                .map(|session| (session, false))
                .into_iter()
                .collect(),
            None => {
                let holders = lock
                    .holders
                    .iter()
                    .filter_map(|holder| holder.session)
                    .take(MAX_HOLDERS);
                holders.map(|session| (session, true)).collect()
            }
        }
    }

    fn lock_paths(&self, locks: impl Iterator<Item = usize>) -> Vec<ZnodePath> {
        const MAX_LOCKS: usize = 100;
        let mut known = BTreeSet::new();
        let locks = locks.filter(|lock| known.insert(*lock)).take(MAX_LOCKS);
        locks
            .map(|lock| self.input.locks[lock].path.clone())
            .collect()
    }
}
