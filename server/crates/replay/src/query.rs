//! Questions about the changes in a [`DataDirectory`]: lists, totals, and deleted subtrees.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use crate::index::ChangeRow;
use crate::znode::ancestors;
use crate::{Change, DataDirectory, DeleteCause, Effect, Position, StepKind};

/// Deletes that are further apart don't belong to one recursive delete.
const MAX_DELETE_PAUSE_MS: u64 = 60_000;

/// Selects changes. The default selects all.
#[derive(Debug, Clone, Default)]
pub struct ChangeFilter {
    pub path: Option<ZnodePath>,
    /// Whether the descendants of `path` match, too.
    pub subtree: bool,
    pub session: Option<SessionId>,
    /// The first position to include.
    pub from: Option<Position>,
    /// The last position to include.
    pub until: Option<Position>,
}

/// The key of a [`Sum`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupBy {
    /// Groups the changes by the first `depth` segments of their paths.
    Path {
        depth: usize,
    },
    Session,
}

/// The changes of one subtree or session.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Sum {
    pub path: Option<ZnodePath>,
    pub session: Option<SessionId>,
    pub creates: u64,
    /// The number of changes to data or ACLs, not counting creates.
    pub writes: u64,
    pub deletes: u64,
    pub bytes_written: u64,
    /// The net growth of the data. Changes whose earlier data is unknown are not counted.
    pub bytes_grown: i64,
}

/// A recursive delete: the series of deletes that ended with the removal of one znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubtreeDeletion {
    pub path: ZnodePath,
    /// The last position with the whole subtree.
    pub before: Position,
    /// The position at which the root of the subtree was deleted.
    pub last: Position,
    pub session: SessionId,
    pub znodes: u64,
}

/// Groups deletes into recursive ones, while it goes back through the changes.
///
/// ZooKeeper has no recursive delete, so its start is inferred. It includes the earlier deletes of
/// the same session in the subtree, back to another write of that session there, or to a pause of
/// more than a minute.
#[derive(Debug, Default)]
pub(crate) struct DeletionFinder {
    /// The deletions whose start has not been found yet, each with the time of its earliest delete
    /// so far.
    open: HashMap<ZnodePath, (SubtreeDeletion, Timestamp), RandomState>,
    /// The size of `open` after the last search for pauses.
    swept_size: usize,
    /// The deletions whose start has been found. The caller may remove them at any time.
    pub(crate) complete: Vec<SubtreeDeletion>,
}

impl DeletionFinder {
    /// Processes the next older change. Returns whether it is a delete that belongs to none of the
    /// deletions being tracked.
    pub(crate) fn visit(&mut self, change: &Change) -> bool {
        let mut is_separate = matches!(change.kind, Effect::Deleted(_));
        if self.open.is_empty() {
            return is_separate;
        }

        let path = change.path.as_str();
        for top in std::iter::once(path).chain(ancestors(path)) {
            let Some((deletion, since)) = self.open.get_mut(top) else {
                continue;
            };

            // The changes come newest first, so `true` means that this change is from before the
            // deletion, whose start is thereby found.
            let has_started = match change.kind {
                _ if change.time.millis_until(*since) > MAX_DELETE_PAUSE_MS => true,
                Effect::Created | Effect::Deleted(_) if top == path => true,
                _ if change.session != deletion.session => false,
                // The session's own ephemeral znodes are ignored, because it can take and release a
                // lock in the subtree at any time.
                Effect::Created if change.ephemeral_owner.is_some() => false,
                Effect::Deleted(DeleteCause::Owner) => false,
                Effect::Deleted(_) => {
                    deletion.extend_to(change);
                    *since = change.time;
                    is_separate = false;
                    false
                }
                Effect::Created | Effect::DataSet | Effect::AclSet => true,
            };
            if has_started {
                self.complete
                    .extend(self.open.remove(top).map(|(deletion, _)| deletion));
            }
        }
        is_separate
    }

