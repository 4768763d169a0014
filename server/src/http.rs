//! The HTTP API and the site.

mod actions;
mod assets;
mod audit;
mod clusters;
mod compare;
mod download;
mod error;
mod export;
mod extractors;
mod files;
mod freshness;
mod health;
mod history;
mod incidents;
mod locks;
mod login;
mod metrics;
mod middleware;
mod one_time_key;
mod openapi;
mod plans;
mod problems;
mod queues;
mod recipes;
mod report;
mod saved;
mod search;
pub mod server;
mod sessions;
mod tree;
mod uploads;

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::middleware::{from_extractor_with_state, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json, Router};
use tower_http::catch_panic::CatchPanicLayer;
use tower_http::limit::RequestBodyLimitLayer;
use tower_http::timeout::TimeoutLayer;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::{AuditEntry, UserBody};
use zooscope_protocol::history::Incident;
use zooscope_protocol::operation::{ApprovalRequired, ExecutionBody};
use zooscope_protocol::problem::ProblemDetail;
use zooscope_protocol::request;

pub use error::HttpError;
pub use openapi::Method;

use self::openapi::Routes;
use crate::access::Principal;
use crate::actions::Actions;
use crate::app::App;
use crate::stream::Streams;

const API: &str = "/api/v1";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const SLOW_REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
const MAX_LOGIN_BYTES: usize = 4 * 1024;

/// Every route of the server, grouped by the layers that [`router`] puts around it.
struct RouteGroups {
    /// Below [`API`], for callers who are signed in.
    protected: Routes,
    /// Below [`API`], for everybody.
    public: Routes,
    oidc: Routes,
    metrics: Routes,
    probes: Routes,
}

impl RouteGroups {
    fn new() -> Self {
        Self {
            protected: protected_routes(),
            public: public_routes(),
            oidc: Routes::default()
                .undocumented(Method::Get, "/oidc/start", login::oidc_start)
                .undocumented(Method::Get, "/oidc/callback", login::oidc_callback)
                .undocumented(Method::Post, "/oidc/backchannel", login::oidc_backchannel),
            metrics: Routes::default().undocumented(Method::Get, "/metrics", metrics::metrics),
            probes: probe_routes(),
        }
    }
}

/// The method and the path of each route of [`router`]. The test `routes_enforce_roles` needs a role for each.
pub fn routes() -> Vec<(Method, String)> {
    let RouteGroups {
        protected,
        public,
        oidc,
        metrics,
        probes,
    } = RouteGroups::new();
    let groups = [
        (API, protected),
        (API, public),
        ("", oidc),
        ("", metrics),
        ("", probes),
    ];

    groups
        .iter()
        .flat_map(|(prefix, routes)| routes.list(prefix))
        .collect()
}

fn protected_routes() -> Routes {
    cluster_routes()
        .merge(lock_and_queue_routes())
        .merge(session_routes())
        .merge(znode_routes())
        .merge(history_routes())
        .merge(files_routes())
        .merge(action_routes())
        .merge(recipe_routes())
        .merge(audit_routes())
        .merge(permission_routes())
        .merge(user_routes())
        // For the stream, this limits only the handshake.
        .with_timeout(REQUEST_TIMEOUT)
        .merge(slow_routes().with_timeout(SLOW_REQUEST_TIMEOUT))
}

/// These may transfer a large file, or send a request to ZooKeeper for each znode of a subtree.
fn slow_routes() -> Routes {
    Routes::default()
        .post(
            "/clusters/{cluster}/plans",
            plans::create,
            "Plan an action or a bulk job",
        )
        .post(
            "/clusters/{cluster}/uploads",
            uploads::create,
            "Upload an export",
        )
        .accepts_file()
        .get(
            "/clusters/{cluster}/compare",
            compare::differences,
            "Compare a subtree or an upload with a subtree",
        )
        .get(
            "/clusters/{cluster}/saved",
            saved::saved,
            "Export the znodes that an action or a job has saved",
        )
        .returns_media(StatusCode::OK, &["application/gzip"])
}

fn cluster_routes() -> Routes {
    Routes::default()
        .get("/clusters", clusters::list, "List clusters")
        .get(
            "/clusters/{cluster}/ensemble",
            clusters::ensemble,
            "Get the health of the servers",
        )
        .get(
            "/clusters/{cluster}/events",
            clusters::events,
            "List events",
        )
        .get(
            "/clusters/{cluster}/stream",
            clusters::stream,
            "Open the WebSocket",
        )
        .returns_media(StatusCode::SWITCHING_PROTOCOLS, &[])
        .get("/openapi.json", openapi_document, "Get this document")
}

fn lock_and_queue_routes() -> Routes {
    Routes::default()
        .get("/clusters/{cluster}/locks", locks::list, "List locks")
        .get("/clusters/{cluster}/locks/at", locks::get, "Get a lock")
        .get("/clusters/{cluster}/queues", queues::list, "List queues")
        .get("/clusters/{cluster}/queues/at", queues::get, "Get a queue")
        .get(
            "/clusters/{cluster}/queues/items",
            queues::items,
            "List the items of a queue",
        )
        .get(
            "/clusters/{cluster}/deadlocks",
            locks::deadlocks,
            "List deadlocks",
        )
}

