//! How long clients were blocked at each lock, by time.
//!
//! Only the locks and sessions with the longest waits are stored.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use rusqlite::{Connection, OptionalExtension as _, Transaction, params};
use zooscope_model::Revision;
use zooscope_protocol::address::host_of;
use zooscope_protocol::gap::GapCause;
use zooscope_protocol::history::{ContentionBy, ContentionMap, ContentionRow, RecordingGap};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use super::summary::KEEP_MS;

pub(super) const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// The widths of the columns, and how long they are kept.
const COLUMNS: [(i64, i64); 3] = [
    (MINUTE_MS, 24 * HOUR_MS),
    (10 * MINUTE_MS, KEEP_MS),
    (HOUR_MS, KEEP_MS),
];
/// A map with more columns has wider ones.
const MAX_MAP_COLUMNS: i64 = 200;

/// The limits for the rows that are stored for one column.
const MAX_LOCKS: usize = 100;
const MAX_SESSIONS_PER_LOCK: usize = 5;
/// The session ID of the row that sums up all other sessions of a lock.
pub(super) const OTHER_SESSIONS: i64 = 0;

/// Milliseconds by lock and session.
pub(crate) type WaitSums = HashMap<(ZnodePath, i64), u64>;

/// How long a session waited for a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wait {
    lock: ZnodePath,
    session: i64,
    /// The host of the client.
    client: Option<String>,
    blocked_ms: u64,
}

/// A part of the contention map.
#[derive(Debug, Clone, Copy)]
pub struct ContentionQuery {
    pub from: Timestamp,
    pub to: Timestamp,
    pub by: ContentionBy,
    pub limit: usize,
}

/// The width of the narrowest columns in which a map at the time `now` can show the time `at`.
pub(super) fn narrowest_column(at: Timestamp, now: Timestamp) -> i64 {
    // A map begins at the start of a column.
    let is_shown = |(_, keep): &&(i64, i64)| at.0 >= now.0 - keep - HOUR_MS;
    COLUMNS
        .iter()
        .find(is_shown)
        .map_or(HOUR_MS, |(width, _)| *width)
}

/// The longest waits, with the addresses that the revision knows.
pub(crate) fn with_clients(sums: WaitSums, revision: &Revision) -> Vec<Wait> {
    let wait = |((lock, session), blocked_ms)| Wait {
        lock,
        session,
        client: None,
        blocked_ms,
    };

    let mut waits = longest(sums.into_iter().map(wait).collect());
    for wait in &mut waits {
        let address = revision
            .session_report
            .client_address(SessionId(wait.session));
        wait.client = address.map(|address| host_of(address).to_owned());
    }

    waits
}

/// The locks with the longest waits, and for each the sessions with the longest waits and the sum of the others.
fn longest(waits: Vec<Wait>) -> Vec<Wait> {
    let sum = |waits: &[Wait]| waits.iter().map(|wait| wait.blocked_ms).sum::<u64>();
    let mut by_lock: HashMap<ZnodePath, Vec<Wait>> = HashMap::new();
    for wait in waits {
        by_lock.entry(wait.lock.clone()).or_default().push(wait);
    }

    let mut locks: Vec<(ZnodePath, Vec<Wait>)> = by_lock.into_iter().collect();
    locks.sort_by_cached_key(|(lock, waits)| (Reverse(sum(waits)), lock.clone()));
    locks.truncate(MAX_LOCKS);

    let limit_sessions = |(lock, mut waits): (ZnodePath, Vec<Wait>)| {
        waits.sort_by_key(|wait| {
            (
                wait.session == OTHER_SESSIONS,
                Reverse(wait.blocked_ms),
                wait.session,
            )
        });

        let others = waits.split_off(waits.len().min(MAX_SESSIONS_PER_LOCK));
        if !others.is_empty() {
            waits.push(Wait {
                lock,
                session: OTHER_SESSIONS,
                client: None,
                blocked_ms: sum(&others),
            });
        }

        waits
    };
    locks.into_iter().flat_map(limit_sessions).collect()
}

