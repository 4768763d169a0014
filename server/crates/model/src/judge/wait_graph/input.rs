//! The input of the wait analysis: the contended locks with their holders and waiters, which refer
//! to each other by index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use zooscope_protocol::{
    LockKind, LockMode, Member, MemberState, SessionId, Timestamp, ZnodePath, Zxid,
};

use crate::recognize::holders::{HolderRule, blocks};
use crate::recognize::recipes::DetectedLock;
use crate::state::ClusterState;

/// The contended locks and the sessions that hold them or wait for them.
#[derive(Debug, Default)]
pub(super) struct WaitInput {
    /// The contended locks, sorted by path.
    pub(super) locks: Vec<ContendedLock>,
    pub(super) sessions: Vec<LockSession>,
    session_indexes: BTreeMap<SessionId, usize>,
}

#[derive(Debug)]
pub(super) struct ContendedLock {
    pub(super) path: ZnodePath,
    /// Whether a waiter acquires as soon as any holder releases, as in a semaphore.
    pub(super) any_holder: bool,
    /// Whether a waiter is about to acquire a free lease.
    pub(super) has_free_lease: bool,
    pub(super) holders: Vec<Contender>,
    pub(super) waiters: Vec<Contender>,
}

#[derive(Debug)]
pub(super) struct Contender {
    pub(super) path: ZnodePath,
    /// The index of the contender's session. `None` for a persistent znode.
    pub(super) session: Option<usize>,
    pub(super) czxid: Zxid,
    pub(super) since: Timestamp,
    /// The index of the waiter for which this contender waits. `None` if it waits for the holders.
    pub(super) waits_for: Option<usize>,
}

#[derive(Debug)]
pub(super) struct LockSession {
    pub(super) id: SessionId,
    /// The indexes of the locks that the session holds.
    pub(super) holds: Vec<usize>,
    /// The waits of the session, sorted by lock. Each is the index of the lock and the position
    /// among its waiters.
    pub(super) waits: Vec<(usize, usize)>,
}

/// The part of a cluster that a reader may see.
pub(crate) trait Shown {
    fn shows(&self, path: &ZnodePath) -> bool;

    fn session_name(&self, session: SessionId) -> Option<String>;

    fn client_address(&self, session: SessionId) -> Option<&str>;
}

impl LockSession {
    /// Returns the largest number of waiters that the session has at any one lock. A client that
    /// waits for two locks thus counts once.
    pub(super) fn waiting_threads(&self) -> usize {
        let by_lock = self.waits.chunk_by(|(lock, _), (other, _)| lock == other);
        by_lock.map(<[_]>::len).max().unwrap_or(0)
    }
}

/// One session of a deadlock, with the czxids of its holder and waiter znodes.
pub(crate) type DeadlockLink = (SessionId, Zxid, Zxid);

impl WaitInput {
    /// Collects the contended locks. Hidden locks and contenders are left out, and so are
    /// elections, whose standbys are not blocked.
    pub(super) fn of(state: &ClusterState, is_visible: impl Fn(&ZnodePath) -> bool) -> Self {
        /// The maximum number of contenders that are read from one lock. This bounds the time for a
        /// directory with a million of them.
        const MAX_CONTENDERS: usize = 50_000;

        let mut input = Self::default();
        for (path, lock) in state.locks_with_waiters() {
            if state.is_election(path, lock) || !is_visible(path) {
                continue;
            }
            let Some(directory) = state.directory(path) else {
                continue;
            };

            let mut members = lock.rule.waiters(&directory, MAX_CONTENDERS);
            members.retain(|member| is_visible(&member.path));
            if members.is_empty() {
                continue;
            }

            // If several resources share one directory, each resource is a separate lock.
            let mut resources: BTreeMap<String, [Vec<Member>; 2]> = BTreeMap::new();
            for waiter in members {
                let [_, waiters] = resources
                    .entry(lock.rule.resource(&waiter.path).to_owned())
                    .or_default();
                waiters.push(waiter);
            }
            for holder in lock.rule.holders(&directory, MAX_CONTENDERS) {
                if let Some([holders, _]) = resources.get_mut(lock.rule.resource(&holder.path))
                    && is_visible(&holder.path)
                {
                    holders.push(holder);
                }
            }

            for [holders, waiters] in resources.into_values() {
                input.add_lock(path, lock, holders, waiters);
            }
        }

        input
    }

