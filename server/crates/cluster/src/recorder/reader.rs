//! Reads the rows of a recording file, and resolves their references to its other tables. No file
//! stays open after a query, because a file that is in use cannot be compacted.

mod change_times;
mod lock;
mod moment;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use rusqlite::types::Type;
use rusqlite::{Connection, OptionalExtension as _, params};
use serde::de::DeserializeOwned;
use zooscope_host::storage::open_read_only;
use zooscope_model::{
    Declarations, DeclaredRecipe, LockRecipe, RecordedMoment, RecordedName, RecordedZnode,
};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{Declaration, SessionId, Timestamp, ZnodePath};

pub(super) use self::change_times::{change_times, nearest_change};
pub(super) use self::lock::{Carryover, LockFile, ZnodeKey, read_lock};
pub(super) use self::moment::read_moment;
use super::row::Row;
use super::{block, lock_filter};

/// A row of the recording, with its references to the table `value` resolved.
#[derive(Debug, Clone)]
pub(super) struct ZnodeRecord {
    pub(super) path: ZnodePath,
    pub(super) znode: RecordedZnode,
    pub(super) since: Timestamp,
    pub(super) until: Option<Timestamp>,
    pub(super) acquired: Option<Timestamp>,
    pub(super) end: Option<ContenderEnd>,
    pub(super) is_observed: bool,
    /// Whether the end of the znode was recorded. This is `false` if the znode ended between two
    /// files.
    pub(super) is_end_observed: bool,
}

/// Selects the blocks to read. Those blocks may also contain rows outside the scope.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scope<'a> {
    /// The start of the time range. The scope covers rows that exist at some time from `from` up to
    /// and including `to`.
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    /// Restricts the scope to this lock and its contenders. The rows of the lock's own znode are
    /// included even if they ended before `from`.
    pub(super) lock: Option<&'a ZnodePath>,
}

impl Scope<'_> {
    pub(super) const ALL: Self = Self {
        from: Timestamp(i64::MIN),
        to: Timestamp(i64::MAX),
        lock: None,
    };
}

/// The kind of rows to read. No query needs both queue items and other rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RowKind {
    Items,
    Others,
}

/// The id of a block, and the time range that its rows cover.
#[derive(Debug)]
struct BlockRange {
    id: i64,
    since: Timestamp,
    until: Timestamp,
}

/// Turns the rows of a file into records.
#[derive(Debug)]
pub(super) struct RecordBuilder<'a> {
    file: &'a Connection,
    recipes: HashMap<i64, Option<LockRecipe>>,
    names: HashMap<i64, Option<RecordedName>>,
}

/// Reads the declared recipes and the addresses and locations of clients.
pub(super) fn read_common(file: &Connection, at: Timestamp) -> rusqlite::Result<RecordedMoment> {
    let sql = "SELECT recipes FROM declaration WHERE since <= ? ORDER BY since DESC LIMIT 1";
    let recipes: Option<String> = file.query_row(sql, [at.0], |row| row.get(0)).optional()?;
    let recipes: Vec<Declaration> = recipes
        .and_then(|recipes| serde_json::from_str(&recipes).ok())
        .unwrap_or_default();

    let declarations = recipes
        .into_iter()
        .fold(Declarations::default(), |all, recipe| {
            let declared =
                DeclaredRecipe::new(recipe).and_then(|declared| all.clone().with(declared));
            declared.unwrap_or(all)
        });

    Ok(RecordedMoment {
        declarations: Arc::new(declarations),
        clients: read_addresses(file)?,
        locations: read_locations(file)?,
        ..RecordedMoment::default()
    })
}

pub(super) fn read_addresses(file: &Connection) -> rusqlite::Result<BTreeMap<SessionId, String>> {
    let mut rows = file.prepare("SELECT session, address FROM client")?;
    let rows = rows.query_map([], |row| Ok((SessionId(row.get(0)?), row.get(1)?)))?;
    rows.collect()
}

