//! Detects slow writes from the latency totals of `mntr`. Without `mntr`, it uses the latency in
//! `srvr`, and whether the mirror's `sync` goes unanswered.

use std::collections::BTreeMap;
use std::time::Duration;

use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::ensemble::{EnsembleMark, EnsembleServer, MarkKind, ServerRole};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::load;
use zooscope_protocol::{FindingFact, Timestamp};

use super::round::{Round, Streak};
use crate::mirror::SessionState;
use crate::servers::{LatencyTotals, Statistics};

/// The duration from which a write counts as slow. It matches ZooKeeper's own
/// `fsync.warningthresholdms`.
const SLOW_MS: u64 = 1_000;
/// Three slow rounds are required, because a single pause, such as a garbage collection, can affect
/// two rounds.
const MIN_SLOW_ROUNDS: u32 = 3;
const MIN_FAST_ROUNDS: u32 = 2;
/// A slow period expires after this long without new evidence, because a server that gets no writes
/// cannot show that it is fast again.
const MAX_EVIDENCE_AGE: Duration = Duration::from_secs(20);
/// How long a network partition can look like slow writes. Writes stop in a partition too, but the
/// leader then steps down after `syncLimit` ticks, usually 10 s.
const MAX_PARTITION_TIME: Duration = Duration::from_secs(10);
const FORGET_AFTER: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct SlowWrites {
    /// The periods of slow fsyncs by server; `requests` has the periods of slow write requests.
    /// They are tracked separately, because the quorum does not wait for one slow disk, and a
    /// server with a fast disk still has to wait if two others are slow.
    disks: BTreeMap<String, SlowPeriod>,
    requests: BTreeMap<String, SlowPeriod>,
    /// The consecutive rounds in which the mirror was waiting for a response although the ensemble
    /// had a leader.
    waiting: Streak,
    /// The start of the finding. It stays fixed while the finding lasts, so that the same mark in
    /// the charts is extended.
    since: Option<Timestamp>,
}

#[derive(Debug)]
struct SlowPeriod {
    since: Timestamp,
    last_slow: ClockReading,
    slow_rounds: u32,
    /// The number of fast rounds since the last slow round.
    fast_rounds: u32,
    worst_ms: u64,
}

impl SlowWrites {
    pub(super) fn observe(
        &mut self,
        round: &Round,
        previous: Option<&Round>,
        servers: &[EnsembleServer],
    ) {
        let is_disconnected = matches!(round.session, SessionState::Failing { .. });
        let is_waiting = is_disconnected || round.unresponsive.is_some();
        self.waiting
            .advance(is_waiting && round.leader().is_some(), round.now);
        let outlasts_partition = self.waiting.start.is_some_and(|start| {
            round.now.instant.duration_since(start.instant) >= MAX_PARTITION_TIME
        });

        for (server, sample) in servers.iter().zip(&round.samples) {
            let earlier = previous.and_then(|previous| previous.statistics_of(&server.name));
            let (Some(earlier), Ok(later)) = (earlier, &sample.answer) else {
                continue;
            };

            // A follower that has lost its leader leaves the console's `sync` unanswered too. Other
            // findings report that case, so a server is only suspected of slow writes if it still
            // seems to be in the quorum.
            let is_in_quorum = server.role.is_serving()
                && round.leader().is_some()
                && server.lag_ms < Some(SLOW_MS)
                && (earlier.zxid != later.zxid || outlasts_partition);
            let has_leader = server.role == ServerRole::Standalone || is_in_quorum;
            let awaits_sync = round
                .unresponsive
                .as_ref()
                .is_some_and(|own| sample.has_address(own));
            // Creating a session is a write too, so a hanging disk prevents the console from
            // connecting.
            let awaits_session = is_disconnected && earlier.zxid == later.zxid;
            let is_awaited = has_leader && (awaits_sync || awaits_session);

            record(
                &mut self.disks,
                &server.name,
                server.fsync_us.map(|micros| micros / 1_000),
                round.now,
            );
            record(
                &mut self.requests,
                &server.name,
                write_ms(earlier, later, is_awaited),
                round.now,
            );
        }

        for periods in [&mut self.disks, &mut self.requests] {
            periods.retain(|name, period| {
                let age = round.now.instant.duration_since(period.last_slow.instant);
                age < FORGET_AFTER && servers.iter().any(|server| server.name == *name)
            });
        }

        let start = self
            .all_confirmed(round.now)
            .map(|period| period.since)
            .min();
        self.since = start.map(|start| self.since.unwrap_or(start));
    }

    /// Returns the fact about slow writes. If some servers have a slow disk, it names only those,
    /// because the other servers are just waiting for them.
    pub(super) fn fact(&self, now: ClockReading) -> Option<FindingFact> {
        let is_disk = confirmed(&self.disks, now).next().is_some();
        let slow = || confirmed(if is_disk { &self.disks } else { &self.requests }, now);

        Some(FindingFact::from(load::SlowWrites {
            servers: slow().map(|(name, _)| Verbatim::new(name)).collect(),
            since: self.since?,
            seconds: slow().map(|(_, period)| period.worst_ms / 1_000).max()?,
            is_disk,
        }))
    }

