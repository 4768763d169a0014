//! The kazoo clients of the demo. One Python process runs all of them, each with a session of its own.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::child::Child;
use crate::workload::Options;

const SCRIPT: &str = include_str!("kazoo_clients.py");
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(crate) struct KazooClients {
    child: Child,
}

impl KazooClients {
    /// The error is a message for the user.
    pub(crate) async fn start(options: &Options) -> Result<Self, String> {
        let options = options.clone();
        // The import check blocks.
        let spawned = tokio::task::spawn_blocking(move || Self::spawn(&options)).await;
        spawned.unwrap_or_else(|error| Err(error.to_string())).map_err(|reason| {
            format!(
                "The demo runs WITHOUT its kazoo clients (lock, read/write lock, semaphore, election, queues, deadlock): {reason}. To \
                 install kazoo, run `pip install --target DIR kazoo` and set PYTHONPATH=DIR (`make demo` does both)."
            )
        })
    }

    fn spawn(options: &Options) -> Result<Self, String> {
        let python = options.python.clone().unwrap_or_else(|| PathBuf::from("python3"));
        let mut probe = Command::new(&python);
        probe.args(["-c", "import kazoo"]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        match probe.status() {
            Ok(status) if status.success() => {}
            Ok(_) => return Err(format!("{} cannot import kazoo", python.display())),
            Err(error) => return Err(format!("{} cannot be started: {error}", python.display())),
        }
        let log = options.client_log.to_stdio().map_err(|error| error.to_string())?;
        let mut command = Command::new(&python);
        command
            .args(["-u", "-c", SCRIPT, &options.connect, &options.deadlock_period.as_secs().to_string()])
            .stdin(Stdio::piped())
            .stdout(log);
        let child = Child::spawn(&mut command).map_err(|error| error.to_string())?;
        Ok(Self { child })
    }

    /// Closes the standard input, which ends the sessions, and kills the process if it does not exit in time.
    pub(crate) async fn stop(&mut self) {
        drop(self.child.process().stdin.take());
        self.child.wait_for_exit(STOP_TIMEOUT).await;
        self.child.kill();
    }
}
