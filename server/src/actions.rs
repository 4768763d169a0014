//! Operations on znodes: plan, review, approve, execute.
//!
//! A person reviews a plan before it is executed. Right before the execution, the action is planned
//! again. If the plan has changed, a single action is refused, and a job skips the item. The audit
//! log contains the intent before anything is written to ZooKeeper, and the outcome afterwards.
//!
//! [`plan_operation`] and [`execute_operation`] are the two requests of each write. Imports point
//! from `run` to `review`, and from both to `plan`.
//!
//! Only this module reads clusters without redaction. Its public functions redact their results.

mod busy_locks;
mod caller;
mod digest_key;
mod landmarks;
mod plan;
mod review;
mod run;
mod session;

pub use digest_key::load_digest_key;
pub use plan::passwords::digest_id;
pub use review::Reviews;
pub use review::state::Verdict;
pub use run::Runner;
pub use run::open_action::resolve_open_actions;

use std::sync::Arc;

use parking_lot::RwLock;
use tokio::sync::watch;
use zooscope_cluster::Mirror;
use zooscope_protocol::action::operation::{
    self as api, ExecutionBody, OperationBody, OperationPlanBody, PlanOptions, PlanRequest,
};
use zooscope_protocol::action::refusal::{AccessRefusal, OperationRefusal, RequestRefusal};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{ActionKind, Plan, Refusal};

use self::caller::{Caller, Clusters};
use self::plan::{ReviewedPlan, plan_action, plan_job};
use self::review::store::{Admission, Store};
use self::review::views::{redacted_plan, redacted_refusal, result_body, visible_operations};
use self::run::earlier_answer;
use crate::access::Principal;
use crate::app::{App, MirroredCluster};

/// The operations of all users in all clusters.
#[derive(Debug)]
pub struct Actions {
    app: App,
    clusters: Arc<RwLock<Clusters>>,
    store: Arc<Store>,
    /// A lock that lets only one job start at a time, so that two jobs cannot both find the same
    /// subtree free.
    job_start: Arc<tokio::sync::Mutex<()>>,
}

/// The reason why a plan was not executed.
#[derive(Debug)]
pub enum ExecuteError {
    Refused(Refusal),
    /// The plan has changed since its review. The variant contains the new plan, which must be
    /// reviewed.
    PlanChanged(Box<Plan>),
    AwaitsApproval(Box<OperationBody>),
}

impl From<Refusal> for ExecuteError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// Plans an operation for the caller, and returns the redacted plan with the requirements of the
/// policy. Unless the request is a dry run, the plan is stored for [`execute_operation`].
///
/// Fails if the cluster is not live, if the caller lacks a permission, or if the action is not
/// possible.
pub async fn plan_operation(
    reviews: &Reviews,
    request: PlanRequest,
    options: PlanOptions,
) -> Result<OperationPlanBody, Refusal> {
    let kind = match &request {
        PlanRequest::Action(action) => action.kind(),
        PlanRequest::Job(job) => job.action.kind(),
    };
    let mut caller = reviews.caller.clone();
    caller.is_dry_run = options.dry_run && is_typed_in_form(kind);
    let caller = &caller;

    // An undo is planned from the audit log. Pending outcomes are written first, so that a finished
    // action does not look as if it was not done.
    caller.app.audit.write_pending_outcomes().await?;

    let planned = match request {
        PlanRequest::Action(action) => plan_action(caller, &action).await,
        PlanRequest::Job(request) => plan_job(caller, request).await,
    };

    // A refusal for too many password guesses is audited even in a dry run.
    if let Err(refusal) = &planned
        && *refusal == AccessRefusal::TooManyPasswordGuesses.into()
    {
        let audit = &caller.app.audit;
        let cluster = Some(caller.name());
        audit
            .record_denial(
                &caller.principal,
                kind.into(),
                cluster,
                None,
                refusal.clone(),
            )
            .await;
    }

    let plan = planned.map_err(|refusal| redacted_refusal(caller, refusal))?;
    let body = redacted_plan(caller, &plan, &caller.principal.subject);
    if !options.dry_run {
        reviews.add(plan)?;
    }

    Ok(body)
}

