//! Derives the state of the servers, findings, and marks for the charts from successive rounds of
//! answers. This module reads no clock and does no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use zooscope_host::clock::ClockReading;
use zooscope_protocol::cluster::ensemble::{
    BlindSpot, CheckGap, ConsoleLoad, Ensemble, EnsembleHealth, EnsembleMark, EnsembleServer,
    MarkKind, ServerCount, ServerRole,
};
use zooscope_protocol::cluster::notice::WHITELIST;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::ensemble::{
    DigestMismatch, FollowerLags, MixedVersions, OutdatedConnectString, QuorumAtRisk,
    ServerUnavailable,
};
use zooscope_protocol::finding::load::RequestsPileUp;
use zooscope_protocol::{Finding, FindingCode, FindingFact, FindingScope, Severity, Timestamp};

use super::census::{Census, narrow};
use super::checks::{checks, has_loss};
use super::counters::ServerCounters;
use super::disk::DiskWatch;
use super::divergence::{DigestCounter, Divergence};
use super::expiry::SessionExpiry;
use super::lag::{LeaderProgress, epoch};
use super::liveness::Liveness;
use super::outage::Outage;
use super::pauses::KeptFindings;
use super::roles::{HiddenLeader, mark_removed};
use super::round::{Round, Streak};
use super::slow_writes::SlowWrites;
use super::split::Split;
use super::zxid::ZxidCounter;
use crate::servers::{Failure, LatencyTotals, Sample, Statistics};

const MAX_LAG_MS: u64 = 3_000;
const MAX_OUTSTANDING: u64 = 100;
/// A risk to the quorum becomes critical when it lasts longer than this. The texts of
/// [`QuorumAtRisk`] mention this duration.
const MAX_RESTART_TIME: Duration = Duration::from_secs(5 * 60);
/// The upper limit of a voter's `risk_time`. However long a voter was down, its outage is forgotten
/// once it has served for this long.
const MAX_RISK_TIME: Duration = Duration::from_secs(6 * 60);
/// The time within which the leader drops a lost follower (`syncLimit` ticks, usually 10 s). If the
/// leader still counts the follower after this time, only the console has lost contact with it.
const LEADER_NOTICES_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Evaluation {
    previous: Option<Round>,
    servers: BTreeMap<String, ServerHistory>,
    progress: LeaderProgress,
    epoch: Option<i64>,
    outage: Outage,
    liveness: Liveness,
    hidden_leader: HiddenLeader,
    at_risk: Streak,
    outdated: Streak,
    split: Split,
    divergence: Divergence,
    slow_writes: SlowWrites,
    expiry: SessionExpiry,
    zxid: ZxidCounter,
    disks: DiskWatch,
    kept: KeptFindings,
}

#[derive(Debug, Default)]
struct ServerHistory {
    /// The server's last known version. It is kept while the server is down, so that the restarts
    /// of a rolling upgrade do not end the finding about mixed versions.
    version: Option<String>,
    out: Streak,
    /// The time for which this server's absence has put the quorum at risk, minus the time that it
    /// has served since. A brief return therefore does not reset it.
    risk_time: Duration,
    serving: Streak,
    piling_up: Streak,
    lagging_since: Option<Timestamp>,
    counters: ServerCounters,
    digests: DigestCounter,
    leadership: Option<Leadership>,
}

/// The record that a server was the leader. It is kept while that server is down.
#[derive(Debug)]
struct Leadership {
    last_seen: Instant,
    /// How long the ensemble had no leader. It is set once another server leads.
    leaderless_ms: Option<u64>,
}

impl ServerHistory {
    fn observe_leadership(&mut self, role: ServerRole, round: &Round) {
        let leader = round.leader();

        if role == ServerRole::Leader {
            self.leadership = Some(Leadership {
                last_seen: round.now.instant,
                leaderless_ms: None,
            });
        } else if role == ServerRole::Follower || leader.is_some() && !role.is_out() {
            self.leadership = None;
        } else if let Some((leadership, (_, successor))) = self.leadership.as_mut().zip(leader) {
            let gap = successor.at.duration_since(leadership.last_seen);
            let seconds = gap.as_secs_f64().ceil() as u64;
            leadership.leaderless_ms.get_or_insert(seconds * 1_000);
        }
    }
}

