//! The data folder: its lock, atomic writes to the files in it, and its databases.
//!
//! In WAL mode, readers of a database and its writer don't wait for each other.

use std::cmp::Ordering;
use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OpenFlags};

const LOCK_FILE: &str = "console.lock";
/// The version of the data folder and of each database in it. Raise it when one release cannot read what another has saved.
pub const FORMAT: i64 = 5;
/// How long a connection waits for the lock of another process.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "data_dir: another console is running on `{0}`; stop it, or start this one with another --data-dir"
    )]
    InUse(PathBuf),
    #[error("data_dir: {0}")]
    Format(FormatError),
    #[error("data_dir: choose a folder that this user can write to")]
    File(#[from] FileError),
}

/// A data folder or a database has another [`FORMAT`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error(
        "`{0}` was written by an older version of Zooscope, and this one cannot read it. Nothing was changed; use that version, or move it away to start with empty data"
    )]
    Older(PathBuf),
    #[error(
        "`{0}` was written by a newer version of Zooscope; start that one, or restore a backup"
    )]
    Newer(PathBuf),
}

/// An I/O error with the file that it is about.
#[derive(Debug, thiserror::Error)]
#[error("cannot {operation} `{path}`")]
pub struct FileError {
    pub operation: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

impl FileError {
    /// `operation` is a verb that completes "cannot …".
    pub fn new(operation: &'static str, path: &Path, source: io::Error) -> Self {
        Self {
            operation,
            path: path.to_owned(),
            source,
        }
    }
}

/// Locks the data folder, which is created if it is missing, until the returned file is dropped. Two consoles on one folder
/// would have separate freezes, plans and approvals. `zooscope audit verify` reads the folder without the lock.
///
/// # Errors
/// If another process has the lock, the folder has another format, or it is not writable.
pub fn lock_data_dir(data_dir: &Path) -> Result<File, Error> {
    std::fs::create_dir_all(data_dir)
        .map_err(|source| FileError::new("create", data_dir, source))?;
    let path = data_dir.join(LOCK_FILE);
    let file = private_file().truncate(false).open(&path);
    let file = file.map_err(|source| FileError::new("open", &path, source))?;
    match file.try_lock() {
        Ok(()) => check_folder(data_dir).map(|()| file),
        Err(TryLockError::WouldBlock) => Err(Error::InUse(data_dir.to_owned())),
        Err(TryLockError::Error(source)) => Err(FileError::new("lock", &path, source).into()),
    }
}

/// A folder without a format is new, and gets the current one.
fn check_folder(data_dir: &Path) -> Result<(), Error> {
    let path = data_dir.join("format");
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(|source| FileError::new("read", &path, source))?,
    };

    match text.trim().parse() {
        Ok(found) => check_format(data_dir, found).map_err(Error::Format),
        Err(_) => Ok(write_atomic_unsynced(
            &path,
            format!("{FORMAT}\n").as_bytes(),
        )?),
    }
}

/// Compares the format of the folder or database at `path` with [`FORMAT`].
///
/// # Errors
/// If they differ.
pub fn check_format(path: &Path, found: i64) -> Result<(), FormatError> {
    match found.cmp(&FORMAT) {
        Ordering::Less => Err(FormatError::Older(path.to_owned())),
        Ordering::Equal => Ok(()),
        Ordering::Greater => Err(FormatError::Newer(path.to_owned())),
    }
}

/// Replaces a file, and returns when the new contents are on disk. After a crash, the file has its old or its new contents.
///
/// # Errors
/// If the folder is not writable or the disk is full.
pub fn write_atomic(path: &Path, contents: &[u8]) -> Result<(), FileError> {
    replace(path, contents, true).map_err(|source| FileError::new("write", path, source))
}

/// Like [`write_atomic`], but doesn't wait for the disk: a power failure can lose the new contents.
///
/// # Errors
/// Those of [`write_atomic`].
pub fn write_atomic_unsynced(path: &Path, contents: &[u8]) -> Result<(), FileError> {
    replace(path, contents, false).map_err(|source| FileError::new("write", path, source))
}

