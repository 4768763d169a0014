//! Real clients that use locks and queues, slowly enough for a person to follow.
//!
//! | path | what | by |
//! |---|---|---|
//! | `/app/locks/billing` | a mutex of eight workers, one of which hangs after 25 seconds | zookeeper-client, Curator's names |
//! | `/app/locks/invoices` | a mutex of twelve workers, one of which is slow after a minute, for five of every ten | zookeeper-client, Curator's names |
//! | `/locks/order-*` | a family of mutexes in containers, with one hot key | zookeeper-client, Curator's names |
//! | `/app/locks/index` | a mutex with a new holder every second | zookeeper-client, Curator's names |
//! | `/app/locks/report` | a mutex with long holds | zookeeper-client, `lock-` |
//! | `/app/locks/ledger` | a mutex with a waiter or two | zookeeper-client, `<host>-lock-` |
//! | `/app/locks/schema` | a mutex without waiters | zookeeper-client, Curator's names |
//! | `/app/locks/nightly` | a mutex that is free most of the time | zookeeper-client, Curator's names |
//! | `/app/election/scheduler` | a latch with three candidates | zookeeper-client, `latch-` |
//! | `/jobs/webhooks` | a fast queue; 70 seconds after the hang it gets an item that always fails and comes back | Curator's format |
//! | `/jobs/imports` | a slow queue whose items are locked while they are processed | Curator's format |
//! | `/jobs/audit` | a queue whose backlog grows and drains | Curator's format |
//! | `/jobs/emails` | a queue with five consumers, three of which leave after a minute, for three of every ten | Curator's format |
//! | `/jobs/exports` | a queue of four tenants, one of which floods it after 90 seconds, for three of every ten minutes | Curator's format |
//! | `/app/locks/inventory`, `/app/rw/catalog`, `/app/semaphores/uploads`, `/app/election/leader` | lock, read/write lock, semaphore with 2 leases, election | kazoo |
//! | `/jobs/mail` | a queue that grows | kazoo |
//! | `/jobs/thumbs` | a locking queue with three consumers; 45 seconds after the hang one of them hangs too, and items pile up | kazoo |
//! | `/app/locks/account-a`, `/app/locks/account-b` | two sessions that deadlock two minutes after the hang, and then for two of every three minutes | kazoo |
//! | `/app/config` | the JSON settings of staging and production, with five differences | zookeeper-client |
//! | `/app/members` | the ephemeral members of two services | zookeeper-client |
//! | `/kafka` | stand-ins for three Kafka brokers, with a controller and three topics; no Kafka runs | zookeeper-client, Kafka's format |
//!
//! A fault that the user has fixed returns after five minutes. The fix of the growing queue is to
//! delete its items.
//!
//! Every client has a session of its own, and writes its name as data if the library allows it. On
//! Linux, the clients of a local ZooKeeper connect from five loopback addresses.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::child::{self, Child};
use crate::client::Clients;
use crate::client_log::ClientLog;
use crate::fault::FIX_DURATION;
use crate::story::{Chapter, Observer, Pace, Story};
use crate::{application, backlogs, billing, hosts, invoices, kafka, locks, queues};

const KAZOO_SCRIPT: &str = include_str!("kazoo_clients.py");
const KAZOO_STOP_TIMEOUT: Duration = Duration::from_secs(3);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct Options {
    /// ZooKeeper's connect string.
    pub connect: String,
    /// A Python that can import kazoo. Default: `python3`.
    pub python: Option<PathBuf>,
    /// The `PYTHONPATH` for the kazoo clients. By default, they inherit it from this process.
    pub python_path: Option<PathBuf>,
    /// The time from one deadlock to the next, at least 18 seconds. Each deadlock lasts for two
    /// thirds of this period.
    pub deadlock_period: Duration,
    pub client_log: ClientLog,
    pub pace: Pace,
    /// The start of the program, from which the delay of the billing worker's hang is counted. The
    /// default is the time at which the options were created.
    pub started: Instant,
    /// The console that watches the clients. The billing worker hangs only after this console has
    /// seen enough holds or, without a console, after the clients have finished that many holds.
    pub observer: Option<Arc<dyn Observer>>,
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
            pace: Pace::Story,
            started: Instant::now(),
            observer: None,
        }
    }
}

