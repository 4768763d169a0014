//! The result of a replay: a timeline of steps, their changes, and the tree after each.
//!
//! A *step* is a transaction, a snapshot or a hole in the logs, and its *position* is its number in
//! the timeline. A *version* is a znode as one step has left it. Changes and versions are stored in
//! two tables, where each is a numbered *row*.

use std::collections::{BTreeMap, BTreeSet};
use std::{io, iter};

use zooscope_protocol::cluster::files::{Certainty, FilesSummary};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use crate::index::{ChangeRow, Index, VersionRow};
use crate::spool::PageCache;
use crate::steps::{StepReader, Steps, is_reliable};
use crate::table::Cursor;
use crate::{Change, Data, Position, Step, StepKind, Version, Znode};

/// Everything that a data directory records. The content is copied into temporary files, so later
/// changes to the directory don't affect it.
///
/// A position beyond the end is treated as the last position. Reads block. A failed read returns an
/// empty result instead of an error, so call [`Self::check`] afterwards.
#[derive(Debug)]
pub struct DataDirectory {
    pub(crate) index: Index,
    /// The timeline, which has at least one step.
    pub(crate) steps: Steps,
    pub(crate) first_with_tree: Position,
    pub(crate) skips_start: bool,
    pub(crate) summary: FilesSummary,
}

/// An error in reading or writing the temporary files of the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot keep the index in the temporary folder: {0}; set {variable} to a folder with more room",
    variable = zooscope_host::temporary::VARIABLE
)]
pub struct IndexError(pub io::ErrorKind);

/// The tree and the sessions at one position. It is only as reliable as the certainty of that
/// position.
#[derive(Debug, Clone, Copy)]
pub struct State<'a> {
    directory: &'a DataDirectory,
    position: Position,
}

/// Reads the data of znodes. Reading is fastest in the order in which the data was written.
#[derive(Debug)]
pub struct DataReader<'a>(PageCache<'a>);

/// Reads one step after the other, with its effects.
#[derive(Debug)]
pub struct Playback<'a> {
    directory: &'a DataDirectory,
    position: Position,
    step: Step,
    steps: StepReader<'a>,
    changes: Cursor<'a>,
    /// The next row to read from `changes`.
    change_row: usize,
    versions: Cursor<'a>,
    /// The next row to read from `versions`.
    version_row: usize,
}

impl DataDirectory {
    pub fn summary(&self) -> &FilesSummary {
        &self.summary
    }

    pub fn first(&self) -> Position {
        Position(0)
    }

    pub fn last(&self) -> Position {
        Position(self.steps.len() - 1)
    }

    /// Returns the last position whose tree is safe to show. If the files end in a gap, the final
    /// tree may never have existed, so this is the last position with a reliable tree. Otherwise,
    /// or if there is no reliable tree, it is [`Self::last`].
    pub fn last_good(&self) -> Position {
        let last = self.last();
        if self.certainty(last) != Certainty::Gap {
            return last;
        }

        let reliable = self.steps.last_reliable().map(Position);
        reliable
            .filter(|position| *position >= self.first_with_tree)
            .unwrap_or(last)
    }

    /// Returns the first position at which the tree is known, or the last position if it never is.
    /// Logs can begin before the oldest snapshot; the changes of that part are known, but its tree
    /// is empty.
    pub fn first_with_tree(&self) -> Position {
        self.first_with_tree
    }

    /// Returns whether the load options caused trees before [`Self::first_with_tree`] to be
    /// skipped.
    pub fn skips_start(&self) -> bool {
        self.skips_start
    }

    /// The last step at or before a time. `None` before the first.
    pub fn at_time(&self, time: Timestamp) -> Option<Position> {
        let count = self.steps.partition_point(|step| step.time <= time);
        count.checked_sub(1).map(Position)
    }

    /// The last step at or before a zxid. `None` before the first.
    pub fn at_zxid(&self, zxid: Zxid) -> Option<Position> {
        let count = self.steps.partition_point(|step| step.zxid <= zxid);
        count.checked_sub(1).map(Position)
    }

    pub fn step(&self, position: Position) -> Step {
        self.steps.get(position.min(self.last()).0)
    }

