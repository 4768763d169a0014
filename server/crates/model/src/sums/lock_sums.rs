//! The sums of the turns at one lock in one period. Sums can be added up across periods and across
//! locks.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zooscope_protocol::ZnodePath;

use super::histogram::Histogram;
use crate::learn::TurnOutcome;

/// This offset is added to each hold time before taking its logarithm, so that the jitter of very
/// short holds does not dominate.
const LOG_OFFSET_MS: f64 = 10.0;
/// Logarithms are stored as whole multiples of this unit.
const LOG_UNIT: f64 = 0.02;

/// The sums of one lock. `C` identifies a client. The order of the fields is part of the stored
/// format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockSums<C: Ord> {
    /// The sums of all clients, including those that `clients` does not list.
    pub total: TurnSums,
    /// The time during which the lock had a holder. For a semaphore of known size, the time is
    /// weighted by the share of its leases that were in use.
    pub busy_ms: u64,
    pub holds: Histogram,
    pub waits: Histogram,
    pub clients: BTreeMap<C, TurnSums>,
    /// The milliseconds that each session has waited.
    pub sessions: BTreeMap<i64, u64>,
    /// The turns at other locks that were nested in holds of this lock, keyed by the family pattern
    /// of the inner lock.
    pub nested: BTreeMap<ZnodePath, NestedSums>,
    /// Whether the lock could have been an election at the end of the period.
    pub may_be_election: bool,
    /// Whether the lock's waiters create no znodes, so that the console cannot see them.
    pub has_unseen_waiters: bool,
}

/// The sums of the turns of one client, or of all clients. The order of the fields is part of the
/// stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnSums {
    pub acquired: u64,
    pub gave_up: u64,
    /// The number of attempts for which the console cannot tell whether they acquired the lock.
    pub unknown: u64,
    pub waited_ms: u64,
    /// The time that other clients waited during these holds.
    pub caused_ms: u64,
    /// The number of holds that the console saw from start to end.
    pub holds: u64,
    pub held_ms: u64,
    /// The sum of the logarithms of the hold times. The next field sums their squares. Unlike a
    /// plain mean, logarithms are not dominated by a few very long holds.
    pub log_sum: u64,
    pub log_squares: u64,
}

/// The sums of the turns at an inner lock that began and ended while the same session held the
/// outer lock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NestedSums {
    /// The number of outer holds that contained at least one such turn.
    pub holds: u64,
    pub turns: u64,
    pub waited_ms: u64,
}

impl TurnSums {
    pub fn requests(&self) -> u64 {
        let known = self.acquired.saturating_add(self.gave_up);
        known.saturating_add(self.unknown)
    }

    pub fn add(&mut self, other: &Self) {
        *self = self.combined(other, u64::saturating_add);
    }

    #[must_use]
    pub fn without(&self, part: &Self) -> Self {
        self.combined(part, u64::saturating_sub)
    }

    fn clear_waiting(&mut self) {
        self.unknown = self.unknown.saturating_add(self.gave_up);
        self.gave_up = 0;
        self.waited_ms = 0;
        self.caused_ms = 0;
    }

    fn combined(&self, other: &Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            acquired: combine(self.acquired, other.acquired),
            gave_up: combine(self.gave_up, other.gave_up),
            unknown: combine(self.unknown, other.unknown),
            waited_ms: combine(self.waited_ms, other.waited_ms),
            caused_ms: combine(self.caused_ms, other.caused_ms),
            holds: combine(self.holds, other.holds),
            held_ms: combine(self.held_ms, other.held_ms),
            log_sum: combine(self.log_sum, other.log_sum),
            log_squares: combine(self.log_squares, other.log_squares),
        }
    }

    pub(super) fn of_turns(outcome: TurnOutcome, count: u32) -> Self {
        let mut sums = Self::default();
        *match outcome {
            TurnOutcome::Acquired => &mut sums.acquired,
            TurnOutcome::GaveUp => &mut sums.gave_up,
            TurnOutcome::Unknown => &mut sums.unknown,
        } = count.into();
        sums
    }

    /// Returns the sums for one finished hold. Its acquisition is counted separately.
    pub fn of_hold(held_ms: u64) -> Self {
        let log = ((held_ms as f64 / LOG_OFFSET_MS).ln_1p() / LOG_UNIT).round() as u64;
        Self {
            holds: 1,
            held_ms,
            log_sum: log,
            log_squares: log * log,
            ..Self::default()
        }
    }

    /// Returns the sum of the natural logarithms of the hold times, and the sum of their squares.
    pub(crate) fn logarithms(&self) -> (f64, f64) {
        let squares = self.log_squares as f64 * LOG_UNIT * LOG_UNIT;
        (self.log_sum as f64 * LOG_UNIT, squares)
    }

    /// Returns the geometric mean of the hold times, or `None` if there are no holds.
    pub(crate) fn typical_hold_ms(&self) -> Option<u64> {
        let mean = self.logarithms().0 / self.holds as f64;
        let typical_ms = (mean.exp_m1() * LOG_OFFSET_MS).round() as u64;
        // Rounding must not lift the geometric mean above the arithmetic mean. The two are equal if
        // all holds have the same length.
        Some(typical_ms.min(self.held_ms.checked_div(self.holds)?))
    }
}

