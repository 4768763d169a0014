//! Plans, their execution, permissions, and the freeze that stops all actions.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use strum::IntoEnumIterator as _;
use zooscope_protocol::Action;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::{
    ApprovalRequired, AuditDetail, AuditKind, ExecuteRequest, FreezeBody, PermissionBody,
    PermissionsBody, PlanBody, UserBody,
};
use zooscope_protocol::fact::Verbatim;

use super::extractors::{Body, MAX_LONG_BODY_BYTES, PathQuery, Query, parse_path};
use super::{Problem, health};
use crate::actions::{ActionContext, ExecuteError};
use crate::app::{App, ClusterContext};
use crate::audit;
use crate::auth::{Permission, Principal};
use crate::telemetry::error_chain;

pub(super) async fn plan(
    context: ActionContext,
    Body(action): Body<Action, MAX_LONG_BODY_BYTES>,
) -> Result<Json<PlanBody>, Problem> {
    Ok(Json(context.plan(&action).await?))
}

#[derive(Debug, Deserialize)]
pub(super) struct Digest {
    pub(super) digest: String,
}

/// Executes a plan. The execution continues if the client disconnects.
pub(super) async fn execute(
    State(app): State<App>,
    context: ActionContext,
    Path(Digest { digest }): Path<Digest>,
    Body(request): Body<ExecuteRequest>,
) -> Result<Response, Problem> {
    let result = app
        .tasks
        .spawn(async move { context.execute(&digest, &request).await })
        .await;
    match result.map_err(|error| Problem::log("an execution failed unexpectedly", &error))? {
        Ok(result) => Ok(Json(result).into_response()),
        Err(ExecuteError::AwaitsApproval(approval)) => Ok((
            StatusCode::ACCEPTED,
            Json(ApprovalRequired {
                approval: *approval,
            }),
        )
            .into_response()),
        Err(ExecuteError::Refused(refusal)) => Err(refusal.into()),
        Err(ExecuteError::PlanChanged(plan)) => Err(Problem::plan_changed(*plan)),
    }
}

/// The caller's permissions at a path.
pub(super) async fn permissions(
    context: ClusterContext,
    Query(PathQuery { path: text }): Query<PathQuery>,
) -> Result<Json<PermissionsBody>, Problem> {
    let path = parse_path(&text)?;
    let name = context.name();
    let authorizer = &context.app.authorizer;
    let principal = &context.principal;
    let is_hidden = !path.is_root() && !authorizer.visibility(principal, name).can_see(&path);

    let permissions = Permission::iter().map(|permission| {
        // The refusal would quote the rule that hides the path. Check a hidden path as if no rule applied to it.
        let ignores_rules = is_hidden && !permission.writes();
        let paths = if ignores_rules {
            BTreeSet::new()
        } else {
            BTreeSet::from([path.clone()])
        };
        let check = authorizer.check(principal, &BTreeSet::from([permission]), &paths, name);

        PermissionBody {
            permission,
            allowed: check.is_ok(),
            denial_reason: check.as_ref().err().map(|refusal| refusal.to_string()),
            requirements: check.map(Into::into).unwrap_or_default(),
        }
    });

    Ok(Json(PermissionsBody {
        permissions: permissions.collect(),
        path,
    }))
}

/// Freezes or unfreezes all actions.
pub(super) async fn freeze(
    State(app): State<App>,
    principal: Principal,
    Body(FreezeBody { on, reason }): Body<FreezeBody>,
) -> Result<Json<UserBody>, Problem> {
    let reason = reason.trim().to_owned();
    if !(3..=500).contains(&reason.chars().count()) {
        return Err(RequestRefusal::InvalidReason.into());
    }

    let (permission, detail) = {
        let reason = Verbatim::new(&reason);
        if on {
            (Permission::Freeze, AuditDetail::Frozen { reason })
        } else {
            (Permission::Unfreeze, AuditDetail::Unfrozen { reason })
        }
    };
    app.authorize_change(&principal, permission, AuditKind::Freeze)
        .await?;

    let event = app
        .audit
        .record_event_intent(&principal, AuditKind::Freeze, detail)
        .await;

    // Freezing must work on a full disk. Unfreezing needs the audit log.
    let event = if on { event.ok() } else { Some(event?) };
    let shared = app.clone();
    let by = on.then(|| principal.name.clone());
    let saved =
        tokio::task::spawn_blocking(move || shared.authorizer.freeze.set(by, &reason)).await;
    let error = match saved {
        Ok(saved) => saved.err().map(|error| error_chain(&error)),
        Err(error) => Some(error_chain(&error)),
    };
    if let Some(event) = event {
        app.audit
            .record_event_outcome(event, error.as_ref().map(audit::failure))
            .await;
    }

    if let Some(error) = error {
        tracing::error!(error, "cannot unfreeze actions");
        return Err(Problem::internal());
    }
    Ok(health::current_session(State(app), principal).await)
}
