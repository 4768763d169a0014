//! Defines the rows of a recording. A row describes a znode for a period of time, an item that has
//! left its queue, or a count.

use zooscope_model::{CountedTurn, Record, TurnOutcome};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{Timestamp, ZnodePath};

/// Describes a znode from `since` until `until`. If its data changes, a new row begins.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Row {
    /// The row's number within its file. Rows are numbered in the order in which they began.
    pub(super) id: i64,
    pub(super) path: ZnodePath,
    /// The znode's stat and data. A block stores only the fields that a `RecordedZnode` has.
    pub(super) record: Record,
    /// The lock to which the znode belongs, or its queue if the znode is a claim or an item.
    pub(super) lock: Option<ZnodePath>,
    pub(super) is_claim: bool,
    /// Whether the row describes an item that left its queue at `since`, or a count of missed
    /// items. See the module `item_rows`.
    pub(super) is_item: bool,
    /// The id under which the znode's `LockRecipe` is stored in the table `value`.
    pub(super) recipe: Option<i64>,
    /// The id under which the znode's `RecordedName` is stored in the table `value`.
    pub(super) name: Option<i64>,
    pub(super) since: Timestamp,
    pub(super) until: Option<Timestamp>,
    /// When the console first saw the contender hold its lock.
    pub(super) acquired: Option<Timestamp>,
    /// `held_since`, `stalled_since` and `timed_out` are copied from the `RecordedZnode`, which
    /// explains them.
    pub(super) held_since: Option<Timestamp>,
    pub(super) stalled_since: Option<Timestamp>,
    pub(super) timed_out: u32,
    /// Whether the console saw the znode's creation and its acquisition of the lock.
    pub(super) is_observed: bool,
    /// Why the znode was deleted, if that is known.
    pub(super) end: Option<ContenderEnd>,
    /// If this is not 0, the row does not describe a znode, but stores a count. That is a
    /// [`TurnCount`] for the lock at `path` or, with `is_item`, the number of items that passed
    /// through the queue at `path` unseen.
    pub(super) missed: u32,
}

/// The number of turns with the same outcome at one lock within about a second. A turn is one
/// client's attempt to get the lock. Turns are counted if their rows cannot show the outcome, for
/// example because the znode was gone before the mirror could read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TurnCount {
    /// The time at which the last of these turns was counted.
    pub(super) at: Timestamp,
    pub(super) kind: CountedTurn,
    /// The number of turns, which is at least 1.
    pub(super) count: u32,
}

impl TurnCount {
    /// Decodes a count from its row. Earlier versions of the console did not set `is_observed` in
    /// these rows, so their outcome is unknown.
    pub(super) fn of(row: &Row) -> Self {
        let kind = match (row.is_observed, row.timed_out) {
            (false, _) => CountedTurn::Missed(TurnOutcome::Unknown),
            (true, 0) => CountedTurn::Missed(TurnOutcome::Acquired),
            (true, 1) => CountedTurn::Missed(TurnOutcome::GaveUp),
            (true, _) => CountedTurn::SeenGiveUp,
        };
        Self {
            at: row.since,
            kind,
            count: row.missed,
        }
    }

    /// Encodes the count as a row. A row has no field for `kind`, so the fields `is_observed` and
    /// `timed_out` are reused as a code for it. [`Self::of`] decodes them.
    pub(super) fn row(self, lock: ZnodePath) -> Row {
        let (is_observed, timed_out) = match self.kind {
            CountedTurn::Missed(TurnOutcome::Unknown) => (false, 0),
            CountedTurn::Missed(TurnOutcome::Acquired) => (true, 0),
            CountedTurn::Missed(TurnOutcome::GaveUp) => (true, 1),
            CountedTurn::SeenGiveUp => (true, 2),
        };
        Row {
            path: lock,
            since: self.at,
            until: Some(self.at),
            missed: self.count,
            is_observed,
            timed_out,
            ..Row::default()
        }
    }
}

impl Row {
    pub(super) fn is_znode(&self) -> bool {
        self.missed == 0
    }

    /// Returns `until`, or the maximum timestamp if the row has not ended.
    pub(super) fn last_time(&self) -> Timestamp {
        self.until.unwrap_or(Timestamp(i64::MAX))
    }
}
