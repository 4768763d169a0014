//! Actions on znodes: plan, review, execute.
//!
//! A person reviews a plan before it is executed. Right before the execution, the action is planned again. If the plan has changed,
//! nothing is done. The audit log contains the intent before anything is written to ZooKeeper, and the outcome afterwards.
//!
//! Only this module reads clusters without redaction. Its public functions redact their results.

mod acl;
mod approvals;
mod bulk;
mod commit_marker;
mod executor;
mod failpoint;
mod idempotency;
mod planner;
mod transaction;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use zooscope_cluster::Mirror;
use zooscope_model::Revision;
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::action::{Confirmation, ExecutionResult, SetData};
use zooscope_protocol::api::{
    ApprovalBody, AuditDetail, AuditKind, AuditOutcome, ExecuteRequest, PlanBody,
};
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::{Action, Outcome, Plan, Refusal, RefusalCode, Role};

pub use executor::resolve_open_actions;

use crate::app::{App, MirroredCluster};
use crate::auth::permission::{self, Permission};
use crate::auth::policy::Requirements;
use crate::auth::visibility::VisibleRevision;
use crate::auth::{Justification, Permit, Principal};
use crate::lease::{Lease, LeaseStore};
use approvals::{ApprovalRequest, Approvals};
use bulk::BulkJobs;
use executor::Execution;
use idempotency::{IdempotencyKeys, KeyStatus};

/// The in-memory state of all actions.
#[derive(Debug)]
pub struct Actions {
    app: App,
    /// By cluster. They are not redacted, because hidden znodes and masked data decide who holds a lock.
    mirrors: HashMap<String, Mirror>,
    /// The actions of the plans that people are reviewing.
    pending_plans: LeaseStore<PlanKey, Action>,
    approvals: Approvals,
    idempotency_keys: IdempotencyKeys,
    bulk_jobs: BulkJobs,
}

/// Plans and executes the actions of one caller in one cluster.
#[derive(Debug, Clone)]
pub struct ActionContext {
    app: App,
    actions: Arc<Actions>,
    cluster: MirroredCluster,
    mirror: Mirror,
    principal: Principal,
}

/// The digest, the cluster, and the subject of the person who can execute the plan.
type PlanKey = (String, String, String);

/// How long a plan can be executed.
const PLAN_LIFETIME: Duration = Duration::from_secs(120);

/// Why a plan was not executed.
#[derive(Debug)]
pub enum ExecuteError {
    Refused(Refusal),
    /// Contains the new plan, which must be reviewed.
    PlanChanged(Box<Plan>),
    AwaitsApproval(Box<ApprovalBody>),
}

impl From<Refusal> for ExecuteError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Actions {
    pub fn new(app: App, mirrors: HashMap<String, Mirror>) -> Self {
        Self {
            app,
            mirrors,
            pending_plans: LeaseStore::new(PLAN_LIFETIME),
            approvals: Approvals::default(),
            idempotency_keys: IdempotencyKeys::default(),
            bulk_jobs: BulkJobs::default(),
        }
    }

    /// `None` if there is no such cluster.
    pub fn context(self: &Arc<Self>, cluster: &str, principal: Principal) -> Option<ActionContext> {
        Some(ActionContext {
            app: self.app.clone(),
            actions: self.clone(),
            cluster: self.app.cluster(cluster)?.clone(),
            mirror: self.mirrors.get(cluster)?.clone(),
            principal,
        })
    }

    /// Discards all plans and approvals that were not used yet, because they were made under an older policy.
    pub fn invalidate(&self) {
        self.pending_plans.clear();
        self.bulk_jobs.invalidate();
        self.approvals.requests.clear();
    }

    /// Increases when a request for approval is made, decided or used.
    pub fn approval_change_count(&self) -> u64 {
        self.approvals.requests.change_count()
    }
}

