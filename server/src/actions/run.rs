//! Executes reviewed plans. A single action runs as one [`Execution`]. A job is split into batches,
//! and runs one `Execution` for each batch. No other module changes znodes.

mod acl;
mod commit_marker;
mod executor;
mod items;
mod job;
mod job_record;
mod job_session;
pub(super) mod open_action;
mod outcome;
mod pacing;
mod removal_marker;
mod snapshots;
mod transaction;
mod tree;

use std::sync::Arc;

use tokio::sync::Mutex;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::action::audit::{AuditDetail, AuditOutcome};
use zooscope_protocol::action::job::StopReason;
use zooscope_protocol::action::operation::{self as api, ExecutionBody};
use zooscope_protocol::action::refusal::{ExecutionRefusal, OperationRefusal};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::{Action, Outcome, Plan, Refusal, ZnodePath};

use self::executor::Execution;
use self::items::run_items;
use self::job::RunningJob;
use self::job_record::{record_end, record_start};
use self::tree::run_tree;
use super::ExecuteError;
use super::caller::Caller;
use super::plan::job::{JobWork, PlannedJob};
use super::plan::permissions::require_permission;
use super::plan::quotas::skipped_claim_warnings;
use super::plan::region::overlap;
use super::plan::revision::{check_live, live_revision};
use super::plan::{make_plan, with_requirements};
use super::review::Reviews;
use super::review::approvals::approval_detail;
use super::review::operation::Operation;
use super::review::state::{Report, State};
use super::review::store::Reservation;
use super::review::views::{operation_summary, redact_plan, result_body};
use crate::clock;

/// Executes the reviewed plans of one user in one cluster.
#[derive(Debug)]
pub struct Runner {
    pub(super) reviews: Reviews,
    /// A lock that all runners share. It is held from the check that a new job overlaps no running
    /// job until the new job counts as running.
    job_start: Arc<Mutex<()>>,
}

impl Runner {
    pub(super) fn new(reviews: Reviews, job_start: Arc<Mutex<()>>) -> Self {
        Self { reviews, job_start }
    }

    /// Plans a reviewed action again on the newest revision, and executes it if the plan is still
    /// the same.
    ///
    /// The comparison comes before the authorization, because authorizing uses up the plan and its
    /// approval.
    pub(super) async fn execute_action(
        &self,
        mut reservation: Reservation,
        reviewed: &Plan,
        request: &ExecuteRequest,
    ) -> Result<ExecutionResult, ExecuteError> {
        let caller = &self.reviews.caller;
        let action = &reviewed.work.action;
        require_permission(caller, action).await?;

        let revision = live_revision(caller, action).await?;
        let (mut plan, payloads) = make_plan(caller, &revision, action).await?;
        let current = with_requirements(caller, plan.clone()).await?;

        // A changed plan is stored as a new operation, so that the user can review and execute it
        // instead.
        if plan.digest != reviewed.digest {
            self.reviews.add(current)?;
            redact_plan(caller, &mut plan);
            return Err(ExecuteError::PlanChanged(Box::new(plan)));
        }

        plan.warnings
            .extend(skipped_claim_warnings(&reviewed.warnings));
        reservation.plan = current;
        let permit = self
            .reviews
            .authorize(&mut reservation, request)
            .await?
            .pop();
        let permit = permit.ok_or(Refusal::from(ExecutionRefusal::PermitForOtherPaths))?;

        // The audit ID also names the commit marker, a znode that the transaction creates. The ID
        // is derived from the idempotency key, so a repeated request runs into the existing marker
        // and cannot commit twice. The user's subject is included because two users may choose the
        // same key.
        let key = format!("{}/{}", caller.principal.subject, request.idempotency_key);
        let audit_id = commit_marker::execution_id(caller.name(), &plan.digest, &key);
        let mut execution = Execution::new(caller, plan, permit, request, &audit_id);
        execution.payloads = payloads;
        execution.entry.detail = approval_detail(&reservation);

        let result = execution.run(caller).await?;
        reservation.finish(Report::Action(result.clone()));
        Ok(result)
    }

