//! Several actions on items in one transaction. Each is planned separately, and their steps are combined.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::BatchRefusal;
use zooscope_protocol::action::{
    Batch, ComparedVersion, Confirmation, Effect, Guard, Prompt, QueueEnd,
};
use zooscope_protocol::fact::Fact as _;
use zooscope_protocol::{Action, Plan, Refusal, Step, ZnodePath};

use super::draft::Draft;
use super::{set_acl, subtree};
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) fn batch(
    actions: &[Action],
    plan: impl Fn(&Action) -> Result<Draft, Refusal>,
) -> Result<Draft, Refusal> {
    if actions.len() > Batch::MAX_ACTIONS {
        return Err(BatchRefusal::BatchTooLong.into());
    }
    actions.iter().try_for_each(check_action)?;
    combine(actions, plan)
}

/// Plans one batch of a subtree that `deletable_tree` or `acl_tree` has checked. A batch sets ACLs, or deletes children before their
/// parents.
///
/// # Errors
/// If the action is not a batch of deletions or ACL changes, or one of them is refused.
pub fn plan_tree_part(state: &ClusterState, salt: &str, action: &Action) -> Result<Plan, Refusal> {
    let Action::Batch(batch) = action else {
        return Err(BatchRefusal::NotSubtreeBatch.into());
    };

    let draft = combine(&batch.actions, |action| match action {
        Action::Delete(target) => subtree::delete_part(state, target),
        Action::SetAcl(action) => set_acl::set_acl_part(state, action),
        _ => Err(BatchRefusal::NotSubtreeBatch.into()),
    })?;
    Ok(draft.finish(salt, action))
}

fn combine(
    actions: &[Action],
    plan: impl Fn(&Action) -> Result<Draft, Refusal>,
) -> Result<Draft, Refusal> {
    let first = actions.first().ok_or(BatchRefusal::EmptyBatch)?;
    let confirm = Confirmation::by_count(Prompt::ItemCount, actions.len());

    // ZooKeeper has no transactions for ACLs.
    let is_transaction = !matches!(first, Action::SetAcl(_));
    let compared = if is_transaction {
        ComparedVersion::Data
    } else {
        ComparedVersion::Acl
    };

    let mut draft = Draft::new(ZnodePath::root(), confirm);
    draft.guards.push(Guard::EachAsSeen { compared });
    let mut known = BTreeSet::new();
    for action in actions {
        if action.kind() != first.kind() {
            return Err(BatchRefusal::MixedBatch.into());
        }
        if action
            .target()
            .is_none_or(|target| !known.insert(target.path.clone()))
        {
            return Err(BatchRefusal::BatchRepeatsZnode.into());
        }

        let plan = plan(action)?;
        if draft.identities.is_empty() {
            draft.scope = plan.scope.clone();
        }
        while !plan.scope.is_within(&draft.scope) {
            draft.scope = draft.scope.parent().unwrap_or_default();
        }

        for step in plan.steps {
            let is_known =
                matches!(step, Step::CreateDirectory { .. }) && draft.steps.contains(&step);
            if !is_known {
                draft.steps.push(step);
            }
        }

        draft.identities.extend(plan.identities);
        for warning in plan.warnings {
            if !draft
                .warnings
                .iter()
                .any(|known| known.code() == warning.code())
            {
                draft.warnings.push(warning);
            }
        }
    }

    if is_transaction {
        let count = saturating_u32(actions.len());
        draft.effects.push(Effect::AllOrNone { count });
    }

    Ok(draft)
}

fn check_action(action: &Action) -> Result<(), Refusal> {
    match action {
        Action::Requeue(requeue) if requeue.to == QueueEnd::Head => {
            Err(BatchRefusal::BatchToHead.into())
        }
        Action::Requeue(_)
        | Action::GiveBack(_)
        | Action::DeadLetter(_)
        | Action::Replay(_)
        | Action::Delete(_) => Ok(()),
        _ => Err(BatchRefusal::NotBatchable.into()),
    }
}
