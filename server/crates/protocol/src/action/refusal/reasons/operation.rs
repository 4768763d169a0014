//! Why an operation cannot be planned, approved, started or stopped.

use crate::action::Prompt;
use crate::fact::{FactPath, Verbatim, counted};
use crate::{ActionKind, Refusal, Role};

reasons! {
    #[code(OperationRefusalKind)]
    /// Why an operation cannot be planned, approved, started or stopped.
    pub enum OperationRefusal {
        #[refusal(ReadOnly, "the console is read-only on ClickHouse Keeper; use clickhouse-keeper-client instead")]
        KeeperIsReadOnly,

        #[refusal(Forbidden, "{user} no longer has the {role} role")]
        RoleLost { user: Verbatim, role: Role },

        #[refusal(Forbidden, "you cannot replace the data of this znode, because you are not allowed to see it")]
        ReplacesMaskedData,

        #[refusal(BadRequest, "`idempotency_key` must have 1 to 64 letters, digits, '-' and '_'")]
        InvalidIdempotencyKey,

        #[refusal(BadRequest, "the ticket must be one line of at most 100 characters")]
        InvalidTicket,

        #[refusal(NotConfirmed, "the confirmation does not match {}; nothing was done", prompt.sentence())]
        WrongConfirmation { prompt: Prompt },

        #[refusal(UnknownPlan, "this plan has expired, was already executed, or does not exist; start the action again")]
        PlanMissing,

        #[refusal(UnknownPlan, "this operation has expired or does not exist; see the audit log for earlier operations")]
        OperationMissing,

        #[refusal(NotFound, "the plan has no such change; only jobs on trees list their changes")]
        NoSuchChange,

        #[refusal(BadRequest, "this `idempotency_key` was already used for another plan; choose a new one")]
        IdempotencyKeyReused,

        #[refusal(Running, "the request with this `idempotency_key` is still running; repeat it to get the result")]
        IdempotencyKeyInUse,

        #[refusal(NoApproval, "this request does not exist or has expired; requests expire after ten minutes")]
        ApprovalRequestMissing,

        #[refusal(Changed, "the plan has changed since the request; request approval again")]
        ApprovalRequestOutdated,

        #[refusal(Rejected, "{}", rejected(&by, reason.as_ref()))]
        ApprovalRequestRejected { by: Verbatim, reason: Option<Verbatim> },

        #[refusal(Changed, "{by} has already approved or rejected this request")]
        AlreadyDecided { by: Verbatim },

        #[refusal(Changed, "the plan in this request has changed since you opened it; review it again")]
        OtherPlanReviewed,

        #[refusal(Forbidden, "you cannot approve or reject your own request; ask another person")]
        OwnApprovalRequest,

        #[refusal(Forbidden, "only administrators and approvers can approve or reject requests")]
        NotApprover,

        #[refusal(Forbidden, "only the requester can withdraw a request; an approver can reject it")]
        NotRequester,

        #[refusal(BadRequest, "the reason must be at most 500 characters long")]
        DecisionReasonTooLong,

        #[refusal(TooMany, "too many approval requests are open; try again after some have been executed or have expired")]
        TooManyApprovalRequests,

        #[refusal(
            BadRequest,
            "`set_acl` needs a `tree`, and `restore` a `job`; of the other actions, only `delete` accepts a `tree`, `trees` or \
             `left_over_in`"
        )]
        UnsupportedSelection,

        #[refusal(BadRequest, "no items are selected; select some, or change the filter")]
        EmptySelection,

        #[refusal(BadRequest, "no item is known to match, and {} could not be checked; list the items with this filter to see why", counted(*undecided, "item"))]
        NoCertainMatch { undecided: u32 },

        #[refusal(BadRequest, "`pace` applies only to the items of a queue")]
        PaceWithoutItems,

        #[refusal(BadRequest, "`while_below` applies only to dead letters that return to their queue")]
        WhileBelowWithoutReplay,

        #[refusal(BadRequest, "at this rate the job would take {hours} hours, and a job may take {max_hours}; raise the rate, or limit the items")]
        JobTooSlow { hours: u64, max_hours: u64 },

        #[refusal(BadRequest, "`targets` contains the same path twice")]
        TargetSelectedTwice,

        #[refusal(TooMany, "a job can have at most {max} items; select fewer, set a limit, or raise `limits.job_items` in the configuration")]
        TooManyItems { max: u64 },

        /// Every item was refused. `refusal` says why the item `first` was refused.
        #[refusal(refusal.code, "all items were refused, starting with `{first}`: {refusal}")]
        AllItemsRefused { first: FactPath, refusal: Refusal },

        #[refusal(NothingToRestore, "the audit log of this cluster has no restorable job with this digest")]
        JobNotLogged,

        #[refusal(TooMany, "{max} jobs are already running; wait until one finishes, or stop one")]
        TooManyJobs { max: u32 },

        #[refusal(TooMany, "{max} slow jobs are already running; stop one, or start this job without a rate")]
        TooManySlowJobs { max: u32 },

        /// `job` is the ID of the running operation.
        #[refusal(Overlaps, "the job {job} of {user} (`{action}`) is working on `{path}`; stop that job or wait until it finishes, and start this one again")]
        OverlapsJob { job: Verbatim, user: Verbatim, action: ActionKind, path: FactPath },

        /// The running job is hidden from the caller. `path` belongs to the refused job.
        #[refusal(Overlaps, "another job is working on `{path}`; wait until it finishes, and start this one again")]
        JobsOverlap { path: FactPath },

        #[refusal(BadRequest, "this job was already started with another `idempotency_key`; see its progress")]
        JobAlreadyStarted,

        #[refusal(Changed, "this job has not started, so it cannot be stopped")]
        JobNotStarted,

        #[refusal(Forbidden, "you need the operator role to stop a job")]
        StopNeedsOperator,
    }
}

fn rejected(by: &Verbatim, reason: Option<&Verbatim>) -> String {
    let reason = reason.map_or_else(String::new, |reason| format!(" ({})", reason.text()));
    format!("{} rejected this{reason}; nothing was done", by.text())
}
