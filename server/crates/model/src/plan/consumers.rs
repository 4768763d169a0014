//! How running consumers react to a change of their queue. Seen with kazoo 2.11 and Curator 5.9.

use zooscope_protocol::action::{ConsumerLibrary, Warning};
use zooscope_protocol::{QueueKind, Step, ZnodePath};

use super::items::queue_with_items;
use super::protection::recipe_directory;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::DetectedQueue;
use crate::state::ClusterState;
use crate::tree::Znode;

/// Returns the library whose consumers read a queue. `None` if the reaction of the consumers is not
/// described here, as for Curator's `SimpleDistributedQueue`, whose consumers keep no state.
pub(super) fn library(queue: &DetectedQueue) -> Option<ConsumerLibrary> {
    match queue.item_kind {
        MemberKind::KazooEntry => Some(ConsumerLibrary::Kazoo),
        MemberKind::CuratorItem => Some(ConsumerLibrary::Curator),
        _ => None,
    }
}

/// Warns if a step puts an item ahead of others that a consumer may already have listed.
pub(super) fn order_warning(state: &ClusterState, steps: &[Step]) -> Option<Warning> {
    steps.iter().find_map(|step| match step {
        Step::Move { prefix, .. } | Step::Create { prefix, .. } => {
            overtaking_warning(state, prefix)
        }
        _ => None,
    })
}

/// Warns if a new item with this name prefix would sort before an existing item, in a queue whose
/// consumers work through a list that they have read earlier.
fn overtaking_warning(state: &ClusterState, prefix: &ZnodePath) -> Option<Warning> {
    let (_, queue) = queue_with_items(state, &prefix.parent()?)?;
    let may_miss_it = match library(queue)? {
        // A `LockingQueue` is not affected, because it lists the children again for each item.
        ConsumerLibrary::Kazoo => !queue.recipe.names.contains(&"kazoo.LockingQueue"),
        // In Curator's other kinds of queue, a new item always goes to the end.
        ConsumerLibrary::Curator => matches!(queue.kind, QueueKind::Priority | QueueKind::Delay),
    };

    let items = state.items(queue)?;
    // The new item's number is not known yet, so the highest possible one is assumed. Any item
    // after that name is overtaken.
    let last_name = format!("{}{}", prefix.name(), i32::MAX);
    let (next, _) = state
        .tree
        .get(&queue.items)?
        .children_after(&last_name)
        .next()?;
    (may_miss_it && items.item(next).is_some()).then_some(Warning::TakenLate)
}

/// Returns one warning for each library whose queues would lose a directory if this subtree were
/// deleted. The first entry of `znodes` must be the top of the subtree.
pub(super) fn deletion_warnings(
    state: &ClusterState,
    znodes: &[(ZnodePath, &Znode)],
) -> Vec<Warning> {
    // `outer` is a queue whose directory of items or claims is the top of the subtree. `inner` are
    // the queues inside the subtree.
    let outer = znodes.first().and_then(|(top, _)| {
        let (_, path) = recipe_directory(state, top)?;
        let queue = state.queue(&path)?;
        (queue.items == *top || queue.claims.as_ref() == Some(top)).then_some(queue)
    });
    let inner = znodes.iter().filter_map(|(path, _)| state.queue(path));

    let mut warnings = Vec::new();
    for library in inner.chain(outer).filter_map(library) {
        let warning = Warning::ConsumersStop { library };
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    warnings
}
