//! Writes a recording file.
//!
//! In this module, a *row* is a [`Row`], which describes one znode for a period of time. Rows are
//! not stored one by one, but many together in a compressed blob.
//!
//! Once a second, the rows that have changed are appended to the table `journal`, which has nothing
//! to do with SQLite's own journal. When that table has grown large enough, the rows that have
//! ended move permanently to the table `block`, and `journal` is rewritten with the remaining rows.
//! So each row is either in one block, or defined by its last entry in `journal`.

mod schema;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use rusqlite::{Connection, params};
use serde::Serialize;
use zooscope_host::storage::FileError;
use zooscope_model::{LeaveOut, RecordedZnode, ZnodeChange};
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{Declaration, Queue, SessionId, Timestamp, ZnodePath};

pub(super) use self::schema::{SCHEMA, SCHEMA_WITHOUT_BLOCKS, create_database};
use super::block::{self, MAX_ROWS};
use super::lock_filter;
use super::row::{Row, TurnCount};

/// The SQLite page size. It is small, so that blocks waste less space in partly filled pages.
const PAGE_BYTES: u32 = 1_024;
/// The length of SQLite's write-ahead log, which counts towards the size of the recording.
const MAX_LOG_PAGES: u32 = 128;
/// The journal must grow by at least this many rows before its ended rows move to blocks, because
/// small blocks compress badly.
const MIN_JOURNAL_ROWS: usize = 2_048;
/// The fixed overhead of one journal entry, expressed as a number of rows.
const ROWS_PER_ENTRY: usize = 4;
/// How long a row stays in the journal after it has ended. By then, the cause of the end is usually
/// known.
const CAUSE_DELAY_MS: u64 = 3_000;
/// Rows that last longer than this go into separate blocks. Otherwise, most blocks would span a
/// long time, and would have to be read for any moment.
const MAX_SHORT_ROW_MS: u64 = 180_000;

/// A file that is being written. All writes since the last commit are one transaction.
#[derive(Debug)]
pub(super) struct RecordingFile {
    connection: Connection,
    /// The rows that have not moved to a block yet, by id.
    rows: BTreeMap<i64, Row>,
    /// The ids of the rows that have not ended.
    open: HashMap<ZnodePath, i64>,
    /// The ids of the rows that have changed since the last commit.
    changed: BTreeSet<i64>,
    last_id: i64,
    pub(super) item_rows: u32,
    /// The number of rows by which the journal has grown since it was last rewritten.
    journal_rows: usize,
    values: RefCell<KnownValues>,
    /// The end of the file's period, as it was last written to the file.
    written_until: Timestamp,
}

/// A cache of the recently written values, with their ids in the table `value`.
#[derive(Debug, Default)]
struct KnownValues {
    ids: HashMap<Box<[u8]>, i64>,
    bytes: usize,
}

/// The key by which rows are grouped into blocks, so that a query can skip the blocks that it does
/// not need.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum BlockKind {
    Items {
        busy_queue: Option<ZnodePath>,
    },
    Others {
        is_znode: bool,
        has_recipe: bool,
        is_long: bool,
    },
}

impl BlockKind {
    /// Returns the value for the column `block.kind`; see `ITEMS` in [`schema`].
    fn code(&self) -> i64 {
        match self {
            Self::Items { .. } => 2,
            Self::Others { has_recipe, .. } => i64::from(*has_recipe),
        }
    }
}

/// The state that one row of a znode passes on to the next row of the same znode.
#[derive(Debug, Clone, Copy)]
pub(super) struct ZnodeRow {
    since: Timestamp,
    acquired: Option<Timestamp>,
    is_observed: bool,
}

impl ZnodeRow {
    /// Creates the state for a znode that already existed when the console first saw it.
    pub(super) fn existing(at: Timestamp, holds: bool) -> Self {
        Self {
            since: at,
            acquired: holds.then_some(at),
            is_observed: false,
        }
    }

