//! Findings about whether ZooKeeper's servers form one ensemble with one state.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{SINCE, path, server, servers, session};
use super::profile::{CheckTopic, Evidence, FindingRole, Profile};
use crate::fact::{FactPath, Verbatim, counted, fact};
use crate::finding::summary::{Phrase, Summary};
use crate::text::duration::format_duration_seconds;
use crate::{SessionId, Timestamp, Zxid};

fact!(
    /// The ensemble has no leader, or the console cannot open a session.
    pub struct EnsembleDown {
        pub since: Timestamp,
        /// The number of servers that answer status queries.
        pub answering: u32,
        /// The evidence that ZooKeeper may still be serving other clients, if there is any.
        pub doubt: Option<OutageDoubt>,
    }
);

fact!(
    /// Why an outage may affect only the console.
    #[derive(Copy, strum::EnumIter)]
    pub enum OutageDoubt {
        /// The servers that the console reaches are outside the quorum, but there may be others.
        UnseenServers,
        /// Servers report that they serve clients.
        ServersServe,
        /// The host names cannot be resolved.
        Dns,
        /// The console's SOCKS5 proxy does not work.
        Proxy,
        Tls,
        /// No KDC answers.
        Kerberos,
    }
);

impl OutageDoubt {
    /// Returns the clause that continues the sentence saying that the console has no session.
    fn circumstance(self) -> &'static str {
        match self {
            Self::UnseenServers => "because no server that it reaches is in a quorum",
            Self::ServersServe => "although servers report that they are serving",
            Self::Dns => "because the lookup of the host names fails",
            Self::Proxy => "because its proxy does not work",
            Self::Tls => "because the TLS connection fails",
            Self::Kerberos => "because no Kerberos KDC answers",
        }
    }

    fn advice(self) -> &'static str {
        match self {
            Self::UnseenServers => {
                "Unless other servers still have one, no client can acquire or release a lock. \
                 Check that all servers are running, and the network between them."
            }
            Self::ServersServe => {
                "The fault may be on the console's side: check its connect string, its network and \
                 the connection limit for its host. If applications fail too, check the servers' \
                 logs and disks."
            }
            Self::Dns => {
                "Check that the servers are running: in Kubernetes, the name of a pod disappears \
                 with it. If applications still work, check the console's DNS."
            }
            Self::Proxy => {
                "The fault is probably on the console's side: check the proxy or the SSH tunnel."
            }
            Self::Tls => {
                "The fault may be on the console's side: check its certificates and those of the \
                 servers, and whether applications still work."
            }
            Self::Kerberos => {
                "The fault may be on the console's side: check the KDC, and whether applications \
                 still work."
            }
        }
    }
}

impl EnsembleDown {
    /// Whether there is a sign of a fault between the console and the servers, rather than of a
    /// lost quorum.
    pub fn points_to_console(&self) -> bool {
        !matches!(self.doubt, None | Some(OutageDoubt::UnseenServers))
    }

    /// Returns whether the console sees no server that serves clients. Other problems of the
    /// servers can then be neither detected nor ruled out.
    pub fn hides_servers(&self) -> bool {
        self.answering == 0 || !self.points_to_console()
    }
}

impl FindingType for EnsembleDown {
    const PROFILE: Profile = Profile::new(FindingRole::Outage, Evidence::Ensemble(None));
    const NAMES: Names = Names {
        singular: "ZooKeeper outage",
        plural: "ZooKeeper outages",
        label: "ZooKeeper is unavailable",
    };
    const MEANING: &str = "\
        Either the servers have no leader, or none of them answers, or the console has been unable \
        to open a session for 30 seconds. Without a leader, no client can acquire or release a \
        lock. The console is showing the last known state, and may miss other problems. While \
        enough servers are running to elect a leader, it is a warning for the first 30 seconds.";
    const FIX: &str = "\
        Start the stopped servers, and check the network between them. If applications are still \
        working, check the console's way to ZooKeeper: DNS, network, proxy and certificates.";

