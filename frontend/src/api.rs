//! The frontend's client for the HTTP API of the console.

use std::cell::Cell;
use std::time::Duration;

use leptos::prelude::{ArcRwSignal, GetUntracked as _, Set as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use zooscope_protocol::action::operation::{ApprovalDecision, Operation, Requirements};
use zooscope_protocol::action::{ExecutionResult, OperationPlan, Work};
use zooscope_protocol::api::command::{self, Command, Method};
use zooscope_protocol::api::precondition::version_of;
use zooscope_protocol::api::request::{
    AuditRequest, ClustersRequest, Download, OperationRequest, ProblemRequest, Request,
    SelectionExport,
};
use zooscope_protocol::api::{
    CSRF_HEADER, ErrorResponse, ExecuteRequest, LoginRequest, StepUpRequest, UserBody,
};
use zooscope_protocol::tree::compare::{TreeSource, Upload};
use zooscope_protocol::tree::item_counts::UndecidedItems;
use zooscope_protocol::{ClusterInfo, Declaration, RefusalCode, ZnodePath};

use crate::browser::sleep;
use crate::router::console_url;
use crate::text;

type Result<T, E = ApiError> = std::result::Result<T, E>;

const API: &str = "/api/v1";
const JSON_ANSWERS: &str = "application/json, application/problem+json";
const SIGN_IN_POLL_INTERVAL: Duration = Duration::from_millis(250);

thread_local! {
    static IS_SIGNED_OUT: ArcRwSignal<bool> = ArcRwSignal::new(false);

    // A sign-in, a step-up or a sign-out replaces the cookie, so an overlapping request may be
    // refused for its outdated one. These counters detect such an overlap, so that the refusal does
    // not count as the end of the session.
    static STARTED_SESSION_CHANGES: Cell<u32> = const { Cell::new(0) };
    static FINISHED_SESSION_CHANGES: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ApiError {
    Refused(Box<ErrorResponse>),
    /// An error with a code that this version of the frontend does not know.
    UnknownRefusal(String),
    /// A reverse proxy has answered with 401, or with a redirect to its sign-in page.
    SignedOutAtProxy,
    /// The server did not answer, or the response was not understood.
    Unreachable(String),
}

impl ApiError {
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Refused(response) => text::as_sentence(&response.detail),
            Self::UnknownRefusal(detail) => text::as_sentence(detail),
            Self::SignedOutAtProxy => {
                "Your session at the proxy has ended. Sign in again.".to_owned()
            }
            Self::Unreachable(cause) => {
                format!("The console did not answer ({cause}). Check that it runs and try again.")
            }
        }
    }

    pub(crate) fn code(&self) -> Option<RefusalCode> {
        match self {
            Self::Refused(response) => Some(response.code),
            Self::UnknownRefusal(_) | Self::SignedOutAtProxy | Self::Unreachable(_) => None,
        }
    }

    /// Whether the console could not be reached, or could not reach ZooKeeper.
    pub(crate) fn is_connection_problem(&self) -> bool {
        matches!(
            self.code(),
            None | Some(RefusalCode::NotLive | RefusalCode::Unreachable | RefusalCode::Overloaded)
        )
    }
}

impl From<JsValue> for ApiError {
    fn from(error: JsValue) -> Self {
        Self::Unreachable(js_error_message(&error))
    }
}

#[derive(serde::Deserialize)]
struct ErrorBody {
    detail: String,
}

/// Returns the signal that a request sets when it finds that the session has ended. Reads wait
/// until it is reset.
pub(crate) fn signed_out() -> ArcRwSignal<bool> {
    IS_SIGNED_OUT.with(ArcRwSignal::clone)
}

pub(crate) async fn read<R>(cluster: &str, request: &R) -> Result<R::Answer>
where
    R: Request<Answer: DeserializeOwned>,
{
    from_json(&get_once_signed_in(&request.url(cluster)).await?.text)
}

/// Sends a `GET`, and repeats it after the next sign-in if the session has ended. An error would
/// replace the forms that depend on the answer. Commands are never repeated like this, because the
/// user may return hours later.
async fn get_once_signed_in(url: &str) -> Result<Response> {
    loop {
        let response = send_json(Method::Get, url, None).await;
        if response.is_ok() || !signed_out().get_untracked() {
            return response;
        }

        while signed_out().get_untracked() {
            sleep(SIGN_IN_POLL_INTERVAL).await;
        }
    }
}

