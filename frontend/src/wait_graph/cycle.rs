//! The wait graph of one deadlock.

use zooscope_protocol::Timestamp;
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::history::problem::CycleWait;
use zooscope_protocol::stream::view::{WaitEdge, WaitGraph, WaitNode};

/// Builds the wait graph of a deadlock's cycle. `blocked_total` is always 0, because the cycle does
/// not tell how many clients each session blocks.
pub fn cycle_graph(cycle: &[CycleWait], since: Timestamp) -> WaitGraph {
    let node = |wait: &CycleWait| WaitNode {
        session: wait.session,
        identity: wait.name.clone(),
        client: None,
        holds: vec![wait.holds.clone()],
        waits: vec![wait.waits_for.clone()],
        blocked_total: 0,
        root: false,
        deadlocked: true,
        harm_level: HarmLevel::Deadlock,
    };

    // A long cycle is truncated, so its last session may wait for a session that is not included.
    let edge = |wait: &CycleWait| {
        let holder = cycle.iter().find(|other| other.holds == wait.waits_for)?;

        Some(WaitEdge {
            waiter: wait.session,
            blocker: holder.session,
            lock: wait.waits_for.clone(),
            since,
            held: true,
            any: false,
        })
    };

    WaitGraph {
        sessions: cycle.iter().map(node).collect(),
        edges: cycle.iter().filter_map(edge).collect(),
        ..WaitGraph::default()
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{SessionId, ZnodePath};

    use super::*;

    /// Returns the `(waiter, blocker)` pairs of a cycle whose members are
    /// `(session, held lock, awaited lock)`.
    fn edges(cycle: &[(i64, &str, &str)]) -> Vec<(i64, i64)> {
        let wait = |(session, holds, waits_for): &(i64, &str, &str)| CycleWait {
            session: SessionId(*session),
            name: None,
            holds: ZnodePath::parse(holds).unwrap(),
            waits_for: ZnodePath::parse(waits_for).unwrap(),
        };

        let cycle: Vec<CycleWait> = cycle.iter().map(wait).collect();
        let edges = cycle_graph(&cycle, Timestamp(0)).edges.into_iter();
        edges.map(|edge| (edge.waiter.0, edge.blocker.0)).collect()
    }

    #[test]
    fn each_session_waits_for_the_holder_of_its_lock() {
        let cycle = [(1, "/a", "/b"), (2, "/b", "/c"), (3, "/c", "/a")];
        assert_eq!(edges(&cycle), [(1, 2), (2, 3), (3, 1)]);
        assert_eq!(edges(&cycle[..2]), [(1, 2)], "a cut cycle stays open");
    }
}
