//! Saves the metrics of the servers in time columns, and reads them for charts.

use std::collections::BTreeMap;

use rusqlite::types::Value;
use rusqlite::{Connection, Transaction, params_from_iter};
use zooscope_model::sums::{Grid, column_start};
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::ensemble::{EnsembleServer, LoadHistory, LoadSeries, Metric};

use crate::database::KEEP_MS;
use crate::database::load_columns::{COARSE_MS, FINE_MS, KEEP_FINE_MS, KEEP_ROUNDS_MS, ROUND_MS};

/// The widths of the columns, and how long they are kept.
const COLUMNS: [(i64, i64); 3] = [
    (ROUND_MS, KEEP_ROUNDS_MS),
    (FINE_MS, KEEP_FINE_MS),
    (COARSE_MS, KEEP_MS),
];
/// With this many columns, an hour has columns of ten seconds.
const MAX_COLUMNS: u64 = 362;

pub(super) fn delete_expired(
    transaction: &Transaction<'_>,
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    for (width, keep_ms) in COLUMNS {
        let oldest = retention_time.0.saturating_sub(keep_ms);
        transaction.execute(
            "DELETE FROM load WHERE width = ? AND start < ?",
            [width, oldest],
        )?;
    }
    Ok(())
}

fn for_each_metric(sql: impl Fn(Metric) -> String) -> String {
    Metric::ALL.map(sql).join(", ")
}

/// Moves a server's metrics into the table `load`, so that only the fields that rarely change
/// remain in `server`.
pub(super) fn move_figures(
    transaction: &Transaction<'_>,
    server: &mut EnsembleServer,
    at: Timestamp,
) -> rusqlite::Result<()> {
    server.serving_ms = None;
    server.open_files = None;
    let figures = Metric::ALL.map(|metric| i64::try_from(metric.field(server).take()?).ok());

    let sql = format!(
        "INSERT INTO load (width, start, server, {}) VALUES (?, ?, ?, {}) ON CONFLICT DO UPDATE SET {}",
        for_each_metric(|name| name.to_string()),
        for_each_metric(|_| "?".to_owned()),
        for_each_metric(|name| format!(
            "{name} = coalesce(max({name}, excluded.{name}), {name}, excluded.{name})"
        )),
    );
    let mut insert = transaction.prepare_cached(&sql)?;

    for (width, _) in COLUMNS {
        let key = [
            Value::from(width),
            column_start(at, width.cast_unsigned()).0.into(),
            server.name.clone().into(),
        ];
        insert.execute(params_from_iter(
            key.into_iter().chain(figures.map(Value::from)),
        ))?;
    }
    Ok(())
}

/// Returns the metrics of the servers in a time range, without the marks for elections and outages.
pub(super) fn history(
    connection: &Connection,
    from: Timestamp,
    to: Timestamp,
) -> rusqlite::Result<LoadHistory> {
    let narrowest = Grid::fitting((from, to), ROUND_MS.unsigned_abs(), MAX_COLUMNS);
    let width = stored_width(connection, narrowest.column_ms, from)?;
    let grid = Grid::fitting((from, to), width.unsigned_abs(), MAX_COLUMNS);

    let mut history = read_columns(connection, grid, width)?;
    if history.column_ms == ROUND_MS.unsigned_abs() {
        fill_late_rounds(&mut history);
    }
    Ok(history)
}

/// Returns the metrics of the servers around one moment, as a history with one column.
pub(super) fn moment(connection: &Connection, at: Timestamp) -> rusqlite::Result<LoadHistory> {
    let width = stored_width(connection, FINE_MS.unsigned_abs(), at)?;
    let grid = Grid::enclosing((at, Timestamp(at.0 + 1)), width.unsigned_abs());
    read_columns(connection, grid, width)
}

/// Chooses the stored width that suits columns of `column_ms`, and still reaches back to `from`.
fn stored_width(connection: &Connection, column_ms: u64, from: Timestamp) -> rusqlite::Result<i64> {
    for (width, too_wide_ms) in [(ROUND_MS, FINE_MS), (FINE_MS, COARSE_MS)] {
        if column_ms < too_wide_ms.unsigned_abs() && has_columns(connection, width, from.0)? {
            return Ok(width);
        }
    }
    Ok(COARSE_MS)
}

/// Fills short holes in a chart that has one column for each round of sampling. A slow round leaves
/// columns empty. Up to two of them get the values of the previous round, which were still the
/// newest at that time.
fn fill_late_rounds(history: &mut LoadHistory) {
    const MAX_FILLED: usize = 2;

    let has_round = history.is_recorded.clone();
    for column in (0..has_round.len()).filter(|column| !has_round[*column]) {
        let mut earlier = column.saturating_sub(MAX_FILLED)..column;
        let Some(previous) = earlier.rfind(|earlier| has_round[*earlier]) else {
            continue;
        };

        history.is_recorded[column] = true;
        for series in &mut history.series {
            series.values[column] = series.values[previous];
        }
    }
}

/// Reads the highest value of each metric in each column of a grid, from the stored columns of
/// `width`.
fn read_columns(connection: &Connection, grid: Grid, width: i64) -> rusqlite::Result<LoadHistory> {
    let Grid {
        from,
        column_ms,
        count,
    } = grid;

    let sql = format!(
        "SELECT (start - ?1) / ?3 AS place, server, {} FROM load WHERE width = ?4 AND start >= ?1 AND start < ?2 GROUP BY place, server",
        for_each_metric(|name| format!("max({name})"))
    );
    let mut select = connection.prepare(&sql)?;
    let mut rows = select.query([from.0, grid.end().0, column_ms.cast_signed(), width])?;

    let mut is_recorded = vec![false; count];
    let mut series = BTreeMap::new();
    while let Some(row) = rows.next()? {
        let column = usize::from(row.get::<_, u16>(0)?);
        let server: String = row.get(1)?;
        let Some(is_recorded) = is_recorded.get_mut(column) else {
            continue;
        };
        *is_recorded = true;

        for (index, metric) in (2..).zip(Metric::ALL) {
            if let Some(value) = row.get::<usize, Option<f64>>(index)? {
                let values = series
                    .entry((server.clone(), metric))
                    .or_insert_with(|| vec![None; count]);
                values[column] = Some(value);
            }
        }
    }

    let series = series
        .into_iter()
        .map(|((server, metric), values)| LoadSeries {
            server,
            metric,
            values,
        });
    Ok(LoadHistory {
        from,
        column_ms,
        is_recorded,
        series: series.collect(),
        marks: Vec::new(),
    })
}

/// Returns whether all columns of this width since `from` are still stored.
fn has_columns(connection: &Connection, width: i64, from: i64) -> rusqlite::Result<bool> {
    let oldest = |width: i64| {
        connection.query_row(
            "SELECT min(start) FROM load WHERE width = ?",
            [width],
            |row| row.get::<_, Option<i64>>(0),
        )
    };

    Ok(match (oldest(width)?, oldest(COARSE_MS)?) {
        // If the oldest column of this width lies within the oldest coarse column, the history
        // itself begins there, and the coarse columns reach no further back.
        (Some(fine), Some(coarse)) => {
            fine <= from || column_start(Timestamp(fine), COARSE_MS.unsigned_abs()).0 == coarse
        }
        (_, coarse) => coarse.is_none(),
    })
}
