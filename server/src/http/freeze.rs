//! The handler that freezes and unfreezes all actions.

use axum::Json;
use axum::extract::State;
use zooscope_host::error_chain;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::{FreezeBody, UserBody};
use zooscope_protocol::fact::Verbatim;

use super::extractors::Body;
use super::{HttpError, health};
use crate::access::{Permission, Principal};
use crate::app::App;
use crate::audit;

/// Freezes or unfreezes all actions.
pub(super) async fn set(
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

    // Freezing must work even on a full disk, so it ignores a failure to write the audit log.
    // Unfreezing is refused in that case.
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

    // Only unfreezing reports an error here. A freeze takes effect even if it cannot be saved.
    if let Some(error) = error {
        tracing::error!(error, "cannot unfreeze actions");
        return Err(HttpError::internal());
    }
    Ok(health::current_session(State(app), principal).await)
}
