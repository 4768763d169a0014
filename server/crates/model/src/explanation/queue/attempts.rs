//! The part of a queue's added load that comes from longer attempts.
//!
//! Waits at a lock are taken out first, because they are not the consumers' fault. The rest belongs
//! to some values of a field, to some consumers, to some unknown items, or to all attempts.

use std::collections::BTreeMap;
use std::ops::Range;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::fact::cause::{InnerLock, Part};

use super::items::{Details, Flow, Items, MIN_ATTEMPTS, mean_ms};
use crate::explanation::account::{
    Factor, Growth, InnerWaits, Term, client_label, keep_large, percent, slower_inner_lock,
    standouts,
};
use crate::explanation::series::Periods;
use crate::sums::{AttemptSums, Histogram};

/// The consumers, or the values of a field, whose attempts take longer than the others.
pub(super) struct SlowGroup {
    pub(super) cause: BacklogCause,
    significance: f64,
    /// The logarithm of the factor by which the group raises the mean of all attempts, in the
    /// earlier period and in the later one.
    pub(super) excess: [f64; 2],
}

pub(super) fn longer_attempts(
    items: &Items<'_>,
    periods: &Periods,
    flows: [Flow; 2],
    details: &[Details; 2],
) -> Vec<Term<BacklogCause>> {
    const MIN_COMMON_FACTOR: f64 = 1.2;

    let [before_ms, after_ms] = flows.map(Flow::attempt_ms);
    let [earlier, later] = details.each_ref().map(|it| relative_variance(&it.attempts));
    let variance =
        earlier / flows[0].counted_attempts() + later.max(earlier) / flows[1].counted_attempts();
    let mut rest = Growth {
        log: (after_ms / before_ms).ln(),
        variance,
    };
    let (significance, part) = (rest.significance(), Part::default());

    let mut terms = Vec::new();
    let mut is_lock_main = false;
    let waits = |lock: &ZnodePath| details.each_ref().map(|it| inner_waits(it, lock));
    if let Some((lock, added_ms)) = slower_inner_lock(details[1].inner_locks.keys(), waits) {
        let size = (after_ms / (after_ms - added_ms).max(before_ms)).ln();
        is_lock_main = size >= rest.log / 2.0;
        rest.log -= size;

        let percent = percent(details[1].inner_locks[lock].waited_ms, flows[1].busy_ms);
        let cause = BacklogCause::LockWaits {
            lock: InnerLock::at(lock),
            percent,
            part,
        };
        terms.push(Term {
            factor: Factor::Time,
            size,
            significance,
            cause: Some(cause),
        });
    }

    let group =
        slow_group(items, &periods.after, &details[0], &details[1]).filter(|_| !is_lock_main);
    let group = group.filter(|it| it.excess[0] < it.excess[1] / 2.0);
    let is_tail = group.is_none() && !is_lock_main && is_uneven(flows, details, rest.log);
    if let Some(group) = group {
        let size = group.excess[1] - group.excess[0];
        rest.log -= size;
        terms.push(Term {
            factor: Factor::Time,
            size,
            significance: group.significance,
            cause: Some(group.cause),
        });
    }

    let (usual_ms, slow_ms) = (before_ms as u64, (before_ms * rest.log.exp()) as u64);
    let cause = match is_tail {
        true => BacklogCause::SlowItems {
            values: None,
            usual_ms,
            slow_ms,
            part,
        },
        false => BacklogCause::LongerAttempts {
            before_ms: usual_ms,
            after_ms: slow_ms,
            part,
        },
    };
    terms.push(Term {
        factor: Factor::Time,
        size: rest.log,
        significance: rest.significance(),
        cause: rest.is_at_least(MIN_COMMON_FACTOR).then_some(cause),
    });
    terms
}

