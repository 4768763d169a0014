//! Builds the routes of the API together with their OpenAPI document. Parameters and bodies come
//! from the types of the handlers, and their schemas from a [generated
//! file](zooscope_protocol::api::schema).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Request, State};
use axum::handler::Handler;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodFilter, on};
use axum::{Extension, Json, Router};
use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tower_http::timeout::TimeoutLayer;
use zooscope_protocol::api;
use zooscope_protocol::api::command::{self, Command, Method};
use zooscope_protocol::api::schema::{BodySchema, QuerySchema};
use zooscope_protocol::cluster::files::Certainty;

use super::HttpError;
use super::body::BodyLimit;
use super::extractors::{Body, Parameters, Query, QueryString};
use crate::access::Principal;
use crate::actions::{Reviews, Runner};
use crate::app::read::{ConsoleRead, Read, read_console};
use crate::app::{App, ClusterContext, VisibleCluster};
use crate::build_info::VERSION;

const SCHEMAS: &str = include_str!("../../crates/protocol/schemas.json");
const JSON: &str = "application/json";

/// The name of a method in lower case, as OpenAPI writes it.
fn method_name(method: Method) -> String {
    method.to_string().to_lowercase()
}

/// Returns axum's filter for a method. The filter for `GET` also matches `HEAD`.
fn method_filter(method: Method) -> MethodFilter {
    match method {
        Method::Get => MethodFilter::GET,
        Method::Post => MethodFilter::POST,
        Method::Put => MethodFilter::PUT,
        Method::Delete => MethodFilter::DELETE,
    }
}

/// A router that can list its routes. axum's own router cannot do that.
#[derive(Default)]
pub(super) struct Routes {
    pub(super) router: Router<App>,
    routes: Vec<Route>,
}

type Description = Box<dyn Fn(&mut Operation<'_>)>;

struct Route {
    method: Method,
    path: &'static str,
    summary: &'static str,
    descriptions: Vec<Description>,
}

/// The part of the document about one route.
pub(super) struct Operation<'a> {
    schemas: &'a Value,
    parameters: Vec<Value>,
    fields: Value,
}

impl Operation<'_> {
    fn add_response(&mut self, status: StatusCode) -> &mut Value {
        let response = &mut self.fields["responses"][status.as_str()];
        response["description"] = status.canonical_reason().into();
        response
    }

    fn add_freshness_headers(&mut self) {
        let responses = self.fields["responses"]
            .as_object_mut()
            .into_iter()
            .flatten();
        for (status, response) in responses {
            // Errors may lack the status header, because callers who are not signed in must learn
            // nothing about a cluster.
            let is_required = status.starts_with(['2', '3']);
            response["headers"] = json!({
                api::STATUS_HEADER: {
                    "description": "Only `live` promises that the data is up to date.",
                    "required": is_required,
                    "schema": self.schemas["bodies"][api::DataStatus::KEY],
                },
                api::SCAN_AGE_HEADER: {
                    "description": "Without recursive watches: the age of everything but known locks and queues, in milliseconds.",
                    "schema": {"type": "integer", "minimum": 0},
                },
                api::CERTAINTY_HEADER: {
                    "description": "For a data directory: how sure the tree of the shown moment is.",
                    "schema": self.schemas["bodies"][Certainty::KEY],
                },
                api::ZXID_HEADER: {
                    "description": "For a data directory: the last transaction of the shown moment.",
                    "schema": {"type": "string"},
                },
                api::AGE_HEADER: {
                    "description": "The greatest possible age of the data, in milliseconds. Missing if it is unknown.",
                    "schema": {"type": "integer", "minimum": 0},
                },
            });
        }
    }

    fn add_json_response(&mut self, status: StatusCode, key: &str) {
        let schema = &self.schemas["bodies"][key];
        self.add_response(status)["content"][JSON] = json!({ "schema": schema });
    }

    fn add_json_request(&mut self, key: &str) {
        let schema = &self.schemas["bodies"][key];
        self.fields["requestBody"] =
            json!({"required": true, "content": {JSON: {"schema": schema}}});
    }

    fn add_query(&mut self, key: &str) {
        let object = &self.schemas["queries"][key];
        for (name, schema) in object["properties"].as_object().into_iter().flatten() {
            let is_in_route = |known: &Value| known["name"] == *name;
            if self.parameters.iter().any(is_in_route) {
                continue;
            }

            let required = object["required"]
                .as_array()
                .is_some_and(|names| names.contains(&json!(name)));
            let schema = without_null(schema.clone());
            self.parameters
                .push(json!({"name": name, "in": "query", "required": required, "schema": schema}));
        }
    }
}

