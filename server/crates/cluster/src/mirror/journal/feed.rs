//! Follows the journal for one reader, and keeps the newest events that match a filter. Each update
//! examines only the events since the previous update.

use std::collections::VecDeque;
use std::sync::Arc;

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::event::Description;
use zooscope_protocol::stream::view::{self, EventFilter};
use zooscope_protocol::{Event, EventKind};

use super::{Journal, is_in_scope};

/// The newest events that match a filter. A feed must always be updated with the same filter and
/// the same reader.
#[derive(Debug, Default)]
pub struct EventFeed {
    /// The number of the last event that was examined. `None` before the first update.
    cursor: Option<u64>,
    /// The matching events, redacted, the oldest first.
    rows: VecDeque<Event>,
    total: u64,
    has_dropped: bool,
    /// The journal's number of purges at the last update.
    purges: u64,
}

impl EventFeed {
    /// Returns the feed's content, or `None` if it has not changed since the last call. The first
    /// call searches all events of the journal.
    pub fn update(
        &mut self,
        journal: &Journal,
        filter: &EventFilter,
        reader: &dyn Reader,
    ) -> Option<view::Journal> {
        let is_first = self.cursor.is_none();
        let mut has_changed = self.follow_purges(journal);
        let (news, has_dropped) = self.take_news(journal, filter, reader);
        has_changed |= std::mem::replace(&mut self.has_dropped, has_dropped) != has_dropped;

        let query = filter.query.to_lowercase();
        let words: Vec<&str> = query.split_whitespace().collect();
        for mut event in news {
            // Redact before searching, so that a search cannot reveal data that the reader may not
            // see.
            event.redact(reader);
            if has_words(&event, &words) {
                has_changed |= self.add(event, filter.limit as usize);
            }
        }

        (is_first || has_changed).then(|| view::Journal {
            limit: filter.limit,
            has_dropped,
            total: self.total,
            events: self.rows.iter().cloned().collect(),
        })
    }

    /// Returns a number that changes whenever the feed has examined new events of the journal.
    pub fn version(&self) -> u64 {
        self.cursor.unwrap_or_default()
    }

    /// Removes the data from the rows whose events in the journal no longer have it, if the journal
    /// was purged since the last update. Returns whether the rows have changed.
    fn follow_purges(&mut self, journal: &Journal) -> bool {
        let events = journal.events.lock();
        if std::mem::replace(&mut self.purges, events.purges) == events.purges {
            return false;
        }

        let has_value = |event: &Event| event.meaning.as_ref().is_some_and(|it| it.value.is_some());
        let mut has_changed = false;
        for row in &mut self.rows {
            if has_value(row)
                && !events.get(row.seq).is_some_and(has_value)
                && let Some(meaning) = &mut row.meaning
            {
                Arc::make_mut(meaning).value = None;
                has_changed = true;
            }
        }
        has_changed
    }

    /// Returns the events after the cursor, and whether the journal has ever dropped events. An
    /// event that reports the cause of an earlier deletion is replaced by that deletion, which now
    /// includes the cause.
    fn take_news(
        &mut self,
        journal: &Journal,
        filter: &EventFilter,
        reader: &dyn Reader,
    ) -> (Vec<Event>, bool) {
        let events = journal.events.lock();
        let after = self.version();
        let mut news = Vec::new();

        if let Some(oldest) = events.queue.front().map(|entry| &entry.event)
            && self.cursor.is_some_and(|cursor| cursor + 1 < oldest.seq)
        {
            news.push(Event::skipped(oldest.seq - 1, oldest.at));
        }

        let listed = events
            .listed_after(after)
            .filter_map(|entry| match entry.completes {
                Some(deletion) if deletion <= after => events.get(deletion),
                Some(_) => None,
                None => Some(&entry.event),
            });
        let wanted = listed.filter(|event| is_in_scope(event, filter.path.as_ref(), reader));
        news.extend(wanted.cloned());

        self.cursor = Some(events.listed.max(events.dropped()));
        (news, events.dropped() > 0)
    }

    /// Returns whether the rows have changed.
    fn add(&mut self, event: Event, limit: usize) -> bool {
        match self.rows.binary_search_by_key(&event.seq, |row| row.seq) {
            Ok(index) => self.rows[index] = event,
            Err(0) if self.rows.len() >= limit => return false,
            Err(index) => {
                self.rows.insert(index, event);
                self.total += 1;
            }
        }

        if self.rows.len() > limit {
            self.rows.pop_front();
        }
        true
    }
}

/// Returns whether an event's text contains all `words`, which must be in lower case. A gap always
/// matches, because the events in it are unknown.
fn has_words(event: &Event, words: &[&str]) -> bool {
    if words.is_empty() || event.kind == EventKind::Gap {
        return true;
    }

    let path = event.path.as_ref().map_or("", |path| path.as_str());
    let session = event.meaning.as_ref().and_then(|meaning| meaning.session);
    let session = session.map(|id| id.to_string()).unwrap_or_default();
    let (kind, description) = (event.kind.label(), Description::of(event));

    let text = format!("{kind} {path} {description} {session}").to_lowercase();
    words.iter().all(|word| text.contains(word))
}
