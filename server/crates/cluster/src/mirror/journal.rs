//! The newest events. A change of a znode is listed when the mirror has read it, because only then its meaning is known.

mod feed;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;
use zooscope_host::clock::Clock;
use zooscope_model::{Difference, Meanings, Revision};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::history::event::{ContenderEnd, EventNote, Meaning};
use zooscope_protocol::{ClusterStatus, Event, EventKind, Timestamp, ZnodePath, Zxid};

pub use self::feed::EventFeed;

/// One path may have 1 MiB, so the number of events does not limit their memory.
const MAX_PATH_BYTES: usize = 64 * 1024 * 1024;
/// If the mirror takes longer to read a change, its event is listed without a meaning. A live mirror is faster.
const MAX_PENDING_MS: u64 = 2_500;

/// Events are numbered without gaps, so a reader notices what it missed.
#[derive(Debug)]
pub struct Journal {
    capacity: usize,
    keeps_values: bool,
    started_at: Timestamp,
    clock: Clock,
    events: Mutex<Events>,
    newest: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Events {
    queue: VecDeque<Entry>,
    path_bytes: usize,
    /// The number of the last event.
    recorded: u64,
    /// Readers get the events up to this number. The next one is pending, and holds back all later ones.
    listed: u64,
}

#[derive(Debug)]
struct Entry {
    event: Event,
    is_pending: bool,
    /// For a late cause: the number of its deletion.
    completes: Option<u64>,
}

impl Journal {
    /// Keeps the newest `capacity` events, at least one. It keeps fewer if their paths are very long.
    pub(crate) fn new(capacity: usize, keeps_values: bool, clock: Clock) -> Self {
        Self {
            capacity: capacity.max(1),
            keeps_values,
            started_at: clock.now(),
            clock,
            events: Mutex::default(),
            newest: watch::Sender::new(0),
        }
    }

    /// Records an event of the console.
    pub fn record(&self, path: Option<ZnodePath>, note: EventNote) {
        let event = Event::of_note(0, self.clock.now(), path, note);
        self.change(|events| events.push(event.into()));
    }

    /// Records a change of a znode. It is pending until [`Self::explain`] finds it in a revision.
    pub(crate) fn record_change(
        &self,
        kind: EventKind,
        path: ZnodePath,
        zxid: Option<Zxid>,
        previous_zxid: Zxid,
    ) {
        let event = Event {
            zxid,
            previous_zxid: Some(previous_zxid),
            ..Event::new(0, self.clock.now(), kind, Some(path))
        };
        let entry = Entry {
            is_pending: true,
            ..event.into()
        };
        self.change(|events| events.push(entry));
    }

    /// Adds the meanings of the changes from one revision to the next. `end_of` knows why a znode was deleted, if anything does yet.
    pub(crate) fn explain(
        &self,
        before: &Revision,
        after: &Revision,
        differences: &[Difference],
        end_of: impl Fn(&ZnodePath) -> Option<ContenderEnd>,
    ) {
        // The first scan has no tree to compare with. Its events would wait, and then seem to be of znodes that it has not read.
        if before.info.status == ClusterStatus::Scanning {
            return self.list_all();
        }

        let unlisted = self.events.lock().unlisted_changes();
        let meanings = Meanings::between(before, after, differences, &unlisted);

        let attach = |event: &mut Event, mut meaning: Meaning| {
            if event.kind == EventKind::Deleted {
                meaning.end = event.path.as_ref().and_then(&end_of);
            }
            meaning.value.take_if(|_| !self.keeps_values);
            event.meaning = Some(Arc::new(meaning));
        };

        self.change(|events| {
            for (seq, meaning) in meanings.of_events {
                if let Some(entry) = events.get_mut(seq).filter(|entry| entry.is_pending) {
                    attach(&mut entry.event, meaning);
                    entry.is_pending = false;
                }
            }

            if meanings.has_skipped {
                events.push(Event::skipped(0, after.at).into());
            }
            for (kind, path, meaning) in meanings.unannounced {
                let mut event = Event::new(0, after.at, kind, Some(path));
                attach(&mut event, meaning);
                events.push(event.into());
            }
        });
        self.list_overdue();
    }

    /// Stops waiting for the meanings that are late. Call it about once a second.
    pub(crate) fn list_overdue(&self) {
        let now = self.clock.now();
        self.stop_waiting(|event| event.at.0.abs_diff(now.0) >= MAX_PENDING_MS);
    }

    /// Stops waiting for meanings, because no revision will show the changes.
    pub(crate) fn list_all(&self) {
        self.stop_waiting(|_| true);
    }

    fn stop_waiting(&self, is_due: impl Fn(&Event) -> bool) {
        self.change(|events| {
            let start = events.index_after(events.listed);
            let unlisted = events.queue.range_mut(start..);
            for entry in unlisted.take_while(|entry| is_due(&entry.event)) {
                entry.is_pending = false;
            }
        });
    }

