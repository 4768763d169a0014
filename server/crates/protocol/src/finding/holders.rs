//! Holders and leaders that are gone, or are not the only ones.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{HOLDER, SINCE, client, path, session};
use super::profile::{Evidence, FindingRole, FixKind, Profile, Threshold};
use crate::fact::{Client, FactPath, counted, fact};
use crate::finding::summary::Summary;
use crate::{LockKind, SessionId, Timestamp};

fact!(
    /// The holder of a lock with waiters has no connection.
    pub struct HolderDisconnected {
        pub holder: Client,
        pub expires: Option<Timestamp>,
    }
);

impl FindingType for HolderDisconnected {
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Sessions);
    const NAMES: Names = Names {
        singular: "disconnected holder",
        plural: "disconnected holders",
        label: "client disconnected",
    };
    const MEANING: &str = "\
        Clients are waiting for a lock whose holder is not connected to any server, although its \
        session has not expired yet. Either its process has died or its network is down.";
    const FIX: &str = "\
        Wait. Either the client reconnects, or its session expires and the next client gets the \
        lock. Waiting is safer than releasing the lock.";

    fn sentence(&self) -> String {
        let end = match self.expires {
            Some(expires) => format!("at about {expires:#}"),
            None => "after its timeout".to_owned(),
        };

        format!(
            "{} holds this lock but is not connected to any server. Unless it reconnects, its \
             session will expire {end} and the next client will get the lock. Waiting is safer \
             than releasing.",
            self.holder.label()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let holds = tense.pick("holds", "held");
        let but_is = tense.pick("but is", "while");
        format!(
            "{} {holds} this lock {but_is} disconnected.",
            self.holder.label()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.holder.label())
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
    const PROFILE: Profile = Profile::new(FindingRole::ExplainsStall, Evidence::Sessions);
    const NAMES: Names = Names {
        singular: "holder without a session",
        plural: "holders without a session",
        label: "its session is gone",
    };
    const MEANING: &str = "\
        The ephemeral znode of a holder or leader still exists, but its session was missing from \
        two server reports. ZooKeeper failed to delete the znode, so it will never expire and no \
        other client can take over.";
    const FIX: &str = "\
        Use the Fix button to delete the znode. If the lock belongs to an application such as Solr, \
        follow that application's procedure.";

    fn sentence(&self) -> String {
        let session = self.session;
        format!(
            "{} is the holder or leader, but two server reports show that its session {session} no longer \
             exists. ZooKeeper failed to delete the znode when the session ended, so it will never expire \
             and no other client can take over. Delete it, unless it belongs to an application such as \
             Solr.",
            self.znode.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let session = self.session;
        match tense {
            Tense::Present => format!("{} has outlived its session {session}.", self.znode.name()),
            Tense::Past => format!("{} outlived its session {session}.", self.znode.name()),
        }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.znode.name().to_owned())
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
    const PROFILE: Profile = Profile::new(FindingRole::Fault, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "persistent contender",
        plural: "persistent contenders",
        label: "persistent: stays if its client dies",
    };
    const MEANING: &str = "\
        A client created its lock znode as persistent instead of ephemeral. The znode belongs to \
        no session, so if the client dies, it stays and blocks the lock forever.";
    const FIX: &str = "\
        Check the znode's data, which may identify the client. If that client is no longer \
        running, release the znode. If the application uses persistent znodes on purpose, set \
        `persistent = true` in its recipe.";

    fn sentence(&self) -> String {
        format!(
            "{} is persistent, so it will stay even if its client dies. Its data may show who \
             created it. Release it if that client is no longer running.",
            self.znode.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => format!(
                "{} is persistent, so it will stay even if its client dies.",
                self.znode.name()
            ),
            Tense::Past => format!("{} was a persistent contender.", self.znode.name()),
        }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.znode.name().to_owned())
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            znode: path(HOLDER),
        }]
    }
}

fact!(
    /// A lock was force-released from a holder or leader whose session has not ended. Most
    /// libraries do not notice that, so the client may still act as the holder.
    pub struct ReleasedHolderAlive {
        pub lock: FactPath,
        pub kind: LockKind,
        pub holder: Client,
        pub released: Timestamp,
        /// Whether the session is known to exist. False if the servers do not show the session.
        pub is_confirmed: bool,
        /// Whether the session has requested and held the lock again since the release.
        #[serde(default)]
        pub has_reacquired: bool,
        /// Set if the released holder's unlock may have deleted the znode of the next holder, which
        /// then does the same to its own successor. The value is the number of seconds for which
        /// the lock must stay free to end that chain.
        #[serde(default)]
        pub pause_s: Option<u64>,
    }
);

