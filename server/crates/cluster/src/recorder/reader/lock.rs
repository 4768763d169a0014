//! Reads the contenders of one lock in a range of time from a recording file.

use std::collections::BTreeSet;
use std::path::Path;

use rusqlite::Connection;
use zooscope_host::storage::open_read_only;
use zooscope_model::RecordedMoment;
use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use super::{RecordBuilder, Scope, ZnodeRecord, read_common, read_rows};
use crate::recorder::row::{Row, TurnCount};

/// The part of a lock's history that is in one file.
#[derive(Debug)]
pub(in crate::recorder) struct LockFile {
    pub(in crate::recorder) contenders: Vec<ZnodeRecord>,
    /// The state of the lock at the end of the range.
    pub(in crate::recorder) moment: RecordedMoment,
    pub(in crate::recorder) missed: Vec<TurnCount>,
}

/// Identifies a znode across its rows: its path, and the zxid and time of its creation.
pub(in crate::recorder) type ZnodeKey = (ZnodePath, (Zxid, Timestamp));

/// What a file takes over from the file before it.
#[derive(Debug, Default)]
pub(in crate::recorder) struct Carryover {
    /// The start of the file.
    pub(in crate::recorder) since: Timestamp,
    /// The contenders that had not ended.
    pub(in crate::recorder) znodes: BTreeSet<ZnodeKey>,
}

/// Reads the contenders of a lock that exist in a range, each up to its end in this file, even if
/// that is after the range.
pub(in crate::recorder) fn read_lock(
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
