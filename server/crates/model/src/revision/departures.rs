//! Finds the items that leave their queues from one revision to the next, each with the claims that
//! it has had.

use std::collections::{BTreeMap, VecDeque};

use zooscope_protocol::{Item, Member, Timestamp, ZnodePath, Zxid};

use super::Revision;
use crate::learn::{ReturningItem, ZnodeId};
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::tree::{Znode, diff, names_by_parent};

const MAX_CLAIMS_PER_ITEM: usize = 10;
const MAX_RETURNED_ITEMS: usize = 10_000;

/// Collects the items that leave their queues, by comparing consecutive live revisions. The queues
/// of known applications are ignored.
#[derive(Debug, Default)]
pub struct Departures {
    /// The ended claims of each item that is still in its queue, keyed by the item's path.
    returned: BTreeMap<ZnodePath, EndedClaims>,
    /// The departures that have not been taken yet, the oldest first.
    pending: VecDeque<Departure>,
    /// The deletion counter of each queue, keyed by the directory of its items.
    counters: BTreeMap<ZnodePath, DeletionCounter>,
}

/// An item whose znode was deleted.
#[derive(Debug, Clone, Default)]
pub struct Departure {
    pub queue: ZnodePath,
    pub path: ZnodePath,
    pub czxid: Zxid,
    pub added: Timestamp,
    pub left: Timestamp,
    /// False if the item left while the console was not watching.
    pub is_observed: bool,
    /// The time from when the item was due until its first claim. Without a claim, the time until
    /// it left.
    pub wait_ms: u64,
    /// The claims on the item, the oldest first. If there were more than ten, only the first and
    /// the last nine are kept.
    pub claims: Vec<PastClaim>,
    /// The number of returns that `claims` does not show: returns under other names, and claims
    /// that were not kept.
    pub other_returns: u32,
    /// An id that all znodes of one item share, if the item came back under new names.
    pub chain: Option<u64>,
}

/// A claim on an item that has since left its queue.
#[derive(Debug, Clone)]
pub struct PastClaim {
    pub consumer: Member,
    /// The time at which the claim ended, if that was before the item left.
    pub ended: Option<Timestamp>,
}

#[derive(Debug, Default)]
struct EndedClaims {
    claims: Vec<PastClaim>,
    left_out: u32,
    /// The latest transaction in which the last of the claims can have ended.
    ended_by: Zxid,
}

/// Compares the number of deletions in the stat of a directory with the number of deletions that
/// the mirror has seen.
#[derive(Debug)]
struct DeletionCounter {
    czxid: Zxid,
    /// The number of deletions that the mirror has seen, or that were already reported as missed.
    accounted: u32,
    /// The number of deletions that the stat counted at the last comparison, but that the mirror
    /// had not seen.
    surplus: u32,
}

impl Departures {
    /// Notes the items that left between two revisions. `is_observed` must be false if there is a
    /// gap between them. Linear in the size of their difference.
    pub fn update(
        &mut self,
        before: &Revision,
        after: &Revision,
        at: Timestamp,
        is_observed: bool,
    ) {
        if before.queues().next().is_none() {
            return;
        }

        let differences = diff(&before.tree, &after.tree);
        for difference in &differences {
            self.add_return(&difference.path, before, after, at);
            self.start_counter(&difference.path, before);
        }

        for (directory, names) in names_by_parent(&differences) {
            let Some((path, queue)) = recorded_queue(before, &directory) else {
                continue;
            };
            self.start_counter(&directory, before);

            let children = names
                .into_iter()
                .filter_map(|name| directory.child(name).ok());
            for child in children.filter(|child| was_deleted(child, before, after)) {
                if let Some(counter) = self.counters.get_mut(&directory) {
                    counter.accounted = counter.accounted.saturating_add(1);
                }

                let items = before.items(queue);
                if let Some(items) = items
                    && let Some(item) = items.item(child.name())
                {
                    let consumer = items
                        .claim(&item.name)
                        .and_then(|(claim, _)| before.visible_consumer(&claim));
                    self.withdraw_return(&child, &directory, after);
                    let departure = self.departure(before, &path, item, consumer, at);
                    self.pending.push_back(Departure {
                        is_observed,
                        ..departure
                    });
                }
            }
        }

        if !is_observed {
            self.counters.clear();
        }
    }

