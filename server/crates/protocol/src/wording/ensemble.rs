//! The sentences about ZooKeeper's own servers.

use super::counted;
use crate::Timestamp;
use crate::ensemble::{BlindSpot, EnsembleHealth, EnsembleMark, MarkKind, ServerRole};
use crate::fact::{FactPath, Verbatim};
use crate::finding::QuotaUnit;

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
                "This address gives no valid answer to `srvr`. A proxy may block four-letter words."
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
            (MarkKind::ServerOutage, Some(server)) => format!("Outage of {server}"),
            (MarkKind::Outage | MarkKind::ServerOutage, _) => "Outage of ZooKeeper".to_owned(),
        }
    }
}

fn listed(values: &[Verbatim]) -> String {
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
