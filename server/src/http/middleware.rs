//! The middleware that runs around every handler. It checks the origin of the request, identifies
//! the caller, and adds security headers to the response.

use std::net::IpAddr;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::Method;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use zooscope_protocol::action::refusal::{OriginRefusal, SignInRefusal};
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{AuthMode, Refusal, api};

use super::server::Peer;
use super::{API, HttpError};
use crate::access::{Principal, single_header};
use crate::app::App;

const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

/// The path that the OpenID provider calls directly, without a browser. See
/// [`super::login::oidc_backchannel`].
const BACK_CHANNEL_PATH: &str = "/oidc/backchannel";

/// Pages load only the console's own files, and no other site can embed them. HTML that scripts
/// create must pass the Trusted Types policy in `assets/js/sinks.js`.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; img-src 'self'; \
     font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; \
     require-trusted-types-for 'script'; trusted-types default";

/// The identity of the caller, which [`identify`] stores in the extensions of the request.
#[derive(Debug, Clone)]
pub(super) struct RequestIdentity {
    pub(super) address: IpAddr,
    /// The principal, or why the request is not authenticated.
    pub(super) principal: Result<Principal, Refusal>,
}

/// Identifies the caller. Requests without a valid identity pass; the extractor of [`Principal`]
/// refuses them.
pub(super) async fn identify(State(app): State<App>, mut request: Request, next: Next) -> Response {
    let Some(ConnectInfo(client)) = request.extensions().get::<ConnectInfo<Peer>>().cloned() else {
        tracing::error!("a request has no client address");
        return HttpError::internal().into_response();
    };

    let peer = client.address.ip().to_canonical();
    let listen = &app.config.listen;
    let authenticator = &app.authenticator;
    let is_unencrypted =
        listen.is_reachable_remotely() && !listen.has_certificate() && !peer.is_loopback();
    if is_unencrypted
        && authenticator.mode != AuthMode::Key
        && !authenticator.is_trusted_proxy(peer)
    {
        return HttpError::from(OriginRefusal::Unencrypted).into_response();
    }

    let is_own_user = authenticator.needs_peer_user() && client.is_own_user().await;
    let headers = request.headers();
    let address = authenticator.client_address(headers, peer);

    let principal = authenticator
        .authenticate(headers, peer, is_own_user)
        .and_then(|principal| principal.ok_or_else(|| Refusal::from(SignInRefusal::Anonymous)));

    request
        .extensions_mut()
        .insert(RequestIdentity { address, principal });
    next.run(request).await
}

/// Adds security headers to every response.
pub(super) async fn add_headers(State(app): State<App>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (
            HeaderName::from_static("cross-origin-opener-policy"),
            "same-origin",
        ),
        (
            HeaderName::from_static("cross-origin-resource-policy"),
            "same-origin",
        ),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }

    // Keep the headers that the handler has set: downloads have a stricter content security policy,
    // and static files may be cached.
    let policy = HeaderValue::from_static(CONTENT_SECURITY_POLICY);
    headers
        .entry(header::CONTENT_SECURITY_POLICY)
        .or_insert(policy);
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));

    if app.config.listen.has_certificate() {
        headers.insert(
            header::STRICT_TRANSPORT_SECURITY,
            HeaderValue::from_static("max-age=31536000"),
        );
    }
    response
}

/// Protects against other sites. The check of `Host` stops pages whose own name resolves to
/// 127.0.0.1 (DNS rebinding). `Origin`, `Sec-Fetch-Site` and a header that other sites cannot set
/// stop forged requests (CSRF).
pub(super) async fn check_origin(State(app): State<App>, request: Request, next: Next) -> Response {
    // In the mode `key`, `Host` need not be checked: a page with another host name does not get the
    // session cookie.
    let allowed_hosts =
        (app.authenticator.mode != AuthMode::Key).then_some(&*app.config.listen.allowed_hosts);
    match check_request(allowed_hosts, app.config.listen.uses_https(), &request) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    }
}

