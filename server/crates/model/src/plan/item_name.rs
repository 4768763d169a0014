//! Names new items. The name of an item decides its position in the queue.

use zooscope_protocol::action::refusal::ItemRefusal;
use zooscope_protocol::action::{Due, Put, Warning};
use zooscope_protocol::{QueueKind, Refusal, Timestamp, ZnodePath};

use super::items::{QueuedItem, not_item};
use crate::recognize::members::{DELAY_QUEUE_TIMES, MemberKind};
use crate::recognize::recipes::DetectedQueue;

pub(super) enum NewName {
    /// A prefix to which ZooKeeper appends a sequence number.
    Numbered(ZnodePath),
    /// A complete name, with an unused sequence number that is lower than all others.
    Free(ZnodePath),
}

pub(super) fn new_item_prefix(
    queue: &DetectedQueue,
    put: &Put,
    now: Timestamp,
) -> Result<String, Refusal> {
    let priority = put.priority;
    let due = put.not_before;
    let id = put.id.as_deref();
    check_options(queue, priority.is_some(), due.is_some())?;
    if id.is_some() && queue.kind != QueueKind::Id {
        return Err(ItemRefusal::QueueWithoutIds.into());
    }

    Ok(match (queue.item_kind, queue.kind) {
        (MemberKind::KazooEntry, _) => kazoo_prefix(priority.unwrap_or(100))?,
        (MemberKind::CuratorItem, QueueKind::Priority) => priority_prefix(priority.unwrap_or(0)),
        (MemberKind::CuratorItem, QueueKind::Delay) => delay_prefix(due.unwrap_or(Due::Now), now)?,
        // Curator replaces the same characters in an id.
        (MemberKind::CuratorItem, QueueKind::Id) => {
            format!(
                "queue-|{}|",
                id.unwrap_or_default().replace(['/', '|'], "_")
            )
        }
        (MemberKind::CuratorItem, _) => "queue-".to_owned(),
        (MemberKind::SimpleItem, _) => "qn-".to_owned(),
        _ => {
            return Err(ItemRefusal::ItemFormatUnknown.into());
        }
    })
}

/// Returns the name prefix that puts an item last among the items with the same priority or due
/// time.
pub(super) fn tail_prefix(
    item: &QueuedItem<'_>,
    priority: Option<i32>,
    due: Option<Due>,
    now: Timestamp,
) -> Result<ZnodePath, Refusal> {
    check_options(item.queue, priority.is_some(), due.is_some())?;
    let name = match (item.queue.item_kind, priority, due) {
        (_, None, None) => item.name_prefix()?.to_owned(),
        (MemberKind::KazooEntry, Some(priority), _) => kazoo_prefix(priority)?,
        (MemberKind::CuratorItem, Some(priority), _) => priority_prefix(priority),
        (MemberKind::CuratorItem, None, Some(due)) => delay_prefix(due, now)?,
        _ => {
            return Err(ItemRefusal::PriorityFormatUnknown.into());
        }
    };
    item.sibling_path(&name)
}

/// The name that puts an item of kazoo's `LockingQueue` first, and a warning if that changes its
/// priority.
pub(super) fn head_name(item: &QueuedItem<'_>) -> Result<(NewName, Option<Warning>), Refusal> {
    if !item.queue.recipe.names.contains(&"kazoo.LockingQueue") {
        return Err(ItemRefusal::HeadUnsupported.into());
    }

    let prefix = item.name_prefix()?;
    let first = item
        .items
        .first()
        .ok_or_else(|| not_item(&item.item.path))?;
    if first.name == item.item.name {
        return Err(ItemRefusal::AlreadyFirst.into());
    }

    // If the first item has the same priority, the number just below its own puts this item first.
    // Otherwise, or if that number is 0, the item needs a priority value that is one lower than the
    // first item's.
    let is_comparable = item.queue.item_prefix(&first.name) == Some(prefix);
    if let Some(number) = first.sequence.filter(|number| is_comparable && *number > 0) {
        let path = item.sibling_path(&format!("{prefix}{:010}", number - 1))?;
        return Ok((NewName::Free(path), None));
    }

    let lower = first
        .priority
        .and_then(|priority| i32::try_from(priority).ok()?.checked_sub(1));
    let name = lower.and_then(|lower| Some((lower, kazoo_prefix(lower).ok()?)));
    let Some((priority, name)) = name else {
        return Err(ItemRefusal::NoLowerNumber {
            first: first.path.into(),
        }
        .into());
    };

    let warning = Warning::PriorityChanges {
        priority,
        first: first.path.into(),
    };

    Ok((NewName::Numbered(item.sibling_path(&name)?), Some(warning)))
}

/// Refuses a priority or a due time for a queue whose recipe does not support it.
fn check_options(queue: &DetectedQueue, has_priority: bool, has_time: bool) -> Result<(), Refusal> {
    let curator_kind = (queue.item_kind == MemberKind::CuratorItem).then_some(queue.kind);
    let allows_priority = matches!(
        queue.item_kind,
        MemberKind::KazooEntry | MemberKind::DeclaredPriorityItem
    ) || curator_kind == Some(QueueKind::Priority);
    if has_priority && !allows_priority {
        return Err(ItemRefusal::QueueWithoutPriorities.into());
    }
    if has_time && curator_kind != Some(QueueKind::Delay) {
        return Err(ItemRefusal::QueueWithoutTimes.into());
    }

    Ok(())
}

fn kazoo_prefix(priority: i32) -> Result<String, Refusal> {
    if (0..=999).contains(&priority) {
        return Ok(format!("entry-{priority:03}-"));
    }
    Err(ItemRefusal::BadKazooPriority.into())
}

/// Encodes a priority so that it sorts correctly as text, which is how consumers compare names.
/// Source: `DistributedPriorityQueue.priorityToString` in Curator 5.7.
fn priority_prefix(priority: i32) -> String {
    format!(
        "queue-{}{priority:08X}",
        if priority < 0 { '0' } else { '1' }
    )
}

/// Encodes a due time as Curator does. Source: `DistributedDelayQueue.epochToString` in Curator
/// 5.7.
fn delay_prefix(due: Due, now: Timestamp) -> Result<String, Refusal> {
    let time = due.time().unwrap_or(now);
    if DELAY_QUEUE_TIMES.contains(&time.0) {
        return Ok(format!("queue-|{:08X}|", time.0));
    }
    Err(ItemRefusal::BadDueTime.into())
}
