//! Layout of the wait-for graph.
//!
//! Blockers are drawn to the left of their waiters. Sessions keep their row while they are in the
//! graph. The layout depends only on the graph and the previous layout, not on the order of the
//! edges.

mod cycle;
mod geometry;
mod grouping;
mod layout;
mod outline;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use zooscope_protocol::SessionId;
use zooscope_protocol::stream::view::{WaitEdge, WaitGraph};

pub use self::cycle::*;
pub use self::geometry::*;
pub use self::grouping::*;
pub use self::layout::*;
pub use self::outline::*;

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Node {
    Session(SessionId),
    /// Waiters behind this session at this lock, shown as one node.
    Group(SessionId, String),
}

/// The visible nodes and edges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagram {
    /// The nodes, beginning with the sessions that block the most others.
    pub nodes: Vec<Node>,
    pub groups: BTreeMap<Node, Vec<SessionId>>,
    pub edges: Vec<Edge>,
    /// Sessions in a deadlock. They are drawn first.
    pub deadlocked: Vec<Node>,
}

/// An edge from a blocker to a waiter.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Edge {
    pub from: Node,
    pub to: Node,
    pub lock: String,
    /// Whether the blocker holds the lock. Otherwise the blocker is only ahead of the waiter in the
    /// lock's line.
    pub held: bool,
    /// Whether the waiter continues when any one of several blockers releases.
    pub any: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Cell {
    pub column: usize,
    pub row: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    pub cells: BTreeMap<Node, Cell>,
    /// Edges that close a cycle.
    pub back_edges: BTreeSet<Edge>,
    pub columns: usize,
    pub rows: usize,
}

type OutgoingEdges<'a> = HashMap<&'a Node, Vec<&'a Edge>>;

impl Diagram {
    /// Returns the outgoing edges of each node. They are sorted, so that the layout does not depend
    /// on the order of the input.
    fn outgoing_edges(&self) -> OutgoingEdges<'_> {
        let mut outgoing = OutgoingEdges::new();
        for edge in &self.edges {
            outgoing.entry(&edge.from).or_default().push(edge);
        }

        let position: HashMap<&Node, usize> = self
            .nodes
            .iter()
            .enumerate()
            .map(|(index, key)| (key, index))
            .collect();

        for edges in outgoing.values_mut() {
            // Edges into a deadlock come before the edges to other waiters.
            edges.sort_by_key(|edge| {
                (
                    !self.deadlocked.contains(&edge.to),
                    &edge.lock,
                    position.get(&edge.to),
                    *edge,
                )
            });
        }

        outgoing
    }

    /// Nodes that wait for no visible node.
    fn roots(&self) -> Vec<&Node> {
        let waiting: BTreeSet<&Node> = self.edges.iter().map(|edge| &edge.to).collect();
        self.nodes
            .iter()
            .filter(|key| !waiting.contains(key))
            .collect()
    }
}

impl Node {
    pub fn session(&self) -> Option<SessionId> {
        match self {
            Self::Session(session) => Some(*session),
            Self::Group(..) => None,
        }
    }
}

/// Builds a graph for tests. Each edge is `(waiter, blocker, lock name)`.
#[cfg(test)]
fn graph_of_edges(edges: &[(i64, i64, &str)]) -> WaitGraph {
    use zooscope_protocol::finding::HarmLevel;
    use zooscope_protocol::stream::view::WaitNode;
    use zooscope_protocol::{Timestamp, ZnodePath};

    let lock = |name: &str| ZnodePath::parse(&format!("/locks/{name}")).unwrap();
    let mut sessions: Vec<i64> = edges
        .iter()
        .flat_map(|(waiter, blocker, _)| [*blocker, *waiter])
        .collect();
    sessions.sort_unstable();
    sessions.dedup();

    let node = |session: &i64| WaitNode {
        session: SessionId(*session),
        identity: None,
        client: None,
        holds: Vec::new(),
        waits: Vec::new(),
        blocked_total: 0,
        root: edges.iter().all(|(waiter, ..)| waiter != session),
        deadlocked: false,
        harm_level: HarmLevel::None,
    };

    let edge = |(waiter, blocker, name): &(i64, i64, &str)| WaitEdge {
        waiter: SessionId(*waiter),
        blocker: SessionId(*blocker),
        lock: lock(name),
        since: Timestamp(0),
        held: true,
        any: false,
    };

    WaitGraph {
        sessions: sessions.iter().map(node).collect(),
        edges: edges.iter().map(edge).collect(),
        ..WaitGraph::default()
    }
}
