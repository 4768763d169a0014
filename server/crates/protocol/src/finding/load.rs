//! ZooKeeper servers that are overloaded, or run out of a resource.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{SINCE, server, servers};
use super::period::{Period, time_to_limit};
use super::profile::{CheckTopic, Evidence, FindingRole, Profile};
use crate::Timestamp;
use crate::fact::{Verbatim, fact};

fact!(
    /// A server refuses new connections, usually those of one host.
    pub struct ConnectionLimit {
        pub server: Verbatim,
        pub since: Timestamp,
        pub host: RefusedHost,
    }
);

impl FindingType for ConnectionLimit {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::ConnectionLimit)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "connection limit reached",
        plural: "connection limits reached",
        label: "Connection limit",
    };
    const MEANING: &str = "\
        A host has as many connections to a server as `maxClientCnxns` allows, or the server \
        keeps refusing connections. New clients on that host cannot connect, and others cannot \
        come back after an interruption.";
    const FIX: &str = "\
        Restart the application that leaks connections on that host. If many clients share its \
        address, as behind NAT, raise `maxClientCnxns`. Without such a host, check `maxCnxns`.";

    fn sentence(&self) -> String {
        const FIX: &str =
            "Restart the client that leaks connections there, or raise maxClientCnxns.";

        let server = self.server.text();
        let since = self.since;
        let refusal = format!(
            "{server} has refused {} since {since:#}.",
            self.host.connections()
        );

        match &self.host {
            RefusedHost::AtLimit { host, limit } => format!(
                "{} has used all {limit} of its connections to {server} since {since:#}, so new \
                 ones are refused. {FIX}",
                host.text()
            ),
            RefusedHost::Busiest { host } => format!(
                "{refusal} {} has the most, and may be at its limit. {FIX}",
                host.text()
            ),
            RefusedHost::Console => format!("{refusal} That host is probably at its limit. {FIX}"),
            RefusedHost::NoneAtLimit => format!(
                "{refusal} No host is at maxClientCnxns now. Check maxCnxns, and read the \
                 server's log."
            ),
            RefusedHost::Unknown => {
                format!("{refusal} A host may be at maxClientCnxns. The server's log names it.")
            }
        }
    }

    fn summary(&self) -> String {
        format!(
            "{} refuses {}.",
            self.server.text(),
            self.host.connections()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} refused {}.",
            self.server.text(),
            self.host.connections()
        ))
    }

    fn blocker(&self) -> Option<String> {
        let RefusedHost::AtLimit { host, .. } = &self.host else {
            return None;
        };
        Some(host.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let host = || Verbatim::new("10.4.2.31");
        let example = |host| Self {
            server: server(),
            since: SINCE,
            host,
        };

        vec![
            example(RefusedHost::AtLimit {
                host: host(),
                limit: 60,
            }),
            example(RefusedHost::Busiest { host: host() }),
            example(RefusedHost::Console),
            example(RefusedHost::NoneAtLimit),
            example(RefusedHost::Unknown),
        ]
    }
}

fact!(
    /// The host whose connections a server refuses.
    pub enum RefusedHost {
        AtLimit {
            host: Verbatim,
            limit: u64,
        },
        /// The limit is unknown, and this host has the most connections.
        Busiest {
            host: Verbatim,
        },
        /// The server keeps the console's session, and closes its new connections.
        Console,
        /// No host is at `maxClientCnxns`.
        NoneAtLimit,
        /// The server does not list its connections.
        Unknown,
    }
);

impl RefusedHost {
    /// The object of "to refuse".
    fn connections(&self) -> String {
        match self {
            Self::AtLimit { host, .. } => format!("new connections from {}", host.text()),
            Self::Console => "new connections from the console's host".to_owned(),
            Self::Busiest { .. } | Self::NoneAtLimit | Self::Unknown => {
                "new connections".to_owned()
            }
        }
    }
}

fact!(
    /// A server uses at least 90 % of its file descriptors.
    pub struct FilesRunOut {
        pub server: Verbatim,
        pub since: Timestamp,
        pub limit: u64,
    }
);

