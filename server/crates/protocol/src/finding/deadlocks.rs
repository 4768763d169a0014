//! Sessions that wait for each other, or for themselves.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{HOLDER, SINCE, WAITER, client, path, session, unnamed_client};
use super::profile::{Evidence, FindingRole, FixKind, Profile};
use crate::fact::{Client, FactPath, Wording, counted, fact};
use crate::finding::summary::{Phrase, Summary};
use crate::{SessionId, Timestamp};

fact!(
    /// Sessions wait for each other.
    pub struct Deadlock {
        pub session_count: u32,
        pub since: Timestamp,
        /// The first eight sessions of the cycle.
        pub cycle: Vec<DeadlockWait>,
        pub advice: DeadlockAdvice,
    }
);

impl FindingType for Deadlock {
    const PROFILE: Profile =
        Profile::new(FindingRole::Deadlock, Evidence::Tree).with_fix(FixKind::Release);
    const NAMES: Names = Names {
        singular: "deadlock",
        plural: "deadlocks",
        label: "in a deadlock",
    };
    const MEANING: &str = "\
        Each of these sessions holds a lock and is waiting for a lock that the next one holds. \
        None of them can continue until one gives up or ends. Threads that share a session can \
        look the same for a while, so the same znodes must stand still for longer than each \
        lock's warning time: at least 30 seconds (by default).";
    const FIX: &str = "\
        Stop the process behind one of the sessions, or release the lock suggested in the wait \
        graph. To prevent deadlocks, make all clients acquire their locks in the same order, or \
        use timeouts.";

