//! Defines the widths of the stored columns, and tracks how far back each width reaches.

use rusqlite::{Connection, OptionalExtension as _, params};
use zooscope_model::sums::column_start;
use zooscope_protocol::Timestamp;

use crate::database::KEEP_MS;

pub(super) const SECOND_MS: i64 = 1_000;
pub(super) const MINUTE_MS: i64 = 60 * SECOND_MS;
pub(super) const HOUR_MS: i64 = 60 * MINUTE_MS;

/// One resolution of the sums: columns of `width` milliseconds, which are kept for `keep_ms`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Level {
    pub(super) width: i64,
    pub(super) keep_ms: i64,
    /// The room for all locks in one column. When all columns are full, they take 136 MiB.
    pub(super) lock_bytes: usize,
    /// The room for all queues in one column. Their totals may exceed it.
    pub(super) queue_bytes: usize,
}

/// Each width is a multiple of the previous one.
pub(super) const LEVELS: [Level; 6] = [
    Level::new(SECOND_MS, 10 * MINUTE_MS, 4, 16),
    Level::new(5 * SECOND_MS, 30 * MINUTE_MS, 12, 24),
    Level::new(15 * SECOND_MS, 2 * HOUR_MS, 24, 32),
    Level::new(MINUTE_MS, 24 * HOUR_MS, 20, 32),
    Level::new(10 * MINUTE_MS, KEEP_MS, 20, 32),
    Level::new(HOUR_MS, KEEP_MS, 154, 112),
];

/// Locks and queues are stored apart, so that neither can crowd out the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Locks,
    Queues,
}

impl Level {
    const fn new(width: i64, keep_ms: i64, lock_kib: usize, queue_kib: usize) -> Self {
        Self {
            width,
            keep_ms,
            lock_bytes: lock_kib * 1024,
            queue_bytes: queue_kib * 1024,
        }
    }

    /// Returns the start of the column that contains `at`.
    pub(super) fn start_of(self, at: Timestamp) -> i64 {
        column_start(at, self.width.cast_unsigned()).0
    }
}

impl Kind {
    /// Returns the time from which the columns of a width are complete.
    pub(super) fn reach(self, database: &Connection, width: i64) -> rusqlite::Result<i64> {
        let sql = "SELECT since FROM reach WHERE kind = ? AND width = ?";
        let mut select = database.prepare_cached(sql)?;
        let since = select.query_row(params![self.name(), width], |row| row.get(0));
        Ok(since.optional()?.unwrap_or(i64::MIN))
    }

    /// Notes that the columns of a width are missing or incomplete before `since`.
    pub(super) fn limit_reach(
        self,
        database: &Connection,
        width: i64,
        since: i64,
    ) -> rusqlite::Result<()> {
        let sql = "INSERT INTO reach (kind, width, since) VALUES (?, ?, ?)
                   ON CONFLICT DO UPDATE SET since = max(since, excluded.since)";
        (database.prepare_cached(sql)?).execute(params![self.name(), width, since])?;
        Ok(())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Locks => "locks",
            Self::Queues => "queues",
        }
    }
}

/// Returns the width of the narrowest columns in which the time `at` is still available to a query
/// at the time `now`.
pub(crate) fn narrowest_column(at: Timestamp, now: Timestamp) -> i64 {
    // A query rounds its start down to the start of a column, so it can reach a little beyond a
    // level's retention. Each level therefore gets a margin of one hour, or of its retention if
    // that is shorter.
    let is_kept = |level: &&Level| at.0 >= now.0 - level.keep_ms - HOUR_MS.min(level.keep_ms);
    LEVELS.iter().find(is_kept).map_or(HOUR_MS, |it| it.width)
}
