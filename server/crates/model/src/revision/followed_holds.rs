//! Selects the holds whose end is worth queries to the servers: long ones, those with waiters, and the terms of leaders.

use zooscope_protocol::{MemberState, SessionId, Timestamp, ZnodePath};

use super::Revision;
use crate::learn::LockRecord;

impl Revision {
    /// The session of the first holder of each followed lock, and of each long claim. Linear in the number of holding sessions and of
    /// claims.
    ///
    /// `now` may be later than this revision, because an unchanged tree gets no new one.
    pub fn followed_sessions(&self, now: Timestamp) -> impl Iterator<Item = SessionId> {
        let holders = self.observations.locks.followed_sessions(now);
        holders.chain(self.slow_consumers(now))
    }

    /// Whether a znode holds a followed lock, or is a long claim.
    pub fn is_followed_holder(&self, znode: &ZnodePath, now: Timestamp) -> bool {
        self.slow_consumer(znode, now).is_some()
            || self.contender(znode).is_some_and(|(lock, _, member)| {
                let record = self.observations.locks.get(&lock);
                let from = record.and_then(LockRecord::followed_from);
                member.state == MemberState::Holding && from.is_some_and(|from| from <= now)
            })
    }

    /// About how many lines the servers' answer to `dump` has.
    pub fn dump_lines(&self) -> usize {
        self.session_report.clients.len() + self.catalog.ephemerals.total()
    }
}
