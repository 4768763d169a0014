//! Opens `history/CLUSTER/summary.db`, and replaces it if it is damaged. This database has the
//! sums, the incidents and the load of the servers, which are small and can therefore be kept for a
//! long time.

pub(crate) mod load_columns;
pub(crate) mod schema;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, ErrorCode, Transaction, TransactionBehavior};
use zooscope_host::clock::Clock;
use zooscope_host::failpoint;
use zooscope_host::file::escape_name;
use zooscope_host::schema::VersionError;
use zooscope_host::slow_disk::{MAX_WRITE_TIME, WriteTimer};
use zooscope_host::storage::create_private_folder;
use zooscope_host::{error_chain, private};
use zooscope_protocol::fact::Verbatim;

use self::schema::SCHEMA;

/// How long sums and incidents are kept.
pub(crate) const KEEP_MS: i64 = 14 * 24 * 60 * 60 * 1_000;

pub(crate) const FILE: &str = "summary.db";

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

    /// Like [`Self::read`], but logs an error and returns the default value, so that the console
    /// starts anyway.
    pub(crate) fn read_or_log<T: Default>(
        &self,
        subject: &str,
        query: impl Fn(&Connection) -> rusqlite::Result<T>,
    ) -> T {
        self.read(query).unwrap_or_else(|error| {
            let error = error_chain(&error);
            tracing::error!(path = %self.path.display(), error, "earlier {subject} cannot be read");
            T::default()
        })
    }

    /// Runs a part of a migration that SQL cannot do, unless it has been completed before.
    pub(crate) fn complete_upgrade(
        &self,
        name: &str,
        upgrade: impl Fn(&Connection) -> rusqlite::Result<()>,
    ) {
        let is_pending = self.read_or_log("upgrades", |database| {
            let sql = "SELECT 1 FROM pending_upgrade WHERE name = ?";
            database.prepare(sql)?.exists([name])
        });

        if is_pending {
            self.write(|transaction| {
                upgrade(transaction)?;
                transaction.execute("DELETE FROM pending_upgrade WHERE name = ?", [name])?;
                Ok(())
            });
        }
    }

    /// Locks `saved_at` if a save is due. Returns `None` at once if the disk hangs, because queries
    /// also trigger saves, and must not queue up behind it.
    pub(crate) fn begin_saving<'a>(
        &self,
        saved_at: &'a Mutex<Option<Instant>>,
        interval: Duration,
    ) -> Option<MutexGuard<'a, Option<Instant>>> {
        if self.writes.error().is_some() {
            return None;
        }

        let mut saved_at = saved_at.lock();
        is_due(&mut saved_at, interval, Instant::now()).then_some(saved_at)
    }

    /// Returns the reason why changes are not being saved, or `None` if saving works. This call
    /// never waits for the disk.
    pub(crate) fn error(&self) -> Option<Verbatim> {
        match &*self.unopened.lock() {
            Some(Unopened::Failing(error)) => Some(error.clone()),
            _ => (self.write_error.lock().clone()).or(self.writes.error().map(Verbatim::new)),
        }
    }

    /// Checks whether a file that could not be opened has become usable. This call blocks.
    pub(crate) fn retry_file(&self) {
        let is_failing = matches!(*self.unopened.lock(), Some(Unopened::Failing(_)));
        if is_failing && open_file(&self.path).is_ok() {
            tracing::info!(path = %self.path.display(), "the file is usable again; its cluster will restart to open it");
            *self.unopened.lock() = Some(Unopened::Usable(Instant::now()));
        }
    }

    /// Whether writes go to the file, and not to a database in memory.
    pub(crate) fn has_file(&self) -> bool {
        self.unopened.lock().is_none()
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

/// Returns whether an error shows that the file is damaged. Other errors may be temporary, for
/// example while the disk is full.
pub(crate) fn is_damage(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
        // The tables are strict, so a value of the wrong type is damage too.
        || matches!(
            error,
            rusqlite::Error::QueryReturnedNoRows
                | rusqlite::Error::InvalidColumnType(..)
                | rusqlite::Error::FromSqlConversionFailure(..)
                | rusqlite::Error::IntegralValueOutOfRange(..)
                | rusqlite::Error::Utf8Error(..)
        )
}

/// Whether `interval` has passed since `last`. If so, sets `last` to `now`.
pub(crate) fn is_due(last: &mut Option<Instant>, interval: Duration, now: Instant) -> bool {
    let is_due = last.is_none_or(|last| now.duration_since(last) >= interval);
    if is_due {
        *last = Some(now);
    }
    is_due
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
