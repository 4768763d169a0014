//! Questions about the changes in a [`DataDirectory`]: lists, totals, and the deletion of a subtree.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use zooscope_protocol::{SessionId, ZnodePath};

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
    /// Included.
    pub from: Option<Position>,
    /// Included.
    pub until: Option<Position>,
}

/// The key of a [`Sum`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupBy {
    /// The first `depth` segments.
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
    /// Of data or ACLs, without the creates.
    pub writes: u64,
    pub deletes: u64,
    pub bytes_written: u64,
    /// Leaves out the changes whose earlier data is unknown.
    pub bytes_grown: i64,
}

/// The deletes that ended with the removal of one znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SubtreeDeletion {
    /// The last position with the whole subtree.
    pub before: Position,
    pub first: Position,
    /// The delete of the znode itself.
    pub last: Position,
    pub session: SessionId,
    pub znodes: u64,
}

impl Sum {
    fn add(&mut self, change: &Change<'_>) {
        match change.kind {
            Effect::Created => self.creates += 1,
            Effect::DataSet | Effect::AclSet => self.writes += 1,
            Effect::Deleted(_) => self.deletes += 1,
        }

        let written = change.after.map_or(0, <[u8]>::len);
        self.bytes_written += written as u64;
        if change.kind == Effect::Created || change.before.is_some() {
            self.bytes_grown += written as i64 - change.before.map_or(0, <[u8]>::len) as i64;
        }
    }
}

impl DataDirectory {
    /// Newest first. It scans the changes in the filter's range as it goes.
    pub fn changes<'a>(
        &'a self,
        filter: &ChangeFilter,
    ) -> impl Iterator<Item = Change<'a>> + use<'a> {
        let filter = filter.clone();
        let id = filter.path.as_ref().and_then(|path| self.tree.id(path));
        let from = filter.from.unwrap_or(self.first());
        let until = filter.until.unwrap_or(self.last());

        let newest_first = self.stored_changes(from, until).iter().rev();
        newest_first
            .filter(move |change| match &filter.path {
                Some(top) if filter.subtree => self.tree.path(change.path).is_within(top),
                Some(_) => id == Some(change.path),
                None => true,
            })
            .map(|change| self.change(change))
            .filter(move |change| filter.session.is_none_or(|only| only == change.session))
    }

    /// Sums up the changes of the paths that are `visible`. The group with most changes is first.
    pub fn totals(
        &self,
        filter: &ChangeFilter,
        group_by: GroupBy,
        mut visible: impl FnMut(&ZnodePath) -> bool,
    ) -> Vec<Sum> {
        let mut groups: HashMap<_, Sum> = HashMap::new();
        for change in self.changes(filter).filter(|change| visible(change.path)) {
            let key = match group_by {
                GroupBy::Path { depth } => (Some(prefix(change.path, depth)), None),
                GroupBy::Session => (None, Some(change.session)),
            };
            groups.entry(key).or_default().add(&change);
        }

        let mut groups = Vec::from_iter(groups);
        groups.sort_unstable_by_key(|(key, sum)| {
            (Reverse(sum.creates + sum.writes + sum.deletes), *key)
        });
        groups
            .into_iter()
            .map(|((path, session), sum)| Sum {
                path: path.and_then(|path| path.parse().ok()),
                session,
                ..sum
            })
            .collect()
    }

    /// The number of failed writes for each of ZooKeeper's error codes, the most frequent first.
    /// The filter's path is ignored, because the log has none for them.
    pub fn failures(&self, filter: &ChangeFilter) -> Vec<(i32, u64)> {
        let from = filter.from.unwrap_or(self.first());
        let until = filter.until.unwrap_or(self.last()).min(self.last());

        let mut counts = BTreeMap::new();
        for step in self.steps[..=until.0].iter().skip(from.0) {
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
    ///
    /// ZooKeeper has no recursive delete, so its start is inferred. It includes the earlier deletes of the same session in the
    /// subtree, back to another write of that session there, or to a pause of more than a minute.
    pub fn deletion(&self, path: &ZnodePath, until: Position) -> Option<SubtreeDeletion> {
        let mut changes = self.changes(&ChangeFilter {
            path: Some(path.clone()),
            subtree: true,
            until: Some(until),
            ..ChangeFilter::default()
        });
        let is_delete = |change: &Change<'_>| matches!(change.kind, Effect::Deleted(_));
        let last = changes.find(|change| change.path == path && is_delete(change))?;

        let mut first = last.position;
        let mut znodes = 1;
        for change in changes {
            let time = self.step(change.position).time;
            let paused = time.millis_until(self.step(first).time) > MAX_DELETE_PAUSE_MS;
            if paused || (change.path == path && change.kind == Effect::Created) {
                break;
            }
            if change.session != last.session {
                continue;
            }

            match change.kind {
                // The session can take and release a lock in the subtree at any time.
                Effect::Created if change.ephemeral_owner.is_some() => {}
                Effect::Deleted(DeleteCause::Owner) => {}
                Effect::Deleted(_) => {
                    first = change.position;
                    znodes += 1;
                }
                Effect::Created | Effect::DataSet | Effect::AclSet => break,
            }
        }

        Some(SubtreeDeletion {
            before: Position(first.0.saturating_sub(1)),
            first,
            last: last.position,
            session: last.session,
            znodes,
        })
    }
}

fn prefix(path: &ZnodePath, depth: usize) -> &str {
    let text = path.as_str();
    let slash = text.match_indices('/').nth(depth);
    slash.map_or(text, |(end, _)| &text[..end.max(1)])
}
