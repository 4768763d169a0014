//! Keeps a finding (a detected problem) open while the status query that revealed it is paused to
//! spare the server. During such a pause the problem cannot be seen, so its absence proves nothing
//! until the server has answered that query again.

use std::collections::BTreeSet;

use zooscope_protocol::cluster::ensemble::{ServerCount, ServerRole};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Finding, FindingCode, FindingFact, FindingScope};

use super::round::Round;
use crate::servers::Sample;

/// The findings of the last round.
#[derive(Debug, Default)]
pub(super) struct KeptFindings(Vec<KeptFinding>);

#[derive(Debug)]
struct KeptFinding {
    finding: Finding,
    /// The servers whose answers may have caused the finding. A server whose query was already
    /// paused is not added: a finding that arises during a pause must be based on `srvr`, which is
    /// never paused, so `srvr` can also end it.
    sources: BTreeSet<String>,
}

impl KeptFindings {
    /// Returns `found`, and the earlier findings that this round cannot rule out.
    pub(super) fn complete(
        &mut self,
        found: Vec<Finding>,
        round: &Round,
        count: ServerCount,
    ) -> Vec<Finding> {
        let mut earlier = std::mem::take(&mut self.0);
        // Returns the servers that a finding concerns: those whose query for it is paused, or those
        // whose query is not.
        let servers = |finding: &Finding, are_paused: bool| {
            let samples = round
                .samples
                .iter()
                .filter(|sample| concerns(finding, sample));
            samples
                .filter(|sample| is_paused(finding.code(), sample, round, count) == are_paused)
                .map(|sample| sample.name.clone())
                .collect::<BTreeSet<_>>()
        };

        for finding in found {
            let is_same = |kept: &mut KeptFinding| {
                kept.finding.code() == finding.code() && kept.finding.about == finding.about
            };
            let mut sources = servers(&finding, false);
            sources.extend(
                earlier
                    .extract_if(.., is_same)
                    .flat_map(|kept| kept.sources),
            );
            self.0.push(KeptFinding { finding, sources });
        }

        // The remaining earlier findings were not found in this round. Each is kept as long as one
        // of its sources is paused.
        for KeptFinding { finding, sources } in earlier {
            let sources = &sources & &servers(&finding, true);
            if !sources.is_empty() {
                self.0.push(KeptFinding { finding, sources });
            }
        }

        self.0.iter().map(|kept| kept.finding.clone()).collect()
    }
}

fn concerns(finding: &Finding, sample: &Sample) -> bool {
    match (&finding.about, finding.statement.fact()) {
        (FindingScope::Server(name), _) => *name == sample.name,
        (_, Some(FindingFact::SlowWrites(fact))) => {
            fact.servers.contains(&Verbatim::new(&sample.name))
        }
        (_, Some(FindingFact::SessionsLost(_))) => {
            let role = sample.answer.as_ref().map(|statistics| statistics.role);
            matches!(role, Ok(ServerRole::Leader | ServerRole::Standalone))
        }
        _ => true,
    }
}

/// Returns whether the query that provides the evidence for this kind of finding is paused on a
/// server. The findings that are not listed need only `srvr`, or their detectors wait for new
/// evidence anyway.
fn is_paused(code: FindingCode, sample: &Sample, round: &Round, count: ServerCount) -> bool {
    let lacks_metrics = matches!(&sample.answer, Ok(statistics) if statistics.is_paused);
    let details = &sample.details;

    match code {
        FindingCode::FilesRunOut
        | FindingCode::RequestsThrottled
        | FindingCode::SessionsLost
        | FindingCode::SlowWrites => lacks_metrics,
        FindingCode::ConnectionLimit => {
            lacks_metrics || details.hosts.is_paused() || details.settings.is_paused()
        }
        FindingCode::NeverPurged => details.disk_bytes.is_paused(),
        // Only the leader's `mntr` counts the servers that the console cannot see.
        FindingCode::QuorumAtRisk | FindingCode::ServerUnavailable => {
            let leader = round.leader_statistics();
            let lacks_count =
                round.sightings.is_paused || leader.is_some_and(|leader| leader.is_paused);
            lacks_count && count.unknown > 0 && sample.answer.is_err()
        }
        _ => false,
    }
}
