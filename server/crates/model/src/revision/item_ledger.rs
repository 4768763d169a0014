//! Joins the events of each item across revisions, and holds them back until their meaning is
//! settled.
//!
//! A moment after an event, it may turn out that an action deleted the item, that the item came
//! back under a new name, or that a return was only the first half of its end.

use std::collections::{BTreeMap, VecDeque};

use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{Member, Timestamp, ZnodePath, Zxid};

use super::Revision;
use crate::learn::{
    Change, Claim, ItemEnd, ItemEvent, ItemTracker, QueueEvents, ReturningItem, ZnodeId,
};
use crate::recognize::members::FieldValues;
use crate::recognize::queue_items::ItemFacts;
use crate::tree::{diff, names_by_parent};

const MAX_CLAIMS_PER_ITEM: usize = 10;
const MAX_RETURNED_ITEMS: usize = 10_000;

/// Follows the items of all queues through consecutive live revisions.
#[derive(Debug, Default)]
pub struct ItemLedger {
    /// The past of each item that has come back and is still in its queue, keyed by its path.
    returned: BTreeMap<ZnodePath, EndedClaims>,
    /// The steps that have not been taken yet, the oldest first.
    pending: VecDeque<ItemStep>,
}

/// A settled event of a queue.
#[derive(Debug, Clone)]
pub struct ItemStep {
    pub queue: ZnodePath,
    /// Whether a known application owns the queue.
    pub is_of_application: bool,
    pub at: Timestamp,
    /// False if it happened while the console was not watching. `at` is then the end of that gap.
    pub is_observed: bool,
    pub kind: StepKind,
    /// The item of an arrival or the claim of a return, with its czxid.
    znode: Option<(ZnodePath, Zxid)>,
    /// Set if the item arrives with this step, or comes back for the first time.
    pub(crate) groups: Option<ItemGroups>,
}

/// The properties by which the sums group an item.
#[derive(Debug, Clone)]
pub(crate) struct ItemGroups {
    pub(crate) path: ZnodePath,
    pub(crate) priority: Option<i64>,
    pub(crate) values: FieldValues,
}

#[derive(Debug, Clone)]
pub enum StepKind {
    Arrived,
    /// An item was taken for the first time, after it had been due for this long.
    Taken {
        wait_ms: u64,
        priority: Option<i64>,
    },
    /// The claim with this czxid has ended, and its item has stayed.
    Returned {
        claim: Zxid,
    },
    Left(Box<Departure>),
    /// This many items came and went before the mirror could read them. `arrived` of them came from
    /// producers, and the others from actions.
    Unread {
        count: u32,
        arrived: u32,
    },
}

/// An item whose znode was deleted.
#[derive(Debug, Clone)]
pub struct Departure {
    pub path: ZnodePath,
    pub czxid: Zxid,
    pub added: Timestamp,
    pub outcome: ItemOutcome,
    /// The action that has deleted the item, according to a marker.
    pub removed_by: Option<ActionKind>,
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
    /// Whether the item was first taken when it left, so that its wait has not been reported.
    ends_wait: bool,
    /// Whether the item had come back before, under this name or another.
    has_returned: bool,
    priority: Option<i64>,
}

/// Why the znode of an item was deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemOutcome {
    Finished,
    /// An action has moved or deleted the item.
    Removed,
    /// A consumer has returned the item under a new name, so the item has not ended.
    Requeued,
    Unknown,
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
}

impl ItemLedger {
    /// Notes the events of the revision `after`. If `is_observed` is false, there is a gap between
    /// the two revisions, and the events come from comparing them.
    pub fn update(
        &mut self,
        before: &Revision,
        after: &Revision,
        at: Timestamp,
        is_observed: bool,
    ) {
        let compared = (!is_observed).then(|| events_between(before, after, at));
        for queue in compared.as_ref().unwrap_or(&after.observations.item_events) {
            for event in &queue.events {
                let counted = self.counted_item(event);
                if let Some(kind) = self.step(event, queue, before, after, at) {
                    self.pending.push_back(ItemStep {
                        queue: queue.path.clone(),
                        is_of_application: queue.queue.recipe.application.is_some(),
                        at,
                        is_observed,
                        kind,
                        znode: match event {
                            ItemEvent::Arrived { item, .. } => {
                                Some((item.path.clone(), item.czxid))
                            }
                            ItemEvent::Returned { claim, .. } => {
                                Some((claim.path.clone(), claim.czxid))
                            }
                            _ => None,
                        },
                        groups: counted.map(|item| ItemGroups::of(item, &queue.path, after)),
                    });
                }
            }
        }
    }

