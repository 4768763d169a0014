//! Locks, and the pages of sorted lists.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::api::{LockBody, Page};
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::view::{
    Deadlock, DeadlocksQuery, IsLockQuery, ListCursor, ListPage, ListQuery, LockQuery, LocksQuery,
};
use zooscope_protocol::{RevisionId, Timestamp};

use super::HttpError;
use super::extractors::{Query, TimeQuery, VisibleCluster, bad_path, parse_limit, parse_path};

/// How many holders and waiters of each lock a list contains.
const LISTED_MEMBERS: usize = 100;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(bound = "Sort: JsonSchema + Default")]
pub(super) struct ListParameters<Sort> {
    #[serde(default)]
    q: String,
    #[serde(default)]
    sort: Sort,
    limit: Option<u32>,
    after: Option<String>,
    pub(super) at: Option<Timestamp>,
}

impl<Sort: Copy> ListParameters<Sort> {
    pub(super) fn cursor(&self) -> Result<Option<ListCursor>, HttpError> {
        self.after
            .as_deref()
            .map(str::parse)
            .transpose()
            .map_err(bad_path)
    }

    pub(super) fn query<'a>(
        &'a self,
        after: Option<&'a ListCursor>,
    ) -> Result<ListQuery<'a, Sort>, HttpError> {
        let limit = parse_limit(self.limit, 500)?;
        Ok(ListQuery {
            after,
            ..ListQuery::first(&self.q, self.sort, limit)
        })
    }
}

/// `body` adds the ages to a row.
pub(super) fn page_body<T, B>(
    revision: RevisionId,
    page: ListPage<T>,
    body: impl Fn(T) -> B,
) -> Json<Page<B>> {
    Json(Page {
        revision,
        total: page.total.into(),
        items: page.rows.into_iter().map(body).collect(),
        next: page.next.as_ref().map(ToString::to_string),
    })
}

pub(super) async fn list(
    cluster: VisibleCluster,
    Query(parameters): Query<ListParameters<LockSort>>,
) -> Result<Json<Page<LockBody>>, HttpError> {
    let after = parameters.cursor()?;
    let query = LocksQuery {
        list: parameters.query(after.as_ref())?,
        max_holders: LISTED_MEMBERS,
        max_waiters: LISTED_MEMBERS,
    };

    if parameters.at.is_none() {
        cluster.request_sessions();
    }
    let revision = cluster.revision_at(parameters.at).await?;
    let page = revision.get(&query);

    let now = parameters.at.unwrap_or_else(|| cluster.now());
    Ok(page_body(revision.id(), page, |lock| {
        LockBody::at(lock, now)
    }))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LockParameters {
    path: String,
    at: Option<Timestamp>,
}

/// One lock with all its members.
pub(super) async fn get(
    cluster: VisibleCluster,
    Query(LockParameters { path, at }): Query<LockParameters>,
) -> Result<Json<LockBody>, HttpError> {
    let path = parse_path(&path)?;
    let no_lock = || HttpError::from(cluster.missing_lock(&path));

    // Don't query watches unless the path is a lock.
    if !cluster.revision_at(at).await?.get(&IsLockQuery(&path)) {
        return Err(no_lock());
    }

    let revision = cluster.revision_with_watches(&path, at).await?;
    let detail = revision.get(&LockQuery {
        path: &path,
        max_members: usize::MAX,
    });

    let body = LockBody::of_detail(detail, at.unwrap_or_else(|| cluster.now()));
    body.map(Json).ok_or_else(no_lock)
}

pub(super) async fn deadlocks(
    cluster: VisibleCluster,
    Query(TimeQuery { at }): Query<TimeQuery>,
) -> Result<Json<Vec<Deadlock>>, HttpError> {
    Ok(Json(cluster.revision_at(at).await?.get(&DeadlocksQuery)))
}
