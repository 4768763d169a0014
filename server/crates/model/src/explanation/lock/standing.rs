//! The causes of waiting that need no comparison with an earlier time.

use std::cmp::Reverse;
use std::ops::Range;

use zooscope_protocol::fact::cause::{InnerLock, Part};
use zooscope_protocol::fact::wait_cause::WaitCause;

use super::stalls::main_stalls;
use super::turns::{MIN_TURNS, Turns, hold_growth, hold_sample};
use crate::explanation::account::{Growth, percent};
use crate::explanation::series::MIN_SEARCH_SIGNIFICANCE;
use crate::saturating_u32;
use crate::sums::{ClientName, LockSums, SumsRange, TurnSums};

/// The minimum number of waits. With fewer, a single collision would decide where the waiting is.
const MIN_WAITS: u64 = 10;

/// Returns the causes of the waiting in these columns. A client is named only if no key and no
/// other lock explains the waiting.
pub(super) fn causes(turns: &Turns<'_>, columns: &Range<usize>) -> Vec<WaitCause> {
    let sums = SumsRange::sum(&turns.cells, columns);

    let mut causes = Vec::from_iter(hot_key(turns, columns, &sums));
    causes.extend(nested_lock(&sums).or_else(|| main_stalls(turns, columns, &sums)));
    match causes.last() {
        None => causes.extend(main_holder(turns, columns, &sums)),
        Some(&WaitCause::Stalls {
            count,
            stall_ms,
            usual_ms,
            ..
        }) => {
            causes.extend(stalling_client(turns, &sums, count, [usual_ms, stall_ms]));
        }
        Some(_) => {}
    }
    causes
}

/// Names a client that has so many of `count` stalls that chance cannot explain it.
fn stalling_client(
    turns: &Turns<'_>,
    sums: &LockSums<ClientName>,
    count: u64,
    [usual_ms, stall_ms]: [u64; 2],
) -> Option<WaitCause> {
    const MAX_CHANCE: f64 = 1e-4;

    let (name, own) = sums.clients.iter().max_by_key(|(_, own)| own.caused_ms)?;
    let excess_ms = own.held_ms.saturating_sub(own.holds * usual_ms);
    let chance = (own.holds as f64 / sums.total.holds as f64).powf(count as f64);

    (percent(excess_ms, count * stall_ms) >= 90 && own.holds >= count && chance <= MAX_CHANCE).then(
        || WaitCause::MainHolder {
            client: turns.label(name),
            percent: percent(own.caused_ms, sums.total.waited_ms),
            part: Part::default(),
        },
    )
}

/// Finds a lock that accounts for at least half of the waiting in its family.
fn hot_key(
    turns: &Turns<'_>,
    columns: &Range<usize>,
    sums: &LockSums<ClientName>,
) -> Option<WaitCause> {
    /// The minimum size of the family. In a family of two, one lock always has at least half of the
    /// waiting.
    const MIN_KEYS: usize = 4;

    let keys = turns.keys.as_ref().filter(|keys| keys.len() >= MIN_KEYS)?;
    let waiting = keys.iter().map(|(key, cells)| {
        let cells = cells.iter().filter(|it| columns.contains(&it.column));
        let waited_ms: u64 = cells.clone().map(|it| it.sums.total.waited_ms).sum();
        (
            waited_ms,
            cells
                .map(|it| it.sums.waits.count_above_zero())
                .sum::<u64>(),
            *key,
        )
    });

    let (waited_ms, waits, key) = waiting.max()?;
    let percent = percent(waited_ms, sums.total.waited_ms);
    (percent >= 50 && waits >= MIN_WAITS).then(|| WaitCause::HotKey {
        key: key.into(),
        percent,
        part: Part::default(),
    })
}

