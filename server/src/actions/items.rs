//! Jobs that apply one action to many items of a queue. Each batch is planned again right before its transaction.

mod planning;
mod runner;

use zooscope_protocol::Action;

#[derive(Debug, Clone)]
pub(super) struct BulkItem {
    pub(super) action: Action,
    /// About how many bytes it adds to a transaction.
    pub(super) bytes: usize,
}
