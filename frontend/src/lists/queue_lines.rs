//! The lines of the list of queues: its groups and their rows.

use std::collections::HashMap;

use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::view::QueueList;
use zooscope_protocol::{Queue, QueueKind, QueueState, ZnodePath};

/// In the order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QueueGroup {
    WithProblem,
    InUse,
    Empty,
    DeadLetters,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum QueueLine {
    Heading(QueueGroup),
    Queue(ZnodePath),
}

impl QueueGroup {
    fn of(queue: &Queue) -> Self {
        if queue.has_problem() {
            Self::WithProblem
        } else if queue.kind == QueueKind::DeadLetter {
            Self::DeadLetters
        } else if queue.state == Some(QueueState::Empty) {
            Self::Empty
        } else {
            Self::InUse
        }
    }

    /// `None` if some of its rows may not be loaded.
    pub fn size(self, list: &QueueList) -> Option<usize> {
        let groups = || list.rows.iter().map(Self::of);
        let is_complete =
            list.rows.len() >= list.total as usize || groups().next_back() > Some(self);
        is_complete.then(|| groups().filter(|group| *group == self).count())
    }
}

/// Only the default order has groups. A queue of the `pinned` lines stays in its group, so that it does not move away under the pointer.
pub fn queue_lines(list: &QueueList, pinned: &[QueueLine]) -> Vec<QueueLine> {
    let line = |queue: &Queue| QueueLine::Queue(queue.path.clone());
    if list.sort != QueueSort::Worst {
        return list.rows.iter().map(line).collect();
    }

    let pinned = groups_by_path(pinned);
    let group_of = |queue: &Queue| {
        pinned
            .get(&queue.path)
            .copied()
            .unwrap_or_else(|| QueueGroup::of(queue))
    };
    let mut rows: Vec<_> = list
        .rows
        .iter()
        .map(|queue| (group_of(queue), line(queue)))
        .collect();
    rows.sort_by_key(|(group, _)| *group);

    let mut lines = Vec::new();
    let mut current = None;
    for (group, row) in rows {
        if current.replace(group) != Some(group) {
            lines.push(QueueLine::Heading(group));
        }
        lines.push(row);
    }
    lines
}

fn groups_by_path(lines: &[QueueLine]) -> HashMap<&ZnodePath, QueueGroup> {
    let mut groups = HashMap::new();
    let mut current = None;
    for line in lines {
        match line {
            QueueLine::Heading(group) => current = Some(*group),
            QueueLine::Queue(path) => groups.extend(current.map(|group| (path, group))),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(states: [QueueState; 2]) -> QueueList {
        let rows = ["/a", "/b"]
            .into_iter()
            .zip(states)
            .map(|(path, state)| Queue {
                path: ZnodePath::parse(path).unwrap(),
                state: Some(state),
                ..Queue::default()
            });
        QueueList {
            sort: QueueSort::Worst,
            total: 2,
            rows: rows.collect(),
        }
    }

    #[test]
    fn queue_changes_its_group_unless_pinned() {
        let before = queue_lines(&list([QueueState::KeepingUp; 2]), &[]);
        let drained = list([QueueState::KeepingUp, QueueState::Empty]);

        assert_eq!(queue_lines(&drained, &before), before);
        assert_eq!(
            queue_lines(&drained, &[])[2],
            QueueLine::Heading(QueueGroup::Empty)
        );
    }

    #[test]
    fn partly_loaded_group_has_no_size() {
        let mut list = list([QueueState::KeepingUp, QueueState::Empty]);
        assert_eq!(QueueGroup::Empty.size(&list), Some(1));

        list.total = 3;
        assert_eq!(QueueGroup::InUse.size(&list), Some(1));
        assert_eq!(QueueGroup::Empty.size(&list), None);
    }
}
