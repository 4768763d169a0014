//! Semaphores whose holders all wait for another lease.

use std::collections::BTreeSet;

use zooscope_protocol::finding::deadlocks::SelfWait;
use zooscope_protocol::{Finding, Member, MemberState, Severity, ZnodePath};

use super::Check;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::DetectedLock;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[self_waits];

const MAX_CONTENDERS: usize = 1_000;

/// Other semaphores have holders and waiters in one directory, whose findings include a session that waits for itself.
fn self_waits(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, lock) in &state.catalog.locks {
        let has_leases = matches!(
            lock.rule,
            HolderRule::KazooSemaphore | HolderRule::CuratorSemaphore
        );
        if has_leases && lock.counts.waiter_count > 0 {
            found.extend(self_wait(state, path, lock));
        }
    }
}

/// Threads that share a session look the same, but their leases keep changing hands. So this takes time, and is only a warning.
fn self_wait(state: &ClusterState, path: &ZnodePath, lock: &DetectedLock) -> Option<Finding> {
    let usual_ms = state.usual_hold(path, lock).map_or(0, |usual| usual.ms);
    let limit_s = (2 * u64::from(usual_ms) / 1_000).max(state.thresholds.waiting.warn);
    let tenure = state.observations.tenure(path)?;
    let has_free_lease = state.observations.locks.get(path)?.stalled_waiter.is_some();
    let is_too_large = lock.counts.held_by as usize > MAX_CONTENDERS;
    if state.seconds_since(tenure.since) < limit_s || has_free_lease || is_too_large {
        return None;
    }

    let directory = state.directory(path)?;
    let holders = lock.rule.holders(&directory, MAX_CONTENDERS);
    let waiters = lock.rule.waiters(&directory, MAX_CONTENDERS);
    let waiting: BTreeSet<_> = waiters.iter().filter_map(|waiter| waiter.session).collect();
    let waits = |holder: &Member| holder.session.is_some_and(|id| waiting.contains(&id));

    // Curator creates a lease before it is granted. The next waiter creates its own right after that grant.
    let pending = waiters
        .first()
        .filter(|first| first.state == MemberState::Pending);
    let created = holders.iter().chain(pending).map(|lease| lease.created);
    let since = created.max()?.max(tenure.since);
    if state.seconds_since(since) < limit_s || !holders.iter().all(waits) {
        return None;
    }

    let holder = holders.first()?;
    let waiter = waiters
        .iter()
        .find(|waiter| waiter.session == holder.session)?;
    let fact = SelfWait {
        session: holder.session?,
        client: None,
        waiter: (&waiter.path).into(),
        predecessor: None,
        leases_unchanged_since: Some(since),
    };
    let members = vec![holder.path.clone(), waiter.path.clone()];
    Some(lock_finding(path, fact, Severity::Warn, members))
}
