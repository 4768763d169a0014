//! The members and leaders of known applications. The field `fix` comes from the description of
//! the application.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{
    ITEM, OTHER_SESSION, SINCE, client, client_name, excerpt, kafka, path, restart, znode,
};
use super::profile::{Evidence, FindingRole, Profile, Threshold};
use crate::Timestamp;
use crate::fact::{Client, Excerpt, FactPath, RecipeText, Verbatim, counted, fact};
use crate::finding::summary::Summary;

fact!(
    /// Members of an application are alive, and none of them leads.
    pub struct NoLeader {
        pub application: Verbatim,
        /// The application's name for its leader.
        pub role: Verbatim,
        /// One of the live members.
        pub member: Client,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for NoLeader {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Outage));
    const NAMES: Names = Names {
        singular: "missing leader",
        plural: "missing leaders",
        label: "running without a leader",
    };
    const MEANING: &str = "\
        An application has live members, but none of them has been the leader for at least 30 \
        seconds (by default). Check whether the work that needs a leader has stopped. To change \
        the limit, set the first value of `thresholds.outage_s`.";
    const FIX: &str = "\
        Check the members' logs to see why none is taking over. The problem's description says what \
        is known about this application. Do not create or delete its znodes by hand.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has had no {} since at least {since:#}, although members such as {} are alive. {}",
            self.application.text(),
            self.role.text(),
            self.member.label_in_sentence(&[]),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!("{} {has} no {}.", self.application.text(), self.role.text())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            role: Verbatim::new("controller"),
            member: Client::new(&znode("brokers/ids/7"), None, None),
            since: SINCE,
            fix: restart(),
        }]
    }
}

