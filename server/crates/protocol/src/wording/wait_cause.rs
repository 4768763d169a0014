//! The causes of waiting at a lock.

use super::cause::{client_names, durations, factor, rates};
use crate::fact::cause::Part;
use crate::fact::wait_cause::{SlowerLocks, WaitCause};
use crate::fact::{Wording, counted};
use crate::text::duration::format_short_duration;

const HOLD: [&str; 3] = ["holds", "hold", "held"];
const ASK: [&str; 3] = ["asks", "ask", "asked"];

impl WaitCause {
    /// Returns the cause in a few words, without a full stop.
    pub fn headline(&self) -> String {
        let count = self.clients().len();
        let clients = client_names(self.clients(), 2);

        match *self {
            Self::SlowClient {
                before_ms,
                after_ms,
                part,
                ..
            } => {
                let factor = factor(before_ms, after_ms);
                format!("{clients} {} it {factor} longer", part.verb(count, HOLD))
            }
            Self::LongerHolds {
                before_ms,
                after_ms,
                part,
            } => {
                let factor = factor(before_ms, after_ms);
                format!("All holds {} {factor} longer", part.tense("are", "were"))
            }
            Self::MoreRequests {
                before_per_hour,
                after_per_hour,
                part,
            } => {
                let factor = factor(before_per_hour, after_per_hour);
                format!("{}{factor} as many requests", part.tense("", "There were "))
            }
            Self::EagerClient {
                before_per_hour,
                after_per_hour,
                part,
                ..
            } => {
                let factor = factor(before_per_hour, after_per_hour);
                format!("{clients} {} {factor} as often", part.verb(count, ASK))
            }
            Self::MoreClients {
                before,
                after,
                part,
            } => {
                format!(
                    "{}{after} clients instead of {before}",
                    part.tense("", "There were ")
                )
            }
            Self::Stalls {
                count,
                stall_ms,
                part,
                ..
            } => format!(
                "{} {} {}",
                counted(count, "long hold"),
                part.verb(count as usize, ["takes", "take", "took"]),
                format_short_duration(stall_ms)
            ),
            Self::SlowZookeeper { part, .. } => {
                format!("ZooKeeper {} slow", part.tense("has become", "was"))
            }
            Self::AllLocksSlower { .. } => "Most locks slowed down together".to_owned(),
            Self::HotKey { percent, part, .. } => {
                format!(
                    "One key {} {percent}% of the waiting",
                    part.tense("has", "had")
                )
            }
            Self::NestedLock { ref lock, part, .. } => {
                format!(
                    "Its holders {} for {}",
                    part.tense("wait", "waited"),
                    lock.text()
                )
            }
            Self::MainHolder { percent, part, .. } => {
                format!("{clients} {} {percent}%", part.tense("causes", "caused"))
            }
            Self::Even { clients, .. } => format!("{}, evenly", counted(clients, "client")),
            Self::AlwaysBusy { part, .. } => {
                format!("It {} always busy", part.tense("has become", "was"))
            }
            Self::MoreWaiting { part, .. } => {
                format!("The waiting {}", part.tense("has risen", "was higher"))
            }
        }
    }

    /// Returns what an operator can do about the cause.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::SlowClient { .. } => {
                "Check the logs and the last deployment of the slow clients."
            }
            Self::LongerHolds { .. } => {
                "Look at the work that all clients do while they hold the lock."
            }
            Self::MoreRequests { .. } => {
                "Ask for the lock less often, or split it into several locks."
            }
            Self::EagerClient { .. } => "Find out why these requests have increased.",
            Self::MoreClients { .. } => {
                "Run fewer clients, or split the lock. More clients only wait longer."
            }
            Self::Stalls { .. } => {
                "Look for a pause or a timeout in the holders' logs at the time of a long hold."
            }
            Self::SlowZookeeper { .. } => "Check the disks and the load of the ZooKeeper servers.",
            Self::AllLocksSlower { .. } => {
                "Look for something that they share, such as ZooKeeper, a machine or a database."
            }
            Self::HotKey { .. } => "Find out why this key is used so much, or split it.",
            Self::NestedLock { .. } => {
                "Find out why the other lock is slow, or take it outside this one."
            }
            Self::MainHolder { .. } => "Let this client do less work while it holds the lock.",
            Self::Even { .. } | Self::AlwaysBusy { .. } | Self::MoreWaiting { .. } => {
                "Do less work while holding the lock, ask for it less often, or split it."
            }
        }
    }
}

