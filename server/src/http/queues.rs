//! Queues and their items.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::api::{Page, QueueBody};
use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::{Item, ZnodePath};

use super::Problem;
use super::extractors::{PathQuery, Query, VisibleCluster, parse_limit, parse_path};
use super::locks::{ListQuery, page};
use crate::clock;

pub(super) async fn list(
    cluster: VisibleCluster,
    Query(query): Query<ListQuery<QueueSort>>,
) -> Result<Json<Page<QueueBody>>, Problem> {
    let limit = parse_limit(query.limit, 500)?;
    let revision = cluster.revision_at(query.at).await?;
    let positions = revision.queue_positions(&query.q, query.sort);
    let (page, next) = page(&positions, query.after.as_deref(), limit)?;
    let now = query.at.unwrap_or_else(clock::now);
    let queues = page.iter().filter_map(|(_, path)| revision.queue(path));

    Ok(Json(Page {
        revision: revision.id(),
        total: positions.len() as u64,
        items: queues.map(|queue| QueueBody::at(queue, now)).collect(),
        next,
    }))
}

pub(super) async fn get(
    cluster: VisibleCluster,
    Query(PathQuery { path: text }): Query<PathQuery>,
) -> Result<Json<QueueBody>, Problem> {
    let path = parse_path(&text)?;
    let revision = cluster.revision();
    let queue = revision
        .queue(&path)
        .ok_or_else(|| no_queue(&cluster, &path))?;
    let detection_reason = revision.queue_detection_reason(&path);

    Ok(Json(QueueBody {
        detection_reason,
        ..QueueBody::at(queue, clock::now())
    }))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ItemsQuery {
    path: String,
    after: Option<String>,
    limit: Option<u32>,
}

/// A page of a queue's items in the order that consumers take them. `after` is the name of the last item of the page before.
pub(super) async fn items(
    cluster: VisibleCluster,
    Query(query): Query<ItemsQuery>,
) -> Result<Json<Page<Item>>, Problem> {
    let path = parse_path(&query.path)?;
    let limit = parse_limit(query.limit, 100)?;
    let revision = cluster.revision();
    let queue = revision
        .queue(&path)
        .ok_or_else(|| no_queue(&cluster, &path))?;

    let mut items = revision.items_after(&path, query.after.as_deref(), limit + 1);
    let has_more = items.len() > limit;
    items.truncate(limit);

    let now = clock::now();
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

fn no_queue(cluster: &VisibleCluster, path: &ZnodePath) -> Problem {
    cluster.missing_queue(path).into()
}
