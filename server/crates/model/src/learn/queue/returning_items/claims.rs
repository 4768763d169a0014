//! Uses the claims of a queue to tell a requeued item from a new one with the same data.
//!
//! A consumer that requeues an item creates the new znode in the transaction that deletes the old
//! one, or before it gives up its claim. A producer's item arrives at any time.

use zooscope_protocol::{Stat, ZnodePath};

use super::ZnodeId;
use crate::recognize::members::CLAIM_SUFFIXES;
use crate::recognize::recipes::DetectedQueue;
use crate::tree::{Tree, Znode};

/// One change of a queue that has claims.
pub(super) struct ClaimedChange<'a> {
    pub(super) queue: &'a DetectedQueue,
    pub(super) claims: &'a ZnodePath,
    pub(super) before: &'a Tree,
    pub(super) after: &'a Tree,
}

impl ClaimedChange<'_> {
    /// Whether the item `new`, which this change adds, may have been created by the consumer of the
    /// deleted item `old`.
    ///
    /// The tree does not show when a znode was deleted. But a claim has ended no later than the
    /// `pzxid` of its directory, which can be compared with the creation of the new item.
    pub(super) fn may_requeue(&self, old: &ZnodeId, new: &ZnodeId) -> bool {
        let claims = stat(self.after, self.claims);
        if self.is_claimed(self.after, old) || claims.pzxid == new.czxid {
            return true;
        }

        let may_have_ended_later = claims.pzxid > new.czxid;
        if self.is_claimed(self.before, old) && self.created_count() <= 1 {
            return may_have_ended_later;
        }

        // The mirror misses the claims and some znodes of an item that fails within milliseconds.
        // Such an item never leaves the queue, but the mirror may not have read its newest znode.
        self.before.get(&self.queue.items).is_some_and(|items| {
            let has_unread = items.stat().num_children as usize > items.child_count();
            items.child(&old.name).is_some()
                || has_unread && (may_have_ended_later || claims.num_children > 0)
        })
    }

    fn is_claimed(&self, tree: &Tree, item: &ZnodeId) -> bool {
        let Some(claims) = tree.get(self.claims) else {
            return false;
        };

        let exists = |name: &str| claims.child(name).is_some();
        match self.queue.has_claims_beside_items() {
            true => CLAIM_SUFFIXES
                .iter()
                .any(|suffix| exists(&format!("{}{suffix}", &*item.name))),
            false => exists(&self.queue.claim_names.claim_of(&item.name)),
        }
    }

    /// Returns how many items were created in this change, including those that the mirror missed.
    fn created_count(&self) -> u32 {
        let created = |tree| stat(tree, &self.queue.items).children_created();
        created(self.after).wrapping_sub(created(self.before))
    }
}

fn stat(tree: &Tree, path: &ZnodePath) -> Stat {
    tree.get(path).map(Znode::stat).unwrap_or_default()
}
