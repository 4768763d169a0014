//! The list of problems, and one problem with its incidents.

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::{AuditDetail, AuditKind};
use zooscope_protocol::problem::{
    Cause, CausesQuery, CureKind, DismissRequest, ProblemDetail, ProblemKey, ProblemList,
};
use zooscope_protocol::view::ProblemFilter;
use zooscope_protocol::{FindingCode, Severity, Timestamp};

use super::extractors::{Body, Query, accepts, parse_limit, parse_path};
use super::incidents::with_actions;
use super::{HttpError, report};
use crate::access::Permission;
use crate::app::{ClusterContext, VisibleCluster};

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProblemsParameters {
    open: Option<bool>,
    /// The code of the cause or of a symptom.
    code: Option<FindingCode>,
    /// The lowest severity.
    severity: Option<Severity>,
    path: Option<String>,
    /// A part of the title, or of a client's name, address or session.
    q: Option<String>,
    at: Option<Timestamp>,
    limit: Option<u32>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProblemParameters {
    key: String,
    at: Option<Timestamp>,
}

/// The open problems by harm, then the others.
pub(super) async fn list(
    cluster: VisibleCluster,
    Query(query): Query<ProblemsParameters>,
) -> Result<Json<ProblemList>, HttpError> {
    let path = query.path.as_deref().map(parse_path).transpose()?;
    let limit = parse_limit(query.limit, 100)?;
    let filter = ProblemFilter {
        open: query.open,
        code: query.code,
        severity: query.severity,
        path,
        query: query.q.unwrap_or_default(),
        limit: u32::try_from(limit).unwrap_or(u32::MAX),
    };

    Ok(Json(cluster.problems_at(query.at).await.list(&filter)))
}

/// One problem with its incidents, also as Markdown.
pub(super) async fn get(
    context: ClusterContext,
    Query(ProblemParameters { key, at }): Query<ProblemParameters>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let problems = context.visible().problems_at(at).await;
    let history = problems.find(&ProblemKey(key));
    let history = history.ok_or(ReadRefusal::NoSuchProblem)?;

    if accepts(&headers, "text/markdown") {
        return Ok(report::respond(&context, history, at).await);
    }

    let detail = ProblemDetail {
        problem: history.row,
        incidents: with_actions(&context, history.records).await,
    };
    Ok(Json(detail).into_response())
}

/// Ends the note about the released holders of a lock. Like a mute, it needs an operator and is audited.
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
        cause.finding.profile().cure == Some(CureKind::Dismiss)
            && cause.finding.about.path() == Some(&path)
    };
    if !causes.iter().any(is_note) {
        return Err(ReadRefusal::NoSuchProblem.into());
    }

    let detail = AuditDetail::Dismissed {
        lock: (&path).into(),
    };
    app.audit
        .record_cluster_event(principal, AuditKind::Mute, cluster, Some(&path), detail)
        .await?;
    context.cluster.dismiss_released_holders(&path);
    Ok(StatusCode::NO_CONTENT)
}
