//! Local connections from commands to the console that runs on a data folder. Only the console's
//! own user and root can use them. The transport is a Unix socket in the data folder or, on
//! Windows, a named pipe whose name is stored in a file there.

use std::io;
use std::path::{Path, PathBuf};

use tokio::io::{AsyncRead, AsyncWrite};

#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// A listener for local connections. Dropping it deletes its file.
#[derive(Debug)]
pub struct Listener {
    path: PathBuf,
    inner: system::Listener,
}

impl Listener {
    /// Listens at a path. A file that a crash has left there is replaced, so the caller must have
    /// locked the data folder. Needs a Tokio runtime.
    ///
    /// # Errors
    /// If the folder is not writable, or the path is too long for a Unix socket.
    pub fn bind(path: &Path) -> io::Result<Self> {
        std::fs::remove_file(path).ok();

        Ok(Self {
            path: path.to_owned(),
            inner: system::Listener::bind(path)?,
        })
    }

    /// Accepts the next connection. Messages must mark their own end, because a named pipe cannot
    /// be closed in only one direction.
    ///
    /// # Errors
    /// `PermissionDenied` if the client is another user on Unix. On Windows, such a client can
    /// connect, but cannot send anything.
    pub async fn accept(
        &mut self,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        system::accept(&mut self.inner).await
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        std::fs::remove_file(&self.path).ok();
    }
}

/// Connects to the console that listens at a path. On Windows, that console must also hold the file
/// lock of [`crate::socket_owner::mark_listening`].
///
/// # Errors
/// If no console listens, or this user has no access.
pub async fn connect(
    path: &Path,
) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
    system::connect(path).await
}

#[cfg(unix)]
mod unix {
    use std::io;
    use std::path::Path;

    use tokio::net::{UnixListener, UnixStream};

    pub(super) type Listener = UnixListener;

    pub(super) async fn accept(listener: &mut Listener) -> io::Result<UnixStream> {
        let (stream, _) = listener.accept().await?;

        let trusted_users = [0, rustix::process::geteuid().as_raw()];
        if !trusted_users.contains(&stream.peer_cred()?.uid()) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Ok(stream)
    }

    pub(super) async fn connect(path: &Path) -> io::Result<UnixStream> {
        UnixStream::connect(path).await
    }
}

/// By default, only the creator of a pipe, administrators and the system may write to it
/// (`CreateNamedPipe`).
#[cfg(windows)]
mod windows {
    use std::io::{self, Write as _};
    use std::path::Path;
    use std::time::{Duration, Instant};

    use tokio::net::windows::named_pipe::{
        ClientOptions, NamedPipeClient, NamedPipeServer, ServerOptions,
    };

    use crate::private;
    use crate::secret::random_id;
    use crate::socket_owner::is_marked;

    const ERROR_PIPE_BUSY: i32 = 231;
    const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
    const BUSY_PAUSE: Duration = Duration::from_millis(20);

    #[derive(Debug)]
    pub(super) struct Listener {
        name: String,
        /// The pipe instance that waits for the next client. One instance always exists, so that no
        /// other process can take the pipe's name.
        waiting: NamedPipeServer,
    }

    impl Listener {
        pub(super) fn bind(path: &Path) -> io::Result<Self> {
            let id = random_id();
            let name = pipe_name(&id);
            let waiting = ServerOptions::new()
                .first_pipe_instance(true)
                .create(&name)?;

            private::create_new(path)?.write_all(id.as_bytes())?;
            Ok(Self { name, waiting })
        }
    }

    pub(super) async fn accept(listener: &mut Listener) -> io::Result<NamedPipeServer> {
        let connected = listener.waiting.connect().await;

        let next = ServerOptions::new().create(&listener.name)?;
        let stream = std::mem::replace(&mut listener.waiting, next);
        connected.map(|()| stream)
    }

    pub(super) async fn connect(path: &Path) -> io::Result<NamedPipeClient> {
        let name = pipe_name(&std::fs::read_to_string(path)?);

        // After a crash, another user could have created a pipe of this name.
        if !path.parent().is_some_and(is_marked) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }

        let is_busy = |error: &io::Error| error.raw_os_error() == Some(ERROR_PIPE_BUSY);
        let started = Instant::now();
        loop {
            match ClientOptions::new().open(&name) {
                Err(error) if is_busy(&error) && started.elapsed() < BUSY_TIMEOUT => {}
                result => return result,
            }
            tokio::time::sleep(BUSY_PAUSE).await;
        }
    }

    fn pipe_name(id: &str) -> String {
        format!(r"\\.\pipe\zooscope-{id}")
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::socket_owner::mark_listening;

    #[tokio::test]
    async fn own_user_is_answered_until_the_listener_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let _mark = mark_listening(folder.path()).unwrap();
        let mut listener = Listener::bind(&path).unwrap();

        for number in [1, 2] {
            let serve = async {
                let mut stream = listener.accept().await.unwrap();
                let request = stream.read_u8().await.unwrap();
                stream.write_u8(request * 10).await.unwrap();
            };
            let ask = async {
                let mut stream = connect(&path).await.unwrap();
                stream.write_u8(number).await.unwrap();
                stream.read_u8().await.unwrap()
            };
            assert_eq!(tokio::join!(serve, ask).1, number * 10);
        }

        drop(listener);
        assert!(connect(&path).await.is_err());
    }
}
