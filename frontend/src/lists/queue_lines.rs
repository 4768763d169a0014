//! The lines of the list of queues: its groups and their rows.

use std::collections::{HashMap, HashSet};

use zooscope_protocol::history::backlog::RankedQueue;
use zooscope_protocol::{
    DeadLetterOrigin, FindingCode, Queue, QueueKind, QueueState, Severity, ZnodePath,
};

/// The groups of the list of queues, in the order in which they appear.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QueueGroup {
    Attention,
    Behind,
    InUse,
    Idle,
    DeadLetters,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum QueueLine {
    Heading(QueueGroup),
    Queue(ZnodePath),
}

/// Returns the weights by which queues are ranked: their mean waits. Queues that are still behind
/// come first, so the waits of the others are scaled down to stay below theirs.
pub fn queue_weights(queues: &[RankedQueue]) -> Vec<(String, u64)> {
    let wait_ms = |queue: &RankedQueue| queue.behind_ms.unwrap_or(0);
    let (behind, others): (Vec<_>, Vec<_>) = queues.iter().partition(|queue| queue.is_behind);

    let least_ms = behind.iter().copied().map(wait_ms).min();
    let most_ms = others.iter().copied().map(wait_ms).max().unwrap_or(0);
    let divisor = least_ms.map_or(1, |least_ms| 2 * most_ms / least_ms.max(1) + 1);

    let weight = |queue: &RankedQueue| match queue.is_behind {
        true => (queue.path.to_string(), wait_ms(queue)),
        false => (queue.path.to_string(), wait_ms(queue) / divisor),
    };
    behind.into_iter().chain(others).map(weight).collect()
}

/// Whether a queue has a problem other than being slow. A poison item counts, unless `ranked`
/// explains it as one of several items that come back.
pub fn is_stuck(queue: &Queue, ranked: Option<&RankedQueue>) -> bool {
    let returning = ranked.and_then(|it| it.explanation.as_ref()?.returning_items);
    let mut warnings = (queue.findings.iter()).filter(|it| it.severity >= Severity::Warn);

    warnings.any(|finding| match finding.code() {
        FindingCode::QueueGrows | FindingCode::QueueTooDeep | FindingCode::ItemWaitsLong => false,
        FindingCode::PoisonLoop => returning <= Some(1),
        _ => true,
    })
}

/// For a dead-letter queue, returns the path of the queue that its items came from.
fn origin_path(queue: &Queue) -> Option<&str> {
    let origin = queue
        .path
        .as_str()
        .strip_suffix(DeadLetterOrigin::DIRECTORY_SUFFIX);
    origin.filter(|_| queue.kind == QueueKind::DeadLetter)
}

/// Returns the number of dead letters of the queue at `path`, or 0 if its dead-letter queue is not
/// among `queues`.
pub fn dead_letter_count(queues: &[Queue], path: &ZnodePath) -> u32 {
    let letters = queues
        .iter()
        .find(|queue| origin_path(queue) == Some(path.as_str()));
    letters.map_or(0, |letters| letters.depth)
}

/// Returns each queue that gets a row with its group, in the order of the list.
///
/// `live` has the worst queues first. `ranked` may have further ones, and `behind` has those among
/// both that are behind. A dead-letter queue without a problem gets no row if its origin is listed,
/// because the origin's row links to it.
pub fn grouped_queues(
    live: &[Queue],
    ranked: &[ZnodePath],
    behind: &[ZnodePath],
) -> Vec<(QueueGroup, ZnodePath)> {
    let listed: HashSet<&str> = live.iter().map(|queue| queue.path.as_str()).collect();
    let troubled = live.iter().filter(|queue| queue.has_problem());
    let troubled = troubled.map(|queue| (QueueGroup::Attention, &queue.path));

    let in_use = |path| match behind.contains(path) {
        true => QueueGroup::Behind,
        false => QueueGroup::InUse,
    };
    let rest = live.iter().filter_map(|queue| {
        let group = match (queue.kind, queue.state) {
            _ if origin_path(queue).is_some_and(|origin| listed.contains(origin)) => return None,
            (QueueKind::DeadLetter, _) => QueueGroup::DeadLetters,
            (_, Some(QueueState::Empty)) => QueueGroup::Idle,
            _ => in_use(&queue.path),
        };
        Some((group, &queue.path))
    });

    let mut seen = HashSet::new();
    let ranked = ranked.iter().map(|path| (in_use(path), path));
    let rows = troubled.chain(ranked).chain(rest);
    let rows = rows.filter(|(_, path)| seen.insert(path.as_str()));
    let mut rows = Vec::from_iter(rows.map(|(group, path)| (group, path.clone())));
    rows.sort_by_key(|(group, _)| *group);
    rows
}

