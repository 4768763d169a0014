//! Stores the sums of queues, with one row for all queues in a column. A thousand queues then cost
//! one write for each column, and little more than their numbers.

mod budget;
mod crowding;
pub(crate) mod entry;
mod reading;
mod store;

use std::collections::HashMap;
use std::sync::Arc;

use zooscope_model::sums::{ClientKey, QueueSums};
use zooscope_protocol::{Timestamp, ZnodePath};

pub(super) use budget::{QueueBudget, stored_bytes};
pub(super) use reading::read;
pub(crate) use store::first_column;
pub(super) use store::{followed_between, save};

/// The sums of the queues in one column, or in a part of that column.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueueColumn {
    pub(crate) start: Timestamp,
    pub(crate) width: i64,
    pub(crate) queues: HashMap<ZnodePath, QueueSums<Arc<ClientKey>>>,
}

/// The sums as they are stored, with each consumer identified by the id of its row.
type StoredSums = QueueSums<i64>;
/// A stored column: the id of each queue with its encoded sums, so that a reader can skip them.
type Entries<'a> = Vec<(i64, &'a [u8])>;