impl<C: Ord> Default for LockSums<C> {
    fn default() -> Self {
        Self {
            total: TurnSums::default(),
            busy_ms: 0,
            holds: Histogram::default(),
            waits: Histogram::default(),
            clients: BTreeMap::new(),
            sessions: BTreeMap::new(),
            nested: BTreeMap::new(),
            may_be_election: false,
            has_unseen_waiters: false,
        }
    }
}

impl<C: Ord + Clone> LockSums<C> {
    /// Adds the sums of a later period, or of another lock.
    pub fn add(&mut self, other: &Self) {
        let is_first = self.is_empty();
        self.has_unseen_waiters = other.has_unseen_waiters && (is_first || self.has_unseen_waiters);
        self.may_be_election = other.may_be_election;

        self.total.add(&other.total);
        self.busy_ms = self.busy_ms.saturating_add(other.busy_ms);
        self.holds.merge(&other.holds);
        self.waits.merge(&other.waits);

        for (client, sums) in &other.clients {
            self.clients.entry(client.clone()).or_default().add(sums);
        }
        for (session, waited_ms) in &other.sessions {
            let sum = self.sessions.entry(*session).or_default();
            *sum = sum.saturating_add(*waited_ms);
        }
        for (lock, nested) in &other.nested {
            self.nested.entry(lock.clone()).or_default().add(nested);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.total == TurnSums::default() && self.busy_ms == 0
    }

    /// Moves the turns at hidden inner locks to the root, which stands for a lock without a name.
    /// Without these turns, the holders would be blamed for their waits there.
    pub fn hide_inner_locks(&mut self, is_hidden: impl Fn(&ZnodePath) -> bool) {
        let hidden = Vec::from_iter(self.nested.extract_if(.., |lock, _| is_hidden(lock)));
        for (_, turns) in hidden {
            self.nested
                .entry(ZnodePath::root())
                .or_default()
                .add(&turns);
        }
    }

    /// Removes the waiting, for a lock whose clients only seemed to wait. The outcome of the turns
    /// that seemed to give up becomes unknown.
    pub fn clear_waiting(&mut self) {
        self.total.clear_waiting();
        self.waits = Histogram::default();
        self.sessions.clear();
        self.clients.retain(|_, own| {
            own.clear_waiting();
            *own != TurnSums::default()
        });
    }

    /// Adds `sums` to the total, and to the client's own sums if the client is known.
    pub fn count(&mut self, client: Option<&C>, sums: &TurnSums) {
        self.total.add(sums);
        if let Some(client) = client.filter(|_| *sums != TurnSums::default()) {
            self.clients.entry(client.clone()).or_default().add(sums);
        }
    }

    /// Replaces the key of each client. Clients that get the same key are added up, and clients
    /// that get `None` remain only in the total.
    pub fn map_clients<D: Ord>(self, mut key_of: impl FnMut(&C) -> Option<D>) -> LockSums<D> {
        let mut clients: BTreeMap<D, TurnSums> = BTreeMap::new();
        for (client, sums) in &self.clients {
            if let Some(key) = key_of(client) {
                clients.entry(key).or_default().add(sums);
            }
        }

        LockSums {
            clients,
            total: self.total,
            busy_ms: self.busy_ms,
            holds: self.holds,
            waits: self.waits,
            sessions: self.sessions,
            nested: self.nested,
            may_be_election: self.may_be_election,
            has_unseen_waiters: self.has_unseen_waiters,
        }
    }

    /// Keeps the clients and the sessions that matter most for the waiting, and the most frequent
    /// inner locks.
    pub fn keep_largest(&mut self, limit: usize) {
        const MAX_NESTED: usize = 3;

        keep_largest(&mut self.clients, limit, |sums| {
            (sums.caused_ms.max(sums.waited_ms), sums.held_ms)
        });
        keep_largest(&mut self.sessions, limit, |waited_ms| *waited_ms);
        keep_largest(&mut self.nested, limit.min(MAX_NESTED), |it| it.holds);
    }
}

impl NestedSums {
    pub(super) fn add(&mut self, other: &Self) {
        self.holds = self.holds.saturating_add(other.holds);
        self.turns = self.turns.saturating_add(other.turns);
        self.waited_ms = self.waited_ms.saturating_add(other.waited_ms);
    }
}

pub(super) fn keep_largest<K: Ord, V, S: Ord>(
    map: &mut BTreeMap<K, V>,
    limit: usize,
    size: impl Fn(&V) -> S,
) {
    if map.len() > limit {
        let mut entries = Vec::from_iter(std::mem::take(map));
        entries.sort_by_key(|(_, value)| Reverse(size(value)));
        map.extend(entries.into_iter().take(limit));
    }
}
