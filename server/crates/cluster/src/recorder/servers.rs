//! Saves the history of the servers in the summary database. Roles and findings are saved whenever
//! they change, and metrics are saved in time columns.

use std::collections::BTreeMap;
use std::sync::Arc;

use rusqlite::types::Value;
use rusqlite::{Connection, OptionalExtension as _, Transaction, params, params_from_iter};
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::ensemble::{
    ConsoleLoad, Ensemble, EnsembleServer, LoadHistory, LoadSeries, Metric,
};

use super::summary_database::KEEP_MS;

/// The interval at which the servers are sampled.
const ROUND_MS: i64 = 2_000;
const KEEP_ROUNDS_MS: i64 = 60 * 60 * 1_000;
const FINE_MS: i64 = 10_000;
const KEEP_FINE_MS: i64 = 2 * 24 * 60 * 60 * 1_000;
const COARSE_MS: i64 = 5 * 60 * 1_000;
/// The widths of the columns, and how long they are kept.
const COLUMNS: [(i64, i64); 3] = [
    (ROUND_MS, KEEP_ROUNDS_MS),
    (FINE_MS, KEEP_FINE_MS),
    (COARSE_MS, KEEP_MS),
];
const MAX_COLUMNS: u64 = 360;
/// How long a saved state remains valid if no further round follows.
const MAX_AGE_MS: i64 = 10_000;
/// The latest time that a query may use. Later times could overflow.
const MAX_TIME: i64 = i64::MAX / 4;

/// Saves the states of the ensemble, and deletes everything that has expired at `retention_time`.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    states: &[Arc<Ensemble>],
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    for state in states {
        let mut state = Ensemble::clone(state);
        let Some(at) = state.at.take() else { continue };

        state.console = ConsoleLoad::default();
        for server in &mut state.servers {
            move_figures(transaction, server, at)?;
        }
        save_state(transaction, &state, at)?;
    }

    let oldest = |keep_ms| retention_time.0.saturating_sub(keep_ms);
    transaction.execute(
        "DELETE FROM ensemble WHERE since < ?1 AND until < ?1",
        [oldest(KEEP_MS)],
    )?;
    for (width, keep_ms) in COLUMNS {
        transaction.execute(
            "DELETE FROM load WHERE width = ? AND start < ?",
            [width, oldest(keep_ms)],
        )?;
    }
    Ok(())
}

fn for_each_metric(sql: impl Fn(Metric) -> String) -> String {
    Metric::ALL.map(sql).join(", ")
}

/// Moves a server's metrics into the table `load`, so that only the fields that rarely change
/// remain in `server`.
fn move_figures(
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
            column_start(at.0, width).into(),
            server.name.clone().into(),
        ];
        insert.execute(params_from_iter(
            key.into_iter().chain(figures.map(Value::from)),
        ))?;
    }
    Ok(())
}

/// Saves the state of the ensemble at the time `at`. If the previous row has the same state and is
/// recent, only the end of that row is extended.
fn save_state(
    transaction: &Transaction<'_>,
    state: &Ensemble,
    at: Timestamp,
) -> rusqlite::Result<()> {
    // Serialising this type cannot fail.
    let state = serde_json::to_string(state).unwrap_or_default();

    let extend = "UPDATE ensemble SET until = ?1
        WHERE since = (SELECT max(since) FROM ensemble WHERE since <= ?1) AND state = ?2 AND until >= ?1 - ?3";
    if transaction.execute(extend, params![at.0, state, MAX_AGE_MS])? == 0 {
        let insert = "INSERT OR REPLACE INTO ensemble (since, until, state) VALUES (?1, ?1, ?2)";
        transaction.execute(insert, params![at.0, state])?;
    }
    Ok(())
}

fn column_start(at: i64, width: i64) -> i64 {
    at - at.rem_euclid(width)
}

/// Returns the last saved state up to a time, without its metrics. The field `at` of the result is
/// when that state was last seen.
pub(crate) fn last_state(
    connection: &Connection,
    at: Timestamp,
) -> rusqlite::Result<Option<Ensemble>> {
    let sql = "SELECT until, state FROM ensemble WHERE since <= ? ORDER BY since DESC LIMIT 1";
    let row = connection.query_row(sql, [at.0], |row| {
        Ok((Timestamp(row.get(0)?), row.get::<_, String>(1)?))
    });

    Ok(row.optional()?.and_then(|(until, state)| {
        Some(Ensemble {
            at: Some(until.min(at)),
            ..serde_json::from_str(&state).ok()?
        })
    }))
}

