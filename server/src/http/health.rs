//! The handlers of the health checks, and the one that describes the signed-in user.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use zooscope_protocol::api::UserBody;

use crate::access::Principal;
use crate::app::App;
use crate::build_info::VERSION;

/// How long the detection of problems may stall before `/healthz` fails. Detection normally runs
/// every second, even while ZooKeeper is down, a scan is running or the disk hangs.
const MAX_STALL: Duration = Duration::from_secs(120);

/// The liveness probe. It fails only if the console needs a restart.
pub(super) async fn healthz(State(app): State<App>) -> (StatusCode, &'static str) {
    if app.detection_stall() >= MAX_STALL {
        let text = "the detection of problems has stopped; restart the console\n";
        return (StatusCode::SERVICE_UNAVAILABLE, text);
    }
    (StatusCode::OK, "ok\n")
}

/// The console is ready as soon as it answers, because it also works while clusters are down.
pub(super) async fn readyz(State(app): State<App>) -> (StatusCode, String) {
    if app.draining.is_cancelled() {
        return (StatusCode::SERVICE_UNAVAILABLE, "stopping\n".to_owned());
    }

    let mut body = "ready\n".to_owned();
    for cluster in app.clusters().iter() {
        let (name, stats) = (&cluster.config.name, cluster.stats());
        if stats.is_too_large {
            body += &format!("too large for the memory limit: {name}\n");
        } else if !stats.is_connected {
            body += &format!("not connected: {name}\n");
        }
    }

    if app.audit.damage().refusal().is_some() {
        body += "no actions: the audit log is damaged\n";
    }
    (StatusCode::OK, body)
}

pub(super) async fn current_session(
    State(app): State<App>,
    principal: Principal,
) -> Json<UserBody> {
    let frozen = app.authorizer.freeze.frozen();
    let authenticated = principal.authenticated_at;
    Json(UserBody {
        approver: principal.can_approve(),
        has_approval_rule: app.authorizer.configured_policy().has_approval_rule(),
        name: principal.name,
        role: principal.role,
        subject: principal.subject,
        mode: principal.mode,
        proved_ms: authenticated
            .map(|at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX)),
        frozen: frozen.map(|frozen| frozen.notice().into()),
        audit_damage: app.audit.damage().refusal(),
        read_only: app.config.read_only,
        links: app.config.links.clone(),
        version: VERSION.to_owned(),
    })
}
