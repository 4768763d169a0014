//! Keeps the operations, their approvals and their results.

mod approvals;
mod changes;
mod confirmation;
pub(super) mod operation;
mod results;
pub(super) mod state;
pub(super) mod store;
mod views;