impl FindingType for ReleasedHolderAlive {
    const PROFILE: Profile =
        Profile::new(FindingRole::Fault, Evidence::Sessions).with_fix(FixKind::Dismiss);
    const NAMES: Names = Names {
        singular: "previous holder may still be running",
        plural: "previous holders may still be running",
        label: "released, but may still be running",
    };
    const MEANING: &str = "\
        A lock was force-released through this or another console, and this one has not seen the previous \
        holder's session end. Most libraries do not notice a forced release, so two clients may \
        now be acting as the holder.";
    const FIX: &str = "\
        Stop the previous holder's process, or dismiss this problem if that process can do no \
        harm. The problem resolves when the session ends, provided that a server allows the dump \
        command or has an AdminServer. It becomes an info when the session acquires the lock again. \
        If other clients use the same znode name, a late unlock can keep two of them at work at \
        once. The warning then stands until the lock has been free for twice a long ordinary hold.";

    fn sentence(&self) -> String {
        let released = self.released;
        if let Some(pause_s) = self.pause_s {
            let state = match self.has_reacquired {
                true => "has gone on since. Its late unlock may have deleted",
                false => "its session has ended since. If it unlocked first, that deleted",
            };
            return format!(
                "{} was released from {} at {released:#}, and {state} the znode of the next holder. \
                 That repeats from holder to holder, so two clients may be working at once. To end \
                 it, pause all clients of this lock until it has been free for {}.",
                self.holder.text_with_address(),
                self.lock.text(),
                counted(u32::try_from(pause_s).unwrap_or(u32::MAX), "second")
            );
        }

        if self.has_reacquired {
            return format!(
                "{} was released from {} at {released:#}, and has acquired it again since. Unless \
                 several threads share its session, or its library restores a deleted lock, the old \
                 hold is over and you can dismiss this problem.",
                self.holder.text_with_address(),
                self.lock.text()
            );
        }

        let session = if self.is_confirmed {
            "Its session is still alive, so"
        } else {
            "The console cannot tell whether its session is still alive. If it is,"
        };
        let role = match self.kind {
            LockKind::Election => "leader",
            _ => "holder",
        };

        format!(
            "{} was released from {} at {released:#}. {session} it may still be acting \
             as the {role}. Stop its process, or dismiss this problem.",
            self.holder.text_with_address(),
            self.lock.text()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => {
                let state = match self.has_reacquired {
                    _ if self.pause_s.is_some() => "and two clients may now be working at once",
                    true => "and has acquired the lock again since",
                    false => "but may still be acting as the holder",
                };
                format!("{} was force-released {state}.", self.holder.label())
            }
            Tense::Past => {
                let released = self.released;
                format!(
                    "{} may have kept acting as the holder after it was force-released at {released:#}.",
                    self.holder.label()
                )
            }
        }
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
            holder: client().with_address(address),
            released: SINCE,
            is_confirmed,
            has_reacquired: false,
            pause_s: None,
        };

        vec![
            example(LockKind::Election, Some("10.0.0.7:51234"), true),
            example(LockKind::Mutex, None, false),
            Self {
                has_reacquired: true,
                ..example(LockKind::Mutex, None, true)
            },
            Self {
                has_reacquired: true,
                pause_s: Some(2),
                ..example(LockKind::Mutex, None, true)
            },
            Self {
                pause_s: Some(1),
                ..example(LockKind::Mutex, None, false)
            },
        ]
    }
}

fact!(
    /// An election has had many short terms in a row.
    pub struct LeaderFlapping {
        /// The number of short terms, rounded down to a multiple of the threshold.
        pub min_terms: u32,
        pub since: Timestamp,
    }
);

impl FindingType for LeaderFlapping {
    const PROFILE: Profile = Profile::new(
        FindingRole::ExplainsStall,
        Evidence::Changes(Threshold::LeaderChanges),
    );
    const NAMES: Names = Names {
        singular: "unstable leader",
        plural: "unstable leaders",
        label: "the leader keeps changing",
    };
    const MEANING: &str = "\
        An election has had 10 or more leaders in a row (by default), and none of them lasted a \
        minute. The candidates may be failing when they take over, or losing their sessions. To \
        change the limit, set `thresholds.leader_changes`.";
    const FIX: &str = "\
        Check the candidates' logs, and look for long pauses and ZooKeeper outages. If the \
        election belongs to your own application and its clients take turns on purpose, say in its \
        settings that it is a lock.";

