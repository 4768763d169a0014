//! Reads the files of a recording. Each function reads into memory and closes the file, because an open one cannot be compacted.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, Row, params};
use zooscope_host::storage::open_read_only;
use zooscope_model::{Declarations, DeclaredRecipe, Record, RecordedMoment, RecordedZnode};
use zooscope_protocol::event::ContenderEnd;
use zooscope_protocol::history::Direction;
use zooscope_protocol::location::Location;
use zooscope_protocol::{Declaration, Queue, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::file::ENDS;

/// A row of `znode`.
#[derive(Debug, Clone)]
pub(super) struct ZnodeRecord {
    pub(super) path: ZnodePath,
    pub(super) znode: RecordedZnode,
    pub(super) since: Timestamp,
    pub(super) until: Option<Timestamp>,
    pub(super) acquired: Option<Timestamp>,
    pub(super) end: Option<ContenderEnd>,
    pub(super) is_observed: bool,
    /// `false` if the znode ended between two files.
    pub(super) is_end_observed: bool,
}

pub(super) fn read_moment(file: &Path, at: Timestamp) -> rusqlite::Result<RecordedMoment> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;
    let mut moment = read_common(&file, at)?;
    for record in read_znodes(
        &file,
        "since <= ?1 AND (until IS NULL OR until > ?1)",
        params![at.0],
    )? {
        let mut znode = record.znode;
        // These may describe a later state of the same znode.
        znode.held_since = znode.held_since.filter(|since| *since <= at);
        znode.stalled_since = znode.stalled_since.filter(|since| *since <= at);
        moment.znodes.insert(record.path, znode);
    }

    // SQLite takes `sample` from the row with the greatest `at`.
    let sql = "SELECT sample, max(at) FROM queue_sample WHERE at <= ? GROUP BY queue";
    let mut samples = file.prepare(sql)?;
    let samples = samples.query_map([at.0], |row| row.get::<_, Option<String>>(0))?;
    for sample in samples {
        moment
            .queues
            .extend(sample?.and_then(|sample| serde_json::from_str::<Queue>(&sample).ok()));
    }

    Ok(moment)
}

/// The part of a lock's history that is in one file.
#[derive(Debug)]
pub(super) struct LockFile {
    pub(super) contenders: Vec<ZnodeRecord>,
    /// The lock at the end of the range.
    pub(super) moment: RecordedMoment,
    /// The numbers of contenders that were too short to record, with the times at which they were counted.
    pub(super) missed: Vec<(Timestamp, u64)>,
}

pub(super) fn read_lock(
    file: &Path,
    lock: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
) -> rusqlite::Result<LockFile> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;
    let mut moment = read_common(&file, to)?;
    let parent = lock.parent().unwrap_or_else(|| lock.clone());
    let parent = parent.as_str().as_bytes();
    let path = lock.as_str().as_bytes();
    let directory = "recipe IS NOT NULL AND directory = (SELECT id FROM value WHERE value = ?1) AND name = ?2 AND since < ?3";
    for record in read_znodes(&file, directory, params![parent, lock.name(), to.0])? {
        moment.znodes.insert(record.path, record.znode);
    }

    let contenders = "lock = (SELECT id FROM value WHERE value = ?1) AND since < ?3 AND (until IS NULL OR until > ?2)";
    Ok(LockFile {
        contenders: read_znodes(&file, contenders, params![path, from.0, to.0])?,
        moment,
        missed: read_missed(&file, lock, (from, to))?,
    })
}

fn read_missed(
    file: &Connection,
    lock: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
) -> rusqlite::Result<Vec<(Timestamp, u64)>> {
    let sql = "SELECT at, count FROM missed WHERE lock = (SELECT id FROM value WHERE value = ?) AND at >= ? AND at < ?";
    let mut rows = file.prepare(sql)?;

    let parameters = params![lock.as_str().as_bytes(), from.0, to.0];
    let rows = rows.query_map(parameters, |row| {
        let count: i64 = row.get(1)?;
        Ok((Timestamp(row.get(0)?), count.cast_unsigned()))
    })?;
    rows.collect()
}

/// The nearest time at which a contender of a visible lock joined or ended.
pub(super) fn nearest_change(
    file: &Path,
    from: Timestamp,
    direction: Direction,
    lock: Option<&ZnodePath>,
    is_visible: &impl Fn(&ZnodePath) -> bool,
) -> rusqlite::Result<Option<Timestamp>> {
    let file = open_read_only(file)?;
    Ok(change_times(&file, from, direction, lock, is_visible, 1)?.pop())
}

