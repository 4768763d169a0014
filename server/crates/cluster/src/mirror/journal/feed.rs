//! The newest events that one reader wants to see. Each update examines only the events since the last one.

use std::collections::VecDeque;

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::event::Description;
use zooscope_protocol::stream::view::{self, EventFilter};
use zooscope_protocol::{Event, EventKind};

use super::{Journal, is_in_scope};

/// Belongs to one filter and one reader.
#[derive(Debug, Default)]
pub struct EventFeed {
    /// The number of the last event that was examined. `None` before the first update.
    cursor: Option<u64>,
    /// Redacted, the oldest first.
    rows: VecDeque<Event>,
    total: u64,
    has_dropped: bool,
}

impl EventFeed {
    /// Returns the new content, unless it is the same as at the last call. The first call searches all events of the journal.
    pub fn update(
        &mut self,
        journal: &Journal,
        filter: &EventFilter,
        reader: &dyn Reader,
    ) -> Option<view::Journal> {
        let is_first = self.cursor.is_none();
        let (news, has_dropped) = self.take_news(journal, filter, reader);
        let mut has_changed = std::mem::replace(&mut self.has_dropped, has_dropped) != has_dropped;

        let query = filter.query.to_lowercase();
        let words: Vec<&str> = query.split_whitespace().collect();
        for mut event in news {
            // A word must not find what the reader may not see.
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

    /// Changes with each event of the journal.
    pub fn version(&self) -> u64 {
        self.cursor.unwrap_or_default()
    }

    /// The events after the cursor, and whether the journal has dropped any so far. A late cause stands for the deletion that it
    /// completes.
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

/// A gap has all words, because its events are unknown. `words` are in lower case.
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
