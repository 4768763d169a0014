//! Holders and leaders that are gone, or are not the only ones.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{HOLDER, SINCE, client, path, session};
use super::profile::{Evidence, FindingRole, FixKind, Profile, Threshold};
use crate::fact::{Client, FactPath, Verbatim, fact};
use crate::{LockKind, SessionId, Timestamp};

fact!(
    /// The holder of a lock with waiters has no connection.
    pub struct HolderDisconnected {
        pub holder: Client,
        pub expires: Option<Timestamp>,
    }
);

impl FindingType for HolderDisconnected {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "disconnected holder",
        plural: "disconnected holders",
        label: "client disconnected",
    };
    const MEANING: &str = "\
        The holder of a lock with waiters has a session, but no connection to any server. Its \
        process has died, or its network has failed.";
    const FIX: &str = "\
        Wait. The client either reconnects, or its session expires and the next client gets the \
        lock. That is safer than a release.";

    fn sentence(&self) -> String {
        let end = match self.expires {
            Some(expires) => format!("at about {expires:#}"),
            None => "when it times out".to_owned(),
        };

        format!(
            "{} holds this lock and has no connection to any server. Unless its client \
             reconnects, its session ends {end}, and the next client gets the lock. Waiting is \
             safer than releasing.",
            self.holder.label()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} holds this lock without a connection.",
            self.holder.label()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock without a connection.",
            self.holder.label()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.holder.label())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |expires| Self {
            holder: client(),
            expires,
        };

        vec![example(Some(SINCE)), example(None)]
    }
}

fact!(
    /// The ephemeral znode of a holder or leader has outlived its session.
    pub struct HolderWithoutSession {
        pub znode: FactPath,
        pub session: SessionId,
    }
);

impl FindingType for HolderWithoutSession {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Reports,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "holder without a session",
        plural: "holders without a session",
        label: "its session is gone",
    };
    const MEANING: &str = "\
        The ephemeral znode of a holder or leader still exists, but two reports of the servers \
        lack its session. ZooKeeper has failed to delete it, so it never expires and no client \
        takes over.";
    const FIX: &str = "\
        Use Repair, which deletes the znode. If the lock belongs to an application, follow that \
        application's procedure.";

    fn sentence(&self) -> String {
        let session = self.session;
        format!(
            "{} is the holder or leader, but its session {session} no longer exists, according to \
             two reports of the servers. ZooKeeper has failed to delete the znode with its \
             session, so it never expires and no client takes over. Delete it.",
            self.znode.name()
        )
    }

    fn summary(&self) -> String {
        let session = self.session;
        format!("{} has outlived its session {session}.", self.znode.name())
    }

    fn past(&self) -> Past {
        let session = self.session;
        Past::brief(format!(
            "{} outlived its session {session}.",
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
            znode: path(HOLDER),
            session: session(),
        }]
    }
}

fact!(
    /// A contender remains when its client dies.
    pub struct PersistentContender {
        pub znode: FactPath,
    }
);

impl FindingType for PersistentContender {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "persistent contender",
        plural: "persistent contenders",
        label: "persistent: remains when its client dies",
    };
    const MEANING: &str = "\
        A contender of a lock is a persistent znode. It belongs to no session, so it stays when \
        its client dies, and then blocks the lock for ever.";
    const FIX: &str = "\
        Its data may name the client. Release it if that client no longer runs. If the \
        application uses persistent znodes on purpose, declare its recipe with `persistent = \
        true`.";

    fn sentence(&self) -> String {
        format!(
            "{} is persistent, so it remains if its client dies. Its data may show who created \
             it. Release it if that client is no longer running.",
            self.znode.name()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} is persistent, so it remains if its client dies.",
            self.znode.name()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!("{} was a persistent contender.", self.znode.name()))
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
            znode: path(HOLDER),
        }]
    }
}

fact!(
    /// The console has taken a lock from a holder or leader whose session has not ended. Most libraries do not notice that.
    pub struct ReleasedHolderAlive {
        pub lock: FactPath,
        pub kind: LockKind,
        pub holder: Client,
        /// The address of the client, if a server reported it.
        pub address: Option<Verbatim>,
        pub released: Timestamp,
        /// Whether the session is known to exist. Otherwise the servers do not show it.
        pub is_confirmed: bool,
    }
);

impl FindingType for ReleasedHolderAlive {
    const PROFILE: Profile = Profile {
        role: FindingRole::Fault,
        evidence: Evidence::Reports,
        fix: Some(FixKind::Dismiss),
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "previous holder may still be running",
        plural: "previous holders may still be running",
        label: "released, but may be at work",
    };
    const MEANING: &str = "\
        A lock was released with this console, and the session of the old holder has not been \
        seen to end. Most libraries do not notice the release, so two clients may now work as the \
        holder.";
    const FIX: &str = "\
        Stop the old holder's process, or dismiss the note if it can do no harm. The note ends \
        with the session, if a server answers `dump` or has an AdminServer.";