/// Executes a reviewed action, or starts a reviewed job. Requests with the same idempotency key
/// have the same result.
///
/// After an error, nothing was changed in ZooKeeper by this request.
pub async fn execute_operation(
    runner: &Runner,
    id: &str,
    request: &ExecuteRequest,
) -> Result<ExecutionBody, ExecuteError> {
    let caller = &runner.reviews.caller;
    validate(request)?;

    // The reservation keeps other requests from executing the same plan. A repeated request gets
    // the earlier answer instead.
    let reservation = match runner.reviews.reserve(id, request)? {
        Admission::New(reservation) => reservation,
        Admission::Repeated(operation) => return Ok(earlier_answer(caller, &operation).await?),
    };

    let executed = match reservation.plan.clone() {
        ReviewedPlan::Action(plan, _) => {
            let result = runner.execute_action(reservation, &plan, request).await;
            result.map(|result| result_body(caller, result))
        }
        ReviewedPlan::Job(job) => {
            let started = runner.start_job(reservation, job, request).await;
            started.map(|job| ExecutionBody::Job(Box::new(job)))
        }
    };

    // Only refusals still need to be redacted. The other errors were redacted where they were
    // created.
    executed.map_err(|error| match error {
        ExecuteError::Refused(refusal) => redacted_refusal(caller, refusal).into(),
        redacted => redacted,
    })
}

impl Actions {
    pub fn new(app: App) -> Self {
        Self {
            app,
            clusters: Arc::default(),
            store: Arc::default(),
            job_start: Arc::default(),
        }
    }

    /// Returns the operations of a cluster as `principal` may see and decide them, or `None` if
    /// there is no such cluster.
    pub fn reviews(&self, cluster: &str, principal: Principal) -> Option<Reviews> {
        let caller = Caller::new(&self.app, &self.clusters, cluster, principal)?;
        Some(Reviews::new(caller, self.store.clone()))
    }

    /// Returns a runner that executes the plans of `principal` in a cluster, or `None` if there is
    /// no such cluster.
    pub fn runner(&self, cluster: &str, principal: Principal) -> Option<Runner> {
        let reviews = self.reviews(cluster, principal)?;
        Some(Runner::new(reviews, self.job_start.clone()))
    }

    pub fn add_cluster(&self, cluster: MirroredCluster, mirror: Mirror) {
        let name = cluster.config.name.clone();
        self.clusters
            .write()
            .by_name
            .insert(name, (cluster, mirror));
    }

    /// Refuses actions in these clusters until they are added again, and discards their plans and
    /// requests. Fails, and changes nothing, while an operation runs in one of them.
    pub fn withdraw_clusters(&self, names: &[&str]) -> Result<(), Refusal> {
        let mut clusters = self.clusters.write();
        self.store.discard_in(names)?;

        for name in names {
            clusters.by_name.remove(*name);
            clusters.generation += 1;
        }
        Ok(())
    }

    /// Discards all operations that have not started, because they were planned and approved under
    /// an older policy.
    pub fn invalidate(&self) {
        self.store.discard_all();
    }

    /// Returns the requests for approval and the started jobs that the reader may see, in all
    /// clusters. If `id` is given, only that operation is returned.
    pub fn visible_operations(&self, reader: &Principal, id: Option<&str>) -> Vec<api::Operation> {
        visible_operations(&self.store, &self.app, reader, id)
    }

    /// Returns a counter that increases whenever [`Self::visible_operations`] may have changed.
    pub fn change_count(&self) -> u64 {
        self.store.change_count()
    }

    /// Subscribes to the changes of [`Self::change_count`].
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.store.changes()
    }
}

/// Whether the frontend plans this kind of action repeatedly while the user types in a form.
/// Denials of such dry runs are not audited. For all other kinds, denials are audited even in a dry
/// run.
fn is_typed_in_form(kind: ActionKind) -> bool {
    matches!(kind, ActionKind::Create | ActionKind::SetAcl)
}

fn validate(request: &ExecuteRequest) -> Result<(), Refusal> {
    if !matches!(request.reason.trim().chars().count(), 0 | 3..=500) {
        return Err(RequestRefusal::InvalidReason.into());
    }

    let key = &request.idempotency_key;
    let has_valid_chars = key
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    if key.is_empty() || key.len() > 64 || !has_valid_chars {
        return Err(OperationRefusal::InvalidIdempotencyKey.into());
    }

    let ticket = request.ticket.as_deref().unwrap_or_default();
    if ticket.chars().count() > 100 || ticket.chars().any(char::is_control) {
        return Err(OperationRefusal::InvalidTicket.into());
    }

    Ok(())
}
