//! A page of the site subscribes to a [`View`] and shows its [`Content`].

use serde::{Deserialize, Serialize};

use crate::fact::Statement;
use crate::finding::{DeadlockAdvice, FindingCode, FindingCount};
use crate::lock::LockSort;
use crate::queue::QueueSort;
use crate::recipe::DetectionReason;
use crate::redact::{Reader, Redact};
use crate::remedy::{HolderRemedies, Remedy};
use crate::session::{Session, SessionSource};
use crate::znode::ChildSort;
use crate::{
    Child, ClusterInfo, Event, Finding, Item, Lock, LockKind, Member, Node, Queue, SessionId, Stat,
    ZnodePath,
};

/// A part of a cluster that a page shows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum View {
    /// The state of the cluster's mirror.
    Status,
    /// The most urgent problems, locks and queues.
    Overview,
    Locks {
        /// Only those whose path, identity or session contains this text, ignoring case. Empty for all.
        query: String,
        sort: LockSort,
        /// The maximum number of rows, up to [`View::MAX_ROWS`].
        limit: u32,
    },
    /// One lock with its members.
    Lock {
        path: ZnodePath,
    },
    Queues {
        /// Only those whose path contains this text, ignoring case. Empty for all.
        query: String,
        sort: QueueSort,
        /// The maximum number of rows, up to [`View::MAX_ROWS`].
        limit: u32,
    },
    /// One queue with a range of its items.
    Queue {
        path: ZnodePath,
        /// The index of the first item.
        start: u32,
        /// The maximum number of items, up to [`View::MAX_ROWS`].
        limit: u32,
    },
    /// A range of the children of a znode.
    Children(ChildRange),
    /// The sessions with ephemeral znodes, those that block the most first.
    Sessions {
        /// Only those whose id, client, identity or lock contains this text, ignoring case. Empty for all.
        query: String,
        /// The maximum number of rows, up to [`View::MAX_ROWS`].
        limit: u32,
    },
    Session {
        session: SessionId,
    },
    Waits,
    /// The findings, the worst first.
    Findings {
        /// Only those with this code; `None` for all.
        code: Option<FindingCode>,
        /// The maximum number of findings, up to [`View::MAX_ROWS`].
        limit: u32,
    },
    /// One znode, from the mirror: its data may be truncated, and its ACL is not known.
    Node {
        path: ZnodePath,
    },
    /// The newest events.
    Journal {
        /// Only those at or below this znode. `None` for all.
        path: Option<ZnodePath>,
        /// The maximum number of events, up to [`View::MAX_ROWS`].
        limit: u32,
    },
}

/// Some of the children of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChildRange {
    /// The parent.
    pub path: ZnodePath,
    /// Only those whose name contains this text, ignoring case. Empty for all.
    pub query: String,
    /// Their order. It is by name if more than [`ChildSort::MAX_CHILDREN`] match.
    #[serde(default)]
    pub sort: ChildSort,
    /// The index of the first child.
    pub start: u32,
    /// The name of the child in the middle of the range, instead of `start`.
    #[serde(default)]
    pub around: Option<String>,
    /// The maximum number of children, up to [`View::MAX_ROWS`].
    pub limit: u32,
    /// Whether to include the beginning of their data.
    #[serde(default)]
    pub values: bool,
}

impl ChildRange {
    /// The first children by name.
    pub fn first(path: ZnodePath, limit: u32) -> Self {
        let query = String::new();
        let sort = ChildSort::Name;
        Self {
            path,
            query,
            sort,
            start: 0,
            around: None,
            limit,
            values: false,
        }
    }
}

impl View {
    /// The maximum number of rows of a view.
    pub const MAX_ROWS: u32 = 10_000;

    /// The same view with another limit, if it has one.
    #[must_use]
    pub fn with_limit(mut self, max_rows: u32) -> Self {
        match &mut self {
            Self::Locks { limit, .. }
            | Self::Queues { limit, .. }
            | Self::Queue { limit, .. }
            | Self::Children(ChildRange { limit, .. })
            | Self::Sessions { limit, .. }
            | Self::Findings { limit, .. }
            | Self::Journal { limit, .. } => *limit = max_rows,
            Self::Status
            | Self::Overview
            | Self::Lock { .. }
            | Self::Session { .. }
            | Self::Waits
            | Self::Node { .. } => {}
        }

        self
    }
}

/// The content of a view at one revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Content {
    Status(ClusterInfo),
    Overview(Box<Overview>),
    Locks(LockList),
    Lock(LockDetail),
    Queues(QueueList),
    Queue(QueueDetail),
    Children(ChildList),
    Sessions(SessionList),
    Session(SessionDetail),
    Waits(WaitGraph),
    Findings(FindingList),
    /// `None` if the znode does not exist.
    Node(Option<Box<Node>>),
    Journal(Journal),
}

/// The most urgent problems, locks and queues.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct Overview {
    pub locks: u32,
    /// The number of locks with waiting clients.
    pub contended: u32,
    /// The number of contenders that wait for a lock.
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

/// Sessions that wait for each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Deadlock {
    /// When the last one of them began to wait.
    pub since: crate::Timestamp,
    /// The cycle: each session holds the lock for which the previous one waits.
    pub members: Vec<DeadlockMember>,
    /// Whether it has lasted a second. A newer one may have ended already, because the mirror lags slightly.
    pub confirmed: bool,
    /// The holder to release. `None` if the console may release none of them.
    pub victim: Option<Victim>,
}

