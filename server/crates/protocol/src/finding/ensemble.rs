//! Whether ZooKeeper's servers form one ensemble with one state.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{SINCE, path, server, servers, session};
use super::profile::{CheckTopic, Evidence, FindingRole, Profile};
use crate::fact::{FactPath, Verbatim, counted, fact};
use crate::{SessionId, Timestamp, Zxid};

fact!(
    /// The ensemble has no leader, or none of its servers answers.
    pub struct EnsembleDown {
        pub since: Timestamp,
        /// The number of servers that answer, although they have no quorum.
        pub answering: u32,
    }
);

impl FindingType for EnsembleDown {
    const PROFILE: Profile = Profile {
        role: FindingRole::Outage,
        evidence: Evidence::Ensemble(Some(CheckTopic::Servers)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "outage of ZooKeeper",
        plural: "outages of ZooKeeper",
        label: "ZooKeeper is unavailable",
    };
    const MEANING: &str = "\
        Too few voting servers are available to elect a leader, or no server answers the console. \
        Without a leader, no client can acquire or release a lock. The console shows the last \
        known state.";
    const FIX: &str = "\
        Start the stopped servers, and check the network between them. If applications still \
        work, check the network between the console and ZooKeeper.";

    fn sentence(&self) -> String {
        let since = self.since;
        if self.answering == 0 {
            return format!(
                "No ZooKeeper server has answered the console since {since:#}. Check that the \
                 servers run, and the network to them."
            );
        }

        format!(
            "ZooKeeper has had no leader since {since:#}, with {} answering. No client can \
             acquire or release a lock. Start the stopped servers, and check the network between \
             them.",
            counted(self.answering, "server")
        )
    }

    fn summary(&self) -> String {
        match self.answering {
            0 => "No server of ZooKeeper answers the console.".to_owned(),
            _ => "ZooKeeper has no leader.".to_owned(),
        }
    }

    fn past(&self) -> Past {
        let sentence = match self.answering {
            0 => "No server of ZooKeeper answered the console.".to_owned(),
            _ => "ZooKeeper had no leader.".to_owned(),
        };
        Past::brief(sentence)
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |answering| Self {
            since: SINCE,
            answering,
        };

        vec![example(0), example(1)]
    }
}

fact!(
    /// A voting server is out, and the loss of one more ends the quorum.
    pub struct QuorumAtRisk {
        pub available: u32,
        pub voters: u32,
    }
);

impl FindingType for QuorumAtRisk {
    const PROFILE: Profile = Profile {
        role: FindingRole::FollowsLostServer,
        evidence: Evidence::Ensemble(Some(CheckTopic::Servers)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "quorum at risk",
        plural: "quorums at risk",
        label: "Quorum at risk",
    };
    const MEANING: &str = "\
        A voting server is out, and the others are just enough for a quorum. The loss of one more \
        stops ZooKeeper.";
    const FIX: &str = "Bring the missing servers back. Until then, don't restart any other server.";

    fn sentence(&self) -> String {
        let Self { available, voters } = *self;
        format!(
            "Only {available} of {voters} voting servers are available. One more loss ends the \
             quorum. Bring the others back before you restart any server."
        )
    }

    fn summary(&self) -> String {
        let Self { available, voters } = *self;
        format!("Only {available} of {voters} voting servers are available.")
    }

    fn past(&self) -> Past {
        let Self { available, voters } = *self;
        Past::brief(format!(
            "Only {available} of {voters} voting servers were available."
        ))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            available: 2,
            voters: 3,
        }]
    }
}

fact!(
    /// A server does not answer, or is outside the quorum.
    pub struct ServerUnavailable {
        pub server: Verbatim,
        pub since: Timestamp,
        /// Whether it answers.
        pub is_running: bool,
    }
);

impl FindingType for ServerUnavailable {
    const PROFILE: Profile = Profile {
        role: FindingRole::LostServer,
        evidence: Evidence::Ensemble(None),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "unavailable server",
        plural: "unavailable servers",
        label: "Server unavailable",
    };
    const MEANING: &str = "\
        A server does not answer the console, or runs outside the quorum. Its clients move to \
        other servers, and the ensemble tolerates one failure less.";
    const FIX: &str = "\
        Check that the server runs, and read its log. Then check its network to the other servers \
        and to the console. A server also seems silent if the console's own host has reached \
        `maxClientCnxns`.";

