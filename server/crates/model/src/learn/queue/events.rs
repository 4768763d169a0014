//! Finds what happens to the items of a queue from one tree to the next. Lessons, rates, returning
//! items, the recording and the sums all rest on these events.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use super::unread::DeletionCounter;
use crate::learn::Change;
use crate::learn::actions::RecentActions;
use crate::recognize::queue_items::{ItemFacts, QueueItems};
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::tree::{Tree, Znode};

/// The maximum number of [`EndedClaim`]s that are remembered for each queue.
const MAX_ENDED_CLAIMS: usize = 100;
/// A consumer that deletes its item within this time after its claim has finished the item.
const MAX_CLAIM_LEAD_MS: u64 = 250;

/// The events of one queue in one revision. Those of items that left come first, then the arrivals,
/// and then the claims of the items that stay.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct QueueEvents {
    pub(crate) path: ZnodePath,
    pub(crate) queue: Arc<DetectedQueue>,
    pub(crate) events: Vec<ItemEvent>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ItemEvent {
    Arrived {
        item: ItemFacts,
        /// The czxid of the znode that a consumer has replaced by this one, to return its item.
        replaces: Option<Zxid>,
    },
    Claimed {
        item: ItemFacts,
        claim: Claim,
    },
    /// A claim has ended, and its item is still there.
    Returned {
        item: ItemFacts,
        claim: Claim,
    },
    /// The znode of an item was deleted. The recent actions show whether one of them did that.
    Left {
        item: ItemFacts,
        end: ItemEnd,
    },
    /// Items came and went before the mirror could read them.
    Unread {
        count: u32,
        /// How many of them came from producers, and not from actions.
        arrived: u32,
    },
}

impl ItemEvent {
    /// Whether an action of a console has caused the event.
    pub(crate) fn is_action(&self, actions: &RecentActions) -> bool {
        match self {
            Self::Arrived { item, .. } => actions.has_created(&item.path, item.czxid),
            Self::Left { item, .. } => actions.deleted_by(&item.path, item.czxid).is_some(),
            Self::Returned { claim, .. } => actions.deleted_by(&claim.path, claim.czxid).is_some(),
            Self::Claimed { .. } | Self::Unread { .. } => false,
        }
    }
}

/// What the claims show about the end of an item.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ItemEnd {
    /// The item left under this claim.
    Claimed(Claim),
    /// The item left just after this claim, whose end looked like a return. The mirror reads claims
    /// and items separately, so it can show the end of the claim first even if `is_atomic`: one
    /// transaction has deleted both.
    AfterClaim { claim: Claim, is_atomic: bool },
    /// A consumer took the item, but the queue has no claims, or the claim was too short to be
    /// read.
    Taken,
    /// The item left without a claim, or together with its directory.
    Unknown,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Claim {
    pub(crate) path: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) created: Timestamp,
}

/// A claim that has ended while the mirror still shows its item.
#[derive(Debug, Clone, PartialEq)]
struct EndedClaim {
    item: ZnodePath,
    claim: Claim,
    at: Timestamp,
    /// The latest transaction in which the claim can have ended.
    ended_by: Zxid,
}

/// What the events of one queue depend on, apart from the two trees.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ItemTracker {
    /// The claims whose items may turn out to be finished, the newest first.
    ended_claims: Vec<EndedClaim>,
    /// The number of claims since the last tick that were too short to be read, and that no item
    /// has been matched with.
    unread_claims: u32,
    deletions: Option<DeletionCounter>,
}

/// The names of the changed children of each directory.
pub(crate) type ChangedNames<'a> = BTreeMap<ZnodePath, Vec<&'a str>>;

