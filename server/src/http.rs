//! Routes HTTP requests to the handlers of the API and to the files of the frontend.

mod assets;
mod audit_export;
mod body;
pub mod certificate;
mod clusters;
mod download;
mod error;
mod export;
mod extractors;
mod freeze;
mod freshness;
mod health;
mod incidents;
mod invitations;
mod json;
mod key_link;
mod login;
mod metrics;
mod middleware;
mod node_data;
mod openapi;
mod plans;
mod problems;
mod recipes;
mod report;
mod saved;
pub mod server;
mod stream;
mod uploads;

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::middleware::{from_extractor_with_state, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json, Router};
use tower_http::catch_panic::CatchPanicLayer;
use tower_http::timeout::TimeoutLayer;
use zooscope_protocol::action::audit::AuditEntry;
use zooscope_protocol::action::operation::{ApprovalRequired, ExecutionBody};
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::UserBody;
use zooscope_protocol::api::command::{self, Method};
use zooscope_protocol::api::request::{self, Request as _};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::history::Incident;
use zooscope_protocol::history::problem::ProblemDetail;

pub use error::HttpError;

use self::body::BodyLimit;
use self::openapi::Routes;
use crate::Console;
use crate::access::Principal;
use crate::app::App;
use crate::stream::Streams;

const API: &str = "/api/v1";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const SLOW_REQUEST_TIMEOUT: Duration = Duration::from_secs(600);

