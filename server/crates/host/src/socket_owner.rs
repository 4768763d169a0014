//! Finds the user behind a TCP socket of this machine. Only Linux reports it.
//!
//! All functions block while the kernel lists its sockets.

#[cfg(target_os = "linux")]
mod tables;

#[cfg(not(target_os = "linux"))]
mod tables {
    use super::{Path, PeerUser, SocketAddr, io};

    pub(super) fn exist() -> bool {
        false
    }

    pub(super) fn own_account() -> Option<String> {
        None
    }

    pub(super) fn peer_user(_peer: SocketAddr, _local: SocketAddr) -> PeerUser {
        PeerUser::Unknown
    }

    pub(super) fn listener_user(_address: SocketAddr) -> Option<PeerUser> {
        Some(PeerUser::Unknown)
    }

    pub(super) fn is_served_by_owner(_address: SocketAddr, _file: &Path) -> io::Result<bool> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

use std::fs::{File, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::LazyLock;

use crate::private;

/// The file that the console keeps locked while it listens. The lock of the data folder cannot show
/// that, because it is also held before the console listens, and by some commands.
const LISTENING_FILE: &str = "console-listening";

/// The user at the other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerUser {
    /// The peer runs as the effective user of this process.
    Same,
    /// The peer runs as another user, is on another machine, or has closed its socket.
    Other,
    /// The operating system does not report the peer's user.
    Unknown,
}

/// Whether this system reports the users of sockets. If not, each peer is [`PeerUser::Unknown`].
pub fn is_supported() -> bool {
    tables::exist()
}

/// Returns the account name of this process's user, or `None` if `/etc/passwd` does not list it.
/// `$USER` is not used, because it may name another account.
pub fn own_account() -> Option<&'static str> {
    static NAME: LazyLock<Option<String>> = LazyLock::new(tables::own_account);
    NAME.as_deref()
}

/// Returns the user at the other end of a connection that this process has accepted. `peer` and
/// `local` are the two addresses of that connection.
pub fn peer_user(peer: SocketAddr, local: SocketAddr) -> PeerUser {
    tables::peer_user(peer, local)
}

/// Returns the user whose listener occupies an address, so that this process cannot listen there.
/// Returns `None` if there is no such listener.
pub fn listener_user(address: SocketAddr) -> Option<PeerUser> {
    tables::listener_user(address)
}

/// Returns whether the console of a data folder still listens at `address`, which it has saved in
/// that folder. `file` is any file of the console in the folder.
///
/// The console must hold the file lock of [`mark_listening`], because after it has stopped, the
/// same user may run an SSH tunnel at that address. On systems that report the users of sockets,
/// the owner of `file` must also be the only user who listens there.
pub fn is_served_by_owner(address: SocketAddr, file: &Path) -> bool {
    file.parent().is_some_and(is_marked)
        && tables::is_served_by_owner(address, file).unwrap_or(true)
}

/// Locks a file in the data folder, which tells commands that the console is listening. The lock
/// lasts until the returned file is dropped or the process ends. Call this after the address is
/// saved, and drop the file when the listener closes.
///
/// # Errors
/// If the folder is not writable, or its file system has no locks.
pub fn mark_listening(data_dir: &Path) -> io::Result<File> {
    let file = private::open(&data_dir.join(LISTENING_FILE))?;
    file.lock()?;
    Ok(file)
}

/// Returns whether a console holds the file lock of [`mark_listening`]. The test uses a shared
/// lock, so that two commands that test at the same time don't mistake each other for the console.
pub(crate) fn is_marked(data_dir: &Path) -> bool {
    File::open(data_dir.join(LISTENING_FILE))
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn folder_is_marked_only_while_locked() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!is_marked(folder.path()));

        let file = mark_listening(folder.path()).unwrap();
        assert!(is_marked(folder.path()));

        drop(file);
        assert!(!is_marked(folder.path()));
    }

    #[test]
    fn address_is_trusted_only_while_the_console_listens() {
        let folder = tempfile::tempdir().unwrap();
        let key = folder.path().join("key");
        std::fs::write(&key, "").unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        assert!(!is_served_by_owner(address, &key));

        let _mark = mark_listening(folder.path()).unwrap();
        assert!(is_served_by_owner(address, &key));
    }
}
