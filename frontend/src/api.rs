//! The HTTP API of the console.

use std::cell::Cell;

use serde::Serialize;
use serde::de::DeserializeOwned;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use zooscope_protocol::action::{ExecutionResult, OperationPlan, Work};
use zooscope_protocol::api::settings::ReceiverTest;
use zooscope_protocol::api::{
    CSRF_HEADER, ErrorResponse, ExecuteRequest, FreezeBody, LoginRequest, StepUpRequest, UserBody,
};

use zooscope_protocol::api::cluster_settings::ClusterForm;
use zooscope_protocol::cluster::connection_test::ConnectionTest;
use zooscope_protocol::tree::compare::{TreeSource, Upload};

use zooscope_protocol::access::invitation::{InvitationKey, InvitationLink, NewInvitation};
use zooscope_protocol::action::operation::{
    ApprovalDecision, Operation, OperationPlanBody, PlanOptions, PlanRequest, Requirements,
};
use zooscope_protocol::api::request::SelectionExport;
use zooscope_protocol::api::request::{
    AuditRequest, ClustersRequest, Download, OperationRequest, ProblemRequest, Request,
};
use zooscope_protocol::cluster::memory::AcceptedPatterns;
use zooscope_protocol::history::MuteRequest;
use zooscope_protocol::history::problem::DismissRequest;
use zooscope_protocol::tree::recipe::RecipeTrial;
use zooscope_protocol::{ClusterInfo, Declaration, RefusalCode, ZnodePath};

use crate::router::{console_url, encode_segment, redirect_to_sign_in};
use crate::text;

type Result<T, E = ApiError> = std::result::Result<T, E>;

const API: &str = "/api/v1";
const CLUSTER_SETTINGS: &str = "/api/v1/cluster-settings";
const INVITATIONS: &str = "/api/v1/invitations";
const RECIPES: &str = "/api/v1/recipes";
const SIGN_INS: &str = "/api/v1/sign-ins";
const JSON_ANSWERS: &str = "application/json, application/problem+json";

