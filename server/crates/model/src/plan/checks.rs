//! The checks, guards and effects that the plans of different actions share.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::{TargetChange, ZnodeRefusal};
use zooscope_protocol::action::{Effect, ExpectedZnode, Guard};
use zooscope_protocol::fact::{FactPath, NameSources};
use zooscope_protocol::{Refusal, SessionId, Stat, Target, ZnodePath};

use super::left_out::check_mirrored;
use crate::recognize::recipes::DetectedRecipe;
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::Znode;

/// Returns the target's znode, or refuses if it has changed since the operator saw it.
pub(super) fn current_znode<'a>(
    state: &'a ClusterState,
    target: &Target,
) -> Result<&'a Znode, Refusal> {
    let znode = existing_znode(state, &target.path)?;
    check_readable(&target.path, znode)?;
    check_unchanged(target, znode)?;
    Ok(znode)
}

pub(super) fn existing_znode<'a>(
    state: &'a ClusterState,
    path: &ZnodePath,
) -> Result<&'a Znode, Refusal> {
    check_mirrored(state, path)?;

    let znode = state.tree.get(path);
    znode.ok_or_else(|| ZnodeRefusal::TargetDeleted { path: path.into() }.into())
}

pub(super) fn check_unchanged(target: &Target, znode: &Znode) -> Result<(), Refusal> {
    let stat = znode.stat();
    let had_stat = target.version != Stat::UNKNOWN_VERSION;

    let change = if stat.is_known() != had_stat {
        TargetChange::Access
    } else if stat.czxid != target.czxid {
        TargetChange::Recreated
    } else if stat.owner() != target.session {
        TargetChange::Owner
    } else if stat.version != target.version {
        TargetChange::Data
    } else {
        return Ok(());
    };

    let path = FactPath::from(&target.path);
    Err(ZnodeRefusal::TargetChanged { path, change }.into())
}

/// Refuses a znode that the console may not read, because the executor must read each znode to
/// verify that it is still the planned one.
pub(super) fn check_readable(path: &ZnodePath, znode: &Znode) -> Result<(), Refusal> {
    if znode.readable() {
        return Ok(());
    }
    Err(ZnodeRefusal::TargetUnreadable { path: path.into() }.into())
}

/// Refuses a recipe that forbids actions.
pub(super) fn check_unprotected(recipe: &DetectedRecipe) -> Result<(), Refusal> {
    match recipe.protection() {
        Some(protection) => Err(ZnodeRefusal::ProtectedRecipe { protection }.into()),
        None => Ok(()),
    }
}

/// Refuses a lock or queue whose actions a declaration has switched off. Also refuses one that may
/// belong to an application whose identifying znodes the mirror leaves out.
pub(super) fn check_actions_on(state: &ClusterState, path: &ZnodePath) -> Result<(), Refusal> {
    if let Some(protection) = state.declarations().actions_off(path) {
        return Err(ZnodeRefusal::ActionsOff { protection }.into());
    }

    match state.possible_protection(path) {
        Some(protection) => Err(ZnodeRefusal::ProtectedRecipe { protection }.into()),
        None => Ok(()),
    }
}

/// Describes a znode in its present version as the target of an action.
pub fn target(path: ZnodePath, znode: &Znode) -> Target {
    let stat = znode.stat();
    Target {
        path,
        czxid: stat.czxid,
        version: stat.version,
        session: stat.owner(),
    }
}

pub(super) fn expected_znode(path: &ZnodePath, znode: &Znode) -> ExpectedZnode {
    let Target {
        path,
        czxid,
        version,
        session,
    } = target(path.clone(), znode);

    ExpectedZnode {
        path,
        czxid,
        version,
        session,
        created: znode.stat().ctime,
        identity: None,
        name_sources: NameSources::default(),
    }
}

/// Returns the guards that every plan for a single znode has.
pub(super) fn identity_guards(target: &Target) -> Vec<Guard> {
    vec![
        Guard::SameCzxid {
            czxid: target.czxid,
        },
        Guard::SameOwner {
            session: target.session,
        },
        Guard::SameVersion {
            version: target.version,
        },
    ]
}

/// The sessions that are notified of a change, as far as the servers have reported their watches.
pub(super) fn watchers_effect(
    state: &ClusterState,
    is_changed: impl Fn(&ZnodePath) -> bool,
) -> Option<Effect> {
    let reported = state
        .session_report
        .watches
        .values()
        .flat_map(|watches| &watches.by_path);
    let watchers: BTreeSet<&SessionId> = reported
        .filter(|(path, _)| is_changed(path))
        .flat_map(|(_, sessions)| sessions)
        .collect();

    let count = saturating_u32(watchers.len());
    (count > 0).then_some(Effect::WatchersNotified { count })
}

/// Returns the size of a znode's data in bytes.
pub(super) fn data_size(znode: &Znode) -> u32 {
    u32::try_from(znode.stat().data_length).unwrap_or(0)
}
