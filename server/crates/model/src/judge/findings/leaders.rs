//! Reports leaders that keep changing or have no successor, and released leaders and holders that
//! may still be running.

use zooscope_protocol::fact::Client;
use zooscope_protocol::finding::holders::{LeaderExpired, LeaderFlapping, ReleasedHolderAlive};
use zooscope_protocol::{Finding, FindingScope, Severity};

use super::Check;
use crate::learn::released_holders::UnlockChain;
use crate::recognize::directory_findings::lock_finding;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[released_holder_alive, leader_expired, leader_flapping];

/// Reports elections that have had no candidate since the session of their last leader expired.
fn leader_expired(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, record) in state.observations.locks.checked() {
        let Some(vacancy) = &record.vacancy else {
            continue;
        };
        let is_due = state
            .thresholds
            .outage_severity(state.seconds_since(vacancy.since))
            .is_some();
        if !vacancy.has_expired || !is_due {
            continue;
        }

        // A running application has its own rules for a missing leader.
        if record.detected.recipe.application.is_some() && !state.is_application_stopped(path) {
            continue;
        }

        let fact = LeaderExpired {
            leader: vacancy.leader.clone(),
            since: vacancy.since,
        };
        let members = vec![vacancy.znode.clone()];
        found.push(lock_finding(path, fact, Severity::Warn, members));
    }
}

fn leader_flapping(state: &ClusterState, found: &mut Vec<Finding>) {
    let threshold = state.thresholds.leader_changes.max(1);

    for (path, record) in state.observations.locks.checked() {
        let Some(terms) = &record.short_terms else {
            continue;
        };

        // Between two leaders, the election may have no znode.
        let is_election = state
            .lock(path)
            .is_none_or(|lock| state.is_election(path, lock));
        if terms.count < threshold || !is_election {
            continue;
        }

        let mut symptoms = state.observations.symptoms_at(path);
        if symptoms.any(|observed| observed.explains(terms, &state.tree)) {
            continue;
        }

        // The count is rounded down to a multiple of the threshold, so that the finding does not
        // change with each new leader.
        let fact = LeaderFlapping {
            min_terms: terms.count - terms.count % threshold,
            since: terms.since,
        };
        found.push(lock_finding(path, fact, Severity::Warn, Vec::new()));
    }
}

/// Reports released holders that may still be running. The finding is scoped to the directory
/// rather than the lock, so that it is a new problem: the release has already ended the lock's
/// problem.
fn released_holder_alive(state: &ClusterState, found: &mut Vec<Finding>) {
    for holder in state.released_holders.iter() {
        let fact = ReleasedHolderAlive {
            lock: (&holder.lock).into(),
            kind: holder.kind,
            holder: Client::new(&holder.znode, holder.name.as_deref(), Some(holder.session))
                .with_name_sources(holder.name_sources.clone())
                .with_address(holder.address.as_deref()),
            released: holder.released,
            is_confirmed: holder.is_listed || state.owns_znodes(holder.session),
            has_reacquired: holder.has_reacquired,
            pause_s: holder.possible_chain().map(UnlockChain::pause_s),
        };
        let severity = match holder.has_reacquired && holder.chain.is_none() {
            true => Severity::Info,
            false => Severity::Warn,
        };

        let scope = FindingScope::Directory(holder.lock.clone());
        found.push(Finding::new(
            fact,
            severity,
            scope,
            vec![holder.znode.clone()],
        ));
    }
}