fn session_routes() -> Routes {
    Routes::default()
        .get(
            "/clusters/{cluster}/sessions",
            sessions::list,
            "List sessions",
        )
        .get(
            "/clusters/{cluster}/sessions/at",
            sessions::get,
            "Get a session",
        )
        .get(
            "/clusters/{cluster}/sources",
            sessions::sources,
            "List the sources of session details",
        )
        .get(
            "/clusters/{cluster}/waits",
            sessions::waits,
            "Get the wait graph",
        )
        .get(
            "/clusters/{cluster}/findings",
            sessions::findings,
            "List findings",
        )
}

fn znode_routes() -> Routes {
    Routes::default()
        .get(
            "/clusters/{cluster}/node/values",
            tree::values,
            "List earlier values of a znode",
        )
        .get("/clusters/{cluster}/node", tree::node, "Get a znode")
        .get(
            "/clusters/{cluster}/node/data",
            tree::data,
            "Download the data of a znode",
        )
        .returns_media(StatusCode::OK, &["application/octet-stream"])
        .returns_media(StatusCode::NOT_MODIFIED, &[])
        .get(
            "/clusters/{cluster}/children",
            tree::children,
            "List the children of a znode",
        )
        .get(
            "/clusters/{cluster}/export",
            export::export,
            "Export a subtree",
        )
        .returns_media(StatusCode::OK, &["application/gzip"])
        .get(
            "/clusters/{cluster}/compare/znode",
            compare::znode,
            "Get both sides of a compared znode",
        )
        .get(
            "/clusters/{cluster}/search",
            search::search,
            "Search znodes",
        )
}

fn history_routes() -> Routes {
    Routes::default()
        .read::<request::ContentionRequest>("Get the contention map")
        .get(
            "/clusters/{cluster}/problems",
            problems::list,
            "List problems",
        )
        .get(
            "/clusters/{cluster}/problems/at",
            problems::get,
            "Get a problem",
        )
        .returns::<ProblemDetail>(StatusCode::OK)
        .returns_media(StatusCode::OK, &["text/markdown"])
        .post(
            "/clusters/{cluster}/problems/dismiss",
            problems::dismiss,
            "Dismiss the note about a released holder",
        )
        .returns_media(StatusCode::NO_CONTENT, &[])
        .get(
            "/clusters/{cluster}/incidents",
            incidents::list,
            "List incidents",
        )
        .get(
            "/clusters/{cluster}/incidents/{id}",
            incidents::get,
            "Get an incident",
        )
        .returns::<Incident>(StatusCode::OK)
        .returns_media(StatusCode::OK, &["text/markdown"])
        .post(
            "/clusters/{cluster}/incidents/{id}/mute",
            incidents::mute,
            "Mute an incident",
        )
        .get(
            "/clusters/{cluster}/history",
            history::period,
            "Get the recorded period",
        )
        .read::<request::HistoryStepRequest>("Find the nearest change")
        .read::<request::LockTimelineRequest>("Get the timeline of a lock")
        .read::<request::NearbyChangesRequest>("List the changes of locks around a moment")
        .read::<request::QueueHistoryRequest>("Get the history of a queue")
}

fn files_routes() -> Routes {
    Routes::default()
        .get(
            "/clusters/{cluster}/files",
            files::summary,
            "Get the period and the gaps of a data directory",
        )
        .get(
            "/clusters/{cluster}/files/summary",
            files::sentences,
            "Describe a data directory in sentences",
        )
        .get(
            "/clusters/{cluster}/files/changes",
            files::changes,
            "List the logged changes of a path or a session",
        )
        .get(
            "/clusters/{cluster}/files/totals",
            files::totals,
            "Sum up the logged changes",
        )
}

fn action_routes() -> Routes {
    Routes::default()
        .get(
            "/clusters/{cluster}/plans",
            plans::list,
            "List requests for approval and bulk jobs",
        )
        .get(
            "/clusters/{cluster}/plans/{id}",
            plans::get,
            "Get an operation",
        )
        .get(
            "/clusters/{cluster}/plans/{id}/changes",
            plans::changes,
            "List the changes of a job on trees",
        )
        .get(
            "/clusters/{cluster}/plans/{id}/change",
            plans::change,
            "Get the data that a job will write",
        )
        .post(
            "/clusters/{cluster}/plans/{id}/execute",
            plans::execute,
            "Execute a plan",
        )
        .returns::<ExecutionBody>(StatusCode::OK)
        .returns::<ApprovalRequired>(StatusCode::ACCEPTED)
        .post(
            "/clusters/{cluster}/plans/{id}/approve",
            plans::approve,
            "Approve a request",
        )
        .post(
            "/clusters/{cluster}/plans/{id}/reject",
            plans::reject,
            "Reject a request",
        )
        .post(
            "/clusters/{cluster}/plans/{id}/stop",
            plans::stop,
            "Stop a bulk job",
        )
}

