//! The queries for a cluster as a whole, their answers, and the redaction of these.

use serde::{Deserialize, Serialize};

use super::Deadlock;
use crate::finding::FindingCount;
use crate::redact::{Reader, Redact};
use crate::{ClusterInfo, Finding, Lock, Queue};

/// The state of the cluster's mirror.
#[derive(Debug, Clone, Copy)]
pub struct StatusQuery;

/// The most urgent problems, locks and queues.
#[derive(Debug, Clone, Copy)]
pub struct OverviewQuery;

/// The most urgent problems, locks and queues.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct Overview {
    /// Without groups of members.
    pub locks: u32,
    /// Whether a lock, an election or a queue belongs to no application.
    pub has_own_locks: bool,
    /// The number of locks with waiting clients.
    pub contended: u32,
    /// The number of clients that wait, without the standbys of elections. One that waits for several locks counts once.
    pub waiter_count: u32,
    pub queues: u32,
    /// The number of items in all queues.
    pub items: u64,
    pub deadlocks: Vec<Deadlock>,
    /// The worst findings, at most 20.
    pub findings: Vec<Finding>,
    /// The number of findings of each code, the worst code first.
    pub finding_counts: Vec<FindingCount>,
    /// The locks that block the most, then others that are held, at most 10. Those with problems are first.
    pub top_locks: Vec<Lock>,
    /// The queues with the oldest items, at most 10. Those with problems are first.
    pub top_queues: Vec<Queue>,
}

impl Redact for ClusterInfo {
    fn redact(&mut self, reader: &dyn Reader) {
        self.error.redact(reader);
    }
}

impl Redact for Overview {
    fn redact(&mut self, reader: &dyn Reader) {
        self.deadlocks.redact(reader);
        self.findings.redact(reader);
        self.top_locks.redact(reader);
        self.top_queues.redact(reader);
    }
}
