//! Operations on znodes: plan, review, approve, execute.
//!
//! A person reviews a plan before it is executed. Right before the execution, the action is planned again. If the plan has changed,
//! a single action is refused, and a job skips the item. The audit log contains the intent before anything is written to
//! ZooKeeper, and the outcome afterwards.
//!
//! Only this module reads clusters without redaction. Its public functions redact their results.

mod digest_key;
mod plan;
mod review;
mod run;

pub use digest_key::load_digest_key;
pub use review::state::Verdict;
pub use run::acl::digest_id;
pub use run::executor::resolve_open_actions;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use zooscope_cluster::{Mirror, Reread};
use zooscope_model::Revision;
use zooscope_protocol::action::refusal::{
    ClusterRefusal, ExecutionRefusal, OperationRefusal, ReadRefusal, RequestRefusal,
};
use zooscope_protocol::action::{ExecutionResult, Prompt, SetData};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::audit::{AuditDetail, AuditKind, AuditOutcome};
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::job::{JobAction, JobRequest};
use zooscope_protocol::operation::{ExecutionBody, OperationBody, OperationPlanBody, PlanRequest};
use zooscope_protocol::redact::Redact as _;
use zooscope_protocol::{Action, Outcome, Plan, Refusal, RefusalCode, Role, ZnodePath};

use self::plan::tree::subtree::{needs_job, plan_subtree};
use self::plan::tree::transfer::plan_transfer;
use self::plan::tree::undo::{PlannedUndo, plan_undo};
use self::review::operation::{Operation, ReviewedPlan};
use self::review::state::{Report, Request, State};
use self::review::store::{Admission, Attempt, Caller, Store};
use self::run::commit_marker;
use self::run::executor::Execution;
use crate::access::policy::Requirements;
use crate::access::{Justification, Permit, Principal, Visibility, permission};
use crate::app::{App, MirroredCluster};

/// The operations of all users in all clusters.
#[derive(Debug)]
pub struct Actions {
    app: App,
    clusters: RwLock<Clusters>,
    store: Arc<Store>,
    /// Held from the check that a job overlaps no running one until it runs itself.
    job_start: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Clusters {
    /// The mirrors are not redacted, because hidden znodes and masked data decide who holds a lock.
    by_name: HashMap<String, (MirroredCluster, Mirror)>,
    /// How often clusters were withdrawn.
    generation: u64,
}

/// Plans and executes the actions of one caller in one cluster.
#[derive(Debug, Clone)]
pub struct ActionContext {
    app: App,
    actions: Arc<Actions>,
    cluster: MirroredCluster,
    mirror: Mirror,
    /// That of [`Clusters`] when the request began.
    generation: u64,
    principal: Principal,
}

/// Why a plan was not executed.
#[derive(Debug)]
pub enum ExecuteError {
    Refused(Refusal),
    /// Contains the new plan, which must be reviewed.
    PlanChanged(Box<Plan>),
    AwaitsApproval(Box<OperationBody>),
}

impl From<Refusal> for ExecuteError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Actions {
    pub fn new(app: App) -> Self {
        Self {
            app,
            clusters: RwLock::default(),
            store: Arc::default(),
            job_start: tokio::sync::Mutex::default(),
        }
    }

    /// `None` if there is no such cluster.
    pub fn context(self: &Arc<Self>, cluster: &str, principal: Principal) -> Option<ActionContext> {
        let clusters = self.clusters.read();
        let (cluster, mirror) = clusters.by_name.get(cluster)?.clone();

        Some(ActionContext {
            app: self.app.clone(),
            actions: self.clone(),
            cluster,
            mirror,
            generation: clusters.generation,
            principal,
        })
    }

    pub fn add_cluster(&self, cluster: MirroredCluster, mirror: Mirror) {
        let name = cluster.config.name.clone();
        self.clusters
            .write()
            .by_name
            .insert(name, (cluster, mirror));
    }

