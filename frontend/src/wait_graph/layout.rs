//! Assigns columns and rows to nodes.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::wait_graph::{Cell, Diagram, Edge, Layout, Node, OutgoingEdges};

/// Assigns a column and a row to each node. Nodes that were in the `previous` layout keep their row
/// if possible.
pub fn compute_layout(diagram: &Diagram, previous: Option<&Layout>) -> Layout {
    let outgoing = diagram.outgoing_edges();
    let Traversal {
        preorder,
        topological,
        back_edges,
    } = depth_first(diagram, &outgoing);
    let column = columns(&topological, &outgoing, &back_edges);

    let mut grid = Grid::default();
    // Known nodes are placed first, so that new nodes don't move them. The previous layout is
    // ignored if it has more than twice as many rows as there are nodes now, because most rows
    // would stay empty.
    let is_dense = |previous: &&Layout| previous.rows <= 2 * diagram.nodes.len().max(4);

    if let Some(previous) = previous.filter(is_dense) {
        for node in &preorder {
            if let Some(cell) = previous.cells.get(*node) {
                grid.place(
                    node,
                    Cell {
                        column: column[*node],
                        row: cell.row,
                    },
                );
            }
        }
    }

    // The remaining nodes are placed in the row of their first blocker, or below it.
    let mut blocker: HashMap<&Node, &Node> = HashMap::new();

    for node in &preorder {
        let edges = outgoing.get(*node).into_iter().flatten();
        for edge in edges.filter(|edge| !back_edges.contains(**edge)) {
            blocker.entry(&edge.to).or_insert(node);
        }
    }

    for node in &preorder {
        if !grid.cells.contains_key(*node) {
            let blocker_row = blocker
                .get(*node)
                .and_then(|blocker| grid.cells.get(*blocker))
                .map(|cell| cell.row);
            grid.place_new(node, column[*node], blocker_row);
        }
    }

    let size = |read: fn(&Cell) -> usize| {
        grid.cells
            .values()
            .map(|cell| read(cell) + 1)
            .max()
            .unwrap_or(0)
    };

    Layout {
        columns: size(|cell| cell.column),
        rows: size(|cell| cell.row),
        back_edges: back_edges.into_iter().cloned().collect(),
        cells: grid.cells,
    }
}

struct Traversal<'a> {
    preorder: Vec<&'a Node>,
    /// The nodes in an order in which each blocker comes before its waiters.
    topological: Vec<&'a Node>,
    back_edges: BTreeSet<&'a Edge>,
}

/// Walks the diagram from blockers to waiters, starting at the deadlocks and then at the roots. An
/// edge to a node on the current path closes a cycle, and is returned as a back edge. The stack
/// holds each node of that path with the index of its next edge.
fn depth_first<'a>(diagram: &'a Diagram, outgoing: &OutgoingEdges<'a>) -> Traversal<'a> {
    let mut preorder = Vec::new();
    let mut topological = Vec::new();
    let mut back_edges = BTreeSet::new();
    let mut on_path: HashSet<&Node> = HashSet::new();
    let mut seen: HashSet<&Node> = HashSet::new();

    // A cycle is entered at its smallest session ID, so that the layout is stable.
    let mut by_session: Vec<&Node> = diagram.nodes.iter().collect();
    by_session.sort_unstable();

    let mut stack: Vec<(&Node, usize)> = Vec::new();
    let first = diagram
        .deadlocked
        .iter()
        .filter(|node| diagram.nodes.contains(node));

    for start in first.chain(diagram.roots()).chain(by_session) {
        if !seen.insert(start) {
            continue;
        }

        preorder.push(start);
        on_path.insert(start);
        stack.push((start, 0));

        while let Some((node, edge_index)) = stack.pop() {
            let Some(edge) = outgoing.get(node).and_then(|edges| edges.get(edge_index)) else {
                on_path.remove(node);
                topological.push(node);
                continue;
            };

            stack.push((node, edge_index + 1));
            if on_path.contains(&edge.to) {
                back_edges.insert(*edge);
            } else if seen.insert(&edge.to) {
                preorder.push(&edge.to);
                on_path.insert(&edge.to);
                stack.push((&edge.to, 0));
            }
        }
    }

    topological.reverse();
    Traversal {
        preorder,
        topological,
        back_edges,
    }
}

/// Assigns the columns. Each node is one column to the right of its rightmost blocker.
fn columns<'a>(
    topological: &[&'a Node],
    outgoing: &OutgoingEdges<'a>,
    back_edges: &BTreeSet<&Edge>,
) -> HashMap<&'a Node, usize> {
    let mut columns: HashMap<&Node, usize> = HashMap::new();

    for node in topological {
        let own_column = *columns.entry(node).or_default();

        let edges = outgoing.get(node).into_iter().flatten();
        for edge in edges.filter(|edge| !back_edges.contains(**edge)) {
            let column = columns.entry(&edge.to).or_default();
            *column = (*column).max(own_column + 1);
        }
    }

    columns
}