/// A handler whose type is erased. All routes use this one type, because axum's generic code would
/// otherwise be compiled again for each handler.
type ErasedHandler = Arc<dyn Fn(Request, App) -> BoxFuture<'static, Response> + Send + Sync>;

fn erase<T>(handler: impl Handler<T, App>) -> ErasedHandler {
    Arc::new(move |request, app| Box::pin(handler.clone().call(request, app)))
}

/// Wraps the handler of a read request about a cluster. It takes a function pointer, so that the
/// code that extracts the arguments is compiled only once for all such reads.
fn cluster_handler(
    read: fn(ClusterContext, Parameters) -> BoxFuture<'static, Result<Response, HttpError>>,
) -> ErasedHandler {
    erase(read)
}

impl Routes {
    /// Adds a `GET` route that has a handler of its own.
    pub(super) fn get<T: 'static, Arguments: 'static>(
        self,
        path: &'static str,
        handler: impl Handler<T, App> + DescribeHandler<Arguments>,
        summary: &'static str,
    ) -> Self {
        self.add_described(Method::Get, path, handler, summary)
    }

    /// Adds the route of a command. The handler must take the command's body and return its answer.
    pub(super) fn write<C: Command, T: 'static, Arguments: 'static>(
        self,
        handler: impl Handler<T, App>
        + DescribeHandler<
            Arguments,
            LastArgument: Takes<C::Body>,
            Output: Answers<C::Answer>,
        >,
        summary: &'static str,
    ) -> Self {
        self.add_described(C::METHOD, C::PATH, handler, summary)
    }

    /// Adds the route of a request about a cluster.
    pub(super) fn read<R>(self, summary: &'static str) -> Self
    where
        R: Read + DeserializeOwned + QuerySchema + Send + 'static,
        R::Answer: Serialize + BodySchema + Send,
    {
        let handler = cluster_handler(|context, parameters| {
            Box::pin(async move {
                let answer = context.read(parameters.parse::<R>()?).await?;
                Ok(Json(answer).into_response())
            })
        });

        self.add(Method::Get, R::PATH, handler, summary)
            .describe_last(Box::new(Query::<R>::describe))
            .returns::<R::Answer>(StatusCode::OK)
    }

    /// Adds the route of a request about the whole console.
    pub(super) fn read_console<R>(self, summary: &'static str) -> Self
    where
        R: ConsoleRead + DeserializeOwned + QuerySchema + Send + 'static,
        R::Answer: Serialize + BodySchema + Send,
    {
        let handler = |State(app): State<App>, principal: Principal, Query(request): Query<R>| async move {
            Ok::<_, HttpError>(Json(read_console(&app, &principal, request).await?))
        };
        self.get(R::PATH, handler, summary)
    }

    /// Adds a route that is not part of the API or its OpenAPI document.
    pub(super) fn undocumented<T: 'static>(
        self,
        method: Method,
        path: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        self.add(method, path, erase(handler), "")
    }

    fn add_described<H, T: 'static, Arguments: 'static>(
        self,
        method: Method,
        path: &'static str,
        handler: H,
        summary: &'static str,
    ) -> Self
    where
        H: Handler<T, App> + DescribeHandler<Arguments>,
    {
        self.add(method, path, erase(handler), summary)
            .describe_last(Box::new(H::describe))
    }

    fn add(
        mut self,
        method: Method,
        path: &'static str,
        handler: ErasedHandler,
        summary: &'static str,
    ) -> Self {
        let handler = move |State(app): State<App>, request: Request| handler(request, app);
        self.router = self.router.route(path, on(method_filter(method), handler));
        self.routes.push(Route {
            method,
            path,
            summary,
            descriptions: Vec::new(),
        });
        self
    }

    pub(super) fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.routes.extend(other.routes);
        self
    }

