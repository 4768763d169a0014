//! Locks that are held or waited for too long, and holders whose clients may be gone.

use zooscope_protocol::{Finding, LockKind, Member, Severity, ZnodePath};

use crate::directory_findings::lock_finding;
use crate::holders::{HolderRule, describe_member};
use crate::members::MemberKind;
use crate::recipes::{DetectedLock, kind_by_name};
use crate::state::ClusterState;
use crate::tree::Znode;

/// Excludes elections, because leaders are expected to stay.
pub(crate) fn contended_locks(
    state: &ClusterState,
) -> impl Iterator<Item = (&ZnodePath, &DetectedLock)> {
    let locks = state
        .catalog
        .locks
        .iter()
        .map(|(path, lock)| (path, lock.as_ref()));

    locks.filter(|(_, lock)| {
        let changes_hands = matches!(
            lock.kind,
            LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore
        );
        changes_hands && lock.counts.waiter_count > 0
    })
}

pub(super) fn held_long(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, lock) in contended_locks(state) {
        let Some(tenure) = state.observations.tenures.get(path) else {
            continue;
        };

        let severity = state
            .thresholds
            .held
            .severity(state.seconds_since(tenure.since));
        let Some(severity) = severity else { continue };

        let holder = state
            .directory(path)
            .and_then(|directory| lock.rule.holders(&directory, 1).pop());
        let Some(holder) = holder else { continue };

        let client = describe_member(&holder);
        let held = if tenure.seen {
            format!("{client} has held this lock since {:#}", tenure.since)
        } else {
            // ZooKeeper stores when a contender queued, not when it acquired.
            format!(
                "{client} holds this lock and has been in its queue since {:#}",
                tenure.since
            )
        };

        let (severity, remark) = election_remark(state, path, lock, severity);
        let sentence = format!("{held}. Other clients are waiting.{remark}");
        found.push(lock_finding(
            path,
            "held_long",
            severity,
            sentence,
            vec![holder.path],
        ));
    }
}

pub(super) fn waiting_long(state: &ClusterState, found: &mut Vec<Finding>) {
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

        let (severity, remark) = election_remark(state, path, lock, severity);
        let sentence = format!(
            "{} has been waiting for this lock since {since:#}.{remark}",
            describe_member(&waiter)
        );

        found.push(lock_finding(
            path,
            "waiting_long",
            severity,
            sentence,
            vec![waiter.path],
        ));
    }
}

/// Lowers the severity and adds a remark if the lock may be an election. Some elections have the layout of a mutex, and leaders hold for
/// long.
fn election_remark(
    state: &ClusterState,
    path: &ZnodePath,
    lock: &DetectedLock,
    severity: Severity,
) -> (Severity, &'static str) {
    let is_election = |name: &&str| name.ends_with("Election") || name.ends_with("LeaderSelector");
    let is_mutex =
        || changes_hands_often(state, path) || kind_by_name(path) == Some(LockKind::Mutex);
    if !lock.recipe.names.iter().any(is_election) || is_mutex() {
        return (severity, "");
    }

    (
        severity.min(Severity::Warn),
        " This is normal for a leader election.",
    )
}

/// Whether contenders have left at least once an hour since the directory was created. Candidates for an election stay.
fn changes_hands_often(state: &ClusterState, path: &ZnodePath) -> bool {
    const MIN_DELETED: u32 = 10;
    const HOUR_MS: u64 = 3_600_000;
    let Some(stat) = state.tree.get(path).map(Znode::stat) else {
        return false;
    };
    let deleted = stat.children_deleted();
    deleted >= MIN_DELETED
        && u64::from(deleted).saturating_mul(HOUR_MS) >= stat.ctime.millis_until(state.at)
}

/// Old persistent leases of a semaphore. They belong to no session, so they stay when their client dies.
pub(super) fn possibly_abandoned(state: &ClusterState, found: &mut Vec<Finding>) {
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

        found.extend(old.take(MAX_REPORTED).map(|lease| {
            let sentence = format!(
                "{} has held a persistent lease since {:#}. It may be abandoned: ZooKeeper keeps the lease when its client dies. If the client is \
                 no longer running, release {}.",
                lease.identity.as_deref().unwrap_or("A client without an identifier"),
                lease.created,
                lease.name,
            );
            lock_finding(path, "possibly_abandoned", severity, sentence, vec![lease.path])
        }));
    }
}

pub(super) fn holder_disconnected(state: &ClusterState, found: &mut Vec<Finding>) {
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

            let end = match client.expires {
                Some(expires) => format!("at about {expires:#}"),
                None => "when it times out".to_owned(),
            };
            let sentence = format!(
                "{} holds this lock and has no connection to any server. Unless its client reconnects, its session ends {end}, and the \
                 next client gets the lock. Waiting is safer than releasing.",
                describe_member(&holder)
            );

            let members = vec![holder.path];
            found.push(lock_finding(
                path,
                "holder_disconnected",
                Severity::Info,
                sentence,
                members,
            ));
        }
    }
}

/// A Curator semaphore that never grants a lease again.
///
/// Observed with `InterProcessSemaphoreV2`, 5.7.1: if the first znode of `locks` is deleted, the next client creates its lease too early,
/// and two pending leases wait for each other. A pending lease that is older than the last return of a lease should have been granted
/// within milliseconds.
pub(super) fn wedged_semaphore(state: &ClusterState, found: &mut Vec<Finding>) {
    for (path, stalled) in state.wedged_semaphores() {
        let sentence = format!(
            "This semaphore is stuck: a lease was returned, but {} has been pending since at least {:#}. Two clients have created leases \
             at the same time and wait for each other, because a znode of `locks` was deleted, or because the maximum number of leases \
             was reduced. Delete the pending lease, and wait for the next finding before you delete another one.",
            stalled.lease.name(),
            stalled.since,
        );

        let members = vec![stalled.lease.clone()];
        found.push(lock_finding(
            path,
            "wedged_semaphore",
            Severity::Critical,
            sentence,
            members,
        ));
    }
}
