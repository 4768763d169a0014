//! Decides whether the ensemble is down, from the mirror's attempts to open a session and from the
//! roles of the servers.

use std::time::{Duration, Instant};

use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::cluster::ensemble::{EnsembleHealth, EnsembleServer, ServerRole};
use zooscope_protocol::finding::ensemble::{EnsembleDown, OutageDoubt};
use zooscope_protocol::{Finding, FindingCode, FindingFact, FindingScope, Severity, Timestamp};

use super::census::narrow;
use super::round::{Round, Streak};
use crate::mirror::SessionState;

/// After this long without a session there is an outage, whatever the servers report.
const MAX_TIME_WITHOUT_SESSION: Duration = Duration::from_secs(30);
/// If running servers have no leader for longer than this, it is no longer a normal election. An
/// election usually takes less than a second, and five seconds more if it has to wait for a dead
/// host (`cnxTimeout`).
const MAX_ELECTION_TIME: Duration = Duration::from_secs(12);
/// An election that takes too long is only a warning, until the ensemble has had no leader for this
/// long.
const MAX_LEADERLESS_MS: u64 = 30_000;
/// How long new evidence must persist before it changes the explanation of an outage. Without this
/// delay, every outage would be recorded with the explanation from the last moment of its recovery.
const SETTLING_TIME: Duration = Duration::from_secs(6);

#[derive(Debug, Default)]
pub(crate) struct Outage {
    /// Whether ZooKeeper has ever answered at this address. Until then, the address may just be
    /// wrong.
    is_known: bool,
    /// Whether any status query has been answered since the console started. Until then, the
    /// queries may just be blocked.
    do_queries_work: bool,
    /// The rounds in which the servers were seen not to serve.
    not_serving: Streak,
    /// The consecutive rounds in which the servers did not serve, and too few of them were running
    /// to elect a leader.
    too_few_running: Streak,
    fact: Option<EnsembleDown>,
    /// Whether the outage is only a warning, because it may still be just a slow election.
    is_warning: bool,
    /// A new explanation that may replace the one in `fact`, and the time at which it first
    /// appeared.
    pending: Option<(EnsembleDown, Instant)>,
    /// The code and the scope of the other findings that were last reported.
    reported: Vec<(FindingCode, FindingScope)>,
}

/// The number of servers in each state. Servers that the console cannot query are not counted.
#[derive(Debug, Clone, Copy)]
struct Roles {
    serving: u32,
    outside_quorum: u32,
    silent: u32,
}

impl Outage {
    /// Continues after a restart of the console. `is_known` says whether the earlier run has ever
    /// reached the cluster, and `fact` is the outage that it left open.
    pub(crate) fn resume(is_known: bool, fact: Option<EnsembleDown>) -> Self {
        Self {
            is_known: is_known || fact.is_some(),
            fact,
            ..Self::default()
        }
    }

    /// Updates the outage from one round. `lacks_quorum` says whether the servers' answers show
    /// that none of them can serve. Returns the health of the ensemble if the outage alone
    /// determines it.
    pub(super) fn observe(
        &mut self,
        round: &Round,
        servers: &[EnsembleServer],
        lacks_quorum: bool,
    ) -> Option<EnsembleHealth> {
        // Behind a load balancer, servers can be seen to serve without being identified.
        let mut roles = Roles::of(servers);
        roles.serving = roles.serving.max(narrow(round.sightings.servers()));

        self.do_queries_work |= roles.answering() > 0;
        self.is_known |= round.session.has_answered() || self.do_queries_work;

        let is_cut_off = is_cut_off(round, roles, lacks_quorum && self.do_queries_work);
        let is_read_only = matches!(round.session, SessionState::ReadOnly);
        let is_seen_out = lacks_quorum || roles.outside_quorum > 0 || is_read_only;
        let is_not_serving = is_cut_off && roles.serving == 0 && is_seen_out;
        let can_elect = !lacks_quorum || may_be_electing(round, servers, roles);
        self.not_serving.advance(is_not_serving, round.now);
        self.too_few_running
            .advance(is_not_serving && !can_elect, round.now);

        match round.session {
            // An outage from before the console's restart continues until the first attempt to
            // connect has succeeded or failed.
            SessionState::Opening => {}
            _ if is_cut_off => self.update_fact(round, roles, lacks_quorum),
            _ => {
                self.fact = None;
                self.pending = None;
            }
        }

        // No server was seen to serve, and the mirror has no working session that proves otherwise.
        let is_unserved = lacks_quorum && round.own.is_none();
        if self.fact.is_some() || is_unserved && (is_cut_off || roles.answering() > 0) {
            return Some(EnsembleHealth::Down);
        }

        // The health is unknown rather than down, because status queries may be slow or blocked
        // even though sessions work.
        is_unserved.then_some(EnsembleHealth::Unknown)
    }

