//! The sentences on the page of a queue, and the story of an item.

use zooscope_protocol::finding::items::{MAX_REPORTED_ITEMS, several_poison_items};
use zooscope_protocol::history::TimeBounds;
use zooscope_protocol::history::item_history::{ItemAction, LeftItem};
use zooscope_protocol::{ActionKind, FindingCode, Queue, QueueKind, QueueState, Timestamp};

use crate::format::{format_duration, identity_name, short_session};
use crate::text::many;

pub const LEFT_IS_NOT_PROCESSED: &str = "ZooKeeper does not show whether an item was processed.";
pub const ONLY_NAMES_SEARCHED: &str = "Items that left cannot be found by their data.";

/// The headline of a queue without a stuck consumer.
pub fn queue_sentence(queue: &Queue) -> String {
    let sentence = match queue.state {
        Some(QueueState::Stuck) => "One item is stuck",
        Some(QueueState::PoisonItem) => {
            let findings = queue.findings.iter();
            let count = findings
                .filter(|it| it.code() == FindingCode::PoisonLoop)
                .count();
            if count == 0 {
                return "Items keep coming back".to_owned();
            }
            return several_poison_items(count, MAX_REPORTED_ITEMS)
                .unwrap_or_else(|| "One item keeps coming back".to_owned());
        }
        Some(QueueState::Stopped) => "No item is leaving this queue",
        Some(QueueState::FallingBehind) => "Items arrive faster than they leave",
        Some(QueueState::OverLimit) => "This queue is over its limit",
        Some(QueueState::CatchingUp) => "Consumers are catching up",
        Some(QueueState::DrainingInBatches) => "This queue drains in batches",
        Some(QueueState::KeepingUp) => "Consumers are keeping up",
        Some(QueueState::Scheduled) => "No item is due yet",
        Some(QueueState::Empty) => "This queue is empty",
        None if queue.kind == QueueKind::DeadLetter => {
            return many(queue.depth.into(), "dead letter", "dead letters");
        }
        Some(QueueState::NotKnownYet) | None => {
            return many(
                queue.depth.into(),
                "item is in this queue",
                "items are in this queue",
            );
        }
    };
    sentence.to_owned()
}

/// Shortens a name to its last five characters, which end its sequence number: `…18211`. A name is
/// kept whole if fewer than four bytes would be dropped.
pub fn item_suffix(name: &str) -> String {
    match name.char_indices().nth_back(4) {
        Some((start @ 4.., _)) => format!("…{}", &name[start..]),
        _ => name.to_owned(),
    }
}

/// Formats the time of a change, such as `at 14:21:05`. For a change in a gap of the recording, it
/// gives the earliest and latest possible time.
pub fn change_time(
    at: Timestamp,
    bounds: Option<TimeBounds>,
    time: fn(Timestamp) -> String,
) -> String {
    match bounds {
        Some(bounds) => bounds.text(time),
        None => format!("at {}", time(at)),
    }
}

/// One line in the story of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemStep {
    pub at: Timestamp,
    /// The earliest and latest possible time, if the step happened in a gap of the recording. They
    /// are shown instead of `at`.
    pub between: Option<TimeBounds>,
    pub label: String,
    pub note: Option<String>,
    pub is_return: bool,
}

impl ItemStep {
    pub fn new(at: Timestamp, label: impl Into<String>) -> Self {
        Self {
            at,
            between: None,
            label: label.into(),
            note: None,
            is_return: false,
        }
    }

    fn returned(at: Timestamp, label: impl Into<String>) -> Self {
        Self {
            is_return: true,
            ..Self::new(at, label)
        }
    }

    fn with_bounds(self, between: Option<TimeBounds>) -> Self {
        Self { between, ..self }
    }

    fn with_note(self, note: String) -> Self {
        Self {
            note: Some(note),
            ..self
        }
    }
}

pub fn item_action(action: &ItemAction) -> String {
    let verb = match action.kind {
        ActionKind::Requeue | ActionKind::GiveBack | ActionKind::Replay => "Requeued",
        ActionKind::DeadLetter => "Moved to the dead letters",
        ActionKind::Delete => "Deleted",
        _ => "Removed",
    };
    format!(
        "{verb} by {}",
        action.user.as_deref().unwrap_or("an operator")
    )
}

/// Says how an item has left the queue. The text never claims that the item was processed.
pub fn item_departure(item: &LeftItem) -> String {
    match (&item.removed_by, item.returns) {
        (Some(action), _) => item_action(action),
        (None, _) if !item.observed && item.left_between.is_none() => {
            "Left during a gap in the recording".to_owned()
        }
        (None, 0) => "Left".to_owned(),
        (None, returns) => format!("Left after {}", many(returns.into(), "return", "returns")),
    }
}

/// Returns the names of the consumers that had the item, in the order in which they took it.
pub fn item_consumers(item: &LeftItem) -> Vec<String> {
    let names = item
        .claims
        .iter()
        .map(|claim| identity_name(claim.consumer.as_deref()).or(claim.session.map(short_session)));
    names
        .map(|name| name.unwrap_or_else(|| "an unknown consumer".to_owned()))
        .collect()
}

/// Returns the steps in the life of one item. `znodes` are the znodes that it has had, the oldest
/// first. If there are many, only the first and the last get their own steps.
pub fn item_story(znodes: &[LeftItem]) -> Vec<ItemStep> {
    let mut steps = Vec::new();

    for (index, item) in znodes.iter().enumerate() {
        // All znodes between the first and the last share one step, which is added at the first of
        // them.
        if znodes.len() > 3 && (1..znodes.len() - 1).contains(&index) {
            if index == 1 {
                let label = format!("Came back and left {} more times", znodes.len() - 2);
                steps.push(ItemStep::returned(item.added, label));
            }
            continue;
        }

        let name = item_suffix(&item.name);
        steps.push(match index {
            0 => ItemStep::new(item.added, format!("Added as {name}")),
            _ => ItemStep::returned(item.added, format!("Came back as {name}")),
        });

        for (claim, consumer) in item.claims.iter().zip(item_consumers(item)) {
            steps.push(ItemStep::new(claim.taken, format!("Taken by {consumer}")));
            if let Some(at) = claim.returned {
                let action = claim.returned_by.as_ref().map(item_action);
                steps.push(
                    ItemStep::returned(at, action.as_deref().unwrap_or("Went back to the queue"))
                        .with_bounds(claim.returned_between),
                );
            }
        }

        let left = ItemStep::new(item.left, item_departure(item)).with_bounds(item.left_between);
        let stay = format_duration(item.added.millis_until(item.left));
        steps.push(match item.has_exact_end() {
            true => left.with_note(format!("{stay} after it was added")),
            false => left,
        });
    }

    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn story_folds_many_returns() {
        let znode = |number: u32| LeftItem {
            name: format!("queue-{number:010}"),
            observed: true,
            returns: number,
            ..LeftItem::default()
        };
        let story = item_story(&[0, 1, 2, 3].map(znode));
        let labels: Vec<String> = story.into_iter().map(|step| step.label).collect();

        assert_eq!(
            labels,
            [
                "Added as …00000",
                "Left",
                "Came back and left 2 more times",
                "Came back as …00003",
                "Left after 3 returns"
            ]
        );
    }
}
