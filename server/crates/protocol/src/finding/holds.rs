//! Locks that do not change hands: long holds and long waits.

use serde::{Deserialize, Serialize};

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{SINCE, client, path};
use super::profile::{Evidence, Figure, FindingRole, FixKind, Profile, Threshold};
use crate::Timestamp;
use crate::duration::{Bound, Elapsed, format_duration, format_usual_hold};
use crate::fact::{Client, FactPath, counted, fact};
use crate::kind::LockKind;
use crate::redact::nothing_to_redact;
use crate::summary::{Phrase, Summary};

fact!(
    /// A lock with waiters has had one holder for longer than the threshold.
    pub struct HeldLong {
        pub hold: LongHold,
    }
);

impl FindingType for HeldLong {
    const PROFILE: Profile = Profile {
        role: FindingRole::Hold,
        evidence: Evidence::Tree,
        fix: Some(FixKind::Release),
        figure: Some(Figure::TimeHeld),
    };
    const NAMES: Names = Names {
        singular: "lock held too long",
        plural: "locks held too long",
        label: "held too long",
    };
    const MEANING: &str = "\
        One client is holding a lock while others wait. It has held the lock for at least 1 \
        minute or blocked another client for at least 30 seconds (by default). If the lock has a \
        typical hold time, this hold is at least twice as long. The holder is hung or slow, or \
        has forgotten to release the lock. The hold is at least as severe as the longest wait \
        behind it. Clients that wait for a second or more and then give up count as waiters \
        until the hold ends, or until none has tried for an hour. To change the limits, set `thresholds.held_s` and \
        `thresholds.waiting_s`.";
    const FIX: &str = "\
        Check the holder's process, and stop it if it is hung. Release the lock only if you cannot \
        stop it, because the holder may keep running.";

    fn sentence(&self) -> String {
        let hold = &self.hold;
        let timeouts = match hold.has_timeouts {
            true => " Clients have waited and given up, so the line may be empty.",
            false => "",
        };

        format!(
            "{} {} blocking {} on {}. {}{timeouts}",
            hold.holders(),
            hold.verb(),
            hold.waiters(),
            hold.lock.text(),
            hold.start_sentences()
        )
    }

    fn summary(&self) -> impl Into<Summary> {
        let hold = &self.hold;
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
        let detail = hold.detail();
        Summary { headline, detail }
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock and blocked {}.",
            self.hold.holders(),
            self.hold.waiters()
        ))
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
        ];

        holds.map(|hold| Self { hold }).into()
    }
}

fact!(
    /// A long hold where nothing tells a stuck lock from a healthy election.
    pub struct HeldLongOrElection {
        pub hold: LongHold,
    }
);

impl FindingType for HeldLongOrElection {
    const PROFILE: Profile = Profile {
        role: FindingRole::Hold,
        evidence: Evidence::Tree,
        fix: None,
        figure: Some(Figure::TimeHeld),
    };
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
        this path to elect a leader, mark it as an election: a release would make two leaders. If \
        it is a lock, mark it as a mutex, and stop the holder's process if it is hung.";

    fn sentence(&self) -> String {
        // A leader does not block its standbys.
        let hold = &self.hold;
        let verb = if hold.waiter_count == 1 { "is" } else { "are" };

        format!(
            "{} holds {}, and {} {verb} waiting. {}",
            hold.holder.label(),
            hold.lock.text(),
            hold.waiters(),
            hold.start_sentences()
        )
    }

    fn summary(&self) -> impl Into<Summary> {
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
            ". It may be stuck, or it may be the elected leader.".into(),
        ];
        Summary { headline, detail }
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock while {} waited.",
            self.hold.holder.label(),
            self.hold.waiters()
        ))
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

fact!(
    /// A lock whose waiters create no znodes has had one holder for much longer than usual.
    pub struct OverdueHold {
        pub hold: LongHold,
        /// The longest ordinary hold. `null` if too few were recorded.
        pub longest_ms: Option<u32>,
    }
);

