//! Searches a recording file for the changes nearest to a moment, and returns their times.

use std::collections::BinaryHeap;
use std::path::Path;

use rusqlite::Connection;
use zooscope_host::storage::open_read_only;
use zooscope_protocol::history::Direction;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::{RowKind, Scope, find_blocks, read_block, read_journal};
use crate::recorder::queue_samples::nearest_depth_change;
use crate::recorder::row::Row;

/// The nearest time at which a contender of a visible lock joined or ended. `lock` may also be a
/// queue.
pub(in crate::recorder) fn nearest_change(
    file: &Path,
    from: Timestamp,
    direction: Direction,
    lock: Option<&ZnodePath>,
    is_visible: &impl Fn(&ZnodePath) -> bool,
) -> rusqlite::Result<Option<Timestamp>> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;

    let mut times = change_times(&file, from, direction, lock, is_visible, 1)?;
    if let Some(queue) = lock.filter(|path| is_visible(path)) {
        times.extend(nearest_depth_change(&file, queue, from, direction)?);
    }
    Ok(times.into_iter().min_by_key(|at| at.0.abs_diff(from.0)))
}

/// Returns up to `count` times at which a visible contender joined or ended, the nearest first.
///
/// The journal is read first, and then the blocks in the order of their distance from `from`. The
/// search stops when no remaining block can have a nearer time than those already found.
pub(in crate::recorder) fn change_times(
    file: &Connection,
    from: Timestamp,
    direction: Direction,
    lock: Option<&ZnodePath>,
    is_visible: &impl Fn(&ZnodePath) -> bool,
    count: usize,
) -> rusqlite::Result<Vec<Timestamp>> {
    let start: i64 = file.query_row("SELECT since FROM period", [], |row| row.get(0))?;
    let distance = |at: Timestamp| {
        let is_ahead = match direction {
            Direction::Next => at > from,
            Direction::Previous => at < from,
        };
        is_ahead.then(|| at.0.abs_diff(from.0))
    };

    // The heap has the nearest changes so far, with the farthest on top.
    let add = |nearest: &mut BinaryHeap<(u64, Timestamp)>, rows: Vec<Row>| {
        let is_wanted = |own: &ZnodePath| lock.is_none_or(|lock| lock == own);
        for row in rows {
            // A row that begins at the very start of the file belongs to its initial snapshot. That
            // contender joined earlier, so the start of the row is not a change.
            let joined = Some(row.since).filter(|since| since.0 > start);
            let times = joined.into_iter().chain(row.until);
            let mut changes = times.filter_map(|at| Some((distance(at)?, at))).peekable();

            if changes.peek().is_some()
                && (lock.is_some() || !row.is_claim)
                && row.lock.as_ref().is_some_and(is_wanted)
                && is_visible(&row.path)
            {
                nearest.extend(changes);
            }
            while nearest.len() > count {
                nearest.pop();
            }
        }
    };
    let mut nearest = BinaryHeap::new();
    add(&mut nearest, read_journal(file, RowKind::Others)?);

    let blocks = find_blocks(file, &Scope { lock, ..Scope::ALL }, RowKind::Others)?.into_iter();
    let blocks = blocks.filter_map(|block| {
        let (near, far) = match direction {
            Direction::Next => (block.since, block.until),
            Direction::Previous => (block.until, block.since),
        };
        distance(far).map(|_| (distance(near).unwrap_or_default(), block.id))
    });
    let mut blocks = Vec::from_iter(blocks);
    blocks.sort_unstable();

    for (least_distance, id) in blocks {
        let farthest = nearest.peek().filter(|_| nearest.len() >= count);
        if farthest.is_some_and(|(farthest, _)| *farthest <= least_distance) {
            break;
        }
        add(&mut nearest, read_block(file, id)?);
    }

    let nearest = nearest.into_sorted_vec().into_iter();
    Ok(nearest.map(|(_, at)| at).collect())
}
