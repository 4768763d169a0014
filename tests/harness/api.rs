//! A client of the console's HTTP API.

use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, ORIGIN};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::action::audit::AuditPage;
use zooscope_protocol::action::job::{JobPlan, JobProgress};
use zooscope_protocol::action::operation::{ApprovalRequired, Operation, OperationBody};
use zooscope_protocol::api::{
    CSRF_HEADER, ClusterBody, ErrorResponse, ExecuteRequest, LockBody, Page, QueueBody,
};
use zooscope_protocol::{
    Action, Child, ClusterStatus, Item, Lock, Member, Node, Outcome, Plan, RefusalCode, Target,
};

use crate::{TIMEOUT, eventually};

type ApiResult<T> = Result<T, Box<ErrorResponse>>;

pub const CLUSTER: &str = "test";

#[derive(Debug, Clone)]
pub struct Reply {
    pub status: u16,
    /// The `Content-Type`, without parameters.
    pub media_type: String,
    pub headers: HeaderMap,
    pub text: String,
}

impl Reply {
    fn is_unreadable(&self) -> bool {
        self.status != 200 && self.error_response().code == RefusalCode::NoAuth
    }

    pub fn json<T: DeserializeOwned>(&self) -> T {
        serde_json::from_str(&self.text).unwrap_or_else(|error| {
            panic!("{error} in the body of a {}: {}", self.status, self.text)
        })
    }

    pub fn result<T: DeserializeOwned>(&self) -> ApiResult<T> {
        if self.status == 200 {
            Ok(self.json())
        } else {
            Err(Box::new(self.error_response()))
        }
    }

    /// Parses the body as an error response, and checks that it is a valid problem document.
    pub fn error_response(&self) -> ErrorResponse {
        assert_eq!(
            self.media_type, "application/problem+json",
            "{}: {}",
            self.status, self.text
        );

        let problem: ErrorResponse = self.json();
        assert_eq!(problem.status, self.status, "{}", self.text);
        assert!(
            problem.detail.len() > 10,
            "the detail is a sentence: {}",
            self.text
        );
        problem
    }
}

/// Sends the requests of one user.
#[derive(Debug, Clone)]
pub struct ApiClient {
    http: reqwest::Client,
    base_url: String,
    pub(crate) credentials: HeaderMap,
}

impl ApiClient {
    pub fn new(http: reqwest::Client, base_url: String) -> Self {
        Self {
            http,
            base_url,
            credentials: HeaderMap::new(),
        }
    }

    /// A client that authenticates with these headers.
    pub fn with_headers(&self, headers: &[(&str, &str)]) -> Self {
        let parse = |(name, value): &(&str, &str)| {
            (name.parse().unwrap(), value.as_bytes().try_into().unwrap())
        };
        Self {
            credentials: headers.iter().map(parse).collect(),
            ..self.clone()
        }
    }

    pub fn with_cookie(&self, cookie: &str) -> Self {
        self.with_headers(&[("cookie", cookie)])
    }

    /// Returns the session cookie as `NAME=VALUE`.
    pub fn cookie(&self) -> &str {
        self.credentials["cookie"].to_str().expect("ASCII")
    }

