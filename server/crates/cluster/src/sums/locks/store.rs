//! Saves the sums of locks in the summary database, adding them to the time columns of each width.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, params};
use zooscope_model::family_pattern;
use zooscope_model::sums::{ClientKey, Place};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::LockColumn;
use super::crowding::{Cells, StoredSums, add_to, fitted, row_bytes};
use crate::sums::clients::{self, client_id};
use crate::sums::levels::{HOUR_MS, LEVELS, Level};
use crate::sums::stored::{decode, encode};

/// The new data that is added to one stored column.
#[derive(Default)]
struct Addition {
    recorded_ms: u64,
    items: Option<u64>,
    cells: Cells,
}

/// Adds the collected partial columns to the stored columns of each width. Columns that have
/// expired at `retention_time` are deleted.
pub(in crate::sums) fn save(
    database: &Connection,
    parts: &[LockColumn],
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    let cells = stored_cells(database, parts)?;

    let mut has_expired = false;
    for level in LEVELS {
        let mut additions: BTreeMap<i64, Addition> = BTreeMap::new();
        let narrower = parts.iter().zip(&cells);
        for (part, cells) in narrower.filter(|(part, _)| part.width <= level.width) {
            let start = level.start_of(part.start);
            let addition = additions.entry(start).or_default();

            addition.recorded_ms += part.recorded_ms;
            addition.items = part.items.or(addition.items);
            for (place, sums) in cells {
                addition.cells.entry(place.clone()).or_default().add(sums);
            }
        }

        for (start, addition) in additions {
            if let Some(ended) = ended_column(database, level.width, start)? {
                trim_column(database, level, ended, level.lock_bytes)?;
                has_expired |= delete_columns(database, level, retention_time)?;

                if level.width == HOUR_MS {
                    clients::delete_unused(database, retention_time)?;
                }
                if has_expired && level.width == HOUR_MS {
                    let sql = "DELETE FROM place WHERE id NOT IN (SELECT place FROM turns)";
                    database.execute(sql, [])?;
                }
            }

            add_coverage(database, level.width, start, &addition)?;
            let cells = fitted(addition.cells, level.lock_bytes);
            add_cells(database, level.width, start, cells)?;

            // The current column may grow to twice its limit, so that a lock that appears late can
            // catch up with earlier locks before it is trimmed.
            trim_column(database, level, start, 2 * level.lock_bytes)?;
        }
    }

    Ok(())
}

/// Converts each partial column into the cells that are stored, replacing each client by the id of
/// its database row.
///
/// Some applications use a new lock for each request, which would need a row for each request. So
/// if a family has more than `MAX_SINGLE_USES` locks that were requested at most once and had no
/// waiting, those locks are only added to the family's "others" row.
fn stored_cells(database: &Connection, parts: &[LockColumn]) -> rusqlite::Result<Vec<Cells>> {
    const MAX_SINGLE_USES: usize = 100;
    const MAX_SINGLE_CLIENTS: usize = 20;

    let mut uses: HashMap<&ZnodePath, u64> = HashMap::new();
    for (lock, sums) in parts.iter().flat_map(|part| &part.locks) {
        // Any waiting adds at least 2. So a total weight of at most 1 means that the lock had at
        // most one request, and no waiting.
        let weight = sums.total.requests() + 2 * sums.total.waited_ms;
        *uses.entry(lock).or_default() += weight;
    }

    let single = uses.into_iter().filter(|(_, weight)| *weight <= 1);
    let single: HashMap<_, _> = single.map(|(it, _)| (it, family_pattern(it))).collect();
    // For each family, count its single-use locks and collect their clients.
    let mut families: HashMap<&ZnodePath, (usize, HashSet<&Arc<ClientKey>>)> = HashMap::new();
    for pattern in single.values() {
        families.entry(pattern).or_default().0 += 1;
    }
    for (lock, sums) in parts.iter().flat_map(|part| &part.locks) {
        if let Some((_, clients)) = single.get(lock).and_then(|it| families.get_mut(it)) {
            clients.extend(sums.clients.keys());
        }
    }

    let mut ids: HashMap<&Arc<ClientKey>, i64> = HashMap::new();
    let mut all = Vec::new();
    for part in parts {
        let mut cells = Cells::new();
        for (lock, sums) in &part.locks {
            let family = single.get(lock);
            let family = family.filter(|it| families[it].0 > MAX_SINGLE_USES);

            // Client names are dropped if many clients use such single-use locks. There may be
            // thousands of them, none has waited, and their names would fill the file.
            let has_names = family.is_none_or(|it| families[it].1.len() <= MAX_SINGLE_CLIENTS);
            for client in sums.clients.keys().filter(|_| has_names) {
                if let Entry::Vacant(unknown) = ids.entry(client) {
                    let newest = parts.last().map_or(part.start, |last| last.start);
                    unknown.insert(client_id(database, client, newest)?);
                }
            }

            let id = |client: &Arc<ClientKey>| ids.get(client).copied().filter(|_| has_names);
            let sums = sums.clone().map_clients(id);
            match family {
                Some(pattern) => {
                    let others = cells.entry(Place::Others(pattern.clone()));
                    add_to(others.or_default(), sums);
                }
                None => _ = cells.insert(Place::Lock(lock.clone()), sums),
            }
        }
        all.push(cells);
    }
    Ok(all)
}

