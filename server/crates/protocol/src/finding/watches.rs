//! Faults of a lock that show in the servers' reports of watches.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{HOLDER, WAITER, client, path, session, unnamed_client};
use super::profile::{Evidence, FindingRole, Profile};
use crate::fact::{Client, FactPath, fact};
use crate::{SessionId, Timestamp};

fact!(
    /// A waiter has no watch.
    pub struct NeverWakes {
        pub waiter: Client,
        pub znode: FactPath,
    }
);

impl FindingType for NeverWakes {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "waiter that will never wake",
        plural: "waiters that will never wake",
        label: "has no watch and will never wake",
    };
    const MEANING: &str = "\
        A waiter does not watch its predecessor, according to two reports of its server. It will \
        not notice its turn, and blocks the lock once it is first.";
    const FIX: &str = "Restart its client.";

    fn sentence(&self) -> String {
        format!(
            "{} waits with the znode {} but does not watch its predecessor, according to two \
             reports of its server. It never wakes up, and blocks the lock once it is first. \
             Restart its client.",
            self.waiter.label(),
            self.znode.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} waits without watching its predecessor.",
            self.waiter.label()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} waited without watching its predecessor.",
            self.waiter.label()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            waiter: client(),
            znode: path(WAITER),
        }]
    }
}

fact!(
    /// A waiter watches a deleted znode.
    pub struct PredecessorGone {
        pub waiter: Client,
        pub znode: FactPath,
        pub watched: FactPath,
    }
);

impl FindingType for PredecessorGone {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "waiter whose predecessor is gone",
        plural: "waiters whose predecessor is gone",
        label: "its predecessor was deleted",
    };
    const MEANING: &str = "\
        A waiter watches a znode that no longer exists. It has missed the deletion, so it never \
        wakes up, and blocks the lock once it is first.";
    const FIX: &str = "Restart its client.";

    fn sentence(&self) -> String {
        format!(
            "{} waits with the znode {} and watches {}, which no longer exists, so it never wakes \
             up. Restart its client.",
            self.waiter.label(),
            self.znode.name(),
            self.watched.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} watches {}, which no longer exists.",
            self.waiter.label(),
            self.watched.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} watched {}, which no longer existed.",
            self.waiter.label(),
            self.watched.name()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            waiter: unnamed_client(),
            znode: path(WAITER),
            watched: path(HOLDER),
        }]
    }
}

fact!(
    /// A waiter watches a contender behind it, as kazoo's readers did before 2.9.
    pub struct WatchesSuccessor {
        pub waiter: Client,
        pub znode: FactPath,
        pub watched: FactPath,
        /// Whether the action `fix` can delete the watched znode.
        pub has_fix: bool,
    }
);

impl FindingType for WatchesSuccessor {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "waiter watching the wrong znode",
        plural: "waiters watching the wrong znode",
        label: "watches the wrong znode",
    };
    const MEANING: &str = "\
        A waiter watches a contender behind it, which in turn waits for it, so neither continues. \
        Readers of kazoo before 2.9 do this with a later writer.";
    const FIX: &str = "\
        End the session of the watched contender, or use Repair if it is offered, which deletes \
        that znode. Then update kazoo.";

    fn sentence(&self) -> String {
        let watched = self.watched.name();
        let advice = if self.has_fix {
            format!("Delete {watched}, or end its session")
        } else {
            format!("End the session of {watched}")
        };

        format!(
            "{} waits with the znode {} and watches {watched}, which is behind it and waits for \
             it, so neither continues (a bug in kazoo before 2.9). {advice}, and update kazoo.",
            self.waiter.label(),
            self.znode.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} watches {}, which is behind it.",
            self.waiter.label(),
            self.watched.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} watched {}, which was behind it.",
            self.waiter.label(),
            self.watched.name()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |has_fix| Self {
            waiter: client(),
            znode: path(HOLDER),
            watched: path(WAITER),
            has_fix,
        };

        vec![example(true), example(false)]
    }
}

