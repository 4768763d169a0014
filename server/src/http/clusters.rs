//! Clusters, their servers, their journals and the stream.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::StreamRefusal;
use zooscope_protocol::api::{ClusterBody, JournalPage};
use zooscope_protocol::ensemble::Ensemble;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::view::StatusQuery;

use super::HttpError;
use super::extractors::{Query, VisibleCluster, parse_limit, parse_path};
use crate::access::Principal;
use crate::app::{App, ClusterContext};
use crate::stream::{self, Streams};

/// All clusters, in the order of the configuration.
pub(super) async fn list(State(app): State<App>, principal: Principal) -> Json<Vec<ClusterBody>> {
    let body = |cluster: VisibleCluster| ClusterBody {
        info: cluster.revision().get(&StatusQuery),
        stale_ms: cluster.stats().stale_ms,
    };
    Json(app.visible_clusters(&principal).map(body).collect())
}

pub(super) async fn ensemble(cluster: VisibleCluster) -> Json<Ensemble> {
    Json(cluster.ensemble())
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct EventsQuery {
    #[serde(default)]
    after: u64,
    path: Option<String>,
    limit: Option<u32>,
}

pub(super) async fn events(
    cluster: VisibleCluster,
    Query(query): Query<EventsQuery>,
) -> Result<Json<JournalPage>, HttpError> {
    let within = query.path.as_deref().map(parse_path).transpose()?;
    let limit = parse_limit(query.limit, 1_000)?;
    Ok(Json(cluster.events_after(
        query.after,
        within.as_ref(),
        limit,
    )))
}

/// One stream serves all clusters, because each subscription names its cluster.
pub(super) async fn stream(
    ClusterContext { app, principal, .. }: ClusterContext,
    Extension(streams): Extension<Arc<Streams>>,
    request: Request,
) -> Result<Response, HttpError> {
    stream::upgrade(app, streams, principal, request).map_err(|error| {
        HttpError::from(StreamRefusal::NoHandshake {
            error: Verbatim::new(error.to_string()),
        })
    })
}
