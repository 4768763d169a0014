//! Decides what each queue keeps in a column that has no room for everything.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::entry::encode_entry;
use super::{Entries, StoredSums};
use crate::sums::stored::encode;

/// This many queues keep their totals, even if that exceeds the room of the column.
const MIN_QUEUES: usize = 1_000;
/// The room that details get even if the totals have filled the column.
const MIN_DETAIL_BYTES: usize = 6 * 1024;
/// The usual size of a queue's id and of the length of its sums.
const ENTRY_BYTES: usize = 3;

/// Encodes a column, so that it fits into `room` bytes as far as the limits above allow.
///
/// The queues are ranked by how far they are behind, then by how busy they are, and then by whether
/// a setting names their fields. In that order they first get their totals, and then their details.
/// What is left out is unknown.
pub(super) fn encode_fitted(queues: BTreeMap<i64, StoredSums>, room: usize) -> Vec<u8> {
    let mut ranked = Vec::from_iter(queues);
    ranked.sort_by_cached_key(|(_, sums)| {
        let items = sums.items.unwrap_or_default();
        Reverse((
            sums.behind_ms(),
            items.arrived + items.ended(),
            sums.fields().next().is_some(),
            sums.max_depth,
        ))
    });

    let mut used = 0;
    let mut entries = Vec::new();
    for (id, sums) in &mut ranked {
        let details = sums.details.take();
        let totals = encode_entry(sums);
        sums.details = details;

        if entries.len() >= MIN_QUEUES && used + totals.len() + MIN_DETAIL_BYTES > room {
            break;
        }
        used += totals.len() + ENTRY_BYTES;
        entries.push((*id, totals));
    }

    let mut free = room.saturating_sub(used).max(MIN_DETAIL_BYTES);
    for ((_, bytes), (_, sums)) in entries.iter_mut().zip(&mut ranked) {
        sums.keep_largest();
        let whole = encode_entry(sums);
        let Some(rest) = free.checked_sub(whole.len() - bytes.len()) else {
            break;
        };
        (free, *bytes) = (rest, whole);
    }

    let entries = entries.iter().map(|(id, bytes)| (*id, bytes.as_slice()));
    encode(&Entries::from_iter(entries))
}