impl ActionContext {
    /// Plans an action, and returns the requirements of the policy.
    pub async fn plan(&self, action: &Action) -> Result<PlanBody, Refusal> {
        let mut planned = self.plan_unredacted(action).await;
        match &mut planned {
            Ok(body) => self.redact_plan(&mut body.plan),
            Err(refusal) => self.visible_revision().redact_refusal(refusal),
        }
        planned
    }

    /// Executes a reviewed plan. Requests with the same idempotency key have the same result.
    pub async fn execute(
        &self,
        digest: &str,
        request: &ExecuteRequest,
    ) -> Result<ExecutionResult, ExecuteError> {
        validate(request)?;
        // The keys of different people are independent, so that nobody learns the result of another person.
        let key = format!("{}/{}", self.principal.subject, request.idempotency_key);
        let keys = &self.actions.idempotency_keys;
        let attempt = match keys.begin(&key, &format!("{}/{digest}", self.name()))? {
            KeyStatus::New(attempt) => attempt,
            KeyStatus::Finished(result) => return Ok(self.with_final_outcome(*result).await),
        };

        let (action, lease) = self.reviewed_action(digest)?;
        let mut result = self
            .execute_unredacted(&action, digest, request, &key)
            .await;
        match &mut result {
            Ok(ExecutionResult {
                refusal: Some(refusal),
                ..
            })
            | Err(ExecuteError::Refused(refusal)) => {
                self.visible_revision().redact_refusal(refusal);
            }
            Err(ExecuteError::PlanChanged(plan)) => self.redact_plan(plan),
            Err(ExecuteError::AwaitsApproval(approval)) => self.redact_plan(&mut approval.plan),
            Ok(_) => {}
        }

        let result = result?;
        // A refused plan can be executed again, because nothing was changed.
        if let Some(lease) = lease.filter(|_| result.outcome != Outcome::Refused) {
            lease.consume();
        }
        attempt.finish(result.clone());
        Ok(result)
    }

    async fn plan_unredacted(&self, action: &Action) -> Result<PlanBody, Refusal> {
        // First, so that a refusal doesn't reveal anything about paths that the person cannot see.
        self.record_if_denied(action, self.check_action(action))
            .await?;
        self.refresh_watchers(action).await;

        let revision = self.live_revision(action).await?;
        let action = self.resolve_defaults(&revision, action)?;

        // Again, because the configuration may have added a path.
        self.record_if_denied(&action, self.check_action(&action))
            .await?;
        let plan = self.make_plan(&revision, &action).await?;
        self.add_pending(plan).await
    }

    /// Repeats the plan on the newest revision, and executes it if it is still the same.
    async fn execute_unredacted(
        &self,
        action: &Action,
        digest: &str,
        request: &ExecuteRequest,
        key: &str,
    ) -> Result<ExecutionResult, ExecuteError> {
        self.record_if_denied(action, self.check_action(action))
            .await?;
        let revision = self.live_revision(action).await?;
        let plan = self.make_plan(&revision, action).await?;
        if plan.digest != digest {
            let changed = self.add_pending(plan).await?;
            return Err(ExecuteError::PlanChanged(Box::new(changed.plan)));
        }

        if plan.always_needs_confirmation() {
            check_confirmation(&plan.confirm, request)?;
        }

        let (permit, approved_by) = self.authorize(&plan, request).await?;
        let audit_id = commit_marker::operation_id(self.name(), &plan.digest, key);
        let mut execution = Execution::new(self, plan, permit, request, &audit_id).await?;
        execution.entry.detail = approved_by.map(|user| {
            AuditDetail::ApprovedBy {
                user: Verbatim::new(user),
            }
            .into()
        });
        Ok(execution.run(self).await?)
    }

    /// Lets the caller execute a plan, unless the policy forbids it.
    async fn add_pending(&self, plan: Plan) -> Result<PlanBody, Refusal> {
        let requirements = self
            .record_if_denied(&plan.action, self.check_plan(&plan))
            .await?;
        let key = (
            plan.digest.clone(),
            self.name().to_owned(),
            self.principal.subject.clone(),
        );
        self.actions
            .pending_plans
            .lock()
            .insert(key, plan.action.clone());

        Ok(PlanBody {
            plan,
            requirements: requirements.into(),
        })
    }