/// The times of up to `count` such changes, the nearest first.
pub(super) fn change_times(
    file: &Connection,
    mut from: Timestamp,
    direction: Direction,
    lock: Option<&ZnodePath>,
    is_visible: &impl Fn(&ZnodePath) -> bool,
    count: usize,
) -> rusqlite::Result<Vec<Timestamp>> {
    const PAGE_ROWS: usize = 1_000;

    let (operator, order) = match direction {
        Direction::Next => (">", "ASC"),
        Direction::Previous => ("<", "DESC"),
    };

    // Contenders that were copied from the previous file joined earlier.
    let is_contender =
        "lock IS NOT NULL AND (?2 IS NULL OR lock = (SELECT id FROM value WHERE value = ?2))";
    let sql = format!(
        "SELECT value, name, at FROM (
             SELECT directory, name, since AS at FROM znode
             WHERE since {operator} ?1 AND since > (SELECT since FROM period) AND {is_contender}
             UNION ALL SELECT directory, name, until FROM znode WHERE until {operator} ?1 AND {is_contender}
         ) LEFT JOIN value ON id = directory ORDER BY at {order} LIMIT {PAGE_ROWS}"
    );

    let mut times = Vec::new();
    let mut changes = file.prepare(&sql)?;
    let lock = lock.map(|lock| lock.as_str().as_bytes());
    loop {
        let page = changes.query_map(params![from.0, lock], |row| {
            Ok((read_path(row)?, row.get(2)?))
        })?;
        let page: Vec<(ZnodePath, i64)> = page.collect::<rusqlite::Result<_>>()?;
        let visible = page.iter().filter(|(path, _)| is_visible(path));
        times.extend(
            visible
                .map(|(_, at)| Timestamp(*at))
                .take(count - times.len()),
        );

        match page.last() {
            Some((_, last)) if page.len() == PAGE_ROWS && times.len() < count => {
                from = Timestamp(*last);
            }
            _ => return Ok(times),
        }
    }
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

    let mut clients = file.prepare("SELECT session, address FROM client")?;
    let clients = clients.query_map([], |row| Ok((SessionId(row.get(0)?), row.get(1)?)))?;
    let clients = clients.collect::<rusqlite::Result<BTreeMap<_, _>>>()?;
    Ok(RecordedMoment {
        declarations: Arc::new(declarations),
        clients,
        locations: read_locations(file)?,
        ..RecordedMoment::default()
    })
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

pub(super) fn read_znodes(
    file: &Connection,
    condition: &str,
    parameters: impl rusqlite::Params,
) -> rusqlite::Result<Vec<ZnodeRecord>> {
    // Left joins are read in this order, so `znode` is read once.
    let sql = format!(
        "SELECT place.value, name, owner.value, label.value, data.value, readable, session, czxid, ctime, mtime, version, cversion, children,
             held_since, stalled_since, since, until, acquired, cause, observed, deleter.value, known_as.value
         FROM znode LEFT JOIN value AS place ON place.id = directory LEFT JOIN value AS owner ON owner.id = lock
         LEFT JOIN value AS label ON label.id = recipe LEFT JOIN value AS data ON data.id = content
         LEFT JOIN value AS deleter ON deleter.id = -cause LEFT JOIN value AS known_as ON known_as.id = client_name
         WHERE {condition} ORDER BY znode.id"
    );
    let mut records = file.prepare(&sql)?;

    let records = records.query_map(parameters, |row| {
        let time = |column: usize| {
            row.get::<_, Option<i64>>(column)
                .map(|at| at.map(Timestamp))
        };

        let data: Option<Vec<u8>> = row.get(4)?;
        let data: Arc<[u8]> = data.unwrap_or_default().into();
        let ctime: i64 = row.get(8)?;
        let stat = Stat {
            ephemeral_owner: row.get(6)?,
            czxid: Zxid(row.get(7)?),
            ctime: Timestamp(ctime),
            mtime: Timestamp(ctime.wrapping_add(row.get(9)?)),
            version: row.get(10)?,
            cversion: row.get(11)?,
            num_children: row.get(12)?,
            data_length: i32::try_from(data.len()).unwrap_or(i32::MAX),
            ..Stat::default()
        };

        let recipe: Option<Vec<u8>> = row.get(3)?;
        let name: Option<Vec<u8>> = row.get(21)?;
        let znode = RecordedZnode {
            record: Record {
                stat,
                data,
                is_null: false,
                readable: row.get(5)?,
                coverage: zooscope_model::Coverage::Full,
            },
            recipe: recipe.and_then(|recipe| serde_json::from_slice(&recipe).ok()),
            lock: parse_path(row.get(2)?),
            held_since: time(13)?,
            stalled_since: time(14)?,
            name: name.and_then(|name| serde_json::from_slice(&name).ok()),
        };

        let end = match row.get::<_, Option<[u8; 8]>>(20)? {
            Some(deleter) => Some(ContenderEnd::DeletedBy(SessionId(i64::from_be_bytes(
                deleter,
            )))),
            None => row
                .get::<_, Option<u8>>(18)?
                .and_then(|end| ENDS.get(usize::from(end)).copied()),
        };
        Ok(ZnodeRecord {
            path: read_path(row)?,
            znode,
            since: time(15)?.unwrap_or_default(),
            until: time(16)?,
            acquired: time(17)?,
            end,
            is_observed: row.get(19)?,
            is_end_observed: true,
        })
    })?;
    records.collect()
}

/// The path of a znode from the first two columns: its directory and its name, which is empty for the root.
fn read_path(row: &Row<'_>) -> rusqlite::Result<ZnodePath> {
    let name: String = row.get(1)?;
    let directory = parse_path(row.get(0)?).unwrap_or_default();
    Ok(directory.child(&name).unwrap_or(directory))
}

fn parse_path(text: Option<Vec<u8>>) -> Option<ZnodePath> {
    ZnodePath::parse(&String::from_utf8(text?).ok()?).ok()
}
