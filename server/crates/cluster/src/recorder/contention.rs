//! How long clients were blocked at each lock, and how often it was acquired, by time.
//!
//! Only the locks and sessions with the longest waits are stored by name. The others are summed up.

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::AddAssign;

use rusqlite::{Connection, OptionalExtension as _, Transaction, params};
use zooscope_model::{SessionReport, family_pattern};
use zooscope_protocol::address::host_of;
use zooscope_protocol::gap::GapCause;
use zooscope_protocol::history::{ContentionBy, ContentionMap, ContentionRow, RecordingGap};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use super::families::{self, CountsByFamily};
use super::summary_database::KEEP_MS;

pub(super) const SECOND_MS: i64 = 1_000;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// The widths of the columns, and how long they are kept. Each width is a multiple of the one before.
const COLUMNS: [(i64, i64); 6] = [
    (SECOND_MS, 10 * MINUTE_MS),
    (5 * SECOND_MS, 30 * MINUTE_MS),
    (15 * SECOND_MS, 2 * HOUR_MS),
    (MINUTE_MS, 24 * HOUR_MS),
    (10 * MINUTE_MS, KEEP_MS),
    (HOUR_MS, KEEP_MS),
];
/// A map with more columns has wider ones.
const MAX_MAP_COLUMNS: i64 = 200;

/// The limits for the rows that are stored for one column.
const MAX_LOCKS: usize = 100;
const MAX_LOCKS_PER_FAMILY: usize = 20;
const MAX_FAMILIES: usize = 100;
const MAX_SESSIONS_PER_LOCK: usize = 5;
/// The session ID of the row that sums up all other sessions of a lock. It also has the lock's acquisitions.
pub(super) const OTHER_SESSIONS: i64 = 0;
/// The session ID of a row that sums up several locks. Its path is the pattern of their family, or the root for all other locks.
pub(super) const OTHER_LOCKS: i64 = i64::MIN;

/// Ordered by the waits first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sum {
    pub(super) blocked_ms: u64,
    pub(super) acquisitions: u64,
}

impl AddAssign for Sum {
    fn add_assign(&mut self, other: Self) {
        self.blocked_ms += other.blocked_ms;
        self.acquisitions += other.acquisitions;
    }
}

/// By lock and session.
type Sums = HashMap<(ZnodePath, i64), Sum>;

/// The counts in a column of time, or in a part of it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Column {
    pub(super) start: Timestamp,
    width: i64,
    /// For how long the console was counting.
    pub(super) recorded_ms: u64,
    /// The number of items in all queues at its end.
    pub(super) items: Option<u64>,
    pub(super) sums: Sums,
    pub(super) families: CountsByFamily,
}

impl Column {
    pub(super) fn containing(at: Timestamp, width: i64) -> Self {
        Self {
            start: Timestamp(at.0 - at.0.rem_euclid(width)),
            width,
            ..Self::default()
        }
    }

    pub(super) fn end(&self) -> Timestamp {
        Timestamp(self.start.0 + self.width)
    }

    fn add(&mut self, part: &Self) {
        self.recorded_ms += part.recorded_ms;
        self.items = part.items.or(self.items);
        for (key, sum) in &part.sums {
            *self.sums.entry(key.clone()).or_default() += *sum;
        }
    }
}

/// A part of the contention map.
#[derive(Debug, Clone)]
pub struct ContentionQuery {
    pub from: Timestamp,
    pub to: Timestamp,
    pub by: ContentionBy,
    /// The pattern of a family. `None` for all locks.
    pub family: Option<ZnodePath>,
    pub limit: usize,
}

/// The znodes that the reader of a contention map may know about.
pub trait PathFilter {
    fn can_see(&self, path: &ZnodePath) -> bool;

    /// Whether nothing is hidden at or below the path.
    fn can_see_subtree(&self, path: &ZnodePath) -> bool;
}