/// Adds waits to the columns that contain a time. Old columns expire by `retention_time`.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    waits: &[Wait],
    at: Timestamp,
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    for (width, keep) in COLUMNS {
        let start = at.0 - at.0.rem_euclid(width);
        // Later columns are from a clock that was ahead.
        let newest = "SELECT max(start) FROM wait WHERE width = ? AND start <= ?";
        let newest: Option<i64> =
            transaction.query_row(newest, [width, start], |row| row.get(0))?;
        if let Some(ended) = newest.filter(|newest| *newest < start) {
            trim_column(transaction, width, ended)?;
            let old = "DELETE FROM wait WHERE width = ? AND start < ?";
            if transaction.execute(old, [width, retention_time.0 - keep])? > 0 && width == HOUR_MS {
                transaction.execute(
                    "DELETE FROM place WHERE id NOT IN (SELECT place FROM wait)",
                    [],
                )?;
            }
        }

        insert(transaction, width, start, waits)?;
    }

    Ok(())
}

fn insert(
    transaction: &Transaction<'_>,
    width: i64,
    start: i64,
    waits: &[Wait],
) -> rusqlite::Result<()> {
    let place = "INSERT INTO place (path) VALUES (?) ON CONFLICT (path) DO UPDATE SET path = excluded.path RETURNING id";
    let mut place = transaction.prepare_cached(place)?;
    let add = "INSERT INTO wait (width, start, place, session, client, blocked_ms) VALUES (?, ?, ?, ?, ?, ?)
               ON CONFLICT DO UPDATE SET client = coalesce(excluded.client, client), blocked_ms = blocked_ms + excluded.blocked_ms";
    let mut add = transaction.prepare_cached(add)?;
    for Wait {
        lock,
        session,
        client,
        blocked_ms,
    } in waits
    {
        let place: i64 = place.query_row([lock.as_str()], |row| row.get(0))?;
        add.execute(params![
            width,
            start,
            place,
            session,
            client,
            blocked_ms.cast_signed()
        ])?;
    }

    Ok(())
}

/// Applies the limits to a column that is complete. Each save may have added other locks and sessions.
fn trim_column(transaction: &Transaction<'_>, width: i64, start: i64) -> rusqlite::Result<()> {
    let sql = "SELECT path, session, client, blocked_ms FROM wait JOIN place ON place.id = wait.place WHERE width = ? AND start = ?";
    let mut statement = transaction.prepare_cached(sql)?;
    let waits = statement.query_map([width, start], |row| {
        let path: String = row.get(0)?;
        Ok(Wait {
            lock: ZnodePath::parse(&path).unwrap_or_default(),
            session: row.get(1)?,
            client: row.get(2)?,
            blocked_ms: row.get::<_, i64>(3)?.cast_unsigned(),
        })
    })?;

    let waits: Vec<Wait> = waits.collect::<Result<_, _>>()?;
    let kept = longest(waits.clone());
    if kept.len() < waits.len() {
        transaction.execute(
            "DELETE FROM wait WHERE width = ? AND start = ?",
            [width, start],
        )?;
        insert(transaction, width, start, &kept)?;
    }

    Ok(())
}

