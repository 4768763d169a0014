//! Reads the sums of a time range, in the narrowest columns that fit it. The stored sums are not
//! redacted, so hidden paths and masked names are removed while reading, by the rules that the
//! reader has now.

use rusqlite::Connection;
use zooscope_model::sums::{Grid, SumsRange};
use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::RecordingGap;

use super::clients::ClientLabels;
use super::levels::{HOUR_MS, Kind, LEVELS, Level};
use super::query::RangeQuery;
use super::{MAX_RANGE_MS, locks, queues, write_latency};
use crate::database::KEEP_MS;

/// A longer range gets wider columns, up to an hour. With this many, a range of one hour still has
/// columns of 15 seconds.
const MAX_COLUMNS: i64 = 240;

pub(super) fn read_range(
    database: &Connection,
    query: &RangeQuery<'_>,
) -> rusqlite::Result<SumsRange> {
    let grid = choose_grid(database, query)?;
    let mut range = SumsRange {
        grid,
        until: grid.end().min(query.now),
        read_at: query.now,
        begins_late: grid.from > query.from,
        gaps: Vec::from_iter(lost_period(database, query.from.min(grid.from))?),
        ..SumsRange::default()
    };

    let mut clients = ClientLabels::default();
    match query.scope.kind() {
        Kind::Locks => {
            locks::read(database, query, &mut clients, &mut range)?;
            range.write_latency_us = write_latency::read(database, grid, query.now)?;
        }
        Kind::Queues => queues::read(database, query, &mut clients, &mut range)?,
    }
    range.hosts = clients.hosts();
    range.name_sources = clients.sources;
    Ok(range)
}

fn choose_grid(database: &Connection, query: &RangeQuery<'_>) -> rusqlite::Result<Grid> {
    let kind = query.scope.kind();
    let now = query.now.0;
    let first_column = |kind: Kind, width: i64, since: i64| {
        let sql = match kind {
            Kind::Locks => "SELECT min(start) FROM coverage WHERE width = ? AND start >= ?",
            Kind::Queues => "SELECT min(start) FROM queue_column WHERE width = ? AND start >= ?",
        };
        let mut select = database.prepare_cached(sql)?;
        select.query_row([width, since], |row| row.get::<_, Option<i64>>(0))
    };
    // The columns of locks expire without a note in the table `reach`.
    let reaches = |level: &Level, from: i64| -> rusqlite::Result<bool> {
        let is_kept = kind == Kind::Queues || from >= now - level.keep_ms;
        Ok(is_kept && level.start_of(Timestamp(from)) >= kind.reach(database, level.width)?)
    };

    // A range reaches back for the usual time, or as far as there are sums.
    let to = query.to.0.min(now).max(0);
    let first = first_column(kind, HOUR_MS, to - MAX_RANGE_MS)?;
    let oldest = first.unwrap_or(now).min(now - KEEP_MS);
    let mut from = query.from.0.max(oldest).min(to);

    if query.scope.is_since_recorded() {
        // Each narrower level refines the start, provided that it reaches back that far.
        for level in LEVELS.iter().rev() {
            let since = level.start_of(Timestamp(from));
            let mut first = first_column(Kind::Locks, level.width, since)?;
            if kind == Kind::Queues {
                // The columns of queues alone would reveal when a hidden queue first appeared.
                let of_queues = first_column(kind, level.width, since)?;
                first = first.into_iter().chain(of_queues).min();
            }

            if reaches(level, from)? {
                from = first.filter(|it| *it < to).map_or(from, |it| it.max(from));
            }
        }
    }

    let mut width = HOUR_MS;
    for level in LEVELS
        .iter()
        .filter(|it| (to - from) / it.width <= MAX_COLUMNS)
    {
        if reaches(level, from)? {
            width = level.width;
            break;
        }
    }
    let range = (Timestamp(from), Timestamp(to));
    Ok(Grid::enclosing(range, width.cast_unsigned()))
}

/// Returns the period after `from` whose sums were lost because their file was damaged.
fn lost_period(database: &Connection, from: Timestamp) -> rusqlite::Result<Option<RecordingGap>> {
    let until: Option<i64> =
        database.query_row("SELECT max(at) FROM damage", [], |row| row.get(0))?;
    let until = until.map(Timestamp).filter(|until| *until > from);

    Ok(until.is_some().then_some(RecordingGap {
        since: from,
        until,
        cause: GapCause::ContentionMapDamaged.into(),
    }))
}
