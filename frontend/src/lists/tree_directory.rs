//! The rows of one open directory of the tree. They follow its window of children, but deleted children stay for a moment, and
//! pinned rows keep their place.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use zooscope_protocol::SubscriptionId;
use zooscope_protocol::tree::znode::ChildSort;

const DELETED_ROW_MS: i64 = 5_000;
/// In each directory, unless they are pinned. A busy queue would otherwise show nothing else.
const MAX_DELETED_ROWS: usize = 3;

/// The loaded part of an open directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    /// Only the rows of the same subscription are compared. `None` while the children are unknown.
    pub source: Option<SubscriptionId>,
    pub sort: ChildSort,
    pub total: usize,
    /// Index of the first loaded child.
    pub start: usize,
    pub names: Vec<String>,
    /// Those of `names` that the window no longer has.
    pub absent: BTreeMap<String, Absence>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    Deleted {
        at: i64,
    },
    /// It may only have moved out of the window.
    Unknown,
}

/// The loaded rows of a directory that must keep their place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pinned {
    First(usize),
    /// No row may be added either, because it would move the rows below the directory.
    All,
}

impl Directory {
    /// The rows that follow these, for a newly `loaded` window.
    #[must_use]
    pub fn next(&self, loaded: Self, pinned: Pinned, now: i64) -> Self {
        let is_unchanged = self.names == loaded.names && pinned == Pinned::First(0);
        if loaded.source.is_none() || loaded.source != self.source || is_unchanged {
            return loaded;
        }

        let mut absent = self.absences(&loaded, now);
        let Pinned::First(pinned) = pinned else {
            return Self {
                absent,
                ..self.clone()
            };
        };

        let (pinned, free) = self.names.split_at(pinned.min(self.names.len()));
        let is_pinned: HashSet<&String> = pinned.iter().collect();
        let rest = loaded.names.iter().filter(|name| !is_pinned.contains(name));
        let mut rest: Vec<&String> = rest.collect();

        // Each deleted row follows the same row as before.
        let deleted = recently_deleted(free, &absent, now);
        for &index in deleted.iter().rev() {
            let mut above = free[..index].iter();
            let above = above.rfind(|name| !absent.contains_key(*name));
            let position = rest.iter().position(|name| Some(*name) == above);
            rest.insert(position.map_or(0, |above| above + 1), &free[index]);
        }

        let is_kept = |name: &String| deleted.iter().any(|&index| free[index] == *name);
        absent.retain(|name, _| is_pinned.contains(name) || is_kept(name));

        let names: Vec<String> = pinned.iter().chain(rest).cloned().collect();
        let start = match pinned {
            [] => loaded.start,
            _ => self.start,
        };
        Self {
            total: start + names.len() + loaded.unloaded_at_end(),
            start,
            names,
            absent,
            ..loaded
        }
    }

    fn unloaded_at_end(&self) -> usize {
        self.total.saturating_sub(self.start + self.names.len())
    }

    /// A missing child is deleted only if its place is still inside the window.
    fn absences(&self, loaded: &Self, now: i64) -> BTreeMap<String, Absence> {
        let present: HashSet<&String> = loaded.names.iter().collect();
        let first = self.names.iter().position(|name| present.contains(name));
        let last = self.names.iter().rposition(|name| present.contains(name));

        let has_start = loaded.start == 0;
        let has_end = loaded.unloaded_at_end() == 0;
        let has_fixed_order = self.sort == loaded.sort && is_fixed(loaded.sort);
        let is_deleted = |index: usize| {
            let is_inside = (has_start || first.is_some_and(|first| first < index))
                && (has_end || last.is_some_and(|last| index < last));
            (has_start && has_end) || (has_fixed_order && is_inside)
        };

        let names = self.names.iter().enumerate();
        let missing = names.filter(|(_, name)| !present.contains(name));
        let absence = |(index, name): (usize, &String)| {
            let absence = match self.absent.get(name) {
                Some(known) => *known,
                None if is_deleted(index) => Absence::Deleted { at: now },
                None => Absence::Unknown,
            };
            (name.clone(), absence)
        };
        missing.map(absence).collect()
    }
}

