//! Findings from the watches on a lock: waiters that never wake, waiters without a znode, and many
//! that wake at once.

use zooscope_protocol::finding::watches::{
    Herd, HolderWaits, NeverWakes, PhantomWaiter, PredecessorGone, WatchesSuccessor,
};
use zooscope_protocol::{
    Finding, FindingFact, Member, MemberState, SessionId, Severity, ZnodePath,
};

use super::Check;
use crate::learn::watch_analysis::{SilentWaiter, WatchedLock};
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::members::sequence;
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[
    never_wakes,
    watches_successor,
    holder_waits,
    phantom_waiter,
    herd,
];

/// The maximum number of findings of one kind for one lock.
const MAX_REPORTED: usize = 3;

/// Reports waiters that watch no contender ahead of them, and so will not notice when it is their
/// turn.
fn never_wakes(state: &ClusterState, found: &mut Vec<Finding>) {
    for lock in state.watched_locks() {
        let path = lock.directory.path;
        // Skip a lock whose holder seems to wait, or that may have several holders. It does not
        // follow the assumed recipe, so it is unknown which watches its waiters should have.
        if state.watch_analysis.waiting_holders(path).next().is_some()
            || state.observations.may_be_shared(path)
        {
            continue;
        }

        let stuck_readers = state.stuck_readers(&lock);
        let silent = state
            .watch_analysis
            .silent_waiters(path)
            .filter_map(|(waiter, silent)| {
                let is_reported = stuck_readers
                    .iter()
                    .any(|(reader, _)| reader.path == *waiter);
                if is_reported {
                    return None;
                }

                let waiter = lock.current_waiter(waiter, &silent)?;
                silent_waiter_finding(state, &lock, &waiter, &silent)
            });
        found.extend(silent.take(MAX_REPORTED));
    }
}

/// Builds the finding for a waiter that will never wake. Returns `None` if the znode that it
/// watches was deleted between the two reports.
fn silent_waiter_finding(
    state: &ClusterState,
    lock: &WatchedLock<'_>,
    waiter: &Member,
    silent: &SilentWaiter,
) -> Option<Finding> {
    let is_later = |path: &&ZnodePath| {
        lock.member(path)
            .is_some_and(|member| waiter.order(&member).is_lt())
    };

    let later = silent.watched.iter().find(is_later);
    let client = state.client(waiter);
    let znode = (&waiter.path).into();
    let fact = match (later, silent.deleted.first()) {
        (Some(later), _) => FindingFact::from(WatchesSuccessor {
            waiter: client,
            znode,
            watched: later.into(),
            has_fix: false,
        }),
        (None, Some(deleted)) => FindingFact::from(PredecessorGone {
            waiter: client,
            znode,
            watched: deleted.into(),
        }),
        (None, None) if silent.watched.is_empty() => FindingFact::from(NeverWakes {
            waiter: client,
            znode,
        }),
        (None, None) => return None,
    };

    let watched = later.or(silent.deleted.first());
    let members = std::iter::once(&waiter.path)
        .chain(watched)
        .cloned()
        .collect();

    Some(lock_finding(
        lock.directory.path,
        fact,
        Severity::Critical,
        members,
    ))
}

/// Reports readers that wait for a writer behind them, which in turn waits for them. This is a bug
/// of kazoo before 2.9.
fn watches_successor(state: &ClusterState, found: &mut Vec<Finding>) {
    for lock in state.watched_locks() {
        for (reader, writer) in state.stuck_readers(&lock) {
            let fact = WatchesSuccessor {
                waiter: state.client(&reader),
                znode: (&reader.path).into(),
                watched: (&writer.path).into(),
                has_fix: true,
            };
            let members = vec![reader.path, writer.path];
            found.push(lock_finding(
                lock.directory.path,
                fact,
                Severity::Critical,
                members,
            ));
        }
    }
}

