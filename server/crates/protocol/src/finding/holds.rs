//! Locks that do not change hands: long holds and long waits.

use serde::{Deserialize, Serialize};

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{SINCE, client, path};
use super::profile::{Evidence, Figure, FindingRole, FixKind, Profile};
use crate::Timestamp;
use crate::access::redact::nothing_to_redact;
use crate::fact::{Client, FactPath, counted, fact};
use crate::finding::summary::{Phrase, Summary};
use crate::text::duration::{Bound, Elapsed, format_duration, format_usual_hold};
use crate::zookeeper::kind::LockKind;

fact!(
    /// A hold has lasted long, while other clients want the lock or may want it.
    pub struct HeldLong {
        pub hold: LongHold,
    }
);

impl FindingType for HeldLong {
    const PROFILE: Profile = Profile::new(FindingRole::Hold, Evidence::Tree)
        .with_fix(FixKind::Release)
        .with_figure(Figure::TimeHeld);
    const NAMES: Names = Names {
        singular: "lock held too long",
        plural: "locks held too long",
        label: "held too long",
    };
    const MEANING: &str = "\
        A holder is hung or slow, or has forgotten to release its lock. This is a warning when \
        the hold has taken twice its ordinary time and has blocked a client for 30 seconds (by \
        default), and critical after three times and 1 minute. Before that it is an info. \
        Clients that give up count while they keep trying. It is never critical if they do not \
        wait or cannot be seen, or if the lock is a guess or may be shared. The lock's page \
        shows its limit, which is higher where holds vary widely. To change the minimum, \
        set `thresholds.waiting_s` and `thresholds.held_s`.";
    const FIX: &str = "\
        Check the holder's process, and stop it if it is hung. Release the lock only if you cannot \
        stop it, because the holder may keep running.";

    fn sentence(&self) -> String {
        let hold = &self.hold;
        let holders = format!("{} {}", hold.holders(), hold.verb());
        let lock = hold.lock.text();

        let first = match hold.demand {
            _ if hold.is_blocking() => format!("{holders} blocking {} on {lock}.", hold.waiters()),
            Demand::Waiters | Demand::Watchers => {
                format!("{holders} holding {lock}, with {} in line.", hold.waiters())
            }
            Demand::Attempts | Demand::Unknown => format!("{holders} holding {lock}."),
        };
        let timeouts = match hold.has_timeouts {
            true => " Clients have waited and given up, so the line may be empty.",
            false => "",
        };
        format!(
            "{first} {}{timeouts}{}",
            hold.start_sentences(),
            hold.remarks()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        if tense == Tense::Past {
            let holders = self.hold.holders();
            return Summary::from(match self.hold.is_blocking() {
                true => format!(
                    "{holders} held this lock and blocked {}.",
                    self.hold.waiters()
                ),
                false => format!("{holders} held this lock for a long time."),
            });
        }

        let hold = &self.hold;
        let mut detail = hold.detail();
        detail.extend(hold.short_remark().map(Phrase::from));

        if !hold.is_blocking() {
            let words = match hold.ordinary_ms {
                Some(_) => " is holding a lock as usual",
                None => " is holding a lock unusually long",
            };
            let headline = vec![Phrase::Blocker(hold.holder.label()), words.into()];
            return Summary { headline, detail };
        }

        let others = match hold.other_holders {
            0 => String::new(),
            count => format!(" and {}", counted(count, "other")),
        };
        let clients = if hold.waiter_count == 1 {
            " client"
        } else {
            " clients"
        };

        let headline = vec![
            Phrase::Blocker(hold.holder.label()),
            format!("{others} {} blocking ", hold.verb()).into(),
            Phrase::WaiterCount(hold.waiter_count),
            clients.into(),
        ];
        Summary { headline, detail }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.hold.holder.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.hold.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let holds = [
            LongHold::example(HoldStart::Acquired, Some(400), 19),
            LongHold::example(HoldStart::Acquired, None, 1),
            LongHold::example(HoldStart::Found, None, 2),
            LongHold {
                is_usual_estimated: true,
                ..LongHold::example(HoldStart::Queued, Some(500), 19)
            },
            LongHold {
                other_holders: 2,
                has_timeouts: true,
                ..LongHold::example(HoldStart::Acquired, None, 19)
            },
            LongHold {
                demand: Demand::Attempts,
                doubt: Some(HoldDoubt::Labels),
                ..LongHold::example(HoldStart::Acquired, None, 0)
            },
            LongHold {
                demand: Demand::Unknown,
                doubt: Some(HoldDoubt::Guess),
                ..LongHold::example(HoldStart::Acquired, Some(400), 0)
            },
            LongHold {
                demand: Demand::Watchers,
                ..LongHold::example(HoldStart::Acquired, Some(400), 24)
            },
            LongHold {
                demand: Demand::Unknown,
                doubt: Some(HoldDoubt::Sharing),
                ..LongHold::example(HoldStart::Acquired, Some(400), 0)
            },
            LongHold {
                has_own_waiters: true,
                ..LongHold::example(HoldStart::Oldest, None, 1)
            },
            LongHold {
                ordinary_ms: Some(90_000),
                ..LongHold::example(HoldStart::Acquired, Some(400), 3)
            },
        ];

        holds.map(|hold| Self { hold }).into()
    }
}

fact!(
    /// A hold has lasted long, but the console cannot tell whether this is a stuck lock or a
    /// healthy election.
    pub struct HeldLongOrElection {
        pub hold: LongHold,
    }
);

impl FindingType for HeldLongOrElection {
    const PROFILE: Profile =
        Profile::new(FindingRole::Hold, Evidence::Tree).with_figure(Figure::TimeHeld);
    const NAMES: Names = Names {
        singular: "stuck lock or election",
        plural: "stuck locks or elections",
        label: "stuck lock or healthy leader",
    };
    const MEANING: &str = "\
        One client has held this lock for a long time while others wait. It is either a stuck \
        lock or a healthy leader election. The console cannot tell which, because kazoo and \
        Curator create the same znodes for both. This problem is never critical.";
    const FIX: &str = "\
        Find out which it is, from the application's code or the holder's log. If the clients use \
        this path to elect a leader, say so in its settings: a release would make two leaders. If \
        it is a lock, say that, and stop the holder's process if it is hung.";

