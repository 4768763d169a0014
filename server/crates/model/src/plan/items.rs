//! The checks that all actions on queue items share.

use zooscope_protocol::action::refusal::{DeadLetterRefusal, ItemRefusal};
use zooscope_protocol::action::{Effect, Guard, Warning};
use zooscope_protocol::{Confidence, Item, QueueKind, Refusal, Step, Target, ZnodePath};

use super::checks::{
    check_actions_on, check_unprotected, current_znode, expected_znode, identity_guards,
};
use super::draft::Draft;
use super::left_out::check_mirrored;
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::{DetectedQueue, DetectedRecipe};
use crate::state::ClusterState;
use crate::tree::Znode;

/// What a plan does if a consumer has taken the item.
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
    /// The directories on the path to the claims that do not exist now. The server removes them
    /// when they are empty containers.
    missing_directories: Vec<ZnodePath>,
    /// See [`likely_claim`].
    likely_claim: Option<&'a ZnodePath>,
}

impl<'a> QueuedItem<'a> {
    /// Returns the item that a target names. Refuses if the znode has changed, is not an item, or
    /// belongs to a queue on which the console does not act.
    pub(super) fn of(state: &'a ClusterState, target: &Target) -> Result<Self, Refusal> {
        let znode = current_znode(state, target)?;
        let not_item = || not_item(&target.path);
        let directory = target.path.parent().ok_or_else(not_item)?;
        let (queue_path, queue) = queue_with_items(state, &directory).ok_or_else(not_item)?;
        check_allowed(state, &queue_path, queue)?;

        let items = state.items(queue).ok_or_else(not_item)?;
        let item = items.item(target.path.name()).ok_or_else(not_item)?;

        let mut missing_directories = Vec::new();
        if let Some(claims) = &queue.claims {
            let claim = queue.claim_path(&item.name).ok_or_else(not_item)?;
            check_mirrored(state, &claim)?;
            check_actions_on(state, claims)?;
            missing_directories = state.tree.missing_ancestors(&claim);
        }

        Ok(Self {
            likely_claim: likely_claim(state, queue, &item.name, znode),
            queue_path,
            queue,
            items,
            item,
            znode,
            missing_directories,
        })
    }

    /// Creates the draft of an action on the item. The planned transaction fails if a consumer has
    /// taken the item.
    pub(super) fn draft(&self, target: &Target) -> Result<Draft, Refusal> {
        let mut guards = identity_guards(target);
        if let Some(claims) = &self.queue.claims {
            guards.push(Guard::NotTaken {
                claims: claims.into(),
            });
        }

        let mut warnings = self.in_flight_warnings();
        if !self.is_dead_letter() {
            warnings.push(self.unknown_consumers());
        }

        let directories = self
            .missing_directories
            .iter()
            .map(|path| Step::CreateDirectory {
                path: path.clone(),
                acl_of: self.queue.items.clone(),
            });

        Ok(Draft {
            steps: directories
                .chain(self.try_lock_step(&self.item.name)?)
                .collect(),
            guards,
            warnings,
            identities: vec![expected_znode(&target.path, self.znode)],
            ..Draft::for_queue(&self.queue_path)
        })
    }

    pub(super) fn data_and_acl_kept(&self) -> Effect {
        Effect::DataAndAclKept {
            size: self.item.size,
        }
    }

    /// Refuses dead letters, and items that have children or are too large.
    pub(super) fn check_movable(&self) -> Result<(), Refusal> {
        if self.is_dead_letter() {
            return Err(DeadLetterRefusal::IsDeadLetter.into());
        }
        if self.znode.child_count() > 0 {
            return Err(ItemRefusal::ItemHasChildren.into());
        }

        check_size(self.znode)
    }

    pub(super) fn is_dead_letter(&self) -> bool {
        self.queue.kind == QueueKind::DeadLetter
    }

    /// Refuses an item that seems to be claimed in an unknown directory. No transaction can test
    /// such a claim, and no action may delete it.
    pub(super) fn check_no_likely_claim(&self) -> Result<(), Refusal> {
        match self.likely_claim {
            Some(claim) => Err(ItemRefusal::ItemMayBeTaken {
                claim: claim.into(),
            }
            .into()),
            None => Ok(()),
        }
    }

    pub(super) fn check_not_taken(&self, policy: TakenPolicy) -> Result<(), Refusal> {
        self.check_no_likely_claim()?;
        if policy != TakenPolicy::Refuse {
            return Ok(());
        }
        let Some((claim, session)) = self.items.claim(&self.item.name) else {
            return Ok(());
        };

        Err(ItemRefusal::ItemTaken {
            claim: claim.into(),
            session,
        }
        .into())
    }