    /// Starts tracking the deletion that ends with `change`, in order to find its start. `change`
    /// must be the change that was visited last.
    pub(crate) fn follow(&mut self, change: &Change) {
        // `visit` only notices a pause at another change in the same subtree. The other paused
        // deletions are completed here, each time the map has doubled.
        if self.open.len() > 2 * self.swept_size {
            let paused = self
                .open
                .extract_if(|_, (_, since)| change.time.millis_until(*since) > MAX_DELETE_PAUSE_MS);
            self.complete
                .extend(paused.map(|(_, (deletion, _))| deletion));
            self.swept_size = self.open.len();
        }

        let mut deletion = SubtreeDeletion {
            path: change.path.clone(),
            before: change.position,
            last: change.position,
            session: change.session,
            znodes: 0,
        };
        deletion.extend_to(change);

        if change.had_children {
            self.open
                .insert(change.path.clone(), (deletion, change.time));
        } else {
            self.complete.push(deletion);
        }
    }

    /// Returns all deletions that the caller has not removed yet, the newest first.
    pub(crate) fn finish(mut self) -> Vec<SubtreeDeletion> {
        self.complete
            .extend(self.open.into_values().map(|(deletion, _)| deletion));
        self.complete
            .sort_by(|a, b| (b.last, &a.path).cmp(&(a.last, &b.path)));
        self.complete
    }
}

impl SubtreeDeletion {
    fn extend_to(&mut self, delete: &Change) {
        self.before = Position(delete.position.0.saturating_sub(1));
        self.znodes += 1;
    }
}

impl Sum {
    pub fn changes(&self) -> u64 {
        self.creates + self.writes + self.deletes
    }

    pub(crate) fn add(&mut self, change: &Change) {
        match change.kind {
            Effect::Created => self.creates += 1,
            Effect::DataSet | Effect::AclSet => self.writes += 1,
            Effect::Deleted(_) => self.deletes += 1,
        }

        self.bytes_written += change.after.map_or(0, |data| u64::from(data.length));
        self.bytes_grown += change.bytes_grown();
    }
}

