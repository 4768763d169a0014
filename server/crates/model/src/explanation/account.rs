//! Decides which terms of a rise are named, and which clients, consumers or values stand out.

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::cause::ClientLabel;

use super::series::MIN_SIGNIFICANCE;
use crate::sums::{ClientName, SumsRange};

/// The share of the rise that a named term has at least.
const MIN_SHARE: f64 = 0.2;
/// The factor by which a member must exceed the rest of its group to stand out.
pub(super) const MIN_STANDOUT_FACTOR: f64 = 1.5;

/// The quantities whose product is the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Factor {
    /// The number of requests or items.
    Volume,
    /// The duration of a hold or an attempt.
    Time,
    Repetition,
    Consumers,
}

/// One part of the rise of the load.
#[derive(Debug, Clone)]
pub(super) struct Term<C> {
    pub(super) factor: Factor,
    /// The rise, relative to the earlier load.
    pub(super) size: f64,
    /// The number of standard errors by which the term is above zero.
    pub(super) significance: f64,
    /// `None` for a part that only counts towards the whole rise.
    pub(super) cause: Option<C>,
}

/// A term that is large and certain.
#[derive(Debug, Clone)]
pub(super) struct NamedTerm<C> {
    pub(super) factor: Factor,
    pub(super) size: f64,
    pub(super) significance: f64,
    pub(super) percent: u32,
    pub(super) cause: C,
}

/// The logarithm of a ratio, with its variance.
#[derive(Debug, Clone, Copy)]
pub(super) struct Growth {
    pub(super) log: f64,
    pub(super) variance: f64,
}

/// The members of a group that have grown more than the rest.
#[derive(Debug, Clone)]
pub(super) struct Standouts<K> {
    /// The keys, sorted.
    pub(super) keys: Vec<K>,
    /// The number of standard errors by which the clearest one exceeds the others.
    pub(super) significance: f64,
    /// The common growth of the rest.
    pub(super) rest: Growth,
}

/// The waits at one inner lock in one period.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct InnerWaits {
    /// The number of all holds or attempts, whether or not they took the inner lock.
    pub(super) outer: u64,
    pub(super) turns: u64,
    pub(super) waited_ms: u64,
}

/// Returns the terms that have a fifth of the rise and are certain, the largest first.
pub(super) fn named<C>(terms: Vec<Term<C>>) -> Vec<NamedTerm<C>> {
    let risen = terms
        .into_iter()
        .filter(|it| it.size.is_normal() && it.size > 0.0);
    let risen = Vec::from_iter(risen);
    let rise: f64 = risen.iter().map(|term| term.size).sum();

    let mut named = Vec::from_iter(risen.into_iter().filter_map(|term| {
        let qualifies = term.size >= MIN_SHARE * rise && term.significance >= MIN_SIGNIFICANCE;
        Some(NamedTerm {
            factor: term.factor,
            size: term.size,
            significance: term.significance,
            // Rounding down keeps the sum of the shares within 100.
            percent: (100.0 * (term.size / rise)) as u32,
            cause: term.cause.filter(|_| qualifies)?,
        })
    }));
    named.sort_by(|a, b| b.size.total_cmp(&a.size));
    named
}

impl<C> Term<C> {
    pub(super) fn unnamed(factor: Factor, size: f64) -> Self {
        Self {
            factor,
            size,
            significance: 0.0,
            cause: None,
        }
    }
}

impl Growth {
    /// Returns the growth of a rate, from the count and its duration in each period. Half an event
    /// is added, so that a count may be 0.
    pub(super) fn of_rate(counts: [u64; 2], durations: [f64; 2], inflation: f64) -> Self {
        let [before, after] = counts.map(|count| count as f64 + 0.5);
        Self {
            log: (after / durations[1] / (before / durations[0])).ln(),
            variance: inflation * (1.0 / before + 1.0 / after),
        }
    }

    /// Returns the mean of several growths, in which the more precise ones count more.
    pub(super) fn pooled(growths: impl IntoIterator<Item = Self>) -> Self {
        let (mut sum, mut precision) = (0.0, 0.0);
        for growth in growths {
            sum += growth.log / growth.variance;
            precision += 1.0 / growth.variance;
        }

        Self {
            log: if precision > 0.0 {
                sum / precision
            } else {
                0.0
            },
            variance: 1.0 / precision,
        }
    }

