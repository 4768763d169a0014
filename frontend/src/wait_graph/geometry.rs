//! Pixel coordinates of nodes and edges.

use crate::wait_graph::{Cell, Layout};

pub const NODE_WIDTH: f64 = 184.0;
pub const NODE_HEIGHT: f64 = 46.0;
const CELL_WIDTH: f64 = 320.0;
/// The length of the straight part at the start of an edge. The edge's label stands there, because
/// no other edge crosses that part.
const LABEL_LENGTH: f64 = 100.0;
const ARROW_LENGTH: f64 = 8.0;
const CELL_HEIGHT: f64 = 66.0;
const MARGIN: f64 = 20.0;
/// Space below the nodes for edges that close a cycle.
const BACK_EDGE_DEPTH: f64 = 10.0;

pub fn node_position(cell: Cell) -> (f64, f64) {
    (
        MARGIN + cell.column as f64 * CELL_WIDTH,
        MARGIN + cell.row as f64 * CELL_HEIGHT,
    )
}

pub fn diagram_size(layout: &Layout) -> (f64, f64) {
    let last = Cell {
        column: layout.columns.saturating_sub(1),
        row: layout.rows.saturating_sub(1),
    };
    let (x, y) = node_position(last);

    let extra_height = if layout.back_edges.is_empty() {
        0.0
    } else {
        BACK_EDGE_DEPTH
    };

    (
        x + NODE_WIDTH + MARGIN,
        y + NODE_HEIGHT + MARGIN + extra_height,
    )
}

/// Returns the SVG path (the `d` attribute) of the edge from waiter to blocker, and the position of
/// its label. A back edge is one that closes a cycle. Every edge ends 3 pixels before the blocker,
/// to leave room for the tip of its arrow.
pub fn edge_path(blocker: Cell, waiter: Cell, is_back_edge: bool) -> (String, (f64, f64)) {
    let (blocker_x, blocker_y) = node_position(blocker);
    let (waiter_x, waiter_y) = node_position(waiter);

    if is_back_edge {
        // A back edge runs below both nodes, so that the cycle is visible.
        let from = waiter_x + NODE_WIDTH / 2.0;
        let to = blocker_x + NODE_WIDTH / 2.0;
        let start_y = waiter_y + NODE_HEIGHT;
        let end_y = blocker_y + NODE_HEIGHT;

        // The horizontal part of the edge runs between two rows of nodes.
        let lane = start_y.max(end_y) + BACK_EDGE_DEPTH;
        let above_lane = lane - 5.0;
        let radius = corner_radius(from, to);

        let down = format!(
            "M{from} {start_y}V{above_lane}Q{from} {lane} {} {lane}",
            from + radius
        );
        let across = format!("H{}", to - radius);
        let up = format!("Q{to} {lane} {to} {above_lane}V{}", end_y + 3.0);
        return (down + &across + &up, ((from + to) / 2.0, lane + 4.0));
    }

    // A normal edge leaves the waiter to the left: straight below its label, then in a curve to the
    // blocker's row, and straight again for the arrow.
    let from_y = waiter_y + NODE_HEIGHT / 2.0;
    let to_y = blocker_y + NODE_HEIGHT / 2.0;
    let to_x = blocker_x + NODE_WIDTH + 3.0;

    let curve_x = waiter_x - LABEL_LENGTH;
    let bend = curve_x.midpoint(to_x + ARROW_LENGTH);
    let arrow_x = to_x + ARROW_LENGTH;
    let curve = format!("C{bend} {from_y} {bend} {to_y} {arrow_x} {to_y}");
    let path = format!("M{waiter_x} {from_y}H{curve_x}{curve}H{to_x}");
    (path, (waiter_x - LABEL_LENGTH / 2.0, from_y - 7.0))
}

