//! Keeps each plan as an operation until it has run, and decides when it may start: with the
//! confirmation of its owner, and with the approval of a second person if the policy asks for one.

pub(super) mod approvals;
mod changes;
mod confirmation;
pub(super) mod operation;
mod results;
pub(super) mod state;
pub(super) mod store;
pub(super) mod views;

use std::cmp::Reverse;
use std::sync::Arc;

use zooscope_protocol::action::Prompt;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::job::{ChangeContent, PlannedChanges};
use zooscope_protocol::action::operation::{self as api, ApprovalDecision, OperationBody};
use zooscope_protocol::action::refusal::{OperationRefusal, RequestRefusal};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, RefusalCode, Role};

use self::approvals::{
    check_approver_rules, check_decision, decision_detail, has_changed, request_approval,
};
use self::changes::change_content_of;
use self::confirmation::{is_final, requirements};
use self::operation::Operation;
use self::results::ResultSelection;
use self::state::{Decision, Event, Request, Verdict};
use self::store::{Admission, Owner, Reservation, Store};
use self::views::{
    is_readable, is_visible, operation_body, operation_summary, progress, tree_job, visibility_of,
    visible_operations,
};
use super::ExecuteError;
use super::caller::Caller;
use super::plan::ReviewedPlan;
use crate::access::{Justification, Permission, Permit};

const MAX_REASON_CHARS: usize = 500;

/// The operations of one cluster, as one user may see and decide them.
#[derive(Debug)]
pub struct Reviews {
    pub(super) caller: Caller,
    store: Arc<Store>,
}

impl Reviews {
    pub(super) fn new(caller: Caller, store: Arc<Store>) -> Self {
        Self { caller, store }
    }

    /// Stores a plan as an operation of the caller.
    pub(super) fn add(&self, plan: ReviewedPlan) -> Result<(), Refusal> {
        let caller = &self.caller;
        let operation = Operation::new(&caller.principal, caller.name(), plan);
        caller.unless_clusters_changed(|| self.store.add(operation))
    }

    /// Reserves an operation of the caller for one execution, see [`Store::reserve`].
    pub(super) fn reserve(&self, id: &str, request: &ExecuteRequest) -> Result<Admission, Refusal> {
        let caller = &self.caller;
        let owner = Owner {
            subject: &caller.principal.subject,
            cluster: caller.name(),
        };
        caller.unless_clusters_changed(|| self.store.reserve(owner, id, request))?
    }

    /// Marks a reserved operation as started and returns its permits, or requests the approval that
    /// it lacks.
    ///
    /// The confirmation, the reason and the limit on running jobs are checked before the authorizer
    /// is asked, so that a request that fails these checks does not use up the rate limit.
    pub(super) async fn authorize(
        &self,
        reservation: &mut Reservation,
        request: &ExecuteRequest,
    ) -> Result<Vec<Permit>, ExecuteError> {
        let caller = &self.caller;
        let plan = &reservation.plan;
        let confirmed = plan.confirmation().accepts(&request.confirm);
        if is_final(caller, plan) && !confirmed {
            let prompt = plan
                .confirmation()
                .what
                .fact()
                .copied()
                .unwrap_or(Prompt::Unknown);
            return Err(Refusal::from(OperationRefusal::WrongConfirmation { prompt }).into());
        }

        if requirements(caller, plan).reason && request.reason.trim().is_empty() {
            return Err(Refusal::from(RequestRefusal::InvalidReason).into());
        }

        // Other jobs may start in the meantime, so `start` checks this limit again.
        reservation.check_room()?;

        let request = Request::from(request);
        let justification = Justification {
            reason: &request.reason,
            ticket: request.ticket.as_deref(),
            confirmed,
            approved: reservation.approver().is_some(),
        };

        let needs = plan.needs(caller.name());
        let permit = caller
            .app
            .authorizer
            .authorize(&caller.principal, &needs, &justification);

        let action = reservation.operation.kind;
        match caller
            .record_if_denied(action.into(), plan.path(), permit)
            .await
        {
            Ok(permit) => {
                reservation.start()?;
                Ok(permit)
            }
            Err(refusal) if refusal.code == RefusalCode::NeedsApproval => {
                let body = request_approval(caller, &self.store, reservation, request).await?;
                Err(ExecuteError::AwaitsApproval(Box::new(body)))
            }
            Err(refusal) => {
                let subject = &caller.principal.subject;
                let cluster = caller.name();
                tracing::warn!(subject, cluster, %action, code = ?refusal.code, "an action was refused");
                Err(refusal.into())
            }
        }
    }

