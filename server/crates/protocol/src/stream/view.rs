//! The queries that can be asked of a revision (one immutable state of the mirror), and the types
//! of their answers. Each topic has its own file. The model crate computes the answers.
//!
//! A page of the frontend subscribes to a [`View`], which names a query. The stream then sends the
//! answer as a [`Content`], and keeps it current.

mod applications;
mod findings;
mod list;
mod locks;
mod overview;
mod problems;
mod queues;
mod sessions;
mod table;
mod waits;
mod znodes;

use serde::{Deserialize, Serialize};

use self::table::views;
use crate::action::operation::Operation;
use crate::cluster::ensemble::Ensemble;
use crate::history::problem::{ProblemKey, ProblemList, ProblemRow};
use crate::tree::lock::LockSort;
use crate::tree::queue::QueueSort;
use crate::tree::znode::Watchers;
use crate::{ClusterInfo, Event, Node, SessionId, ZnodePath};

pub use applications::{
    Application, ApplicationDetail, ApplicationList, ApplicationQuery, ApplicationsQuery, Process,
    Usage,
};
pub use findings::{FindingList, FindingsQuery, SeveritiesQuery};
pub use list::{ListCursor, ListPage, ListQuery, SortedList};
pub use locks::{
    FamiliesQuery, IsLockQuery, LockDetail, LockList, LockListQuery, LockQuery, LockScope,
    LocksQuery, MemberQuery, SectionCounts,
};
pub use overview::{Overview, OverviewQuery, QueueTotals, StatusQuery};
pub use problems::ProblemFilter;
pub use queues::{ChosenQueuesQuery, ItemStart, QueueDetail, QueueList, QueueQuery, QueuesQuery};
pub use sessions::{
    LockMembership, SessionDetail, SessionList, SessionQuery, SessionsQuery, SourcesQuery,
};
pub use table::{TypedView, ViewContent};
pub use waits::{
    Deadlock, DeadlockMember, DeadlocksQuery, Victim, WaitEdge, WaitGraph, WaitNode, WaitsQuery,
};
pub use znodes::{
    ChildList, ChildPage, ChildPageQuery, ChildRange, LeftOutQuery, NodeQuery, WatchersQuery,
};

views! {
    Status(ClusterInfo, boxed) from revision {
        /// The state of the cluster's mirror.
        Status,
    }

    Overview(Overview, boxed) from revision {
        /// The most urgent problems, locks and queues.
        Overview,
        /// The overview, limited to the locks and queues that match `query`. The text is matched as
        /// in [`View::Locks`] and [`View::Queues`]. Findings and deadlocks are not filtered.
        FilteredOverview { query: String },
    }

    Locks(LockList) from revision {
        /// The list of locks and elections. A family (sibling locks whose names differ only in a
        /// number or an id) is shown as one row. Its locks get rows of their own only if they have
        /// a problem, or if `query` is not empty. Directories that only register the members of a
        /// group are shown in [`View::Application`] instead.
        Locks {
            /// Selects only the rows whose path, identity or session contains this text, ignoring
            /// case. An empty text matches all rows.
            query: String,
            sort: LockSort,
            /// The maximum number of rows, up to [`View::MAX_ROWS`].
            limit: u32,
        },
        /// One family with its locks. The content has the same form as for [`View::Locks`]. Its
        /// `families` are empty if no family has this pattern.
        Family {
            pattern: ZnodePath,
            /// Only the locks whose path, identity or session contains this text, ignoring case. An
            /// empty text matches all rows.
            query: String,
            sort: LockSort,
            /// The maximum number of rows, up to [`View::MAX_ROWS`].
            limit: u32,
        },
        /// Only the given locks and families, for example those that a ranking names. The content
        /// has the same form as for [`View::Locks`].
        ChosenLocks {
            /// The paths of locks and the patterns of families, at most [`View::MAX_CHOSEN`].
            paths: Vec<ZnodePath>,
        },
    }

    Lock(LockDetail) from revision {
        /// One lock with its holders and waiters.
        Lock { path: ZnodePath },
    }

    Queues(QueueList) from revision {
        Queues {
            /// Selects only the rows whose path contains this text, ignoring case. An empty text
            /// matches all rows.
            query: String,
            sort: QueueSort,
            /// The maximum number of rows, up to [`View::MAX_ROWS`].
            limit: u32,
        },
        /// Only the given queues, for example those that a ranking names.
        ChosenQueues {
            /// At most [`View::MAX_CHOSEN`] paths.
            paths: Vec<ZnodePath>,
        },
    }

    Queue(QueueDetail) from revision {
        /// One queue with a range of its items.
        Queue {
            path: ZnodePath,
            /// The index of the first item.
            start: u32,
            /// The maximum number of items, up to [`View::MAX_ROWS`].
            limit: u32,
        },
    }

    Children(ChildList) from revision {
        /// A range of the children of a znode.
        Children(range: ChildRange),
    }

    Sessions(SessionList) from revision {
        /// The sessions with ephemeral znodes, the holders of stuck locks first.
        Sessions {
            /// Selects only the rows whose id, client, identity or lock contains this text,
            /// ignoring case. An empty text matches all rows.
            query: String,
            /// The maximum number of rows, up to [`View::MAX_ROWS`].
            limit: u32,
        },
    }

    Session(SessionDetail) from revision {
        Session { session: SessionId },
    }

    Waits(WaitGraph) from revision {
        Waits,
    }

    Applications(ApplicationList) from revision {
        /// The known applications, followed by the other top-level subtrees.
        Applications {
            /// Selects only the rows whose name, root or leader contains this text, ignoring case.
            /// An empty text matches all rows.
            query: String,
            /// The maximum number of rows, up to [`View::MAX_ROWS`].
            limit: u32,
        },
    }

    /// The details of an application. `None` if no application has the key.
    Application(Option<Box<ApplicationDetail>>) from revision {
        Application { key: String },
    }

    Problems(ProblemList) from server {
        /// The open problems by harm, followed by the others, the most recent first. This view is
        /// updated even while ZooKeeper is down.
        Problems(filter: ProblemFilter),
    }

    /// The row of a problem. `None` if no problem has the key.
    Problem(Option<Box<ProblemRow>>) from server {
        /// One problem. The key of a symptom selects the problem that causes it.
        Problem { key: ProblemKey },
    }

    Ensemble(Ensemble, boxed) from server {
        /// The health of the servers. This view is updated even while ZooKeeper is down.
        Ensemble,
    }

    /// The requested znode. `None` if it does not exist.
    Node(Option<Box<Node>>) from revision {
        /// One znode, from the mirror: its data may be truncated, and its ACL is not known.
        Node { path: ZnodePath },
    }

    /// The sessions that watch the znode. `None` until the servers have been asked.
    Watchers(Option<Watchers>) from revision {
        /// The sessions that watch a znode.
        Watchers { path: ZnodePath },
    }

    Journal(Journal) from server {
        /// The newest events.
        Journal(filter: EventFilter),
    }

    /// The operations, sorted by ID.
    Operations(Vec<Operation>) from server {
        /// The requests for approval and the started jobs of all clusters. A request may stay for a
        /// while after it has expired.
        Operations {
            /// The ID of a single operation to show, with its first results if it is a job. `None`
            /// selects all operations, without results.
            id: Option<String>,
        },
    }
}

