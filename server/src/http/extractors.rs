//! Extractors for handlers. Invalid requests are answered with an error.

use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, FromRequestParts, Path, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use axum::{Json, RequestPartsExt};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_urlencoded::Deserializer;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::refusal::{ClusterRefusal, ReadRefusal, RequestRefusal};
use zooscope_protocol::fact::Verbatim;

use super::body::IncomingBody;
use super::middleware::RequestIdentity;
use super::{HttpError, json};
use crate::access::Principal;
use crate::actions::{Actions, Reviews, Runner};
use crate::app::read::invalid_path;
use crate::app::{App, ClusterContext, VisibleCluster};

/// The query parameters that hold the path of a znode. An invalid path is reported with a different
/// error code than other invalid parameters.
const PATH_PARAMETERS: [&str; 3] = ["path", "source", "znode"];

/// Extracts the parameters of the query string together with those in the route's path, except
/// `cluster`.
#[derive(Debug)]
pub(super) struct Query<T>(pub(super) T);

/// The same parameters as [`Query`], still encoded.
#[derive(Debug)]
pub(super) struct Parameters(String);

/// A JSON body, within the [limit](super::body::BodyLimit) of its route.
#[derive(Debug)]
pub(super) struct Body<T>(pub(super) T);

/// Whether the `Accept` header names this media type explicitly. Wildcards do not count.
pub(super) fn accepts(headers: &HeaderMap, media_type: &str) -> bool {
    let values = headers.get_all(header::ACCEPT).iter();
    values
        .filter_map(|value| value.to_str().ok())
        .any(|value| value.contains(media_type))
}

impl FromRequestParts<App> for ClusterContext {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, HttpError> {
        #[derive(Deserialize)]
        struct Params {
            cluster: String,
        }

        let Path(Params { cluster }) = parts
            .extract::<Path<Params>>()
            .await
            .map_err(|_| RequestRefusal::NoClusterInPath)?;

        let unknown = || {
            HttpError::from(ReadRefusal::NoSuchCluster {
                cluster: Verbatim::new(&cluster),
            })
        };

        let cluster = app.cluster(&cluster).ok_or_else(unknown)?;
        let principal = Principal::from_request_parts(parts, app).await?;
        Ok(Self {
            app: app.clone(),
            cluster,
            principal,
        })
    }
}

impl FromRequestParts<App> for Reviews {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, HttpError> {
        from_actions(parts, app, Actions::reviews).await
    }
}

impl FromRequestParts<App> for Runner {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, HttpError> {
        from_actions(parts, app, Actions::runner).await
    }
}

/// Extracts a [`Reviews`] or a [`Runner`], by calling `get` with the cluster and the caller of the
/// request.
async fn from_actions<T>(
    parts: &mut Parts,
    app: &App,
    get: fn(&Actions, &str, Principal) -> Option<T>,
) -> Result<T, HttpError> {
    let ClusterContext {
        cluster, principal, ..
    } = ClusterContext::from_request_parts(parts, app).await?;
    let Some(actions) = parts.extensions.get::<Arc<Actions>>() else {
        tracing::error!("a route is missing the extension with the actions");
        return Err(HttpError::internal());
    };

    let found = get(actions, &cluster.config.name, principal);
    Ok(found.ok_or(ClusterRefusal::ClustersChanged)?)
}

impl FromRequestParts<App> for VisibleCluster {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, HttpError> {
        Ok(ClusterContext::from_request_parts(parts, app)
            .await?
            .visible())
    }
}

impl FromRequestParts<App> for Principal {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, HttpError> {
        let Some(identity) = parts.extensions.get::<RequestIdentity>() else {
            tracing::error!("a route is missing the middleware that identifies callers");
            return Err(HttpError::internal());
        };
        identity.principal.clone().map_err(HttpError::from)
    }
}

impl<T: DeserializeOwned> FromRequestParts<App> for Query<T> {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, HttpError> {
        let parameters = Parameters::from_request_parts(parts, app).await?;
        parameters.parse().map(Self)
    }
}

/// Unlike [`Query`], this reads only the query string, without the parameters of the route.
pub(super) struct QueryString<T>(pub(super) T);

impl<T: DeserializeOwned> FromRequestParts<App> for QueryString<T> {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, HttpError> {
        let query = parts.uri.query().unwrap_or_default();
        Parameters(query.to_owned()).parse().map(Self)
    }
}

impl Parameters {
    pub(super) fn parse<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        let Self(query) = self;
        let parameters = form_urlencoded::parse(query.as_bytes());
        let request = serde_path_to_error::deserialize(Deserializer::new(parameters));

        check_paths(query, request.is_ok())?;
        request.map_err(|error| invalid_query(&error))
    }
}

/// Refuses a query with an invalid znode path. If the query was parsed successfully (`is_parsed`),
/// its paths are known to be well-formed, and only their length is left to check.
fn check_paths(query: &str, is_parsed: bool) -> Result<(), HttpError> {
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        let is_suspect = !is_parsed || value.len() > ZnodePath::MAX_OPEN_BYTES;
        if is_suspect && PATH_PARAMETERS.contains(&&*name) {
            ZnodePath::parse_openable(&value).map_err(invalid_path)?;
        }
    }
    Ok(())
}

impl FromRequestParts<App> for Parameters {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, HttpError> {
        let in_route = parts.extract::<RawPathParams>().await;
        let in_route = in_route.map_err(|error| invalid_query(&error))?;
        let in_route = in_route.iter().filter(|(name, _)| *name != "cluster");

        let query = parts.uri.query().unwrap_or_default().to_owned();
        let mut query = form_urlencoded::Serializer::for_suffix(query, 0);
        Ok(Self(query.extend_pairs(in_route).finish()))
    }
}

fn invalid_query(error: &dyn std::error::Error) -> HttpError {
    let error = Verbatim::new(error.to_string());
    RequestRefusal::InvalidQuery { error }.into()
}

impl<T: DeserializeOwned> FromRequest<App> for Body<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &App) -> Result<Self, HttpError> {
        let bytes = read_json(request, app).await?;
        Ok(Self(json::parse(&bytes, app.config.limits.listed_items())?))
    }
}

/// Reads the bytes of a request body. Fails if the body exceeds a limit, or if its media type is
/// not JSON.
async fn read_json(request: Request, app: &App) -> Result<Vec<u8>, RequestRefusal> {
    let (head, body) = request.into_parts();
    let body = IncomingBody::new(app, &head, body);

    // axum checks the media type only inside its `Json` extractor, so run that extractor on an
    // empty body.
    let without_body = Request::from_parts(head, axum::body::Body::empty());
    match Json::<()>::from_request(without_body, &()).await {
        Err(JsonRejection::MissingJsonContentType(_)) => Err(RequestRefusal::BodyNotJson),
        _ => body.read_all().await,
    }
}