impl Evaluation {
    pub(super) fn new(disks: DiskWatch, outage: Outage, liveness: Liveness) -> Self {
        Self {
            outage,
            liveness,
            disks,
            ..Self::default()
        }
    }

    /// Resumes the findings from before the console's restart that can only be ruled out by new
    /// writes or new comparisons.
    pub(super) fn resume(&mut self, open: &[Finding], instant: Instant) {
        for finding in open {
            match (finding.statement.fact(), &finding.about) {
                (Some(FindingFact::ServersDisagree(fact)), _) => {
                    self.divergence.resume(fact.clone());
                }
                (Some(FindingFact::ZxidRunsOut(_)), _) => self.zxid.resume(),
                (Some(FindingFact::DigestMismatch(fact)), FindingScope::Server(name)) => {
                    let history = self.servers.entry(name.clone()).or_default();
                    history.digests.resume(ClockReading {
                        instant,
                        time: fact.since,
                    });
                }
                _ => {}
            }
        }
    }

    /// Evaluates one round. Returns the state of the ensemble, and the marks that began or were
    /// extended in this round.
    pub(super) fn step(&mut self, round: Round) -> (Ensemble, Vec<EnsembleMark>) {
        if let Some((_, leader)) = round.leader()
            && let Some(zxid) = leader.zxid
        {
            self.progress.record(zxid, leader.at);
        }

        let rows = round.samples.iter().map(|sample| self.row(sample, &round));
        let mut servers: Vec<EnsembleServer> = rows.collect();
        self.disks.observe(&mut servers, round.now.time);

        let previous = self.previous.as_ref();
        self.split.observe(&round, previous, &servers);
        self.slow_writes.observe(&round, previous, &servers);
        self.expiry.observe(&round);

        // The election is detected before the zxid counter is updated, because the old epoch's
        // counter shows whether its overflow caused the election.
        let election = self.election(&round);
        self.zxid.observe(&round);

        let census = self.take_census(&mut servers, &round);
        // A voter that returns ends the current period of risk. In a rolling restart, the next
        // server may go down before any round has seen all servers up, and the separate restarts
        // must not add up to one long risk.
        if self.has_voter_returned(&servers, &round) {
            self.at_risk = Streak::default();
        }
        self.at_risk.advance(census.risk.is_some(), round.now);
        self.remember(&servers, &round);

        if round.are_distinct && !self.split.is_suspected() {
            self.divergence.observe(&round, &servers);
        }

        let is_down = is_down(&servers, &census, &round);
        let outage_health = self.outage.observe(&round, &servers, is_down);

        let count = census.count;
        let findings = self.findings(&servers, census.risk, &round);
        let findings = self.kept.complete(findings, &round, count);
        // It is undecided whether the servers form one ensemble while a split is suspected, or
        // while two answers may be from the same server.
        let is_split_open = !round.are_distinct || self.split.is_suspected();
        let health = match health(&servers, count, &findings, &round) {
            EnsembleHealth::Healthy if is_split_open => EnsembleHealth::PartlyKnown,
            health => health,
        };
        let checks = checks(
            &round,
            &servers,
            count,
            &findings,
            &self.disks,
            is_split_open,
        );

        let mut findings = self.outage.select(findings, &round, &servers);
        findings.extend(self.outdated_connect_string(&servers, &round));
        findings.extend(self.liveness.observe(&round, self.outage.since().is_some()));
        findings.extend(round.quotas.iter().cloned());
        findings.sort_by_key(|finding| Reverse(finding.severity));

        let mut marks = self.outages(round.now.time);
        marks.extend(election);
        marks.extend(self.slow_writes.mark(round.now));

        let needs_whitelist = round.statistics().any(|(_, found)| found.needs_whitelist)
            || round
                .samples
                .iter()
                .any(|sample| sample.details.needs_whitelist())
            || round.sightings.needs_whitelist
            || round.unlisted == Err(CheckGap::NeedsDump);
        let ensemble = Ensemble {
            at: Some(round.now.time),
            health: outage_health.unwrap_or(health),
            voters: round
                .rule
                .as_ref()
                .map(|rule| narrow(rule.voters().len().max(1))),
            count,
            whitelist: needs_whitelist.then(|| WHITELIST.to_owned()),
            console: self.console_load(&servers, &round),
            servers,
            findings,
            checks,
            paused: BTreeMap::new(),
        };

        self.previous = Some(round.with_totals_of(self.previous.as_ref()));
        (ensemble, marks)
    }