    /// Sets a timeout for the routes that were added so far.
    pub(super) fn with_timeout(mut self, timeout: Duration) -> Self {
        let layer = TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, timeout);
        self.router = self.router.layer(layer);
        self
    }

    /// Sets the size limit for the bodies of the routes that were added so far. A route keeps its
    /// first limit.
    pub(super) fn with_body_limit(mut self, limit: BodyLimit) -> Self {
        self.router = self.router.layer(Extension(limit));
        self
    }

    /// Describes a response of the last route. Needed if its handler returns a plain `Response`.
    pub(super) fn returns<T: BodySchema>(self, status: StatusCode) -> Self {
        self.describe_last(Box::new(move |operation| {
            operation.add_json_response(status, T::KEY);
        }))
    }

    /// Describes a response of the last route that is a file or has no body.
    pub(super) fn returns_media(self, status: StatusCode, media_types: &'static [&str]) -> Self {
        self.describe_last(Box::new(move |operation| {
            let response = operation.add_response(status);
            media_types
                .iter()
                .for_each(|media_type| response["content"][media_type] = json!({}));
        }))
    }

    /// Describes the body of the last route as a file.
    pub(super) fn accepts_file(self) -> Self {
        self.describe_last(Box::new(|operation| {
            let file = json!({"schema": {"type": "string", "format": "binary"}});
            operation.fields["requestBody"] =
                json!({"required": true, "content": {"application/octet-stream": file}});
        }))
    }

    fn describe_last(mut self, description: Description) -> Self {
        if let Some(route) = self.routes.last_mut() {
            route.descriptions.push(description);
        }
        self
    }
}

impl Route {
    fn operation(&self, schemas: &Value) -> Value {
        let Self {
            method,
            path,
            summary,
            ..
        } = self;
        let names = path
            .split('/')
            .filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));

        let in_path = |name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}});
        let mut parameters: Vec<Value> = names.map(in_path).collect();
        if *method != Method::Get {
            let schema = json!({"type": "string", "enum": ["1"]});
            parameters
                .push(json!({"name": api::CSRF_HEADER, "in": "header", "required": true, "schema": schema}));
        }

        let name = path
            .trim_start_matches("/clusters/{cluster}")
            .replace(['/', '-', '.'], "_");
        let problem = json!({"application/problem+json": {"schema": schemas["bodies"][api::ErrorResponse::KEY]}});
        let fields = json!({
            "operationId": format!("{}{}", method_name(*method), name.replace('{', "by_").replace('}', "")),
            "summary": summary,
            "responses": {"4XX": {"description": "Refused", "content": problem}, "5XX": {"description": "Failed", "content": problem}},
        });
        let mut operation = Operation {
            schemas,
            parameters,
            fields,
        };
        self.descriptions
            .iter()
            .for_each(|describe| describe(&mut operation));
        if path.starts_with("/clusters/{cluster}") {
            operation.add_freshness_headers();
        }
        operation.fields["parameters"] = operation.parameters.into();

        operation.fields
    }
}

/// Builds the OpenAPI document. `cookie` is the name of the session cookie.
pub(super) fn document(
    protected: &Routes,
    public: &Routes,
    base_path: &str,
    cookie: &str,
) -> Value {
    // The tests of this module fail if the embedded schemas are not valid JSON.
    let schemas: Value = serde_json::from_str(SCHEMAS).unwrap_or_default();

    let mut paths = json!({});
    for route in protected.routes.iter().chain(&public.routes) {
        paths[route.path][method_name(route.method)] = route.operation(&schemas);
    }

    for route in &public.routes {
        paths[route.path][method_name(route.method)]["security"] = json!([]);
    }

    json!({
        "openapi": "3.1.0",
        "info": {"title": "Zooscope", "version": VERSION},
        "servers": [{"url": format!("{base_path}/api/v1")}],
        "security": [{"token": []}, {"session": []}],
        "paths": paths,
        "components": {
            "schemas": schemas["definitions"],
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "session": {"type": "apiKey", "in": "cookie", "name": cookie},
            },
        },
    })
}