    /// Removes and returns the steps up to `until`, the oldest first. The revision `newest` shows
    /// which items have come back since, and what actions have done. Their arrivals and returns are
    /// left out. `is_removed` may know of further deleted znodes, by their path and czxid.
    pub fn take(
        &mut self,
        newest: &Revision,
        until: Timestamp,
        is_removed: impl Fn(&ZnodePath, Zxid) -> bool,
    ) -> Vec<ItemStep> {
        // An item can leave unnoticed while its directory is not recognised as a queue, so stale
        // entries must be cleared now and then.
        if self.returned.len() >= MAX_RETURNED_ITEMS {
            self.returned
                .retain(|item, _| newest.tree.get(item).is_some());
        }

        let count = self.pending.partition_point(|step| step.at <= until);
        let mut steps = Vec::with_capacity(count);
        let actions = &newest.observations.actions;
        for mut step in self.pending.drain(..count) {
            match (&mut step.kind, &step.znode) {
                (StepKind::Arrived, Some((item, czxid))) if actions.has_created(item, *czxid) => {
                    continue;
                }
                (StepKind::Returned { .. }, Some((claim, czxid)))
                    if actions.deleted_by(claim, *czxid).is_some() || is_removed(claim, *czxid) =>
                {
                    continue;
                }
                (StepKind::Left(item), _) => {
                    item.find_chain(newest, &step.queue);
                    item.removed_by = actions.deleted_by(&item.path, item.czxid);
                    let is_action = item.removed_by.is_some() || is_removed(&item.path, item.czxid);
                    steps.extend(item.settle(is_action).map(|kind| ItemStep {
                        queue: step.queue.clone(),
                        kind,
                        znode: None,
                        groups: None,
                        ..step
                    }));
                }
                _ => {}
            }
            steps.push(step);
        }
        steps
    }

    /// Returns the item of an arrival, or of a first return. Without room to remember a return, the
    /// ledger could not tell it from the next one.
    fn counted_item<'a>(&self, event: &'a ItemEvent) -> Option<&'a ItemFacts> {
        let has_room = self.returned.len() < MAX_RETURNED_ITEMS;
        match event {
            ItemEvent::Arrived { item, .. } => Some(item),
            ItemEvent::Returned { item, .. } => {
                (has_room && !self.returned.contains_key(&item.path)).then_some(item)
            }
            _ => None,
        }
    }

    fn step(
        &mut self,
        event: &ItemEvent,
        queue: &QueueEvents,
        before: &Revision,
        after: &Revision,
        at: Timestamp,
    ) -> Option<StepKind> {
        match event {
            ItemEvent::Arrived { item, replaces } => {
                let is_return =
                    replaces.is_some_and(|old| self.mark_requeued(&queue.path, old, item, after));
                if is_return {
                    self.ended_claims(item);
                }
                (!is_return).then_some(StepKind::Arrived)
            }
            ItemEvent::Claimed { .. } | ItemEvent::Returned { .. }
                if !queue.queue.shows_attempts() =>
            {
                None
            }
            ItemEvent::Claimed { item, claim } => {
                (!self.returned.contains_key(&item.path)).then(|| StepKind::Taken {
                    wait_ms: item.due.millis_until(claim.created),
                    priority: item.priority,
                })
            }
            ItemEvent::Returned { item, claim } => {
                if let Some(ended) = self.ended_claims(item) {
                    ended.add(claim, before, Some(at));
                }
                Some(StepKind::Returned { claim: claim.czxid })
            }
            ItemEvent::Left { item, end } => {
                let departure = self.departure(item, end, queue, before, at);
                Some(StepKind::Left(Box::new(departure)))
            }
            &ItemEvent::Unread { count, arrived } => Some(StepKind::Unread { count, arrived }),
        }
    }

    fn ended_claims(&mut self, item: &ItemFacts) -> Option<&mut EndedClaims> {
        let has_room =
            self.returned.len() < MAX_RETURNED_ITEMS || self.returned.contains_key(&item.path);
        has_room.then(|| self.returned.entry(item.path.clone()).or_default())
    }

    /// Notes that `new` has replaced the znode with the czxid `old`. Returns `false` if the end of
    /// the old znode has been taken already.
    fn mark_requeued(
        &mut self,
        queue: &ZnodePath,
        old: Zxid,
        new: &ItemFacts,
        after: &Revision,
    ) -> bool {
        let has_room = self.returned.len() < MAX_RETURNED_ITEMS;

        for step in self.pending.iter_mut().rev() {
            if let StepKind::Left(item) = &mut step.kind
                && item.czxid == old
                && step.queue == *queue
                && item.outcome != ItemOutcome::Requeued
            {
                item.outcome = ItemOutcome::Requeued;
                step.groups =
                    (has_room && !item.has_returned).then(|| ItemGroups::of(new, queue, after));
                return true;
            }
        }
        false
    }

    /// Returns whether the withdrawn return was the first of its item.
    fn withdraw_return(&mut self, ended: &mut EndedClaims, czxid: Zxid) -> bool {
        if let Some(last) = ended.claims.last_mut() {
            last.ended = None;
        }

        let is_its_return =
            |step: &ItemStep| matches!(step.kind, StepKind::Returned { claim } if claim == czxid);
        let index = self.pending.iter().rposition(is_its_return);
        let step = index.and_then(|index| self.pending.remove(index));
        step.is_some_and(|step| step.groups.is_some())
    }

    fn departure(
        &mut self,
        item: &ItemFacts,
        end: &ItemEnd,
        queue: &QueueEvents,
        before: &Revision,
        at: Timestamp,
    ) -> Departure {
        let earlier = self.returned.remove(&item.path);
        let ends_wait = *end == ItemEnd::Taken
            && earlier.is_none()
            && queue.queue.item_kind.item_locks().is_none();

        let mut has_returned = earlier.is_some();
        let mut ended = earlier.unwrap_or_default();
        match end {
            ItemEnd::Claimed(claim) => ended.add(claim, before, None),
            ItemEnd::AfterClaim { claim, .. } => {
                has_returned &= !self.withdraw_return(&mut ended, claim.czxid);
            }
            ItemEnd::Taken | ItemEnd::Unknown => {}
        }

        let taken = ended.claims.first().map(|claim| claim.consumer.created);
        let id = ZnodeId::of(item);
        let returning = chains(before, &queue.path).find(|other| other.znode == id);
        Departure {
            path: item.path.clone(),
            czxid: item.czxid,
            added: item.added,
            outcome: match end {
                ItemEnd::Unknown => ItemOutcome::Unknown,
                _ => ItemOutcome::Finished,
            },
            removed_by: None,
            wait_ms: item.due.millis_until(taken.unwrap_or(at)),
            claims: ended.claims,
            other_returns: ended
                .left_out
                .saturating_add(returning.map_or(0, |item| item.times)),
            chain: returning.and_then(|item| item.chain),
            ends_wait,
            has_returned,
            priority: item.priority,
        }
    }
}

