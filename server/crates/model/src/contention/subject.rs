//! One row of the ranking of locks.

use zooscope_protocol::ZnodePath;

use crate::sums::{Cell, ClientName, LockSums};

/// A lock or a family, with its sums in each column.
pub(super) struct Subject<'a> {
    pub(super) path: ZnodePath,
    pub(super) cells: Vec<&'a Cell>,
    /// The locks of a family, each with its total waiting time in milliseconds. `None` for a single
    /// lock.
    pub(super) keys: Option<Vec<(&'a ZnodePath, u64)>>,
    /// The sums of the selected columns.
    pub(super) sums: LockSums<ClientName>,
}
