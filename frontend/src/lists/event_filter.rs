//! The filter of the event list, for example `path:/jobs/** type:deleted mail`.
//!
//! All terms must match, but only one of several `type:` terms. Other words must occur in the path or note. Gaps
//! always match, because their events are unknown.

use zooscope_protocol::{Event, EventKind, PathPattern, ZnodePath};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    paths: Vec<PathPattern>,
    kinds: Vec<EventKind>,
    words: Vec<String>,
    pub invalid_terms: Vec<String>,
}

pub fn event_kind_name(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Created => "created",
        EventKind::Deleted => "deleted",
        EventKind::DataChanged => "changed",
        EventKind::Gap => "gap",
        EventKind::Status => "status",
        EventKind::Action => "action",
        EventKind::Lock => "lock",
    }
}

pub const FILTERABLE_KINDS: [EventKind; 6] = [
    EventKind::Created,
    EventKind::Deleted,
    EventKind::DataChanged,
    EventKind::Status,
    EventKind::Action,
    EventKind::Lock,
];

impl EventFilter {
    /// Invalid terms are collected in `invalid_terms` and ignored.
    pub fn parse(text: &str) -> Self {
        let mut filter = Self::default();

        for term in text.split_whitespace() {
            match term.split_once(':') {
                Some(("path", pattern)) => match PathPattern::parse_filter(pattern) {
                    Ok(pattern) => filter.paths.push(pattern),
                    Err(_) => filter.invalid_terms.push(term.to_owned()),
                },
                Some(("type", word)) => {
                    match FILTERABLE_KINDS
                        .into_iter()
                        .find(|kind| event_kind_name(*kind) == word)
                    {
                        Some(kind) => filter.kinds.push(kind),
                        None => filter.invalid_terms.push(term.to_owned()),
                    }
                }
                Some(_) | None => filter.words.push(term.to_lowercase()),
            }
        }

        filter
    }

    pub fn accepts(&self, event: &Event) -> bool {
        if event.kind == EventKind::Gap {
            return true;
        }

        let path = event.path.clone().unwrap_or_else(ZnodePath::root);
        let note = event
            .note
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        let contains = |word: &String| {
            path.as_str().to_lowercase().contains(word) || note.to_lowercase().contains(word)
        };

        (self.kinds.is_empty() || self.kinds.contains(&event.kind))
            && self.paths.iter().all(|pattern| pattern.matches(&path))
            && self.words.iter().all(contains)
    }

    /// The deepest znode that contains all matching events. The server filters by it.
    pub fn common_path(&self) -> Option<ZnodePath> {
        self.paths
            .first()
            .map(PathPattern::literal_prefix)
            .filter(|path| !path.is_root())
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Timestamp;
    use zooscope_protocol::event::EventNoteCode;
    use zooscope_protocol::fact::Statement;

    use super::*;

    fn event(kind: EventKind, path: &str) -> Event {
        let path = ZnodePath::parse(path).ok();
        let note = Statement::without_fact(EventNoteCode::Action, "Outcome done".to_owned());
        Event {
            seq: 1,
            at: Timestamp(0),
            kind,
            path,
            zxid: None,
            previous_zxid: None,
            note: Some(Box::new(note)),
        }
    }

    #[test]
    fn plain_path_includes_descendants() {
        let accepts = |filter: &str, path: &str| {
            EventFilter::parse(filter).accepts(&event(EventKind::Created, path))
        };
        assert!(accepts("path:/jobs", "/jobs"));
        assert!(accepts("path:/jobs/", "/jobs/mail/item-1"));
        assert!(!accepts("path:/jobs", "/jobsite"));
        assert!(accepts("path:/", "/anything"));
        assert!(!accepts("path:/jobs/*", "/jobs/mail/item-7"));
    }

    #[test]
    fn terms_are_joined_with_and_kinds_with_or() {
        let filter = EventFilter::parse("path:/jobs/** type:deleted type:created MAIL");
        assert!(filter.accepts(&event(EventKind::Deleted, "/jobs/mail/1")));
        assert!(filter.accepts(&event(EventKind::Created, "/jobs/mail/1")));
        assert!(!filter.accepts(&event(EventKind::DataChanged, "/jobs/mail/1")));
        assert!(!filter.accepts(&event(EventKind::Deleted, "/jobs/thumbs/1")));
        assert!(!filter.accepts(&event(EventKind::Deleted, "/mail")));
        assert!(EventFilter::parse("outcome").accepts(&event(EventKind::Action, "/a")));
    }

    #[test]
    fn gap_always_passes() {
        let gap = event(EventKind::Gap, "");
        assert!(EventFilter::parse("path:/jobs type:deleted mail").accepts(&gap));
    }

    #[test]
    fn invalid_terms_are_listed() {
        let filter = EventFilter::parse("type:exploded path:jobs");
        assert_eq!(filter.invalid_terms, ["type:exploded", "path:jobs"]);
        assert!(filter.accepts(&event(EventKind::Created, "/a")));
    }

    #[test]
    fn common_path_ends_at_first_wildcard() {
        let root = |text: &str| {
            EventFilter::parse(text)
                .common_path()
                .map(|path| path.to_string())
        };
        assert_eq!(root("path:/jobs/ma*/x"), Some("/jobs".to_owned()));
        assert_eq!(root("path:/**"), None);
        assert_eq!(root("mail"), None);
    }
}
