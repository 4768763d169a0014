//! Keeps the newest events. A watch event has only a kind and a path. Its *meaning*, such as "a
//! waiter has joined the lock", is known only after the mirror has read the change. Until then the
//! event is *pending*, and readers don't get it.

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

/// The limit for the total length of the events' paths. Limiting the number of events is not
/// enough, because a single path can be 1 MiB long.
const MAX_PATH_BYTES: usize = 64 * 1024 * 1024;
/// How long an event waits for the mirror to read its change. After that, readers get the event
/// without a meaning. A live mirror never takes this long.
const MAX_PENDING_MS: u64 = 2_500;

/// The newest events of a cluster. Events have consecutive numbers, so a reader notices when it has
/// missed some.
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
    /// The number of the last event that readers may see. The event after it is still pending, and
    /// holds back all later ones.
    listed: u64,
    /// How often data was removed from the events. Feeds then remove it from their copies.
    purges: u64,
}

#[derive(Debug)]
struct Entry {
    event: Event,
    is_pending: bool,
    /// If this event says why a znode was deleted earlier, this is the number of that earlier
    /// deletion event.
    completes: Option<u64>,
}

impl Journal {
    /// Creates a journal that keeps the newest `capacity` events, and at least one. It keeps fewer
    /// if their paths are very long.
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

    /// Records an event that comes from the console itself, such as a change of the status.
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

    /// Compares two successive revisions, and gives each pending event whose change they show its
    /// meaning. Changes that have sent no event are added as new events. `end_of` returns why a
    /// znode was deleted, if that is already known.
    pub(crate) fn explain(
        &self,
        before: &Revision,
        after: &Revision,
        differences: &[Difference],
        end_of: impl Fn(&ZnodePath) -> Option<ContenderEnd>,
    ) {
        // After the first scan there is no earlier tree to compare with, so release its events
        // without meanings. Otherwise they would stay pending, and later seem to be about znodes
        // that the mirror never read.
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

    /// Releases to readers the pending events that have waited too long for their meaning. Call
    /// this about once a second.
    pub(crate) fn list_overdue(&self) {
        let now = self.clock.now();
        self.stop_waiting(|event| event.at.0.abs_diff(now.0) >= MAX_PENDING_MS);
    }

    /// Releases all pending events to readers without a meaning. Call this when no revision will
    /// show their changes.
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

    /// Adds to earlier deletion events why each znode was deleted, for example because its session
    /// expired. The keys of `causes` are the path and the czxid of the deleted znodes.
    ///
    /// Each cause is also recorded as a new event, for readers that cannot update an event that
    /// they have already shown. The time taken is linear in the number of events since the oldest
    /// of these deletions.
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

            // The search ran from the newest event to the oldest, so reverse the causes to keep the
            // order of their deletions.
            for entry in late.into_iter().rev() {
                events.push(entry);
            }
        });
    }

    /// Removes the data of these znodes from all events, because the console is no longer allowed
    /// to read it. `None` stands for all znodes.
    pub(super) fn forget_values(&self, paths: Option<&HashSet<&ZnodePath>>) {
        let mut events = self.events.lock();
        events.purges += 1;

        for Entry { event, .. } in &mut events.queue {
            if let Some(meaning) = &mut event.meaning
                && meaning.value.is_some()
                && let Some(path) = &event.path
                && paths.is_none_or(|paths| paths.contains(path))
            {
                Arc::make_mut(meaning).value = None;
            }
        }
    }

    /// Applies a change to the events. Afterwards it drops the oldest events that exceed the
    /// limits, and releases to readers the events that no pending event holds back.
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

            // Notify readers while the mutex is still held, so that the numbers are announced in
            // order.
            self.newest.send_replace(newest);
        }
    }

    /// Subscribes to the number of the newest event that readers may see.
    pub(crate) fn newest(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// Returns up to `limit` events at or below `path` whose number is higher than `after`, the
    /// oldest first. Events about hidden znodes are left out, but the caller must still redact the
    /// others.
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

    /// Returns the index of the first entry whose number is higher than `seq`.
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

    /// Returns the entries that readers may see, and whose number is higher than `seq`.
    fn listed_after(&self, seq: u64) -> impl Iterator<Item = &Entry> {
        let end = self.index_after(self.listed);
        self.queue.range(self.index_after(seq).min(end)..end)
    }

    /// Returns the events about znode changes that readers may not see yet: the pending ones, and
    /// those that a pending event holds back.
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

/// Returns whether a reader who looks at the subtree `top` gets an event. Events without a path,
/// such as gaps, belong to every subtree. Events below `/zooscope` are included only if `top` is in
/// `/zooscope` too.
fn is_in_scope(event: &Event, top: Option<&ZnodePath>, reader: &dyn Reader) -> bool {
    let Some(path) = &event.path else {
        return true;
    };
    let is_own = |path: &ZnodePath| path.segments().next() == Some("zooscope");

    top.is_none_or(|top| path.is_within(top))
        && (!is_own(path) || top.is_some_and(is_own))
        && reader.can_see(path)
}
