//! Probes, metrics and the signed-in user.

use std::net::SocketAddr;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use zooscope_protocol::Role;
use zooscope_protocol::api::UserBody;

use super::Problem;
use super::extractors::accepts;
use crate::app::App;
use crate::auth::Principal;
use crate::{VERSION, metrics};

pub(super) async fn healthz() -> &'static str {
    "ok\n"
}

/// The console is ready as soon as it answers, because it also works while clusters are down.
pub(super) async fn readyz(State(app): State<App>) -> (StatusCode, String) {
    if app.draining.is_cancelled() {
        return (StatusCode::SERVICE_UNAVAILABLE, "stopping\n".to_owned());
    }
    (
        StatusCode::OK,
        readiness(app.clusters.iter().map(|cluster| (&*cluster.config.name, cluster.stats().is_connected))),
    )
}

fn readiness<'a>(clusters: impl Iterator<Item = (&'a str, bool)>) -> String {
    let disconnected = clusters.filter(|(_, is_connected)| !is_connected);
    disconnected.fold("ready\n".to_owned(), |body, (name, _)| format!("{body}not connected: {name}\n"))
}

/// The metrics on `ops_listen`, where nobody signs in.
pub(super) async fn viewer_metrics(
    app: State<App>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
) -> Response {
    metrics(app, Principal::loopback(peer.ip(), Role::Viewer), headers).await
}

pub(super) async fn metrics(State(app): State<App>, principal: Principal, headers: HeaderMap) -> Response {
    match metrics::render(&app, &principal) {
        Ok(text) if accepts(&headers, "application/openmetrics-text") => {
            let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, content_type)], text).into_response()
        }
        Ok(text) => {
            let content_type = "text/plain; version=0.0.4; charset=utf-8";
            ([(header::CONTENT_TYPE, content_type)], metrics::to_prometheus_format(&text)).into_response()
        }
        Err(error) => {
            tracing::error!(%error, "cannot render the metrics");
            Problem::internal().into_response()
        }
    }
}

pub(super) async fn current_session(State(app): State<App>, principal: Principal) -> Json<UserBody> {
    let frozen = app.authorizer.freeze.frozen();
    let authenticated = principal.authenticated_at;
    Json(UserBody {
        approver: principal.can_approve(),
        name: principal.name,
        role: principal.role,
        subject: principal.subject,
        mode: principal.mode,
        proved_ms: authenticated.map(|at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX)),
        frozen: frozen.map(|frozen| {
            let unsaved =
                if frozen.unsaved { " (not saved to disk, so a restart may lift the freeze)" } else { "" };
            format!("{} froze all actions: {}{unsaved}", frozen.by, frozen.reason)
        }),
        read_only: app.config.read_only,
        version: VERSION.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_names_disconnected_clusters() {
        let clusters = [("test", false), ("staging", true), ("prod", false)];
        assert_eq!(readiness(clusters.into_iter()), "ready\nnot connected: test\nnot connected: prod\n");
        assert_eq!(readiness(std::iter::empty()), "ready\n");
    }
}
