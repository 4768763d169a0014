//! The recorded past: its period, the changes of locks, and their timelines.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::history::{HistoryStep, LockTimeline, RecordedPeriod};
use zooscope_protocol::{RefusalCode, Timestamp};

use super::Problem;
use super::extractors::{Query, VisibleCluster, parse_limit, parse_path};
use crate::clock;
use crate::recorder::Direction;

pub(super) async fn period(cluster: VisibleCluster) -> Json<RecordedPeriod> {
    Json(cluster.recorded_period())
}

/// `?at=&to=&path=`.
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
) -> Result<Json<HistoryStep>, Problem> {
    let lock = path.as_deref().map(parse_path).transpose()?;
    Ok(Json(HistoryStep { at: cluster.nearest_change(at, to, lock).await? }))
}

/// `?path=&from=&to=&limit=`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TimelineQuery {
    path: String,
    from: Option<Timestamp>,
    to: Option<Timestamp>,
    limit: Option<u32>,
}

/// The holders and waiters of a lock, by default in the last hour.
pub(super) async fn lock(
    cluster: VisibleCluster,
    Query(TimelineQuery { path, from, to, limit }): Query<TimelineQuery>,
) -> Result<Json<LockTimeline>, Problem> {
    const HOUR_MS: i64 = 60 * 60 * 1_000;
    let (path, limit) = (parse_path(&path)?, parse_limit(limit, 1_000)?);
    let to = to.unwrap_or_else(clock::now);
    let from = from.unwrap_or(Timestamp(to.0.saturating_sub(HOUR_MS)));
    if from >= to {
        return Err(Problem::new(RefusalCode::BadRequest, "`from` must be earlier than `to`"));
    }
    Ok(Json(cluster.lock_timeline(&path, (from, to), limit).await?))
}