    fn add_lock(
        &mut self,
        path: &ZnodePath,
        lock: &DetectedLock,
        holders: Vec<Member>,
        members: Vec<Member>,
    ) {
        let lock_index = self.locks.len();
        // A reader that holds the lock ahead of its turn blocks only the writers behind it.
        let last_writer = members
            .iter()
            .rfind(|waiter| waiter.mode == LockMode::Write);
        let is_blocker = |holder: &Member| {
            let is_reader =
                matches!(lock.rule, HolderRule::ReadWrite { .. }) && holder.mode == LockMode::Read;
            !is_reader || last_writer.is_some_and(|writer| blocks(holder, writer))
        };
        let holders: Vec<Contender> = holders
            .into_iter()
            .filter(is_blocker)
            .map(|member| self.contender(member, None))
            .collect();
        let mut waiters: Vec<Contender> = Vec::new();
        let mut indexes: BTreeMap<ZnodePath, usize> = BTreeMap::new();

        for member in members {
            // Most waiters wait for their predecessor.
            let last = waiters.last().map(|last| &last.path);
            let waits_for = match &member.waits_for {
                Some(watched) if last == Some(watched) => Some(waiters.len() - 1),
                Some(watched) => indexes.get(watched).copied(),
                None => None,
            };
            indexes.insert(member.path.clone(), waiters.len());

            // The owner of a pending lease began to wait before it created the lease.
            let queued = match member.state {
                MemberState::Pending => lock.counts.waiting_since,
                _ => None,
            };
            let waiter = self.contender(member, waits_for);

            waiters.push(Contender {
                since: queued.unwrap_or(waiter.since),
                ..waiter
            });
        }

        for session in holders.iter().filter_map(|holder| holder.session) {
            self.sessions[session].holds.push(lock_index);
        }

        for (index, waiter) in waiters.iter().enumerate() {
            if let Some(session) = waiter.session {
                self.sessions[session].waits.push((lock_index, index));
            }
        }

        let any_holder = lock.kind == LockKind::Semaphore;
        let has_free_lease = any_holder
            && lock
                .capacity
                .is_some_and(|capacity| lock.counts.held_by < capacity);
        let path = path.clone();

        self.locks.push(ContendedLock {
            path,
            any_holder,
            has_free_lease,
            holders,
            waiters,
        });
    }

    /// Returns the indexes of the locks at a path. There is one for each contended resource.
    pub(super) fn lock_indexes(&self, path: &ZnodePath) -> Range<usize> {
        let start = self.locks.partition_point(|lock| lock.path < *path);
        start..self.locks.partition_point(|lock| lock.path <= *path)
    }

    /// The number of contenders that wait for the locks of a session.
    pub(super) fn direct_waiters(&self, session: usize) -> usize {
        let locks: BTreeSet<&usize> = self.sessions[session].holds.iter().collect();
        locks
            .into_iter()
            .map(|lock| self.locks[*lock].waiters.len())
            .sum()
    }

    pub(super) fn session_index(&self, session: SessionId) -> Option<usize> {
        self.session_indexes.get(&session).copied()
    }

    fn contender(&mut self, member: Member, waits_for: Option<usize>) -> Contender {
        let Member {
            path,
            czxid,
            created,
            session,
            ..
        } = member;
        let session = session.map(|id| self.add_session(id));

        Contender {
            path,
            session,
            czxid,
            since: created,
            waits_for,
        }
    }

    fn add_session(&mut self, id: SessionId) -> usize {
        *self.session_indexes.entry(id).or_insert_with(|| {
            self.sessions.push(LockSession {
                id,
                holds: Vec::new(),
                waits: Vec::new(),
            });
            self.sessions.len() - 1
        })
    }
}
