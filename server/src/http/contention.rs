//! The contention map.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::history::{ContentionBy, ContentionMap};
use zooscope_protocol::{RefusalCode, Timestamp};

use super::Problem;
use super::extractors::{Query, VisibleCluster, parse_limit};
use crate::clock;
use crate::recorder::ContentionQuery;
use crate::telemetry::error_chain;

const DEFAULT_RANGE_MS: i64 = 60 * 60 * 1_000;

/// `?from=&to=&by=&limit=`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ContentionParameters {
    from: Option<Timestamp>,
    to: Option<Timestamp>,
    #[serde(default)]
    by: ContentionBy,
    limit: Option<u32>,
}

/// How long clients were blocked, in the last hour by default.
pub(super) async fn contention(
    cluster: VisibleCluster,
    Query(parameters): Query<ContentionParameters>,
) -> Result<Json<ContentionMap>, Problem> {
    let limit = parse_limit(parameters.limit, 50)?;
    let to = parameters.to.unwrap_or_else(clock::now);
    let from = parameters.from.unwrap_or(Timestamp(to.0.saturating_sub(DEFAULT_RANGE_MS)));
    if from >= to {
        return Err(Problem::new(RefusalCode::BadRequest, "`from` must be before `to`"));
    }
    let query = ContentionQuery { from, to, by: parameters.by, limit };
    let error = match tokio::task::spawn_blocking(move || cluster.contention(&query)).await {
        Ok(Ok(map)) => return Ok(Json(map)),
        Ok(Err(error)) => error_chain(&error),
        Err(error) => error_chain(&error),
    };
    tracing::error!(error, "cannot read the contention map");
    Err(Problem::internal())
}