    /// Refuses actions in these clusters until they are added again, and discards their plans and requests. Fails, and changes nothing,
    /// while an operation runs in one of them.
    pub fn withdraw_clusters(&self, names: &[&str]) -> Result<(), Refusal> {
        let mut clusters = self.clusters.write();
        self.store.discard_in(names)?;

        for name in names {
            clusters.by_name.remove(*name);
            clusters.generation += 1;
        }
        Ok(())
    }

    /// Discards all operations that have not started, because they were planned and approved under an older policy.
    pub fn invalidate(&self) {
        self.store.discard_all();
    }
}

impl ActionContext {
    /// Plans an operation for the caller, and returns the requirements of the policy.
    ///
    /// Fails if the cluster is not live, if the caller lacks a permission, or if the action is not possible.
    pub async fn plan(&self, request: PlanRequest) -> Result<OperationPlanBody, Refusal> {
        // An undo must not take a finished action for one that was not done.
        self.app.audit.write_pending_outcomes().await?;

        let planned = match request {
            PlanRequest::Action(action) => self.plan_action(&action).await,
            PlanRequest::Job(request) => self.plan_job_request(request).await,
        };

        let plan = planned.map_err(|refusal| self.redacted(refusal))?;
        let body = self.redacted_plan(&plan);
        self.add_planned(plan)?;

        Ok(body)
    }

    /// Executes a reviewed action, or starts a reviewed job. Requests with the same idempotency key have the same result.
    ///
    /// After an error, nothing was changed in ZooKeeper by this request.
    pub async fn execute(
        &self,
        id: &str,
        request: &ExecuteRequest,
    ) -> Result<ExecutionBody, ExecuteError> {
        validate(request)?;

        let caller = Caller {
            subject: &self.principal.subject,
            cluster: self.name(),
        };
        let admission = self.unless_clusters_changed(|store| store.begin(caller, id, request))?;
        let attempt = match admission? {
            Admission::New(attempt) => attempt,
            Admission::Repeated(operation) => return Ok(self.earlier_answer(&operation).await?),
        };

        let executed = match attempt.plan.clone() {
            ReviewedPlan::Action(plan, _) => {
                let result = self.execute_action(attempt, &plan, request).await;
                result.map(|result| self.result_body(result))
            }
            ReviewedPlan::Job(job) => {
                let started = self.start_job(attempt, job, request).await;
                started.map(|job| ExecutionBody::Job(Box::new(job)))
            }
        };

        executed.map_err(|error| match error {
            ExecuteError::Refused(refusal) => self.redacted(refusal).into(),
            redacted => redacted,
        })
    }

    async fn plan_action(&self, action: &Action) -> Result<ReviewedPlan, Refusal> {
        // First, so that a refusal doesn't reveal anything about paths that the person cannot see.
        self.require_permission(action).await?;

        self.catch_up(znodes_to_reread(action)).await?;
        self.refresh_watchers(action).await;

        let revision = self.live_revision(action).await?;
        let action = self.resolve_defaults(&revision, action)?;

        // Again, because the configuration may have added a path.
        self.require_permission(&action).await?;

        let job = match &action {
            Action::Import(transfer) | Action::Copy(transfer) | Action::Move(transfer) => {
                plan_transfer(self, &action, transfer).await
            }
            Action::DeleteTree(target) if needs_job(self, &revision, &target.path) => {
                plan_subtree(self, &revision, target, JobAction::Delete {}).await
            }
            Action::Restore(restore) => match plan_undo(self, restore).await {
                Ok(PlannedUndo::Transaction(plan, _)) => {
                    return self.with_requirements(*plan).await;
                }
                Ok(PlannedUndo::Job(job)) => Ok(*job),
                Err(refusal) => Err(refusal),
            },
            _ => {
                let (plan, _) = self.make_plan(&revision, &action).await?;
                return self.with_requirements(plan).await;
            }
        };

        let kind = action.kind().into();
        let job = self.record_if_denied(kind, action.path(), job).await?;
        Ok(ReviewedPlan::Job(Arc::new(job)))
    }