    /// Adds causes to the deletions of znodes, which are given by path and czxid. Each also becomes an event, for readers that cannot
    /// change a row. Linear in the number of events since the oldest of these deletions.
    pub(crate) fn record_causes(&self, mut causes: HashMap<(ZnodePath, Zxid), ContenderEnd>) {
        let now = self.clock.now();

        self.change(|events| {
            let mut late = Vec::new();
            for Entry { event, .. } in events.queue.iter_mut().rev() {
                if causes.is_empty() {
                    break;
                }
                let Some(end) = take_cause(&mut causes, event) else {
                    continue;
                };

                let meaning = Arc::make_mut(event.meaning.get_or_insert_default());
                meaning.end = Some(end);

                let cause = Meaning {
                    step: None,
                    ..meaning.clone()
                };
                let cause = Event {
                    meaning: Some(Arc::new(cause)),
                    ..Event::new(0, now, EventKind::Cause, event.path.clone())
                };
                late.push(Entry {
                    completes: Some(event.seq),
                    ..cause.into()
                });
            }

            for entry in late.into_iter().rev() {
                events.push(entry);
            }
        });
    }

    /// Removes the data of znodes from the events, because the console may no longer read it. `None` stands for all znodes.
    pub(super) fn forget_values(&self, paths: Option<&HashSet<&ZnodePath>>) {
        for Entry { event, .. } in &mut self.events.lock().queue {
            let is_named = |path: &ZnodePath| paths.is_none_or(|paths| paths.contains(path));
            if let Some(meaning) = &mut event.meaning
                && meaning.value.is_some()
                && event.path.as_ref().is_some_and(is_named)
            {
                Arc::make_mut(meaning).value = None;
            }
        }
    }

    /// Drops the oldest events afterwards, and lists the new ones.
    fn change(&self, change: impl FnOnce(&mut Events)) {
        let mut events = self.events.lock();
        change(&mut events);

        while (events.queue.len() > self.capacity || events.path_bytes > MAX_PATH_BYTES)
            && let Some(oldest) = events.queue.pop_front()
        {
            events.path_bytes -= path_bytes(&oldest.event);
        }

        let start = events.index_after(events.listed);
        let ready = events
            .queue
            .range(start..)
            .take_while(|entry| !entry.is_pending);
        if let Some(newest) = ready.last().map(|entry| entry.event.seq) {
            events.listed = newest;

            // Before the lock is released, so that the numbers are announced in order.
            self.newest.send_replace(newest);
        }
    }

    /// The number of the newest event.
    pub(crate) fn newest(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// Up to `limit` events at or below `path` after number `after`, the oldest first. They are visible to the reader, but not redacted.
    pub fn page(
        &self,
        after: u64,
        path: Option<&ZnodePath>,
        limit: usize,
        reader: &dyn Reader,
    ) -> JournalPage {
        let events = self.events.lock();
        let listed = events.listed_after(after).map(|entry| &entry.event);
        let wanted = listed.filter(|event| is_in_scope(event, path, reader));

        JournalPage {
            events: wanted.take(limit).cloned().collect(),
            dropped: events.dropped().saturating_sub(after),
            newest: events.listed.max(events.dropped()),
            started_at: self.started_at,
        }
    }
}

impl Events {
    fn push(&mut self, mut entry: Entry) {
        self.recorded += 1;
        entry.event.seq = self.recorded;
        self.path_bytes += path_bytes(&entry.event);
        self.queue.push_back(entry);
    }

    fn dropped(&self) -> u64 {
        self.recorded - self.queue.len() as u64
    }

    /// The index of the first entry with a higher number.
    fn index_after(&self, seq: u64) -> usize {
        seq.min(self.recorded).saturating_sub(self.dropped()) as usize
    }

    fn index(&self, seq: u64) -> Option<usize> {
        usize::try_from(seq.checked_sub(self.dropped() + 1)?).ok()
    }

    fn get(&self, seq: u64) -> Option<&Event> {
        Some(&self.queue.get(self.index(seq)?)?.event)
    }

    fn get_mut(&mut self, seq: u64) -> Option<&mut Entry> {
        self.queue.get_mut(self.index(seq)?)
    }

    fn listed_after(&self, seq: u64) -> impl Iterator<Item = &Entry> {
        let end = self.index_after(self.listed);
        self.queue.range(self.index_after(seq).min(end)..end)
    }

    fn unlisted_changes(&self) -> Vec<Event> {
        let unlisted = self.queue.range(self.index_after(self.listed)..);
        let changes = unlisted.filter(|entry| entry.is_pending || entry.event.meaning.is_some());
        changes.map(|entry| entry.event.clone()).collect()
    }
}

impl From<Event> for Entry {
    fn from(event: Event) -> Self {
        Self {
            event,
            is_pending: false,
            completes: None,
        }
    }
}

fn take_cause(
    causes: &mut HashMap<(ZnodePath, Zxid), ContenderEnd>,
    event: &Event,
) -> Option<ContenderEnd> {
    if event.kind != EventKind::Deleted {
        return None;
    }

    let czxid = event.meaning.as_ref()?.czxid?;
    causes.remove(&(event.path.clone()?, czxid))
}

fn path_bytes(event: &Event) -> usize {
    event.path.as_ref().map_or(0, |path| path.as_str().len())
}

/// Events without a path, such as gaps, belong to each subtree. The console's own znodes belong only to their own.
fn is_in_scope(event: &Event, top: Option<&ZnodePath>, reader: &dyn Reader) -> bool {
    let Some(path) = &event.path else {
        return true;
    };
    let is_own = |path: &ZnodePath| path.segments().next() == Some("zooscope");

    top.is_none_or(|top| path.is_within(top))
        && (!is_own(path) || top.is_some_and(is_own))
        && reader.can_see(path)
}
