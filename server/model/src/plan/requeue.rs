//! Requeues an item: one transaction replaces it with a copy at the tail or the head.
//!
//! If consumers claim items, the transaction creates and deletes the claim, so it fails if a consumer has the item. The
//! name keeps its priority, time or id unless another one is requested, and never grows (CURATOR-56).

use zooscope_protocol::action::{QueueEnd, Requeue};
use zooscope_protocol::{PlanMessage, QueueKind, Refusal, RefusalCode, Step};

use super::item_name::{self, NewName};
use super::items::{QueuedItem, TakenPolicy};
use super::{Draft, age_resets, bad_request, same_content};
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
            let detail = "if `to` is `head`, the item gets the priority or time that it needs; omit `priority` and `not_before`";
            return Err(bad_request(detail));
        }
        QueueEnd::Head => item_name::head_name(&item)?,
    };

    let mut draft = item.draft(target)?;
    let mut warnings = vec![age_resets()];
    match name {
        NewName::Numbered(prefix) => draft.steps.push(Step::Move {
            from: target.path.clone(),
            prefix,
        }),
        NewName::Free(path) => {
            if state.tree.get(&path).is_some() {
                let detail = format!(
                    "`{path}` already exists, and no other name comes before the first item"
                );
                return Err(Refusal::new(RefusalCode::Exists, detail));
            }

            draft.steps.extend(item.try_lock_step(path.name())?);
            draft.guards.push(PlanMessage::new(
                "name_is_free",
                format!("`{path}` does not exist."),
            ));
            warnings.push(PlanMessage::new(
                "number_again",
                "The new name has a lower number than ZooKeeper would assign, so an earlier item may have had the same name.",
            ));

            draft.steps.push(Step::Rename {
                from: target.path.clone(),
                path,
            });
        }
    }

    warnings.extend(draft.warnings);
    warnings.extend(changes);
    let effects = vec![new_position(&item, requeue), same_content(item.item.size)];
    Ok(Draft {
        warnings,
        effects,
        ..draft
    })
}

fn new_position(item: &QueuedItem<'_>, requeue: &Requeue) -> PlanMessage {
    if requeue.to == QueueEnd::Head {
        return PlanMessage::new("goes_to_head", "The item becomes the first one.");
    }

    let time = requeue.not_before.and_then(|due| due.time());
    let sentence = match (
        requeue.priority,
        time,
        item.queue.kind,
        item.items.len().saturating_sub(1),
    ) {
        (Some(priority), ..) => {
            format!("The item gets priority {priority} and becomes the last one with it.")
        }
        (_, Some(time), ..) => {
            format!("Consumers take the item from {time} on, after others with the same time.")
        }
        (.., 0) => "The item remains the only one, with a new number.".to_owned(),
        (_, _, QueueKind::Priority, _) => {
            "The item becomes the last one with its priority.".to_owned()
        }
        (_, _, QueueKind::Delay, _) => {
            "The item keeps its time and is taken after others with the same time.".to_owned()
        }
        (.., 1) => "The item goes to the tail, behind 1 other.".to_owned(),
        (.., others) => format!("The item goes to the tail, behind {others} others."),
    };
    PlanMessage::new("goes_to_tail", sentence)
}
