//! Directories with unexpected children, or near one of their limits.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{SINCE, path};
use super::period::{Period, time_to_limit};
use super::profile::{Evidence, FindingRole, FixKind, Profile};
use crate::Timestamp;
use crate::fact::{FactPath, Verbatim, counted, fact};
use crate::finding::summary::{Phrase, Summary};
use crate::text::size::format_size;

fact!(
    /// A lock or queue has a child that its clients did not create.
    pub struct ForeignChild {
        /// One of the foreign children. `null` if the sampled children included none.
        pub example: Option<FactPath>,
        pub is_only: bool,
        pub expected_creator: Creator,
        pub effect: ForeignChildEffect,
    }
);

impl FindingType for ForeignChild {
    const PROFILE: Profile = Profile::new(FindingRole::DoubtsHolders, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "directory with unexpected children",
        plural: "directories with unexpected children",
        label: "unexpected child",
    };
    const MEANING: &str = "\
        A lock or queue directory contains a child that does not belong to its recipe. Some \
        libraries ignore such a child. Others fail, or mistake it for the holder, a lease or an \
        item. The problem's description says which applies here.";
    const FIX: &str = "\
        Find the application that created the child, and give it a directory of its own. Delete \
        the child if it is causing harm, but not if it may be another application's lock znode.";

    fn sentence(&self) -> String {
        let example = self.example.as_ref().map(FactPath::name);
        let consequence = match &self.effect {
            ForeignChildEffect::BlocksLock { library } => {
                let child = example.unwrap_or("A child");
                return format!(
                    "{child} is not a contender, but {} mistakes it for the holder because it \
                     sorts first. No client can acquire this lock until you delete that znode.",
                    library.text()
                );
            }
            ForeignChildEffect::MayBeContender => {
                "It has a sequence number, so another application may be using it to hold this \
                 lock and block the other clients. Find that application before you change \
                 anything."
            }
            ForeignChildEffect::SortsLast => {
                "It sorts after the contenders, so the lock still works."
            }
            ForeignChildEffect::FailsGoLock => {
                "go-zookeeper expects a number at the end of every name. Without one, its Lock() \
                 fails and leaves its own znode behind. Delete the child."
            }
            ForeignChildEffect::FailsLeaderElectionSupport => {
                "LeaderElectionSupport expects a number in every name and fails on this one. If \
                 you use that class, delete the child."
            }
            ForeignChildEffect::IgnoredByKazoo => "kazoo ignores such children.",
            ForeignChildEffect::CountsAsLease => {
                "kazoo counts every child as a lease, so the semaphore admits fewer clients than \
                 it should. Delete the child."
            }
            ForeignChildEffect::TakenAsItem => {
                "kazoo's consumers treat it as an item. Delete the child."
            }
            ForeignChildEffect::StopsDelayQueue => {
                "Curator's consumers take it for overdue and set no timer, so a due item waits until \
                 another child is created or deleted. Move or delete the child."
            }
            ForeignChildEffect::StopsKazooQueue => {
                "It has children, so kazoo's consumers cannot delete it. Once they reach it, each \
                 get() fails with NotEmptyError. Move or delete the child."
            }
            ForeignChildEffect::DeletedByCurator => {
                "Curator's consumers treat it as an item. Unless its data is in Curator's format, \
                 they delete it without delivering it."
            }
            ForeignChildEffect::IgnoredByConsumers => "Consumers ignore such children.",
            ForeignChildEffect::NotDeclared => {
                "Its name does not match the member pattern of the declared recipe, or its number \
                 is invalid."
            }
            ForeignChildEffect::Unknown => "The console does not know how this library treats it.",
        };

        let (children, example) = match (self.is_only, example) {
            (true, Some(name)) => ("a child", format!(": {name}")),
            (true, None) => ("a child", String::new()),
            (false, Some(name)) => ("children", format!(", for example {name}")),
            (false, None) => ("children", String::new()),
        };
        let creator = match self.expected_creator {
            Creator::Contender => "contender",
            Creator::Producer => "producer",
        };

        format!("This directory has {children} that no {creator} created{example}. {consequence}")
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                if self.effect.stops_queue() {
                    return "A child that is not an item keeps consumers from taking items."
                        .to_owned();
                }
                "This directory has children that its clients did not create.".to_owned()
            }
            Tense::Past => {
                "This directory had children that its clients did not create.".to_owned()
            }
        }
    }

    fn blocker(&self) -> Option<String> {
        self.example.as_ref().map(|child| child.name().to_owned())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let only_child = |expected_creator, effect| Self {
            example: Some(path("locks/pay/config")),
            is_only: true,
            expected_creator,
            effect,
        };
        let in_lock = |effect| only_child(Creator::Contender, effect);
        let ignored = |is_only, example| Self {
            example,
            is_only,
            expected_creator: Creator::Producer,
            effect: ForeignChildEffect::IgnoredByConsumers,
        };

        vec![
            in_lock(ForeignChildEffect::BlocksLock {
                library: Verbatim::new("Curator"),
            }),
            in_lock(ForeignChildEffect::SortsLast),
            in_lock(ForeignChildEffect::FailsGoLock),
            in_lock(ForeignChildEffect::FailsLeaderElectionSupport),
            in_lock(ForeignChildEffect::IgnoredByKazoo),
            in_lock(ForeignChildEffect::CountsAsLease),
            in_lock(ForeignChildEffect::NotDeclared),
            in_lock(ForeignChildEffect::Unknown),
            in_lock(ForeignChildEffect::MayBeContender),
            only_child(Creator::Producer, ForeignChildEffect::TakenAsItem),
            only_child(Creator::Producer, ForeignChildEffect::StopsDelayQueue),
            only_child(Creator::Producer, ForeignChildEffect::StopsKazooQueue),
            only_child(Creator::Producer, ForeignChildEffect::DeletedByCurator),
            ignored(false, Some(path("jobs/config"))),
            ignored(false, None),
            ignored(true, None),
        ]
    }
}

