//! Semaphores, and leases with a fixed end.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{SINCE, WAITER, client, client_name, lease_end, path};
use super::profile::{Evidence, FindingRole, FixKind, Profile, Threshold};
use crate::Timestamp;
use crate::fact::{Client, Excerpt, FactPath, fact};

fact!(
    /// The first waiter of a semaphore does not take its turn, and blocks all others.
    pub struct BlockedSemaphore {
        pub waiter: Client,
        pub znode: FactPath,
        pub since: Timestamp,
    }
);

impl FindingType for BlockedSemaphore {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Changes(Threshold::Wedged),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "blocked semaphore",
        plural: "blocked semaphores",
        label: "does not take its turn",
    };
    const MEANING: &str = "\
        The first waiter of a semaphore has not taken its turn for `thresholds.wedged_s`. Its \
        client has probably forgotten its znode after a lost connection. No other client gets a \
        lease, even a free one.";
    const FIX: &str = "\
        Restart that client. Or use Repair, which deletes the forgotten znode, so that the next \
        waiter takes its turn.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} is the first waiter of this semaphore and has not taken its turn since at least \
             {since:#}. A working client does that at once, so this one has probably forgotten \
             its znode after a lost connection. No other client gets a lease, even a free one. \
             Restart that client, or delete {}.",
            self.waiter.label(),
            self.znode.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} does not take its turn, and blocks this semaphore.",
            self.waiter.label()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} did not take its turn, and blocked this semaphore.",
            self.waiter.label()
        ))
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
    /// A Curator semaphore grants no more leases.
    pub struct WedgedSemaphore {
        pub lease: FactPath,
        pub since: Timestamp,
    }
);

impl FindingType for WedgedSemaphore {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Changes(Threshold::Wedged),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "wedged semaphore",
        plural: "wedged semaphores",
        label: "wedged semaphore",
    };
    const MEANING: &str = "\
        A lease of a Curator semaphore was returned, but a pending lease has not been granted for \
        `thresholds.wedged_s`. Two pending leases wait for each other, because a znode of `locks` \
        was deleted or the number of leases was reduced.";
    const FIX: &str = "\
        Use Repair, which deletes one pending lease; its client tries again. Wait for the next \
        finding before you delete another one.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "This semaphore is stuck: a lease was returned, but {} has been pending since at \
             least {since:#}. Two clients have created leases at the same time and wait for each \
             other, because a znode of `locks` was deleted, or because the maximum number of \
             leases was reduced. Delete the pending lease, and wait for the next finding before \
             you delete another one.",
            self.lease.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "This semaphore grants no leases while {} is pending.",
            self.lease.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "This semaphore was stuck while {} was pending.",
            self.lease.name()
        ))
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
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Tree,
        fix: Some(FixKind::Release),
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "possibly abandoned lease",
        plural: "possibly abandoned leases",
        label: "possibly abandoned",
    };
    const MEANING: &str = "\
        A persistent lease of a kazoo semaphore is older than `thresholds.abandoned_s`. ZooKeeper \
        keeps such a lease when its client dies, so it may occupy a slot for ever.";
    const FIX: &str = "Check whether the named client still runs. If not, release the lease.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has held a persistent lease since {since:#}. It may be abandoned: ZooKeeper keeps \
             the lease when its client dies. If the client is no longer running, release {}.",
            self.holder_name
                .as_ref()
                .map_or("A client without an identifier", Excerpt::text),
            self.lease.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "The persistent lease {} may be abandoned.",
            self.lease.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "The persistent lease {} looked abandoned.",
            self.lease.name()
        ))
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
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "ended lease",
        plural: "ended leases",
        label: "lease ended",
    };
    const MEANING: &str = "\
        A lease with a fixed end has passed that end, according to the time that its holder \
        wrote. Its znode remains, but blocks no client.";
    const FIX: &str = "\
        No action is needed: the next client that requests the lease gets it. If the holder \
        should have renewed it, check that process.";

    fn sentence(&self) -> String {
        format!(
            "The lease ended at {}, according to its holder's clock. The next client that \
             requests it gets it.",
            self.end.text()
        )
    }

    fn summary(&self) -> String {
        format!("The lease was valid until {}.", self.end.text())
    }

    fn past(&self) -> Past {
        Past::brief(format!("The lease was valid until {}.", self.end.text()))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self { end: lease_end() }]
    }
}

fact!(
    /// A lease with a fixed end is valid.
    pub struct LeaseValid {
        pub end: Excerpt,
    }
);

impl FindingType for LeaseValid {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "valid lease",
        plural: "valid leases",
        label: "lease is valid",
    };
    const MEANING: &str = "\
        A lease with a fixed end is valid, according to the time that its holder wrote. It does \
        not end with the holder's session, so it also blocks others after a crash.";
    const FIX: &str = "\
        No action is needed. If the holder has died, the next client gets the lease after its end.";

    fn sentence(&self) -> String {
        format!(
            "The lease is valid until {}, according to its holder's clock. It does not end with \
             the holder's session.",
            self.end.text()
        )
    }

    fn summary(&self) -> String {
        format!("The lease is valid until {}.", self.end.text())
    }

    fn past(&self) -> Past {
        Past::brief(format!("The lease was valid until {}.", self.end.text()))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self { end: lease_end() }]
    }
}