    fn sentence(&self) -> String {
        let released = self.released;
        let address = match &self.address {
            Some(address) => format!(" at {}", address.text()),
            None => String::new(),
        };
        let session = if self.is_confirmed {
            "Its session lives on, so"
        } else {
            "The console cannot see whether its session lives on. If it does,"
        };
        let risk = match self.kind {
            LockKind::Election => "act as the leader",
            _ => "work as if it held the lock",
        };

        format!(
            "{}{address} was released from {} at {released:#}. {session} it may still {risk}. \
             Stop its process, or dismiss this note.",
            self.holder.text(),
            self.lock.text()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} was released, but may still act as the holder.",
            self.holder.label()
        )
    }

    fn past(&self) -> Past {
        let released = self.released;
        Past::brief(format!(
            "{} may have kept working after its release at {released:#}.",
            self.holder.label()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.holder.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.released)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |kind, address: Option<&str>, is_confirmed| Self {
            lock: path("locks/pay"),
            kind,
            holder: client(),
            address: address.map(Verbatim::new),
            released: SINCE,
            is_confirmed,
        };

        vec![
            example(LockKind::Election, Some("10.0.0.7:51234"), true),
            example(LockKind::Mutex, None, false),
        ]
    }
}

fact!(
    /// An election has had many short terms in a row.
    pub struct LeaderFlapping {
        /// Rounded down to a multiple of the threshold.
        pub min_terms: u32,
        pub since: Timestamp,
    }
);

impl FindingType for LeaderFlapping {
    const PROFILE: Profile = Profile {
        role: FindingRole::ExplainsStall,
        evidence: Evidence::Changes(Threshold::LeaderChanges),
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "unstable leader",
        plural: "unstable leaders",
        label: "the leader keeps changing",
    };
    const MEANING: &str = "\
        An election has had `thresholds.leader_changes` leaders in a row, and none stayed for a \
        minute. The candidates may fail when they take over, or lose their sessions.";
    const FIX: &str = "\
        Read the logs of the candidates, and look for long pauses and for outages of ZooKeeper. \
        If they take turns on purpose, mark the election as a mutex.";

    fn sentence(&self) -> String {
        let Self { min_terms, since } = *self;
        format!(
            "The leader has changed at least {min_terms} times since {since:#}, and none has led \
             for a minute. Read the logs of the candidates: they may fail when they take over, or \
             lose their sessions. If they take turns on purpose, mark this as a mutex."
        )
    }

    fn summary(&self) -> String {
        let min_terms = self.min_terms;
        format!(
            "The leader has changed at least {min_terms} times in a row, each time within a \
             minute."
        )
    }

    fn past(&self) -> Past {
        let min_terms = self.min_terms;
        Past::brief(format!(
            "The leader changed at least {min_terms} times in a row, each time within a minute."
        ))
    }

    fn blocker(&self) -> Option<String> {
        None
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            min_terms: 20,
            since: SINCE,
        }]
    }
}

fact!(
    /// Clients of two libraries contend for one lock.
    pub struct TwoLibraries {
        pub first: Client,
        /// The first contender of the other library.
        pub second: Client,
        pub exclusion: Exclusion,
    }
);

impl FindingType for TwoLibraries {
    const PROFILE: Profile = Profile {
        role: FindingRole::DoubtsHolders,
        evidence: Evidence::Tree,
        fix: None,
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "lock shared by two libraries",
        plural: "locks shared by two libraries",
        label: "two libraries",
    };
    const MEANING: &str = "\
        Clients of two libraries contend for one lock. A library may ignore the znodes of the \
        other, so both clients can hold the lock at once. It is critical if ZooKeeper's watches \
        show that they do.";
    const FIX: &str = "\
        If both hold it, stop one of the applications, and delete neither znode. Then use one \
        library, or make each recognise the other's znodes, in kazoo with `extra_lock_patterns`.";

    fn sentence(&self) -> String {
        let state = match self.exclusion {
            Exclusion::Waits => {
                "The second waits for the first, but in the opposite order both might hold."
            }
            Exclusion::BothHold => {
                "Both hold it: ZooKeeper's watches show that the second waits for nobody. Stop \
                 one of the two applications."
            }
            Exclusion::Unknown => {
                "Both may hold it: no watch shows that the second waits. Check both applications, \
                 and delete neither znode."
            }
        };

        format!(
            "Two libraries use this lock: first {}, then {}. {state} Use one library, or make \
             each recognise the other's znodes (`extra_lock_patterns` in kazoo).",
            self.first.label_among(&[&self.second]),
            self.second.label_in_sentence(&[&self.first])
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} and {} use this lock with different libraries.",
            self.first.label_among(&[&self.second]),
            self.second.label_in_sentence(&[&self.first])
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} and {} used this lock with different libraries.",
            self.first.label_among(&[&self.second]),
            self.second.label_in_sentence(&[&self.first])
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.second.label())
    }

    fn began(&self) -> Option<Timestamp> {
        None
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |exclusion| Self {
            first: client(),
            second: client(),
            exclusion,
        };

        vec![
            example(Exclusion::Waits),
            example(Exclusion::BothHold),
            example(Exclusion::Unknown),
        ]
    }
}

fact!(
    /// Whether the later of two libraries' contenders waits for the earlier one.
    #[derive(Copy)]
    pub enum Exclusion {
        /// Its watch or the source of its library shows that it waits.
        Waits,
        /// Two successive reports of its server show that it watches no other contender.
        BothHold,
        Unknown,
    }
);
