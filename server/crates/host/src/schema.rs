//! The versions of saved files. Each store has a schema with its own version, and one upgrade step
//! from each version to the next.
//!
//! To change what a store saves, append a step. Never edit an existing step, because it has already
//! run in existing data folders.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use rusqlite::{Connection, OpenFlags, ffi};
use rusqlite_migration::{M, Migrations};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::failpoint;
use crate::storage::{BUSY_TIMEOUT, FileError, open_read_only, open_without_journal};

/// The failpoint that is reached inside each step of an upgrade, before the step takes effect.
pub const UPGRADE_FAILPOINT: &str = "upgrade";

/// A file or a data folder has a version that this program cannot read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VersionError {
    #[error(
        "`{0}` was written by an older version of Zooscope, from before it could upgrade its data. Nothing was changed; use that version, or move it away to start with empty data"
    )]
    Older(PathBuf),
    #[error(
        "`{0}` was written by a newer version of Zooscope. Nothing was changed; start that version, or restore a backup"
    )]
    Newer(PathBuf),
}

/// The tables of a SQLite database. Its version is its `user_version`.
#[derive(Debug)]
pub struct DatabaseSchema {
    /// The version after the first step. Older files cannot be read.
    pub first_version: u32,
    /// The SQL of each upgrade step. The first step creates the tables.
    pub steps: &'static [&'static str],
}

/// The schema of a small file that is always replaced as a whole. Its JSON form is
/// `{"version": 1, "content": …}`. Content without this envelope counts as version 1.
///
/// The upgrade steps run in memory whenever an older file is read, and the next write saves the
/// result.
#[derive(Debug)]
pub struct DocumentSchema {
    /// The first step turns the content of version 1 into that of version 2.
    pub steps: &'static [fn(Value) -> Value],
}

/// Why a document cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Version(#[from] VersionError),
    /// The file cannot be parsed. The parser's message is left out, because it could quote a
    /// secret.
    #[error("`{0}` is damaged; restore it from a backup, or move it away")]
    Damaged(PathBuf),
}

#[derive(Serialize)]
struct Envelope<T> {
    version: u32,
    content: T,
}

/// Checks that a version lies between the oldest readable one and the current one.
///
/// # Errors
/// If the version is too old or too new. The error names `path`.
pub fn check_version(
    path: &Path,
    found: i64,
    first: u32,
    current: u32,
) -> Result<(), VersionError> {
    if found < first.into() {
        return Err(VersionError::Older(path.to_owned()));
    }
    if found > current.into() {
        return Err(VersionError::Newer(path.to_owned()));
    }
    Ok(())
}

/// Returns the version of a database, which is 0 if the database is empty.
///
/// # Errors
/// If the file is not a database.
pub fn database_version(connection: &Connection) -> rusqlite::Result<i64> {
    connection.pragma_query_value(None, "user_version", |row| row.get(0))
}

impl DatabaseSchema {
    /// Returns the current version, which the last upgrade step produces.
    pub fn version(&self) -> u32 {
        self.first_version + self.steps.len() as u32 - 1
    }

    /// Checks the version of a file, without changing the file or creating a journal.
    ///
    /// # Errors
    /// If the steps cannot upgrade that version. A missing, empty or damaged file is not an error.
    pub fn check_file(&self, path: &Path) -> Result<(), VersionError> {
        let file = open_without_journal(path).unwrap_or_else(|| open_read_only(path));

        match file.and_then(|file| database_version(&file)) {
            Ok(0) | Err(_) => Ok(()),
            Ok(found) => check_version(path, found, self.first_version, self.version()),
        }
    }

    /// Opens a database for writing, and runs the missing upgrade steps, each in its own
    /// transaction. Call [`Self::check_file`] first.
    ///
    /// # Errors
    /// If the file is missing or damaged, cannot be written, or stays locked for 5 s.
    pub fn open(&self, path: &Path, synchronous: &str) -> rusqlite::Result<Connection> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut connection = Connection::open_with_flags(path, flags)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        connection.pragma_update(None, "journal_mode", "wal")?;
        connection.pragma_update(None, "synchronous", synchronous)?;
        // On macOS, a plain `fsync` leaves the data in the cache of the drive.
        connection.pragma_update(None, "fullfsync", true)?;
        connection.pragma_update(None, "trusted_schema", false)?;
        connection.pragma_update(None, "journal_size_limit", 4 * 1024 * 1024)?;

        let found = database_version(&connection)?;
        if found == 0 {
            self.create_tables(&mut connection)?;
            return Ok(connection);
        }