impl FindingType for FilesRunOut {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::OpenFiles)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "shortage of file descriptors",
        plural: "shortages of file descriptors",
        label: "File descriptors run out",
    };
    const MEANING: &str = "\
        A server uses at least 90 % of its file descriptors. Each connection takes one. At the \
        limit it accepts no more clients.";
    const FIX: &str = "\
        Look for a host with many connections on the Ensemble page. Otherwise raise the server's \
        limit of open files.";

    fn sentence(&self) -> String {
        let Self { limit, since, .. } = *self;
        format!(
            "{} has used at least 90 % of its {limit} file descriptors since {since:#}. Without a \
             free one it accepts no client. Look for a host with many connections, or raise the \
             limit.",
            self.server.text()
        )
    }

    fn summary(&self) -> String {
        let limit = self.limit;
        format!(
            "{} uses nearly all of its {limit} file descriptors.",
            self.server.text()
        )
    }

    fn past(&self) -> Past {
        let limit = self.limit;
        Past::brief(format!(
            "{} used nearly all of its {limit} file descriptors.",
            self.server.text()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.server.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            server: server(),
            since: SINCE,
            limit: 1_024,
        }]
    }
}

fact!(
    /// The snapshots and logs of a server grow, and none is deleted.
    pub struct NeverPurged {
        pub server: Verbatim,
        pub since: Timestamp,
        /// Their size, rounded down.
        pub size_gb: u64,
    }
);

impl FindingType for NeverPurged {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::DiskGrowth)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "unpurged data directory",
        plural: "unpurged data directories",
        label: "Logs never purged",
    };
    const MEANING: &str = "\
        The files of a server have not shrunk for `thresholds.unpurged_s`, and have grown by at \
        least 1 GB. By default ZooKeeper deletes no snapshot and no log. The console cannot see \
        how much of the disk is free.";
    const FIX: &str = "\
        Set `autopurge.purgeInterval=1` in `zoo.cfg`, and restart one server at a time. \
        `zkCleanup.sh` purges without a restart. Never delete logs by hand.";

    fn sentence(&self) -> String {
        let Self { size_gb, since, .. } = *self;
        format!(
            "{} has {size_gb} GB of snapshots and logs, and they have only grown since {since:#}. \
             Set autopurge.purgeInterval=1 in zoo.cfg before its disk is full.",
            self.server.text()
        )
    }

    fn summary(&self) -> String {
        let size_gb = self.size_gb;
        format!(
            "{} has {size_gb} GB of snapshots and logs, and purges none.",
            self.server.text()
        )
    }

    fn past(&self) -> Past {
        let size_gb = self.size_gb;
        Past::brief(format!(
            "{} had {size_gb} GB of snapshots and logs, and purged none.",
            self.server.text()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.server.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            server: server(),
            since: SINCE,
            size_gb: 38,
        }]
    }
}

fact!(
    /// A server has many requests that it has not answered yet.
    pub struct RequestsPileUp {
        pub server: Verbatim,
        pub since: Timestamp,
        pub min_outstanding: u64,
    }
);

impl FindingType for RequestsPileUp {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::Load)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "overloaded server",
        plural: "overloaded servers",
        label: "Requests pile up",
    };
    const MEANING: &str = "\
        A server has reported at least 100 outstanding requests twice in a row, and more than it \
        receives in a second. Its clients get slow answers, and may lose their sessions.";
    const FIX: &str = "\
        Check the server's disk and its garbage collection, and look for a client that floods it.";

    fn sentence(&self) -> String {
        let Self {
            min_outstanding,
            since,
            ..
        } = *self;
        format!(
            "{} has had at least {min_outstanding} outstanding requests since {since:#}. Check \
             its disk and its garbage collection, and look for a client that floods it.",
            self.server.text()
        )
    }

    fn summary(&self) -> String {
        let min_outstanding = self.min_outstanding;
        format!(
            "{} has at least {min_outstanding} unanswered requests.",
            self.server.text()
        )
    }

    fn past(&self) -> Past {
        let min_outstanding = self.min_outstanding;
        Past::brief(format!(
            "{} had at least {min_outstanding} unanswered requests.",
            self.server.text()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.server.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            server: server(),
            since: SINCE,
            min_outstanding: 100,
        }]
    }
}

fact!(
    /// A server fails requests that have waited for too long.
    pub struct RequestsThrottled {
        pub server: Verbatim,
        pub since: Timestamp,
    }
);

impl FindingType for RequestsThrottled {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::Load)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "throttling server",
        plural: "throttling servers",
        label: "Requests throttled",
    };
    const MEANING: &str = "\
        A server keeps answering requests with the error -127, because they have waited for \
        longer than `throttled_op_wait_time`. Clients then fail to acquire or release their locks.";
    const FIX: &str = "\
        Find the host with the most requests on the Ensemble page, and slow it down. Otherwise \
        raise `request_throttle_max_requests`.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has throttled requests since {since:#}, so its clients get errors. Slow down the \
             host with the most requests.",
            self.server.text()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} fails requests, because it is overloaded.",
            self.server.text()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} failed requests, because it was overloaded.",
            self.server.text()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.server.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            server: server(),
            since: SINCE,
        }]
    }
}

