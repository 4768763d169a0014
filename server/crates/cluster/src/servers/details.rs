//! The less frequent queries of the sampler: a server's settings, the sizes of its files, and its
//! clients by host. Each query runs only when it is due.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use zooscope_host::clock::ClockReading;
use zooscope_protocol::SessionId;
use zooscope_protocol::tree::session::QueryError;

use super::responses::{ServerSettings, Socket};
use super::server::PolledServer;
use super::statistics::Statistics;

/// Settings are rarely queried, because they only change through JMX, or with a restart, which
/// resets all details anyway.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(600);
const RETRY_INTERVAL: Duration = Duration::from_secs(9);
/// The interval for listing connections while a page shows the client hosts, or while the server
/// refuses connections.
const HOSTS_INTERVAL: Duration = Duration::from_secs(5);
/// The interval for listing connections while the server has so many that one host could be at its
/// connection limit.
const LIMIT_INTERVAL: Duration = Duration::from_secs(19);
/// Above this number of connections, [`HOSTS_INTERVAL`] and [`LIMIT_INTERVAL`] grow in proportion.
const CHEAP_CONNECTIONS: u64 = 2_000;

/// The details that the current round needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DetailsRequest {
    pub(crate) now: ClockReading,
    pub(crate) hosts: bool,
    pub(crate) disk_interval: Duration,
}

/// The last answer to a query, with its time.
#[derive(Debug, Clone)]
pub(crate) struct Polled<T>(pub(crate) Option<(ClockReading, Result<T, QueryError>)>);

#[derive(Debug, Clone, Default)]
pub(crate) struct Details {
    pub(crate) settings: Polled<ServerSettings>,
    pub(crate) disk_bytes: Polled<u64>,
    /// The clients by host. They are only queried while they are needed.
    pub(crate) hosts: Polled<Arc<BTreeMap<String, HostLoad>>>,
}

/// The clients of one host on one server.
#[derive(Debug, Clone, Default)]
pub(crate) struct HostLoad {
    pub(crate) connections: u64,
    pub(crate) sessions: Vec<SessionId>,
    pub(crate) requests_per_second: Option<f64>,
    pub(crate) has_console: bool,
}

#[derive(Debug, Default)]
pub(super) struct DetailsPoller {
    pub(super) details: Details,
    /// The connections from which `details.hosts` was computed, keyed by client address.
    sockets: BTreeMap<String, Socket>,
    refused_connections: Option<u64>,
    /// Whether snapshots and logs share one folder. This is remembered once seen, because the
    /// server measures that folder twice, and the two sizes can differ if it grows in between.
    has_one_folder: bool,
}

impl<T> Default for Polled<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Polled<T> {
    pub(crate) fn value(&self) -> Option<&T> {
        self.0.as_ref()?.1.as_ref().ok()
    }

    pub(crate) fn error(&self) -> Option<QueryError> {
        self.0.as_ref()?.1.as_ref().err().copied()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.error().is_some_and(QueryError::is_too_costly)
    }

    /// Returns the time of the last query, or `None` if there was none or it failed.
    pub(crate) fn answered_at(&self) -> Option<ClockReading> {
        let (at, answer) = self.0.as_ref()?;
        answer.is_ok().then_some(*at)
    }

    /// Returns whether the query is due, or should be retried after a temporary failure. A refusal
    /// is retried too: the four-letter word is not sent again so soon, but the AdminServer may have
    /// become available.
    fn is_due_or_failed(&self, interval: Duration, now: ClockReading) -> bool {
        let may_pass = matches!(
            self.error(),
            Some(
                QueryError::Timeout
                    | QueryError::Paused
                    | QueryError::NotServing
                    | QueryError::NotAllowed
            )
        );
        self.is_due(interval, now) || may_pass && self.is_due(RETRY_INTERVAL, now)
    }

    fn is_due(&self, interval: Duration, now: ClockReading) -> bool {
        self.0
            .as_ref()
            .is_none_or(|(at, _)| now.instant.duration_since(at.instant) >= interval)
    }
}

impl Details {
    pub(crate) fn host_limit(&self) -> Option<u64> {
        self.settings.value()?.host_limit
    }

    /// The host with the most connections, and their number.
    pub(crate) fn busiest_host(&self) -> Option<(&str, u64)> {
        let hosts = self.hosts.value()?.iter();
        let counts = hosts.map(|(host, load)| (host.as_str(), load.connections));
        counts.max_by_key(|(_, connections)| *connections)
    }

