//! Finds stalls: rare holds that take far longer than the spread of the other holds can explain.

use std::ops::Range;

use zooscope_protocol::fact::cause::Part;
use zooscope_protocol::fact::wait_cause::WaitCause;

use super::turns::{MIN_HOLDS, MIN_TURNS, Turns, typical_ms};
use crate::explanation::account::{Factor, Term};
use crate::explanation::series::{Periods, Sample, Scale, Series};
use crate::sums::{ClientName, Histogram, LockSums, TurnSums};

/// The holds of one period that took at least a limit.
#[derive(Debug, Clone, Copy, Default)]
struct Stalls {
    count: u64,
    total_ms: u64,
}

/// Returns the duration from which a hold is a stall. `None` with too few holds.
fn limit_ms(holds: &Histogram) -> Option<u64> {
    const MIN_FACTOR: f64 = 20.0;
    const MIN_ADDED_MS: f64 = 200.0;
    const MIN_DEVIATIONS: f64 = 4.5;
    /// The distance between the quartiles of a normal distribution, in standard deviations.
    const QUARTILE_DISTANCE: f64 = 1.35;

    let [low, median, high] = [0.25, 0.5, 0.75].map(|share| holds.quantile_ms(share).max(1) as f64);
    let deviation = (high / low).ln() / QUARTILE_DISTANCE;
    let factor = (MIN_DEVIATIONS * deviation).exp().max(MIN_FACTOR);
    (holds.count() >= MIN_TURNS).then_some((median * factor).max(median + MIN_ADDED_MS) as u64)
}

impl Stalls {
    /// Counts the stalls of a period, including one that still runs at its end. The holds of a
    /// client that always takes so long are no stalls.
    fn of(
        turns: &Turns<'_>,
        columns: &Range<usize>,
        sums: &LockSums<ClientName>,
        limit_ms: u64,
    ) -> Self {
        let mut stalls = Self::default();
        for (millis, count) in sums.holds.durations_from(limit_ms) {
            stalls.count += count;
            stalls.total_ms += millis * count;
        }
        // A stall may hit a client that has only a few holds, but hardly one that has next to none.
        let is_typical =
            |own: &TurnSums| own.holds >= MIN_HOLDS || own.holds < sums.total.holds / 200;
        for own in sums
            .clients
            .values()
            .filter(|it| typical_ms(it) >= limit_ms / 2 && is_typical(it))
        {
            stalls.count = stalls.count.saturating_sub(own.holds);
            stalls.total_ms = stalls.total_ms.saturating_sub(own.held_ms);
        }

        let unfinished = columns
            .clone()
            .rev()
            .take_while(|it| turns.totals[*it].holds == 0);
        let running_ms: u64 = unfinished.map(|column| turns.busy_ms[column]).sum();
        if running_ms >= limit_ms && turns.keys.is_none() {
            stalls.count += 1;
            stalls.total_ms += running_ms;
        }
        stalls
    }

    /// Returns `None` if there are no stalls, or too many to call them rare.
    fn cause(self, holds: &Histogram) -> Option<WaitCause> {
        let stall_ms = self.total_ms.checked_div(self.count)?;
        (self.count <= holds.count() / 8).then(|| WaitCause::Stalls {
            count: self.count,
            holds: holds.count(),
            stall_ms,
            usual_ms: holds.quantile_ms(0.5),
            part: Part::default(),
        })
    }
}

/// Returns the number of stalls among the holds of each column, if there are any.
pub(super) fn stall_series(turns: &Turns<'_>) -> Option<Series> {
    let longest_ms = turns.cells.iter().map(|it| it.sums.holds.max_ms()).max()?;
    if longest_ms < 10 * typical_ms(&turns.total(&(0..turns.totals.len()))) {
        return None;
    }

    let mut holds = Histogram::default();
    turns
        .cells
        .iter()
        .for_each(|cell| holds.merge(&cell.sums.holds));
    let limit_ms = limit_ms(&holds)?;

    let mut counts = vec![0; turns.totals.len()];
    for cell in &turns.cells {
        counts[cell.column] += cell
            .sums
            .holds
            .durations_from(limit_ms)
            .map(|(_, count)| count)
            .sum::<u64>();
    }
    let samples = counts.into_iter().zip(&turns.totals);
    Some(Series::new(
        Scale::Count,
        samples.map(|(count, sums)| Sample::count(count, sums.holds as f64)),
    ))
}

/// Returns the load that stalls have added. `seconds` is the length of the change, after the back
/// pressure was undone.
pub(super) fn stall_term(
    turns: &Turns<'_>,
    periods: &Periods,
    sums: &[LockSums<ClientName>; 2],
    seconds: f64,
) -> Option<Term<WaitCause>> {
    /// This variance is added to that of the expected count, so that two stalls after none are
    /// certain, and one is not.
    const MIN_VARIANCE: f64 = 0.4;

    let limit_ms = limit_ms(&sums[1].holds).max(limit_ms(&sums[0].holds))?;
    let before = Stalls::of(turns, &periods.before, &sums[0], limit_ms);
    let after = Stalls::of(turns, &periods.after, &sums[1], limit_ms);

    let scale = sums[1].total.holds as f64 / sums[0].total.holds as f64;
    let expected = before.count as f64 * scale;
    Some(Term {
        factor: Factor::Time,
        size: (after.total_ms as f64 - before.total_ms as f64 * scale) / 1_000.0 / seconds,
        significance: (after.count as f64 - expected)
            / (expected * (1.0 + scale) + MIN_VARIANCE).sqrt(),
        cause: Some(after.cause(&sums[1].holds)?),
    })
}

/// Returns the stalls of a period, if they cause at least half of its waiting.
///
/// The sums do not have the waiting behind each hold. At a lock that is often free, it grows with
/// the square of the hold time, and shows as long waits. At a busy one, it grows with the time.
pub(super) fn main_stalls(
    turns: &Turns<'_>,
    columns: &Range<usize>,
    sums: &LockSums<ClientName>,
) -> Option<WaitCause> {
    const MAX_FREE_BUSY: f64 = 0.8;

    let limit_ms = limit_ms(&sums.holds)?;
    let stalls = Stalls::of(turns, columns, sums, limit_ms);
    let cause = stalls.cause(&sums.holds)?;

    let squares = |least_ms| -> f64 {
        let durations = sums.holds.durations_from(least_ms);
        durations
            .map(|(ms, count)| (ms as f64).powi(2) * count as f64)
            .sum()
    };
    let short_waits = sums
        .waits
        .durations_from(0)
        .take_while(|(ms, _)| *ms < limit_ms / 2);
    let short_waits_ms: u64 = short_waits.map(|(ms, count)| ms * count).sum();

    let other_ms = sums.busy_ms.saturating_sub(stalls.total_ms);
    let other_busy = other_ms as f64
        / turns
            .recording
            .millis(columns)
            .saturating_sub(stalls.total_ms)
            .max(1) as f64;
    let is_main = match turns.keys.is_none() && other_busy > MAX_FREE_BUSY {
        true => stalls.total_ms >= other_ms,
        false => {
            (stalls.total_ms as f64).powi(2) / stalls.count as f64 >= squares(0) - squares(limit_ms)
                && 2 * short_waits_ms <= sums.total.waited_ms
        }
    };
    is_main.then_some(cause)
}