#[derive(Default)]
struct Grid {
    cells: BTreeMap<Node, Cell>,
    occupied: HashSet<Cell>,
    /// The last occupied column of each row.
    last_column: Vec<Option<usize>>,
}

impl Grid {
    fn place(&mut self, node: &Node, cell: Cell) {
        if self.occupied.insert(cell) {
            if self.last_column.len() <= cell.row {
                self.last_column.resize(cell.row + 1, None);
            }
            self.last_column[cell.row] = self.last_column[cell.row].max(Some(cell.column));
            self.cells.insert(node.clone(), cell);
        }
    }

    /// Places a node in the first row that is empty from `column` on. The search starts at the row
    /// of the node's blocker.
    fn place_new(&mut self, node: &Node, column: usize, blocker_row: Option<usize>) {
        let first = blocker_row.unwrap_or(0);
        let is_used = |row: &usize| {
            self.last_column
                .get(*row)
                .is_some_and(|last| *last >= Some(column))
        };
        let row = first + (first..).take_while(is_used).count();
        self.place(node, Cell { column, row });
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Left,
    Right,
    Up,
    Down,
}

/// All nodes that wait for `node`, directly or indirectly, and `node` itself.
pub fn transitive_waiters(diagram: &Diagram, node: &Node) -> BTreeSet<Node> {
    let outgoing = diagram.outgoing_edges();
    let mut found = BTreeSet::from([node.clone()]);
    let mut pending = vec![node];

    while let Some(blocker) = pending.pop() {
        for edge in outgoing.get(blocker).into_iter().flatten() {
            if found.insert(edge.to.clone()) {
                pending.push(&edge.to);
            }
        }
    }

    found
}

/// Returns the node to which an arrow key moves. The distance along `direction` counts first, and
/// the distance across it breaks ties.
pub fn nearest_node(layout: &Layout, node: &Node, direction: Direction) -> Option<Node> {
    let current = *layout.cells.get(node)?;
    let distance = |cell: &Cell| {
        let column = cell.column.abs_diff(current.column);
        let row = cell.row.abs_diff(current.row);

        match direction {
            Direction::Left if cell.column < current.column => Some((column, row)),
            Direction::Right if cell.column > current.column => Some((column, row)),
            Direction::Up if cell.row < current.row => Some((row, column)),
            Direction::Down if cell.row > current.row => Some((row, column)),
            _ => None,
        }
    };

    let candidates = layout
        .cells
        .iter()
        .filter_map(|(node, cell)| Some((distance(cell)?, *cell, node)));
    candidates.min().map(|(_, _, node)| node.clone())
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::SessionId;

    use super::*;
    use crate::wait_graph::{build_diagram, graph_of_edges};

    /// Builds a diagram from edges of the form `(waiter, blocker, lock name)`.
    fn diagram(edges: &[(i64, i64, &str)]) -> Diagram {
        build_diagram(&graph_of_edges(edges), &BTreeSet::new(), None)
    }

    /// Returns the column and the row of a session.
    fn cell(layout: &Layout, session: i64) -> (usize, usize) {
        let cell = layout.cells[&Node::Session(SessionId(session))];
        (cell.column, cell.row)
    }

    #[test]
    fn blockers_are_left_of_their_waiters() {
        let layout = compute_layout(&diagram(&[(2, 1, "a"), (3, 2, "a"), (4, 1, "b")]), None);
        assert_eq!(
            [1, 2, 3, 4].map(|session| cell(&layout, session)),
            [(0, 0), (1, 0), (2, 0), (1, 1)]
        );
        assert_eq!((layout.columns, layout.rows), (3, 2));
    }

    #[test]
    fn nodes_never_overlap() {
        let mut edges = Vec::new();
        // Each session waits for two others: at lock `a` for session 0, because the remainder is
        // always 0, and at lock `b` for its parent in a binary tree.
        for at in 1..120_i64 {
            edges.push((at, at * 7 % at, "a"));
            edges.push((at, at / 2, "b"));
        }
        let layout = compute_layout(&diagram(&edges), None);
        let cells: BTreeSet<Cell> = layout.cells.values().copied().collect();
        assert_eq!(cells.len(), layout.cells.len());
    }

    #[test]
    fn each_root_has_its_own_rows() {
        let layout = compute_layout(
            &diagram(&[(2, 1, "a"), (3, 1, "a"), (12, 11, "b"), (13, 12, "b")]),
            None,
        );
        assert_eq!(cell(&layout, 1).1, 0);
        assert_eq!(cell(&layout, 11), (0, 2));
        assert_eq!(cell(&layout, 13), (2, 2));
    }

    #[test]
    fn deadlock_has_one_back_edge() {
        let layout = compute_layout(&diagram(&[(1, 2, "a"), (2, 3, "b"), (3, 1, "c")]), None);
        assert_eq!(layout.back_edges.len(), 1);
        assert_eq!(layout.columns, 3);
        let back_edges = layout.back_edges.first().unwrap();
        assert_eq!(back_edges.to, Node::Session(SessionId(1)));
    }

    #[test]
    fn deadlock_comes_first_in_one_row() {
        let mut graph = graph_of_edges(&[
            (9, 8, "z"),
            (1, 2, "a"),
            (2, 3, "b"),
            (3, 1, "c"),
            (0, 2, "b"),
            (4, 1, "c"),
        ]);
        for node in &mut graph.sessions {
            node.deadlocked = (1..=3).contains(&node.session.0);
        }

        let layout = compute_layout(&build_diagram(&graph, &BTreeSet::new(), None), None);
        assert_eq!(
            [1, 3, 2].map(|session| cell(&layout, session)),
            [(0, 0), (1, 0), (2, 0)]
        );
        assert!(cell(&layout, 8).1 > 0);
    }

    #[test]
    fn remaining_nodes_keep_their_row() {
        let previous = compute_layout(&diagram(&[(2, 1, "a"), (3, 1, "b"), (12, 11, "c")]), None);
        // Session 2 has left, session 4 waits for 1, and 10 blocks 11.
        let after = compute_layout(
            &diagram(&[(3, 1, "b"), (4, 1, "a"), (11, 10, "d"), (12, 11, "c")]),
            Some(&previous),
        );
        assert_eq!(cell(&after, 1), cell(&previous, 1));
        assert_eq!(cell(&after, 3), cell(&previous, 3));
        assert_eq!(cell(&after, 12).1, cell(&previous, 12).1);
        assert_eq!(cell(&after, 11), (1, cell(&previous, 11).1));
    }

    #[test]
    fn waiter_moves_left_in_its_row() {
        let previous = compute_layout(&diagram(&[(2, 1, "a"), (3, 2, "a")]), None);
        let after = compute_layout(&diagram(&[(3, 2, "a")]), Some(&previous));
        assert_eq!(cell(&after, 2), (0, 0));
        assert_eq!(cell(&after, 3), (1, 0));
    }

    #[test]
    fn sparse_layout_is_recomputed() {
        let many: Vec<_> = (0..40).map(|at| (at * 2 + 1, at * 2, "a")).collect();
        let previous = compute_layout(&diagram(&many), None);
        let after = compute_layout(&diagram(&[(79, 78, "a")]), Some(&previous));
        assert_eq!(cell(&after, 78), (0, 0));
    }

    #[test]
    fn layout_is_deterministic() {
        let edges: Vec<_> = (1..=60).map(|at| (at, at / 2, "a")).collect();
        let mut reversed = edges.clone();
        reversed.reverse();
        let layout = compute_layout(&diagram(&edges), None);
        assert_eq!(layout, compute_layout(&diagram(&reversed), None));
        assert_eq!(layout, compute_layout(&diagram(&edges), Some(&layout)));
    }

    #[test]
    fn long_chain_fits_one_row() {
        let edges: Vec<_> = (1..400)
            .map(|at| (at, at - 1, if at % 5 == 0 { "a" } else { "b" }))
            .collect();
        let layout = compute_layout(&diagram(&edges), None);
        assert_eq!(layout.rows, 1);
        assert!(layout.columns > 100);
    }

    fn node(session: i64) -> Node {
        Node::Session(SessionId(session))
    }

    #[test]
    fn transitive_waiters_terminate_on_a_cycle() {
        let diagram = diagram(&[
            (2, 1, "a"),
            (3, 2, "b"),
            (1, 3, "c"),
            (4, 3, "b"),
            (9, 8, "d"),
        ]);

        let sessions = |key| {
            transitive_waiters(&diagram, &node(key))
                .into_iter()
                .filter_map(|key| key.session())
                .count()
        };

        assert_eq!(sessions(1), 4);
        assert_eq!(sessions(4), 1);
        assert_eq!(sessions(8), 2);
    }

    #[test]
    fn arrows_select_nearest_node() {
        let layout = compute_layout(&diagram(&[(2, 1, "a"), (3, 1, "a"), (4, 3, "b")]), None);
        assert_eq!(
            nearest_node(&layout, &node(1), Direction::Right),
            Some(node(2))
        );
        assert_eq!(
            nearest_node(&layout, &node(2), Direction::Down),
            Some(node(3))
        );
        assert_eq!(
            nearest_node(&layout, &node(4), Direction::Left),
            Some(node(3))
        );
        assert_eq!(nearest_node(&layout, &node(1), Direction::Up), None);
    }
}
