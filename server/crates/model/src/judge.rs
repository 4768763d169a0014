//! The last step to a verdict: compares the state of each lock and queue with its limits, and gives the findings.

pub(crate) mod findings;
pub(crate) mod holds;
pub(crate) mod lessons;
pub(crate) mod stall;
pub(crate) mod wait_graph;
