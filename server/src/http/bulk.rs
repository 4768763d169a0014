//! Bulk jobs: one action on many items.

use axum::Json;
use axum::extract::Path;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::bulk::{BulkPlanBody, BulkProgress, BulkRequest};

use super::Problem;
use super::actions::Digest;
use super::extractors::{Body, MAX_LONG_BODY_BYTES, Query, parse_limit};
use crate::actions::ActionContext;

pub(super) async fn plan(
    context: ActionContext,
    Body(request): Body<BulkRequest, MAX_LONG_BODY_BYTES>,
) -> Result<Json<BulkPlanBody>, Problem> {
    Ok(Json(context.plan_bulk(request).await?))
}

/// Starts a job. It continues if the client disconnects.
pub(super) async fn execute(
    context: ActionContext,
    Path(Digest { digest }): Path<Digest>,
    Body(request): Body<ExecuteRequest>,
) -> Result<Json<BulkProgress>, Problem> {
    Ok(Json(context.execute_bulk(&digest, &request).await?))
}

/// `?after=&limit=`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProgressQuery {
    after: Option<u32>,
    limit: Option<u32>,
}

/// The progress of a job, with a page of its results.
pub(super) async fn progress(
    context: ActionContext,
    Path(Digest { digest }): Path<Digest>,
    Query(query): Query<ProgressQuery>,
) -> Result<Json<BulkProgress>, Problem> {
    let limit = parse_limit(query.limit, 100)?;
    Ok(Json(context.bulk_progress(
        &digest,
        query.after.unwrap_or(0),
        limit,
    )?))
}

pub(super) async fn stop(
    context: ActionContext,
    Path(Digest { digest }): Path<Digest>,
) -> Result<Json<BulkProgress>, Problem> {
    Ok(Json(context.stop_bulk(&digest).await?))
}

pub(super) async fn list(context: ActionContext) -> Json<Vec<BulkProgress>> {
    Json(context.list_bulk_jobs())
}
