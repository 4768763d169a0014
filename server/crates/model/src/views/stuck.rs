//! Stuck locks: those that have a problem and do not change hands. Their holders and waiters come first in lists.

use std::collections::BTreeMap;

use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::view::WaitGraph;
use zooscope_protocol::{SessionId, ZnodePath};

use crate::revision::Revision;

/// `HarmLevel::None` unless the lock is stuck. The holder of a busy lock is not to blame for its problem.
fn stuck_level(revision: &Revision, lock: &ZnodePath) -> HarmLevel {
    let level = revision.causes().level(lock);
    if level < HarmLevel::Warn {
        return HarmLevel::None;
    }

    let state = revision.full();
    let min_seconds = state
        .thresholds
        .held
        .info
        .min(state.thresholds.waiting.info);
    let tenure = state.observations.tenure(lock);
    let is_held_long =
        tenure.is_some_and(|tenure| state.seconds_since(tenure.since) >= min_seconds);

    if is_held_long || level == HarmLevel::Deadlock {
        level
    } else {
        HarmLevel::None
    }
}

/// The sessions that hold stuck locks, each with the worst level.
pub(super) fn holders(revision: &Revision) -> BTreeMap<SessionId, HarmLevel> {
    const MAX_HOLDERS: usize = 100;

    let mut levels = BTreeMap::new();
    for path in revision.causes().paths() {
        let level = stuck_level(revision, path);
        if level == HarmLevel::None {
            continue;
        }

        let found = revision.lock(path).zip(revision.full().directory(path));
        let Some((lock, directory)) = found else {
            continue;
        };

        let holders = revision.visible_members(lock.rule.holders(&directory, MAX_HOLDERS));
        for session in holders.iter().filter_map(|holder| holder.session) {
            let worst = levels.entry(session).or_insert(level);
            *worst = level.max(*worst);
        }
    }
    levels
}

/// Sets the level of each session, and moves the stuck chains to the front.
pub(super) fn mark_chains(revision: &Revision, graph: &mut WaitGraph) {
    for node in &mut graph.sessions {
        let locks = node.holds.iter().chain(&node.waits);
        let worst = locks.map(|lock| stuck_level(revision, lock)).max();
        node.harm_level = worst.unwrap_or_default();
    }

    graph
        .sessions
        .sort_by_key(|node| (!node.deadlocked, node.harm_level.rank()));
    graph
        .edges
        .sort_by_cached_key(|edge| stuck_level(revision, &edge.lock).rank());
}
