//! Actions on an item that keeps coming back. Its znode changes every few seconds, so the action
//! recognises the item by its data. It may be planned while a consumer has the item, and is then
//! executed as soon as the item is free.

use zooscope_protocol::action::refusal::ItemRefusal;
use zooscope_protocol::action::{DeadLetter, Requeue};
use zooscope_protocol::{Action, Refusal, Target};

use super::checks::target;
use super::items::queue_with_items;
use crate::state::ClusterState;

pub(super) struct FollowedAction {
    /// The action, with the item's present znode as its target.
    pub(super) action: Action,
    /// Whether the item may have another znode when the action is executed.
    pub(super) by_data: bool,
}

/// If an action is about an item that keeps coming back, retargets it at the item's present znode.
/// Refuses while the item has no znode.
pub(super) fn follow(
    state: &ClusterState,
    action: &Action,
) -> Result<Option<FollowedAction>, Refusal> {
    let Some(old) = followed_target(action) else {
        return Ok(None);
    };
    let Some(item) = state.returning_item(&old.path, old.czxid) else {
        return Ok(None);
    };
    // An item that is not recognised by its data is followed only under its present name, so the
    // action keeps its target.
    let Some(data) = &item.data else {
        return Ok(Some(FollowedAction {
            action: action.clone(),
            by_data: false,
        }));
    };

    // If the data was changed after the item was created, it no longer identifies the item.
    if old.version != 0 {
        return Ok(None);
    }
    if item.away_since.is_some() {
        return Err(ItemRefusal::PoisonItemTaken.into());
    }

    let path = old
        .path
        .parent()
        .and_then(|directory| directory.child(&item.znode.name).ok());
    let Some((path, znode)) = path.and_then(|path| Some((path.clone(), state.tree.get(&path)?)))
    else {
        return Ok(None);
    };
    // The mirror truncates long data, so different items may look the same.
    if !znode.has_whole_data() || znode.data() != &**data || znode.stat().czxid != item.znode.czxid
    {
        return Ok(None);
    }

    let action = if znode.stat().czxid == old.czxid {
        action.clone()
    } else {
        with_target(action, target(path, znode))
    };

    Ok(Some(FollowedAction {
        action,
        by_data: true,
    }))
}

/// Whether the action's returning item currently has no znode.
pub fn is_item_away(state: &ClusterState, action: &Action) -> bool {
    let item =
        followed_target(action).and_then(|target| state.returning_item(&target.path, target.czxid));
    item.is_some_and(|item| item.away_since.is_some())
}

/// Whether no consumer has claimed the returning item that an action is about. `None` if the action
/// is not about such an item.
pub fn is_item_free(state: &ClusterState, action: &Action) -> Option<bool> {
    let target = followed_target(action)?;
    let item = state.returning_item(&target.path, target.czxid)?;
    let (_, queue) = queue_with_items(state, &target.path.parent()?)?;
    let claim = state
        .items(queue)
        .and_then(|items| items.claim(&item.znode.name));
    Some(item.away_since.is_none() && claim.is_none())
}

fn followed_target(action: &Action) -> Option<&Target> {
    match action {
        Action::Requeue(_) | Action::DeadLetter(_) | Action::Delete(_) => action.target(),
        _ => None,
    }
}

fn with_target(action: &Action, target: Target) -> Action {
    match action {
        Action::Requeue(requeue) => Action::Requeue(Requeue {
            target,
            ..requeue.clone()
        }),
        Action::DeadLetter(letter) => Action::DeadLetter(DeadLetter {
            target,
            ..letter.clone()
        }),
        Action::Delete(_) => Action::Delete(target),
        other => other.clone(),
    }
}
