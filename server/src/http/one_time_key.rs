//! The mode `key`: without the one-time key or its cookie, only the health checks answer.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use zooscope_protocol::action::refusal::SignInRefusal;
use zooscope_protocol::{AuthMode, Refusal};

use super::extractors::accepts;
use super::middleware::RequestIdentity;
use super::{HttpError, login};
use crate::app::App;

pub(super) async fn require_key(
    State(app): State<App>,
    Extension(identity): Extension<RequestIdentity>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    if app.authenticator.mode != AuthMode::Key || matches!(path, "/healthz" | "/readyz") {
        return next.run(request).await;
    }

    let key = request
        .uri()
        .query()
        .and_then(|query| query.strip_prefix("key="));
    let key = key.filter(|_| path == "/" && request.method() == Method::GET);
    let headers = request.headers();
    let response = match (identity.principal, key) {
        (Ok(_), None) => return next.run(request).await,
        (Ok(_), Some(_)) => {
            Some(Redirect::to(&format!("{}/", app.config.listen.base_path)).into_response())
        }
        (Err(_), Some(key)) => login::sign_in_with_key(&app, headers, key, identity.address).await,
        (Err(_), None) => None,
    };

    response.unwrap_or_else(|| {
        let refusal = Refusal::from(SignInRefusal::SignInLinkRequired);
        if accepts(headers, "text/html") {
            (StatusCode::UNAUTHORIZED, refusal.to_string()).into_response()
        } else {
            HttpError::from(refusal).into_response()
        }
    })
}
