//! The health of a cluster's ZooKeeper servers. Each `None` means that the value is unknown.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::cluster::memory::MemoryUse;
use crate::{Finding, Timestamp};

mod checks;
mod load;
mod queries;
mod quorum;
mod watches;

pub use checks::{CheckGap, CheckResult, HealthCheck};
pub use load::{ClientHost, ClientHosts, HostSort, LoadHistory, LoadSeries, Metric};
pub use queries::{PauseCause, PausedQuery, StatusQuery};
pub use quorum::QuorumRule;
pub use watches::{
    MissingServer, UnknownWatches, WatchCount, WatchLimit, WatchedDirectory, WatchingSession,
};

/// Answer to `GET /clusters/C/ensemble`. The servers are queried every two seconds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Ensemble {
    /// When the servers were last queried. `None` before the first answers.
    pub at: Option<Timestamp>,
    pub health: EnsembleHealth,
    /// The number of voting members in `/zookeeper/config`. 1 for a standalone server.
    pub voters: Option<u32>,
    pub count: ServerCount,
    /// The servers, each listed once. They are sorted by id if the members are known, and otherwise
    /// follow the connect string.
    pub servers: Vec<EnsembleServer>,
    /// The findings about the ensemble, the most severe first.
    pub findings: Vec<Finding>,
    /// The evidence for `health`, with everything that could not be checked.
    pub checks: Vec<HealthCheck>,
    /// The line for `zoo.cfg` that allows the missing values and checks. `None` if no server
    /// refuses a query.
    pub whitelist: Option<String>,
    /// The paused queries by address. An address is the name of a server or of a load balancer.
    pub paused: BTreeMap<String, Vec<PausedQuery>>,
    pub console: ConsoleLoad,
}

/// The number of members in each state. The first three numbers add up to the number of members, or
/// of addresses if the members are unknown.
///
/// These counts can be more informative than the roles of the servers: behind a load balancer, the
/// console may know how many servers are serving, but not which.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerCount {
    pub serving: u32,
    pub out: u32,
    /// The number of members that were not seen in the last few seconds. They may or may not be
    /// serving.
    pub unknown: u32,
    /// How many more servers can fail in the worst case without losing the quorum, given the groups
    /// and weights in `/zookeeper/config`. `None` without a quorum, for a standalone server, and if
    /// the answer depends on unknown servers.
    pub tolerated_losses: Option<u32>,
}

/// The state of an ensemble in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum EnsembleHealth {
    /// The console cannot query any server.
    #[default]
    Unknown,
    /// Every member serves and answers the console, and no check has failed. Some checks may not be
    /// possible.
    Healthy,
    /// Nothing is wrong with the servers that the console can query, but there are or may be
    /// others.
    PartlyKnown,
    /// A check has failed.
    Degraded,
    /// There is no leader, no server answers, or the console cannot open a session.
    Down,
}

/// One ZooKeeper server, which may be reachable at several addresses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EnsembleServer {
    /// `HOST:PORT`, or `server.ID` if the client address is unknown.
    pub name: String,
    /// Other addresses of the connect string that lead to it.
    pub aliases: Vec<String>,
    /// The server's `myid`.
    pub id: Option<u64>,
    pub role: ServerRole,
    /// Why its role or its values are unknown.
    pub blind_spot: Option<BlindSpot>,
    /// Whether the console's session is on this server.
    pub has_console: bool,
    /// How far the server lags behind the leader: the age of the oldest transaction that it lacks.
    /// The value can be up to two seconds too low. `None` for the leader itself.
    pub lag_ms: Option<u64>,
    /// The mean latency of requests since the previous query, in microseconds. `None` also if there
    /// was no request. Needs `mntr`.
    pub latency_us: Option<u64>,
    /// The mean latency since the server started, in microseconds.
    pub lifetime_latency_us: Option<u64>,
    /// The mean time to sync the transaction log since the previous query, in microseconds. Needs
    /// `mntr` and ZooKeeper 3.6.
    pub fsync_us: Option<u64>,
    /// The number of requests that the server has received and not yet answered.
    pub outstanding: Option<u64>,
    /// The requests of its clients since the previous query, including pings.
    pub requests_per_second: Option<u64>,
    pub connections: Option<u64>,
    /// The number of watches on the server. Needs `mntr`.
    pub watches: Option<u64>,
    /// Counts all znodes, including those outside the chroot. `None` if the user may not see all of
    /// them.
    pub znodes: Option<u64>,
    /// The number of open file descriptors. Needs `mntr`.
    pub open_files: Option<u64>,
    /// The limit of open file descriptors. Needs `mntr`.
    pub max_files: Option<u64>,
    /// The ZooKeeper version, such as `3.9.5`.
    pub version: Option<String>,
    /// The time since its start or the last election, which ZooKeeper calls its uptime. Needs
    /// `mntr` and ZooKeeper 3.6.
    pub serving_ms: Option<u64>,
    /// The total length of the server's snapshots and logs, measured up to a minute ago. The actual
    /// disk usage can be much lower, because ZooKeeper extends each log by 64 MiB at a time as a
    /// sparse file. Needs `dirs`.
    pub disk_bytes: Option<u64>,
    pub disk_low: Option<DiskLow>,
}