    fn row(&self, sample: &Sample, round: &Round) -> EnsembleServer {
        let has_console = round.has_console(sample);
        // Silence shows that a server is down only if the console should be able to reach it: its
        // address is in the connect string, or it has answered before.
        let is_reachable = sample.is_configured || sample.has_answered;
        let is_blocked = sample.is_configured && !sample.has_answered && are_queries_blocked(round);

        let (role, blind_spot) = match &sample.answer {
            Ok(statistics) => (
                statistics.role,
                sample.is_balanced.then_some(BlindSpot::LoadBalanced),
            ),
            // The console's session proves that this server is serving. So the answer came from
            // another server, behind a load balancer that has not been detected yet.
            Err(Failure::NotServing) if has_console => (ServerRole::Unknown, None),
            Err(Failure::NotServing) => (ServerRole::NotServing, None),
            Err(Failure::Silent | Failure::Closed) if has_console && is_reachable || is_blocked => {
                (ServerRole::Unknown, Some(BlindSpot::NoStatistics))
            }
            Err(Failure::Silent | Failure::Closed) if is_reachable => (ServerRole::NoAnswer, None),
            Err(Failure::Silent | Failure::Closed) => {
                (ServerRole::Unknown, Some(BlindSpot::NeverReached))
            }
            Err(Failure::Blind(spot)) => (ServerRole::Unknown, Some(*spot)),
        };
        let row = EnsembleServer {
            name: sample.name.clone(),
            aliases: sample.aliases.clone(),
            id: sample.id,
            role,
            blind_spot,
            has_console,
            ..EnsembleServer::default()
        };

        let Ok(statistics) = &sample.answer else {
            return row;
        };
        let previous = self.previous.as_ref();
        let earlier = previous.and_then(|round| round.statistics_of(&sample.name));

        EnsembleServer {
            lag_ms: round.leader().and_then(|_| self.lag_ms(statistics)),
            latency_us: earlier.and_then(|earlier| {
                LatencyTotals::mean_us(earlier.latencies, statistics.latencies)
            }),
            fsync_us: earlier
                .and_then(|earlier| LatencyTotals::mean_us(earlier.fsyncs, statistics.fsyncs)),
            disk_bytes: sample.details.disk_bytes.value().copied(),
            lifetime_latency_us: statistics.lifetime_latency_us,
            outstanding: statistics.outstanding,
            requests_per_second: earlier.and_then(|earlier| request_rate(earlier, statistics)),
            connections: statistics.connections,
            watches: statistics.watches,
            znodes: statistics.znodes,
            open_files: statistics.open_files,
            max_files: statistics.max_files,
            version: statistics.version.clone(),
            serving_ms: statistics.uptime_ms,
            ..row
        }
    }

    fn lag_ms(&self, statistics: &Statistics) -> Option<u64> {
        if !matches!(statistics.role, ServerRole::Follower | ServerRole::Observer) {
            return None;
        }

        let zxid = statistics.zxid?;
        u64::try_from(self.progress.lag(zxid, statistics.at).as_millis()).ok()
    }

    fn has_voter_returned(&self, servers: &[EnsembleServer], round: &Round) -> bool {
        servers.iter().any(|server| {
            let history = self.servers.get(&server.name);
            let was_out = history.is_some_and(|history| history.out.since().is_some());
            was_out && server.role.is_serving() && round.is_voter(server.id)
        })
    }

