//! The part of a lock's added load that comes from longer holds.
//!
//! The causes outside the clients are taken out first: waits at an inner lock, ZooKeeper's own
//! latency, and stalls. A client is judged by its typical hold without these, so that it is not
//! blamed for them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::cause::{InnerLock, Part};
use zooscope_protocol::fact::wait_cause::{SlowerLocks, WaitCause};

use super::stalls::stall_term;
use super::turns::{
    Client, MIN_HOLDS, MIN_TURNS, Turns, hold_growth, hold_sample, mean_hold, sum, typical_ms,
};
use crate::explanation::account::{
    Factor, Growth, InnerWaits, MIN_STANDOUT_FACTOR, Standouts, Term, keep_large, percent,
    slower_inner_lock, standouts,
};
use crate::explanation::series::Periods;
use crate::saturating_u32;
use crate::sums::{ClientName, LockSums, Place, SumsRange};

/// The minimum growth of a hold. A smaller difference can come from network round trips alone.
const MIN_DIFFERENCE_MS: u64 = 20;
/// The minimum factor by which the holds of all clients have grown.
const MIN_COMMON_FACTOR: f64 = 1.2;

/// The time by which the holds have grown for reasons outside the clients.
#[derive(Debug, Clone, Copy, Default)]
struct Excuse {
    /// The added waits at an inner lock in the whole period. The sums do not say whose they are, so
    /// each client is excused for all of them.
    inner_ms: f64,
    /// The time that slower writes may have added to each hold.
    write_ms: f64,
}

/// The clients that have held the lock during a change, with the figures that all terms need.
struct LongerHolds<'a> {
    turns: &'a Turns<'a>,
    periods: &'a Periods,
    holders: Vec<&'a Client<'a>>,
    seconds: f64,
    variance: f64,
    /// The typical hold before the change and during it.
    typical_ms: [u64; 2],
}

