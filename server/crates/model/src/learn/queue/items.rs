//! Passes the events of each queue's items to the parts that learn from them, and adds the events
//! to the revision.

use std::sync::Arc;

use zooscope_protocol::{DeadLetterOrigin, QueueKind, ZnodePath};

use super::QueueRecord;
use super::events::{ItemEnd, ItemEvent, ItemTracker, QueueEvents};
use super::returning_items::ReturningItems;
use crate::learn::actions::{RecentActions, has_missed_markers};
use crate::learn::baseline::{BaselineKey, Example, Measure, Uses};
use crate::learn::{Change, Observations};
use crate::recognize::recipes::DetectedQueue;
use crate::tree::names_by_parent;

impl Observations {
    /// Finds the events of the items in one change, and learns from them.
    pub(in crate::learn) fn observe_items(&mut self, change: &Change<'_>) {
        let queues = change.changed.iter();
        let queues = queues.filter_map(|path| Some((path, self.changed_queue(path, change)?)));
        let queues = Vec::from_iter(queues);
        if queues.is_empty() || change.differences.is_empty() {
            return;
        }

        let names = names_by_parent(change.differences);
        let has_events = change.is_complete && !self.lacks_events;
        let is_doubtful = has_missed_markers(change);
        for (path, queue) in queues {
            let events = match self.queues.get_mut(path).map(Arc::make_mut) {
                Some(record) => {
                    (record.tracker).count_deletions(&queue, &names, change, has_events);
                    let mut events = record.tracker.update(&queue, &names, change);
                    record.follow_returns(&queue, &mut events, change, &self.actions);
                    record.note_lost_claims(&events, change);
                    events
                }
                // The queue is no longer recognised, because its last items have left.
                None => ItemTracker::default().update(&queue, &names, change),
            };

            self.count_events(path, &events, change.at, is_doubtful);
            if change.is_complete {
                self.learn_claims(path, &events, change);
            }
            self.add_item_events(path, queue, events);
        }
    }

    /// Notes one deleted child that was no item, for each of these queues.
    pub(crate) fn skip_children(&mut self, queues: impl Iterator<Item = ZnodePath>) {
        for queue in queues {
            if let Some(record) = self.queue_mut(&queue) {
                record.tracker.skip_child();
            }
        }
    }

    /// Forgets the returning items that have become dead letters. Otherwise they would be expected
    /// back for a while.
    pub(in crate::learn) fn observe_dead_letters(&mut self, change: &Change<'_>) {
        if self.queues.is_empty() {
            return;
        }

        let paths = change.differences.iter().map(|difference| &difference.path);
        let origins = paths
            .filter(|path| path.name() == DeadLetterOrigin::ZNODE_NAME)
            .filter_map(|path| serde_json::from_slice(change.tree.get(path)?.data()).ok());

        for DeadLetterOrigin { queue, czxid, .. } in origins {
            if let Some(record) = self.queue_mut(&queue) {
                record.returning_items.forget(czxid);
            }
        }
    }

    pub(super) fn add_item_events(
        &mut self,
        path: &ZnodePath,
        queue: Arc<DetectedQueue>,
        events: Vec<ItemEvent>,
    ) {
        if !events.is_empty() {
            let path = path.clone();
            Arc::make_mut(&mut self.item_events).push(QueueEvents {
                path,
                queue,
                events,
            });
        }
    }

    /// Returns the queue at a path, before or after a change. Some queues are known to have claims
    /// only while a claim exists, so a version that has claims is preferred.
    fn changed_queue(&self, path: &ZnodePath, change: &Change<'_>) -> Option<Arc<DetectedQueue>> {
        let idle = self.queues.get(path).filter(|record| record.is_idle);
        let known = [
            change.catalog.queues.get(path),
            change.old_catalog.queues.get(path),
            idle.map(|record| &record.detected),
        ];
        let known = known.into_iter().flatten();
        known.min_by_key(|queue| queue.claims.is_none()).cloned()
    }

    /// Learns how long the consumers have had each item that has left. Items that were put back are
    /// ignored, because they do not show how long the work takes.
    fn learn_claims(&mut self, queue: &ZnodePath, events: &[ItemEvent], change: &Change<'_>) {
        let work = events
            .iter()
            .filter(|event| !event.is_action(&self.actions));
        let claims = work.filter_map(|event| match event {
            ItemEvent::Left {
                end:
                    ItemEnd::Claimed(claim)
                    | ItemEnd::AfterClaim {
                        claim,
                        is_atomic: true,
                    },
                ..
            } => Some(claim),
            _ => None,
        });

        for claim in claims {
            let key = BaselineKey::of_queue(queue, Measure::Claim);
            let duration_ms = claim.created.millis_until(change.at);
            let duration = Example::new(duration_ms, change.at, claim.czxid);
            let lessons = &mut self.lessons;
            self.endings
                .learn(&key, duration, Uses::ALL, change.thresholds, lessons);
        }
    }
}

impl QueueRecord {
    /// Remembers the owner of each claim that has ended while its item stayed. The console learns
    /// only later whether the owner's session has expired.
    fn note_lost_claims(&mut self, events: &[ItemEvent], change: &Change<'_>) {
        for event in events {
            if let ItemEvent::Returned { claim, .. } = event
                && let Some(znode) = change.old_tree.get(&claim.path)
                && let Some(session) = znode.stat().owner()
            {
                self.consumers.note_lost_claim(session, claim.czxid);
            }
        }
    }

    /// Finds the returning items in one change, and marks the arrivals that are returns.
    fn follow_returns(
        &mut self,
        queue: &DetectedQueue,
        events: &mut [ItemEvent],
        change: &Change<'_>,
        actions: &RecentActions,
    ) {
        // Returning items are not tracked in the queues of applications, which requeue at their own
        // pace: each launcher of Nodepool locks a request before it declines it. Nor are they
        // tracked among dead letters, which are meant to stay.
        let is_ignored = (queue.recipe.is_protected() && !queue.has_claims_beside_items())
            || queue.recipe.application.is_some()
            || queue.kind == QueueKind::DeadLetter;
        if is_ignored || change.tree.get(&queue.items).is_none() {
            self.returning_items = ReturningItems::default();
        } else {
            let is_work = |event: &ItemEvent| !event.is_action(actions);
            self.returning_items.update(queue, events, is_work, change);
        }
    }
}
