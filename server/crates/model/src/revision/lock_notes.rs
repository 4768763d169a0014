//! Describes each recorded change of a contender's znode as a step of its client, such as queueing
//! or acquiring.

use zooscope_protocol::history::event::{ContenderStep, EventNote};
use zooscope_protocol::{LockKind, MemberState, ZnodePath};

use super::Revision;

impl Revision {
    /// Returns the lock for which a znode contends, and a note that describes a step of its client.
    /// `None` if the znode is not a contender.
    ///
    /// A client of a semaphore waits with one znode and holds with another. It is reported as one
    /// contender.
    pub fn lock_note(
        &self,
        contender: &ZnodePath,
        mut step: ContenderStep,
    ) -> Option<(ZnodePath, EventNote)> {
        let (path, lock, member) = self.contender(contender)?;
        if member.state == MemberState::Present {
            return None;
        }

        if lock.kind == LockKind::Semaphore {
            let directory = contender.parent()?;
            // A request is the znode with which a client queues in the semaphore's inner lock. The
            // request reports only the start of the wait, and the lease reports all later steps.
            let is_lease = directory.name() == "leases";
            let is_request = !is_lease && directory != path && *contender != path;
            let starts_waiting = step == ContenderStep::StartedWaiting;
            if (is_request && !starts_waiting) || (is_lease && starts_waiting) {
                return None;
            }

            // The waiting time is unknown, because the client may have begun to wait with its other
            // znode.
            if let ContenderStep::Acquired { waited_ms } = &mut step {
                *waited_ms = None;
            }
        }

        let note = EventNote::Lock {
            client: self.client(&member),
            kind: self.kind_of(&path, lock).0,
            step,
        };
        Some((path, note))
    }
}
