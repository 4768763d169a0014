//! The data folder: its lock, atomic writes to the files in it, and reading its databases.
//!
//! In WAL mode, readers of a database and its writer don't wait for each other.

use std::fs::{File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, OpenFlags};

use crate::{file, private};

const LOCK_FILE: &str = "console.lock";
/// How long a connection waits for the lock of another process.
pub(crate) const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
const READ_ONLY: OpenFlags =
    OpenFlags::SQLITE_OPEN_READ_ONLY.union(OpenFlags::SQLITE_OPEN_NO_MUTEX);

/// Why the data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "data_dir: another console is running on `{0}`; stop it, or start this one with another --data-dir"
    )]
    InUse(PathBuf),
    #[error(
        "data_dir: cannot use `{}`, because it belongs to another user; start the console as that user, or with another --data-dir. If you trust \
         its contents, take it over as root: {}",
        .0.display(),
        private::take_over_command(.0)
    )]
    Foreign(PathBuf),
    #[error("data_dir: cannot keep secrets in `{path}`")]
    Exposed { path: PathBuf, source: io::Error },
    #[error(
        "data_dir: the console saves its sign-ins and its history there even with `read_only`, so choose a folder that this user can write to"
    )]
    File(#[from] FileError),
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
    /// Creates the error. `operation` is a verb, such as "write", that follows "cannot" in the
    /// message.
    pub fn new(operation: &'static str, path: &Path, source: io::Error) -> Self {
        Self {
            operation,
            path: path.to_owned(),
            source,
        }
    }
}

/// Locks the data folder until the returned file is dropped, and creates the folder if it is
/// missing. Without the lock, two consoles on one folder would have separate freezes, plans and
/// approvals. `zooscope audit verify` reads the folder without the lock.
///
/// # Errors
/// If another process has the lock, the folder is not writable, or [`check_owners`] fails. On
/// Windows, also if other users have access to the folder.
pub fn lock_data_dir(data_dir: &Path) -> Result<File, Error> {
    create_private_folder(data_dir)?;
    check_owners(data_dir)?;
    private::protect_folder(data_dir).map_err(|source| Error::Exposed {
        path: data_dir.to_owned(),
        source,
    })?;

    let path = data_dir.join(LOCK_FILE);
    let file = private::open(&path).map_err(|source| FileError::new("open", &path, source))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::InUse(data_dir.to_owned())),
        Err(TryLockError::Error(source)) => Err(FileError::new("lock", &path, source).into()),
    }
}

/// Checks the owners of the data folder, to make sure that no other user has planted anything in
/// it. The folder's mode is not checked, because Kubernetes volumes belong to root and may be
/// writable by everyone. A missing folder is not an error.
///
/// # Errors
/// If the folder, a link on the way to it, or an entry in it belongs to neither this user nor root.
pub fn check_owners(data_dir: &Path) -> Result<(), Error> {
    // A trailing slash is removed, because with it the path of a link would refer to the link's
    // target.
    let folder = data_dir.components().as_path();
    let links = folder.ancestors().filter(|path| path.is_symlink());

    let mut paths = links
        .map(Path::to_owned)
        .chain(folder.canonicalize())
        .chain(list_folder(folder));
    match paths.find(|path| private::is_foreign(path)) {
        Some(path) => Err(Error::Foreign(path)),
        None => Ok(()),
    }
}

/// Replaces a file, and returns when the new contents are on disk. After a crash, the file has its
/// old or its new contents.
///
/// # Errors
/// If the folder is not writable or the disk is full.
pub fn write_atomic(path: &Path, contents: &[u8]) -> Result<(), FileError> {
    replace(path, contents, true).map_err(|source| FileError::new("write", path, source))
}

/// Like [`write_atomic`], but doesn't wait for the disk: a power failure can lose the new contents.
///
/// # Errors
/// Fails in the same cases as [`write_atomic`].
pub fn write_atomic_unsynced(path: &Path, contents: &[u8]) -> Result<(), FileError> {
    replace(path, contents, false).map_err(|source| FileError::new("write", path, source))
}

