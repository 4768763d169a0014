//! Adds the sums of queues to the stored columns of each width.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

use rusqlite::{Connection, OptionalExtension as _, params};
use zooscope_model::sums::column_start;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::crowding::encode_fitted;
use super::entry::decode_entry;
use super::{Entries, QueueColumn, StoredSums};
use crate::sums::clients::client_id;
use crate::sums::levels::{HOUR_MS, Kind, LEVELS, Level};
use crate::sums::stored::decode;

/// An estimate of the space that a row takes beside its sums: its keys, and the unused part of a
/// page.
const ROW_BYTES: usize = 1_024;

type Queues = BTreeMap<i64, StoredSums>;

/// Adds columns, or parts of them, to the stored ones. The oldest must come first.
pub(in crate::sums) fn save(database: &Connection, parts: &[QueueColumn]) -> rusqlite::Result<()> {
    let stored = with_ids(database, parts)?;
    let parts = Vec::from_iter(parts.iter().zip(&stored));

    for level in LEVELS {
        let start_of = |part: &QueueColumn| level.start_of(part.start);
        let (narrow, wide): (Vec<_>, Vec<_>) = parts
            .iter()
            .partition(|(part, _)| part.width <= level.width);
        if let Some(end) = (wide.iter().map(|(part, _)| part.start.0 + part.width)).max() {
            Kind::Queues.limit_reach(database, level.width, end)?;
        }

        for column in narrow.chunk_by(|(a, _), (b, _)| start_of(a) == start_of(b)) {
            let additions = column.iter().flat_map(|(_, queues)| *queues);
            add_to_column(database, level, start_of(column[0].0), additions)?;
        }
    }
    Ok(())
}

/// Returns the start of the oldest stored column.
pub(crate) fn first_column(database: &Connection) -> rusqlite::Result<Option<Timestamp>> {
    let sql = "SELECT min(start) FROM queue_column WHERE width = ?";
    let start: Option<i64> = database.query_row(sql, [HOUR_MS], |row| row.get(0))?;
    Ok(start.map(Timestamp))
}

/// Returns the queues that have sums in a period, each with the time of its last sums, rounded up
/// to the hour. The latest come first, and among them those that have been known for longest.
pub(in crate::sums) fn followed_between(
    database: &Connection,
    from: Timestamp,
    to: Timestamp,
) -> rusqlite::Result<Vec<(ZnodePath, Timestamp)>> {
    let sql = "SELECT path, min(used_at + ?1, ?3) AS until FROM queue WHERE used_at + ?1 >= ?2 ORDER BY until DESC, id";
    let mut select = database.prepare(sql)?;
    let mut rows = select.query([HOUR_MS, from.0, to.0])?;

    let mut queues = Vec::new();
    while let Some(row) = rows.next()? {
        if let Ok(path) = ZnodePath::parse(row.get_ref(0)?.as_str()?) {
            queues.push((path, Timestamp(row.get(1)?)));
        }
    }
    Ok(queues)
}

fn add_to_column<'a>(
    database: &Connection,
    level: Level,
    start: i64,
    additions: impl Iterator<Item = (&'a i64, &'a StoredSums)>,
) -> rusqlite::Result<()> {
    let sql = "SELECT sums FROM queue_column WHERE width = ? AND start = ?";
    let saved = (database.prepare_cached(sql)?).query_row([level.width, start], |row| {
        let entries = decode::<Entries<'_>>(row, 0)?.into_iter();
        (entries.map(|(id, bytes)| Ok((id, decode_entry(bytes)?)))).collect()
    });

    let mut queues: Queues = saved.optional()?.unwrap_or_default();
    for (id, sums) in additions {
        queues.entry(*id).or_default().add(sums);
    }

    let sums = encode_fitted(queues, level.queue_bytes);
    let bytes = (sums.len() + sums.len().min(ROW_BYTES)) as i64;
    let sql = "INSERT INTO queue_column (width, start, bytes, sums) VALUES (?, ?, ?, ?)
               ON CONFLICT DO UPDATE SET bytes = excluded.bytes, sums = excluded.sums";
    (database.prepare_cached(sql)?).execute(params![level.width, start, bytes, sums])?;
    Ok(())
}

/// Replaces the paths of the queues and the keys of their consumers by the ids of their rows.
fn with_ids(database: &Connection, parts: &[QueueColumn]) -> rusqlite::Result<Vec<Queues>> {
    let newest = parts
        .iter()
        .map(|part| part.start)
        .max()
        .unwrap_or_default();
    let mut queue_ids = HashMap::new();
    let mut client_ids = HashMap::new();

    let mut all = Vec::new();
    for part in parts {
        let mut queues = Queues::new();
        for (path, sums) in &part.queues {
            let id = match queue_ids.entry((path, &sums.claims)) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => {
                    *new.insert(queue_id(database, path, sums.claims.as_ref(), newest)?)
                }
            };
            for consumer in sums.consumers() {
                if let Entry::Vacant(new) = client_ids.entry(consumer) {
                    new.insert(client_id(database, consumer, newest)?);
                }
            }

            let sums = sums.clone();
            queues.insert(id, sums.map_consumers(|key| client_ids.get(key).copied()));
        }
        all.push(queues);
    }
    Ok(all)
}

fn queue_id(
    database: &Connection,
    path: &ZnodePath,
    claims: Option<&ZnodePath>,
    used_at: Timestamp,
) -> rusqlite::Result<i64> {
    let sql = "INSERT INTO queue (path, claims, used_at) VALUES (?, ?, ?) ON CONFLICT (path) DO UPDATE
               SET claims = coalesce(excluded.claims, claims), used_at = max(used_at, excluded.used_at) RETURNING id";
    let hour = column_start(used_at, HOUR_MS.cast_unsigned());
    let values = params![path.as_str(), claims.map(ZnodePath::as_str), hour.0];
    (database.prepare_cached(sql)?).query_row(values, |row| row.get(0))
}