    /// Updates the history of each server, and drops the history of servers that are no longer
    /// members.
    fn remember(&mut self, servers: &[EnsembleServer], round: &Round) {
        let now = round.now;
        let previous = self.previous.as_ref().unwrap_or(round);
        let elapsed = now.instant.duration_since(previous.now.instant);

        let mut known = std::mem::take(&mut self.servers);
        for (server, sample) in servers.iter().zip(&round.samples) {
            if server.role == ServerRole::Removed {
                continue;
            }

            let mut history = known.remove(&server.name).unwrap_or_default();
            history.version = server.version.clone().or(history.version);

            if server.role.is_serving() {
                history.risk_time = history.risk_time.saturating_sub(elapsed);
            } else if history.out.start.is_some()
                && self.at_risk.since().is_some()
                && round.is_voter(server.id)
            {
                history.risk_time = MAX_RISK_TIME.min(history.risk_time + elapsed);
            }

            history.out.advance(server.role.is_out(), now);
            history.serving.advance(!server.role.is_out(), now);
            history.observe_leadership(server.role, round);
            history.digests.observe(server, sample, now);
            history.counters.observe(sample, server.has_console, now);

            // Requests count as piling up only if more are outstanding than the server handles in a
            // second. A fixed limit is not enough, because asynchronous clients keep hundreds
            // outstanding at a healthy server, each for only milliseconds. Servers that are not
            // serving are ignored, because a read-only server counts each session that it has
            // refused as outstanding (observed with 3.9.6).
            let is_piling_up = server.role.is_serving()
                && server.outstanding >= server.requests_per_second.max(Some(MAX_OUTSTANDING));
            history.piling_up.advance(is_piling_up, now);

            // A server that has just returned still lacks the writes that it missed while it was
            // down, so its lag is ignored at first.
            let has_settled = history.serving.duration(now) >= Duration::from_millis(MAX_LAG_MS);
            let lag_ms = server
                .lag_ms
                .filter(|lag_ms| has_settled && *lag_ms >= MAX_LAG_MS);
            let began = lag_ms.map(|lag_ms| Timestamp(now.time.0.saturating_sub_unsigned(lag_ms)));
            history.lagging_since = began.map(|began| history.lagging_since.unwrap_or(began));

            self.servers.insert(server.name.clone(), history);
        }
    }

    /// Counts the servers, and corrects their roles. If the servers may not belong to one ensemble,
    /// the list of members is not used.
    fn take_census(&mut self, servers: &mut [EnsembleServer], round: &Round) -> Census {
        let Some(rule) = round.ensemble_rule().filter(|_| !self.split.is_suspected()) else {
            return Census::of_addresses(servers, round.rule.is_some());
        };

        mark_removed(servers, round, rule);
        self.hidden_leader.reveal(servers, round, rule);

        let is_recent_loss = |server: &EnsembleServer| {
            let start = self
                .servers
                .get(&server.name)
                .and_then(|history| history.out.start);
            let duration = start.map(|start| round.now.instant.duration_since(start.instant));
            server.role.is_out() && duration < Some(LEADER_NOTICES_WITHIN)
        };
        let has_recent_loss = servers.iter().any(is_recent_loss);
        Census::of_members(servers, round, rule, has_recent_loss)
    }

    /// Returns a finding if the connect string leads only to removed servers. This is a fault of
    /// the console, so it does not affect the health of the ensemble.
    fn outdated_connect_string(
        &mut self,
        servers: &[EnsembleServer],
        round: &Round,
    ) -> Option<Finding> {
        let rows = servers.iter().zip(&round.samples);
        let (removed, members): (Vec<_>, Vec<_>) =
            rows.partition(|(server, _)| server.role == ServerRole::Removed);

        // The console can still reach a member if the connect string has a load balancer or that
        // member's address.
        let has_way = round.has_balancer || members.iter().any(|(_, sample)| sample.is_configured);
        self.outdated
            .advance(!removed.is_empty() && !has_way, round.now);

        let fact = OutdatedConnectString {
            since: self.outdated.since()?,
            members: members
                .iter()
                .map(|(server, _)| Verbatim::new(&server.name))
                .collect(),
        };
        Some(Finding::new(
            fact,
            Severity::Warn,
            FindingScope::Ensemble,
            Vec::new(),
        ))
    }

