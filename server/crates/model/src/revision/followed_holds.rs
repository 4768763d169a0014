//! Selects the holds whose end is worth queries to the servers: long ones, those with waiters, and the terms of leaders.

use zooscope_protocol::{LockKind, MemberState, SessionId, Timestamp, ZnodePath};

use super::Revision;
use crate::state::consumers::LONG_HOLD_MS;

impl Revision {
    /// The session of the first holder of each followed lock, and of each long claim. Linear in the number of held locks and claims.
    ///
    /// `now` may be later than this revision, because an unchanged tree gets no new one.
    pub fn followed_sessions(&self, now: Timestamp) -> impl Iterator<Item = SessionId> {
        self.catalog
            .locks
            .keys()
            .filter(move |lock| self.is_followed_lock(lock, now))
            .filter_map(|lock| self.observations.tenure(lock)?.session)
            .chain(self.slow_consumers(now))
    }

    /// Whether a znode holds a followed lock, or is a long claim.
    pub fn is_followed_holder(&self, znode: &ZnodePath, now: Timestamp) -> bool {
        self.slow_consumer(znode, now).is_some()
            || self.contender(znode).is_some_and(|(lock, _, member)| {
                member.state == MemberState::Holding && self.is_followed_lock(&lock, now)
            })
    }

    /// About how many lines the servers' answer to `dump` has.
    pub fn dump_lines(&self) -> usize {
        self.session_report.clients.len() + self.catalog.ephemerals.total()
    }

    fn is_followed_lock(&self, path: &ZnodePath, now: Timestamp) -> bool {
        let tenure = self.observations.tenure(path);
        let is_long = tenure.is_some_and(|tenure| tenure.since.millis_until(now) >= LONG_HOLD_MS);

        self.lock(path).is_some_and(|lock| {
            let has_holders = !matches!(lock.kind, LockKind::Group | LockKind::Barrier);

            // If all candidates expire together, the last one leads only for a moment.
            let is_leader = lock.recipe.application.is_none() && self.is_election(path, lock);
            has_holders && (is_long || is_leader || lock.counts.waiter_count > 0)
        })
    }
}