fn check_request(
    allowed_hosts: Option<&[String]>,
    uses_tls: bool,
    request: &Request,
) -> Result<(), HttpError> {
    let headers = request.headers();
    let Some(host) = single_header(headers, header::HOST) else {
        return Err(OriginRefusal::HostMissing.into());
    };
    // The request line may name a host, too. It must match `Host`, or a proxy might check one name
    // while this console uses the other.
    if request
        .uri()
        .authority()
        .is_some_and(|authority| !authority.as_str().eq_ignore_ascii_case(host))
    {
        return Err(OriginRefusal::HostAmbiguous.into());
    }

    if allowed_hosts.is_some_and(|allowed| !is_own_host(allowed, host)) {
        return Err(OriginRefusal::HostUnknown.into());
    }

    // This is `None` if the header is missing. The same holds for `is_own_site` below.
    let is_own_origin = headers.contains_key(header::ORIGIN).then(|| {
        single_header(headers, header::ORIGIN)
            .is_some_and(|origin| is_same_origin(origin, host, uses_tls))
    });

    // A request that has a token and no cookie is not forged, because no other site can make a
    // browser send a token.
    let has_token =
        headers.contains_key(header::AUTHORIZATION) && !headers.contains_key(header::COOKIE);
    if headers.contains_key(header::UPGRADE) {
        return match is_own_origin {
            Some(true) => Ok(()),
            None if has_token => Ok(()),
            _ => Err(OriginRefusal::ForeignStream.into()),
        };
    }

    // Requests of the OpenID provider are authenticated by the signature of their token.
    let is_provider = request.uri().path() == BACK_CHANNEL_PATH;
    if is_provider {
        return Ok(());
    }
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return check_read(request);
    }

    let is_own_site = headers
        .contains_key("sec-fetch-site")
        .then(|| single_header(headers, "sec-fetch-site") == Some("same-origin"));
    // A change is refused if either header names another site. Without a token, at least one of the
    // headers must be present.
    let is_unknown = (is_own_site, is_own_origin) == (None, None) && !has_token;
    if is_own_site == Some(false) || is_own_origin == Some(false) || is_unknown {
        return Err(OriginRefusal::ForeignChange.into());
    }
    if single_header(headers, api::CSRF_HEADER) != Some("1") {
        return Err(OriginRefusal::CsrfHeaderMissing.into());
    }

    Ok(())
}

/// Refuses reads of the API and the metrics that come from another site. That site could not see
/// the answer, but it could start work, such as an export. Any site may link to the console's
/// pages.
fn check_read(request: &Request) -> Result<(), HttpError> {
    let path = request.uri().path();
    let is_page = !path.starts_with(API) && path != "/metrics";

    // Browsers send `none` for an address that the user has typed.
    let mut sites = request.headers().get_all("sec-fetch-site").iter();
    if is_page || sites.all(|site| site == "same-origin" || site == "none") {
        return Ok(());
    }
    Err(OriginRefusal::ForeignRead.into())
}

/// Whether `host` is a loopback name or one of the allowed hosts. The port is ignored, because an
/// SSH tunnel can use a different local port.
fn is_own_host(allowed_hosts: &[String], host: &str) -> bool {
    let name = host_of(host);
    let mut allowed = LOOPBACK_NAMES
        .into_iter()
        .chain(allowed_hosts.iter().map(String::as_str));
    allowed.any(|own| name.eq_ignore_ascii_case(own))
}

