//! Locks with contenders of several libraries, which may not exclude each other.

use zooscope_protocol::finding::holders::{Exclusion, TwoLibraries};
use zooscope_protocol::{Finding, LockMode, Member, MemberState, Severity, ZnodePath};

use super::Check;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::holders::{HolderRule, SeveralLibraries};
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[two_libraries, mutex_and_semaphore];

/// Reports directories in which different libraries have contenders. The first contender of the
/// first library is compared with the first contender of each other library, and the worst pair is
/// reported. Two readers are no conflict.
fn two_libraries(state: &ClusterState, found: &mut Vec<Finding>) {
    for path in state.locks_of_several_libraries() {
        let Some(directory) = state.directory(path) else {
            continue;
        };

        let heads = SeveralLibraries::new(&directory).heads();
        let Some(((_, first), later)) = heads.split_first() else {
            continue;
        };

        let pairs = later
            .iter()
            .filter(|(_, second)| first.mode != LockMode::Read || second.mode != LockMode::Read)
            .map(|(_, second)| (exclusion(state, path, second), second));
        let worst = pairs.max_by_key(|(exclusion, _)| severity(*exclusion));
        let Some((exclusion, second)) = worst else {
            continue;
        };

        let fact = TwoLibraries {
            first: state.client(first),
            second: state.client(second),
            exclusion,
        };
        let members = vec![first.path.clone(), second.path.clone()];
        found.push(lock_finding(path, fact, severity(exclusion), members));
    }
}

/// Reports paths that are held as a mutex and as a Curator semaphore at the same time.
fn mutex_and_semaphore(state: &ClusterState, found: &mut Vec<Finding>) {
    let locks = state.checked_locks();
    for (path, lock) in locks
        .filter(|(_, lock)| lock.rule == HolderRule::CuratorSemaphore && lock.counts.held_by > 1)
    {
        let holders = state
            .directory(path)
            .map(|directory| lock.rule.holders(&directory, 2));

        if let Some([first, second]) = holders.as_deref()
            && first.mode != LockMode::Lease
        {
            let exclusion = Exclusion::MutexAndSemaphore;
            let fact = TwoLibraries {
                first: state.client(first),
                second: state.client(second),
                exclusion,
            };
            let members = vec![first.path.clone(), second.path.clone()];
            found.push(lock_finding(path, fact, severity(exclusion), members));
        }
    }
}

/// Decides whether `second`, the first contender of another library, waits for the holder or holds
/// the lock as well. Only the servers' watches can prove that both hold it.
fn exclusion(state: &ClusterState, lock: &ZnodePath, second: &Member) -> Exclusion {
    let mut unblocked = state.watch_analysis.unblocked_heads(lock);

    if second.state == MemberState::Waiting {
        Exclusion::Waits
    } else if unblocked.any(|(path, czxid)| (path, *czxid) == (&second.path, second.czxid)) {
        Exclusion::BothHold
    } else {
        Exclusion::Unknown
    }
}

fn severity(exclusion: Exclusion) -> Severity {
    match exclusion {
        Exclusion::Waits => Severity::Info,
        Exclusion::Unknown => Severity::Warn,
        Exclusion::BothHold | Exclusion::MutexAndSemaphore => Severity::Critical,
    }
}
