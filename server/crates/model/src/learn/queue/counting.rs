//! Counts each arrival and departure, either as the work of clients or as the effect of an action.
//!
//! Only the work of clients is in the counters of a sample. An action shifts the earlier
//! samples instead, so that the trends continue as if its items had always been there, or never.

use std::sync::Arc;

use zooscope_protocol::{QueueKind, Timestamp, ZnodePath};

use super::QueueRecord;
use super::events::ItemEvent;
use super::returning_items::ZnodeId;
use super::sample::Shift;
use crate::learn::Observations;
use crate::learn::actions::RecentActions;

/// An event that happened while a marker was awaited, and that the marker may explain.
#[derive(Debug, Clone)]
pub(crate) struct HeldEvent {
    at: Timestamp,
    queue: ZnodePath,
    event: ItemEvent,
    shift: Shift,
}

impl Observations {
    /// Counts the events of one change, or holds them back. `is_doubtful` says that any of them may
    /// be the effect of an action whose marker is gone.
    pub(super) fn count_events(
        &mut self,
        path: &ZnodePath,
        events: &[ItemEvent],
        at: Timestamp,
        is_doubtful: bool,
    ) {
        let Some(record) = self.queues.get_mut(path).map(Arc::make_mut) else {
            return;
        };
        let must_wait = self.actions.awaited_since().is_some();

        for event in events {
            let Some(shift) = record.shift_of(event, at) else {
                continue;
            };

            if is_doubtful || event.is_action(&self.actions) {
                record.count_action(event, shift, &mut self.actions);
            } else if must_wait {
                record.held_count += 1;
                record.held += shift;
                self.held_events.push_back(HeldEvent {
                    at,
                    queue: path.clone(),
                    event: event.clone(),
                    shift,
                });
            } else {
                record.count_work(event);
            }
        }
    }

    /// Counts the held events whose markers have been read.
    pub(crate) fn count_held_events(&mut self) {
        let since = self.actions.awaited_since();
        let is_settled = |held: &HeldEvent| since.is_none_or(|since| held.at < since);

        while self.held_events.front().is_some_and(is_settled)
            && let Some(held) = self.held_events.pop_front()
        {
            // The queue may have been forgotten and recognised again since the event.
            let record = self.queues.get_mut(&held.queue).map(Arc::make_mut);
            let Some(record) = record.filter(|record| record.held_count > 0) else {
                continue;
            };

            record.held_count -= 1;
            record.held += -held.shift;
            if held.event.is_action(&self.actions) {
                record.count_action(&held.event, held.shift, &mut self.actions);
            } else {
                record.count_work(&held.event);
            }
        }
    }
}

impl QueueRecord {
    /// Returns `None` unless the event changes the depth.
    fn shift_of(&self, event: &ItemEvent, at: Timestamp) -> Option<Shift> {
        let (item, depth) = match event {
            ItemEvent::Arrived { item, .. } => (item, 1),
            ItemEvent::Left { item, .. } => (item, -1),
            _ => return None,
        };

        let is_due = self.detected.kind != QueueKind::Delay || item.due <= at;
        let backlog = if is_due { depth } else { 0 };
        Some(Shift { depth, backlog })
    }

    fn count_work(&mut self, event: &ItemEvent) {
        self.counts.count(event);
        if let ItemEvent::Left { item, .. } = event {
            self.newest_gone = self.newest_gone.max(item.czxid);
        }
    }

    fn count_action(&mut self, event: &ItemEvent, shift: Shift, actions: &mut RecentActions) {
        *self.shift.get_or_insert_default() += shift;

        if let ItemEvent::Arrived { item, .. } | ItemEvent::Left { item, .. } = event {
            self.returning_items.forget_znode(&ZnodeId::of(item));
        }
        if let (ItemEvent::Arrived { .. }, Some(flow)) = (event, &self.flow) {
            actions.take_unseen(flow.czxid, 1);
        }
    }
}
