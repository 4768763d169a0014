//! Why an operation cannot be planned, approved, started or stopped.

use crate::action::refusal::OperationRefusal;
use crate::wording::Wording;

impl Wording for OperationRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::KeeperIsReadOnly => {
                "this cluster is ClickHouse Keeper, on which the console is read-only; use clickhouse-keeper-client"
            }
            Self::RoleLost { user, role } => {
                &format!("{} no longer has the role {role}", user.text())
            }
            Self::ReplacesMaskedData => {
                "you cannot see the data of this znode, so you cannot replace it"
            }
            Self::InvalidIdempotencyKey => {
                "`idempotency_key` must have 1 to 64 letters, digits, '-' and '_'"
            }
            Self::InvalidTicket => "`ticket` must be one line of at most 100 characters",
            Self::WrongConfirmation { prompt } => &format!(
                "`confirm` does not match {}; nothing was done",
                prompt.sentence()
            ),
            Self::PlanMissing => {
                "this plan does not exist, was already executed, or has expired; plan again"
            }
            Self::OperationMissing => {
                "this operation does not exist or has expired; for earlier ones, see the audit log"
            }
            Self::NoSuchChange => {
                "the plan has no such change; only jobs on trees list their changes"
            }
            Self::IdempotencyKeyReused => {
                "this `idempotency_key` was already used for another plan; choose a new one"
            }
            Self::IdempotencyKeyInUse => {
                "the request with this `idempotency_key` is still running; repeat it to get the result"
            }
            Self::ApprovalRequestMissing => {
                "this request does not exist, or it is older than ten minutes"
            }
            Self::ApprovalRequestOutdated => {
                "the plan has changed since the request; request approval again"
            }
            Self::ApprovalRequestRejected { by, reason: None } => {
                &format!("{} rejected this; nothing was done", by.text())
            }
            Self::ApprovalRequestRejected {
                by,
                reason: Some(reason),
            } => &format!(
                "{} rejected this ({}); nothing was done",
                by.text(),
                reason.text()
            ),
            Self::AlreadyDecided { by } => {
                &format!("{} has already decided this request", by.text())
            }
            Self::OtherPlanReviewed => {
                "the plan of this request has changed since you opened it; review it again"
            }
            Self::OwnApprovalRequest => "another person must decide your own request",
            Self::NotApprover => "only administrators and approvers can decide requests",
            Self::DecisionReasonTooLong => "`reason` must have at most 500 characters",
            Self::TooManyApprovalRequests => {
                "too many requests for approval are open; try again when some were executed or have expired"
            }
            Self::UnsupportedSelection => {
                "`set_acl` needs a `tree`, and `restore` a `job`; of the other actions, only `delete` accepts a `tree`, `trees` or `left_over_in`"
            }
            Self::EmptySelection => "no items are selected; select some, or change the filter",
            Self::TargetSelectedTwice => "`targets` contains the same path twice",
            Self::TooManyItems { max } => &format!(
                "a job can have at most {max} items; select fewer, or raise `limits.job_items` in the configuration"
            ),
            Self::AllItemsRefused { first, refusal } => &format!(
                "all items were refused; the first, `{}`: {refusal}",
                first.text()
            ),
            Self::JobNotLogged => {
                "the audit log has no job with this digest in this cluster that can be restored"
            }
            Self::JobsOverlap { path } => &format!(
                "a running job also works on `{}`; wait until it has ended, and plan again",
                path.text()
            ),
            Self::TooManyJobs { max } => {
                &format!("{max} jobs are already running; wait for one of them, or stop one")
            }
            Self::JobAlreadyStarted => {
                "this job was already started with another `idempotency_key`; see its progress"
            }
            Self::JobNotStarted => "this job has not started, so it cannot be stopped",
            Self::StopNeedsOperator => "stopping a job requires the role operator",
        };
        sentence.to_owned()
    }
}