thread_local! {
    // A step-up or a sign-out ends the session, so requests that overlap with it may arrive with a cookie that has just ended.
    static STARTED_SESSION_CHANGES: Cell<u32> = const { Cell::new(0) };
    static FINISHED_SESSION_CHANGES: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ApiError {
    Refused(Box<ErrorResponse>),
    /// An error with a code that this version of the frontend does not know.
    UnknownRefusal(String),
    /// The server did not answer, or the response was not understood.
    Unreachable(String),
}

impl ApiError {
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Refused(response) => text::as_sentence(&response.detail),
            Self::UnknownRefusal(detail) => text::as_sentence(detail),
            Self::Unreachable(cause) => {
                format!("The console did not answer ({cause}). Check that it runs and try again.")
            }
        }
    }

    pub(crate) fn code(&self) -> Option<RefusalCode> {
        match self {
            Self::Refused(response) => Some(response.code),
            Self::UnknownRefusal(_) | Self::Unreachable(_) => None,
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

pub(crate) async fn read<R>(cluster: &str, request: &R) -> Result<R::Answer>
where
    R: Request<Answer: DeserializeOwned>,
{
    get(&format!("{API}{}", request.url(cluster))).await
}

/// For a request that is not about one cluster.
pub(crate) async fn read_console<R>(request: &R) -> Result<R::Answer>
where
    R: Request<Answer: DeserializeOwned>,
{
    read("", request).await
}

/// The whole URL of a request, for other programs.
pub(crate) fn absolute_url(cluster: &str, request: &impl Request) -> String {
    let origin = leptos::prelude::window().location().origin();
    let path = console_url(&format!("{API}{}", request.url(cluster)));
    origin.unwrap_or_default() + &path
}

/// The `href` of a download.
pub(crate) fn link(cluster: &str, request: &impl Request<Answer = Download>) -> String {
    console_url(&format!("{API}{}", request.url(cluster)))
}

/// The `href` of all entries that match. The request needs a format.
pub(crate) fn audit_export_link(request: &AuditRequest) -> String {
    console_url(&format!("{API}{}", request.export_url()))
}

/// A download whose request does not fit into a URL.
pub(crate) struct DownloadedFile {
    pub(crate) name: String,
    pub(crate) content: web_sys::Blob,
}

pub(crate) async fn export_selection(
    cluster: &str,
    body: &SelectionExport,
) -> Result<DownloadedFile> {
    let url = format!("{}/export", cluster_url(cluster));
    let body = Body {
        content: to_json(body)?.into(),
        media_type: "application/json",
    };
    let response = successful_response("POST", &url, Some(body), "*/*").await?;

    let disposition = response
        .headers()
        .get("content-disposition")?
        .unwrap_or_default();
    let name = disposition.split('"').nth(1).unwrap_or("export.jsonl.gz");
    Ok(DownloadedFile {
        name: name.to_owned(),
        content: JsFuture::from(response.blob()?).await?.unchecked_into(),
    })
}

pub(crate) async fn clusters() -> Result<Vec<ClusterInfo>> {
    let clusters = read_console(&ClustersRequest {}).await?;
    Ok(clusters.into_iter().map(|cluster| cluster.info).collect())
}

pub(crate) async fn test_connection(form: &ClusterForm) -> Result<ConnectionTest> {
    post("/api/v1/connection-tests", form).await
}

pub(crate) async fn add_cluster(form: &ClusterForm) -> Result<()> {
    send("POST", CLUSTER_SETTINGS, Some(&to_json(form)?))
        .await
        .map(drop)
}

pub(crate) async fn change_cluster(form: &ClusterForm) -> Result<()> {
    let url = settings_url(&form.settings.name);
    send("PUT", &url, Some(&to_json(form)?)).await.map(drop)
}

pub(crate) async fn remove_cluster(name: &str) -> Result<()> {
    send("DELETE", &settings_url(name), None).await.map(drop)
}

pub(crate) async fn accept_patterns(cluster: &str, patterns: Vec<String>) -> Result<()> {
    let body = to_json(&AcceptedPatterns { patterns })?;
    send("POST", &accepted_url(cluster), Some(&body))
        .await
        .map(drop)
}

pub(crate) async fn remove_accepted_patterns(cluster: &str) -> Result<()> {
    send("DELETE", &accepted_url(cluster), None).await.map(drop)
}

fn accepted_url(cluster: &str) -> String {
    format!("{}/accepted-patterns", settings_url(cluster))
}

fn settings_url(name: &str) -> String {
    format!("{CLUSTER_SETTINGS}/{}", encode_segment(name))
}

pub(crate) async fn upload(cluster: &str, content: JsValue) -> Result<Upload> {
    let url = format!("{}/uploads", cluster_url(cluster));
    let body = Body {
        content,
        media_type: "application/octet-stream",
    };

    from_json(&request("POST", &url, Some(body), JSON_ANSWERS).await?.text)
}

/// The two sides of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ComparedTrees {
    /// The cluster of the target.
    pub(crate) cluster: String,
    pub(crate) source: TreeSource,
    pub(crate) target: ZnodePath,
}

/// A report for the post-mortem.
pub(crate) async fn problem_markdown(cluster: &str, problem: &ProblemRequest) -> Result<String> {
    let url = format!("{API}{}", problem.url(cluster));
    let response = request("GET", &url, None, "text/markdown, application/problem+json").await?;
    Ok(response.text)
}

/// 0 minutes end the mute.
pub(crate) async fn mute_incident(cluster: &str, id: u64, minutes: u32) -> Result<()> {
    let body = to_json(&MuteRequest { minutes })?;
    let url = format!("{}/incidents/{id}/mute", cluster_url(cluster));
    send("POST", &url, Some(&body)).await.map(drop)
}

/// Makes the console forget what it has learned from an incident.
pub(crate) async fn mark_as_fault(cluster: &str, id: u64) -> Result<()> {
    let url = format!("{}/incidents/{id}/fault", cluster_url(cluster));
    send("POST", &url, None).await.map(drop)
}

/// Ends the note about the released holders of a lock.
pub(crate) async fn dismiss_problem(cluster: &str, path: ZnodePath) -> Result<()> {
    let body = to_json(&DismissRequest { path })?;
    let url = format!("{}/problems/dismiss", cluster_url(cluster));
    send("POST", &url, Some(&body)).await.map(drop)
}

pub(crate) async fn plan(
    cluster: &str,
    request: &PlanRequest,
    options: PlanOptions,
) -> Result<OperationPlanBody> {
    let query = if options.dry_run { "?dry_run=true" } else { "" };
    post(&format!("{}/plans{query}", cluster_url(cluster)), request).await
}

pub(crate) enum Execution {
    Finished(ExecutionResult),
    /// The ID of the job.
    Started(String),
    AwaitsApproval,
}

pub(crate) async fn execute(
    cluster: &str,
    plan: &OperationPlan,
    body: &ExecuteRequest,
) -> Result<Execution> {
    let url = format!("{}/execute", plan_url(cluster, &plan.digest));

    let Response { status, text } = send("POST", &url, Some(&to_json(body)?)).await?;

    match plan.work {
        _ if status == 202 => Ok(Execution::AwaitsApproval),
        Work::Transaction(_) => from_json(&text).map(Execution::Finished),
        Work::Job(_) => from_json(&text).map(|job: Operation| Execution::Started(job.id)),
    }
}

/// The parts of an operation that the stream does not have.
pub(crate) struct StoredPlan {
    pub(crate) plan: OperationPlan,
    pub(crate) requirements: Requirements,
    /// Whether the action would have another plan by now.
    pub(crate) changed: bool,
}

/// For the owner of the operation, and for approvers.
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
    let verb = match verdict {
        Verdict::Approve => "approve",
        Verdict::Reject => "reject",
    };

    let url = format!("{}/{verb}", plan_url(&request.cluster, &request.id));
    send("POST", &url, Some(&to_json(body)?)).await.map(drop)
}

