//! Plans, runs and undoes operations, whether the console makes them one transaction or a job.

use std::fmt::Debug;
use std::io::Read as _;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use flate2::read::GzDecoder;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::action::job::{JobOutcome, JobState, TransferPlan};
use zooscope_protocol::action::{
    Confirmation, Effect, EffectCode, ExcludedZnode, Warning, WarningCode,
};
use zooscope_protocol::api::{ErrorResponse, ExecuteRequest};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::tree::compare::Upload;
use zooscope_protocol::{Action, Outcome};

use crate::console::CLUSTER;
use crate::peers::with_options;
use crate::two_clusters::OTHER_CLUSTER;
use crate::{ApiClient, confirmation, eventually, zookeeper};

/// How long an operation on a large tree may take. This is enough for a million znodes.
const LARGE_TREE_TIMEOUT: Duration = Duration::from_secs(1_200);

/// The fields of an `OperationPlan` that an operator reviews.
#[derive(Debug, Deserialize)]
pub struct Review {
    pub digest: String,
    pub confirm: Confirmation,
    pub effects: Vec<Statement<Effect>>,
    pub warnings: Vec<Statement<Warning>>,
    pub excluded: Vec<ExcludedZnode>,
    /// The number of transactions. `None` unless it is a job.
    pub batches: Option<u32>,
    pub transfer: Option<TransferPlan>,
}

/// An operation that has ended.
#[derive(Debug)]
pub struct Execution {
    /// The request for the plan of its undo.
    pub undo: Value,
    /// The reason why the operation is incomplete. `None` if it has succeeded.
    pub failure: Option<String>,
}

impl Review {
    /// Returns whether the plan promises an undo. Also asserts that the plan has either that
    /// promise or the warning `no_undo`.
    #[track_caller]
    pub fn promises_undo(&self) -> bool {
        let is_promised = self.has_effect(EffectCode::CanBeRestored);
        assert_ne!(
            is_promised,
            self.has_warning(WarningCode::NoUndo),
            "{self:?}"
        );
        is_promised
    }

    pub fn has_effect(&self, code: EffectCode) -> bool {
        self.effects.iter().any(|effect| effect.code() == code)
    }

    pub fn has_warning(&self, code: WarningCode) -> bool {
        self.warnings.iter().any(|warning| warning.code() == code)
    }

    /// Returns the request body that confirms this plan. It has a new idempotency key each time,
    /// because a plan that is made again may have the same digest.
    pub fn confirmation(&self) -> ExecuteRequest {
        static LAST_KEY: AtomicU32 = AtomicU32::new(0);

        let key = LAST_KEY.fetch_add(1, Ordering::Relaxed);
        confirmation(&self.confirm.expected, &format!("review-{key}"))
    }
}

/// Returns the request for a transfer. `kind` is `copy` or `move`, and `options` has further fields
/// of the action.
pub fn transfer(kind: &str, from: &str, to: &str, options: Value) -> Value {
    with_options(
        json!({"type": kind, "from": {"path": from}, "to": to}),
        options,
    )
}

/// A copy or a move from the cluster [`OTHER_CLUSTER`].
pub fn transfer_from_other(kind: &str, from: &str, to: &str) -> Value {
    json!({"type": kind, "from": {"cluster": OTHER_CLUSTER, "path": from}, "to": to})
}

pub fn import(upload: &Upload, to: &str, options: Value) -> Value {
    let action = json!({"type": "import", "from": {"upload": upload.id}, "to": to});
    with_options(action, options)
}

/// Returns the znode lines of an export: all lines except the first and the last.
pub fn znode_lines(file: &[u8]) -> Vec<String> {
    let mut text = String::new();
    GzDecoder::new(file)
        .read_to_string(&mut text)
        .expect("a complete gzip file");

    let mut lines: Vec<String> = text.lines().skip(1).map(str::to_owned).collect();
    lines.pop();
    lines
}

impl ApiClient {
    pub async fn try_review(&self, request: &impl Serialize) -> Result<Review, Box<ErrorResponse>> {
        let request = self.long_post("plans").json(request);
        self.send(request).await.result()
    }

    pub async fn review(&self, request: &(impl Serialize + Debug)) -> Review {
        let review = self.try_review(request).await;
        review.unwrap_or_else(|problem| panic!("{request:?}: {problem:?}"))
    }

    pub async fn review_deletion(&self, path: &str) -> Review {
        let target = self.wait_for_target(path).await;
        self.review(&Action::DeleteTree(target)).await
    }

    /// Plans to set an ACL on `path`, and returns the plan's warning that the console loses access,
    /// if it has one. Each entry of `acl` is `scheme:id` with its permissions. Asserts that the
    /// plan for the whole subtree has the same warning.
    pub async fn lockout_warning(&self, path: &str, acl: &[(&str, u32)]) -> Option<WarningCode> {
        let entry = |(grantee, permissions): &(&str, u32)| {
            let (scheme, id) = grantee.split_once(':').expect("a scheme and an ID");
            json!({"scheme": scheme, "id": id, "permissions": permissions})
        };
        let acl: Vec<Value> = acl.iter().map(entry).collect();
        let action = json!({"type": "set_acl", "acl_version": 0, "acl": acl});

        let target = json!(self.wait_for_target(path).await);
        let subtree = json!({"action": action, "select": {"tree": target}});
        let subtree = self.review(&subtree).await;
        let single = self.review(&with_options(action, target)).await;

        let codes = [
            WarningCode::ConsoleLosesAccess,
            WarningCode::ConsoleMayLoseAccess,
        ];
        let warning = |review: &Review| codes.into_iter().find(|code| review.has_warning(*code));
        assert_eq!(warning(&single), warning(&subtree), "{acl:?}");
        warning(&single)
    }

