//! A Bloom filter of the locks in a block. With it, the timeline of a lock decodes only a few of
//! the blocks of a day.
//!
//! Filters are saved, so their hash must never change.

use std::collections::BTreeSet;

use zooscope_protocol::ZnodePath;

use super::row::Row;

/// The number of hash functions. With one byte of filter per lock, this gives about 2 % false
/// positives.
const HASH_COUNT: usize = 5;
const MIN_BYTES: usize = 8;

/// The filter of the locks to which the rows belong.
pub(super) fn of_rows(rows: &[&Row]) -> Vec<u8> {
    let locks = rows.iter().flat_map(|row| {
        let own = (row.recipe.is_some() || !row.is_znode()).then_some(&row.path);
        own.into_iter().chain(&row.lock)
    });
    let hashes: BTreeSet<u64> = locks.map(hash).collect();

    let mut filter = vec![0; hashes.len().max(MIN_BYTES)];
    for hash in hashes {
        for (index, mask) in bits(hash, filter.len()) {
            filter[index] |= mask;
        }
    }
    filter
}

/// Returns whether the block of this filter may have rows of the lock. False positives are
/// possible, but false negatives are not.
pub(super) fn may_contain(filter: &[u8], lock: &ZnodePath) -> bool {
    filter.is_empty()
        || bits(hash(lock), filter.len()).all(|(index, mask)| filter[index] & mask != 0)
}

/// Hashes a lock's path with FNV-1a.
fn hash(lock: &ZnodePath) -> u64 {
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    lock.as_str().bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

/// Returns the byte index and the bit mask of each filter bit for a hash. They are derived with
/// Knuth's linear congruential generator.
fn bits(mut state: u64, bytes: usize) -> impl Iterator<Item = (usize, u8)> {
    (0..HASH_COUNT).map(move |_| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let bit = (state >> 32) as usize;
        (bit / 8 % bytes, 1 << (bit % 8))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_passes_its_locks_and_few_others() {
        let lock = |number| ZnodePath::parse(&format!("/locks/order-{number}")).unwrap();
        let rows = Vec::from_iter((0..1_000).map(|number| Row {
            lock: Some(lock(number)),
            ..Row::default()
        }));
        let filter = of_rows(&Vec::from_iter(&rows));

        let passes = |number: &i32| may_contain(&filter, &lock(*number));
        assert_eq!((0..1_000).filter(passes).count(), 1_000);
        assert!((1_000..11_000).filter(passes).count() < 300);
    }
}
