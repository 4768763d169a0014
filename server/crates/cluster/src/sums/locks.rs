//! Stores the sums of locks, with one row for each lock and column.
//!
//! Locks whose names differ only in a number or an id form a *family*, with a pattern such as
//! `/locks/order-*`. If a column has no room for a lock, the lock's sums are added to an "others"
//! row for its family.

mod crowding;
mod reading;
mod store;
mod upgrade;

use std::sync::Arc;

use zooscope_model::sums::{ClientKey, LockSums, column_start};
use zooscope_protocol::{Timestamp, ZnodePath};

pub(super) use reading::read;
pub(super) use store::save;
pub(super) use upgrade::upgrade;

/// The sums of the locks in one column, or in a part of that column.
#[derive(Debug, Clone, Default)]
pub(crate) struct LockColumn {
    pub(super) start: Timestamp,
    pub(super) width: i64,
    /// How long the console was collecting data within this column.
    pub(super) recorded_ms: u64,
    /// The number of items in all queues at the end of this column.
    pub(super) items: Option<u64>,
    pub(super) locks: Vec<(ZnodePath, LockSums<Arc<ClientKey>>)>,
}

impl LockColumn {
    pub(super) fn containing(at: Timestamp, width: i64) -> Self {
        Self {
            start: column_start(at, width.cast_unsigned()),
            width,
            ..Self::default()
        }
    }

    pub(super) fn end(&self) -> Timestamp {
        Timestamp(self.start.0 + self.width)
    }
}
