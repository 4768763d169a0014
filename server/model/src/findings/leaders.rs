//! Leaders that change all the time.

use zooscope_protocol::{Finding, FindingFact, Severity};

use crate::directory_findings::lock_finding;
use crate::state::ClusterState;

pub(super) fn leader_flapping(state: &ClusterState, found: &mut Vec<Finding>) {
    let threshold = state.thresholds.leader_changes.max(1);

    for (path, terms) in &state.observations.short_terms {
        // Between two terms the election may have no znode.
        let is_election = state
            .lock(path)
            .is_none_or(|lock| state.is_election(path, lock));
        if terms.count < threshold || !is_election {
            continue;
        }

        let fact = FindingFact::LeaderFlapping {
            min_terms: terms.count - terms.count % threshold,
            since: terms.since,
        };
        found.push(lock_finding(path, fact, Severity::Warn, Vec::new()));
    }
}
