//! Finds locks that are held or waited for too long, and holders whose clients may be gone.

use std::cmp::Reverse;

use zooscope_protocol::fact::Excerpt;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::fact::wait_cause::WaitCause;
use zooscope_protocol::finding::holders::{HolderDisconnected, HolderWithoutSession};
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::finding::holds::{
    Demand, HeldLong, HeldLongOrElection, LongHold, WaitingLong,
};
use zooscope_protocol::finding::leases::{BlockedSemaphore, PossiblyAbandoned, WedgedSemaphore};
use zooscope_protocol::finding::overload::Overloaded;
use zooscope_protocol::{Finding, FindingFact, Member, Severity, ZnodePath};

use super::Check;
use crate::judge::holds::JudgedLock;
use crate::judge::stall::Victims;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::DetectedLock;
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[
    long_holds,
    overloaded,
    possibly_abandoned,
    holder_disconnected,
    wedged_semaphore,
    blocked_semaphore,
    holder_without_session,
];

/// Returns the locks at which waiters are blocked. Elections are excluded, because a leader is
/// expected to stay.
pub(crate) fn contended_locks(
    state: &ClusterState,
) -> impl Iterator<Item = (&ZnodePath, &DetectedLock)> {
    let locks = state.locks_with_waiters();
    locks.filter(|(path, lock)| state.changes_hands(path, lock))
}

/// Reports the worst hold and the longest wait of each lock that another client may want.
fn long_holds(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, detected) in state.checked_locks() {
        let may_have_victims = detected.counts.waiter_count > 0
            || detected.may_have_unseen_waiters()
            || state.observations.attempts(path).is_some();
        if !may_have_victims {
            continue;
        }
        let Some(lock) = JudgedLock::at(state, path) else {
            continue;
        };

        // The hold is judged first, because its severity caps that of the wait.
        let hold = long_hold(state, lock);
        found.extend(long_wait(state, lock, hold.as_ref()));
        found.extend(hold);
    }
}

/// Returns the finding for the worst of a lock's present holds, if one of them is long.
///
/// Each hold that is old enough gets a severity from its length and from the clients that it keeps
/// waiting; see the `stall` module. The highest severity wins, and among equals the oldest hold.
/// The rest of the function collects the evidence for that hold.
fn long_hold(state: &ClusterState, judged: JudgedLock<'_>) -> Option<Finding> {
    let JudgedLock { path, lock, .. } = judged;
    let thresholds = &state.thresholds;

    let min_seconds = thresholds.min_judged_hold_s(state.declarations().limit(path, Limit::Hold));
    let old = judged
        .tenures()
        .iter()
        .filter(|tenure| state.seconds_since(tenure.since) >= min_seconds);
    let verdicts = old.filter_map(|tenure| {
        let victims = judged.victims(tenure)?;
        Some((
            judged.stall(Some(tenure), victims).judge(thresholds)?,
            tenure,
            victims,
        ))
    });
    let (verdict, tenure, victims) =
        verdicts.min_by_key(|(verdict, tenure, _)| (Reverse(verdict.severity), tenure.since))?;

    let holder = lock.rule.member(&state.directory(path)?, &tenure.holder)?;
    let waiters = judged.waiters_behind(tenure);

    // Count only the waiters that this holder is known to block.
    let (other_holders, waiter_count) = match lock.rule {
        _ if state.observations.may_be_shared(path) => {
            (0, saturating_u32(state.proven_waiters(path).len()))
        }
        HolderRule::Znode { .. } => (0, saturating_u32(state.lock_watchers(path).len())),
        HolderRule::FirstOfLabel => (0, saturating_u32(waiters.len())),
        _ => (
            lock.counts.held_by.saturating_sub(1),
            lock.counts.waiter_count,
        ),
    };

    let usual = state.usual_hold(path);
    let hold = LongHold {
        lock: path.into(),
        holder: state.client(&holder),
        other_holders,
        since: tenure.since,
        start: HoldStart::of_first(lock.kind, tenure.seen, holder.has_stat()),
        usual_ms: usual.map(|usual| usual.ms),
        is_usual_estimated: usual.is_some_and(|usual| usual.is_estimate),
        waiter_count: waiter_count.max(state.timed_out_count(path)),
        has_timeouts: state.timeouts(path).is_some(),
        demand: match victims {
            Victims::Waiting(_) if !lock.rule.shows_waiters() => Demand::Watchers,
            Victims::Waiting(_) => Demand::Waiters,
            Victims::TurnedAway(_) => Demand::Attempts,
            Victims::Unknown | Victims::Backlog | Victims::DueItems => Demand::Unknown,
        },
        has_own_waiters: holder.session.is_some()
            && waiters
                .iter()
                .any(|waiter| waiter.session == holder.session),
        doubt: judged.doubt(),
        ordinary_ms: verdict.ordinary_ms,
    };

    // If the lock may be an election, the finding says so, unless holds of this length are ordinary
    // here.
    let may_be_standbys = hold.demand == Demand::Waiters && state.may_be_election(path);
    let fact = match may_be_standbys && hold.ordinary_ms.is_none() {
        true => FindingFact::from(HeldLongOrElection { hold }),
        false => FindingFact::from(HeldLong { hold }),
    };
    Some(lock_finding(
        path,
        fact,
        verdict.severity,
        Vec::from_iter(verdict.blocker),
    ))
}

