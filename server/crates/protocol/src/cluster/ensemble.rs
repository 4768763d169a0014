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
    /// Each server once: by id if the members are known, and otherwise in the order of the connect string.
    pub servers: Vec<EnsembleServer>,
    /// The most severe first.
    pub findings: Vec<Finding>,
    /// The evidence for `health`, with everything that could not be checked.
    pub checks: Vec<HealthCheck>,
    /// The line for `zoo.cfg` that allows the missing values and checks. `None` if no server refuses a query.
    pub whitelist: Option<String>,
    /// The paused queries, by address. That is the name of a server, or a load balancer.
    pub paused: BTreeMap<String, Vec<PausedQuery>>,
    pub console: ConsoleLoad,
}

/// The members by state. The first three numbers add up to all members, or to the addresses if there is no list of members.
///
/// They can say more than the roles of the servers: behind a load balancer, the console may know how many serve, but not which.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerCount {
    pub serving: u32,
    pub out: u32,
    /// Not seen in the last seconds. They may or may not serve.
    pub unknown: u32,
    /// How many more servers may fail, whichever they are, by the groups and weights of `/zookeeper/config`. `None` without a quorum,
    /// for a standalone server, and if it depends on unknown servers.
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
    /// Every member serves and answers the console, and no check has failed. Some checks may not be possible.
    Healthy,
    /// Nothing is wrong with the servers that the console can query, but there are or may be others.
    PartlyKnown,
    /// A check has failed.
    Degraded,
    /// There is no leader, no server answers, or the console cannot open a session.
    Down,
}

/// One server, whatever addresses it has.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EnsembleServer {
    /// `HOST:PORT`, or `server.ID` if the client address is unknown.
    pub name: String,
    /// Other addresses of the connect string that lead to it.
    pub aliases: Vec<String>,
    /// Its `myid`.
    pub id: Option<u64>,
    pub role: ServerRole,
    /// Why its role or its values are unknown.
    pub blind_spot: Option<BlindSpot>,
    /// Whether the console's session is on this server.
    pub has_console: bool,
    /// The age of the oldest transaction of the leader that it lacks, up to two seconds too low. `None` for the leader itself.
    pub lag_ms: Option<u64>,
    /// The mean latency of requests since the previous query, in microseconds. `None` also if there was no request. Needs `mntr`.
    pub latency_us: Option<u64>,
    /// The mean latency since the server started, in microseconds.
    pub lifetime_latency_us: Option<u64>,
    /// The mean time to sync the transaction log since the previous query, in microseconds. Needs `mntr` and ZooKeeper 3.6.
    pub fsync_us: Option<u64>,
    /// The requests that it has received and not yet answered.
    pub outstanding: Option<u64>,
    /// The requests of its clients since the previous query, including pings.
    pub requests_per_second: Option<u64>,
    pub connections: Option<u64>,
    /// Needs `mntr`.
    pub watches: Option<u64>,
    /// Counts all znodes, including those outside the chroot. `None` if the user may not see all of them.
    pub znodes: Option<u64>,
    /// Needs `mntr`.
    pub open_files: Option<u64>,
    /// Needs `mntr`.
    pub max_files: Option<u64>,
    /// Such as `3.9.5`.
    pub version: Option<String>,
    /// The time since its start or the last election, which ZooKeeper calls its uptime. Needs `mntr` and ZooKeeper 3.6.
    pub serving_ms: Option<u64>,
    /// The lengths of its snapshots and logs, up to a minute old. They can use much less of the disk, because ZooKeeper extends each log
    /// by 64 MiB at a time, as a sparse file. Needs `dirs`.
    pub disk_bytes: Option<u64>,
    pub disk_low: Option<DiskLow>,
}

/// The size of the files after the last purge that the console has seen, or when it began to watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiskLow {
    pub at: Timestamp,
    pub bytes: u64,
    pub is_purge: bool,
}