    /// Returns the position `count` steps before `until`. It goes back less far if those steps
    /// average more than three changes each, because one multi can have thousands.
    pub fn go_back(&self, until: Position, count: usize) -> Position {
        const CHANGES_PER_STEP: usize = 3;

        let mut changes = self.index.changes.cursor();
        // The budget of changes is counted back from `until`. `by_changes` is the position just
        // before the step in which that budget runs out, or 0 if there are fewer changes.
        let first_row = changes
            .rows_until(until)
            .checked_sub(count.saturating_mul(CHANGES_PER_STEP));
        let first_position = first_row.and_then(|row| changes.position(row));
        let by_changes = first_position.map_or(0, |position| position.0.saturating_sub(1));

        Position(until.0.saturating_sub(count).max(by_changes)).min(until)
    }

    /// Returns the steps from `from` to `until`, both inclusive.
    pub fn steps(&self, from: Position, until: Position) -> impl Iterator<Item = Step> {
        let mut reader = self.steps.reader();
        (from.0..=until.min(self.last()).0).map(move |index| reader.get(index))
    }

    pub fn certainty(&self, position: Position) -> Certainty {
        self.steps.certainty(position.0)
    }

    /// Returns a view of the tree and the sessions at a position. This takes constant time.
    pub fn state_at(&self, position: Position) -> State<'_> {
        State {
            directory: self,
            position,
        }
    }

    pub fn data_reader(&self) -> DataReader<'_> {
        DataReader(PageCache::new(&self.index.data))
    }

    /// Starts a playback whose first step is the one after `position`.
    pub fn play_after(&self, position: Position) -> Playback<'_> {
        let mut changes = self.index.changes.cursor();
        let mut versions = self.index.versions.cursor();

        Playback {
            directory: self,
            position,
            step: self.step(position),
            steps: self.steps.reader(),
            change_row: changes.rows_until(position),
            version_row: versions.rows_until(position),
            changes,
            versions,
        }
    }

    /// Returns the znodes that may differ between the trees at two positions. Returns `None` if
    /// more than `limit` versions lie between the positions, or if a snapshot replaced the tree in
    /// between.
    pub fn changed_paths(
        &self,
        one: Position,
        other: Position,
        limit: usize,
    ) -> Option<BTreeSet<ZnodePath>> {
        let mut cursor = self.index.versions.cursor();
        let rows = cursor.rows_until(one.min(other))..cursor.rows_until(one.max(other));
        if rows.len() > limit || self.index.replacement(one) != self.index.replacement(other) {
            return None;
        }

        rows.map(|row| Some(read_version(&mut cursor, row)?.0))
            .collect()
    }

    /// Returns the earlier versions of a znode, one for each write of its data, the newest first.
    /// The list goes back to the znode's creation, or to a point where the tree is unreliable.
    pub fn earlier_versions(
        &self,
        path: &ZnodePath,
        position: Position,
    ) -> impl Iterator<Item = Version> {
        let previous = move |newer: &Version| {
            // `newer` got its data in the transaction `mzxid`, so the tree just before that
            // transaction has the previous data.
            let overwritten = self.at_zxid(Zxid(newer.stored.mzxid.0.checked_sub(1)?))?;
            let older = self.state_at(overwritten).version(path)?;
            // An equal `czxid` rules out an earlier znode that had the same path.
            let is_older =
                older.stored.czxid == newer.stored.czxid && older.stored.mzxid < newer.stored.mzxid;

            // `since` is the step at which `older` entered the replayed tree: its write, or a later
            // snapshot. A snapshot is accepted even if it is fuzzy, because each of its versions
            // really existed at some time, although the tree as a whole may not have.
            let since = self
                .at_zxid(older.stored.mzxid)
                .max(self.index.replacement(overwritten))?;
            let step = self.step(since);
            let has_existed = is_reliable(step.certainty) || step.kind == StepKind::TreeReplaced;
            (is_older && has_existed).then_some(older)
        };

        iter::successors(self.state_at(position).version(path), previous).skip(1)
    }

    /// Checks that all reads so far have succeeded. Call this after reading, before the results are
    /// used.
    ///
    /// # Errors
    /// If any read of the temporary files has failed.
    pub fn check(&self) -> Result<(), IndexError> {
        self.index
            .check()
            .and(self.steps.table.spool.check())
            .map_err(IndexError)
    }

    /// Builds a [`Change`] from its stored row. The row's `before` and `had_children` were read
    /// from the tree of the previous step. If that tree is unreliable, both are reported as
    /// unknown, which is `None` and `true`.
    pub(crate) fn change(
        &self,
        position: Position,
        step: &Step,
        row: &ChangeRow<'_>,
    ) -> Option<Change> {
        let was_reliable = is_reliable(self.steps.certainty(position.0.saturating_sub(1)));

        Some(Change {
            position,
            zxid: step.zxid,
            time: step.time,
            session: step.session,
            path: row.path.parse().ok()?,
            kind: row.kind,
            ephemeral_owner: row.ephemeral_owner.map(SessionId),
            had_children: row.had_children || !was_reliable,
            before: if was_reliable { row.before } else { None },
            after: row.after,
        })
    }
}

