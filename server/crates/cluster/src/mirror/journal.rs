//! The newest events, and how many older ones were dropped.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::sync::watch;
use zooscope_host::clock::Clock;
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::event::EventNote;
use zooscope_protocol::view;
use zooscope_protocol::{Event, EventKind, Timestamp, ZnodePath, Zxid};

/// One path may have 1 MiB, so the number of events does not limit their memory.
const MAX_PATH_BYTES: usize = 64 * 1024 * 1024;

/// Events are numbered without gaps, so a reader notices what it missed.
#[derive(Debug)]
pub struct Journal {
    capacity: usize,
    clock: Clock,
    events: Mutex<Events>,
    newest: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Events {
    queue: VecDeque<Event>,
    path_bytes: usize,
}

impl Journal {
    /// Keeps the newest `capacity` events, at least one. It keeps fewer if their paths are very long.
    pub(crate) fn new(capacity: usize, clock: Clock) -> Self {
        Self {
            capacity: capacity.max(1),
            clock,
            events: Mutex::default(),
            newest: watch::Sender::new(0),
        }
    }

    /// Records an event of the console.
    pub fn record(&self, path: Option<ZnodePath>, note: EventNote) {
        let kind = match note {
            EventNote::Gap { .. } => EventKind::Gap,
            EventNote::Status { .. } => EventKind::Status,
            EventNote::Action { .. } => EventKind::Action,
            EventNote::Lock { .. } => EventKind::Lock,
        };

        self.add(|seq, at| Event {
            seq,
            at,
            kind,
            path,
            zxid: None,
            previous_zxid: None,
            note: Some(Box::new(note.into())),
        });
    }

    /// Records a change of a znode.
    pub(crate) fn record_change(
        &self,
        kind: EventKind,
        path: ZnodePath,
        zxid: Option<Zxid>,
        previous_zxid: Zxid,
    ) {
        let previous_zxid = Some(previous_zxid);
        self.add(|seq, at| Event {
            seq,
            at,
            kind,
            path: Some(path),
            zxid,
            previous_zxid,
            note: None,
        });
    }

    fn add(&self, event: impl FnOnce(u64, Timestamp) -> Event) {
        let mut events = self.events.lock();
        let seq = *self.newest.borrow() + 1;
        let event = event(seq, self.clock.now());
        events.path_bytes += path_bytes(&event);
        events.queue.push_back(event);

        while (events.queue.len() > self.capacity || events.path_bytes > MAX_PATH_BYTES)
            && let Some(oldest) = events.queue.pop_front()
        {
            events.path_bytes -= path_bytes(&oldest);
        }

        // Before the lock is released, so that the numbers are announced in order.
        self.newest.send_replace(seq);
    }

    /// The number of the newest event.
    pub(crate) fn newest(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// Up to `limit` visible events at or below `path` after number `after`, the oldest first.
    pub fn page(
        &self,
        after: u64,
        path: Option<&ZnodePath>,
        limit: usize,
        is_visible: impl Fn(&Event) -> bool,
    ) -> JournalPage {
        let all = &self.events.lock().queue;
        let oldest = all.front().map_or(1, |event| event.seq);
        let start = all.partition_point(|event| event.seq <= after);
        let matching = all
            .range(start..)
            .filter(|event| matches_path(event, path) && is_visible(event));
        let events = matching.take(limit).cloned().collect();

        JournalPage {
            events,
            dropped: (oldest - 1).saturating_sub(after),
            newest: *self.newest.borrow(),
        }
    }

    /// The newest `limit` visible events at or below `path`.
    pub fn latest(
        &self,
        path: Option<&ZnodePath>,
        limit: u32,
        is_visible: impl Fn(&Event) -> bool,
    ) -> view::Journal {
        let all = &self.events.lock().queue;
        let matching = all
            .iter()
            .rev()
            .filter(|event| matches_path(event, path) && is_visible(event));
        let mut events: Vec<Event> = matching.take(limit as usize).cloned().collect();
        events.reverse();

        view::Journal {
            limit,
            dropped: all.front().map_or(0, |event| event.seq - 1),
            newest: *self.newest.borrow(),
            events,
        }
    }
}

fn path_bytes(event: &Event) -> usize {
    event.path.as_ref().map_or(0, |path| path.as_str().len())
}

/// Events without a path, such as a change of the cluster's status, match every path.
fn matches_path(event: &Event, path: Option<&ZnodePath>) -> bool {
    match (path, &event.path) {
        (Some(path), Some(changed)) => changed.is_within(path),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_paths_are_limited_by_their_bytes() {
        let journal = Journal::new(1_000, Clock::new(Timestamp::default));
        let path = ZnodePath::root()
            .child(&"x".repeat(ZnodePath::MAX_BYTES - 1))
            .unwrap();
        for _ in 0..100 {
            journal.record_change(EventKind::Created, path.clone(), None, Zxid::default());
        }

        let page = journal.page(0, None, 1_000, |_| true);
        assert_eq!((page.events.len(), page.dropped), (64, 36));
    }

    #[test]
    fn dropped_events_are_counted() {
        let journal = Journal::new(3, Clock::new(Timestamp::default));
        for n in 1..=5 {
            let path = ZnodePath::parse(&format!("/q/{n}")).unwrap();
            journal.record_change(EventKind::Created, path, None, Zxid::default());
        }

        let page = journal.page(0, None, 10, |_| true);
        assert_eq!(
            page.events
                .iter()
                .map(|event| event.seq)
                .collect::<Vec<_>>(),
            [3, 4, 5]
        );
        assert_eq!((page.dropped, page.newest), (2, 5));
        assert_eq!(journal.page(3, None, 10, |_| true).dropped, 0);
        assert_eq!(journal.page(1, None, 1, |_| true).dropped, 1);
        assert_eq!(journal.page(u64::MAX, None, 1, |_| true).dropped, 0);

        let one = ZnodePath::parse("/q/4").unwrap();
        assert_eq!(journal.latest(Some(&one), 10, |_| true).events.len(), 1);
        assert_eq!(
            journal
                .latest(None, 2, |_| true)
                .events
                .iter()
                .map(|event| event.seq)
                .collect::<Vec<_>>(),
            [4, 5]
        );
    }
}
