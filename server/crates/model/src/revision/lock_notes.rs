//! Describes changes of contenders as steps of their clients, for the list of events and for the recorded past.

use zooscope_protocol::event::{ContenderEnd, ContenderStep, EventNote};
use zooscope_protocol::{LockKind, MemberState, ZnodePath};

use super::Revision;
use super::recorded::{RecordedChanges, RecordedZnode};

impl Revision {
    /// The lock for which a znode contends, and the note about a step of its client. `None` if it is no contender.
    ///
    /// A client of a semaphore waits with one znode and holds with another. It is reported as one contender.
    pub fn lock_note(
        &self,
        contender: &ZnodePath,
        step: ContenderStep,
    ) -> Option<(ZnodePath, EventNote)> {
        self.note_from_record(contender, None, step)
    }

    /// `record` is that of the contender in this revision, if the caller has it.
    fn note_from_record(
        &self,
        contender: &ZnodePath,
        record: Option<&RecordedZnode>,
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

        let client = match record {
            Some(record) => self.recorded_client(&member, record.name.as_ref()),
            None => self.client(&member),
        };
        let note = EventNote::Lock {
            client,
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
        let is_replaced = |path: &ZnodePath| creation(before, path) != creation(after, path);
        let changes = self.znodes.iter();
        let replaced: Vec<_> = changes.filter(|change| is_replaced(&change.path)).collect();

        let ends = replaced.iter().filter_map(|change| {
            let path = &change.path;
            let record = change.before.as_ref()?;
            let (.., member) = before.contender(path)?;
            let end = end_of(path);
            let step = match member.state {
                MemberState::Holding => ContenderStep::StoppedHolding { end },
                _ => ContenderStep::StoppedWaiting { end },
            };
            before.note_from_record(path, Some(record), step)
        });

        let acquisitions = self.acquired.iter().filter_map(|path| {
            let waited_ms = if is_replaced(path) {
                None
            } else {
                let (.., waiter) = before.contender(path)?;
                waiter
                    .has_stat()
                    .then(|| waiter.created.millis_until(after.at))
            };

            let index = self.znodes.binary_search_by(|change| change.path.cmp(path));
            let change = index.ok().and_then(|index| self.znodes.get(index));
            let record = change.and_then(|change| change.after.as_ref());
            after.note_from_record(path, record, ContenderStep::Acquired { waited_ms })
        });

        let waits = replaced
            .iter()
            .filter(|change| !self.acquired.contains(&change.path))
            .filter_map(|change| {
                let record = change.after.as_ref()?;
                after.note_from_record(&change.path, Some(record), ContenderStep::StartedWaiting)
            });

        ends.chain(acquisitions).chain(waits).collect()
    }
}