    /// Approves or rejects a request for approval, with an entry in the audit log before and after.
    ///
    /// Fails if the request is the caller's own, is already decided or is hidden from the caller.
    /// Approving also fails if the plan of the action has changed.
    pub async fn decide(
        &self,
        id: &str,
        verdict: Verdict,
        decision: &ApprovalDecision,
    ) -> Result<api::Operation, Refusal> {
        let caller = &self.caller;
        let reason = decision.reason.trim();
        if reason.chars().count() > MAX_REASON_CHARS {
            return Err(OperationRefusal::DecisionReasonTooLong.into());
        }

        let principal = &caller.principal;
        caller
            .app
            .authorize_change(principal, Permission::Approve, AuditKind::Approval)
            .await?;

        let request = self.find_request(id)?;
        check_approver_rules(caller, &request).await?;

        if verdict == Verdict::Approve && has_changed(caller, &request).await {
            return Err(OperationRefusal::ApprovalRequestOutdated.into());
        }

        // The remaining checks come after the intent is recorded, so that the audit log also shows
        // their refusals.
        let audit = &caller.app.audit;
        let detail = decision_detail(&request, verdict, reason);
        let event = audit
            .record_event_intent(principal, AuditKind::Approval, detail)
            .await?;

        let decided = check_decision(&request, principal, &decision.digest).and_then(|()| {
            let decision = Decision {
                by: principal.name.clone(),
                reason: Some(reason.to_owned()).filter(|reason| !reason.is_empty()),
            };
            self.store.apply(id, Event::Decide(verdict, decision))
        });

        let failure = decided.clone().err();
        let failure = failure.map(|refusal| AuditDetail::Refused { refusal });
        audit.record_event_outcome(event, failure).await;

        operation_summary(caller, &*decided?)
    }

    /// Withdraws the caller's own request for approval, and with it an approval that was given.
    /// This does no harm, so it needs no permission.
    ///
    /// Fails if the request is unknown, hidden or another user's, or if its execution has begun.
    pub async fn withdraw(&self, id: &str) -> Result<(), Refusal> {
        let caller = &self.caller;
        let request = self.find_request(id)?;
        if request.owner != caller.principal.subject {
            return Err(OperationRefusal::NotRequester.into());
        }

        self.store.apply(id, Event::Withdraw)?;

        // The request stays withdrawn even if the audit entry cannot be written.
        let detail = AuditDetail::ApprovalWithdrawn {
            action: request.kind,
            digest: Verbatim::new(&request.digest),
        };
        let audit = &caller.app.audit;
        audit
            .record_event(&caller.principal, AuditKind::Approval, detail)
            .await;
        Ok(())
    }

    /// Stops a job after its current batch. Stopping does no harm, so every operator may stop the
    /// jobs of others.
    ///
    /// Fails if the job is unknown, hidden or not started.
    pub async fn stop(&self, id: &str) -> Result<api::Operation, Refusal> {
        let caller = &self.caller;
        if caller.principal.role < Role::Operator {
            return Err(OperationRefusal::StopNeedsOperator.into());
        }

        let found = self.find(id).filter(|known| known.job().is_some());
        let found = found.ok_or(OperationRefusal::OperationMissing)?;
        let operation = self.store.apply(&found.id, Event::Stop)?;

        // The job stops even if the audit entry cannot be written.
        let detail = AuditDetail::JobStopped {
            job: Verbatim::new(&operation.digest),
            cluster: Verbatim::new(caller.name()),
            scope: (&operation.scope).into(),
        };
        caller
            .app
            .audit
            .record_event(&caller.principal, AuditKind::Job, detail)
            .await;

        operation_summary(caller, &operation)
    }

