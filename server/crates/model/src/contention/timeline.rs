//! Completes the timeline of a lock or queue from the sums, for a range that has too many turns to
//! read them one by one. For a queue, each attempt counts as a turn.

use zooscope_protocol::history::{LockDurations, LockThroughput, LockTimeline};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::sums::{Cell, Place, SumsRange, TurnSums, queue_figures};

/// The maximum number of turns that are read individually. Reading this many takes about half a
/// second.
const MAX_READ_TURNS: u64 = 20_000;
/// The maximum length of the final part of a wide range for which individual contenders are still
/// read, so that the current contenders appear in the timeline.
const MAX_DETAIL_MS: u64 = 60_000;
/// The approximate number of turns that the final part of a wide range should have.
const DETAIL_TURNS: u64 = 200;

/// Returns whether a range has too many turns to read them all from the recording.
pub fn is_wide(range: &SumsRange, path: &ZnodePath) -> bool {
    requests(range, path).sum::<u64>() > MAX_READ_TURNS
}

/// Returns the time from which individual contenders are read. It is chosen so that only a few
/// hundred turns lie between that time and `to`.
pub fn detail_start(range: &SumsRange, path: &ZnodePath, to: Timestamp) -> Timestamp {
    let busiest = requests(range, path).rev().take(2).max();
    let detail_ms = range.grid.column_ms * DETAIL_TURNS / busiest.unwrap_or(0).max(1);
    Timestamp(to.0.saturating_sub_unsigned(detail_ms.clamp(1, MAX_DETAIL_MS)))
}

/// Gives a timeline the figures of the whole range, which begins at `from`. The timeline may have
/// the contenders of only the end of that range.
pub fn widen_timeline(range: &SumsRange, timeline: LockTimeline, from: Timestamp) -> LockTimeline {
    let path = &timeline.path;
    let mut throughput = LockThroughput {
        from: range.grid.from,
        column_ms: range.grid.column_ms,
        acquisitions: vec![0; range.grid.count],
        failed_attempts: vec![0; range.grid.count],
        unrecorded_failures: Vec::new(),
    };
    for (column, turns) in turns(range, path) {
        throughput.acquisitions[column] = turns.acquired;
        throughput.failed_attempts[column] = turns.gave_up;
    }
    throughput.unrecorded_failures = throughput.failed_attempts.clone();

    let listed = timeline.contenders.len() as u64;
    let left_out = requests(range, path).sum::<u64>().saturating_sub(listed);
    let widened = LockTimeline {
        left_out: u32::try_from(left_out).unwrap_or(u32::MAX),
        durations: match range.queues.contains_key(path) {
            true => queue_durations(range, path),
            false => lock_durations(range, path),
        },
        throughput,
        ..timeline
    };

    match widened.from > from {
        true => LockTimeline {
            from,
            contenders_since: Some(widened.from),
            gaps: range.gaps.clone(),
            thinned: Vec::new(),
            ..widened
        },
        false => widened,
    }
}

fn lock_cells<'a>(range: &'a SumsRange, lock: &ZnodePath) -> &'a [Cell] {
    let cells = range.places.get(&Place::Lock(lock.clone()));
    cells.map_or(&[], Vec::as_slice)
}

/// Returns the columns that have turns, with their sums.
fn turns<'a>(
    range: &'a SumsRange,
    path: &ZnodePath,
) -> impl DoubleEndedIterator<Item = (usize, TurnSums)> + use<'a> {
    let attempts = range.queue_cells(path).iter().filter_map(|cell| {
        let turns = TurnSums {
            acquired: cell.sums.attempts.filter(|it| it.count > 0)?.count,
            ..TurnSums::default()
        };
        Some((cell.column, turns))
    });

    let cells = lock_cells(range, path).iter();
    cells.map(|it| (it.column, it.sums.total)).chain(attempts)
}

fn requests<'a>(
    range: &'a SumsRange,
    path: &ZnodePath,
) -> impl DoubleEndedIterator<Item = u64> + use<'a> {
    turns(range, path).map(|(_, turns)| turns.requests())
}

fn lock_durations(range: &SumsRange, lock: &ZnodePath) -> LockDurations {
    let cells = Vec::from_iter(lock_cells(range, lock));
    let sums = SumsRange::sum(&cells, &range.all_columns());
    let figures = range.figures(&sums, range.all_columns(), true);

    LockDurations {
        acquisitions: sums.total.acquired,
        missed: figures.gave_up.map(|_| sums.total.unknown),
        held: figures.held,
        waited: figures.waited,
        hand_over: None,
        held_histogram: figures.held_histogram,
        waited_histogram: figures.waited_histogram,
    }
}

fn queue_durations(range: &SumsRange, queue: &ZnodePath) -> LockDurations {
    let figures = queue_figures(range, queue);
    let details = figures
        .details
        .filter(|it| it.recorded_ms >= figures.recorded_ms);
    let details = details.unwrap_or_default();

    LockDurations {
        acquisitions: requests(range, queue).sum(),
        held: details.attempted,
        held_histogram: details.attempted_histogram,
        ..LockDurations::default()
    }
}