fact!(
    /// The apparent holder watches another contender, so the lock has another recipe.
    pub struct HolderWaits {
        pub holder: Client,
    }
);

impl FindingType for HolderWaits {
    const PROFILE: Profile = Profile {
        role: FindingRole::DoubtsHolders,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "misdetected lock",
        plural: "misdetected locks",
        label: "waits for another client",
    };
    const MEANING: &str = "\
        The client that looks like the holder watches another contender, so it is waiting itself. \
        The lock follows other rules than the detected recipe. Its real holder is unknown, and \
        the console refuses to release this client.";
    const FIX: &str = "\
        Find out how the application orders its contenders, and declare that recipe on the \
        Recipes page or in `[[recipe]]`.";

    fn sentence(&self) -> String {
        format!(
            "{} looks like the holder, but ZooKeeper's watches show that it waits for another \
             client. So this lock has another recipe, and its holder is unknown. Declare the \
             recipe.",
            self.holder.label()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} looks like the holder, but waits for another client.",
            self.holder.label()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} looked like the holder, but waited for another client.",
            self.holder.label()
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
        vec![Self { holder: client() }]
    }
}

fact!(
    /// A session watches a contender, but has no znode in the lock.
    pub struct PhantomWaiter {
        pub session: SessionId,
        pub watched: FactPath,
    }
);

impl FindingType for PhantomWaiter {
    const PROFILE: Profile = Profile {
        role: FindingRole::Routine,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "phantom waiter",
        plural: "phantom waiters",
        label: "phantom",
    };
    const MEANING: &str = "\
        A session watches a contender, but has no znode in the lock. Most likely it stopped \
        waiting after a timeout, or only observes the lock.";
    const FIX: &str = "\
        Usually no action is needed. If its znode was deleted while it waited, restart its \
        client: go-zookeeper would take the lock without a znode.";

    fn sentence(&self) -> String {
        let session = self.session;
        format!(
            "Session {session} watches {} but has no znode here. Most likely it stopped waiting \
             after a timeout, or it only observes the lock. If its znode was deleted while it \
             waited, it queues again at the tail when it wakes up, or takes the lock without a \
             znode (go-zookeeper).",
            self.watched.name()
        )
    }

    fn summary(&self) -> String {
        let session = self.session;
        format!(
            "Session {session} watches {} without a znode in this lock.",
            self.watched.name()
        )
    }

    fn past(&self) -> Past {
        let session = self.session;
        Past::brief(format!(
            "Session {session} watched {} without a znode in this lock.",
            self.watched.name()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.session.to_string())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            session: session(),
            watched: path(HOLDER),
        }]
    }
}

fact!(
    /// Many sessions watch one znode of a lock.
    pub struct Herd {
        pub znode: FactPath,
        pub session_count: u32,
    }
);

impl FindingType for Herd {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "thundering herd",
        plural: "thundering herds",
        label: "thundering herd",
    };
    const MEANING: &str = "\
        At least 20 sessions watch the same znode of a lock; from 100 on this is a warning. When \
        the znode changes, all of them wake up and send requests, and most must wait again.";
    const FIX: &str = "\
        Nothing is stuck. If the load matters, use a recipe in which each waiter watches only its \
        predecessor, or let fewer clients contend.";

    fn sentence(&self) -> String {
        let session_count = self.session_count;
        format!(
            "{session_count} sessions watch {}. When it changes, all of them wake up and send \
             requests at the same time, and almost all have to wait again.",
            self.znode.name()
        )
    }

    fn summary(&self) -> String {
        let session_count = self.session_count;
        format!("{session_count} sessions watch {}.", self.znode.name())
    }

    fn past(&self) -> Past {
        let session_count = self.session_count;
        Past::brief(format!(
            "{session_count} sessions watched {}.",
            self.znode.name()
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
            znode: path(HOLDER),
            session_count: 30,
        }]
    }
}