    fn findings(
        &self,
        servers: &[EnsembleServer],
        risk: Option<QuorumAtRisk>,
        round: &Round,
    ) -> Vec<Finding> {
        let finding =
            |fact, severity| Finding::new(fact, severity, FindingScope::Ensemble, Vec::new());

        let mut findings = Vec::new();
        if let Some(mut fact) = risk.filter(|_| self.at_risk.since().is_some()) {
            let lost = self
                .servers
                .values()
                .filter(|history| history.out.start.is_some());
            // The risk has lasted for its current period, or for the `risk_time` of a lost voter if
            // that is longer.
            let longest = lost
                .map(|history| history.risk_time)
                .fold(self.at_risk.duration(round.now), Duration::max);
            fact.is_prolonged = longest >= MAX_RESTART_TIME;

            let severity = if fact.is_prolonged {
                Severity::Critical
            } else {
                Severity::Warn
            };
            findings.push(finding(fact.into(), severity));
        }

        for server in servers {
            if let Some(history) = self.servers.get(&server.name) {
                let unpurged = self.disks.fact(server, round.now.time);
                let facts = server_facts(server, history).chain(unpurged);
                let scope = || FindingScope::Server(server.name.clone());
                findings.extend(
                    facts.map(|fact| Finding::new(fact, Severity::Warn, scope(), Vec::new())),
                );
            }
        }

        if let Some(fact) = self.split.fact() {
            findings.retain(|found| found.code() != FindingCode::FollowerLags);
            findings.push(finding(fact, Severity::Critical));
        }

        if let Some(fact) = self.divergence.fact() {
            findings.push(finding(fact, Severity::Critical));
        }

        if let Some(fact) = self.slow_writes.fact(round.now) {
            findings.retain(|found| found.code() != FindingCode::RequestsPileUp);
            findings.push(finding(fact, Severity::Warn));
        }

        let warnings = [self.expiry.fact(), self.zxid.fact()].into_iter().flatten();
        findings.extend(warnings.map(|fact| finding(fact, Severity::Warn)));
        findings.extend(round.unlisted.iter().flatten().cloned());

        let histories = self.servers.values();
        let versions: BTreeSet<&String> = histories
            .filter_map(|history| history.version.as_ref())
            .collect();
        if versions.len() > 1 {
            let versions = versions.into_iter().map(Verbatim::new).collect();
            findings.push(finding(
                FindingFact::from(MixedVersions { versions }),
                Severity::Warn,
            ));
        }
        findings
    }

    fn outages(&self, now: Timestamp) -> Vec<EnsembleMark> {
        let mark = |kind, since, server| EnsembleMark {
            kind,
            since,
            until: now,
            server,
        };
        if let Some(since) = self.outage.since() {
            return vec![mark(MarkKind::Outage, since, None)];
        }

        let outages = self.servers.iter().filter_map(|(name, history)| {
            Some(mark(
                MarkKind::ServerOutage,
                history.out.since()?,
                Some(name.clone()),
            ))
        });
        outages.collect()
    }

    /// Returns a mark if there was an election since the last round. Every election starts a new
    /// epoch, so this also detects one that the same server wins, or that is over between two
    /// rounds.
    fn election(&mut self, round: &Round) -> Option<EnsembleMark> {
        // Standalone servers are ignored, because their zxid counter overflows into the epoch
        // without an election.
        let serving = round
            .statistics()
            .filter(|(_, found)| found.role.is_serving() && found.role != ServerRole::Standalone);
        let newest = serving
            .filter_map(|(_, found)| found.zxid)
            .map(epoch)
            .max()?;
        let leader = round.leader();

        // Followers may still show an earlier epoch, which is ignored. If the leader shows an
        // earlier epoch, the ensemble was restored, and that epoch is accepted.
        let known = self.epoch;
        if leader.is_some() || known < Some(newest) {
            self.epoch = Some(newest);
        }

        let previous = self.previous.as_ref()?;
        (newest > known?).then(|| EnsembleMark {
            kind: if self.zxid.is_at_end() {
                MarkKind::ZxidElection
            } else {
                MarkKind::Election
            },
            since: previous.now.time,
            until: round.now.time,
            server: leader.map(|(name, _)| name.to_owned()),
        })
    }

    fn console_load(&self, servers: &[EnsembleServer], round: &Round) -> ConsoleLoad {
        let Some(previous) = &self.previous else {
            return ConsoleLoad::default();
        };
        let period = (previous.now.instant, round.now.instant);

        let sessions = previous.own.as_ref().zip(round.own.as_ref());
        let requests = sessions
            .filter(|(earlier, own)| earlier.id == own.id)
            .and_then(|(earlier, own)| own.request_count.checked_sub(earlier.request_count));
        let requests_per_second = requests.and_then(|requests| per_second(requests, period));

        let own_server = servers.iter().find(|server| server.has_console);
        let all_requests = own_server.and_then(|server| server.requests_per_second);
        let percent = requests_per_second
            .zip(all_requests)
            .and_then(|(own, all)| own.saturating_mul(100).checked_div(all));

        let queries = round.query_count.saturating_sub(previous.query_count);
        ConsoleLoad {
            requests_per_second,
            percent_of_server: percent.map(|percent| percent.min(100)),
            queries_per_minute: per_second(queries.saturating_mul(60), period),
            ..ConsoleLoad::default()
        }
    }
}