    fn sentence(&self) -> String {
        // A leader does not block its standbys.
        let hold = &self.hold;
        let verb = if hold.waiter_count == 1 { "is" } else { "are" };

        format!(
            "{} holds {}, and {} {verb} waiting. {}{}",
            hold.holder.label(),
            hold.lock.text(),
            hold.waiters(),
            hold.start_sentences(),
            hold.remarks()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        if tense == Tense::Past {
            return Summary::from(format!(
                "{} held this lock while {} waited.",
                self.hold.holder.label(),
                self.hold.waiters()
            ));
        }

        let hold = &self.hold;
        let mut headline = match hold.start.time_held(hold.since) {
            Some(held) => vec!["Held for ".into(), Phrase::TimeHeld(held), ", ".into()],
            None => vec!["Held, with ".into()],
        };
        headline.extend([Phrase::WaiterCount(hold.waiter_count), " waiting".into()]);

        let detail = vec![
            Phrase::Blocker(hold.holder.label()),
            " holds ".into(),
            Phrase::Path(hold.lock.text().to_owned()),
            format!(
                ". It may be stuck, or it may be the elected leader.{}",
                hold.short_remark().unwrap_or_default()
            )
            .into(),
        ];
        Summary { headline, detail }
    }

    fn blocker(&self) -> Option<String> {
        Some(self.hold.holder.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.hold.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            hold: LongHold::example(HoldStart::Acquired, None, 1),
        }]
    }
}

/// How the console knows that other clients want a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Demand {
    /// Other clients wait in line, or have waited and given up.
    #[default]
    Waiters,
    /// Other clients try the lock and give up at once. Their znodes are too short-lived to be seen,
    /// but the stat of the lock's directory counts them.
    Attempts,
    /// The console does not know whether other clients want the lock. Either the lock is a single
    /// znode without known watchers, or its contenders may be sharing it.
    Unknown,
    /// The lock is a single znode, and the servers report that previous holders are watching it
    /// now.
    Watchers,
}

/// Why a long hold may not be blocking any client. With such a doubt, the finding is at most a
/// warning, and no release is proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldDoubt {
    /// Only the behaviour of the clients suggests that this is a lock. No library, name or
    /// declaration confirms it.
    Guess,
    /// The contenders' names differ in the part before the sequence number, such as `cart_lock_`
    /// and `stock_lock_`. These labels may stand for separate locks that only share a directory.
    Labels,
    /// Contenders have repeatedly finished before the one ahead of them, so they may be sharing the
    /// lock instead of waiting for it.
    Sharing,
}

impl HoldDoubt {
    pub fn sentence(self) -> &'static str {
        match self {
            Self::Guess => "That this is a lock is a guess from the behaviour of its clients.",
            Self::Labels => "The znodes have different labels, so they may be different locks.",
            Self::Sharing => {
                "Contenders keep finishing before the one ahead of them, so they may share this \
                 lock. The console cannot tell whether anybody is waiting."
            }
        }
    }
}

