//! The handlers that plan an action or a job, approve it, execute it, report its progress and stop
//! it. They only translate between HTTP and [`crate::actions`], which checks the permissions and
//! does the work.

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
use super::extractors::{Body, Query};
use crate::actions::{ExecuteError, Reviews, Runner, Verdict, execute_operation, plan_operation};
use crate::app::App;
use crate::app::read::check_limit;

/// The number of results or changes on a page if the request has no `limit`.
const DEFAULT_PAGE_SIZE: u32 = 100;

/// The response to the read request `R`.
///
/// Unlike other reads, these answers are redacted by [`Reviews`], because a job can involve two
/// clusters, each with its own rules.
type Answer<R> = Result<Json<<R as Request>::Answer>, HttpError>;

/// The `{id}` in the path of a route: the ID of an operation, or the digest of its plan.
#[derive(Debug, Deserialize)]
pub(super) struct Id {
    id: String,
}

/// Plans an action or a job, and returns the plan for the caller to review.
pub(super) async fn create(
    reviews: Reviews,
    Query(options): Query<PlanOptions>,
    Body(request): Body<PlanRequest>,
) -> Result<Json<OperationPlanBody>, HttpError> {
    Ok(Json(plan_operation(&reviews, request, options).await?))
}

/// Lists the cluster's requests for approval and its started jobs, the newest first.
pub(super) async fn list(reviews: Reviews) -> Answer<OperationsRequest> {
    Ok(Json(reviews.list()))
}

/// Returns an operation with its plan and, for a job, one page of its results.
pub(super) async fn get(
    reviews: Reviews,
    Query(request): Query<OperationRequest>,
) -> Answer<OperationRequest> {
    let after = request.after.unwrap_or(0) as usize;
    let limit = check_limit(request.limit, DEFAULT_PAGE_SIZE)?;

    Ok(Json(reviews.get(&request.id, after, limit).await?))
}

/// Returns one page of the changes that a job on trees has planned.
pub(super) async fn changes(
    reviews: Reviews,
    Query(request): Query<PlannedChangesRequest>,
) -> Answer<PlannedChangesRequest> {
    let after = request.after.unwrap_or(0) as usize;
    let limit = check_limit(request.limit, DEFAULT_PAGE_SIZE)?;

    Ok(Json(reviews.changes(&request.id, after, limit)?))
}

/// Returns the data and the ACL that one planned change will write.
pub(super) async fn change(
    reviews: Reviews,
    Query(ChangeContentRequest { id, index }): Query<ChangeContentRequest>,
) -> Answer<ChangeContentRequest> {
    Ok(Json(reviews.change_content(&id, index as usize).await?))
}

/// Executes a reviewed action, or starts a reviewed job.
///
/// If the plan still needs an approval, nothing is executed, and the response has the status 202.
/// If the plan has changed since the review, the error contains the new plan, so that the caller
/// can review it.
pub(super) async fn execute(
    State(app): State<App>,
    runner: Runner,
    Path(Id { id }): Path<Id>,
    Body(request): Body<ExecuteRequest>,
) -> Result<Response, HttpError> {
    // The execution runs in its own task, so that it continues if the client disconnects.
    let result = app
        .tasks
        .spawn(async move { execute_operation(&runner, &id, &request).await })
        .await
        .map_err(|error| HttpError::log("an execution failed unexpectedly", &error))?;

    match result {
        Ok(body) => Ok(Json(body).into_response()),
        Err(ExecuteError::AwaitsApproval(approval)) => {
            let approval = *approval;
            Ok((StatusCode::ACCEPTED, Json(ApprovalRequired { approval })).into_response())
        }
        Err(ExecuteError::Refused(refusal)) => Err(refusal.into()),
        Err(ExecuteError::PlanChanged(plan)) => Err(HttpError::plan_changed(*plan)),
    }
}

/// Approves another user's request for approval.
pub(super) async fn approve(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<Operation>, HttpError> {
    let operation = reviews.decide(&id, Verdict::Approve, &decision).await?;
    Ok(Json(operation))
}

/// Rejects another user's request for approval.
pub(super) async fn reject(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<Operation>, HttpError> {
    let operation = reviews.decide(&id, Verdict::Reject, &decision).await?;
    Ok(Json(operation))
}

/// Withdraws the caller's own request for approval.
pub(super) async fn withdraw(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
) -> Result<StatusCode, HttpError> {
    reviews.withdraw(&id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stops a job after its current batch.
pub(super) async fn stop(
    reviews: Reviews,
    Path(Id { id }): Path<Id>,
) -> Result<Json<Operation>, HttpError> {
    Ok(Json(reviews.stop(&id).await?))
}
