//! Follows the first item of a queue, to see whether consumers pass it over.

use zooscope_protocol::{Item, Timestamp, Zxid};

use super::sample::Sample;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct HeadItem {
    /// The item's czxid and sequence number. Both are needed because a private item has no czxid.
    id: (Zxid, Option<i32>),
    /// The time at which the item was first seen at the head. `deleted` is the number of items that
    /// had left the queue by then.
    since: Timestamp,
    deleted: u32,
}

impl HeadItem {
    /// Returns the head at a new sample, given the head at the previous one.
    pub(super) fn next(earlier: Option<Self>, first: &Item, sample: Sample) -> Self {
        let id = (first.czxid, first.sequence);
        earlier.filter(|head| head.id == id).unwrap_or(Self {
            id,
            since: sample.at,
            deleted: sample.deleted,
        })
    }

    pub(super) fn czxid(self) -> Zxid {
        self.id.0
    }

    /// Returns the time at which the item reached the head, if other items have left since then.
    pub(super) fn passed_over(self, newest: Sample) -> Option<Timestamp> {
        (newest.deleted != self.deleted).then_some(self.since)
    }
}
