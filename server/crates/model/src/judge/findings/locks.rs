//! Locks that are held or waited for too long, and holders whose clients may be gone.

use zooscope_protocol::fact::Excerpt;
use zooscope_protocol::finding::holders::{HolderDisconnected, HolderWithoutSession};
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::finding::holds::{
    ContendersGiveUp, HeldLong, HeldLongOrElection, LongHold, OverdueHold, WaitingLong,
};
use zooscope_protocol::finding::leases::{BlockedSemaphore, PossiblyAbandoned, WedgedSemaphore};
use zooscope_protocol::{Finding, FindingFact, LockKind, Member, Severity, Timestamp, ZnodePath};

use super::Check;
use crate::learn::MIN_WAIT_MS;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::DetectedLock;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[
    held_long,
    overdue_hold,
    waiting_long,
    possibly_abandoned,
    holder_disconnected,
    wedged_semaphore,
    blocked_semaphore,
    holder_without_session,
    contenders_give_up,
];

/// Excludes elections, because leaders are expected to stay.
pub(crate) fn contended_locks(
    state: &ClusterState,
) -> impl Iterator<Item = (&ZnodePath, &DetectedLock)> {
    let locks = state
        .catalog
        .locks
        .iter()
        .map(|(path, lock)| (path, lock.as_ref()));

    locks.filter(|(path, lock)| lock.counts.waiter_count > 0 && changes_hands(state, path, lock))
}

/// Whether a waiter of this lock is blocked, unlike a candidate in an election.
pub(crate) fn changes_hands(state: &ClusterState, path: &ZnodePath, lock: &DetectedLock) -> bool {
    match lock.kind {
        LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore => true,
        LockKind::Election => !state.is_election(path, lock),
        LockKind::Lease | LockKind::Barrier | LockKind::Group => false,
    }
}

/// When the first client began to wait that is still in line or has timed out. An attempt that does not wait is in line for a moment, too.
fn blocked_since(state: &ClusterState, path: &ZnodePath, lock: &DetectedLock) -> Option<Timestamp> {
    let observations = &state.observations;
    let is_wait = |since: &Timestamp| {
        let attempts = observations.attempts(path);
        let min_wait_ms = match attempts.and_then(|attempts| attempts.repeated_since()) {
            None => 0,
            Some(_) if state.may_be_election(path) => {
                state.thresholds.waiting.warn.saturating_mul(1_000)
            }
            Some(_) => MIN_WAIT_MS,
        };
        since.millis_until(state.at) >= min_wait_ms
            && observations
                .locks
                .get(path)
                .is_some_and(|track| track.contended_ms(state.at) >= MIN_WAIT_MS)
    };

    let in_line = lock.counts.waiting_since.filter(is_wait);
    let timed_out = state.timeouts(path).map(|timeouts| timeouts.since);
    in_line.into_iter().chain(timed_out).min()
}

fn held_long(state: &ClusterState, found: &mut Vec<Finding>) {
    let thresholds = &state.thresholds;

    let tried = state
        .observations
        .all_attempts()
        .filter_map(|(path, _)| Some((path, state.lock(path)?)));
    let between_attempts = tried.filter(|(_, lock)| lock.counts.waiter_count == 0);

    for (path, lock) in contended_locks(state).chain(between_attempts) {
        let tenure = state.observations.tenure(path);
        let Some((tenure, blocked_since)) = tenure.zip(blocked_since(state, path, lock)) else {
            continue;
        };

        // A holder that has kept a client waiting for long is named at once, even before its own threshold.
        let held_s = state.seconds_since(tenure.since);
        let waited_s = state.seconds_since(blocked_since);
        let has_blocked = held_s.min(waited_s) >= thresholds.waiting.warn;
        let severity = thresholds.held.severity(held_s);
        let Some(severity) = severity.or(has_blocked.then_some(Severity::Info)) else {
            continue;
        };

        // A slow lock makes its clients wait, but a holder that takes the usual time is not to blame.
        let usual = state.usual_hold(path, lock);
        let is_usual = usual.is_some_and(|usual| held_s < 2 * u64::from(usual.ms) / 1_000);
        if is_usual && !state.may_be_election(path) {
            continue;
        }

        let Some((hold, holder)) = long_hold(state, path, lock) else {
            continue;
        };

        // A wait has lower thresholds, but the blocker must never look better than its victim.
        let severity = severity.max(thresholds.waiting.severity(waited_s).unwrap_or(severity));
        let (fact, severity) = match state.may_be_election(path) {
            false => (FindingFact::from(HeldLong { hold }), severity),
            true => (
                FindingFact::from(HeldLongOrElection { hold }),
                severity.min(Severity::Warn),
            ),
        };
        found.push(lock_finding(path, fact, severity, vec![holder]));
    }
}

