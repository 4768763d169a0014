//! Deletes the columns of queues that have expired, or that exceed the budget of all queues.

use rusqlite::Connection;
use zooscope_protocol::Timestamp;

use crate::database::KEEP_MS;
use crate::sums::levels::{HOUR_MS, Kind, LEVELS};

/// The rest of 200 MiB is left for the names of queues and consumers, and for free pages.
const MAX_BYTES: u64 = 190 * 1024 * 1024;

#[derive(Debug, Clone, Copy)]
pub(in crate::sums) struct QueueBudget {
    /// How long the widest columns are kept while there is room.
    pub(in crate::sums) keep_ms: i64,
    pub(in crate::sums) max_bytes: u64,
}

impl QueueBudget {
    /// The charts of queues reach as far back as the recording, if that is longer than usual.
    pub(in crate::sums) fn new(keep_days: u32) -> Self {
        Self {
            keep_ms: KEEP_MS.max(i64::from(keep_days) * 24 * HOUR_MS),
            max_bytes: MAX_BYTES,
        }
    }

    /// Deletes the expired columns, and then the oldest of whichever width takes the most space,
    /// until the rest fits. The hours of the last 14 days always stay. Returns the remaining size.
    pub(in crate::sums) fn enforce(
        self,
        database: &Connection,
        now: Timestamp,
    ) -> rusqlite::Result<u64> {
        for level in LEVELS {
            let keep_ms = match level.keep_ms {
                KEEP_MS => self.keep_ms,
                keep_ms => keep_ms,
            };
            // One extra column is kept, because a range begins with the whole column that contains
            // its start.
            delete_before(
                database,
                level.width,
                level.start_of(Timestamp(now.0 - keep_ms)) - level.width,
            )?;
        }

        let largest = "SELECT width, min(start) FROM queue_column GROUP BY width
                       HAVING width != ?1 OR count(*) > ?2 ORDER BY sum(bytes) DESC LIMIT 1";
        loop {
            let bytes = stored_bytes(database)?;
            if bytes <= self.max_bytes {
                return Ok(bytes);
            }

            let mut select = database.prepare_cached(largest)?;
            let mut rows = select.query([HOUR_MS, KEEP_MS / HOUR_MS + 2])?;
            let Some(row) = rows.next()? else {
                return Ok(bytes);
            };
            let (width, oldest): (i64, i64) = (row.get(0)?, row.get(1)?);
            drop(rows);
            delete_before(database, width, oldest + width)?;
        }
    }
}

pub(in crate::sums) fn stored_bytes(database: &Connection) -> rusqlite::Result<u64> {
    let sql = "SELECT coalesce(sum(bytes), 0) FROM queue_column INDEXED BY queue_column_size";
    let bytes: i64 = (database.prepare_cached(sql)?).query_row([], |row| row.get(0))?;
    Ok(bytes.cast_unsigned())
}

fn delete_before(database: &Connection, width: i64, start: i64) -> rusqlite::Result<()> {
    let sql = "DELETE FROM queue_column WHERE width = ? AND start < ?";
    if (database.prepare_cached(sql)?).execute([width, start])? == 0 {
        return Ok(());
    }

    if width == HOUR_MS {
        // A narrower column may still have the id of such a queue, so the newest row stays. SQLite
        // would otherwise use the id again.
        let sql = "DELETE FROM queue WHERE used_at < ? AND id < (SELECT max(id) FROM queue)";
        database.execute(sql, [start])?;
    }
    Kind::Queues.limit_reach(database, width, start)
}
