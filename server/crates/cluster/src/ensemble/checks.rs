//! Reports the result of each health check of the ensemble: passed, failed, or undecided because
//! the servers' answers lack the evidence.

use zooscope_protocol::cluster::ensemble::{
    CheckGap, CheckResult, Ensemble, EnsembleServer, HealthCheck, ServerCount, ServerRole,
};
use zooscope_protocol::finding::{CheckTopic, Evidence};
use zooscope_protocol::tree::session::QueryError;
use zooscope_protocol::{Finding, FindingCode, FindingScope};

use super::disk::DiskWatch;
use super::round::Round;
use crate::servers::Sample;

/// How much of the evidence for a check is available. The gap says why the rest is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Coverage {
    Full,
    Partial(CheckGap),
    Nothing(CheckGap),
}

/// Returns the result of each check. `is_split_open` says that it is still undecided whether all
/// servers belong to one ensemble.
pub(super) fn checks(
    round: &Round,
    servers: &[EnsembleServer],
    count: ServerCount,
    findings: &[Finding],
    disks: &DiskWatch,
    is_split_open: bool,
) -> Vec<HealthCheck> {
    let is_standalone = servers
        .iter()
        .all(|server| server.role == ServerRole::Standalone);
    let has_all_members = is_standalone || round.rule.is_some();
    let has_leader_zxid = round
        .leader()
        .is_some_and(|(_, leader)| leader.zxid.is_some());

    let coverage = |topic| match topic {
        CheckTopic::OneEnsemble if is_split_open => Coverage::Nothing(CheckGap::Pending),
        CheckTopic::ZxidCounter if is_standalone || has_leader_zxid => Coverage::Full,
        CheckTopic::ZxidCounter => Coverage::Nothing(CheckGap::ServersMissing),
        CheckTopic::Listings => match round.unlisted {
            Ok(_) if has_all_members && servers.len() == 1 => Coverage::Full,
            Ok(_) => Coverage::Partial(CheckGap::OwnServerOnly),
            Err(gap) => Coverage::Nothing(gap),
        },
        _ => {
            // All other checks need evidence from every server. If the list of members is unknown,
            // there may be more servers, which counts as one more gap.
            let missing = Coverage::Nothing(CheckGap::ServersMissing);
            let known = servers.iter().zip(&round.samples);
            let known = known.filter(|(server, _)| server.role != ServerRole::Removed);
            let known = known.map(|(server, sample)| {
                if topic == CheckTopic::Servers && server.role == ServerRole::Serving {
                    return Coverage::Partial(CheckGap::ServersMissing);
                }
                Coverage::of_server(topic, sample, disks.can_judge(server, round.now.time))
            });
            known
                .chain((!has_all_members).then_some(missing))
                .reduce(Coverage::join)
                .unwrap_or(missing)
        }
    };

    let check = |topic: CheckTopic| {
        let has_finding = findings.iter().any(|finding| fails(finding, topic));
        let lacks_server = topic == CheckTopic::Servers && has_loss(servers, count);

        let (result, gap) = match coverage(topic) {
            _ if has_finding || lacks_server => (CheckResult::Failed, None),
            Coverage::Full => (CheckResult::Passed, None),
            Coverage::Partial(gap) => (CheckResult::Partial, Some(gap)),
            Coverage::Nothing(gap) => (CheckResult::Unchecked, Some(gap)),
        };
        HealthCheck { topic, result, gap }
    };
    CheckTopic::ALL.iter().copied().map(check).collect()
}

/// Returns whether any server is lost, according to either the servers' roles or `count`. Both are
/// needed: a server may be unreachable only for the console, and the count may show a loss without
/// showing which server it is.
pub(super) fn has_loss(servers: &[EnsembleServer], count: ServerCount) -> bool {
    count.out > 0 || servers.iter().any(|server| server.role.is_out())
}

fn fails(finding: &Finding, topic: CheckTopic) -> bool {
    finding.profile().evidence == Evidence::Ensemble(Some(topic))
}

/// Returns whether the evidence for a finding is currently unavailable. In that case, the absence
/// of the finding does not prove that the problem is over.
pub(crate) fn has_no_evidence(ensemble: &Ensemble, finding: &Finding) -> bool {
    if finding.code() == FindingCode::QuorumAtRisk {
        return ensemble.count.tolerated_losses.is_none() && ensemble.count.unknown > 0;
    }

    if finding.code() == FindingCode::ServersDisagree {
        return has_loss(&ensemble.servers, ensemble.count);
    }

    let is_silent = |server: &EnsembleServer| {
        let has_evidence = match server.role {
            ServerRole::Removed => true,
            ServerRole::Serving => finding.code() == FindingCode::ServerUnavailable,
            role => role.is_serving(),
        };
        matches!(&finding.about, FindingScope::Server(name) if *name == server.name)
            && !has_evidence
    };
    let is_unchecked = |check: &HealthCheck| {
        fails(finding, check.topic)
            && check.result == CheckResult::Unchecked
            && check.gap != Some(CheckGap::Pending)
    };
    ensemble.servers.iter().any(is_silent) || ensemble.checks.iter().any(is_unchecked)
}

impl Coverage {
    fn of_server(topic: CheckTopic, sample: &Sample, can_judge_disk: bool) -> Self {
        let statistics = match &sample.answer {
            Ok(statistics) if !sample.is_balanced => statistics,
            _ => return Self::Nothing(CheckGap::ServersMissing),
        };

        let details = &sample.details;
        let knows_hosts = details.settings.value().is_some() && details.hosts.error().is_none();
        let gap = if statistics.needs_whitelist {
            CheckGap::NeedsMntr
        } else if statistics.is_paused {
            CheckGap::Paused
        } else {
            CheckGap::NotReported
        };

        match topic {
            CheckTopic::WriteSpeed if statistics.write_latencies.is_none() => Self::Partial(gap),
            CheckTopic::Load if statistics.needs_whitelist || statistics.is_paused => {
                Self::Partial(gap)
            }
            CheckTopic::ConnectionLimit
                if statistics.refused_connections.is_none() && !knows_hosts =>
            {
                Self::Nothing(gap)
            }
            CheckTopic::OpenFiles if statistics.max_files.is_none() => Self::Nothing(gap),
            CheckTopic::SessionExpiry if statistics.expired_sessions.is_none() => {
                Self::Nothing(gap)
            }
            CheckTopic::DiskGrowth if !can_judge_disk => {
                Self::Nothing(match details.disk_bytes.error() {
                    Some(QueryError::NotAllowed) => CheckGap::NeedsDirs,
                    Some(error) if error.is_too_costly() => CheckGap::Paused,
                    Some(_) => CheckGap::NotReported,
                    None => CheckGap::Pending,
                })
            }
            _ => Self::Full,
        }
    }

    /// Combines the coverage of two servers. It is partial unless both are full or both are
    /// nothing.
    fn join(self, other: Self) -> Self {
        match (self, other) {
            (Self::Full, Self::Full) | (Self::Nothing(_), Self::Nothing(_)) => self,
            (Self::Partial(gap) | Self::Nothing(gap), _)
            | (_, Self::Partial(gap) | Self::Nothing(gap)) => Self::Partial(gap),
        }
    }
}