        check_version(path, found, self.first_version, self.version())
            .map_err(|error| other_error(&error))?;
        let migrations = self.migrations(|| failpoint::reach_blocking(UPGRADE_FAILPOINT));
        for version in found as usize + 1..=self.version() as usize {
            migrations
                .to_version(&mut connection, version)
                .map_err(sqlite_error)?;
            tracing::info!(path = %path.display(), version, "upgraded a database");
        }
        Ok(connection)
    }

    /// Runs all steps on an empty database, in one transaction.
    ///
    /// # Errors
    /// If the database cannot be written.
    pub fn create_tables(&self, connection: &mut Connection) -> rusqlite::Result<()> {
        let migrations = self.migrations(|| {});
        migrations.to_latest(connection).map_err(sqlite_error)
    }

    fn migrations(&self, before_commit: fn()) -> Migrations<'static> {
        // The migration library numbers versions by the position of their step, so empty steps
        // stand in for the versions before the first one.
        let unsupported = (1..self.first_version).map(|_| M::up(""));
        let steps = self.steps.iter().map(|sql| {
            M::up_with_hook(sql, move |_: &rusqlite::Transaction<'_>| {
                before_commit();
                Ok(())
            })
        });
        unsupported.chain(steps).collect()
    }
}

fn sqlite_error(error: rusqlite_migration::Error) -> rusqlite::Error {
    match error {
        rusqlite_migration::Error::RusqliteError { err, .. } => err,
        other => other_error(&other),
    }
}

fn other_error(error: &dyn std::error::Error) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_ERROR), Some(error.to_string()))
}

impl DocumentSchema {
    /// Returns the current version, which the last upgrade step produces.
    pub fn version(&self) -> u32 {
        self.steps.len() as u32 + 1
    }

    /// Upgrades content from the version `found` to the current version.
    ///
    /// # Errors
    /// If `found` is an unknown version. The error names `path`.
    pub fn upgrade(&self, path: &Path, found: u32, content: Value) -> Result<Value, VersionError> {
        check_version(path, found.into(), 1, self.version())?;

        let steps = self.steps.iter().skip(found as usize - 1);
        Ok(steps.fold(content, |content, step| step(content)))
    }

    /// Reads a JSON file. `None` if it does not exist.
    ///
    /// # Errors
    /// If it is unreadable, damaged or newer.
    pub fn read<T: DeserializeOwned>(&self, path: &Path) -> Result<Option<T>, DocumentError> {
        let json = match std::fs::read(path) {
            Ok(json) => Zeroizing::new(json),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(FileError::new("read", path, error).into()),
        };
        let damaged = |_| DocumentError::Damaged(path.to_owned());

        let mut file: Value = serde_json::from_slice(&json).map_err(damaged)?;
        let content = match file.get_mut("version").map(Value::take) {
            Some(version) => {
                let version = serde_json::from_value(version).map_err(damaged)?;
                self.upgrade(path, version, file["content"].take())?
            }
            None => self.upgrade(path, 1, file)?,
        };
        serde_json::from_value(content).map(Some).map_err(damaged)
    }

    /// Like [`Self::read`], but logs an error and returns the default. Use it for files that the
    /// console can afford to lose.
    pub fn read_or_default<T: DeserializeOwned + Default>(&self, path: &Path) -> T {
        let read = self.read(path).inspect_err(|error| {
            tracing::warn!(path = %path.display(), %error, "cannot read a saved file, so it starts empty");
        });
        read.ok().flatten().unwrap_or_default()
    }

    /// Checks the version of a JSON file.
    ///
    /// # Errors
    /// If the version is unknown. A missing or damaged file is not an error.
    pub fn check_file(&self, path: &Path) -> Result<(), VersionError> {
        match self.read::<Value>(path) {
            Err(DocumentError::Version(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// The bytes of a JSON file. The keys of all maps in `content` must be strings or numbers.
    pub fn encode(&self, content: &impl Serialize) -> Vec<u8> {
        let version = self.version();
        serde_json::to_vec(&Envelope { version, content }).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const CREATE: &str = "CREATE TABLE lock (path TEXT); INSERT INTO lock VALUES ('/a');";
    const RENAME: &str = "ALTER TABLE lock RENAME TO mutex;";

    fn database(steps: &'static [&'static str]) -> DatabaseSchema {
        DatabaseSchema {
            first_version: 5,
            steps,
        }
    }

    #[test]
    fn failed_step_keeps_the_steps_before_it() {
        let file = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        drop(database(&[CREATE]).open(&file, "full").unwrap());

        let failing = database(&[CREATE, RENAME, "DELETE FROM mutex; DROP TABLE missing;"]);
        assert!(failing.open(&file, "full").is_err());

        let connection = database(&[CREATE, RENAME]).open(&file, "full").unwrap();
        assert_eq!(database_version(&connection), Ok(6));
        let path = connection.query_row("SELECT path FROM mutex", [], |row| row.get(0));
        assert_eq!(path, Ok("/a".to_owned()));

        let newer = VersionError::Newer(file.to_path_buf());
        assert_eq!(database(&[CREATE]).check_file(&file), Err(newer));
    }

    #[test]
    fn document_takes_only_the_steps_that_it_lacks() {
        const FIRST: DocumentSchema = DocumentSchema { steps: &[] };
        const SECOND: DocumentSchema = DocumentSchema {
            steps: &[|content| json!([content])],
        };
        let file = tempfile::NamedTempFile::new().unwrap().into_temp_path();

        for bytes in [b"7".to_vec(), FIRST.encode(&7), SECOND.encode(&[7])] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(SECOND.read(&file).unwrap(), Some([7]));
        }
        let newer = VersionError::Newer(file.to_path_buf());
        assert_eq!(FIRST.check_file(&file), Err(newer));
    }
}
