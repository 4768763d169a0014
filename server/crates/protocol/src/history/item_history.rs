//! The recorded items of a queue. An item is recorded once, when it leaves, and without its data.

use serde::{Deserialize, Serialize};

use crate::access::redact::already_restricted;
use crate::history::{Percentiles, TimeBounds};
use crate::{ActionKind, SessionId, Timestamp};

/// The items that left a queue last.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeftItems {
    /// The newest first.
    pub items: Vec<LeftItem>,
    /// Whether older items match too.
    pub has_more: bool,
    /// Items that left before this time were not searched: they are not recorded, thinned out, or too many. `None` if nothing is
    /// recorded, as for the queue of a known application.
    pub since: Option<Timestamp>,
}

/// An item whose znode was deleted. That does not show whether it was processed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeftItem {
    /// The name of its znode.
    pub name: String,
    pub added: Timestamp,
    pub left: Timestamp,
    /// False if it left during a gap of the recording. `left` is then the end of the gap.
    pub observed: bool,
    /// Set if it left in a gap.
    pub left_between: Option<TimeBounds>,
    /// From when it was added, or became due, until its first claim or else until it left.
    pub wait_ms: u64,
    /// The claims that the console saw, the oldest first. Of more than ten, the first and the last nine.
    pub claims: Vec<ItemClaim>,
    /// How often it had come back: a claim ended while it stayed, or its data was added again right after it had left.
    pub returns: u32,
    /// The same number for all znodes of an item that came back under new names.
    pub chain: Option<u64>,
    /// The action that moved or deleted it.
    pub removed_by: Option<ItemAction>,
}

impl LeftItem {
    /// Whether `left` is the time at which it left.
    pub fn has_exact_end(&self) -> bool {
        self.observed && self.left_between.is_none()
    }
}

/// A time in which a consumer had an item.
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
    /// Set if it went back in a gap, so that `returned` is not exact.
    pub returned_between: Option<TimeBounds>,
    /// The action that took the item from this consumer.
    pub returned_by: Option<ItemAction>,
}

/// An action of a user of this console.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemAction {
    pub kind: ActionKind,
    /// `None` while authentication is off, and for the action of another console.
    pub user: Option<String>,
}

/// The waits of the items that left a queue in a range. Items that a user removed, or that left in a gap, are only in `count`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemWaits {
    /// All values begin at this time. It is after the start of the range if older items are not recorded, thinned out, or too many.
    /// `None` if nothing is recorded, as for the queue of a known application.
    pub since: Option<Timestamp>,
    /// The number of recorded items.
    pub count: u64,
    /// The number of further items, which came and went before the console could read them. They have no dot and no wait.
    pub missed: u64,
    /// At most 2,000, the oldest first. Of more items, returning ones and the longest waits are preferred, and the rest is a sample.
    pub dots: Vec<ItemDot>,
    pub waited: Option<Percentiles>,
    /// In the buckets of [`LockDurations`](crate::history::LockDurations).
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
    /// Dots with the same number are the returns of one item.
    pub chain: Option<u64>,
}

impl ItemWaits {
    /// The maximum length of `dots`.
    pub const MAX_DOTS: usize = 2_000;
}

already_restricted!(LeftItems, ItemWaits);