/// The width of the narrowest columns in which a map at the time `now` can show the time `at`.
pub(super) fn narrowest_column(at: Timestamp, now: Timestamp) -> i64 {
    // A map begins at the start of a column, and the wider column before it must have ended.
    let is_shown = |(_, keep): &&(i64, i64)| at.0 >= now.0 - keep - HOUR_MS.min(*keep);
    COLUMNS
        .iter()
        .find(is_shown)
        .map_or(HOUR_MS, |(width, _)| *width)
}

/// Keeps the locks and sessions with the longest waits, and sums up the others. The totals stay the same.
fn limited(sums: Sums) -> Sums {
    let mut kept = Sums::new();
    let mut others: HashMap<ZnodePath, Sum> = HashMap::new();
    let mut locks: HashMap<ZnodePath, Vec<(i64, Sum)>> = HashMap::new();
    for ((path, session), sum) in sums {
        match session {
            OTHER_LOCKS => *others.entry(path).or_default() += sum,
            _ => locks.entry(path).or_default().push((session, sum)),
        }
    }

    let mut locks = Vec::from_iter(locks);
    locks.sort_by_cached_key(|(lock, sessions)| (Reverse(total(sessions)), lock.clone()));

    let is_crowded = locks.len() > MAX_LOCKS;
    let mut lock_count = 0;
    let mut member_counts: HashMap<ZnodePath, usize> = HashMap::new();
    for (lock, mut sessions) in locks {
        let pattern = family_of(&lock);
        let member_count = pattern.clone().map(|pattern| {
            let count = member_counts.entry(pattern).or_default();
            *count += 1;
            *count
        });

        if lock_count >= MAX_LOCKS || (is_crowded && member_count > Some(MAX_LOCKS_PER_FAMILY)) {
            *others.entry(pattern.unwrap_or_default()).or_default() += total(&sessions);
            continue;
        }

        lock_count += 1;
        sessions.sort_by_key(|&(session, sum)| (session == OTHER_SESSIONS, Reverse(sum), session));
        for (rank, (session, sum)) in sessions.into_iter().enumerate() {
            let session = match rank < MAX_SESSIONS_PER_LOCK {
                true => session,
                false => OTHER_SESSIONS,
            };
            *kept.entry((lock.clone(), session)).or_default() += sum;
        }
    }

    let mut others = Vec::from_iter(others);
    others.sort_by_cached_key(|(pattern, sum)| (Reverse(*sum), pattern.clone()));
    for (rank, (pattern, sum)) in others.into_iter().enumerate() {
        let path = match rank < MAX_FAMILIES {
            true => pattern,
            false => ZnodePath::root(),
        };
        *kept.entry((path, OTHER_LOCKS)).or_default() += sum;
    }

    kept
}

fn total<K>(parts: &[(K, Sum)]) -> Sum {
    let mut total = Sum::default();
    for (_, sum) in parts {
        total += *sum;
    }
    total
}

fn family_of(lock: &ZnodePath) -> Option<ZnodePath> {
    Some(family_pattern(lock)).filter(|pattern| pattern != lock)
}

/// Adds the parts to the columns of each width, and to the statistics of the families. Old columns expire by `retention_time`.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    parts: &[Column],
    sessions: &SessionReport,
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    let host = |session| {
        let address = sessions.client_address(SessionId(session))?;
        Some(host_of(address).to_owned())
    };

    let family_parts = parts.iter().map(|part| families::Part {
        start: part.start,
        width: part.width,
        recorded_ms: part.recorded_ms,
        counts: &part.families,
    });
    families::save(transaction, &Vec::from_iter(family_parts), retention_time)?;

    let mut has_expired = false;
    for (width, keep) in COLUMNS {
        let mut columns: BTreeMap<Timestamp, Column> = BTreeMap::new();
        for part in parts.iter().filter(|part| part.width <= width) {
            let empty = Column::containing(part.start, width);
            columns.entry(empty.start).or_insert(empty).add(part);
        }

        for column in columns.into_values() {
            if let Some(ended) = ended_column(transaction, &column)? {
                trim_column(transaction, width, ended)?;
                has_expired |= delete_columns(transaction, width, retention_time.0 - keep)?;

                if has_expired && width == HOUR_MS {
                    let unused = "DELETE FROM place WHERE id NOT IN (SELECT place FROM wait)";
                    transaction.execute(unused, [])?;
                }
            }

            insert_coverage(transaction, &column)?;
            insert_sums(
                transaction,
                width,
                column.start.0,
                limited(column.sums),
                host,
            )?;
        }
    }

    Ok(())
}

