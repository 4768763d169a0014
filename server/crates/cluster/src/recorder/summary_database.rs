//! Opens and migrates `history/CLUSTER/summary.db`. This database has the contention statistics,
//! the incidents and the load of the servers, which are small and can therefore be kept for a long
//! time.
//!
//! Each SQL constant below is one migration step, and its comment describes the schema as of that
//! step. The current schema is the result of all steps in [`SCHEMA`].

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rusqlite::{Connection, Transaction, TransactionBehavior};
use zooscope_host::clock::Clock;
use zooscope_host::failpoint;
use zooscope_host::file::escape_name;
use zooscope_host::schema::{DatabaseSchema, VersionError};
use zooscope_host::slow_disk::{MAX_WRITE_TIME, WriteTimer};
use zooscope_host::storage::create_private_folder;
use zooscope_host::{error_chain, private};
use zooscope_protocol::fact::Verbatim;

use super::periods::is_damage;

/// How long contention and incidents are kept.
pub(crate) const KEEP_MS: i64 = 14 * 24 * 60 * 60 * 1_000;

pub(super) const FILE: &str = "summary.db";

pub(super) const SCHEMA: DatabaseSchema = DatabaseSchema {
    first_version: 5,
    steps: &[
        TABLES,
        SERVER_TABLES,
        COVERAGE,
        SERVER_COUNT,
        FAMILIES,
        ROLES,
        KNOWN_SINCE,
        PAUSED,
        ALERTS,
        LESSONS,
        SETTINGS,
        EXAMPLES,
        TURNS,
        DISMISSALS,
    ],
};

