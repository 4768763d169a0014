//! Operations: plan an action or a job, approve it, execute it, follow it and stop it.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use zooscope_protocol::action::operation::{
    ApprovalDecision, ApprovalRequired, Operation, OperationPlanBody, PlanOptions, PlanRequest,
};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::api::request::{
    ChangeContentRequest, OperationRequest, OperationsRequest, PlannedChangesRequest, Request,
};

use super::HttpError;
use super::extractors::{Body, MAX_LONG_BODY_BYTES, Query};
use crate::actions::{ExecuteError, Reviews, Runner, Verdict, execute_operation, plan_operation};
use crate::app::App;
use crate::app::read::check_limit;

const DEFAULT_RESULTS: u32 = 100;

/// [`Reviews`] redacts operations, because a job can have the rules of two clusters.
type Answer<R> = Result<Json<<R as Request>::Answer>, HttpError>;

/// The ID of an operation, or the digest of its plan.
#[derive(Debug, Deserialize)]
pub(super) struct Id {
    id: String,
}

pub(super) async fn create(
    reviews: Reviews,
    Query(options): Query<PlanOptions>,
    Body(request): Body<PlanRequest, MAX_LONG_BODY_BYTES>,
) -> Result<Json<OperationPlanBody>, HttpError> {
    Ok(Json(plan_operation(&reviews, request, options).await?))
}

pub(super) async fn list(reviews: Reviews) -> Answer<OperationsRequest> {
    Ok(Json(reviews.list()))
}

pub(super) async fn get(
    reviews: Reviews,
    Query(request): Query<OperationRequest>,
) -> Answer<OperationRequest> {
    let after = request.after.unwrap_or(0) as usize;
    let limit = check_limit(request.limit, DEFAULT_RESULTS)?;

    Ok(Json(reviews.get(&request.id, after, limit).await?))
}

pub(super) async fn changes(
    reviews: Reviews,
    Query(request): Query<PlannedChangesRequest>,
) -> Answer<PlannedChangesRequest> {
    let after = request.after.unwrap_or(0) as usize;
    let limit = check_limit(request.limit, DEFAULT_RESULTS)?;

    Ok(Json(reviews.changes(&request.id, after, limit)?))
}

pub(super) async fn change(
    reviews: Reviews,
    Query(ChangeContentRequest { id, index }): Query<ChangeContentRequest>,
) -> Answer<ChangeContentRequest> {
    Ok(Json(reviews.change_content(&id, index as usize).await?))
}

/// The execution continues if the client disconnects.
pub(super) async fn execute(
    State(app): State<App>,
    runner: Runner,
    Path(Id { id }): Path<Id>,
    Body(request): Body<ExecuteRequest>,
) -> Result<Response, HttpError> {
    let execution = async move { execute_operation(&runner, &id, &request).await };
    let result = app.tasks.spawn(execution).await;

    match result.map_err(|error| HttpError::log("an execution failed unexpectedly", &error))? {
        Ok(body) => Ok(Json(body).into_response()),
        Err(ExecuteError::AwaitsApproval(approval)) => {
            let approval = *approval;
            Ok((StatusCode::ACCEPTED, Json(ApprovalRequired { approval })).into_response())
        }
        Err(ExecuteError::Refused(refusal)) => Err(refusal.into()),
        Err(ExecuteError::PlanChanged(plan)) => Err(HttpError::plan_changed(*plan)),
    }
}

pub(super) async fn approve(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<Operation>, HttpError> {
    Ok(Json(
        reviews.decide(&id, Verdict::Approve, &decision).await?,
    ))
}

pub(super) async fn reject(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<Operation>, HttpError> {
    Ok(Json(reviews.decide(&id, Verdict::Reject, &decision).await?))
}

pub(super) async fn stop(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
) -> Result<Json<Operation>, HttpError> {
    Ok(Json(reviews.stop(&id).await?))
}