impl FindingType for OverdueHold {
    const PROFILE: Profile = HeldLong::PROFILE;

    const NAMES: Names = Names {
        singular: "lock held unusually long",
        plural: "locks held unusually long",
        label: "held unusually long",
    };

    const MEANING: &str = "\
        A lock that is one znode has been held for at least 30 seconds (by default), and three \
        times as long as its longest ordinary hold. If the console has seen too few holds of a \
        declared lock, the limit is 5 minutes. Clients that wait for such a lock leave no trace, so \
        nobody may be waiting, and this problem is never critical. To change the limits, set \
        `thresholds.waiting_s` and `thresholds.held_s`.";

    const FIX: &str = HeldLong::FIX;

    fn sentence(&self) -> String {
        let hold = &self.hold;
        let longest = self.longest_ms.map(|ms| {
            format!(
                " The longest ordinary one took {}.",
                format_duration(ms.into())
            )
        });

        format!(
            "{} is holding {} unusually long. {}{} Its waiters cannot be seen, so nobody may be waiting.",
            hold.holder.label(),
            hold.lock.text(),
            hold.start_sentences(),
            longest.unwrap_or_default()
        )
    }

    fn summary(&self) -> impl Into<Summary> {
        let headline = vec![
            Phrase::Blocker(self.hold.holder.label()),
            " is holding a lock unusually long".into(),
        ];

        let mut detail = self.hold.detail();
        detail.push(" Nobody may be waiting.".into());
        Summary { headline, detail }
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock unusually long.",
            self.hold.holder.label()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.hold.holder.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.hold.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let example = |longest_ms: Option<u32>| Self {
            hold: LongHold::example(HoldStart::Acquired, longest_ms.and(Some(400)), 0),
            longest_ms,
        };
        vec![example(Some(4_000)), example(None)]
    }
}

/// What the console knows about the start of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HoldStart {
    Acquired,
    /// The holder queued. It may have acquired the lock later.
    #[default]
    Queued,
    /// The console found its private znode. It may have acquired the lock earlier.
    Found,
    /// The holder became the oldest one of a lock that clients can share. It may have acquired the lock earlier.
    Oldest,
}

impl HoldStart {
    /// `is_seen` tells whether the console saw the acquisition.
    pub fn new(is_seen: bool, has_stat: bool) -> Self {
        match (is_seen, has_stat) {
            (true, _) => Self::Acquired,
            (false, true) => Self::Queued,
            (false, false) => Self::Found,
        }
    }

    /// For the first holder, whose hold is measured from when it became the first.
    pub fn of_first(kind: LockKind, is_seen: bool, has_stat: bool) -> Self {
        match is_seen && kind.has_shared_holds() {
            true => Self::Oldest,
            false => Self::new(is_seen, has_stat),
        }
    }

    /// The duration of a hold that still lasts. `None` if the console only knows when it first saw the znode.
    pub fn time_held(self, since: Timestamp) -> Option<Elapsed> {
        match self {
            Self::Acquired => Some(Elapsed::running(since, Bound::Exact)),
            Self::Queued => Some(Elapsed::running(since, Bound::AtMost)),
            Self::Oldest => Some(Elapsed::running(since, Bound::AtLeast)),
            Self::Found => None,
        }
    }
}

nothing_to_redact!(HoldStart);

fact!(
    /// A hold for which others wait.
    pub struct LongHold {
        pub lock: FactPath,
        pub holder: Client,
        /// How many clients hold the lock besides `holder`, such as other readers.
        #[serde(default)]
        pub other_holders: u32,
        pub since: Timestamp,
        /// The event at `since`.
        #[serde(default)]
        pub start: HoldStart,
        /// The median of the lock's last holds. `null` if too few were recorded and there is no estimate.
        pub usual_ms: Option<u32>,
        /// Whether `usual_ms` is instead an upper bound for the mean hold, from the age and the counters of the directory.
        #[serde(default)]
        pub is_usual_estimated: bool,
        /// The clients in line, or those that have timed out if they are more.
        pub waiter_count: u32,
        /// Whether clients have waited for this holder and given up.
        #[serde(default)]
        pub has_timeouts: bool,
    }
);