/// Returns the radius of a back edge's corners, which is negative if the edge runs to the left.
fn corner_radius(from: f64, to: f64) -> f64 {
    5.0_f64.min((to - from).abs() / 2.0).copysign(to - from)
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PanZoom {
    pub x: f64,
    pub y: f64,
    pub scale: f64,
}

impl PanZoom {
    pub const MIN_SCALE: f64 = 0.2;
    const MAX_SCALE: f64 = 2.0;

    pub const IDENTITY: Self = Self {
        x: 0.0,
        y: 0.0,
        scale: 1.0,
    };

    /// Shows the whole diagram in `window`, at a scale between `min_scale` and 1.
    pub fn fit(diagram: (f64, f64), window: (f64, f64), min_scale: f64) -> Self {
        let (width, height) = diagram;
        let (window_width, window_height) = window;

        let scale = (window_width / width).min(window_height / height);
        let scale = if scale.is_finite() {
            scale.clamp(min_scale, 1.0)
        } else {
            1.0
        };

        Self {
            scale,
            ..Self::IDENTITY
        }
    }

    /// Enlarges a diagram and centres it horizontally. `None` if `window` has no room for that.
    pub fn enlarged(diagram: (f64, f64), window: (f64, f64)) -> Option<Self> {
        const MAX_ENLARGEMENT: f64 = 1.6;

        let (width, height) = diagram;
        let (window_width, window_height) = window;
        let scale = (window_width / width)
            .min(window_height / height)
            .min(MAX_ENLARGEMENT);

        (scale > 1.0).then_some(Self {
            x: (window_width - width * scale) / 2.0,
            y: 0.0,
            scale,
        })
    }

    pub fn panned(self, (right, down): (f64, f64)) -> Self {
        Self {
            x: self.x + right,
            y: self.y + down,
            ..self
        }
    }

    /// Zooms by `factor`, while the point `(x, y)` of the window stays in place.
    pub fn zoomed(self, factor: f64, (x, y): (f64, f64)) -> Self {
        let scale = (self.scale * factor).clamp(Self::MIN_SCALE, Self::MAX_SCALE);
        let ratio = scale / self.scale;
        Self {
            x: x - (x - self.x) * ratio,
            y: y - (y - self.y) * ratio,
            scale,
        }
    }

    /// Moves as little as possible to show `cell`.
    pub fn revealing(self, cell: Cell, window: (f64, f64)) -> Self {
        let (x, y) = node_position(cell);
        let (window_width, window_height) = window;

        // Along one axis, `shift` converts the node's edges to window coordinates, with a margin,
        // and returns the distance to move. If the node does not fit, its start stays visible.
        let shift = |start: f64, size: f64, offset: f64, window: f64| {
            let end = (start + size) * self.scale + offset + MARGIN;
            let start = start * self.scale + offset - MARGIN;

            if start < 0.0 {
                -start
            } else if end > window {
                (window - end).max(-start)
            } else {
                0.0
            }
        };

        self.panned((
            shift(x, NODE_WIDTH, self.x, window_width),
            shift(y, NODE_HEIGHT, self.y, window_height),
        ))
    }
}

/// Removes the middle of a name with more than `max_length` characters.
pub fn truncate_middle(name: &str, max_length: usize) -> String {
    let count = name.chars().count();
    if count <= max_length {
        return name.to_owned();
    }

    let tail = max_length / 2;
    let head: String = name
        .chars()
        .take(max_length.saturating_sub(tail + 1))
        .collect();
    let tail: String = name.chars().skip(count - tail).collect();
    format!("{head}…{tail}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fit_never_enlarges() {
        assert_eq!(
            PanZoom::fit((1000.0, 100.0), (500.0, 400.0), 0.2).scale,
            0.5
        );
        assert_eq!(PanZoom::fit((100.0, 100.0), (500.0, 400.0), 0.2).scale, 1.0);
        assert_eq!(
            PanZoom::fit((9000.0, 100.0), (500.0, 400.0), 0.6).scale,
            0.6
        );
        assert_eq!(PanZoom::fit((0.0, 0.0), (0.0, 0.0), 0.2).scale, 1.0);
    }

    #[test]
    fn zooming_keeps_the_point_under_the_pointer() {
        let pan_zoom = PanZoom {
            x: 10.0,
            y: 20.0,
            scale: 1.0,
        }
        .zoomed(1.5, (100.0, 80.0));
        assert_eq!(
            pan_zoom,
            PanZoom {
                x: -35.0,
                y: -10.0,
                scale: 1.5
            }
        );
        assert_eq!(PanZoom::IDENTITY.zoomed(100.0, (0.0, 0.0)).scale, 2.0);
    }

    #[test]
    fn selected_node_is_revealed() {
        let cell = Cell { column: 4, row: 0 };
        let pan_zoom = PanZoom::IDENTITY.revealing(cell, (800.0, 400.0));
        let (x, _) = node_position(cell);
        assert_eq!(x + pan_zoom.x + NODE_WIDTH + MARGIN, 800.0);
        assert_eq!(pan_zoom.revealing(cell, (800.0, 400.0)), pan_zoom);
    }

    #[test]
    fn back_edge_runs_between_rows() {
        let (path, label) = edge_path(Cell { column: 2, row: 0 }, Cell { column: 0, row: 0 }, true);
        assert_eq!(path, "M112 66V71Q112 76 117 76H747Q752 76 752 71V69");
        assert!(label.1 < node_position(Cell { column: 0, row: 1 }).1);
    }

    #[test]
    fn crossing_edge_is_straight_below_its_label() {
        let (path, label) = edge_path(
            Cell { column: 0, row: 1 },
            Cell { column: 1, row: 0 },
            false,
        );
        assert!(path.starts_with("M340 43H240C"), "{path}");
        assert_eq!(label, (290.0, 36.0));
    }

    #[test]
    fn long_names_are_truncated_in_the_middle() {
        assert_eq!(truncate_middle("worker-7", 17), "worker-7");
        assert_eq!(
            truncate_middle("ip-10-2-0-7.eu-west-1.internal", 11),
            "ip-10…ernal"
        );
    }
}
