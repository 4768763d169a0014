//! Signs in browsers that open a link with `?key=…`, in the authentication modes `none` and `key`.
//! In the mode `key`, every request except the health checks needs the key or a session cookie.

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

pub(super) async fn check_key(
    State(app): State<App>,
    Extension(identity): Extension<RequestIdentity>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let mode = app.authenticator.mode;
    if !matches!(mode, AuthMode::None | AuthMode::Key) || matches!(path, "/healthz" | "/readyz") {
        return next.run(request).await;
    }

    let key = request
        .uri()
        .query()
        .and_then(|query| query.strip_prefix("key="));
    let opens_start_page = path == "/" && request.method() == Method::GET;
    let key = if opens_start_page { key } else { None };
    let headers = request.headers();
    let to_start = || Redirect::to(&format!("{}/", app.config.listen.base_path)).into_response();
    let response = match (identity.principal, key) {
        (Ok(_), None) => return next.run(request).await,
        (Ok(_), Some(_)) => Some(to_start()),
        (Err(_), Some(key)) => login::sign_in_with_key(&app, headers, key, identity.address).await,
        // The request may pass: the API still refuses this caller, and the frontend must load to
        // explain how to get a link.
        (Err(_), None) if mode == AuthMode::None => return next.run(request).await,
        (Err(_), None) => None,
    };

    // `None` means that the caller is not signed in and has no valid key.
    response.unwrap_or_else(|| {
        if mode == AuthMode::None {
            return to_start();
        }

        let refusal = Refusal::from(SignInRefusal::SignInLinkRequired);
        if accepts(headers, "text/html") {
            (StatusCode::UNAUTHORIZED, refusal.to_string()).into_response()
        } else {
            HttpError::from(refusal).into_response()
        }
    })
}
