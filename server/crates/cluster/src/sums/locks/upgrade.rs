//! Moves the sums of earlier versions into the current table, and repairs them. SQL cannot produce
//! their format, so this runs after the schema migrations.

use std::collections::HashMap;

use rusqlite::Connection;
use zooscope_model::family_pattern;
use zooscope_model::sums::{ClientKey, Place, TurnSums};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::crowding::Cells;
use super::store::{add_cells, place, read_cells};
use crate::sums::clients::client_id;
use crate::sums::levels::{Kind, MINUTE_MS};
use crate::sums::stored::decode;

/// The special session id of an old row that summed up the remaining sessions of a lock.
const OTHER_SESSIONS: i64 = 0;
/// The special session id of an old row that summed up several locks.
const OTHER_LOCKS: i64 = i64::MIN;

pub(in crate::sums) fn upgrade(database: &Connection) -> rusqlite::Result<()> {
    if database.table_exists(None, "wait")? {
        move_rows(database)?;
    }

    let mut select =
        database.prepare("SELECT width, start FROM coverage WHERE NOT has_all_sums")?;
    let columns = select.query_map([], |row| Ok([row.get(0)?, row.get(1)?]))?;
    for [width, start] in columns.collect::<rusqlite::Result<Vec<[i64; 2]>>>()? {
        // Columns narrower than a minute had no distributions, so readers must use wider ones.
        if width < MINUTE_MS {
            Kind::Locks.limit_reach(database, width, start + width)?;
        }

        let missing = missing_acquisitions(&read_cells(database, width, start)?);
        add_cells(database, width, start, missing)?;
    }
    Ok(())
}

/// Returns the acquisitions that a column lacks. Those of a lock that consists of a single znode
/// were not counted, but its holds are in the distribution of its family.
fn missing_acquisitions(cells: &Cells) -> Cells {
    let mut acquired: HashMap<ZnodePath, u64> = HashMap::new();
    for (place, sums) in cells {
        *acquired.entry(family_pattern(place.path())).or_default() += sums.total.acquired;
    }

    let mut missing = Cells::new();
    for (place, sums) in cells {
        let count = sums.holds.count();
        let count = count.saturating_sub(acquired[&family_pattern(place.path())]);
        if count > 0 {
            let addition = missing.entry(place.clone()).or_default();
            addition.total.acquired = count;
            addition.may_be_election = sums.may_be_election;
            addition.has_unseen_waiters = sums.has_unseen_waiters;
        }
    }
    missing
}

fn move_rows(database: &Connection) -> rusqlite::Result<()> {
    let mut columns = database.prepare("SELECT width, start FROM coverage")?;
    let columns = columns.query_map([], |row| Ok([row.get(0)?, row.get(1)?]))?;
    for column in columns.collect::<rusqlite::Result<Vec<[i64; 2]>>>()? {
        let mut cells = Cells::new();
        add_waits(database, column, &mut cells)?;
        add_distributions(database, column, &mut cells)?;

        // The old rows are deleted first, so that the new rows can reuse their pages.
        let delete = "DELETE FROM wait WHERE width = ? AND start = ?";
        database.prepare_cached(delete)?.execute(column)?;
        add_cells(database, column[0], column[1], cells)?;
    }

    database.execute_batch("DROP TABLE wait; DROP TABLE family; DROP TABLE family_column;")
}

fn add_waits(database: &Connection, column: [i64; 2], cells: &mut Cells) -> rusqlite::Result<()> {
    let sql = "SELECT path, session, client, blocked_ms, acquisitions FROM wait JOIN place ON place.id = wait.place
               WHERE width = ? AND start = ?";
    let mut select = database.prepare_cached(sql)?;
    let mut rows = select.query(column)?;

    while let Some(row) = rows.next()? {
        let path = ZnodePath::parse(row.get_ref(0)?.as_str()?).unwrap_or_default();
        let session: i64 = row.get(1)?;
        let turns = TurnSums {
            waited_ms: row.get::<_, i64>(3)?.cast_unsigned(),
            acquired: row.get::<_, i64>(4)?.cast_unsigned(),
            ..TurnSums::default()
        };

        let client = row.get::<_, Option<String>>(2)?.map(|host| {
            let key = ClientKey {
                host: Some(host),
                ..ClientKey::default()
            };
            client_id(database, &key, Timestamp(column[1]))
        });

        let sums = cells
            .entry(place(path, session == OTHER_LOCKS))
            .or_default();
        sums.count(client.transpose()?.as_ref(), &turns);
        if ![OTHER_SESSIONS, OTHER_LOCKS].contains(&session) {
            sums.sessions.insert(session, turns.waited_ms);
        }
    }
    Ok(())
}

/// Adds the histograms of earlier versions, which stored them by family, in columns of a minute or
/// wider. The format of a histogram has not changed.
fn add_distributions(
    database: &Connection,
    column: [i64; 2],
    cells: &mut Cells,
) -> rusqlite::Result<()> {
    let sql = "SELECT pattern, held, waited FROM family WHERE width = ? AND start = ?";
    let mut select = database.prepare_cached(sql)?;
    let mut rows = select.query(column)?;

    while let Some(row) = rows.next()? {
        let pattern = ZnodePath::parse(row.get_ref(0)?.as_str()?).unwrap_or_default();
        let place = match pattern.name().contains('*') {
            true => Place::Others(pattern),
            false => Place::Lock(pattern),
        };

        let sums = cells.entry(place).or_default();
        sums.holds = decode(row, 1)?;
        sums.waits = decode(row, 2)?;
    }
    Ok(())
}