/// The map without hidden locks.
pub(crate) fn contention_map(
    connection: &Connection,
    query: &ContentionQuery,
    now: Timestamp,
    is_visible: impl Fn(&ZnodePath) -> bool,
) -> rusqlite::Result<ContentionMap> {
    // Earlier times could overflow when they are rounded.
    let to = query.to.min(now).0.max(0);
    let from = query.from.0.max(now.0 - KEEP_MS).min(to);
    let fits = |(width, keep): &&(i64, i64)| {
        (to - from) / width <= MAX_MAP_COLUMNS && from >= now.0 - keep
    };
    let width = COLUMNS
        .iter()
        .find(fits)
        .map_or(HOUR_MS, |(width, _)| *width);
    let from = from - from.rem_euclid(width);
    let to = to + (-to).rem_euclid(width);
    let count = usize::try_from((to - from) / width).unwrap_or_default();

    let mut total = vec![0; count];
    let mut rows: HashMap<String, Vec<(usize, u64)>> = HashMap::new();

    // Hidden locks are `None`.
    let mut locks: HashMap<i64, Option<String>> = HashMap::new();
    let sql = "SELECT start, place, session, client, blocked_ms FROM wait WHERE width = ? AND start >= ? AND start < ?";
    let mut statement = connection.prepare_cached(sql)?;
    let mut found = statement.query([width, from, to])?;
    while let Some(row) = found.next()? {
        let lock = match locks.entry(row.get(1)?) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let path = lock_path(connection, *unknown.key())?;
                unknown.insert(path.filter(&is_visible).map(|path| path.to_string()))
            }
        };

        let column = usize::try_from((row.get::<_, i64>(0)? - from) / width).unwrap_or(usize::MAX);
        let Some(lock) = lock else { continue };
        let Some(sum) = total.get_mut(column) else {
            continue;
        };

        let blocked_ms = row.get::<_, i64>(4)?.cast_unsigned();
        *sum += blocked_ms;
        let session: i64 = row.get(2)?;
        let name = match query.by {
            ContentionBy::Lock => Some(lock.clone()),
            ContentionBy::Client => row.get(3)?,
            ContentionBy::Session => {
                (session != OTHER_SESSIONS).then(|| SessionId(session).to_string())
            }
        };
        if let Some(name) = name {
            rows.entry(name).or_default().push((column, blocked_ms));
        }
    }

    let sum = |waits: &[(usize, u64)]| waits.iter().map(|(_, blocked_ms)| blocked_ms).sum::<u64>();
    let mut rows: Vec<(String, Vec<(usize, u64)>)> = rows.into_iter().collect();
    rows.sort_by_cached_key(|(name, waits)| (Reverse(sum(waits)), name.clone()));

    let left_out = u32::try_from(rows.len().saturating_sub(query.limit)).unwrap_or(u32::MAX);
    rows.truncate(query.limit);

    let rows = rows.into_iter().map(|(name, waits)| {
        let mut columns = vec![0; count];
        waits
            .iter()
            .for_each(|(column, blocked_ms)| columns[*column] += blocked_ms);

        ContentionRow {
            name,
            blocked_ms: sum(&waits),
            columns,
        }
    });

    Ok(ContentionMap {
        from: Timestamp(from),
        to: Timestamp(to),
        column_ms: width.cast_unsigned(),
        total,
        rows: rows.collect(),
        left_out,
        gaps: Vec::from_iter(lost_period(connection, Timestamp(from))?),
        marks: Vec::new(),
    })
}

/// The time after `from` whose waits were in a damaged file.
fn lost_period(connection: &Connection, from: Timestamp) -> rusqlite::Result<Option<RecordingGap>> {
    let until: Option<i64> =
        connection.query_row("SELECT max(at) FROM damage", [], |row| row.get(0))?;
    let until = until.map(Timestamp).filter(|until| *until > from);

    Ok(until.is_some().then_some(RecordingGap {
        since: from,
        until,
        cause: GapCause::ContentionMapDamaged.into(),
    }))
}

fn lock_path(connection: &Connection, place: i64) -> rusqlite::Result<Option<ZnodePath>> {
    let mut statement = connection.prepare_cached("SELECT path FROM place WHERE id = ?")?;
    let path: Option<String> = statement.query_row([place], |row| row.get(0)).optional()?;
    Ok(path.and_then(|path| ZnodePath::parse(&path).ok()))
}

#[cfg(test)]
mod tests {
    use super::super::summary::SummaryDatabase;
    use super::*;

    /// A multiple of all widths.
    const START: i64 = 500_000 * HOUR_MS;

    fn wait(lock: &str, session: i64, blocked_ms: u64) -> Wait {
        let client = (session % 2 == 1).then(|| "10.0.0.1".to_owned());
        Wait {
            lock: ZnodePath::parse(lock).unwrap(),
            session,
            client,
            blocked_ms,
        }
    }

    fn database() -> (tempfile::TempDir, SummaryDatabase) {
        let folder = tempfile::tempdir().unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        (folder, database)
    }

    fn map(
        database: &SummaryDatabase,
        hours: i64,
        by: ContentionBy,
        hidden: &str,
    ) -> ContentionMap {
        let from = Timestamp(START);
        let to = Timestamp(START + hours * HOUR_MS);
        let query = ContentionQuery {
            from,
            to,
            by,
            limit: 2,
        };

        let is_visible = |path: &ZnodePath| path.as_str() != hidden;
        database
            .read(|connection| contention_map(connection, &query, to, is_visible))
            .unwrap()
    }

    fn rows(map: &ContentionMap) -> Vec<(&str, u64)> {
        map.rows
            .iter()
            .map(|row| (row.name.as_str(), row.blocked_ms))
            .collect()
    }

