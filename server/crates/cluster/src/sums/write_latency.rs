//! Estimates how long ZooKeeper took for a write in each column of a range, from the stored load of
//! its servers.
//!
//! A write takes at least as long as a sync of the log. It also takes as long as the mean request,
//! which shows a slow network too, but is diluted by reads. The larger of the two is a server's
//! time, and a write is done when a majority of the servers is.

use rusqlite::Connection;
use zooscope_model::sums::{Grid, column_start};
use zooscope_protocol::Timestamp;

use crate::database::load_columns::{FINE_MS, KEEP_ROUNDS_MS, ROUND_MS};

/// The number of stored columns that one read looks up. A longer range is sampled evenly.
const MAX_SAMPLES: usize = 1_000;

/// One server in one stored column.
#[derive(Debug, Clone, Copy)]
struct Server {
    has_answered: bool,
    /// `None` if the server has synced nothing, or has not answered `mntr`.
    write_us: Option<u64>,
}

/// Returns the mean time of a write in each column, in microseconds.
///
/// A stored column has the peak of its rounds. The last hour is therefore read from single rounds,
/// and earlier times from columns of ten seconds. Times before those have no value, because the
/// peak of five minutes would turn one stall into a slow ZooKeeper.
pub(super) fn read(
    database: &Connection,
    grid: Grid,
    now: Timestamp,
) -> rusqlite::Result<Vec<Option<u64>>> {
    let rounds = grid.column_ms.div_ceil(ROUND_MS.cast_unsigned());
    let samples = rounds.min((MAX_SAMPLES / grid.count.max(1)) as u64).max(1);
    let step_ms = grid.column_ms / samples;

    let mut means = Vec::with_capacity(grid.count);
    for column in 0..grid.count {
        let (mut total_us, mut count) = (0_u64, 0);
        for sample in 0..samples {
            let offset_ms = sample * step_ms + step_ms / 2;
            let at = Timestamp(grid.start_of(column).0.saturating_add_unsigned(offset_ms));

            if let Some(micros) = quorum_us(&servers_at(database, at, now)?) {
                total_us = total_us.saturating_add(micros);
                count += 1;
            }
        }
        means.push(total_us.checked_div(count));
    }
    Ok(means)
}

fn servers_at(
    database: &Connection,
    at: Timestamp,
    now: Timestamp,
) -> rusqlite::Result<Vec<Server>> {
    let has_rounds = at.millis_until(now) < KEEP_ROUNDS_MS.cast_unsigned();
    let width = if has_rounds { ROUND_MS } else { FINE_MS };
    let start = column_start(at, width.cast_unsigned());

    // In SQLite, `max` is `NULL` if one of its arguments is.
    let sql = "SELECT lifetime_latency_us IS NOT NULL, max(fsync_us, coalesce(latency_us, 0)) FROM load WHERE width = ? AND start = ?";
    let mut select = database.prepare_cached(sql)?;
    let servers = select.query_map([width, start.0], |row| {
        Ok(Server {
            has_answered: row.get(0)?,
            write_us: row.get::<_, Option<i64>>(1)?.map(i64::cast_unsigned),
        })
    })?;
    servers.collect()
}