    /// Returns the host that has reached the server's limit of connections per host, together with
    /// that limit.
    pub(crate) fn host_at_limit(&self) -> Option<(&str, u64)> {
        let limit = self.host_limit()?;
        let (host, connections) = self.busiest_host()?;
        (connections >= limit).then_some((host, limit))
    }

    pub(crate) fn needs_whitelist(&self) -> bool {
        [self.settings.error(), self.disk_bytes.error()].contains(&Some(QueryError::NotAllowed))
    }
}

impl DetailsPoller {
    pub(super) async fn poll(
        &mut self,
        server: &mut PolledServer,
        statistics: &Statistics,
        request: DetailsRequest,
        own: Option<SessionId>,
    ) {
        let now = request.now;

        if self
            .details
            .settings
            .is_due_or_failed(SETTINGS_INTERVAL, now)
        {
            self.details.settings.0 = Some((now, server.settings().await));
        }

        if self
            .details
            .disk_bytes
            .is_due_or_failed(request.disk_interval, now)
        {
            self.details.disk_bytes.0 = Some((now, self.disk_bytes(server, statistics).await));
        }

        match self.hosts_interval(statistics, request) {
            Some(interval) if self.details.hosts.is_due(interval, now) => {
                let hosts = server
                    .sockets()
                    .await
                    .map(|sockets| self.by_host(sockets, now, own));
                self.details.hosts.0 = Some((now, hosts.map(Arc::new)));
            }
            None if self.details.hosts.is_due(HOSTS_INTERVAL, now) => {
                self.details.hosts = Polled::default();
                self.sockets.clear();
            }
            _ => {}
        }
        self.refused_connections = statistics.refused_connections;
    }

    async fn disk_bytes(
        &mut self,
        server: &mut PolledServer,
        statistics: &Statistics,
    ) -> Result<u64, QueryError> {
        // ZooKeeper 3.4 would log the unknown word as a broken request.
        if statistics
            .version
            .as_ref()
            .is_some_and(|version| version.starts_with("3.4."))
        {
            return Err(QueryError::InvalidAnswer);
        }

        let sizes = server.folder_sizes().await?;
        self.has_one_folder |= sizes.datadir_size == sizes.logdir_size;

        let logs = if self.has_one_folder {
            0
        } else {
            sizes.logdir_size
        };
        Ok(sizes.datadir_size.saturating_add(logs))
    }

    /// Returns how often the connections should be listed, or `None` if the list is not needed.
    fn hosts_interval(&self, statistics: &Statistics, request: DetailsRequest) -> Option<Duration> {
        let connections = statistics.connections.unwrap_or_default();
        let is_refusing = self
            .refused_connections
            .is_some_and(|earlier| statistics.refused_connections > Some(earlier));

        let interval = if request.hosts || is_refusing || self.details.host_at_limit().is_some() {
            HOSTS_INTERVAL
        } else if connections >= self.details.host_limit()? {
            LIMIT_INTERVAL
        } else {
            return None;
        };

        let factor = connections.div_ceil(CHEAP_CONNECTIONS).clamp(1, 100);
        Some(interval * factor as u32)
    }

    fn by_host(
        &mut self,
        sockets: Vec<Socket>,
        now: ClockReading,
        own: Option<SessionId>,
    ) -> BTreeMap<String, HostLoad> {
        let earlier = std::mem::take(&mut self.sockets);
        let period = self
            .details
            .hosts
            .answered_at()
            .map(|at| now.instant.duration_since(at.instant));

        let mut hosts: BTreeMap<String, HostLoad> = BTreeMap::new();
        for socket in sockets.into_iter().filter(|socket| !socket.is_query()) {
            let load = hosts.entry(socket.host().to_owned()).or_default();
            load.connections += 1;
            load.sessions.extend(socket.session);
            load.has_console |= own.is_some() && socket.session == own;

            if let Some(period) = period {
                // `received` is the connection's total of requests. If that total has fallen, a new
                // connection has reused the address, and all its requests count.
                let known = earlier
                    .get(&socket.client)
                    .map_or(0, |known| known.received);
                let requests = socket
                    .received
                    .checked_sub(known)
                    .unwrap_or(socket.received);
                *load.requests_per_second.get_or_insert(0.0) +=
                    requests as f64 / period.as_secs_f64();
            }
            self.sockets.insert(socket.client.clone(), socket);
        }
        hosts
    }
}