    /// Authorizes a reviewed job and starts it in a background task. Returns without waiting for
    /// the job.
    pub(super) async fn start_job(
        &self,
        mut reservation: Reservation,
        planned: Arc<PlannedJob>,
        request: &ExecuteRequest,
    ) -> Result<api::Operation, ExecuteError> {
        let caller = &self.reviews.caller;
        let revision = caller.mirror.outwait_lapse().await;
        check_live(&revision)?;

        // Authorizing marks the job as running. The lock is held until then, so that two
        // overlapping jobs cannot both pass the check.
        let starting = self.job_start.lock().await;
        self.check_regions(&planned).await?;

        let policy_version = caller.app.authorizer.change_count();
        let permits = self.reviews.authorize(&mut reservation, request).await?;
        drop(starting);

        let started = reservation.operation.clone();

        let job = RunningJob::new(
            caller.clone(),
            planned,
            reservation,
            request.clone(),
            permits,
            policy_version,
        );
        caller.app.tasks.spawn(run_job(job, request.clone()));

        Ok(operation_summary(caller, &started)?)
    }

    /// Fails if the job overlaps a running job in a subtree that at least one of them writes to.
    /// Hold `job_start` while calling this.
    async fn check_regions(&self, job: &PlannedJob) -> Result<(), Refusal> {
        let caller = &self.reviews.caller;

        for running in self.reviews.running() {
            for other in running.job().map_or(&[][..], |other| &other.regions) {
                for own in &job.regions {
                    if (own.is_written || other.is_written) && overlap(caller, own, other).await? {
                        return Err(overlap_refusal(caller, &running, &own.top).into());
                    }
                }
            }
        }

        Ok(())
    }
}

/// Names the running job, unless it is hidden from the caller.
fn overlap_refusal(caller: &Caller, running: &Operation, path: &ZnodePath) -> OperationRefusal {
    match operation_summary(caller, running) {
        Ok(running) => OperationRefusal::OverlapsJob {
            job: Verbatim::new(running.id),
            user: Verbatim::new(running.requested_by),
            action: running.kind,
            path: path.into(),
        },
        Err(_) => OperationRefusal::JobsOverlap { path: path.into() },
    }
}

async fn run_job(job: RunningJob, request: ExecuteRequest) {
    let stop_reason = match record_start(&job, &request).await {
        Ok(entry) => {
            let result = match &job.planned.work {
                JobWork::Items(items, saving) => run_items(&job, items, *saving).await,
                JobWork::Tree(tree) => run_tree(&job, tree).await,
            };
            record_end(&job, &entry, result.as_ref().err()).await;
            result.err()
        }
        Err(refusal) => Some(StopReason::Refused { refusal }),
    };
    job.session.finish().await;

    let ended = clock::now();
    job.reservation.finish(Report::Job { ended, stop_reason });
}

/// Returns the answer to a repeated request, whose idempotency key has already finished this action
/// or started this job.
pub(super) async fn earlier_answer(
    caller: &Caller,
    operation: &Operation,
) -> Result<ExecutionBody, Refusal> {
    Ok(match &operation.state {
        State::Finished(_, Report::Action(result)) => {
            result_body(caller, with_final_outcome(caller, result.clone()).await)
        }
        _ => ExecutionBody::Job(Box::new(operation_summary(caller, operation)?)),
    })
}

/// Replaces an unknown outcome with the final one, if the audit log has recorded that in the
/// meantime.
async fn with_final_outcome(caller: &Caller, result: ExecutionResult) -> ExecutionResult {
    if result.outcome != Outcome::Unknown {
        return result;
    }

    let action = caller
        .app
        .audit
        .action(&result.audit_id)
        .await
        .ok()
        .flatten();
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

/// Returns the action itself, or for a batch its first action, which stands for all of them.
fn single_action(action: &Action) -> &Action {
    match action {
        Action::Batch(batch) => batch.actions.first().unwrap_or(action),
        _ => action,
    }
}
