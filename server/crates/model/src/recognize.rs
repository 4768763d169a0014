//! Finds the locks and queues in one tree, with their holders, waiters and items. The result does
//! not depend on the time. Whether a lock or queue is healthy is decided later, in `judge`.
//!
//! These terms are used throughout:
//!
//! - A *recipe* is the way in which a library or an application lays out the znodes of a lock or
//!   queue.
//! - A *member* is a child of a directory whose name fits a recipe: a contender of a lock, or an
//!   item of a queue.
//! - A *claim* is the znode with which a consumer marks an item as taken.
//! - A *declaration* is a setting in which an operator says what a path is.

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
