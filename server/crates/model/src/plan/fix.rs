//! Plans a fix: the deletion of a znode that blocks a lock for a known reason, although its owner
//! does not hold the lock. There are four cases:
//!
//! - A Curator semaphore is *wedged*: several clients have created a lease that is not granted yet,
//!   and they wait for each other. After one of these leases is deleted, the client of the other
//!   one acquires, and the client of the deleted one tries again at the tail (observed).
//! - In kazoo before 2.9, a reader can wait for a writer that queued after it. The reader continues
//!   when the writer's znode is deleted. The writer stays blocked until it wakes.
//! - The waiters of a semaphore queue in an inner lock, and the first znode there was forgotten by
//!   its client. The next waiter takes its turn when that znode is deleted.
//! - The znode of a holder has outlived its session.

use zooscope_protocol::action::refusal::LockRefusal;
use zooscope_protocol::action::{
    Blockage, Effect, FixableFinding, Guard, IrreversibleChange, Warning,
};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{Refusal, Target, ZnodePath};

use super::checks::{check_actions_on, check_unprotected, current_znode, target};
use super::draft::Draft;
use super::handover::lock_effects;
use super::holder::LockMember;
use crate::state::ClusterState;

struct LockFix {
    /// The znode to delete.
    path: ZnodePath,
    blockage: Blockage,
    effects: Vec<Effect>,
}

/// Returns the znodes whose deletion would fix a lock, each with the way in which it blocks the
/// lock.
pub(crate) fn fixes(state: &ClusterState, lock: &ZnodePath) -> Vec<(Target, Blockage)> {
    let with_target = |fix: LockFix| {
        Some((
            target(fix.path.clone(), state.tree.get(&fix.path)?),
            fix.blockage,
        ))
    };

    find_fixes(state, lock)
        .into_iter()
        .filter_map(with_target)
        .collect()
}

pub(super) fn fix(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    current_znode(state, target)?;

    let (lock_path, lock) = state.lock_of(&target.path).ok_or(LockRefusal::NoFix)?;
    check_actions_on(state, &lock_path)?;
    check_unprotected(&lock.recipe)?;

    let fix = find_fixes(state, &lock_path)
        .into_iter()
        .find(|fix| fix.path == target.path);
    let fix = fix.ok_or(LockRefusal::NoFix)?;
    let contender = LockMember::at(state, &target.path).ok_or(LockRefusal::NoFix)?;
    contender.check_certain()?;

    let mut draft = contender.draft();
    draft.steps = contender.delete_steps(state)?;

    let finding = match fix.blockage {
        Blockage::WedgedSemaphore { .. } => FixableFinding::WedgedSemaphore,
        Blockage::WatchesSuccessor { .. } => FixableFinding::WatchesSuccessor,
        Blockage::BlockedSemaphore { .. } => FixableFinding::BlockedSemaphore,
        Blockage::HolderWithoutSession { .. } => {
            contender.check_deletable(state)?;
            FixableFinding::HolderWithoutSession
        }
    };
    draft.guards.push(Guard::StillBlocked { finding });

    draft.warnings = vec![
        Warning::LockBlocked {
            blockage: fix.blockage,
        },
        Warning::NoUndo {
            change: IrreversibleChange::Fix,
        },
    ];
    draft.effects = fix.effects;
    Ok(draft)
}

/// Warns that a fix is available, because the apparent holders may not hold the lock.
pub(super) fn fix_first(state: &ClusterState, lock: &ZnodePath) -> Option<Warning> {
    let fix = find_fixes(state, lock).into_iter().next()?;
    Some(Warning::FixFirst {
        znode: fix.path.into(),
    })
}

fn find_fixes(state: &ClusterState, path: &ZnodePath) -> Vec<LockFix> {
    let wedged = state
        .wedged_semaphores()
        .filter(|(semaphore, _)| *semaphore == path);
    let leases = wedged.map(|(_, stalled)| LockFix {
        path: stalled.znode.clone(),
        blockage: Blockage::WedgedSemaphore {
            lease: FactPath::from(&stalled.znode),
        },
        effects: vec![
            Effect::PendingLeaseAcquired,
            Effect::QueuesAgain { writer: None },
        ],
    });

    let watched = state
        .watched_locks()
        .filter(|lock| lock.directory.path == path);
    let stuck = watched.flat_map(|lock| state.stuck_readers(&lock));
    let writers = stuck.map(|(reader, writer)| LockFix {
        blockage: Blockage::WatchesSuccessor {
            reader: FactPath::from(&reader.path),
            writer: FactPath::from(&writer.path),
        },
        effects: vec![
            Effect::ReaderAcquires {
                reader: state.client(&reader),
            },
            Effect::QueuesAgain {
                writer: Some(state.client(&writer)),
            },
        ],
        path: writer.path,
    });

    let forgotten = forgotten_waiter(state, path);
    let ownerless = holders_without_session(state, path);
    leases
        .chain(writers)
        .chain(forgotten)
        .chain(ownerless)
        .collect()
}

fn forgotten_waiter(state: &ClusterState, path: &ZnodePath) -> Option<LockFix> {
    let (_, stalled) = state
        .blocked_semaphores()
        .find(|(semaphore, _)| *semaphore == path)?;

    Some(LockFix {
        path: stalled.znode.clone(),
        blockage: Blockage::BlockedSemaphore {
            waiter: FactPath::from(&stalled.znode),
        },
        effects: vec![Effect::PendingLeaseAcquired],
    })
}

fn holders_without_session(state: &ClusterState, path: &ZnodePath) -> Vec<LockFix> {
    let holders = state
        .holders_without_session()
        .filter(|(lock, _)| lock == path);
    let fixes = holders.filter_map(|(_, holder)| {
        let contender = LockMember::at(state, &holder.path)?;
        Some(LockFix {
            blockage: Blockage::HolderWithoutSession {
                holder: FactPath::from(&holder.path),
            },
            effects: lock_effects(state, &[&contender], None),
            path: holder.path,
        })
    });

    fixes.collect()
}
