//! ZooKeeper servers that are overloaded, or run out of a resource.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{SINCE, server, servers};
use super::period::{Period, time_to_limit};
use super::profile::{CheckTopic, Evidence, FindingRole, Profile};
use crate::Timestamp;
use crate::fact::{Verbatim, fact};
use crate::finding::summary::Summary;

fact!(
    /// A server refuses new connections, usually those of one host.
    pub struct ConnectionLimit {
        pub server: Verbatim,
        pub since: Timestamp,
        pub host: RefusedHost,
    }
);

impl FindingType for ConnectionLimit {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::ConnectionLimit)),
    );
    const NAMES: Names = Names {
        singular: "connection limit reached",
        plural: "connection limits reached",
        label: "connection limit",
    };
    const MEANING: &str = "\
        A host has reached its connection limit on a server, or the server keeps refusing \
        connections. New clients on that host cannot connect, and existing ones cannot reconnect \
        after an interruption.";
    const FIX: &str = "\
        Restart the application that is leaking connections on that host. If many clients share \
        one address, for example behind NAT, raise `maxClientCnxns`. If no host is at its limit, \
        check the `maxCnxns` setting.";

    fn sentence(&self) -> String {
        const FIX: &str = "Restart the client that is leaking connections there, or raise \
            maxClientCnxns.";

        let server = self.server.text();
        let since = self.since;
        let refusal = format!(
            "{server} has been refusing {} since {since:#}.",
            self.host.connections()
        );

        match &self.host {
            RefusedHost::AtLimit { host, limit } => format!(
                "{} has been using all {limit} of its allowed connections to {server} since \
                 {since:#}, so new ones are refused. {FIX}",
                host.text()
            ),
            RefusedHost::Busiest { host } => format!(
                "{refusal} Host {} has the most connections and may be at its limit. {FIX}",
                host.text()
            ),
            RefusedHost::Console => format!("{refusal} That host is probably at its limit. {FIX}"),
            RefusedHost::NoneAtLimit => format!(
                "{refusal} No host is at its own limit right now. Check the server's log and its \
                 maxCnxns setting."
            ),
            RefusedHost::Unknown => format!(
                "{refusal} A host may have reached its limit. The server's log shows which one."
            ),
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_refusing = tense.pick("is refusing", "refused");
        format!(
            "{} {is_refusing} {}.",
            self.server.text(),
            self.host.connections()
        )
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
    /// Describes the refused connections, in a phrase that can follow the verb "refuse".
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::OpenFiles)),
    );
    const NAMES: Names = Names {
        singular: "file descriptor shortage",
        plural: "file descriptor shortages",
        label: "low on file descriptors",
    };
    const MEANING: &str = "\
        A server is using at least 90 % of its file descriptors. Each connection takes one, so at \
        the limit the server cannot accept new clients.";
    const FIX: &str = "\
        Look for a host with many connections on the Ensemble page. If there is none, raise the \
        server's open-file limit.";

    fn sentence(&self) -> String {
        let Self { limit, since, .. } = *self;
        format!(
            "{} has been using at least 90 % of its {limit} file descriptors since {since:#}. If \
             they run out, it cannot accept new clients. Look for a host with many connections, \
             or raise the limit.",
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_using = tense.pick("is using", "used");
        let limit = self.limit;
        format!(
            "{} {is_using} nearly all of its {limit} file descriptors.",
            self.server.text()
        )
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
        /// The size of the snapshots and logs in GB, rounded down.
        pub size_gb: u64,
    }
);

