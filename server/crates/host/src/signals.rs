//! Requests from outside to stop or to reload: signals on Linux and macOS, and the events of a
//! console window on Windows.
//!
//! All functions need a Tokio runtime.

use std::io;

#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// A receiver for the SIGHUP signals that arrive after it was created.
#[derive(Debug)]
pub struct ReloadRequests(system::Hangups);

impl ReloadRequests {
    /// # Errors
    /// `Unsupported` on Windows, which has no such signal.
    pub fn listen() -> io::Result<Self> {
        system::hangups().map(Self)
    }

    /// Waits for the next request to reload. Returns `None` if no more can arrive.
    pub async fn recv(&mut self) -> Option<()> {
        self.0.recv().await
    }
}

/// Waits for Ctrl-C, for the terminal to close, or for any event that [`terminated`] waits for. The
/// first poll installs the handlers.
pub async fn interrupted() {
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        () = terminated() => {}
        () = terminal_closed() => {}
    }
}

/// Waits for SIGTERM. On Windows it waits for Ctrl-Break, a shutdown, or the closing of the console
/// window.
pub async fn terminated() {
    system::terminated().await;
}

/// Returns a future that completes when the terminal of this process closes. It listens from the
/// moment of this call. On Windows, the process is ended five seconds after the terminal closes.
///
/// Call it before [`ReloadRequests::listen`]. Otherwise the process would survive a terminal that
/// closes between the two calls.
pub fn terminal_closed() -> impl Future<Output = ()> {
    system::terminal_closed()
}

/// Makes a write that exceeds the file size limit return an error. By default, SIGXFSZ would end
/// the process. Windows has no such limit.
pub fn survive_file_size_limit() {
    #[cfg(unix)]
    unix::handle_file_size_signal();
}

#[cfg(unix)]
mod unix {
    use std::io::{self, IsTerminal as _};

    use tokio::signal::unix::{Signal, SignalKind, signal};

    pub(super) type Hangups = Signal;

    pub(super) fn hangups() -> io::Result<Hangups> {
        signal(SignalKind::hangup())
    }

    pub(super) async fn terminated() {
        match signal(SignalKind::terminate()) {
            Ok(mut signal) => drop(signal.recv().await),
            Err(_) => std::future::pending().await,
        }
    }

    pub(super) fn terminal_closed() -> impl Future<Output = ()> {
        wait_for_hangup(has_terminal().then(hangups).and_then(Result::ok))
    }

    /// Waits until the terminal hangs up. SIGHUP can also be a request to reload, so a signal
    /// counts only if the output is no longer a terminal.
    async fn wait_for_hangup(hangups: Option<Hangups>) {
        let Some(mut hangups) = hangups else {
            return std::future::pending().await;
        };
        while hangups.recv().await.is_some() && has_terminal() {}
    }

    fn has_terminal() -> bool {
        io::stdout().is_terminal() || io::stderr().is_terminal()
    }

    /// Installs a handler for SIGXFSZ. The listener can be dropped, because Tokio never removes a
    /// handler.
    pub(super) fn handle_file_size_signal() {
        let number = rustix::process::Signal::XFSZ.as_raw();
        signal(SignalKind::from_raw(number)).ok();
    }
}

#[cfg(windows)]
mod windows {
    use std::io;

    use tokio::signal::windows::{CtrlClose, ctrl_break, ctrl_close, ctrl_shutdown};

    /// A placeholder that is never created, because Windows has no SIGHUP.
    pub(super) type Hangups = tokio::sync::mpsc::Receiver<()>;

    pub(super) fn hangups() -> io::Result<Hangups> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) async fn terminated() {
        let (Ok(mut breaks), Ok(mut shutdowns)) = (ctrl_break(), ctrl_shutdown()) else {
            return std::future::pending().await;
        };

        tokio::select! {
            _ = breaks.recv() => {}
            _ = shutdowns.recv() => {}
            () = terminal_closed() => {}
        }
    }

    pub(super) fn terminal_closed() -> impl Future<Output = ()> {
        wait_for_close(ctrl_close().ok())
    }

    async fn wait_for_close(closes: Option<CtrlClose>) {
        let Some(mut closes) = closes else {
            return std::future::pending().await;
        };
        closes.recv().await;
    }
}
