//! ZooKeeper sessions, the wait graph and findings.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::{ClientSessionBody, ClientSessionDetail};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::session::SessionSource;
use zooscope_protocol::view::{
    FindingList, FindingsQuery, SessionQuery, SessionsQuery, SourcesQuery, WaitGraph, WaitsQuery,
};
use zooscope_protocol::{FindingCode, SessionId, Timestamp};

use super::HttpError;
use super::extractors::{Query, TimeQuery, VisibleCluster, parse_limit};

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ListParameters {
    #[serde(default)]
    q: String,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

/// The sessions that own an ephemeral znode, those that block the most first.
pub(super) async fn list(
    cluster: VisibleCluster,
    Query(ListParameters { q, limit, at }): Query<ListParameters>,
) -> Result<Json<Vec<ClientSessionBody>>, HttpError> {
    let limit = parse_limit(limit, 500)?;
    let revision = cluster.revision_with_sessions(at).await?;
    let list = revision.get(&SessionsQuery { text: &q, limit });

    let now = at.unwrap_or_else(|| cluster.now());
    let body = |session| ClientSessionBody::at(session, now);
    Ok(Json(list.rows.into_iter().map(body).collect()))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SessionParameters {
    session: String,
    at: Option<Timestamp>,
}

/// One session with its locks and ephemeral znodes.
pub(super) async fn get(
    cluster: VisibleCluster,
    Query(SessionParameters { session, at }): Query<SessionParameters>,
) -> Result<Json<ClientSessionDetail>, HttpError> {
    let session =
        session
            .parse::<SessionId>()
            .map_err(|error| RequestRefusal::InvalidParameter {
                name: Verbatim::new("session"),
                error: Verbatim::new(error.to_string()),
            })?;

    let revision = cluster.revision_with_sessions(at).await?;
    let detail = revision.get(&SessionQuery(session));

    let unknown = || HttpError::from(ReadRefusal::NoSuchSession { session });

    ClientSessionDetail::at(detail, at.unwrap_or_else(|| cluster.now()))
        .map(Json)
        .ok_or_else(unknown)
}

/// How each server answered when it was asked for its sessions.
pub(super) async fn sources(
    cluster: VisibleCluster,
) -> Result<Json<Vec<SessionSource>>, HttpError> {
    let revision = cluster.revision_with_sessions(None).await?;
    Ok(Json(revision.get(&SourcesQuery)))
}

pub(super) async fn waits(
    cluster: VisibleCluster,
    Query(TimeQuery { at }): Query<TimeQuery>,
) -> Result<Json<WaitGraph>, HttpError> {
    let revision = cluster.revision_with_sessions(at).await?;
    Ok(Json(revision.get(&WaitsQuery)))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct FindingsParameters {
    code: Option<FindingCode>,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

/// The findings, the worst first.
pub(super) async fn findings(
    cluster: VisibleCluster,
    Query(FindingsParameters { code, limit, at }): Query<FindingsParameters>,
) -> Result<Json<FindingList>, HttpError> {
    let limit = parse_limit(limit, 500)?;
    let revision = cluster.revision_at(at).await?;
    Ok(Json(revision.get(&FindingsQuery { code, limit })))
}
