//! A stuck lock is one that has a problem and does not change hands. Its holders and waiters come
//! first in lists.

use std::collections::BTreeMap;

use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::stream::view::WaitGraph;
use zooscope_protocol::{SessionId, ZnodePath};

use crate::revision::Revision;

/// Returns the severity of a lock's problem if one of the lock's own holders is to blame. Otherwise
/// returns `HarmLevel::None`.
fn level(revision: &Revision, lock: &ZnodePath) -> HarmLevel {
    let level = revision.causes().level(lock);
    if level.is_problem() && !revision.blockers(lock).is_empty() {
        level
    } else {
        HarmLevel::None
    }
}

/// Returns the sessions that block a lock, each with the worst harm level among its locks.
pub(super) fn holders(revision: &Revision) -> BTreeMap<SessionId, HarmLevel> {
    let causes = revision.causes();

    let mut levels = BTreeMap::new();
    for path in causes
        .paths()
        .filter(|path| causes.level(path).is_problem())
    {
        for session in revision
            .blockers(path)
            .iter()
            .filter_map(|(tenure, _)| tenure.session)
        {
            let worst = levels.entry(session).or_default();
            *worst = causes.level(path).max(*worst);
        }
    }
    levels
}

/// Gives each session in the wait graph the worst level among the locks that it holds or awaits.
/// Then moves the deadlocked sessions, and the sessions and edges of stuck locks, to the front.
pub(super) fn mark_chains(revision: &Revision, graph: &mut WaitGraph) {
    for node in &mut graph.sessions {
        let locks = node.holds.iter().chain(&node.waits);
        let worst = locks.map(|lock| level(revision, lock)).max();
        node.harm_level = worst.unwrap_or_default();
    }

    graph
        .sessions
        .sort_by_key(|node| (!node.deadlocked, node.harm_level.rank()));
    graph
        .edges
        .sort_by_cached_key(|edge| level(revision, &edge.lock).rank());
}
