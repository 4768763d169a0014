//! Contention counters since the console's start, for Prometheus. Only some locks get their own
//! counters, because each lock adds time series.

use std::collections::BTreeMap;

use zooscope_model::family_pattern;
use zooscope_model::sums::LockSums;
use zooscope_protocol::{PathPattern, Timestamp, ZnodePath};

use super::levels::HOUR_MS;
use super::locks::LockColumn;

/// The maximum number of locks with their own counters. The limit applies once to the locks that
/// `[[metric]]` configures, and once to all other locks.
const MAX_PLACES: usize = 50;
/// How long a lock keeps its counters before another lock may replace it.
const MIN_STAY_MS: u64 = 24 * HOUR_MS as u64;
/// A lock gets its own counters only after it has had this much waiting time within one second.
const MIN_WAITING_MS: u64 = 100;

#[derive(Debug, Clone, Default)]
pub struct ContentionCounters {
    /// The counters for all locks together. They exclude the time spent waiting and holding at
    /// locks that may be elections.
    pub total: Option<LockCounters>,
    /// The counters by lock path or family pattern. Each entry counts from the time at which it was
    /// added.
    pub locks: Vec<(ZnodePath, LockCounters)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LockCounters {
    /// The total waiting time, or `None` if the console cannot see the waiters.
    pub waiting_ms: Option<u64>,
    pub holding_ms: u64,
    pub acquisitions: u64,
    pub give_ups: u64,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    patterns: Vec<PathPattern>,
    total: LockCounters,
    configured: Places,
    others: Places,
}

/// The locks or family patterns that have their own counters: at most [`MAX_PLACES`] of them.
#[derive(Debug, Default)]
struct Places(BTreeMap<ZnodePath, Entry>);

#[derive(Debug)]
struct Entry {
    since: Timestamp,
    used_at: Timestamp,
    counters: LockCounters,
}

impl LockCounters {
    fn of<C: Ord>(sums: &LockSums<C>) -> Self {
        Self {
            waiting_ms: (!sums.has_unseen_waiters).then_some(sums.total.waited_ms),
            holding_ms: sums.busy_ms,
            acquisitions: sums.total.acquired,
            give_ups: sums.total.gave_up,
        }
    }

    fn add(&mut self, other: Self) {
        if let Some(waiting_ms) = other.waiting_ms {
            *self.waiting_ms.get_or_insert_default() += waiting_ms;
        }
        self.holding_ms += other.holding_ms;
        self.acquisitions += other.acquisitions;
        self.give_ups += other.give_ups;
    }
}

impl Counters {
    pub(super) fn new(patterns: Vec<PathPattern>) -> Self {
        Self {
            patterns,
            total: LockCounters {
                waiting_ms: Some(0),
                ..LockCounters::default()
            },
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, column: &LockColumn) {
        for (lock, sums) in &column.locks {
            let mut counters = LockCounters::of(sums);
            let is_configured = self.patterns.iter().any(|pattern| pattern.matches(lock));
            if is_configured {
                self.configured.add(lock, counters, column.start, true);
            }

            // In an election, standbys wait and the leader holds indefinitely. Those times would
            // swamp the totals.
            if sums.may_be_election {
                counters.waiting_ms = None;
                counters.holding_ms = 0;
            }
            self.total.add(counters);

            let pattern = family_pattern(lock);
            // Each lock also counts towards the pattern of its family, such as `/locks/order-*`. A
            // configured lock that is its own pattern is skipped, because it was already counted
            // under that path.
            if !is_configured || pattern != *lock {
                let may_enter = counters.waiting_ms >= Some(MIN_WAITING_MS);
                self.others.add(&pattern, counters, column.start, may_enter);
            }
        }
    }

    pub(super) fn snapshot(&self) -> ContentionCounters {
        let entries = self.others.0.iter().chain(&self.configured.0);
        let locks = entries.map(|(path, entry)| (path.clone(), entry.counters));
        ContentionCounters {
            total: Some(self.total),
            locks: BTreeMap::from_iter(locks).into_iter().collect(),
        }
    }
}

impl Places {
    /// Adds to the counters of a path. A path without an entry gets one only if `may_enter` is set
    /// and there is room.
    fn add(&mut self, path: &ZnodePath, counters: LockCounters, at: Timestamp, may_enter: bool) {
        if let Some(entry) = self.0.get_mut(path) {
            entry.counters.add(counters);
            entry.used_at = at;
        } else if may_enter && self.make_room(counters, at) {
            let entry = Entry {
                since: at,
                used_at: at,
                counters,
            };
            self.0.insert(path.clone(), entry);
        }
    }

    /// Returns whether there is room for a new entry, evicting an old one if necessary.
    ///
    /// Only entries that are at least a day old can be evicted. An entry that was unused for an
    /// hour goes first. Otherwise, the entry with the least waiting per second goes, provided that
    /// the newcomer has had more waiting in this second.
    fn make_room(&mut self, newcomer: LockCounters, at: Timestamp) -> bool {
        if self.0.len() < MAX_PLACES {
            return true;
        }

        let old = self.0.iter();
        let old = old.filter(|(_, entry)| entry.since.millis_until(at) >= MIN_STAY_MS);
        let waiting = old.map(|(path, entry)| {
            let is_used = entry.used_at.millis_until(at) < HOUR_MS as u64;
            let seconds = entry.since.millis_until(at) / 1_000;
            let per_second = entry.counters.waiting_ms.unwrap_or(0) / seconds;
            (is_used.then_some(per_second), path)
        });

        let least = waiting.min();
        let least = least.filter(|(waiting, _)| *waiting < Some(newcomer.waiting_ms.unwrap_or(0)));
        let path = least.map(|(_, path)| path.clone());
        path.is_some_and(|path| self.0.remove(&path).is_some())
    }
}