/// The holder of a deadlock whose release affects the fewest waiters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Victim {
    pub session: SessionId,
    /// The lock that it holds in the cycle.
    pub lock: ZnodePath,
    /// The znode with which it holds the lock.
    pub member: ZnodePath,
    /// The number of contenders that wait for all locks of its session.
    pub blocked_total: u32,
    pub advice: Statement<DeadlockAdvice>,
}

/// Removes the deadlocks at hidden locks. The identities of members are left as they are: a restricted revision has only those from
/// readable znodes.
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

/// One session of a deadlock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeadlockMember {
    pub session: SessionId,
    /// The client's name, if its library stores one.
    pub identity: Option<String>,
    /// The lock that it holds.
    pub holds: ZnodePath,
    /// The lock for which it waits.
    pub waits_for: ZnodePath,
}

/// The locks or queues that match a query.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct SortedList<T, S> {
    pub sort: S,
    /// The number of all matches, regardless of the limit.
    pub total: u32,
    /// The first ones.
    pub rows: Vec<T>,
}

/// The locks that match a query, each with at most 4 holders and 1 waiter.
pub type LockList = SortedList<Lock, LockSort>;

/// The queues that match a query.
pub type QueueList = SortedList<Queue, QueueSort>;

/// One lock with its members.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LockDetail {
    /// The lock with empty `holders` and `waiters`. `None` if there is none at the path.
    pub lock: Option<Box<Lock>>,
    /// The first 1,000 holders.
    pub holders: Vec<Member>,
    /// The first 1,000 waiters.
    pub waiters: Vec<Member>,
    /// How it was recognised. `None` if there is none at the path.
    pub detection_reason: Option<Statement<DetectionReason>>,
    /// Remedies for the first 20 holders, sorted by path.
    pub remedies: Vec<HolderRemedies>,
    /// Remedies for known causes of a stuck lock.
    pub cures: Vec<Remedy>,
}

/// One queue with a range of its items.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct QueueDetail {
    /// The queue. `None` if there is none at the path.
    pub queue: Option<Box<Queue>>,
    /// The index of the first item in `items`.
    pub start: u32,
    /// The items, in the order in which consumers take them.
    pub items: Vec<Item>,
    /// How it was recognised. `None` if there is none at the path.
    pub detection_reason: Option<Statement<DetectionReason>>,
}

/// A range of the children of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChildList {
    /// The stat of the parent. `None` if it does not exist.
    pub stat: Option<Stat>,
    /// Whether the console may read the parent. If not, its children are unknown.
    pub readable: bool,
    /// The number of znodes below the parent.
    pub descendants: u64,
    /// The size of the parent's data and of everything below it.
    pub subtree_bytes: u64,
    /// The number of children that match the query.
    pub total: u32,
    pub sort: ChildSort,
    /// The index of the first child in `rows`.
    pub start: u32,
    pub rows: Vec<Child>,
}

/// The sessions that match a query.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SessionList {
    /// The number of matching sessions, regardless of the limit.
    pub total: u32,
    /// The first ones.
    pub rows: Vec<Session>,
    /// The source of the session details of each server. Empty before the first poll.
    pub sources: Vec<SessionSource>,
}

/// One session with its locks and ephemeral znodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SessionDetail<S = Option<Box<Session>>> {
    /// The session. `None` if it owns no ephemeral znode and no server knows it.
    pub session: S,
    /// Its first 200 contenders that hold a lock.
    pub holds: Vec<LockMembership>,
    /// Its first 200 contenders that wait for a lock.
    pub waits: Vec<LockMembership>,
    /// The first 200 ephemeral znodes that it owns.
    pub ephemerals: Vec<ZnodePath>,
    /// The source of the session details of each server.
    pub sources: Vec<SessionSource>,
}

/// A contender with its lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LockMembership {
    pub lock: ZnodePath,
    pub kind: LockKind,
    pub member: Member,
    /// The number of contenders that wait for the lock.
    pub waiter_count: u32,
}

/// The wait-for graph of the sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WaitGraph {
    /// The sessions that hold contended locks or wait for them, those that block the most first.
    pub sessions: Vec<WaitNode>,
    /// A contender behind others has one edge, to its predecessor.
    pub edges: Vec<WaitEdge>,
    /// Sessions that wait for each other.
    pub deadlocks: Vec<Deadlock>,
    /// The number of sessions beyond [`WaitGraph::MAX_SESSIONS`], which are left out.
    pub left_out: u32,
}

/// One session in the graph.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WaitNode {
    pub session: SessionId,
    /// The client's name, if its library stores one.
    pub identity: Option<String>,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
    /// The contended locks that it holds.
    pub holds: Vec<ZnodePath>,
    /// The locks for which it waits.
    pub waits: Vec<ZnodePath>,
    /// The number of contenders that wait for it, directly or through other sessions.
    pub blocked_total: u32,
    /// Whether it is a root blocker: others wait for it, but it does not wait.
    pub root: bool,
    /// Whether it is part of a deadlock.
    pub deadlocked: bool,
}

/// One session that waits for another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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

impl WaitGraph {
    pub const MAX_SESSIONS: usize = 400;
}

/// The findings of one code, or all.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FindingList {
    /// The number of findings of the code, regardless of the limit.
    pub total: u32,
    /// The number of findings of each code.
    pub counts: Vec<FindingCount>,
    /// The worst first.
    pub rows: Vec<Finding>,
}

/// The newest events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// The maximum number of events that are kept here.
    pub limit: u32,
    /// The number of events that the journal has dropped since the server started.
    pub dropped: u64,
    /// The number of the newest event.
    pub newest: u64,
    /// The events, the oldest first.
    pub events: Vec<Event>,
}