    fn sentence(&self) -> String {
        let since = self.since;
        let server = self.server.text();
        if self.is_running {
            format!(
                "{server} runs, but has been outside the quorum since {since:#}. Check its log \
                 and its network to the other servers."
            )
        } else {
            format!(
                "{server} has not answered since {since:#}. Check that it runs, and the network \
                 to it."
            )
        }
    }

    fn summary(&self) -> String {
        let server = self.server.text();
        if self.is_running {
            format!("{server} is outside the quorum.")
        } else {
            format!("{server} does not answer.")
        }
    }

    fn past(&self) -> Past {
        let server = self.server.text();
        let sentence = if self.is_running {
            format!("{server} was outside the quorum.")
        } else {
            format!("{server} did not answer.")
        };
        Past::brief(sentence)
    }

    fn blocker(&self) -> Option<String> {
        Some(self.server.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |is_running| Self {
            server: server(),
            since: SINCE,
            is_running,
        };

        vec![example(false), example(true)]
    }
}

fact!(
    /// A follower or an observer lacks transactions that the leader has had for seconds.
    pub struct FollowerLags {
        pub server: Verbatim,
        pub since: Timestamp,
    }
);

impl FindingType for FollowerLags {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::Servers)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "lagging follower",
        plural: "lagging followers",
        label: "Follower lags",
    };
    const MEANING: &str = "\
        A follower or an observer lacks a transaction that the leader had three seconds ago. Its \
        clients read old data, and their watches fire late.";
    const FIX: &str = "\
        Check the server's disk, its garbage collection and its network to the leader.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been behind its leader since {since:#}. Its clients read old data. Check its \
             disk and its network to the leader.",
            self.server.text()
        )
    }

    fn summary(&self) -> String {
        format!("{} lags behind the leader.", self.server.text())
    }

    fn past(&self) -> Past {
        Past::brief(format!("{} lagged behind the leader.", self.server.text()))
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
    /// The servers run different versions.
    pub struct MixedVersions {
        pub versions: Vec<Verbatim>,
    }
);

impl FindingType for MixedVersions {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::Servers)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "version mismatch",
        plural: "version mismatches",
        label: "Versions differ",
    };
    const MEANING: &str = "\
        The servers of the ensemble run different versions of ZooKeeper. This is normal during a \
        rolling upgrade.";
    const FIX: &str = "Finish the upgrade. The Ensemble page shows the version of each server.";

    fn sentence(&self) -> String {
        format!(
            "The servers run different versions of ZooKeeper: {}. Finish the upgrade.",
            Verbatim::join(&self.versions)
        )
    }

    fn summary(&self) -> String {
        "The servers run different versions.".to_owned()
    }

    fn past(&self) -> Past {
        Past::brief("The servers ran different versions.".to_owned())
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            versions: ["3.8.0", "3.9.5"].map(Verbatim::new).into(),
        }]
    }
}

fact!(
    /// The addresses of the cluster lead to servers with trees of their own.
    pub struct SeparateServers {
        pub servers: Vec<Verbatim>,
        pub since: Timestamp,
        pub evidence: SplitEvidence,
    }
);