impl Wording for WaitCause {
    #[expect(
        clippy::too_many_lines,
        reason = "a flat match: one text for each cause"
    )]
    fn sentence(&self) -> String {
        let part = self.part();
        let count = self.clients().len();
        let clients = client_names(self.clients(), 4);

        let sentence = match *self {
            Self::SlowClient {
                before_ms,
                after_ms,
                percent,
                ..
            } => {
                let holds = part.verb(count, HOLD);
                let durations = durations(before_ms, after_ms);
                let waiting = caused_waiting(count, percent, part);
                format!("{clients} {holds} the lock for {durations}{waiting}.")
            }
            Self::LongerHolds {
                before_ms,
                after_ms,
                ..
            } => {
                let takes = part.tense("takes", "took");
                let durations = durations(before_ms, after_ms);
                format!("Across all clients, a hold {takes} {durations}, including the handover.")
            }
            Self::MoreRequests {
                before_per_hour,
                after_per_hour,
                ..
            } => {
                let rates = rates(before_per_hour, after_per_hour, "requests");
                format!("There {} {rates}.", part.tense("are", "were"))
            }
            Self::EagerClient {
                before_per_hour,
                after_per_hour,
                ..
            } => {
                let rates = rates(before_per_hour, after_per_hour, "times");
                format!("{clients} {} for the lock {rates}.", part.verb(count, ASK))
            }
            Self::MoreClients { before, after, .. } => {
                let uses = part.tense("use", "used");
                format!("{after} clients {uses} the lock instead of {before}.")
            }
            Self::Stalls {
                count,
                holds,
                stall_ms,
                usual_ms,
                ..
            } => {
                let takes = part.verb(count as usize, ["takes", "take", "took"]);
                let durations = durations(usual_ms, stall_ms);
                format!("{count} of {holds} holds {takes} about {durations}.")
            }
            Self::SlowZookeeper {
                write_before_ms,
                write_after_ms,
                before_ms,
                after_ms,
                ..
            } => {
                let takes = part.tense("takes", "took");
                let writes = durations(write_before_ms, write_after_ms);
                let holds = durations(before_ms, after_ms);
                format!("A write to ZooKeeper {takes} {writes}, so a hold {takes} {holds}.")
            }
            Self::AllLocksSlower {
                before_ms,
                after_ms,
                ref locks,
                ..
            } => {
                let locks = slower_locks(locks);
                let takes = part.tense("takes", "took");
                let durations = durations(before_ms, after_ms);
                format!(
                    "{locks} slowed down together, for all their clients. Here a hold {takes} {durations}."
                )
            }
            Self::HotKey {
                ref key, percent, ..
            } => {
                let has = part.tense("has", "had");
                format!("{} {has} {percent}% of this family's waiting.", key.text())
            }
            Self::NestedLock {
                ref lock, percent, ..
            } => {
                let spend = part.tense("spend", "spent");
                let lock = lock.text();
                format!("The holders {spend} {percent}% of their time waiting for {lock}.")
            }
            Self::MainHolder { percent, .. } => {
                let causes = part.tense("causes", "caused");
                format!("{clients} {causes} {percent}% of the waiting.")
            }
            Self::Even { clients, .. } => {
                let clients = counted(clients, "client");
                format!("The waiting is spread over {clients}, and none stands out.")
            }
            Self::AlwaysBusy {
                before_percent,
                after_percent,
                ..
            } => {
                let is = part.tense("is", "was");
                format!(
                    "The lock {is} held for {after_percent}% of the time instead of {before_percent}%. No single cause stands out."
                )
            }
            Self::MoreWaiting {
                before_hundredths,
                after_hundredths,
                ..
            } => {
                let [before, after] =
                    [before_hundredths, after_hundredths].map(|it| it as f64 / 100.0);
                let wait = part.tense("wait", "waited");
                format!(
                    "On average, {after} clients {wait} instead of {before}. No single cause stands out."
                )
            }
        };
        sentence + &part.share()
    }
}

/// Returns the clause about the waiting that `count` clients cause, or nothing if they cause none.
fn caused_waiting(count: usize, percent: u32, part: Part) -> String {
    let causes = part.verb(count, ["causes", "cause", "caused"]);
    match percent {
        0 => String::new(),
        _ => format!(", and {causes} {percent}% of the waiting"),
    }
}

fn slower_locks(locks: &SlowerLocks) -> String {
    match locks.counts {
        Some((slower, busy)) => format!("Of {busy} busy locks, {slower}"),
        None => "Most busy locks".to_owned(),
    }
}