/// The running clients. Dropping it stops them; [`Workload::stop`] also waits until their sessions
/// are closed.
#[derive(Debug)]
pub struct Workload {
    stop: CancellationToken,
    tasks: TaskTracker,
    /// One Python process runs all kazoo clients.
    kazoo: Result<Child, String>,
}

impl Workload {
    /// Starts all clients. If the kazoo clients cannot be started, the others run without them: see
    /// [`Self::missing_kazoo`].
    pub async fn start(options: Options) -> Self {
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let story = Story::new(options.pace, options.started, options.observer.clone());
        let clients = Clients {
            hosts: hosts::start(&options.connect, &stop).await,
            log: options.client_log.clone(),
            stop: stop.clone(),
            tasks: tasks.clone(),
        };

        billing::start(&clients, &story);
        application::start(&clients);
        invoices::start(&clients);
        locks::start(&clients);
        queues::start(&clients, &story);
        kafka::start(&clients);
        backlogs::start(&clients);

        let mut kazoo = start_kazoo(options, clients.hosts).await;
        if let Ok(kazoo) = &mut kazoo
            && let Some(input) = kazoo.process().stdin.take()
        {
            let directing = direct_kazoo(input, story);
            tasks.spawn(stop.clone().run_until_cancelled_owned(directing));
        }
        tasks.close();

        Self { stop, tasks, kazoo }
    }

    /// The error message if the kazoo clients did not start.
    pub fn missing_kazoo(&self) -> Option<&str> {
        self.kazoo.as_ref().err().map(String::as_str)
    }

    pub async fn stop(mut self) {
        self.stop.cancel();
        if let Ok(kazoo) = &mut self.kazoo {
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

/// Tells the Python script when to begin each of its faults. Dropping this future closes the
/// script's input, and the script then closes its sessions.
async fn direct_kazoo(input: ChildStdin, story: Story) {
    tokio::join!(
        begin_fault(&input, &story, Chapter::HungConsumer, "hang"),
        begin_fault(&input, &story, Chapter::Deadlock, "deadlock"),
    );

    std::future::pending::<()>().await;
}

async fn begin_fault(mut input: &ChildStdin, story: &Story, chapter: Chapter, command: &str) {
    story.wait_for(chapter).await;
    if let Err(error) = writeln!(input, "{command}") {
        tracing::warn!(%error, "the kazoo clients of the demo have stopped");
    }
}

/// Starts the Python process with the kazoo clients. The error is a message for the user.
async fn start_kazoo(options: Options, hosts: Vec<String>) -> Result<Child, String> {
    if !child::IS_SUPPORTED {
        return Err(
            "The kazoo clients need Linux or macOS, so only the other clients run.".to_owned(),
        );
    }

    // The check that Python can import kazoo blocks, so it runs on another thread.
    let spawned = tokio::task::spawn_blocking(move || spawn_kazoo(&options, &hosts)).await;
    spawned.unwrap_or_else(|error| Err(error.to_string())).map_err(|reason| {
        format!(
            "The demo runs WITHOUT its kazoo clients (lock, read/write lock, semaphore, election, queues, deadlock): {reason}. To \
             install kazoo, run `pip install --target DIR kazoo` and set PYTHONPATH=DIR (`make demo` does both)."
        )
    })
}

/// Makes the script ignore modules in the current folder. With `-c`, Python looks there first, and
/// another user may have left a module there. The flag `-P` would do the same, but needs Python
/// 3.11.
fn without_current_folder(script: &str) -> String {
    format!("import sys; sys.path = [folder for folder in sys.path if folder]\n{script}")
}

fn spawn_kazoo(options: &Options, hosts: &[String]) -> Result<Child, String> {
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
        .args(["-c", &without_current_folder("import kazoo")])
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
            &without_current_folder(KAZOO_SCRIPT),
            &hosts.join(" "),
            &options.deadlock_period.as_secs().to_string(),
            &FIX_DURATION.as_secs().to_string(),
        ])
        .stdin(Stdio::piped())
        .stdout(log);

    Child::spawn(&mut command).map_err(|error| error.to_string())
}
