//! Shrinks the sums of the locks in one column to fit its size limit. The locks with the
//! least waiting lose their own rows. Their sums are added to an "others" row for their family,
//! such as `/locks/order-*`, or to the "others" row at `/`, so that they still count in the totals.

use std::cmp::Reverse;
use std::collections::HashMap;

use zooscope_model::sums::{LockSums, Place, TurnSums};
use zooscope_protocol::ZnodePath;

/// The sums as they are stored, with each client identified by the id of its database row.
pub(super) type StoredSums = LockSums<i64>;
/// The rows of one column: the sums of each lock, and of each "others" group.
pub(super) type Cells = HashMap<Place, StoredSums>;

/// Only this many locks of one family compete with other locks for the space in a column. The
/// family's remaining locks rank last, so that one large family cannot crowd out all other locks.
const MAX_LOCKS_PER_FAMILY: usize = 20;

/// Estimates the disk space of a row whose sums take `sums_bytes`. SQLite stores the overflow of a
/// long row in whole pages.
pub(super) fn row_bytes(sums_bytes: usize) -> usize {
    const KEY_BYTES: usize = 24;
    const MAX_INLINE_BYTES: usize = 970;
    const KEPT_INLINE_BYTES: usize = 490;
    const PAGE_BYTES: usize = 4_096;

    KEY_BYTES
        + match sums_bytes {
            ..=MAX_INLINE_BYTES => sums_bytes,
            _ => KEPT_INLINE_BYTES + sums_bytes.next_multiple_of(PAGE_BYTES),
        }
}

fn bytes(sums: &StoredSums) -> usize {
    row_bytes(postcard::serialized_size(sums).unwrap_or_default())
}

/// Reduces the detail of a column until it fits into `max_bytes`.
///
/// The locks are visited from the most waiting to the least. What a lock keeps depends on how much
/// of the space is already used:
///
/// - Up to 50 %, it keeps its histograms and its most important clients.
/// - Up to 85 %, it keeps only its totals, and its histograms go to its family's "others" row.
/// - Beyond that, the whole lock is added to its family's "others" row.
///
/// The "others" rows of families then fill the space up to 95 %. The remaining ones are merged into
/// a single row at `/`.
pub(super) fn fitted(cells: Cells, max_bytes: usize) -> Cells {
    if cells.values().map(bytes).sum::<usize>() <= max_bytes {
        return cells;
    }

    let (mut others, locks): (Cells, Cells) =
        (cells.into_iter()).partition(|(place, _)| matches!(place, Place::Others(_)));

    let mut kept = Cells::new();
    let mut used = 0;
    for (rank, (place, mut sums)) in ranked(locks).into_iter().enumerate() {
        let rest = Place::Others(place.family().unwrap_or_default());
        if used >= max_bytes * 17 / 20 {
            add_to(others.entry(rest).or_default(), sums);
            continue;
        }

        if used < max_bytes / 2 {
            // The number of clients that a lock keeps falls with its rank: the second lock keeps
            // half as many as the first, and so on.
            sums.keep_largest((max_bytes / 400 / (rank + 1)).clamp(2, 200));
        } else {
            let rest = others.entry(rest).or_default();
            rest.holds.merge(&std::mem::take(&mut sums.holds));
            rest.waits.merge(&std::mem::take(&mut sums.waits));
            sums.keep_largest(0);
        }
        used += bytes(&sums);
        kept.insert(place, sums);
    }

    let root = Place::Others(ZnodePath::root());
    let mut rest = others.remove(&root).unwrap_or_default();
    for (place, mut sums) in ranked(others) {
        sums.keep_largest(8);
        used += bytes(&sums);
        match used <= max_bytes * 19 / 20 {
            true => _ = kept.insert(place, sums),
            false => rest.add(&sums),
        }
    }

    rest.keep_largest(4);
    rest.nested.clear();
    kept.insert(root, rest);
    kept.retain(|_, sums| *sums != StoredSums::default());
    kept
}

/// Adds the sums of a lock to an "others" row. The waiting at a possible election is dropped,
/// because that row cannot distinguish standbys from blocked clients.
pub(super) fn add_to<C: Ord + Clone>(others: &mut LockSums<C>, mut sums: LockSums<C>) {
    if sums.may_be_election && sums.total.waited_ms > 0 {
        sums = LockSums {
            total: TurnSums {
                waited_ms: 0,
                caused_ms: 0,
                ..sums.total
            },
            holds: sums.holds,
            ..LockSums::default()
        };
    }

    sums.may_be_election = false;
    others.add(&sums);
}

/// Sorts rows by importance, the most waiting first. Waiting at a possible election only breaks
/// ties, because those clients may be standbys. See also [`MAX_LOCKS_PER_FAMILY`].
fn ranked(cells: Cells) -> Vec<(Place, StoredSums)> {
    let mut cells = Vec::from_iter(cells);
    cells.sort_by_cached_key(|(place, sums)| {
        let waited_ms = sums.total.waited_ms;
        let blocked_ms = if sums.may_be_election { 0 } else { waited_ms };
        let size = (blocked_ms, waited_ms, sums.total.requests(), sums.busy_ms);
        (Reverse(size), place.clone())
    });

    let mut member_counts: HashMap<ZnodePath, usize> = HashMap::new();
    let (mut first, later): (Vec<_>, Vec<_>) = cells.into_iter().partition(|(place, _)| {
        place.family().is_none_or(|pattern| {
            let count = member_counts.entry(pattern).or_default();
            *count += 1;
            *count <= MAX_LOCKS_PER_FAMILY
        })
    });
    first.extend(later);
    first
}
