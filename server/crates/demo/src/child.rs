//! Child processes that end with their owner, even if the owner is killed.
//!
//! Each child leads its own process group, so Ctrl-C in a terminal reaches only the owner, which
//! then stops its children in order. A second process (`sh`) waits for the end of a pipe from the
//! owner. When the owner is gone, it kills the group and removes the child's directory. A death
//! signal in the child itself would need `unsafe`, and would fire when the thread that started it
//! ends.

use std::io;
use std::path::Path;
use std::process::{Child as Process, Command, ExitStatus};
use std::time::{Duration, Instant};

/// Whether child processes can be started on this system. Windows has neither Unix process groups
/// nor `sh`.
pub const IS_SUPPORTED: bool = cfg!(unix);

#[derive(Debug, Clone, Copy)]
enum Signal {
    Stop,
    Continue,
    Terminate,
    Kill,
}

/// A child process. Dropping this value kills the child's whole process group.
#[derive(Debug)]
pub struct Child {
    process: Process,
    watchdog: Option<Process>,
}

impl Child {
    /// Starts the command in a new process group.
    ///
    /// # Errors
    /// If the command or its watchdog (`sh`) cannot be started.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        Self::spawn_with_watchdog(command, None)
    }

    /// Like [`Self::spawn`], but the watchdog also removes the child's directory if the owner is
    /// killed. After a normal stop, the owner must remove the directory itself.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::spawn`].
    pub fn spawn_in(command: &mut Command, directory: &Path) -> io::Result<Self> {
        Self::spawn_with_watchdog(command, Some(directory))
    }

    #[cfg(windows)]
    fn spawn_with_watchdog(_command: &mut Command, _directory: Option<&Path>) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    #[cfg(unix)]
    fn spawn_with_watchdog(command: &mut Command, directory: Option<&Path>) -> io::Result<Self> {
        use std::os::unix::process::CommandExt as _;
        use std::process::Stdio;

        let process = command.process_group(0).spawn()?;
        let mut child = Self {
            process,
            watchdog: None,
        };
        // Nothing is ever written to the watchdog's input, so `read` returns only when the owner is
        // gone. `$1` is the child's process group, and `$2` is its directory, if it has one.
        let watchdog = Command::new("sh")
            .args([
                "-c",
                r#"read -r _; kill -KILL "-$1"; [ -z "$2" ] || rm -rf -- "$2""#,
                "sh",
            ])
            .arg(child.process.id().to_string())
            .args(directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        child.watchdog = Some(watchdog);

        Ok(child)
    }

    /// The process id, which is also the id of its process group.
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Returns the underlying process, which gives access to its pipes.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// Returns the exit status, or `None` while the child is still running.
    ///
    /// # Errors
    /// If the operating system cannot report the status.
    pub fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        let status = self.process.try_wait()?;
        if status.is_some() {
            self.end_watchdog();
        }
        Ok(status)
    }

    pub(crate) async fn wait_for_exit(&mut self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        while matches!(self.exit_status(), Ok(None)) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Suspends the process group: sockets stay open, nothing answers.
    ///
    /// # Errors
    /// If the signal cannot be sent, for example because the group is gone.
    pub fn pause(&self) -> io::Result<()> {
        self.signal(Signal::Stop)
    }

    /// Resumes the process group after a pause.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::pause`].
    pub fn resume(&self) -> io::Result<()> {
        self.signal(Signal::Continue)
    }

    pub(crate) fn terminate(&self) -> io::Result<()> {
        self.signal(Signal::Terminate)
    }

    /// Kills the process group and waits until the child is gone.
    pub fn kill(&mut self) {
        // An error is ignored, because the process group may be gone already.
        let _ = self.signal(Signal::Kill);
        let _ = self.process.wait();
        self.end_watchdog();
    }

    #[cfg(unix)]
    fn signal(&self, signal: Signal) -> io::Result<()> {
        use rustix::process::{self, Pid, kill_process_group};

        let signal = match signal {
            Signal::Stop => process::Signal::STOP,
            Signal::Continue => process::Signal::CONT,
            Signal::Terminate => process::Signal::TERM,
            Signal::Kill => process::Signal::KILL,
        };
        kill_process_group(Pid::from_child(&self.process), signal).map_err(io::Error::from)
    }

    #[cfg(windows)]
    fn signal(&self, _signal: Signal) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Kills the watchdog. This must happen before another process can reuse the child's process
    /// id.
    fn end_watchdog(&mut self) {
        if let Some(mut watchdog) = self.watchdog.take() {
            let _ = watchdog.kill();
            let _ = watchdog.wait();
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if self.watchdog.is_some() || !matches!(self.process.try_wait(), Ok(Some(_))) {
            self.kill();
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::io::Read as _;
    use std::process::Stdio;

    use super::*;

    #[test]
    fn child_dies_when_its_watchdog_loses_the_owner() {
        let directory = tempfile::tempdir().unwrap();
        let mut child =
            Child::spawn_in(Command::new("sleep").arg("600"), directory.path()).unwrap();
        assert!(child.exit_status().unwrap().is_none());

        // Closing the watchdog's input simulates that the owner is killed.
        drop(child.watchdog.as_mut().unwrap().stdin.take());
        let status = child.process.wait().unwrap();
        child.watchdog.as_mut().unwrap().wait().unwrap();
        assert!(!status.success());
        assert!(child.exit_status().unwrap().is_some());
        assert!(!directory.path().exists());
    }

    #[test]
    fn kill_ends_the_whole_process_group() {
        let mut command = Command::new("sh");
        command
            .args(["-c", "sleep 600 & wait"])
            .stdout(Stdio::piped());

        let mut child = Child::spawn(&mut command).unwrap();
        let mut output = child.process().stdout.take().unwrap();
        child.kill();
        // The pipe ends when the last process that could write to it is gone.
        assert_eq!(output.read(&mut [0; 8]).unwrap(), 0);
    }
}