    async fn plan_job_request(&self, request: JobRequest) -> Result<ReviewedPlan, Refusal> {
        let kind = request.action.kind().into();
        let planned = self.plan_job(request).await;

        let job = self.record_if_denied(kind, None, planned).await?;
        Ok(ReviewedPlan::Job(Arc::new(job)))
    }

    /// Fails if the policy forbids the plan.
    async fn with_requirements(&self, plan: Plan) -> Result<ReviewedPlan, Refusal> {
        let action = &plan.work.action;
        let checked = self.check_plan(&plan);
        let requirements = self
            .record_if_denied(action.kind().into(), action.path(), checked)
            .await?;

        Ok(ReviewedPlan::Action(Arc::new(plan), requirements.into()))
    }

    fn add_planned(&self, plan: ReviewedPlan) -> Result<(), Refusal> {
        let operation = Operation::new(&self.principal, self.name(), plan);
        self.unless_clusters_changed(|store| store.add(operation))
    }

    /// A name may stand for another ensemble than at the start of the request, and a plan must never run on that.
    fn unless_clusters_changed<T>(
        &self,
        access: impl FnOnce(&Arc<Store>) -> T,
    ) -> Result<T, Refusal> {
        let clusters = self.actions.clusters.read();
        if clusters.generation != self.generation {
            return Err(ClusterRefusal::ClustersChanged.into());
        }
        Ok(access(&self.actions.store))
    }

    /// Repeats the plan on the newest revision, and executes it if it is still the same.
    async fn execute_action(
        &self,
        mut attempt: Attempt,
        reviewed: &Plan,
        request: &ExecuteRequest,
    ) -> Result<ExecutionResult, ExecuteError> {
        let action = &reviewed.work.action;
        self.require_permission(action).await?;

        let revision = self.live_revision(action).await?;
        let (mut plan, payloads) = self.make_plan(&revision, action).await?;
        let current = self.with_requirements(plan.clone()).await?;

        if plan.digest != reviewed.digest {
            self.add_planned(current)?;
            self.redact_plan(&mut plan);
            return Err(ExecuteError::PlanChanged(Box::new(plan)));
        }

        attempt.plan = current;
        let permit = self.authorize(&mut attempt, request).await?.pop();
        let permit = permit.ok_or(Refusal::from(ExecutionRefusal::PermitForOtherPaths))?;

        // The keys of different people are independent.
        let key = format!("{}/{}", self.principal.subject, request.idempotency_key);
        let audit_id = commit_marker::operation_id(self.name(), &plan.digest, &key);
        let mut execution = Execution::new(self, plan, permit, request, &audit_id);
        execution.payloads = payloads;
        execution.entry.detail = approval_detail(&attempt);

        let result = execution.run(self).await?;
        attempt.finish(Report::Action(result.clone()));
        Ok(result)
    }

    /// Starts the operation and returns its permits, or requests the approval that it lacks.
    async fn authorize(
        &self,
        attempt: &mut Attempt,
        request: &ExecuteRequest,
    ) -> Result<Vec<Permit>, ExecuteError> {
        let plan = &attempt.plan;
        let confirmed = plan.confirmation().accepts(&request.confirm);
        if self.is_final(plan) && !confirmed {
            let prompt = plan
                .confirmation()
                .what
                .fact()
                .copied()
                .unwrap_or(Prompt::Unknown);
            return Err(Refusal::from(OperationRefusal::WrongConfirmation { prompt }).into());
        }

        if self.requirements(plan).reason && request.reason.trim().is_empty() {
            return Err(Refusal::from(RequestRefusal::InvalidReason).into());
        }

        // Check before authorizing, so that a refusal does not use up the rate limit. `start` checks again.
        attempt.check_room()?;

        let request = Request::from(request);
        let justification = Justification {
            reason: &request.reason,
            ticket: request.ticket.as_deref(),
            confirmed,
            approved: attempt.approver().is_some(),
        };

        let needs = plan.needs(self.name());
        let permit = self
            .app
            .authorizer
            .authorize(&self.principal, &needs, &justification);

        let action = attempt.operation.kind;
        match self
            .record_if_denied(action.into(), plan.path(), permit)
            .await
        {
            Ok(permit) => {
                attempt.start()?;
                Ok(permit)
            }
            Err(refusal) if refusal.code == RefusalCode::NeedsApproval => {
                let body = self.request_approval(attempt, request).await?;
                Err(ExecuteError::AwaitsApproval(Box::new(body)))
            }
            Err(refusal) => {
                let subject = &self.principal.subject;
                let cluster = self.name();
                tracing::warn!(subject, cluster, %action, code = ?refusal.code, "an action was refused");
                Err(refusal.into())
            }
        }
    }