/// Returns the time of the slowest server that a majority needs, or `None` unless a majority was
/// measured. A server that runs without a measurement counts as fast, so that one slow follower is
/// not mistaken for a slow quorum. The table has no roles, so observers count as voters.
fn quorum_us(servers: &[Server]) -> Option<u64> {
    let majority = servers.len() / 2 + 1;
    if servers.iter().filter_map(|it| it.write_us).count() < majority {
        return None;
    }

    let running = servers.iter();
    let running = running.filter_map(|it| it.write_us.or(it.has_answered.then_some(0)));
    let mut times = Vec::from_iter(running);
    times.sort_unstable();
    times.get(majority - 1).copied()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zooscope_model::ClusterState;
    use zooscope_protocol::access::redact::Unrestricted;
    use zooscope_protocol::cluster::ensemble::{Ensemble, EnsembleServer};

    use super::*;
    use crate::database::SummaryDatabase;
    use crate::summary::servers::save;
    use crate::sums::levels::{HOUR_MS, MINUTE_MS};
    use crate::sums::query::{RangeQuery, Scope};
    use crate::sums::reading::read_range;

    const START: i64 = 500_000 * HOUR_MS;

    fn server(fsync_us: Option<u64>, latency_us: u64) -> EnsembleServer {
        EnsembleServer {
            fsync_us,
            latency_us: Some(latency_us),
            lifetime_latency_us: Some(500),
            ..EnsembleServer::default()
        }
    }

    /// Saves a round every two seconds from `START`, and returns the last `minutes` minutes up to
    /// `now`, which is relative to `START` too.
    fn latencies(rounds: Vec<Vec<EnsembleServer>>, now: i64, minutes: i64) -> Vec<Option<u64>> {
        let states = Vec::from_iter(rounds.into_iter().zip(0..).map(|(mut servers, round)| {
            for (id, server) in servers.iter_mut().enumerate() {
                server.name = format!("server.{id}");
            }
            Arc::new(Ensemble {
                at: Some(Timestamp(START + round * ROUND_MS)),
                servers,
                ..Ensemble::default()
            })
        }));

        let folder = tempfile::tempdir().unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        let now = Timestamp(START + now);
        assert!(database.write(|transaction| save(transaction, &states, now)));

        let query = RangeQuery {
            from: Timestamp(now.0 - minutes * MINUTE_MS),
            to: now,
            now,
            scope: Scope::Locks,
            reader: &Unrestricted,
            present: &ClusterState::default(),
        };
        let range = database.read(|it| read_range(it, &query)).unwrap();
        assert_eq!(range.write_latency_us.len(), range.grid.count);
        range.write_latency_us
    }

    #[test]
    fn write_waits_for_a_majority_of_the_servers() {
        let (fast, slow) = (server(Some(1_000), 400), server(Some(200_000), 90_000));
        let (distant, idle) = (server(Some(1_000), 50_000), server(None, 400));
        let down = EnsembleServer::default();

        for (servers, expected) in [
            (vec![&fast], Some(1_000)),
            (vec![&slow], Some(200_000)),
            (vec![&idle], None),
            (vec![&slow, &fast, &fast], Some(1_000)),
            (vec![&slow, &fast, &slow], Some(200_000)),
            (vec![&slow, &fast, &down], Some(200_000)),
            (vec![&slow, &fast, &idle], Some(1_000)),
            (vec![&slow, &idle, &idle], None),
            (vec![&distant, &fast, &distant], Some(50_000)),
        ] {
            let round = Vec::from_iter(servers.into_iter().cloned());
            let found = latencies(vec![round.clone()], MINUTE_MS, 1);
            assert_eq!(found[..3], [expected, expected, None], "{round:?}");
        }
    }

    #[test]
    fn columns_of_any_width_show_when_writes_became_slow() {
        // The syncs are fast for a minute, and then slow for a minute.
        let rounds = || {
            let fsyncs = (0..60).map(|round| if round < 30 { 0 } else { 200_000 });
            Vec::from_iter(fsyncs.map(|micros| vec![server(Some(micros), 0)]))
        };
        let (fast, slow) = (Some(0), Some(200_000));

        let seconds = latencies(rounds(), 3 * MINUTE_MS, 3);
        assert_eq!(seconds, [[fast; 60], [slow; 60], [None; 60]].concat());

        let quarters = latencies(rounds(), HOUR_MS, 60);
        assert_eq!(quarters[..12], [[fast; 4], [slow; 4], [None; 4]].concat());

        let minutes = latencies(rounds(), 3 * HOUR_MS, 3 * 60);
        assert_eq!(minutes[..3], [fast, slow, None]);

        let old = latencies(rounds(), 72 * HOUR_MS, 72 * 60);
        assert_eq!(old, [None; 72]);
    }

    #[test]
    fn one_stall_is_averaged_with_the_other_rounds() {
        let mut rounds = vec![vec![server(Some(0), 0)]; 30];
        rounds[1] = vec![server(Some(300_000), 0)];

        let columns = latencies(rounds, 10 * MINUTE_MS, 10);
        assert_eq!(columns[..2], [Some(100_000), Some(0)]);
    }
}
