//! Semaphores, and leases with a fixed end.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{SINCE, WAITER, client, client_name, lease_end, path};
use super::profile::{Evidence, FindingRole, FixKind, Profile, Threshold};
use crate::Timestamp;
use crate::fact::{Client, Excerpt, FactPath, fact};
use crate::finding::summary::Summary;

fact!(
    /// The first waiter of a semaphore does not take its turn, and blocks all others.
    pub struct BlockedSemaphore {
        pub waiter: Client,
        pub znode: FactPath,
        pub since: Timestamp,
    }
);

impl FindingType for BlockedSemaphore {
    const PROFILE: Profile = Profile::new(
        FindingRole::ExplainsStall,
        Evidence::Changes(Threshold::Wedged),
    );
    const NAMES: Names = Names {
        singular: "blocked semaphore",
        plural: "blocked semaphores",
        label: "not taking its turn",
    };
    const MEANING: &str = "\
        The first client in line for a semaphore has not taken its turn for 2 minutes (by \
        default). It probably lost track of its znode after a connection loss. No other client \
        can get a lease, even if one is free. To change the limit, set `thresholds.wedged_s`.";
    const FIX: &str = "\
        Restart that client, or use the Fix button to delete the forgotten znode so that the next waiter \
        gets its turn.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} is blocking this semaphore: it is first in line and has not taken its turn since \
             at least {since:#}. A healthy client does so immediately, so this one probably lost \
             track of its znode after a connection loss. No other client can get a lease, even if \
             one is free. Restart that client, or delete {}.",
            self.waiter.label(),
            self.znode.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_blocking = tense.pick("is blocking", "blocked");
        format!(
            "{} {is_blocking} this semaphore by not taking its turn.",
            self.waiter.label()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            waiter: client(),
            znode: path(WAITER),
            since: SINCE,
        }]
    }
}

fact!(
    /// A Curator semaphore grants no more leases, because two pending leases wait for each other.
    pub struct WedgedSemaphore {
        pub lease: FactPath,
        pub since: Timestamp,
    }
);

impl FindingType for WedgedSemaphore {
    const PROFILE: Profile = Profile::new(
        FindingRole::ExplainsStall,
        Evidence::Changes(Threshold::Wedged),
    );
    const NAMES: Names = Names {
        singular: "wedged semaphore",
        plural: "wedged semaphores",
        label: "wedged semaphore",
    };
    const MEANING: &str = "\
        A lease of a Curator semaphore was returned, but a pending lease has still not been \
        granted after 2 minutes (by default). Two pending leases are waiting for each other, \
        because a znode in the semaphore's locks directory was deleted or the number of leases \
        was reduced. To change the limit, set `thresholds.wedged_s`.";
    const FIX: &str = "\
        Use the Fix button to delete one pending lease. Its client will try again. Do not delete another \
        one unless the problem is reported again.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "This semaphore is stuck: a lease was returned, but {} has been pending since at \
             least {since:#}. Two clients created leases at the same time and are waiting for \
             each other, because a znode in its locks directory was deleted or the maximum number \
             of leases was reduced. Delete the pending lease, and do not delete another one \
             unless the problem is reported again.",
            self.lease.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => format!(
                "This semaphore is not granting leases while {} is pending.",
                self.lease.name()
            ),
            Tense::Past => format!(
                "This semaphore was stuck while {} was pending.",
                self.lease.name()
            ),
        }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.lease.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            lease: path("uploads/leases/lease-0000000004"),
            since: SINCE,
        }]
    }
}

fact!(
    /// A persistent lease of a semaphore is old.
    pub struct PossiblyAbandoned {
        pub lease: FactPath,
        pub holder_name: Option<Excerpt>,
        pub since: Timestamp,
    }
);

impl FindingType for PossiblyAbandoned {
    const PROFILE: Profile =
        Profile::new(FindingRole::ExplainsStall, Evidence::Tree).with_fix(FixKind::Release);
    const NAMES: Names = Names {
        singular: "possibly abandoned lease",
        plural: "possibly abandoned leases",
        label: "possibly abandoned",
    };
    const MEANING: &str = "\
        A persistent lease of a kazoo semaphore is more than 10 minutes old (by default). \
        ZooKeeper does not delete such a lease when its client dies, so it may take up a slot \
        forever. To change the limit, set `thresholds.abandoned_s`.";
    const FIX: &str = "Check whether the client is still running. If it is not, release the lease.";

    fn sentence(&self) -> String {
        let since = self.since;
        let name = self.holder_name.as_ref();
        let holder = name.map_or("An unnamed client", Excerpt::text);

        format!(
            "{holder} has held a persistent lease since {since:#}. It may be abandoned, because \
             ZooKeeper does not delete the lease when its client dies. If the client is no longer \
             running, release {}.",
            self.lease.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let may_be = tense.pick("may be", "looked");
        format!(
            "The persistent lease {} {may_be} abandoned.",
            self.lease.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.lease.name().to_owned())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |holder_name| Self {
            lease: path("slots/8f3a"),
            holder_name,
            since: SINCE,
        };

        vec![example(Some(client_name())), example(None)]
    }
}

fact!(
    /// A lease with a fixed end has ended.
    pub struct LeaseEnded {
        pub end: Excerpt,
    }
);

impl FindingType for LeaseEnded {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "expired lease",
        plural: "expired leases",
        label: "lease expired",
    };
    const MEANING: &str = "\
        A fixed-term lease has expired, according to the end time that its holder wrote. Its \
        znode still exists but is not blocking any client.";
    const FIX: &str = "\
        No action is needed: the next client that requests the lease will get it. If the holder \
        should have renewed it, check that process.";

    fn sentence(&self) -> String {
        format!(
            "The lease expired at {}, according to its holder's clock. The next client that \
             requests it will get it.",
            self.end.text()
        )
    }

    fn summary(&self, _: Tense) -> impl Into<Summary> {
        format!("The lease was valid until {}.", self.end.text())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self { end: lease_end() }]
    }
}

fact!(
    /// A fixed-term lease has not run out yet. It blocks other clients until its end, even if its
    /// holder has crashed.
    pub struct LeaseValid {
        pub end: Excerpt,
    }
);

impl FindingType for LeaseValid {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "valid lease",
        plural: "valid leases",
        label: "lease is valid",
    };
    const MEANING: &str = "\
        A fixed-term lease is still valid, according to the end time that its holder wrote. It is \
        not tied to the holder's session, so it keeps blocking other clients even if the holder \
        crashes.";
    const FIX: &str = "\
        No action is needed. If the holder has died, the next client will get the lease once it \
        expires.";

    fn sentence(&self) -> String {
        format!(
            "The lease is valid until {}, according to its holder's clock. It stays valid even if \
             the holder's session ends.",
            self.end.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is = tense.pick("is", "was");
        format!("The lease {is} valid until {}.", self.end.text())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self { end: lease_end() }]
    }
}