    fn update_fact(&mut self, round: &Round, roles: Roles, lacks_quorum: bool) {
        let since = self.since().or_else(|| self.start(round));
        let Some(since) = since else { return };

        let is_critical = self.too_few_running.since().is_some()
            || long_without_session_since(round).is_some()
            || since.millis_until(round.now.time) >= MAX_LEADERLESS_MS;
        // An outage that has been critical once never becomes a warning again.
        self.is_warning = !is_critical && (self.fact.is_none() || self.is_warning);

        // A load balancer may never lead to the servers that have a quorum.
        let is_balanced = round.samples.iter().any(|sample| sample.is_balanced);
        let found = explain(since, round.session, roles, lacks_quorum && !is_balanced);
        let now = round.now.instant;
        let pending = self.pending.take().filter(|(fact, _)| *fact == found);
        let first_seen = pending.map_or(now, |(_, at)| at);

        if self.fact.is_none() || now.duration_since(first_seen) >= SETTLING_TIME {
            self.fact = Some(found);
        } else {
            self.pending = Some((found, first_seen));
        }
    }

    /// The start of an outage, once there is enough evidence for one.
    fn start(&self, round: &Round) -> Option<Timestamp> {
        if !self.is_known {
            return None;
        }

        if let Some(since) = long_without_session_since(round) {
            return Some(since);
        }

        let is_overdue = self.not_serving.duration(round.now) >= MAX_ELECTION_TIME;
        self.not_serving
            .since()
            .filter(|_| is_overdue || self.too_few_running.since().is_some())
    }

    /// Returns when the outage began, or `None` if there is no outage.
    pub(super) fn since(&self) -> Option<Timestamp> {
        self.fact.as_ref().map(|fact| fact.since)
    }

    fn finding(&self) -> Option<Finding> {
        let fact = FindingFact::from(self.fact.clone()?);
        let scope = FindingScope::Ensemble;
        let severity = if self.is_warning {
            Severity::Warn
        } else {
            Severity::Critical
        };
        Some(Finding::new(fact, severity, scope, Vec::new()))
    }

    /// Selects the findings to report, so that one outage appears as one problem. The outage
    /// replaces all other findings, unless some servers still serve. While an outage may be
    /// beginning, no new findings are added.
    pub(super) fn select(
        &mut self,
        mut findings: Vec<Finding>,
        round: &Round,
        servers: &[EnsembleServer],
    ) -> Vec<Finding> {
        if self.fact.as_ref().is_some_and(EnsembleDown::hides_servers) {
            return self.finding().into_iter().collect();
        }

        let kind = |finding: &Finding| (finding.code(), finding.about.clone());
        let is_undecided = round.own.is_none()
            && Roles::of(servers).serving == 0
            && servers.iter().any(|server| server.role.is_out());
        if is_undecided {
            findings.retain(|finding| self.reported.contains(&kind(finding)));
        }

        self.reported = findings.iter().map(kind).collect();
        self.finding().into_iter().chain(findings).collect()
    }
}

