//! File operations whose system calls or rules differ between operating systems.

use std::borrow::Cow;
use std::fs::{self, File, Metadata};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
#[cfg(windows)]
use std::os::windows::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use percent_encoding::percent_decode_str;

const RENAME_TIMEOUT: Duration = Duration::from_secs(1);
const RENAME_PAUSE: Duration = Duration::from_millis(20);
/// Whether folder names must be escaped. The usual file systems of macOS and Windows ignore the
/// case of names.
const ESCAPES_NAMES: bool = !cfg!(target_os = "linux");

/// Reads at an offset, and returns the number of bytes read. The buffer is filled unless the file
/// ends first. Threads can share the file.
///
/// On Windows it moves the file's cursor, so don't combine it with [`io::Read`].
///
/// # Errors
/// Returns any error of the operating system except `Interrupted`.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;

    while filled < buffer.len() {
        let (rest, offset) = (&mut buffer[filled..], offset + filled as u64);
        #[cfg(unix)]
        let read = file.read_at(rest, offset);
        #[cfg(windows)]
        let read = file.seek_read(rest, offset);

        match read {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Like [`read_at`], but fills the whole buffer.
///
/// # Errors
/// Fails like [`read_at`], and with `UnexpectedEof` if the file is too short.
pub fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    if read_at(file, buffer, offset)? < buffer.len() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

/// Writes all bytes at an offset. This is the counterpart of [`read_exact_at`].
///
/// # Errors
/// Returns any error of the operating system except `Interrupted`.
pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    let mut done = 0;

    while done < bytes.len() {
        let (rest, offset) = (&bytes[done..], offset + done as u64);
        #[cfg(unix)]
        let written = file.write_at(rest, offset);
        #[cfg(windows)]
        let written = file.seek_write(rest, offset);

        match written {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => done += written,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The bytes that a file takes on the disk, without the holes of a sparse file.
#[cfg(unix)]
pub fn disk_bytes(file: &Metadata) -> u64 {
    const BLOCK_BYTES: u64 = 512;

    file.blocks().saturating_mul(BLOCK_BYTES)
}

/// Returns the bytes that a file takes on the disk. On Windows that is its length, because a file
/// is sparse only if its program asks for that.
#[cfg(windows)]
pub fn disk_bytes(file: &Metadata) -> u64 {
    file.len()
}

/// Returns the inode of a database file. The number changes if another file replaces the open
/// database.
#[cfg(unix)]
pub fn database_identity(file: &Metadata) -> u64 {
    file.ino()
}

/// Always 0, because Windows lets nobody delete or replace a database that SQLite has open.
#[cfg(windows)]
pub fn database_identity(_file: &Metadata) -> u64 {
    0
}

/// Renames a file or a folder, and replaces a file that has the new name.
///
/// Windows refuses to rename while SQLite or a virus scanner has one of the files open. On Windows,
/// this function therefore blocks and retries for up to a second.
///
/// # Errors
/// Returns the error of the last attempt.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    // The codes 5 and 32 are `ERROR_ACCESS_DENIED` and `ERROR_SHARING_VIOLATION`.
    let is_in_use =
        |error: &io::Error| cfg!(windows) && matches!(error.raw_os_error(), Some(5 | 32));
    let started = Instant::now();

    loop {
        match fs::rename(from, to) {
            Err(error) if is_in_use(&error) && started.elapsed() < RENAME_TIMEOUT => {
                std::thread::sleep(RENAME_PAUSE);
            }
            result => return result,
        }
    }
}

/// Turns a name of ASCII letters, digits, `-`, `_` and `.` into a folder name. Different names get
/// different folders.
///
/// On Linux the name is unchanged. On other systems, capital letters are percent-encoded, and so
/// are device names and a final dot, which Windows forbids.
pub fn escape_name(name: &str) -> Cow<'_, str> {
    if ESCAPES_NAMES {
        portable_name(name).into()
    } else {
        name.into()
    }
}

/// The reverse of [`escape_name`].
pub fn unescape_name(folder: &str) -> Cow<'_, str> {
    if ESCAPES_NAMES {
        percent_decode_str(folder).decode_utf8_lossy()
    } else {
        folder.into()
    }
}

fn portable_name(name: &str) -> String {
    let stem = name.split('.').next().unwrap_or_default();
    let is_device = matches!(
        stem.as_bytes(),
        b"aux"
            | b"con"
            | b"nul"
            | b"prn"
            | [b'c', b'o', b'm', b'0'..=b'9']
            | [b'l', b'p', b't', b'0'..=b'9']
    );

    let escape = |(index, letter): (usize, char)| {
        let is_final_dot = letter == '.' && index + 1 == name.len();
        if letter.is_ascii_uppercase() || (is_device && index == 0) || is_final_dot {
            format!("%{:02X}", u32::from(letter))
        } else {
            letter.to_string()
        }
    };
    name.char_indices().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_writes_ignore_the_cursor() {
        let file = tempfile::tempfile().unwrap();
        write_all_at(&file, b"def", 3).unwrap();
        write_all_at(&file, b"abc", 0).unwrap();

        let mut buffer = [0; 4];
        assert_eq!(read_at(&file, &mut buffer, 4).unwrap(), 2);
        assert_eq!(read_at(&file, &mut buffer, 100).unwrap(), 0);
        read_exact_at(&file, &mut buffer, 1).unwrap();
        assert_eq!(&buffer, b"bcde");

        let error = read_exact_at(&file, &mut buffer, 3).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn each_name_gets_a_folder_of_its_own() {
        let parent = tempfile::tempdir().unwrap();

        for (name, portable) in [
            ("prod", "prod"),
            ("Prod", "%50rod"),
            ("prod.", "prod%2E"),
            ("aux", "%61ux"),
            ("com1.eu", "%63om1.eu"),
            ("common", "common"),
        ] {
            assert_eq!(portable_name(name), portable);

            let folder = escape_name(name);
            fs::create_dir(parent.path().join(&*folder)).unwrap();
            assert_eq!(unescape_name(&folder), name);
        }
    }
}
