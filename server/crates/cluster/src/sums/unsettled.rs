//! Holds the columns of queues back until the events of their items are settled. Otherwise the
//! newest column would show a queue to which nothing happens.

use std::collections::{BTreeMap, VecDeque, vec_deque};
use std::sync::Arc;

use zooscope_model::sums::{ClientKey, QueueSums, column_start};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::queues::QueueColumn;

/// The maximum number of sums that wait to be saved. While the database cannot be written, the
/// oldest columns are dropped, and the charts show them as unknown.
const MAX_SETTLED_SUMS: usize = 100_000;
/// This many values of fields count as one sum towards that limit.
const VALUES_PER_SUM: usize = 10;

#[derive(Debug, Default)]
pub(crate) struct QueueColumns {
    unsettled: BTreeMap<Timestamp, QueueColumn>,
    settled: VecDeque<QueueColumn>,
    settled_sums: usize,
}

impl QueueColumns {
    /// Returns the sums of a queue in the column of this width that contains `at`.
    pub(crate) fn sums(
        &mut self,
        queue: ZnodePath,
        at: Timestamp,
        width: i64,
    ) -> &mut QueueSums<Arc<ClientKey>> {
        let start = column_start(at, width.cast_unsigned());
        let column = self.unsettled.entry(start).or_default();
        (column.start, column.width) = (start, column.width.max(width));
        column.queues.entry(queue).or_default()
    }

    /// Releases the columns that have ended by `until`, and returns them.
    pub(crate) fn settle(&mut self, until: Timestamp) -> vec_deque::Iter<'_, QueueColumn> {
        let first = self.settled.len();
        while let Some(oldest) = self.unsettled.first_entry()
            && oldest.get().start.0 + oldest.get().width <= until.0
        {
            self.settled_sums += size(oldest.get());
            self.settled.push_back(oldest.remove());
        }
        self.settled.range(first..)
    }

    pub(super) fn drop_surplus(&mut self) {
        while self.settled_sums > MAX_SETTLED_SUMS
            && let Some(dropped) = self.settled.pop_front()
        {
            self.settled_sums -= size(&dropped);
        }
    }

    /// Returns the released columns, the oldest first.
    pub(crate) fn take(&mut self) -> Vec<QueueColumn> {
        self.settled_sums = 0;
        std::mem::take(&mut self.settled).into()
    }
}

fn size(column: &QueueColumn) -> usize {
    let fields = column.queues.values().flat_map(QueueSums::fields);
    let values: usize = fields.map(|field| field.values.len()).sum();
    column.queues.len() + values / VALUES_PER_SUM
}
