//! Maps each view of the stream to the source of its content. If that source is a revision, this
//! module also computes the content.

use std::fmt;

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::stream::view::{
    ApplicationQuery, ApplicationsQuery, ChosenQueuesQuery, EventFilter, ItemStart, ListQuery,
    LockListQuery, LockQuery, LockScope, NodeQuery, OverviewQuery, ProblemFilter, QueueQuery,
    SessionQuery, SessionsQuery, SortedList, StatusQuery, WaitsQuery, WatchersQuery,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{ClusterInfo, Content, RevisionId, View};

use super::Query;
use crate::revision::Revision;

/// The maximum number of holders, and of waiters, in the view of one lock.
const MAX_MEMBERS: usize = 1_000;

/// Where the content of a view comes from. The model can only answer `Revision`. The data of the
/// other variants is kept outside revisions, so the server reads it.
#[derive(Debug)]
pub enum ContentSource<'a> {
    Revision(ContentQuery<'a>),
    Problems(&'a ProblemFilter),
    Problem(&'a ProblemKey),
    Ensemble,
    Journal(&'a EventFilter),
    Operations { id: Option<&'a str> },
}

/// A query on a revision that wraps its answer in [`Content`], so that the stream can send it.
pub struct ContentQuery<'a>(Box<MakeContent<'a>>);

type MakeContent<'a> = dyn Fn(&Revision, &dyn Reader) -> Content + Send + Sync + 'a;

impl<'a> ContentSource<'a> {
    pub fn of(view: &'a View) -> Self {
        match view {
            // Omit the revision number, or every revision would cause a delta.
            View::Status => Self::query(StatusQuery, |info| {
                Content::Status(Box::new(ClusterInfo {
                    revision: RevisionId::default(),
                    ..info
                }))
            }),
            View::Overview => Self::overview(""),
            View::FilteredOverview { query } => Self::overview(query),
            View::Locks { query, sort, limit } => {
                // The list normally folds a family of locks into one row, but a search must find
                // each lock.
                let scope = if query.is_empty() {
                    LockScope::Folded
                } else {
                    LockScope::All
                };
                Self::lock_list(query, *sort, *limit, scope)
            }
            View::Family {
                pattern,
                query,
                sort,
                limit,
            } => Self::lock_list(query, *sort, *limit, LockScope::Family(pattern)),
            View::ChosenLocks { paths } => {
                Self::lock_list("", LockSort::Path, View::MAX_ROWS, LockScope::Chosen(paths))
            }
            View::Lock { path } => {
                let query = LockQuery {
                    path,
                    max_members: MAX_MEMBERS,
                };
                Self::query(query, Content::Lock)
            }
            View::Queues { query, sort, limit } => {
                let query = ListQuery::first(query, *sort, *limit as usize);
                Self::query(query, |page| Content::Queues(SortedList::new(page, *sort)))
            }
            View::ChosenQueues { paths } => Self::query(ChosenQueuesQuery(paths), Content::Queues),
            View::Queue { path, start, limit } => {
                let query = QueueQuery {
                    path,
                    start: ItemStart::Index(*start),
                    limit: *limit as usize,
                };
                Self::query(query, Content::Queue)
            }
            View::Sessions { query, limit } => {
                let query = SessionsQuery {
                    text: query,
                    limit: *limit as usize,
                };
                Self::query(query, Content::Sessions)
            }
            View::Session { session } => Self::query(SessionQuery(*session), Content::Session),
            View::Waits => Self::query(WaitsQuery, Content::Waits),
            View::Applications { query, limit } => {
                let query = ApplicationsQuery {
                    text: query,
                    limit: *limit as usize,
                };
                Self::query(query, Content::Applications)
            }
            View::Application { key } => Self::query(ApplicationQuery(key), |detail| {
                Content::Application(detail.map(Box::new))
            }),
            View::Children(range) => Self::query(range.clone(), Content::Children),
            View::Node { path } => {
                Self::query(NodeQuery(path), |node| Content::Node(node.map(Box::new)))
            }
            View::Watchers { path } => Self::query(WatchersQuery(path), Content::Watchers),
            View::Problems(filter) => Self::Problems(filter),
            View::Problem { key } => Self::Problem(key),
            View::Ensemble => Self::Ensemble,
            View::Journal(filter) => Self::Journal(filter),
            View::Operations { id } => Self::Operations { id: id.as_deref() },
        }
    }

    /// Returns the query that computes the content, or `None` if the content does not come from a
    /// revision.
    pub fn into_query(self) -> Option<ContentQuery<'a>> {
        match self {
            Self::Revision(query) => Some(query),
            _ => None,
        }
    }

    fn overview(text: &'a str) -> Self {
        Self::query(OverviewQuery { text }, |overview| {
            Content::Overview(Box::new(overview))
        })
    }

    fn lock_list(text: &'a str, sort: LockSort, limit: u32, scope: LockScope<'a>) -> Self {
        let query = LockListQuery {
            text,
            sort,
            limit: limit as usize,
            scope,
        };
        Self::query(query, Content::Locks)
    }

    fn query<Q: Query + Send + Sync + 'a>(
        query: Q,
        wrap: impl Fn(Q::Answer) -> Content + Send + Sync + 'a,
    ) -> Self {
        Self::Revision(ContentQuery(Box::new(move |revision, reader| {
            wrap(query.answer(revision, reader))
        })))
    }
}

impl Query for ContentQuery<'_> {
    type Answer = Content;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Content {
        (self.0)(revision, reader)
    }
}

impl fmt::Debug for ContentQuery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ContentQuery").finish_non_exhaustive()
    }
}