    pub(super) fn beyond(self, other: Self) -> Self {
        Self {
            log: self.log - other.log,
            variance: self.variance + other.variance,
        }
    }

    pub(super) fn significance(self) -> f64 {
        self.log / self.variance.sqrt()
    }

    /// Whether this is certainly a growth, by at least `factor`.
    pub(super) fn is_at_least(self, factor: f64) -> bool {
        self.log >= factor.ln() && self.significance() >= MIN_SIGNIFICANCE
    }
}

/// Finds the members that have grown more than the rest, by more than chance can explain.
///
/// It takes out the clearest member, and compares the next one with those that remain. Among many
/// members, one passes a fixed test by chance, so the bound rises with their number.
pub(super) fn standouts<K: Ord>(members: impl IntoIterator<Item = (K, Growth)>) -> Standouts<K> {
    const CHANCE: f64 = 0.001;

    let is_known = |(_, it): &(K, Growth)| it.log.is_finite() && it.variance.is_normal();
    let mut rest = Vec::from_iter(members.into_iter().filter(is_known));
    let bound = (2.0 * (rest.len() as f64 / CHANCE).ln()).sqrt();

    let (mut keys, mut significance) = (Vec::new(), 0_f64);
    loop {
        let all = Growth::pooled(rest.iter().map(|(_, growth)| *growth));
        let excesses = rest.iter().enumerate().filter_map(|(index, (_, own))| {
            let variance = 1.0 / (1.0 / all.variance - 1.0 / own.variance);
            let log = (all.log / all.variance - own.log / own.variance) * variance;
            let excess = own.beyond(Growth { log, variance });
            (excess.log >= MIN_STANDOUT_FACTOR.ln()).then(|| (excess.significance(), index))
        });

        let clearest = excesses.filter(|(it, _)| *it >= bound && rest.len() > 1);
        let Some((own, index)) = clearest.max_by(|a, b| a.0.total_cmp(&b.0)) else {
            keys.sort();
            return Standouts {
                keys,
                significance,
                rest: all,
            };
        };
        significance = significance.max(own);
        keys.push(rest.swap_remove(index).0);
    }
}

/// Keeps the members whose part is at least a quarter of the largest one.
pub(super) fn keep_large<K>(keys: &mut Vec<K>, size: impl Fn(&K) -> f64) {
    let largest = keys.iter().map(&size).fold(0.0, f64::max);
    keys.retain(|key| size(key) >= largest / 4.0);
}

/// Finds the inner lock that adds the most waiting to an average hold or attempt, and returns that
/// time. `waits` gives the waits at a lock in both periods.
pub(super) fn slower_inner_lock<'a>(
    locks: impl Iterator<Item = &'a ZnodePath>,
    waits: impl Fn(&ZnodePath) -> [InnerWaits; 2],
) -> Option<(&'a ZnodePath, f64)> {
    locks
        .map(|lock| (lock, added_inner_wait_ms(waits(lock))))
        .filter(|(_, ms)| *ms > 0.0)
        .max_by(|a, b| a.1.total_cmp(&b.1))
}

/// Returns how much longer an average hold or attempt waits for an inner lock than before.
///
/// The turns at the inner lock may come from an unrelated thread of the same session. Longer holds
/// would then enclose more of them, so only the earlier number of turns is counted, unless the
/// inner lock is new.
fn added_inner_wait_ms([before, after]: [InnerWaits; 2]) -> f64 {
    let frequency = |it: InnerWaits| it.turns as f64 / it.outer.max(1) as f64;
    let wait_ms = |it: InnerWaits| it.waited_ms as f64 / it.turns.max(1) as f64;

    let earlier = if before.turns == 0 {
        1.0
    } else {
        frequency(before)
    };
    (frequency(after).min(earlier) * (wait_ms(after) - wait_ms(before))).max(0.0)
}

pub(super) fn percent(part: u64, whole: u64) -> u32 {
    let percent = 100.0 * part as f64 / whole.max(1) as f64;
    percent.round().min(100.0) as u32
}

/// Returns the name of a client together with the paths from which it may come, so that it can be
/// redacted for a reader who may not see them. `top` contains the client's own znodes.
pub(super) fn client_label(range: &SumsRange, top: &ZnodePath, name: &ClientName) -> ClientLabel {
    let sources = range.name_sources.get(name).into_iter().flatten();
    ClientLabel::new(name, sources.chain([top]).cloned().collect())
}
