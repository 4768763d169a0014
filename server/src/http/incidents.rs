//! The handlers that return an incident as JSON or as a report, mute its alerts, dismiss it, or
//! mark it as a fault.

use std::sync::Arc;

use axum::Json;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use zooscope_cluster::IncidentRecord;
use zooscope_protocol::Timestamp;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::request::{IncidentRequest, ProblemRequest};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::history::{Incident, MuteRequest};

use super::extractors::{Body, Query, accepts};
use super::{HttpError, report};
use crate::access::Permission;
use crate::app::ClusterContext;
use crate::app::read::incidents::find;
use crate::clock;

const MAX_MUTE_MINUTES: u32 = 7 * 24 * 60;

pub(super) async fn get(
    context: ClusterContext,
    Query(request): Query<IncidentRequest>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    if !accepts(&headers, "text/markdown") {
        return Ok(Json(context.read(request).await?).into_response());
    }

    let record = find(&context, &request.id).ok_or(ReadRefusal::NoSuchIncident)?;
    let key = ProblemKey::of_incident(record.id).0;
    report::respond(&context, ProblemRequest { key, at: None }).await
}

/// Holds back new alerts about an incident for the given number of minutes. Zero minutes unmute it.
pub(super) async fn mute(
    context: ClusterContext,
    Query(request): Query<IncidentRequest>,
    Body(MuteRequest { minutes }): Body<MuteRequest>,
) -> Result<Json<Incident>, HttpError> {
    let ClusterContext { app, principal, .. } = &context;
    let record = find_to_silence(&context, &request.id).await?;
    let IncidentRecord {
        id: number,
        finding,
        ..
    } = &*record;
    let (cluster, path) = (context.name(), finding.about.path());
    if minutes > MAX_MUTE_MINUTES {
        return Err(RequestRefusal::MuteTooLong {
            max_minutes: MAX_MUTE_MINUTES,
        }
        .into());
    }

    let until = (minutes > 0).then(|| Timestamp(clock::now().0 + i64::from(minutes) * 60_000));
    let detail = {
        let incident = *number;
        let finding = Verbatim::new(finding.code().to_string());
        match until {
            Some(until) => AuditDetail::Muted {
                incident,
                finding,
                until,
            },
            None => AuditDetail::Unmuted { incident, finding },
        }
    };
    app.audit
        .record_cluster_event(principal, AuditKind::Mute, cluster, path, detail)
        .await?;
    context.cluster.mute_incident(*number, until).await?;
    Ok(Json(context.read(request).await?))
}

/// Ends an incident that may never end by itself. This needs the same permission as a mute, and is
/// audited in the same way.
pub(super) async fn dismiss(
    context: ClusterContext,
    Query(request): Query<IncidentRequest>,
) -> Result<Json<Incident>, HttpError> {
    let ClusterContext { app, principal, .. } = &context;
    let record = find_to_silence(&context, &request.id).await?;
    if !record.can_dismiss() {
        return Err(RequestRefusal::NotDismissible.into());
    }

    let detail = AuditDetail::IncidentDismissed {
        incident: record.id,
        finding: Verbatim::new(record.finding.code().to_string()),
    };
    let path = record.finding.about.path();
    app.audit
        .record_cluster_event(principal, AuditKind::Mute, context.name(), path, detail)
        .await?;
    context.cluster.dismiss_incident(record.id).await?;
    Ok(Json(context.read(request).await?))
}

/// Returns an incident if the caller may mute or dismiss it. A denial is audited.
async fn find_to_silence(
    context: &ClusterContext,
    id: &str,
) -> Result<Arc<IncidentRecord>, HttpError> {
    let ClusterContext { app, principal, .. } = context;
    let cluster = context.name();
    let record = find(context, id);
    let path = record
        .as_ref()
        .and_then(|record| record.finding.about.path());

    let allowed = app
        .authorizer
        .check_at(principal, Permission::Mute, path, cluster);
    app.audit
        .record_if_denied(principal, AuditKind::Mute, Some(cluster), path, allowed)
        .await?;
    Ok(record.ok_or(ReadRefusal::NoSuchIncident)?)
}

/// Marks an incident as a real fault, so that the console does not learn its durations as normal
/// and raise a limit. This needs the same permission as changing a limit, and is audited in the
/// same way.
pub(super) async fn mark_as_fault(
    context: ClusterContext,
    Query(request): Query<IncidentRequest>,
) -> Result<Json<Incident>, HttpError> {
    let ClusterContext { app, principal, .. } = &context;
    let cluster = context.name();
    let record = find(&context, &request.id);

    // An incident such as a deadlock involves several locks, and the caller needs the permission
    // for each.
    let subjects: Vec<_> = record.iter().flat_map(|record| record.subjects()).collect();
    let path = subjects.first().copied();
    let others = subjects.iter().skip(1).copied().map(Some);
    let allowed = std::iter::once(path).chain(others).try_for_each(|path| {
        app.authorizer
            .check_at(principal, Permission::SetLimits, path, cluster)
    });
    app.audit
        .record_if_denied(principal, AuditKind::Recipe, Some(cluster), path, allowed)
        .await?;

    let record = record.as_deref().ok_or(ReadRefusal::NoSuchIncident)?;
    if record.until.is_none() || record.stalls().is_none() {
        return Err(RequestRefusal::NothingToForget.into());
    }

    // A repeated request changes nothing, so it gets no audit entry.
    if record
        .lesson
        .is_some_and(|lesson| lesson.state == LessonState::Forgotten)
    {
        return Ok(Json(context.read(request).await?));
    }

    let detail = AuditDetail::MarkedAsFault {
        incident: record.id,
        finding: Verbatim::new(record.finding.code().to_string()),
    };
    app.audit
        .record_cluster_event(principal, AuditKind::Recipe, cluster, path, detail)
        .await?;
    context.cluster.mark_as_fault(record.id).await?;
    Ok(Json(context.read(request).await?))
}