/// Returns the finding for the first waiter of a lock, if it has waited for long.
///
/// The finding is never more severe than `hold`: a lock that changes hands within its limit is
/// healthy, however long its line is.
fn long_wait(
    state: &ClusterState,
    judged: JudgedLock<'_>,
    hold: Option<&Finding>,
) -> Option<Finding> {
    let JudgedLock { path, lock, .. } = judged;
    let since = lock.counts.waiting_since?;
    let by_length = state
        .thresholds
        .waiting
        .severity(state.seconds_since(since))?;
    let waiter = lock.rule.waiters(&state.directory(path)?, 1).pop()?;

    // In a lock that may be shared, the apparent waiter may be a holder unless its watch proves
    // that it waits.
    if state.observations.may_be_shared(path)
        && !(state.proven_waiters(path).iter()).any(|proven| proven.path == waiter.path)
    {
        return None;
    }

    let fact = WaitingLong {
        waiter: state.client(&waiter),
        since,
        is_private: !waiter.has_stat(),
    };
    let severity = hold.map_or(Severity::Info, |hold| hold.severity.min(by_length));
    Some(lock_finding(path, fact, severity, vec![waiter.path]))
}

/// Reports locks that keep changing hands, but at which too many clients have been timing out for
/// at least two minutes. Such a lock may be free for a moment, so this also checks locks that the
/// tree does not show now.
fn overloaded(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, record) in state.observations.locks.checked() {
        let Some(overload) = record.track.overload.as_ref().filter(|it| it.is_confirmed) else {
            continue;
        };

        // Failed attempts are no fault if they may come from standbys or from a liveness probe, or
        // if the lock may be shared.
        if state.may_have_standbys(path) != Some(false)
            || record.detected.recipe.is_probed
            || state.observations.may_be_shared(path)
        {
            continue;
        }

        let explanation = state.explanations().of_lock(path, overload.since);
        let cause = explanation.and_then(|it| it.causes.first()?.fact());
        let changed_at = explanation.and_then(|it| Some(it.change.as_ref()?.since));

        let fact = Overloaded {
            lock: path.into(),
            since: overload.since,
            percent: overload.percent(),
            cause: cause
                .filter(|it| !matches!(it, WaitCause::Even { .. }))
                .cloned(),
            changed_at: changed_at.filter(|at| *at < overload.since),
        };
        found.push(lock_finding(path, fact, Severity::Warn, Vec::new()));
    }
}