impl DataDirectory {
    /// Returns the changes that match the filter, the newest first. The iterator lazily scans all
    /// changes in the filter's range.
    pub fn changes<'a>(&'a self, filter: &ChangeFilter) -> impl Iterator<Item = Change> + use<'a> {
        let ChangeFilter {
            path: top,
            subtree,
            session,
            from,
            until,
        } = filter.clone();
        let matches = move |path: &[u8]| {
            top.as_ref()
                .is_none_or(|top| match path.strip_prefix(top.as_str().as_bytes()) {
                    None => false,
                    Some([]) => true,
                    Some([next, ..]) => subtree && (*next == b'/' || top.is_root()),
                })
        };

        let changes = self.changes_where(
            from.unwrap_or(self.first()),
            until.unwrap_or(self.last()),
            matches,
        );
        changes.filter(move |change| session.is_none_or(|only| only == change.session))
    }

    pub(crate) fn changes_where(
        &self,
        from: Position,
        until: Position,
        matches: impl Fn(&[u8]) -> bool,
    ) -> impl Iterator<Item = Change> {
        let mut cursor = self.index.changes.cursor();
        let mut steps = self.steps.reader();

        cursor
            .rows_between(from, until)
            .rev()
            .filter_map(move |row| {
                // Only the path, which is the first field, is decoded for the test. That is faster
                // than decoding the row.
                cursor.get(row).filter(|&(_, path)| matches(path))?;
                let (position, row) = cursor.get::<ChangeRow<'_>>(row)?;
                self.change(position, &steps.get(position.0), &row)
            })
    }

    /// Sums up the changes of the paths that are `visible`. The group with most changes is first.
    pub fn totals(
        &self,
        filter: &ChangeFilter,
        group_by: GroupBy,
        mut visible: impl FnMut(&ZnodePath) -> bool,
    ) -> Vec<Sum> {
        let mut by_path: HashMap<String, Sum, RandomState> = HashMap::default();
        let mut by_session: HashMap<SessionId, Sum, RandomState> = HashMap::default();

        for change in self.changes(filter).filter(|change| visible(&change.path)) {
            let sum = match group_by {
                GroupBy::Path { depth } => by_path
                    .entry(prefix(change.path.as_str(), depth).to_owned())
                    .or_default(),
                GroupBy::Session => by_session.entry(change.session).or_default(),
            };
            sum.add(&change);
        }

        let paths = by_path.into_iter().map(|(path, sum)| Sum {
            path: path.parse().ok(),
            ..sum
        });
        let sessions = by_session.into_iter().map(|(session, sum)| Sum {
            session: Some(session),
            ..sum
        });
        let mut sums: Vec<_> = paths.chain(sessions).collect();
        sums.sort_by_cached_key(|sum| (Reverse(sum.changes()), sum.path.clone(), sum.session));
        sums
    }

    /// The number of failed writes for each of ZooKeeper's error codes, the most frequent first.
    /// The filter's path is ignored, because the log has none for them.
    pub fn failures(&self, filter: &ChangeFilter) -> Vec<(i32, u64)> {
        let from = filter.from.unwrap_or(self.first());
        let until = filter.until.unwrap_or(self.last()).min(self.last());

        let mut counts = BTreeMap::new();
        for step in self.steps(from, until) {
            if let StepKind::Failed { code } = step.kind
                && filter.session.is_none_or(|only| only == step.session)
            {
                *counts.entry(code).or_default() += 1;
            }
        }

        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, count)| Reverse(*count));
        counts
    }

    /// The last deletion of `path` up to `until`.
    pub fn deletion(&self, path: &ZnodePath, until: Position) -> Option<SubtreeDeletion> {
        let changes = self.changes(&ChangeFilter {
            path: Some(path.clone()),
            subtree: true,
            until: Some(until),
            ..ChangeFilter::default()
        });
        last_deletions(changes, 1, |change| change.path == *path).pop()
    }

    /// Returns the last deletion of each of up to `limit` paths that `matches` accepts. If
    /// `matches` accepts a path, it must accept its descendants too. Paths whose parent does not
    /// match come first, and each of the two groups is sorted newest first.
    pub fn search_deletions(
        &self,
        until: Position,
        limit: usize,
        matches: impl Fn(&[u8]) -> bool,
        mut visible: impl FnMut(&ZnodePath) -> bool,
    ) -> Vec<SubtreeDeletion> {
        let is_top = |change: &Change| {
            ancestors(change.path.as_str())
                .next()
                .is_none_or(|parent| !matches(parent.as_bytes()))
        };
        let mut search = |is_wanted: &dyn Fn(&Change) -> bool| {
            let changes = self.changes_where(self.first(), until, &matches);
            last_deletions(
                changes.filter(|change| visible(&change.path)),
                limit,
                is_wanted,
            )
        };

        // The topmost matches are searched first, because the many released locks below a path
        // would crowd out the deletion of that path itself.
        let mut found = search(&is_top);
        for other in search(&|_| true) {
            if found.len() < limit && !found.contains(&other) {
                found.push(other);
            }
        }
        found
    }
}

fn last_deletions(
    changes: impl Iterator<Item = Change>,
    limit: usize,
    is_wanted: impl Fn(&Change) -> bool,
) -> Vec<SubtreeDeletion> {
    let mut finder = DeletionFinder::default();
    let mut followed = Vec::new();

    for change in changes {
        if finder.visit(&change)
            && followed.len() < limit
            && is_wanted(&change)
            && !followed.contains(&change.path)
        {
            finder.follow(&change);
            followed.push(change.path);
        }
        if finder.complete.len() >= limit {
            break;
        }
    }
    finder.finish()
}

/// Returns the first `depth` segments of a path, such as `/a` for `/a/b` and depth 1. Depth 0 gives
/// `/`.
pub(crate) fn prefix(path: &str, depth: usize) -> &str {
    let slash = path.match_indices('/').nth(depth);
    slash.map_or(path, |(end, _)| &path[..end.max(1)])
}
