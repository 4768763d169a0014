//! The handlers that return a problem as JSON or as a report, or dismiss it.

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::ProblemRequest;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::problem::{Cause, CausesQuery, DismissRequest};

use super::extractors::{Body, Query, accepts};
use super::{HttpError, report};
use crate::access::Permission;
use crate::app::ClusterContext;

pub(super) async fn get(
    context: ClusterContext,
    Query(request): Query<ProblemRequest>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    if !accepts(&headers, "text/markdown") {
        return Ok(Json(context.read(request).await?).into_response());
    }

    report::respond(&context, request).await
}

/// Dismisses the problem which says that the previous holder of a released lock may still be
/// running. Like muting, this needs an operator and is audited.
pub(super) async fn dismiss(
    context: ClusterContext,
    Body(DismissRequest { path }): Body<DismissRequest>,
) -> Result<StatusCode, HttpError> {
    let ClusterContext { app, principal, .. } = &context;
    let cluster = context.name();
    let allowed = app
        .authorizer
        .check_at(principal, Permission::Mute, Some(&path), cluster);
    app.audit
        .record_if_denied(
            principal,
            AuditKind::Mute,
            Some(cluster),
            Some(&path),
            allowed,
        )
        .await?;

    let causes = context.visible().revision().get(&CausesQuery);
    let is_note = |cause: &Cause| {
        cause.finding.profile().fix == Some(FixKind::Dismiss)
            && cause.finding.about.path() == Some(&path)
    };
    let note = causes.into_iter().find(is_note);
    let key = note.ok_or(ReadRefusal::NoSuchProblem)?.key();

    let detail = AuditDetail::Dismissed {
        lock: (&path).into(),
    };
    app.audit
        .record_cluster_event(principal, AuditKind::Mute, cluster, Some(&path), detail)
        .await?;

    let incidents = context.visible().incidents();
    let incident = incidents.iter().find(|record| record.key() == key);
    let incident = incident.map(|record| record.id);
    context
        .cluster
        .dismiss_released_holders(path, incident)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