fact!(
    /// The role of the clients that create the members of a directory.
    #[derive(Copy)]
    pub enum Creator {
        Contender,
        Producer,
    }
);

fact!(
    /// How the library of a lock or queue treats a child that it did not create.
    pub enum ForeignChildEffect {
        /// The child sorts first, so the library mistakes it for the holder.
        BlocksLock {
            library: Verbatim,
        },
        SortsLast,
        FailsGoLock,
        FailsLeaderElectionSupport,
        IgnoredByKazoo,
        CountsAsLease,
        TakenAsItem,
        IgnoredByConsumers,
        /// The child does not match the declared recipe.
        NotDeclared,
        Unknown,
        /// The child has a sequence number, so it may hold the lock for an unknown application.
        MayBeContender,
        /// Curator's delay queue treats the child as overdue, so consumers set no timer.
        StopsDelayQueue,
        /// The child has children of its own, so consumers of kazoo's `Queue` fail to delete it.
        StopsKazooQueue,
        /// The child's name begins like the name of a Curator item.
        DeletedByCurator,
    }
);

impl ForeignChildEffect {
    /// Whether running consumers stop taking items because of the child.
    pub fn stops_queue(&self) -> bool {
        matches!(self, Self::StopsDelayQueue | Self::StopsKazooQueue)
    }
}

fact!(
    /// A directory has many empty directories of unused locks.
    pub struct LeftOverDirectories {
        pub count: u32,
        pub example: FactPath,
        pub created: Timestamp,
    }
);

impl FindingType for LeftOverDirectories {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "path with leftover directories",
        plural: "paths with leftover directories",
        label: "leftover directories",
    };
    const MEANING: &str = "\
        A directory contains at least 50 empty directories, and at least one belongs to a lock that \
        has not been used for 1 day (by default). Its library never deletes them, and they take up \
        memory on every server. To change the time, set `thresholds.left_over_s`.";
    const FIX: &str = "\
        Delete the ones that will not be used again. To prevent this, have the application create \
        them as container znodes.";

    fn sentence(&self) -> String {
        let Self { count, created, .. } = *self;
        format!(
            "There are {count} empty directories here, including those of unused locks such as {}, \
             created at {created:#}. Their library never deletes them, and they take up memory on \
             every server. Delete the ones that will not be used again, or create them as container \
             znodes.",
            self.example.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let are = tense.pick("are", "were");
        let count = self.count;
        format!("There {are} {count} empty directories here, including those of unused locks.")
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            count: 55,
            example: path("locks/order-17"),
            created: SINCE,
        }]
    }
}

