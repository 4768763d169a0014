//! Counts the contenders that came and went between two reads of the mirror. Their number is the
//! count of deletions in the directory's stat, minus the deletions that the mirror has seen.

use zooscope_protocol::{LockMode, Member, ZnodePath, Zxid};

use super::{Change, Children, LockStep, MAX_READ_DELAY_MS, Tenure, TurnOutcome};
use crate::recognize::holders::HolderRule;
use crate::saturating_u32;
use crate::tree::Znode;

/// Keeps track of how many deletions in one directory are accounted for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Deletions {
    /// The number of deleted children that were already seen or counted as missed. The directory's
    /// stat may lag behind this number.
    known: u32,
    /// The last transaction at which the stat agreed with the mirrored children. Any contender that
    /// is missed later was created after this transaction.
    complete_until: Zxid,
    /// Whether a long hold may have blocked a contender since `complete_until`.
    was_occupied: bool,
}

/// The contenders that came and went unseen in one step.
pub(super) struct Missed {
    pub(super) count: u32,
    /// All of these contenders were created after this transaction.
    after: Zxid,
    was_occupied: bool,
}

impl Deletions {
    /// Starts at the state before the change, or at the creation of the directory.
    pub(super) fn start(directory: &ZnodePath, change: &Change<'_>, from_creation: bool) -> Self {
        let old = change.old_tree.get(directory).map(Znode::stat);
        let old = old.filter(|_| !from_creation);
        let created = change.tree.get(directory).map(|znode| znode.stat().czxid);

        Self {
            known: old.map_or(0, |old| old.children_deleted()),
            complete_until: old.map_or(created.unwrap_or_default(), |old| old.pzxid),
            was_occupied: false,
        }
    }

    /// Counts the contenders that were missed in this step, if any. `capacity` is the number of
    /// holders that fill the lock.
    pub(super) fn count(
        &mut self,
        directory: &ZnodePath,
        children: &Children,
        step: &LockStep<'_>,
        capacity: Option<u32>,
    ) -> Option<Missed> {
        let change = step.change;
        let znode = change.tree.get(directory)?;
        let stat = Some(znode.stat()).filter(|stat| stat.is_known())?;

        let old = change.old_tree.get(directory).map(Znode::stat);
        if old.is_some_and(|old| old.czxid == stat.czxid) {
            let seen = saturating_u32(children.deleted.len());
            self.known = self.known.saturating_add(seen);
        } else {
            *self = Self::start(directory, change, true);
        }

        // The stat may already count deletions that the mirror has not applied to the children yet.
        // Those will still be seen, so they are subtracted.
        let listed = u32::try_from(stat.num_children).unwrap_or(0);
        let present = saturating_u32(znode.child_count());
        let deleted = stat
            .children_deleted()
            .saturating_sub(present.saturating_sub(listed));

        // Each missed contender takes at least one transaction, so the count is capped at their
        // number. This matters because the console's copy or undo raises the counters of its new
        // directory by many numbers in one transaction.
        let transactions = stat.pzxid.0.saturating_sub(self.complete_until.0).max(0);
        let count = deleted
            .saturating_sub(self.known)
            .min(transactions.try_into().unwrap_or(u32::MAX));

        self.was_occupied |= is_occupied(step, capacity);
        let missed = Missed {
            count,
            after: self.complete_until,
            was_occupied: self.was_occupied,
        };

        self.known = self.known.max(deleted);
        if present == listed && self.known == deleted || !change.is_complete {
            self.complete_until = stat.pzxid;
            self.was_occupied = false;
        }
        (count > 0 && old.is_none_or(|old| old.is_known())).then_some(missed)
    }
}

impl Missed {
    /// Decides how the missed turns ended. The missed contenders have given up if older contenders,
    /// which are still there, blocked them the whole time.
    pub(super) fn outcome(&self, step: &LockStep<'_>, capacity: Option<u32>) -> TurnOutcome {
        let is_older = |czxid: Zxid| czxid <= self.after;
        let has_older = |tenure: &Tenure| is_older(tenure.czxid);

        let held_by = step.lock.map_or(0, |lock| lock.counts.held_by);
        let is_full = capacity.is_some_and(|capacity| capacity > 0 && held_by >= capacity);
        let first = step.after.first();

        let is_blocked = first.is_some_and(|first| has_older(first) && step.is_exclusive(first))
            || is_full && step.after.iter().all(has_older)
            || waiting_writer(step).is_some_and(|writer| is_older(writer.czxid));

        match (is_blocked, self.was_occupied) {
            (true, _) => TurnOutcome::GaveUp,
            (false, true) => TurnOutcome::Unknown,
            (false, false) => TurnOutcome::Acquired,
        }
    }

    /// Whether all missed contenders came after the znode with this czxid.
    pub(super) fn came_after(&self, czxid: Zxid) -> bool {
        czxid <= self.after
    }
}

/// Whether a long hold filled the lock before this step. A contender that vanished at once may then
/// have only tried the lock. If all holds are short, such a contender has had its turn.
fn is_occupied(step: &LockStep<'_>, capacity: Option<u32>) -> bool {
    let held_by = step.old_lock.map_or(0, |lock| lock.counts.held_by);
    let is_long = |tenure: &Tenure| tenure.since.millis_until(step.change.at) > MAX_READ_DELAY_MS;

    capacity.is_none_or(|capacity| held_by >= capacity) && step.before.iter().any(is_long)
}

/// Returns the first waiter of a read/write lock if it is a writer. A writer that waits for readers
/// also blocks all later readers.
fn waiting_writer(step: &LockStep<'_>) -> Option<Member> {
    let rule = step.lock?.rule;
    let is_shared = matches!(rule, HolderRule::ReadWrite { .. });
    let first = is_shared.then_some(step.directory?)?;
    let first = rule.waiters(&first, 1).pop()?;
    (first.mode != LockMode::Read).then_some(first)
}