    /// Returns the requests for approval and the started jobs, the newest first.
    pub fn list(&self) -> Vec<api::Operation> {
        let caller = &self.caller;
        let mut visible = visible_operations(&self.store, &caller.app, &caller.principal, None);
        visible.retain(|operation| operation.cluster == caller.name());
        visible.sort_by_key(|operation| Reverse(operation.requested_at));
        visible
    }

    /// Returns an operation with its plan. For a job, it includes up to `limit` results, starting
    /// at the index `after`. Fails if the operation is unknown or hidden.
    pub async fn get(
        &self,
        id: &str,
        after: usize,
        limit: usize,
    ) -> Result<OperationBody, Refusal> {
        let caller = &self.caller;
        let operation = self.find(id).ok_or(OperationRefusal::OperationMissing)?;
        let mut body = operation_body(caller, &operation)?;

        let visibility = visibility_of(&operation, &caller.app, &caller.principal);
        let page = ResultSelection::Page { after, limit };
        body.operation.progress = progress(&operation, &visibility, page);
        body.changed = has_changed(caller, &operation).await;

        Ok(body)
    }

    /// Returns up to `limit` planned changes of a job on trees, starting at the index `after`.
    /// Fails unless the caller may read the job's plan.
    pub fn changes(&self, id: &str, after: usize, limit: usize) -> Result<PlannedChanges, Refusal> {
        let operation = self.readable(id)?;
        Ok(tree_job(&operation)?.page(after, limit))
    }

    /// Returns the data and the ACL that the change at `index` will write. Fails like
    /// [`Self::changes`].
    pub async fn change_content(&self, id: &str, index: usize) -> Result<ChangeContent, Refusal> {
        let caller = &self.caller;
        let operation = self.readable(id)?;
        let visibility = visibility_of(&operation, &caller.app, &caller.principal);
        change_content_of(caller, tree_job(&operation)?, index, &visibility).await
    }

    /// The running operations of all users in all clusters. They are not redacted.
    pub(super) fn running(&self) -> Vec<Arc<Operation>> {
        self.store.matching(|known| known.state.is_running())
    }

    /// Finds an operation, and fails unless the caller may read its plan with all of its paths.
    fn readable(&self, id: &str) -> Result<Arc<Operation>, Refusal> {
        let operation = self
            .find(id)
            .filter(|known| is_readable(&self.caller, known));
        Ok(operation.ok_or(OperationRefusal::OperationMissing)?)
    }

    /// Finds a request for approval by its ID. A digest is not enough, because one plan can be
    /// requested with several reasons.
    fn find_request(&self, id: &str) -> Result<Arc<Operation>, Refusal> {
        let request = self
            .find(id)
            .filter(|known| known.id == id && known.state.is_request());
        Ok(request.ok_or(OperationRefusal::ApprovalRequestMissing)?)
    }

    /// Finds an operation that the caller may see. `id` may also be the digest of a plan. A digest
    /// selects the job that was last started with it, or else one of the caller's own plans.
    fn find(&self, id: &str) -> Option<Arc<Operation>> {
        let caller = &self.caller;
        let mut candidates = self.store.matching(|known| {
            let may_use_digest = known.is_started_job() || known.owner == caller.principal.subject;
            known.cluster == caller.name()
                && (known.id == id || (known.digest == id && may_use_digest))
        });

        candidates.retain(|known| is_visible(caller, known));

        candidates.into_iter().max_by_key(|known| {
            let began = known.state.run().map(|run| run.began);
            (began, known.state.is_request(), known.lifetime.since)
        })
    }
}
