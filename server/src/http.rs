//! The HTTP API and the site.

mod actions;
mod approvals;
mod assets;
mod audit;
mod bulk;
mod clusters;
mod contention;
mod download;
mod export;
mod extractors;
mod first_look;
mod health;
mod history;
mod incidents;
mod locks;
mod login;
mod middleware;
mod problem;
mod queues;
mod recipes;
mod search;
pub mod server;
mod sessions;
mod tree;

use std::any::Any;
use std::time::Duration;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::StatusCode;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use tower_http::catch_panic::CatchPanicLayer;
use tower_http::limit::RequestBodyLimitLayer;
use tower_http::timeout::TimeoutLayer;
use zooscope_protocol::RefusalCode;

pub use problem::Problem;

use crate::app::App;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_LOGIN_BYTES: usize = 4 * 1024;

/// All routes. Each needs a role in the test `routes_enforce_roles`.
pub fn router(app: App) -> Router {
    let api = Router::new()
        .route("/clusters", get(clusters::list))
        .route("/clusters/{cluster}/locks", get(locks::list))
        .route("/clusters/{cluster}/locks/at", get(locks::get))
        .route("/clusters/{cluster}/queues", get(queues::list))
        .route("/clusters/{cluster}/queues/at", get(queues::get))
        .route("/clusters/{cluster}/queues/items", get(queues::items))
        .route("/clusters/{cluster}/deadlocks", get(locks::deadlocks))
        .route("/clusters/{cluster}/sessions", get(sessions::list))
        .route("/clusters/{cluster}/sessions/at", get(sessions::get))
        .route("/clusters/{cluster}/sources", get(sessions::sources))
        .route("/clusters/{cluster}/waits", get(sessions::waits))
        .route("/clusters/{cluster}/findings", get(sessions::findings))
        .route("/clusters/{cluster}/history/contention", get(contention::contention))
        .route("/clusters/{cluster}/incidents", get(incidents::list))
        .route("/clusters/{cluster}/incidents/{id}", get(incidents::get))
        .route("/clusters/{cluster}/incidents/{id}/mute", post(incidents::mute))
        .route("/clusters/{cluster}/node/values", get(tree::values))
        .route("/clusters/{cluster}/node", get(tree::node))
        .route("/clusters/{cluster}/node/data", get(tree::data))
        .route("/clusters/{cluster}/children", get(tree::children))
        .route("/clusters/{cluster}/export", get(export::export))
        .route("/clusters/{cluster}/search", get(search::search))
        .route("/clusters/{cluster}/events", get(clusters::events))
        .route("/clusters/{cluster}/history", get(history::period))
        .route("/clusters/{cluster}/history/step", get(history::step))
        .route("/clusters/{cluster}/history/lock", get(history::lock))
        .route("/clusters/{cluster}/plans", post(actions::plan))
        .route("/clusters/{cluster}/plans/{digest}/execute", post(actions::execute))
        .route("/clusters/{cluster}/bulk", get(bulk::list).post(bulk::plan))
        .route("/clusters/{cluster}/bulk/{digest}", get(bulk::progress))
        .route("/clusters/{cluster}/bulk/{digest}/execute", post(bulk::execute))
        .route("/clusters/{cluster}/bulk/{digest}/stop", post(bulk::stop))
        .route("/clusters/{cluster}/recipes/try", post(recipes::try_out))
        .route("/recipes", get(recipes::list).post(recipes::create))
        .route("/recipes/{name}", put(recipes::replace).delete(recipes::delete))
        .route("/audit", get(audit::page))
        .route("/audit/export", get(audit::export))
        .route("/audit/{id}", get(audit::action))
        .route("/clusters/{cluster}/may", get(actions::permissions))
        .route("/freeze", post(actions::freeze))
        .route("/approvals", get(approvals::list))
        .route("/approvals/{id}/approve", post(approvals::approve))
        .route("/approvals/{id}/reject", post(approvals::reject))
        .route("/session", get(health::current_session))
        .route("/session/step-up", post(login::step_up))
        .route("/sign-ins", get(login::sessions))
        .route("/sign-ins/end-others", post(login::end_other_sessions))
        .route("/sign-ins/{id}/end", post(login::end_session))
        .layer(TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, REQUEST_TIMEOUT))
        // The stream has no timeout.
        .route("/clusters/{cluster}/stream", get(clusters::stream))
        .fallback(unknown_route)
        .method_not_allowed_fallback(method_not_allowed)
        // Without authentication, even the existence of routes is not revealed.
        .layer(from_fn(middleware::require_principal));
    let open = Router::new()
        .route("/api/v1/login", get(login::method).post(login::sign_in))
        .route("/api/v1/logout", post(login::sign_out))
        .route("/oidc/start", get(login::oidc_start))
        .route("/oidc/callback", get(login::oidc_callback))
        .route("/oidc/backchannel", post(login::oidc_backchannel))
        .method_not_allowed_fallback(method_not_allowed)
        .layer(RequestBodyLimitLayer::new(MAX_LOGIN_BYTES))
        .layer(TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, REQUEST_TIMEOUT));
    let machines =
        Router::new().route("/metrics", get(health::metrics)).layer(from_fn(middleware::require_principal));
    let base_path = app.config.listen.base_path.clone();
    let router = Router::new()
        .nest("/api/v1", api)
        .merge(open)
        .merge(machines)
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .fallback(assets::asset)
        .method_not_allowed_fallback(method_not_allowed)
        // `extractors::Body` has its own limit.
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn_with_state(app.clone(), first_look::require_key))
        .layer(from_fn_with_state(app.clone(), middleware::identify))
        .layer(from_fn_with_state(app.clone(), middleware::check_origin))
        .layer(CatchPanicLayer::custom(handle_panic))
        .layer(from_fn_with_state(app.clone(), middleware::add_headers))
        .with_state(app);
    if base_path.is_empty() { router } else { Router::new().nest_service(&base_path, router) }
}

/// The routes of `ops_listen`. Probes and Prometheus connect by IP address, so `Host` is not checked.
pub fn ops_router(app: App) -> Router {
    Router::new()
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(health::viewer_metrics))
        .with_state(app)
}

async fn unknown_route() -> Problem {
    Problem::new(RefusalCode::NotFound, "the API has no such path")
}

async fn method_not_allowed() -> Problem {
    Problem::new(RefusalCode::BadMethod, "this path does not support this method")
}

/// If a handler panics, only its request fails.
#[expect(clippy::needless_pass_by_value, reason = "`CatchPanicLayer` requires this signature")]
fn handle_panic(panic: Box<dyn Any + Send + 'static>) -> Response {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    tracing::error!(panic = text, "a request handler panicked");
    Problem::internal().into_response()
}