/// Like [`read_console`], but fails if the session has ended, instead of waiting for a sign-in.
pub(crate) async fn read_without_waiting<R>(request: &R) -> Result<R::Answer>
where
    R: Request<Answer: DeserializeOwned>,
{
    from_json(&send_json(Method::Get, &request.url(""), None).await?.text)
}

/// Like [`read`], for a request that is about the whole console.
pub(crate) async fn read_console<R>(request: &R) -> Result<R::Answer>
where
    R: Request<Answer: DeserializeOwned>,
{
    read("", request).await
}

/// Sends a command, and returns its answer.
pub(crate) async fn write<C>(cluster: &str, command: C, body: &C::Body) -> Result<C::Answer>
where
    C: Command<Body: Serialize, Answer: DeserializeOwned>,
{
    from_json(&send(cluster, command, body).await?.text)
}

/// Sends a command that is not about one cluster, and returns its answer.
pub(crate) async fn write_console<C>(command: C, body: &C::Body) -> Result<C::Answer>
where
    C: Command<Body: Serialize, Answer: DeserializeOwned>,
{
    write("", command, body).await
}

/// Sends a command without decoding its answer. This keeps the code that decodes the answer out of
/// the WebAssembly file.
pub(crate) async fn send<C>(cluster: &str, command: C, body: &C::Body) -> Result<Response>
where
    C: Command<Body: Serialize>,
{
    let url = command.url(cluster);
    send_json(C::METHOD, &url, to_json(body)?).await
}

/// Like [`send`], for a command that is not about one cluster.
pub(crate) async fn send_console<C>(command: C, body: &C::Body) -> Result<()>
where
    C: Command<Body: Serialize>,
{
    send("", command, body).await.map(drop)
}

/// Returns the URL of a request with its scheme and host, for use in other programs.
pub(crate) fn absolute_url(cluster: &str, request: &impl Request) -> String {
    let origin = leptos::prelude::window().location().origin();
    origin.unwrap_or_default() + &api_url(&request.url(cluster))
}

/// The `href` of a download.
pub(crate) fn link(cluster: &str, request: &impl Request<Answer = Download>) -> String {
    api_url(&request.url(cluster))
}

/// Puts the console's base path and `/api/v1` before the URL of a request.
pub(crate) fn api_url(url: &str) -> String {
    console_url(&format!("{API}{url}"))
}

/// Returns the link that downloads all audit entries that match `request`. The request must name a
/// file format.
pub(crate) fn audit_export_link(request: &AuditRequest) -> String {
    api_url(&request.export_url())
}

/// A file whose download has started.
pub(crate) struct StartedDownload {
    pub(crate) name: String,
    response: web_sys::Response,
}

impl StartedDownload {
    fn new(response: web_sys::Response) -> Result<Self> {
        let disposition = response.headers().get("content-disposition")?;
        let disposition = disposition.unwrap_or_default();

        // The header has the form `attachment; filename="NAME"`.
        let name = disposition.split('"').nth(1).unwrap_or("export.jsonl.gz");
        let name = name.to_owned();
        Ok(Self { name, response })
    }

    /// Receives the file. Fails if the server aborts the transfer.
    pub(crate) async fn content(&self) -> Result<web_sys::Blob> {
        Ok(JsFuture::from(self.response.blob()?)
            .await?
            .unchecked_into())
    }
}

pub(crate) async fn download(
    cluster: &str,
    request: &impl Request<Answer = Download>,
) -> Result<StartedDownload> {
    let url = request.url(cluster);
    StartedDownload::new(successful_response(Method::Get, &url, None, "*/*").await?)
}

pub(crate) async fn export_selection(
    cluster: &str,
    body: &SelectionExport,
) -> Result<StartedDownload> {
    let url = command::ExportSelection {}.url(cluster);
    let body = to_json(body)?.map(Body::json);
    let response = successful_response(command::ExportSelection::METHOD, &url, body, "*/*").await?;

    StartedDownload::new(response)
}

pub(crate) async fn clusters() -> Result<Vec<ClusterInfo>> {
    let clusters = read_console(&ClustersRequest {}).await?;
    Ok(clusters.into_iter().map(|cluster| cluster.info).collect())
}