/// Creates the first version of the tables.
///
/// - `wait` has one row for each combination of time column, lock and session in the contention
///   map. Time columns start at multiples of their width.
/// - `damage` has the time at which this file replaced a damaged one.
/// - `mark` has elections and outages. `server` is empty unless the event concerns one server.
/// - `hold.durations` has four bytes for each hold: its milliseconds, big-endian.
/// - `released.holder` is JSON.
const TABLES: &str = "
CREATE TABLE place (id INTEGER PRIMARY KEY, path TEXT NOT NULL UNIQUE) STRICT;
CREATE TABLE wait (
    width INTEGER NOT NULL, start INTEGER NOT NULL, place INTEGER NOT NULL, session INTEGER NOT NULL, client TEXT,
    blocked_ms INTEGER NOT NULL, PRIMARY KEY (width, start, place, session)
) STRICT, WITHOUT ROWID;
CREATE TABLE incident (id INTEGER PRIMARY KEY, record TEXT NOT NULL) STRICT;
CREATE TABLE damage (at INTEGER NOT NULL) STRICT;
CREATE TABLE mark (
    since INTEGER NOT NULL, kind TEXT NOT NULL, server TEXT NOT NULL, until INTEGER NOT NULL, PRIMARY KEY (since, kind, server)
) STRICT, WITHOUT ROWID;
CREATE TABLE hold (family TEXT PRIMARY KEY, at INTEGER NOT NULL, durations BLOB NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE released (id INTEGER PRIMARY KEY, holder TEXT NOT NULL) STRICT;
";

/// Adds the history of the servers. `ensemble.state` is JSON. `load` has the highest value of each
/// `Metric` in each column of time. Some files of version 5 have both tables already.
const SERVER_TABLES: &str = "
CREATE TABLE IF NOT EXISTS ensemble (since INTEGER PRIMARY KEY, until INTEGER NOT NULL, state TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS load (
    width INTEGER NOT NULL, start INTEGER NOT NULL, server TEXT NOT NULL, latency_us INTEGER, lifetime_latency_us INTEGER, fsync_us INTEGER,
    requests_per_second INTEGER, connections INTEGER, watches INTEGER, znodes INTEGER, disk_bytes INTEGER, lag_ms INTEGER, outstanding INTEGER,
    PRIMARY KEY (width, start, server)
) STRICT, WITHOUT ROWID;
";

/// `coverage` has one row for each column of the contention map in which the console was counting.
/// Earlier versions did not store that, so their columns with waits count as complete.
const COVERAGE: &str = "
ALTER TABLE wait ADD COLUMN acquisitions INTEGER NOT NULL DEFAULT 0;
CREATE TABLE coverage (
    width INTEGER NOT NULL, start INTEGER NOT NULL, recorded_ms INTEGER NOT NULL, items INTEGER, PRIMARY KEY (width, start)
) STRICT, WITHOUT ROWID;
INSERT INTO coverage (width, start, recorded_ms) SELECT DISTINCT width, start, width FROM wait;
";

/// Adds the field `count` to each saved state. Earlier versions did not store it, but counted the
/// servers by their roles when they displayed a state.
const SERVER_COUNT: &str = "
UPDATE ensemble SET state = json_set(state, '$.count', json((
    SELECT json_object(
        'serving', count(*) FILTER (WHERE value ->> 'role' IN ('leader', 'follower', 'observer', 'standalone')),
        'out', count(*) FILTER (WHERE value ->> 'role' IN ('read_only', 'not_serving', 'no_answer')),
        'unknown', count(*) FILTER (WHERE value ->> 'role' = 'unknown')
    ) FROM json_each(state, '$.servers')
))) WHERE json_valid(state);
";

/// `family` has one row for each column of time and each family of locks that was used in it.
/// `held` and `waited` are histograms in postcard's format. `is_partial` is 1 if rows were deleted
/// from the column, because it had too many.
const FAMILIES: &str = "
CREATE TABLE family_column (
    width INTEGER NOT NULL, start INTEGER NOT NULL, recorded_ms INTEGER NOT NULL, is_partial INTEGER NOT NULL, PRIMARY KEY (width, start)
) STRICT, WITHOUT ROWID;
CREATE TABLE family (
    width INTEGER NOT NULL, start INTEGER NOT NULL, pattern TEXT NOT NULL, acquisitions INTEGER NOT NULL, held BLOB NOT NULL,
    waited BLOB NOT NULL, PRIMARY KEY (width, start, pattern)
) STRICT, WITHOUT ROWID;
";

/// Adds three columns to `hold`. `role` is JSON, and `longest_ms` is `NULL` in the rows of earlier
/// versions.
const ROLES: &str = "
ALTER TABLE hold ADD COLUMN longest_ms INTEGER;
ALTER TABLE hold ADD COLUMN earlier_longest_ms INTEGER NOT NULL DEFAULT 0;
ALTER TABLE hold ADD COLUMN role TEXT;
";

/// Adds the column `known_since` to `hold`. In the same version, incidents gained the optional
/// fields `seen_at` and `severity_reason`.
const KNOWN_SINCE: &str = "ALTER TABLE hold ADD COLUMN known_since INTEGER;";

/// Adds an empty field `paused` to each saved state, because earlier versions never paused queries.
const PAUSED: &str =
    "UPDATE ensemble SET state = json_set(state, '$.paused', json('{}')) WHERE json_valid(state);";

/// Moves alerts into their own table, where `alert.record` is JSON. Earlier versions stored an
/// alert's fields in its incidents, and the newest of those had the current state. Without
/// receivers, they announced nothing, but Prometheus still saw each open incident that was not
/// muted, so those become alerts too.
pub(crate) const ALERTS: &str = "
CREATE TABLE alert (id INTEGER PRIMARY KEY, record TEXT NOT NULL) STRICT;
INSERT OR REPLACE INTO alert SELECT coalesce(record ->> 'announced_as', id), json_object(
    'id', coalesce(record ->> 'announced_as', id),
    'incident', id,
    'findings', json(iif(record ->> 'announced' IS NULL, json_array(record -> 'finding'), record -> 'announced_findings')),
    'severity', coalesce(record ->> 'announced', record ->> '$.finding.severity'),
    'state', json(CASE
        WHEN record ->> 'until' IS NULL THEN json_quote('firing')
        WHEN record ->> 'is_resolution_withheld' THEN json_quote('cooling')
        ELSE json_object('ended', json_object('at', record ->> 'until'))
    END),
    'is_flapping', record -> 'is_flapping'
) FROM incident WHERE CASE WHEN json_valid(record) THEN
    record ->> 'announced' IS NOT NULL OR coalesce(record ->> 'until', record ->> 'muted_until') IS NULL
END ORDER BY id;
UPDATE incident SET record = json_remove(
    record, '$.announced', '$.announced_as', '$.announced_findings', '$.is_flapping', '$.is_resolution_withheld'
) WHERE json_valid(record);
";

/// Replaces the table `hold` by `lesson`, which stores what the model has learned about each path.
/// `lesson.record` is JSON.
///
/// Earlier versions stored the durations of a queue's claims and pauses under made-up paths that
/// end in `/(claims)` and `/(pauses)`. They also stored a single longest duration, while a lesson
/// has a list of long durations, called peaks.
///
/// The longest duration of a queue becomes three peaks, eight hours apart, so that it looks
/// recurrent and still counts as normal. The longest hold of a lock may have been a hang, so it
/// becomes only one peak.
///
/// In the same version, three types of incidents were removed; see `upgrade_findings`.
const LESSONS: &str = "
CREATE TABLE lesson (path TEXT PRIMARY KEY, used_at INTEGER NOT NULL, record TEXT NOT NULL) STRICT, WITHOUT ROWID;
WITH RECURSIVE number (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM number WHERE n < 14),
old AS (
    SELECT *, max(coalesce(longest_ms, 0), earlier_longest_ms) AS ms,
        CASE substr(family, -9) WHEN '/(claims)' THEN 'claim' WHEN '/(pauses)' THEN 'pause' ELSE 'hold' END AS measure
    FROM hold
),
baseline AS (
    SELECT iif(measure = 'hold', family, substr(family, 1, length(family) - 9)) AS path, measure, at, role, json_object(
        'known_since', strftime('%Y-%m-%dT%H:%M:%fZ', known_since / 1000.0, 'unixepoch'),
        'recent_ms', json((
            SELECT json_group_array((
                SELECT sum(instr('123456789ABCDEF', substr(hex(durations), 8 * word.n + digit.n + 1, 1)) << (28 - 4 * digit.n))
                FROM number AS digit WHERE digit.n < 8
            )) FROM number AS word WHERE 4 * word.n < length(durations)
        )),
        'peaks', json((
            SELECT json_group_array(json_object(
                'ms', ms, 'since', strftime('%Y-%m-%dT%H:%M:%fZ', (at - ms) / 1000 - n * 8 * 3600, 'unixepoch')
            )) FROM number WHERE n < iif(measure = 'hold', 1, 3) AND ms >= 10000
        ))
    ) AS record FROM old
)
INSERT INTO lesson SELECT path, max(at), json_set(
    json_group_object(measure, json(record)),
    '$.used_at', strftime('%Y-%m-%dT%H:%M:%fZ', max(at) / 1000, 'unixepoch'),
    '$.role', json(max(iif(json_valid(role), role, NULL)))
) FROM baseline GROUP BY path;
DROP TABLE hold;
";

/// This step changes no table. In this version, incidents gained the optional fields `rules` and
/// `is_ended_by_setting`.
const SETTINGS: &str = "";

/// Renames the field `peaks` of each lesson to `examples`. In the same version, incidents gained
/// the optional fields `gone_at`, `has_recurred` and `lesson`.
const EXAMPLES: &str = r#"UPDATE lesson SET record = replace(record, '"peaks":', '"examples":');"#;

/// Adds the table `turns`, which has one row per time column for each lock, or for the remaining
/// locks of a family. `sums` is a `LockSums` and `client.key` is a `ClientKey`, both encoded with
/// postcard. `coverage.bytes` is the total size of a column's rows.
///
/// Afterwards, `contention::upgrade` moves the rows of `wait` and `family` into `turns`, and drops
/// those tables. In the same version, incidents gained the type `overloaded`.
const TURNS: &str = "
CREATE TABLE turns (
    width INTEGER NOT NULL, start INTEGER NOT NULL, place INTEGER NOT NULL, is_others INTEGER NOT NULL, sums BLOB NOT NULL,
    PRIMARY KEY (width, start, place, is_others)
) STRICT, WITHOUT ROWID;
CREATE TABLE client (id INTEGER PRIMARY KEY, key BLOB NOT NULL UNIQUE, used_at INTEGER NOT NULL) STRICT;
ALTER TABLE coverage ADD COLUMN has_all_sums INTEGER NOT NULL DEFAULT 0;
ALTER TABLE coverage ADD COLUMN bytes INTEGER NOT NULL DEFAULT 0;
";

/// This step changes no table. In this version, incidents gained the optional fields `is_dismissed`
/// and `mute_scope`.
const DISMISSALS: &str = "";

/// The size in pages at which SQLite checkpoints its write-ahead log. With the default of 1,000
/// pages, the log would be larger than the database itself in its first days.
const MAX_LOG_PAGES: u32 = 48;
/// The delay before the cluster restarts to reopen a file that has become usable. It is long enough
/// for the recorder to retry, and for the incidents about the disk to be resolved.
const REOPEN_DELAY: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(crate) struct SummaryDatabase {
    path: PathBuf,
    clock: Clock,
    connection: Mutex<Connection>,
    /// Why the last write failed. Only the first failure is logged.
    write_error: Mutex<Option<Verbatim>>,
    /// The state of the file while it is not open, and `connection` is an in-memory database.
    unopened: Mutex<Option<Unopened>>,
    was_replaced: AtomicBool,
    writes: WriteTimer,
}

#[derive(Debug)]
enum Unopened {
    Failing(Verbatim),
    /// The file has been usable again since this time. The cluster must restart to open it, because
    /// the incidents in the file are numbered differently from those in memory.
    Usable(Instant),
}

impl Unopened {
    fn after(error: &rusqlite::Error) -> Self {
        Self::Failing(Verbatim::new(error.to_string()))
    }
}

impl SummaryDatabase {
    /// Opens the database. A file that is damaged or too old is renamed and replaced. If the disk
    /// cannot be used, the data is kept in memory until the cluster stops.
    pub(crate) fn open(data_dir: &Path, cluster: &str, clock: &Clock) -> rusqlite::Result<Self> {
        let path = data_dir
            .join("history")
            .join(&*escape_name(cluster))
            .join(FILE);
        let opened = open_file(&path).or_else(|error| {
            let is_too_old = matches!(SCHEMA.check_file(&path), Err(VersionError::Older(_)));
            if is_damage(&error) || is_too_old {
                replace_file(&path, clock)
            } else {
                Err(error)
            }
        });

        let unopened = opened.as_ref().err().map(Unopened::after);
        let connection = opened.or_else(|error| {
            let error = error_chain(&error);
            tracing::error!(path = %path.display(), error, "cannot save contention and incidents");
            open_in_memory()
        })?;

        Ok(Self {
            path,
            clock: clock.clone(),
            connection: Mutex::new(connection),
            write_error: Mutex::default(),
            unopened: Mutex::new(unopened),
            was_replaced: AtomicBool::new(false),
            writes: WriteTimer::default(),
        })
    }

    #[cfg(test)]
    pub(crate) fn for_tests(data_dir: &Path) -> Self {
        Self::open(data_dir, "test", &Clock::new(Default::default)).unwrap()
    }

    pub(crate) fn read<T>(
        &self,
        query: impl Fn(&Connection) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        // The wait for the lock is limited, so that readers do not use up all threads while a write
        // hangs.
        let connection = self.connection.try_lock_for(MAX_WRITE_TIME);
        let busy = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_BUSY);
        let mut connection = connection.ok_or(rusqlite::Error::SqliteFailure(busy, None))?;
        self.run(&mut connection, |connection| query(connection))
    }

    /// Returns the reason why changes are not being saved, or `None` if saving works. This call
    /// never waits for the disk.
    pub(crate) fn error(&self) -> Option<Verbatim> {
        match &*self.unopened.lock() {
            Some(Unopened::Failing(error)) => Some(error.clone()),
            _ => (self.write_error.lock().clone()).or(self.writes.error().map(Verbatim::new)),
        }
    }

    pub(super) fn is_hanging(&self) -> bool {
        self.writes.error().is_some()
    }

    /// Checks whether a file that could not be opened has become usable. This call blocks.
    pub(super) fn retry_file(&self) {
        let is_failing = matches!(*self.unopened.lock(), Some(Unopened::Failing(_)));
        if is_failing && open_file(&self.path).is_ok() {
            tracing::info!(path = %self.path.display(), "the file is usable again; its cluster will restart to open it");
            *self.unopened.lock() = Some(Unopened::Usable(Instant::now()));
        }
    }

    pub(crate) fn needs_reopening(&self) -> bool {
        matches!(*self.unopened.lock(), Some(Unopened::Usable(since)) if since.elapsed() >= REOPEN_DELAY)
    }

    /// Closes the file. Later changes are only kept in memory.
    pub(crate) fn close(&self) {
        if let Ok(in_memory) = open_in_memory() {
            *self.connection.lock() = in_memory;
        }
    }

    /// Whether a damaged file was replaced since the last call.
    pub(crate) fn take_replaced(&self) -> bool {
        self.was_replaced.swap(false, Ordering::Relaxed)
    }

    /// Runs `work` on the connection. If the file turns out to be damaged, it is replaced by a new
    /// one, and `work` runs again.
    fn run<T>(
        &self,
        connection: &mut Connection,
        work: impl Fn(&mut Connection) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        match work(connection) {
            Err(error) if is_damage(&error) => {
                // The old file is closed first, because on closing, SQLite deletes the journal,
                // which has the same name for the new file.
                *connection = open_in_memory()?;
                self.was_replaced.store(true, Ordering::Relaxed);
                *connection = replace_file(&self.path, &self.clock)
                    .inspect_err(|error| *self.unopened.lock() = Some(Unopened::after(error)))?;
                work(connection)
            }
            result => result,
        }
    }

    /// Runs `change` in one transaction, and returns whether that transaction was committed.
    pub(crate) fn write(&self, change: impl Fn(&Transaction<'_>) -> rusqlite::Result<()>) -> bool {
        let _running = self.writes.start();
        failpoint::reach_blocking("summary-write");

        let result = self.run(&mut self.connection.lock(), |connection| {
            let transaction =
                connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            change(&transaction)?;
            transaction.commit()
        });

        let error = result
            .as_ref()
            .err()
            .map(|error| Verbatim::new(error.to_string()));
        let was_failing = std::mem::replace(&mut *self.write_error.lock(), error).is_some();
        match &result {
            Err(error) if !was_failing => {
                let error = error_chain(error);
                tracing::error!(path = %self.path.display(), error, "cannot save contention and incidents");
            }
            Ok(()) if was_failing => {
                tracing::info!(path = %self.path.display(), "contention and incidents are saved again");
            }
            _ => {}
        }

        result.is_ok()
    }
}

fn open_file(path: &Path) -> rusqlite::Result<Connection> {
    // Errors are ignored here, because SQLite then fails to open the file and reports its own
    // error.
    if let Some(folder) = path.parent() {
        create_private_folder(folder).ok();
    }

    private::open(path).ok();
    let connection = SCHEMA.open(path, "normal")?;
    connection.pragma_update(None, "wal_autocheckpoint", MAX_LOG_PAGES)?;
    connection.set_prepared_statement_cache_capacity(48);
    Ok(connection)
}

/// Renames a damaged file, and opens a new one.
fn replace_file(path: &Path, clock: &Clock) -> rusqlite::Result<Connection> {
    tracing::error!(path = %path.display(), "the file is damaged or too old, so contention and incidents start again; it was renamed");
    std::fs::rename(path, path.with_extension("db.damaged")).ok();

    // SQLite would apply an old journal to the new file.
    for extension in ["db-wal", "db-shm"] {
        std::fs::remove_file(path.with_extension(extension)).ok();
    }

    let connection = open_file(path)?;
    connection.execute("INSERT INTO damage (at) VALUES (?)", [clock.now().0])?;
    Ok(connection)
}

fn open_in_memory() -> rusqlite::Result<Connection> {
    let mut connection = Connection::open_in_memory()?;
    SCHEMA.create_tables(&mut connection)?;
    Ok(connection)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn insert_path(transaction: &Transaction<'_>) -> rusqlite::Result<()> {
        transaction.execute_batch("INSERT INTO place VALUES (1, '/a')")
    }

    #[test]
    fn damaged_file_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("history/test").join(FILE);
        drop(SummaryDatabase::for_tests(folder.path()));

        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;

            let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
            assert_eq!(
                (mode(&folder.path().join("history")), mode(&file)),
                (0o700, 0o600)
            );
        }

        std::fs::write(&file, [7; 10_000]).unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        assert!(database.write(insert_path));
        assert!(file.with_extension("db.damaged").exists());

        drop(database);
        let again = SummaryDatabase::for_tests(folder.path());
        let count = |connection: &Connection| {
            connection.query_row("SELECT count(*) FROM place", [], |row| row.get::<_, i64>(0))
        };
        assert_eq!(again.read(count).unwrap(), 1);
    }

    #[test]
    fn unusable_folder_is_replaced_by_memory() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("history"), "a file").unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        assert!(database.write(insert_path));
    }
}
