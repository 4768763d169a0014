//! Several actions on items in one transaction. Each is planned separately, and their steps are
//! combined.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::BatchRefusal;
use zooscope_protocol::action::{
    ComparedVersion, Confirmation, Effect, Guard, Prompt, QueueEnd, SetData, TailPosition, Warning,
};
use zooscope_protocol::fact::Fact as _;
use zooscope_protocol::{Action, Refusal, Step, ZnodePath};

use super::checks::data_size;
use super::draft::Draft;
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) fn batch(
    actions: &[Action],
    plan: impl Fn(&Action) -> Result<Draft, Refusal>,
) -> Result<Draft, Refusal> {
    actions.iter().try_for_each(check_action)?;

    let first = actions.first().ok_or(BatchRefusal::EmptyBatch)?;
    let confirm = Confirmation::by_count(Prompt::ItemCount, actions.len());

    let mut draft = Draft::new(ZnodePath::root(), confirm);
    let compared = ComparedVersion::Data;
    draft.guards.push(Guard::EachZnodeUnchanged { compared });

    let mut known = BTreeSet::new();
    let mut directories = BTreeSet::new();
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
            let is_new = match &step {
                Step::CreateDirectory { path, .. } => directories.insert(path.clone()),
                _ => true,
            };
            if is_new {
                draft.steps.push(step);
            }
        }

        // Of the single actions' effects, only the changes of priority or time are kept, each once.
        for effect in plan.effects {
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

/// Warns if a server with the default `jute.maxbuffer` may refuse the transaction. Such a server
/// closes the connection without an answer.
pub(super) fn size_warning(state: &ClusterState, steps: &[Step]) -> Option<Warning> {
    /// An estimate for the paths and the ACL of a step.
    const STEP_BYTES: usize = 256;
    /// An estimate for the origin of a dead letter, whose reason is not known yet.
    const ORIGIN_BYTES: usize = 1_024;

    let data_sizes = steps.iter().map(|step| match step {
        Step::Move { from, .. } | Step::Rename { from, .. } => {
            state.tree.get(from).map_or(0, data_size) as usize
        }
        Step::CreateOrigin { .. } => ORIGIN_BYTES,
        _ => 0,
    });
    let size = data_sizes.sum::<usize>() + steps.len() * STEP_BYTES;

    (size > SetData::DEFAULT_MAX_DATA).then(|| Warning::LargeBatch {
        size: saturating_u32(size),
    })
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