fn read_locations(file: &Connection) -> rusqlite::Result<BTreeMap<SessionId, Arc<Location>>> {
    let mut rows = file.prepare("SELECT session, location FROM location")?;
    let rows = rows.query_map([], |row| {
        let session = SessionId(row.get(0)?);
        let location = serde_json::from_str(&row.get::<_, String>(1)?).ok();
        Ok(location.map(|location| (session, Arc::new(location))))
    })?;
    rows.filter_map(Result::transpose).collect()
}

/// Visits each row of a znode once, in no order. Only a few of them are in memory at a time.
pub(super) fn for_each_znode(
    file: &Path,
    mut visit: impl FnMut(ZnodeRecord),
) -> rusqlite::Result<()> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;

    let mut builder = RecordBuilder::new(&file);
    for_each_row(&file, &Scope::ALL, |row| {
        if row.is_znode() {
            visit(builder.record(row)?);
        }
        Ok(())
    })
}

/// The wanted rows of a scope, in the order in which they began.
pub(super) fn read_znodes(
    file: &Connection,
    scope: &Scope<'_>,
    is_wanted: impl Fn(&Row) -> bool,
) -> rusqlite::Result<Vec<ZnodeRecord>> {
    let mut builder = RecordBuilder::new(file);
    let rows = read_rows(file, scope, |row| row.is_znode() && is_wanted(row))?;
    rows.into_iter().map(|row| builder.record(row)).collect()
}

fn read_rows(
    file: &Connection,
    scope: &Scope<'_>,
    is_wanted: impl Fn(&Row) -> bool,
) -> rusqlite::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for_each_row(file, scope, |row| {
        rows.extend(Some(row).filter(&is_wanted));
        Ok(())
    })?;

    rows.sort_unstable_by_key(|row| row.id);
    Ok(rows)
}

/// Visits the rows of the blocks in a scope and of the journal, except for queue items. If the file
/// is still being written, call this within one transaction, because rows move from the journal to
/// blocks.
pub(super) fn for_each_row(
    file: &Connection,
    scope: &Scope<'_>,
    mut visit: impl FnMut(Row) -> rusqlite::Result<()>,
) -> rusqlite::Result<()> {
    for block in find_blocks(file, scope, RowKind::Others)? {
        read_block(file, block.id)?
            .into_iter()
            .try_for_each(&mut visit)?;
    }
    read_journal(file, RowKind::Others)?
        .into_iter()
        .try_for_each(visit)
}

/// Visits the rows of queue items block by block, until `visit` breaks. The items of each queue
/// come newest first.
pub(super) fn for_each_item(
    file: &Connection,
    scope: &Scope<'_>,
    mut visit: impl FnMut(Row) -> ControlFlow<()>,
) -> rusqlite::Result<ControlFlow<()>> {
    let mut blocks = find_blocks(file, scope, RowKind::Items)?;
    let mut rows = read_journal(file, RowKind::Items)?;
    loop {
        let flow = rows.into_iter().rev().try_for_each(&mut visit);
        match blocks.pop() {
            Some(block) if flow.is_continue() => rows = read_block(file, block.id)?,
            _ => return Ok(flow),
        }
    }
}

/// Returns the blocks that may have rows of a scope, in the order in which they were written.
///
/// In the table, `kind` is 2 for queue items, and 1 for the znodes of locks themselves. If the
/// scope names a lock, blocks of kind 1 are included even if they ended before the range, and each
/// block's Bloom filter is checked for the lock.
fn find_blocks(
    file: &Connection,
    scope: &Scope<'_>,
    kind: RowKind,
) -> rusqlite::Result<Vec<BlockRange>> {
    let sql = "SELECT id, since, until, iif(?3, locks, NULL) FROM block WHERE since <= ?2 AND (until >= ?1 OR ?3 AND kind = 1) AND (kind = 2) = ?4 ORDER BY id";
    let mut statement = file.prepare_cached(sql)?;

    let parameters = params![
        scope.from.0,
        scope.to.0,
        scope.lock.is_some(),
        kind == RowKind::Items
    ];
    let blocks = statement.query_map(parameters, |row| {
        let block = BlockRange {
            id: row.get(0)?,
            since: Timestamp(row.get(1)?),
            until: Timestamp(row.get(2)?),
        };

        let filter: Option<Vec<u8>> = row.get(3)?;
        let search = filter.zip(scope.lock);
        let may_match = search.is_none_or(|(filter, lock)| lock_filter::may_contain(&filter, lock));
        Ok(may_match.then_some(block))
    })?;
    blocks.filter_map(Result::transpose).collect()
}

