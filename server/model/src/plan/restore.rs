//! Undoing an action: deleted znodes are created again, and replaced data or ACLs are written back. Contenders of a lock are never restored:
//! another one may hold the lock by now.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{Effect, ExcludedZnode, Guard, Protection, SetAcl, Warning};
use zooscope_protocol::fact::{FactPath, Verbatim};
use zooscope_protocol::{
    AclEntry, Action, Confidence, Plan, QueueKind, Refusal, Stat, Step, Target, ZnodePath, Zxid,
};

use super::checks::data_size;
use super::draft::Draft;
use super::items::queue_with_items;
use super::protection::{check_change, enclosing_lock};
use super::set_acl::{access_warning, effects, set_acl_part};
use super::znodes::replace_data;
use crate::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::state::ClusterState;

/// The metadata of a znode before an action changed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedZnode {
    pub path: ZnodePath,
    pub czxid: Zxid,
    /// The `version` of its stat, which counts changes of its data.
    pub version: i32,
    /// The hash of its data, in hexadecimal.
    pub sha256: String,
    /// The length of its data.
    pub size: u32,
    /// The `aversion` of its stat, which counts changes of its ACL.
    pub acl_version: i32,
    pub acl: Vec<AclEntry>,
}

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
///
/// # Errors
/// If `saved` is empty, or the current tree does not allow the restoration.
pub fn plan_restore(
    state: &ClusterState,
    salt: &str,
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
        Restoration::SetAcl => set_acls(state, first, &saved),
        Restoration::Recreate => recreate(state, first, &saved),
    };
    Ok(draft?.finish(salt, action))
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

/// Writes old ACLs back. The execution skips those that have changed again, because their versions differ. As for deleted znodes, locks and
/// other systems do not prevent this.
fn set_acls(
    state: &ClusterState,
    first: &SavedZnode,
    saved: &[&SavedZnode],
) -> Result<Draft, Refusal> {
    let mut draft = Draft {
        guards: vec![Guard::SameAcls],
        warnings: saved
            .iter()
            .find_map(|znode| access_warning(&znode.acl))
            .into_iter()
            .collect(),
        effects: match saved {
            [znode] => effects(&znode.acl),
            znodes => vec![Effect::AclsRestored {
                count: saturating_u32(znodes.len()),
            }],
        },
        ..Draft::for_znode(&first.path)
    };

    for SavedZnode {
        path,
        czxid,
        version,
        acl_version,
        acl,
        ..
    } in saved
    {
        let target = Target {
            path: path.clone(),
            czxid: *czxid,
            version: *version,
            session: None,
        };
        let action = SetAcl {
            target,
            acl_version: acl_version.wrapping_add(1),
            acl: acl.clone(),
        };

        match set_acl_part(state, &action) {
            Ok(part) => {
                draft.steps.extend(part.steps);
                draft.identities.extend(part.identities);
            }
            Err(refusal) => draft.excluded.push(ExcludedZnode {
                path: path.clone(),
                refusal,
            }),
        }
    }

    match draft.excluded.first() {
        Some(excluded) if draft.steps.is_empty() => Err(excluded.refusal.clone()),
        _ => Ok(draft),
    }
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
