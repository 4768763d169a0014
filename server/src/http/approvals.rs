//! Actions that wait for the approval of another person.

use axum::Json;
use axum::extract::{Path, State};
use zooscope_protocol::api::{ApprovalBody, ApprovalDecision};

use super::Problem;
use super::extractors::Body;
use crate::actions::{decide_approval, list_approvals};
use crate::app::App;
use crate::auth::Principal;

pub(super) async fn list(State(app): State<App>, principal: Principal) -> Json<Vec<ApprovalBody>> {
    Json(list_approvals(&app, &principal).await)
}

pub(super) async fn approve(
    State(app): State<App>,
    principal: Principal,
    Path(id): Path<String>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<ApprovalBody>, Problem> {
    Ok(Json(decide_approval(&app, &principal, &id, &decision, true).await?))
}

pub(super) async fn reject(
    State(app): State<App>,
    principal: Principal,
    Path(id): Path<String>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<ApprovalBody>, Problem> {
    Ok(Json(decide_approval(&app, &principal, &id, &decision, false).await?))
}