/// The start of the stored column that is complete because this one begins.
fn ended_column(transaction: &Transaction<'_>, next: &Column) -> rusqlite::Result<Option<i64>> {
    // Later columns are from a clock that was ahead.
    let sql = "SELECT max(start) FROM coverage WHERE width = ? AND start <= ?";
    let mut statement = transaction.prepare_cached(sql)?;
    let newest: Option<i64> = statement.query_row([next.width, next.start.0], |row| row.get(0))?;

    Ok(newest.filter(|newest| *newest < next.start.0))
}

/// Returns whether a wait was deleted.
fn delete_columns(
    transaction: &Transaction<'_>,
    width: i64,
    before: i64,
) -> rusqlite::Result<bool> {
    let delete = |sql| transaction.prepare_cached(sql)?.execute([width, before]);

    delete("DELETE FROM coverage WHERE width = ? AND start < ?")?;
    Ok(delete("DELETE FROM wait WHERE width = ? AND start < ?")? > 0)
}

/// The column that was running during the upgrade of the schema already counts as complete.
fn insert_coverage(transaction: &Transaction<'_>, column: &Column) -> rusqlite::Result<()> {
    let sql = "INSERT INTO coverage (width, start, recorded_ms, items) VALUES (?, ?, ?, ?)
               ON CONFLICT DO UPDATE SET recorded_ms = min(recorded_ms + excluded.recorded_ms, width), items = coalesce(excluded.items, items)";

    transaction.prepare_cached(sql)?.execute(params![
        column.width,
        column.start.0,
        column.recorded_ms.cast_signed(),
        column.items.map(u64::cast_signed)
    ])?;
    Ok(())
}

fn insert_sums(
    transaction: &Transaction<'_>,
    width: i64,
    start: i64,
    sums: Sums,
    host: impl Fn(i64) -> Option<String>,
) -> rusqlite::Result<()> {
    let place = "INSERT INTO place (path) VALUES (?) ON CONFLICT (path) DO UPDATE SET path = excluded.path RETURNING id";
    let mut place = transaction.prepare_cached(place)?;
    let add = "INSERT INTO wait (width, start, place, session, client, blocked_ms, acquisitions) VALUES (?, ?, ?, ?, ?, ?, ?)
               ON CONFLICT DO UPDATE SET client = coalesce(excluded.client, client), blocked_ms = blocked_ms + excluded.blocked_ms,
               acquisitions = acquisitions + excluded.acquisitions";
    let mut add = transaction.prepare_cached(add)?;

    for ((lock, session), sum) in sums {
        let place: i64 = place.query_row([lock.as_str()], |row| row.get(0))?;
        add.execute(params![
            width,
            start,
            place,
            session,
            host(session),
            sum.blocked_ms.cast_signed(),
            sum.acquisitions.cast_signed()
        ])?;
    }

    Ok(())
}

/// `blocked_ms` and `acquisitions` must be the fourth and fifth field.
fn read_sum(row: &rusqlite::Row<'_>) -> rusqlite::Result<Sum> {
    Ok(Sum {
        blocked_ms: row.get::<_, i64>(3)?.cast_unsigned(),
        acquisitions: row.get::<_, i64>(4)?.cast_unsigned(),
    })
}

