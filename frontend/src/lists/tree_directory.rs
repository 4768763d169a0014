//! Computes the rows of one open directory of the tree.
//!
//! The server sends a *window*: the part of the directory's children that is loaded. The rows
//! normally equal that window, with two exceptions that keep the tree readable while it changes:
//!
//! - A deleted child keeps its row for a few seconds, so that the user sees the deletion.
//! - *Pinned* rows, those from the top down to the mouse pointer, are neither moved nor removed.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use zooscope_protocol::SubscriptionId;
use zooscope_protocol::tree::znode::ChildSort;

/// How long a deleted child keeps its row.
const DELETED_ROW_MS: i64 = 5_000;
/// The most rows of deleted children that a directory keeps, not counting pinned rows. Without a
/// limit, a busy queue would show nothing else.
const MAX_DELETED_ROWS: usize = 3;

/// The loaded part of an open directory: either a window from the server, or the rows that are
/// shown for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    /// The subscription that the children come from, or `None` while they are unknown. Rows are
    /// compared only with a window of the same subscription.
    pub source: Option<SubscriptionId>,
    pub sort: ChildSort,
    pub total: usize,
    /// The index of the first loaded child among all children.
    pub start: usize,
    pub names: Vec<String>,
    /// The entries of `names` that are missing from the newest window, each with the reason.
    pub absent: BTreeMap<String, Absence>,
}

/// The reason why a child that has a row is missing from the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    Deleted {
        at: i64,
    },
    /// The child may still exist, and only have moved out of the window.
    Unknown,
}

/// The loaded rows of a directory that must keep their place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pinned {
    /// This many rows at the top are pinned. The rows below them follow the window.
    First(usize),
    /// All rows are pinned and no row may be added, because a new row would move the rows below the
    /// directory.
    All,
}

impl Directory {
    /// Returns the rows to show after the window `loaded` has arrived. `self` holds the rows that
    /// are shown now.
    ///
    /// It first finds out which shown children are missing from the window, and why. If all rows
    /// are pinned, those children are only marked. Otherwise the shown rows are merged with the
    /// window.
    #[must_use]
    pub fn next(&self, loaded: Self, pinned: Pinned, now: i64) -> Self {
        let is_comparable = loaded.source.is_some() && loaded.source == self.source;
        let is_unchanged = self.names == loaded.names && pinned == Pinned::First(0);
        if !is_comparable || is_unchanged {
            return loaded;
        }

        let absent = self.absences(&loaded, now);
        match pinned {
            Pinned::All => Self {
                absent,
                ..self.clone()
            },
            Pinned::First(pinned_count) => self.merge(loaded, absent, pinned_count, now),
        }
    }

    /// Keeps the first `pinned_count` rows, and takes the rows below them from the window `loaded`.
    /// Recently deleted children are then put back among those lower rows.
    fn merge(
        &self,
        loaded: Self,
        mut absent: BTreeMap<String, Absence>,
        pinned_count: usize,
        now: i64,
    ) -> Self {
        let (top_rows, old_lower_rows) = self.names.split_at(pinned_count.min(self.names.len()));
        let top_names: HashSet<&String> = top_rows.iter().collect();

        // A child that already has a row at the top must not get a second one below.
        let mut lower_rows: Vec<&String> = loaded
            .names
            .iter()
            .filter(|name| !top_names.contains(name))
            .collect();

        // Deleted neighbours get the same insertion point. Inserting the last one first keeps them
        // in their old order.
        let deleted_indexes = recently_deleted(old_lower_rows, &absent, now);
        for &index in deleted_indexes.iter().rev() {
            let position = insertion_point(&lower_rows, &old_lower_rows[..index], &absent);
            lower_rows.insert(position, &old_lower_rows[index]);
        }

        // An absence is remembered only as long as its child has a row.
        absent.retain(|name, _| {
            top_names.contains(name)
                || deleted_indexes
                    .iter()
                    .any(|&index| old_lower_rows[index] == *name)
        });

        // Pinned rows would move if the rows began at another index, so they keep the old start.
        let start = if top_rows.is_empty() {
            loaded.start
        } else {
            self.start
        };
        let names: Vec<String> = top_rows.iter().chain(lower_rows).cloned().collect();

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

    /// Returns the shown children that `loaded` lacks, each with the reason.
    ///
    /// A missing child was either deleted, or has moved out of the window. It counts as deleted if
    /// the window holds the whole directory, or if the sort order is stable and the child's place
    /// is still inside the window.
    fn absences(&self, loaded: &Self, now: i64) -> BTreeMap<String, Absence> {
        let present: HashSet<&String> = loaded.names.iter().collect();
        let first_present = self.names.iter().position(|name| present.contains(name));
        let last_present = self.names.iter().rposition(|name| present.contains(name));

        let reaches_start = loaded.start == 0;
        let reaches_end = loaded.unloaded_at_end() == 0;
        let is_whole_directory = reaches_start && reaches_end;
        let is_order_stable = self.sort == loaded.sort && is_stable(loaded.sort);

        let mut absent = BTreeMap::new();
        for (index, name) in self.names.iter().enumerate() {
            if present.contains(name) {
                continue;
            }

            // The child's place is inside the window if each side has either a child that is still
            // present, or the end of the directory.
            let is_inside = (reaches_start || first_present.is_some_and(|first| first < index))
                && (reaches_end || last_present.is_some_and(|last| index < last));
            let is_deleted = is_whole_directory || (is_order_stable && is_inside);

            // A child that was already missing keeps its reason, and with it the time of its
            // deletion.
            let absence = match self.absent.get(name) {
                Some(known) => *known,
                None if is_deleted => Absence::Deleted { at: now },
                None => Absence::Unknown,
            };
            absent.insert(name.clone(), absence);
        }

        absent
    }
}

/// Returns the index in `rows` at which the row of a deleted child belongs. `old_rows_above` are
/// the rows that were above it. The row goes below the nearest of them that is not absent, or else
/// to the top.
fn insertion_point(
    rows: &[&String],
    old_rows_above: &[String],
    absent: &BTreeMap<String, Absence>,
) -> usize {
    let neighbour = old_rows_above
        .iter()
        .rfind(|name| !absent.contains_key(*name));

    let neighbour_index = rows.iter().position(|name| Some(*name) == neighbour);
    neighbour_index.map_or(0, |index| index + 1)
}

/// Whether, in this sort order, a child keeps its place among the others for as long as it exists.
fn is_stable(sort: ChildSort) -> bool {
    match sort {
        ChildSort::Line | ChildSort::Name | ChildSort::Number | ChildSort::Created => true,
        ChildSort::Changed | ChildSort::Size | ChildSort::Descendants => false,
    }
}

/// Returns the indexes in `names` of the deleted children that keep their row: the newest few of
/// those deleted within [`DELETED_ROW_MS`].
fn recently_deleted(
    names: &[String],
    absent: &BTreeMap<String, Absence>,
    now: i64,
) -> BTreeSet<usize> {
    let mut by_time: BTreeSet<(i64, usize)> = BTreeSet::new();
    for (index, name) in names.iter().enumerate() {
        if let Some(&Absence::Deleted { at }) = absent.get(name)
            && (0..DELETED_ROW_MS).contains(&(now - at))
        {
            by_time.insert((at, index));
        }
    }

    let newest = by_time.iter().rev().take(MAX_DELETED_ROWS);
    newest.map(|(_, index)| *index).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE: Pinned = Pinned::First(0);

    /// Builds a window in which each letter of `names` is one child.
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

    /// Draws the rows as letters. Deleted rows are capitals, and other absent rows are `?`.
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
