//! Describes changes of contenders as steps of their clients, for the list of events and for the recorded past.

use zooscope_protocol::event::{ContenderEnd, ContenderStep, EventNote};
use zooscope_protocol::{LockKind, MemberState, ZnodePath};

use super::Revision;
use super::recorded::RecordedChanges;

impl Revision {
    /// The lock for which a znode contends, and the note about a step of its client. `None` if it is no contender.
    ///
    /// A client of a semaphore waits with one znode and holds with another. It is reported as one contender.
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
            let is_lease = directory.name() == "leases";
            let is_request = !is_lease && directory != path && *contender != path;
            let starts_waiting = step == ContenderStep::StartedWaiting;
            if (is_request && !starts_waiting) || (is_lease && starts_waiting) {
                return None;
            }

            // The wait may have begun with the other znode.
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

impl RecordedChanges {
    /// The steps of clients between the two revisions of these changes, each with its lock: first ends, then acquisitions, then new
    /// waits. A directory that was only recognised differently has none.
    pub fn lock_notes(&self, before: &Revision, after: &Revision) -> Vec<(ZnodePath, EventNote)> {
        self.lock_notes_with_ends(before, after, |_| None)
    }

    /// Like [`Self::lock_notes`]. `end_of` returns why the znode of a contender was deleted, if that is known.
    pub fn lock_notes_with_ends(
        &self,
        before: &Revision,
        after: &Revision,
        end_of: impl Fn(&ZnodePath) -> Option<ContenderEnd>,
    ) -> Vec<(ZnodePath, EventNote)> {
        let creation = |revision: &Revision, path: &ZnodePath| {
            revision.tree.get(path).map(|znode| znode.stat().creation())
        };
        let is_replaced = |path: &&ZnodePath| creation(before, path) != creation(after, path);
        let replaced = || {
            self.znodes
                .iter()
                .map(|change| &change.path)
                .filter(is_replaced)
        };

        let ends = replaced().filter_map(|path| {
            let (.., member) = before.contender(path)?;
            let end = end_of(path);
            let step = match member.state {
                MemberState::Holding => ContenderStep::StoppedHolding { end },
                _ => ContenderStep::StoppedWaiting { end },
            };
            before.lock_note(path, step)
        });

        let acquisitions = self.acquired.iter().filter_map(|path| {
            let waited_ms = if is_replaced(&path) {
                None
            } else {
                let (.., waiter) = before.contender(path)?;
                waiter
                    .has_stat()
                    .then(|| waiter.created.millis_until(after.at))
            };
            after.lock_note(path, ContenderStep::Acquired { waited_ms })
        });

        let waits = replaced()
            .filter(|path| !self.acquired.contains(*path))
            .filter_map(|path| after.lock_note(path, ContenderStep::StartedWaiting));

        ends.chain(acquisitions).chain(waits).collect()
    }
}
