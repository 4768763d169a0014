//! Flattens the tree of znodes into a list of rows. The first row is the root, and the children of
//! each open directory follow that directory's row.
//!
//! A directory may have a million children, of which only a *window* of a few hundred is loaded.
//! The rows are therefore not stored one by one, but as *runs*. A run is a range of siblings whose
//! rows are adjacent. It ends at an open directory, because that directory's children come next.

use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::tree::znode::begins_with;

use super::{Absence, Directory, Pinned};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Row {
    /// The path of the parent. The root has an empty parent and an empty name.
    pub parent: String,
    /// The name of the znode, or `None` until the row is loaded.
    pub name: Option<String>,
    /// The position among all children of the parent, counted from 0.
    pub index: usize,
    pub siblings: usize,
}

/// A range of children of one directory whose rows are adjacent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Run {
    /// The index of the run's first row in the whole list.
    first_row: usize,
    parent: String,
    /// The index of the run's first child among the children of `parent`.
    from: usize,
    length: usize,
    siblings: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TreeRows {
    runs: Vec<Run>,
    directories: BTreeMap<String, Directory>,
    length: usize,
}

pub fn join_path(parent: &str, name: &str) -> String {
    match parent {
        "/" => format!("/{name}"),
        _ => format!("{parent}/{name}"),
    }
}

pub fn parent_path(path: &str) -> Option<&str> {
    match path.rfind('/') {
        _ if path == "/" => None,
        Some(0) => Some("/"),
        Some(at) => Some(&path[..at]),
        None => None,
    }
}

pub fn ancestors(path: &str) -> Vec<String> {
    let mut ancestors: Vec<String> =
        std::iter::successors(parent_path(path), |path| parent_path(path))
            .map(str::to_owned)
            .collect();
    ancestors.reverse();
    ancestors
}

impl Row {
    fn root() -> Self {
        Self {
            parent: String::new(),
            name: Some(String::new()),
            index: 0,
            siblings: 1,
        }
    }

    pub fn path(&self) -> Option<String> {
        self.name.as_ref().map(|name| join_path(&self.parent, name))
    }

    /// The path, or a placeholder for an unloaded row. Placeholders contain `\0`, so they never
    /// equal a path.
    pub fn key(&self) -> String {
        self.path()
            .unwrap_or_else(|| format!("{}\0{}", self.parent, self.index))
    }
}

impl TreeRows {
    pub fn new(open: BTreeMap<String, Directory>) -> Self {
        let mut tree = Self {
            runs: Vec::new(),
            directories: open,
            length: 1,
        };

        tree.append_children("/");
        tree
    }

    /// Returns the rows to show after new children have arrived. `loaded` has the loaded children
    /// of each open directory, by its path.
    ///
    /// `pointed` is the path of the row under the mouse pointer. That row must keep its position,
    /// so all rows above it are pinned, which means that they are neither moved nor removed. The
    /// rows below it are free to change.
    #[must_use]
    pub fn next(
        &self,
        loaded: impl IntoIterator<Item = (String, Directory)>,
        pointed: Option<&str>,
        now: i64,
    ) -> Self {
        let next = |(path, loaded): (String, Directory)| {
            let Some(before) = self.directories.get(&path) else {
                return (path, loaded);
            };

            let pinned = pointed.and_then(|pointed| self.rows_to_pin(&path, pointed));
            let next = before.next(loaded, pinned.unwrap_or(Pinned::First(0)), now);
            (path, next)
        };

        Self::new(loaded.into_iter().map(next).collect())
    }

    /// Returns which rows of `directory` must be pinned to keep the row `pointed` in place. Returns
    /// `None` unless the directory is above that row.
    fn rows_to_pin(&self, directory: &str, pointed: &str) -> Option<Pinned> {
        if self.position(directory)? >= self.position(pointed)? {
            return None;
        }

        // If the pointed row is not inside this directory, all rows of the directory are above it.
        // Otherwise only the children up to the one that leads to the pointed row are.
        let Some(below) = pointed.strip_prefix(&join_path(directory, "")) else {
            return Some(Pinned::All);
        };
        let child = below.split('/').next()?;
        let names = &self.directories.get(directory)?.names;
        let index = names.iter().position(|name| name == child)?;
        Some(Pinned::First(index + 1))
    }