pub(crate) async fn upload(cluster: &str, name: String, content: JsValue) -> Result<Upload> {
    let url = command::UploadExport { name: Some(name) }.url(cluster);
    let body = Body {
        content,
        media_type: "application/octet-stream",
    };

    let response = request(
        command::UploadExport::METHOD,
        &url,
        Some(body),
        JSON_ANSWERS,
    )
    .await?;
    from_json(&response.text)
}

/// The two sides of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ComparedTrees {
    /// The cluster of the target.
    pub(crate) cluster: String,
    pub(crate) source: TreeSource,
    pub(crate) target: ZnodePath,
}

/// Fetches the report about a problem as Markdown, for use in a post-mortem.
pub(crate) async fn problem_markdown(cluster: &str, problem: &ProblemRequest) -> Result<String> {
    let url = problem.url(cluster);
    let response = request(
        Method::Get,
        &url,
        None,
        "text/markdown, application/problem+json",
    )
    .await?;
    Ok(response.text)
}

pub(crate) enum Execution {
    Finished(ExecutionResult),
    /// A job has started. The string is its ID.
    Started(String),
    AwaitsApproval,
}

pub(crate) async fn execute(
    cluster: &str,
    plan: &OperationPlan,
    body: &ExecuteRequest,
) -> Result<Execution> {
    let id = plan.digest.clone();
    let Response { status, text } = send(cluster, command::ExecutePlan { id }, body).await?;

    match plan.work {
        _ if status == 202 => Ok(Execution::AwaitsApproval),
        Work::Transaction(_) => from_json(&text).map(Execution::Finished),
        Work::Job(_) => from_json(&text).map(|job: Operation| Execution::Started(job.id)),
    }
}

/// The details of an operation that the stream does not send, and that are fetched over HTTP.
pub(crate) struct StoredPlan {
    pub(crate) plan: OperationPlan,
    pub(crate) requirements: Requirements,
    /// Whether planning the action again now would give a different plan.
    pub(crate) changed: bool,
}

impl StoredPlan {
    /// Returns the items for which the filter of a job had no answer.
    pub(crate) fn undecided(&self) -> UndecidedItems {
        let items = self.plan.job().and_then(|work| work.items.as_ref());
        items.map(|items| items.undecided).unwrap_or_default()
    }
}

/// Fetches the plan of an operation. Only the owner of the operation and approvers may read it.
pub(crate) async fn stored_plan(cluster: &str, id: &str) -> Result<StoredPlan> {
    let request = OperationRequest {
        id: id.to_owned(),
        ..OperationRequest::default()
    };
    let body = read(cluster, &request).await?;

    let Some(plan) = body.plan else {
        return Err(ApiError::Unreachable("its answer has no plan".to_owned()));
    };
    Ok(StoredPlan {
        plan,
        requirements: body.requirements,
        changed: body.changed,
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Approve,
    Reject,
}

pub(crate) async fn decide(
    request: &Operation,
    verdict: Verdict,
    body: &ApprovalDecision,
) -> Result<()> {
    let id = request.id.clone();
    match verdict {
        Verdict::Approve => send(&request.cluster, command::ApprovePlan { id }, body).await?,
        Verdict::Reject => send(&request.cluster, command::RejectPlan { id }, body).await?,
    };
    Ok(())
}

pub(crate) async fn sign_in(body: &LoginRequest) -> Result<UserBody> {
    change_session(write_console(command::SignIn {}, body)).await
}

pub(crate) async fn sign_out() -> Result<()> {
    change_session(send_console(command::SignOut {}, &())).await
}

pub(crate) async fn step_up(body: &StepUpRequest) -> Result<UserBody> {
    change_session(write_console(command::StepUp {}, body)).await
}

/// Runs a request that ends or replaces the session, and suspends redirects to the sign-in page
/// until it is answered. A redirect would abort the request before the browser has updated its
/// cookie.
async fn change_session<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    STARTED_SESSION_CHANGES.set(STARTED_SESSION_CHANGES.get() + 1);
    let answer = request.await;
    FINISHED_SESSION_CHANGES.set(FINISHED_SESSION_CHANGES.get() + 1);

    answer.inspect_err(report_if_signed_out)
}

/// Saves the setting of a path, unless the saved one differs from `replaced`.
pub(crate) async fn save_recipe(
    declaration: &Declaration,
    replaced: Option<&Declaration>,
) -> Result<()> {
    let if_version = Some(version_of(replaced));
    match replaced.map(|saved| saved.name.clone()) {
        Some(name) => send_console(command::ReplaceRecipe { name, if_version }, declaration).await,
        None => send_console(command::SaveRecipe { if_version }, declaration).await,
    }
}

/// Returns a random idempotency key. It does not use `crypto.randomUUID`, which browsers do not
/// offer over plain HTTP.
pub(crate) fn new_idempotency_key() -> String {
    let mut bytes = [0_u8; 16];
    if let Ok(crypto) = leptos::prelude::window().crypto() {
        let _ = crypto.get_random_values_with_u8_array(&mut bytes);
    }
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn to_json(body: &impl Serialize) -> Result<Option<String>> {
    command::json_body(body).map_err(|error| ApiError::Unreachable(error.to_string()))
}

fn from_json<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|error| ApiError::Unreachable(error.to_string()))
}