pub(crate) async fn stop_job(job: &Operation) -> Result<()> {
    let url = format!("{}/stop", plan_url(&job.cluster, &job.id));
    send("POST", &url, None).await.map(drop)
}

fn plan_url(cluster: &str, id: &str) -> String {
    format!("{}/plans/{}", cluster_url(cluster), encode_segment(id))
}

/// The session is a cookie that scripts cannot read.
pub(crate) async fn sign_in(body: &LoginRequest) -> Result<UserBody> {
    post("/api/v1/login", body).await
}

pub(crate) async fn accept_invitation(body: &InvitationKey) -> Result<UserBody> {
    post("/api/v1/login/invitation", body).await
}

pub(crate) async fn invite(body: &NewInvitation) -> Result<InvitationLink> {
    post(INVITATIONS, body).await
}

pub(crate) async fn revoke_invitation(id: &str) -> Result<()> {
    let url = format!("{INVITATIONS}/{}", encode_segment(id));
    send("DELETE", &url, None).await.map(drop)
}

pub(crate) async fn sign_out() -> Result<()> {
    let request = send("POST", "/api/v1/logout", None);
    change_session(request).await.map(drop)
}

pub(crate) async fn step_up(body: &StepUpRequest) -> Result<UserBody> {
    change_session(post("/api/v1/session/step-up", body)).await
}

/// Suspends redirects to the sign-in page until `request` is answered. A redirect would abort it before the cookie changes.
async fn change_session<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    STARTED_SESSION_CHANGES.set(STARTED_SESSION_CHANGES.get() + 1);
    let answer = request.await;
    FINISHED_SESSION_CHANGES.set(FINISHED_SESSION_CHANGES.get() + 1);

    answer.inspect_err(redirect_if_signed_out)
}

pub(crate) async fn end_sign_in(id: &str) -> Result<()> {
    let url = format!("{SIGN_INS}/{}/end", encode_segment(id));
    send("POST", &url, None).await.map(drop)
}

pub(crate) async fn end_other_sign_ins() -> Result<()> {
    send("POST", &format!("{SIGN_INS}/end-others"), None)
        .await
        .map(drop)
}

pub(crate) async fn freeze(body: &FreezeBody) -> Result<UserBody> {
    post("/api/v1/freeze", body).await
}

pub(crate) async fn try_recipe(cluster: &str, declaration: &Declaration) -> Result<RecipeTrial> {
    post(
        &format!("{}/recipes/try", cluster_url(cluster)),
        declaration,
    )
    .await
}

