//! Why an operation cannot be planned, approved, started or stopped.

use crate::action::Prompt;
use crate::fact::{FactPath, Verbatim};
use crate::{Refusal, Role};

reasons! {
    #[code(OperationRefusalKind)]
    /// Why an operation cannot be planned, approved, started or stopped.
    pub enum OperationRefusal {
        #[refusal(ReadOnly, "this cluster is ClickHouse Keeper, on which the console is read-only; use clickhouse-keeper-client")]
        KeeperIsReadOnly,

        #[refusal(Forbidden, "{user} no longer has the role {role}")]
        RoleLost { user: Verbatim, role: Role },

        #[refusal(Forbidden, "you cannot see the data of this znode, so you cannot replace it")]
        ReplacesMaskedData,

        #[refusal(BadRequest, "`idempotency_key` must have 1 to 64 letters, digits, '-' and '_'")]
        InvalidIdempotencyKey,

        #[refusal(BadRequest, "`ticket` must be one line of at most 100 characters")]
        InvalidTicket,

        #[refusal(NotConfirmed, "`confirm` does not match {}; nothing was done", prompt.sentence())]
        WrongConfirmation { prompt: Prompt },

        #[refusal(UnknownPlan, "this plan does not exist, was already executed, or has expired; plan again")]
        PlanMissing,

        #[refusal(UnknownPlan, "this operation does not exist or has expired; for earlier ones, see the audit log")]
        OperationMissing,

        #[refusal(NotFound, "the plan has no such change; only jobs on trees list their changes")]
        NoSuchChange,

        #[refusal(BadRequest, "this `idempotency_key` was already used for another plan; choose a new one")]
        IdempotencyKeyReused,

        #[refusal(Running, "the request with this `idempotency_key` is still running; repeat it to get the result")]
        IdempotencyKeyInUse,

        #[refusal(NoApproval, "this request does not exist, or it is older than ten minutes")]
        ApprovalRequestMissing,

        #[refusal(Changed, "the plan has changed since the request; request approval again")]
        ApprovalRequestOutdated,

        #[refusal(Rejected, "{}", rejected(&by, reason.as_ref()))]
        ApprovalRequestRejected { by: Verbatim, reason: Option<Verbatim> },

        #[refusal(Changed, "{by} has already decided this request")]
        AlreadyDecided { by: Verbatim },

        #[refusal(Changed, "the plan of this request has changed since you opened it; review it again")]
        OtherPlanReviewed,

        #[refusal(Forbidden, "another person must decide your own request")]
        OwnApprovalRequest,

        #[refusal(Forbidden, "only administrators and approvers can decide requests")]
        NotApprover,

        #[refusal(BadRequest, "`reason` must have at most 500 characters")]
        DecisionReasonTooLong,

        #[refusal(TooMany, "too many requests for approval are open; try again when some were executed or have expired")]
        TooManyApprovalRequests,

        #[refusal(
            BadRequest,
            "`set_acl` needs a `tree`, and `restore` a `job`; of the other actions, only `delete` accepts a `tree`, `trees` or \
             `left_over_in`"
        )]
        UnsupportedSelection,

        #[refusal(BadRequest, "no items are selected; select some, or change the filter")]
        EmptySelection,

        #[refusal(BadRequest, "`targets` contains the same path twice")]
        TargetSelectedTwice,

        #[refusal(TooMany, "a job can have at most {max} items; select fewer, or raise `limits.job_items` in the configuration")]
        TooManyItems { max: u64 },

        /// `refusal` is the reason for the `first` item.
        #[refusal(refusal.code, "all items were refused; the first, `{first}`: {refusal}")]
        AllItemsRefused { first: FactPath, refusal: Refusal },

        #[refusal(NothingToRestore, "the audit log has no job with this digest in this cluster that can be restored")]
        JobNotLogged,

        #[refusal(TooMany, "{max} jobs are already running; wait for one of them, or stop one")]
        TooManyJobs { max: u32 },

        /// `path` belongs to the refused job.
        #[refusal(Overlaps, "a running job also works on `{path}`; wait until it has ended, and plan again")]
        JobsOverlap { path: FactPath },

        #[refusal(BadRequest, "this job was already started with another `idempotency_key`; see its progress")]
        JobAlreadyStarted,

        #[refusal(Changed, "this job has not started, so it cannot be stopped")]
        JobNotStarted,

        #[refusal(Forbidden, "stopping a job requires the role operator")]
        StopNeedsOperator,
    }
}

fn rejected(by: &Verbatim, reason: Option<&Verbatim>) -> String {
    let reason = reason.map_or_else(String::new, |reason| format!(" ({})", reason.text()));
    format!("{} rejected this{reason}; nothing was done", by.text())
}
