//! Counts how often locks are acquired. Many holds are too short for any revision, but the stat of a directory counts its deleted children.

use std::sync::Arc;

use zooscope_protocol::{LockKind, LockMode, Timestamp, ZnodePath};

use super::LockStep;
use super::{Change, Observations, Tenure};
use crate::learn::rate_meter::RateMeter;
use crate::recognize::catalog::is_left_over;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;
use crate::tree::Znode;

/// How long after a child the mirror may read its directory.
const MAX_READ_DELAY_MS: u64 = 500;

#[derive(Debug, Clone, Default)]
pub(crate) struct Acquisitions {
    /// Summed over all locks. `None` until the mirror is live, or if the policy may hide locks from the caller.
    pub(crate) total: Option<RateMeter>,
    /// `None` while the mirror is not live.
    pub(crate) live_since: Option<Timestamp>,
    /// When a meter of a lock was last started or raised.
    pub(crate) last_change: Option<Timestamp>,
}

/// The mirror reads a directory and its children at different times. So the holds are counted from both, and the higher count applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LockMeter {
    pub(crate) meter: RateMeter,
    /// The holders that were seen to leave.
    seen: u64,
    /// The children that were deleted while the lock was available.
    deleted: u64,
    holders_changed_at: Option<Timestamp>,
}

impl Acquisitions {
    pub(crate) fn observe_status(&mut self, is_live: bool, at: Timestamp) {
        if !is_live {
            self.live_since = None;
        } else if self.live_since.is_none() {
            self.live_since = Some(at);
            self.total.get_or_insert(RateMeter::new(at));
            self.last_change = self.last_change.map(|_| at);
        }
    }

    /// Acquisitions per second. `None` if they have not been measured.
    pub(crate) fn rate(&self, meter: Option<&RateMeter>, now: Timestamp) -> Option<f64> {
        meter?.rate(self.live_since?, now)
    }

    /// Whether a rate changes between two times although the tree does not.
    pub(crate) fn are_outdated(&self, before: Timestamp, after: Timestamp) -> bool {
        self.last_change
            .is_some_and(|last| RateMeter::may_differ(last, before, after))
    }
}

impl Observations {
    /// Takes a used, empty directory for a free lock if many of its siblings are locks. Its only holder came and went unseen.
    pub(crate) fn unseen_member(
        &self,
        path: &ZnodePath,
        change: &Change<'_>,
    ) -> Option<Arc<DetectedLock>> {
        change.tree.get(path).filter(|znode| is_left_over(znode))?;
        let family = self.folded_family_at(path, change.catalog, change.at)?;

        let lock = &family.example;
        let is_plain = matches!(
            lock.rule,
            HolderRule::First { .. } | HolderRule::ReadWrite { .. }
        );
        (is_plain && lock.recipe.declared.is_none()).then(|| Arc::clone(lock))
    }

    /// Adds the holds that have ended to the meters of a lock and of all locks. `lock` may be idle.
    ///
    /// Returns the lock's meter and the number of those holds. Each is `None` if the holds cannot be counted.
    pub(super) fn count_acquisitions(
        &mut self,
        known: Option<LockMeter>,
        lock: Option<&DetectedLock>,
        step: &LockStep<'_>,
    ) -> (Option<LockMeter>, Option<u32>) {
        let LockStep { path, change, .. } = *step;
        let at = change.at;
        let directory = lock.and_then(|lock| counted_directory(path, lock));
        if directory.is_none() && known.is_none() {
            return (None, None);
        }

        let mut meter = known.unwrap_or(LockMeter {
            meter: RateMeter::new(at),
            seen: 0,
            deleted: 0,
            holders_changed_at: None,
        });
        let count = if change.is_complete {
            meter.observe(directory.as_ref(), step)
        } else {
            0
        };

        if let Some(total) = &mut self.acquisitions.total {
            total.add(count, at);
        }
        if count > 0 || known.is_none() {
            self.acquisitions.last_change = Some(at);
        }

        (directory.map(|_| meter), Some(count))
    }
}

impl LockMeter {
    /// Returns the number of holds that have ended with this change. `directory` is `None` if the lock is gone.
    fn observe(&mut self, directory: Option<&ZnodePath>, step: &LockStep<'_>) -> u32 {
        let LockStep {
            change,
            lock,
            before,
            after,
            ..
        } = step;
        let left = step.released.len();
        self.seen += left as u64;
        if left > 0 || before.len() != after.len() {
            self.holders_changed_at = Some(change.at);
        }

        // Clients that leave a full lock while its holders stay have given up.
        let is_steady = self
            .holders_changed_at
            .is_none_or(|changed| changed.millis_until(change.at) > MAX_READ_DELAY_MS);
        let is_blocked = is_steady && lock.is_some_and(|lock| is_full(lock, after));
        if !is_blocked && let Some(directory) = directory {
            self.deleted += u64::from(deleted_children(directory, change));
        }

        let ended = self.seen.max(self.deleted).saturating_sub(self.meter.total);
        let ended = u32::try_from(ended).unwrap_or(u32::MAX);
        if ended > 0 {
            self.meter.add(ended, change.at);
        }
        ended
    }
}

/// The directory that has one child for each hold. `None` for an election, or if the recipe has no such directory.
fn counted_directory(path: &ZnodePath, lock: &DetectedLock) -> Option<ZnodePath> {
    if lock.kind == LockKind::Election {
        return None;
    }

    match lock.rule {
        HolderRule::First { .. }
        | HolderRule::SeveralLibraries
        | HolderRule::FirstOfLabel
        | HolderRule::ReadWrite { .. }
        | HolderRule::FirstFew { .. }
        | HolderRule::All(_)
        | HolderRule::KazooSemaphore => Some(path.clone()),
        HolderRule::CuratorSemaphore => path.child("leases").ok(),
        HolderRule::Group(_)
        | HolderRule::Registrations
        | HolderRule::Barrier(_)
        | HolderRule::Listed
        | HolderRule::Znode { .. }
        | HolderRule::Child { .. } => None,
    }
}

/// Whether a new contender would have to wait.
fn is_full(lock: &DetectedLock, holders: &[Tenure]) -> bool {
    let is_exclusive = holders
        .first()
        .is_some_and(|holder| matches!(holder.mode, LockMode::Exclusive | LockMode::Write));
    let is_at_capacity = lock
        .capacity
        .is_some_and(|capacity| lock.counts.held_by >= capacity);

    is_exclusive || is_at_capacity || lock.counts.waiter_count > 0
}

fn deleted_children(directory: &ZnodePath, change: &Change<'_>) -> u32 {
    let Some(new) = change.tree.get(directory).map(Znode::stat) else {
        return 0;
    };
    let old = change.old_tree.get(directory).map(Znode::stat);
    if !new.is_known() || old.is_some_and(|old| !old.is_known()) {
        return 0;
    }

    let (deleted_before, last_change) = match old.filter(|old| old.czxid == new.czxid) {
        Some(old) => (old.children_deleted(), old.pzxid),
        None => (0, new.czxid),
    };

    // A copy or an undo raises the counters of its new directory by many numbers in one transaction.
    let transactions = usize::try_from(new.pzxid.0.saturating_sub(last_change.0)).unwrap_or(0);
    let deleted = new.children_deleted().saturating_sub(deleted_before);
    deleted.min(saturating_u32(transactions))
}
