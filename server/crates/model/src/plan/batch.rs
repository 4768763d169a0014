//! Several actions on items in one transaction. Each is planned separately, and their steps are
//! combined.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::BatchRefusal;
use zooscope_protocol::action::{
    Batch, ComparedVersion, Confirmation, Effect, Guard, Prompt, QueueEnd, TailPosition,
};
use zooscope_protocol::fact::Fact as _;
use zooscope_protocol::{Action, Refusal, Step, ZnodePath};

use super::draft::Draft;
use crate::saturating_u32;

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

fn combine(
    actions: &[Action],
    plan: impl Fn(&Action) -> Result<Draft, Refusal>,
) -> Result<Draft, Refusal> {
    let first = actions.first().ok_or(BatchRefusal::EmptyBatch)?;
    let confirm = Confirmation::by_count(Prompt::ItemCount, actions.len());

    let mut draft = Draft::new(ZnodePath::root(), confirm);
    let compared = ComparedVersion::Data;
    draft.guards.push(Guard::EachZnodeUnchanged { compared });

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
        // The scope of the batch starts as that of the first action, and widens to the common
        // ancestor of all scopes.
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

        // Of the single actions' effects, only the changes of priority or time are kept, each once.
        for mut effect in plan.effects {
            // In a batch, the new positions of the items depend on each other, so they are not
            // reported.
            if let Effect::ItemMovedToTail {
                position: TailPosition::NewPriority { ahead, others, .. },
            } = &mut effect
            {
                (*ahead, *others) = (None, 0);
            }
            if changes_priority_or_time(&effect) && !draft.effects.contains(&effect) {
                draft.effects.push(effect);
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

    let count = saturating_u32(actions.len());
    draft.effects.push(Effect::AtomicBatch { count });
    Ok(draft)
}

fn changes_priority_or_time(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::ItemMovedToTail {
            position: TailPosition::NewPriority { .. } | TailPosition::NewTime { .. }
        }
    )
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
