//! Why locks are slow: how many clients wait on average, who causes that, and what has changed.
//!
//! A *turn* is one client's attempt at a lock, with its wait and its hold. A *family* consists of
//! sibling locks whose names differ only in a number or an id, such as `/locks/order-*`. The
//! individual locks of a family are its *keys*.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::cluster::ensemble::EnsembleMark;
use crate::fact::Statement;
use crate::fact::wait_cause::{WaitCause, WaitCauseCode};
use crate::history::{ContentionMap, Percentiles, RecordingGap};
use crate::{Timestamp, ZnodePath};

/// The note for figures that have [`TurnFigures::lacks_holders`].
pub const UNKNOWN_HOLDERS: &str = "The clients that caused the waiting are unknown, because an earlier version recorded a part of this time.";

/// The text that a ranking shows instead of a cause if a lock has [`RankedLock::may_be_election`].
pub const MAY_BE_ELECTION: &str = "May be an election";

/// How much clients have waited in a time range, and why. The profile covers all locks, one lock,
/// or one family (sibling locks whose names differ only in a number or an id).
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentionProfile {
    /// The lock or the pattern of the family. `None` for all locks.
    pub path: Option<ZnodePath>,
    /// The start of the range. The console stores totals for fixed intervals, so the requested
    /// range is widened to whole intervals. Without a `map`, it begins with the first interval that
    /// was recorded.
    pub from: Timestamp,
    /// The end of the range, which is never in the future.
    pub to: Timestamp,
    /// The totals of the range, or of the selected time if the request has a selection.
    pub figures: TurnFigures,
    /// Whether the lock at `path` may be an election. Its waiters may then be standbys, and it gets
    /// no explanation.
    pub may_be_election: bool,
    /// Whether some holds and waits at `path` may be missing, because they were added up with those
    /// of other locks to save space.
    pub is_partial: bool,
    /// Why clients wait. `None` if the profile covers all locks, if too few attempts to acquire
    /// were recorded, or if no client has waited.
    pub explanation: Option<WaitExplanation>,
    /// The locks and families at which clients have waited or given up, the most waiting first. In
    /// the profile of a family, these are the family's locks. Possible elections at which clients
    /// have given up come last, and have `may_be_election`.
    pub locks: Vec<RankedLock>,
    /// For each family in `locks`, its individual locks with the most contention.
    pub keys: Vec<RankedLock>,
    /// The waiting time at all locks that are not listed in `locks`.
    pub other_locks_ms: u64,
    /// The locks that have waiters but may be elections. They are not counted in any total.
    pub possible_elections: Vec<RankedLock>,
    /// The clients, sorted by how much waiting they cause, the most first.
    pub clients: Vec<ClientFigures>,
    /// The sum of the clients that are beyond a limit, or have no known name or host. Its `name` is
    /// empty.
    pub other_clients: ClientFigures,
    /// The gaps in the range. Averages leave them out.
    pub gaps: Vec<RecordingGap>,
    /// The waiting over time. Set only if the request asks for it.
    pub chart: Option<WaitingChart>,
    /// The contention map of the same totals, with up to 50 rows. Set only if the request asks for
    /// it.
    pub map: Option<Box<ContentionMap>>,
}

/// The waiting time, in at most 75 bars whose width is a round duration. Divide a bar by its
/// `recorded_ms` to get the average number of waiting clients or items.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitingChart {
    /// The start of the first bar. It is a multiple of `bar_ms`.
    pub from: Timestamp,
    pub bar_ms: u64,
    /// How much of each bar the console has recorded. If this is 0, the bar is unknown.
    pub recorded_ms: Vec<u64>,
    /// The sum of all waits that the console can see, in milliseconds.
    pub total: Vec<u64>,
    /// The selected bars as a half-open range of indices. Both are 0 if the selection is outside
    /// the range.
    pub selected: Option<(usize, usize)>,
    /// The waiting at each of the profile's `locks`, except for possible elections.
    pub locks: Vec<Bars>,
    /// The waiting that each client has caused, for the twelve that caused most.
    pub holders: Vec<Bars>,
    /// The waiting of each client, for the twelve that waited most.
    pub waiters: Vec<Bars>,
    /// The typical hold time of each client in `holders`, or 0 where it had no hold. Empty if the
    /// profile covers all locks.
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
    /// Builds an explanation, or returns `None` if there are no causes. The first cause is the main
    /// one, and `change` belongs to it.
    #[cfg(feature = "facts")]
    pub fn new(causes: Vec<WaitCause>, change: Option<WaitChange>) -> Option<Self> {
        let main = causes.first()?;
        let client = main.clients().first().and_then(|it| it.name.clone());
        let blamed = causes.iter().flat_map(WaitCause::clients);
        let blamed_clients = blamed.filter_map(|it| it.name.clone()).collect();
        let other_lock = causes.iter().find_map(|cause| match cause {
            WaitCause::HotKey { key, .. } => key.path().cloned(),
            WaitCause::NestedLock { lock, .. } => lock.0.clone(),
            _ => None,
        });

        Some(Self {
            headline: main.headline(),
            advice: main.advice().to_owned(),
            client,
            blamed_clients,
            other_lock,
            causes: Statement::all(causes),
            change,
        })
    }

    /// Returns this explanation in the past tense, for a time that is over.
    #[cfg(feature = "facts")]
    pub fn into_past(self) -> Option<Self> {
        let mut causes = Vec::from_iter(self.causes.iter().filter_map(Statement::fact).cloned());
        for cause in &mut causes {
            cause.part_mut().has_ended = true;
        }
        Self::new(causes, self.change)
    }

    pub fn main_code(&self) -> Option<WaitCauseCode> {
        Some(self.causes.first()?.code())
    }
}