    pub(super) fn mark(&self, now: ClockReading) -> Option<EnsembleMark> {
        Some(EnsembleMark {
            kind: MarkKind::SlowWrites,
            since: self.since?,
            until: self
                .all_confirmed(now)
                .map(|period| period.last_slow.time)
                .max()?,
            server: None,
        })
    }

    fn all_confirmed(&self, now: ClockReading) -> impl Iterator<Item = &SlowPeriod> {
        let all = confirmed(&self.disks, now).chain(confirmed(&self.requests, now));
        all.map(|(_, period)| period)
    }
}

impl SlowPeriod {
    fn is_recent(&self, now: ClockReading) -> bool {
        now.instant.duration_since(self.last_slow.instant) < MAX_EVIDENCE_AGE
    }
}

fn confirmed(
    periods: &BTreeMap<String, SlowPeriod>,
    now: ClockReading,
) -> impl Iterator<Item = (&String, &SlowPeriod)> {
    periods
        .iter()
        .filter(move |(_, period)| period.slow_rounds >= MIN_SLOW_ROUNDS && period.is_recent(now))
}

/// Adds one round's duration to a server's slow period. `millis` is `None` if nothing was written
/// in the round. Such a round does not end a period, so that infrequent slow writes are detected
/// too.
fn record(
    periods: &mut BTreeMap<String, SlowPeriod>,
    server: &str,
    millis: Option<u64>,
    now: ClockReading,
) {
    let Some(millis) = millis else { return };
    let known = periods.remove(server);

    // A slow round extends a recent period, or else starts a new one, at the time when the slow
    // write began. The count of slow rounds carries over in both cases.
    let period = if millis >= SLOW_MS {
        let running = known.as_ref().filter(|known| known.is_recent(now));
        Some(SlowPeriod {
            since: running.map_or(
                Timestamp(now.time.0.saturating_sub_unsigned(millis)),
                |known| known.since,
            ),
            last_slow: now,
            worst_ms: running.map_or(millis, |known| known.worst_ms.max(millis)),
            slow_rounds: known.map_or(1, |known| known.slow_rounds.saturating_add(1)),
            fast_rounds: 0,
        })
    } else {
        known.map(|known| SlowPeriod {
            fast_rounds: known.fast_rounds + 1,
            ..known
        })
    };

    if let Some(period) = period.filter(|period| period.fast_rounds < MIN_FAST_ROUNDS) {
        periods.insert(server.to_owned(), period);
    }
}

/// Returns how long writes took between two answers of a server. Without `mntr`, the result is only
/// an estimate: either `SLOW_MS` or 0.
fn write_ms(earlier: &Statistics, later: &Statistics, is_awaited: bool) -> Option<u64> {
    if let Some(micros) = LatencyTotals::mean_us(earlier.write_latencies, later.write_latencies) {
        return Some(micros / 1_000);
    }

    // An unanswered `sync` suggests slow writes, because it waits for all earlier writes. The
    // server's own statistics must confirm this, to rule out a problem in the console's network.
    let has_written = earlier.zxid != later.zxid;
    let was_ever_slow = later.max_latency_ms >= Some(SLOW_MS);
    let has_backlog = earlier.outstanding > Some(0) && later.outstanding > Some(0);
    if is_awaited && has_backlog && (was_ever_slow || !has_written) {
        return Some(SLOW_MS);
    }

    let is_slow = later.write_latencies.is_none()
        && was_ever_slow
        && estimated_latency_ms(earlier, later) >= Some(SLOW_MS);

    // The estimate misses most slowdowns, so while `mntr` is paused, it must not overrule the
    // totals from before the pause.
    if !is_slow && later.is_paused && earlier.write_latencies.is_some() {
        return None;
    }
    has_written.then_some(if is_slow { SLOW_MS } else { 0 })
}

/// Estimates the mean latency of the requests between two answers, from the increase of the
/// server's lifetime mean. Returns `None` unless the increase exceeds the rounding of that mean,
/// which is whole milliseconds before ZooKeeper 3.6.
fn estimated_latency_ms(earlier: &Statistics, later: &Statistics) -> Option<u64> {
    let old_mean = earlier.lifetime_latency_us?;
    let new_mean = later.lifetime_latency_us?;
    let rounding = if old_mean % 1_000 == 0 && new_mean % 1_000 == 0 {
        1_000
    } else {
        1
    };
    let rise = new_mean.checked_sub(old_mean.saturating_add(rounding))?;

    let requests = later.received?.checked_sub(earlier.received?)?;
    // Only the new requests can have raised the mean over all requests. Their own mean therefore
    // exceeds the old mean by the rise, times all requests, divided by the new requests.
    let excess = rise.saturating_mul(later.received?).checked_div(requests)?;
    Some(old_mean.saturating_add(excess) / 1_000)
}