fn replace(path: &Path, contents: &[u8], sync: bool) -> io::Result<()> {
    let new = path.with_added_extension("new");

    // A leftover file is removed first, because it would keep its owner and mode, and any process
    // that has it open could read the new contents.
    std::fs::remove_file(&new).ok();
    let mut output = private::create_new(&new)?;
    output.write_all(contents)?;
    if sync {
        output.sync_all()?;
    }
    drop(output);

    file::rename(&new, path)?;
    if sync {
        sync_folder(path.parent().unwrap_or(Path::new("")))?;
    }
    Ok(())
}

/// Makes new and renamed files of a folder durable. On Windows it does nothing, and leaves that to
/// the journal of NTFS.
///
/// # Errors
/// If the folder cannot be opened, or `fsync` fails.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    if cfg!(windows) {
        return Ok(());
    }

    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    File::open(path)?.sync_all()
}

/// Creates a folder and its missing parents, which only the server's own user can read.
///
/// # Errors
/// If a parent is a file or not writable. An existing folder is no error.
pub fn create_private_folder(path: &Path) -> Result<(), FileError> {
    private::create_folder(path).map_err(|source| FileError::new("create", path, source))
}

/// Returns the entries of a folder, sorted by name. The list is empty if the folder cannot be read.
pub fn list_folder(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Opens a database for reading, also in a read-only folder.
///
/// # Errors
/// If the file is missing or no database.
pub fn open_read_only(path: &Path) -> rusqlite::Result<Connection> {
    match Connection::open_with_flags(path, READ_ONLY).and_then(prepare_reader) {
        // SQLite cannot create its lock files in a read-only folder. Nobody writes there, so no
        // locks are needed.
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::CannotOpen) => {
            open_without_journal(path).unwrap_or(Err(error))
        }
        opened => opened,
    }
}

/// Opens a database for reading without locks, and leaves no files beside it. Returns `None` if the
/// database has a journal, which may hold newer pages.
pub(crate) fn open_without_journal(path: &Path) -> Option<rusqlite::Result<Connection>> {
    if path.with_extension("db-wal").exists() {
        return None;
    }

    let escaped = path
        .to_str()?
        .replace('%', "%25")
        .replace('?', "%3f")
        .replace('#', "%23");
    let uri = format!("file:{escaped}?immutable=1");
    let opened = Connection::open_with_flags(uri, READ_ONLY | OpenFlags::SQLITE_OPEN_URI);
    Some(opened.and_then(prepare_reader))
}

fn prepare_reader(connection: Connection) -> rusqlite::Result<Connection> {
    connection.busy_timeout(BUSY_TIMEOUT)?;
    connection.pragma_update(None, "trusted_schema", false)?;

    // SQLite opens the file only at the first query, so this query makes errors show now.
    connection.pragma_query(None, "user_version", |_| Ok(()))?;
    Ok(connection)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn atomic_write_replaces_the_file_and_leaves_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.head");
        write_atomic(&path, b"a long first version").unwrap();
        write_atomic(&path, b"second").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"second");
        assert!(!private::is_exposed(&path).unwrap());
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn atomic_write_does_not_reuse_a_prepared_file() {
        let folder = tempfile::tempdir().unwrap();
        let [path, prepared, second_name] =
            ["a", "a.new", "b"].map(|name| folder.path().join(name));
        std::fs::write(&prepared, "").unwrap();
        private::expose(&prepared);
        std::fs::hard_link(&prepared, &second_name).unwrap();

        write_atomic(&path, b"secret").unwrap();
        assert!(!private::is_exposed(&path).unwrap());
        assert_eq!(std::fs::read(second_name).unwrap(), b"");
    }

    #[test]
    fn data_dir_is_locked_for_one_console() {
        let folder = tempfile::tempdir().unwrap();
        let lock = lock_data_dir(folder.path()).unwrap();
        assert!(matches!(lock_data_dir(folder.path()), Err(Error::InUse(_))));
        drop(lock);
        lock_data_dir(folder.path()).unwrap();
    }

    #[test]
    fn database_is_read_at_a_path_with_signs_of_uris() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a %50#.db");
        let database = Connection::open(&path).unwrap();
        database.execute_batch("CREATE TABLE a (b)").unwrap();
        drop(database);

        let reader = open_without_journal(&path).unwrap().unwrap();
        reader.execute_batch("SELECT b FROM a").unwrap();
    }
}
