//! Describes the risks of restoring or copying znodes into an existing directory.

use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::{Confidence, QueueKind, Refusal, ZnodePath};

use super::items::queue_with_items;
use super::left_out::check_parts;
use super::protection::{LockOrQueue, enclosing_lock, other_application};
use crate::recognize::roles::ClaimNames;
use crate::state::ClusterState;

/// How a directory is used, as far as that matters for creating children in it.
#[derive(Debug, Clone, Default)]
pub struct NewChildren {
    /// Set if the directory belongs to another application.
    pub protection: Option<Warning>,
    /// Set if the directory looks like a queue, but is not known to be one.
    pub likely_queue: Option<Warning>,
    /// Whether consumers take the children of the directory as items.
    pub is_consumed: bool,
    /// The directory in which consumers create their claims.
    claims: Option<ZnodePath>,
    claim_names: ClaimNames,
    lock: Option<ZnodePath>,
    is_lock_in_use: bool,
    /// Set if the directory may belong to a partly left-out lock or queue.
    part_left_out: Option<Refusal>,
}

/// Describes the risks of creating children in a directory. This costs only a few lookups. A
/// directory that does not exist in `state` has no risks.
pub fn new_children(state: &ClusterState, directory: &ZnodePath) -> NewChildren {
    let lock = enclosing_lock(state, directory);
    let recipe = lock.as_ref().and_then(|lock| LockOrQueue::at(state, lock));

    let mut children = NewChildren {
        protection: other_application(state, directory),
        is_lock_in_use: recipe.is_some_and(LockOrQueue::is_in_use),
        lock,
        part_left_out: check_parts(state, directory).err(),
        ..NewChildren::default()
    };

    if let Some((path, queue)) = queue_with_items(state, directory) {
        let protection = Protection::LikelyQueue { queue: path.into() };
        let is_likely = queue.recipe.confidence == Confidence::Likely;

        children.likely_queue = is_likely.then_some(Warning::Protection { protection });
        children.is_consumed = queue.kind != QueueKind::DeadLetter;
        children.claims = queue
            .claims
            .clone()
            .filter(|claims| !state.tree.lacks(claims));
        children.claim_names = queue.claim_names.clone();
    }

    children
}

/// Returns the path at which a consumer would claim an item. `None` if the znode is not an item, or
/// if the name of the claim cannot be derived from the item's name.
pub fn item_claim(state: &ClusterState, item: &ZnodePath) -> Option<ZnodePath> {
    let (_, queue) = queue_with_items(state, &item.parent()?)?;
    if queue.item_kind.item_locks().is_some() {
        return None;
    }

    // The server removes the directory of the claims when it is an empty container. Without that
    // directory, no claim can be created.
    let claims = queue.claims.as_ref();
    claims.filter(|claims| !state.tree.lacks(claims))?;
    queue.claim_path(item.name())
}

impl NewChildren {
    /// Checks that a child of this name may be created. Returns the path at which a consumer would
    /// claim that child.
    ///
    /// # Errors
    /// If the directory is a lock, and the lock is in use or the name ends with a sequence number.
    /// Also if a part of the lock or queue is left out.
    pub fn check(&self, name: &str) -> Result<Option<ZnodePath>, Refusal> {
        if let Some(refusal) = &self.part_left_out {
            return Err(refusal.clone());
        }

        // ZooKeeper's sequence numbers have ten digits.
        let digits = name.bytes().rev().take_while(u8::is_ascii_digit).count();
        if let Some(lock) = &self.lock
            && (self.is_lock_in_use || digits >= 10)
        {
            return Err(TreeRefusal::WouldJoinLock { lock: lock.into() }.into());
        }

        Ok(self
            .claims
            .as_ref()
            .and_then(|claims| claims.child(&self.claim_names.claim_of(name)).ok()))
    }

    /// Whether the directory's sequence counter may be raised even if no children are created in
    /// it.
    pub fn is_idle(&self) -> bool {
        !self.is_lock_in_use && self.protection.is_none() && self.part_left_out.is_none()
    }
}
