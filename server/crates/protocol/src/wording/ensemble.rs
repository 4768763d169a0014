//! The sentences about ZooKeeper's own servers.

use super::{counted, time_to_limit};
use crate::ensemble::{BlindSpot, EnsembleHealth, EnsembleMark, MarkKind, ServerRole};
use crate::fact::{FactPath, Verbatim};
use crate::finding::{Period, QuotaUnit, RefusedHost, SplitEvidence};
use crate::{SessionId, Timestamp};

impl EnsembleHealth {
    /// In lower case, to follow "ZooKeeper is".
    pub fn label(self) -> &'static str {
        match self {
            Self::Unknown => "not monitored",
            Self::Healthy => "healthy",
            Self::PartlyKnown => "partly monitored",
            Self::Degraded => "degraded",
            Self::Down => "unavailable",
        }
    }
}

impl ServerRole {
    /// In lower case.
    pub fn label(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::Standalone => "standalone",
            Self::ReadOnly => "read-only",
            Self::NotServing => "not serving",
            Self::NoAnswer => "no answer",
            Self::Unknown => "unknown",
        }
    }
}

impl BlindSpot {
    /// The cause and its fix, in whole sentences.
    pub fn advice(self) -> &'static str {
        match self {
            Self::NoAddress => {
                "/zookeeper/config has no client address for this server. Add it to the connect string."
            }
            Self::NeverReached => {
                "This address from /zookeeper/config has never answered. The server is down, or the console cannot reach it."
            }
            Self::NoInterface => {
                "Four-letter words are turned off, or the port needs TLS. Set `admin` to the address of the AdminServer."
            }
            Self::NoStatistics => {
                "This address gives no valid answer to `srvr`. A proxy may block four-letter words, or the console's host is at its \
                 connection limit."
            }
            Self::LoadBalanced => {
                "This address leads to several servers, so their load is unknown. List each server in the connect string."
            }
        }
    }
}

impl EnsembleMark {
    /// Without its times, such as `Election: zk2:2181 became the leader`.
    pub fn label(&self) -> String {
        match (self.kind, &self.server) {
            (MarkKind::Election, Some(leader)) => format!("Election: {leader} became the leader"),
            (MarkKind::Election, None) => "Election".to_owned(),
            (MarkKind::ZxidElection, _) => "Election at the end of the zxid counter".to_owned(),
            (MarkKind::SlowWrites, _) => "Slow writes".to_owned(),
            (MarkKind::ServerOutage, Some(server)) => format!("Outage of {server}"),
            (MarkKind::Outage | MarkKind::ServerOutage, _) => "Outage of ZooKeeper".to_owned(),
        }
    }
}

pub(super) fn listed(values: &[Verbatim]) -> String {
    let texts: Vec<&str> = values.iter().map(Verbatim::text).collect();
    texts.join(", ")
}

pub(super) fn down(since: Timestamp, answering: u32) -> String {
    if answering == 0 {
        return format!(
            "No ZooKeeper server has answered the console since {since:#}. Check that the servers run, and the network to them."
        );
    }

    format!(
        "ZooKeeper has had no leader since {since:#}, with {} answering. No client can acquire or release a lock. Start the stopped \
         servers, and check the network between them.",
        counted(answering, "server")
    )
}

pub(super) fn follower_lags(server: &Verbatim, since: Timestamp) -> String {
    format!(
        "{} has been behind its leader since {since:#}. Its clients read old data. Check its disk and its network to the leader.",
        server.text()
    )
}

pub(super) fn mixed_versions(versions: &[Verbatim]) -> String {
    format!(
        "The servers run different versions of ZooKeeper: {}. Finish the upgrade.",
        listed(versions)
    )
}

pub(super) fn quorum_at_risk(available: u32, voters: u32) -> String {
    format!(
        "Only {available} of {voters} voting servers are available. One more loss ends the quorum. Bring the others back before you \
         restart any server."
    )
}

pub(super) fn quota(
    znode: &FactPath,
    percent: u32,
    limit: u64,
    unit: QuotaUnit,
    is_hard: bool,
) -> String {
    let limit = match unit {
        QuotaUnit::Znodes => counted(limit, "znode"),
        QuotaUnit::Bytes => counted(limit, "byte"),
    };
    let (kind, effect) = if is_hard {
        ("hard", "With enforceQuota, ZooKeeper refuses writes")
    } else {
        ("soft", "ZooKeeper only logs writes")
    };

    format!(
        "{} uses {percent} % of its {kind} quota of {limit}. {effect} beyond it. Delete znodes, or raise the quota.",
        znode.text()
    )
}

pub(super) fn requests_pile_up(
    server: &Verbatim,
    since: Timestamp,
    min_outstanding: u64,
) -> String {
    format!(
        "{} has had at least {min_outstanding} outstanding requests since {since:#}. Check its disk and its garbage collection, and look for a \
         client that floods it.",
        server.text()
    )
}

