//! The recorded past: its period, the changes of locks, their timelines, the charts of queues, and the contention map.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_cluster::{ChangesQuery, ContentionQuery};
use zooscope_protocol::Timestamp;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::history::{
    ContentionBy, ContentionMap, Direction, HistoryStep, LockTimeline, NearbyChanges, QueueHistory,
    RecordedPeriod,
};

use super::HttpError;
use super::extractors::{Query, VisibleCluster, parse_limit, parse_path};

pub(super) async fn period(cluster: VisibleCluster) -> Json<RecordedPeriod> {
    Json(cluster.recorded_period())
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct StepQuery {
    at: Timestamp,
    to: Direction,
    path: Option<String>,
}

/// The nearest change of one lock or of any.
pub(super) async fn step(
    cluster: VisibleCluster,
    Query(StepQuery { at, to, path }): Query<StepQuery>,
) -> Result<Json<HistoryStep>, HttpError> {
    let lock = path.as_deref().map(parse_path).transpose()?;
    Ok(Json(HistoryStep {
        at: cluster.nearest_change(at, to, lock).await?,
    }))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TimelineQuery {
    path: String,
    from: Option<Timestamp>,
    to: Option<Timestamp>,
    limit: Option<u32>,
}

/// The holders and waiters of a lock.
pub(super) async fn lock(
    cluster: VisibleCluster,
    Query(TimelineQuery {
        path,
        from,
        to,
        limit,
    }): Query<TimelineQuery>,
) -> Result<Json<LockTimeline>, HttpError> {
    let path = parse_path(&path)?;
    let limit = parse_limit(limit, 1_000)?;
    Ok(Json(
        cluster
            .lock_timeline(&path, time_range(&cluster, from, to)?, limit)
            .await?,
    ))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ContentionParameters {
    from: Option<Timestamp>,
    to: Option<Timestamp>,
    #[serde(default)]
    by: ContentionBy,
    limit: Option<u32>,
}

/// How long clients were blocked.
pub(super) async fn contention(
    cluster: VisibleCluster,
    Query(ContentionParameters {
        from,
        to,
        by,
        limit,
    }): Query<ContentionParameters>,
) -> Result<Json<ContentionMap>, HttpError> {
    let limit = parse_limit(limit, 50)?;
    let (from, to) = time_range(&cluster, from, to)?;
    let map = tokio::task::spawn_blocking(move || {
        cluster.contention(&ContentionQuery {
            from,
            to,
            by,
            limit,
        })
    });

    let failed =
        |error: &dyn std::error::Error| HttpError::log("cannot read the contention map", error);
    map.await
        .map_err(|error| failed(&error))?
        .map(Json)
        .map_err(|error| failed(&error))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ChangesParameters {
    at: Option<Timestamp>,
    path: Option<String>,
    limit: Option<u32>,
}

/// The changes of one lock or of all, before and after a moment.
pub(super) async fn changes(
    cluster: VisibleCluster,
    Query(ChangesParameters { at, path, limit }): Query<ChangesParameters>,
) -> Result<Json<NearbyChanges>, HttpError> {
    let at = at.unwrap_or_else(|| cluster.now());
    let lock = path.as_deref().map(parse_path).transpose()?;
    let limit = parse_limit(limit, 10)?;
    let query = |direction| ChangesQuery {
        at,
        direction,
        lock: lock.clone(),
        limit,
    };

    Ok(Json(NearbyChanges {
        before: cluster.lock_changes(query(Direction::Previous)).await?,
        after: cluster.lock_changes(query(Direction::Next)).await?,
    }))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct QueueHistoryParameters {
    path: String,
    from: Option<Timestamp>,
    to: Option<Timestamp>,
}

/// The depth, the age of the oldest item, the rates and the consumers of a queue.
pub(super) async fn queue(
    cluster: VisibleCluster,
    Query(QueueHistoryParameters { path, from, to }): Query<QueueHistoryParameters>,
) -> Result<Json<QueueHistory>, HttpError> {
    let path = parse_path(&path)?;
    Ok(Json(
        cluster
            .queue_history(path, time_range(&cluster, from, to)?)
            .await?,
    ))
}

/// By default, the last hour.
fn time_range(
    cluster: &VisibleCluster,
    from: Option<Timestamp>,
    to: Option<Timestamp>,
) -> Result<(Timestamp, Timestamp), HttpError> {
    const HOUR_MS: i64 = 60 * 60 * 1_000;
    let to = to.unwrap_or_else(|| cluster.now());
    let from = from.unwrap_or(Timestamp(to.0.saturating_sub(HOUR_MS)));
    if from < to {
        Ok((from, to))
    } else {
        Err(RequestRefusal::EmptyTimeRange.into())
    }
}
