//! Defines the widths of the time columns in which contention sums are stored, and how much space
//! each width gets.

use std::sync::Arc;

use zooscope_model::contention::{ClientKey, LockSums};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::recorder::summary_database::KEEP_MS;

pub(super) const SECOND_MS: i64 = 1_000;
pub(super) const MINUTE_MS: i64 = 60 * SECOND_MS;
pub(super) const HOUR_MS: i64 = 60 * MINUTE_MS;

/// One resolution of the statistics: time columns of `width` milliseconds, which are kept for
/// `keep_ms`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Level {
    pub(super) width: i64,
    pub(super) keep_ms: i64,
    /// The maximum size of all rows in one column.
    pub(super) max_bytes: usize,
}

/// The resolutions, each with its column width, its retention and its KiB per column. Each width is
/// a multiple of the previous one. When all columns are full, their rows take 136 MiB.
pub(super) const LEVELS: [Level; 6] = [
    Level::new(SECOND_MS, 10 * MINUTE_MS, 4),
    Level::new(5 * SECOND_MS, 30 * MINUTE_MS, 12),
    Level::new(15 * SECOND_MS, 2 * HOUR_MS, 24),
    Level::new(MINUTE_MS, 24 * HOUR_MS, 20),
    Level::new(10 * MINUTE_MS, KEEP_MS, 20),
    Level::new(HOUR_MS, KEEP_MS, 154),
];

/// The contention sums for one time column, or for a part of that column.
#[derive(Debug, Clone, Default)]
pub(crate) struct Column {
    pub(super) start: Timestamp,
    pub(super) width: i64,
    /// How long the console was collecting data within this column.
    pub(super) recorded_ms: u64,
    /// The number of items in all queues at the end of this column.
    pub(super) items: Option<u64>,
    pub(super) locks: Vec<(ZnodePath, LockSums<Arc<ClientKey>>)>,
}

impl Level {
    const fn new(width: i64, keep_ms: i64, max_kib: usize) -> Self {
        Self {
            width,
            keep_ms,
            max_bytes: max_kib * 1024,
        }
    }
}

impl Column {
    pub(super) fn containing(at: Timestamp, width: i64) -> Self {
        Self {
            start: Timestamp(column_start(at.0, width)),
            width,
            ..Self::default()
        }
    }

    pub(super) fn end(&self) -> Timestamp {
        Timestamp(self.start.0 + self.width)
    }
}

/// Returns the start of the column that contains `at`. Columns begin at multiples of their width
/// since 1970.
pub(super) fn column_start(at: i64, width: i64) -> i64 {
    at - at.rem_euclid(width)
}

/// Returns the width of the narrowest columns in which the time `at` is still available to a query
/// at the time `now`.
pub(super) fn narrowest_column(at: Timestamp, now: Timestamp) -> i64 {
    // A query rounds its start down to the start of a column, so it can reach a little beyond a
    // level's retention. Each level therefore gets a margin of one hour, or of its retention if
    // that is shorter.
    let is_kept = |level: &&Level| at.0 >= now.0 - level.keep_ms - HOUR_MS.min(level.keep_ms);
    LEVELS.iter().find(is_kept).map_or(HOUR_MS, |it| it.width)
}
