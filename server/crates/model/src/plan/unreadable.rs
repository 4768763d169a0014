//! Deleting a znode that the console may not read. ZooKeeper allows that, because only the parent's
//! ACL decides a deletion.

use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{Effect, Guard, IrreversibleChange, Warning};
use zooscope_protocol::{Refusal, Step, Target, ZnodePath};

use super::checks::{check_unchanged, existing_znode, expected_znode, identity_guards};
use super::draft::Draft;
use super::protection::{check_change, check_reserved, possible_owner};
use super::subtree::ephemerals_warning;
use crate::state::ClusterState;

pub(super) fn delete(state: &ClusterState, target: &Target) -> Result<Draft, Refusal> {
    let path = &target.path;
    let znode = existing_znode(state, path)?;
    let stat = znode.stat();

    let risks = check_deletable(state, path)?;
    if stat.num_children > 0 || znode.child_count() > 0 {
        return Err(ZnodeRefusal::UnreadableHasChildren { path: path.into() }.into());
    }
    check_unchanged(target, znode)?;

    let (version, mut guards) = if stat.is_known() {
        (stat.version, identity_guards(target))
    } else {
        let parent = path.parent().unwrap_or_default().into();
        (Step::ANY_VERSION, vec![Guard::NoSiblingDeleted { parent }])
    };
    guards.extend([Guard::StillUnreadable, Guard::NoChildren]);

    let change = IrreversibleChange::Unreadable;
    let mut warnings = vec![Warning::NoUndo { change }];
    warnings.extend((!stat.is_known()).then_some(Warning::StatWithheld));
    warnings.extend(ephemerals_warning(&[(path.clone(), znode)]));
    warnings.extend(risks);

    Ok(Draft {
        steps: vec![Step::Delete {
            path: path.clone(),
            version,
        }],
        guards,
        warnings,
        effects: vec![Effect::UnreadableDeleted],
        identities: vec![expected_znode(path, znode)],
        ..Draft::for_znode(path)
    })
}

/// Like [`check_change`], but a protected znode is always refused, whatever the policy allows.
fn check_deletable(state: &ClusterState, path: &ZnodePath) -> Result<Vec<Warning>, Refusal> {
    check_reserved(path)?;
    if let Some(owner) = possible_owner(state, path) {
        let path = path.into();
        return Err(ZnodeRefusal::UnreadableMember { path, owner }.into());
    }

    let warnings = check_change(state, path)?;
    for warning in &warnings {
        if let Warning::Protection { protection } = warning {
            return Err(ZnodeRefusal::UnreadableProtected {
                path: path.into(),
                protection: protection.clone(),
            }
            .into());
        }
    }

    Ok(warnings)
}
