//! Reads the files of a recording. No file stays open after a query, because a file that is in use
//! cannot be compacted.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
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
use zooscope_protocol::history::Direction;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{Declaration, SessionId, Timestamp, ZnodePath, Zxid};

use super::block::{self, Row, TurnCount};
use super::lock_filter;
use super::queue_samples::{nearest_depth_change, read_samples};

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

pub(super) fn read_moment(file: &Path, at: Timestamp) -> rusqlite::Result<RecordedMoment> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;
    let mut moment = read_common(&file, at)?;

    let scope = Scope {
        from: at,
        to: at,
        lock: None,
    };
    let exists = |row: &Row| row.since <= at && row.until.is_none_or(|until| until > at);
    for record in read_znodes(&file, &scope, exists)? {
        let mut znode = record.znode;
        // A row is updated in place, so these two times may be later than the requested moment.
        znode.held_since = znode.held_since.filter(|since| *since <= at);
        znode.stalled_since = znode.stalled_since.filter(|since| *since <= at);
        moment.znodes.insert(record.path, znode);
    }

    moment.queues = read_samples(&file, at)?;
    Ok(moment)
}

/// The part of a lock's history that is in one file.
#[derive(Debug)]
pub(super) struct LockFile {
    pub(super) contenders: Vec<ZnodeRecord>,
    /// The state of the lock at the end of the range.
    pub(super) moment: RecordedMoment,
    pub(super) missed: Vec<TurnCount>,
}

/// Identifies a znode across its rows: its path, and the zxid and time of its creation.
pub(super) type ZnodeKey = (ZnodePath, (Zxid, Timestamp));

/// What a file takes over from the file before it.
#[derive(Debug, Default)]
pub(super) struct Carryover {
    /// The start of the file.
    pub(super) since: Timestamp,
    /// The contenders that had not ended.
    pub(super) znodes: BTreeSet<ZnodeKey>,
}

/// Reads the contenders of a lock that exist in a range, each up to its end in this file, even if
/// that is after the range.
pub(super) fn read_lock(
    file: &Path,
    lock: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
    carryover: &Carryover,
) -> rusqlite::Result<LockFile> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;
    let mut moment = read_common(&file, to.max(carryover.since))?;

    let is_lock = |row: &Row| row.recipe.is_some() && row.path == *lock;
    let is_contender = |row: &Row| row.lock.as_ref() == Some(lock) && row.last_time() > from;
    let is_count = |row: &Row| !row.is_znode() && row.path == *lock && row.since >= from;
    let scope = Scope {
        from,
        to,
        lock: Some(lock),
    };
    let rows = read_rows(&file, &scope, |row| {
        row.since < to && (is_lock(row) || is_contender(row) || is_count(row))
    })?;

    let mut builder = RecordBuilder::new(&file);
    if let Some(row) = rows.iter().rfind(|row| is_lock(row)) {
        let record = builder.record(row.clone())?;
        moment.znodes.insert(record.path, record.znode);
    }

    let counts = rows.iter().filter(|row| is_count(row));
    let missed = counts.map(TurnCount::of).collect();

    let mut contenders: Vec<Row> = rows.into_iter().filter(is_contender).collect();
    contenders.extend(read_later_rows(&file, lock, to, &contenders, carryover)?);
    Ok(LockFile {
        contenders: contenders
            .into_iter()
            .map(|row| builder.record(row))
            .collect::<rusqlite::Result<_>>()?,
        moment,
        missed,
    })
}