fact!(
    /// The session that has published itself as the leader of an application is not the first
    /// candidate of the election.
    pub struct PublishedLeaderDiffers {
        pub application: Verbatim,
        /// The application's name for its leader.
        pub role: Verbatim,
        /// The client that has published itself as the leader, with the znode in which it did so.
        pub published: Client,
        /// The first candidate of the election. `null` if the election has no candidate.
        pub first_candidate: Option<Client>,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for PublishedLeaderDiffers {
    const PROFILE: Profile = Profile::new(
        FindingRole::DoubtsHolders,
        Evidence::Changes(Threshold::Outage),
    );
    const NAMES: Names = Names {
        singular: "leader mismatch",
        plural: "leader mismatches",
        label: "another session is leading",
    };
    const MEANING: &str = "\
        Applications such as Solr and Flink publish their leader in a znode. For at least 30 \
        seconds (by default), that znode has belonged to a session other than the election's \
        first candidate. The old leader may still be running, and the new one may be unable to \
        take over. To change the limit, set the first value of `thresholds.outage_s`.";
    const FIX: &str = "\
        Find the process behind the published session. The problem's description says what is known \
        about this application. Do not delete candidates: in our runs with Solr and Flink, that did \
        not stop the old leader.";

    fn sentence(&self) -> String {
        let since = self.since;
        let election = match &self.first_candidate {
            Some(candidate) => format!(
                "the first candidate is {}",
                candidate.label_in_sentence(&[])
            ),
            None => "the election has no candidate".to_owned(),
        };

        format!(
            "{} has published itself as the {} {}, but {election}. This has been the case since \
             at least {since:#}. {}",
            self.published.text(),
            self.application.text(),
            self.role.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_acting = tense.pick("is acting", "acted");
        let is = tense.pick("is", "was");
        format!(
            "{} {is_acting} as the {} {} but {is} not the first candidate.",
            self.published.label(),
            self.application.text(),
            self.role.text()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.published.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |first_candidate| Self {
            application: Verbatim::new("Solr"),
            role: Verbatim::new("overseer"),
            published: Client::new(&znode("overseer_elect/leader"), None, Some(OTHER_SESSION)),
            first_candidate,
            since: SINCE,
            fix: RecipeText::new(crate::fact::Guidance::Tried("Restart its node.")),
        };

        vec![example(Some(client())), example(None)]
    }
}

fact!(
    /// The previous leader of an application has kept working after another one was elected.
    pub struct SecondLeader {
        pub application: Verbatim,
        /// The application's name for its leader.
        pub role: Verbatim,
        pub elected: Client,
        pub previous: Excerpt,
        /// The time of the election.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for SecondLeader {
    const PROFILE: Profile = Profile::new(FindingRole::DoubtsHolders, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "second leader",
        plural: "second leaders",
        label: "the previous leader kept working",
    };
    const MEANING: &str = "\
        A new leader was elected, but the previous one has written to ZooKeeper since then. In \
        Kafka, this happens if the controller's znode is deleted during a migration to KRaft.";
    const FIX: &str = "\
        Follow the advice for this application in the problem's description before you restart \
        either leader.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} elected {} as a second {} at {since:#}, and {} has kept working. {}",
            self.application.text(),
            self.elected.label_in_sentence(&[]),
            self.role.text(),
            self.previous.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!(
            "{} {has} a second {}.",
            self.application.text(),
            self.role.text()
        )
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            role: Verbatim::new("controller"),
            elected: client(),
            previous: client_name(),
            since: SINCE,
            fix: restart(),
        }]
    }
}

fact!(
    /// Candidates win the election of an application, but none of them replaces the previous
    /// leader.
    pub struct FailedTakeover {
        pub application: Verbatim,
        /// The application's name for its leader.
        pub role: Verbatim,
        /// The previous leader, with the znode that still names it as the leader.
        pub previous: Client,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for FailedTakeover {
    const PROFILE: Profile = Profile::new(
        FindingRole::DoubtsHolders,
        Evidence::Changes(Threshold::Outage),
    );
    const NAMES: Names = Names {
        singular: "failed takeover",
        plural: "failed takeovers",
        label: "no candidate has taken over",
    };
    const MEANING: &str = "\
        In applications such as HDFS, the winner of the election writes its name into a znode \
        before it starts to lead. For at least 30 seconds (by default), that znode has still \
        named the previous leader, so the winner is not leading. To change the limit, set the \
        first value of `thresholds.outage_s`.";
    const FIX: &str = "\
        Check the log of the candidate that wins the election, and follow the advice for this \
        application in the problem's description. Do not delete the znode that names the previous \
        leader: the console cannot see whether that leader is still running.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been trying to replace its {} {} since at least {since:#}, but no candidate \
             has taken over. {}",
            self.application.text(),
            self.role.text(),
            self.previous.label_in_sentence(&[]),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has_taken = tense.pick("has taken", "took");
        format!("No candidate {has_taken} over from {}.", self.leader())
    }

    fn blocker(&self) -> Option<String> {
        Some(self.previous.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: Verbatim::new("Hadoop"),
            role: Verbatim::new("active node"),
            previous: client(),
            since: SINCE,
            fix: restart(),
        }]
    }
}

impl FailedTakeover {
    /// Describes the previous leader, such as `the Hadoop active node nn1`.
    fn leader(&self) -> String {
        format!(
            "the {} {} {}",
            self.application.text(),
            self.role.text(),
            self.previous.label_in_sentence(&[])
        )
    }
}

fact!(
    /// Parts of a running application have no leader, because none of their replicas is alive.
    pub struct PartWithoutLeader {
        pub application: Verbatim,
        /// The application's name for a part, such as `partition`.
        pub unit: Verbatim,
        /// The znode of the first part.
        pub part: FactPath,
        /// The application's name for the first part, such as `orders-0`.
        pub name: Excerpt,
        pub count: u32,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for PartWithoutLeader {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Outage));
    const NAMES: Names = Names {
        singular: "leaderless partition or shard",
        plural: "leaderless partitions or shards",
        label: "no leader",
    };
    const MEANING: &str = "\
        A partition or shard has no leader, because none of the replicas that could lead it is \
        alive. Other members of the application are still running.";
    const FIX: &str = "Start the members that host its replicas.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has had {} without a leader since at least {since:#}, including {}. {}",
            self.application.text(),
            self.parts(),
            self.name.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!(
            "{} {has} {} without a leader, including {}.",
            self.application.text(),
            self.parts(),
            self.name.text()
        )
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            unit: Verbatim::new("partition"),
            part: path(ITEM),
            name: client_name(),
            count: 3,
            since: SINCE,
            fix: restart(),
        }]
    }
}

impl PartWithoutLeader {
    /// Returns the number of parts with their unit, such as `3 partitions`.
    fn parts(&self) -> String {
        counted(self.count, self.unit.text())
    }
}

fact!(
    /// A member of an application is registered, but not running.
    pub struct InactiveMember {
        pub application: Verbatim,
        pub member: FactPath,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for InactiveMember {
    const PROFILE: Profile =
        Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Abandoned));
    const NAMES: Names = Names {
        singular: "inactive member",
        plural: "inactive members",
        label: "not running",
    };
    const MEANING: &str = "\
        A member of an application, such as a ClickHouse replica, is registered but has had no \
        ephemeral znode for 10 minutes (by default). Its process has stopped or lost its session. \
        To change the limit, set `thresholds.abandoned_s`.";
    const FIX: &str = "\
        Start the member. If it is gone for good, remove it with the application's own command, \
        not by deleting znodes.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} is registered with {} at {} but has had no session since at least {since:#}. {}",
            self.member.name(),
            self.application.text(),
            self.member.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is = tense.pick("is", "was");
        format!(
            "{} {is} registered with {} but {is} not running.",
            self.member.name(),
            self.application.text()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.member.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            member: path("brokers/ids/7"),
            since: SINCE,
            fix: restart(),
        }]
    }
}

