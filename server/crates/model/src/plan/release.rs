//! Plans the release of a lock: the holder's znode is deleted, provided that it has not changed
//! since the operator reviewed the plan.

use std::collections::BTreeSet;

use zooscope_protocol::action::{Effect, IrreversibleChange, Warning};
use zooscope_protocol::fact::RecipeText;
use zooscope_protocol::{Confidence, Refusal, Target, ZnodePath};

use super::checks::current_znode;
use super::draft::Draft;
use super::fix::fix_first;
use super::holder::LockMember;
use crate::learn::watch_analysis::HolderCheck;
use crate::plan::handover::lock_effects;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::OldHolder;
use crate::saturating_u32;
use crate::state::ClusterState;

/// Plans the release of one holder.
///
/// The checks come first, and each can refuse: the znode must be unchanged, must hold its lock, and
/// must be safe to delete. The draft then gets its steps, the guards that must still hold at
/// execution, and the warnings and effects that the operator reviews.
pub(super) fn release(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    current_znode(state, target)?;
    let mut holder = LockMember::holder(state, &target.path)?;

    // If the recipe is only a guess or was never tried, a single holder may still be released at
    // the risk of the operator. This changes the release rule, so it must precede the next check.
    holder.accept_uncertainty(state)?;
    holder.check_deletable(state)?;

    let mut draft = holder.draft();
    draft.steps = holder.delete_steps(state)?;
    draft.guards.extend(holder.holder_guards());
    draft.warnings = warnings(state, &holder);
    draft.warnings.extend(fix_first(state, &holder.lock_path));
    draft.warnings.extend(application_warnings([&holder]));

    draft.effects = lock_effects(state, &[&holder], None);

    // Deleting the znode does not close the holder's session.
    if holder.member.session.is_some() {
        draft
            .effects
            .push(Effect::SessionStaysOpen { evicted: false });
    }

    Ok(draft)
}

/// Returns the warnings for releasing one holder, in the order in which the operator sees them.
pub(super) fn warnings(state: &ClusterState, holder: &LockMember<'_>) -> Vec<Warning> {
    // The old holder may keep working as if it still had the lock.
    let (kind, _) = state.kind_of(&holder.lock_path, holder.lock);
    let reaction = RecipeText::new(holder.release.reaction);
    let old_holder = match holder.release.old_holder {
        OldHolder::NotTold => Warning::OldHolderNotNotified { kind, reaction },
        OldHolder::Unknown => Warning::OldHolderReactionUnknown { kind, reaction },
    };

    let lifetime = match holder.member.session {
        Some(_) => Warning::NoUndo {
            change: IrreversibleChange::Release,
        },
        None => Warning::PersistentHolder,
    };

    // The servers' watches may contradict the holder, or may not have been checked.
    let is_declared = holder.lock.recipe.declared.is_some();
    let doubt = match holder.check_watches(state) {
        // Only a declared recipe gets here. For any other recipe, `check_deletable` has already
        // refused.
        Some(HolderCheck::Failed) => Some(Warning::HolderWaits),
        _ if is_declared => None,
        Some(HolderCheck::Unavailable) => Some(Warning::HolderUnchecked { pending: false }),
        Some(HolderCheck::Pending) => Some(Warning::HolderUnchecked { pending: true }),
        _ => None,
    };

    // The console may be wrong about how this lock works.
    let (lock, counts) = ((&holder.lock_path).into(), &holder.lock.counts);
    let usual_ms = state.lessons().usual_ms(&holder.lock_path);
    let evidence = match holder.lock.recipe.confidence {
        _ if holder.lock.rule == HolderRule::SeveralLibraries => Some(Warning::MixedLock),
        Confidence::Observed => Some(Warning::ObservedLock { lock, usual_ms }),
        Confidence::Likely => Some(Warning::UncertainLock {
            lock,
            contenders: counts.held_by + counts.waiter_count,
            usual_ms,
        }),
        _ => None,
    };

    let successor = holder
        .has_reusable_name()
        .then_some(Warning::MayDeleteSuccessor);

    [Some(old_holder), evidence, successor, Some(lifetime), doubt]
        .into_iter()
        .flatten()
        .collect()
}

/// Warns that the console cannot know what the application does when it finds a lock free, because
/// it recognises only the library. That applies to every release, since locks of known applications
/// are never released.
pub(super) fn application_warnings<'a>(
    holders: impl IntoIterator<Item = &'a LockMember<'a>>,
) -> Vec<Warning> {
    // Skip the locks that are known only from the behaviour of their clients, because they already
    // get `Warning::ObservedLock`.
    let holders = holders
        .into_iter()
        .filter(|holder| holder.lock.recipe.confidence != Confidence::Observed);
    let mut holders = holders.peekable();
    let unknown = holders.peek().map(|_| Warning::UnknownApplication);

    let uncontended = holders.filter(|holder| holder.lock.counts.waiter_count == 0);
    let locks: BTreeSet<&ZnodePath> = uncontended.map(|holder| &holder.lock_path).collect();

    let no_waiters = locks.first().map(|lock| Warning::NoWaiters {
        lock: (*lock).into(),
        more: saturating_u32(locks.len() - 1),
    });

    unknown.into_iter().chain(no_waiters).collect()
}