/// What the console knows about the start of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldStart {
    Acquired,
    /// The start is the time at which the holder joined the line. The holder may have acquired the
    /// lock later.
    #[default]
    Queued,
    /// The start is the time at which the console found the holder's znode, whose stat is withheld.
    /// The holder may have acquired the lock earlier.
    Found,
    /// The start is the time at which the console began to track this holder of a shared lock. The
    /// holder may have acquired the lock earlier.
    Oldest,
}

impl HoldStart {
    /// Classifies the start of a hold. `is_seen` is true if the console saw the holder acquire the
    /// lock.
    pub fn new(is_seen: bool, has_stat: bool) -> Self {
        match (is_seen, has_stat) {
            (true, _) => Self::Acquired,
            (false, true) => Self::Queued,
            (false, false) => Self::Found,
        }
    }

    /// Like [`Self::new`], but for the first holder of a lock that may have many holders. The
    /// console tracks only the first few of them, so this holder may have acquired the lock long
    /// before the console began to track it.
    pub fn of_first(kind: LockKind, is_seen: bool, has_stat: bool) -> Self {
        match is_seen && kind.has_shared_holds() {
            true => Self::Oldest,
            false => Self::new(is_seen, has_stat),
        }
    }

    /// The duration of a hold that still lasts. `None` if the console only knows when it first saw
    /// the znode.
    pub fn time_held(self, since: Timestamp) -> Option<Elapsed> {
        match self {
            Self::Acquired => Some(Elapsed::running(since, Bound::Exact)),
            Self::Queued => Some(Elapsed::running(since, Bound::AtMost)),
            Self::Oldest => Some(Elapsed::running(since, Bound::AtLeast)),
            Self::Found => None,
        }
    }
}

nothing_to_redact!(Demand, HoldDoubt, HoldStart);

fact!(
    /// A hold for which others wait.
    pub struct LongHold {
        pub lock: FactPath,
        pub holder: Client,
        /// How many clients hold the lock besides `holder`, such as other readers.
        #[serde(default)]
        pub other_holders: u32,
        pub since: Timestamp,
        /// What happened at the time `since`.
        #[serde(default)]
        pub start: HoldStart,
        /// The median of the lock's last holds. `null` if too few were recorded and there is no
        /// estimate.
        pub usual_ms: Option<u32>,
        /// Whether `usual_ms` is an estimate instead of a median. The estimate is an upper bound
        /// for the mean hold. It is computed from the age of the lock's directory and from its
        /// stat, which shows how many contenders have come and gone.
        #[serde(default)]
        pub is_usual_estimated: bool,
        /// The number of clients in line, or the number of clients that have timed out if that is
        /// higher.
        pub waiter_count: u32,
        /// Whether clients have waited for this holder and given up.
        #[serde(default)]
        pub has_timeouts: bool,
        #[serde(default)]
        pub demand: Demand,
        /// Whether the holder's session is among the waiters.
        #[serde(default)]
        pub has_own_waiters: bool,
        pub doubt: Option<HoldDoubt>,
        /// The longest hold time that the console has learned to be normal for this lock. It is set
        /// only while the current hold has lasted less than twice that time.
        pub ordinary_ms: Option<u64>,
    }
);

impl LongHold {
    fn is_blocking(&self) -> bool {
        matches!(self.demand, Demand::Waiters | Demand::Watchers)
            && self.doubt.is_none()
            && self.ordinary_ms.is_none()
    }

    /// Returns additional remarks about the hold. Each sentence begins with a space.
    fn remarks(&self) -> String {
        let ordinary = self
            .ordinary_ms
            .map(|ms| format!("Holds of {} are ordinary here.", format_duration(ms)));
        let demand = match self.demand {
            _ if self.doubt == Some(HoldDoubt::Sharing) => None,
            Demand::Waiters => None,
            Demand::Watchers => Some("The waiters have held the lock before, and watch it now."),
            Demand::Attempts => Some("Other clients keep trying to acquire it and giving up."),
            Demand::Unknown => Some("Its waiters cannot be seen, so nobody may be waiting."),
        };
        let own = "The holder's own session is waiting, too: another thread, or the holder itself.";

        let remarks = [
            ordinary.as_deref(),
            demand,
            self.has_own_waiters.then_some(own),
            self.doubt.map(HoldDoubt::sentence),
        ];
        remarks
            .into_iter()
            .flatten()
            .flat_map(|remark| [" ", remark])
            .collect()
    }