    fn of(row: &Row) -> Self {
        Self {
            since: row.since,
            acquired: row.acquired,
            is_observed: row.is_observed,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Database(#[from] rusqlite::Error),
    #[error("less than 512 MiB of the disk are free")]
    DiskFull,
    #[error("the file is still being read")]
    InUse,
}

impl RecordingFile {
    /// Creates a recording file. If there is a gap between the previous file and this one, `cause`
    /// is its cause.
    pub(super) fn create(
        path: &Path,
        since: Timestamp,
        cause: Option<&GapCause>,
    ) -> Result<Self, Error> {
        let connection = create_database(path, PAGE_BYTES)?;
        connection.pragma_update(None, "wal_autocheckpoint", MAX_LOG_PAGES)?;

        let file = Self {
            connection,
            rows: BTreeMap::new(),
            open: HashMap::new(),
            changed: BTreeSet::new(),
            last_id: 0,
            item_rows: 0,
            journal_rows: 0,
            values: RefCell::default(),
            written_until: since,
        };
        let sql = "INSERT INTO period (since, until, cause, items) VALUES (?, ?, ?, 0)";
        file.execute(sql, params![since.0, since.0, cause.map(to_json)])?;
        Ok(file)
    }

    /// Returns the rows of the znodes that exist now, for the file that continues this one.
    pub(super) fn take_rows(&mut self) -> HashMap<ZnodePath, ZnodeRow> {
        let open = self.open.drain();
        open.filter_map(|(path, id)| Some((path, ZnodeRow::of(self.rows.get(&id)?))))
            .collect()
    }

    /// The size in bytes.
    pub(super) fn size(&self) -> rusqlite::Result<i64> {
        let pragma = |name: &str| {
            self.connection
                .pragma_query_value(None, name, |row| row.get::<_, i64>(0))
        };
        Ok(pragma("page_count")? * pragma("page_size")?)
    }

    /// Commits, and extends the period of the file to `until`.
    pub(super) fn commit(&mut self, until: Timestamp) -> rusqlite::Result<()> {
        self.write_rows(until)?;
        self.execute(
            "UPDATE period SET until = ?, items = ?",
            params![until.0, self.item_rows],
        )?;
        self.written_until = until;
        self.connection.execute_batch("COMMIT")
    }

    /// Like [`Self::commit`], but writes only every few seconds while nothing changes. It must not
    /// be the last commit of a file.
    pub(super) fn commit_if_due(&mut self, until: Timestamp) -> rusqlite::Result<()> {
        const IDLE_COMMIT_MS: u64 = 5_000;

        let is_idle = self.changed.is_empty() && self.connection.is_autocommit();
        if is_idle && self.written_until.millis_until(until) < IDLE_COMMIT_MS {
            return Ok(());
        }
        self.commit(until)
    }

    fn write_rows(&mut self, now: Timestamp) -> rusqlite::Result<()> {
        let changed = std::mem::take(&mut self.changed);
        if changed.is_empty() {
            return Ok(());
        }

        // Rewriting the journal writes all current rows, so it is only done after a proportional
        // number of changes.
        self.journal_rows += changed.len() + ROWS_PER_ENTRY;
        if self.journal_rows < MIN_JOURNAL_ROWS.max(self.rows.len() / 2) {
            return self.append_to_journal(changed.iter().filter_map(|id| self.rows.get(id)));
        }

        self.journal_rows = 0;
        self.execute("DELETE FROM journal", [])?;
        let is_final = |_: &i64, row: &mut Row| {
            row.until
                .is_some_and(|until| until.millis_until(now) >= CAUSE_DELAY_MS)
        };
        let ended = self.rows.extract_if(.., is_final).map(|(_, row)| row);
        insert_blocks(&self.connection, ended.collect())?;
        self.append_to_journal(self.rows.values())
    }

    fn append_to_journal<'a>(&self, rows: impl Iterator<Item = &'a Row>) -> rusqlite::Result<()> {
        for rows in Vec::from_iter(rows).chunks(MAX_ROWS) {
            self.execute("INSERT INTO journal (znodes) VALUES (?)", [encode(rows)?])?;
        }
        Ok(())
    }

    /// Records a change of a znode. Returns the id of its row if the znode ended.
    pub(super) fn change(
        &mut self,
        change: &ZnodeChange,
        at: Timestamp,
        is_observed: bool,
    ) -> rusqlite::Result<Option<i64>> {
        let ZnodeChange {
            path,
            before,
            after,
        } = change;
        let Some(znode) = after else {
            return Ok(self.end(path, at).map(|row| row.id));
        };

        let known = self.open.get(path).copied().zip(before.as_ref());
        if let Some((id, before)) = known.filter(|(_, before)| is_same_version(before, znode)) {
            self.update(id, before, znode)?;
            return Ok(None);
        }

        // The znode needs a new row. If the open row at this path describes the same znode, the new
        // row inherits its acquisition. If it describes an earlier znode, that znode has ended.
        let creation = znode.record.stat.creation();
        let ended = self.end(path, at);
        let replaced = ended
            .filter(|row| row.record.stat.creation() != creation)
            .map(|row| row.id);
        let earlier = ended.filter(|row| row.record.stat.creation() == creation);
        let row = ZnodeRow {
            since: at,
            acquired: earlier.and_then(|row| row.acquired),
            is_observed: earlier.map_or(is_observed, |row| row.is_observed),
        };
        self.insert(path, znode, row)?;
        Ok(replaced)
    }

    pub(super) fn insert(
        &mut self,
        path: &ZnodePath,
        znode: &RecordedZnode,
        row: ZnodeRow,
    ) -> rusqlite::Result<()> {
        let row = Row {
            path: path.clone(),
            record: znode.record.clone(),
            lock: znode.lock.clone().or_else(|| znode.queue.clone()),
            is_claim: znode.queue.is_some(),
            recipe: self.intern_json(znode.recipe.as_ref())?,
            name: self.intern_json(znode.name.as_ref())?,
            since: row.since,
            acquired: row.acquired,
            held_since: znode.held_since,
            stalled_since: znode.stalled_since,
            timed_out: znode.timed_out,
            is_observed: row.is_observed,
            ..Row::default()
        };

        let id = self.add_row(row);
        self.open.insert(path.clone(), id);
        Ok(())
    }

    /// Adds a row under the next free id, and returns that id.
    fn add_row(&mut self, row: Row) -> i64 {
        self.last_id += 1;
        let id = self.last_id;

        self.changed.insert(id);
        self.rows.insert(id, Row { id, ..row });
        id
    }

    /// Updates a row in place. Times are never cleared, because earlier moments need them.
    fn update(
        &mut self,
        id: i64,
        before: &RecordedZnode,
        after: &RecordedZnode,
    ) -> rusqlite::Result<()> {
        let details = |znode: &RecordedZnode| {
            let stat = znode.record.stat;
            let lock = znode.lock.clone();
            (
                lock,
                znode.queue.clone(),
                znode.held_since,
                znode.stalled_since,
                stat.cversion,
                stat.num_children,
            )
        };

        // `before` may lack its name, so the name is compared with that of the row.
        let name = self.intern_json(after.name.as_ref())?;
        let is_renamed = name.is_some() && self.rows.get(&id).is_some_and(|row| row.name != name);
        if details(before) == details(after) && !is_renamed {
            return Ok(());
        }

        if let Some(row) = self.edit(id) {
            if let Some(held) = after.lock.as_ref().or(after.queue.as_ref()) {
                row.lock = Some(held.clone());
                row.is_claim = after.queue.is_some();
            }
            row.name = name.or(row.name);
            row.held_since = after.held_since.or(row.held_since);
            row.stalled_since = after.stalled_since.or(row.stalled_since);
            row.record.stat.cversion = after.record.stat.cversion;
            row.record.stat.num_children = after.record.stat.num_children;
        }
        Ok(())
    }

    /// Marks a contender as a holder.
    pub(super) fn acquire(&mut self, path: &ZnodePath, at: Timestamp, is_observed: bool) {
        let id = self.open.get(path).copied();
        if let Some(row) = id.and_then(|id| self.edit(id))
            && row.acquired.is_none()
        {
            row.acquired = Some(at);
            row.is_observed &= is_observed;
        }
    }

    fn end(&mut self, path: &ZnodePath, at: Timestamp) -> Option<&Row> {
        let id = self.open.remove(path)?;
        let row = self.edit(id)?;
        row.until = Some(at);
        Some(row)
    }

    pub(super) fn set_cause(&mut self, id: i64, cause: ContenderEnd) -> rusqlite::Result<()> {
        if let Some(row) = self.edit(id) {
            row.end = Some(cause);
            return Ok(());
        }

        let (code, deleter) = block::end_numbers(cause);
        let sql = "INSERT OR REPLACE INTO cause (znode, code, deleter) VALUES (?, ?, ?)";
        self.execute(sql, [id, code, deleter])
    }

    /// Returns a row for modification, and marks it to be written by the next commit. Returns
    /// `None` if the row has already moved to a block.
    fn edit(&mut self, id: i64) -> Option<&mut Row> {
        let row = self.rows.get_mut(&id)?;
        self.changed.insert(id);
        Some(row)
    }

    pub(super) fn add_gap(&self, gap: &RecordingGap) -> rusqlite::Result<()> {
        let until = gap.until.unwrap_or(gap.since);
        let sql = "INSERT INTO gap (since, until, cause) VALUES (?, ?, ?)";
        self.execute(
            sql,
            params![gap.since.0, until.0, to_json(&gap.cause.fact())],
        )
    }

    pub(super) fn add_count(&mut self, lock: ZnodePath, count: TurnCount) {
        self.add_row(count.row(lock));
    }

    pub(super) fn add_item(&mut self, row: Row) {
        self.item_rows = self.item_rows.saturating_add(1);
        self.add_row(row);
    }

    pub(super) fn add_declarations<'a>(
        &self,
        since: Timestamp,
        recipes: impl Iterator<Item = &'a Declaration>,
    ) -> rusqlite::Result<()> {
        let recipes = to_json(&recipes.collect::<Vec<_>>());
        self.execute(
            "INSERT INTO declaration (since, recipes) VALUES (?, ?)",
            params![since.0, recipes],
        )
    }

    pub(super) fn set_leave_out(&self, leave_out: &LeaveOut) -> rusqlite::Result<()> {
        let patterns = to_json(&leave_out.patterns());
        self.execute("UPDATE period SET leave_out = ?", [patterns])
    }

    pub(super) fn add_client(&self, session: SessionId, address: &str) -> rusqlite::Result<()> {
        let sql = "INSERT OR REPLACE INTO client (session, address) VALUES (?, ?)";
        self.execute(sql, params![session.0, address])
    }

    pub(super) fn add_location(
        &self,
        session: SessionId,
        location: &Location,
    ) -> rusqlite::Result<()> {
        let sql = "INSERT OR REPLACE INTO location (session, location) VALUES (?, ?)";
        self.execute(sql, params![session.0, to_json(location)])
    }

    /// `sample` is `None` if the queue was deleted.
    pub(super) fn add_sample(
        &self,
        queue: &ZnodePath,
        at: Timestamp,
        sample: Option<&Queue>,
    ) -> rusqlite::Result<()> {
        let queue = self.intern(queue.as_str().as_bytes())?;
        let sql = "INSERT INTO queue_sample (queue, at, sample) VALUES (?, ?, ?)";
        self.execute(sql, params![queue, at.0, sample.map(to_json)])
    }

    fn intern_json(&self, value: Option<&impl Serialize>) -> rusqlite::Result<Option<i64>> {
        value
            .map(|value| self.intern(to_json(value).as_bytes()))
            .transpose()
    }

    /// Returns the id of a value in the table `value`, and inserts the value unless it is cached.
    /// The cache is bounded, so a value can be inserted more than once.
    fn intern(&self, value: &[u8]) -> rusqlite::Result<i64> {
        const MAX_KNOWN_BYTES: usize = 4 * 1024 * 1024;

        let mut known = self.values.borrow_mut();
        if let Some(id) = known.ids.get(value) {
            return Ok(*id);
        }
        if known.bytes >= MAX_KNOWN_BYTES {
            *known = KnownValues::default();
        }

        self.execute("INSERT INTO value (value) VALUES (?)", [value])?;
        let id = self.connection.last_insert_rowid();
        known.ids.insert(value.into(), id);
        known.bytes += value.len();
        Ok(id)
    }

    fn begin(&self) -> rusqlite::Result<()> {
        if self.connection.is_autocommit() {
            self.connection.execute_batch("BEGIN IMMEDIATE")
        } else {
            Ok(())
        }
    }

    fn execute(&self, sql: &str, parameters: impl rusqlite::Params) -> rusqlite::Result<()> {
        self.begin()?;
        self.connection
            .prepare_cached(sql)?
            .execute(parameters)
            .map(drop)
    }
}

/// Compresses rows that will no longer change into blocks. Each block has only rows of one kind.
pub(super) fn insert_blocks(connection: &Connection, mut rows: Vec<Row>) -> rusqlite::Result<()> {
    /// A queue with at least this many items gets its own blocks, so that queries for other queues
    /// can skip them.
    const MIN_ITEMS_OF_BUSY_QUEUE: usize = 256;

    let mut item_counts: HashMap<Option<ZnodePath>, usize> = HashMap::new();
    for row in rows.iter().filter(|row| row.is_item) {
        *item_counts.entry(row.lock.clone()).or_default() += 1;
    }
    item_counts.retain(|_, count| *count >= MIN_ITEMS_OF_BUSY_QUEUE);

    let kind = |row: &Row| {
        if row.is_item {
            let busy_queue = row
                .lock
                .clone()
                .filter(|_| item_counts.contains_key(&row.lock));
            return BlockKind::Items { busy_queue };
        }

        let is_long = row.since.millis_until(row.last_time()) > MAX_SHORT_ROW_MS;
        BlockKind::Others {
            is_znode: row.is_znode(),
            has_recipe: row.recipe.is_some(),
            is_long,
        }
    };
    rows.sort_unstable_by_key(|row| (kind(row), row.id));

    let sql = "INSERT INTO block (since, until, kind, locks, znodes) VALUES (?, ?, ?, ?, ?)";
    let mut insert = connection.prepare_cached(sql)?;
    let rows = Vec::from_iter(&rows);
    let kinds = rows.chunk_by(|a, b| kind(a) == kind(b));
    for rows in kinds.flat_map(|rows| rows.chunks(MAX_ROWS)) {
        insert.execute(params![
            rows.iter().map(|row| row.since.0).min(),
            rows.iter().map(|row| row.last_time().0).max(),
            rows.first().map(|row| kind(row).code()),
            lock_filter::of_rows(rows),
            encode(rows)?,
        ])?;
    }
    Ok(())
}

fn encode(rows: &[&Row]) -> rusqlite::Result<Vec<u8>> {
    block::encode(rows).map_err(|error| rusqlite::Error::ToSqlConversionFailure(error.into()))
}

/// Returns whether one row can describe both states of a znode.
///
/// A change of data normally needs a new row. The exception is a znode that is neither a lock nor a
/// contender, such as a member of a group: those rewrite their data all the time, so only their
/// first non-empty value is kept.
///
/// A row stores only when a hold or a stall began, so the end of either also needs a new row.
fn is_same_version(before: &RecordedZnode, after: &RecordedZnode) -> bool {
    let old = &before.record;
    let new = &after.record;
    let is_same_znode =
        old.stat.creation() == new.stat.creation() && old.stat.owner() == new.stat.owner();
    let keeps_data = after.lock.is_none() && after.recipe.is_none() && !old.data.is_empty();
    let has_recovered =
        before.stalled_since.is_some() && before.stalled_since != after.stalled_since;
    let has_stopped_holding =
        before.held_since.is_some() && after.held_since.is_none() && after.lock.is_some();

    is_same_znode
        && !has_recovered
        && !has_stopped_holding
        && before.timed_out == after.timed_out
        && before.recipe == after.recipe
        && (keeps_data
            || (old.stat.version, &old.data, old.readable)
                == (new.stat.version, &new.data, new.readable))
}

/// Converts a value to JSON. The types that are passed here always serialize successfully.
fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
