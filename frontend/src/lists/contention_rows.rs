//! Chooses the rows of the overview's contention map.

use std::cmp::Reverse;

use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::history::{ContentionBy, ContentionMap, ContentionRow};
use zooscope_protocol::view::Overview;

/// Families come before healthy locks, but only this many.
const MAX_LEADING_FAMILIES: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ContentionEntry {
    Lock(String),
    /// By its pattern.
    Family(String),
    /// By its host.
    Client(String),
    Session(String),
}

impl ContentionEntry {
    /// The name of its row in the map.
    pub fn name(&self) -> &str {
        let (Self::Lock(name) | Self::Family(name) | Self::Client(name) | Self::Session(name)) =
            self;
        name
    }
}

/// At most `limit` rows. Locks with a problem are first. The other rows are the busiest ones, sorted by path so that they stay in place.
pub fn contention_entries(
    by: ContentionBy,
    overview: &Overview,
    map: Option<&ContentionMap>,
    limit: usize,
) -> Vec<ContentionEntry> {
    let rows = map.into_iter().flat_map(|map| &map.rows);
    let entry = |row: &ContentionRow| match (by, &row.family) {
        (ContentionBy::Lock, Some(pattern)) => ContentionEntry::Family(pattern.to_string()),
        (ContentionBy::Lock, None) => ContentionEntry::Lock(row.name.clone()),
        (ContentionBy::Client | ContentionBy::Holder, _) => {
            ContentionEntry::Client(row.name.clone())
        }
        (ContentionBy::Session, _) => ContentionEntry::Session(row.name.clone()),
    };
    let recorded = rows.filter(|row| row.blocked_ms > 0).map(entry);
    if by != ContentionBy::Lock {
        return recorded.take(limit).collect();
    }

    let locks = |has_problem: bool| {
        let locks = overview.top_locks.iter();
        locks
            .filter(move |lock| (lock.harm_level >= HarmLevel::Warn) == has_problem)
            .map(|lock| ContentionEntry::Lock(lock.path.to_string()))
    };
    let families = overview.top_families.iter();
    let mut families = families.map(|family| ContentionEntry::Family(family.pattern.to_string()));

    let mut candidates: Vec<_> = families.by_ref().take(MAX_LEADING_FAMILIES).collect();
    let room = limit.saturating_sub(candidates.len().min(1));
    let mut entries: Vec<_> = locks(true).take(room).collect();
    let troubled = entries.len();

    let mut others: Vec<_> = locks(false).chain(families).chain(recorded).collect();
    others.sort_by_cached_key(|entry| {
        Reverse(
            map.and_then(|map| Some(map.row(entry.name())?.blocked_ms))
                .unwrap_or_default(),
        )
    });
    candidates.extend(others);

    for candidate in candidates {
        if entries.len() < limit && !entries.contains(&candidate) {
            entries.push(candidate);
        }
    }

    entries[troubled..].sort_by(|one, other| one.name().cmp(other.name()));
    entries
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{Lock, LockFamily, ZnodePath};

    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn row(name: &str, family: Option<&str>, blocked_ms: u64) -> ContentionRow {
        ContentionRow {
            name: name.to_owned(),
            family: family.map(path),
            blocked_ms,
            columns: Vec::new(),
            acquisitions: Vec::new(),
        }
    }

    #[test]
    fn family_is_one_row_beside_its_member_with_a_problem() {
        let lock = |name, harm_level| Lock {
            path: path(name),
            harm_level,
            ..Lock::default()
        };
        let overview = Overview {
            top_locks: vec![
                lock("/order-7", HarmLevel::Warn),
                lock("/idle", HarmLevel::None),
            ],
            top_families: vec![LockFamily {
                pattern: path("/order-*"),
                ..LockFamily::default()
            }],
            ..Overview::default()
        };
        let map = ContentionMap {
            rows: vec![
                row("/order-7", Some("/order-*"), 90),
                row("/order-8", Some("/order-*"), 50),
                row("/mail", None, 10),
                row("/uncontended", None, 0),
            ],
            ..ContentionMap::default()
        };

        let names = |limit| -> Vec<String> {
            let entries = contention_entries(ContentionBy::Lock, &overview, Some(&map), limit);
            entries
                .iter()
                .map(|entry| entry.name().to_owned())
                .collect()
        };
        assert_eq!(names(10), ["/order-7", "/idle", "/mail", "/order-*"]);
        assert_eq!(names(3), ["/order-7", "/mail", "/order-*"]);
    }
}