impl<'a> State<'a> {
    /// Returns the version of a znode at this position. The look-up takes a few microseconds.
    pub fn version(self, path: &ZnodePath) -> Option<Version> {
        self.directory.index.version(path.as_str(), self.position)
    }

    /// All znodes, in the order of their last changes. There are none before the first snapshot.
    pub fn versions(self) -> impl Iterator<Item = (ZnodePath, Version)> + use<'a> {
        let index = &self.directory.index;
        let mut cursor = index.versions.cursor();

        index
            .tree_rows(self.position)
            .into_iter()
            .filter_map(move |row| {
                let (path, version) = read_version(&mut cursor, row)?;
                Some((path, version?))
            })
    }

    pub fn get(self, path: &ZnodePath) -> Option<Znode<'a>> {
        Some(self.znode(path.clone(), &self.version(path)?))
    }

    /// Reads the data and the ACL of a version.
    pub fn znode(self, path: ZnodePath, version: &Version) -> Znode<'a> {
        let index = &self.directory.index;
        let mut data = Vec::new();
        index
            .data
            .read(version.data.offset, version.data.length.into(), &mut data);

        Znode {
            path,
            data,
            is_null: version.data.is_null,
            acl: version
                .acl
                .and_then(|acl| index.acls.get(acl.0 as usize))
                .map(Vec::as_slice),
            stat: version.stat(),
            mode: version.mode(),
        }
    }

    /// The open sessions with their timeouts in milliseconds. Local sessions are not logged.
    pub fn sessions(self) -> BTreeMap<SessionId, i32> {
        let timeouts = self.directory.index.timeouts(self.position).into_iter();
        timeouts
            .map(|(session, timeout_ms)| (SessionId(session), timeout_ms))
            .collect()
    }
}

impl DataReader<'_> {
    /// Reads the data of a znode, up to `limit` bytes.
    pub fn read(&mut self, data: Data, limit: usize) -> &[u8] {
        self.0
            .read(data.offset, u64::from(data.length).min(limit as u64))
    }
}

impl Playback<'_> {
    /// Advances to the next step, skipping any unread changes and versions of the current step.
    pub fn next_step(&mut self) -> Step {
        if self.changes.position(self.change_row) == Some(self.position) {
            self.change_row = self.changes.rows_until(self.position);
        }
        if self.versions.position(self.version_row) == Some(self.position) {
            self.version_row = self.versions.rows_until(self.position);
        }

        self.position.0 += 1;
        self.step = self.steps.get(self.position.0);
        self.step
    }

    /// Returns the next change of the current step. Where the tree is unreliable, the changed znode
    /// may be missing from it.
    pub fn next_change(&mut self) -> Option<Change> {
        if self.changes.position(self.change_row)? != self.position {
            return None;
        }

        let (_, row) = self.changes.get(self.change_row)?;
        self.change_row += 1;
        self.directory.change(self.position, &self.step, &row)
    }

    /// Returns the next znode that the current step has changed, including parents whose stat
    /// changed. The version is `None` for a deleted znode.
    pub fn next_version(&mut self) -> Option<(ZnodePath, Option<Version>)> {
        if self.versions.position(self.version_row)? != self.position {
            return None;
        }

        self.version_row += 1;
        read_version(&mut self.versions, self.version_row - 1)
    }
}

fn read_version(cursor: &mut Cursor<'_>, row: usize) -> Option<(ZnodePath, Option<Version>)> {
    let (_, (_, path, version)) = cursor.get::<VersionRow<'_>>(row)?;
    Some((path.parse().ok()?, version))
}
