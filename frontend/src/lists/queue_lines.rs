//! The lines of the list of queues: its groups and their rows.

use std::collections::{HashMap, HashSet};

use zooscope_protocol::stream::view::QueueList;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{DeadLetterOrigin, Queue, QueueKind, QueueState, ZnodePath};

/// The groups of the list of queues, in the order in which they appear.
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

    /// Returns the number of rows in this group, or `None` if some of them may not be loaded.
    pub fn size(self, list: &QueueList) -> Option<usize> {
        // The groups are loaded in their order, so this one is complete if the last loaded row
        // belongs to a later group.
        let is_complete =
            list.rows.len() >= list.total as usize || list.rows.last().map(Self::of) > Some(self);
        let members = queues_with_own_row(&list.rows).filter(|queue| Self::of(queue) == self);
        is_complete.then(|| members.count())
    }
}

/// For a dead-letter queue, returns the path of the queue that its items came from.
fn origin_path(queue: &Queue) -> Option<&str> {
    let origin = queue
        .path
        .as_str()
        .strip_suffix(DeadLetterOrigin::DIRECTORY_SUFFIX);
    origin.filter(|_| queue.kind == QueueKind::DeadLetter)
}

/// Returns the queues that get a row of their own. A dead-letter queue without a problem gets none
/// if its origin is listed, because the origin's row links to it.
pub fn queues_with_own_row(queues: &[Queue]) -> impl Iterator<Item = &Queue> {
    let listed: HashSet<&str> = queues.iter().map(|queue| queue.path.as_str()).collect();

    queues.iter().filter(move |queue| {
        queue.has_problem() || !origin_path(queue).is_some_and(|origin| listed.contains(origin))
    })
}

/// Returns the number of dead letters of the queue at `path`, or 0 if its dead-letter queue is not
/// among `queues`.
pub fn dead_letter_count(queues: &[Queue], path: &ZnodePath) -> u32 {
    let letters = queues
        .iter()
        .find(|queue| origin_path(queue) == Some(path.as_str()));
    letters.map_or(0, |letters| letters.depth)
}

/// Returns the lines of the list. Only the default sort order has groups with headings.
///
/// `pinned` holds the lines that were shown before. A queue that is among them stays in its old
/// group, so that it does not move away from under the pointer.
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
    let mut rows: Vec<_> = queues_with_own_row(&list.rows)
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

/// Returns the group of each queue in `lines`, which is that of the nearest heading above it.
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

    #[test]
    fn dead_letters_have_a_row_only_without_their_queue() {
        let mut list = list([QueueState::KeepingUp; 2]);
        let letters = ["/a-dead-letter", "/gone-dead-letter"].map(|path| Queue {
            path: ZnodePath::parse(path).unwrap(),
            kind: QueueKind::DeadLetter,
            depth: 3,
            ..Queue::default()
        });
        list.rows.extend(letters);

        let rows = queues_with_own_row(&list.rows).map(|queue| queue.path.as_str());
        assert_eq!(Vec::from_iter(rows), ["/a", "/b", "/gone-dead-letter"]);
        assert_eq!(QueueGroup::DeadLetters.size(&list), Some(1));
        assert_eq!(dead_letter_count(&list.rows, &list.rows[0].path), 3);
        assert_eq!(dead_letter_count(&list.rows, &list.rows[1].path), 0);
    }
}
