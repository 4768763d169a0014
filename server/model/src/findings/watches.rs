//! Findings from the watches on a lock: waiters that never wake, waiters without a znode, and many that wake at once.

use zooscope_protocol::{Finding, Member, MemberState, SessionId, Severity, ZnodePath};

use crate::directory_findings::lock_finding;
use crate::holders::describe_member;
use crate::state::ClusterState;
use crate::watch_analysis::{SilentWaiter, WatchedLock};

/// The maximum number of findings of one kind for one lock.
const MAX_REPORTED: usize = 3;

pub(super) fn never_wakes(state: &ClusterState, found: &mut Vec<Finding>) {
    for lock in state.watched_locks() {
        let path = lock.directory.path;
        // The lock has another recipe, so the expected watches are unknown.
        if state.watch_analysis.waiting_holders(path).next().is_some() {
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
                let waiter = lock
                    .current_waiter(waiter, &silent)
                    .filter(|_| !is_reported)?;
                describe_silent(&lock, &waiter, &silent)
            });
        found.extend(silent.take(MAX_REPORTED));
    }
}

/// `None` if the watched znode was deleted between the two reports.
fn describe_silent(
    lock: &WatchedLock<'_>,
    waiter: &Member,
    silent: &SilentWaiter,
) -> Option<Finding> {
    let is_later = |path: &&ZnodePath| {
        lock.member(path)
            .is_some_and(|member| waiter.order(&member).is_lt())
    };

    let later = silent.watched.iter().find(is_later);
    let (code, explanation) = match (later, silent.deleted.first()) {
        (Some(later), _) => (
            "watches_later",
            format!(
                "and watches {0}, which is behind it and waits for it, so neither continues (a bug in kazoo before 2.9). End the session \
                 of {0}, and update kazoo.",
                later.name(),
            ),
        ),
        (None, Some(deleted)) => (
            "predecessor_gone",
            format!(
                "and watches {}, which no longer exists, so it never wakes up. Restart its client.",
                deleted.name()
            ),
        ),
        (None, None) if silent.watched.is_empty() => (
            "never_wakes",
            "but does not watch its predecessor, according to two reports of its server. It never wakes up, and blocks the lock once it \
             is first. Restart its client."
                .to_owned(),
        ),
        (None, None) => return None,
    };
    let sentence = format!(
        "{} waits as {} {explanation}",
        describe_member(waiter),
        waiter.name
    );

    let watched = later.or(silent.deleted.first());
    let members = std::iter::once(&waiter.path)
        .chain(watched)
        .cloned()
        .collect();

    Some(lock_finding(
        lock.directory.path,
        code,
        Severity::Critical,
        sentence,
        members,
    ))
}

pub(super) fn watches_later(state: &ClusterState, found: &mut Vec<Finding>) {
    for lock in state.watched_locks() {
        found.extend(state.stuck_readers(&lock).into_iter().map(|(reader, writer)| {
            let sentence = format!(
                "{} waits as {} and watches {writer}, which is behind it and waits for it, so neither continues (a bug in kazoo before \
                 2.9). Delete {writer}, or end its session, and update kazoo.",
                describe_member(&reader),
                reader.name,
                writer = writer.name,
            );
            let members = vec![reader.path, writer.path];
            lock_finding(lock.directory.path, "watches_later", Severity::Critical, sentence, members)
        }));
    }
}

pub(super) fn holder_waits(state: &ClusterState, found: &mut Vec<Finding>) {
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

        found.extend(holders.take(MAX_REPORTED).map(|holder| {
            let sentence = format!(
                "{} looks like the holder, but ZooKeeper's watches show that it waits for another client. So this lock has another \
                 recipe, and its holder is unknown. Declare the recipe.",
                describe_member(&holder)
            );
            lock_finding(path, "holder_waits", Severity::Warn, sentence, vec![holder.path])
        }));
    }
}

pub(super) fn phantom_waiter(state: &ClusterState, found: &mut Vec<Finding>) {
    for lock in state.watched_locks() {
        let is_current = |(path, session): &&(ZnodePath, SessionId)| {
            lock.member(path).is_some() && !lock.has_znode_near(*session, path)
        };
        let phantoms = state
            .watch_analysis
            .phantoms(lock.directory.path)
            .filter(is_current);

        found.extend(phantoms.take(MAX_REPORTED).map(|(path, session)| {
            let sentence = format!(
                "Session {session} watches {} but has no znode here. Most likely it stopped waiting after a timeout, or it only observes \
                 the lock. If its znode was deleted while it waited, it queues again at the tail when it wakes up, or takes the lock \
                 without a znode (go-zookeeper).",
                path.name()
            );
            lock_finding(lock.directory.path, "phantom_waiter", Severity::Info, sentence, vec![path.clone()])
        }));
    }
}

/// Many sessions that watch one znode.
pub(super) fn herd(state: &ClusterState, found: &mut Vec<Finding>) {
    const INFO_WATCHERS: usize = 20;
    const WARN_WATCHERS: usize = 100;

    for lock in state.watched_locks() {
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
        let sentence = format!(
            "{} sessions watch {}. When it changes, all of them wake up and send requests at the same time, and almost all have to wait \
             again.",
            sessions.len(),
            path.name()
        );

        found.push(lock_finding(
            lock.directory.path,
            "herd",
            severity,
            sentence,
            vec![path.clone()],
        ));
    }
}