fn recipe_routes() -> Routes {
    Routes::default()
        .post(
            "/clusters/{cluster}/recipes/try",
            recipes::try_out,
            "Try a recipe",
        )
        .get("/recipes", recipes::list, "List recipes")
        .post("/recipes", recipes::create, "Declare a recipe")
        .put("/recipes/{name}", recipes::replace, "Replace a recipe")
        .delete("/recipes/{name}", recipes::delete, "Delete a recipe")
}

fn audit_routes() -> Routes {
    Routes::default()
        .get("/audit", audit::page, "List audit entries")
        .get("/audit/export", audit::export, "Export the audit log")
        .returns::<Vec<AuditEntry>>(StatusCode::OK)
        .returns_media(StatusCode::OK, &["text/csv", "application/x-ndjson"])
        .get(
            "/audit/{id}",
            audit::action,
            "Get the audit entries of an action",
        )
}

fn permission_routes() -> Routes {
    Routes::default()
        .get(
            "/clusters/{cluster}/may",
            actions::permissions,
            "List your permissions at a path",
        )
        .post("/freeze", actions::freeze, "Stop or resume all actions")
}

fn user_routes() -> Routes {
    Routes::default()
        .get("/session", health::current_session, "Get the current user")
        .post(
            "/session/step-up",
            login::step_up,
            "Enter the password again",
        )
        .returns::<UserBody>(StatusCode::OK)
        .get("/sign-ins", login::sessions, "List your sign-ins")
        .post(
            "/sign-ins/end-others",
            login::end_other_sessions,
            "End your other sign-ins",
        )
        .post("/sign-ins/{id}/end", login::end_session, "End a sign-in")
}

fn public_routes() -> Routes {
    Routes::default()
        .get("/login", login::method, "Get the sign-in method")
        .post("/login", login::sign_in, "Sign in")
        .returns::<UserBody>(StatusCode::OK)
        .post("/logout", login::sign_out, "Sign out")
        .returns_media(StatusCode::NO_CONTENT, &[])
}

fn probe_routes() -> Routes {
    Routes::default()
        .undocumented(Method::Get, "/healthz", health::healthz)
        .undocumented(Method::Get, "/readyz", health::readyz)
}

async fn openapi_document(State(app): State<App>) -> Json<serde_json::Value> {
    Json(openapi::document(
        &protected_routes(),
        &public_routes(),
        &app.config.listen.base_path,
        &app.authenticator.cookies.session_name(),
    ))
}

pub fn router(app: App, actions: Arc<Actions>) -> Router {
    let routes = RouteGroups::new();
    let require_principal = || from_extractor_with_state::<Principal, _>(app.clone());

    let api = routes
        .protected
        .router
        .layer(Extension(Arc::new(Streams::new(actions.clone()))))
        .layer(Extension(actions))
        .fallback(unknown_route)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn_with_state(app.clone(), freshness::add_headers))
        // Without authentication, even the existence of routes is not revealed.
        .layer(require_principal());

    let open = Router::new()
        .nest(API, routes.public.router)
        .merge(routes.oidc.router)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(RequestBodyLimitLayer::new(MAX_LOGIN_BYTES))
        .layer(TimeoutLayer::with_status_code(
            StatusCode::SERVICE_UNAVAILABLE,
            REQUEST_TIMEOUT,
        ));

    let metrics = routes.metrics.router.layer(require_principal());
    let base_path = app.config.listen.base_path.clone();
    let router = Router::new()
        .nest(API, api)
        .merge(open)
        .merge(metrics)
        .merge(routes.probes.router)
        .fallback(assets::asset)
        .method_not_allowed_fallback(method_not_allowed)
        // `extractors::Body` has its own limit.
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn_with_state(app.clone(), one_time_key::require_key))
        .layer(from_fn_with_state(app.clone(), middleware::identify))
        .layer(from_fn_with_state(app.clone(), middleware::check_origin))
        .layer(CatchPanicLayer::custom(handle_panic))
        .layer(from_fn_with_state(app.clone(), middleware::add_headers))
        .with_state(app);

    if base_path.is_empty() {
        router
    } else {
        Router::new().nest_service(&base_path, router)
    }
}

/// The routes of `ops_listen`. Probes and Prometheus connect by IP address, so `Host` is not checked.
pub fn ops_router(app: App) -> Router {
    probe_routes()
        .undocumented(Method::Get, "/metrics", metrics::viewer_metrics)
        .router
        .with_state(app)
}

async fn unknown_route() -> HttpError {
    RequestRefusal::UnknownRoute.into()
}

async fn method_not_allowed() -> HttpError {
    RequestRefusal::UnsupportedMethod.into()
}

/// If a handler panics, only its request fails.
#[expect(
    clippy::needless_pass_by_value,
    reason = "`CatchPanicLayer` requires this signature"
)]
fn handle_panic(panic: Box<dyn Any + Send + 'static>) -> Response {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    tracing::error!(panic = text, "a request handler panicked");
    HttpError::internal().into_response()
}