fact!(
    /// A member of an application reports in its own znode that it has failed.
    pub struct FailedMember {
        pub application: Verbatim,
        pub member: FactPath,
        /// The member's state in the application's own words, such as `start failed`.
        pub state: Excerpt,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for FailedMember {
    const PROFILE: Profile = Profile::new(
        FindingRole::ExplainsStall,
        Evidence::Changes(Threshold::Outage),
    );
    const NAMES: Names = Names {
        singular: "failed member",
        plural: "failed members",
        label: "a member has failed",
    };
    const MEANING: &str = "\
        A member of an application such as Patroni has a session, but reports in its znode that \
        its server has failed. It has not recovered for at least 30 seconds (by default). To \
        change the limit, set the first value of `thresholds.outage_s`.";
    const FIX: &str = "\
        Check the member's log, and follow the advice for this application in the problem's \
        description.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "The {} member {} has been failing since at least {since:#}: its state is \"{}\". {}",
            self.application.text(),
            self.member.name(),
            self.state.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let reports = tense.pick("reports", "reported");
        let has = tense.pick("has", "had");
        format!(
            "The {} member {} {reports} that it {has} failed.",
            self.application.text(),
            self.member.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.member.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: Verbatim::new("Patroni"),
            member: path("members/pg2"),
            state: excerpt(),
            since: SINCE,
            fix: restart(),
        }]
    }
}

fact!(
    /// Members of an application are registered with znodes that outlive their processes.
    pub struct PersistentRegistration {
        pub application: Verbatim,
        pub example: FactPath,
        pub count: u32,
        pub fix: RecipeText,
    }
);

impl FindingType for PersistentRegistration {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "persistent registration",
        plural: "persistent registrations",
        label: "persistent: stays if its process exits",
    };
    const MEANING: &str = "\
        An application's members are registered with persistent znodes instead of ephemeral ones. \
        They stay listed after their processes exit, so the console cannot tell whether they are \
        running.";
    const FIX: &str = "\
        Check that each listed member is running, with the application's own tools.";

    fn sentence(&self) -> String {
        let others = match self.count {
            ..2 => String::new(),
            count => format!(" This directory has {count} such registrations."),
        };

        format!(
            "{} is registered with a persistent znode, so it stays listed in {} after its process \
             exits.{others} {}",
            self.example.name(),
            self.application.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        let are = tense.pick("are", "were");
        format!(
            "{} {has} members that {are} registered with persistent znodes.",
            self.application.text()
        )
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |count| Self {
            application: kafka(),
            example: path("brokers/ids/7"),
            count,
            fix: restart(),
        };

        vec![example(1), example(2)]
    }
}

fact!(
    /// Clients of an application use a service that no member provides.
    pub struct NoProvider {
        pub application: Verbatim,
        /// The applications that have provided the service, if the registry names them.
        pub applications: Option<Excerpt>,
        pub service: FactPath,
        pub consumer_count: u32,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for NoProvider {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Outage));
    const NAMES: Names = Names {
        singular: "service without a provider",
        plural: "services without a provider",
        label: "no provider",
    };
    const MEANING: &str = "\
        Clients have subscribed to a service that has no registered provider. Their calls will \
        fail unless they also use another registry, which the console cannot see.";
    const FIX: &str = "Start a provider, or check its log to see why it has not registered.";

    fn sentence(&self) -> String {
        let since = self.since;
        let providers = self
            .applications
            .as_ref()
            .map(|names| format!(" It was provided by {}.", names.text()));

        format!(
            "{} has {}, but has had no provider in this ZooKeeper since at least {since:#}.{} {}",
            self.service.name(),
            counted(self.consumer_count, "consumer"),
            providers.unwrap_or_default(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!("{} {has} consumers but no provider.", self.service.name())
    }

    fn blocker(&self) -> Option<String> {
        self.applications
            .as_ref()
            .map(|names| names.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            applications: Some(excerpt()),
            service: path("com.example.Stock"),
            consumer_count: 1,
            since: SINCE,
            fix: restart(),
        }]
    }
}