/// Reports old persistent leases of a kazoo semaphore. They belong to no session, so they remain
/// when their client dies.
fn possibly_abandoned(state: &ClusterState, found: &mut Vec<Finding>) {
    const MAX_SCANNED: usize = 1_000;
    const MAX_REPORTED: usize = 10;

    let locks = state.checked_locks();
    for (path, lock) in locks.filter(|(_, lock)| lock.rule == HolderRule::KazooSemaphore) {
        let Some(directory) = state.directory(path) else {
            continue;
        };

        let leases = directory.members(MemberKind::KazooLease);
        if leases.is_none_or(|leases| leases.persistent_count == 0) {
            continue;
        }

        let severity = if lock.counts.waiter_count > 0 {
            Severity::Warn
        } else {
            Severity::Info
        };

        let leases = lock.rule.holders(&directory, MAX_SCANNED);
        let old = leases.into_iter().filter(|lease: &Member| {
            let is_persistent = lease.has_stat() && lease.session.is_none();
            is_persistent && state.seconds_since(lease.created) >= state.thresholds.abandoned
        });

        for lease in old.take(MAX_REPORTED) {
            let fact = PossiblyAbandoned {
                lease: (&lease.path).into(),
                holder_name: lease.identity.map(|name| Excerpt::new(&lease.path, name)),
                since: lease.created,
            };
            found.push(lock_finding(path, fact, severity, vec![lease.path]));
        }
    }
}

/// Reports holders of contended locks whose session has no connection, according to the servers.
fn holder_disconnected(state: &ClusterState, found: &mut Vec<Finding>) {
    const MAX_HOLDERS: usize = 8;

    if state.session_report.clients.is_empty() {
        return;
    }

    for (path, lock) in state.locks_with_waiters() {
        let Some(directory) = state.directory(path) else {
            continue;
        };

        for holder in lock.rule.holders(&directory, MAX_HOLDERS) {
            let client = state.current_client(holder.session, holder.created);
            let Some(client) = client.filter(|client| client.connected == Some(false)) else {
                continue;
            };

            let fact = HolderDisconnected {
                holder: state.client(&holder),
                expires: client.expires,
            };
            found.push(lock_finding(path, fact, Severity::Info, vec![holder.path]));
        }
    }
}

/// Reports a Curator semaphore that will never grant a lease again.
///
/// Observed with `InterProcessSemaphoreV2`, 5.7.1: if the first znode of `locks` is deleted, the
/// next client creates its lease too early, and two pending leases wait for each other. A pending
/// lease that is older than the last return of a lease should have been granted within
/// milliseconds.
fn wedged_semaphore(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, stalled) in state.wedged_semaphores() {
        let fact = WedgedSemaphore {
            lease: (&stalled.znode).into(),
            since: stalled.since,
        };
        let members = vec![stalled.znode.clone()];
        found.push(lock_finding(path, fact, Severity::Critical, members));
    }
}

/// Reports a semaphore whose inner lock is blocked by a znode that its client has forgotten
/// (kazoo#429).
fn blocked_semaphore(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, stalled) in state.blocked_semaphores() {
        let Some((.., waiter)) = state.contender(&stalled.znode) else {
            continue;
        };

        let fact = BlockedSemaphore {
            waiter: state.client(&waiter),
            znode: (&waiter.path).into(),
            since: stalled.since,
        };
        found.push(lock_finding(
            path,
            fact,
            Severity::Critical,
            vec![waiter.path],
        ));
    }
}

/// Reports holders whose znode still exists although their session does not.
fn holder_without_session(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, holder) in state.holders_without_session() {
        let Some(session) = holder.session else {
            continue;
        };

        let znode = (&holder.path).into();
        let fact = HolderWithoutSession { znode, session };
        found.push(lock_finding(
            &path,
            fact,
            Severity::Critical,
            vec![holder.path],
        ));
    }
}
