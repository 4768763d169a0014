//! Signing in and out, and the caller's own sign-in sessions.

use std::net::IpAddr;

use axum::extract::rejection::FormRejection;
use axum::extract::{Form, Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use axum::{Extension, Json};
use serde::Deserialize;
use zeroize::Zeroizing;
use zooscope_host::error_chain;
use zooscope_protocol::Refusal;
use zooscope_protocol::access::auth::{AuthMode, SignInError};
use zooscope_protocol::access::invitation::InvitationKey;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::SignInRefusal;
use zooscope_protocol::api::{LoginMethod, LoginRequest, SignInSession, StepUpRequest};
use zooscope_protocol::fact::Verbatim;

use super::extractors::{Body, Query};
use super::middleware::RequestIdentity;
use super::{HttpError, health};
use crate::access::cookies::cookie_value;
use crate::access::oidc::{Callback, Error, Provider};
use crate::access::{Principal, SessionKey, header_text};
use crate::app::App;
use crate::audit::Author;

const OIDC_START: &str = "/oidc/start";

/// Returns the sign-in method of this console. The answer is public, so it names no versions or
/// accounts.
pub(super) async fn method(State(app): State<App>) -> Json<LoginMethod> {
    let mode = app.authenticator.mode;
    Json(LoginMethod {
        mode,
        start: (mode == AuthMode::Oidc).then(|| with_base_path(&app, OIDC_START)),
    })
}

/// Signs in with a password.
pub(super) async fn sign_in(
    State(app): State<App>,
    Extension(RequestIdentity { address, .. }): Extension<RequestIdentity>,
    headers: HeaderMap,
    Body(LoginRequest { user, password }): Body<LoginRequest>,
) -> Result<Response, HttpError> {
    let checked = app
        .authenticator
        .sign_in(&user, Zeroizing::new(password), address)
        .await;
    finish_sign_in(&app, &headers, address, checked).await
}

/// Signs in with the key of an invitation.
pub(super) async fn accept_invitation(
    State(app): State<App>,
    Extension(RequestIdentity { address, .. }): Extension<RequestIdentity>,
    headers: HeaderMap,
    Body(InvitationKey { key }): Body<InvitationKey>,
) -> Result<Response, HttpError> {
    let guest = app.authenticator.redeem_key(&key, address);
    let checked = guest.ok_or_else(|| SignInRefusal::InvitationKeyUnknown.into());
    finish_sign_in(&app, &headers, address, checked).await
}

async fn finish_sign_in(
    app: &App,
    headers: &HeaderMap,
    address: IpAddr,
    checked: Result<Principal, Refusal>,
) -> Result<Response, HttpError> {
    match checked {
        Ok(principal) => {
            record_login(app, &principal).await;
            start_session(app, headers, principal).await
        }
        Err(refusal) => {
            tracing::warn!(%address, code = ?refusal.code, "login failed");
            // Don't log the user name: users sometimes type their password into that field.
            let author = Author::unauthenticated("unknown", address);
            app.audit
                .record_denial(author, AuditKind::Login, None, None, refusal.clone())
                .await;
            Err(refusal.into())
        }
    }
}

/// Records a sign-in in the audit log. If that fails, the sign-in still succeeds, and the failure
/// goes to the server's log.
async fn record_login(app: &App, principal: &Principal) {
    tracing::info!(subject = principal.subject, address = %principal.address, "user signed in");
    app.audit
        .record_event(
            principal,
            AuditKind::Login,
            AuditDetail::SignedIn {
                mode: principal.mode,
            },
        )
        .await;
}

async fn start_session(
    app: &App,
    headers: &HeaderMap,
    principal: Principal,
) -> Result<Response, HttpError> {
    let (cookie, principal) =
        create_session(app, headers, principal).ok_or(SignInRefusal::ReloadedDuringSignIn)?;
    let body = health::current_session(State(app.clone()), principal).await;
    Ok(([(header::SET_COOKIE, cookie)], body).into_response())
}

/// Replaces the browser's session with a new one. Returns its cookie and its principal, or `None`
/// if the configuration was reloaded in the meantime.
fn create_session(
    app: &App,
    headers: &HeaderMap,
    principal: Principal,
) -> Option<(HeaderValue, Principal)> {
    let name = &app.authenticator.cookies.session_name();
    let address = principal.address;
    let sessions = &app.authenticator.sessions;
    let previous = cookie_value(headers, name).and_then(|id| sessions.find(id, address));
    let agent = headers
        .get(header::USER_AGENT)
        .map(header_text)
        .unwrap_or_default();
    let id = app.authenticator.start_session(principal, &agent)?;
    let principal = sessions.find(&id, address)?;
    if let Some(key) = previous.and_then(|previous| previous.session) {
        sessions.end(&key);
    }

    // A link with a key may be opened from another site, such as a log viewer, and the cookie must
    // work then too.
    let same_site = if matches!(principal.mode, AuthMode::None | AuthMode::Key) {
        "Lax"
    } else {
        "Strict"
    };

    Some((
        app.authenticator.cookies.set_session(&id, same_site, None),
        principal,
    ))
}

/// Exchanges the key of a link for a session. Returns `None` if the key is not valid.
pub(super) async fn sign_in_with_key(
    app: &App,
    headers: &HeaderMap,
    key: &str,
    address: IpAddr,
) -> Option<Response> {
    let principal = app.authenticator.redeem_key(key, address)?;
    record_login(app, &principal).await;
    let (cookie, _) = create_session(app, headers, principal)?;
    Some(
        (
            [(header::SET_COOKIE, cookie)],
            Redirect::to(&with_base_path(app, "/")),
        )
            .into_response(),
    )
}

fn with_base_path(app: &App, path: &str) -> String {
    format!("{}{path}", app.config.listen.base_path)
}

/// Signs out. Streams of the session end within a second.
pub(super) async fn sign_out(
    State(app): State<App>,
    Extension(identity): Extension<RequestIdentity>,
) -> Response {
    if let Ok(
        principal @ Principal {
            session: Some(key),
            subject,
            ..
        },
    ) = &identity.principal
    {
        app.authenticator.sessions.end(key);
        tracing::info!(subject, "user signed out");
        app.audit
            .record_event(principal, AuditKind::Login, AuditDetail::SignedOut)
            .await;
    }
    let expired = app.authenticator.cookies.set_session("", "Strict", Some(0));
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, expired)]).into_response()
}