fn read_block(file: &Connection, id: i64) -> rusqlite::Result<Vec<Row>> {
    let mut statement = file.prepare_cached("SELECT znodes FROM block WHERE id = ?")?;
    statement.query_row([id], decode)
}

/// Returns the latest state of each row that has not moved to a block yet.
fn read_journal(file: &Connection, kind: RowKind) -> rusqlite::Result<Vec<Row>> {
    let mut statement = file.prepare_cached("SELECT znodes FROM journal ORDER BY id")?;

    let mut rows = BTreeMap::new();
    for entry in statement.query_map([], decode)? {
        let wanted = entry?
            .into_iter()
            .filter(|row| row.is_item == (kind == RowKind::Items));
        rows.extend(wanted.map(|row| (row.id, row)));
    }
    Ok(rows.into_values().collect())
}

/// Decodes a stored block. A failure is treated as damage to the file.
fn decode(stored: &rusqlite::Row<'_>) -> rusqlite::Result<Vec<Row>> {
    block::decode(&stored.get::<_, Vec<u8>>(0)?).ok_or_else(|| {
        rusqlite::Error::FromSqlConversionFailure(0, Type::Blob, "a block is damaged".into())
    })
}

impl<'a> RecordBuilder<'a> {
    pub(super) fn new(file: &'a Connection) -> Self {
        Self {
            file,
            recipes: HashMap::new(),
            names: HashMap::new(),
        }
    }

    pub(super) fn record(&mut self, row: Row) -> rusqlite::Result<ZnodeRecord> {
        let end = self.late_cause(&row)?.or(row.end);

        // A claim counts as acquired from its start: a consumer does not wait, and the console may
        // recognize the claim only later.
        let (lock, queue, acquired) = match row.is_claim {
            true => (None, row.lock, Some(row.since)),
            false => (row.lock, None, row.acquired),
        };

        let znode = RecordedZnode {
            record: row.record,
            recipe: read_value(self.file, row.recipe, &mut self.recipes)?,
            lock,
            queue,
            held_since: row.held_since,
            stalled_since: row.stalled_since,
            timed_out: row.timed_out,
            name: read_value(self.file, row.name, &mut self.names)?,
        };

        Ok(ZnodeRecord {
            path: row.path,
            znode,
            since: row.since,
            until: row.until,
            acquired,
            end,
            is_observed: row.is_observed,
            is_end_observed: true,
        })
    }

    /// Looks up why a contender ended in the table `cause`. That table has the causes that became
    /// known only after the row was compressed into a block.
    fn late_cause(&self, row: &Row) -> rusqlite::Result<Option<ContenderEnd>> {
        if row.lock.is_none() || row.until.is_none() {
            return Ok(None);
        }

        let sql = "SELECT code, deleter FROM cause WHERE znode = ?";
        let mut statement = self.file.prepare_cached(sql)?;
        let cause = statement.query_row([row.id], |cause| {
            Ok(block::end_of(cause.get(0)?, cause.get(1)?))
        });
        Ok(cause.optional()?.flatten())
    }
}

/// Reads and parses the JSON with this id from the table `value`. `known` caches the results.
fn read_value<T: DeserializeOwned + Clone>(
    file: &Connection,
    id: Option<i64>,
    known: &mut HashMap<i64, Option<T>>,
) -> rusqlite::Result<Option<T>> {
    let Some(id) = id else {
        return Ok(None);
    };

    match known.entry(id) {
        Entry::Occupied(entry) => Ok(entry.get().clone()),
        Entry::Vacant(entry) => {
            let mut statement = file.prepare_cached("SELECT value FROM value WHERE id = ?")?;
            let json: Vec<u8> = statement.query_row([id], |row| row.get(0))?;
            Ok(entry.insert(serde_json::from_slice(&json).ok()).clone())
        }
    }
}
