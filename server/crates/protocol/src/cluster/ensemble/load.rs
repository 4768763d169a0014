//! The load of the servers: its recorded past, and the hosts that cause it.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::watches::{MissingServer, WatchCount};
use super::{EnsembleMark, EnsembleServer};
use crate::Timestamp;
use crate::access::redact::already_restricted;

/// A recorded field of [`EnsembleServer`].
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Metric {
    LatencyUs,
    LifetimeLatencyUs,
    FsyncUs,
    RequestsPerSecond,
    Connections,
    Watches,
    Znodes,
    DiskBytes,
    LagMs,
    Outstanding,
}

/// The load of the servers over time, in about 360 columns. In short ranges within the last hour, a
/// column is two seconds wide. Otherwise its width is a multiple of ten seconds, or of five minutes
/// for data older than two days.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoadHistory {
    /// The start of the first column.
    pub from: Timestamp,
    pub column_ms: u64,
    /// For each column, whether the console was running.
    pub is_recorded: Vec<bool>,
    /// The series, sorted by server. A series without any value is left out.
    pub series: Vec<LoadSeries>,
    /// The elections, outages and slow periods in the range, the oldest first.
    pub marks: Vec<EnsembleMark>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoadSeries {
    pub server: String,
    pub metric: Metric,
    /// The highest value in each column, `null` if the server reported none.
    pub values: Vec<Option<f64>>,
}

/// The client hosts of all servers, including clients outside the chroot and clients without
/// ephemeral znodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientHosts {
    /// When the oldest of the servers' connection lists was fetched. `None` if no server has
    /// returned a list.
    pub at: Option<Timestamp>,
    /// The number of hosts, regardless of the limit.
    pub total: u32,
    /// The connections of all these hosts.
    pub connections: u64,
    /// The hosts in the requested order, except that hosts at their connection limit come first.
    pub hosts: Vec<ClientHost>,
    /// The servers whose clients are not included.
    pub missing: Vec<MissingServer>,
    /// The last count of watches. Watches are counted only on request, and the result is kept for
    /// ten minutes.
    pub watches: Option<WatchCount>,
    /// Whether a count is still running.
    pub is_counting_watches: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientHost {
    /// The IP address that the servers see. Behind NAT or a proxy, it stands for several machines.
    pub host: String,
    pub has_console: bool,
    /// The names of up to three clients on the host. Names that are only addresses come last. Only
    /// a client with an ephemeral znode can have a name.
    pub names: Vec<String>,
    /// The titles of up to three applications in which its clients have ephemeral znodes, the known
    /// ones first.
    pub applications: Vec<String>,
    /// The host's connections to all servers, including connections without a session.
    pub connections: u64,
    pub sessions: u64,
    /// The host's request rate, including pings. Connections that closed between two polls are not
    /// counted. `None` until the second poll.
    pub requests_per_second: Option<u64>,
    /// The number of the host's watches in the last count.
    pub watches: Option<u64>,
    /// The server on which the host has reached the connection limit, or else the server to which
    /// it has the most connections.
    pub busiest_server: String,
    /// The number of the host's connections to `busiest_server`.
    pub server_connections: u64,
    /// The `maxClientCnxns` of `busiest_server`. `None` if there is no limit, or `conf` is not
    /// allowed.
    pub limit: Option<u64>,
}

/// The figure by which hosts are sorted, the highest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HostSort {
    #[default]
    Connections,
    Requests,
    Watches,
}

already_restricted!(LoadHistory, ClientHosts);

impl Metric {
    pub const ALL: [Self; 10] = [
        Self::LatencyUs,
        Self::LifetimeLatencyUs,
        Self::FsyncUs,
        Self::RequestsPerSecond,
        Self::Connections,
        Self::Watches,
        Self::Znodes,
        Self::DiskBytes,
        Self::LagMs,
        Self::Outstanding,
    ];

    pub fn field(self, server: &mut EnsembleServer) -> &mut Option<u64> {
        match self {
            Self::LatencyUs => &mut server.latency_us,
            Self::LifetimeLatencyUs => &mut server.lifetime_latency_us,
            Self::FsyncUs => &mut server.fsync_us,
            Self::RequestsPerSecond => &mut server.requests_per_second,
            Self::Connections => &mut server.connections,
            Self::Watches => &mut server.watches,
            Self::Znodes => &mut server.znodes,
            Self::DiskBytes => &mut server.disk_bytes,
            Self::LagMs => &mut server.lag_ms,
            Self::Outstanding => &mut server.outstanding,
        }
    }
}

impl ClientHosts {
    /// The line for `zoo.cfg`, if a server has refused a query.
    pub fn whitelist(&self) -> Option<&'static str> {
        MissingServer::whitelist(&self.missing)
    }

    /// Sorts the hosts and keeps the first `limit`.
    pub fn top(mut self, sort: HostSort, limit: usize) -> Self {
        self.hosts.sort_by_key(|host| {
            let figure = match sort {
                HostSort::Connections => None,
                HostSort::Requests => host.requests_per_second,
                HostSort::Watches => host.watches,
            };
            Reverse((host.is_at_limit(), figure, host.connections))
        });

        self.hosts.truncate(limit);
        self
    }
}

impl ClientHost {
    /// Returns whether [`Self::busiest_server`] would refuse another connection from this host.
    pub fn is_at_limit(&self) -> bool {
        self.limit
            .is_some_and(|limit| self.server_connections >= limit)
    }
}
