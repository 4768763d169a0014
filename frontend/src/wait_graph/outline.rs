//! The wait graph on a phone: one node in each row, with waiters indented below their blocker.

use crate::wait_graph::{Cell, Layout, NODE_HEIGHT, NODE_WIDTH};

const MARGIN: f64 = 12.0;
const ROW_HEIGHT: f64 = 70.0;
const INDENT: f64 = 16.0;
/// The deepest level of indentation. Deeper nodes would be off the screen.
const MAX_DEPTH: usize = 7;

/// Gives each node a row of its own, in reading order.
pub fn outline(layout: &Layout) -> Layout {
    let mut cells: Vec<Cell> = layout.cells.values().copied().collect();
    cells.sort_unstable_by_key(|cell| (cell.row, cell.column));

    let mut outline = layout.clone();
    outline.rows = cells.len();
    // The new row of a node is the number of nodes before it in reading order. It keeps its column,
    // which becomes its indentation.
    for cell in outline.cells.values_mut() {
        cell.row =
            cells.partition_point(|other| (other.row, other.column) < (cell.row, cell.column));
    }
    outline
}

pub fn outline_position(cell: Cell) -> (f64, f64) {
    (
        MARGIN + cell.column.min(MAX_DEPTH) as f64 * INDENT,
        MARGIN + cell.row as f64 * ROW_HEIGHT,
    )
}

pub fn outline_height(outline: &Layout) -> f64 {
    outline.rows as f64 * ROW_HEIGHT
}

/// The `d` attribute of the edge from waiter to blocker, and the start of its label.
pub fn outline_edge(blocker: Cell, waiter: Cell) -> (String, (f64, f64)) {
    let (blocker_x, blocker_y) = outline_position(blocker);
    let (waiter_x, waiter_y) = outline_position(waiter);
    let from_y = waiter_y + NODE_HEIGHT / 2.0;

    if waiter.row < blocker.row {
        // An edge to a blocker further down runs along the right side, so that a cycle is visible.
        let lane = waiter_x.max(blocker_x) + NODE_WIDTH + INDENT;
        let from_x = waiter_x + NODE_WIDTH;
        let to_x = blocker_x + NODE_WIDTH + 3.0;
        let to_y = blocker_y + NODE_HEIGHT / 2.0;

        let path = format!("M{from_x} {from_y}H{lane}V{to_y}H{to_x}");
        return (path, (lane + 6.0, from_y + 14.0));
    }

    // Any other edge runs left from the waiter into the indentation, and then up to the bottom of
    // its blocker. `lane` is the x coordinate of the vertical part.
    let lane = blocker_x.min(waiter_x - INDENT) + INDENT / 2.0;
    let to_y = blocker_y + NODE_HEIGHT + 3.0;
    let path = format!("M{waiter_x} {from_y}H{lane}V{to_y}");
    (path, (waiter_x + 4.0, waiter_y - 7.0))
}