/// Applies the limits to a column that is complete. Each save may have added other locks and sessions.
fn trim_column(transaction: &Transaction<'_>, width: i64, start: i64) -> rusqlite::Result<()> {
    let sql = "SELECT path, session, client, blocked_ms, acquisitions FROM wait JOIN place ON place.id = wait.place
               WHERE width = ? AND start = ?";
    let mut statement = transaction.prepare_cached(sql)?;
    let mut rows = statement.query([width, start])?;

    let mut sums = Sums::new();
    let mut hosts: HashMap<i64, String> = HashMap::new();
    while let Some(row) = rows.next()? {
        let lock = ZnodePath::parse(&row.get::<_, String>(0)?).unwrap_or_default();
        let session = row.get(1)?;
        let host: Option<String> = row.get(2)?;

        hosts.extend(host.map(|host| (session, host)));
        sums.insert((lock, session), read_sum(row)?);
    }

    let count = sums.len();
    let kept = limited(sums);
    if kept.len() < count {
        let delete = "DELETE FROM wait WHERE width = ? AND start = ?";
        transaction.execute(delete, [width, start])?;
        insert_sums(transaction, width, start, kept, |session| {
            hosts.get(&session).cloned()
        })?;
    }

    Ok(())
}

/// A visible lock, or the sum of several.
struct Place {
    lock: Option<ZnodePath>,
    family: Option<ZnodePath>,
}

impl Place {
    /// `None` if it may include a hidden lock.
    fn visible(path: ZnodePath, is_sum: bool, filter: &dyn PathFilter) -> Option<Self> {
        if !is_sum {
            return filter.can_see(&path).then(|| Self {
                family: family_of(&path),
                lock: Some(path),
            });
        }

        let parent = path.parent();
        let family = parent.is_some().then_some(path);
        filter
            .can_see_subtree(&parent.unwrap_or_default())
            .then_some(Self { lock: None, family })
    }
}

/// The cells of the rows by name, each with the index of its column.
type Cells = HashMap<String, Vec<(usize, Sum)>>;

/// The map without hidden locks.
pub(crate) fn contention_map(
    connection: &Connection,
    query: &ContentionQuery,
    now: Timestamp,
    filter: &dyn PathFilter,
) -> rusqlite::Result<ContentionMap> {
    let mut map = empty_map(query, now);
    read_coverage(connection, &mut map)?;
    map.gaps.extend(lost_period(connection, map.from)?);

    // Columns from before version 7 of the schema have neither items nor acquisitions.
    let mut coverage = map.recorded_ms.iter().zip(&map.items);
    let has_old_columns = coverage.any(|(millis, items)| *millis > 0 && items.is_none());
    if !filter.can_see_subtree(&ZnodePath::root()) {
        map.items.fill(None);
    }

    let mut rows = Cells::new();
    let mut families = Cells::new();
    let mut places: HashMap<(i64, bool), Option<Place>> = HashMap::new();
    let mut has_unnamed_members = false;

    let sql = "SELECT start, place, session, blocked_ms, acquisitions, client FROM wait WHERE width = ? AND start >= ? AND start < ?";
    let mut statement = connection.prepare_cached(sql)?;
    let mut found = statement.query([map.column_ms.cast_signed(), map.from.0, map.to.0])?;
    while let Some(row) = found.next()? {
        let session: i64 = row.get(2)?;
        let place = match places.entry((row.get(1)?, session == OTHER_LOCKS)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let (id, is_sum) = *unknown.key();
                let path = lock_path(connection, id)?;
                let place = path.and_then(|path| Place::visible(path, is_sum, filter));
                let is_wanted =
                    |place: &Place| query.family.is_none() || place.family == query.family;
                unknown.insert(place.filter(is_wanted))
            }
        };

        let Some((place, column)) = place.as_ref().zip(map.column_at(Timestamp(row.get(0)?)))
        else {
            continue;
        };

        let sum = read_sum(row)?;
        map.total[column] += sum.blocked_ms;
        map.acquisitions[column] += sum.acquisitions;

        let name = match query.by {
            ContentionBy::Lock => place.lock.as_ref().map(ZnodePath::to_string),
            ContentionBy::Client => row.get(5)?,
            ContentionBy::Session => (![OTHER_SESSIONS, OTHER_LOCKS].contains(&session))
                .then(|| SessionId(session).to_string()),
        };
        if let Some(name) = name {
            rows.entry(name).or_default().push((column, sum));
        }
        if let Some(pattern) = &place.family {
            let cells = families.entry(pattern.to_string()).or_default();
            cells.push((column, sum));
            has_unnamed_members |= place.lock.is_none() && sum.blocked_ms > 0;
        }
    }

    let folded = folded_families(places.values().flatten());
    add_rows(&mut map, rows, families, &folded, query.limit);
    map.members_left_out = map.members_left_out.max(u32::from(has_unnamed_members));
    clear_partial_acquisitions(&mut map, query.family.as_ref(), filter);

    if has_old_columns {
        map.acquisitions.clear();
        for row in map.rows.iter_mut().chain(&mut map.families) {
            row.acquisitions.clear();
        }
    }
    Ok(map)
}

