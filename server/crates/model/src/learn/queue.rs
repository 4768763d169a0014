//! One record for each queue. Its parts are in the modules below: `items` updates them when the
//! tree changes, and `tick` once a second.

use std::sync::Arc;

use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use self::consumers::{LastItem, RecentConsumers};
use self::events::ItemTracker;
use self::flow::QueueFlow;
use self::sample::{Sample, Shift};
use super::lock::record::ALWAYS;
use super::{Change, Observations, ReturningItems};
use crate::recognize::recipes::{DetectedQueue, OrphanedClaim};
use crate::set_entry;
use crate::tree::session_report::SessionReport;

mod backlog;
mod consumers;
pub(super) mod counting;
pub(super) mod course;
pub(super) mod events;
pub(super) mod flow;
pub(super) mod growth;
mod head;
mod items;
pub(super) mod returning_items;
pub(super) mod rhythm;
mod sample;
mod tick;
mod trend;
mod unread;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct QueueRecord {
    /// How the queue was last recognised, with its kind.
    pub(crate) detected: Arc<DetectedQueue>,
    /// Whether its directory is empty, so that only the console remembers the queue.
    pub(crate) is_idle: bool,
    /// Whether the console could not read one of its first items.
    pub(crate) has_had_private_items: bool,
    /// The czxid of the newest item that the console has seen leave.
    pub(crate) newest_gone: Zxid,
    /// The rates and trends of the queue. This is `None` until the queue's first tick.
    pub(crate) flow: Option<Arc<QueueFlow>>,
    /// The claims whose items do not exist, each with the time at which it was first seen.
    pub(crate) orphans: Vec<(OrphanedClaim, Timestamp)>,
    pub(crate) returning_items: ReturningItems,
    pub(crate) tracker: ItemTracker,
    /// The counters of the next sample.
    pub(crate) counts: Sample,
    /// What actions have done to the queue since the last tick, if anything.
    pub(crate) shift: Option<Shift>,
    /// The number of events that wait for a marker. `held` is their total effect.
    pub(crate) held_count: usize,
    pub(crate) held: Shift,
    /// Whether the mirror has stopped being live since the last tick.
    pub(crate) is_interrupted: bool,
    pub(crate) consumers: RecentConsumers,
}

impl QueueRecord {
    /// Whether the queue has no items, and nothing to report.
    pub(crate) fn is_unused(&self) -> bool {
        self.detected.depth == 0 && self.orphans.is_empty() && !self.returning_items.has_returns()
    }

    /// Returns the time at which the queue next needs a tick. That is always, because its rates and
    /// its trend need a sample from every tick, even while it is empty.
    pub(crate) fn next_due(&self) -> Timestamp {
        ALWAYS
    }

    /// Whether an item has left since the last tick.
    pub(crate) fn has_just_moved(&self) -> bool {
        let last = self.flow.as_ref().and_then(|flow| flow.samples.back());
        last.is_none_or(|last| last.deleted != self.counts.deleted)
    }
}

impl Observations {
    pub(crate) fn flow(&self, queue: &ZnodePath) -> Option<&QueueFlow> {
        self.queues.get(queue)?.flow.as_deref()
    }

    pub(crate) fn returning_items(&self, queue: &ZnodePath) -> Option<&ReturningItems> {
        Some(&self.queues.get(queue)?.returning_items).filter(|items| !items.is_empty())
    }

    /// Returns the number of consumers, including those that are between two items. Returns `None`
    /// if the recipe does not reveal its consumers.
    pub(crate) fn consumer_count(&self, path: &ZnodePath, queue: &DetectedQueue) -> Option<u32> {
        self.queues.get(path)?.consumers.count(queue)
    }

    /// Stops counting the consumers that a complete report of the sessions lacks. A session that
    /// had an item after the servers were asked may be newer than the report.
    pub(crate) fn forget_unlisted_consumers(&mut self, report: &SessionReport) {
        if report.lists_all_sessions {
            self.forget_consumers(|session, last| {
                last.seen < report.at && !report.clients.contains_key(&session)
            });
        }
    }

    /// Stops counting the consumers that have lost one of these znodes, each with its czxid.
    pub(crate) fn forget_expired_consumers(&mut self, znodes: &[(ZnodePath, Zxid)]) {
        self.forget_consumers(|_, last| {
            (znodes.iter()).any(|(_, czxid)| last.lost_claim == Some(*czxid))
        });
    }

    fn forget_consumers(&mut self, has_ended: impl Fn(SessionId, LastItem) -> bool) {
        for (path, record) in &self.queues.clone() {
            if record.consumers.any(&has_ended)
                && let Some(record) = self.queue_mut(path)
            {
                record.consumers.forget(&has_ended);
            }
        }
    }

    /// Whether each child of a queue's directory that comes and goes unread is known to be an item.
    /// Claims beside the items spoil that. So do Solr's answers, unless watch events name them.
    pub(crate) fn can_count_unread_items(&self, path: &ZnodePath) -> bool {
        self.queues.get(path).is_some_and(|record| {
            let lacks_events = self.lacks_events || record.has_had_private_items;
            !(record.detected.has_claims_beside_items()
                || record.flow.as_ref().is_some_and(|flow| flow.counts_claims)
                || record.detected.may_have_answers() && lacks_events)
        })
    }

    fn queue_mut(&mut self, queue: &ZnodePath) -> Option<&mut QueueRecord> {
        self.queues.get_mut(queue).map(Arc::make_mut)
    }

    /// Updates the record of one queue after a change. `idle` is the queue that the console
    /// remembers at the path, if the tree shows none.
    pub(super) fn observe_queue(
        &mut self,
        path: &ZnodePath,
        idle: Option<DetectedQueue>,
        change: &Change<'_>,
    ) {
        let recognised = change.catalog.queues.get(path).cloned();
        let is_idle = recognised.is_none();
        let Some(queue) = &recognised.or(idle.map(Arc::new)) else {
            set_entry(&mut self.queues, path, None);
            return;
        };

        let record = Arc::make_mut(self.queues.entry(path.clone()).or_insert_with(|| {
            Arc::new(QueueRecord {
                detected: Arc::clone(queue),
                is_idle,
                has_had_private_items: false,
                newest_gone: Zxid(0),
                flow: None,
                orphans: Vec::new(),
                returning_items: ReturningItems::default(),
                tracker: ItemTracker::default(),
                counts: Sample::default(),
                shift: None,
                held_count: 0,
                held: Shift::default(),
                is_interrupted: false,
                consumers: RecentConsumers::default(),
            })
        }));
        record.detected = Arc::clone(queue);
        record.is_idle = is_idle;

        let items = change.tree.get(&queue.items);
        let first = items.and_then(|items| items.children().next());
        record.has_had_private_items |= first.is_some_and(|(_, item)| !item.stat().is_known());

        let orphans = queue.taken_items.orphans.iter().map(|orphan| {
            let known = record.orphans.iter().find(|(other, _)| other == orphan);
            (orphan.clone(), known.map_or(change.at, |(_, since)| *since))
        });
        record.orphans = orphans.collect();
        record.consumers.observe(queue, change.at);
    }
}
