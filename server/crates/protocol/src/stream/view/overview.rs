//! The queries for a cluster as a whole, their answers, and the redaction of those answers.

use serde::{Deserialize, Serialize};

use super::Deadlock;
use crate::access::redact::{Reader, Redact};
use crate::finding::FindingCount;
use crate::{ClusterInfo, Finding, Lock, LockFamily, Queue, QueueState};

/// The state of the cluster's mirror.
#[derive(Debug, Clone, Copy)]
pub struct StatusQuery;

/// The most urgent problems, locks and queues.
#[derive(Debug, Clone, Copy, Default)]
pub struct OverviewQuery<'a> {
    /// A search text that selects locks and queues in the same way as in their lists. An empty text
    /// selects all.
    pub text: &'a str,
}

/// The most urgent problems, locks and queues.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct Overview {
    /// The number of locks. It includes elections and each lock of a family, but not directories
    /// that only register the members of a group.
    pub locks: u32,
    /// The number of known elections.
    pub elections: u32,
    /// The number of locks that are held, without elections.
    pub held: u32,
    /// The acquisitions per second of all locks; see [`Lock::rate`]. Also `None` with a filter, and
    /// if the policy may hide locks from the reader.
    pub rate: Option<f64>,
    /// Whether any lock, election or queue belongs to none of the applications that the console
    /// knows, such as Kafka.
    pub has_own_locks: bool,
    /// The number of locks with waiting clients.
    pub contended: u32,
    /// The number of clients that wait, without the standbys of elections. One that waits for
    /// several locks counts once.
    pub waiter_count: u32,
    /// The number of locks and elections that have a problem.
    pub with_problem: u32,
    /// The number of locks that have both a problem and waiting clients.
    pub blocking: u32,
    /// The number of clients that wait for locks with a problem.
    pub blocked: u32,
    pub queues: u32,
    /// The number of items in all queues.
    pub items: u64,
    pub queue_totals: QueueTotals,
    pub deadlocks: Vec<Deadlock>,
    /// The worst findings, at most 20.
    pub findings: Vec<Finding>,
    /// The number of findings of each code, the worst code first.
    pub finding_counts: Vec<FindingCount>,
    /// Up to 10 locks: those with problems first, then those that block the most clients, then
    /// other held locks. Known elections and the locks of a family are included only if they have a
    /// problem.
    pub top_locks: Vec<Lock>,
    /// The busiest families, at most 5, by pattern.
    pub top_families: Vec<LockFamily>,
    /// The worst queues, at most 10.
    pub top_queues: Vec<Queue>,
}

/// The figures of all queues that the reader can see.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct QueueTotals {
    /// The number of queues that have a problem.
    pub with_problem: u32,
    /// The worst state among the queues with a problem.
    pub worst_state: Option<QueueState>,
    /// The number of queues that are in `worst_state`.
    pub in_worst_state: u32,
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
        self.top_families.redact(reader);
        self.top_queues.redact(reader);
    }
}