/// Sends a request with an optional JSON body. `url` is relative to `/api/v1`, here and in the
/// functions below.
async fn send_json(method: Method, url: &str, json: Option<String>) -> Result<Response> {
    request(method, url, json.map(Body::json), JSON_ANSWERS).await
}

struct Body {
    /// A string or a file.
    content: JsValue,
    media_type: &'static str,
}

impl Body {
    fn json(json: String) -> Self {
        Self {
            content: json.into(),
            media_type: "application/json",
        }
    }
}

pub(crate) struct Response {
    status: u16,
    text: String,
}

async fn request(method: Method, url: &str, body: Option<Body>, accept: &str) -> Result<Response> {
    read_text(successful_response(method, url, body, accept).await?).await
}

/// Sends a request, and fails unless the status is 2xx. Sets [`signed_out`] if the session has
/// ended.
async fn successful_response(
    method: Method,
    url: &str,
    body: Option<Body>,
    accept: &str,
) -> Result<web_sys::Response> {
    let earlier_changes = FINISHED_SESSION_CHANGES.get();
    let response = fetch(method, url, body, accept).await?;
    if response.ok() {
        return Ok(response);
    }

    let error = parse_error(&read_text(response).await?);
    // The counts are equal only if no change of the session was running when this request began,
    // and none has started since.
    if STARTED_SESSION_CHANGES.get() == earlier_changes {
        report_if_signed_out(&error);
    }
    Err(error)
}

fn report_if_signed_out(error: &ApiError) {
    if error.code() == Some(RefusalCode::NotSignedIn) || *error == ApiError::SignedOutAtProxy {
        signed_out().set(true);
    }
}

fn parse_error(response: &Response) -> ApiError {
    if let Ok(refusal) = serde_json::from_str::<ErrorResponse>(&response.text) {
        return ApiError::Refused(Box::new(refusal));
    }

    // A redirect that the browser has not followed has the status 0.
    if matches!(response.status, 0 | 401) {
        return ApiError::SignedOutAtProxy;
    }

    match serde_json::from_str::<ErrorBody>(&response.text) {
        Ok(body) => ApiError::UnknownRefusal(body.detail),
        Err(_) => ApiError::Unreachable(format!("HTTP {}", response.status)),
    }
}

async fn fetch(
    method: Method,
    url: &str,
    body: Option<Body>,
    accept: &str,
) -> Result<web_sys::Response, JsValue> {
    let options = web_sys::RequestInit::new();
    let headers = web_sys::Headers::new()?;
    headers.set("accept", accept)?;
    options.set_method(method.into());
    if method != Method::Get {
        headers.set(CSRF_HEADER, "1")?;
    }

    if let Some(body) = body {
        options.set_body(&body.content);
        headers.set("content-type", body.media_type)?;
    }

    options.set_headers(&headers);
    // Only a proxy redirects a request of the API. Following it to another site would look like a
    // network error.
    js_sys::Reflect::set(&options, &"redirect".into(), &"manual".into())?;

    let request = web_sys::Request::new_with_str_and_init(&api_url(url), &options)?;
    let response = JsFuture::from(leptos::prelude::window().fetch_with_request(&request)).await?;
    response.dyn_into()
}

async fn read_text(response: web_sys::Response) -> Result<Response> {
    let text = JsFuture::from(response.text()?).await?;

    Ok(Response {
        status: response.status(),
        text: text.as_string().unwrap_or_default(),
    })
}

fn js_error_message(error: &JsValue) -> String {
    error
        .dyn_ref::<js_sys::Error>()
        .map_or_else(|| "?".to_owned(), |error| error.message().into())
}