    /// Returns why the znode of a row is missing, if the row is only kept because it is pinned or
    /// its znode has just been deleted.
    pub fn absence(&self, path: &str) -> Option<Absence> {
        let directory = self.directories.get(parent_path(path)?)?;
        directory.absent.get(path.rsplit('/').next()?).copied()
    }

    pub fn has_absent_rows(&self) -> bool {
        let mut directories = self.directories.values();
        directories.any(|directory| !directory.absent.is_empty())
    }

    fn push(&mut self, run: Run) {
        if run.length > 0 {
            self.length += run.length;
            self.runs.push(run);
        }
    }

    /// Appends the runs for the children of `path`, if that directory is open. Each open child ends
    /// a run, and is followed by the runs of its own children.
    fn append_children(&mut self, path: &str) {
        let Some(directory) = self.directories.get(path) else {
            return;
        };

        let total = directory.total.max(directory.start + directory.names.len());
        let mut open_children: Vec<(usize, String)> = Vec::new();

        let prefix = join_path(path, "");
        for (child, _) in self.directories.range(prefix.clone()..) {
            let Some(name) = child.strip_prefix(&prefix) else {
                break;
            };
            if name.is_empty() || name.contains('/') {
                continue;
            }

            // An open directory outside the loaded part has no position, so it is skipped. It
            // appears again when that part is loaded.
            if let Some(index) = directory.names.iter().position(|loaded| loaded == name) {
                open_children.push((directory.start + index, child.clone()));
            }
        }

        open_children.sort_unstable();

        let run = |first_row: usize, children: Range<usize>| Run {
            first_row,
            parent: path.to_owned(),
            from: children.start,
            length: children.len(),
            siblings: total,
        };

        let mut from = 0;
        for (index, child) in open_children {
            self.push(run(self.length, from..index + 1));
            self.append_children(&child);
            from = index + 1;
        }

        self.push(run(self.length, from..total));
    }

    pub fn len(&self) -> usize {
        self.length
    }

    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Returns the runs that overlap a range of rows. Each run comes with the part of it that lies
    /// in the range, given as indexes among the children of its directory.
    fn runs_in(&self, range: Range<usize>) -> impl Iterator<Item = (&Run, Range<usize>)> {
        self.runs
            .iter()
            .take_while(move |run| run.first_row < range.end)
            .filter_map(move |run| {
                let child =
                    |row: usize| run.from + row.saturating_sub(run.first_row).min(run.length);
                let children = child(range.start)..child(range.end);
                (!children.is_empty()).then_some((run, children))
            })
    }

    pub fn rows(&self, range: Range<usize>) -> Vec<Row> {
        let root = range.contains(&0).then(Row::root);
        let runs = self.runs_in(range);
        let children = runs.flat_map(|(run, children)| children.map(|index| self.row(run, index)));
        root.into_iter().chain(children).collect()
    }

    pub fn get(&self, index: usize) -> Option<Row> {
        self.rows(index..index.saturating_add(1)).pop()
    }

    /// Returns the next loaded row whose name begins with `typed`, ignoring case. The search wraps
    /// around.
    ///
    /// For a single letter, or the same letter typed repeatedly, the search begins after the row
    /// `from`. A longer text may match the row `from` itself.
    pub fn find_typed(&self, typed: &str, from: Option<usize>) -> Option<usize> {
        let next_match = |prefix: &str, start: usize| {
            let matches = self
                .loaded_names()
                .filter(|(_, name)| begins_with(name, prefix));
            let indexes = matches.map(|(index, _)| index);
            indexes.min_by_key(|index| (*index < start, *index))
        };

        let letter = typed.chars().next()?;
        let after = from.map_or(0, |index| index + 1);
        let whole = (typed.chars().count() > 1).then(|| next_match(typed, from.unwrap_or(0)));

        match whole.flatten() {
            None if typed.chars().all(|other| other == letter) => {
                next_match(&letter.to_string(), after)
            }
            found => found,
        }
    }

