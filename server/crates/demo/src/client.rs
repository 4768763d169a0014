//! A client of the demo, which connects again after each failure.
//!
//! These clients stand for the applications that the console observes, so they use
//! `zookeeper_client` directly.

use std::time::{Duration, UNIX_EPOCH};

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use zookeeper_client::{Acls, CreateMode, Error};

use crate::client_log::{ClientEvent, ClientLog};

const RECONNECT_PAUSE: Duration = Duration::from_secs(1);
/// The timeout is long enough for a session to survive a restart of ZooKeeper, and short enough for
/// it to expire soon after the demo is killed.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts the demo's clients.
#[derive(Debug)]
pub(crate) struct Clients {
    /// The connect string of each simulated host. The list is never empty.
    pub(crate) hosts: Vec<String>,
    pub(crate) log: ClientLog,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

/// A connected client.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) name: String,
    pub(crate) zookeeper: zookeeper_client::Client,
    log: ClientLog,
}

impl Clients {
    /// Runs a client on the next host until the demo stops. After an error it gets a new session
    /// and runs again.
    pub(crate) fn spawn<F>(
        &self,
        name: impl Into<String>,
        run: impl Fn(Client) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<(), Error>> + Send,
    {
        let connect = self.hosts[self.tasks.len() % self.hosts.len()].clone();
        let log = self.log.clone();
        let stop = self.stop.clone();

        let name = name.into();
        self.tasks.spawn(stop.run_until_cancelled_owned(async move {
            loop {
                let connector =
                    zookeeper_client::Client::connector().with_session_timeout(SESSION_TIMEOUT);
                if let Ok(zookeeper) = connector.connect(&connect).await
                    && let Err(error) = run(Client {
                        name: name.clone(),
                        zookeeper,
                        log: log.clone(),
                    })
                    .await
                {
                    tracing::debug!(client = name, %error, "restarting a client of the demo");
                }

                tokio::time::sleep(RECONNECT_PAUSE).await;
            }
        }));
    }
}

impl Client {
    /// Creates a directory and its parents.
    pub(crate) async fn create_directory(&self, path: &str) -> Result<(), Error> {
        self.zookeeper
            .mkdir(path, &CreateMode::Persistent.with_acls(Acls::anyone_all()))
            .await
    }

    pub(crate) async fn wait_until_deleted(&self, path: &str) -> Result<(), Error> {
        while let (Some(_), watcher) = self.zookeeper.check_and_watch_stat(path).await? {
            watcher.changed().await;
        }

        Ok(())
    }

    pub(crate) fn log_lock(&self, event: &str, lock: &str, node: Option<&str>) {
        self.record(event, Some(lock), None, node);
    }

    pub(crate) fn log_item(&self, event: &str, queue: &str, node: &str) {
        self.record(event, None, Some(queue), Some(node));
    }

    fn record(&self, event: &str, lock: Option<&str>, queue: Option<&str>, node: Option<&str>) {
        self.log.record(&ClientEvent {
            at_ms: UNIX_EPOCH
                .elapsed()
                .map_or(0, |time| time.as_millis() as i64),
            client: self.name.clone(),
            event: event.to_owned(),
            lock: lock.map(str::to_owned),
            queue: queue.map(str::to_owned),
            node: node.map(str::to_owned),
            session: format!("0x{:016x}", self.zookeeper.session_id().0),
        });
    }
}
