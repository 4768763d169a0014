//! Releases a lock by deleting the holder's znode, if it is unchanged since the review.

use std::collections::BTreeSet;

use zooscope_protocol::action::{Effect, IrreversibleChange, NamedLock, Warning};
use zooscope_protocol::fact::{Client, Verbatim};
use zooscope_protocol::{LockKind, LockMode, Member, Refusal, Target, ZnodePath};

use super::checks::current_znode;
use super::cure::cure_first;
use super::draft::Draft;
use super::holder::LockMember;
use crate::recipes::{DetectedLock, OldHolder};
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::watch_analysis::HolderCheck;

pub(super) fn release(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    current_znode(state, target)?;
    let holder = LockMember::holder(state, &target.path)?;
    holder.check_deletable(state)?;

    let mut draft = holder.draft();
    draft.steps = holder.delete_steps(state)?;
    draft.guards.extend(holder.holder_guards());
    draft.warnings = warnings(state, &holder);
    draft.warnings.extend(cure_first(state, &holder.lock_path));
    draft.warnings.extend(program_warnings([&holder]));

    draft.effects = lock_effects(state, &[&holder], None);
    if holder.member.session.is_some() {
        draft.effects.push(Effect::SessionLives { evicted: false });
    }

    Ok(draft)
}

pub(super) fn warnings(state: &ClusterState, holder: &LockMember<'_>) -> Vec<Warning> {
    let (kind, _) = state.kind_of(&holder.lock_path, holder.lock);
    let reaction = Verbatim::new(holder.lock.release.reaction);
    let old_holder = match holder.lock.release.old_holder {
        OldHolder::NotTold => Warning::OldHolderNotTold { kind, reaction },
        OldHolder::Fenced => Warning::OldHolderFenced { kind, reaction },
        OldHolder::Unknown => Warning::OldHolderUnknown { kind, reaction },
    };

    let lifetime = match holder.member.session {
        Some(_) => Warning::NoUndo {
            change: IrreversibleChange::Release,
        },
        None => Warning::PersistentHolder,
    };

    let is_declared = holder.lock.recipe.declared.is_some();
    let doubt = match holder.check_watches(state) {
        // Only for declared recipes: for others, `check_deletable` has refused.
        Some(HolderCheck::Failed) => Some(Warning::HolderWaits),
        _ if is_declared => None,
        Some(HolderCheck::Unavailable) => Some(Warning::HolderUnchecked { pending: false }),
        Some(HolderCheck::Pending) => Some(Warning::HolderUnchecked { pending: true }),
        _ => None,
    };

    [old_holder, lifetime].into_iter().chain(doubt).collect()
}

/// The library does not tell what its program does when it finds a lock free. Locks of known systems are never released.
pub(super) fn program_warnings<'a>(
    holders: impl IntoIterator<Item = &'a LockMember<'a>>,
) -> Vec<Warning> {
    let uncontended = holders
        .into_iter()
        .filter(|holder| holder.lock.counts.waiter_count == 0);
    let locks: BTreeSet<&ZnodePath> = uncontended.map(|holder| &holder.lock_path).collect();

    let no_waiters = locks.first().map(|lock| Warning::NoWaiters {
        lock: (*lock).into(),
        more: saturating_u32(locks.len() - 1),
    });

    [Warning::UnknownProgram]
        .into_iter()
        .chain(no_waiters)
        .collect()
}

/// The effects of releasing exactly these holders of a lock at once.
pub(super) fn lock_effects(
    state: &ClusterState,
    released: &[&LockMember<'_>],
    at: Option<NamedLock>,
) -> Vec<Effect> {
    const MAX_WAITERS: usize = 100;

    let Some(LockMember {
        lock_path, lock, ..
    }) = released.first()
    else {
        return Vec::new();
    };
    let Some(directory) = state.directory(lock_path) else {
        return Vec::new();
    };

    let waiters = lock.rule.waiters(&directory, MAX_WAITERS);
    let mut effects = next_holders(lock, &waiters, released.len(), at.as_ref());

    let has_session = released
        .iter()
        .any(|holder| holder.member.session.is_some());
    if has_session && !lock.release.late_release.is_empty() {
        let description = Verbatim::new(lock.release.late_release);
        effects.push(Effect::OldRelease { at, description });
    }

    effects
}

/// The next holders and the remaining waiters.
fn next_holders(
    lock: &DetectedLock,
    waiters: &[Member],
    released: usize,
    at: Option<&NamedLock>,
) -> Vec<Effect> {
    const MAX_NAMED: usize = 3;

    let Some(first) = waiters.first() else {
        return vec![Effect::NobodyWaits { at: at.cloned() }];
    };

    let others = lock.counts.held_by.saturating_sub(saturating_u32(released));
    let next_count = match lock.kind {
        // A reader can hold beside the remaining readers, a writer cannot.
        LockKind::ReadWrite if others > 0 && first.mode != LockMode::Read => 0,
        LockKind::ReadWrite if first.mode == LockMode::Read => waiters
            .iter()
            .take_while(|waiter| waiter.mode == LockMode::Read)
            .count(),
        LockKind::Semaphore => released.min(waiters.len()),
        _ => 1,
    };
    let mut still_waiting = lock
        .counts
        .waiter_count
        .saturating_sub(saturating_u32(next_count));

    let mut effects = Vec::new();
    if next_count == 0 {
        effects.push(Effect::NextStillWaits {
            at: at.cloned(),
            client: Client::of(first),
            readers: others,
        });
        still_waiting = still_waiting.saturating_sub(1);
    }

    for next in waiters.iter().take(next_count.min(MAX_NAMED)) {
        effects.push(Effect::NextHolder {
            at: at.cloned(),
            client: Client::of(next),
        });
    }

    if next_count > MAX_NAMED {
        effects.push(Effect::MoreNextHolders {
            at: at.cloned(),
            count: saturating_u32(next_count - MAX_NAMED),
        });
    }

    if still_waiting > 0 {
        effects.push(Effect::StillWaiting {
            at: at.cloned(),
            count: still_waiting,
        });
    }

    effects
}
