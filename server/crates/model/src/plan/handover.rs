//! Predicts which clients get a lock when some of its holders are deleted.

use zooscope_protocol::action::{Effect, NamedLock};
use zooscope_protocol::fact::RecipeText;
use zooscope_protocol::{LockKind, LockMode, Member};

use crate::plan::holder::LockMember;
use crate::recognize::holders::{HolderRule, blocks};
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;
use crate::state::ClusterState;

/// The effects of releasing exactly these holders of a lock at once.
pub(super) fn lock_effects(
    state: &ClusterState,
    released: &[&LockMember<'_>],
    named_lock: Option<NamedLock>,
) -> Vec<Effect> {
    const MAX_WAITERS: usize = 1_000;
    const MAX_HOLDERS: usize = 1_000;

    let Some(LockMember {
        lock_path,
        lock,
        release,
        ..
    }) = released.first()
    else {
        return Vec::new();
    };
    let Some(directory) = state.directory(lock_path) else {
        return Vec::new();
    };

    // One directory can hold the contenders of several resources. Only the waiters for a released
    // resource can move up.
    let resources: Vec<&str> = released
        .iter()
        .map(|holder| lock.rule.resource(&holder.member.path))
        .collect();
    let mut waiters = lock.rule.waiters(&directory, MAX_WAITERS);
    waiters.retain(|waiter| resources.contains(&lock.rule.resource(&waiter.path)));

    // Each library has its own holder, so the waiters of the other libraries keep waiting.
    if lock.rule == HolderRule::SeveralLibraries && lock.counts.held_by > 1 {
        waiters.retain(|waiter| {
            released
                .iter()
                .any(|holder| waiter.waits_for.as_ref() == Some(&holder.member.path))
        });
        if waiters.is_empty() {
            let count = lock.counts.waiter_count;
            return Vec::from_iter((count > 0).then_some(Effect::StillWaiting {
                lock: named_lock,
                count,
            }));
        }
    }

    let mut remaining = match lock.kind {
        LockKind::ReadWrite => lock.rule.holders(&directory, MAX_HOLDERS),
        _ => Vec::new(),
    };
    remaining.retain(|holder| {
        released
            .iter()
            .all(|released| released.member.path != holder.path)
    });

    let watchers = saturating_u32(state.lock_watchers(lock_path).len());
    // The next holders can be named only if waiters have znodes. If the waiters merely watch the
    // lock, only their number is known.
    let mut effects = if watchers > 0 {
        vec![Effect::WatchersNotified { count: watchers }]
    } else if !lock.rule.shows_waiters() || state.observations.may_be_shared(lock_path) {
        let lock = named_lock.clone();
        vec![Effect::WaitersUnknown { lock }]
    } else {
        next_holders(
            state,
            lock,
            &waiters,
            released.len(),
            &remaining,
            named_lock.as_ref(),
        )
    };

    let has_session = released
        .iter()
        .any(|holder| holder.member.session.is_some());
    // The holder of a lease has no session, but may still be running and release the lock later.
    let may_release_later = has_session || lock.kind == LockKind::Lease;
    if may_release_later && let Some(late_release) = release.late_release {
        let description = RecipeText::new(late_release);
        effects.push(Effect::LateRelease {
            lock: named_lock,
            description,
        });
    }

    effects
}

/// Describes the next holders and the remaining waiters. For a read/write lock, `remaining` lists
/// the first few holders that are not released.
fn next_holders(
    state: &ClusterState,
    lock: &DetectedLock,
    waiters: &[Member],
    released: usize,
    remaining: &[Member],
    named_lock: Option<&NamedLock>,
) -> Vec<Effect> {
    const MAX_NAMED: usize = 3;

    let Some(first) = waiters.first() else {
        let lock = named_lock.cloned();
        return vec![match remaining.first() {
            Some(holder) => Effect::StillHeld {
                lock,
                client: state.client(holder),
            },
            None => Effect::NoWaiters { lock },
        }];
    };

    // The remaining holders either block the first waiter, or are bystanders that it ignores.
    // `next_count` is the number of waiters that acquire: none if a blocker remains, all leading
    // readers together, one for each released lease of a semaphore, and otherwise one.
    let (blockers, bystanders): (Vec<&Member>, Vec<&Member>) =
        remaining.iter().partition(|holder| blocks(holder, first));
    let next_count = match lock.kind {
        LockKind::ReadWrite if !blockers.is_empty() => 0,
        LockKind::ReadWrite if first.mode == LockMode::Read => waiters
            .iter()
            .take_while(|waiter| waiter.mode == LockMode::Read)
            .count(),
        LockKind::Semaphore => released.min(waiters.len()),
        _ => 1,
    };
    let waiter_count = match lock.rule {
        HolderRule::FirstOfLabel => saturating_u32(waiters.len()),
        _ => lock.counts.waiter_count,
    };
    let mut still_waiting = waiter_count.saturating_sub(saturating_u32(next_count));

    let mut effects = Vec::new();
    // If only readers still block the first waiter, that waiter gets an effect of its own, and is
    // not counted again among the others.
    if next_count == 0 && blockers.iter().all(|holder| holder.mode == LockMode::Read) {
        effects.push(Effect::NextStillWaits {
            lock: named_lock.cloned(),
            client: state.client(first),
            readers: lock
                .counts
                .held_by
                .saturating_sub(saturating_u32(released + bystanders.len())),
        });
        still_waiting = still_waiting.saturating_sub(1);
    }

    for next in waiters.iter().take(next_count.min(MAX_NAMED)) {
        effects.push(Effect::NextHolder {
            lock: named_lock.cloned(),
            client: state.client(next),
        });
    }

    if next_count > MAX_NAMED {
        effects.push(Effect::MoreNextHolders {
            lock: named_lock.cloned(),
            count: saturating_u32(next_count - MAX_NAMED),
        });
    }

    // A Curator writer ignores the readers that queued after it, so it may acquire while such a
    // reader holds.
    if let Some(reader) = bystanders
        .first()
        .filter(|_| next_count > 0 && first.mode != LockMode::Read)
    {
        effects.push(Effect::ReaderOverlaps {
            lock: named_lock.cloned(),
            client: state.client(reader),
        });
    }

    if still_waiting > 0 {
        effects.push(Effect::StillWaiting {
            lock: named_lock.cloned(),
            count: still_waiting,
        });
    }

    effects
}
