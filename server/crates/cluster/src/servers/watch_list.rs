//! Lists all watches of one server, with the addresses of its clients.

use std::time::Duration;

use zooscope_protocol::cluster::ensemble::WatchLimit;
use zooscope_protocol::tree::session::QueryError;

use super::identity::check_single_server;
use super::responses::{Socket, WatchedPaths};
use super::server::PolledServer;

/// The timeout for listing watches. A busy ZooKeeper 3.9.6 took up to 2.6 s to list 199,000
/// watches.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// A copy of a polled server, so that listing its watches does not delay the health checks.
#[derive(Debug, Clone)]
pub(crate) struct WatchSource {
    server: PolledServer,
    /// The number of watches in `mntr`.
    total: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct WatchList {
    pub(crate) paths: WatchedPaths,
    /// The number of watches that `mntr` reports, which includes the watches on children
    /// (`DataTree.getWatchCount`).
    pub(crate) total: Option<u64>,
    /// The server's connections. The list is empty if the server did not report them.
    pub(crate) sockets: Vec<Socket>,
}

impl WatchSource {
    pub(super) fn new(server: &PolledServer, total: Option<u64>) -> Self {
        let server = server.clone();
        Self { server, total }
    }

    /// Lists the server's watches and connections. `limit` only applies if the AdminServer is used.
    pub(crate) async fn list(mut self, limit: WatchLimit) -> Result<WatchList, QueryError> {
        // The sampler prefers four-letter words, so it may not have tried the AdminServer yet.
        drop(self.server.find_admin().await);
        check_single_server(&self.server).await?;
        self.server.timeout = LIST_TIMEOUT;

        Ok(WatchList {
            paths: self.server.all_watches(limit).await?,
            total: self.total,
            sockets: self.server.sockets().await.unwrap_or_default(),
        })
    }
}