fact!(
    /// The list of a directory's children approaches the reply limit of Java clients.
    pub struct ListSize {
        /// The size in percent of the limit: 70, 80, 90, or 100 for everything above the limit.
        pub percent: u32,
        /// How soon a growing queue reaches the limit.
        pub full_in: Option<Period>,
        /// The configured `jute.maxbuffer` in bytes. `null` if the default is assumed.
        pub limit: Option<u32>,
        /// What the limit means for the consumers. `null` unless the children are the items of a
        /// queue.
        #[serde(default)]
        pub consumers: Option<ListLimitEffect>,
        /// Whether the list is above the limit, and the console can move its newest items to the
        /// dead letters.
        #[serde(default)]
        pub can_park: bool,
    }
);

fact!(
    /// What happens to the consumers of a queue above the listing limit.
    #[derive(Copy)]
    pub enum ListLimitEffect {
        /// Java consumers lose their connection at each listing. They set no claims, so they can
        /// delete an item and never process it.
        MayLoseItems,
        /// Java consumers lose their connection at each listing.
        CannotList,
        /// The consumers use kazoo, which accepts a list of any size.
        Unaffected,
    }
);

impl ListSize {
    /// Whether the list is above the limit, and belongs to a queue that may have Java consumers.
    pub fn blocks_consumers(&self) -> bool {
        self.percent >= 100
            && self
                .consumers
                .is_some_and(|it| it != ListLimitEffect::Unaffected)
    }

    /// Returns the harm to the consumers, which an operator must read first.
    fn headline(&self) -> Option<&'static str> {
        match self.consumers.filter(|_| self.percent >= 100)? {
            ListLimitEffect::MayLoseItems => Some("Consumers may be losing items"),
            ListLimitEffect::CannotList => Some("Java consumers cannot list this queue"),
            ListLimitEffect::Unaffected => None,
        }
    }

    fn advice(&self) -> String {
        let remedy = match (self.consumers, self.percent) {
            (None, _) => "Remove children that are no longer needed",
            (Some(_), ..100) => "Let consumers catch up",
            (Some(_), _) if self.can_park => "Park the newest items in the dead-letter queue",
            (Some(_), _) => "Shorten the queue with the application's own tools",
        };
        format!("{remedy}, or raise -Djute.maxbuffer on every Java client.")
    }
}

impl FindingType for ListSize {
    const PROFILE: Profile =
        Profile::new(FindingRole::Fault, Evidence::Tree).with_fix(FixKind::Park);
    const NAMES: Names = Names {
        singular: "directory near the listing limit",
        plural: "directories near the listing limit",
        label: "too many children",
    };
    const MEANING: &str = "\
        A directory's list of children has reached 70 % of the 1 MB that Java clients accept by \
        default. Above that limit, getChildren fails and the client loses its connection. Java \
        consumers then cannot drain a queue, and those of Curator without a lock path delete items \
        that they never deliver. kazoo has no such limit. If your limit is different, set \
        `cluster.jute_maxbuffer`.";
    const FIX: &str = "\
        Shorten the list, or raise `-Djute.maxbuffer` on every Java client that lists the directory. \
        Above the limit, start no further Java consumers. If the console can move the queue's \
        items, it offers to park the newest in the dead-letter queue. Bring them back in portions \
        as the queue drains.";

