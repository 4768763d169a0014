//! Permissions for actions, and the freeze that stops all of them.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use strum::IntoEnumIterator as _;
use zooscope_host::error_chain;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::{
    AuditDetail, AuditKind, FreezeBody, PermissionBody, PermissionsBody, UserBody,
};
use zooscope_protocol::fact::Verbatim;

use super::extractors::{Body, PathQuery, Query, parse_path};
use super::{HttpError, health};
use crate::access::{Permission, Principal};
use crate::app::{App, ClusterContext};
use crate::audit;

/// The caller's permissions at a path.
pub(super) async fn permissions(
    context: ClusterContext,
    Query(PathQuery { path: text }): Query<PathQuery>,
) -> Result<Json<PermissionsBody>, HttpError> {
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
) -> Result<Json<UserBody>, HttpError> {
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
        return Err(HttpError::internal());
    }
    Ok(health::current_session(State(app), principal).await)
}
