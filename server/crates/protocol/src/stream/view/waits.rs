//! The queries for the wait graph and its deadlocks, their answers, and the redaction of those
//! answers.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::Statement;
use crate::finding::HarmLevel;
use crate::finding::deadlocks::DeadlockAdvice;
use crate::{SessionId, ZnodePath};

/// Which session waits for which.
#[derive(Debug, Clone, Copy)]
pub struct WaitsQuery;

/// The cycles of the wait graph, also those that are not confirmed yet.
#[derive(Debug, Clone, Copy)]
pub struct DeadlocksQuery;

/// The wait-for graph of the sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitGraph {
    /// The sessions that hold contended locks or wait for them: those at stuck locks first, then
    /// those that block the most.
    pub sessions: Vec<WaitNode>,
    /// The edges of the graph. A contender that waits behind others has a single edge, to its
    /// predecessor.
    pub edges: Vec<WaitEdge>,
    /// Sessions that wait for each other.
    pub deadlocks: Vec<Deadlock>,
    /// The number of sessions beyond [`WaitGraph::MAX_SESSIONS`], which are left out.
    pub left_out: u32,
}

impl WaitGraph {
    pub const MAX_SESSIONS: usize = 400;
}

/// One session in the graph.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitNode {
    pub session: SessionId,
    /// The client's name, if its library stores one.
    pub identity: Option<String>,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
    /// The contended locks that the session holds.
    pub holds: Vec<ZnodePath>,
    /// The locks for which the session waits.
    pub waits: Vec<ZnodePath>,
    /// The number of contenders that wait for this session, directly or through other sessions.
    pub blocked_total: u32,
    /// Whether the session is a root blocker: others wait for it, but it does not wait itself.
    pub root: bool,
    /// Whether the session is part of a deadlock.
    pub deadlocked: bool,
    /// The worst problem of the stuck locks that it holds or waits for.
    pub harm_level: HarmLevel,
}

/// One session that waits for another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitEdge {
    pub waiter: SessionId,
    pub blocker: SessionId,
    pub lock: ZnodePath,
    pub since: crate::Timestamp,
    /// Whether the blocker holds the lock. If not, it is ahead of the waiter in the queue.
    pub held: bool,
    /// Whether a release by any one blocker unblocks the waiter, as in a semaphore.
    pub any: bool,
}

/// Sessions that wait for each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Deadlock {
    /// When the last session of the cycle began to wait.
    pub since: crate::Timestamp,
    /// The cycle: each session holds the lock for which the previous one waits.
    pub members: Vec<DeadlockMember>,
    /// Whether the znodes of the cycle have been unchanged for longer than the time after which
    /// each lock raises a warning. Until then, the cycle may be harmless: if several threads share
    /// a session, one thread can wait while another holds a lock and will still release it.
    pub confirmed: bool,
    /// The holder to release. `None` if the console may release none of them.
    pub victim: Option<Victim>,
}

/// Removes the deadlocks that involve a hidden lock. The names of the clients need no redaction
/// here, because they were taken only from znodes that the reader may see.
impl Redact for Vec<Deadlock> {
    fn redact(&mut self, reader: &dyn Reader) {
        // Each lock of a cycle is held by one of its members.
        let is_visible = |member: &DeadlockMember| reader.can_see(&member.holds);
        self.retain(|deadlock| deadlock.members.iter().all(is_visible));

        for Deadlock { victim, .. } in self {
            victim.take_if(|victim| !reader.can_see(&victim.member));
            if let Some(victim) = victim {
                victim.advice.redact(reader);
            }
        }
    }
}

/// The holder in a deadlock whose release affects the fewest waiters. The holder of a known lock is
/// preferred to the holder of a possible election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Victim {
    pub session: SessionId,
    /// The lock of the cycle that this session holds.
    pub lock: ZnodePath,
    /// The znode with which the session holds the lock.
    pub member: ZnodePath,
    /// The total number of contenders that wait for any lock of this session.
    pub blocked_total: u32,
    pub advice: Statement<DeadlockAdvice>,
}

/// One session of a deadlock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeadlockMember {
    pub session: SessionId,
    /// The client's name, if its library stores one.
    pub identity: Option<String>,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
    /// The lock that the session holds.
    pub holds: ZnodePath,
    /// Whether the held lock could also be an election. If it is an election, the waiting session
    /// is only a standby, and there is no deadlock.
    pub may_be_election: bool,
    /// The lock for which the session waits.
    pub waits_for: ZnodePath,
}

/// Only the deadlocks need redaction. The rest of the graph was built from a revision from which
/// hidden znodes were already removed.
impl Redact for WaitGraph {
    fn redact(&mut self, reader: &dyn Reader) {
        self.deadlocks.redact(reader);
    }
}