/// Returns the start of the previous stored column, if a new column begins at `next` and thereby
/// completes it.
fn ended_column(database: &Connection, width: i64, next: i64) -> rusqlite::Result<Option<i64>> {
    // Columns after `next` are ignored, because they were written while the clock was ahead.
    let sql = "SELECT max(start) FROM coverage WHERE width = ? AND start <= ?";
    let mut statement = database.prepare_cached(sql)?;
    let newest: Option<i64> = statement.query_row([width, next], |row| row.get(0))?;

    Ok(newest.filter(|newest| *newest < next))
}

/// Deletes the expired columns of one width. Returns whether any sums were deleted.
fn delete_columns(database: &Connection, level: Level, now: Timestamp) -> rusqlite::Result<bool> {
    // One extra column is kept, because a range begins with the whole column that contains its
    // start.
    let before = now.0 - level.keep_ms - level.width;
    let delete = |sql| database.prepare_cached(sql)?.execute([level.width, before]);

    delete("DELETE FROM coverage WHERE width = ? AND start < ?")?;
    Ok(delete("DELETE FROM turns WHERE width = ? AND start < ?")? > 0)
}

/// Adds to the recorded time of a column. An existing row keeps its `has_all_sums`, so that a
/// column that began before an upgrade stays marked as incomplete.
fn add_coverage(
    database: &Connection,
    width: i64,
    start: i64,
    addition: &Addition,
) -> rusqlite::Result<()> {
    let sql = "INSERT INTO coverage (width, start, recorded_ms, items, has_all_sums) VALUES (?, ?, ?, ?, 1)
               ON CONFLICT DO UPDATE SET recorded_ms = min(recorded_ms + excluded.recorded_ms, width), items = coalesce(excluded.items, items)";

    database.prepare_cached(sql)?.execute(params![
        width,
        start,
        addition.recorded_ms.cast_signed(),
        addition.items.map(u64::cast_signed)
    ])?;
    Ok(())
}

/// Adds sums to the stored rows of one column, and updates the column's size in `coverage.bytes`.
pub(super) fn add_cells(
    database: &Connection,
    width: i64,
    start: i64,
    cells: Cells,
) -> rusqlite::Result<()> {
    let place = "INSERT INTO place (path) VALUES (?) ON CONFLICT (path) DO UPDATE SET path = excluded.path RETURNING id";
    let mut place_id = database.prepare_cached(place)?;
    let select =
        "SELECT sums FROM turns WHERE width = ? AND start = ? AND place = ? AND is_others = ?";
    let mut select = database.prepare_cached(select)?;
    let insert = "INSERT OR REPLACE INTO turns (width, start, place, is_others, sums) VALUES (?, ?, ?, ?, ?)";
    let mut insert = database.prepare_cached(insert)?;

    // Rows are inserted in the order of their keys, so that SQLite fills its pages completely.
    let mut rows = BTreeMap::new();
    for (place, sums) in cells {
        let id: i64 = place_id.query_row([place.path().as_str()], |row| row.get(0))?;
        rows.insert((id, matches!(place, Place::Others(_))), sums);
    }

    let mut growth = 0;
    for ((id, is_others), mut sums) in rows {
        let saved = select.query_row(params![width, start, id, is_others], |row| {
            Ok((
                row.get_ref(0)?.as_blob()?.len(),
                decode::<StoredSums>(row, 0)?,
            ))
        });
        if let Some((bytes, mut saved)) = saved.optional()? {
            saved.add(&sums);
            sums = saved;
            growth -= row_bytes(bytes) as i64;
        }

        let encoded = encode(&sums);
        growth += row_bytes(encoded.len()) as i64;
        insert.execute(params![width, start, id, is_others, encoded])?;
    }

    let sql = "UPDATE coverage SET bytes = bytes + ? WHERE width = ? AND start = ?";
    (database.prepare_cached(sql)?).execute([growth, width, start])?;
    Ok(())
}

/// Shrinks a column to the size limit of its width, if it has grown beyond `limit` bytes. Columns
/// grow because each save can add new locks and clients.
fn trim_column(
    database: &Connection,
    level: Level,
    start: i64,
    limit: usize,
) -> rusqlite::Result<()> {
    // This statement both tests the size and resets it. `add_cells` counts the size again below.
    let sql = "UPDATE coverage SET bytes = 0 WHERE width = ? AND start = ? AND bytes > ?";
    if (database.prepare_cached(sql)?).execute([level.width, start, limit as i64])? == 0 {
        return Ok(());
    }

    let cells = read_cells(database, level.width, start)?;
    let delete = "DELETE FROM turns WHERE width = ? AND start = ?";
    (database.prepare_cached(delete)?).execute([level.width, start])?;
    add_cells(
        database,
        level.width,
        start,
        fitted(cells, level.lock_bytes),
    )
}

pub(super) fn read_cells(database: &Connection, width: i64, start: i64) -> rusqlite::Result<Cells> {
    let sql = "SELECT path, is_others, sums FROM turns JOIN place ON place.id = turns.place WHERE width = ? AND start = ?";
    let mut select = database.prepare_cached(sql)?;
    let cells = select.query_map([width, start], |row| {
        let path = ZnodePath::parse(row.get_ref(0)?.as_str()?).unwrap_or_default();
        Ok((place(path, row.get(1)?), decode(row, 2)?))
    })?;
    cells.collect()
}

pub(super) fn place(path: ZnodePath, is_others: bool) -> Place {
    match is_others {
        true => Place::Others(path),
        false => Place::Lock(path),
    }
}