impl FindingType for NeverPurged {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::DiskGrowth)),
    );
    const NAMES: Names = Names {
        singular: "unpurged data directory",
        plural: "unpurged data directories",
        label: "logs never purged",
    };
    const MEANING: &str = "\
        A server's files have grown by at least 1 GB and have not shrunk for 2 days (by default). \
        ZooKeeper never deletes snapshots or logs unless it is configured to. The console cannot \
        see how much disk space is left, and logs are sparse files, so they can use less of it. To \
        change the period, set `thresholds.unpurged_s`.";
    const FIX: &str = "\
        Set `autopurge.purgeInterval=1` in `zoo.cfg`, and restart the servers one at a time. To \
        purge without a restart, run `zkCleanup.sh`. Never delete logs by hand.";

    fn sentence(&self) -> String {
        let Self { size_gb, since, .. } = *self;
        format!(
            "{} has {size_gb} GB of snapshots and logs, and they have kept growing since \
             {since:#}. Set autopurge.purgeInterval=1 in zoo.cfg before the disk fills up.",
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        let is = tense.pick("is", "was");
        let size_gb = self.size_gb;
        format!(
            "{} {has} {size_gb} GB of snapshots and logs and {is} not purging them.",
            self.server.text()
        )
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Load)),
    );
    const NAMES: Names = Names {
        singular: "overloaded server",
        plural: "overloaded servers",
        label: "requests piling up",
    };
    const MEANING: &str = "\
        Twice in a row, a server has reported at least 100 outstanding requests, and more than it \
        receives in a second. Its clients get slow responses and may lose their sessions.";
    const FIX: &str = "\
        Check the server's disk and garbage collection, and look for a client that is flooding it \
        with requests.";

    fn sentence(&self) -> String {
        let Self {
            min_outstanding,
            since,
            ..
        } = *self;
        format!(
            "{} has had at least {min_outstanding} outstanding requests since {since:#}. Check \
             its disk and garbage collection, and look for a client that is flooding it.",
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        let min_outstanding = self.min_outstanding;
        format!(
            "{} {has} at least {min_outstanding} outstanding requests.",
            self.server.text()
        )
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Load)),
    );
    const NAMES: Names = Names {
        singular: "throttling server",
        plural: "throttling servers",
        label: "requests throttled",
    };
    const MEANING: &str = "\
        A server keeps rejecting requests with error -127 because they have been queued for \
        longer than it allows. Clients then fail to acquire or release their locks. To change \
        that time, set `throttled_op_wait_time` on the server.";
    const FIX: &str = "\
        Find the host that sends the most requests on the Ensemble page, and slow it down. \
        Otherwise, raise `request_throttle_max_requests`.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been throttling requests since {since:#}, so its clients are getting errors. \
             Slow down the host that sends the most requests.",
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is = tense.pick("is", "was");
        let is_rejecting = tense.pick("is rejecting", "rejected");
        format!(
            "{} {is} overloaded and {is_rejecting} requests.",
            self.server.text()
        )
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
        /// The write time in seconds, rounded down. It is the highest mean that was measured
        /// between two queries of a server.
        pub seconds: u64,
        /// Whether `seconds` is the time that it takes to sync the transaction log.
        pub is_disk: bool,
    }
);

impl FindingType for SlowWrites {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::WriteSpeed)),
    );
    const NAMES: Names = Names {
        singular: "write slowdown",
        plural: "write slowdowns",
        label: "write slowdown",
    };
    const MEANING: &str = "\
        In three samples, a server took at least a second to complete a write or to sync its log. \
        Locks change hands slowly, and clients may lose their connections. Without the mntr \
        command, the console only sees long delays and cannot tell what causes them.";
    const FIX: &str = "\
        Stop other work on the disk that holds the transaction log, or set `dataLogDir` to a \
        dedicated disk. If the disk is fast, check garbage collection and the network between the \
        servers.";

    fn sentence(&self) -> String {
        let Self { since, seconds, .. } = *self;
        let servers = Verbatim::join(&self.servers);
        let start = format!("Writes on {servers} have been slow since {since:#}");

        if self.is_disk {
            format!(
                "{start}: syncing the log has taken {seconds} s. Stop other work on that disk, or \
                 set dataLogDir to a dedicated disk."
            )
        } else {
            format!(
                "{start}: requests have waited {seconds} s or more. Check the transaction log \
                 disks, garbage collection, and the network between the servers."
            )
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let are = tense.pick("are", "were");
        format!("Writes {are} slow on {}.", Verbatim::join(&self.servers))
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
    /// Many sessions have expired within half a minute. Sessions that their clients close are not
    /// counted.
    pub struct SessionsLost {
        pub since: Timestamp,
        pub count: u64,
    }
);

impl FindingType for SessionsLost {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::SessionExpiry)),
    );
    const NAMES: Names = Names {
        singular: "mass session expiry",
        plural: "mass session expiries",
        label: "many sessions lost",
    };
    const MEANING: &str = "\
        Many sessions expired within 30 seconds: either 100 or more, or at least 10 and a fifth of \
        all sessions, and in either case at least three times the usual number. Their locks went \
        to other clients. Sessions that clients close themselves are not counted. The problem \
        resolves after a minute.";
    const FIX: &str = "\
        Look for a slow period or an election on the Ensemble page, and for a host or network \
        failure. Check that the previous lock holders have stopped working.";

    fn sentence(&self) -> String {
        let Self { count, since } = *self;
        format!(
            "{count} sessions have expired since {since:#} and lost any locks they held. Look for \
             a host or network failure, and check that the previous holders have stopped working."
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let count = self.count;
        match tense {
            Tense::Present => format!("{count} sessions have expired at once."),
            Tense::Past => format!("{count} sessions expired at once."),
        }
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::ZxidCounter)),
    );
    const NAMES: Names = Names {
        singular: "zxid near its limit",
        plural: "zxids near their limit",
        label: "zxids running out",
    };
    const MEANING: &str = "\
        A leader can issue 4.3 billion transaction IDs (zxids). This one has used 99.9 % of them, \
        or has used 90 % and will need the rest within a day. When they run out, it forces an \
        election, which disconnects all clients.";
    const FIX: &str = "\
        Restart the leader during a quiet period, while all other servers are healthy. Every \
        election resets the counter.";

    fn sentence(&self) -> String {
        let percent = self.percent;
        format!(
            "The leader, {}, has used {percent} % of its zxids.{} Running out forces an election, \
             which disconnects all clients. Restart the leader during a quiet period.",
            self.leader.text(),
            time_to_limit(self.ends_in)
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        let percent = self.percent;
        format!("The leader {has} used {percent} % of its zxids.")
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