    /// The most important of the remarks, for a summary.
    fn short_remark(&self) -> Option<&'static str> {
        match (self.doubt, self.demand) {
            (Some(HoldDoubt::Guess), _) => Some(" This lock is only a guess."),
            (Some(HoldDoubt::Labels), _) => Some(" These may be separate locks."),
            (Some(HoldDoubt::Sharing), _) => Some(" Other clients may share it."),
            (None, Demand::Attempts) => Some(" Others keep giving up."),
            (None, Demand::Unknown) => Some(" Its waiters cannot be seen."),
            (None, Demand::Waiters | Demand::Watchers) => self
                .has_own_waiters
                .then_some(" Its own session waits, too."),
        }
    }

    fn detail(&self) -> Vec<Phrase> {
        let path = Phrase::Path(self.lock.text().to_owned());
        match self.start.time_held(self.since) {
            Some(held) => vec![
                "Held ".into(),
                path,
                " for ".into(),
                Phrase::TimeHeld(held),
                self.usual_remark().into(),
            ],
            None => vec![
                "Held ".into(),
                path,
                " for an unknown time".into(),
                self.usual_remark().into(),
            ],
        }
    }

    /// Returns the sentences that state when the hold started and how long holds usually last.
    fn start_sentences(&self) -> String {
        let since = self.since;
        let start = match self.start {
            HoldStart::Acquired => format!("It acquired the lock at {since:#}."),
            HoldStart::Queued => format!("It requested the lock at {since:#}."),
            HoldStart::Found => format!("The console first saw it at {since:#}."),
            HoldStart::Oldest => format!("It has held the lock since at least {since:#}."),
        };

        match self.usual() {
            Some(usual) => format!("{start} A hold typically takes {usual}."),
            None => start,
        }
    }

    /// The end of a sentence, such as ` (typically 0.4 s).`
    fn usual_remark(&self) -> String {
        match self.usual() {
            Some(usual) => format!(" (typically {usual})."),
            None => ".".to_owned(),
        }
    }

    pub(crate) fn usual(&self) -> Option<String> {
        Some(format_usual_hold(self.usual_ms?, self.is_usual_estimated))
    }

    fn verb(&self) -> &'static str {
        if self.other_holders == 0 { "is" } else { "are" }
    }

    fn holders(&self) -> String {
        let first = self.holder.label();
        match self.other_holders {
            0 => first,
            count => format!("{first} and {}", counted(count, "other holder")),
        }
    }

    fn waiters(&self) -> String {
        counted(self.waiter_count, "client")
    }

    #[cfg(test)]
    fn example(start: HoldStart, usual_ms: Option<u32>, waiter_count: u32) -> Self {
        Self {
            lock: path("locks/pay"),
            holder: client(),
            other_holders: 0,
            since: SINCE,
            start,
            usual_ms,
            is_usual_estimated: false,
            waiter_count,
            has_timeouts: false,
            demand: Demand::Waiters,
            has_own_waiters: false,
            doubt: None,
            ordinary_ms: None,
        }
    }
}

fact!(
    /// The first waiter of a lock has waited for longer than the threshold.
    pub struct WaitingLong {
        pub waiter: Client,
        pub since: Timestamp,
        /// Whether ZooKeeper withholds the stat of the waiter's znode. If so, `since` is the time
        /// at which the console first saw the znode.
        #[serde(default)]
        pub is_private: bool,
    }
);

impl FindingType for WaitingLong {
    const PROFILE: Profile =
        Profile::new(FindingRole::Wait, Evidence::Tree).with_figure(Figure::LongestWait);
    const NAMES: Names = Names {
        singular: "long wait",
        plural: "long waits",
        label: "waiting too long",
    };
    const MEANING: &str = "\
        The first client in line has been waiting for a lock for at least 10 seconds (by \
        default). While the lock changes hands within its limit, this is only an info, however \
        long the line is. Otherwise it is as severe as the hold that causes it. To change the \
        limit, set `thresholds.waiting_s`.";
    const FIX: &str = "\
        Look at the lock's timeline. If one client has held it the whole time, check that process \
        and stop it if it is hung. If the lock keeps changing hands, do less work while holding \
        it, or split it into several locks.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been waiting for this lock since {since:#}.",
            self.waiter.label()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        if tense == Tense::Past {
            return Summary::from(format!(
                "{} waited a long time for this lock.",
                self.waiter.label()
            ));
        }

        let bound = if self.is_private {
            Bound::AtLeast
        } else {
            Bound::Exact
        };
        let wait = Elapsed::running(self.since, bound);

        Summary {
            headline: vec![
                format!("{} has waited ", self.waiter.label()).into(),
                Phrase::LongestWait(wait),
            ],
            detail: Vec::new(),
        }
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            waiter: client(),
            since: SINCE,
            is_private: false,
        }]
    }
}