fn is_same_origin(origin: &str, host: &str, uses_tls: bool) -> bool {
    let rest = origin.strip_prefix(if uses_tls { "https://" } else { "http://" });
    rest.is_some_and(|rest| rest.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::StatusCode;

    use super::*;

    fn request(method: &str, headers: &[(&str, &str)]) -> Request {
        let builder = axum::http::Request::builder()
            .method(method)
            .uri("/api/v1/clusters");
        let builder = headers.iter().fold(builder, |builder, (name, value)| {
            builder.header(*name, *value)
        });
        builder.body(Body::empty()).unwrap()
    }

    #[test]
    fn foreign_host_is_refused() {
        let allowed = ["ops.example".to_owned()];
        let check = |headers: &[(&str, &str)]| {
            check_request(Some(&allowed), false, &request("GET", headers))
        };
        for host in [
            "localhost:9180",
            "127.0.0.1:1",
            "[::1]:9180",
            "[::1]",
            "LOCALHOST",
            "ops.example:443",
            "OPS.example",
            "ops.example",
        ] {
            assert!(check(&[("host", host)]).is_ok(), "{host}");
        }

        for host in [
            "evil.example",
            "127.0.0.1.evil.example",
            "evil.example:9180",
            "localhost.",
            "ops.example.",
            "localhost.evil.example",
            "user@localhost",
            "ops.example@evil.example",
            "localhost:",
            "localhost:x",
            "localhost:9180:1",
            "localhost#evil",
            "localhost/evil",
            "localhost,evil.example",
            "localhost evil.example",
            "[::ffff:127.0.0.1]",
            "[::ffff:127.0.0.1]:9180",
            "[::1",
            "::1",
            "127.1",
            "2130706433",
            "0x7f000001",
            "0.0.0.0",
            "",
        ] {
            let problem = check(&[("host", host)]).expect_err(host);
            assert_eq!(
                problem.into_response().status(),
                StatusCode::MISDIRECTED_REQUEST,
                "{host}"
            );
        }

        let forwarded = [("host", "evil.example"), ("x-forwarded-host", "localhost")];
        assert!(check(&forwarded).is_err(), "X-Forwarded-Host is ignored");
        assert!(check(&[]).is_err());
        assert!(check(&[("host", "localhost"), ("host", "localhost")]).is_err());

        let absolute = |uri: &str| {
            let request = axum::http::Request::builder()
                .uri(uri)
                .header("host", "localhost:9180");
            check_request(Some(&allowed), false, &request.body(Body::empty()).unwrap())
        };

        assert!(absolute("http://localhost:9180/api/v1/clusters").is_ok());
        assert!(absolute("http://evil.example/api/v1/clusters").is_err());
        assert!(
            absolute("http://ops.example/api/v1/clusters").is_err(),
            "both are allowed, but they differ"
        );
    }

    const HOST: (&str, &str) = ("host", "localhost:9180");
    const CSRF: (&str, &str) = ("x-zooscope", "1");

    fn accepts(method: &str, headers: &[(&str, &str)]) -> bool {
        check_request(Some(&[]), false, &request(method, headers)).is_ok()
    }

    #[test]
    fn cross_site_write_is_refused() {
        let sites = [
            None,
            Some("same-origin"),
            Some("same-site"),
            Some("cross-site"),
            Some("none"),
        ];

        let origins = [
            None,
            Some("http://localhost:9180"),
            Some("http://localhost:9181"),
            Some("https://localhost:9180"),
            Some("http://sub.localhost:9180"),
            Some("http://evil.example"),
            Some("null"),
        ];

        for method in ["POST", "PUT", "DELETE", "PATCH", "OPTIONS"] {
            for (site, origin) in sites
                .iter()
                .flat_map(|site| origins.map(|origin| (*site, origin)))
            {
                for csrf in [None, Some("1"), Some("2")] {
                    let mut headers = vec![HOST];
                    headers.extend(site.map(|site| ("sec-fetch-site", site)));
                    headers.extend(origin.map(|origin| ("origin", origin)));
                    headers.extend(csrf.map(|value| ("x-zooscope", value)));

                    let own_site = "same-origin";
                    let own_origin = "http://localhost:9180";
                    let is_known = site.is_some() || origin.is_some();
                    let is_own = site.is_none_or(|site| site == own_site)
                        && origin.is_none_or(|origin| origin == own_origin);
                    let expected = is_known && is_own && csrf == Some("1");
                    assert_eq!(accepts(method, &headers), expected, "{method} {headers:?}");
                }
            }
        }

        let own = ("origin", "http://localhost:9180");
        let other = ("origin", "http://evil.example");
        assert!(!accepts("POST", &[HOST, own, other, CSRF]));

        let own = ("sec-fetch-site", "same-origin");
        let other = ("sec-fetch-site", "cross-site");
        assert!(!accepts("POST", &[HOST, own, other, CSRF]));
    }

    #[test]
    fn tls_requires_https_origin() {
        for (origin, expected) in [
            ("https://localhost:9180", true),
            ("http://localhost:9180", false),
        ] {
            let request = request("POST", &[HOST, ("origin", origin), CSRF]);
            assert_eq!(
                check_request(Some(&[]), true, &request).is_ok(),
                expected,
                "{origin}"
            );
        }
    }

    #[test]
    fn token_needs_no_origin() {
        let token = ("authorization", "Bearer x");
        let cookie = ("cookie", "zooscope=x");
        assert!(accepts("POST", &[HOST, token, CSRF]));
        assert!(!accepts("POST", &[HOST, token]));
        assert!(!accepts("POST", &[HOST, token, CSRF, cookie]));
        assert!(!accepts(
            "POST",
            &[HOST, token, CSRF, ("origin", "http://evil.example")]
        ));
        assert!(!accepts(
            "POST",
            &[HOST, token, CSRF, ("sec-fetch-site", "cross-site")]
        ));
        assert!(accepts("GET", &[HOST, token, ("upgrade", "websocket")]));
    }

    #[test]
    fn stream_needs_origin() {
        let upgrade = ("upgrade", "websocket");
        assert!(!accepts("GET", &[HOST, upgrade]));
        assert!(accepts(
            "GET",
            &[HOST, upgrade, ("origin", "http://localhost:9180")]
        ));
        assert!(!accepts("GET", &[HOST, upgrade, ("origin", "null")]));
    }
}
