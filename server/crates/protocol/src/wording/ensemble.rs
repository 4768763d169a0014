//! The sentences about ZooKeeper's own servers.

use crate::cluster::ensemble::{BlindSpot, EnsembleHealth, EnsembleMark, MarkKind, ServerRole};

impl EnsembleHealth {
    /// Returns the health in lower case, so that it can follow "ZooKeeper is".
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
    /// Returns the name of the role in lower case.
    pub fn label(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::Standalone => "standalone",
            Self::Serving => "member",
            Self::ReadOnly => "read-only",
            Self::NotServing => "not serving",
            Self::NoAnswer => "no answer",
            Self::Removed => "not a member",
            Self::Unknown => "unknown",
        }
    }
}

impl BlindSpot {
    /// Returns the cause of the blind spot and its fix, in whole sentences.
    pub fn advice(self) -> &'static str {
        match self {
            Self::NoAddress => {
                "The console knows no working client address for this server. Add one to the connect string."
            }
            Self::NeverReached => {
                "This address from /zookeeper/config has never responded. Check that the console can reach it. \
                 Behind a jump host, set `socks_proxy` instead of forwarding a port."
            }
            Self::NoInterface => {
                "Four-letter words are turned off. Set `admin` to the address of the AdminServer."
            }
            Self::NoStatistics => {
                "This address does not respond properly to the srvr command. A proxy may be blocking four-letter words, or the \
                 console's host may be at its connection limit."
            }
            Self::ProxyFailed => {
                "The SOCKS proxy is down or refuses the connection, so the console cannot see this server. Check the proxy."
            }
            Self::TlsFailed => {
                "The TLS handshake failed. The server's certificate must be valid for this host name, and the server must accept the \
                 console's certificate."
            }
            Self::LoadBalanced => {
                "It is behind a load balancer, so its load is unknown. List each server in the connect string."
            }
            Self::TakesNoClients => {
                "It takes no clients and answers no queries, as with `leaderServes=no`. The followers prove that it leads."
            }
            Self::MayLead => {
                "It is either outside the quorum or a leader with `leaderServes=no`. Both give the same answer. Its log says which."
            }
            Self::NotListed => {
                "/zookeeper/config lists no server at this address. Remove it from the connect string."
            }
        }
    }
}

impl EnsembleMark {
    /// Describes the event without its times, such as `Election: zk2:2181 became the leader`.
    pub fn label(&self) -> String {
        match (self.kind, &self.server) {
            (MarkKind::Election, Some(leader)) => format!("Election: {leader} became the leader"),
            (MarkKind::Election, None) => "Election".to_owned(),
            (MarkKind::ZxidElection, _) => "Election after zxid rollover".to_owned(),
            (MarkKind::SlowWrites, _) => "Write slowdown".to_owned(),
            (MarkKind::ServerOutage, Some(server)) => format!("Outage of {server}"),
            (MarkKind::Outage | MarkKind::ServerOutage, _) => "ZooKeeper outage".to_owned(),
        }
    }
}