    /// The action of a reviewed plan. The lease prevents concurrent executions.
    fn reviewed_action(
        &self,
        digest: &str,
    ) -> Result<(Action, Option<Lease<'_, PlanKey, Action>>), Refusal> {
        let actions = &self.actions;
        let principal = &self.principal;
        let key = (
            digest.to_owned(),
            self.name().to_owned(),
            principal.subject.clone(),
        );
        if let Some(lease) = actions.pending_plans.lease(key) {
            return Ok((lease.value.clone(), Some(lease)));
        }

        // A request for approval lives longer than the plan.
        let action = actions.approvals.requested_action(principal, self.name(), digest).ok_or_else(|| {
            let detail =
                "this plan does not exist, was already executed, or is older than two minutes; plan again";
            Refusal::new(RefusalCode::UnknownPlan, detail)
        })?;
        Ok((action, None))
    }

    /// Returns the permit for a plan, and who approved it if that was required. Requests the approval if it is missing.
    async fn authorize(
        &self,
        plan: &Plan,
        request: &ExecuteRequest,
    ) -> Result<(Permit, Option<String>), ExecuteError> {
        let app = &self.app;
        let principal = &self.principal;
        let cluster = self.name();
        app.authorizer.check_safeguards(principal, plan, cluster)?;

        let reason = request.reason.trim();
        let ticket = request.ticket.as_deref().map(str::trim);
        let approval = ApprovalRequest {
            cluster,
            plan,
            reason,
            ticket,
        };
        let lease = self.actions.approvals.lease_approval(principal, approval)?;
        let justification = Justification {
            reason,
            ticket,
            confirmed: plan.confirm.accepts(&request.confirm),
            approved: lease.is_some(),
        };

        let permissions = Permission::for_action(&plan.action);
        let paths = permission::affected_paths(plan);
        let permit =
            app.authorizer
                .authorize(principal, &permissions, &paths, cluster, &justification);
        match self.record_if_denied(&plan.action, permit).await {
            Ok(permit) => Ok((permit, lease.and_then(|lease| lease.consume().decided_by))),
            Err(refusal) if refusal.code == RefusalCode::NeedsApproval => {
                let (body, is_new) = self.actions.approvals.request(principal, approval)?;
                if is_new {
                    let detail = AuditDetail::ApprovalRequested {
                        action: plan.action.kind(),
                        digest: Verbatim::new(&plan.digest),
                        reason: Verbatim::new(reason),
                    };
                    let event = app
                        .audit
                        .record_event_intent(principal, AuditKind::Approval, detail)
                        .await?;
                    app.audit.record_event_outcome(event, None).await;
                }

                Err(ExecuteError::AwaitsApproval(Box::new(body)))
            }
            Err(refusal) => {
                let subject = &principal.subject;
                let action = plan.action.kind();
                tracing::warn!(subject, cluster, %action, code = ?refusal.code, "an action was refused");
                Err(refusal.into())
            }
        }
    }

    /// Refuses people whose role has changed since they signed in.
    fn check_role(&self) -> Result<(), Refusal> {
        let Principal { name, role, .. } = &self.principal;
        if self.app.authenticator.has_current_role(&self.principal) {
            return Ok(());
        }
        Err(Refusal::new(
            RefusalCode::Forbidden,
            format!("{name} no longer has the role {role}"),
        ))
    }

