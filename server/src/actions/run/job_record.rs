//! Records a job as one action in the audit log, around the entries of its transactions.

use std::collections::BTreeSet;

use zooscope_host::secret::random_id;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditKind, AuditOutcome};
use zooscope_protocol::action::job::{JobAction, StopReason};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{Action, Refusal};

use super::executor::action_entry;
use super::job::RunningJob;
use crate::actions::plan::job::{JobWork, PlannedJob};
use crate::actions::review::approvals::approval_detail;

/// Records the intent of a job, and returns the entry for [`record_end`]. If this fails, the job
/// must not start.
pub(super) async fn record_start(
    job: &RunningJob,
    request: &ExecuteRequest,
) -> Result<AuditEntry, Refusal> {
    let plan = &job.planned.plan;
    let entry = AuditEntry {
        path: Some(plan.scope.to_string()),
        job: Some(plan.digest.clone()),
        undoes: undone_action(job).await?,
        ..action_entry(&job.caller, request, &random_id()[..32], kind(&job.planned))
    };

    let count = plan.work.count;
    let detail = approval_detail(&job.reservation);
    let detail = detail.unwrap_or_else(|| AuditDetail::JobStarted { count }.into());

    let audit = &job.caller.app.audit;
    audit.record_job_intent(&entry, detail).await?;
    Ok(entry)
}

/// Records the outcome of a job, now or as soon as the audit log is writable.
pub(super) async fn record_end(
    job: &RunningJob,
    entry: &AuditEntry,
    stop_reason: Option<&StopReason>,
) {
    let done = job.reservation.operation.results.done();
    let count = job.planned.plan.work.count;
    let outcome = match stop_reason {
        None if done == count => AuditOutcome::Done,
        Some(StopReason::OutcomeUnknown) => AuditOutcome::Incomplete,
        _ if done == 0 => AuditOutcome::Refused,
        _ => AuditOutcome::Incomplete,
    };

    let detail = AuditDetail::JobEnded {
        done,
        count,
        stop_reason: stop_reason.map(|reason| Box::new(reason.clone().into())),
    };
    let audit = &job.caller.app.audit;
    audit
        .conclude_action(entry, outcome, Some(detail.into()), None, BTreeSet::new())
        .await;
}

fn kind(job: &PlannedJob) -> AuditKind {
    let action = &job.plan.work.action;
    let deletes_scope = match (&job.work, action) {
        (JobWork::Tree(tree), JobAction::Delete {}) => {
            tree.item_paths().last() == Some(&job.plan.scope)
        }
        _ => false,
    };

    match deletes_scope {
        true => AuditKind::DeleteTree,
        false => action.kind().into(),
    }
}

/// Returns the audit ID of the action or job that this job undoes, if it is an undo.
async fn undone_action(job: &RunningJob) -> Result<Option<String>, Refusal> {
    let JobWork::Tree(tree) = &job.planned.work else {
        return Ok(None);
    };
    let Some(Action::Restore(restore)) = tree.parts.first().map(|part| &part.action) else {
        return Ok(None);
    };

    let undone_job = job.caller.app.audit.job_entry(&restore.audit_id).await?;
    let audit_id = undone_job.map_or_else(|| restore.audit_id.clone(), |entry| entry.audit_id);
    Ok(Some(audit_id))
}
