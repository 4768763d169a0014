//! One record for each queue: its flow, its orphaned claims and its returning items.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use zooscope_protocol::{DeadLetterOrigin, Item, QueueKind, SessionId, Timestamp, ZnodePath, Zxid};

use self::claims::EndedClaim;
use self::growth::QueueGrowth;
use self::rhythm::{QueueRhythm, QueueTick};
use super::lock::record::ALWAYS;
use super::{Change, Observations, ReturningItems, Scene};
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::{DetectedQueue, OrphanedClaim};
use crate::tree::{Tree, names_by_parent};
use crate::{saturating_u32, set_entry};

pub(super) mod backlog;
mod claims;
pub(super) mod growth;
pub(super) mod returning_items;
pub(super) mod rhythm;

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
    /// The claims whose items may turn out to be finished, the newest first.
    pub(crate) ended_claims: Vec<EndedClaim>,
    /// The time at which each session last had an item. A session is forgotten once that time is
    /// outside the window for the rates.
    pub(crate) consumers: HashMap<SessionId, Timestamp>,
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

    fn observe_consumers(&mut self, queue: &DetectedQueue, at: Timestamp) {
        const MAX_CONSUMERS: usize = 1_000;

        self.consumers
            .retain(|_, seen| seen.millis_until(at) < QueueFlow::RATE_WINDOW_MS);
        if self.consumers.len() < MAX_CONSUMERS {
            self.consumers.extend(
                queue
                    .taken_items
                    .consumers
                    .iter()
                    .flatten()
                    .map(|session| (*session, at)),
            );
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct QueueFlow {
    /// The czxid of the directory. A recreated directory restarts its counters.
    czxid: Zxid,
    pub(super) samples: VecDeque<Sample>,
    ticks: u64,
    /// Whether the claims are created in the same directory as the items. The directory's counters
    /// then count both, which makes them useless for rates.
    pub(crate) counts_claims: bool,
    pub(crate) in_rate: Option<f64>,
    pub(crate) out_rate: Option<f64>,
    /// The recent depths of the queue at equal intervals, the oldest first.
    pub(crate) trend: Vec<u32>,
    pub(crate) rhythm: QueueRhythm,
    /// The start of the oldest claim, and the size of the backlog at the moment when that claim
    /// became the oldest.
    pub(super) oldest_claim: Option<(Timestamp, u32)>,
    pub(crate) growth: QueueGrowth,
    head: Option<HeadItem>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct HeadItem {
    /// The item's czxid and sequence number. Both are needed because a private item has no czxid.
    id: (Zxid, Option<i32>),
    /// The time at which the item was first seen at the head. `deleted` is the number of items that
    /// had left the queue by then.
    since: Timestamp,
    deleted: u32,
}

/// The state of a queue at one tick. `created` and `deleted` are the numbers of children that its
/// directory has ever gained and lost, according to the directory's stat.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Sample {
    pub(crate) at: Timestamp,
    pub(crate) created: u32,
    pub(crate) deleted: u32,
    /// The number of items that are due and not taken.
    pub(super) backlog: u32,
}

impl Sample {
    pub(super) fn depth(self) -> u32 {
        self.created.saturating_sub(self.deleted)
    }
}

impl QueueFlow {
    pub(super) const RATE_WINDOW_MS: u64 = 60_000;
    const MAX_TICKS_PER_TREND_POINT: u64 = 4;
    const MAX_TREND_POINTS: usize = 60;

    /// Returns the time at which the first item reached the head of the queue, if other items have
    /// left since then.
    pub(crate) fn head_passed_over(&self) -> Option<Timestamp> {
        let head = self.head?;
        let last = self.samples.back()?;
        (last.deleted != head.deleted).then_some(head.since)
    }

    /// Whether an item has left since the last tick.
    pub(crate) fn has_just_moved(&self, queue: &DetectedQueue, tree: &Tree) -> bool {
        let deleted = tree
            .get(&queue.items)
            .map(|directory| directory.stat().children_deleted());
        deleted != self.samples.back().map(|last| last.deleted)
    }

    fn observe_head(&mut self, first: Option<&Item>, at: Timestamp) {
        let Some((first, last)) = first.zip(self.samples.back().copied()) else {
            self.head = None;
            return;
        };

        let id = (first.czxid, first.sequence);
        if self.head.is_none_or(|head| head.id != id) {
            self.head = Some(HeadItem {
                id,
                since: at,
                deleted: last.deleted,
            });
        }
    }

    /// Adds a sample of the directory's counters, and updates the rates. Returns the number of
    /// items that have left since the previous sample.
    ///
    /// `growing_s` is the time in seconds after which steady growth counts as a problem.
    fn take_sample(
        &mut self,
        queue: &DetectedQueue,
        backlog: u32,
        tree: &Tree,
        at: Timestamp,
        growing_s: u64,
    ) -> u32 {
        let Some(stat) = tree.get(&queue.items).map(|directory| directory.stat()) else {
            return 0;
        };

        if self.czxid != stat.czxid {
            *self = Self {
                czxid: stat.czxid,
                ..Self::default()
            };
        }

        let sample = Sample {
            at,
            created: stat.children_created(),
            deleted: stat.children_deleted(),
            backlog,
        };
        let previous = self.samples.back();
        let departures =
            previous.map_or(0, |previous| sample.deleted.wrapping_sub(previous.deleted));
        self.growth.update(sample, departures > 0, growing_s);
        self.samples.push_back(sample);

        let is_old = |sample: &Sample| sample.at.millis_until(at) >= Self::RATE_WINDOW_MS;
        while self.samples.len() > 2 && self.samples.get(1).is_some_and(is_old) {
            self.samples.pop_front();
        }

        self.counts_claims |= queue.has_claims_beside_items();
        if self.counts_claims {
            self.in_rate = None;
            self.out_rate = None;
            self.growth = QueueGrowth::default();
        } else if let Some(first) = self.samples.front().filter(|first| first.at < at) {
            let seconds = first.at.millis_until(at) as f64 / 1_000.0;
            // Rates are rounded to two decimals, so that a steady rate does not keep changing.
            let rate = |now: u32, then: u32| {
                (f64::from(now.wrapping_sub(then)) / seconds * 100.0).round() / 100.0
            };
            self.in_rate = Some(rate(sample.created, first.created));
            self.out_rate = Some(rate(sample.deleted, first.deleted));
        }

        if self.oldest_claim.map(|(since, _)| since) != queue.taken_items.since {
            self.oldest_claim = queue.taken_items.since.map(|since| (since, backlog));
        }

        self.extend_trend(queue.depth);
        self.ticks += 1;
        departures
    }

    /// Adds a point to the trend if one is due. At first each tick adds a point. Whenever the trend
    /// is full, the interval between points doubles, up to a limit.
    fn extend_trend(&mut self, depth: u32) {
        let interval_at = |tick: u64| {
            let interval = (tick / Self::MAX_TREND_POINTS as u64 + 1).next_power_of_two();
            interval.min(Self::MAX_TICKS_PER_TREND_POINT)
        };

        let interval = interval_at(self.ticks);
        if interval > interval_at(self.ticks.saturating_sub(1)) {
            self.trend = self.trend.iter().copied().step_by(2).collect();
        }

        if self.ticks.is_multiple_of(interval) {
            self.trend.push(depth);
            let surplus = self.trend.len().saturating_sub(Self::MAX_TREND_POINTS);
            self.trend.drain(..surplus);
        }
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
        let present = queue.taken_items.consumers.as_ref()?.len();
        let recent = self
            .queues
            .get(path)
            .map_or(0, |record| record.consumers.len());
        Some(saturating_u32(present.max(recent)))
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
                ended_claims: Vec::new(),
                consumers: HashMap::new(),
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
        record.observe_consumers(queue, change.at);
    }

    /// Forgets the returning items that have become dead letters. Otherwise they would be expected
    /// back for a while.
    pub(super) fn observe_dead_letters(&mut self, change: &Change<'_>) {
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

    /// Learns from the items that were created or deleted in one change: how long their claims
    /// lasted, and whether they are items that have come back.
    pub(super) fn observe_items(&mut self, change: &Change<'_>) {
        let Change {
            old_tree,
            old_catalog,
            tree,
            catalog,
            changed,
            ..
        } = *change;

        // Some queues are known to have claims only while a claim exists. So a version of the queue
        // that has claims is preferred.
        let queue_at = |path: &ZnodePath| {
            let idle = self.queues.get(path).filter(|record| record.is_idle);
            let known = [
                catalog.queues.get(path),
                old_catalog.queues.get(path),
                idle.map(|record| &record.detected),
            ];
            let known = known.into_iter().flatten();
            known.min_by_key(|queue| queue.claims.is_none()).cloned()
        };

        let queues: Vec<_> = changed
            .iter()
            .filter_map(|path| Some((path, queue_at(path)?)))
            .collect();
        if queues.is_empty() {
            return;
        }

        let names = names_by_parent(change.differences);
        for (path, queue) in queues {
            self.learn_claims(path, &queue, &names, change);

            // Returning items are not tracked in the queues of applications, which requeue at their
            // own pace: each launcher of Nodepool locks a request before it declines it. Nor are
            // they tracked among dead letters, which are meant to stay.
            let is_ignored = (queue.recipe.is_protected() && !queue.has_claims_beside_items())
                || queue.recipe.application.is_some()
                || queue.kind == QueueKind::DeadLetter;
            let Some(record) = self.queue_mut(path) else {
                continue;
            };
            let czxid = |tree: &Tree, name| Some(tree.get(&queue.items)?.child(name)?.stat().czxid);
            let changed_items = names.get(&queue.items).into_iter().flatten();
            let gone = changed_items.filter(|name| czxid(tree, name).is_none());
            let gone = gone.filter_map(|name| czxid(old_tree, name));
            record.newest_gone = gone.fold(record.newest_gone, Zxid::max);

            if is_ignored || tree.get(&queue.items).is_none() {
                record.returning_items = ReturningItems::default();
            } else {
                record
                    .returning_items
                    .update(&queue, &names, old_tree, tree, change.at);
            }
        }
    }

    /// Tells each queue that the mirror has stopped being live.
    pub(super) fn interrupt_queues(&mut self) {
        for path in self.queues.clone().keys() {
            if let Some(flow) = self.queue_mut(path).and_then(|record| record.flow.as_mut()) {
                Arc::make_mut(flow).rhythm.interrupt();
            }
        }
    }

    pub(super) fn tick_queues(&mut self, scene: &Scene<'_>) {
        let Scene {
            catalog,
            tree,
            thresholds,
            at,
            ..
        } = *scene;

        for (path, earlier) in &self.queues.clone() {
            let queue = &earlier.detected;
            let Some(record) = self.queues.get_mut(path).map(Arc::make_mut) else {
                continue;
            };
            record.observe_consumers(queue, at);
            if record.returning_items.has_old(at) {
                record.returning_items.forget_old(at);
            }

            let flow = Arc::make_mut(record.flow.get_or_insert_default());
            let items = QueueItems::of(tree, &catalog.member_indexes, queue);
            let first = items.as_ref().and_then(QueueItems::first);
            let backlog = items.map_or(0, |items| backlog::backlog(queue, &items, at));

            let departures = flow.take_sample(queue, backlog, tree, at, thresholds.growing);
            flow.observe_head(first.as_ref(), at);

            let due = first.filter(|first| first.not_before <= Some(at));
            let due_since = due.map(|first| first.not_before.or(queue.oldest).unwrap_or(at));
            let tick = QueueTick {
                path,
                queue,
                tree,
                thresholds,
                at,
                due_since,
                head: flow.head.map(|head| head.id.0).unwrap_or_default(),
                departures,
                sample: flow.samples.back().copied().unwrap_or_default(),
            };
            flow.rhythm
                .update(&tick, &mut self.endings, &mut self.lessons);
        }
    }
}