    /// Returns the names of all loaded rows, each with the index of its row.
    fn loaded_names(&self) -> impl Iterator<Item = (usize, &str)> {
        self.runs.iter().flat_map(|run| {
            let directory = self.directories.get(&run.parent);
            let (start, names) = directory.map_or((0, &[][..]), |directory| {
                (directory.start, directory.names.as_slice())
            });

            let children = run.from.max(start)..(run.from + run.length).min(start + names.len());
            children.map(move |child| {
                (
                    run.first_row + child - run.from,
                    names[child - start].as_str(),
                )
            })
        })
    }

    fn row(&self, run: &Run, index: usize) -> Row {
        let loaded = |directory: &Directory| {
            directory
                .names
                .get(index.checked_sub(directory.start)?)
                .cloned()
        };

        let name = self.directories.get(&run.parent).and_then(loaded);
        Row {
            parent: run.parent.clone(),
            name,
            index,
            siblings: run.siblings,
        }
    }

    /// Returns the index of the row for `path`, or `None` if it is in a closed directory or not
    /// loaded.
    pub fn position(&self, path: &str) -> Option<usize> {
        if path == "/" {
            return Some(0);
        }

        let parent = parent_path(path)?;
        let directory = self.directories.get(parent)?;
        let name = &path[parent.len() + usize::from(parent != "/")..];
        let loaded = directory.names.iter().position(|loaded| loaded == name)?;
        let index = directory.start + loaded;
        let has_child =
            |run: &&Run| run.parent == parent && (run.from..run.from + run.length).contains(&index);

        self.runs
            .iter()
            .find(has_child)
            .map(|run| run.first_row + index - run.from)
    }

    /// Returns, for each directory, the range of its children that lies within the given rows.
    pub fn visible_children(&self, range: Range<usize>) -> BTreeMap<String, Range<usize>> {
        let mut shown: BTreeMap<String, Range<usize>> = BTreeMap::new();

        for (run, part) in self.runs_in(range) {
            let merged = shown
                .entry(run.parent.clone())
                .or_insert_with(|| part.clone());
            *merged = merged.start.min(part.start)..merged.end.max(part.end);
        }

        shown
    }
}

