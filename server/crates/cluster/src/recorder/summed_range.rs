//! Computes the statistics of a lock's timeline for a range that has too many turns to read them
//! one by one. A turn is one client's attempt to get the lock. The statistics then come from the
//! totals in the summary database, and only the end of the range shows individual contenders.

use zooscope_model::contention::{Cell, ClientName, LockSums, Place, SumsRange};
use zooscope_protocol::history::{LockDurations, LockThroughput, LockTimeline};
use zooscope_protocol::{Timestamp, ZnodePath};

/// The maximum number of turns that are read individually. Reading this many takes about half a
/// second.
const MAX_READ_TURNS: u64 = 20_000;
/// The maximum length of the final part of a wide range for which individual contenders are still
/// read, so that the current contenders appear in the timeline.
const MAX_DETAIL_MS: u64 = 60_000;
/// The approximate number of turns that the final part of a wide range should have.
const DETAIL_TURNS: u64 = 200;

/// The sums of one lock.
#[derive(Debug)]
pub struct SummedRange {
    range: SumsRange,
    cells: Vec<Cell>,
    sums: LockSums<ClientName>,
}

impl SummedRange {
    pub(super) fn new(lock: &ZnodePath, mut range: SumsRange) -> Self {
        let cells = range.places.remove(&Place::Lock(lock.clone()));
        let cells = cells.unwrap_or_default();
        Self {
            sums: SumsRange::sum(&Vec::from_iter(&cells), &range.all_columns()),
            range,
            cells,
        }
    }

    /// Returns whether the range has too many turns to read them all from the recording.
    pub fn is_wide(&self) -> bool {
        self.sums.total.requests() > MAX_READ_TURNS
    }

    /// Returns the time from which individual contenders are read. It is chosen so that only a few
    /// hundred turns lie between that time and `to`.
    pub fn detail_start(&self, to: Timestamp) -> Timestamp {
        let last = self.cells.iter().rev().take(2);
        let busiest = last.map(|cell| cell.sums.total.requests()).max();
        let detail_ms = self.range.column_ms * DETAIL_TURNS / busiest.unwrap_or(0).max(1);
        Timestamp(to.0.saturating_sub_unsigned(detail_ms.clamp(1, MAX_DETAIL_MS)))
    }

    /// Extends the timeline of the range's final part back to `from`, using the sums for its
    /// statistics. The caller must set the gaps.
    pub fn widen(&self, timeline: LockTimeline, from: Timestamp) -> LockTimeline {
        let range = &self.range;
        let figures = range.figures(&self.sums, range.all_columns(), true);
        let total = &self.sums.total;

        let mut throughput = LockThroughput {
            from: range.from,
            column_ms: range.column_ms,
            acquisitions: vec![0; range.columns.len()],
            failed_attempts: vec![0; range.columns.len()],
            unrecorded_failures: Vec::new(),
        };
        for cell in &self.cells {
            throughput.acquisitions[cell.column] = cell.sums.total.acquired;
            throughput.failed_attempts[cell.column] = cell.sums.total.gave_up;
        }
        throughput.unrecorded_failures = throughput.failed_attempts.clone();

        let listed = timeline.contenders.len() as u64;
        LockTimeline {
            from,
            contenders_since: Some(timeline.from),
            left_out: u32::try_from(total.requests().saturating_sub(listed)).unwrap_or(u32::MAX),
            thinned: Vec::new(),
            durations: LockDurations {
                acquisitions: total.acquired,
                missed: figures.gave_up.map(|_| total.unknown),
                held: figures.held,
                waited: figures.waited,
                hand_over: None,
                held_histogram: figures.held_histogram,
                waited_histogram: figures.waited_histogram,
            },
            throughput,
            ..timeline
        }
    }
}