    fn sentence(&self) -> String {
        let limit = match self.limit {
            None => "the 1 MB that Java clients accept by default".to_owned(),
            Some(bytes) => configured_limit(bytes),
        };
        let size = match self.percent {
            percent @ ..100 => format!("has reached {percent} % of {limit}"),
            _ => format!("exceeds {limit}, so getChildren fails in Java clients"),
        };
        let estimate = time_to_limit(self.full_in);
        let harm = self.headline().map(|harm| format!("{harm}. "));
        let effect = match self.consumers.filter(|_| self.percent >= 100) {
            Some(ListLimitEffect::MayLoseItems) => {
                " A Java consumer then loses its connection, and can delete an item without \
                 processing it."
            }
            Some(ListLimitEffect::Unaffected) => " kazoo's consumers can still list it.",
            Some(ListLimitEffect::CannotList) | None => "",
        };

        format!(
            "{}This directory's list of children {size}.{estimate}{effect} {}",
            harm.unwrap_or_default(),
            self.advice()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let size = match self.percent {
            percent @ ..100 => format!("{} {percent} % of", tense.pick("has reached", "reached")),
            _ => tense.pick("exceeds", "exceeded").to_owned(),
        };
        let detail =
            format!("This directory's list of children {size} the Java client's size limit.");
        let headline = self.headline().filter(|_| tense == Tense::Present);

        Summary {
            headline: Vec::from_iter(headline.map(Phrase::from)),
            detail: vec![detail.into()],
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |percent, full_in| Self {
            percent,
            full_in,
            limit: None,
            consumers: full_in.map(|_| ListLimitEffect::MayLoseItems),
            can_park: false,
        };
        let queue = |consumers, can_park| Self {
            consumers: Some(consumers),
            can_park,
            ..example(100, None)
        };

        vec![
            example(70, Some(Period::Week)),
            example(80, Some(Period::Day)),
            example(90, Some(Period::Hour)),
            example(100, None),
            queue(ListLimitEffect::MayLoseItems, true),
            queue(ListLimitEffect::CannotList, false),
            queue(ListLimitEffect::Unaffected, true),
            Self {
                limit: Some(4_194_304),
                ..example(70, None)
            },
        ]
    }
}

fact!(
    /// The data of a znode approaches the largest request that ZooKeeper accepts.
    pub struct DataSize {
        /// The size in percent of the limit: 80, 90, or 100 for everything above the limit.
        pub percent: u32,
        /// The configured `jute.maxbuffer` in bytes. `null` if the default is assumed.
        pub limit: Option<u32>,
    }
);

impl DataSize {
    fn size_sentence(&self) -> String {
        let limit = self.limit_name();
        match self.percent {
            percent @ ..100 => format!("This znode's data has reached {percent} % of {limit}."),
            _ => format!("This znode's data exceeds {limit}."),
        }
    }

    fn limit_name(&self) -> String {
        let default = || "ZooKeeper's default limit of 1 MB".to_owned();
        self.limit.map_or_else(default, configured_limit)
    }
}

impl FindingType for DataSize {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "znode near the size limit",
        plural: "znodes near the size limit",
        label: "data too large",
    };
    const MEANING: &str = "\
        A znode's data has reached 80 % of jute.maxbuffer. ZooKeeper rejects a larger write by \
        closing the connection, so the client sees only a connection loss. Servers do not report \
        their limit, so the console assumes the default of 1 MB. If your limit is different, set \
        `cluster.jute_maxbuffer`. Data that is split into numbered chunks, as in Zuul, is not \
        reported.";
    const FIX: &str = "\
        Have the application store less in this znode. Or raise `-Djute.maxbuffer` on all servers \
        and on every client that reads the znode, and set `cluster.jute_maxbuffer` to the same \
        value.";

    fn sentence(&self) -> String {
        let effect = match (self.percent, self.limit) {
            (..100, None) => {
                "Writes beyond the limit fail with a connection loss. The console assumes the \
                 default; if you have raised jute.maxbuffer, configure the real limit for this \
                 cluster."
            }
            (..100, Some(_)) => {
                "Writes beyond the limit fail with a connection loss. Store less in this znode, \
                 or raise jute.maxbuffer on all servers and clients."
            }
            _ => {
                "A server with a higher jute.maxbuffer has accepted it, and Java clients need \
                 the same setting to read it. Configure the real limit for this cluster, so that \
                 the console can warn before it is reached."
            }
        };

        format!("{} {effect}", self.size_sentence())
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => self.size_sentence(),
            Tense::Past => {
                let limit = self.limit_name();
                match self.percent {
                    percent @ ..100 => format!("This znode's data reached {percent} % of {limit}."),
                    _ => format!("This znode's data exceeded {limit}."),
                }
            }
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |percent, limit| Self { percent, limit };

        vec![
            example(90, None),
            example(80, Some(4_194_304)),
            example(100, None),
        ]
    }
}

fn configured_limit(bytes: u32) -> String {
    format!("the configured limit of {}", format_size(bytes.into()))
}

fact!(
    /// The sequence numbers of a directory are nearly or completely used up.
    pub struct SequenceEnd {
        pub next: u32,
        pub last: u32,
        /// The number of contenders that hold the lock at the same time because the sequence
        /// numbers ran out. 0 if the lock has at most one holder.
        pub holder_count: u32,
    }
);

impl FindingType for SequenceEnd {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "sequence number near its limit",
        plural: "sequence numbers near their limit",
        label: "sequence numbers running out",
    };
    const MEANING: &str = "\
        A directory's sequence numbers have passed 2,000,000,000, and they stop increasing at \
        2,147,483,647. After that, clients that use the same znode name cannot create their \
        znodes, and all clients of a kazoo lock hold it at once.";
    const FIX: &str = "\
        If it is a lock or a queue of a library, stop its clients, and let a queue drain. Then \
        delete and recreate the directory, which resets its counter. Do not reset the directory of \
        an application such as ClickHouse, which may rely on the numbers.";