/// Returns whether status queries seem to be blocked, because even the server of the mirror's
/// session has never answered one. The silence of the other servers then proves nothing.
fn are_queries_blocked(round: &Round) -> bool {
    let Some(own) = &round.own else {
        return false;
    };

    round.samples.iter().any(|sample| {
        let is_silent = matches!(sample.answer, Err(Failure::Silent | Failure::Closed));
        sample.name == own.server && is_silent && !sample.has_answered
    })
}

fn server_facts(
    server: &EnsembleServer,
    history: &ServerHistory,
) -> impl Iterator<Item = FindingFact> {
    let name = || Verbatim::new(server.name.as_str());
    let facts = [
        history.out.since().map(|since| {
            FindingFact::from(ServerUnavailable {
                server: name(),
                since,
                is_running: has_answered(server),
                was_leader: history.leadership.is_some(),
                leaderless_ms: history.leadership.as_ref().and_then(|it| it.leaderless_ms),
            })
        }),
        history.lagging_since.map(|since| {
            FindingFact::from(FollowerLags {
                server: name(),
                since,
            })
        }),
        history.digests.since().map(|since| {
            FindingFact::from(DigestMismatch {
                server: name(),
                since,
            })
        }),
        history.piling_up.since().map(|since| {
            FindingFact::from(RequestsPileUp {
                server: name(),
                since,
                min_outstanding: MAX_OUTSTANDING,
            })
        }),
    ];

    facts
        .into_iter()
        .chain(history.counters.facts(server))
        .flatten()
}

/// Returns whether the answers show that the ensemble is down.
///
/// One server outside the quorum does not normally prove that, because servers that the console
/// cannot see may still have a quorum. But if that server answered through a load balancer, it
/// counts as proof, because the balancer would also lead to those other servers.
fn is_down(servers: &[EnsembleServer], census: &Census, round: &Round) -> bool {
    if census.count.serving > 0 || servers.iter().any(|server| server.role.is_serving()) {
        return false;
    }

    let is_none_answering = !servers.iter().any(has_answered);
    // A server that is out also proves an outage if no server answers at all.
    let is_last_way = |(server, sample): (&EnsembleServer, &Sample)| {
        server.role.is_out() && (is_none_answering || sample.is_balanced)
    };
    census.lacks_quorum || servers.iter().zip(&round.samples).any(is_last_way)
}

fn health(
    servers: &[EnsembleServer],
    count: ServerCount,
    findings: &[Finding],
    round: &Round,
) -> EnsembleHealth {
    let is_standalone = servers
        .iter()
        .all(|server| server.role == ServerRole::Standalone);

    if !findings.is_empty() || has_loss(servers, count) {
        EnsembleHealth::Degraded
    } else if count.serving == 0 && !servers.iter().any(has_answered) {
        EnsembleHealth::Unknown
    } else if count.unknown == 0
        && !servers.iter().any(EnsembleServer::is_unchecked)
        && (is_standalone || round.rule.is_some())
    {
        EnsembleHealth::Healthy
    } else {
        EnsembleHealth::PartlyKnown
    }
}

fn has_answered(server: &EnsembleServer) -> bool {
    !matches!(
        server.role,
        ServerRole::NoAnswer | ServerRole::Unknown | ServerRole::Removed
    )
}

fn request_rate(earlier: &Statistics, later: &Statistics) -> Option<u64> {
    let requests = later.received?.checked_sub(earlier.received?)?;
    per_second(requests, (earlier.at, later.at))
}

fn per_second(events: u64, (from, to): (Instant, Instant)) -> Option<u64> {
    let seconds = to.saturating_duration_since(from).as_secs_f64();
    (seconds > 0.0).then(|| (events as f64 / seconds).round() as u64)
}