/// Whether a growth of the mean comes from some attempts, and not from all. That shows as a longer
/// tail of the durations, or in attempts that do not end.
fn is_uneven(flows: [Flow; 2], details: &[Details; 2], growth: f64) -> bool {
    const MIN_TAIL_SHARE: f64 = 0.24;
    const MIN_ENDED_SHARE: f64 = 0.3;

    let [before, after] = flows.map(|it| it.ended_ms.max(1) as f64 / it.counted_attempts());
    let has_longer_tail = details.iter().all(|it| it.attempts.count() >= MIN_ATTEMPTS)
        && tail(&details[1].attempts) - tail(&details[0].attempts) >= MIN_TAIL_SHARE * growth;
    has_longer_tail || (after / before).ln() < MIN_ENDED_SHARE * growth
}

fn inner_waits(details: &Details, lock: &ZnodePath) -> InnerWaits {
    let own = details.inner_locks.get(lock).copied().unwrap_or_default();
    InnerWaits {
        outer: details.attempts.count(),
        turns: own.turns,
        waited_ms: own.waited_ms,
    }
}

/// Finds the consumers or the values of a field that stand out most clearly in `after`, which has
/// the sums of `columns`. Slow items make their consumers look slow, and the reverse, so only one
/// of them is named.
pub(super) fn slow_group(
    items: &Items<'_>,
    columns: &Range<usize>,
    before: &Details,
    after: &Details,
) -> Option<SlowGroup> {
    /// A consumer hangs if its attempt still runs, and is this much longer than any finished one.
    const HANG_FACTOR: u64 = 4;

    let (durations, part) = ([&before.attempts, &after.attempts], Part::default());
    let limit_ms = HANG_FACTOR * before.attempts.max_ms().max(after.attempts.max_ms());
    let hangs = |own: AttemptSums| {
        columns.end >= items.end && own.busy_ms >= own.total_ms + own.total_ms.max(limit_ms)
    };

    let consumers = slow_members(
        [&before.consumers, &after.consumers],
        |it| *it,
        durations,
        hangs,
        |names, usual_ms, slow_ms| {
            let consumers = names
                .iter()
                .map(|name| client_label(items.range, &items.path, name));
            BacklogCause::SlowConsumers {
                consumers: consumers.collect(),
                usual_ms,
                slow_ms,
                part,
            }
        },
    );

    let none = BTreeMap::new();
    let values = after.groups.fields.iter().filter_map(|(field, sums)| {
        let earlier = before
            .groups
            .fields
            .get(field)
            .map_or(&none, |it| &it.values);
        slow_members(
            [earlier, &sums.values],
            |it| it.attempts,
            durations,
            |_| false,
            |values, usual_ms, slow_ms| {
                let values = Vec::from_iter(values.iter().map(|value| &***value));
                let values = Some(items.field_values(field, &values));
                BacklogCause::SlowItems {
                    values,
                    usual_ms,
                    slow_ms,
                    part,
                }
            },
        )
    });
    values
        .chain(consumers)
        .max_by(|a, b| a.significance.total_cmp(&b.significance))
}