fact!(
    /// Writes keep taking a second or more.
    pub struct SlowWrites {
        pub servers: Vec<Verbatim>,
        pub since: Timestamp,
        /// The highest mean between two queries, rounded down.
        pub seconds: u64,
        /// Whether that is the time to sync the transaction log.
        pub is_disk: bool,
    }
);

impl FindingType for SlowWrites {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::WriteSpeed)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "write slowdown",
        plural: "write slowdowns",
        label: "Slow writes",
    };
    const MEANING: &str = "\
        In three queries, a server has needed at least a second for a write, or to sync its log. \
        Locks change hands slowly, and clients may lose their connections. Without `mntr`, only \
        long delays show, and their cause is unknown.";
    const FIX: &str = "\
        Stop other work on the disk of the transaction log, or give `dataLogDir` a disk of its \
        own. If the disk is fast, check garbage collection and the network between the servers.";

    fn sentence(&self) -> String {
        let Self { since, seconds, .. } = *self;
        let start = format!(
            "Writes on {} have been slow since {since:#}",
            Verbatim::join(&self.servers)
        );
        if self.is_disk {
            format!(
                "{start}: syncing the log has taken {seconds} s. Stop other work on that disk, or \
                 give dataLogDir a disk of its own."
            )
        } else {
            format!(
                "{start}: requests have waited {seconds} s or more. Check the disks of the \
                 transaction logs, garbage collection, and the network between the servers."
            )
        }
    }

    fn summary(&self) -> String {
        format!("Writes are slow on {}.", Verbatim::join(&self.servers))
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "Writes were slow on {}.",
            Verbatim::join(&self.servers)
        ))
    }

    fn blocker(&self) -> Option<String> {
        self.is_disk.then(|| Verbatim::join(&self.servers))
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |is_disk| Self {
            servers: servers(),
            since: SINCE,
            seconds: 4,
            is_disk,
        };

        vec![example(true), example(false)]
    }
}

fact!(
    /// Many sessions have expired within half a minute. Sessions that their clients close are not counted.
    pub struct SessionsLost {
        pub since: Timestamp,
        pub count: u64,
    }
);

impl FindingType for SessionsLost {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::SessionExpiry)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "mass expiry of sessions",
        plural: "mass expiries of sessions",
        label: "Many sessions lost",
    };
    const MEANING: &str = "\
        Within 30 seconds, at least 10 sessions and a fifth of all have expired, or at least 100, \
        and three times as many as usual. Their locks went to other clients. Sessions that their \
        clients close are not counted. The finding ends after a minute.";
    const FIX: &str = "\
        Look for a slow period or an election on the Ensemble page, and for a failed host or \
        network. Check that the old holders have stopped working.";

    fn sentence(&self) -> String {
        let Self { count, since } = *self;
        format!(
            "{count} sessions have expired since {since:#}, and any locks with them. Look for a \
             failed host or network, and check that the old holders have stopped working."
        )
    }

    fn summary(&self) -> String {
        let count = self.count;
        format!("{count} sessions have expired at once.")
    }

    fn past(&self) -> Past {
        let count = self.count;
        Past::brief(format!("{count} sessions expired at once."))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            since: SINCE,
            count: 174,
        }]
    }
}

fact!(
    /// The counter in the lower 32 bits of the zxid is near its end, which forces an election.
    pub struct ZxidRunsOut {
        pub leader: Verbatim,
        pub percent: u32,
        pub ends_in: Option<Period>,
    }
);

impl FindingType for ZxidRunsOut {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::ZxidCounter)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "zxid near its end",
        plural: "zxids near their end",
        label: "Zxid runs out",
    };
    const MEANING: &str = "\
        A leader can number 4.3 billion transactions. It has used 90 % and needs the rest within \
        a day, or it has used 99.9 %. At the end it forces an election, which disconnects all \
        clients.";
    const FIX: &str = "\
        Restart the leader at a quiet time, while all other servers serve. Each election resets \
        the counter.";

    fn sentence(&self) -> String {
        let percent = self.percent;
        format!(
            "The leader {} has used {percent} % of its zxids.{} The last one forces an election, \
             which disconnects all clients. Restart the leader at a quiet time.",
            self.leader.text(),
            time_to_limit(self.ends_in)
        )
    }

    fn summary(&self) -> String {
        let percent = self.percent;
        format!("The leader has used {percent} % of its zxids.")
    }

    fn past(&self) -> Past {
        let percent = self.percent;
        Past::brief(format!("The leader had used {percent} % of its zxids."))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |ends_in| Self {
            leader: server(),
            percent: 99,
            ends_in,
        };

        vec![example(Some(Period::Hour)), example(None)]
    }
}