/// Decides which children of a directory to load next. The current window has up to `limit` of the
/// `total` children, from the index `start` on. `shown` has the indexes of the children on the
/// screen.
///
/// Returns the start of a new window that is centred on those children, or `None` if the current
/// window already includes them.
pub fn next_window_start(
    shown: &Range<usize>,
    start: usize,
    limit: usize,
    total: usize,
) -> Option<usize> {
    if total <= limit && start == 0 {
        return None;
    }

    let end = (start + limit).min(total);
    if shown.start >= start && shown.end.min(total) <= end {
        return None;
    }

    let middle = (shown.start + shown.end) / 2;
    Some(
        middle
            .saturating_sub(limit / 2)
            .min(total.saturating_sub(1)),
    )
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::SubscriptionId;

    use super::*;

    fn directory(total: usize, start: usize, names: &[&str]) -> Directory {
        Directory {
            source: Some(SubscriptionId(1)),
            total,
            start,
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            ..Directory::default()
        }
    }

    fn tree() -> TreeRows {
        TreeRows::new(BTreeMap::from([
            (
                "/".to_owned(),
                directory(3, 0, &["app", "jobs", "zookeeper"]),
            ),
            ("/app".to_owned(), directory(2, 0, &["locks", "locks2"])),
            (
                "/app/locks".to_owned(),
                directory(1000, 500, &["x-500", "x-501"]),
            ),
        ]))
    }

    fn paths(tree: &TreeRows, range: Range<usize>) -> Vec<Option<String>> {
        tree.rows(range).iter().map(Row::path).collect()
    }

    #[test]
    fn children_follow_their_directory() {
        let tree = tree();
        assert_eq!(tree.len(), 1 + 3 + 2 + 1000);
        let first = paths(&tree, 0..4);
        assert_eq!(
            first,
            [
                Some("/".into()),
                Some("/app".into()),
                Some("/app/locks".into()),
                None
            ]
        );

        let last: Vec<_> = paths(&tree, 1003..1006);
        assert_eq!(
            last,
            [
                Some("/app/locks2".into()),
                Some("/jobs".into()),
                Some("/zookeeper".into())
            ]
        );
        assert_eq!(
            tree.rows(503..504)[0].path(),
            Some("/app/locks/x-500".to_owned())
        );
        assert_eq!(tree.rows(503..504)[0].siblings, 1000);
    }

    #[test]
    fn path_maps_to_its_row() {
        let tree = tree();
        for (path, at) in [
            ("/", 0),
            ("/app", 1),
            ("/app/locks", 2),
            ("/app/locks/x-501", 504),
            ("/jobs", 1004),
        ] {
            assert_eq!(tree.position(path), Some(at), "{path}");
            assert_eq!(tree.rows(at..at + 1)[0].path().as_deref(), Some(path));
        }
        assert_eq!(tree.position("/app/locks/x-1"), None);
        assert_eq!(tree.position("/nowhere/at/all"), None);
    }

    #[test]
    fn typing_finds_the_next_loaded_name() {
        let tree = tree();
        for (typed, from, found) in [
            ("a", None, Some(1)),
            ("l", Some(2), Some(1003)),
            ("l", Some(1003), Some(2)),
            ("ll", Some(2), Some(1003)),
            ("LO", Some(2), Some(2)),
            ("locks2", Some(2), Some(1003)),
            ("x-501", Some(1005), Some(504)),
            ("x-1", Some(0), None),
            ("ocks", Some(0), None),
            ("", Some(0), None),
        ] {
            assert_eq!(tree.find_typed(typed, from), found, "{typed} from {from:?}");
        }
    }

    #[test]
    fn only_rows_below_the_pointer_move() {
        let windows = |children: &[&str]| {
            let all = [
                ("/", &["a", "b", "c"][..]),
                ("/a", children),
                ("/c", children),
            ];
            all.map(|(path, names)| (path.to_owned(), directory(names.len(), 0, names)))
        };
        let before = TreeRows::new(windows(&["x"]).into());

        for (pointed, expected) in [
            (None, "/ /a /a/w /a/x /b /c /c/w /c/x"),
            (Some("/a"), "/ /a /a/w /a/x /b /c /c/w /c/x"),
            (Some("/a/x"), "/ /a /a/x /a/w /b /c /c/w /c/x"),
            (Some("/b"), "/ /a /a/x /b /c /c/w /c/x"),
        ] {
            let after = before.next(windows(&["w", "x"]), pointed, 0);
            let keys: Vec<_> = after.rows(0..10).iter().map(Row::key).collect();
            assert_eq!(keys.join(" "), expected, "{pointed:?}");
        }
    }

    #[test]
    fn range_maps_to_children() {
        let shown = tree().visible_children(100..120);
        assert_eq!(shown, BTreeMap::from([("/app/locks".to_owned(), 97..117)]));
        let all = tree().visible_children(0..2000);
        assert_eq!(all["/"], 0..3);
        assert_eq!(all["/app/locks"], 0..1000);
    }

    #[test]
    fn window_follows_visible_rows() {
        assert_eq!(next_window_start(&(0..40), 0, 500, 300), None);
        assert_eq!(next_window_start(&(0..40), 0, 500, 9_000), None);
        assert_eq!(next_window_start(&(490..530), 0, 500, 9_000), Some(260));
        assert_eq!(next_window_start(&(8_990..9_000), 8_700, 500, 9_000), None);
    }

    #[test]
    fn ancestors_start_at_the_root() {
        assert_eq!(ancestors("/a/b/c"), ["/", "/a", "/a/b"]);
        assert!(ancestors("/").is_empty());
        assert_eq!(ancestors("/a"), ["/"]);
    }
}