/// Puts a heading above each group of [`grouped_queues`].
///
/// `pinned` holds the lines that were shown before. A queue that is among them stays in its old
/// group, so that it does not move away from under the pointer.
pub fn queue_lines(
    mut rows: Vec<(QueueGroup, ZnodePath)>,
    shows_idle: bool,
    pinned: &[QueueLine],
) -> Vec<QueueLine> {
    let pinned = groups_by_path(pinned);
    for (group, path) in &mut rows {
        *group = pinned.get(path).copied().unwrap_or(*group);
    }
    rows.sort_by_key(|(group, _)| *group);

    let mut lines = Vec::new();
    let mut current = None;
    for (group, path) in rows {
        if current.replace(group) != Some(group) {
            lines.push(QueueLine::Heading(group));
        }
        if shows_idle || group != QueueGroup::Idle {
            lines.push(QueueLine::Queue(path));
        }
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

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn live(states: [QueueState; 2]) -> Vec<Queue> {
        let rows = ["/a", "/b"].into_iter().zip(states);
        Vec::from_iter(rows.map(|(name, state)| Queue {
            path: path(name),
            state: Some(state),
            ..Queue::default()
        }))
    }

    fn text(lines: &[QueueLine]) -> String {
        let words = lines.iter().map(|line| match line {
            QueueLine::Heading(group) => format!("{group:?}"),
            QueueLine::Queue(path) => path.to_string(),
        });
        Vec::from_iter(words).join(" ")
    }

    #[test]
    fn idle_queue_is_folded_unless_pinned() {
        let lines = |states, shows_idle, pinned| {
            queue_lines(grouped_queues(&live(states), &[], &[]), shows_idle, pinned)
        };
        let before = lines([QueueState::KeepingUp; 2], false, &[]);
        let drained = [QueueState::KeepingUp, QueueState::Empty];

        assert_eq!(lines(drained, false, &before), before);
        assert_eq!(text(&lines(drained, false, &[])), "InUse /a Idle");
        assert_eq!(text(&lines(drained, true, &[])), "InUse /a Idle /b");
    }

    #[test]
    fn ranking_orders_the_rows_and_adds_unloaded_ones() {
        let live = live([QueueState::KeepingUp, QueueState::Empty]);
        let rows = grouped_queues(&live, &[path("/b"), path("/c")], &[path("/c")]);
        assert_eq!(
            text(&queue_lines(rows, false, &[])),
            "Behind /c InUse /b /a"
        );
    }

    #[test]
    fn queue_that_is_behind_outranks_a_longer_usual_wait() {
        let queues = [("/batch", 600_000, false), ("/slow", 8_000, true)];
        let queues = queues.map(|(name, wait_ms, is_behind)| RankedQueue {
            path: path(name),
            behind_ms: Some(wait_ms),
            is_behind,
            ..RankedQueue::default()
        });

        let weights = queue_weights(&queues);
        assert_eq!(weights[0], ("/slow".to_owned(), 8_000));
        assert!((1..=4_000).contains(&weights[1].1), "{weights:?}");
    }

    #[test]
    fn dead_letters_have_a_row_only_without_their_queue() {
        let mut live = live([QueueState::KeepingUp; 2]);
        live.extend(["/a-dead-letter", "/gone-dead-letter"].map(|name| Queue {
            path: path(name),
            kind: QueueKind::DeadLetter,
            depth: 3,
            ..Queue::default()
        }));

        let lines = queue_lines(grouped_queues(&live, &[], &[]), false, &[]);
        assert_eq!(text(&lines), "InUse /a /b DeadLetters /gone-dead-letter");
        assert_eq!(dead_letter_count(&live, &live[0].path), 3);
        assert_eq!(dead_letter_count(&live, &live[1].path), 0);
    }
}
