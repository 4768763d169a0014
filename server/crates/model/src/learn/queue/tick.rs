//! Visits each queue once a second: counts its unread items, samples it, and lets old observations
//! expire.

use std::sync::Arc;

use zooscope_protocol::ZnodePath;

use super::backlog::backlog;
use super::events::ItemEvent;
use super::flow::QueueFlow;
use super::head::HeadItem;
use super::rhythm::QueueTick;
use super::sample::{Sample, Shift};
use crate::learn::{Observations, Scene};
use crate::recognize::queue_items::QueueItems;

impl Observations {
    /// Tells each queue that the mirror has stopped being live.
    pub(in crate::learn) fn interrupt_queues(&mut self) {
        for path in self.queues.clone().keys() {
            let Some(record) = self.queue_mut(path) else {
                continue;
            };

            record.is_interrupted = true;
            if let Some(flow) = &mut record.flow {
                Arc::make_mut(flow).rhythm.interrupt();
            }
        }
    }

    pub(in crate::learn) fn tick_queues(&mut self, scene: &Scene<'_>) {
        for path in self.queues.clone().keys() {
            self.count_unread_items(path, scene);
            self.sample_queue(path, scene);
        }
    }

    fn count_unread_items(&mut self, path: &ZnodePath, scene: &Scene<'_>) {
        let is_countable = self.can_count_unread_items(path);
        let Some(record) = self.queues.get_mut(path).map(Arc::make_mut) else {
            return;
        };
        let Some(directory) = scene.tree.get(&record.detected.items) else {
            return;
        };

        let count = record.tracker.tick(directory, scene.at);
        let is_after_gap = std::mem::take(&mut record.is_interrupted);
        if count == 0 || !is_countable {
            return;
        }

        let added = self.actions.take_unseen(directory.stat().czxid, count);
        if added > 0 {
            let depth = i32::try_from(added).unwrap_or(i32::MAX);
            let backlog = depth;
            *record.shift.get_or_insert_default() += Shift { depth, backlog };
        }

        // The rates span a gap, so they include its items. The history leaves gaps out.
        let arrived = count - added;
        let event = ItemEvent::Unread { count, arrived };
        record.counts.count(&event);
        if !is_after_gap {
            let queue = record.detected.clone();
            self.add_item_events(path, queue, vec![event]);
        }
    }

    fn sample_queue(&mut self, path: &ZnodePath, scene: &Scene<'_>) {
        let Scene {
            catalog,
            tree,
            thresholds,
            at,
            ..
        } = *scene;
        let Some(record) = self.queues.get_mut(path).map(Arc::make_mut) else {
            return;
        };
        let queue = &record.detected;

        record.consumers.observe(queue, at);
        if record.returning_items.has_old(at) {
            record.returning_items.forget_old(at);
        }

        let flow = Arc::make_mut(record.flow.get_or_insert_default());
        let czxid = tree.get(&queue.items).map(|it| it.stat().czxid);
        if let Some(czxid) = czxid.filter(|czxid| *czxid != flow.czxid) {
            *flow = QueueFlow {
                czxid,
                ..QueueFlow::default()
            };
        }

        let shift = record.shift.take();
        if let Some(shift) = shift {
            flow.shift(shift);
        }

        let items = QueueItems::of(tree, &catalog.member_indexes, queue);
        let first = items.as_ref().and_then(QueueItems::first);
        let mut sample = Sample {
            at,
            depth: queue.depth,
            backlog: items.map_or(0, |items| backlog(queue, &items, at)),
            ..record.counts
        };
        // The counters lack the held events, so the depth must lack them too.
        sample.shift(-record.held);
        let departures = czxid.map_or(0, |_| {
            flow.add(sample, queue, first.as_ref(), thresholds.growing)
        });

        let due = first.filter(|first| first.not_before <= Some(at));
        let tick = QueueTick {
            path,
            queue,
            tree,
            thresholds,
            at,
            due_since: due.map(|first| first.not_before.or(queue.oldest).unwrap_or(at)),
            head: flow.head.map(HeadItem::czxid).unwrap_or_default(),
            departures,
            has_action: shift.is_some() || record.held_count > 0,
            sample,
        };
        flow.rhythm
            .update(&tick, &mut self.endings, &mut self.lessons);
    }
}