impl Roles {
    fn of(servers: &[EnsembleServer]) -> Self {
        let count = |has_role: fn(ServerRole) -> bool| {
            let matching = servers.iter().filter(|server| has_role(server.role));
            u32::try_from(matching.count()).unwrap_or(u32::MAX)
        };

        Self {
            serving: count(ServerRole::is_serving),
            outside_quorum: count(|role| role.is_out() && role != ServerRole::NoAnswer),
            silent: count(|role| role == ServerRole::NoAnswer),
        }
    }

    fn answering(self) -> u32 {
        self.serving.saturating_add(self.outside_quorum)
    }
}

fn long_without_session_since(round: &Round) -> Option<Timestamp> {
    let SessionState::Failing { since, .. } = round.session else {
        return None;
    };

    let duration = round.now.instant.duration_since(since.instant);
    (duration >= MAX_TIME_WITHOUT_SESSION).then_some(since.time)
}

/// Whether the console has tried and failed to reach a quorum. A session that is slow or read-only
/// is no failure while servers serve.
fn is_cut_off(round: &Round, roles: Roles, is_quorum_lost: bool) -> bool {
    match round.session {
        SessionState::Opening => false,
        // A refused login does not prove that there is a quorum: a Kerberos login can fail before
        // any server is asked for a session.
        SessionState::LoginRefused => is_quorum_lost && roles.serving == 0,
        SessionState::Open => round.unresponsive.is_some() && roles.serving == 0,
        SessionState::ReadOnly => roles.serving == 0,
        SessionState::Failing { .. } => true,
    }
}

/// Returns whether enough servers may be running to elect a leader. If the list of members is
/// unknown, each server counts as one vote.
fn may_be_electing(round: &Round, servers: &[EnsembleServer], roles: Roles) -> bool {
    let Some(rule) = round.ensemble_rule() else {
        return roles.outside_quorum > roles.silent;
    };

    let is_silent = |id| {
        let mut rows = servers.iter();
        rows.any(|server| server.id == Some(id) && server.role == ServerRole::NoAnswer)
    };
    roles.outside_quorum > 0 && rule.is_quorum(|id| !is_silent(id))
}

/// Builds the fact about an outage. Its `doubt` is the reason why applications may still be served,
/// and is `None` if nothing suggests that.
fn explain(
    since: Timestamp,
    session: SessionState,
    roles: Roles,
    lacks_quorum: bool,
) -> EnsembleDown {
    let cause = match session {
        SessionState::Failing { cause, .. } => cause,
        SessionState::ReadOnly => ConnectCause::NoQuorum,
        _ => ConnectCause::Silent,
    };

    let doubt = if roles.serving > 0 {
        console_fault(cause).or(Some(OutageDoubt::ServersServe))
    } else if lacks_quorum && roles.outside_quorum > 0 {
        None
    } else if roles.outside_quorum > 0 || cause == ConnectCause::NoQuorum {
        Some(OutageDoubt::UnseenServers)
    } else {
        console_fault(cause)
    };

    EnsembleDown {
        since,
        answering: roles.answering(),
        doubt,
    }
}

/// Returns which part of the console's own connection to ZooKeeper has failed, such as DNS or a
/// proxy. Applications may not depend on that part.
fn console_fault(cause: ConnectCause) -> Option<OutageDoubt> {
    match cause {
        ConnectCause::UnknownHost | ConnectCause::LinkLocal => Some(OutageDoubt::Dns),
        ConnectCause::UnreadableCertificate
        | ConnectCause::UntrustedCertificate
        | ConnectCause::NoTls
        | ConnectCause::ClosedAfterTls
        | ConnectCause::NoX509Provider
        | ConnectCause::TlsRequired => Some(OutageDoubt::Tls),
        ConnectCause::ProxyUnreachable | ConnectCause::ProxyRefused => Some(OutageDoubt::Proxy),
        ConnectCause::NoKdc => Some(OutageDoubt::Kerberos),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
