//! ZooKeeper's own terms: paths, ids, stats and addresses, and the kinds of its recipes.

pub mod address;
pub mod ids;
pub mod kind;
pub mod path;
pub mod path_pattern;
pub mod stat;
