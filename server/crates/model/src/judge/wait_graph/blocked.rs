//! Counts the clients that each lock and each session blocks, directly or through others.
//!
//! A node of the graph blocks the waiters that can be reached from it. The edges lead:
//!
//! - from a session to the locks that it holds, and to the waiters directly behind its own waiters
//! - from a lock to the waiters that wait for its holders
//! - from a waiter to its session
//!
//! Most of the graph is a forest, where the counts can simply be added. Only nodes that can be
//! reached in several ways need a search.
//!
//! A session that waits for two locks counts as one client. Several waiters of one session at one
//! lock are threads, and each counts as a client.

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use super::input::{LockSession, WaitInput};
use crate::saturating_u32;

/// The budget of search steps. Once it is used up, a waiter that can be reached in several ways is
/// counted several times.
const MAX_STEPS: usize = 2_000_000;

type Graph = DiGraph<(), (), usize>;

/// Returns the number of blocked clients for each lock, and for each session.
pub(super) fn count_blocked(input: &WaitInput) -> (Vec<u32>, Vec<u32>) {
    let sessions = input.sessions.len();
    let locks = input.locks.len();

    // The nodes are numbered in this order: all sessions, all locks, the waiters of the first lock,
    // the waiters of the second lock, and so on.
    let mut first_waiters = Vec::with_capacity(locks);
    let mut nodes = sessions + locks;
    for lock in &input.locks {
        first_waiters.push(nodes);
        nodes += lock.waiters.len();
    }

    let reachable = Reachability::of(&graph(input, &first_waiters, nodes), &weights(input));

    // A session does not block itself.
    let by_session = input.sessions.iter().enumerate().map(|(index, session)| {
        let own = session.waiting_threads();
        saturating_u32(reachable.waiters_behind(index).saturating_sub(own))
    });

    let by_lock = input.locks.iter().enumerate().map(|(index, lock)| {
        saturating_u32(
            reachable
                .waiters_behind(sessions + index)
                .max(lock.waiters.len()),
        )
    });
    (by_lock.collect(), by_session.collect())
}

/// Returns the number of clients that each node stands for. A waiter that has a session is counted
/// at the node of its session.
fn weights(input: &WaitInput) -> Vec<usize> {
    let sessions = input.sessions.iter().map(LockSession::waiting_threads);
    let locks = input.locks.iter().map(|_| 0);
    let waiters = input.locks.iter().flat_map(|lock| &lock.waiters);
    let waiters = waiters.map(|waiter| usize::from(waiter.session.is_none()));

    sessions.chain(locks).chain(waiters).collect()
}

fn graph(input: &WaitInput, first_waiters: &[usize], nodes: usize) -> Graph {
    let sessions = input.sessions.len();
    let mut graph = Graph::with_capacity(nodes, 2 * nodes);
    for _ in 0..nodes {
        graph.add_node(());
    }

    let mut add_edge = |from: usize, to: usize| {
        graph.add_edge(NodeIndex::new(from), NodeIndex::new(to), ());
    };
    for ((index, lock), first) in input.locks.iter().enumerate().zip(first_waiters) {
        for session in lock.holders.iter().filter_map(|holder| holder.session) {
            add_edge(session, sessions + index);
        }

        for (waiter_index, waiter) in lock.waiters.iter().enumerate() {
            let from = match waiter.waits_for {
                None => sessions + index,
                Some(other) => lock.waiters[other].session.unwrap_or(first + other),
            };
            add_edge(from, first + waiter_index);
            if let Some(session) = waiter.session {
                add_edge(first + waiter_index, session);
            }
        }
    }

    graph
}

/// The number of waiters that can be reached from each node.
struct Reachability {
    /// The strongly connected component of each node.
    component: Vec<usize>,
    /// The number of waiters that can be reached from each component, including the component's
    /// own.
    waiters: Vec<usize>,
}

impl Reachability {
    /// Computes the counts. `weights` has the number of clients that each node stands for.
    ///
    /// Each cycle is first merged into one component, which leaves an acyclic graph. If the
    /// components below a component form a tree, their counts are simply added. Otherwise a
    /// component could be counted twice, so a search visits each of them once.
    fn of(graph: &Graph, weights: &[usize]) -> Self {
        // In this list, each component comes after all components that can be reached from it.
        let components = kosaraju_scc(graph);
        let mut component = vec![0; graph.node_count()];
        let mut own_waiters = vec![0; components.len()];
        for (index, nodes) in components.iter().enumerate() {
            for node in nodes {
                component[node.index()] = index;
                own_waiters[index] += weights[node.index()];
            }
        }

        let mut successors: Vec<Vec<usize>> = vec![Vec::new(); components.len()];
        let mut predecessor_counts = vec![0_usize; components.len()];
        for (index, nodes) in components.iter().enumerate() {
            let neighbors = nodes.iter().flat_map(|node| graph.neighbors(*node));
            let others = neighbors
                .map(|node| component[node.index()])
                .filter(|other| *other != index);
            let mut others: Vec<usize> = others.collect();
            others.sort_unstable();
            others.dedup();
            others
                .iter()
                .for_each(|other| predecessor_counts[*other] += 1);
            successors[index] = others;
        }

        let total: usize = own_waiters.iter().sum();
        let mut waiters: Vec<usize> = Vec::with_capacity(components.len());
        let mut is_tree: Vec<bool> = Vec::with_capacity(components.len());
        let mut search = Search {
            steps_left: MAX_STEPS,
            visited_from: vec![usize::MAX; components.len()],
        };

        for index in 0..components.len() {
            is_tree.push(
                successors[index]
                    .iter()
                    .all(|other| predecessor_counts[*other] == 1 && is_tree[*other]),
            );

            let found = if is_tree[index] {
                None
            } else {
                search.count(index, &successors, &own_waiters)
            };
            let sum = successors[index]
                .iter()
                .map(|other| waiters[*other])
                .sum::<usize>()
                + own_waiters[index];
            waiters.push(found.unwrap_or_else(|| sum.min(total)));
        }

        Self { component, waiters }
    }

    fn waiters_behind(&self, node: usize) -> usize {
        self.waiters[self.component[node]]
    }
}

struct Search {
    steps_left: usize,
    /// For each component, the starting point of the last search that visited it.
    visited_from: Vec<usize>,
}

impl Search {
    /// Adds up the waiters of all reachable components. Returns `None` once the budget of steps is
    /// used up.
    fn count(
        &mut self,
        start: usize,
        successors: &[Vec<usize>],
        waiters: &[usize],
    ) -> Option<usize> {
        let mut open = vec![start];
        let mut sum = 0;
        self.visited_from[start] = start;

        while let Some(index) = open.pop() {
            sum += waiters[index];
            self.steps_left = self.steps_left.checked_sub(1 + successors[index].len())?;
            for other in &successors[index] {
                if self.visited_from[*other] != start {
                    self.visited_from[*other] = start;
                    open.push(*other);
                }
            }
        }

        Some(sum)
    }
}