/// An argument or a result of a handler, which can add its description to the route's OpenAPI
/// operation.
pub(super) trait Describe {
    fn describe(_: &mut Operation<'_>) {}
}

impl Describe for Reviews {}
impl Describe for Runner {}
impl Describe for ClusterContext {}
impl Describe for VisibleCluster {}
impl Describe for Principal {}
impl Describe for HeaderMap {}
impl Describe for Request {}
impl Describe for Response {}
impl Describe for State<App> {}
impl<T> Describe for Extension<T> {}
impl<T> Describe for Path<T> {}

impl<T: QuerySchema> Describe for Query<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.add_query(T::KEY);
    }
}

impl<T: QuerySchema> Describe for QueryString<T> {
    fn describe(operation: &mut Operation<'_>) {
        Query::<T>::describe(operation);
    }
}

/// Removes `null` from the schema of a query parameter. A query string cannot express null: an
/// optional parameter is left out instead. The schema of an `Option` lists the real type first and
/// `null` second, in either `type` or `anyOf`.
fn without_null(mut schema: Value) -> Value {
    if let Some(plain) = schema["type"].get(0).cloned() {
        schema["type"] = plain;
    }
    if let Some(fields) = schema.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    schema["anyOf"].get(0).cloned().unwrap_or(schema)
}

impl<T: BodySchema> Describe for Body<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.add_json_request(T::KEY);
    }
}

impl<T: BodySchema> Describe for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.add_json_response(StatusCode::OK, T::KEY);
    }
}

impl Describe for StatusCode {
    fn describe(operation: &mut Operation<'_>) {
        operation.add_response(Self::NO_CONTENT);
    }
}

impl<T: Describe> Describe for Result<T, HttpError> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

/// Marks the types that a handler may have as its last argument if its command has the body `T`.
/// axum passes the body only to the last argument.
pub(super) trait Takes<T> {}

impl<T> Takes<T> for Body<T> {}
impl Takes<command::File> for Request {}
impl Takes<()> for Principal {}
impl<T> Takes<()> for Extension<T> {}
impl<T> Takes<()> for Path<T> {}
impl<T> Takes<()> for QueryString<T> {}
impl<T> Takes<()> for Query<T> {}

/// Marks the types that a handler may return if its command has the answer `T`. A plain `Response`
/// is always accepted, because its content cannot be checked at compile time.
pub(super) trait Answers<T> {}

impl<T> Answers<T> for Json<T> {}
impl<T> Answers<T> for Response {}
impl Answers<()> for StatusCode {}
impl<T, R: Answers<T>> Answers<T> for Result<R, HttpError> {}

/// A handler whose arguments and result can all describe themselves. The macro below implements
/// this for functions with one to four arguments.
pub(super) trait DescribeHandler<Arguments> {
    type LastArgument;
    type Output;

    fn describe(operation: &mut Operation<'_>);
}

macro_rules! describe_handler {
    ($($argument:ident),*) => {
        impl<H, F, $($argument: Describe,)* Last: Describe>
            DescribeHandler<($($argument,)* Last,)> for H
        where
            H: FnOnce($($argument,)* Last) -> F,
            F: Future<Output: Describe>,
        {
            type LastArgument = Last;
            type Output = F::Output;

            fn describe(operation: &mut Operation<'_>) {
                $(<$argument as Describe>::describe(operation);)*
                Last::describe(operation);
                <F::Output as Describe>::describe(operation);
            }
        }
    };
}

describe_handler!();
describe_handler!(A);
describe_handler!(A, B);
describe_handler!(A, B, C);
describe_handler!(A, B, C, D);

#[cfg(test)]
mod tests;
