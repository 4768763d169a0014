//! Groups long chains and large sets of waiters, so that a large graph stays readable.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use zooscope_protocol::SessionId;

use crate::wait_graph::{Diagram, Edge, Node, WaitEdge, WaitGraph};

/// The number of nodes that stay visible before the rest are collapsed into a group.
const MAX_VISIBLE: usize = 3;
/// The smallest group that saves space, because a group takes as much space as one node.
const MIN_GROUP_SIZE: usize = 2;

type EdgesBySession<'a> = HashMap<SessionId, Vec<&'a WaitEdge>>;

/// Builds the diagram, with all groups collapsed except those in `expanded`. Selected and
/// deadlocked sessions are always visible.
pub fn build_diagram(
    graph: &WaitGraph,
    expanded: &BTreeSet<Node>,
    selected: Option<SessionId>,
) -> Diagram {
    let deadlocked = graph
        .sessions
        .iter()
        .filter(|node| node.deadlocked)
        .map(|node| node.session);
    let mut grouping = Grouping {
        pinned: deadlocked.clone().chain(selected).collect(),
        ..Grouping::default()
    };

    for edge in &graph.edges {
        grouping.waits.entry(edge.waiter).or_default().push(edge);
        grouping.blocks.entry(edge.blocker).or_default().push(edge);
    }

    grouping.group_chains();
    grouping.group_leaves(graph);

    let shown_node = |session: SessionId| match grouping.group_of.get(&session) {
        Some(group) if !expanded.contains(group) => group.clone(),
        _ => Node::Session(session),
    };

    let mut diagram = Diagram {
        deadlocked: deadlocked.map(Node::Session).collect(),
        ..Diagram::default()
    };
    diagram.deadlocked.sort_unstable();

    let mut shown = BTreeSet::new();

    for node in &graph.sessions {
        let key = shown_node(node.session);
        if let Node::Group(..) = key {
            diagram
                .groups
                .entry(key.clone())
                .or_default()
                .push(node.session);
        }

        if shown.insert(key.clone()) {
            diagram.nodes.push(key);
        }
    }

    // Edges between the same nodes at the same lock become one.
    let mut edges: BTreeMap<(Node, Node, String), Edge> = BTreeMap::new();

    for edge in &graph.edges {
        let from = shown_node(edge.blocker);
        let to = shown_node(edge.waiter);
        let lock = edge.lock.to_string();
        if from == to || !shown.contains(&from) || !shown.contains(&to) {
            continue;
        }

        let new_edge = Edge {
            from: from.clone(),
            to: to.clone(),
            lock: lock.clone(),
            held: edge.held,
            any: edge.any,
        };

        edges
            .entry((from, to, lock))
            .and_modify(|existing| existing.held |= edge.held)
            .or_insert(new_edge);
    }

    diagram.edges = edges.into_values().collect();
    diagram
}

#[derive(Default)]
struct Grouping<'a> {
    /// The edges in which each session is the waiter.
    waits: EdgesBySession<'a>,
    /// The edges in which each session is the blocker.
    blocks: EdgesBySession<'a>,
    /// The sessions that must stay visible.
    pinned: BTreeSet<SessionId>,
    group_of: HashMap<SessionId, Node>,
}

impl<'a> Grouping<'a> {
    /// Returns the edges to a session's blocker and to its waiter, if the session is a link in a
    /// simple chain. Such a link has one blocker and at most one waiter, both at the same lock.
    fn chain_link(&self, session: SessionId) -> Option<(&'a WaitEdge, Option<&'a WaitEdge>)> {
        let [before] = self.waits.get(&session)?.as_slice() else {
            return None;
        };

        match self.blocks.get(&session).map_or(&[][..], Vec::as_slice) {
            [] => Some((before, None)),
            [after] if after.lock == before.lock => Some((before, Some(after))),
            _ => None,
        }
    }

    /// Collapses the tail of each long chain of waiters into a group.
    fn group_chains(&mut self) {
        let mut heads: Vec<&WaitEdge> = self.waits.values().flatten().copied().collect();
        heads.retain(|edge| {
            // A chain starts where the blocker is not part of the same chain.
            let is_inside = self
                .chain_link(edge.blocker)
                .is_some_and(|(before, _)| before.lock == edge.lock);
            !is_inside && self.chain_link(edge.waiter).is_some()
        });

        for head in heads {
            let mut members = Vec::new();
            let mut session = head.waiter;
            let mut seen = BTreeSet::new();

            while let Some((_, after)) = self.chain_link(session)
                && seen.insert(session)
            {
                members.push(session);
                let Some(after) = after else { break };
                session = after.waiter;
            }

            self.add_group(&members, &Node::Group(head.blocker, head.lock.to_string()));
        }
    }

