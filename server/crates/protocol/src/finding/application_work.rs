//! Work that waits in a known application. The field `fix` comes from the description of the
//! application.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{ITEM, SINCE, client_name, kafka, path, restart};
use super::profile::{Evidence, Figure, FindingRole, Profile, Threshold};
use crate::Timestamp;
use crate::fact::{Excerpt, FactPath, RecipeText, Verbatim, counted, fact};
use crate::finding::summary::Summary;

fact!(
    /// An application has a backlog of work that is not stored in a queue.
    pub struct Backlog {
        pub application: Verbatim,
        /// The application's name for one piece of work, such as `ledger`.
        pub unit: Verbatim,
        pub oldest: FactPath,
        /// The member or the peer that should take the work, if the tree names it.
        pub worker: Option<Excerpt>,
        pub count: u32,
        /// The time since which the console has seen no progress.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for Backlog {
    const PROFILE: Profile =
        Profile::new(FindingRole::Routine, Evidence::Changes(Threshold::Queue));
    const NAMES: Names = Names {
        singular: "backlog",
        plural: "backlogs",
        label: "backlog",
    };
    const MEANING: &str = "\
        An application has pending work, such as under-replicated ledgers, logs for a replication \
        peer, messages for a participant, or topics to delete or reassign. This is informational at first, \
        and becomes a warning when nothing has been processed for 5 minutes (by default). To \
        change the limit, set `thresholds.queue_s`.";
    const FIX: &str = "\
        The problem's description says what is known about this application. Do not delete the \
        znodes, because the work may be lost.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has a backlog of {} that has been stuck since {since:#}. The oldest is {}. {}",
            self.application.text(),
            self.size(),
            self.oldest.name(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        format!(
            "{} {has} a backlog of {}.",
            self.application.text(),
            self.size()
        )
    }

    fn blocker(&self) -> Option<String> {
        self.worker.as_ref().map(|worker| worker.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            unit: Verbatim::new("topic"),
            oldest: path("admin/delete_topics/orders"),
            worker: None,
            count: 2,
            since: SINCE,
            fix: restart(),
        }]
    }
}

impl Backlog {
    /// Describes the size of the backlog, such as `3 logs for archive`.
    fn size(&self) -> String {
        let size = counted(self.count, self.unit.text());
        match &self.worker {
            Some(worker) => format!("{size} for {}", worker.text()),
            None => size,
        }
    }
}

fact!(
    /// One host does not finish an item of an application's queue, so later items wait.
    pub struct BlockedQueue {
        pub application: Verbatim,
        pub item: FactPath,
        pub host: Excerpt,
        pub since: Timestamp,
        /// Whether the host has started the item.
        pub is_running: bool,
        /// The number of later items that wait for the host.
        pub waiting: u32,
        pub fix: RecipeText,
    }
);

impl FindingType for BlockedQueue {
    const PROFILE: Profile =
        Profile::new(FindingRole::ExplainsStall, Evidence::Tree).with_figure(Figure::OldestItem);
    const NAMES: Names = Names {
        singular: "queue blocked by a host",
        plural: "queues blocked by a host",
        label: "blocked by a host",
    };
    const MEANING: &str = "\
        One host has not finished an item in an application's queue for 5 minutes (by default), \
        and later items are waiting for it. In ClickHouse, the items are distributed DDL queries. \
        To change the limit, set `thresholds.queue_s`.";
    const FIX: &str = "\
        Check that the host is running and making progress. Use the application's own commands, \
        and do not delete the item: other hosts read it too.";

    fn sentence(&self) -> String {
        let since = self.since;
        let activity = if self.is_running {
            "has been running"
        } else {
            "has not started"
        };
        let later = counted(self.waiting, "later item");

        format!(
            "Host {} {activity} {} since {since:#}, and is blocking {later}. {}",
            self.host.text(),
            self.item.name(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        let is_blocking = tense.pick("is blocking", "blocked");
        format!(
            "{} {has} not finished {} and {is_blocking} later items.",
            self.host.text(),
            self.item.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.host.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |is_running, waiting| Self {
            application: kafka(),
            item: path(ITEM),
            host: client_name(),
            since: SINCE,
            is_running,
            waiting,
            fix: restart(),
        };

        vec![example(true, 1), example(false, 3)]
    }
}

fact!(
    /// Work of an application belongs to a member that has no session.
    pub struct DeadMemberHasWork {
        pub application: Verbatim,
        /// The first shard that is assigned to the member.
        pub shard: FactPath,
        pub member: Excerpt,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for DeadMemberHasWork {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Outage));
    const NAMES: Names = Names {
        singular: "shard on a dead member",
        plural: "shards on dead members",
        label: "assigned to a dead member",
    };
    const MEANING: &str = "\
        A job's shard is assigned to an instance that is gone, and no reassignment is pending. \
        The shard is not running.";
    const FIX: &str = "\
        Start another instance. That makes the leader reassign the shards.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "Shard {} is assigned to {}, which has had no session since at least {since:#}. {}",
            self.shard.name(),
            self.member.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is = tense.pick("is", "was");
        format!(
            "{} {is} gone, but shard {} {is} still assigned to it.",
            self.member.text(),
            self.shard.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.member.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            shard: path("sharding/1"),
            member: client_name(),
            since: SINCE,
            fix: restart(),
        }]
    }
}

fact!(
    /// An application cannot assign its work until one member has finished a shard.
    pub struct JobBlocked {
        pub application: Verbatim,
        pub shard: FactPath,
        pub member: Excerpt,
        /// The time at which the console first saw the problem.
        pub since: Timestamp,
        pub fix: RecipeText,
    }
);

impl FindingType for JobBlocked {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Queue));
    const NAMES: Names = Names {
        singular: "blocked job",
        plural: "blocked jobs",
        label: "blocking the job",
    };
    const MEANING: &str = "\
        A job's shards need to be reassigned, but the leader is waiting for a shard that is still \
        running. Until it finishes, no instance starts a new run. This is reported after 5 \
        minutes (by default), and only if a run must have been due. To change the limit, set \
        `thresholds.queue_s`.";
    const FIX: &str = "Check the process that is running the shard, and stop it if it is hung.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} is still running shard {}. {} has been waiting to reassign this job's shards \
             since at least {since:#}. {}",
            self.member.text(),
            self.shard.name(),
            self.application.text(),
            self.fix.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let has = tense.pick("has", "had");
        let is_blocking = tense.pick("is blocking", "blocked");
        format!(
            "{} {has} not finished shard {} and {is_blocking} the whole job.",
            self.member.text(),
            self.shard.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.member.text().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            application: kafka(),
            shard: path("sharding/1"),
            member: client_name(),
            since: SINCE,
            fix: restart(),
        }]
    }
}