/// Every route of the server, grouped by the layers that [`router`] puts around it.
struct RouteGroups {
    /// The routes below [`API`] that require a signed-in caller.
    protected: Routes,
    /// The routes below [`API`] that work without signing in.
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

fn protected_routes() -> Routes {
    cluster_routes()
        .merge(lock_and_queue_routes())
        .merge(session_routes())
        .merge(znode_routes())
        .merge(history_routes())
        .merge(files_routes())
        .merge(action_routes())
        .merge(cluster_settings_routes())
        .merge(recipe_routes())
        .merge(audit_routes())
        .merge(permission_routes())
        .merge(user_routes())
        // For the WebSocket, the timeout applies only to the handshake.
        .with_timeout(REQUEST_TIMEOUT)
        .merge(slow_routes().with_timeout(SLOW_REQUEST_TIMEOUT))
        .merge(export_routes())
}

/// The routes of exports. They have no timeout, because an export first checks every znode against
/// ZooKeeper, and the read budget limits how fast it can do that.
fn export_routes() -> Routes {
    Routes::default()
        .get(
            request::ExportRequest::PATH,
            export::export,
            "Export a subtree",
        )
        .returns_media(StatusCode::OK, &["application/gzip"])
        .write::<command::ExportSelection, _, _>(
            export::export_selection,
            "Export several subtrees",
        )
        .returns_media(StatusCode::OK, &["application/gzip"])
        .with_body_limit(BodyLimit::SELECTION)
}

/// The routes that need a longer timeout: they may transfer a large file, or send a request to
/// ZooKeeper for each znode of a subtree.
fn slow_routes() -> Routes {
    Routes::default()
        .write::<command::CreatePlan, _, _>(plans::create, "Plan an action or a job")
        .with_body_limit(BodyLimit::PLAN)
        .write::<command::UploadExport, _, _>(uploads::create, "Upload an export")
        .accepts_file()
        .with_body_limit(BodyLimit::FILE)
        .read::<request::CompareRequest>("Compare a subtree or an upload with a subtree")
        .get(
            request::SavedZnodesRequest::PATH,
            saved::saved,
            "Export the znodes that an action or a job has saved",
        )
        .returns_media(StatusCode::OK, &["application/gzip"])
}

fn cluster_routes() -> Routes {
    Routes::default()
        .read_console::<request::ClustersRequest>("List clusters")
        .read::<request::EnsembleRequest>("Get the health of the servers")
        .read::<request::ClientHostsRequest>("List the clients by host")
        .read::<request::OversizeRequest>("Get the sizes of a tree that does not fit into memory")
        .read::<request::EventsRequest>("List events")
        .get(
            request::StreamRequest::PATH,
            stream::open,
            "Open the WebSocket",
        )
        .returns_media(StatusCode::SWITCHING_PROTOCOLS, &[])
        .get("/openapi.json", openapi_document, "Get this document")
}

fn lock_and_queue_routes() -> Routes {
    Routes::default()
        .read::<request::LocksRequest>("List locks")
        .read::<request::FamiliesRequest>("List families of locks")
        .read::<request::LockRequest>("Get a lock")
        .read::<request::QueuesRequest>("List queues")
        .read::<request::QueueRequest>("Get a queue")
        .read::<request::QueueItemsRequest>("List the items of a queue")
        .read::<request::DeadlocksRequest>("List deadlocks")
        .read::<request::ApplicationsRequest>("List applications")
        .read::<request::ApplicationRequest>("Get an application")
}

fn session_routes() -> Routes {
    Routes::default()
        .read::<request::SessionsRequest>("List sessions")
        .read::<request::SessionRequest>("Get a session")
        .read::<request::SessionSourcesRequest>("List the sources of session details")
        .read::<request::WaitsRequest>("Get the wait graph")
        .read::<request::FindingsRequest>("List findings")
        .read_console::<request::ExplanationRequest>("Explain a finding")
}

fn znode_routes() -> Routes {
    Routes::default()
        .read::<request::DeletedZnodeRequest>("Get the deletion of a znode")
        .read::<request::EarlierValuesRequest>("List earlier values of a znode")
        .read::<request::NodeRequest>("Get a znode")
        .get(
            request::NodeDataRequest::PATH,
            node_data::download,
            "Download the data of a znode",
        )
        .returns_media(StatusCode::OK, &["application/octet-stream"])
        .returns_media(StatusCode::NOT_MODIFIED, &[])
        .read::<request::ChildrenRequest>("List the children of a znode")
        .read::<request::ExportSummaryRequest>("Summarize the export of a subtree")
        .read::<request::CompareZnodeRequest>("Get both sides of a compared znode")
        .read::<request::SearchRequest>("Search znodes")
}

fn history_routes() -> Routes {
    Routes::default()
        .read::<request::ContentionRequest>("Get the contention map")
        .read::<request::ProblemsRequest>("List problems")
        .get(
            request::ProblemRequest::PATH,
            problems::get,
            "Get a problem",
        )
        .returns::<ProblemDetail>(StatusCode::OK)
        .returns_media(StatusCode::OK, &["text/markdown"])
        .write::<command::DismissProblem, _, _>(
            problems::dismiss,
            "Dismiss the problem about a previous holder",
        )
        .returns_media(StatusCode::NO_CONTENT, &[])
        .read::<request::IncidentsRequest>("List incidents")
        .get(
            request::IncidentRequest::PATH,
            incidents::get,
            "Get an incident",
        )
        .returns::<Incident>(StatusCode::OK)
        .returns_media(StatusCode::OK, &["text/markdown"])
        .write::<command::MuteIncident, _, _>(incidents::mute, "Mute an incident")
        .write::<command::DismissIncident, _, _>(incidents::dismiss, "Dismiss an incident")
        .write::<command::MarkAsFault, _, _>(
            incidents::mark_as_fault,
            "Mark an incident as a fault",
        )
        .read::<request::RecordedPeriodRequest>("Get the recorded period")
        .read::<request::HistoryStepRequest>("Find the nearest change")
        .read::<request::LockTimelineRequest>("Get the timeline of a lock or queue")
        .read::<request::NearbyChangesRequest>("List the changes of locks around a moment")
        .read::<request::HistorySummaryRequest>("List incidents, elections and gaps")
        .read::<request::LoadHistoryRequest>("Get the history of the servers")
        .read::<request::ContentionProfileRequest>(
            "Rank locks and clients by waiting, and explain it",
        )
        .read::<request::FamilyStatisticsRequest>("Get the statistics of a family of locks")
        .read::<request::QueueHistoryRequest>("Get the history of a queue")
        .read::<request::BacklogProfileRequest>("Rank queues by their wait, and explain it")
        .read::<request::ClientListRequest>("List the names of recorded clients")
        .read::<request::ClientProfileRequest>("Get the queues, host and sessions of a client")
        .read::<request::LeftItemsRequest>("List the items that left a queue")
        .read::<request::ItemWaitsRequest>("Get the waits of the items that left a queue")
}

fn files_routes() -> Routes {
    Routes::default()
        .read::<request::FilesRequest>("Get the period and the gaps of a data directory")
        .read::<request::FilesSentencesRequest>("Describe a data directory in sentences")
        .read::<request::LoggedChangesRequest>("List the logged changes of a path or a session")
        .read::<request::TotalsRequest>("Sum up the logged changes")
        .read::<request::ActivityRequest>("Get deleted subtrees, growth and the busiest sessions")
        .read::<request::DeletionsRequest>("Search for deleted znodes")
        .read::<request::StartChecksRequest>("Check whether ZooKeeper would start from the files")
}

fn action_routes() -> Routes {
    Routes::default()
        .get(
            request::OperationsRequest::PATH,
            plans::list,
            "List requests for approval and jobs",
        )
        .get(
            request::OperationRequest::PATH,
            plans::get,
            "Get an operation",
        )
        .get(
            request::PlannedChangesRequest::PATH,
            plans::changes,
            "List the changes of a job on trees",
        )
        .get(
            request::ChangeContentRequest::PATH,
            plans::change,
            "Get the data that a job will write",
        )
        .write::<command::ExecutePlan, _, _>(plans::execute, "Execute a plan")
        .returns::<ExecutionBody>(StatusCode::OK)
        .returns::<ApprovalRequired>(StatusCode::ACCEPTED)
        .write::<command::ApprovePlan, _, _>(plans::approve, "Approve a request")
        .write::<command::RejectPlan, _, _>(plans::reject, "Reject a request")
        .write::<command::WithdrawRequest, _, _>(plans::withdraw, "Withdraw a request")
        .write::<command::StopJob, _, _>(plans::stop, "Stop a job")
}

fn cluster_settings_routes() -> Routes {
    Routes::default()
        .get(
            request::ClusterSettingsRequest::PATH,
            clusters::list,
            "List the settings of the clusters",
        )
        .write::<command::AddCluster, _, _>(clusters::add, "Add a cluster")
        .write::<command::ChangeCluster, _, _>(clusters::change, "Change a cluster")
        .write::<command::RemoveCluster, _, _>(clusters::remove, "Remove a cluster")
        .write::<command::AcceptPatterns, _, _>(
            clusters::accept_patterns,
            "Leave out the suggested subtrees",
        )
        .write::<command::RemoveAcceptedPatterns, _, _>(
            clusters::remove_accepted_patterns,
            "Remove the accepted patterns",
        )
        .write::<command::TestConnection, _, _>(clusters::test, "Test a connection")
}

fn recipe_routes() -> Routes {
    Routes::default()
        .write::<command::TryRecipe, _, _>(recipes::try_out, "Try a recipe")
        .read_console::<request::RecipesRequest>("List recipes")
        .write::<command::SaveRecipe, _, _>(recipes::create, "Save the setting of a path")
        .write::<command::ReplaceRecipe, _, _>(recipes::replace, "Replace a setting")
        .write::<command::RemoveRecipe, _, _>(recipes::delete, "Remove a setting")
        .read::<request::SettingsRequest>("List receivers, settings and mutes")
        .read::<request::PathSettingRequest>("Get the setting of a path")
        .write::<command::TestReceiver, _, _>(recipes::test_receiver, "Send a test alert")
}

fn audit_routes() -> Routes {
    Routes::default()
        .read_console::<request::AuditRequest>("List audit entries")
        .get(
            request::AuditRequest::EXPORT_PATH,
            audit_export::export,
            "Export the audit log",
        )
        .returns::<Vec<AuditEntry>>(StatusCode::OK)
        .returns_media(StatusCode::OK, &["text/csv", "application/x-ndjson"])
        .read_console::<request::AuditActionRequest>("Get the audit entries of an action")
}

fn permission_routes() -> Routes {
    Routes::default()
        .read::<request::PermissionsRequest>("List your permissions at a path")
        .write::<command::Freeze, _, _>(freeze::set, "Stop or resume all actions")
}

fn user_routes() -> Routes {
    Routes::default()
        .get(
            request::CurrentUserRequest::PATH,
            health::current_session,
            "Get the current user",
        )
        .write::<command::StepUp, _, _>(login::step_up, "Enter the password again")
        .returns::<UserBody>(StatusCode::OK)
        .get(
            request::SignInsRequest::PATH,
            login::sessions,
            "List your sign-ins",
        )
        .write::<command::EndOtherSignIns, _, _>(
            login::end_other_sessions,
            "End your other sign-ins",
        )
        .write::<command::EndSignIn, _, _>(login::end_session, "End a sign-in")
        .read_console::<request::InvitationsRequest>("List invitations")
        .write::<command::Invite, _, _>(invitations::create, "Invite a viewer")
        .write::<command::RevokeInvitation, _, _>(invitations::revoke, "Revoke an invitation")
}

fn public_routes() -> Routes {
    Routes::default()
        .get(
            request::LoginMethodRequest::PATH,
            login::method,
            "Get the sign-in method",
        )
        .write::<command::SignIn, _, _>(login::sign_in, "Sign in")
        .returns::<UserBody>(StatusCode::OK)
        .write::<command::AcceptInvitation, _, _>(login::accept_invitation, "Accept an invitation")
        .returns::<UserBody>(StatusCode::OK)
        .write::<command::SignOut, _, _>(login::sign_out, "Sign out")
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

pub fn router(console: Console) -> Router {
    let Console {
        app,
        actions,
        clusters,
    } = console;
    let routes = RouteGroups::new();
    let require_principal = || from_extractor_with_state::<Principal, _>(app.clone());

    let api = routes
        .protected
        .router
        .layer(Extension(Arc::new(Streams::new(actions.clone()))))
        .layer(Extension(actions))
        .layer(Extension(clusters))
        .fallback(unknown_route)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn_with_state(app.clone(), freshness::add_headers))
        // This layer also wraps the fallbacks, so that callers who are not signed in cannot find
        // out which routes exist.
        .layer(require_principal());

    let open = Router::new()
        .nest(API, routes.public.router)
        .merge(routes.oidc.router)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(Extension(BodyLimit::SIGN_IN))
        // The back channel takes a form, which axum's own extractor reads.
        .layer(DefaultBodyLimit::max(BodyLimit::SIGN_IN.max_bytes))
        .layer(TimeoutLayer::with_status_code(
            StatusCode::SERVICE_UNAVAILABLE,
            REQUEST_TIMEOUT,
        ));

    let metrics = routes.metrics.router.layer(require_principal());
    let router = Router::new()
        .nest(API, api)
        .merge(open)
        .merge(metrics)
        .merge(routes.probes.router)
        .fallback(assets::asset)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn(body::hold_quota))
        .layer(from_fn_with_state(app.clone(), key_link::check_key))
        .layer(from_fn_with_state(app.clone(), middleware::identify))
        .layer(from_fn_with_state(app.clone(), middleware::check_origin))
        .layer(CatchPanicLayer::custom(handle_panic))
        .layer(from_fn_with_state(app.clone(), middleware::add_headers))
        .with_state(app.clone());

    below_base_path(router, app)
}

/// Serves `router` below `base_path`. A request for any other path gets an error that names
/// `base_path`, because such requests usually come from a proxy that strips the prefix.
fn below_base_path(router: Router, app: App) -> Router {
    let base_path = app.config.listen.base_path.clone();
    if base_path.is_empty() {
        return router;
    }

    let refusal = RequestRefusal::OutsideBasePath {
        base_path: Verbatim::new(&base_path),
    };
    Router::new()
        .fallback(move || std::future::ready(HttpError::from(refusal)))
        .layer(from_fn_with_state(app.clone(), middleware::check_origin))
        .layer(from_fn_with_state(app, middleware::add_headers))
        .nest_service(&base_path, router)
}

/// The routes of `ops_listen`. Probes and Prometheus connect by IP address, so `Host` is not
/// checked.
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

/// Logs the panic of a handler and turns it into an error response, so that only that request
/// fails.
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