    /// Executes a plan, and waits until it has ended.
    pub async fn try_run(
        &self,
        review: &Review,
        body: &ExecuteRequest,
    ) -> Result<Execution, Box<ErrorResponse>> {
        if review.batches.is_some() {
            self.start_job(&review.digest, body).await?;
            return Ok(self.wait_for_job(&review.digest).await);
        }

        let result = self.execute(&review.digest, body).await?;
        Ok(Execution {
            undo: json!({"type": "restore", "audit_id": result.audit_id}),
            failure: (result.outcome != Outcome::Done).then(|| format!("{result:?}")),
        })
    }

    /// Executes a plan, which must succeed completely. Returns the request for the plan of its
    /// undo.
    pub async fn run(&self, review: &Review) -> Value {
        self.run_with(review, &review.confirmation()).await
    }

    /// Like [`Self::run`], with a ticket or an approved request.
    pub async fn run_with(&self, review: &Review, body: &ExecuteRequest) -> Value {
        let execution = self.try_run(review, body).await;
        let execution = execution.unwrap_or_else(|problem| panic!("{problem:?}: {review:?}"));

        assert_eq!(execution.failure, None, "{review:?}");
        execution.undo
    }

    /// Plans a request and [runs](Self::run) it.
    pub async fn perform(&self, request: &(impl Serialize + Debug)) -> Value {
        self.run(&self.review(request).await).await
    }

    pub async fn wait_for_job(&self, digest: &str) -> Execution {
        let ended = eventually("the job has ended", LARGE_TREE_TIMEOUT, async || {
            let progress = self.progress(digest, 1).await;
            let left = progress.left;
            progress.is_finished().then_some(progress).ok_or(left)
        })
        .await;

        let mut failure = None;
        if ended.state != JobState::Done || ended.done != ended.count {
            let mut progress = self.job(digest).await;
            let results = &mut progress.results;
            results.retain(|result| result.outcome != JobOutcome::Done);
            results.truncate(3);
            failure = Some(format!("{progress:?}"));
        }

        let undo = json!({"action": {"type": "restore"}, "select": {"job": digest}});
        Execution { undo, failure }
    }

    /// Downloads a file, and asserts status 200.
    pub async fn download(&self, path: &str) -> Vec<u8> {
        let request = self.request("GET", path).timeout(LARGE_TREE_TIMEOUT);
        let response = request.send().await.expect("the console responds");
        let status = response.status();
        let body = response.bytes().await.expect("a complete file");

        assert_eq!(status, 200, "GET {path}: {}", body.escape_ascii());
        body.to_vec()
    }

    pub async fn export(&self, cluster: &str, path: &str) -> Vec<u8> {
        self.download(&format!("/clusters/{cluster}/export?path={path}"))
            .await
    }

    pub async fn upload(&self, file: Vec<u8>) -> Upload {
        let reply = self.send(self.long_post("uploads").body(file)).await;
        assert!((200..300).contains(&reply.status), "{}", reply.text);
        reply.json()
    }

    fn long_post(&self, route: &str) -> reqwest::RequestBuilder {
        self.request("POST", &format!("/clusters/{CLUSTER}/{route}"))
            .headers(self.frontend_headers())
            .timeout(LARGE_TREE_TIMEOUT)
    }
}

/// Writes a znode and a new child, and copies their parent at once, as a script would. Each copy
/// must have both writes.
pub async fn assert_copies_see_writes(console: &ApiClient, client: &Client, rounds: u32) {
    zookeeper::put(client, "/script/from/value", b"").await;

    for round in 0..rounds {
        let child = format!("/script/from/{round}");
        for data in ["old".to_owned(), round.to_string()] {
            let written = client.set_data("/script/from/value", data.as_bytes(), None);
            written.await.expect("the znode exists");
        }
        zookeeper::put(client, &format!("{child}/config"), b"new").await;

        let to = format!("/script/to/{round}");
        console
            .perform(&transfer("copy", "/script/from", &to, json!({})))
            .await;

        client.sync("/").await.expect("a reply");
        for (name, expected) in [
            ("value".to_owned(), round.to_string()),
            (format!("{round}/config"), "new".to_owned()),
        ] {
            let copy = client.get_data(&format!("{to}/{name}")).await;
            assert_eq!(
                copy.map(|(data, _)| data).ok(),
                Some(expected.into_bytes()),
                "{to}/{name}"
            );
        }

        for path in [format!("{child}/config"), child] {
            client.delete(&path, None).await.expect("the znode exists");
        }
    }
}
