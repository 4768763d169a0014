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

/// The servers in about 360 columns of time. Columns are two seconds wide in short ranges of the last hour, otherwise multiples of ten
/// seconds, and after two days of five minutes.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoadHistory {
    /// The start of the first column.
    pub from: Timestamp,
    pub column_ms: u64,
    /// For each column, whether the console was running.
    pub is_recorded: Vec<bool>,
    /// Sorted by server. A series without any value is left out.
    pub series: Vec<LoadSeries>,
    /// The oldest first.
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

/// The clients of all servers, also those outside the chroot and without ephemeral znodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientHosts {
    /// When the oldest of the lists of connections was made. `None` if no server has given one.
    pub at: Option<Timestamp>,
    /// The number of hosts, regardless of the limit.
    pub total: u32,
    /// The connections of all these hosts.
    pub connections: u64,
    /// Those at their limit first, then in the requested order.
    pub hosts: Vec<ClientHost>,
    /// The servers whose clients are not included.
    pub missing: Vec<MissingServer>,
    /// The last count. Watches are counted only on request, and the result is kept for ten minutes.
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
    /// The names of up to three of its clients, mere addresses last. Only a client with an ephemeral znode can have one.
    pub names: Vec<String>,
    /// The titles of up to three applications in which its clients have ephemeral znodes, the known ones first.
    pub applications: Vec<String>,
    /// To all servers together, including those that have no session.
    pub connections: u64,
    pub sessions: u64,
    /// Includes pings, but not the connections that closed between two lists. `None` before the second list.
    pub requests_per_second: Option<u64>,
    /// Its part of the last count of watches.
    pub watches: Option<u64>,
    /// The server at whose limit it is, or else the one to which it has the most connections.
    pub busiest_server: String,
    /// Its connections to that server.
    pub server_connections: u64,
    /// That server's `maxClientCnxns`. `None` if there is no limit, or `conf` is not allowed.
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

    /// Keeps the first `limit` hosts in this order.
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
    /// Whether [`Self::busiest_server`] refuses its next connection.
    pub fn is_at_limit(&self) -> bool {
        self.limit
            .is_some_and(|limit| self.server_connections >= limit)
    }
}
