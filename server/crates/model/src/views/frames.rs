//! Turns the view in a frame of the stream into a query, and its answer into the content of a frame.

use zooscope_protocol::problem::ProblemList;
use zooscope_protocol::redact::Reader;
use zooscope_protocol::view::{
    ApplicationQuery, ApplicationsQuery, ItemStart, Journal, ListQuery, LockQuery, LocksQuery,
    NodeQuery, OverviewQuery, QueueQuery, SessionQuery, SessionsQuery, SortedList, StatusQuery,
    WaitsQuery, WatchersQuery,
};
use zooscope_protocol::{ClusterInfo, Content, RevisionId, View};

use super::Query;
use crate::revision::Revision;

/// The maximum number of holders, and of waiters, in the view of one lock.
const MAX_MEMBERS: usize = 1_000;
const MAX_LISTED_HOLDERS: usize = 4;
const MAX_LISTED_WAITERS: usize = 1;

/// A view that is not part of a revision, such as the journal, is empty here.
impl Query for View {
    type Answer = Content;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Content {
        match self {
            // Omit the revision number, or every revision would cause a delta.
            Self::Status => Content::Status(Box::new(ClusterInfo {
                revision: RevisionId::default(),
                ..StatusQuery.answer(revision, reader)
            })),
            Self::Overview => Content::Overview(Box::new(OverviewQuery.answer(revision, reader))),
            Self::Locks { query, sort, limit } => {
                let query = LocksQuery {
                    list: ListQuery::first(query, *sort, *limit as usize),
                    without_groups: true,
                    max_holders: MAX_LISTED_HOLDERS,
                    max_waiters: MAX_LISTED_WAITERS,
                };
                Content::Locks(SortedList::new(query.answer(revision, reader), *sort))
            }
            Self::Lock { path } => {
                let query = LockQuery {
                    path,
                    max_members: MAX_MEMBERS,
                };
                Content::Lock(query.answer(revision, reader))
            }
            Self::Queues { query, sort, limit } => {
                let query = ListQuery::first(query, *sort, *limit as usize);
                Content::Queues(SortedList::new(query.answer(revision, reader), *sort))
            }
            Self::Queue { path, start, limit } => {
                let query = QueueQuery {
                    path,
                    start: ItemStart::Index(*start),
                    limit: *limit as usize,
                };
                Content::Queue(query.answer(revision, reader))
            }
            Self::Sessions { query, limit } => {
                let query = SessionsQuery {
                    text: query,
                    limit: *limit as usize,
                };
                Content::Sessions(query.answer(revision, reader))
            }
            Self::Session { session } => {
                Content::Session(SessionQuery(*session).answer(revision, reader))
            }
            Self::Waits => Content::Waits(WaitsQuery.answer(revision, reader)),
            Self::Applications { query, limit } => {
                let query = ApplicationsQuery {
                    text: query,
                    limit: *limit as usize,
                };
                Content::Applications(query.answer(revision, reader))
            }
            Self::Application { key } => {
                Content::Application(ApplicationQuery(key).answer(revision, reader).map(Box::new))
            }
            Self::Problems(_) => Content::Problems(ProblemList {
                incomplete: true,
                ..ProblemList::default()
            }),
            Self::Problem { .. } => Content::Problem(None),
            Self::Ensemble => Content::Ensemble(Box::default()),
            Self::Children(range) => Content::Children(range.answer(revision, reader)),
            Self::Node { path } => {
                Content::Node(NodeQuery(path).answer(revision, reader).map(Box::new))
            }
            Self::Watchers { path } => {
                Content::Watchers(WatchersQuery(path).answer(revision, reader))
            }
            Self::Operations { .. } => Content::Operations(Vec::new()),
            Self::Journal { limit, .. } => Content::Journal(Journal {
                limit: *limit,
                ..Journal::default()
            }),
        }
    }
}
