//! Real clients that use locks and queues, slowly enough for a person to follow.
//!
//! | path | what | by |
//! |---|---|---|
//! | `/app/locks/billing` | a mutex whose holder hangs, 19 waiters | zookeeper-client, Curator's names |
//! | `/app/locks/index` | a mutex with a new holder every second | zookeeper-client, Curator's names |
//! | `/app/locks/report` | a mutex with two waiters | zookeeper-client, `lock-` |
//! | `/app/locks/ledger` | a mutex with three waiters | zookeeper-client, `<host>-lock-` |
//! | `/app/locks/schema` | a mutex without waiters | zookeeper-client, Curator's names |
//! | `/app/locks/nightly` | a mutex that is free most of the time | zookeeper-client, Curator's names |
//! | `/app/election/scheduler` | a latch with three candidates | zookeeper-client, `latch-` |
//! | `/jobs/webhooks` | a fast queue with one item that always fails and comes back | Curator's format |
//! | `/jobs/imports` | a slow queue whose items are locked while they are processed | Curator's format |
//! | `/jobs/audit` | a queue whose backlog grows and drains | Curator's format |
//! | `/app/locks/inventory`, `/app/rw/catalog`, `/app/semaphores/uploads`, `/app/election/leader` | lock, read/write lock, semaphore with 2 leases, election | kazoo |
//! | `/jobs/mail`, `/jobs/thumbs` | a queue that grows, and a locking queue with an item that is never finished | kazoo |
//! | `/app/locks/account-a`, `/app/locks/account-b` | two sessions that deadlock for two minutes, every three minutes | kazoo |
//! | `/app/config` | the JSON settings of staging and production, with five differences | zookeeper-client |
//! | `/app/members` | the ephemeral members of two services | zookeeper-client |
//!
//! A fault that the user has fixed returns after five minutes. The fix of the growing queue is to delete its items.
//!
//! Every client has a session of its own, and writes its name as data if the library allows it.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::child::Child;
use crate::client::Clients;
use crate::client_log::ClientLog;
use crate::fault::FIX_DURATION;
use crate::{application, locks, queues};

const KAZOO_SCRIPT: &str = include_str!("kazoo_clients.py");
const KAZOO_STOP_TIMEOUT: Duration = Duration::from_secs(3);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct Options {
    /// ZooKeeper's connect string.
    pub connect: String,
    /// A Python that can import kazoo. Default: `python3`.
    pub python: Option<PathBuf>,
    /// Its `PYTHONPATH`. Default: that of this process.
    pub python_path: Option<PathBuf>,
    /// The time between two deadlocks, at least 18 seconds. Each lasts for two thirds of it.
    pub deadlock_period: Duration,
    pub client_log: ClientLog,
}

impl Options {
    pub fn new(connect: impl Into<String>, client_log: ClientLog) -> Self {
        let deadlock_period = Duration::from_secs(180);
        Self {
            connect: connect.into(),
            python: None,
            python_path: None,
            deadlock_period,
            client_log,
        }
    }
}

/// The running clients. Dropping it stops them; [`Workload::stop`] also waits until their sessions are closed.
#[derive(Debug)]
pub struct Workload {
    stop: CancellationToken,
    tasks: TaskTracker,
    /// One Python process runs all kazoo clients.
    kazoo: Result<Child, String>,
}

impl Workload {
    /// Runs without the kazoo clients if they cannot be started: see [`Self::missing_kazoo`].
    pub async fn start(options: Options) -> Self {
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let clients = Clients {
            connect: options.connect.clone(),
            log: options.client_log.clone(),
            stop: stop.clone(),
            tasks: tasks.clone(),
        };
        application::start(&clients);
        locks::start(&clients);
        queues::start(&clients);
        tasks.close();

        Self {
            stop,
            tasks,
            kazoo: start_kazoo(options).await,
        }
    }

    /// The error message if the kazoo clients did not start.
    pub fn missing_kazoo(&self) -> Option<&str> {
        self.kazoo.as_ref().err().map(String::as_str)
    }

    pub async fn stop(mut self) {
        self.stop.cancel();
        if let Ok(kazoo) = &mut self.kazoo {
            // The script closes its sessions when its standard input ends.
            drop(kazoo.process().stdin.take());
            kazoo.wait_for_exit(KAZOO_STOP_TIMEOUT).await;
            kazoo.kill();
        }

        if tokio::time::timeout(STOP_TIMEOUT, self.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                "some clients of the demo did not stop in time; their sessions will expire"
            );
        }
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// The error is a message for the user.
async fn start_kazoo(options: Options) -> Result<Child, String> {
    // The import check blocks.
    let spawned = tokio::task::spawn_blocking(move || spawn_kazoo(&options)).await;
    spawned.unwrap_or_else(|error| Err(error.to_string())).map_err(|reason| {
        format!(
            "The demo runs WITHOUT its kazoo clients (lock, read/write lock, semaphore, election, queues, deadlock): {reason}. To \
             install kazoo, run `pip install --target DIR kazoo` and set PYTHONPATH=DIR (`make demo` does both)."
        )
    })
}

fn spawn_kazoo(options: &Options) -> Result<Child, String> {
    let python = options
        .python
        .clone()
        .unwrap_or_else(|| PathBuf::from("python3"));

    let python_command = || {
        let mut command = Command::new(&python);
        command.envs(options.python_path.iter().map(|path| ("PYTHONPATH", path)));
        command
    };

    let mut probe = python_command();
    probe
        .args(["-c", "import kazoo"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());

    match probe.status() {
        Ok(status) if status.success() => {}
        Ok(_) => return Err(format!("{} cannot import kazoo", python.display())),
        Err(error) => return Err(format!("{} cannot be started: {error}", python.display())),
    }

    let log = options
        .client_log
        .to_stdio()
        .map_err(|error| error.to_string())?;
    let mut command = python_command();
    command
        .args([
            "-u",
            "-c",
            KAZOO_SCRIPT,
            &options.connect,
            &options.deadlock_period.as_secs().to_string(),
            &FIX_DURATION.as_secs().to_string(),
        ])
        .stdin(Stdio::piped())
        .stdout(log);

    Child::spawn(&mut command).map_err(|error| error.to_string())
}
