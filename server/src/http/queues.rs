//! Queues and their items.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::api::{Page, QueueBody};
use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::view::{ItemStart, QueueQuery};
use zooscope_protocol::{Item, Timestamp, ZnodePath};

use super::HttpError;
use super::extractors::{PathAtQuery, Query, VisibleCluster, parse_limit, parse_path};
use super::locks::{ListParameters, page_body};

pub(super) async fn list(
    cluster: VisibleCluster,
    Query(parameters): Query<ListParameters<QueueSort>>,
) -> Result<Json<Page<QueueBody>>, HttpError> {
    let after = parameters.cursor()?;
    let query = parameters.query(after.as_ref())?;

    let revision = cluster.revision_at(parameters.at).await?;
    let page = revision.get(&query);

    let now = parameters.at.unwrap_or_else(|| cluster.now());
    Ok(page_body(revision.id(), page, |queue| {
        QueueBody::at(queue, now)
    }))
}

pub(super) async fn get(
    cluster: VisibleCluster,
    Query(PathAtQuery { path, at }): Query<PathAtQuery>,
) -> Result<Json<QueueBody>, HttpError> {
    let path = parse_path(&path)?;
    let cluster = cluster.at(at, None).await?;
    let detail = cluster.revision().get(&QueueQuery {
        path: &path,
        start: ItemStart::Index(0),
        limit: 0,
    });

    let body = QueueBody::of_detail(detail, cluster.now());
    body.map(Json).ok_or_else(|| no_queue(&cluster, &path))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ItemsParameters {
    path: String,
    after: Option<String>,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

/// A page of a queue's items in the order that consumers take them. `after` is the name of the last item of the page before.
pub(super) async fn items(
    cluster: VisibleCluster,
    Query(query): Query<ItemsParameters>,
) -> Result<Json<Page<Item>>, HttpError> {
    let path = parse_path(&query.path)?;
    let limit = parse_limit(query.limit, 100)?;
    let start = query
        .after
        .as_deref()
        .map_or(ItemStart::Index(0), ItemStart::After);

    let cluster = cluster.at(query.at, None).await?;
    let revision = cluster.revision();
    let detail = revision.get(&QueueQuery {
        path: &path,
        start,
        limit: limit + 1,
    });
    let queue = detail.queue.ok_or_else(|| no_queue(&cluster, &path))?;

    let mut items = detail.items;
    let has_more = items.len() > limit;
    items.truncate(limit);

    let now = cluster.now();
    Ok(Json(Page {
        revision: revision.id(),
        total: u64::from(queue.depth),
        next: items
            .last()
            .filter(|_| has_more)
            .map(|item| item.name.clone()),
        items: items.into_iter().map(|item| item.with_age(now)).collect(),
    }))
}

fn no_queue(cluster: &VisibleCluster, path: &ZnodePath) -> HttpError {
    cluster.missing_queue(path).into()
}