fn replace(path: &Path, contents: &[u8], sync: bool) -> io::Result<()> {
    let new = path.with_added_extension("new");
    let mut file = private_file().truncate(true).open(&new)?;
    file.write_all(contents)?;
    if sync {
        file.sync_all()?;
    }

    std::fs::rename(&new, path)?;
    if sync {
        sync_folder(path.parent().unwrap_or(Path::new("")))?;
    }
    Ok(())
}

/// Makes new and renamed files of a folder durable.
///
/// # Errors
/// If the folder cannot be opened, or `fsync` fails.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    File::open(path)?.sync_all()
}

/// Options to create a file that only the server's own user can read.
pub fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).mode(0o600);
    options
}

/// Creates a folder and its missing parents, which only the server's own user can read.
///
/// # Errors
/// If a parent is a file or not writable. An existing folder is no error.
pub fn create_private_folder(path: &Path) -> Result<(), FileError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.map_err(|source| FileError::new("create", path, source))
}

/// Opens a database for writing. A new one gets the tables of `schema` and the current [`FORMAT`], in one transaction. Any other
/// stays unchanged, whatever its [format](database_format) is.
///
/// # Errors
/// If the file is missing or damaged, cannot be written, or stays locked for 5 s.
pub fn open_database(path: &Path, synchronous: &str, schema: &str) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let mut connection = Connection::open_with_flags(path, flags)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    connection.pragma_update(None, "journal_mode", "wal")?;
    connection.pragma_update(None, "synchronous", synchronous)?;
    connection.pragma_update(None, "trusted_schema", false)?;
    connection.pragma_update(None, "journal_size_limit", 4 * 1024 * 1024)?;

    if database_format(&connection)? == 0 {
        let transaction = connection.transaction()?;
        transaction.execute_batch(schema)?;
        transaction.pragma_update(None, "user_version", FORMAT)?;
        transaction.commit()?;
    }

    Ok(connection)
}

/// The [`FORMAT`] with which a database was created; 0 if it is empty.
///
/// # Errors
/// If the file is no database.
pub fn database_format(connection: &Connection) -> rusqlite::Result<i64> {
    connection.pragma_query_value(None, "user_version", |row| row.get(0))
}

/// Opens a database for reading, also in a read-only folder.
///
/// # Errors
/// If the file is missing or no database.
pub fn open_read_only(path: &Path) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let configure = |connection: Connection| {
        connection.busy_timeout(BUSY_TIMEOUT)?;
        connection.pragma_update(None, "trusted_schema", false)?;
        database_format(&connection)?;
        Ok(connection)
    };

    let opened = Connection::open_with_flags(path, flags).and_then(configure);
    let has_wal = path.with_extension("db-wal").exists();
    match (opened, path.to_str()) {
        // SQLite cannot create its lock files in a read-only folder. Nobody writes there, so no locks are needed.
        (Err(rusqlite::Error::SqliteFailure(error, _)), Some(text))
            if error.code == ErrorCode::CannotOpen && path.exists() && !has_wal =>
        {
            let escaped = text
                .replace('%', "%25")
                .replace('?', "%3f")
                .replace('#', "%23");
            let uri = format!("file:{escaped}?immutable=1");
            Connection::open_with_flags(uri, flags | OpenFlags::SQLITE_OPEN_URI).and_then(configure)
        }
        (opened, _) => opened,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn atomic_write_replaces_the_file_and_leaves_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.head");
        write_atomic(&path, b"a long first version").unwrap();
        write_atomic(&path, b"second").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"second");
        assert_eq!(
            std::fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn data_dir_is_locked_for_one_console() {
        let folder = tempfile::tempdir().unwrap();
        let lock = lock_data_dir(folder.path()).unwrap();
        assert!(matches!(lock_data_dir(folder.path()), Err(Error::InUse(_))));
        drop(lock);
        lock_data_dir(folder.path()).unwrap();
    }
}
