//! Finds the locks and queues in one tree, with their holders, waiters and items. This is the first
//! step towards a verdict, and it does not depend on the time.

pub(crate) mod catalog;
pub(crate) mod directory_findings;
pub(crate) mod family_patterns;
pub(crate) mod footprint;
pub(crate) mod holders;
pub(crate) mod lock_candidates;
pub(crate) mod members;
pub(crate) mod outline;
pub(crate) mod private_znodes;
pub(crate) mod queue_items;
pub(crate) mod recipes;
pub(crate) mod roles;