/// Whether a child keeps its place among the others for as long as it exists.
fn is_fixed(sort: ChildSort) -> bool {
    match sort {
        ChildSort::Line | ChildSort::Name | ChildSort::Number | ChildSort::Created => true,
        ChildSort::Changed | ChildSort::Size | ChildSort::Descendants => false,
    }
}

/// The indexes of the deleted rows that stay.
fn recently_deleted(
    names: &[String],
    absent: &BTreeMap<String, Absence>,
    now: i64,
) -> BTreeSet<usize> {
    let with_time = |(index, name): (usize, &String)| match absent.get(name)? {
        Absence::Deleted { at } if (0..DELETED_ROW_MS).contains(&(now - at)) => Some((*at, index)),
        _ => None,
    };

    let by_time: BTreeSet<_> = names.iter().enumerate().filter_map(with_time).collect();
    let newest = by_time.iter().rev().take(MAX_DELETED_ROWS);
    newest.map(|(_, index)| *index).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE: Pinned = Pinned::First(0);

    /// Each letter is a name.
    fn window(names: &str, start: usize, total: usize) -> Directory {
        Directory {
            source: Some(SubscriptionId(1)),
            total,
            start,
            names: names.chars().map(String::from).collect(),
            ..Directory::default()
        }
    }

    fn whole(names: &str) -> Directory {
        window(names, 0, names.len())
    }

    /// Deleted rows are capitals, and other absent rows are `?`.
    fn drawn(directory: &Directory) -> String {
        let draw = |name: &String| match directory.absent.get(name) {
            Some(Absence::Deleted { .. }) => name.to_uppercase(),
            Some(Absence::Unknown) => "?".to_owned(),
            None => name.clone(),
        };
        directory.names.iter().map(draw).collect()
    }

    #[test]
    fn deleted_rows_keep_their_place_for_a_moment() {
        let first = whole("abcd").next(whole("be"), FREE, 0);
        assert_eq!((drawn(&first).as_str(), first.total), ("AbCDe", 5));

        let later = first.next(whole("be"), FREE, DELETED_ROW_MS - 1);
        assert_eq!(later, first);
        assert_eq!(later.next(whole("be"), FREE, DELETED_ROW_MS), whole("be"));
    }

    #[test]
    fn only_the_newest_deleted_rows_stay() {
        let first = whole("abcdef").next(whole("abcde"), FREE, 0);
        assert_eq!(drawn(&first.next(whole("e"), FREE, 1)), "BCDe");
    }

    #[test]
    fn recreated_child_is_not_deleted() {
        let first = whole("ab").next(whole("b"), FREE, 0);
        assert_eq!(first.next(whole("ab"), FREE, 1), whole("ab"));
    }

    #[test]
    fn child_that_leaves_the_window_is_not_deleted() {
        let next = |before: Directory, loaded| drawn(&before.next(loaded, FREE, 0));

        assert_eq!(next(window("abc", 0, 9), window("bcd", 0, 8)), "Abcd");
        assert_eq!(next(window("bcd", 0, 9), window("abc", 0, 10)), "abc");
        assert_eq!(next(window("cde", 2, 9), window("def", 2, 8)), "def");

        let by_size = |names| Directory {
            sort: ChildSort::Size,
            ..window(names, 0, 9)
        };
        assert_eq!(next(by_size("abc"), by_size("acd")), "acd");
    }

    #[test]
    fn other_subscription_replaces_all_rows() {
        let filtered = Directory {
            source: Some(SubscriptionId(2)),
            ..whole("b")
        };
        let next = whole("abc").next(filtered.clone(), Pinned::All, 0);
        assert_eq!(next, filtered);
    }

    #[test]
    fn pinned_rows_stay_and_new_rows_follow_them() {
        let first = whole("bcd").next(whole("acde"), Pinned::First(2), 0);
        let later = first.next(whole("acde"), Pinned::First(2), DELETED_ROW_MS);
        assert_eq!(drawn(&later), "Bcade");

        let released = later.next(whole("acde"), FREE, DELETED_ROW_MS);
        assert_eq!(released, whole("acde"));
    }

    #[test]
    fn pinned_directory_keeps_its_length() {
        let next = window("bcd", 0, 9).next(window("abc", 0, 10), Pinned::All, 0);
        assert_eq!((drawn(&next).as_str(), next.total), ("bc?", 9));
    }
}