impl LongHold {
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

    /// The start of the hold and its usual length.
    fn start_sentences(&self) -> String {
        let since = self.since;
        let start = match self.start {
            HoldStart::Acquired => format!("It acquired the lock at {since:#}."),
            HoldStart::Queued => format!("It requested the lock at {since:#}."),
            HoldStart::Found => format!("The console first saw it at {since:#}."),
            HoldStart::Oldest => format!("It has been the oldest holder since {since:#}."),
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
        }
    }
}

fact!(
    /// The first waiter of a lock has waited for longer than the threshold.
    pub struct WaitingLong {
        pub waiter: Client,
        pub since: Timestamp,
        /// Whether ZooKeeper withholds the stat of its znode. `since` is then when the console first saw it.
        #[serde(default)]
        pub is_private: bool,
    }
);

impl FindingType for WaitingLong {
    const PROFILE: Profile = Profile {
        role: FindingRole::Wait,
        evidence: Evidence::Tree,
        fix: None,
        figure: Some(Figure::LongestWait),
    };
    const NAMES: Names = Names {
        singular: "long wait",
        plural: "long waits",
        label: "waiting too long",
    };
    const MEANING: &str = "\
        The first client in line has been waiting for a lock for at least 10 seconds (by \
        default). Either one holder is not releasing the lock, or many clients are taking turns \
        too slowly. To change the limit, set `thresholds.waiting_s`.";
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

    fn summary(&self) -> impl Into<Summary> {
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

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} waited a long time for this lock.",
            self.waiter.label()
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
            waiter: client(),
            since: SINCE,
            is_private: false,
        }]
    }
}

fact!(
    /// A lock keeps its holder while other clients try to acquire it and give up.
    pub struct ContendersGiveUp {
        pub holder: Client,
        /// When the console saw the first of these attempts.
        pub since: Timestamp,
    }
);

impl FindingType for ContendersGiveUp {
    const PROFILE: Profile = Profile {
        role: FindingRole::Wait,
        evidence: Evidence::Changes(Threshold::Held),
        fix: Some(FixKind::Release),
        figure: None,
    };
    const NAMES: Names = Names {
        singular: "lock with failed attempts",
        plural: "locks with failed attempts",
        label: "others are giving up",
    };
    const MEANING: &str = "\
        One client has held a lock for at least 1 minute (by default) while others tried to \
        acquire it and gave up, so the lock shows no waiters. This is a warning after 5 minutes, \
        or at once if the lock is usually held for much less time. It is never critical, because \
        some applications elect their leader this way. To change the limit, set \
        `thresholds.held_s`.";
    const FIX: &str = "\
        If the holder is hung or has forgotten to release the lock, restart it. If the other \
        clients are standbys, mark the lock as an election.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} is holding this lock, and other clients have been trying to acquire it and giving \
             up since {since:#}. They do not stay in line, but their attempts show up in the \
             directory's counters. If the holder is hung or has forgotten to release the lock, \
             restart it.",
            self.holder.label()
        )
    }

    fn summary(&self) -> impl Into<Summary> {
        format!(
            "{} is holding this lock. Other clients keep trying to acquire it and giving up.",
            self.holder.label()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock while other clients tried to acquire it and gave up.",
            self.holder.label()
        ))
    }

    fn blocker(&self) -> Option<String> {
        Some(self.holder.label())
    }

    fn began(&self) -> Option<Timestamp> {
        Some(self.since)
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        vec![Self {
            holder: client(),
            since: SINCE,
        }]
    }
}
