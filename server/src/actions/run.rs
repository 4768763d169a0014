//! Executes reviewed plans.

pub(super) mod acl;
pub(super) mod commit_marker;
pub(super) mod executor;
mod items;
mod job;
mod snapshots;
pub(super) mod transaction;
pub(super) mod tree;
