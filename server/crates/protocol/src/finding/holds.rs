//! Locks that do not change hands: long holds and long waits.

use super::definition::{FindingType, Names, Past};
#[cfg(test)]
use super::examples::{SINCE, client, path};
use super::profile::{Evidence, Figure, FindingRole, FixKind, Profile, Threshold};
use crate::Timestamp;
use crate::duration::{format_duration, format_upper_bound};
use crate::fact::{Client, FactPath, counted, fact};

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
        Clients wait for a lock whose holder has kept it for longer than `thresholds.held_s`, or \
        has blocked a waiter for the second number of `thresholds.waiting_s`. If the lock has a \
        usual hold, this one is at least twice as long. The holder hangs, is slow, or has \
        forgotten the lock.";
    const FIX: &str = "\
        Look at the holder's process, and let it finish if it still works. Otherwise stop it: the \
        lock is free when its session ends. Release the lock by force only if you cannot stop it, \
        because the holder may keep running.";

    fn sentence(&self) -> String {
        self.hold.sentence()
    }

    fn summary(&self) -> String {
        self.sentence()
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock while {} waited.",
            self.hold.holder.label(),
            counted(self.hold.waiter_count, "client")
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
            LongHold::example(true, 720, Some(400), 19),
            LongHold::example(true, 30, None, 1),
            LongHold::example(false, 10_800, None, 2),
            LongHold::example(false, 259_200, None, 2),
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
        fix: Some(FixKind::Release),
        figure: Some(Figure::TimeHeld),
    };
    const NAMES: Names = Names {
        singular: "stuck lock or election",
        plural: "stuck locks or elections",
        label: "stuck, or the leader",
    };
    const MEANING: &str = "\
        One holder has stayed for long while others wait, but the console cannot tell a stuck \
        lock from a healthy election. kazoo and Curator create the same znodes for both. This \
        finding is never critical.";
    const FIX: &str = "\
        If the clients elect a leader here, mark it as an election. If it is a lock, mark it as a \
        mutex, and stop the holder's process if it hangs.";

    fn sentence(&self) -> String {
        self.hold.sentence()
    }

    fn summary(&self) -> String {
        self.sentence()
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} held this lock while {} waited.",
            self.hold.holder.label(),
            counted(self.hold.waiter_count, "client")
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
            hold: LongHold::example(true, 720, None, 1),
        }]
    }
}

fact!(
    /// A hold for which others wait.
    pub struct LongHold {
        pub lock: FactPath,
        pub holder: Client,
        /// When the holder acquired the lock, or when it queued.
        pub since: Timestamp,
        /// Whether the console saw the acquisition. Otherwise `since` is when the holder queued, which is all that ZooKeeper stores.
        pub is_exact: bool,
        /// The time since then, rounded down to ten seconds, above a minute to minutes, and above two hours to hours.
        pub held_s: u64,
        /// The median of the lock's last holds. `null` if too few were recorded.
        pub usual_ms: Option<u32>,
        pub waiter_count: u32,
    }
);

impl LongHold {
    fn sentence(&self) -> String {
        let duration = match self.held_s {
            seconds if !self.is_exact => format!("up to {}", format_upper_bound(seconds * 1_000)),
            seconds @ ..60 => format!("{seconds} s"),
            seconds @ ..7_200 => format!("{}m", seconds / 60),
            seconds @ ..172_800 => format!("{}h", seconds / 3_600),
            seconds => format!("{}d", seconds / 86_400),
        };
        let usual = self.usual_ms.map_or_else(String::new, |usual_ms| {
            format!(", usually {}", format_duration(usual_ms.into()))
        });
        let waiters = match self.waiter_count {
            1 => "1 client waits".to_owned(),
            count => format!("{count} clients wait"),
        };

        format!(
            "{} has held {} for {duration}{usual}. {waiters}.",
            self.holder.label(),
            self.lock.text()
        )
    }

    #[cfg(test)]
    fn example(is_exact: bool, held_s: u64, usual_ms: Option<u32>, waiter_count: u32) -> Self {
        Self {
            lock: path("locks/pay"),
            holder: client(),
            since: SINCE,
            is_exact,
            held_s,
            usual_ms,
            waiter_count,
        }
    }
}

fact!(
    /// The first waiter of a lock has waited for longer than the threshold.
    pub struct WaitingLong {
        pub waiter: Client,
        pub since: Timestamp,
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
        The first waiter of a lock has waited for longer than `thresholds.waiting_s`. Either one \
        holder keeps the lock, or many clients take turns too slowly.";
    const FIX: &str = "\
        Look at the timeline of the lock. If one holder stays, check its process, and stop it if \
        it hangs. If the holders change, shorten the work under the lock, or split the lock.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} has been waiting for this lock since {since:#}.",
            self.waiter.label()
        )
    }

    fn summary(&self) -> String {
        self.sentence()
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
        label: "others give up",
    };
    const MEANING: &str = "\
        One holder has kept a lock for `thresholds.held_s` while other clients tried it and gave \
        up, so the lock shows no waiters. This is never critical, because some applications elect \
        their leader this way.";
    const FIX: &str = "\
        If the holder hangs or has forgotten the lock, restart its client. If the others are \
        standbys, mark the lock as an election.";

    fn sentence(&self) -> String {
        let since = self.since;
        format!(
            "{} keeps this lock while other clients try to acquire it and give up, again and \
             again since {since:#}. They do not stay in the queue, but the directory's counters \
             show their attempts. If the holder hangs or has forgotten the lock, restart its \
             client.",
            self.holder.label()
        )
    }

    fn summary(&self) -> String {
        format!(
            "{} keeps this lock while other clients try it and give up.",
            self.holder.label()
        )
    }

    fn past(&self) -> Past {
        Past::brief(format!(
            "{} kept this lock while other clients tried it and gave up.",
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
