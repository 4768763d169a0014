//! Counts the clients that wait at a lock. A restricted revision counts only the visible ones.

use super::{Revision, SessionId, ZnodePath};
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;

impl Revision {
    /// Returns the number of clients that a lock blocks, directly or through other locks. Clients
    /// that time out and retry also count between their attempts.
    pub(crate) fn blocked_by_lock(&self, lock: &ZnodePath) -> u32 {
        self.blocked_by_watches(lock).unwrap_or_else(|| {
            let in_line = self.waits().blocked_by_lock(lock);
            in_line.max(self.timed_out_count(lock))
        })
    }

    /// Returns the number of visible clients that a lock blocks, for a lock at which only watches
    /// show who waits. `None` if the znodes of the lock show that.
    pub(crate) fn blocked_by_watches(&self, lock: &ZnodePath) -> Option<u32> {
        let count = if self.has_unseen_waiters(lock) {
            self.visible_watchers(lock).len()
        } else if self.lock(lock)?.counts.waiter_count > 0 && self.observations.may_be_shared(lock)
        {
            let waiters = self.full().proven_waiters(lock).into_iter();
            waiters.filter(|waiter| self.shows(&waiter.path)).count()
        } else {
            return None;
        };
        Some(saturating_u32(count))
    }

    /// Returns the locks for which the servers should be asked about watches. These locks have a
    /// problem or are becoming overloaded, and only watches show who waits at them.
    pub fn locks_that_need_watches(&self) -> impl Iterator<Item = &ZnodePath> {
        let causes = self.causes();
        let troubled = causes
            .paths()
            .filter(|path| causes.level(path).is_problem());
        let overloaded = self.overloaded_locks();
        let overloaded = overloaded.filter(|path| !causes.level(path).is_problem());
        troubled
            .chain(overloaded)
            .filter(|path| self.needs_watches(path))
    }

    /// Returns the visible sessions that wait for a single-znode lock.
    pub(crate) fn visible_watchers(&self, lock: &ZnodePath) -> Vec<SessionId> {
        let mut sessions = self.lock_watchers(lock);
        sessions.retain(|session| !self.hides_session(*session));
        sessions
    }

    /// Returns the number of a lock's visible waiters.
    pub(crate) fn waiter_count(&self, path: &ZnodePath, lock: &DetectedLock) -> u32 {
        let all = lock.counts.waiter_count;
        if self.full.is_none() || all == 0 {
            return all;
        }

        if self.is_election(path, lock) {
            return all.saturating_sub(self.hidden_standbys(path, lock));
        }

        // The wait graph leaves out some waiters of a very long line. So subtract the hidden
        // waiters that it knows from the exact total.
        let analysed = self.wait_analysis().all_waits().waiter_count(path);
        let hidden = analysed.saturating_sub(self.waits().waiter_count(path));
        all.saturating_sub(hidden)
    }

    /// Counts the hidden standbys of an election from its directory, because the wait graph leaves
    /// out elections.
    fn hidden_standbys(&self, path: &ZnodePath, lock: &DetectedLock) -> u32 {
        const MAX_STANDBYS: usize = 50_000;

        let Some(directory) = self.full().directory(path) else {
            return 0;
        };
        if self.hidden_children(path) == 0 {
            return 0;
        }

        let standbys = lock.rule.waiters(&directory, MAX_STANDBYS).into_iter();
        saturating_u32(
            standbys
                .filter(|standby| !self.shows(&standby.path))
                .count(),
        )
    }

    /// Returns the number of a lock's visible waiters, or 0 for an election, whose standbys are not
    /// blocked.
    pub(crate) fn blocked_count(&self, path: &ZnodePath, lock: &DetectedLock) -> u32 {
        if self.is_election(path, lock) {
            0
        } else {
            self.waiter_count(path, lock)
        }
    }
}