/// Finds another lock for which the holders, or at least the main one, regularly wait.
///
/// A turn of the same session at another lock may also come from an unrelated thread. But an
/// unrelated thread that shows up in most holds would often show up several times in one hold. So a
/// nested lock must occur in most holds, and mostly just once.
fn nested_lock(sums: &LockSums<ClientName>) -> Option<WaitCause> {
    let total = &sums.total;
    let main = sums.clients.values().max_by_key(|own| own.held_ms);
    let main = main
        .filter(|own| 2 * own.held_ms >= total.held_ms)
        .unwrap_or(total);
    let regular = sums.nested.iter().filter(|(_, nested)| {
        percent(nested.holds, main.holds) >= 60 && percent(nested.holds, nested.turns) >= 80
    });

    let (lock, nested) = regular.max_by_key(|(_, nested)| nested.waited_ms)?;
    let percent = percent(nested.waited_ms, total.held_ms);
    (percent >= 25 && total.holds >= MIN_TURNS).then(|| WaitCause::NestedLock {
        lock: InnerLock::at(lock),
        percent,
        part: Part::default(),
    })
}

/// Names the holder that causes most of the waiting, or reports that none stands out. Returns
/// `None` if most holders have no name, or if nearly all are known only by one shared host.
fn main_holder(
    turns: &Turns<'_>,
    columns: &Range<usize>,
    sums: &LockSums<ClientName>,
) -> Option<WaitCause> {
    // Any client may have caused the waiting that an earlier version recorded.
    if turns.range.holders_since(columns.clone()).is_some() {
        return None;
    }

    let mut holders = Vec::from_iter(sums.clients.iter().filter(|(_, own)| own.caused_ms > 0));
    holders.sort_by_key(|(_, own)| Reverse(own.caused_ms));

    // Clients without a name are counted under their host. If one host has nearly all holds, the
    // clients on it cannot be told apart, and naming the host would explain nothing. The bound is
    // 90 % and not 100 %, because a client whose name changes with each turn is counted under its
    // host only after the first few turns.
    let is_host = |name| !turns.range.name_sources.contains_key(name);
    let mut clients = sums.clients.iter();
    let is_one_host =
        clients.any(|(name, own)| is_host(name) && percent(own.holds, sums.total.holds) >= 90);
    let named_ms: u64 = holders.iter().map(|(_, own)| own.caused_ms).sum();
    if is_one_host || percent(named_ms, sums.total.waited_ms) < 50 {
        return None;
    }

    let (name, first) = *holders.first()?;
    let second_ms = holders.get(1).map_or(0, |(_, own)| own.caused_ms);
    let has_waits = sums.waits.count_above_zero() >= MIN_WAITS;
    let is_alone = has_waits && sums.total.acquired == first.acquired;
    let part = Part::default();

    if first.caused_ms >= 2 * second_ms && (is_alone || differs(sums, name, first)) {
        let percent = percent(first.caused_ms, sums.total.waited_ms);
        return Some(WaitCause::MainHolder {
            client: turns.label(name),
            percent,
            part,
        });
    }
    (has_waits && holders.len() > 1).then(|| WaitCause::Even {
        clients: saturating_u32(holders.len()),
        part,
    })
}

/// Whether a client holds longer or more often than the others, by more than chance can explain. A
/// few unlucky holds can cause much waiting, but they change neither figure.
fn differs(sums: &LockSums<ClientName>, name: &ClientName, own: &TurnSums) -> bool {
    const MIN_FACTOR: f64 = 1.25;

    let others = sums.total.without(own);
    let longer = hold_growth(&others, own, hold_sample(&others).variance());

    let busiest = sums.clients.iter().filter(|(other, _)| *other != name);
    let busiest = busiest.map(|(_, other)| other.holds).max().unwrap_or(0);
    let oftener = Growth::of_rate([busiest, own.holds], [1.0; 2], 1.0);

    [longer, oftener].into_iter().any(|growth| {
        growth.is_at_least(MIN_FACTOR) && growth.significance() >= MIN_SEARCH_SIGNIFICANCE - 1.0
    })
}
