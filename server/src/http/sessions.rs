//! ZooKeeper sessions, the wait graph and findings.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::{ClientSessionBody, ClientSessionDetail};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::session::SessionSource;
use zooscope_protocol::view::{FindingList, SessionDetail, WaitGraph};
use zooscope_protocol::{Content, FindingCode, SessionId, Timestamp, View};

use super::Problem;
use super::extractors::{Query, TimeQuery, VisibleCluster, parse_limit};
use crate::clock;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ListQuery {
    #[serde(default)]
    q: String,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

/// The sessions that own an ephemeral znode, those that block the most first.
pub(super) async fn list(
    cluster: VisibleCluster,
    Query(ListQuery {
        q: query,
        limit,
        at,
    }): Query<ListQuery>,
) -> Result<Json<Vec<ClientSessionBody>>, Problem> {
    let view = View::Sessions {
        query,
        limit: parse_limit(limit, 500)? as u32,
    };
    let sessions = match cluster.revision_with_sessions(at).await?.view(&view) {
        Content::Sessions(list) => list.rows,
        _ => Vec::new(),
    };

    let now = at.unwrap_or_else(clock::now);
    Ok(Json(
        sessions
            .into_iter()
            .map(|session| ClientSessionBody::at(session, now))
            .collect(),
    ))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SessionQuery {
    session: String,
    at: Option<Timestamp>,
}

/// One session with its locks and ephemeral znodes.
pub(super) async fn get(
    cluster: VisibleCluster,
    Query(SessionQuery { session, at }): Query<SessionQuery>,
) -> Result<Json<ClientSessionDetail>, Problem> {
    let session =
        session
            .parse::<SessionId>()
            .map_err(|error| RequestRefusal::InvalidParameter {
                name: Verbatim::new("session"),
                error: Verbatim::new(error.to_string()),
            })?;
    let view = View::Session { session };
    let detail = match cluster.revision_with_sessions(at).await?.view(&view) {
        Content::Session(detail) => detail,
        _ => SessionDetail::default(),
    };

    let unknown = || Problem::from(ReadRefusal::NoSuchSession { session });

    ClientSessionDetail::at(detail, at.unwrap_or_else(clock::now))
        .map(Json)
        .ok_or_else(unknown)
}

/// How each server answered when it was asked for its sessions.
pub(super) async fn sources(cluster: VisibleCluster) -> Result<Json<Vec<SessionSource>>, Problem> {
    Ok(Json(
        cluster
            .revision_with_sessions(None)
            .await?
            .session_sources()
            .to_vec(),
    ))
}

pub(super) async fn waits(
    cluster: VisibleCluster,
    Query(TimeQuery { at }): Query<TimeQuery>,
) -> Result<Json<WaitGraph>, Problem> {
    Ok(Json(
        match cluster.revision_with_sessions(at).await?.view(&View::Waits) {
            Content::Waits(graph) => graph,
            _ => WaitGraph::default(),
        },
    ))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct FindingsQuery {
    code: Option<FindingCode>,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

/// The findings, the worst first.
pub(super) async fn findings(
    cluster: VisibleCluster,
    Query(FindingsQuery { code, limit, at }): Query<FindingsQuery>,
) -> Result<Json<FindingList>, Problem> {
    let limit = parse_limit(limit, 500)?;
    Ok(Json(cluster.revision_at(at).await?.findings(code, limit)))
}