impl ItemTracker {
    /// Returns the events of one change. Linear in the number of changed items and claims.
    pub(crate) fn update(
        &mut self,
        queue: &DetectedQueue,
        names: &ChangedNames<'_>,
        change: &Change<'_>,
    ) -> Vec<ItemEvent> {
        self.count_unread_claims(queue, names, change);

        let before = QueueItems::of(change.old_tree, &change.old_catalog.member_indexes, queue);
        let after = QueueItems::of(change.tree, &change.catalog.member_indexes, queue);
        let [mut left, mut arrived, mut claimed] = <[Vec<ItemEvent>; 3]>::default();

        for name in changed_items(queue, names) {
            let mut old = item_with_claim(before.as_ref(), &name, change.old_tree);
            let is_gone = |(item, _): &mut (ItemFacts, _)| was_deleted(&item.path, change);
            if let Some((item, claim)) = old.take_if(is_gone) {
                let end = self.end_of(&item, claim, queue, change);
                left.push(ItemEvent::Left { item, end });
            }

            let Some((item, claim)) = item_with_claim(after.as_ref(), &name, change.tree) else {
                continue;
            };
            if was_created(&item.path, change) {
                arrived.push(ItemEvent::Arrived {
                    item: item.clone(),
                    replaces: None,
                });
            }

            let old_claim = old.and_then(|(_, claim)| claim);
            if old_claim == claim {
                continue;
            }

            self.ended_claims.retain(|ended| ended.item != item.path);
            if let Some(ended) = old_claim {
                if claim.is_none() {
                    self.remember(&item, &ended, change);
                }
                claimed.push(ItemEvent::Returned {
                    item: item.clone(),
                    claim: ended,
                });
            }
            claimed.extend(claim.map(|claim| ItemEvent::Claimed { item, claim }));
        }

        left.append(&mut arrived);
        left.append(&mut claimed);
        left
    }

    /// Returns the number of children that came and went unread since the last tick.
    pub(super) fn tick(&mut self, directory: &Znode, at: Timestamp) -> u32 {
        self.unread_claims = 0;
        self.ended_claims
            .retain(|ended| ended.may_be_finished(directory, at));

        let czxid = directory.stat().czxid;
        self.deletions.take_if(|counter| counter.czxid != czxid);
        let counter = self
            .deletions
            .get_or_insert(DeletionCounter::new(directory));
        counter.settle(directory)
    }

    /// Notes that a child was deleted that was no item.
    pub(super) fn skip_child(&mut self) {
        if let Some(counter) = &mut self.deletions {
            counter.explain(1);
        }
    }

    fn end_of(
        &mut self,
        item: &ItemFacts,
        claim: Option<Claim>,
        queue: &DetectedQueue,
        change: &Change<'_>,
    ) -> ItemEnd {
        let directory = change.tree.get(&queue.items);
        let Some(directory) = directory.filter(|_| !was_deleted(&queue.items, change)) else {
            return ItemEnd::Unknown;
        };
        if let Some(claim) = claim {
            return ItemEnd::Claimed(claim);
        }

        // If the items have changed after the end of the claim, another consumer may have finished
        // the item. That consumer's claim would show in the stat of the claims.
        let ended = self.ended_claims.extract_if(.., |it| it.item == item.path);
        if let Some(ended) = ended
            .last()
            .filter(|it| it.may_be_finished(directory, change.at))
        {
            let is_atomic = directory.stat().pzxid <= ended.ended_by;
            if is_atomic || self.unread_claims == 0 {
                let claim = ended.claim;
                return ItemEnd::AfterClaim { claim, is_atomic };
            }
        }

        if !queue.shows_attempts() {
            return ItemEnd::Taken;
        }
        match self.unread_claims.checked_sub(1) {
            Some(rest) => {
                self.unread_claims = rest;
                ItemEnd::Taken
            }
            None => ItemEnd::Unknown,
        }
    }

    fn remember(&mut self, item: &ItemFacts, claim: &Claim, change: &Change<'_>) {
        let claims = claim.path.parent();
        let Some(claims) = claims.and_then(|claims| change.tree.get(&claims)) else {
            return;
        };

        self.ended_claims.truncate(MAX_ENDED_CLAIMS - 1);
        let ended = EndedClaim {
            item: item.path.clone(),
            claim: claim.clone(),
            at: change.at,
            ended_by: claims.stat().pzxid,
        };
        self.ended_claims.insert(0, ended);
    }