/// Finds the members whose attempts take longer than those of the rest in the later period.
/// `durations` has all attempts of both periods. A member that `hangs` needs no finished attempts.
fn slow_members<K: Ord, V>(
    members: [&BTreeMap<K, V>; 2],
    attempts: fn(&V) -> AttemptSums,
    durations: [&Histogram; 2],
    hangs: impl Fn(AttemptSums) -> bool,
    cause: impl FnOnce(&[&K], u64, u64) -> BacklogCause,
) -> Option<SlowGroup> {
    /// One or two long attempts say more about their items than about their consumer.
    const MIN_FINISHED: u64 = 3;
    const MIN_FACTOR: f64 = 1.5;

    let sum = |period: usize, is_wanted: &dyn Fn(&K) -> bool| {
        let mut total = AttemptSums::default();
        let wanted = members[period].iter().filter(|(key, _)| is_wanted(key));
        wanted.for_each(|(_, own)| total.add(&attempts(own)));
        total
    };

    // A slow member finishes few attempts, but those that it has failed to finish in its time are
    // evidence too.
    let (usual_ms, variance) = (mean_ms(sum(1, &|_| true)), relative_variance(durations[1]));
    let found = standouts(members[1].iter().map(|(key, own)| {
        let own = attempts(own);
        let evidence = ((own.count as f64).max(0.5) * own.busy_ms as f64 / usual_ms).sqrt();
        (
            key,
            Growth {
                log: (mean_ms(own) / usual_ms).ln(),
                variance: variance / evidence,
            },
        )
    }));

    // The others may have become quicker, for example because their attempts fail early.
    let earlier = sum(0, &|_| true);
    let rest_ms = (usual_ms * found.rest.log.exp())
        .max(earlier.total_ms as f64 / earlier.count.max(1) as f64);
    let mut keys = found.keys;
    keys.retain(|key| {
        let own = attempts(&members[1][*key]);
        hangs(own)
            || own.count >= MIN_FINISHED
                && own.total_ms as f64 / own.count as f64 >= MIN_FACTOR * rest_ms
    });
    keep_large(&mut keys, |key| {
        let own = attempts(&members[1][*key]);
        own.busy_ms as f64 - own.count as f64 * rest_ms
    });
    if keys.is_empty() {
        return None;
    }

    let [own, rest] =
        [true, false].map(|is_own| [0, 1].map(|it| sum(it, &|key| keys.contains(&key) == is_own)));
    let excess = [0, 1].map(|period| {
        let difference = (mean_ms(own[period]) / mean_ms(rest[period])).ln();
        let is_slow = rest[period].count > 0 && difference >= MIN_FACTOR.ln();
        if is_slow {
            (mean_ms(sum(period, &|_| true)) / mean_ms(rest[period])).ln()
        } else {
            0.0
        }
    });
    // Very long attempts are more common than the first test assumes. So the evidence is also
    // limited by the number of finished attempts, as if their durations were log-normal.
    let log = (mean_ms(own[1]) / mean_ms(rest[1])).ln();
    let tails = durations
        .into_iter()
        .filter(|it| it.count() >= MIN_ATTEMPTS)
        .map(tail);
    let variance = (2.0 * tails.fold(f64::INFINITY, f64::min)).max(0.01);
    let finished = Growth {
        log,
        variance: variance / own[1].count as f64,
    };
    // Each member that hangs has one attempt, which has not ended.
    let slow_ms = own[1].busy_ms / own[1].count.max(keys.len() as u64);
    Some(SlowGroup {
        cause: cause(&keys, mean_ms(rest[1]) as u64, slow_ms),
        significance: if hangs(own[1]) {
            found.significance
        } else {
            found.significance.min(finished.significance())
        },
        excess,
    })
}

/// Returns the variance of durations, divided by the square of their mean. With too few of them,
/// they are assumed to be exponential.
fn relative_variance(durations: &Histogram) -> f64 {
    /// A floor, because the attempts that still run add a variance of their own.
    const MIN_VARIANCE: f64 = 0.1;

    if durations.count_above_zero() < MIN_ATTEMPTS {
        return 1.0;
    }
    (mean(durations, |ms| ms * ms) / mean(durations, |ms| ms).powi(2) - 1.0).max(MIN_VARIANCE)
}

/// Returns the logarithm of the ratio of the mean to the geometric mean. It stays the same if all
/// durations grow by one factor, and rises if only some do.
fn tail(durations: &Histogram) -> f64 {
    mean(durations, |ms| ms).ln() - mean(durations, f64::ln)
}

fn mean(durations: &Histogram, value: fn(f64) -> f64) -> f64 {
    let values = durations
        .durations_from(0)
        .map(|(ms, count)| value(ms as f64) * count as f64);
    values.sum::<f64>() / durations.count_above_zero() as f64
}