    pub fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base_url)
    }

    /// Builds a request below `/api/v1`.
    pub fn request(&self, method: &str, path: &str) -> reqwest::RequestBuilder {
        self.root_request(method, &format!("/api/v1{path}"))
    }

    pub fn root_request(&self, method: &str, path: &str) -> reqwest::RequestBuilder {
        self.http
            .request(method.parse().expect("a method"), self.url(path))
            .headers(self.credentials.clone())
    }

    pub async fn send(&self, request: reqwest::RequestBuilder) -> Reply {
        let response = request.send().await.expect("the console responds");
        let headers = response.headers().clone();
        let media_type = headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        let media_type = media_type.split(';').next().unwrap_or_default().to_owned();
        let status = response.status().as_u16();

        Reply {
            status,
            media_type,
            headers,
            text: response.text().await.expect("a body"),
        }
    }

    pub async fn get(&self, path: &str) -> Reply {
        self.send(self.request("GET", path)).await
    }

    /// Sends a GET request, asserts status 200, and parses the body.
    pub async fn get_json<T: DeserializeOwned>(&self, path: &str) -> T {
        let reply = self.get(path).await;
        assert_eq!(reply.status, 200, "GET {path}: {}", reply.text);
        reply.json()
    }

    /// Polls a URL until its body passes a check.
    pub async fn wait_for_json<T: DeserializeOwned>(
        &self,
        path: &str,
        check: impl Fn(&T) -> bool,
    ) -> T {
        self.wait_for_json_within(path, TIMEOUT, check).await
    }

    /// Like [`Self::wait_for_json`], with a custom timeout. Use it for changes that the console
    /// delays on purpose, such as a new incident.
    pub async fn wait_for_json_within<T: DeserializeOwned>(
        &self,
        path: &str,
        limit: Duration,
        check: impl Fn(&T) -> bool,
    ) -> T {
        eventually(
            &format!("GET {path} returns the expected body"),
            limit,
            async || {
                let reply = self.get(path).await;
                assert!(
                    matches!(reply.status, 200 | 404 | 409 | 503),
                    "GET {path}: {}",
                    reply.text
                );
                reply.result().ok().filter(&check).ok_or(reply.text)
            },
        )
        .await
    }

    pub async fn metrics(&self) -> String {
        self.send(self.root_request("GET", "/metrics")).await.text
    }

    pub async fn post(&self, path: &str, body: &impl Serialize) -> Reply {
        let request = self
            .request("POST", path)
            .headers(self.frontend_headers())
            .json(body);
        self.send(request).await
    }

    pub async fn put(&self, path: &str, body: &impl Serialize) -> Reply {
        self.send(
            self.request("PUT", path)
                .headers(self.frontend_headers())
                .json(body),
        )
        .await
    }

    pub async fn delete(&self, path: &str) -> Reply {
        self.send(
            self.request("DELETE", path)
                .headers(self.frontend_headers()),
        )
        .await
    }

    /// The headers that the frontend sends with requests that change something.
    pub fn frontend_headers(&self) -> HeaderMap {
        let origin = HeaderValue::from_str(
            self.url("")
                .trim_end_matches(crate::reverse_proxy::base_path()),
        )
        .expect("an origin");
        let mut headers = HeaderMap::new();
        headers.insert(CSRF_HEADER, HeaderValue::from_static("1"));
        headers.insert(ORIGIN, origin);
        headers
    }

    pub async fn cluster_info(&self) -> ClusterBody {
        let clusters: Vec<ClusterBody> = self.get_json("/clusters").await;
        clusters
            .into_iter()
            .find(|cluster| cluster.info.name == CLUSTER)
            .expect("the cluster of the test")
    }

    pub async fn wait_until_live(&self, limit: Duration) -> ClusterBody {
        eventually("the mirror is live", limit, async || {
            let cluster = self.cluster_info().await;
            if cluster.info.status == ClusterStatus::Live {
                Ok(cluster)
            } else {
                Err(cluster)
            }
        })
        .await
    }

    pub async fn locks(&self) -> Vec<LockBody> {
        self.get_json::<Page<LockBody>>(&format!("/clusters/{CLUSTER}/locks?limit=1000"))
            .await
            .items
    }

    /// Returns the lock at `path`, or `None` if the console recognises no lock there.
    pub async fn lock(&self, path: &str) -> Option<LockBody> {
        self.get_optional(&format!(
            "/clusters/{CLUSTER}/locks/at?path={}",
            encode_query(path)
        ))
        .await
    }

    pub async fn wait_for_lock(&self, path: &str, check: impl Fn(&Lock) -> bool) -> Lock {
        let url = format!("/clusters/{CLUSTER}/locks/at?path={}", encode_query(path));
        self.wait_for_json(&url, |body: &LockBody| check(&body.lock))
            .await
            .lock
    }

    pub async fn wait_for_holder(&self, path: &str) -> Member {
        self.wait_for_lock(path, |lock| !lock.holders.is_empty())
            .await
            .holders
            .remove(0)
    }

    /// Returns the queue at `path`, or `None` if the console recognises no queue there.
    pub async fn queue(&self, path: &str) -> Option<QueueBody> {
        self.get_optional(&format!(
            "/clusters/{CLUSTER}/queues/at?path={}",
            encode_query(path)
        ))
        .await
    }

    /// The first 1,000 items, in the order in which consumers take them.
    pub async fn items(&self, path: &str) -> Vec<Item> {
        let path = format!(
            "/clusters/{CLUSTER}/queues/items?limit=1000&path={}",
            encode_query(path)
        );
        self.get_json::<Page<Item>>(&path).await.items
    }

    pub async fn wait_for_items(&self, path: &str, count: usize) -> Vec<Item> {
        eventually(
            &format!("{path} has {count} items"),
            TIMEOUT,
            async || match self.queue(path).await {
                Some(queue) if queue.queue.depth as usize == count => {
                    let items = self.items(path).await;
                    if items.len() == count {
                        Ok(items)
                    } else {
                        Err(items.len())
                    }
                }
                other => Err(other.map_or(0, |queue| queue.queue.depth as usize)),
            },
        )
        .await
    }

    pub async fn node(&self, path: &str) -> Option<Node> {
        self.get_optional(&format!(
            "/clusters/{CLUSTER}/node?path={}",
            encode_query(path)
        ))
        .await
    }

    pub async fn wait_for_znode(&self, path: &str) -> Node {
        // Use the route `children`, which reads the mirror. The route `node` would read ZooKeeper
        // directly.
        let url = format!(
            "/clusters/{CLUSTER}/children?limit=1&path={}",
            encode_query(path)
        );

        eventually(&format!("{path} is mirrored"), TIMEOUT, async || {
            let listing = self.get(&url).await;
            if listing.status != 200 && !listing.is_unreadable() {
                return Err(listing.text);
            }
            self.node(path).await.ok_or_else(String::new)
        })
        .await
    }

    /// Waits until the mirror has the znode, and returns what identifies it as the target of an
    /// action.
    pub async fn wait_for_target(&self, path: &str) -> Target {
        let Node { path, stat, .. } = self.wait_for_znode(path).await;
        Target {
            path,
            czxid: stat.czxid,
            version: stat.version,
            session: stat.owner(),
        }
    }

    /// Waits until the mirror shows this data version.
    pub async fn wait_for_version(&self, path: &str, version: i32) {
        let (parent, name) = path.rsplit_once('/').expect("an absolute path");
        let parent = if parent.is_empty() { "/" } else { parent };
        let url = format!(
            "/clusters/{CLUSTER}/children?limit=10000&path={}",
            encode_query(parent)
        );

        let has_version = |child: &Child| child.name == name && child.version == version;
        self.wait_for_json(&url, |page: &Page<Child>| {
            page.items.iter().any(has_version)
        })
        .await;
    }

    /// Returns the children of a znode. The list is empty if the console may not read the znode.
    pub async fn children(&self, path: &str) -> Vec<Child> {
        let mut rows = Vec::new();
        let mut after = String::new();
        loop {
            let url = format!(
                "/clusters/{CLUSTER}/children?limit=10000&path={}{after}",
                encode_query(path)
            );
            let reply = self.get(&url).await;
            if reply.is_unreadable() {
                return rows;
            }

            assert_eq!(reply.status, 200, "{url}: {}", reply.text);
            let page: Page<Child> = reply.json();
            rows.extend(page.items);

            match page.next {
                Some(next) => after = format!("&after={}", encode_query(&next)),
                None => return rows,
            }
        }
    }

    /// Returns up to 1,000 entries of the audit log, the newest first.
    pub async fn audit(&self) -> AuditPage {
        self.get_json("/audit?limit=1000").await
    }

    pub async fn plan(&self, action: &Action) -> ApiResult<Plan> {
        self.post(&format!("/clusters/{CLUSTER}/plans"), action)
            .await
            .result()
    }

    /// Retries until the mirror shows the znodes that the action needs.
    pub async fn wait_for_plan(&self, action: &Action) -> Plan {
        eventually("the action can be planned", TIMEOUT, async || {
            self.plan(action).await
        })
        .await
    }

    /// Builds the request that executes a plan, without sending it. Tests that kill the console
    /// before it responds send it in a separate task.
    pub fn execution_request(
        &self,
        digest: &str,
        body: &ExecuteRequest,
    ) -> reqwest::RequestBuilder {
        let path = format!("/clusters/{CLUSTER}/plans/{digest}/execute");
        self.request("POST", &path)
            .headers(self.frontend_headers())
            .json(body)
    }

    /// Like [`Self::execute`], but returns the raw reply.
    pub async fn post_execution(&self, digest: &str, body: &ExecuteRequest) -> Reply {
        self.send(self.execution_request(digest, body)).await
    }

    /// Like [`Self::execute_plan`], but returns the raw reply.
    pub async fn post_confirmation(&self, plan: &Plan, key: &str) -> Reply {
        self.post_execution(&plan.digest, &confirmation(&plan.confirm.expected, key))
            .await
    }

    pub async fn execute(&self, digest: &str, body: &ExecuteRequest) -> ApiResult<ExecutionResult> {
        self.post_execution(digest, body).await.result()
    }

    /// Confirms and executes a plan. `key` is the idempotency key.
    pub async fn execute_plan(&self, plan: &Plan, key: &str) -> ApiResult<ExecutionResult> {
        self.post_confirmation(plan, key).await.result()
    }

    /// Plans and executes an action, which must succeed.
    pub async fn execute_action(&self, action: &Action) -> (Plan, ExecutionResult) {
        let plan = self
            .plan(action)
            .await
            .unwrap_or_else(|problem| panic!("{action:?}: {problem:?}"));
        let result = self.execute_plan(&plan, &plan.digest[..32]).await;
        let result = result.unwrap_or_else(|problem| panic!("{action:?}: {problem:?}"));
        assert_eq!(
            result.outcome,
            Outcome::Done,
            "{action:?}: {:?}",
            result.refusal
        );

        (plan, result)
    }

    pub async fn plan_job(&self, request: &impl Serialize) -> ApiResult<JobPlan> {
        self.post(&format!("/clusters/{CLUSTER}/plans"), request)
            .await
            .result()
    }

    pub async fn start_job(&self, digest: &str, body: &ExecuteRequest) -> ApiResult<JobProgress> {
        let job: Operation = self.post_execution(digest, body).await.result()?;
        Ok(job.progress.expect("the job has started"))
    }

    /// Sends an execution that must wait for a second person.
    pub async fn request_approval(&self, digest: &str, body: &ExecuteRequest) -> OperationBody {
        let reply = self.post_execution(digest, body).await;
        assert_eq!(reply.status, 202, "{}", reply.text);
        reply.json::<ApprovalRequired>().approval
    }

    /// Approves or rejects a request for approval. `verb` is `approve` or `reject`.
    pub async fn decide(&self, request: &Operation, verb: &str) -> ApiResult<Operation> {
        let path = format!("/clusters/{CLUSTER}/plans/{}/{verb}", request.id);
        let decision = json!({"digest": request.digest, "reason": "seen"});
        self.post(&path, &decision).await.result()
    }

    pub async fn stop_job(&self, digest: &str) -> ApiResult<Operation> {
        let path = format!("/clusters/{CLUSTER}/plans/{digest}/stop");
        self.post(&path, &json!({})).await.result()
    }

    /// The requests for approval and the started jobs, the newest first.
    pub async fn operations(&self) -> Vec<Operation> {
        self.get_json(&format!("/clusters/{CLUSTER}/plans")).await
    }

    /// Returns the progress of a job, with up to 10,000 results.
    pub async fn job(&self, digest: &str) -> JobProgress {
        self.progress(digest, 10_000).await
    }

    pub(crate) async fn progress(&self, digest: &str, results: u32) -> JobProgress {
        let path = format!("/clusters/{CLUSTER}/plans/{digest}?limit={results}");
        let job: Operation = self.get_json(&path).await;
        job.progress.expect("the job has started")
    }

    pub async fn wait_for_job_end(&self, digest: &str, limit: Duration) -> JobProgress {
        eventually("the job has ended", limit, async || {
            let progress = self.progress(digest, 1).await;
            if progress.is_finished() {
                Ok(())
            } else {
                Err((progress.state, progress.left))
            }
        })
        .await;
        self.job(digest).await
    }

    /// Confirms and executes a job plan, and waits until it has ended.
    pub async fn run_job(&self, plan: &JobPlan, limit: Duration) -> JobProgress {
        let confirmed = confirmation(&plan.confirm.expected, &plan.digest[..32]);
        self.start_job(&plan.digest, &confirmed)
            .await
            .unwrap_or_else(|problem| panic!("{problem:?}"));
        self.wait_for_job_end(&plan.digest, limit).await
    }

    async fn get_optional<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let reply = self.get(path).await;
        match reply.status {
            200 => Some(reply.json()),
            404 => None,
            _ => panic!("GET {path}: {} {}", reply.status, reply.text),
        }
    }
}

/// Builds the request body that confirms a plan. `key` is the idempotency key.
pub fn confirmation(expected: &str, key: &str) -> ExecuteRequest {
    ExecuteRequest {
        reason: "requested by a test".to_owned(),
        idempotency_key: key.to_owned(),
        confirm: expected.to_owned(),
        ..ExecuteRequest::default()
    }
}

pub fn encode_query(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~')
        .remove(b'/');
    utf8_percent_encode(text, ESCAPED).to_string()
}
