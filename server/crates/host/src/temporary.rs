//! Private temporary folders, for the commands that run a console without its data folder.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::private;
use crate::resources::is_in_memory;
use crate::storage::list_folder;

/// The environment variable with which users choose the folder for temporary files.
pub const VARIABLE: &str = if cfg!(windows) { "TMP" } else { "TMPDIR" };

const PREFIX: &str = "zooscope-";
/// The name of the file that marks a temporary folder which its process could not delete.
const ABANDONED_FILE: &str = "abandoned";

/// A private temporary folder, which is deleted when this value is dropped.
///
/// Windows cannot delete a database that is still open. The next process that creates a temporary
/// folder then deletes what is left.
#[derive(Debug)]
pub struct TemporaryFolder(PathBuf);

/// Returns the folder for large temporary files. Unless [`VARIABLE`] is set, it prefers `/var/tmp`
/// to a `/tmp` that is stored in memory.
pub fn parent() -> PathBuf {
    let usual = std::env::temp_dir();
    let on_disk = PathBuf::from("/var/tmp");

    let prefers_disk = std::env::var_os(VARIABLE).is_none()
        && is_in_memory(&usual)
        && tempfile::tempfile_in(&on_disk).is_ok();
    if prefers_disk { on_disk } else { usual }
}

impl TemporaryFolder {
    /// # Errors
    /// If `parent` is missing or not writable, or if its file system cannot keep other users out.
    pub fn create_in(parent: &Path) -> io::Result<Self> {
        if cfg!(windows) {
            remove_abandoned(parent);
        }

        let mut builder = tempfile::Builder::new();
        builder.prefix(PREFIX);
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));

        let folder = Self(builder.tempdir_in(parent)?.keep());
        private::protect_folder(folder.path())?;
        Ok(folder)
    }

    /// Returns the absolute path of the folder.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

fn remove(folder: &Path) {
    if fs::remove_dir_all(folder).is_err() && cfg!(windows) {
        fs::write(folder.join(ABANDONED_FILE), "").ok();
    }
}

fn remove_abandoned(parent: &Path) {
    for folder in list_folder(parent) {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with(PREFIX)
            && folder.join(ABANDONED_FILE).exists()
            && private::is_own(&folder)
        {
            remove(&folder);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_with_an_open_database_is_deleted_in_the_end() {
        let parent = tempfile::tempdir().unwrap();
        let in_use = TemporaryFolder::create_in(parent.path()).unwrap();
        assert!(!private::is_exposed(in_use.path()).unwrap());

        let first = TemporaryFolder::create_in(parent.path()).unwrap();
        let database = rusqlite::Connection::open(first.path().join("a.db")).unwrap();
        database.execute_batch("CREATE TABLE a (b)").unwrap();
        drop(first);
        drop(database);

        drop(TemporaryFolder::create_in(parent.path()).unwrap());
        assert_eq!(list_folder(parent.path()), [in_use.path()]);
    }
}
