//! Undoing an action: deleted znodes are created again, and replaced data or ACLs are written back. Contenders of a lock are never restored:
//! another one may hold the lock by now.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{Effect, Guard, Protection, Warning};
use zooscope_protocol::fact::{FactPath, Verbatim};
use zooscope_protocol::{Action, Confidence, Plan, QueueKind, Refusal, Stat, Step, ZnodePath};

use super::items::queue_with_items;
use super::protection::check_change;
use super::znodes::replace_data;
use super::{Draft, SavedZnode, data_size, set_acl};
use crate::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::state::ClusterState;

/// How an action is undone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restoration {
    /// Create the deleted znodes again.
    Recreate,
    /// Write the old data back.
    SetData,
    /// Write the old ACL back.
    SetAcl,
}

impl Restoration {
    /// How to undo this plan.
    pub fn of(plan: &Plan) -> Self {
        let restoration = |step: &Step| match step {
            Step::SetData { .. } => Some(Self::SetData),
            Step::SetAcl { .. } => Some(Self::SetAcl),
            _ => None,
        };

        plan.steps
            .iter()
            .find_map(restoration)
            .unwrap_or(Self::Recreate)
    }
}

/// Plans to undo an action, with the znodes that were saved before it.
pub fn plan_restore(
    state: &ClusterState,
    cluster: &str,
    action: &Action,
    restoration: Restoration,
    saved: &[SavedZnode],
) -> Result<Plan, Refusal> {
    let mut saved: Vec<&SavedZnode> = saved.iter().collect();
    // Parents come first.
    saved.sort_by(|a, b| a.path.cmp(&b.path));

    let first = saved.first().ok_or(ZnodeRefusal::NoSavedZnodes)?;
    let draft = match restoration {
        Restoration::SetData => set_data(state, first),
        Restoration::SetAcl => set_acl::restore(state, first, &saved),
        Restoration::Recreate => recreate(state, first, &saved),
    };
    Ok(draft?.finish(cluster, action))
}

fn set_data(state: &ClusterState, saved: &SavedZnode) -> Result<Draft, Refusal> {
    let SavedZnode {
        path,
        czxid,
        version,
        sha256,
        size,
        ..
    } = saved;
    let is_unchanged =
        |stat: &Stat| stat.czxid == *czxid && stat.version == version.wrapping_add(1);

    let znode = state
        .tree
        .get(path)
        .filter(|znode| is_unchanged(znode.stat()))
        .ok_or_else(|| ZnodeRefusal::EditedAgain { path: path.into() })?;

    let effect = Effect::DataRestored {
        current_size: data_size(znode),
        restored_size: *size,
    };
    Ok(Draft {
        warnings: check_change(state, path)?,
        effects: vec![effect],
        ..replace_data(path, znode, sha256.clone(), *size)
    })
}

fn recreate(
    state: &ClusterState,
    first: &SavedZnode,
    deleted: &[&SavedZnode],
) -> Result<Draft, Refusal> {
    let mut steps = Vec::new();
    let mut restored = BTreeSet::new();
    let mut scope = first.path.parent().unwrap_or_default();
    let mut warnings = Vec::new();
    for znode in deleted {
        if state.tree.get(&znode.path).is_some() {
            return Err(ZnodeRefusal::NameReused {
                path: FactPath::from(&znode.path),
            }
            .into());
        }

        let parent = znode.path.parent().unwrap_or_default();
        if !restored.contains(&parent) {
            if state.tree.get(&parent).is_none() {
                return Err(ZnodeRefusal::ParentDeleted {
                    parent: parent.into(),
                }
                .into());
            }

            if let Some((path, queue)) = queue_of_deleted(state, &parent)? {
                if let Some(claims) = &queue.claims
                    && let Ok(path) = claims.child(znode.path.name())
                {
                    steps.push(Step::TryLock { path });
                }
                warnings = queue_warnings(&path, queue);
                scope = path;
            }
        }

        steps.push(Step::Recreate {
            path: znode.path.clone(),
            sha256: znode.sha256.clone(),
            size: znode.size,
        });
        restored.insert(&znode.path);
    }

    let count = saturating_u32(deleted.len());

    Ok(Draft {
        scope,
        steps,
        guards: vec![Guard::NamesAreFree],
        warnings,
        effects: vec![Effect::IsRestored { count }, Effect::NewLife],
        ..Draft::for_znode(&first.path)
    })
}

/// The queue to which a deleted znode belonged. Refuses one that belonged to a lock.
fn queue_of_deleted<'a>(
    state: &'a ClusterState,
    directory: &ZnodePath,
) -> Result<Option<(ZnodePath, &'a DetectedQueue)>, Refusal> {
    if let Some(path) = enclosing_lock(state, directory) {
        return Err(ZnodeRefusal::WasInsideLock { lock: path.into() }.into());
    }
    Ok(queue_with_items(state, directory))
}

/// The lock at this directory or its parent. Deleted children of such a directory are never restored.
pub(super) fn enclosing_lock(state: &ClusterState, directory: &ZnodePath) -> Option<ZnodePath> {
    [Some(directory.clone()), directory.parent()]
        .into_iter()
        .flatten()
        .find(|path| state.lock(path).is_some())
}

fn queue_warnings(path: &ZnodePath, queue: &DetectedQueue) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let Some(description) = queue.recipe.protection {
        let description = Verbatim::new(description);
        let protection = Protection::OtherSystem { description };
        warnings.push(Warning::Protection { protection });
    } else if queue.recipe.confidence == Confidence::Likely {
        let protection = Protection::LikelyQueue { queue: path.into() };
        warnings.push(Warning::Protection { protection });
    }

    if queue.kind != QueueKind::DeadLetter {
        warnings.push(Warning::IsConsumed { restored: true });
    }
    warnings
}
