//! Why locks are slow: how many clients wait on average, who causes that, and what has changed.

use serde::{Deserialize, Serialize};

use crate::cluster::ensemble::EnsembleMark;
use crate::fact::Statement;
use crate::fact::wait_cause::{WaitCause, WaitCauseCode};
use crate::history::{Percentiles, RecordingGap};
use crate::{Timestamp, ZnodePath};

/// The turns at all locks, at one lock or at one family, in a time range.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentionProfile {
    /// The lock or the pattern of the family. `None` for all locks.
    pub path: Option<ZnodePath>,
    /// The range is widened to whole columns, and begins with the first one in which the console was counting.
    pub from: Timestamp,
    /// At most the present.
    pub to: Timestamp,
    /// With a selection, all figures are those of the selected time.
    pub figures: TurnFigures,
    /// Whether the lock at `path` may be an election. Its waiters may then be standbys, and it gets no explanation.
    pub may_be_election: bool,
    /// Whether turns of `path` may be missing, because they were summed up with those of other locks to save space.
    pub is_partial: bool,
    /// `None` for all locks, with too few turns, and if nobody has waited.
    pub explanation: Option<WaitExplanation>,
    /// The locks and families at which clients have waited or given up, or the keys of a family. The most waiting comes first.
    pub locks: Vec<RankedLock>,
    /// The hottest keys of each family in `locks`.
    pub keys: Vec<RankedLock>,
    /// The waiting that is in none of the `locks`.
    pub other_locks_ms: u64,
    /// The locks with waiters that may be elections. They count for no total.
    pub possible_elections: Vec<RankedLock>,
    /// Those that cause the most waiting come first.
    pub clients: Vec<ClientFigures>,
    /// The sum of the clients that are beyond a limit, or have no known name or host. Its `name` is empty.
    pub other_clients: ClientFigures,
    /// The gaps in the range. Averages leave them out.
    pub gaps: Vec<RecordingGap>,
    /// Only if it was requested.
    pub chart: Option<WaitingChart>,
}

/// The waiting in at most 75 bars of a round width. Divide a bar by its `recorded_ms` for the average number of waiting clients.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitingChart {
    /// The start of the first bar. It is a multiple of `bar_ms`.
    pub from: Timestamp,
    pub bar_ms: u64,
    /// For how long the console was counting in each bar. If it is 0, the bar is unknown.
    pub recorded_ms: Vec<u64>,
    /// The sum of all waits that the console can see, in milliseconds.
    pub total: Vec<u64>,
    /// The first selected bar, and the one after the last. Both are 0 if the selection is outside the range.
    pub selected: Option<(usize, usize)>,
    /// The waiting at each of the profile's `locks`.
    pub locks: Vec<Bars>,
    /// The waiting that each client has caused, for the twelve that caused most.
    pub holders: Vec<Bars>,
    /// The waiting of each client, for the twelve that waited most.
    pub waiters: Vec<Bars>,
    /// The typical hold of each of the `holders`, or 0 if it has had none. Empty for all locks.
    pub holds: Vec<Bars>,
    /// The elections and outages of ZooKeeper in the range, the oldest first.
    pub marks: Vec<EnsembleMark>,
}

/// One series of a [`WaitingChart`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bars {
    /// The path of a lock, the pattern of a family, or the name of a client.
    pub name: String,
    pub millis: Vec<u64>,
}

impl WaitExplanation {
    /// `None` without causes. The first is the main one, and `change` belongs to it.
    #[cfg(feature = "facts")]
    pub fn new(causes: Vec<WaitCause>, change: Option<WaitChange>) -> Option<Self> {
        let main = causes.first()?;
        let has_ended = change.as_ref().is_some_and(|change| change.until.is_some());

        let client = match main {
            WaitCause::SlowClient { client, .. } | WaitCause::MainHolder { client, .. } => {
                client.name.clone()
            }
            _ => None,
        };
        let other_lock = causes.iter().find_map(|cause| match cause {
            WaitCause::HotKey { key, .. } => key.path().cloned(),
            WaitCause::NestedLock { lock, .. } => lock.0.clone(),
            _ => None,
        });

        Some(Self {
            headline: main.headline(has_ended),
            client,
            other_lock,
            causes: Statement::all(causes),
            change,
        })
    }