impl View {
    /// The maximum number of rows of a view.
    pub const MAX_ROWS: u32 = 10_000;
    pub const MAX_CHOSEN: usize = 100;

    /// The znode that the view shows or is limited to.
    pub fn path(&self) -> Option<&ZnodePath> {
        match self {
            Self::Lock { path }
            | Self::Family { pattern: path, .. }
            | Self::Queue { path, .. }
            | Self::Node { path }
            | Self::Watchers { path }
            | Self::Children(ChildRange { path, .. }) => Some(path),
            Self::Journal(EventFilter { path, .. })
            | Self::Problems(ProblemFilter { path, .. }) => path.as_ref(),
            Self::Status
            | Self::Overview
            | Self::FilteredOverview { .. }
            | Self::Locks { .. }
            | Self::ChosenLocks { .. }
            | Self::ChosenQueues { .. }
            | Self::Queues { .. }
            | Self::Sessions { .. }
            | Self::Session { .. }
            | Self::Waits
            | Self::Applications { .. }
            | Self::Application { .. }
            | Self::Problem { .. }
            | Self::Ensemble
            | Self::Operations { .. } => None,
        }
    }

    /// The same view with another limit, if it has one.
    #[must_use]
    pub fn with_limit(mut self, max_rows: u32) -> Self {
        match &mut self {
            Self::Locks { limit, .. }
            | Self::Family { limit, .. }
            | Self::Queues { limit, .. }
            | Self::Queue { limit, .. }
            | Self::Children(ChildRange { limit, .. })
            | Self::Sessions { limit, .. }
            | Self::Applications { limit, .. }
            | Self::Problems(ProblemFilter { limit, .. })
            | Self::Journal(EventFilter { limit, .. }) => *limit = max_rows,
            Self::Status
            | Self::Overview
            | Self::FilteredOverview { .. }
            | Self::ChosenLocks { .. }
            | Self::ChosenQueues { .. }
            | Self::Lock { .. }
            | Self::Session { .. }
            | Self::Waits
            | Self::Application { .. }
            | Self::Problem { .. }
            | Self::Ensemble
            | Self::Node { .. }
            | Self::Watchers { .. }
            | Self::Operations { .. } => {}
        }

        self
    }
}

/// Selects events.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventFilter {
    /// Selects only the events at or below this znode. `None` selects all events.
    pub path: Option<ZnodePath>,
    /// Selects only the events whose kind, path, session or description contains each of these
    /// words, ignoring case. Gaps always match.
    #[serde(default)]
    pub query: String,
    /// The maximum number of events, up to [`View::MAX_ROWS`].
    pub limit: u32,
}

/// The newest events that match a filter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal {
    /// The maximum number of events that are kept here.
    pub limit: u32,
    /// Whether the console has dropped old events since it started.
    pub has_dropped: bool,
    /// The number of matching events: those that the console still had when the subscription began,
    /// plus all later ones.
    pub total: u64,
    /// The events, the oldest first.
    pub events: Vec<Event>,
}
