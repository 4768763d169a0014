//! Requests of a signed-in user.

use reqwest::header::COOKIE;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};
use zooscope::auth::password::Phc;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::api::{ExecuteRequest, Page, PlanBody, Problem};
use zooscope_protocol::bulk::{BulkPlan, BulkPlanBody};
use zooscope_protocol::codec::Codec;
use zooscope_protocol::{Action, Item, Outcome, Plan, Role, Timestamp};

use crate::console::{CLUSTER, Reply};
use crate::stream::{StreamClient, try_open_with_headers};
use crate::{Console, TIMEOUT, confirmation, eventually};

#[derive(Debug, Clone)]
pub struct User<'a> {
    console: &'a Console,
    headers: Vec<(String, String)>,
}

/// Of all users.
pub const PASSWORD: &str = "correct horse battery";

/// The `[auth]` table with these users, all with [`PASSWORD`]. The last field makes a user an approver.
pub fn users_config(users: &[(&str, Role, bool)]) -> String {
    let phc = Phc::hash(PASSWORD).expect("a hash");
    let user = |(name, role, approver): &(&str, Role, bool)| {
        format!(
            "[[auth.user]]\nname = '{name}'\npassword = '{}'\nrole = '{role}'\napprover = {approver}\n",
            phc.as_str()
        )
    };
    format!("[auth]\nmode = 'static'\n{}", users.iter().map(user).collect::<String>())
}

impl<'a> User<'a> {
    /// A user who is authenticated by these headers.
    pub fn with_headers(console: &'a Console, headers: &[(&str, &str)]) -> Self {
        let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Self { console, headers: headers.iter().map(own).collect() }
    }

    pub async fn try_sign_in(
        console: &'a Console,
        user: &str,
        password: &str,
    ) -> Result<(Self, Reply), Reply> {
        let reply = console.post("/login", &serde_json::json!({"user": user, "password": password})).await;
        if reply.status != 200 {
            return Err(reply);
        }
        let cookie = session_cookie(&reply).expect("a cookie").to_owned();
        Ok((Self::with_headers(console, &[("cookie", &cookie)]), reply))
    }

    /// Uses [`PASSWORD`].
    pub async fn sign_in(console: &'a Console, user: &str) -> Self {
        match Self::try_sign_in(console, user, PASSWORD).await {
            Ok((user, _)) => user,
            Err(reply) => panic!("{user} cannot sign in: {} {}", reply.status, reply.text),
        }
    }

    /// Signs in several users, one after the other.
    pub async fn sign_in_each<const N: usize>(console: &'a Console, users: [&str; N]) -> [Self; N] {
        let mut signed_in = Vec::new();
        for user in users {
            signed_in.push(Self::sign_in(console, user).await);
        }
        signed_in.try_into().expect("one for each")
    }

    pub fn headers(&self) -> &[(String, String)] {
        &self.headers
    }

    /// `NAME=VALUE`.
    pub fn cookie(&self) -> Option<&str> {
        self.headers.iter().find(|(name, _)| name == COOKIE.as_str()).map(|(_, value)| value.as_str())
    }

    pub fn request(&self, method: &str, path: &str) -> reqwest::RequestBuilder {
        let request = self.console.request(method, path);
        self.headers.iter().fold(request, |request, (name, value)| request.header(name, value))
    }

    pub async fn get(&self, path: &str) -> Reply {
        self.console.send(self.request("GET", path)).await
    }

    pub async fn get_json<T: DeserializeOwned>(&self, path: &str) -> T {
        let reply = self.get(path).await;
        assert_eq!(reply.status, 200, "GET {path}: {}", reply.text);
        reply.json()
    }

    pub async fn post(&self, path: &str, body: &impl Serialize) -> Reply {
        let request = self.request("POST", path).headers(self.console.site_headers()).json(body);
        self.console.send(request).await
    }

    pub async fn delete(&self, path: &str) -> Reply {
        self.console.send(self.request("DELETE", path).headers(self.console.site_headers())).await
    }

    pub async fn plan(&self, action: &Action) -> Result<PlanBody, Box<Problem>> {
        self.post(&format!("/clusters/{CLUSTER}/plans"), action).await.result()
    }

    pub async fn plan_bulk(&self, request: &impl Serialize) -> Result<BulkPlan, Box<Problem>> {
        let reply = self.post(&format!("/clusters/{CLUSTER}/bulk"), request).await;
        reply.result::<BulkPlanBody>().map(|body| body.plan)
    }

    pub async fn execute(&self, digest: &str, execute: &ExecuteRequest) -> Reply {
        self.post(&format!("/clusters/{CLUSTER}/plans/{digest}/execute"), execute).await
    }

    /// Confirms and executes a plan. `key` is the idempotency key.
    pub async fn execute_plan(&self, plan: &Plan, key: &str) -> Reply {
        self.execute(&plan.digest, &confirmation(&plan.confirm.expected, key)).await
    }

    /// Plans and executes an action, which must succeed.
    pub async fn execute_action(&self, action: &Action) -> ExecutionResult {
        let plan = self.plan(action).await.unwrap_or_else(|problem| panic!("{action:?}: {problem:?}")).plan;
        let executed: ExecutionResult = self.execute_plan(&plan, &plan.digest[..32]).await.json();
        assert_eq!(executed.outcome, Outcome::Done, "{action:?}: {:?}", executed.refusal);
        executed
    }

    /// Waits until the user sees this many items.
    pub async fn wait_for_items(&self, queue: &str, count: usize) -> Vec<Item> {
        let path = format!("/clusters/{CLUSTER}/queues/items?limit=1000&path={queue}");
        eventually(&format!("{queue} has {count} items"), TIMEOUT, async || {
            let reply = self.get(&path).await;
            let items = if reply.status == 200 { reply.json::<Page<Item>>().items } else { Vec::new() };
            if items.len() == count { Ok(items) } else { Err(reply.text) }
        })
        .await
    }

    pub async fn stream(&self, codec: Codec) -> StreamClient {
        let origin = self.console.url("");
        let opened =
            try_open_with_headers(self.console, codec.subprotocol(), Some(&origin), &self.headers).await;
        StreamClient::from_socket(opened.unwrap_or_else(|error| panic!("the stream opens: {error}")), codec)
    }
}

/// In hexadecimal.
pub fn hex_sha256(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The `[[auth.token]]` table of a viewer named `ci`.
pub fn token_config(token: &str) -> String {
    let expires = Timestamp(zooscope::clock::now().0 + 30 * 86_400_000);
    let hash = hex_sha256(token);
    format!("[[auth.token]]\nname = 'ci'\nsha256 = '{hash}'\nrole = 'viewer'\nexpires = '{expires}'\n")
}

/// The cookie that a response sets, as `NAME=VALUE`.
pub fn session_cookie(reply: &Reply) -> Option<&str> {
    reply.headers.get("set-cookie")?.to_str().ok()?.split(';').next()
}
