//! Actions that wait for the approval of another person.

use std::sync::Arc;

use axum::extract::Path;
use axum::{Extension, Json};
use zooscope_protocol::api::{ApprovalBody, ApprovalDecision};

use super::Problem;
use super::extractors::Body;
use crate::actions::Actions;
use crate::auth::Principal;

pub(super) async fn list(
    Extension(actions): Extension<Arc<Actions>>,
    principal: Principal,
) -> Json<Vec<ApprovalBody>> {
    Json(actions.list_approvals(&principal).await)
}

pub(super) async fn approve(
    Extension(actions): Extension<Arc<Actions>>,
    principal: Principal,
    Path(id): Path<String>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<ApprovalBody>, Problem> {
    Ok(Json(
        actions
            .decide_approval(&principal, &id, &decision, true)
            .await?,
    ))
}

pub(super) async fn reject(
    Extension(actions): Extension<Arc<Actions>>,
    principal: Principal,
    Path(id): Path<String>,
    Body(decision): Body<ApprovalDecision>,
) -> Result<Json<ApprovalBody>, Problem> {
    Ok(Json(
        actions
            .decide_approval(&principal, &id, &decision, false)
            .await?,
    ))
}
