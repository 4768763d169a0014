//! The handshake of the WebSocket.

use std::sync::Arc;

use axum::Extension;
use axum::extract::Request;
use axum::response::Response;
use zooscope_protocol::action::refusal::StreamRefusal;
use zooscope_protocol::fact::Verbatim;

use super::HttpError;
use crate::app::ClusterContext;
use crate::stream::{self, Streams};

/// Opens the WebSocket. One stream serves all clusters, because each subscription names its
/// cluster.
pub(super) async fn open(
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
