//! Asks the planner which actions are possible at a queue. The fixes of problems and the advice in
//! findings both come from here, so that neither names an action that would be refused.

use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::finding::directories::ListLimitEffect;
use zooscope_protocol::history::problem::Fix;
use zooscope_protocol::{Action, QueueKind, Target, ZnodePath};

use crate::plan::{assess, check_allowed, is_item_away, plan_following, target};
use crate::recognize::catalog::list_bytes;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::state::ClusterState;

/// Returns the fix of this kind for one item of a queue, unless the planner refuses it.
pub(crate) fn item_fix(
    state: &ClusterState,
    path: &ZnodePath,
    item: &ZnodePath,
    kind: FixKind,
) -> Option<Fix> {
    let target = match kind {
        FixKind::DeadLetter => returning_target(state, path, item)?,
        FixKind::GiveBack => target(item.clone(), state.tree.get(item)?),
        FixKind::Release | FixKind::Fix | FixKind::Dismiss | FixKind::Park => return None,
    };

    // No plan can be made while a returning item has no znode, so only its queue is checked.
    let is_possible = |fix: &Fix| {
        fix.action()
            .is_some_and(|action| match is_item_away(state, &action) {
                true => allows_actions(state, path),
                false => plan_following(state, "", &action).is_ok(),
            })
    };

    let plain = Fix {
        kind,
        path: path.clone(),
        target: Some(target),
        force: false,
        count: None,
    };
    let forced = (kind == FixKind::GiveBack).then(|| Fix {
        force: true,
        ..plain.clone()
    });
    std::iter::once(plain).chain(forced).find(is_possible)
}

/// Whether the planner refuses the fix of this kind for an item. An item that merely has no znode
/// at the moment is not immovable.
pub(super) fn is_immovable(
    state: &ClusterState,
    path: &ZnodePath,
    item: &ZnodePath,
    kind: FixKind,
) -> bool {
    match state.tree.get(item) {
        Some(_) => item_fix(state, path, item, kind).is_none(),
        None => !allows_actions(state, path),
    }
}

fn allows_actions(state: &ClusterState, path: &ZnodePath) -> bool {
    let queue = state.queue(path);
    queue.is_some_and(|queue| check_allowed(state, path, queue).is_ok())
}

/// Returns the target for an action on a returning item. While the item has no znode, the action
/// identifies it by its last znode.
fn returning_target(state: &ClusterState, queue: &ZnodePath, item: &ZnodePath) -> Option<Target> {
    if let Some(znode) = state.tree.get(item) {
        return Some(target(item.clone(), znode));
    }

    let items = state.observations.returning_items(queue)?;
    let mut items = items.returning(state.thresholds.returns, state.at);
    let last = items.find(|other| &*other.znode.name == item.name())?;

    Some(Target {
        path: item.clone(),
        czxid: last.znode.czxid,
        version: 0,
        session: None,
    })
}

/// Whether a queue has more items than Java clients can list.
pub(super) fn is_too_long(state: &ClusterState, queue: &DetectedQueue) -> bool {
    let lists = &state.catalog.directories.sizes.lists;
    let mut too_long = lists.at_least(state.thresholds.max_packet_bytes());
    queue.kind != QueueKind::DeadLetter && too_long.any(|(_, path)| *path == queue.items)
}

/// Curator 5.9 was seen to lose items without a lock path. Any Java consumer that deletes an item
/// before it processes it has the same risk.
pub(super) fn list_limit_effect(queue: &DetectedQueue) -> ListLimitEffect {
    if queue.item_kind == MemberKind::KazooEntry {
        ListLimitEffect::Unaffected
    } else if queue.claims.is_some() || queue.recipe.application.is_some() {
        ListLimitEffect::CannotList
    } else {
        ListLimitEffect::MayLoseItems
    }
}

/// Returns the fix that parks the newest items of a queue above the listing limit, unless the
/// planner refuses to move them. It leaves half of the limit free, because producers go on.
pub(crate) fn parking_fix(state: &ClusterState, path: &ZnodePath) -> Option<Fix> {
    /// One of this many children must be movable. The others may be taken, or be no items.
    const MAX_PROBES: usize = 16;

    let queue = state
        .queue(path)
        .filter(|queue| is_too_long(state, queue))?;
    let directory = state.tree.get(&queue.items)?;

    let last_names = directory.child_map().iter().rev().take(MAX_PROBES);
    let mut targets = last_names.filter_map(|(name, _)| {
        Some(target(
            queue.items.child(name).ok()?,
            directory.child(name)?,
        ))
    });
    if !targets
        .any(|target| assess(state, &Action::DeadLetter(DeadLetter { target, to: None })).is_ok())
    {
        return None;
    }

    let bytes = list_bytes(directory);
    let item_bytes = bytes.checked_div(directory.child_count())?.max(1);
    let surplus = bytes.saturating_sub(state.thresholds.max_packet_bytes() / 2);
    let count = round_up(surplus.div_ceil(item_bytes)).min(state.thresholds.job_items);

    Some(Fix {
        kind: FixKind::Park,
        path: path.clone(),
        target: None,
        force: false,
        count: Some(saturating_u32(count).min(queue.depth)),
    })
}

/// Rounds up to two significant digits, so that the fix does not change with each item.
fn round_up(count: usize) -> usize {
    count.next_multiple_of(10_usize.pow(count.max(10).ilog10() - 1))
}
