//! Files and folders that only this process's user can read: by their mode on Linux and macOS, and
//! by their ACL on Windows.
//!
//! Root always has access, and so have Windows' administrators and its system account.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::fs::File;
use std::io;
use std::path::Path;

#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// Opens a file for writing, and creates it if it is missing. An existing file keeps its contents
/// and its permissions.
///
/// # Errors
/// If the file or its folder is not writable, or the file [is foreign](is_foreign).
pub fn open(path: &Path) -> io::Result<File> {
    match create_new(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        created => return created,
    }

    if is_foreign(path) {
        let kind = io::ErrorKind::PermissionDenied;
        return Err(io::Error::new(kind, "it belongs to another user"));
    }
    File::options().write(true).open(path)
}

/// Like [`open`], but always creates a new file, and does not follow links.
///
/// # Errors
/// Fails like [`open`], and also if the name already exists.
pub fn create_new(path: &Path) -> io::Result<File> {
    system::create_new(path)
}

/// Creates a folder and its missing parents. An existing folder is not changed.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    system::create_folder(path)
}

/// Makes sure that SQLite's journals in a folder will be private. On Unix, journals get the mode of
/// their database, so nothing needs to be done. On Windows they inherit the folder's ACL, so this
/// restricts an empty folder, and fails if other users have access to a folder that is not empty.
pub(crate) fn protect_folder(path: &Path) -> io::Result<()> {
    system::protect_folder(path)
}

/// Whether other users can read or change a file.
///
/// # Errors
/// If the file is missing, or its permissions cannot be read.
pub fn is_exposed(path: &Path) -> io::Result<bool> {
    system::is_exposed(path)
}

/// Returns the command with which an operator makes a file private, such as `chmod 600 FILE`. This
/// process's user can still read the file afterwards.
pub fn repair_command(path: &Path) -> String {
    system::repair_command(path)
}

/// Returns whether a file or a folder belongs to this process's user. Root is no exception: in
/// another user's folder, it would create files that the owner cannot open.
pub fn is_own(path: &Path) -> bool {
    system::is_own(path)
}

/// Returns whether a path belongs to neither this process's user nor root. For a link, the owner of
/// the link itself counts. Returns `false` if the path does not exist.
pub fn is_foreign(path: &Path) -> bool {
    system::is_foreign(path)
}

/// The command with which an administrator gives a file, or a folder with its contents, to this
/// user.
pub(crate) fn take_over_command(path: &Path) -> String {
    system::take_over_command(path)
}

/// Lets all users read a file or a folder.
#[cfg(test)]
pub(crate) fn expose(path: &Path) {
    system::expose(path);
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn new_files_are_private_in_a_public_folder() {
        let folder = tempfile::tempdir().unwrap();
        expose(folder.path());

        let ways: [fn(&Path) -> io::Result<File>; 2] = [open, create_new];
        for (index, way) in ways.into_iter().enumerate() {
            let path = folder.path().join(index.to_string());
            way(&path).unwrap().write_all(b"secret").unwrap();

            assert!(!is_exposed(&path).unwrap(), "{index}");
            assert_eq!(std::fs::read(&path).unwrap(), b"secret");
        }

        let inner = folder.path().join("a").join("b");
        create_folder(&inner).unwrap();
        assert!(!is_exposed(&inner).unwrap() && is_own(&inner));
    }

    #[test]
    fn existing_file_keeps_its_contents() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        std::fs::write(&path, "old").unwrap();

        let error = create_new(&path).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        drop(open(&path).unwrap());
        assert_eq!(std::fs::read(&path).unwrap(), b"old");
    }
}
