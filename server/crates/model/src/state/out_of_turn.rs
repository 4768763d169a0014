//! Finds the contenders of read/write locks that hold the lock out of turn: an earlier contender
//! should block them, but does not.
//!
//! A contender that watches no blocker may also be a waiter that will never wake. So it counts as a
//! holder only if its library is known to grant the lock in that position.

use std::collections::BTreeMap;

use zooscope_protocol::{LockMode, ZnodePath};

use crate::learn::watch_analysis::{Unblocked, WatchedLock};
use crate::recognize::members::WatchEvidence;
use crate::state::ClusterState;
use crate::tree::Name;

/// Returns the new evidence for each lock at which the last report has changed the set of holders
/// out of turn.
pub(crate) fn evidence_of_holders(state: &ClusterState) -> BTreeMap<ZnodePath, WatchEvidence> {
    let changed = |lock: WatchedLock<'_>| {
        let path = lock.directory.path;
        let known = &lock.directory.member_index?.evidence;

        // A client that was paused before it could set its watch only seemed to hold the lock. Drop
        // it once it watches a blocker.
        let still_holds = |name: &&Name| {
            let member = path.child(name).ok().and_then(|path| lock.member(&path));
            member.is_some_and(|member| !lock.watches_blocker(&member))
        };
        let kept = known.holders_out_of_turn.iter().filter(still_holds);

        let unblocked = state.watch_analysis.unblocked(path);
        let found = unblocked
            .filter(|unblocked| is_explained(state, &lock, unblocked))
            .map(|unblocked| Name::from(unblocked.contender.name()));

        let evidence = WatchEvidence {
            holders_out_of_turn: kept.cloned().chain(found).collect(),
            ..known.clone()
        };
        (evidence != *known).then(|| (path.clone(), evidence))
    };

    state.watched_locks().filter_map(changed).collect()
}

/// Whether a known behaviour of a library explains why a contender does not watch its blocker, so
/// that the contender holds the lock. A reader may have downgraded from a write lock, and a writer
/// may be a plain kazoo lock.
fn is_explained(state: &ClusterState, lock: &WatchedLock<'_>, unblocked: &Unblocked) -> bool {
    let Some((contender, blocker)) = lock
        .member(&unblocked.contender)
        .zip(lock.member(&unblocked.blocker))
    else {
        return false;
    };

    // A paused client cannot set its watch.
    let silent = &state.session_report.silent;
    if contender
        .session
        .is_some_and(|session| silent.contains(&session))
    {
        return false;
    }

    if contender.mode == LockMode::Read {
        let readers = state.observations.possible_downgrades(lock.directory.path);
        return readers.is_some_and(|readers| readers.contains(contender.name.as_str()));
    }

    // kazoo's `Lock` (2.11) creates the same kind of znode as a `WriteLock`, but ignores readers. A
    // real `WriteLock` would be watching the reader whose number is just before its own.
    blocker.sequence.and_then(|number| number.checked_add(1)) == contender.sequence
}
