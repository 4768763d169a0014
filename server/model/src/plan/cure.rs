//! Cures: deleting a znode that blocks a lock for a known reason, although its owner does not hold the lock. There are two:
//!
//! - A wedged Curator semaphore has several pending leases that wait for each other. After one of them is deleted, the client of the other
//!   one acquires, and the client of the deleted one tries again at the tail (observed).
//! - A reader of kazoo before 2.9 that waits for a later writer continues when the writer's znode is deleted. The writer stays blocked until it
//!   wakes.

use zooscope_protocol::{PlanMessage, Refusal, Target, ZnodePath};

use super::holder::LockMember;
use super::{Draft, current_znode, not_allowed, target};
use crate::holders::describe_member;
use crate::state::ClusterState;

struct LockCure {
    /// The znode to delete.
    path: ZnodePath,
    /// The code of the finding that it resolves.
    finding: &'static str,
    reason: String,
    effects: [(&'static str, String); 2],
}

/// The znodes that block the lock at a path, and why the deletion of each cures it.
pub(crate) fn cures(state: &ClusterState, lock: &ZnodePath) -> Vec<(Target, String)> {
    let with_target = |cure: LockCure| {
        Some((
            target(cure.path.clone(), state.tree.get(&cure.path)?),
            cure.reason,
        ))
    };

    find_cures(state, lock)
        .into_iter()
        .filter_map(with_target)
        .collect()
}

pub(super) fn cure(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    current_znode(state, target)?;
    let no_cure = || {
        not_allowed(
            "deleting this znode resolves no known problem. A cure exists only for a wedged Curator semaphore, and for a reader of kazoo \
             before 2.9 that waits for a later writer",
        )
    };

    let (lock_path, lock) = state.lock_of(&target.path).ok_or_else(no_cure)?;
    if let Some(reason) = lock.recipe.protection {
        return Err(not_allowed(reason));
    }

    let cure = find_cures(state, &lock_path)
        .into_iter()
        .find(|cure| cure.path == target.path);
    let cure = cure.ok_or_else(no_cure)?;
    let contender = LockMember::at(state, &target.path).ok_or_else(no_cure)?;
    contender.check_certain()?;

    let mut draft = contender.draft();
    draft.steps = contender.delete_steps(state)?;
    let still_found = format!("The finding `{}` still exists.", cure.finding);
    draft
        .guards
        .push(PlanMessage::new("still_found", still_found));
    draft.warnings = vec![
        PlanMessage::new("cure", cure.reason),
        PlanMessage::new("no_undo", "This cannot be undone."),
    ];

    draft.effects = cure
        .effects
        .map(|(code, sentence)| PlanMessage::new(code, sentence))
        .into();
    Ok(draft)
}

/// Warns that a cure is available, because the apparent holders may not hold the lock.
pub(super) fn cure_first(state: &ClusterState, lock: &ZnodePath) -> Option<PlanMessage> {
    let cure = find_cures(state, lock).into_iter().next()?;
    let sentence = format!(
        "This lock is blocked for a known reason, so its supposed holder may not hold it. Cure it first, with {}.",
        cure.path.name()
    );
    Some(PlanMessage::new("cure_first", sentence))
}

fn find_cures(state: &ClusterState, path: &ZnodePath) -> Vec<LockCure> {
    let wedged = state
        .wedged_semaphores()
        .filter(|(semaphore, _)| *semaphore == path);
    let leases = wedged.map(|(_, stalled)| LockCure {
        path: stalled.lease.clone(),
        finding: "wedged_semaphore",
        reason: format!(
            "{} is pending, and there are more leases than the semaphore allows. No client can acquire until one of them is deleted. \
             Delete this one first; you may have to delete another one afterwards.",
            stalled.lease.name()
        ),
        effects: [
            ("counts_again", "The client of another pending lease acquires it if the semaphore has a free slot.".to_owned()),
            ("queues_again", "The client of this lease notices the deletion, and tries again at the tail.".to_owned()),
        ],
    });

    let watched = state
        .watched_locks()
        .filter(|lock| lock.directory.path == path);
    let writers = watched.flat_map(|lock| state.stuck_readers(&lock)).map(|(reader, writer)| LockCure {
        reason: format!(
            "{} watches {}, which is behind it and waits for it, so neither continues (a bug in kazoo before 2.9). The reader looks like \
             the holder, but no client holds the lock.",
            reader.name, writer.name
        ),
        finding: "watches_later",
        effects: [
            ("reader_goes_on", format!("{} gets the lock.", describe_member(&reader))),
            (
                "queues_again",
                format!(
                    "{} is not notified: it stays blocked until it wakes, and then queues again at the tail.",
                    describe_member(&writer)
                ),
            ),
        ],
        path: writer.path,
    });
    leases.chain(writers).collect()
}