    /// Returns the step that creates and deletes the claim for the item of this name, so that the
    /// transaction fails if a consumer has the item. Returns `None` if the queue's consumers use no
    /// claims.
    pub(super) fn try_lock_step(&self, name: &str) -> Result<Option<Step>, Refusal> {
        if self.queue.claims.is_none() {
            return Ok(None);
        }
        let path = self
            .queue
            .claim_path(name)
            .ok_or_else(|| not_item(&self.item.path))?;
        Ok(Some(Step::TryLock { path }))
    }

    /// The item's name without its number.
    pub(super) fn name_prefix(&self) -> Result<&str, Refusal> {
        self.queue
            .item_prefix(&self.item.name)
            .ok_or_else(|| match self.queue.recipe.declared {
                None => not_item(&self.item.path),
                Some(_) => ItemRefusal::NoSequenceGroup.into(),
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
        let declared = self.queue.recipe.declared.is_some();
        let has_claims = self.queue.claims.is_some();

        if self.queue.may_have_unseen_claims && (has_claims || !declared) {
            vec![Warning::LockPathUnknown]
        } else if has_claims || self.is_dead_letter() {
            Vec::new()
        } else {
            vec![Warning::InFlightInvisible { declared }]
        }
    }

    /// Returns the warning that the console does not know how the application's consumers will
    /// react.
    pub(super) fn unknown_consumers(&self) -> Warning {
        match self.queue.recipe.confidence {
            Confidence::Observed => Warning::ObservedQueue {
                queue: (&self.queue_path).into(),
            },
            _ => Warning::UnknownConsumers,
        }
    }
}

/// Whether a consumer has claimed an item, or seems to have. `false` if the znode is not an item.
pub fn is_item_taken(state: &ClusterState, item: &ZnodePath) -> bool {
    let directory = item.parent().unwrap_or_default();
    let queue = queue_with_items(state, &directory);
    let Some(((_, queue), znode)) = queue.zip(state.tree.get(item)) else {
        return false;
    };

    let name = item.name();
    let items = state.items(queue);
    items.is_some_and(|items| items.claim(name).is_some())
        || likely_claim(state, queue, name, znode).is_some()
}

/// Returns the znode that counts as an item's claim while the queue's directory of claims is
/// unknown: an ephemeral one that has the item's name, is younger, and belongs to no other queue or
/// lock.
fn likely_claim<'a>(
    state: &'a ClusterState,
    queue: &DetectedQueue,
    name: &str,
    item: &Znode,
) -> Option<&'a ZnodePath> {
    if !queue.may_have_unseen_claims || queue.claims.is_some() {
        return None;
    }

    let namesakes = state.catalog.ephemerals.named(name);
    namesakes
        .filter(|path| !has_other_use(state, path))
        .find(|path| {
            let namesake = state.tree.get(path);
            namesake.is_some_and(|znode| znode.stat().czxid > item.stat().czxid)
        })
}

/// Whether a znode is known to belong to a lock or queue. A layout that only looks like one does
/// not count, because an unknown directory of claims has such a layout too.
fn has_other_use(state: &ClusterState, path: &ZnodePath) -> bool {
    let directory = path.parent().unwrap_or_default();
    let is_known = |recipe: &DetectedRecipe| recipe.confidence != Confidence::Likely;

    state.catalog.claim_places.contains(&directory)
        || queue_with_items(state, &directory).is_some_and(|(_, queue)| is_known(&queue.recipe))
        || state.queue_by_claim.contains_key(path)
        || (state.lock_of(path))
            .is_some_and(|(_, lock)| is_known(&lock.recipe) || !lock.may_be_claims())
}

/// Refuses data that does not fit into one transaction.
pub(super) fn check_size(znode: &Znode) -> Result<(), Refusal> {
    /// The maximum size of an item's data. ZooKeeper accepts 1 MiB, of which some is reserved for
    /// the rest of the transaction.
    const MAX_DATA_BYTES: i32 = 1024 * 1024 - 4 * 1024;
    if znode.stat().data_length <= MAX_DATA_BYTES {
        return Ok(());
    }
    Err(ItemRefusal::ItemTooLarge.into())
}

/// Refuses queues of other applications, queues whose actions are switched off, and directories
/// that only look like a queue.
pub(crate) fn check_allowed(
    state: &ClusterState,
    path: &ZnodePath,
    queue: &DetectedQueue,
) -> Result<(), Refusal> {
    check_actions_on(state, path)?;
    check_unprotected(&queue.recipe)?;
    if queue.recipe.confidence == Confidence::Likely {
        return Err(ItemRefusal::LikelyQueue { queue: path.into() }.into());
    }

    Ok(())
}

/// Returns the queue whose items are the children of a directory.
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
    ItemRefusal::NotItem { path: path.into() }.into()
}