    fn sentence(&self) -> String {
        let since = self.since;
        match (self.doubt, self.answering) {
            (Some(doubt), _) => format!(
                "The console has had no working session since {since:#}, {}. {}",
                doubt.circumstance(),
                doubt.advice()
            ),
            (None, 0) => format!(
                "The console has been unable to reach any ZooKeeper server since {since:#}. Check \
                 that the servers are running. The console's own network may also be the cause: \
                 check whether applications still work."
            ),
            (None, answering) => format!(
                "ZooKeeper has had no leader since {since:#}, with {} responding. No client can \
                 acquire or release a lock. Start the stopped servers, and check the network \
                 between them.",
                counted(answering, "server")
            ),
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                let sentence = match (self.doubt, self.answering) {
                    (Some(OutageDoubt::UnseenServers), _) => "No reachable server is in a quorum.",
                    (Some(OutageDoubt::Dns), _) => "Cannot resolve the servers' host names.",
                    (Some(_), _) => {
                        "Cannot open a session. The fault may be on the console's side."
                    }
                    (None, 0) => "Cannot reach any ZooKeeper server.",
                    (None, _) => "ZooKeeper has no leader.",
                };
                sentence.to_owned()
            }
            Tense::Past => {
                let sentence = match (self.doubt, self.answering) {
                    (Some(OutageDoubt::UnseenServers), _) => "No reachable server was in a quorum.",
                    (Some(OutageDoubt::Dns), _) => {
                        "The console could not resolve the servers' host names."
                    }
                    (Some(_), _) => {
                        "The console could not open a session. The fault may have been on its side."
                    }
                    (None, 0) => "The console could not reach any ZooKeeper server.",
                    (None, _) => "ZooKeeper had no leader.",
                };
                sentence.to_owned()
            }
        }
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |answering, doubt| Self {
            since: SINCE,
            answering,
            doubt,
        };

        let doubts = <OutageDoubt as strum::IntoEnumIterator>::iter();
        let mut examples = vec![example(0, None), example(1, None)];
        examples.extend(doubts.map(|doubt| example(1, Some(doubt))));
        examples
    }
}

fact!(
    /// A voting server is out, and the loss of one more ends the quorum.
    pub struct QuorumAtRisk {
        /// The number of voting servers that are available. `None` if the console could not see
        /// some voters, whose state makes no difference to the finding.
        pub available: Option<u32>,
        pub voters: u32,
        /// Whether five minutes have passed without any missing voter returning. The finding is
        /// then critical, because this is no longer an ordinary restart.
        #[serde(default)]
        pub is_prolonged: bool,
    }
);

impl QuorumAtRisk {
    fn subject(&self) -> String {
        match self.available {
            Some(available) => format!("Only {available} of {} voting servers", self.voters),
            None => "Just enough voting servers".to_owned(),
        }
    }
}

impl FindingType for QuorumAtRisk {
    const PROFILE: Profile = Profile::new(
        FindingRole::FollowsLostServer,
        Evidence::Ensemble(Some(CheckTopic::Servers)),
    );
    const NAMES: Names = Names {
        singular: "quorum at risk",
        plural: "quorums at risk",
        label: "quorum at risk",
    };
    const MEANING: &str = "\
        A voting server is unavailable, and the remaining servers are just enough for a quorum. If \
        one more fails, ZooKeeper stops serving. With groups or weights, that may be true of only \
        some of them. It becomes critical when no missing server has returned for five minutes.";
    const FIX: &str = "\
        Bring the missing servers back. Until then, do not restart any other server.";

    fn sentence(&self) -> String {
        let state = if self.is_prolonged {
            "have been available for over five minutes, which is longer than a restart should take"
        } else {
            "are available"
        };

        format!(
            "{} {state}. If one more fails, ZooKeeper can lose its quorum. Bring the missing \
             servers back before you restart any other.",
            self.subject()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let are = tense.pick("are", "were");
        format!("{} {are} available.", self.subject())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |available, is_prolonged| Self {
            available,
            voters: 3,
            is_prolonged,
        };

        vec![
            example(Some(2), false),
            example(None, false),
            example(Some(2), true),
        ]
    }
}

fact!(
    /// No address of the connect string leads to a member of the ensemble.
    pub struct OutdatedConnectString {
        /// The members in `/zookeeper/config`.
        pub members: Vec<Verbatim>,
        pub since: Timestamp,
    }
);

impl FindingType for OutdatedConnectString {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Ensemble(None));
    const NAMES: Names = Names {
        singular: "outdated connect string",
        plural: "outdated connect strings",
        label: "connect string outdated",
    };
    const MEANING: &str = "\
        All servers in the console's connect string have been removed from the ensemble. The \
        console opens sessions only at these addresses, so it can show no znodes and release no \
        lock once they stop.";
    const FIX: &str = "\
        Change the cluster's connect string to the current members. Check those of your \
        applications too.";

