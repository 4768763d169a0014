//! Events on a time axis, such as elections and outages of ZooKeeper.

use zooscope_protocol::cluster::ensemble::{EnsembleMark, MarkKind};

use crate::timeline::{Shape, TimeRange, frame};

/// The class of a mark's shape and of its swatch in a legend.
pub fn mark_class(kind: MarkKind) -> &'static str {
    match kind {
        MarkKind::Election | MarkKind::ZxidElection => "mark-election",
        MarkKind::Outage => "mark-outage",
        MarkKind::ServerOutage | MarkKind::SlowWrites => "mark-server",
    }
}

/// One frame for each mark in the range.
pub fn mark_shapes(range: TimeRange, marks: &[EnsembleMark]) -> Vec<Shape> {
    let is_visible = |mark: &&EnsembleMark| mark.since <= range.to && mark.until >= range.from;
    let shape = |mark: &EnsembleMark| {
        let sides = (range.position(mark.since), range.position(mark.until));
        (mark_class(mark.kind), frame(sides))
    };

    marks.iter().filter(is_visible).map(shape).collect()
}

/// Assigns each label to a line of text so that no labels overlap. A label gets `None` if there is
/// no room for it. Each label is given by its left and right edge, and earlier labels take
/// precedence.
pub fn label_lines(labels: &[(f64, f64)], line_count: usize) -> Vec<Option<usize>> {
    let mut lines: Vec<Option<usize>> = Vec::new();

    for (left, right) in labels {
        let is_free = |line: &usize| {
            let mut placed = lines.iter().zip(labels);
            !placed.any(|(taken, (from, to))| *taken == Some(*line) && from < right && left < to)
        };
        lines.push((0..line_count).find(is_free));
    }

    lines
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Timestamp;

    use super::*;

    #[test]
    fn labels_never_overlap() {
        let labels = [(0.0, 10.0), (5.0, 15.0), (8.0, 9.0), (10.0, 20.0)];
        assert_eq!(label_lines(&labels, 2), [Some(0), Some(1), None, Some(0)]);
    }

    #[test]
    fn marks_are_cut_to_the_range() {
        let mark = |kind, since, until| EnsembleMark {
            kind,
            since: Timestamp(since),
            until: Timestamp(until),
            server: None,
        };
        let marks = [
            mark(MarkKind::Election, 500, 500),
            mark(MarkKind::Outage, 900, 1_200),
            mark(MarkKind::Election, 1_200, 1_200),
        ];

        let range = TimeRange::ending_at(Timestamp(2_000), 1_000);
        assert_eq!(
            mark_shapes(range, &marks),
            [
                ("mark-outage", frame((0.0, 200.0))),
                ("mark-election", frame((200.0, 200.0))),
            ]
        );
    }
}