    fn sentence(&self) -> String {
        const EFFECT: &str = "Clients that use the same znode name then cannot create their \
            znodes, and all clients of a kazoo lock hold it at once.";

        let Self {
            next,
            last,
            holder_count,
        } = *self;
        let problem = if holder_count > 0 {
            format!(
                "{holder_count} clients hold this lock at the same time. Its sequence numbers \
                 have run out, so they all got the number {last} and none waits for another."
            )
        } else if next < last {
            format!(
                "This directory's next sequence number is {next}, and the numbers stop increasing \
                 at {last}. {EFFECT}"
            )
        } else {
            format!("This directory has run out of sequence numbers: they stay at {last}. {EFFECT}")
        };

        format!(
            "{problem} If it is a lock or a queue of a library, delete and recreate it while it is not in \
             use."
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let Self { next, last, .. } = *self;
        match tense {
            Tense::Present => {
                format!("This directory's sequence numbers have reached {next} of {last}.")
            }
            Tense::Past => format!("This directory's sequence numbers reached {next} of {last}."),
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let last = 2_147_483_647;
        let example = |next, holder_count| Self {
            next,
            last,
            holder_count,
        };

        vec![
            example(2_000_000_001, 0),
            example(last, 0),
            example(last, 3),
        ]
    }
}

fact!(
    /// A subtree uses at least 90 % of its quota.
    pub struct QuotaNearlyFull {
        pub znode: FactPath,
        pub percent: u32,
        pub limit: u64,
        pub unit: QuotaUnit,
        pub is_hard: bool,
    }
);

impl FindingType for QuotaNearlyFull {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Ensemble(None));
    const NAMES: Names = Names {
        singular: "nearly full quota",
        plural: "nearly full quotas",
        label: "quota nearly full",
    };
    const MEANING: &str = "\
        A subtree is using at least 90 % of its znode or byte quota. If quotas are enforced, \
        ZooKeeper rejects writes beyond a hard quota, including those that acquire a lock. Writes \
        beyond a soft quota are only logged.";
    const FIX: &str = "\
        Delete znodes that are no longer needed, or raise the quota with the setquota command in \
        zkCli. Hard quotas apply only if `enforceQuota` is set on the servers.";

    fn sentence(&self) -> String {
        let percent = self.percent;
        let limit = match self.unit {
            QuotaUnit::Znodes => counted(self.limit, "znode"),
            QuotaUnit::Bytes => counted(self.limit, "byte"),
        };
        let (kind, effect) = if self.is_hard {
            ("hard", "If quotas are enforced, ZooKeeper rejects writes")
        } else {
            ("soft", "ZooKeeper only logs writes")
        };

        format!(
            "{} is using {percent} % of its {kind} quota of {limit}. {effect} beyond it. Delete \
             znodes, or raise the quota.",
            self.znode.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_using = tense.pick("is using", "used");
        let percent = self.percent;
        format!("{} {is_using} {percent} % of its quota.", self.znode.text())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |unit, is_hard| Self {
            znode: path("jobs"),
            percent: 93,
            limit: 1_000,
            unit,
            is_hard,
        };

        vec![
            example(QuotaUnit::Znodes, true),
            example(QuotaUnit::Bytes, false),
        ]
    }
}

fact!(
    /// The quantity that a quota limits.
    #[derive(Copy)]
    pub enum QuotaUnit {
        Znodes,
        Bytes,
    }
);