    fn sentence(&self) -> String {
        format!(
            "No server in the console's connect string is a member of the ensemble any more. \
             Change the connect string to the current members: {}.",
            Verbatim::join(&self.members)
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!("The console's connect string {has} only removed servers.")
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            members: servers(),
            since: SINCE,
        }]
    }
}

fact!(
    /// A server does not answer, or is outside the quorum.
    pub struct ServerUnavailable {
        pub server: Verbatim,
        pub since: Timestamp,
        /// Whether the server answers.
        pub is_running: bool,
        #[serde(default)]
        pub was_leader: bool,
        /// How long the ensemble may have had no leader: the time from the last sample in which
        /// this server was the leader to the first sample with another leader, rounded up to whole
        /// seconds.
        pub leaderless_ms: Option<u64>,
    }
);

impl ServerUnavailable {
    fn state(&self, tense: Tense) -> String {
        let server = self.server.text();
        let is = tense.pick("is", "was");
        match self.is_running {
            true => format!("{server} {is} outside the quorum."),
            false => format!("{server} {is} not responding."),
        }
    }

    /// Returns a sentence, with a leading space, that says that the server was the leader. Returns
    /// an empty string if it was not.
    fn leadership(&self) -> String {
        match self.leaderless_ms {
            Some(millis) => format!(
                " It was the leader, and ZooKeeper had none for up to {}.",
                format_duration_seconds(millis)
            ),
            None if self.was_leader => " It was the leader.".to_owned(),
            None => String::new(),
        }
    }

    fn summarize(&self, sentence: String) -> Summary {
        let mut summary = Summary::from(sentence);
        if self.was_leader {
            summary.add_sentence([Phrase::from(self.leadership().trim_start())]);
        }
        summary
    }
}

impl FindingType for ServerUnavailable {
    const PROFILE: Profile = Profile::new(FindingRole::LostServer, Evidence::Ensemble(None));
    const NAMES: Names = Names {
        singular: "unavailable server",
        plural: "unavailable servers",
        label: "server unavailable",
    };
    const MEANING: &str = "\
        A server is not responding to the console, or is running outside the quorum. Its clients \
        move to other servers, and the ensemble can tolerate one failure fewer.";
    const FIX: &str = "\
        Check that the server is running, and read its log. Then check its network connection to \
        the other servers and to the console. A server also appears unresponsive if the console's \
        host has reached its connection limit there (to raise it, set `maxClientCnxns`).";

    fn sentence(&self) -> String {
        let server = self.server.text();
        let since = self.since;
        let leadership = self.leadership();

        if self.is_running {
            format!(
                "{server} is running but has been outside the quorum since {since:#}.{leadership} \
                 Check its log and its network connection to the other servers."
            )
        } else {
            format!(
                "{server} has not responded since {since:#}.{leadership} Check that it is running \
                 and reachable."
            )
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        self.summarize(self.state(tense))
    }

    fn past_sentence(&self) -> Option<String> {
        Some(format!("{}{}", self.state(Tense::Past), self.leadership()))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.server.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |is_running, was_leader, leaderless_ms| Self {
            server: server(),
            since: SINCE,
            is_running,
            was_leader,
            leaderless_ms,
        };

        vec![
            example(false, false, None),
            example(true, false, None),
            example(false, true, None),
            example(false, true, Some(22_000)),
        ]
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Servers)),
    );
    const NAMES: Names = Names {
        singular: "lagging follower",
        plural: "lagging followers",
        label: "lagging",
    };
    const MEANING: &str = "\
        A follower or observer is missing a transaction that the leader had three seconds ago. \
        Its clients read stale data, and their watches fire late.";
    const FIX: &str = "\
        Check the server's disk, garbage collection and network connection to the leader.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been lagging behind the leader since {since:#}. Its clients are reading stale \
             data. Check its disk and its network connection to the leader.",
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_lagging = tense.pick("is lagging", "lagged");
        format!("{} {is_lagging} behind the leader.", self.server.text())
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Servers)),
    );
    const NAMES: Names = Names {
        singular: "version mismatch",
        plural: "version mismatches",
        label: "versions differ",
    };
    const MEANING: &str = "\
        The servers are running different ZooKeeper versions. This is normal during a rolling \
        upgrade.";
    const FIX: &str = "Finish the upgrade. The Ensemble page shows each server's version.";

    fn sentence(&self) -> String {
        format!(
            "The servers are running different ZooKeeper versions: {}. Finish the upgrade.",
            Verbatim::join(&self.versions)
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let are_running = tense.pick("are running", "ran");
        format!("The servers {are_running} different versions.")
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            versions: ["3.8.0", "3.9.5"].map(Verbatim::new).into(),
        }]
    }
}

