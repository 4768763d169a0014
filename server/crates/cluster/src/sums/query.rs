//! Describes which sums a reader asks for.

use zooscope_model::ClusterState;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::levels::Kind;

#[derive(Clone, Copy)]
pub(super) struct RangeQuery<'a> {
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    pub(super) now: Timestamp,
    pub(super) scope: Scope<'a>,
    pub(super) reader: &'a dyn Reader,
    /// The current state of the cluster, which shows which locks have turned out to be elections.
    pub(super) present: &'a ClusterState,
}

/// Selects the locks or queues whose sums are read.
#[derive(Debug, Clone, Copy)]
pub enum Scope<'a> {
    Locks,
    /// All locks, from the first column that has sums. A short history then gets narrow columns.
    LocksSinceRecorded,
    /// A single lock. Reading it takes only one look-up for each column.
    Lock(&'a ZnodePath),
    /// The locks of the family with this pattern. The "others" row at `/` is read too, because some
    /// of the family's locks may have been merged into it.
    Family(&'a ZnodePath),
    Queues,
    Queue(&'a ZnodePath),
    /// These queues, from the first column that was recorded.
    QueuesSinceRecorded(&'a [ZnodePath]),
    /// The queues whose path contains this text, ignoring case, from the first column that was
    /// recorded. Each queue gets only one cell, which has the totals of the range without details,
    /// and stands in the queue's last column.
    QueueTotals(&'a str),
}

impl<'a> Scope<'a> {
    pub(super) fn kind(self) -> Kind {
        match self {
            Self::Locks | Self::LocksSinceRecorded | Self::Lock(_) | Self::Family(_) => Kind::Locks,
            Self::Queues | Self::Queue(_) | Self::QueuesSinceRecorded(_) | Self::QueueTotals(_) => {
                Kind::Queues
            }
        }
    }

    pub(super) fn is_since_recorded(self) -> bool {
        matches!(
            self,
            Self::LocksSinceRecorded | Self::QueuesSinceRecorded(_) | Self::QueueTotals(_)
        )
    }

    /// Returns the queues that the scope names, or `None` if it names no particular ones.
    pub(super) fn queues(self) -> Option<&'a [ZnodePath]> {
        match self {
            Self::Queue(path) => Some(std::slice::from_ref(path)),
            Self::QueuesSinceRecorded(paths) => Some(paths),
            _ => None,
        }
    }
}