/// Returns the state of the ensemble at a past time, or `None` if the console was not running then.
pub(crate) fn state_at(
    connection: &Connection,
    at: Timestamp,
) -> rusqlite::Result<Option<Ensemble>> {
    let oldest = Timestamp(at.0.saturating_sub(MAX_AGE_MS));
    let Some(mut state) = last_state(connection, at)?.filter(|state| state.at >= Some(oldest))
    else {
        return Ok(None);
    };

    let seen = state.at.unwrap_or(at);
    let moment = (seen.0, seen.0 + 1);
    for series in read_columns(connection, moment, FINE_MS.unsigned_abs())?.series {
        let mut answering = state
            .servers
            .iter_mut()
            .filter(|server| server.version.is_some());
        if let Some(server) = answering.find(|server| server.name == series.server) {
            let value = series.values.first().copied().flatten();
            *series.metric.field(server) = value.map(|value| value as u64);
        }
    }
    Ok(Some(state))
}

/// Returns the metrics of the servers in a time range, without the marks for elections and outages.
pub(crate) fn history(
    connection: &Connection,
    from: Timestamp,
    to: Timestamp,
) -> rusqlite::Result<LoadHistory> {
    let from = from.0.clamp(0, MAX_TIME);
    let to = to.0.clamp(from, MAX_TIME);
    let min_column_ms = to.abs_diff(from).div_ceil(MAX_COLUMNS).max(1);

    let mut history = read_columns(connection, (from, to), min_column_ms)?;
    if history.column_ms == ROUND_MS.unsigned_abs() {
        fill_late_rounds(&mut history);
    }
    Ok(history)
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

/// Reads the highest value of each metric in columns that are at least `min_column_ms` wide. It
/// chooses one of the three stored widths that suits this size and still reaches back to `from`,
/// and merges its columns as needed.
fn read_columns(
    connection: &Connection,
    (from, to): (i64, i64),
    min_column_ms: u64,
) -> rusqlite::Result<LoadHistory> {
    let width =
        if min_column_ms <= ROUND_MS.unsigned_abs() && has_columns(connection, ROUND_MS, from)? {
            ROUND_MS
        } else if min_column_ms < COARSE_MS.unsigned_abs() / 2
            && has_columns(connection, FINE_MS, from)?
        {
            FINE_MS
        } else {
            COARSE_MS
        };
    let column_ms = min_column_ms.next_multiple_of(width.unsigned_abs());
    let from = column_start(from, column_ms.cast_signed());
    let count = to.abs_diff(from).div_ceil(column_ms) as usize;

    let sql = format!(
        "SELECT (start - ?1) / ?3 AS place, server, {} FROM load WHERE width = ?4 AND start >= ?1 AND start < ?2 GROUP BY place, server",
        for_each_metric(|name| format!("max({name})"))
    );
    let mut select = connection.prepare(&sql)?;
    let mut rows = select.query([from, to, column_ms.cast_signed(), width])?;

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
        from: Timestamp(from),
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
        (Some(fine), Some(coarse)) => fine <= from || column_start(fine, COARSE_MS) == coarse,
        (_, coarse) => coarse.is_none(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorder::summary_database::SummaryDatabase;

    fn state(at: i64, connections: u64) -> Arc<Ensemble> {
        let server = EnsembleServer {
            version: Some("3.9.6".to_owned()),
            connections: Some(connections),
            ..EnsembleServer::default()
        };
        Arc::new(Ensemble {
            at: Some(Timestamp(at)),
            servers: vec![server],
            ..Ensemble::default()
        })
    }

    #[test]
    fn peaks_and_gaps_remain_until_they_expire() {
        let folder = tempfile::tempdir().unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        let add = |states: &[Arc<Ensemble>], now| {
            assert!(database.write(|transaction| save(transaction, states, Timestamp(now))));
        };
        let read = |from, to| {
            database
                .read(|connection| history(connection, Timestamp(from), Timestamp(to)))
                .unwrap()
        };
        let connections = |at| {
            database
                .read(|connection| state_at(connection, Timestamp(at)))
                .unwrap()?
                .servers[0]
                .connections
        };

        add(&[state(1_000, 9), state(3_000, 2), state(31_000, 4)], 0);
        let hour = read(0, 3_600_000);
        assert_eq!(
            hour.series[0].values[..4],
            [Some(9.0), None, None, Some(4.0)]
        );
        assert_eq!(hour.is_recorded[..4], [true, false, false, true]);

        let rounds = read(0, 10_000);
        assert_eq!(
            rounds.series[0].values,
            [Some(9.0), Some(2.0), Some(2.0), Some(2.0), None]
        );
        assert_eq!(rounds.is_recorded, [true, true, true, true, false]);
        assert_eq!(
            [0, 2_000, 20_000, 32_000].map(connections),
            [None, Some(9), None, Some(4)]
        );
        assert_eq!(read(i64::MIN, i64::MAX).series[0].values[0], Some(9.0));

        add(&[state(2 * KEEP_FINE_MS, 1)], 2 * KEEP_FINE_MS);
        assert_eq!(read(0, 40_000).series[0].values, [Some(9.0)]);

        add(&[], KEEP_MS + COARSE_MS);
        assert_eq!(read(0, 40_000).series, []);
        assert_eq!(connections(2_000), None);
    }
}