    /// The answer to a request whose idempotency key has already finished this action, or started this job.
    async fn earlier_answer(&self, operation: &Operation) -> Result<ExecutionBody, Refusal> {
        Ok(match &operation.state {
            State::Finished(_, Report::Action(result)) => {
                self.result_body(self.with_final_outcome(result.clone()).await)
            }
            _ => ExecutionBody::Job(Box::new(self.summary(operation)?)),
        })
    }

    /// Refuses people whose role has changed since they signed in.
    fn check_role(&self) -> Result<(), Refusal> {
        if self.app.authenticator.has_current_role(&self.principal) {
            return Ok(());
        }

        let user = Verbatim::new(&self.principal.name);
        let role = self.principal.role;
        Err(OperationRefusal::RoleLost { user, role }.into())
    }

    /// Like [`Self::check_action`], and records a denial.
    async fn require_permission(&self, action: &Action) -> Result<(), Refusal> {
        let checked = self.check_action(action);
        self.record_if_denied(action.kind().into(), action.path(), checked)
            .await
    }

    /// Checks the permission for the paths that an action names.
    fn check_action(&self, action: &Action) -> Result<(), Refusal> {
        let permissions = action.permissions();
        let paths = permission::named_paths(action);
        let authorizer = &self.app.authorizer;
        if paths.is_empty() {
            return authorizer.check_anywhere(&self.principal, &permissions, self.name());
        }

        authorizer.check(&self.principal, &permissions, &paths, self.name())?;

        match action {
            // A refusal of identical data would let the caller guess the data.
            Action::SetData(SetData { target, .. })
                if !self.visibility().can_see_data(&target.path) =>
            {
                Err(OperationRefusal::ReplacesMaskedData.into())
            }
            _ => Ok(()),
        }
    }

    /// Checks the permission for all affected paths, and returns the requirements of the policy.
    fn check_plan(&self, plan: &Plan) -> Result<Requirements, Refusal> {
        let permissions = plan.work.action.permissions();
        let paths = permission::affected_paths(plan);
        let authorizer = &self.app.authorizer;
        let requirements = authorizer.check(&self.principal, &permissions, &paths, self.name())?;
        authorizer.check_safeguards(&self.principal, plan, self.name())?;
        Ok(requirements)
    }

    async fn record_if_denied<T>(
        &self,
        kind: AuditKind,
        path: Option<&ZnodePath>,
        result: Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        self.app
            .audit
            .record_if_denied(&self.principal, kind, Some(self.name()), path, result)
            .await
    }

    /// Replaces an unknown outcome by the one that was determined later.
    async fn with_final_outcome(&self, result: ExecutionResult) -> ExecutionResult {
        if result.outcome != Outcome::Unknown {
            return result;
        }

        let action = self.app.audit.action(&result.audit_id).await.ok().flatten();
        let last = action.and_then(|action| {
            action
                .lines
                .into_iter()
                .rfind(|entry| entry.outcome.is_some())
        });

        let Some(last) = last else { return result };

        match last.outcome {
            Some(AuditOutcome::Done) => ExecutionResult {
                outcome: Outcome::Done,
                ..result
            },
            Some(AuditOutcome::Refused) => {
                let refusal = match last.detail.as_ref().and_then(Statement::fact) {
                    Some(AuditDetail::Refused { refusal }) => refusal.clone(),
                    _ => ExecutionRefusal::NotCommitted.into(),
                };

                ExecutionResult {
                    outcome: Outcome::Refused,
                    refusal: Some(refusal),
                    ..result
                }
            }
            _ => result,
        }
    }