/// Reports supposed holders whose watches show that they are waiting for another contender.
fn holder_waits(state: &ClusterState, found: &mut Vec<Finding>) {
    for lock in state
        .watched_locks()
        .filter(|lock| lock.lock.recipe.declared.is_none())
    {
        let path = lock.directory.path;
        let holders = state
            .watch_analysis
            .waiting_holders(path)
            .filter_map(|(holder, czxid)| {
                let is_same = |member: &Member| {
                    member.czxid == *czxid && member.state == MemberState::Holding
                };
                lock.member(holder).filter(is_same)
            });

        for holder in holders.take(MAX_REPORTED) {
            let fact = HolderWaits {
                holder: state.client(&holder),
            };
            found.push(lock_finding(path, fact, Severity::Warn, vec![holder.path]));
        }
    }
}

/// Reports sessions that seem to be still waiting at a lock although their znode was deleted.
fn phantom_waiter(state: &ClusterState, found: &mut Vec<Finding>) {
    // Clients without a znode may watch a leader just to find it, as Accumulo's tablet servers do.
    let is_followed = |lock: &WatchedLock<'_>| {
        lock.lock.recipe.application.is_some() || state.is_election(lock.directory.path, lock.lock)
    };

    let locks = state.watched_locks();
    for lock in locks.filter(|lock| !is_followed(lock)) {
        let is_current = |(path, session): &&(ZnodePath, SessionId)| {
            let watched = lock.member(path);
            watched.is_some_and(|watched| has_lost_successor(&lock, &watched))
                && !lock.has_znode_near(*session, path)
        };
        let phantoms = state
            .watch_analysis
            .phantoms(lock.directory.path)
            .filter(is_current);

        for (path, session) in phantoms.take(MAX_REPORTED) {
            let fact = PhantomWaiter {
                session: *session,
                client: Some(state.session_client(*session, path)),
                watched: path.into(),
            };
            let members = vec![path.clone()];
            found.push(lock_finding(
                lock.directory.path,
                fact,
                Severity::Info,
                members,
            ));
        }
    }
}

/// Whether the znode that was created right after `watched` has been deleted.
///
/// A waiter watches its predecessor. So a session that watches without owning a znode can only be a
/// waiter that lost its znode if the next sequence number was given out and is gone. Otherwise the
/// session is just an observer.
fn has_lost_successor(lock: &WatchedLock<'_>, watched: &Member) -> bool {
    const MAX_SCANNED: usize = 1_000;

    let directory = watched
        .path
        .parent()
        .and_then(|path| lock.directory.tree.get(&path));
    let next = watched.sequence.and_then(|number| number.checked_add(1));
    let Some((directory, next)) = directory.zip(next) else {
        return true;
    };

    let was_created = i64::from(directory.stat().children_created()) > i64::from(next);
    let mut names = directory.children().take(MAX_SCANNED).map(|(name, _)| name);
    was_created
        && !names.any(|name| sequence::split(name).is_some_and(|(_, number)| number == next))
}

/// Reports a herd: many sessions that watch the same znode, and so all wake at once.
fn herd(state: &ClusterState, found: &mut Vec<Finding>) {
    const INFO_WATCHERS: usize = 20;
    const WARN_WATCHERS: usize = 100;

    // Any number of clients may follow the leader of an election.
    let locks = state.watched_locks();
    for lock in locks.filter(|lock| !state.is_election(lock.directory.path, lock.lock)) {
        let most_watched = lock
            .watches
            .by_path
            .iter()
            .max_by_key(|(_, sessions)| sessions.len());
        let Some((path, sessions)) =
            most_watched.filter(|(_, sessions)| sessions.len() >= INFO_WATCHERS)
        else {
            continue;
        };

        let severity = if sessions.len() >= WARN_WATCHERS {
            Severity::Warn
        } else {
            Severity::Info
        };
        let fact = Herd {
            znode: path.into(),
            session_count: saturating_u32(sessions.len()),
        };

        let members = vec![path.clone()];
        found.push(lock_finding(lock.directory.path, fact, severity, members));
    }
}
