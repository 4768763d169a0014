//! Compares the state of each lock and queue with its limits, and produces the findings.

pub(crate) mod findings;
pub(crate) mod holds;
pub(crate) mod lessons;
mod persistence;
pub(crate) mod stall;
pub(crate) mod wait_graph;
