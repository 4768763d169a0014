//! The results of a replay in temporary files: the changes, each version of each znode with its
//! data, and the sessions.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use zooscope_protocol::{AclEntry, SessionId, ZnodePath};

use crate::path_index::PathIndex;
use crate::spool::Spool;
use crate::table::Table;
use crate::znode::{AclId, Data, Version};
use crate::{Effect, Position};

/// Marks a slot without a znode.
const NO_ROW: usize = usize::MAX;
/// The next [`Baseline`] (a checkpoint of the tree) is written after this many rows, plus twice the
/// size of the last baseline.
const MIN_ROWS_PER_BASELINE: usize = 500;

/// A number that identifies a znode while it exists. After the znode is deleted, its number is
/// reused.
pub(crate) type Slot = u32;

/// How much a replay keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// Only the changes are kept. That is enough for totals and deletions, and takes a fraction of
    /// the disk space. All trees and all data appear empty.
    Changes,
    Trees,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChangeRow<'a> {
    pub(crate) path: &'a str,
    pub(crate) kind: Effect,
    pub(crate) ephemeral_owner: Option<i64>,
    pub(crate) had_children: bool,
    pub(crate) before: Option<Data>,
    pub(crate) after: Option<Data>,
}

/// A row of the table `versions`. The version is `None` if the znode was deleted.
pub(crate) type VersionRow<'a> = (Slot, &'a str, Option<Version>);
/// The leading fields of a [`VersionRow`], which are faster to decode than the whole row. The
/// `bool` decodes the tag of the `Option`, so it says whether the znode exists.
type VersionKey<'a> = (Slot, &'a [u8], bool);

/// A session id and its timeout. The timeout is `None` in the row that ends the session.
type SessionRow = (i64, Option<i32>);

#[derive(Debug)]
pub(crate) struct Index {
    detail: Detail,
    /// Whether changes and versions are currently discarded. Data is still stored, because a later
    /// tree may contain it.
    pub(crate) is_paused: bool,
    pub(crate) changes: Table,
    pub(crate) versions: Table,
    paths: PathIndex,
    pub(crate) data: Spool,
    pub(crate) acls: Vec<Vec<AclEntry>>,
    acl_ids: HashMap<Vec<AclEntry>, AclId>,
    sessions: Table,
    /// The positions at which a snapshot has replaced the tree.
    replacements: Vec<Position>,
    /// Periodic copies of `newest`. A reader starts at the last one before its position.
    baselines: Table,
    baseline_due: usize,
    newest: Baseline,
    /// The position that is assigned to the rows that are written now.
    now: Position,
}

/// A checkpoint: the tree and the open sessions that result from the rows of `versions` and
/// `sessions` up to some point.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Baseline {
    sessions: OpenSessions,
    version_rows: usize,
    /// For each slot, the row of its newest version.
    slots: Vec<usize>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct OpenSessions {
    rows: usize,
    timeouts: BTreeMap<i64, i32>,
}

impl Baseline {
    fn add_version(&mut self, slot: Slot, exists: bool) {
        let slot = slot as usize;
        if self.slots.len() <= slot {
            self.slots.resize(slot + 1, NO_ROW);
        }

        self.slots[slot] = if exists { self.version_rows } else { NO_ROW };
        self.version_rows += 1;
    }
}

impl OpenSessions {
    fn add(&mut self, (session, timeout_ms): SessionRow) {
        match timeout_ms {
            Some(timeout_ms) => self.timeouts.insert(session, timeout_ms),
            None => self.timeouts.remove(&session),
        };
        self.rows += 1;
    }
}

/// The methods that write the index during a replay.
impl Index {
    pub(crate) fn create(folder: &Path, detail: Detail) -> io::Result<Self> {
        Ok(Self {
            detail,
            is_paused: false,
            changes: Table::create(folder)?,
            versions: Table::create(folder)?,
            paths: PathIndex::create(folder)?,
            data: Spool::create(folder)?,
            acls: Vec::new(),
            acl_ids: HashMap::new(),
            sessions: Table::create(folder)?,
            replacements: Vec::new(),
            baselines: Table::create(folder)?,
            baseline_due: 0,
            newest: Baseline::default(),
            now: Position(0),
        })
    }

    pub(crate) fn advance(&mut self, now: Position) {
        self.now = now;
        if self.versions.len() + self.sessions.len() >= self.baseline_due {
            self.add_baseline();
        }
    }

    /// Removes all znodes and ends all sessions.
    pub(crate) fn clear_tree(&mut self) {
        self.replacements.push(self.now);
        self.newest.slots.clear();
        self.newest.sessions.timeouts.clear();
        self.add_baseline();
    }

    /// Ends the pause by writing the whole tree at the current position, and returns that position.
    pub(crate) fn resume<'a>(
        &mut self,
        tree: impl Iterator<Item = (Slot, &'a ZnodePath, Version)>,
    ) -> Position {
        self.is_paused = false;
        for (slot, path, version) in tree {
            self.add_version(slot, path, Some(version));
        }

        self.add_baseline();
        self.now
    }