pub(super) fn server_unavailable(server: &Verbatim, since: Timestamp, is_running: bool) -> String {
    let server = server.text();
    if is_running {
        format!(
            "{server} runs, but has been outside the quorum since {since:#}. Check its log and its network to the other servers."
        )
    } else {
        format!(
            "{server} has not answered since {since:#}. Check that it runs, and the network to it."
        )
    }
}

impl RefusedHost {
    /// Follows "refuses".
    pub(super) fn connections(&self) -> String {
        match self {
            Self::AtLimit { host, .. } => format!("new connections from {}", host.text()),
            Self::Console => "new connections from the console's host".to_owned(),
            Self::Busiest { .. } | Self::NoneAtLimit | Self::Unknown => {
                "new connections".to_owned()
            }
        }
    }
}

pub(super) fn connection_limit(server: &Verbatim, since: Timestamp, host: &RefusedHost) -> String {
    const FIX: &str = "Restart the client that leaks connections there, or raise maxClientCnxns.";

    let server = server.text();
    let refusal = format!(
        "{server} has refused {} since {since:#}.",
        host.connections()
    );
    match host {
        RefusedHost::AtLimit { host, limit } => format!(
            "{} has used all {limit} of its connections to {server} since {since:#}, so new ones are refused. {FIX}",
            host.text()
        ),
        RefusedHost::Busiest { host } => format!(
            "{refusal} {} has the most, and may be at its limit. {FIX}",
            host.text()
        ),
        RefusedHost::Console => format!("{refusal} That host is probably at its limit. {FIX}"),
        RefusedHost::NoneAtLimit => format!(
            "{refusal} No host is at maxClientCnxns now. Check maxCnxns, and read the server's log."
        ),
        RefusedHost::Unknown => {
            format!("{refusal} A host may be at maxClientCnxns. The server's log names it.")
        }
    }
}

pub(super) fn files_run_out(server: &Verbatim, since: Timestamp, limit: u64) -> String {
    format!(
        "{} has used at least 90 % of its {limit} file descriptors since {since:#}. Without a free one it accepts no client. Look for a \
         host with many connections, or raise the limit.",
        server.text()
    )
}

pub(super) fn never_purged(server: &Verbatim, since: Timestamp, size_gb: u64) -> String {
    format!(
        "{} has {size_gb} GB of snapshots and logs, and they have only grown since {since:#}. Set autopurge.purgeInterval=1 in zoo.cfg \
         before its disk is full.",
        server.text()
    )
}

pub(super) fn requests_throttled(server: &Verbatim, since: Timestamp) -> String {
    format!(
        "{} has throttled requests since {since:#}, so its clients get errors. Slow down the host with the most requests.",
        server.text()
    )
}

pub(super) fn separate_servers(
    servers: &[Verbatim],
    since: Timestamp,
    evidence: SplitEvidence,
) -> String {
    let sign = match evidence {
        SplitEvidence::Standalone => "standalone",
        SplitEvidence::Leaders => "leaders",
        SplitEvidence::OtherEnsemble => "in another ensemble",
    };

    format!(
        "The servers have not been one ensemble since at least {since:#} ({sign}: {}). They have separate trees, so a lock can have \
         several holders. Check the connect string, and the server.N lines of each zoo.cfg.",
        listed(servers)
    )
}

pub(super) fn sessions_lost(since: Timestamp, count: u64) -> String {
    format!(
        "{count} sessions have expired since {since:#}, and any locks with them. Look for a failed host or network, and check that the \
         old holders have stopped working."
    )
}

pub(super) fn slow_writes(
    servers: &[Verbatim],
    since: Timestamp,
    seconds: u64,
    is_disk: bool,
) -> String {
    let start = format!(
        "Writes on {} have been slow since {since:#}",
        listed(servers)
    );
    if is_disk {
        format!(
            "{start}: syncing the log has taken {seconds} s. Stop other work on that disk, or give dataLogDir a disk of its own."
        )
    } else {
        format!(
            "{start}: requests have waited {seconds} s or more. Check the disks of the transaction logs, garbage collection, and the \
             network between the servers."
        )
    }
}

pub(super) fn unlisted_znode(znode: &FactPath, session: SessionId, server: &Verbatim) -> String {
    format!(
        "{} exists on {}, but its directory does not list it. If it holds a lock, that lock is granted again. Restart the client of \
         session {session}.",
        znode.text(),
        server.text()
    )
}

pub(super) fn zxid_runs_out(leader: &Verbatim, percent: u32, ends_in: Option<Period>) -> String {
    format!(
        "The leader {} has used {percent} % of its zxids.{} The last one forces an election, which disconnects all clients. Restart the \
         leader at a quiet time.",
        leader.text(),
        time_to_limit(ends_in)
    )
}
