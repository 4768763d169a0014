//! Releases a lock by deleting the holder's znode, if it is unchanged since the review.

use zooscope_protocol::{LockKind, LockMode, Member, PlanMessage, Refusal, Target, ZnodePath};

use super::cure::cure_first;
use super::holder::LockMember;
use super::{Draft, current_znode};
use crate::holders::describe_member;
use crate::recipes::DetectedLock;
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
    draft.effects = effects(
        state,
        &holder.lock_path,
        holder.lock,
        std::slice::from_ref(&holder.member),
    );
    Ok(draft)
}

pub(super) fn warnings(state: &ClusterState, holder: &LockMember<'_>) -> Vec<PlanMessage> {
    let rule = holder.lock.release;
    let risk = match holder.lock.kind {
        LockKind::Semaphore => "More clients than allowed may work at the same time.",
        LockKind::Election => "Two leaders may be active at the same time.",
        _ => "Two clients may work at the same time.",
    };
    let sentence = format!(
        "{risk} {} If that can do harm, stop its process first.",
        rule.reaction
    );
    let mut warnings = vec![PlanMessage::new(rule.reaction_code, sentence)];
    warnings.push(match holder.member.session {
        Some(_) => PlanMessage::new("no_undo", "This cannot be undone. The old holder would have to queue again."),
        None => PlanMessage::new(
            "persistent_holder",
            "The client may still be running. The znode is persistent, so ZooKeeper cannot tell. Read its data first.",
        ),
    });

    let is_declared = holder.lock.recipe.declared.is_some();
    warnings.extend(match holder.check_watches(state) {
        // Only for declared recipes: for others, `check_deletable` has refused.
        Some(HolderCheck::Failed) => Some(PlanMessage::new(
            "holder_waits",
            "This client may not hold the lock. ZooKeeper's watches show that it waits for another one, although the declared recipe says \
             that it holds.",
        )),
        Some(HolderCheck::Unavailable) if !is_declared => Some(PlanMessage::new(
            "holder_unchecked",
            "The console could not check that this client really holds the lock. It is disconnected, or a ZooKeeper server does not \
             report its watches; the Sessions page shows which. If in doubt, look at the client's log.",
        )),
        Some(HolderCheck::Pending) if !is_declared => Some(PlanMessage::new(
            "holder_unchecked",
            "The console could not check yet that this client really holds the lock. Plan again to repeat the check.",
        )),
        _ => None,
    });

    warnings
}

/// The effects of releasing exactly these holders of a lock at once.
pub(super) fn effects(
    state: &ClusterState,
    path: &ZnodePath,
    lock: &DetectedLock,
    released: &[Member],
) -> Vec<PlanMessage> {
    const MAX_WAITERS: usize = 100;

    let Some(directory) = state.directory(path) else {
        return Vec::new();
    };

    let waiters = lock.rule.waiters(&directory, MAX_WAITERS);
    let other_holders = lock
        .counts
        .held_by
        .saturating_sub(saturating_u32(released.len()));
    let mut effects = next_holders(lock, &waiters, released.len(), other_holders);

    if released.iter().any(|member| member.session.is_some()) {
        if !lock.release.late_release.is_empty() {
            effects.push(PlanMessage::new("old_release", lock.release.late_release));
        }
        effects.push(PlanMessage::new(
            "session_lives",
            "The old holder's session stays open, with its other locks and waits.",
        ));
    }

    effects
}

/// The next holders and the remaining waiters.
fn next_holders(
    lock: &DetectedLock,
    waiters: &[Member],
    released: usize,
    others: u32,
) -> Vec<PlanMessage> {
    const MAX_NAMED: usize = 3;

    let Some(first) = waiters.first() else {
        let sentence = "No client is waiting. The next one to ask gets the lock.";
        return vec![PlanMessage::new("nobody_waits", sentence)];
    };

    let mut effects = Vec::new();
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

    if next_count == 0 {
        let readers = if others == 1 {
            "1 other reader".to_owned()
        } else {
            format!("{others} other readers")
        };
        let sentence = format!(
            "{} is next and keeps waiting for {readers}.",
            describe_member(first)
        );
        effects.push(PlanMessage::new("next_still_waits", sentence));
        still_waiting = still_waiting.saturating_sub(1);
    }

    for next in waiters.iter().take(next_count.min(MAX_NAMED)) {
        let sentence = format!("{} gets the lock next.", describe_member(next));
        effects.push(PlanMessage::new("next_holder", sentence));
    }

    if next_count > MAX_NAMED {
        let sentence = format!(
            "{} more clients get the lock with them.",
            next_count - MAX_NAMED
        );
        effects.push(PlanMessage::new("more_next_holders", sentence));
    }

    match still_waiting {
        0 => {}
        1 => effects.push(PlanMessage::new("still_waiting", "1 client keeps waiting.")),
        count => effects.push(PlanMessage::new(
            "still_waiting",
            format!("{count} clients keep waiting."),
        )),
    }

    effects
}