/// Authenticates a signed-in user again, with the password.
pub(super) async fn step_up(
    State(app): State<App>,
    principal: Principal,
    headers: HeaderMap,
    Body(StepUpRequest { password }): Body<StepUpRequest>,
) -> Result<Response, HttpError> {
    if principal.session.is_none() || principal.mode != AuthMode::Static {
        let refusal = match principal.mode {
            AuthMode::Oidc => SignInRefusal::StepUpAtProvider,
            _ => SignInRefusal::StepUpWithoutPassword,
        };
        return Err(refusal.into());
    }

    match app
        .authenticator
        .sign_in(&principal.name, Zeroizing::new(password), principal.address)
        .await
    {
        Ok(authenticated) => {
            app.audit
                .record_event(
                    &principal,
                    AuditKind::Login,
                    AuditDetail::AuthenticatedAgain,
                )
                .await;
            start_session(&app, &headers, authenticated).await
        }
        Err(refusal) => {
            app.audit
                .record_denial(&principal, AuditKind::Login, None, None, refusal.clone())
                .await;
            Err(refusal.into())
        }
    }
}

fn oidc_provider(app: &App) -> Result<&Provider, HttpError> {
    let provider = app.authenticator.provider.as_ref();
    Ok(provider.ok_or(SignInRefusal::NoProvider)?)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StartQuery {
    back: Option<String>,
    #[serde(default)]
    again: bool,
}

/// Sends the browser to the OpenID provider. With `again`, a signed-in user must authenticate
/// again.
pub(super) async fn oidc_start(
    State(app): State<App>,
    Extension(RequestIdentity { address, principal }): Extension<RequestIdentity>,
    Query(StartQuery { back, again }): Query<StartQuery>,
) -> Result<Response, HttpError> {
    let provider = oidc_provider(&app)?;
    let Ok(step_up_subject) = again
        .then(|| principal.map(|principal| principal.subject))
        .transpose()
    else {
        return Ok(redirect_to_login(&app, SignInError::Ended));
    };

    let back = back.unwrap_or_else(|| with_base_path(&app, "/"));
    if !is_local_path(&back) {
        return Err(SignInRefusal::ForeignReturnPath.into());
    }

    Ok(
        match provider.start_login(back, step_up_subject, address).await {
            Ok(start) => {
                // The cookie ties the callback to this browser, and expires after 600 seconds.
                let cookie = app.authenticator.cookies.set_oidc(&start.cookie, 600);
                ([(header::SET_COOKIE, cookie)], Redirect::to(&start.url)).into_response()
            }
            Err(error) => reject_login(&app, address, &error).await,
        },
    )
}

/// Completes the sign-in when the OpenID provider sends the browser back.
pub(super) async fn oidc_callback(
    State(app): State<App>,
    Extension(RequestIdentity { address, .. }): Extension<RequestIdentity>,
    headers: HeaderMap,
    Query(callback): Query<Callback>,
) -> Result<Response, HttpError> {
    let provider = oidc_provider(&app)?;
    let cookie = cookie_value(&headers, &app.authenticator.cookies.oidc_name());
    let (principal, back) = match provider.finish_login(callback, cookie, address).await {
        Ok(login) => login,
        Err(error) => return Ok(reject_login(&app, address, &error).await),
    };
    record_login(&app, &principal).await;

    let Some((session, _)) = create_session(&app, &headers, principal) else {
        return Ok(redirect_to_login(&app, SignInError::Ended));
    };

    let expired = app.authenticator.cookies.set_oidc("", 0);
    let cookies = AppendHeaders([(header::SET_COOKIE, session), (header::SET_COOKIE, expired)]);
    Ok((cookies, Redirect::to(&back)).into_response())
}

#[derive(Debug, Deserialize)]
pub(super) struct LogoutForm {
    logout_token: String,
}

/// Signs a user out at the request of the OpenID provider (back-channel logout). Only the signature
/// of the logout token authenticates the request. The user's streams end within a second.
pub(super) async fn oidc_backchannel(
    State(app): State<App>,
    Extension(RequestIdentity { address, .. }): Extension<RequestIdentity>,
    form: Result<Form<LogoutForm>, FormRejection>,
) -> Result<StatusCode, HttpError> {
    let provider = oidc_provider(&app)?;
    let Ok(Form(LogoutForm { logout_token })) = form else {
        return Err(SignInRefusal::LogoutTokenMissing.into());
    };

    let logout = provider
        .verify_logout_token(&logout_token)
        .await
        .map_err(|error| {
            tracing::warn!(%address, error = %error_chain(&error), "logout token rejected");
            match error {
                Error::Busy => SignInRefusal::TooManyLogouts,
                Error::Provider(_) => SignInRefusal::ProviderKeysUnreachable,
                _ => SignInRefusal::LogoutTokenInvalid,
            }
        })?;

    let ended = app
        .authenticator
        .sessions
        .end_where(|principal| logout.ends(principal));
    let subject = ended.first().map(|principal| principal.subject.as_str());
    tracing::info!(
        subject,
        ended = ended.len(),
        "the OpenID provider signed a user out"
    );

    if let Some(subject) = subject {
        let detail = AuditDetail::SignedOutByProvider {
            subject: Verbatim::new(subject),
            sessions: ended.len() as u64,
        };
        let author = Author::unauthenticated("the OpenID provider", address);
        app.audit
            .record_event(author, AuditKind::Logout, detail)
            .await;
    }
    Ok(StatusCode::OK)
}

/// Whether a browser would treat `back` as a path on this site, so that redirecting to it is safe.
fn is_local_path(back: &str) -> bool {
    back.starts_with('/')
        && !back.starts_with("//")
        && back.len() <= 1_000
        && back
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

/// Logs why an OpenID sign-in failed, and redirects to the sign-in page. That page omits the
/// details, and only says what the user can do.
async fn reject_login(app: &App, address: IpAddr, error: &Error) -> Response {
    tracing::warn!(%address, error = %error_chain(error), "login failed");
    let author = Author::unauthenticated("unknown", address);
    app.audit
        .record_denial(
            author,
            AuditKind::Login,
            None,
            None,
            SignInRefusal::ProviderLoginFailed {
                error: Verbatim::new(error.to_string()),
            }
            .into(),
        )
        .await;

    let shown = match error {
        Error::Provider(_) => SignInError::Unreachable,
        Error::Busy => SignInError::Busy,
        Error::Mismatch(_) => SignInError::UnknownAttempt,
        Error::Refused(_) | Error::Token(_) => SignInError::Refused,
        Error::NoRole { .. } => SignInError::NoRole,
        Error::GroupsLeftOut(_) => SignInError::GroupsLeftOut,
        Error::NoAuthTime => SignInError::NoAuthTime,
    };
    redirect_to_login(app, shown)
}

fn redirect_to_login(app: &App, error: SignInError) -> Response {
    Redirect::to(&with_base_path(app, &format!("/login?why={error}"))).into_response()
}

/// Lists the caller's sign-in sessions, the most recently used first. The list is empty in modes
/// that authenticate each request without a session.
pub(super) async fn sessions(
    State(app): State<App>,
    principal: Principal,
) -> Json<Vec<SignInSession>> {
    Json(app.authenticator.sessions.list_for(&principal))
}

/// Ends one of the caller's sessions. Its streams end within a second.
pub(super) async fn end_session(
    State(app): State<App>,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<StatusCode, HttpError> {
    if end_own_sessions(&app, &principal, |_, name| name == id).await == 0 {
        return Err(SignInRefusal::NoSuchSignIn.into());
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Ends all sessions of the caller except the one of this request.
pub(super) async fn end_other_sessions(State(app): State<App>, principal: Principal) -> StatusCode {
    end_own_sessions(&app, &principal, |key, _| Some(*key) != principal.session).await;
    StatusCode::NO_CONTENT
}

/// Ends sessions of the caller. This works even if the audit log cannot be written, because a
/// stolen session must end when the disk is full, too.
async fn end_own_sessions(
    app: &App,
    principal: &Principal,
    matches: impl Fn(&SessionKey, &str) -> bool,
) -> usize {
    let ended = app
        .authenticator
        .sessions
        .end_for(&principal.subject, matches);
    if ended > 0 {
        tracing::info!(subject = principal.subject, address = %principal.address, ended, "user ended own sessions");
        app.audit
            .record_event(
                principal,
                AuditKind::SignOut,
                AuditDetail::SessionsEnded {
                    count: ended as u64,
                },
            )
            .await;
    }

    ended
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn return_path_must_be_local() {
        for local in ["/", "/c/prod/locks?q=a%20b"] {
            assert!(is_local_path(local), "{local}");
        }

        for other in [
            "",
            "c",
            "//evil.example",
            "/\\evil.example",
            "https://evil.example",
            "/a\r\nSet-Cookie:x",
            "/a b",
            "/ä",
        ] {
            assert!(!is_local_path(other), "{other}");
        }
    }
}