    fn sentence(&self) -> String {
        let Self {
            session_count,
            since,
            ..
        } = *self;
        let mut waits = self.waits("holds", "is waiting for");
        let unnamed = (self.session_count as usize).saturating_sub(waits.len());
        if unnamed > 0 {
            waits.push(format!("and {unnamed} more"));
        }

        format!(
            "{session_count} sessions have been waiting for each other since {since:#}, and none \
             of them can continue: {}. {}",
            waits.join("; "),
            self.advice.sentence()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let mut summary = self.headline(tense.pick("are", "were"));
        if tense == Tense::Present {
            summary.add_sentence(self.lock_phrases("They are waiting for each other at "));
        }
        summary
    }

    fn past_sentence(&self) -> Option<String> {
        let waits = self.waits("held", "waited for").join("; ");
        Some(format!(
            "{} sessions waited for each other: {waits}.",
            self.session_count
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.clients())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let wait = |client, holds, waits_for| DeadlockWait {
            client,
            holds: path(holds),
            waits_for: path(waits_for),
        };
        let example = |session_count, advice| Self {
            session_count,
            since: SINCE,
            cycle: vec![
                wait(client(), "locks/pay", "locks/ship"),
                wait(unnamed_client(), "locks/ship", "locks/pay"),
            ],
            advice,
        };
        let release = DeadlockAdvice::ReleaseLock {
            lock: path("locks/pay"),
            holder: client(),
            next_holder: Some(Box::new(unnamed_client())),
            avoids_election: false,
        };

        vec![example(2, release), example(12, DeadlockAdvice::EndProcess)]
    }
}

impl Deadlock {
    fn headline(&self, verb: &str) -> Summary {
        Summary {
            headline: vec![format!("{} {verb} deadlocked", self.clients()).into()],
            detail: Vec::new(),
        }
    }

    /// Returns a sentence that begins with `start` and ends with the locks of the cycle.
    fn lock_phrases(&self, start: &str) -> Vec<Phrase> {
        let path = |wait: &DeadlockWait| Phrase::Path(wait.holds.text().to_owned());

        match self.cycle.as_slice() {
            [first, second] if self.session_count == 2 => vec![
                start.into(),
                path(first),
                " and ".into(),
                path(second),
                ".".into(),
            ],
            [first, ..] => {
                let others = counted(self.session_count.saturating_sub(1), "other lock");
                vec![start.into(), path(first), format!(" and {others}.").into()]
            }
            [] => Vec::new(),
        }
    }

    /// Names both clients of the cycle. For a longer cycle, names the first client and counts the
    /// others.
    fn clients(&self) -> String {
        let clients: Vec<&Client> = self.cycle.iter().map(|wait| &wait.client).collect();

        match clients.as_slice() {
            [first, second] => format!(
                "{} and {}",
                first.label_among(&clients),
                second.label_in_sentence(&clients)
            ),
            [first, _, _, ..] => format!(
                "{} and {} others",
                first.label_among(&clients),
                self.session_count.saturating_sub(1)
            ),
            _ => format!("{} sessions", self.session_count),
        }
    }

    /// One clause for each session of the cycle, with the given forms of the two verbs.
    fn waits(&self, holds: &str, waits_for: &str) -> Vec<String> {
        let clients: Vec<&Client> = self.cycle.iter().map(|wait| &wait.client).collect();
        let describe = |wait: &DeadlockWait| {
            format!(
                "{} {holds} {} and {waits_for} {}",
                wait.client.label_in_sentence(&clients),
                wait.holds.text(),
                wait.waits_for.text()
            )
        };

        self.cycle.iter().map(describe).collect()
    }
}

fact!(
    /// One session in the cycle of a deadlock.
    pub struct DeadlockWait {
        pub client: Client,
        pub holds: FactPath,
        pub waits_for: FactPath,
    }
);

fact!(
    #[code(DeadlockAdviceCode)]
    /// How to resolve a deadlock.
    pub enum DeadlockAdvice {
        /// Release the lock whose holder has the fewest waiters.
        ReleaseLock {
            lock: FactPath,
            holder: Client,
            next_holder: Option<Box<Client>>,
            /// Whether this lock was chosen to avoid releasing another lock of the cycle that may
            /// be an election.
            #[serde(default)]
            avoids_election: bool,
        },
        /// No single release resolves the deadlock, so a process must be ended.
        EndProcess,
    }
);

impl Wording for DeadlockAdvice {
    fn sentence(&self) -> String {
        match self {
            Self::ReleaseLock {
                lock,
                holder,
                next_holder,
                avoids_election,
            } => {
                let next = next_holder.as_ref().map_or_else(String::new, |next| {
                    format!(
                        " The lock will go to {}.",
                        next.label_in_sentence(&[holder])
                    )
                });

                let reason = match avoids_election {
                    true => {
                        "Another lock in this cycle may be an election, where a release would make two leaders."
                    }
                    false => "This release affects the fewest waiters.",
                };
                format!(
                    "Release {}, held by {}.{next} {reason}",
                    lock.text(),
                    holder.label_in_sentence(next_holder.as_deref().as_slice())
                )
            }
            Self::EndProcess => {
                "The console cannot resolve this with one release. Stop the process behind one \
                 of the sessions."
                    .to_owned()
            }
        }
    }
}

fact!(
    /// One `Lock` object of kazoo has created two contenders (kazoo#732).
    pub struct LeakedContender {
        pub session: SessionId,
        /// The client that owns the session, which provides a name or an address for the sentence.
        #[serde(default)]
        pub client: Option<Client>,
        pub first: FactPath,
        pub second: FactPath,
        /// Whether the first of the two contenders holds the lock.
        pub is_holding: bool,
    }
);

impl FindingType for LeakedContender {
    const PROFILE: Profile = Profile::new(FindingRole::ExplainsStall, Evidence::Tree);
    const NAMES: Names = Names {
        singular: "leaked contender",
        plural: "leaked contenders",
        label: "leaked",
    };
    const MEANING: &str = "\
        A kazoo lock object created two znodes because a reply was lost (kazoo#732), and the \
        client only knows about one. Once the other one gets the lock, it holds it until the \
        session ends.";
    const FIX: &str = "\
        Restart that client. If the leaked znode already holds the lock, you can release it \
        instead.";

    fn sentence(&self) -> String {
        let client = Client::text_or_session(self.client.as_ref(), self.session);
        let consequence = if self.is_holding {
            ", so the other will stay until the session ends. Restart that client, or release the \
             holder if it is not doing any work."
        } else {
            ". When the other gets the lock, nothing will release it until the session ends. \
             Restart that client."
        };

        format!(
            "{client} created both {} and {} for one lock object, because a reply was \
             lost. Its client only knows about one of them{consequence}",
            self.first.name(),
            self.second.name()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        let client = Client::label_or_session(self.client.as_ref(), self.session);
        match tense {
            Tense::Present => format!("{client} has created two znodes for one lock object."),
            Tense::Past => format!("{client} created two znodes for one lock object."),
        }
    }

    fn blocker(&self) -> Option<String> {
        Some(Client::label_or_session(self.client.as_ref(), self.session))
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |is_holding| Self {
            session: session(),
            client: Some(client()),
            first: path(HOLDER),
            second: path(WAITER),
            is_holding,
        };

        vec![example(true), example(false)]
    }
}
