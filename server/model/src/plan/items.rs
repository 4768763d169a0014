//! The checks that all actions on queue items share.

use zooscope_protocol::action::refusal::PlanRefusal;
use zooscope_protocol::action::{Confirmation, Effect, Guard, Prompt, Warning};
use zooscope_protocol::{
    Confidence, Item, QueueKind, Refusal, RefusalCode, Step, Target, ZnodePath,
};

use super::{Draft, current_znode, expected_znode, identity_guards, not_allowed};
use crate::queue_items::QueueItems;
use crate::recipes::DetectedQueue;
use crate::state::ClusterState;
use crate::tree::Znode;

/// The handling of an item that a consumer has taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TakenPolicy {
    Refuse,
    /// Plan the action, and execute it as soon as no consumer has the item.
    Wait,
}

pub(super) struct QueuedItem<'a> {
    pub(super) queue_path: ZnodePath,
    pub(super) queue: &'a DetectedQueue,
    pub(super) items: QueueItems<'a>,
    pub(super) item: Item,
    pub(super) znode: &'a Znode,
}

impl<'a> QueuedItem<'a> {
    /// The item of a target. Errors: it has changed, it is not an item, or the console does not act on its queue.
    pub(super) fn of(state: &'a ClusterState, target: &Target) -> Result<Self, Refusal> {
        let znode = current_znode(state, target)?;
        let not_item = || not_item(&target.path);
        let directory = target.path.parent().ok_or_else(not_item)?;
        let (queue_path, queue) = queue_with_items(state, &directory).ok_or_else(not_item)?;
        check_allowed(&queue_path, queue)?;

        let items = state.items(queue).ok_or_else(not_item)?;
        let item = items.item(target.path.name()).ok_or_else(not_item)?;
        Ok(Self {
            queue_path,
            queue,
            items,
            item,
            znode,
        })
    }

    /// The draft of an action on the item. Its transaction fails if a consumer has the item.
    pub(super) fn draft(&self, target: &Target) -> Result<Draft, Refusal> {
        let mut guards = identity_guards(target);
        if let Some(claims) = &self.queue.claims {
            guards.push(Guard::NotTaken {
                claims: claims.into(),
            });
        }

        Ok(Draft {
            steps: self.try_lock_step(&self.item.name)?.into_iter().collect(),
            guards,
            warnings: self.in_flight_warnings(),
            identities: vec![expected_znode(&target.path, self.znode)],
            ..Draft::new(
                self.queue_path.clone(),
                Confirmation::by_name(Prompt::ItemName, &self.item.name),
            )
        })
    }

    pub(super) fn same_content(&self) -> Effect {
        Effect::SameContent {
            size: self.item.size,
        }
    }

    /// Refuses dead letters, and items that have children or are too large.
    pub(super) fn check_movable(&self) -> Result<(), Refusal> {
        if self.is_dead_letter() {
            return Err(not_allowed(
                "this is a dead letter. Replay it to return it to its queue, or delete it",
            ));
        }
        if self.znode.child_count() > 0 {
            return Err(not_allowed(
                "the item has children, although items of this recipe have none; look at them first",
            ));
        }

        check_size(self.znode)
    }

    pub(super) fn is_dead_letter(&self) -> bool {
        self.queue.kind == QueueKind::DeadLetter
    }

    pub(super) fn check_not_taken(&self, policy: TakenPolicy) -> Result<(), Refusal> {
        let claim = self
            .items
            .claim(&self.item.name)
            .filter(|_| policy == TakenPolicy::Refuse);
        let Some((claim, session)) = claim else {
            return Ok(());
        };

        let consumer = session.map_or_else(String::new, |session| format!(" by session {session}"));
        let detail = format!(
            "the item is taken{consumer} (`{claim}`): if it were moved now, it would be processed twice. Wait until the consumer has \
             finished, or stop it; the item becomes available when its session ends"
        );
        Err(Refusal::new(RefusalCode::Taken, detail))
    }

    /// The step that makes the transaction fail if a consumer has the item of this name.
    pub(super) fn try_lock_step(&self, name: &str) -> Result<Option<Step>, Refusal> {
        let Some(claims) = &self.queue.claims else {
            return Ok(None);
        };
        let path = claims.child(name).map_err(|_| not_item(&self.item.path))?;
        Ok(Some(Step::TryLock { path }))
    }

    /// The item's name without its number.
    pub(super) fn name_prefix(&self) -> Result<&str, Refusal> {
        self.queue.item_prefix(&self.item.name).ok_or_else(|| match self.queue.recipe.declared {
            None => not_item(&self.item.path),
            Some(_) => not_allowed(
                "the console cannot give the item a new number, because its name does not end with one, or the group `sequence` is \
                 missing in `members` of the declared recipe",
            ),
        })
    }

    pub(super) fn sibling_path(&self, name: &str) -> Result<ZnodePath, Refusal> {
        self.queue
            .items
            .child(name)
            .map_err(|_| not_item(&self.item.path))
    }

    /// Warns that a consumer may be processing the item although the tree does not show it.
    fn in_flight_warnings(&self) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if self.queue.claims.is_some() || self.is_dead_letter() {
            return warnings;
        }

        warnings.push(Warning::InFlightInvisible {
            declared: self.queue.recipe.declared.is_some(),
        });

        if self
            .queue
            .recipe
            .names
            .contains(&"curator.DistributedQueue")
        {
            warnings.push(Warning::LockPathUnknown);
        }

        warnings
    }
}

/// Refuses data that does not fit into one transaction.
pub(super) fn check_size(znode: &Znode) -> Result<(), Refusal> {
    /// ZooKeeper accepts 1 MiB, including the rest of the transaction.
    const MAX_DATA_BYTES: i32 = 1024 * 1024 - 4 * 1024;
    if znode.stat().data_length <= MAX_DATA_BYTES {
        return Ok(());
    }
    let detail = "the item's data is too large to be moved in one transaction";
    Err(Refusal::new(RefusalCode::DataTooLarge, detail))
}

/// Refuses queues of other systems, and directories that only look like a queue.
pub(super) fn check_allowed(path: &ZnodePath, queue: &DetectedQueue) -> Result<(), Refusal> {
    match queue.recipe.protection {
        Some(reason) => Err(not_allowed(reason)),
        None if queue.recipe.confidence == Confidence::Likely => Err(not_allowed(format!(
            "`{path}` only looks like a queue: other programs create the same layout, and may react differently if an item moves. If you \
             know the program, declare its recipe"
        ))),
        None => Ok(()),
    }
}

/// The queue that has its items in a directory.
pub(super) fn queue_with_items<'a>(
    state: &'a ClusterState,
    directory: &ZnodePath,
) -> Option<(ZnodePath, &'a DetectedQueue)> {
    [Some(directory.clone()), directory.parent()]
        .into_iter()
        .flatten()
        .find_map(|path| {
            let queue = state
                .queue(&path)
                .filter(|queue| queue.items == *directory)?;
            Some((path, queue))
        })
}

pub(super) fn not_item(path: &ZnodePath) -> Refusal {
    PlanRefusal::NotItem { path: path.into() }.into()
}