    /// Checks the permission for the paths that an action names.
    fn check_action(&self, action: &Action) -> Result<(), Refusal> {
        let permissions = Permission::for_action(action);
        let paths = permission::named_paths(action);
        let authorizer = &self.app.authorizer;
        if paths.is_empty() {
            return authorizer.check_anywhere(&self.principal, &permissions, self.name());
        }

        authorizer.check(&self.principal, &permissions, &paths, self.name())?;
        let visibility = authorizer.visibility(&self.principal, self.name());
        match action {
            // A refusal of identical data would let the caller guess the data.
            Action::SetData(SetData { target, .. }) if !visibility.can_see_data(&target.path) => {
                let detail = "you cannot see the data of this znode, so you cannot replace it";
                Err(Refusal::new(RefusalCode::Forbidden, detail))
            }
            _ => Ok(()),
        }
    }

    /// Checks the permission for all affected paths, and returns the requirements of the policy.
    fn check_plan(&self, plan: &Plan) -> Result<Requirements, Refusal> {
        let permissions = Permission::for_action(&plan.action);
        let paths = permission::affected_paths(plan);
        let authorizer = &self.app.authorizer;
        let requirements = authorizer.check(&self.principal, &permissions, &paths, self.name())?;
        authorizer.check_safeguards(&self.principal, plan, self.name())?;
        Ok(requirements)
    }

    async fn record_if_denied<T>(
        &self,
        action: &Action,
        result: Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let kind = action.kind().into();
        let path = action.path();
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
                let mut refusal = match last.detail.as_ref().and_then(Statement::fact) {
                    Some(AuditDetail::Refused { refusal }) => refusal.clone(),
                    _ => ExecutionRefusal::NotCommitted.into(),
                };
                self.visible_revision().redact_refusal(&mut refusal);

                ExecutionResult {
                    outcome: Outcome::Refused,
                    refusal: Some(refusal),
                    ..result
                }
            }
            _ => result,
        }
    }

    fn redact_plan(&self, plan: &mut Plan) {
        self.visible_revision().redact_plan(plan);
        // As in the ACL of a znode, the hashes are for administrators.
        if self.principal.role < Role::Admin {
            plan.remove_password_hashes();
        }
    }

    fn name(&self) -> &str {
        &self.cluster.config.name
    }

    fn visible_revision(&self) -> Arc<VisibleRevision> {
        self.app.visible(&self.cluster, &self.principal).revision()
    }
}

fn check_live(revision: &Revision) -> Result<(), Refusal> {
    if revision.info.is_keeper() {
        let detail = "this cluster is ClickHouse Keeper, on which the console is read-only; use clickhouse-keeper-client";
        return Err(Refusal::new(RefusalCode::ReadOnly, detail));
    }
    if !revision.info.status.allows_actions() {
        let detail =
            "the console is not up to date with the cluster; wait until its status is live again";
        return Err(Refusal::new(RefusalCode::NotLive, detail));
    }

    Ok(())
}

fn check_confirmation(
    confirmation: &Confirmation,
    request: &ExecuteRequest,
) -> Result<(), Refusal> {
    if !confirmation.accepts(&request.confirm) {
        let detail = format!(
            "`confirm` does not match {}; nothing was done",
            confirmation.what
        );
        return Err(Refusal::new(RefusalCode::NotConfirmed, detail));
    }
    Ok(())
}

fn validate(request: &ExecuteRequest) -> Result<(), Refusal> {
    let reason = request.reason.trim().chars().count();
    if !(3..=500).contains(&reason) {
        return Err(Refusal::new(
            RefusalCode::NoReason,
            "`reason` must have 3 to 500 characters",
        ));
    }

    let key = &request.idempotency_key;
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    if key.is_empty() || key.len() > 64 || !key.chars().all(is_valid) {
        let detail = "`idempotency_key` must have 1 to 64 letters, digits, '-' and '_'";
        return Err(Refusal::new(RefusalCode::BadRequest, detail));
    }

    let ticket = request.ticket.as_deref().unwrap_or_default();
    if ticket.chars().count() > 100 || ticket.chars().any(char::is_control) {
        let detail = "`ticket` must be one line of at most 100 characters";
        return Err(Refusal::new(RefusalCode::BadRequest, detail));
    }
    Ok(())
}