    pub(crate) fn add_change(&mut self, change: &ChangeRow<'_>) {
        if !self.is_paused {
            self.changes.push(self.now, change);
        }
    }

    pub(crate) fn add_version(&mut self, slot: Slot, path: &ZnodePath, version: Option<Version>) {
        if self.detail == Detail::Trees && !self.is_paused {
            let row: VersionRow<'_> = (slot, path.as_str(), version);
            self.paths
                .add(path.as_str(), self.versions.push(self.now, &row));
            self.newest.add_version(slot, version.is_some());
        }
    }

    pub(crate) fn add_data(&mut self, data: &[u8], is_null: bool) -> Data {
        let is_kept = self.detail == Detail::Trees && !data.is_empty();
        Data {
            offset: if is_kept { self.data.append(data) } else { 0 },
            length: data.len() as u32,
            is_null,
        }
    }

    pub(crate) fn add_acl(&mut self, acl: Vec<AclEntry>) -> AclId {
        *self.acl_ids.entry(acl).or_insert_with_key(|acl| {
            self.acls.push(acl.clone());
            AclId((self.acls.len() - 1) as u32)
        })
    }

    pub(crate) fn set_timeout(&mut self, session: SessionId, timeout_ms: Option<i32>) {
        let row = (session.0, timeout_ms);
        self.sessions.push(self.now, &row);
        self.newest.sessions.add(row);
    }

    /// Completes the index. Call this before reading from it.
    pub(crate) fn finish(&mut self) {
        self.paths.flush();
        self.add_baseline();
        self.newest = Baseline::default();

        for spool in self.spools() {
            spool.finish_writing();
        }
    }

    fn add_baseline(&mut self) {
        self.baselines.push(self.now, &self.newest);

        let size = self.newest.slots.len() + self.newest.sessions.timeouts.len();
        self.baseline_due =
            self.versions.len() + self.sessions.len() + 2 * size + MIN_ROWS_PER_BASELINE;
    }
}

/// The methods that read the finished index.
impl Index {
    pub(crate) fn check(&self) -> Result<(), io::ErrorKind> {
        self.spools().try_for_each(Spool::check)
    }

    fn spools(&self) -> impl Iterator<Item = &Spool> {
        let tables = [
            &self.changes,
            &self.versions,
            &self.sessions,
            &self.baselines,
        ];
        tables
            .into_iter()
            .map(|table| &table.spool)
            .chain([&self.data, &self.paths.spool])
    }

    /// The last position up to this one at which the tree was replaced.
    pub(crate) fn replacement(&self, position: Position) -> Option<Position> {
        let count = self
            .replacements
            .partition_point(|other| *other <= position);
        self.replacements[..count].last().copied()
    }

    pub(crate) fn first_replacement(&self) -> Option<Position> {
        self.replacements.first().copied()
    }

    /// Returns the version of a znode at a position, by searching backwards for the last row with
    /// its path.
    pub(crate) fn version(&self, path: &str, position: Position) -> Option<Version> {
        let mut cursor = self.versions.cursor();
        let blocks = self
            .paths
            .blocks(path, self.versions.blocks_until(position));
        let mut rows = blocks.flat_map(|block| self.versions.rows_of_block(block).rev());

        let row = rows.find(|row| {
            let key = cursor.get::<VersionKey<'_>>(*row);
            key.is_some_and(|(since, (_, other, _))| since <= position && other == path.as_bytes())
        })?;
        let (since, (_, _, version)) = cursor.get::<VersionRow<'_>>(row)?;
        // A snapshot has replaced the tree since that row, and did not contain the znode.
        if Some(since) < self.replacement(position) {
            return None;
        }

        version
    }

    /// The rows of `versions` that make up a tree, in ascending order.
    pub(crate) fn tree_rows(&self, position: Position) -> Vec<usize> {
        let mut tree: Baseline = self.baseline(position);
        let mut cursor = self.versions.cursor();
        while let Some((since, (slot, _, exists))) = cursor.get::<VersionKey<'_>>(tree.version_rows)
            && since <= position
        {
            tree.add_version(slot, exists);
        }

        tree.slots.retain(|row| *row != NO_ROW);
        tree.slots.sort_unstable();
        tree.slots
    }

    pub(crate) fn timeouts(&self, position: Position) -> BTreeMap<i64, i32> {
        let mut sessions: OpenSessions = self.baseline(position);
        let mut cursor = self.sessions.cursor();
        while let Some((since, row)) = cursor.get(sessions.rows)
            && since <= position
        {
            sessions.add(row);
        }
        sessions.timeouts
    }

    /// Decodes the last baseline at or before a position. `T` is [`Baseline`], or [`OpenSessions`]
    /// to decode only its first field.
    fn baseline<T: Default + for<'a> Deserialize<'a>>(&self, position: Position) -> T {
        let mut cursor = self.baselines.cursor();
        let row = cursor.rows_until(position).checked_sub(1);
        let found = row.and_then(|row| cursor.get(row));
        found.map(|(_, baseline)| baseline).unwrap_or_default()
    }
}