fact!(
    /// The addresses of the cluster lead to servers that do not share one tree.
    pub struct SeparateServers {
        pub servers: Vec<Verbatim>,
        pub since: Timestamp,
        pub evidence: SplitEvidence,
    }
);

impl FindingType for SeparateServers {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::OneEnsemble)),
    );
    const NAMES: Names = Names {
        singular: "split ensemble",
        plural: "split ensembles",
        label: "not one ensemble",
    };
    const MEANING: &str = "\
        The connect string points to standalone servers or to more than one ensemble. Each has \
        its own tree and grants every lock independently. The console only shows the tree of the \
        server that it is connected to.";
    const FIX: &str = "\
        If the connect string is wrong, correct it. Otherwise, stop the clients, choose the \
        server whose data you want to keep, and move the other servers' data aside. Configure the \
        same `server.N` lines on all servers, and a unique `myid` on each. Start the chosen \
        server first.";

    fn sentence(&self) -> String {
        let since = self.since;
        let sign = match self.evidence {
            SplitEvidence::Standalone => "standalone",
            SplitEvidence::Leaders => "leaders",
            SplitEvidence::OtherEnsemble => "in another ensemble",
        };
        let servers = Verbatim::join(&self.servers);

        format!(
            "The servers have not formed a single ensemble since at least {since:#} ({sign}: \
             {servers}). They have separate trees, so a lock can have several holders. Check the \
             connect string and the server.N lines in each zoo.cfg."
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                "The servers do not form a single ensemble, so a lock can have several holders."
                    .to_owned()
            }
            Tense::Past => {
                "The servers did not form a single ensemble, so a lock could have several holders."
                    .to_owned()
            }
        }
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
        /// The servers run in standalone mode, although the cluster has another server.
        Standalone,
        /// Each of the servers is a leader.
        Leaders,
        /// The servers are followers, but their IDs or zxids don't fit the ensemble of the other
        /// servers.
        OtherEnsemble,
    }
);

fact!(
    /// Members with the same version count different numbers of znodes at the same zxid.
    pub struct ServersDisagree {
        /// The servers that differ from a majority of the voters. Empty if no majority is seen to
        /// agree.
        pub outliers: Vec<Verbatim>,
        pub since: Timestamp,
    }
);

impl FindingType for ServersDisagree {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Servers)),
    );
    const NAMES: Names = Names {
        singular: "data inconsistency",
        plural: "data inconsistencies",
        label: "trees differ",
    };
    const MEANING: &str = "\
        Servers with the same version count different numbers of znodes at the same zxid. A \
        client's view depends on its server, so a lock can have several holders. The console only \
        shows the tree of the server that it is connected to.";
    const FIX: &str = "\
        Compare the trees first: a damaged leader can pass its tree on, so the majority may be \
        wrong. If the majority is right and running, stop the server that differs, move its \
        version-2 folders aside, and start it. It then copies the leader's tree, which a restart \
        alone may not do. Otherwise, back up each server's data before you change anything.";

    fn sentence(&self) -> String {
        let since = self.since;
        let advice = match self.blocker() {
            Some(outliers) => format!(
                "The majority disagrees with {outliers}. Either side may be the damaged one, so \
                 compare their trees before you restart any server."
            ),
            None => "No majority is seen to agree. Compare the trees before you restart any \
                     server."
                .to_owned(),
        };

        format!(
            "The servers have had different numbers of znodes at the same zxid since at least \
             {since:#}, so a lock can have several holders. {advice}"
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let differs = tense.pick("differs", "differed");
        let have = tense.pick("have", "had");
        match self.blocker() {
            Some(outliers) => format!("The tree on {outliers} {differs} from the majority's."),
            None => format!("The servers {have} different trees."),
        }
    }

    fn blocker(&self) -> Option<String> {
        (!self.outliers.is_empty()).then(|| Verbatim::join(&self.outliers))
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |outliers| Self {
            outliers,
            since: SINCE,
        };

        vec![example(vec![server()]), example(Vec::new())]
    }
}