impl ContentionProfile {
    /// Returns the sum of all waits that the console can see. Unlike `figures.waiting_ms`, it is
    /// known even if the profile includes a single-znode lock, whose waiters are invisible.
    pub fn seen_waiting_ms(&self) -> u64 {
        let clients = self.clients.iter().chain([&self.other_clients]);
        clients.map(|client| client.waited_ms).sum()
    }
}

/// The totals of the waits and holds at one or more locks. A value is `None` if it is unknown:
/// nothing was recorded, an earlier version did not count it, or the console cannot observe it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TurnFigures {
    /// How much of the time the console has recorded.
    pub recorded_ms: u64,
    /// The average number of waiting clients, including those that gave up. The waiters of a lock
    /// of one znode cannot be seen.
    pub waiting: Option<f64>,
    /// The sum of all waits.
    pub waiting_ms: Option<u64>,
    /// The share of the time, 0 to 1, in which the lock was held, including handovers. For a
    /// semaphore, it is the share of the leases in use. `None` for several locks.
    pub busy: Option<f64>,
    /// The number of attempts to acquire that were decided: the sum of `acquisitions`, `gave_up`
    /// and the attempts whose outcome is unknown.
    pub requests: Option<u64>,
    pub acquisitions: Option<u64>,
    pub gave_up: Option<u64>,
    /// Whether an earlier version recorded a part of the time, and counted only the waiting of each
    /// client. The clients' `caused_ms`, holds, acquisitions and give-ups then lack that part, so
    /// their true values are unknown.
    #[serde(default)]
    pub lacks_holders: bool,
    /// The hold times, from when a znode is first in line until it is deleted. A hold counts when
    /// it ends, if the console saw its start.
    pub held: Option<Percentiles>,
    pub mean_hold_ms: Option<u64>,
    /// From arrival to acquisition, or until the client gave up.
    pub waited: Option<Percentiles>,
    /// The number of holds by duration, in the buckets of `LockDurations`.
    pub held_histogram: Vec<u32>,
    pub waited_histogram: Vec<u32>,
    /// The other locks that the holders' sessions took during their holds, the most frequent first.
    /// Empty if the profile covers all locks.
    pub nested: Vec<NestedTurns>,
}

/// Uses of another lock that began and ended while the same session held this lock. They may come
/// from other threads of that session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NestedTurns {
    /// The path of the other lock, or the pattern of its family.
    pub lock: ZnodePath,
    /// The number of holds during which the session used the other lock.
    pub holds: u64,
    /// The number of attempts to acquire the other lock during those holds.
    pub turns: u64,
    pub waited_ms: u64,
}

/// One lock or family in the ranking of a [`ContentionProfile`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RankedLock {
    /// The path of a lock, or the pattern of a family.
    pub path: ZnodePath,
    /// For a family, the number of its locks that have their own totals in the range.
    pub key_count: Option<u32>,
    /// If this is an individual lock in the profile's `keys`: the pattern of its family.
    pub family: Option<ZnodePath>,
    /// Whether the lock may be an election. Its figures are then part of no total, and it gets no
    /// explanation.
    #[serde(default)]
    pub may_be_election: bool,
    pub figures: TurnFigures,
    /// The figures of the requested `client` at this lock.
    pub client: Option<ClientFigures>,
    pub explanation: Option<WaitExplanation>,
}

/// The holds and waits of one client, across all its sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientFigures {
    /// The client's name. Its host is used instead if the client has no stable name, or if the
    /// caller may not see the name.
    pub name: String,
    pub acquisitions: u64,
    pub gave_up: u64,
    /// The number of its holds that the console saw from start to end.
    pub holds: u64,
    /// The total duration of the holds that are counted in `holds`.
    pub held_ms: u64,
    /// The geometric mean of the hold times, which is hardly affected by a few very long holds.
    pub typical_hold_ms: Option<u64>,
    /// How long the client has waited.
    pub waited_ms: u64,
    /// How long others have waited while this client held a lock. Simultaneous holders share that
    /// time equally. The value is incomplete if the figures of the same time have `lacks_holders`.
    pub caused_ms: u64,
}

/// Why clients wait at a lock or family. An explanation does not raise an alert.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitExplanation {
    /// The main cause in a few words, without a full stop.
    pub headline: String,
    /// The causes, the main one first. The parts of a rise come before the causes that were there
    /// all along.
    pub causes: Vec<Statement<WaitCause>>,
    /// What an operator can do about the main cause.
    #[serde(default)]
    pub advice: String,
    /// The client that the main cause blames. Of several, this is the first by name.
    pub client: Option<String>,
    /// All the clients that the causes blame.
    #[serde(default)]
    pub blamed_clients: BTreeSet<String>,
    /// The first other lock that the causes name: a heavily contended lock of the family, or a
    /// nested lock.
    pub other_lock: Option<ZnodePath>,
    /// Set if the main cause is that something has changed, such as holds that have become longer.
    pub change: Option<WaitChange>,
}

/// The most recent period in which the load or the waiting was higher than before. It may begin
/// before the requested range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitChange {
    pub since: Timestamp,
    /// The end of the period. `None` if it lasts until the end of the range.
    pub until: Option<Timestamp>,
    /// The figures of the time before `since` with which the period was compared.
    pub before: TurnFigures,
    /// The figures from `since` to `until`.
    pub after: TurnFigures,
    /// The clients during the part of this period that lies in the requested range, in the same
    /// form as in the profile. Empty if the explanation belongs to an entry in the profile's
    /// ranking of locks.
    pub clients: Vec<ClientFigures>,
}