pub(crate) async fn save_recipe(
    declaration: &Declaration,
    replaced_name: Option<&str>,
) -> Result<()> {
    let (method, url) = match replaced_name {
        Some(name) => ("PUT", recipe_url(name)),
        None => ("POST", RECIPES.to_owned()),
    };

    send(method, &url, Some(&to_json(declaration)?))
        .await
        .map(drop)
}

pub(crate) async fn remove_recipe(name: &str) -> Result<()> {
    send("DELETE", &recipe_url(name), None).await.map(drop)
}

/// `number` is its position in the configuration, from 0.
pub(crate) async fn test_receiver(cluster: &str, number: usize) -> Result<ReceiverTest> {
    let url = format!("{}/receivers/{number}/test", cluster_url(cluster));
    from_json(&send("POST", &url, None).await?.text)
}

fn recipe_url(name: &str) -> String {
    format!("{RECIPES}/{}", encode_segment(name))
}

/// `crypto.randomUUID` is missing on plain HTTP.
pub(crate) fn new_idempotency_key() -> String {
    let mut bytes = [0_u8; 16];
    if let Ok(crypto) = leptos::prelude::window().crypto() {
        let _ = crypto.get_random_values_with_u8_array(&mut bytes);
    }
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn cluster_url(cluster: &str) -> String {
    format!("/api/v1/clusters/{}", encode_segment(cluster))
}

async fn get<T: DeserializeOwned>(url: &str) -> Result<T> {
    from_json(&send("GET", url, None).await?.text)
}

async fn post<B: Serialize, T: DeserializeOwned>(url: &str, body: &B) -> Result<T> {
    from_json(&send("POST", url, Some(&to_json(body)?)).await?.text)
}

fn to_json<B: Serialize>(body: &B) -> Result<String> {
    serde_json::to_string(body).map_err(|error| ApiError::Unreachable(error.to_string()))
}

fn from_json<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|error| ApiError::Unreachable(error.to_string()))
}

async fn send(method: &str, url: &str, body: Option<&str>) -> Result<Response> {
    let body = body.map(|json| Body {
        content: json.into(),
        media_type: "application/json",
    });

    request(method, url, body, JSON_ANSWERS).await
}

struct Body {
    /// A string or a file.
    content: JsValue,
    media_type: &'static str,
}

struct Response {
    status: u16,
    text: String,
}

async fn request(method: &str, url: &str, body: Option<Body>, accept: &str) -> Result<Response> {
    read_text(successful_response(method, url, body, accept).await?).await
}

/// Fails unless the status is 2xx. Redirects to the sign-in page if the session has ended.
async fn successful_response(
    method: &str,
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
    if STARTED_SESSION_CHANGES.get() == earlier_changes {
        redirect_if_signed_out(&error);
    }
    Err(error)
}

fn redirect_if_signed_out(error: &ApiError) {
    if error.code() == Some(RefusalCode::NotSignedIn) {
        redirect_to_sign_in();
    }
}

fn parse_error(response: &Response) -> ApiError {
    if let Ok(refusal) = serde_json::from_str::<ErrorResponse>(&response.text) {
        return ApiError::Refused(Box::new(refusal));
    }

    match serde_json::from_str::<ErrorBody>(&response.text) {
        Ok(body) => ApiError::UnknownRefusal(body.detail),
        Err(_) => ApiError::Unreachable(format!("HTTP {}", response.status)),
    }
}

async fn fetch(
    method: &str,
    url: &str,
    body: Option<Body>,
    accept: &str,
) -> Result<web_sys::Response, JsValue> {
    let options = web_sys::RequestInit::new();
    let headers = web_sys::Headers::new()?;
    headers.set("accept", accept)?;
    options.set_method(method);
    if method != "GET" {
        headers.set(CSRF_HEADER, "1")?;
    }

    if let Some(body) = body {
        options.set_body(&body.content);
        headers.set("content-type", body.media_type)?;
    }

    options.set_headers(&headers);

    let request = web_sys::Request::new_with_str_and_init(&console_url(url), &options)?;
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