/// The present hold, and the znode of its first holder.
fn long_hold(
    state: &ClusterState,
    path: &ZnodePath,
    lock: &DetectedLock,
) -> Option<(LongHold, ZnodePath)> {
    let tenure = state.observations.tenure(path)?;
    let holder = lock.rule.holders(&state.directory(path)?, 1).pop()?;

    // Where holds overlap, it only measures how long the first holder stays the first.
    let usual = state
        .usual_hold(path, lock)
        .filter(|_| !lock.kind.has_shared_holds());
    let hold = LongHold {
        lock: path.into(),
        holder: state.client(&holder),
        other_holders: lock.counts.held_by.saturating_sub(1),
        since: tenure.since,
        start: HoldStart::of_first(lock.kind, tenure.seen, holder.has_stat()),
        usual_ms: usual.map(|usual| usual.ms),
        is_usual_estimated: usual.is_some_and(|usual| usual.is_estimate),
        waiter_count: lock.counts.waiter_count.max(state.timed_out_count(path)),
        has_timeouts: state.timeouts(path).is_some(),
    };
    Some((hold, holder.path))
}

fn overdue_hold(state: &ClusterState, found: &mut Vec<Finding>) {
    let locks = state.catalog.locks.iter();

    for (path, lock) in locks.filter(|(_, lock)| lock.may_have_unseen_waiters()) {
        let recent = state.usual_holds().of(path);
        let limit_ms = recent.and_then(|recent| recent.limit_ms(&state.thresholds));
        let limit_ms = limit_ms.unwrap_or(state.thresholds.held.warn.saturating_mul(1_000));

        let tenure = state.observations.tenure(path);
        if tenure.is_some_and(|tenure| tenure.since.millis_until(state.at) >= limit_ms)
            && let Some((hold, holder)) = long_hold(state, path, lock)
        {
            let longest_ms = recent.and_then(|recent| recent.longest_ordinary_ms());
            let fact = OverdueHold { hold, longest_ms };
            found.push(lock_finding(path, fact, Severity::Warn, vec![holder]));
        }
    }
}

fn waiting_long(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, lock) in contended_locks(state) {
        let Some(since) = lock.counts.waiting_since else {
            continue;
        };

        let severity = state
            .thresholds
            .waiting
            .severity(state.seconds_since(since));
        let Some(severity) = severity else { continue };

        let waiter = state
            .directory(path)
            .and_then(|directory| lock.rule.waiters(&directory, 1).pop());
        let Some(waiter) = waiter else { continue };

        let fact = WaitingLong {
            waiter: state.client(&waiter),
            since,
            is_private: !waiter.has_stat(),
        };
        let severity = match state.may_be_election(path) {
            true => severity.min(Severity::Warn),
            false => severity,
        };
        found.push(lock_finding(path, fact, severity, vec![waiter.path]));
    }
}

/// Old persistent leases of a semaphore. They belong to no session, so they stay when their client dies.
fn possibly_abandoned(state: &ClusterState, found: &mut Vec<Finding>) {
    const MAX_SCANNED: usize = 1_000;
    const MAX_REPORTED: usize = 10;

    let locks = state.catalog.locks.iter();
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

        let is_old = |lease: &Member| {
            let is_persistent = lease.has_stat() && lease.session.is_none();
            is_persistent && state.seconds_since(lease.created) >= state.thresholds.abandoned
        };

        let old = lock
            .rule
            .holders(&directory, MAX_SCANNED)
            .into_iter()
            .filter(is_old);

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

fn holder_disconnected(state: &ClusterState, found: &mut Vec<Finding>) {
    const MAX_HOLDERS: usize = 8;

    if state.session_report.clients.is_empty() {
        return;
    }

    for (path, lock) in state
        .catalog
        .locks
        .iter()
        .filter(|(_, lock)| lock.counts.waiter_count > 0)
    {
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

/// A Curator semaphore that never grants a lease again.
///
/// Observed with `InterProcessSemaphoreV2`, 5.7.1: if the first znode of `locks` is deleted, the next client creates its lease too early,
/// and two pending leases wait for each other. A pending lease that is older than the last return of a lease should have been granted
/// within milliseconds.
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

/// A znode that its client has forgotten is first in the inner lock of a semaphore (kazoo#429).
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

/// Never critical, because some applications elect their leader this way: the standby tries the lock on a timer.
fn contenders_give_up(state: &ClusterState, found: &mut Vec<Finding>) {
    /// A hold of this many usual ones is a warning from the first threshold on.
    const OVERDUE_HOLDS: u64 = 10;

    for (path, attempts) in state.observations.all_attempts() {
        // `held_long` reports the clients that wait before they give up.
        let Some(since) = attempts
            .repeated_since()
            .filter(|_| state.timeouts(path).is_none())
        else {
            continue;
        };

        let failing_s = state.seconds_since(since);
        let Some(severity) = state.thresholds.held.severity(failing_s) else {
            continue;
        };
        let Some((.., holder)) = state
            .observations
            .tenure(path)
            .and_then(|tenure| state.contender(&tenure.holder))
        else {
            continue;
        };

        let usual_ms = state.usual_holds().usual_ms(path).map(u64::from);
        let is_overdue = usual_ms.is_some_and(|usual| failing_s >= OVERDUE_HOLDS * usual / 1_000);
        let severity = match is_overdue {
            true => Severity::Warn,
            false => severity.min(Severity::Warn),
        };

        let fact = ContendersGiveUp {
            holder: state.client(&holder),
            since,
        };
        found.push(lock_finding(path, fact, severity, vec![holder.path]));
    }
}