    fn sentence(&self) -> String {
        let Self { min_terms, since } = *self;
        format!(
            "The leader has changed at least {min_terms} times since {since:#}, and no leader has \
             lasted a minute. Check the candidates' logs: they may be failing when they take over, \
             or losing their sessions."
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let min_terms = self.min_terms;
        match tense {
            Tense::Present => format!(
                "The leader has changed at least {min_terms} times in a row, each time within a \
             minute."
            ),
            Tense::Past => format!(
                "The leader changed at least {min_terms} times in a row, each time within a minute."
            ),
        }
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
    /// A writer and a reader hold a read/write lock at the same time.
    pub struct TwoHolders {
        pub writer: Client,
        pub reader: Client,
        pub overlap: Overlap,
    }
);

impl FindingType for TwoHolders {
    const PROFILE: Profile = Profile::new(FindingRole::DoubtsHolders, Evidence::Watches);
    const NAMES: Names = Names {
        singular: "lock with two holders",
        plural: "locks with two holders",
        label: "writer and reader at once",
    };
    const MEANING: &str = "\
        A writer and a reader hold the same lock. Before Curator 5.5, a writer that downgrades to \
        a reader lets a waiting writer in. In kazoo, a plain Lock ignores readers. The problem \
        is critical if ZooKeeper's watches show that neither client is waiting, and an info if \
        the console cannot see them.";
    const FIX: &str = "\
        Stop one of the two clients if they must not work at the same time. Deleting a znode \
        stops neither. Then upgrade Curator to 5.5 or later, or use WriteLock instead of Lock \
        in kazoo.";

    fn sentence(&self) -> String {
        let clients = self.clients();
        let writer = self.writer.label_in_sentence(&[&self.reader]);
        let reader = self.reader.label_in_sentence(&[&self.writer]);

        match self.overlap {
            Overlap::Downgrade => format!(
                "{clients} both hold this lock: {reader} kept a read lock when it released its \
                 write lock, and {writer} then got the write lock. ZooKeeper's watches show that \
                 the reader is not waiting. Stop one of them, and upgrade Curator to 5.5 or later \
                 (CURATOR-621)."
            ),
            Overlap::PossibleDowngrade => format!(
                "{clients} may both hold this lock: {reader} asked for a read lock before it \
                 released its write lock. If one thread did both, with Curator before 5.5, it \
                 holds the read lock. Otherwise it is waiting. The console cannot tell, because \
                 no server reports its watches."
            ),
            Overlap::ReadersIgnored => format!(
                "{clients} both hold this lock: {reader} has a read lock, and ZooKeeper's watches \
                 show that {writer} is not waiting for it. kazoo's Lock ignores readers. Stop \
                 one of them, and use WriteLock instead."
            ),
        }
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => match self.overlap {
                Overlap::PossibleDowngrade => {
                    format!("{} may both hold this lock.", self.clients())
                }
                _ => format!("{} both hold this lock.", self.clients()),
            },
            Tense::Past => match self.overlap {
                Overlap::PossibleDowngrade => {
                    format!("{} may both have held this lock.", self.clients())
                }
                _ => format!("{} both held this lock.", self.clients()),
            },
        }
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |overlap| Self {
            writer: client(),
            reader: client(),
            overlap,
        };

        vec![
            example(Overlap::Downgrade),
            example(Overlap::PossibleDowngrade),
            example(Overlap::ReadersIgnored),
        ]
    }
}

impl TwoHolders {
    fn clients(&self) -> String {
        let writer = self.writer.label_among(&[&self.reader]);
        let reader = self.reader.label_in_sentence(&[&self.writer]);
        format!("{writer} and {reader}")
    }
}

fact!(
    /// Why a writer and a reader hold a lock together.
    #[derive(Copy)]
    pub enum Overlap {
        /// A Curator client took the read lock while it held the write lock, and then released the
        /// write lock (a downgrade). The next writer has acquired the lock although that reader
        /// still holds it (CURATOR-621). The reader watches no writer, so it is not waiting.
        Downgrade,
        /// The lock looks like a downgrade, but the reader's watches are unknown. The reader may
        /// instead belong to another thread and still be waiting.
        PossibleDowngrade,
        /// A kazoo contender does not watch the reader ahead of it.
        ReadersIgnored,
    }
);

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
    const PROFILE: Profile = Profile::new(FindingRole::DoubtsHolders, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "lock shared by two libraries",
        plural: "locks shared by two libraries",
        label: "two libraries",
    };
    const MEANING: &str = "\
        Clients are using the same lock through two different libraries, or two recipes of one. \
        One may ignore the other's znodes, so two clients can hold the lock at once. The problem \
        is critical if ZooKeeper's watches or the znodes show that this is happening.";
    const FIX: &str = "\
        If both clients hold the lock, stop one of the applications, and do not delete either \
        znode. Then switch to a single library, or configure each to recognise the other's znodes \
        (`extra_lock_patterns` in kazoo).";