    #[test]
    fn hidden_locks_are_left_out_before_totals() {
        let (_folder, database) = database();
        let waits = [
            wait("/a", 1, 10),
            wait("/a", 2, 20),
            wait("/b", 1, 5),
            wait("/c", 3, 1),
        ];

        for minute in [0, 1, 70] {
            let at = Timestamp(START + minute * MINUTE_MS + 30_000);
            assert!(database.write(|transaction| save(transaction, &waits, at, at)));
        }

        let all = map(&database, 1, ContentionBy::Lock, "");
        assert_eq!(
            (all.column_ms, all.total.len(), &all.total[..3]),
            (60_000, 60, &[36, 36, 0][..])
        );
        assert_eq!(
            (rows(&all), all.left_out),
            (vec![("/a", 60), ("/b", 10)], 1)
        );
        assert_eq!(all.rows[0].columns[..3], [30, 30, 0]);

        let visible = map(&database, 1, ContentionBy::Lock, "/a");
        assert_eq!(
            (rows(&visible), visible.left_out),
            (vec![("/b", 10), ("/c", 2)], 0)
        );
        assert_eq!(visible.total[..3], [6, 6, 0]);

        let day = map(&database, 24, ContentionBy::Session, "/c");
        assert_eq!(
            (day.column_ms, day.total[0], day.total[7]),
            (600_000, 70, 35)
        );
        assert_eq!(
            rows(&day),
            [("0x0000000000000002", 60), ("0x0000000000000001", 45)]
        );

        let week = map(&database, 7 * 24, ContentionBy::Client, "");
        assert_eq!(
            (week.column_ms, week.total[..2].to_vec()),
            (3_600_000, vec![72, 36])
        );

        assert_eq!(
            rows(&week),
            [("10.0.0.1", 48)],
            "the address of session 2 is unknown"
        );
    }

    #[test]
    fn column_keeps_the_longest_waits_when_it_ends() {
        let (_folder, database) = database();
        for chunk in 0..4 {
            let sessions = (1..4).map(|session| wait("/a", chunk * 10 + session, 10));
            let locks = (0..60).map(|lock| wait(&format!("/l/{chunk}-{lock}"), 1, 1));
            let waits: Vec<Wait> = sessions.chain(locks).collect();
            let at = Timestamp(START + chunk * 10_000);

            assert!(database.write(|transaction| save(
                transaction,
                &longest(waits.clone()),
                at,
                at
            )));
        }

        let count = |connection: &Connection| {
            let sql = "SELECT count(*), count(DISTINCT place), sum(blocked_ms) FROM wait WHERE width = 60000 AND start = ?";
            connection.query_row(sql, [START], |row| {
                Ok((row.get(0)?, row.get(1)?, row.get(2)?))
            })
        };

        let before: (i64, i64, i64) = database.read(count).unwrap();
        assert_eq!(before, (252, 241, 360));
        let next = Timestamp(START + MINUTE_MS);
        assert!(database.write(|transaction| save(transaction, &[wait("/a", 1, 1)], next, next)));

        let after: (i64, i64, i64) = database.read(count).unwrap();
        assert_eq!(
            after,
            (105, 100, 219),
            "100 locks; one has five sessions and a row for the others"
        );
    }

    #[test]
    fn columns_expire_by_the_retention_clock() {
        let (_folder, database) = database();
        let save_at = |at: i64, retention_time: i64| {
            let at = Timestamp(START + at);
            let retention_time = Timestamp(START + retention_time);
            assert!(database.write(|transaction| save(
                transaction,
                &[wait("/a", 1, 7)],
                at,
                retention_time
            )));
        };

        save_at(0, 0);

        save_at(30 * KEEP_MS, MINUTE_MS);
        assert_eq!(
            rows(&map(&database, 1, ContentionBy::Lock, "")),
            [("/a", 7)]
        );

        save_at(2 * KEEP_MS, 2 * KEEP_MS);
        assert_eq!(rows(&map(&database, 1, ContentionBy::Lock, "")), []);
    }

    #[test]
    fn map_of_the_earliest_times_is_empty() {
        let (_folder, database) = database();
        let from = Timestamp(i64::MIN);
        let to = Timestamp(i64::MIN + 1);
        let query = ContentionQuery {
            from,
            to,
            by: ContentionBy::default(),
            limit: 1,
        };
        let map = database
            .read(|connection| contention_map(connection, &query, Timestamp(START), |_| true));
        assert_eq!(rows(&map.unwrap()), []);
    }
}