/// Reads the rows that continue the contenders of a range from its end `to` on. A znode gets a new
/// row in each file, and whenever its data changes, so the end of a row need not be that of its
/// znode. Each round reads only up to the latest end that is known so far.
fn read_later_rows(
    file: &Connection,
    lock: &ZnodePath,
    to: Timestamp,
    contenders: &[Row],
    carryover: &Carryover,
) -> rusqlite::Result<Vec<Row>> {
    /// After a restart, the console may need this long to recognise a lock again.
    const MAX_RECOGNITION_MS: i64 = 60_000;

    let key = |row: &Row| (row.path.clone(), row.record.stat.creation());
    let last_end = |rows: &[Row]| rows.iter().filter_map(|row| row.until).max();
    let outlasting = contenders.iter().filter(|row| row.last_time() >= to);
    let znodes: BTreeSet<ZnodeKey> = outlasting
        .map(key)
        .chain(carryover.znodes.clone())
        .collect();

    let carried_by = (!carryover.znodes.is_empty())
        .then(|| Timestamp(carryover.since.0.saturating_add(MAX_RECOGNITION_MS)));
    let mut next_end = last_end(contenders).max(carried_by);
    let mut from = to;
    let mut later = Vec::new();

    while let Some(end) = next_end.filter(|end| *end >= from) {
        let scope = Scope {
            from,
            to: end,
            lock: Some(lock),
        };
        let rows = read_rows(file, &scope, |row| {
            row.lock.as_ref() == Some(lock)
                && (from..=end).contains(&row.since)
                && znodes.contains(&key(row))
        })?;

        next_end = last_end(&rows);
        from = Timestamp(end.0.saturating_add(1));
        later.extend(rows);
    }
    Ok(later)
}

/// The nearest time at which a contender of a visible lock joined or ended. `lock` may also be a
/// queue.
pub(super) fn nearest_change(
    file: &Path,
    from: Timestamp,
    direction: Direction,
    lock: Option<&ZnodePath>,
    is_visible: &impl Fn(&ZnodePath) -> bool,
) -> rusqlite::Result<Option<Timestamp>> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;

    let mut times = change_times(&file, from, direction, lock, is_visible, 1)?;
    if let Some(queue) = lock.filter(|path| is_visible(path)) {
        times.extend(nearest_depth_change(&file, queue, from, direction)?);
    }
    Ok(times.into_iter().min_by_key(|at| at.0.abs_diff(from.0)))
}

/// Returns up to `count` times at which a visible contender joined or ended, the nearest first.
///
/// The journal is read first, and then the blocks in the order of their distance from `from`. The
/// search stops when no remaining block can have a nearer time than those already found.
pub(super) fn change_times(
    file: &Connection,
    from: Timestamp,
    direction: Direction,
    lock: Option<&ZnodePath>,
    is_visible: &impl Fn(&ZnodePath) -> bool,
    count: usize,
) -> rusqlite::Result<Vec<Timestamp>> {
    let start: i64 = file.query_row("SELECT since FROM period", [], |row| row.get(0))?;
    let distance = |at: Timestamp| {
        let is_ahead = match direction {
            Direction::Next => at > from,
            Direction::Previous => at < from,
        };
        is_ahead.then(|| at.0.abs_diff(from.0))
    };

    // The heap has the nearest changes so far, with the farthest on top.
    let add = |nearest: &mut BinaryHeap<(u64, Timestamp)>, rows: Vec<Row>| {
        let is_wanted = |own: &ZnodePath| lock.is_none_or(|lock| lock == own);
        for row in rows {
            // A row that begins at the very start of the file belongs to its initial snapshot. That
            // contender joined earlier, so the start of the row is not a change.
            let joined = Some(row.since).filter(|since| since.0 > start);
            let times = joined.into_iter().chain(row.until);
            let mut changes = times.filter_map(|at| Some((distance(at)?, at))).peekable();

            if changes.peek().is_some()
                && (lock.is_some() || !row.is_claim)
                && row.lock.as_ref().is_some_and(is_wanted)
                && is_visible(&row.path)
            {
                nearest.extend(changes);
            }
            while nearest.len() > count {
                nearest.pop();
            }
        }
    };
    let mut nearest = BinaryHeap::new();
    add(&mut nearest, read_journal(file, RowKind::Others)?);

    let blocks = find_blocks(file, &Scope { lock, ..Scope::ALL }, RowKind::Others)?.into_iter();
    let blocks = blocks.filter_map(|block| {
        let (near, far) = match direction {
            Direction::Next => (block.since, block.until),
            Direction::Previous => (block.until, block.since),
        };
        distance(far).map(|_| (distance(near).unwrap_or_default(), block.id))
    });
    let mut blocks = Vec::from_iter(blocks);
    blocks.sort_unstable();

    for (least_distance, id) in blocks {
        let farthest = nearest.peek().filter(|_| nearest.len() >= count);
        if farthest.is_some_and(|(farthest, _)| *farthest <= least_distance) {
            break;
        }
        add(&mut nearest, read_block(file, id)?);
    }

    let nearest = nearest.into_sorted_vec().into_iter();
    Ok(nearest.map(|(_, at)| at).collect())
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