    /// Removes and returns the items that had left by `until`, the oldest first. The revision
    /// `newest` shows which of them have come back since.
    pub fn take(&mut self, newest: &Revision, until: Timestamp) -> Vec<Departure> {
        // An item can leave unnoticed while its directory is not recognised as a queue, so stale
        // entries must be cleared now and then.
        if self.returned.len() >= MAX_RETURNED_ITEMS {
            self.returned
                .retain(|item, _| newest.tree.get(item).is_some());
        }

        let count = self.pending.partition_point(|item| item.left <= until);
        let mut items = Vec::from_iter(self.pending.drain(..count));
        // A chain is the series of znodes of an item that keeps coming back, and its id is that of
        // the first znode. Only now can it be known that a departed znode has started a chain.
        for item in items.iter_mut().filter(|item| item.chain.is_none()) {
            let own = Some(znode_id(&item.path, item.czxid).number());
            let has_returned = chains(newest, &item.queue).any(|other| other.chain == own);
            item.chain = own.filter(|_| has_returned);
        }
        items
    }

    /// Returns, for each queue, how many more items came and went without appearing in any
    /// revision.
    ///
    /// Call this once a second. The mirror may show the stat of a directory before its children, so
    /// an item counts only if the previous call missed it too.
    pub fn take_missed(&mut self, newest: &Revision) -> Vec<(ZnodePath, u32)> {
        let mut counts = Vec::new();
        self.counters.retain(|directory, counter| {
            let znode = newest
                .tree
                .get(directory)
                .filter(|znode| znode.stat().czxid == counter.czxid);
            let Some((znode, (path, queue))) = znode.zip(recorded_queue(newest, directory)) else {
                return false;
            };

            let flow = newest.observations.flow(&path);
            // If claims are created in the same directory as the items, its stat also counts their
            // deletions, so it does not tell how many items were missed.
            let counts_claims =
                queue.has_claims_beside_items() || flow.is_some_and(|flow| flow.counts_claims);
            let count = counter.settle(znode);
            if count > 0 && !counts_claims {
                counts.push((path, count));
            }
            true
        });
        counts
    }

    /// Notes a changed znode if it is a claim that has ended while its item stays.
    fn add_return(
        &mut self,
        claim: &ZnodePath,
        before: &Revision,
        after: &Revision,
        at: Timestamp,
    ) {
        if let Some(path) = before.queue_by_claim.get(claim)
            && was_deleted(claim, before, after)
            && let Some(queue) = before.queue(path)
            && queue.recipe.application.is_none()
            && let Ok(item) = queue.items.child(&before.claimed_item(path, claim))
            && after.tree.get(&item).is_some()
            && !was_deleted(&item, before, after)
            && (self.returned.len() < MAX_RETURNED_ITEMS || self.returned.contains_key(&item))
            && let Some(consumer) = before.visible_consumer(claim)
        {
            let ended = self.returned.entry(item).or_default();
            ended.add(consumer, Some(at));
            ended.ended_by = (claim.parent())
                .and_then(|claims| last_child_change(&claims, after))
                .unwrap_or_default();
        }
    }

    /// Corrects the last claim of a deleted item if it has not ended before the item. The mirror
    /// may show the end of the claim first, although one transaction has deleted both.
    fn withdraw_return(&mut self, item: &ZnodePath, directory: &ZnodePath, after: &Revision) {
        if let Some(ended) = self.returned.get_mut(item)
            && last_child_change(directory, after).is_some_and(|zxid| zxid <= ended.ended_by)
            && let Some(last) = ended.claims.last_mut()
        {
            last.ended = None;
        }
    }

    fn start_counter(&mut self, directory: &ZnodePath, before: &Revision) {
        if !self.counters.contains_key(directory)
            && recorded_queue(before, directory).is_some()
            && let Some(znode) = before.tree.get(directory)
        {
            self.counters
                .insert(directory.clone(), DeletionCounter::new(znode));
        }
    }

