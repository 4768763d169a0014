//! Saves the roles and findings of the servers whenever they change.

use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, Transaction, params};
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::ensemble::{ConsoleLoad, Ensemble};

use super::load::{self, move_figures};
use crate::database::KEEP_MS;

/// How long a saved state remains valid if no further round follows.
const MAX_AGE_MS: i64 = 10_000;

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

    let sql = "DELETE FROM ensemble WHERE since < ?1 AND until < ?1";
    transaction.execute(sql, [retention_time.0.saturating_sub(KEEP_MS)])?;
    load::delete_expired(transaction, retention_time)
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

    for series in load::moment(connection, state.at.unwrap_or(at))?.series {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::SummaryDatabase;
    use crate::database::load_columns::{COARSE_MS, KEEP_FINE_MS};
    use crate::summary::load::history;
    use zooscope_protocol::cluster::ensemble::EnsembleServer;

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
