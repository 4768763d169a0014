//! The recorded items of a queue. An item is recorded once, when it leaves, and without its data.

use serde::{Deserialize, Serialize};

use crate::access::redact::already_restricted;
use crate::history::{Percentiles, TimeBounds};
use crate::{ActionKind, SessionId, Timestamp};

/// The items that most recently left a queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeftItems {
    /// The items, the newest first.
    pub items: Vec<LeftItem>,
    /// Whether older items match too.
    pub has_more: bool,
    /// The start of the searched period. Earlier items were not recorded, were removed from the
    /// recording to save space, or are too many to search. `None` if no items are recorded, as for
    /// the queue of a known application.
    pub since: Option<Timestamp>,
}

/// An item whose znode was deleted. The deletion does not show whether the item was processed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeftItem {
    /// The name of its znode.
    pub name: String,
    pub added: Timestamp,
    pub left: Timestamp,
    /// Whether the console saw the item leave. If the item left during a gap in the recording,
    /// `left` is the end of the gap.
    pub observed: bool,
    /// Set if the item left during a gap in the recording.
    pub left_between: Option<TimeBounds>,
    /// How long the item waited: from when it was added or became due, until its first claim, or
    /// until it left if it had no claim.
    pub wait_ms: u64,
    /// The claims that the console saw, the oldest first. If there were more than ten, only the
    /// first and the last nine are kept.
    pub claims: Vec<ItemClaim>,
    /// How often the item had come back. An item comes back when a claim ends but the item stays,
    /// or when the same data is added again right after the item has left.
    pub returns: u32,
    /// Links the znodes of one item. An item that comes back can get a new znode each time, and all
    /// of them have the same number here.
    pub chain: Option<u64>,
    /// The action that moved or deleted the item.
    pub removed_by: Option<ItemAction>,
}

impl LeftItem {
    /// Returns whether `left` is the exact time at which the item left.
    pub fn has_exact_end(&self) -> bool {
        self.observed && self.left_between.is_none()
    }
}

/// A period in which a consumer had claimed an item.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "LeftItemClaim"))]
pub struct ItemClaim {
    pub session: Option<SessionId>,
    /// The consumer's name, or else its address.
    pub consumer: Option<String>,
    pub taken: Timestamp,
    /// When the item went back to the queue. `None` if the consumer had it until it left.
    pub returned: Option<Timestamp>,
    /// Set if the item went back to the queue during a gap in the recording, so that `returned` is
    /// not exact.
    pub returned_between: Option<TimeBounds>,
    /// The action that took the item from this consumer.
    pub returned_by: Option<ItemAction>,
}

/// An action of a user of this console.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemAction {
    pub kind: ActionKind,
    /// The user who acted. `None` while authentication is off, and for the action of another
    /// console.
    pub user: Option<String>,
}

/// The waiting times of the items that left a queue in a time range. Items that a user removed, or
/// that left during a gap, are included only in `count`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemWaits {
    /// The start of the period for which single items were read. It is later than the start of the
    /// range if older items were not recorded, were removed from the recording to save space, or
    /// are too many. `None` if no items are recorded, as for the queue of a known application.
    pub since: Option<Timestamp>,
    /// Whether `count`, `missed` and the waits come from the totals that the console has stored for
    /// each interval. They then cover the whole range, and otherwise only the time from `since`.
    pub is_summed: bool,
    /// The number of items that the console has read.
    pub count: u64,
    /// The number of further items, which came and went before the console could read them. Their
    /// waits are unknown, so they are in neither `dots` nor `waited`.
    pub missed: u64,
    /// The items to plot, at most 2,000, the oldest first. If there are more, items that came back
    /// and the longest waits are preferred, and the rest are sampled.
    pub dots: Vec<ItemDot>,
    /// If the range ends now, the waits include the ages of the items that still wait, as lower
    /// bounds.
    pub waited: Option<Percentiles>,
    /// The number of waits by duration, in the buckets of
    /// [`LockDurations`](crate::history::LockDurations).
    pub waited_histogram: Vec<u32>,
    /// The last 20 actions that moved or deleted items, the newest first. A job counts once.
    pub removals: Vec<ItemRemoval>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemRemoval {
    pub at: Timestamp,
    pub action: ItemAction,
}

/// The part of a [`LeftItem`] that a chart shows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemDot {
    pub name: String,
    pub left: Timestamp,
    pub wait_ms: u64,
    /// A number that is shared by all dots of an item that came back.
    pub chain: Option<u64>,
}

impl ItemWaits {
    /// The maximum length of `dots`.
    pub const MAX_DOTS: usize = 2_000;
}

already_restricted!(LeftItems, ItemWaits);
