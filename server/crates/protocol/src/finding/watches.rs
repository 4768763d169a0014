//! Faults of a lock that show in the servers' reports of watches.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{HOLDER, WAITER, client, path, session, unnamed_client};
use super::profile::{Evidence, FindingRole, Profile};
use crate::SessionId;
use crate::fact::{Client, FactPath, fact};
use crate::finding::summary::Summary;

fact!(
    /// A waiter has no watch.
    pub struct NeverWakes {
        pub waiter: Client,
        pub znode: FactPath,
    }
);

impl FindingType for NeverWakes {
    const PROFILE: Profile = Profile::new(FindingRole::ExplainsStall, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "waiter that will never wake",
        plural: "waiters that will never wake",
        label: "has no watch and will never wake",
    };
    const MEANING: &str = "\
        Two server reports show that a waiter is not watching its predecessor. It will not notice \
        when its turn comes, and will block the lock once it is first in line.";
    const FIX: &str = "Restart that client.";

    fn sentence(&self) -> String {
        format!(
            "{} is waiting as {}, but two server reports show that it is not watching its \
             predecessor. It will never wake up, and will block the lock once it is first in \
             line. Restart that client.",
            self.waiter.label(),
            self.znode.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_waiting = tense.pick("is waiting", "waited");
        format!(
            "{} {is_waiting} without watching its predecessor.",
            self.waiter.label()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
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
    const PROFILE: Profile = Profile::new(FindingRole::ExplainsStall, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "waiter whose predecessor is gone",
        plural: "waiters whose predecessor is gone",
        label: "its predecessor was deleted",
    };
    const MEANING: &str = "\
        A waiter is watching a znode that no longer exists. It missed the deletion, so it will \
        never wake up, and will block the lock once it is first in line.";
    const FIX: &str = "Restart that client.";

    fn sentence(&self) -> String {
        format!(
            "{} is waiting as {} and watching {}, which no longer exists. It will never wake up. \
             Restart that client.",
            self.waiter.label(),
            self.znode.name(),
            self.watched.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_watching = tense.pick("is watching", "watched");
        let exists = tense.pick("exists", "existed");
        format!(
            "{} {is_watching} {}, which no longer {exists}.",
            self.waiter.label(),
            self.watched.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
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
    const PROFILE: Profile = Profile::new(FindingRole::ExplainsStall, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "waiter watching the wrong znode",
        plural: "waiters watching the wrong znode",
        label: "watching the wrong znode",
    };
    const MEANING: &str = "\
        A waiter is watching a client that is behind it in line and waiting for it, so neither \
        can continue. Before kazoo 2.9, this happens to a reader when a writer queues behind it.";
    const FIX: &str = "\
        End the session of the watched client, or use the Fix button (if offered) to delete its znode. \
        Then upgrade kazoo.";

    fn sentence(&self) -> String {
        let watched = self.watched.name();
        let advice = if self.has_fix {
            format!("Delete {watched} or end its session")
        } else {
            format!("End the session of {watched}")
        };

        format!(
            "{} is waiting as {} and watching {watched}, which is behind it in line. Each is \
             waiting for the other (a bug in kazoo before 2.9). {advice}, then upgrade kazoo.",
            self.waiter.label(),
            self.znode.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_watching = tense.pick("is watching", "watched");
        let is = tense.pick("is", "was");
        format!(
            "{} {is_watching} {}, which {is} behind it in line.",
            self.waiter.label(),
            self.watched.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.waiter.label())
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
    /// The apparent holder watches another contender, so the lock must follow a different recipe
    /// than the console assumed.
    pub struct HolderWaits {
        pub holder: Client,
    }
);

impl FindingType for HolderWaits {
    const PROFILE: Profile = Profile::new(FindingRole::DoubtsHolders, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "misdetected lock",
        plural: "misdetected locks",
        label: "waiting for another client",
    };
    const MEANING: &str = "\
        The client that appears to hold the lock is watching another contender, so it is actually \
        waiting. The lock does not follow the detected recipe. Its real holder is unknown, so the \
        console will not release this client.";
    const FIX: &str = "\
        Find out how the application orders its contenders, and declare that recipe in \
        Settings → Recipes or in the configuration file (`[[recipe]]`).";

    fn sentence(&self) -> String {
        format!(
            "{} looks like the holder, but ZooKeeper's watches show that it is waiting for \
             another client. This lock must follow a different recipe, so its holder is unknown. \
             Declare the recipe.",
            self.holder.label()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let looks = tense.pick("looks", "looked");
        let is = tense.pick("is", "was");
        format!(
            "{} {looks} like the holder but {is} waiting for another client.",
            self.holder.label()
        )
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
        /// The client that owns the session, which provides a name or an address for the sentence.
        #[serde(default)]
        pub client: Option<Client>,
        pub watched: FactPath,
    }
);

impl FindingType for PhantomWaiter {
    const PROFILE: Profile = Profile::new(FindingRole::Routine, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "phantom waiter",
        plural: "phantom waiters",
        label: "phantom",
    };
    const MEANING: &str = "\
        A session is watching a contender but has no znode of its own in the lock. Most likely it \
        gave up after a timeout, or it is only monitoring the lock.";
    const FIX: &str = "\
        Usually no action is needed. If its znode was deleted while it was waiting, restart the \
        client: go-zookeeper would take the lock without a znode.";

    fn sentence(&self) -> String {
        let client = Client::text_or_session(self.client.as_ref(), self.session);
        format!(
            "{client} is watching {} but has no znode here. Most likely it gave up after \
             a timeout, or it is only monitoring the lock. If its znode was deleted while it was \
             waiting, then on waking up it will either rejoin at the back of the line or take the \
             lock without a znode (go-zookeeper).",
            self.watched.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let is_watching = tense.pick("is watching", "watched");
        let has = tense.pick("has", "had");
        let client = Client::label_or_session(self.client.as_ref(), self.session);
        format!(
            "{client} {is_watching} {} but {has} no znode in this lock.",
            self.watched.name()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(Client::label_or_session(self.client.as_ref(), self.session))
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            session: session(),
            client: Some(client()),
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
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "thundering herd",
        plural: "thundering herds",
        label: "thundering herd",
    };
    const MEANING: &str = "\
        At least 20 sessions are watching the same znode of a lock. At 100 sessions, this becomes \
        a warning. When the znode changes, they all wake up and send requests, and most have to \
        go back to waiting.";
    const FIX: &str = "\
        Nothing is stuck. If the load is a concern, use a recipe in which each waiter watches \
        only its predecessor, or reduce the number of clients competing for the lock.";

    fn sentence(&self) -> String {
        let session_count = self.session_count;
        format!(
            "{session_count} sessions are watching {}. When it changes, they will all wake up and \
             send requests at once, and almost all will have to go back to waiting.",
            self.znode.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let are_watching = tense.pick("are watching", "watched");
        let session_count = self.session_count;
        format!(
            "{session_count} sessions {are_watching} {}.",
            self.znode.name()
        )
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            znode: path(HOLDER),
            session_count: 30,
        }]
    }
}