    fn result_body(&self, mut result: ExecutionResult) -> ExecutionBody {
        result.refusal.redact(&self.visibility());
        ExecutionBody::Action(result)
    }

    fn redacted(&self, mut refusal: Refusal) -> Refusal {
        refusal.redact(&self.visibility());
        refusal
    }

    fn redacted_plan(&self, plan: &ReviewedPlan) -> OperationPlanBody {
        let requirements = self.requirements(plan);

        match plan {
            ReviewedPlan::Action(plan, _) => {
                let mut plan = Plan::clone(plan);
                self.redact_plan(&mut plan);

                OperationPlanBody {
                    plan: plan.into(),
                    requirements,
                }
            }
            ReviewedPlan::Job(job) => OperationPlanBody {
                plan: job
                    .redacted_plan(&job.visibility(&self.app, &self.principal))
                    .into(),
                requirements,
            },
        }
    }

    fn redact_plan(&self, plan: &mut Plan) {
        plan.redact(&self.visibility());

        // As in the ACL of a znode, the hashes are for administrators.
        if self.principal.role < Role::Admin {
            plan.work.remove_password_hashes();
        }
    }

    /// The same caller in another cluster.
    fn in_cluster(&self, cluster: &str) -> Result<Self, Refusal> {
        let context = self.actions.context(cluster, self.principal.clone());
        context.ok_or_else(|| {
            let cluster = Verbatim::new(cluster);
            ReadRefusal::NoSuchCluster { cluster }.into()
        })
    }

    /// Saved data of such a znode leaves the audit log only as the download of an administrator, which is audited.
    fn is_masked_in_audit(&self, path: &ZnodePath) -> bool {
        let masks = &self.app.config.audit.masks;
        masks.iter().any(|mask| mask.covers(path))
    }

    fn name(&self) -> &str {
        &self.cluster.config.name
    }

    fn visibility(&self) -> Visibility {
        self.app.authorizer.visibility(&self.principal, self.name())
    }
}

/// Names the approver in the audit entries of an execution.
fn approval_detail(attempt: &Attempt) -> Option<Statement<AuditDetail>> {
    let user = Verbatim::new(attempt.approver()?);
    Some(AuditDetail::ApprovedBy { user }.into())
}

fn znodes_to_reread(action: &Action) -> Reread<'_> {
    match action {
        Action::DeleteTree(target) => Reread::subtree(&target.path),
        // Their comparison reads both sides.
        Action::Import(_) | Action::Copy(_) | Action::Move(_) => Reread::Nothing,
        action => action.path().map_or(Reread::Nothing, Reread::Znode),
    }
}

fn check_live(revision: &Revision) -> Result<(), Refusal> {
    if revision.info.is_keeper() {
        return Err(OperationRefusal::KeeperIsReadOnly.into());
    }
    if !revision.info.status.allows_actions() {
        return Err(ReadRefusal::MirrorOutdated.into());
    }

    Ok(())
}

fn validate(request: &ExecuteRequest) -> Result<(), Refusal> {
    if !matches!(request.reason.trim().chars().count(), 0 | 3..=500) {
        return Err(RequestRefusal::InvalidReason.into());
    }

    let key = &request.idempotency_key;
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    if key.is_empty() || key.len() > 64 || !key.chars().all(is_valid) {
        return Err(OperationRefusal::InvalidIdempotencyKey.into());
    }

    let ticket = request.ticket.as_deref().unwrap_or_default();
    if ticket.chars().count() > 100 || ticket.chars().any(char::is_control) {
        return Err(OperationRefusal::InvalidTicket.into());
    }

    Ok(())
}