/// Splits the longer holds into terms. `seconds` is the length of the change, after the back
/// pressure was undone.
pub(super) fn longer_holds(
    turns: &Turns<'_>,
    periods: &Periods,
    clients: &[Client<'_>],
    seconds: f64,
) -> Vec<Term<WaitCause>> {
    let sums = periods.map(|columns| SumsRange::sum(&turns.cells, columns));
    let holders = Vec::from_iter(clients.iter().filter(|it| it.sums[1].holds > 0));
    let change = LongerHolds {
        turns,
        periods,
        seconds,
        variance: usual_variance(&holders),
        typical_ms: periods.map(|columns| typical_ms(&turns.total(columns))),
        holders,
    };

    let mut terms = Vec::from_iter(stall_term(turns, periods, &sums, seconds));
    let excuse = change.add_outside_terms(&sums, &mut terms);
    change.add_client_terms(excuse, &mut terms);

    let explained: f64 = terms.iter().map(|term| term.size).sum();
    terms.push(Term::unnamed(Factor::Time, change.whole() - explained));
    terms
}

impl<'a> LongerHolds<'a> {
    fn rate(&self, client: &Client<'_>) -> f64 {
        client.sums[1].requests() as f64 / self.seconds
    }

    /// Returns the load that the longer holds have added, whatever their cause.
    fn whole(&self) -> f64 {
        self.holders
            .iter()
            .map(|it| self.rate(it) * (mean_hold(&it.sums[1]) - it.usual_hold()))
            .sum()
    }

    /// Returns the load that the typical holds of these clients have added, without the time for
    /// which they are excused.
    fn size(&self, group: &[&Client<'_>], excuse: Excuse) -> f64 {
        group
            .iter()
            .map(|it| {
                self.rate(it) * it.usual_hold() * growth(it, excuse, self.variance).log.exp_m1()
            })
            .sum()
    }

    /// Adds the terms of an inner lock and of slower writes, and returns the time that they
    /// explain.
    fn add_outside_terms(
        &self,
        sums: &[LockSums<ClientName>; 2],
        terms: &mut Vec<Term<WaitCause>>,
    ) -> Excuse {
        let [before_ms, after_ms] = self.typical_ms;
        let part = Part::default();
        // A cause outside the clients counts only if their holds have really become longer.
        let unexcused = split(&self.holders, Excuse::default(), self.variance);

        let mut excuse = Excuse::default();
        let waits = |lock: &ZnodePath| sums.each_ref().map(|it| inner_waits(it, lock));
        if let Some((lock, added_ms)) = slower_inner_lock(sums[1].nested.keys(), waits) {
            excuse.inner_ms = added_ms * sums[1].total.holds as f64;
            let percent = percent(sums[1].nested[lock].waited_ms, sums[1].total.held_ms);
            let total_rate: f64 = self.holders.iter().map(|it| self.rate(it)).sum();
            terms.push(Term {
                factor: Factor::Time,
                size: (total_rate * added_ms / 1_000.0).min(self.whole()),
                significance: unexcused.significance.max(unexcused.rest.significance()),
                cause: Some(WaitCause::NestedLock {
                    lock: InnerLock::at(lock),
                    percent,
                    part,
                }),
            });
        }

        if let Some([write_before_ms, write_after_ms]) =
            slower_writes(self.turns.range, self.periods)
        {
            /// A hold ends with a write, which may wait for the write before it. The work within
            /// the hold often has a write too.
            const WRITES_PER_HOLD: u64 = 3;

            let unchanged = self.size(&self.holders, excuse);
            excuse.write_ms = (WRITES_PER_HOLD * (write_after_ms - write_before_ms)) as f64;
            terms.push(Term {
                factor: Factor::Time,
                size: unchanged - self.size(&self.holders, excuse),
                significance: unexcused.rest.significance().max(unexcused.significance),
                cause: Some(WaitCause::SlowZookeeper {
                    write_before_ms,
                    write_after_ms,
                    before_ms,
                    after_ms,
                    part,
                }),
            });
        }

        excuse
    }

    /// Adds the terms of the growth that is not excused. If most locks have slowed down together,
    /// no client is blamed.
    fn add_client_terms(&self, excuse: Excuse, terms: &mut Vec<Term<WaitCause>>) {
        let Self { turns, periods, .. } = *self;
        let [before_ms, after_ms] = self.typical_ms;
        let part = Part::default();

        let found = split(&self.holders, excuse, self.variance);
        let is_common =
            found.rest.is_at_least(MIN_COMMON_FACTOR) && after_ms >= before_ms + MIN_DIFFERENCE_MS;
        if let Some(counts) = is_common
            .then(|| slower_locks(turns.range, periods))
            .flatten()
        {
            let locks = SlowerLocks {
                counts: Some(counts),
            };
            terms.push(Term {
                factor: Factor::Time,
                size: self.size(&self.holders, excuse),
                significance: found.rest.significance(),
                cause: Some(WaitCause::AllLocksSlower {
                    before_ms,
                    after_ms,
                    locks,
                    part,
                }),
            });
            return;
        }

        let (slow, rest) = self.slow_and_rest(&found.keys, excuse);
        terms.push(Term {
            factor: Factor::Time,
            size: self.size(&rest, excuse),
            significance: found.rest.significance(),
            cause: is_common.then_some(WaitCause::LongerHolds {
                before_ms,
                after_ms,
                part,
            }),
        });
        terms.extend(turns.culprits(&slow, periods).map(|(client, others)| {
            let [before_ms, after_ms] = typical_holds(&slow);
            let percent = turns.caused_percent(&slow, periods);
            Term {
                factor: Factor::Time,
                size: self.size(&slow, excuse),
                significance: found.significance,
                cause: Some(WaitCause::SlowClient {
                    client,
                    others,
                    before_ms,
                    after_ms,
                    percent,
                    part,
                }),
            }
        }));
    }

    /// Returns the standouts that are slow enough to be blamed, and the clients that have only the
    /// common growth. A standout that cannot be blamed may be in neither list.
    fn slow_and_rest(
        &self,
        standouts: &[Option<&'a ClientName>],
        excuse: Excuse,
    ) -> (Vec<&'a Client<'a>>, Vec<&'a Client<'a>>) {
        let Self {
            turns,
            periods,
            variance,
            ..
        } = *self;
        let (mut slow, mut rest): (Vec<_>, Vec<_>) = self
            .holders
            .iter()
            .partition(|it| standouts.contains(&it.name));

        // A delay that all clients share multiplies the shortest holds most.
        let shared_ms = added_ms(&rest);
        rest.extend(slow.extract_if(.., |it| added_ms(&[it]) < 2 * shared_ms));

        // A few stalls in a row may hit one client, and look like a change that has ended.
        let has_ended = turns
            .recording
            .millis(&(periods.after.end..turns.totals.len()))
            > 0;
        let min_holds = if has_ended { 2 * MIN_HOLDS } else { MIN_HOLDS };
        slow.retain(|it| {
            it.is_comparable
                && it.sums[1].holds >= min_holds
                && growth(it, excuse, variance).is_at_least(MIN_STANDOUT_FACTOR)
                && added_ms(&[it]) >= MIN_DIFFERENCE_MS
        });
        keep_large(&mut slow, |it| self.size(&[it], excuse));

        (slow, rest)
    }
}

fn split<'a>(
    holders: &[&Client<'a>],
    excuse: Excuse,
    variance: f64,
) -> Standouts<Option<&'a ClientName>> {
    standouts(
        holders
            .iter()
            .map(|it| (it.name, growth(it, excuse, variance))),
    )
}

/// Returns the growth of a client's typical hold, without the time for which it is excused.
fn growth(client: &Client<'_>, excuse: Excuse, variance: f64) -> Growth {
    let own = &client.sums[1];
    let mut growth = hold_growth(&client.reference, own, variance);

    let excused_ms = excuse.write_ms + excuse.inner_ms / own.holds as f64;
    let added_ms = added_ms(&[client]) as f64;
    if added_ms > 0.0 {
        let remaining = (1.0 - excused_ms / added_ms).max(0.0);
        growth.log = (growth.log.exp_m1() * remaining).ln_1p();
    }
    growth
}

/// Returns the variance of the logarithms of one client's holds, averaged over all clients.
fn usual_variance(holders: &[&Client<'_>]) -> f64 {
    let samples = holders.iter().map(|it| hold_sample(&it.reference));
    let squares: f64 = samples.clone().map(|it| it.variance() * it.weight).sum();
    squares / samples.map(|it| it.weight).sum::<f64>()
}

/// Returns the typical hold of these clients before the change and during it.
fn typical_holds(group: &[&Client<'_>]) -> [u64; 2] {
    let before = sum(group.iter().map(|it| &it.reference));
    let after = sum(group.iter().map(|it| &it.sums[1]));
    [typical_ms(&before), typical_ms(&after)]
}

fn added_ms(group: &[&Client<'_>]) -> u64 {
    let [before_ms, after_ms] = typical_holds(group);
    after_ms.saturating_sub(before_ms)
}

fn inner_waits(sums: &LockSums<ClientName>, lock: &ZnodePath) -> InnerWaits {
    let nested = sums.nested.get(lock).copied().unwrap_or_default();
    InnerWaits {
        outer: sums.total.holds,
        turns: nested.turns,
        waited_ms: nested.waited_ms,
    }
}

/// Returns the mean time of a write in both periods, if it has at least doubled.
fn slower_writes(range: &SumsRange, periods: &Periods) -> Option<[u64; 2]> {
    const MIN_ADDED_MS: u64 = 10;

    // The latency is measured less often than the holds, so the median is used for the time before
    // the change: the last measurements of that time may already be high.
    let measured = |columns: &Range<usize>| {
        let mut known = Vec::from_iter(
            range
                .write_latency_us
                .get(columns.clone())?
                .iter()
                .flatten()
                .copied(),
        );
        known.sort_unstable();
        Some(known).filter(|it| !it.is_empty())
    };
    let (before, after) = (measured(&periods.before)?, measured(&periods.after)?);
    let before_ms = before[(before.len() - 1) / 2] / 1_000;
    let after_ms = after.iter().sum::<u64>() / after.len() as u64 / 1_000;

    (after_ms >= 2 * before_ms + MIN_ADDED_MS).then_some([before_ms, after_ms])
}

/// Counts the busy locks and families whose holds have grown for all their clients, and all busy
/// ones. Returns `None` unless most have slowed down.
fn slower_locks(range: &SumsRange, periods: &Periods) -> Option<(u32, u32)> {
    const MIN_LOCKS: usize = 3;
    const MAX_COMPARED: usize = 20;

    let mut holds: BTreeMap<ZnodePath, u64> = BTreeMap::new();
    for (place, cells) in range
        .places
        .iter()
        .filter(|(it, _)| !range.is_possible_election(it))
    {
        let earlier = cells
            .iter()
            .filter(|it| periods.before.contains(&it.column));
        let count: u64 = earlier.map(|cell| cell.sums.total.holds).sum();

        // A key that is busy by itself counts as a lock of its own.
        let is_own = matches!(place, Place::Lock(_)) && count >= MIN_TURNS;
        let family = place.family().filter(|_| !is_own);
        *holds
            .entry(family.unwrap_or_else(|| place.path().clone()))
            .or_default() += count;
    }
    let mut busy = Vec::from_iter(holds.into_iter().filter(|(_, count)| *count >= MIN_TURNS));
    busy.sort_by_key(|(_, count)| Reverse(*count));

    let verdicts = busy.iter().take(MAX_COMPARED).filter_map(|(path, _)| {
        let clients = Turns::of(range, path)?.compare(periods);
        let holders = Vec::from_iter(clients.iter().filter(|it| it.sums[1].holds > 0));
        let common = split(&holders, Excuse::default(), usual_variance(&holders)).rest;
        (!holders.is_empty()).then(|| common.is_at_least(MIN_COMMON_FACTOR))
    });
    let verdicts = Vec::from_iter(verdicts);

    let slower = verdicts.iter().filter(|is_slower| **is_slower).count();
    (slower >= MIN_LOCKS && 2 * slower > verdicts.len())
        .then(|| (saturating_u32(slower), saturating_u32(verdicts.len())))
}
