//! Makes the plans of actions and jobs, and checks them against the policy.

pub(super) mod items;
pub(super) mod job;
mod preview;
mod region;
mod revision;
pub(super) mod tree;