    /// Groups sessions that wait for the same blockers and block nobody.
    fn group_leaves(&mut self, graph: &WaitGraph) {
        let mut groups: BTreeMap<(Vec<SessionId>, &str), Vec<SessionId>> = BTreeMap::new();

        for node in &graph.sessions {
            let waits = self.waits.get(&node.session).map_or(&[][..], Vec::as_slice);
            let Some(first) = waits.first() else { continue };

            let one_lock = waits.iter().all(|edge| edge.lock == first.lock);
            if one_lock
                && !self.blocks.contains_key(&node.session)
                && !self.group_of.contains_key(&node.session)
            {
                let mut blockers: Vec<SessionId> = waits.iter().map(|edge| edge.blocker).collect();
                blockers.sort_unstable();
                groups
                    .entry((blockers, first.lock.as_str()))
                    .or_default()
                    .push(node.session);
            }
        }

        for ((blockers, lock), mut waiters) in groups {
            waiters.sort_unstable_by_key(|session| (self.waits[session][0].since, *session));
            if let Some(first) = blockers.first() {
                self.add_group(&waiters, &Node::Group(*first, lock.to_owned()));
            }
        }
    }

    /// Puts all but the first [`MAX_VISIBLE`] of the `sessions` into `group`.
    fn add_group(&mut self, sessions: &[SessionId], group: &Node) {
        let rest = sessions.get(MAX_VISIBLE..).unwrap_or_default();
        // No group is formed if one of its sessions must stay visible.
        if rest.len() < MIN_GROUP_SIZE || rest.iter().any(|session| self.pinned.contains(session)) {
            return;
        }
        self.group_of
            .extend(rest.iter().map(|session| (*session, group.clone())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait_graph::graph_of_edges;

    /// Builds a line of `length` waiters behind session 0. Each edge is
    /// `(waiter, blocker, lock name)`.
    fn chain(length: i64) -> WaitGraph {
        let edges: Vec<_> = (1..=length).map(|at| (at, at - 1, "a")).collect();
        graph_of_edges(&edges)
    }

    fn collapsed(graph: &WaitGraph) -> Diagram {
        build_diagram(graph, &BTreeSet::new(), None)
    }

    fn visible_sessions(diagram: &Diagram) -> Vec<i64> {
        diagram
            .nodes
            .iter()
            .filter_map(|key| key.session().map(|session| session.0))
            .collect()
    }

    #[test]
    fn long_chain_is_grouped() {
        let diagram = collapsed(&chain(20));
        assert_eq!(visible_sessions(&diagram), [0, 1, 2, 3]);
        let key = Node::Group(SessionId(0), "/locks/a".to_owned());
        assert_eq!(diagram.groups[&key].len(), 17);
        let last = diagram.edges.iter().find(|edge| edge.to == key).unwrap();
        assert_eq!(last.from, Node::Session(SessionId(3)));
    }

    #[test]
    fn short_chain_is_not_grouped() {
        assert_eq!(collapsed(&chain(4)).nodes.len(), 5);
    }

    #[test]
    fn open_group_is_expanded() {
        let key = Node::Group(SessionId(0), "/locks/a".to_owned());
        assert_eq!(
            build_diagram(&chain(20), &BTreeSet::from([key]), None)
                .nodes
                .len(),
            21
        );

        assert_eq!(
            build_diagram(&chain(20), &BTreeSet::new(), Some(SessionId(9)))
                .nodes
                .len(),
            21
        );
    }

    #[test]
    fn chain_ends_at_holder_of_another_lock() {
        let mut edges: Vec<_> = (1..=10).map(|at| (at, at - 1, "a")).collect();
        edges.push((50, 5, "b"));
        let diagram = collapsed(&graph_of_edges(&edges));
        assert!(visible_sessions(&diagram).contains(&5));

        assert!(
            diagram
                .groups
                .keys()
                .any(|key| *key == Node::Group(SessionId(5), "/locks/a".to_owned()))
        );
    }

    #[test]
    fn many_waiters_are_grouped() {
        let edges: Vec<_> = (1..=30).map(|at| (at, 0, "a")).collect();
        let diagram = collapsed(&graph_of_edges(&edges));
        assert_eq!(visible_sessions(&diagram), [0, 1, 2, 3]);
        assert_eq!(diagram.edges.len(), 4);
    }

    #[test]
    fn deadlock_is_never_grouped() {
        // Twelve sessions form a ring, in which each waits for the one before it.
        let mut cycle = graph_of_edges(
            &(0..12)
                .map(|at| (at, (at + 11) % 12, "a"))
                .collect::<Vec<_>>(),
        );
        assert_eq!(collapsed(&cycle).nodes.len(), 12);

        for node in &mut cycle.sessions {
            node.deadlocked = true;
        }
        assert_eq!(collapsed(&cycle).nodes.len(), 12);
    }

    #[test]
    fn edge_order_does_not_matter() {
        let mut edges: Vec<_> = (1..=30)
            .map(|at| (at, at / 3, if at % 2 == 0 { "a" } else { "b" }))
            .collect();
        let before = graph_of_edges(&edges);
        edges.reverse();
        let after = graph_of_edges(&edges);
        assert_eq!(collapsed(&before), collapsed(&after));
    }
}