/// The acquisitions of a large family are stored as one sum, which is dropped if it may include a hidden lock.
fn clear_partial_acquisitions(
    map: &mut ContentionMap,
    family: Option<&ZnodePath>,
    filter: &dyn PathFilter,
) {
    let is_complete = |pattern: Option<&ZnodePath>| {
        let parent = pattern.and_then(ZnodePath::parent);
        filter.can_see_subtree(&parent.unwrap_or_default())
    };

    if !is_complete(family) {
        map.acquisitions.clear();
    }
    for row in &mut map.families {
        if !is_complete(ZnodePath::parse(&row.name).ok().as_ref()) {
            row.acquisitions.clear();
        }
    }
}

/// The members of large families have a limit of their own, so that they do not crowd out the other locks.
fn add_rows(
    map: &mut ContentionMap,
    rows: Cells,
    families: Cells,
    folded: &HashSet<&ZnodePath>,
    limit: usize,
) {
    let folded_family = |name: &str| {
        let lock = ZnodePath::parse(name).ok()?;
        family_of(&lock).filter(|pattern| folded.contains(pattern))
    };
    let (members, others) = rows
        .into_iter()
        .partition(|(name, _)| folded_family(name).is_some());

    let count = map.total.len();
    let (families, families_left_out) = top_rows(families, count, limit);
    let (others, others_left_out) = top_rows(others, count, limit);
    let (members, members_left_out) = top_rows(members, count, limit);

    map.families = families;
    map.left_out = others_left_out.saturating_add(families_left_out);
    map.members_left_out = members_left_out;

    map.rows = others;
    map.rows
        .extend(members.into_iter().map(|row| ContentionRow {
            family: folded_family(&row.name),
            ..row
        }));
    map.rows.sort_by_key(|row| Reverse(row.blocked_ms));
}

/// The families that have many locks in the range, or a sum of their own.
fn folded_families<'a>(places: impl Iterator<Item = &'a Place>) -> HashSet<&'a ZnodePath> {
    let mut folded = HashSet::new();
    let mut lock_counts: HashMap<&ZnodePath, usize> = HashMap::new();

    for place in places {
        let Some(pattern) = &place.family else {
            continue;
        };
        let count = lock_counts.entry(pattern).or_default();
        *count += 1;

        if place.lock.is_none() || *count > MAX_LOCKS_PER_FAMILY {
            folded.insert(pattern);
        }
    }
    folded
}

/// Has the narrowest columns that fit the range.
fn empty_map(query: &ContentionQuery, now: Timestamp) -> ContentionMap {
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

    ContentionMap {
        from: Timestamp(from),
        to: Timestamp(to),
        column_ms: width.cast_unsigned(),
        recorded_ms: vec![0; count],
        total: vec![0; count],
        acquisitions: vec![0; count],
        items: vec![None; count],
        ..ContentionMap::default()
    }
}

fn read_coverage(connection: &Connection, map: &mut ContentionMap) -> rusqlite::Result<()> {
    let sql = "SELECT start, recorded_ms, items FROM coverage WHERE width = ? AND start >= ? AND start < ?";
    let mut statement = connection.prepare_cached(sql)?;
    let mut rows = statement.query([map.column_ms.cast_signed(), map.from.0, map.to.0])?;

    while let Some(row) = rows.next()? {
        if let Some(column) = map.column_at(Timestamp(row.get(0)?)) {
            map.recorded_ms[column] = row.get::<_, i64>(1)?.cast_unsigned();
            map.items[column] = row.get::<_, Option<i64>>(2)?.map(i64::cast_unsigned);
        }
    }
    Ok(())
}