/// The size of a server's files after the last purge that the console has seen, or else when the
/// console began to watch the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskLow {
    pub at: Timestamp,
    pub bytes: u64,
    pub is_purge: bool,
}

/// The role of a server, as it reports it or as other evidence shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServerRole {
    Leader,
    Follower,
    Observer,
    Standalone,
    /// The console cannot query the server, but its own session or the answers of other servers
    /// prove that the server is serving.
    Serving,
    /// The server has no quorum, and serves old data to read-only clients.
    ReadOnly,
    /// The server is running, but is not part of a quorum.
    NotServing,
    NoAnswer,
    /// The server is in the connect string, but not in `/zookeeper/config`. It counts neither as
    /// serving nor as down.
    Removed,
    /// The console cannot query the server, which may still be healthy.
    #[default]
    Unknown,
}

/// Why the console knows less about a server than usual.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BlindSpot {
    /// The console knows no client address of the server that is both allowed and reachable.
    NoAddress,
    /// The server's address comes from `/zookeeper/config`, and nothing has ever answered there.
    NeverReached,
    /// Four-letter words are turned off, and its AdminServer is not available.
    NoInterface,
    /// The server gives no valid answer to `srvr`, although it serves the console's session or
    /// something answers at its address.
    NoStatistics,
    /// The server's only address also leads to other servers, so successive answers cannot be
    /// compared.
    LoadBalanced,
    /// The server is a leader with `leaderServes=no`, which answers no queries.
    TakesNoClients,
    /// The server reports that it is not serving, but it may be a leader with `leaderServes=no`.
    MayLead,
    /// `/zookeeper/config` has no member at this address.
    NotListed,
    /// The cluster's SOCKS proxy is down, or refuses the console.
    ProxyFailed,
    /// Something answers at the server's address, but a certificate was refused, or the port does
    /// not speak TLS.
    TlsFailed,
}

/// The load that the console itself causes. It is not recorded, so all values are unknown for past
/// moments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleLoad {
    /// The requests of the mirror's session since the previous query.
    pub requests_per_second: Option<u64>,
    /// The console's share of all requests that its server has received, in percent.
    pub percent_of_server: Option<u64>,
    /// The rate of four-letter words and AdminServer commands that the console sends to all servers
    /// to collect this information.
    pub queries_per_minute: Option<u64>,
    /// The console's network traffic. `None` in the first seconds, and if the user may not see all
    /// znodes.
    pub traffic: Option<ConsoleTraffic>,
    /// The console's memory use. `None` if the user may not see all znodes.
    pub memory: Option<MemoryUse>,
}

/// The console's traffic with all servers of a cluster: sessions, events, four-letter words and the
/// AdminServer, without the overhead of TLS and TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleTraffic {
    /// The incoming traffic, averaged over the last minute.
    pub received_bytes_per_second: u64,
    /// The outgoing traffic, averaged over the last minute.
    pub sent_bytes_per_second: u64,
    /// The bytes received during `counted_ms`, including the first scan.
    pub received_bytes: u64,
    /// The time since the console started this cluster.
    pub counted_ms: u64,
}

/// One figure of the console's own load, formatted for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CostFigure {
    pub name: &'static str,
    /// The formatted value. `None` if it is unknown.
    pub value: Option<String>,
    /// Short lines without a full stop.
    pub notes: Vec<String>,
}

/// An election, an outage or a slow period, for the time axis of a chart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EnsembleMark {
    pub kind: MarkKind,
    /// The start of the period, accurate to about two seconds.
    pub since: Timestamp,
    /// The end of the period, or the time of the last query if the period continues.
    pub until: Timestamp,
    /// The new leader, or the server that was out.
    pub server: Option<String>,
}

/// The event that an [`EnsembleMark`] stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// A new epoch began. All clients had to reconnect.
    Election,
    /// A new epoch began because the counter in the zxid had run out. All clients had to reconnect.
    ZxidElection,
    /// There was no leader, no server answered, or the console could not open a session.
    Outage,
    /// One server did not serve. Its clients had to move.
    ServerOutage,
    /// Writes took a second or more.
    SlowWrites,
}

impl EnsembleServer {
    /// Returns whether the server is a member whose own statistics the console has not seen, even
    /// if other evidence proves that it is serving.
    pub fn is_unchecked(&self) -> bool {
        self.role == ServerRole::Serving
            || self.role != ServerRole::Removed && self.blind_spot.is_some()
    }
}

impl ServerRole {
    /// Returns whether the server is serving, as part of a quorum or standalone.
    pub fn is_serving(self) -> bool {
        matches!(
            self,
            Self::Leader | Self::Follower | Self::Observer | Self::Standalone | Self::Serving
        )
    }

    /// Returns whether the server is known not to be serving. An unknown server is neither serving
    /// nor out.
    pub fn is_out(self) -> bool {
        matches!(self, Self::ReadOnly | Self::NotServing | Self::NoAnswer)
    }
}

/// Only the findings need redaction, because nothing else contains paths. The health is the same
/// for all readers.
impl Redact for Ensemble {
    fn redact(&mut self, reader: &dyn Reader) {
        self.findings.redact(reader);
    }
}