/// What a server says about itself, unless the other evidence says more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServerRole {
    Leader,
    Follower,
    Observer,
    Standalone,
    /// The console cannot query it, but its session or the answers of other servers prove that it serves.
    Serving,
    /// It has no quorum, and serves old data to read-only clients.
    ReadOnly,
    /// It runs, but is not part of a quorum.
    NotServing,
    NoAnswer,
    /// It is in the connect string, but not in `/zookeeper/config`. It counts neither as serving nor as out.
    Removed,
    /// The console cannot query it. It may be healthy.
    #[default]
    Unknown,
}

/// Why the console knows less about a server than usual.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BlindSpot {
    /// The console knows no client address for it that it may use and can reach.
    NoAddress,
    /// Its address is from `/zookeeper/config`, and has never answered.
    NeverReached,
    /// Four-letter words are turned off, and its AdminServer is not available.
    NoInterface,
    /// It serves the console's session, or something else answers at its address, but there is no valid answer to `srvr`.
    NoStatistics,
    /// The only address that leads to it also leads to other servers, so successive answers cannot be compared.
    LoadBalanced,
    /// It is a leader with `leaderServes=no`, which answers no queries.
    TakesNoClients,
    /// It says that it does not serve, and may be a leader with `leaderServes=no`.
    MayLead,
    /// `/zookeeper/config` has no member at this address.
    NotListed,
    /// The cluster's SOCKS proxy is down, or refuses the console.
    ProxyFailed,
    /// Something answers at its address, but a certificate was refused, or it does not speak TLS.
    TlsFailed,
}

/// The console's own costs. They are not recorded, so all values of the past are unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleLoad {
    /// The requests of the mirror's session since the previous query.
    pub requests_per_second: Option<u64>,
    /// Their share of all requests that its server has received.
    pub percent_of_server: Option<u64>,
    /// Four-letter words and AdminServer commands for this answer, to all servers together.
    pub queries_per_minute: Option<u64>,
    /// `None` in the first seconds, and if the user may not see all znodes.
    pub traffic: Option<ConsoleTraffic>,
    /// `None` if the user may not see all znodes.
    pub memory: Option<MemoryUse>,
}

/// The console's traffic with all servers of a cluster: sessions, events, four-letter words and the AdminServer, without the overhead
/// of TLS and TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleTraffic {
    /// The mean of the last minute.
    pub received_bytes_per_second: u64,
    /// The mean of the last minute.
    pub sent_bytes_per_second: u64,
    /// The total of `counted_ms`, including the first scan.
    pub received_bytes: u64,
    /// The time since the console started this cluster.
    pub counted_ms: u64,
}

/// One of the console's costs, in words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CostFigure {
    pub name: &'static str,
    /// `None` if it is unknown.
    pub value: Option<String>,
    /// Short lines without a full stop.
    pub notes: Vec<String>,
}

/// An election, an outage or a slow period, for the time axis of a chart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EnsembleMark {
    pub kind: MarkKind,
    /// Its start, to about two seconds.
    pub since: Timestamp,
    /// Its end. For a period that continues, the time of the last query.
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
    /// The same, when the counter in the zxid was at its end.
    ZxidElection,
    /// There was no leader, no server answered, or the console could not open a session.
    Outage,
    /// One server did not serve. Its clients had to move.
    ServerOutage,
    /// Writes took a second or more.
    SlowWrites,
}

impl EnsembleServer {
    /// Whether it is a member whose own values the console has not seen, even if others prove that it serves.
    pub fn is_unchecked(&self) -> bool {
        self.role == ServerRole::Serving
            || self.role != ServerRole::Removed && self.blind_spot.is_some()
    }
}

impl ServerRole {
    /// Whether it serves as part of a quorum, or alone.
    pub fn is_serving(self) -> bool {
        matches!(
            self,
            Self::Leader | Self::Follower | Self::Observer | Self::Standalone | Self::Serving
        )
    }

    /// Whether it is known not to serve. An unknown server is neither serving nor out.
    pub fn is_out(self) -> bool {
        matches!(self, Self::ReadOnly | Self::NotServing | Self::NoAnswer)
    }
}

/// Only findings have paths. The health is the same for all readers.
impl Redact for Ensemble {
    fn redact(&mut self, reader: &dyn Reader) {
        self.findings.redact(reader);
    }
}