/// The first rows, and the number of the other ones that have waits.
fn top_rows(cells: Cells, column_count: usize, limit: usize) -> (Vec<ContentionRow>, u32) {
    let mut rows = Vec::from_iter(cells);
    rows.sort_by_cached_key(|(name, cells)| (Reverse(total(cells)), name.clone()));

    let others = rows.split_off(limit.min(rows.len()));
    let left_out = others.partition_point(|(_, cells)| total(cells).blocked_ms > 0);

    let row = |(name, cells): (String, Vec<(usize, Sum)>)| {
        let mut row = ContentionRow {
            name,
            family: None,
            blocked_ms: total(&cells).blocked_ms,
            columns: vec![0; column_count],
            acquisitions: vec![0; column_count],
        };

        for (column, sum) in cells {
            row.columns[column] += sum.blocked_ms;
            row.acquisitions[column] += sum.acquisitions;
        }
        row
    };

    let rows = rows.into_iter().map(row).collect();
    (rows, u32::try_from(left_out).unwrap_or(u32::MAX))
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
    use zooscope_protocol::ClientInfo;

    use super::super::summary_database::SummaryDatabase;
    use super::*;

    /// A multiple of all widths.
    const START: i64 = 500_000 * HOUR_MS;

    /// Hides one lock, unless it is empty.
    struct Hidden(&'static str);

    impl PathFilter for Hidden {
        fn can_see(&self, path: &ZnodePath) -> bool {
            path.as_str() != self.0
        }

        fn can_see_subtree(&self, path: &ZnodePath) -> bool {
            !self.0.starts_with(path.as_str())
        }
    }

    type Cell = ((ZnodePath, i64), Sum);

    fn cell(lock: &str, session: i64, blocked_ms: u64, acquisitions: u64) -> Cell {
        let sum = Sum {
            blocked_ms,
            acquisitions,
        };
        ((ZnodePath::parse(lock).unwrap(), session), sum)
    }

    fn wait(lock: &str, session: i64, blocked_ms: u64) -> Cell {
        cell(lock, session, blocked_ms, 0)
    }

    struct Store {
        database: SummaryDatabase,
        _folder: tempfile::TempDir,
    }

    impl Store {
        fn new() -> Self {
            let folder = tempfile::tempdir().unwrap();
            Self {
                database: SummaryDatabase::for_tests(folder.path()),
                _folder: folder,
            }
        }

        /// Saves one second. Times count from `START`. Only the odd sessions have an address.
        fn save(&self, at: i64, retention_time: i64, cells: &[Cell]) {
            let second = Column {
                recorded_ms: 1_000,
                items: Some(7),
                sums: cells.iter().cloned().collect(),
                ..Column::containing(Timestamp(START + at), SECOND_MS)
            };

            let client = ClientInfo {
                client: Some("10.0.0.1:5".to_owned()),
                ..ClientInfo::default()
            };
            let report = SessionReport {
                clients: [1, 3]
                    .map(|id| (SessionId(id), client.clone()))
                    .into_iter()
                    .collect(),
                ..SessionReport::default()
            };

            let parts = [second];
            let retention_time = Timestamp(START + retention_time);
            assert!(self.database.write(|transaction| save(
                transaction,
                &parts,
                &report,
                retention_time
            )));
        }

        fn map(&self, span_ms: i64, by: ContentionBy, hidden: &'static str) -> ContentionMap {
            self.read(&query(span_ms, by), hidden)
        }

        fn read(&self, query: &ContentionQuery, hidden: &'static str) -> ContentionMap {
            let read = |connection: &Connection| {
                contention_map(connection, query, query.to, &Hidden(hidden))
            };
            self.database.read(read).unwrap()
        }
    }

    fn query(span_ms: i64, by: ContentionBy) -> ContentionQuery {
        ContentionQuery {
            from: Timestamp(START),
            to: Timestamp(START + span_ms),
            by,
            family: None,
            limit: 2,
        }
    }

    fn rows(map: &ContentionMap) -> Vec<(&str, u64)> {
        map.rows
            .iter()
            .map(|row| (row.name.as_str(), row.blocked_ms))
            .collect()
    }

    #[test]
    fn hidden_locks_are_left_out_before_totals() {
        let store = Store::new();
        let waits = [
            wait("/a", 1, 10),
            wait("/a", 2, 20),
            wait("/b", 1, 5),
            wait("/c", 3, 1),
        ];

        for minute in [0, 1, 70] {
            let at = minute * MINUTE_MS + 30_000;
            store.save(at, at, &waits);
        }

        let all = store.map(HOUR_MS, ContentionBy::Lock, "");
        assert_eq!(
            (all.column_ms, all.total.len(), &all.total[..3]),
            (60_000, 60, &[36, 36, 0][..])
        );
        assert_eq!(
            (rows(&all), all.left_out),
            (vec![("/a", 60), ("/b", 10)], 1)
        );
        assert_eq!(all.rows[0].columns[..3], [30, 30, 0]);
        assert_eq!(all.items[..3], [Some(7), Some(7), None]);

        let visible = store.map(HOUR_MS, ContentionBy::Lock, "/a");
        assert_eq!(
            (rows(&visible), visible.left_out),
            (vec![("/b", 10), ("/c", 2)], 0)
        );
        assert_eq!(visible.total[..3], [6, 6, 0]);
        assert_eq!(visible.items[0], None);

        let day = store.map(24 * HOUR_MS, ContentionBy::Session, "/c");
        assert_eq!(
            (day.column_ms, day.total[0], day.total[7]),
            (600_000, 70, 35)
        );
        assert_eq!(
            rows(&day),
            [("0x0000000000000002", 60), ("0x0000000000000001", 45)]
        );

        let week = store.map(7 * 24 * HOUR_MS, ContentionBy::Client, "");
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
    fn columns_start_as_seconds_and_know_the_recorded_time() {
        let store = Store::new();
        store.save(1_000, 0, &[wait("/a", 1, 900)]);
        store.save(2_000, 0, &[]);

        let young = store.map(4_000, ContentionBy::Lock, "");
        assert_eq!(young.total, [0, 900, 0, 0]);
        assert_eq!(young.recorded_ms, [0, 1_000, 1_000, 0]);

        let older = store.map(300_000, ContentionBy::Lock, "");
        assert_eq!(older.column_ms, 5_000);
        assert_eq!(older.recorded_ms[..2], [2_000, 0]);
    }

    #[test]
    fn upgraded_column_has_no_acquisitions_and_no_extra_time() {
        let store = Store::new();
        let upgraded = "INSERT INTO coverage (width, start, recorded_ms) VALUES (1000, ?, 1000)";
        assert!(
            store
                .database
                .write(|transaction| transaction.execute(upgraded, [START]).map(drop))
        );
        assert!(
            store
                .map(1_000, ContentionBy::Lock, "")
                .acquisitions
                .is_empty()
        );

        store.save(0, 0, &[]);
        assert_eq!(
            store.map(1_000, ContentionBy::Lock, "").recorded_ms,
            [1_000]
        );
    }

    #[test]
    fn family_counts_all_members_unless_one_may_be_hidden() {
        let store = Store::new();
        let order = |number| cell(&format!("/locks/order-{number}"), OTHER_SESSIONS, 0, 1);
        let mut cells: Vec<Cell> = (100..250).map(order).collect();
        cells.extend([wait("/locks/order-249", 1, 40), cell("/mail", 0, 0, 3)]);
        store.save(0, 0, &cells);

        let all = store.map(1_000, ContentionBy::Lock, "");
        let family = &all.families[0];
        assert_eq!(
            (family.name.as_str(), family.blocked_ms),
            ("/locks/order-*", 40)
        );
        assert_eq!((family.acquisitions[0], all.acquisitions[0]), (150, 153));
        assert_eq!(
            rows(&all),
            [
                ("/locks/order-249", 40),
                ("/mail", 0),
                ("/locks/order-100", 0)
            ]
        );
        assert_eq!(
            (all.rows[0].family.is_some(), &all.rows[1].family),
            (true, &None)
        );
        assert_eq!(all.left_out, 0, "no other lock has waits");

        let only_family = ContentionQuery {
            family: ZnodePath::parse("/locks/order-*").ok(),
            ..query(1_000, ContentionBy::Lock)
        };
        assert_eq!(store.read(&only_family, "").acquisitions, [150]);
        assert_eq!(store.read(&only_family, "/mail").acquisitions, [150]);

        let partial = store.read(&only_family, "/locks/order-249");
        assert!(partial.acquisitions.is_empty());
        assert!(partial.families[0].acquisitions.is_empty());

        let without_mail = store.map(1_000, ContentionBy::Lock, "/mail");
        assert!(without_mail.acquisitions.is_empty());
        assert_eq!(without_mail.families[0].acquisitions, [150]);
    }

    #[test]
    fn members_are_summed_up_only_in_a_crowded_column() {
        let map_of = |count: usize| {
            let store = Store::new();
            let order = |number| wait(&format!("/locks/order-{number}"), 1, 10);
            store.save(0, 0, &Vec::from_iter((0..count).map(order)));

            let all = ContentionQuery {
                limit: 1_000,
                ..query(1_000, ContentionBy::Lock)
            };
            let map = store.read(&all, "");
            (map.rows.len(), map.may_have_left_out("/locks/order-99"))
        };

        assert_eq!(map_of(MAX_LOCKS), (MAX_LOCKS, false));
        assert_eq!(map_of(MAX_LOCKS + 1), (MAX_LOCKS_PER_FAMILY, true));
    }

    #[test]
    fn column_keeps_the_longest_waits_when_it_ends() {
        let store = Store::new();
        for chunk in 0..4 {
            let sessions = (1..4).map(|session| wait("/a", chunk * 10 + session, 10));
            let locks = (0..60).map(|lock| wait(&format!("/l/{chunk}-{lock}/lock"), 1, 1));
            store.save(chunk * 10_000, 0, &Vec::from_iter(sessions.chain(locks)));
        }

        let count = |connection: &Connection| {
            let sql = "SELECT count(*), count(DISTINCT place), sum(blocked_ms) FROM wait WHERE width = 60000 AND start = ?";
            connection.query_row(sql, [START], |row| {
                Ok((row.get(0)?, row.get(1)?, row.get(2)?))
            })
        };

        let before: (i64, i64, i64) = store.database.read(count).unwrap();
        assert_eq!(before, (252, 241, 360));
        store.save(MINUTE_MS, 0, &[wait("/a", 1, 1)]);

        let after: (i64, i64, i64) = store.database.read(count).unwrap();
        assert_eq!(
            after,
            (106, 101, 360),
            "100 locks and a row for the others; one has five sessions and a row for the others"
        );
    }

    #[test]
    fn columns_expire_by_the_retention_clock() {
        let store = Store::new();
        let save_at = |at, retention_time| store.save(at, retention_time, &[wait("/a", 1, 7)]);
        let hour = || store.map(HOUR_MS, ContentionBy::Lock, "");

        save_at(0, 0);

        save_at(30 * KEEP_MS, MINUTE_MS);
        assert_eq!(rows(&hour()), [("/a", 7)]);

        save_at(2 * KEEP_MS, 2 * KEEP_MS);
        assert_eq!(rows(&hour()), []);
        assert_eq!(hour().recorded_ms[0], 0);
    }

    #[test]
    fn map_of_the_earliest_times_is_empty() {
        let earliest = ContentionQuery {
            from: Timestamp(i64::MIN),
            to: Timestamp(i64::MIN + 1),
            ..query(0, ContentionBy::Lock)
        };
        let read = |connection: &Connection| {
            contention_map(connection, &earliest, Timestamp(START), &Hidden(""))
        };

        assert_eq!(rows(&Store::new().database.read(read).unwrap()), []);
    }
}
