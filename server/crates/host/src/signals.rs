//! Requests from outside to stop or to reload: signals on Linux and macOS, and the events of a
//! console window on Windows.
//!
//! All functions need a Tokio runtime, and listen from the moment of their call. Tokio never gives
//! a signal its default effect back, so one that arrives between two listeners is lost. Keep one
//! listener for all steps of a command, or create the next before the last is dropped.

use std::future::{pending, poll_fn};
use std::io;
use std::task::{Context, Poll};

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

/// Waits for Ctrl-C, for the terminal to close, or for any event that [`terminated`] waits for.
pub fn interrupted() -> impl Future<Output = ()> {
    let (ctrl_c, terminated, terminal_closed) = (ctrl_c(), terminated(), terminal_closed());
    async {
        tokio::select! {
            () = ctrl_c => {}
            () = terminated => {}
            () = terminal_closed => {}
        }
    }
}

/// Waits for Ctrl-C.
pub fn ctrl_c() -> impl Future<Output = ()> {
    system::ctrl_c()
}

/// Waits for SIGTERM. On Windows it waits for Ctrl-Break, a shutdown, or the closing of the console
/// window.
pub fn terminated() -> impl Future<Output = ()> {
    system::terminated()
}

/// Waits for the terminal of this process to close. On Windows, the process is ended five seconds
/// later.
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

/// Waits for the next event of a listener, or for ever if the system has refused the listener.
async fn next<L>(
    listener: io::Result<L>,
    receive: fn(&mut L, &mut Context<'_>) -> Poll<Option<()>>,
) {
    match listener {
        Ok(mut listener) => poll_fn(|context| receive(&mut listener, context)).await,
        Err(_) => pending().await,
    };
}

#[cfg(unix)]
mod unix {
    use std::io::{self, IsTerminal as _};

    use tokio::signal::unix::{Signal, SignalKind, signal};

    use super::next;

    pub(super) type Hangups = Signal;

    pub(super) fn hangups() -> io::Result<Hangups> {
        signal(SignalKind::hangup())
    }

    pub(super) fn ctrl_c() -> impl Future<Output = ()> {
        next(signal(SignalKind::interrupt()), Signal::poll_recv)
    }

    pub(super) fn terminated() -> impl Future<Output = ()> {
        next(signal(SignalKind::terminate()), Signal::poll_recv)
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

    use tokio::signal::windows::{self, CtrlBreak, CtrlC, CtrlClose, CtrlShutdown};

    use super::next;

    /// A placeholder that is never created, because Windows has no SIGHUP.
    pub(super) type Hangups = tokio::sync::mpsc::Receiver<()>;

    pub(super) fn hangups() -> io::Result<Hangups> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn ctrl_c() -> impl Future<Output = ()> {
        next(windows::ctrl_c(), CtrlC::poll_recv)
    }

    pub(super) fn terminated() -> impl Future<Output = ()> {
        let ctrl_break = next(windows::ctrl_break(), CtrlBreak::poll_recv);
        let shutdown = next(windows::ctrl_shutdown(), CtrlShutdown::poll_recv);
        let terminal_closed = terminal_closed();
        async {
            tokio::select! {
                () = ctrl_break => {}
                () = shutdown => {}
                () = terminal_closed => {}
            }
        }
    }

    pub(super) fn terminal_closed() -> impl Future<Output = ()> {
        next(windows::ctrl_close(), CtrlClose::poll_recv)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::time::Duration;

    use rustix::process::{Signal, getpid, kill_process};
    use tokio::time::timeout;

    use super::interrupted;

    #[tokio::test]
    async fn signal_before_the_first_poll_is_not_lost() {
        const LIMIT: Duration = Duration::from_secs(20);

        for signal in [Signal::INT, Signal::TERM] {
            let (first, second) = (interrupted(), interrupted());
            kill_process(getpid(), signal).unwrap();

            // The signal has been delivered completely before `second` is polled.
            timeout(LIMIT, first).await.unwrap();
            timeout(LIMIT, second).await.unwrap();
        }
    }
}