    fn departure(
        &mut self,
        before: &Revision,
        queue: &ZnodePath,
        item: Item,
        consumer: Option<Member>,
        left: Timestamp,
    ) -> Departure {
        let mut ended = self.returned.remove(&item.path).unwrap_or_default();
        if let Some(consumer) = consumer {
            ended.add(consumer, None);
        }

        let due = item.not_before.unwrap_or_default().max(item.created);
        let taken = ended.claims.first().map(|claim| claim.consumer.created);
        let id = znode_id(&item.path, item.czxid);
        let returning = chains(before, queue).find(|other| other.znode == id);

        Departure {
            queue: queue.clone(),
            path: item.path,
            czxid: item.czxid,
            added: item.created,
            left,
            is_observed: true,
            wait_ms: due.millis_until(taken.unwrap_or(left)),
            claims: ended.claims,
            other_returns: ended
                .left_out
                .saturating_add(returning.map_or(0, |item| item.times)),
            chain: returning.and_then(|item| item.chain),
        }
    }
}

impl EndedClaims {
    fn add(&mut self, consumer: Member, ended: Option<Timestamp>) {
        if self.claims.len() >= MAX_CLAIMS_PER_ITEM {
            // Drop the second claim, because the first one shows how long the item waited.
            self.claims.remove(1);
            self.left_out = self.left_out.saturating_add(1);
        }
        self.claims.push(PastClaim { consumer, ended });
    }
}

impl DeletionCounter {
    fn new(directory: &Znode) -> Self {
        // The mirror may have removed children that the stat still counts.
        let stat = directory.stat();
        Self {
            czxid: stat.czxid,
            accounted: stat.children_deleted().max(absent_children(directory)),
            surplus: 0,
        }
    }

    /// Returns the number of deletions that the mirror has certainly missed, because they were
    /// already unexplained at the previous call.
    fn settle(&mut self, directory: &Znode) -> u32 {
        // The mirror may still have children whose deletion the stat counts.
        let deleted = directory
            .stat()
            .children_deleted()
            .min(absent_children(directory));
        let unexplained = deleted.saturating_sub(self.accounted);

        let certain = unexplained.min(self.surplus);
        self.accounted += certain;
        self.surplus = unexplained - certain;
        certain
    }
}

fn last_child_change(directory: &ZnodePath, revision: &Revision) -> Option<Zxid> {
    Some(revision.tree.get(directory)?.stat().pzxid)
}

/// The number of children that were created, and are not in the mirror.
fn absent_children(directory: &Znode) -> u32 {
    let created = directory.stat().children_created();
    created.saturating_sub(saturating_u32(directory.child_count()))
}

/// The queue whose items are the children of a directory, unless a known application owns it.
fn recorded_queue<'a>(
    revision: &'a Revision,
    directory: &ZnodePath,
) -> Option<(ZnodePath, &'a DetectedQueue)> {
    let queue = revision.queue_of_items(directory);
    queue.filter(|(_, queue)| queue.recipe.application.is_none())
}

/// Whether a znode was deleted between two revisions. A znode that the console merely may no longer
/// read or list does not count.
fn was_deleted(path: &ZnodePath, before: &Revision, after: &Revision) -> bool {
    let Some(old) = before.tree.get(path).map(Znode::stat) else {
        return false;
    };

    match after.tree.get(path).map(Znode::stat) {
        Some(new) => old.is_known() && new.is_known() && old.creation() != new.creation(),
        None => after.tree.lacks(path),
    }
}

/// Returns the items of a queue that have come back under new names.
fn chains<'a>(
    revision: &'a Revision,
    queue: &ZnodePath,
) -> impl Iterator<Item = &'a ReturningItem> + use<'a> {
    let times = revision.thresholds.returns;
    let items = revision.observations.returning_items(queue);
    items.into_iter().flat_map(move |items| items.chains(times))
}

fn znode_id(path: &ZnodePath, czxid: Zxid) -> ZnodeId {
    ZnodeId {
        czxid,
        name: path.name().into(),
    }
}
