//! Selects the holds for which it is worth asking the servers how they end: long holds, holds with
//! waiters, and the terms of leaders.

use zooscope_protocol::{MemberState, SessionId, Timestamp, ZnodePath};

use super::Revision;
use crate::learn::LockRecord;

impl Revision {
    /// Returns the sessions of the first holder of each followed lock, and of each long claim.
    /// Linear in the number of holding sessions and claims.
    ///
    /// `now` may be later than the time of this revision, because no new revision is made while the
    /// tree is unchanged.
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

    /// Estimates the number of lines in a server's answer to the four-letter command `dump`, which
    /// lists every session and every ephemeral znode.
    pub fn dump_lines(&self) -> usize {
        self.session_report.clients.len() + self.catalog.ephemerals.total()
    }
}