    /// Notes the children that a change has deleted. `has_events` says that [`Self::skip_child`]
    /// has been called for those that were no items.
    pub(super) fn count_deletions(
        &mut self,
        queue: &DetectedQueue,
        names: &ChangedNames<'_>,
        change: &Change<'_>,
        has_events: bool,
    ) {
        let Some(directory) = change.tree.get(&queue.items) else {
            return;
        };
        let czxid = directory.stat().czxid;
        let old = change.old_tree.get(&queue.items);
        let old = old.filter(|old| old.stat().czxid == czxid);

        self.deletions.take_if(|counter| counter.czxid != czxid);
        let counter = self.deletions.get_or_insert_with(|| match old {
            Some(old) => DeletionCounter::since(old, directory),
            None if change.is_complete && was_created(&queue.items, change) => {
                DeletionCounter::from_creation(directory)
            }
            None => DeletionCounter::new(directory),
        });

        if old.is_some() {
            // The watch event of another child has explained its deletion already.
            let has_event = |child: &ZnodePath| {
                let is_readable = change.old_tree.get(child).is_some_and(Znode::readable);
                has_events && is_readable && queue.is_other_child(child.name())
            };
            let children = children(&queue.items, names);
            let deleted = children.filter(|child| was_deleted(child, change) && !has_event(child));
            counter.explain(saturating_u32(deleted.count()));
        }
    }

    fn count_unread_claims(
        &mut self,
        queue: &DetectedQueue,
        names: &ChangedNames<'_>,
        change: &Change<'_>,
    ) {
        let claims = queue.claims.as_ref();
        let Some(claims) = claims.filter(|_| !queue.has_claims_beside_items()) else {
            return;
        };

        let created = |tree: &Tree| {
            tree.get(claims)
                .map_or(0, |it| it.stat().children_created())
        };
        let is_new = |claim: &ZnodePath| {
            change.tree.get(claim).is_some()
                && (change.old_tree.get(claim).is_none() || was_deleted(claim, change))
        };
        let seen = saturating_u32(children(claims, names).filter(is_new).count());

        let all = created(change.tree).saturating_sub(created(change.old_tree));
        self.unread_claims = self.unread_claims.saturating_add(all).saturating_sub(seen);
    }
}

impl EndedClaim {
    fn may_be_finished(&self, items: &Znode, at: Timestamp) -> bool {
        items.stat().pzxid <= self.ended_by || self.at.millis_until(at) <= MAX_CLAIM_LEAD_MS
    }
}

/// Returns the names of the items that have changed, or whose claims have.
fn changed_items<'a>(queue: &DetectedQueue, names: &ChangedNames<'a>) -> BTreeSet<Cow<'a, str>> {
    let within = |directory: &ZnodePath| names.get(directory).into_iter().flatten().copied();

    let claims = queue.claims.iter().flat_map(within);
    let claimed = claims.filter_map(|claim| queue.item_of_claim(claim));
    within(&queue.items).map(Cow::from).chain(claimed).collect()
}

fn children<'a>(
    directory: &'a ZnodePath,
    names: &'a ChangedNames<'_>,
) -> impl Iterator<Item = ZnodePath> + 'a {
    let names = names.get(directory).into_iter().flatten();
    names.filter_map(|name| directory.child(name).ok())
}

fn item_with_claim(
    items: Option<&QueueItems<'_>>,
    name: &str,
    tree: &Tree,
) -> Option<(ItemFacts, Option<Claim>)> {
    let item = items?.facts(name)?;
    let claim = items?.claim(name).and_then(|(path, _)| {
        let stat = tree.get(&path)?.stat();
        Some(Claim {
            path,
            czxid: stat.czxid,
            created: stat.ctime,
        })
    });
    Some((item, claim))
}

/// Whether a change has created a znode that the new tree has. A znode that the console merely
/// could not list before does not count.
fn was_created(path: &ZnodePath, change: &Change<'_>) -> bool {
    change.old_tree.lacks(path) || was_deleted(path, change)
}

/// Whether a change has deleted a znode. A znode that the console merely may no longer read or list
/// does not count.
fn was_deleted(path: &ZnodePath, change: &Change<'_>) -> bool {
    let Some(old) = change.old_tree.get(path).map(Znode::stat) else {
        return false;
    };

    match change.tree.get(path).map(Znode::stat) {
        Some(new) => old.is_known() && new.is_known() && old.creation() != new.creation(),
        None => change.tree.lacks(path),
    }
}