    fn sentence(&self) -> String {
        let first = self.first.label_in_sentence(&[&self.second]);
        let second = self.second.label_in_sentence(&[&self.first]);
        let state = match self.exclusion {
            Exclusion::Waits => format!(
                "Currently {second} is waiting for {first}, but in the opposite order both might \
                 hold the lock."
            ),
            Exclusion::BothHold => format!(
                "Both hold it: {first} queued first, but ZooKeeper's watches show that {second} \
                 is not waiting for anyone. Stop one of the two applications."
            ),
            Exclusion::MutexAndSemaphore => format!(
                "Both hold it: {first} with Curator's mutex, and {second} with its semaphore. These \
                 ignore each other. Stop one of the two applications."
            ),
            Exclusion::Unknown => format!(
                "Both may hold it: {first} queued first, and no watch shows that {second} is \
                 waiting. Check both applications, and do not delete either znode."
            ),
        };

        format!(
            "{} are using this lock through different libraries. {state} Switch to a single \
             library, or configure each to recognise the other's znodes (extra_lock_patterns in \
             kazoo).",
            self.clients()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let are_using = tense.pick("are using", "used");
        format!(
            "{} {are_using} this lock through different libraries.",
            self.clients()
        )
    }

    fn blocker(&self) -> Option<String> {
        Some(self.second.label())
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
            example(Exclusion::MutexAndSemaphore),
            example(Exclusion::Unknown),
        ]
    }
}

impl TwoLibraries {
    fn clients(&self) -> String {
        let first = self.first.label_among(&[&self.second]);
        let second = self.second.label_in_sentence(&[&self.first]);
        format!("{first} and {second}")
    }
}

fact!(
    /// Whether the later of two libraries' contenders waits for the earlier one.
    #[derive(Copy)]
    pub enum Exclusion {
        /// The later contender waits, as shown by its watch or by the source code of its library.
        Waits,
        /// Both contenders hold the lock: two successive reports from the later contender's server
        /// show that it watches no other contender.
        BothHold,
        /// The first contender holds Curator's mutex, and the second holds a lease of Curator's
        /// semaphore.
        MutexAndSemaphore,
        Unknown,
    }
);

fact!(
    /// The session of an election's last candidate has expired, and no candidate has joined since.
    pub struct LeaderExpired {
        pub leader: Client,
        pub since: Timestamp,
    }
);

impl FindingType for LeaderExpired {
    const PROFILE: Profile = Profile::new(FindingRole::ExplainsStall, Evidence::Event);
    const NAMES: Names = Names {
        singular: "election without a leader",
        plural: "elections without a leader",
        label: "no candidate left",
    };
    const MEANING: &str = "\
        The session of an election's last candidate expired at least 30 seconds ago (by default), \
        and no candidate has joined since. To change the delay, set the first value of \
        `thresholds.outage_s`.";
    const FIX: &str = "\
        Check the candidates' processes. Restart them even if they are running, because some \
        clients reconnect but never join the election again. If the application is gone for \
        good, dismiss the incident.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "This election has had no leader since {since:#}, when its last candidate, {}, lost its \
             session. Restart that client: it has died, or has not joined again.",
            self.leader.label_in_sentence(&[])
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        match tense {
            Tense::Present => format!(
                "{} lost its session, and no candidate has taken over.",
                self.leader.label()
            ),
            Tense::Past => format!(
                "{} lost its session, which left this election without a leader.",
                self.leader.label()
            ),
        }
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            leader: client(),
            since: SINCE,
        }]
    }
}