    pub fn main_code(&self) -> Option<WaitCauseCode> {
        Some(self.causes.first()?.code())
    }
}

impl ContentionProfile {
    /// The sum of all waits that the console can see. Unlike `figures.waiting_ms`, it is known beside a lock of one znode.
    pub fn seen_waiting_ms(&self) -> u64 {
        let clients = self.clients.iter().chain([&self.other_clients]);
        clients.map(|client| client.waited_ms).sum()
    }
}

/// The sums of turns. A value is `None` if it is unknown: nothing was recorded, an earlier version did not count it, or it cannot be seen.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TurnFigures {
    /// For how long the console was counting.
    pub recorded_ms: u64,
    /// The average number of waiting clients, including those that gave up. The waiters of a lock of one znode cannot be seen.
    pub waiting: Option<f64>,
    /// The sum of all waits.
    pub waiting_ms: Option<u64>,
    /// The share of the time, 0 to 1, in which a lock was held, including the handover; of a semaphore, the share of its leases.
    /// `None` for several locks.
    pub busy: Option<f64>,
    /// The turns that were decided. They are the sum of `acquisitions`, `gave_up` and those whose outcome is unknown.
    pub requests: Option<u64>,
    pub acquisitions: Option<u64>,
    pub gave_up: Option<u64>,
    /// From when a znode is first in line until it is deleted. A hold counts when it ends, if the console saw its start.
    pub held: Option<Percentiles>,
    pub mean_hold_ms: Option<u64>,
    /// From arrival to acquisition, or until the client gave up.
    pub waited: Option<Percentiles>,
    /// In the buckets of `LockDurations`.
    pub held_histogram: Vec<u32>,
    pub waited_histogram: Vec<u32>,
    /// The other locks that the holders' sessions took during their holds, the most frequent first. Empty for all locks.
    pub nested: Vec<NestedTurns>,
}

/// Whole turns at another lock that lay inside a hold of the same session. They may be those of other threads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NestedTurns {
    /// The path of the other lock, or the pattern of its family.
    pub lock: ZnodePath,
    /// The number of holds that had such a turn.
    pub holds: u64,
    pub turns: u64,
    pub waited_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RankedLock {
    /// The path of a lock, or the pattern of a family.
    pub path: ZnodePath,
    /// For a family: how many of its locks have sums of their own in the range.
    pub key_count: Option<u32>,
    /// For one of the profile's `keys`: the pattern of its family.
    pub family: Option<ZnodePath>,
    pub figures: TurnFigures,
    /// The part of the requested `client`.
    pub client: Option<ClientFigures>,
    pub explanation: Option<WaitExplanation>,
}

/// The turns of one client, across its sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientFigures {
    /// Its host, if it has no name that lasts, or if the caller may not see that.
    pub name: String,
    pub acquisitions: u64,
    pub gave_up: u64,
    /// The number of its holds that the console saw from start to end.
    pub holds: u64,
    /// Their sum.
    pub held_ms: u64,
    /// Their geometric mean, which a few very long holds hardly move.
    pub typical_hold_ms: Option<u64>,
    /// How long it has waited.
    pub waited_ms: u64,
    /// How long others have waited while it held a lock. Several holders share that time equally.
    pub caused_ms: u64,
}

/// Why clients wait at a lock or family. It is no alert.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitExplanation {
    /// The main cause in a few words, without a full stop.
    pub headline: String,
    /// The main cause comes first. A hot key and a nested lock may follow.
    pub causes: Vec<Statement<WaitCause>>,
    /// The client that the main cause blames.
    pub client: Option<String>,
    /// The hot key or the nested lock that the causes name first.
    pub other_lock: Option<ZnodePath>,
    /// Set if the main cause is a change.
    pub change: Option<WaitChange>,
}

/// The latest time in which holds were longer, or requests more frequent, than before.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitChange {
    pub since: Timestamp,
    /// `None` if it lasts until the end of the range.
    pub until: Option<Timestamp>,
    /// From the first turn in the range until `since`.
    pub before: TurnFigures,
    /// From `since` to `until`.
    pub after: TurnFigures,
    /// The clients in that time, like those of the profile. Empty in the explanation of a ranked lock.
    pub clients: Vec<ClientFigures>,
}
