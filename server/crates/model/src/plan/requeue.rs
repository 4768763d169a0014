//! Requeues an item: one transaction replaces it with a copy at the tail or the head.
//!
//! If the queue's consumers use claims, the transaction creates and deletes the claim, so it fails
//! if a consumer has the item. The new name keeps the item's priority, due time or id unless the
//! operator requests another one. The name never grows longer (CURATOR-56).

use zooscope_protocol::action::refusal::ItemRefusal;
use zooscope_protocol::action::{Due, Effect, Guard, QueueEnd, Requeue, TailPosition, Warning};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{QueueKind, Refusal, Step};

use super::draft::Draft;
use super::item_name::{self, NewName};
use super::items::{QueuedItem, TakenPolicy};
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) fn requeue(
    state: &ClusterState,
    requeue: &Requeue,
    taken: TakenPolicy,
) -> Result<Draft, Refusal> {
    let target = &requeue.target;
    let item = QueuedItem::of(state, target)?;
    item.check_movable()?;
    item.check_not_taken(taken)?;

    let (name, changes) = match requeue.to {
        QueueEnd::Tail => {
            let prefix =
                item_name::tail_prefix(&item, requeue.priority, requeue.not_before, state.at)?;
            (NewName::Numbered(prefix), None)
        }
        QueueEnd::Head if requeue.priority.is_some() || requeue.not_before.is_some() => {
            return Err(ItemRefusal::HeadWithOptions.into());
        }
        QueueEnd::Head => item_name::head_name(&item)?,
    };

    let mut draft = item.draft(target)?;
    let mut warnings = vec![Warning::AgeResets];
    match name {
        NewName::Numbered(prefix) => draft.steps.push(Step::Move {
            from: target.path.clone(),
            prefix,
        }),
        NewName::Free(path) => {
            if state.tree.get(&path).is_some() {
                return Err(ItemRefusal::HeadNameExists { path: path.into() }.into());
            }

            draft.steps.extend(item.try_lock_step(path.name())?);
            draft.guards.push(Guard::NameIsFree {
                path: FactPath::from(&path),
            });
            warnings.push(Warning::SequenceNumberReused);

            draft.steps.push(Step::Rename {
                from: target.path.clone(),
                path,
            });
        }
    }

    warnings.extend(draft.warnings);
    warnings.extend(changes);
    let effects = vec![new_position(&item, requeue), item.data_and_acl_kept()];
    Ok(Draft {
        warnings,
        effects,
        ..draft
    })
}

/// Adds to a new priority how many items are ahead of it. This scans the queue, and the positions
/// in a batch depend on each other, so only the plan of a single item has the count.
pub(super) fn add_items_ahead(
    state: &ClusterState,
    requeue: &Requeue,
    draft: &mut Draft,
) -> Result<(), Refusal> {
    if let Some(Effect::ItemMovedToTail {
        position:
            TailPosition::NewPriority {
                priority,
                ahead,
                others,
            },
    }) = draft.effects.first_mut()
    {
        let QueuedItem { items, item, .. } = QueuedItem::of(state, &requeue.target)?;
        *ahead = items
            .count_up_to_priority(*priority, &item.name)
            .map(saturating_u32);
        *others = saturating_u32(items.len().saturating_sub(1));
    }

    Ok(())
}

fn new_position(item: &QueuedItem<'_>, requeue: &Requeue) -> Effect {
    if requeue.to == QueueEnd::Head {
        return Effect::ItemMovedToHead;
    }

    let time = requeue.not_before.and_then(Due::time);
    let others = saturating_u32(item.items.len().saturating_sub(1));
    let position = match (requeue.priority, time, item.queue.kind) {
        (Some(priority), ..) => TailPosition::NewPriority {
            priority,
            ahead: None,
            others: 0,
        },
        (_, Some(time), _) => TailPosition::NewTime { time },
        _ if others == 0 => TailPosition::OnlyItem,
        (.., QueueKind::Priority) => TailPosition::SamePriority,
        (.., QueueKind::Locking) if item.item.priority.is_some() => TailPosition::SamePriority,
        (.., QueueKind::Delay) => TailPosition::SameTime,
        _ => TailPosition::Behind { others },
    };

    Effect::ItemMovedToTail { position }
}