impl ItemGroups {
    fn of(item: &ItemFacts, queue: &ZnodePath, revision: &Revision) -> Self {
        let fields = revision.declarations().item_fields(queue);
        let values = fields.and_then(|fields| Some(fields.values(revision.tree.get(&item.path)?)));
        Self {
            path: item.path.clone(),
            priority: item.priority,
            values: values.unwrap_or_default(),
        }
    }
}

impl Departure {
    /// A chain is the series of znodes of an item that keeps coming back, and its id is that of the
    /// first znode. Only a later revision shows that a departed znode has started a chain.
    fn find_chain(&mut self, newest: &Revision, queue: &ZnodePath) {
        if self.chain.is_none() {
            let id = ZnodeId {
                czxid: self.czxid,
                name: self.path.name().into(),
            };
            let own = Some(id.number());
            self.chain = own.filter(|_| chains(newest, queue).any(|other| other.chain == own));
        }
    }

    /// Decides the outcome, and returns the step that it implies.
    fn settle(&mut self, is_removed: bool) -> Option<StepKind> {
        if is_removed {
            self.outcome = ItemOutcome::Removed;
            return None;
        }

        self.ends_wait.then_some(StepKind::Taken {
            wait_ms: self.wait_ms,
            priority: self.priority,
        })
    }
}

impl EndedClaims {
    fn add(&mut self, claim: &Claim, before: &Revision, ended: Option<Timestamp>) {
        let Some(consumer) = before.visible_consumer(&claim.path) else {
            return;
        };

        if self.claims.len() >= MAX_CLAIMS_PER_ITEM {
            // Drop the second claim, because the first one shows how long the item waited.
            self.claims.remove(1);
            self.left_out = self.left_out.saturating_add(1);
        }
        self.claims.push(PastClaim { consumer, ended });
    }
}

/// Finds the events of the queues of `before` as if `after` were the next revision.
fn events_between(before: &Revision, after: &Revision, at: Timestamp) -> Vec<QueueEvents> {
    if before.observations.queues.is_empty() {
        return Vec::new();
    }

    let differences = diff(&before.tree, &after.tree);
    let names = names_by_parent(&differences);
    let change = Change {
        old_tree: &before.tree,
        old_catalog: &before.catalog,
        tree: &after.tree,
        catalog: &after.catalog,
        changed: &Default::default(),
        differences: &differences,
        thresholds: &after.thresholds,
        at,
        is_complete: false,
    };

    let records = before.observations.queues.iter();
    Vec::from_iter(records.map(|(path, record)| QueueEvents {
        path: path.clone(),
        queue: record.detected.clone(),
        events: ItemTracker::default().update(&record.detected, &names, &change),
    }))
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