impl FindingType for SeparateServers {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::OneEnsemble)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "split ensemble",
        plural: "split ensembles",
        label: "Not one ensemble",
    };
    const MEANING: &str = "\
        The connect string leads to standalone servers, or to several ensembles. Each has its own \
        tree, and grants each lock again. The console shows only the tree of its own server.";
    const FIX: &str = "\
        Correct the connect string if it is wrong. Otherwise stop the clients, choose the server \
        whose data to keep, and move the data of the others away. Give all the same `server.N` \
        lines and each its `myid`. Start the chosen one first.";

    fn sentence(&self) -> String {
        let since = self.since;
        let sign = match self.evidence {
            SplitEvidence::Standalone => "standalone",
            SplitEvidence::Leaders => "leaders",
            SplitEvidence::OtherEnsemble => "in another ensemble",
        };

        format!(
            "The servers have not been one ensemble since at least {since:#} ({sign}: {}). They \
             have separate trees, so a lock can have several holders. Check the connect string, \
             and the server.N lines of each zoo.cfg.",
            Verbatim::join(&self.servers)
        )
    }

    fn summary(&self) -> String {
        "The servers are not one ensemble, so a lock can have several holders.".to_owned()
    }

    fn past(&self) -> Past {
        Past::brief(
            "The servers were not one ensemble, so a lock could have several holders.".to_owned(),
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(Verbatim::join(&self.servers))
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |evidence| Self {
            servers: servers(),
            since: SINCE,
            evidence,
        };

        vec![
            example(SplitEvidence::Standalone),
            example(SplitEvidence::Leaders),
            example(SplitEvidence::OtherEnsemble),
        ]
    }
}

fact!(
    /// How the console knows that servers are not one ensemble.
    #[derive(Copy)]
    pub enum SplitEvidence {
        /// They run alone, and there is another server.
        Standalone,
        /// Each of them leads.
        Leaders,
        /// They follow, but their ids or zxids don't fit the ensemble of the others.
        OtherEnsemble,
    }
);

fact!(
    /// ZooKeeper has an earlier state than before.
    pub struct ZxidWentBack {
        pub at: Timestamp,
        pub from: Zxid,
        pub to: Zxid,
    }
);

impl FindingType for ZxidWentBack {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "rollback of ZooKeeper",
        plural: "rollbacks of ZooKeeper",
        label: "ZooKeeper rolled back",
    };
    const MEANING: &str = "\
        ZooKeeper has an earlier state than the console has seen, probably after a restore from a \
        backup. Clients may believe that they hold locks that they have lost, and finished items \
        may be back in their queues.";
    const FIX: &str = "\
        Restart all clients that were connected before, and check the queues for repeated work. \
        The finding ends after an hour.";

    fn sentence(&self) -> String {
        let Self { at, from, to } = *self;
        format!(
            "ZooKeeper went back to an earlier state, noticed at {at:#}: its zxid was {from} and \
             is now {to}. It was probably restored from a backup. Clients may believe that they \
             hold locks that they have lost, and finished items may be back in their queues. \
             Restart the clients that were connected before."
        )
    }

    fn summary(&self) -> String {
        let Self { from, to, .. } = *self;
        format!("ZooKeeper went back from zxid {from} to {to}.")
    }

    fn past(&self) -> Past {
        let Self { from, to, .. } = *self;
        Past::brief(format!("ZooKeeper went back from zxid {from} to {to}."))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.at)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            at: SINCE,
            from: Zxid(0x2_0000_0040),
            to: Zxid(0x1_0000_0007),
        }]
    }
}

fact!(
    /// An ephemeral znode exists, but its directory does not list it.
    pub struct UnlistedZnode {
        pub znode: FactPath,
        pub session: SessionId,
        pub server: Verbatim,
    }
);

impl FindingType for UnlistedZnode {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Ensemble(Some(CheckTopic::Listings)),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "unlisted znode",
        plural: "unlisted znodes",
        label: "Unlisted znode",
    };
    const MEANING: &str = "\
        An ephemeral znode exists, but its directory does not list it. Clients and the console \
        overlook it, so a held lock is granted again. ZooKeeper 3.9.5 and 3.9.6 can do this after \
        a restart under load; the cause, ZOOKEEPER-4846, is in 3.8.5 and 3.9.4 too. Only the \
        server of the console's session is checked.";
    const FIX: &str = "\
        Restart the client that owns the znode, so that its session ends. Then check whether two \
        clients have worked as the holder.";

    fn sentence(&self) -> String {
        let session = self.session;
        format!(
            "{} exists on {}, but its directory does not list it. If it holds a lock, that lock \
             is granted again. Restart the client of session {session}.",
            self.znode.text(),
            self.server.text()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} exists, but its directory does not list it.",
            self.znode.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} existed, but its directory did not list it.",
            self.znode.name()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.znode.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            znode: path("lock-0000000007"),
            session: session(),
            server: server(),
        }]
    }
}