fact!(
    /// A member's count of digest mismatches rises.
    pub struct DigestMismatch {
        pub server: Verbatim,
        pub since: Timestamp,
    }
);

impl FindingType for DigestMismatch {
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Servers)),
    );
    const NAMES: Names = Names {
        singular: "digest mismatch",
        plural: "digest mismatches",
        label: "digest mismatch",
    };
    const MEANING: &str = "\
        After a write, the checksum of a server's tree differs from the one that the leader \
        expects. Either of the two may be the damaged one.";
    const FIX: &str = "\
        Compare the servers' trees before you restart any. If only this server is damaged and the \
        others are running, stop it, move its version-2 folders aside, and start it. It then \
        copies the leader's tree.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been counting digest mismatches since at least {since:#}, so the servers may \
             have different trees. Compare their numbers of znodes.",
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_counting = tense.pick("is counting", "counted");
        format!("{} {is_counting} digest mismatches.", self.server.text())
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
    /// ZooKeeper has gone back to an earlier state.
    pub struct ZxidWentBack {
        pub at: Timestamp,
        pub from: Zxid,
        pub to: Zxid,
    }
);

impl ZxidWentBack {
    /// Describes how far ZooKeeper went back. The zxid may have advanced even though the znodes
    /// went back, and the text then names only the old zxid.
    fn states(&self) -> String {
        let Self { from, to, .. } = *self;
        if to < from {
            format!("from zxid {from} to {to}")
        } else {
            format!("to a state before zxid {from}")
        }
    }
}

impl FindingType for ZxidWentBack {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Event);
    const NAMES: Names = Names {
        singular: "ZooKeeper rollback",
        plural: "ZooKeeper rollbacks",
        label: "ZooKeeper rolled back",
    };
    const MEANING: &str = "\
        ZooKeeper is in an earlier state than the console has already seen, probably because it \
        was restored from a backup. Clients may think that they still hold locks they have lost, \
        and finished items may be back in their queues.";
    const FIX: &str = "\
        Restart all clients that were connected before the rollback, and check the queues for \
        duplicate work. Then dismiss the incident, because ZooKeeper does not show that this is done.";

    fn sentence(&self) -> String {
        let (states, at) = (self.states(), self.at);
        format!(
            "ZooKeeper rolled back {states}, which the console noticed at {at:#}. \
             It was probably restored from a backup. Clients may think that they still hold locks \
             they have lost, and finished items may be back in their queues. Restart the clients \
             that were connected before the rollback."
        )
    }

    fn summary(&self, _: Tense) -> impl Into<Summary> {
        format!("ZooKeeper rolled back {}.", self.states())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.at)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |to| Self {
            at: SINCE,
            from: Zxid(0x2_0000_0040),
            to: Zxid(to),
        };

        vec![example(0x1_0000_0007), example(0x2_0000_0042)]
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
    const PROFILE: Profile = Profile::new(
        FindingRole::Fault,
        Evidence::Ensemble(Some(CheckTopic::Listings)),
    );
    const NAMES: Names = Names {
        singular: "unlisted znode",
        plural: "unlisted znodes",
        label: "unlisted znode",
    };
    const MEANING: &str = "\
        An ephemeral znode exists, but its directory does not list it. Neither clients nor the \
        console's tree can see it, so a lock that it holds will be granted again. ZooKeeper 3.9.5 \
        and 3.9.6 can do this after a restart under load. The underlying bug, ZOOKEEPER-4846, is \
        also in 3.8.5 and 3.9.4. The console only checks the server that it is connected to.";
    const FIX: &str = "\
        Restart the client that owns the znode, so that its session ends. Then check whether two \
        clients held the lock at the same time.";

    fn sentence(&self) -> String {
        let session = self.session;
        format!(
            "{} exists on {}, but its directory does not list it. If it holds a lock, that lock \
             will be granted again. Restart the client that owns session {session}.",
            self.znode.text(),
            self.server.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let exists = tense.pick("exists", "existed");
        let does = tense.pick("does", "did");
        format!(
            "{} {exists}, but its directory {does} not list it.",
            self.znode.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.znode.name().to_owned())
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
